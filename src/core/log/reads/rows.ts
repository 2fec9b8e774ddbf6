// Finds and reads the entries of one partition, which may lie far apart in several files. The files
// are either segments (topic-lookup.ts) or archive files (archive/reads.ts). Only the bytes of the
// partition's entries come back from the disk, and tiny gaps between them.

import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { Entry } from "../../entries/entry.ts";
import type { FetchedBatch, JoinFormat } from "../../entries/joining/joined-batch.ts";
import { ifReadable } from "../archive/file-reader.ts";
import type { Flow } from "../flow.ts";
import { RowBatch } from "./row-batch.ts";
import { type PartitionPart, type Row, scan, search, type TablePages } from "./tables.ts";

/** Padding and a marker do not end a range. Longer gaps would stay in memory with the entries. */
export const GAP_BYTES = 160;
/** Most frame bytes of one answer, unless one entry is longer. */
export const FRAME_BYTES_MAX: number = 4 * 1024 * 1024;
/** Most bytes that the disk reads for them, with the gaps that it reads across. */
export const SPAN_BYTES_MAX: number = 8 * 1024 * 1024;

/** Gives access to one kind of file. */
export interface RowSource<File, Item extends Row = Row> {
  /** Null if the file has nothing of the partition. */
  partOf(file: File, id: PartitionId): Flow<PartitionPart<Item> | null>;
  /** Whether `partOf` needs no disk. Absent if it always may. */
  isTableInMemory?(file: File): boolean;
  /** The entry with this index, if it is in memory. */
  cached?(index: LogIndex): Entry | null;
  /** The entries of the batches in order: at least the first one, and none after a missing one. */
  read(batches: readonly RowBatch<File>[]): Flow<FetchedBatch[]>;
}

/** The nth row of a partition in a file. */
export interface RowPlace<File> {
  readonly file: File;
  readonly rows: TablePages<Row>;
  readonly nth: number;
}

/** The partition's first row for which `holds` is true. It must be true for all later rows, too. */
export function* findRow<File, Item extends Row>(
  source: RowSource<File, Item>,
  files: readonly File[],
  id: PartitionId,
  holds: (row: Item) => boolean,
): Flow<RowPlace<File> | null> {
  for (const file of files) {
    const part = yield* source.partOf(file, id);
    if (part === null) continue;
    const { nth, found } = yield* search(part.rows, holds);
    if (found !== null) return { file, rows: part.rows, nth };
  }
  return null;
}

/** The entry from `since` on with the record at `offset`, or the next one if that record is gone. */
export function* findOffset<File>(
  source: RowSource<File>,
  files: readonly File[],
  id: PartitionId,
  since: LogIndex,
  offset: Offset,
): Flow<RowPlace<File> | null> {
  const rest = files.slice(yield* filesBefore(source, files, id, offset));
  return yield* findRow(source, rest, id, (row) => row.index >= since && row.endOffset > offset);
}

/**
 * How many of the files are known to end before `offset`. Most reads are near the end, so tables in
 * memory are tried first, from the newest on. Then comes the oldest file, then a binary search. It
 * passes over damaged files, so that they fail only the reads that may need them.
 */
function* filesBefore<File>(
  source: RowSource<File>,
  files: readonly File[],
  id: PartitionId,
  offset: Offset,
): Flow<number> {
  let high = files.length;
  for (; high > 0 && source.isTableInMemory?.(files[high - 1] as File); high--) {
    const extent = (yield* source.partOf(files[high - 1] as File, id))?.extent;
    if (extent !== undefined && extent.offset <= offset)
      return offset < extent.endOffset ? high - 1 : high;
  }
  let before = 0;
  for (let low = 0, middle = 0; low < high; middle = (low + high) >>> 1) {
    // A file without the partition does not show where to continue, so look at those before it.
    let nth = middle + 1;
    let part: PartitionPart | null = null;
    while (part === null && nth > low)
      part = yield* ifReadable(source.partOf(files[--nth] as File, id));
    if (part === null) low = middle + 1;
    else if (offset < part.extent.offset) high = nth;
    else if (offset < part.extent.endOffset) return nth;
    else [before, low] = [nth + 1, middle + 1];
  }
  return before;
}

/** Collects the entries of one answer, and then reads those that are not in memory. */
export class RowRead<File> {
  readonly #source: RowSource<File>;
  readonly #gapBytes: number;
  readonly #joins: JoinFormat | undefined;
  readonly #batches: RowBatch<File>[] = [];
  /** These entries come after the entries of the batches. */
  readonly #cached: Entry[] = [];
  /** The last of the batches. */
  #batch: RowBatch<File> | null = null;
  #count = 0;
  #lastIndex = 0 as LogIndex;
  #frameBytesLeft: number;
  #diskBytesLeft: number;

  /** `bytesMax` limits the frame bytes of the answer, but the first entry always fits. */
  constructor(source: RowSource<File>, bytesMax: number, sizes: LogSizes = {}, joins?: JoinFormat) {
    this.#joins = joins;
    this.#source = source;
    this.#gapBytes = sizes.gapBytes ?? GAP_BYTES;
    this.#frameBytesLeft = Math.min(bytesMax, sizes.frameBytesMax ?? FRAME_BYTES_MAX);
    this.#diskBytesLeft = sizes.spanBytesMax ?? SPAN_BYTES_MAX;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** The index of the entry that was added last. */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** Adds a file's rows from `place` on. Returns the first that is not wanted or does not fit. */
  addRows(place: RowPlace<File>, isWanted: (row: Row) => boolean): Flow<Row | null> {
    return scan(place.rows, place.nth, (row) => {
      if (!isWanted(row)) return false;
      const entry = this.#source.cached?.(row.index) ?? null;
      return entry === null ? this.#addOnDisk(place.file, row) : this.addCached(entry);
    });
  }

  /** False if the entry does not fit. */
  addCached(entry: Entry): boolean {
    if (!this.isEmpty && entry.frame.length > this.#frameBytesLeft) return false;
    this.#cached.push(entry);
    this.#lastIndex = entry.index;
    this.#count++;
    this.#frameBytesLeft -= entry.frame.length;
    return true;
  }

  #addOnDisk(file: File, row: Row): boolean {
    // The row's entry was evicted while the read waited for a table. The next read will get it.
    if (this.#cached.length > 0) return false;
    const last = this.#batch;
    const batch = last?.file === file ? last : new RowBatch(file, this.#gapBytes, this.#joins);
    const diskBytes = batch.costOf(row);
    const fits = row.length <= this.#frameBytesLeft && diskBytes <= this.#diskBytesLeft;
    if (!this.isEmpty && !fits) return false;
    if (batch !== last) this.#batches.push(batch);
    this.#batch = batch;
    batch.add(row);
    this.#lastIndex = row.index;
    this.#count++;
    this.#frameBytesLeft -= row.length;
    this.#diskBytesLeft -= diskBytes;
    return true;
  }

  *entries(): Flow<readonly FetchedBatch[]> {
    if (this.#batches.length === 0) return this.#cached;
    const read = yield* this.#source.read(this.#batches);
    const isWhole = this.#batches.every(({ intactCount, count }) => intactCount === count);
    if (isWhole) for (const entry of this.#cached) read.push(entry);
    return read;
  }
}
