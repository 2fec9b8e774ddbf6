// Chooses the archive files that are copied only to pack them. A file waits until it is cold, because
// records that expire soon are not worth a copy. Each pass takes few files, so that a large archive
// does not delay deletions and compaction.

import type { WallMs } from "../../base/ids.ts";
import { FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import { type FileReader, ifReadable, readOrNone } from "../archive/file-reader.ts";
import { type ArchiveFile, storedBytesOf } from "../archive/manifest.ts";
import { type ArchivedExtent, CLOCKS, SLOT_BYTES } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import { archiveFile } from "../format/file-names.ts";
import { decodeHead, FRAME_LIMITS } from "../format/frame.ts";
import type { Pace } from "../pace.ts";
import type { PackRequest } from "../protocol.ts";
import { itemAt } from "../reads/tables.ts";
import { gzipIfSmaller, workOfGzip } from "./blocks.ts";
import { isCompressible, type Packer, SMALL_FRAME_BYTES_MAX } from "./packer.ts";

/** A pass chooses no more files once it has this many bytes. Beside appends, they take about a minute. */
const PASS_BYTES_MAX = 16 * 1024 * 1024;
/** A copy must be expected to save this part of a file. */
const SAVING_DIVISOR = 32;
/** What a pack saves of a small frame at least: its row, and most of its header. */
const SMALL_FRAME_SAVING = SLOT_BYTES + FRAME_HEADER_BYTES - 24;
/** Whether large frames can be compressed is estimated from the start of a few. */
const SAMPLES = 16;
const SAMPLE_BYTES = 16 * 1024;

export class PackPlan {
  /** When the next file may be due; infinite if none waits. */
  dueAt: number = Number.POSITIVE_INFINITY;
  readonly #reader: FileReader;
  readonly #pace: Pace;
  readonly #bytesMax: number;
  /** The ids of the files of which a copy would save too little. */
  #settled = new Set<number>();
  #codecIndex = 0;

  constructor(reader: FileReader, pace: Pace, bytesMax: number = PASS_BYTES_MAX) {
    this.#bytesMax = bytesMax;
    this.#reader = reader;
    this.#pace = pace;
  }

  /** Returns the ids of those `files` that are due at `time`, oldest first. */
  *choose(
    files: readonly ArchiveFile[],
    packer: Packer,
    time: WallMs,
    { coldMs, codecIndex }: PackRequest,
  ): Flow<ReadonlySet<number>> {
    const known = codecIndex === this.#codecIndex ? this.#settled : new Set();
    this.#settled = new Set(files.flatMap(({ id }) => (known.has(id) ? id : [])));
    this.#codecIndex = codecIndex;
    this.dueAt = Number.POSITIVE_INFINITY;
    const chosen = new Set<number>();
    let bytes = 0;
    for (const file of files) {
      if (known.has(file.id) || (file.codecIndex ?? -1) >= codecIndex) continue;
      const { timestamp } = file.last;
      // A file from the far future was written by a wrong clock, and must not wait for that time.
      const isCold = Math.abs(time - timestamp) >= coldMs;
      if (!isCold || bytes >= this.#bytesMax) {
        this.dueAt = Math.min(this.dueAt, isCold ? time : timestamp + coldMs);
        continue;
      }
      const saving = yield* ifReadable(this.#savingOf(file, packer));
      if (saving === null) continue;
      if (saving < storedBytesOf(file) / SAVING_DIVISOR) this.#settled.add(file.id);
      else {
        chosen.add(file.id);
        bytes += file.bytes;
      }
    }
    return chosen;
  }

  /** An estimate of the bytes that a copy with packs would save. */
  *#savingOf(file: ArchiveFile, packer: Packer): Flow<number> {
    const extents = (yield* this.#reader.extents(file)).filter(({ id }) => id < CLOCKS);
    let saving = 0;
    for (const { rows, bytes } of file.packedBytes === undefined ? extents : []) {
      const hasSmall = rows >= packer.framesMin && bytes <= rows * SMALL_FRAME_BYTES_MAX;
      if (hasSmall) saving += rows * SMALL_FRAME_SAVING;
    }
    const withCodec = extents.filter(({ id }) => packer.compressionOf(id) === "codec");
    return saving + (yield* this.#sampledSaving(file, withCodec, packer));
  }

  /** Tries slots at equal distances. Each stands for those around it. */
  *#sampledSaving(
    file: ArchiveFile,
    extents: readonly ArchivedExtent[],
    packer: Packer,
  ): Flow<number> {
    const step = Math.max(1, extents.reduce((sum, { slots }) => sum + slots, 0) / SAMPLES);
    let [saving, next] = [0, step / 2];
    for (const extent of extents) {
      for (; next < extent.slots; next += step) {
        const slot = yield* itemAt(this.#reader.slots(file, extent), Math.floor(next));
        const length = Math.min(slot.length, SAMPLE_BYTES);
        const bytes = yield* readOrNone(archiveFile(file.id), slot.position, length);
        const decoded = decodeHead(bytes, 0, FRAME_LIMITS);
        if (decoded.kind !== "head" || !isCompressible(decoded.head, bytes)) continue;
        const gzip = gzipIfSmaller(bytes.subarray(FRAME_HEADER_BYTES), packer.codecs);
        if (gzip !== null) saving += step * slot.length * (1 - gzip.length / bytes.length);
        if (this.#pace.spend(workOfGzip(length))) yield* this.#pace.rest();
      }
      next -= extent.slots;
    }
    return saving;
  }
}
