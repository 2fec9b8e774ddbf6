// Damages the files of a log that runs alone, and knows what is damaged. The run accepts a failure
// only if this damage explains it.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { baseOfStore } from "../../../src/core/log/format/file-names.ts";
import {
  decodeHead,
  FRAME_LIMITS,
  isBodyWhole,
  paddedLength,
} from "../../../src/core/log/format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";
import type { LogMemory } from "../../../src/core/log/memory.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import type { SimDisk } from "../../world/sim-disk.ts";

const CACHES = [".index", ".index", ".topics", ".topics", ".seal", "catalogue"];

export class LogDamage {
  readonly #disk: SimDisk;
  readonly #prng: Prng;
  /** Entries whose bodies may be corrupt, and their stores. */
  readonly bodies = new Map<LogIndex, string>();
  /** Stores of which more than bodies may be damaged. */
  readonly stores = new Set<string>();
  /** Checkpoints that may be corrupt. */
  readonly checkpoints = new Set<string>();
  /** Those of them that became corrupt while no trim was reading them. */
  readonly unverified = new Set<string>();
  /** Caches that were damaged since the log last had no open read. */
  readonly freshCaches = new Set<string>();
  /** The directory before its last entries were damaged; null once the log has opened. */
  beforeLoss: DiskImage | null = null;
  /** Whether that damage may be in what the log cannot lose: its first segment, or its base's entries. */
  mayLoseBase = false;

  constructor(disk: SimDisk, prng: Prng) {
    this.#disk = disk;
    this.#prng = prng;
  }

  get isInStores(): boolean {
    return this.bodies.size > 0 || this.stores.size > 0;
  }

  isIn(file: string): boolean {
    return this.stores.has(file) || [...this.bodies.values()].includes(file);
  }

  /**
   * Flips a bit. Only a checkpoint proves that a corrupt entry is not a torn write. So it must
   * cover the entry, and checkpoints and stores are not damaged together.
   */
  rot({ segments, checkpoints, work }: LogMemory): void {
    const prng = this.#prng;
    const what = prng.below(20);
    const covered = checkpoints.at(-1) ?? 0;
    const { store, isReleased } = prng.pick(segments);
    if (what < 8) this.#rotCache();
    else if (what < 11 && !this.isInStores) this.#rotCheckpoint(work.maintenance === true);
    else if (this.checkpoints.size > 0) return;
    else if (what === 11 && isReleased) this.#rotHeader(store, covered);
    else for (let left = prng.pick([1, 1, 3]); left > 0; left--) this.#rotBody(store, covered);
  }

  /** An operator deletes a file of the stopped log, or cuts it short. */
  loseFile({ segments }: LogMemory): void {
    const prng = this.#prng;
    const sealed = segments.filter(({ isReleased }) => isReleased);
    if (sealed.length > 0 && this.checkpoints.size === 0 && prng.chance(1, 2)) {
      const { store, end } = prng.pick(sealed);
      this.stores.add(store);
      this.#cut(store, end - FRAME_HEADER_BYTES);
      return;
    }
    const file = this.#drawFile(prng.pick(CACHES));
    if (file !== null) this.#cut(file, this.#written(file).length);
  }

  /** Damages one of the last segments. Call it after a clean stop, which proves the log's end. */
  loseEnd({ segments, checkpoints }: LogMemory): void {
    if (this.isInStores || this.checkpoints.size > 0) return;
    const { store, end, baseIndex } = this.#prng.pick(segments.filter((each) => !each.isReleased));
    const first = segments[0]?.baseIndex ?? 1;
    const base = first === 1 ? 0 : (checkpoints.find((index) => index >= first - 1) ?? Infinity);
    this.mayLoseBase = baseIndex <= Math.max(base, first);
    this.beforeLoss = this.#disk.writtenImage();
    const what = this.#prng.below(4);
    if (what === 0) this.#rotHeader(store, Number.POSITIVE_INFINITY);
    else if (what > 1) this.#rotBody(store, Number.POSITIVE_INFINITY);
    else {
      this.stores.add(store);
      this.#cut(store, end);
    }
  }

  /** An operator undoes the damage for which the log was refused. */
  restore(): void {
    if (this.beforeLoss !== null) this.#disk.replace(this.beforeLoss);
    this.restoreCheckpoints();
  }

