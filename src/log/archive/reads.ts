// Finds and reads archived entries: those of one partition by offset or time, or all in log order.
// The caller repeats a read if the files change meanwhile.

import { viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { Entry, EntryHead } from "../../entries/entry.ts";
import type { Flow } from "../flow.ts";
import { archiveFile } from "../format/file-names.ts";
import { decodeFrame, FRAME_LIMITS } from "../format/frame.ts";
import { GAP_BYTES, SPAN_BYTES_MAX } from "../reads/partition-reader.ts";
import type { Archive } from "./archive.ts";
import { ifReadable, isEntryAt, type KeptEntries, readOrNone } from "./file-reader.ts";
import type { ArchiveFile } from "./manifest.ts";
import { isLive } from "./runs.ts";
import type { IndexRange, StartOf } from "./summary.ts";
import { BLOCK_SLOTS, CLOCKS, type Extent, type Row } from "./table.ts";

/** The nth row of an extent. */
export interface RowPlace {
  readonly file: ArchiveFile;
  readonly extent: Extent;
  readonly nth: number;
}

/** The next entries of all partitions. `range` begins before the archive's end. */
export function* readKept(
  archive: Archive,
  { after, last }: IndexRange,
  startOf: StartOf | undefined,
  bytesMax: number,
): Flow<KeptEntries> {
  const upTo = (index: LogIndex) => Math.min(index, last) as LogIndex;
  const file = archive.files.find((each) => each.last.index > after);
  if (file === undefined || file.after >= last)
    return { entries: [], through: upTo(archive.manifest.end.index) };
  const run = yield* archive.reader.runAfter(file, after);
  if (run === null) return { entries: [], through: upTo(file.last.index) };
  const isWanted = (head: EntryHead) =>
    head.index > after && head.index <= last && isLive(head, startOf);
  const { entries, through } = yield* archive.reader.readRun(file, run, isWanted, bytesMax);
  return { entries, through: upTo(through) };
}

/** The entry from `since` on with the record at `offset`, or the next one if that is gone. */
export function* findOffset(
  archive: Archive,
  id: PartitionId,
  since: LogIndex,
  offset: Offset,
): Flow<RowPlace | null> {
  const files = filesFrom(archive, since);
  let first = 0;
  let low = 0;
  for (let high = files.length; low < high; ) {
    const middle = (low + high) >>> 1;
    // A file without the partition does not show where to continue, so look at those before it. A
    // damaged file fails the read only below, if the record may be in it.
    let nth = middle + 1;
    let extent: Extent | null = null;
    while (extent === null && nth > low)
      extent = yield* ifReadable(archive.reader.extentOf(files[--nth] as ArchiveFile, id));
    if (extent !== null && offset < extent.offset) high = nth;
    else {
      if (extent !== null) first = nth;
      low = extent !== null && offset < extent.endOffset ? high : middle + 1;
    }
  }
  return yield* findRow(
    archive,
    files.slice(first),
    id,
    (row) => row.index >= since && row.endOffset > offset,
  );
}

/**
 * The first entry from `since` on whose time is `time` or later. As in the log, only the entries
 * count that come after the last one that is older.
 */
export function* findTime(
  archive: Archive,
  id: PartitionId,
  since: LogIndex,
  time: WallMs,
): Flow<RowPlace | null> {
  const older = archive.files.findLast(({ last }) => last.timestamp < time);
  let first = Math.max(since, (older?.last.index ?? 0) + 1) as LogIndex;
  for (const file of filesFrom(archive, first).filter(({ hasClock }) => hasClock)) {
    const clocks = yield* archive.reader.extentOf(file, CLOCKS);
    const rows = clocks === null ? [] : yield* archive.reader.rows(file, clocks, 0, clocks.rows);
    for (const { timestamp, index } of rows) if (timestamp < time && index > first) first = index;
  }
  return yield* findRow(
    archive,
    filesFrom(archive, first),
    id,
    (row) => row.index >= first && row.timestamp >= time,
  );
}

export function filesFrom({ files }: Archive, index: LogIndex): readonly ArchiveFile[] {
  return files.filter(({ last }) => last.index >= index);
}

function* findRow(
  { reader }: Archive,
  files: readonly ArchiveFile[],
  id: PartitionId,
  holds: (row: Row) => boolean,
): Flow<RowPlace | null> {
  for (const file of files) {
    const extent = yield* reader.extentOf(file, id);
    if (extent === null) continue;
    const { nth } = yield* reader.firstRow(file, extent, holds);
    if (nth < extent.rows) return { file, extent, nth };
  }
  return null;
}

/** Reads a partition's entries in one file from a row on, with one operation. */
export function* readRows(
  archive: Archive,
  place: RowPlace,
  limits: ReadLimits,
  sizes: LogSizes,
): Flow<readonly Entry[]> {
  const { gapBytes = GAP_BYTES, spanBytesMax = SPAN_BYTES_MAX } = sizes;
  const ranges: { readonly position: Row["position"]; length: number }[] = [];
  const found: { readonly row: Row; readonly at: number }[] = [];
  let total = 0;
  for (const row of yield* rowsWithin(archive, place, limits)) {
    const { position, length } = row;
    const last = ranges.at(-1);
    const gap = last === undefined ? Infinity : position - last.position - last.length;
    total += gap <= gapBytes ? gap + length : length;
    if (last !== undefined && total > spanBytesMax) break;
    if (last !== undefined && gap <= gapBytes) last.length += gap + length;
    else ranges.push({ position, length });
    found.push({ row, at: total - length });
  }
  const [first, ...more] = ranges;
  if (first === undefined) return [];
  const bytes = yield* readOrNone(
    archiveFile(place.file.id),
    first.position,
    first.length,
    more.length > 0 ? more : undefined,
  );
  const view = viewOf(bytes);
  const entries: Entry[] = [];
  for (const { row, at } of found) {
    const decoded = decodeFrame(bytes, at, FRAME_LIMITS, view);
    if (decoded.kind === "entry" && isEntryAt(decoded.entry, row.index, row.length))
      entries.push(decoded.entry);
    else return entries.length > 0 ? entries : [yield* archive.reader.readAgain(place.file, row)];
  }
  return entries;
}

interface ReadLimits {
  readonly lastIndex: LogIndex;
  readonly bytesMax: number;
}

function* rowsWithin(
  { reader }: Archive,
  { file, extent, nth }: RowPlace,
  { lastIndex, bytesMax }: ReadLimits,
): Flow<Row[]> {
  const rows: Row[] = [];
  let left = Math.min(bytesMax, SPAN_BYTES_MAX);
  while (nth + rows.length < extent.rows) {
    for (const row of yield* reader.rows(file, extent, nth + rows.length, BLOCK_SLOTS)) {
      left -= row.length;
      if (row.index > lastIndex || (left < 0 && rows.length > 0)) return rows;
      rows.push(row);
    }
  }
  return rows;
}
