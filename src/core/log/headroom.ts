// Measures how many more bytes of records the disk can take. The rest of its free space is headroom,
// which the log needs to go on working and to free space again:
//
//   | files | spare: for records | headroom: a merge, checkpoints, a segment, control entries |
//
// The headroom is no file, and grows with the data. The node decides what follows from the figures
// (src/core/node/disk/disk-budget.ts). disk-space.ts handles a disk that is full nevertheless.

import { type Archive, unpackedBytesOf } from "./archive/archive.ts";
import { SLOT_BYTES } from "./archive/table.ts";
import type { Sees } from "./context.ts";
import { attempt, type Flow } from "./flow.ts";
import { INDEX_SLOT_BYTES } from "./format/index-file.ts";
import type { SpaceFigures } from "./protocol.ts";

/** On a small disk, control entries get at most this part of it. */
const WORK_DIVISOR = 8;
/** A large log gets this part of its size besides, for other programs and for a busier cluster. */
const GROWTH_DIVISOR = 64;

interface HeadroomParts extends Sees<"space" | "segments"> {
  readonly archive: Pick<Archive, "files" | "bytes">;
}

export class Headroom {
  readonly #parts: HeadroomParts;
  /** Null until the first measurement, and if the file system does not say. */
  #measured: SpaceFigures | null = null;
  /** The size of the newest checkpoint. */
  #checkpointBytes: number;
  /** Bytes of frames and caches that were written since the opening. */
  #usedBytes = 0;
  /** `#usedBytes` when that measurement began. */
  #usedBefore = 0;
  /** The next measurement is due when `#usedBytes` has reached this. */
  #dueAtBytes = Number.POSITIVE_INFINITY;
  #isMeasuring = false;
  #isCopying = false;

  constructor(parts: HeadroomParts, checkpointBytes: number) {
    this.#checkpointBytes = checkpointBytes;
    this.#parts = parts;
  }

  /** The last measurement, less what was written since. */
  get figures(): SpaceFigures | null {
    if (this.#measured === null) return null;
    const written = this.#usedBytes - this.#usedBefore;
    return { ...this.#measured, spareBytes: this.#measured.spareBytes - written };
  }

  get isUsedUp(): boolean {
    return (this.figures?.spareBytes ?? 1) <= 0;
  }

  /** Counts a file that the log can do without; false if the disk would be nearly full with it. */
  takeForCache(bytes: number): boolean {
    const { figures } = this;
    if (figures === null) return true;
    if (figures.spareBytes - bytes < figures.headroomBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }

  noteWritten(frameBytes: number): void {
    this.#usedBytes += frameBytes;
  }

  /** Measures a nearly full disk again if the state has more than doubled, as after a replay of the whole log. */
  noteCheckpoint(stateBytes: number): void {
    const { spareBytes = 0, headroomBytes = 0 } = this.figures ?? {};
    if (stateBytes > 2 * this.#checkpointBytes && spareBytes < headroomBytes) this.request();
    this.#checkpointBytes = stateBytes;
  }

  request(): void {
    this.#dueAtBytes = 0;
  }

  /** PERF: called after every event of the log. */
  maybeMeasure(): void {
    const { space, runner } = this.#parts;
    if (this.#usedBytes < this.#dueAtBytes || this.#isMeasuring || space.reserve.isChanging) return;
    this.#isMeasuring = true;
    runner.start(this.#measureNow(), () => undefined);
  }

  *#measureNow(): Flow<void> {
    yield* this.measure();
    this.#isMeasuring = false;
  }

  /** Returns the free bytes; infinite if they are not known. */
  *measure(): Flow<number> {
    const { options, segments, space, reports } = this.#parts;
    this.#dueAtBytes = Number.POSITIVE_INFINITY;
    if (options.workBytes === undefined) return Number.POSITIVE_INFINITY;
    const [used, wasCopying] = [this.#usedBytes, this.#isCopying];
    const zerosAhead = segments.active.storeFileBytes - segments.active.end;
    const result = yield* attempt({ kind: "space" });
    const isKnown = result.kind === "space" && result.totalBytes > 0;
    if (!isKnown) this.#measured = null;
    // A copy takes room only until its originals are removed, and the headroom is meant for that.
    else if (!wasCopying && !this.#isCopying) {
      const { freeBytes, totalBytes } = result;
      const needs = this.#needs(totalBytes);
      const releasedBytes = space.reserve.wholeBytes - space.reserve.bytes;
      const spareBytes = freeBytes + zerosAhead - needs.headroomBytes - releasedBytes;
      this.#measured = { freeBytes, totalBytes, spareBytes, ...needs };
      this.#usedBefore = used;
    }
    const { figures } = this;
    if (figures !== null) {
      // Entries cost more than their frames, so the disk is asked again long before it is full.
      const step = figures.spareBytes > 0 ? figures.spareBytes / 4 : figures.workBytes / 8;
      this.#dueAtBytes = Math.min(this.#dueAtBytes, this.#usedBytes + Math.max(1, step));
    }
    reports.next.hasMeasuredSpace = true;
    return isKnown ? result.freeBytes : Number.POSITIVE_INFINITY;
  }

  /** Runs a flow that copies files and then removes them. */
  *copying<Result>(flow: Flow<Result>): Flow<Result> {
    this.#isCopying = true;
    try {
      return yield* flow;
    } finally {
      this.#isCopying = false;
      this.request();
    }
  }

  #needs(totalBytes: number): Omit<SpaceFigures, "freeBytes" | "totalBytes" | "spareBytes"> {
    const { options, segments, archive } = this.#parts;
    // The copy of a file is never larger than the file without packs.
    let largestBytes: number = segments.active.end;
    for (const { end } of segments.ended) largestBytes = Math.max(largestBytes, end);
    for (const file of archive.files)
      largestBytes = Math.max(largestBytes, unpackedBytesOf([file]));
    const storedBytes = segments.storeBytes + archive.bytes;
    const workBytes = Math.min(options.workBytes ?? 0, Math.floor(totalBytes / WORK_DIVISOR));
    // The active segment gets a table in the archive, and so does its copy.
    const tableBytes = 2 * SLOT_BYTES * segments.active.count;
    const segmentBytes = options.indexEntriesMax * INDEX_SLOT_BYTES + options.preallocateBytes;
    // With small segments, the entries of `workBytes` begin further ones, each with its checkpoint.
    const rolls = Math.floor(workBytes / options.segmentBytesMax);
    const checkpointsBytes = (2 + rolls) * this.#checkpointBytes;
    const filesBytes = largestBytes + tableBytes + segmentBytes + checkpointsBytes;
    const headroomBytes = filesBytes + workBytes + Math.floor(storedBytes / GROWTH_DIVISOR);
    return { headroomBytes, workBytes, largestBytes, storedBytes };
  }
}