  /** An operator restores the corrupt checkpoints. */
  restoreCheckpoints(): void {
    for (const file of this.checkpoints) this.#disk.forge(file, 0, this.#written(file));
    this.checkpoints.clear();
  }

  /** Forgets the damage of stores that is gone. Returns the entries that are still damaged. */
  update(): readonly LogIndex[] {
    const damaged: LogIndex[] = [];
    this.bodies.clear();
    this.stores.clear();
    for (const file of this.#disk.files.filter((name) => baseOfStore(name) !== null)) {
      const { read, written } = this.#disk.contentOf(file);
      const isWrong = (at: number, length: number) =>
        !equalBytes(read.subarray(at, at + length), written.subarray(at, at + length));
      for (const { head, position } of framesOf(written)) {
        if (isWrong(position, FRAME_HEADER_BYTES) || isWrong(0, SEGMENT_HEADER_BYTES))
          this.stores.add(file);
        else if (head.bodyLength === 0 || isBodyWhole(read, position, head)) continue;
        else this.bodies.set(head.index, file);
        damaged.push(head.index);
      }
    }
    return damaged;
  }

  #cut(file: string, keptMax: number): void {
    const kept = this.#prng.chance(1, 2) ? null : this.#prng.below(Math.max(1, keptMax));
    this.#disk.tamper(file, kept, false);
  }

  #drawFile(ending: string): string | null {
    const files = this.#disk.files.filter((file) => file.endsWith(ending));
    return files.length === 0 ? null : this.#prng.pick(files);
  }

  #rotCheckpoint(mayBeInUse: boolean): void {
    const file = this.#drawFile(".checkpoint");
    if (file === null) return;
    this.checkpoints.add(file);
    if (mayBeInUse) this.unverified.delete(file);
    else this.unverified.add(file);
    this.#flip(file, this.#prng.below(this.#written(file).length));
  }

  /** Most of an index file is zeros that nothing reads. */
  #rotCache(): void {
    const file = this.#drawFile(this.#prng.pick(CACHES));
    if (file === null) return;
    const used = this.#written(file).findLastIndex((byte) => byte !== 0) + 1;
    if (used === 0) return;
    this.freshCaches.add(file);
    this.#flip(file, this.#prng.below(used));
  }

  #rotBody(store: string, lastIndex: number): void {
    const frames = this.#frames(store, lastIndex).filter(({ head }) => head.bodyLength > 0);
    if (frames.length === 0) return;
    // Only the loss of a control entry's body can change the state.
    const control = frames.findLast(({ head }) => head.kind === "fence");
    const any = this.#prng.pick(frames);
    const { head, position } = this.#prng.pick([any, any, control ?? any]);
    this.bodies.set(head.index, store);
    this.#flip(store, position + FRAME_HEADER_BYTES + this.#prng.below(head.bodyLength));
  }

  /** The header of an entry, or of the segment. */
  #rotHeader(store: string, lastIndex: number): void {
    const frames = this.#frames(store, lastIndex);
    if (frames.length === 0) return;
    const position = this.#prng.chance(1, 4) ? 0 : this.#prng.pick(frames).position;
    this.stores.add(store);
    this.#flip(store, position + this.#prng.below(FRAME_HEADER_BYTES));
  }

  #frames(store: string, lastIndex: number) {
    return [...framesOf(this.#written(store))].filter(({ head }) => head.index <= lastIndex);
  }

  #flip(file: string, position: number): void {
    const wrong = (this.#written(file)[position] ?? 0) ^ (1 << this.#prng.below(8));
    this.#disk.forge(file, position, Uint8Array.of(wrong));
  }

  #written(file: string): Uint8Array {
    return this.#disk.contentOf(file).written;
  }
}

function* framesOf(store: Uint8Array) {
  for (let position = SEGMENT_HEADER_BYTES; ;) {
    const decoded = decodeHead(store, position, FRAME_LIMITS);
    if (decoded.kind !== "head" || position + decoded.length > store.length) return;
    if (decoded.head.kind !== "marker") yield { head: decoded.head, position };
    position += paddedLength(decoded.length);
  }
}
