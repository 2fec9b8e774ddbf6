// Damages the files of a stopped node, and finds the frames that they had before.

import type { Prng } from "../../../src/core/base/prng.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { decodeHead, FRAME_ALIGNMENT, FRAME_LIMITS } from "../../../src/core/log/format/frame.ts";
import { packedFramesIn } from "../../checks/disk/archived-frames.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { FILE_KINDS, HARMS, type SalvageSituation } from "./situations.ts";

export interface PlacedFrame {
  readonly file: string;
  readonly position: number;
  readonly head: EntryHead;
  /** The length of its pack, which begins at `position`; absent if it is in none. */
  readonly packBytes?: number;
}

/** The workload's records contain no frames, so every header with a valid checksum is one. */
export function framesIn(image: DiskImage): PlacedFrame[] {
  const frames: PlacedFrame[] = [];
  for (const [file, bytes] of image) {
    if (!/\.(store|archive)$/.test(file)) continue;
    for (let position = 0; position < bytes.length; position += FRAME_ALIGNMENT) {
      const decoded = bytes[position] === 1 ? decodeHead(bytes, position, FRAME_LIMITS) : null;
      if (decoded?.kind === "head") frames.push({ file, position, head: decoded.head });
    }
    for (const { head, position, end } of packedFramesIn(file, bytes))
      frames.push({ file, position, head, packBytes: end - position });
  }
  const files = [...image.keys()];
  return frames.sort(
    (a, b) => files.indexOf(a.file) - files.indexOf(b.file) || a.position - b.position,
  );
}

function kindOf(file: string): string {
  return file.startsWith("archive-") ? "archive manifest" : file.replace(/^\d+\./, "");
}

export class DamagedImage {
  readonly image: Map<string, Uint8Array>;
  /** One line for each harm, for the report of a failure. */
  readonly story: string[] = [];
  readonly #prng: Prng;
  readonly #frames: readonly PlacedFrame[];
  readonly #reached: Set<SalvageSituation>;

  constructor(
    prng: Prng,
    intact: DiskImage,
    frames: readonly PlacedFrame[],
    reached: Set<SalvageSituation>,
  ) {
    this.image = new Map([...intact].sort(([a], [b]) => (a < b ? -1 : 1)));
    this.#prng = prng;
    this.#frames = frames;
    this.#reached = reached;
    for (let left = prng.pick([1, 1, 2, 3, 6]); left > 0; left--) {
      if (frames.length > 0 && prng.chance(1, 2)) this.#hitFrame();
      else this.#hitFiles();
    }
  }

  /** Frames of rare kinds, and the last ones, would hardly ever be hit by chance. */
  #hitFrame(): void {
    const prng = this.#prng;
    const sortOf = ({ head }: PlacedFrame): string => head.transaction ?? head.kind;
    const sort = prng.pick([...new Set(this.#frames.map(sortOf))]);
    const frames = prng.pick([
      this.#frames,
      this.#frames.filter((frame) => sortOf(frame) === sort),
      this.#frames.filter(({ head }) => head.kind === "abort-list"),
      this.#frames.filter(({ packBytes }) => packBytes !== undefined),
      this.#frames.toSorted((a, b) => a.head.index - b.head.index).slice(-20),
    ]);
    const { file, position, head, packBytes } = prng.pick(
      frames.length > 0 ? frames : this.#frames,
    );
    const length = packBytes ?? FRAME_HEADER_BYTES + head.bodyLength;
    this.#harm(file, position + prng.pick([0, prng.below(length)]));
    if (packBytes !== undefined) this.#reached.add("a pack is damaged");
  }

  #hitFiles(): void {
    const prng = this.#prng;
    const kind = prng.pick([...FILE_KINDS, "checkpoint"]);
    const all = [...this.image.keys()].filter((file) => kindOf(file) === kind);
    if (all.length === 0) return;
    const several = /store|archive$|checkpoint/.test(kind) ? all.slice(-2) : all;
    for (const file of prng.pick([[prng.pick(all)], all.slice(-1), several]))
      this.#harm(file, prng.below(this.image.get(file)?.length || 1));
  }

  #harm(file: string, at: number): void {
    const prng = this.#prng;
    const bytes = Uint8Array.from(this.image.get(file) ?? []);
    if (at >= bytes.length) return;
    const harm = prng.pick([...HARMS, "flipped", "zeroed"] as const);
    const blockBytes = prng.pick([8, 64, 512, 4096]);
    const from = at - (at % blockBytes);
    if (harm === "flipped") bytes[at] = (bytes[at] as number) ^ (1 << prng.below(8));
    // A salvage gets such bytes for a sector that fails with EIO.
    else if (harm === "unreadable") bytes.fill(0xff, from, from + blockBytes);
    else if (harm === "zeroed") bytes.fill(0, from, from + blockBytes);
    if (harm === "deleted") this.image.delete(file);
    else this.image.set(file, harm === "cut short" ? bytes.slice(0, at) : bytes);
    this.#reached.add(harm).add(kindOf(file) as SalvageSituation);
    const isBlock = harm === "zeroed" || harm === "unreadable";
    const where = isBlock ? `from position ${from} to ${from + blockBytes}` : `at position ${at}`;
    const damaged = `${file} (${bytes.length} bytes) was ${harm}`;
    this.story.push(harm === "deleted" ? damaged : `${damaged} ${where}`);
  }
}
