// Archive files as a source of rows (reads/rows.ts), the search by time, and reads of all live
// entries in log order. The caller repeats a read if the files change meanwhile.

import { assert } from "../../base/assert.ts";
import type { LogIndex, PartitionId, WallMs } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { FetchedBatch, JoinFormat } from "../../entries/joining/joined-batch.ts";
import type { Flow } from "../flow.ts";
import { archiveFile } from "../format/file-names.ts";
import { FRAME_LIMITS } from "../format/frame.ts";
import { UNPACED } from "../pace.ts";
import { PackedRead } from "../packs/packed-read.ts";
import { PackedRows } from "../packs/packed-rows.ts";
import type { ReadFrom } from "../protocol.ts";
import type { RowBatch } from "../reads/row-batch.ts";
import { findRow, type RowPlace, RowRead, type RowSource } from "../reads/rows.ts";
import { itemsOf, type PartitionPart } from "../reads/tables.ts";
import type { Archive } from "./archive.ts";
import { type FileReader, type KeptEntries, readOrNone } from "./file-reader.ts";
import type { Hole } from "./gaps.ts";
import { isDead } from "./holes.ts";
import type { ArchiveFile } from "./manifest.ts";
import { entryOf, isLive } from "./runs.ts";
import { type ArchivedRow, CLOCKS, listedAs } from "./table.ts";

export class ArchiveRows implements RowSource<ArchiveFile, ArchivedRow> {
  readonly #reader: FileReader;

  constructor(reader: FileReader) {
    this.#reader = reader;
  }

  partOf(file: ArchiveFile, id: PartitionId): Flow<PartitionPart<ArchivedRow> | null> {
    return this.#reader.partOf(file, id);
  }

  /** Ends before a frame that is not intact. If that is the first one, it is read once more. */
  *read([batch, other]: readonly RowBatch<ArchiveFile>[]): Flow<FetchedBatch[]> {
    assert(batch !== undefined && other === undefined, "a read takes one archive file");
    const [{ position, length }, ...rest] = batch.ranges;
    const more = rest.length > 0 ? rest : undefined;
    const bytes = yield* readOrNone(archiveFile(batch.file.id), position, length, more);
    const entries = batch.decode(bytes, FRAME_LIMITS);
    return entries.length > 0
      ? entries
      : [yield* this.#reader.readAgain(batch.file, batch.rowOf(0))];
  }
}

/** Reads a partition's entries in one file, from `place` on. */
export function* readRows(
  { reader }: Archive,
  place: RowPlace<ArchiveFile>,
  { lastIndex, bytesMax }: { readonly lastIndex: LogIndex; readonly bytesMax: number },
  sizes: LogSizes | undefined,
  joins?: JoinFormat,
): Flow<readonly FetchedBatch[]> {
  const { file, rows, nth } = place;
  if (rows instanceof PackedRows)
    return yield* new PackedRead(reader, file, { lastIndex, bytesMax, joins, sizes }).from(
      rows,
      nth,
    );
  const read = new RowRead(new ArchiveRows(reader), bytesMax, sizes, joins);
  yield* read.addRows(place, (row) => row.index <= lastIndex);
  return yield* read.entries();
}

/** Reads the next live entries in log order, from one run at most. `from` must be before the archive's end. */
export function* readKept(
  archive: Archive,
  from: Extract<ReadFrom, { kind: "kept" }>,
  last: LogIndex,
  bytesMax: number,
): Flow<KeptEntries> {
  const { reader } = archive;
  const { after, startOf, only } = from;
  const upTo = (index: LogIndex) => Math.min(index, last) as LogIndex;
  const file = archive.files.find((each) => each.last.index > after);
  if (file === undefined || file.after >= last)
    return { entries: [], through: upTo(archive.manifest.end.index) };
  const run = yield* reader.runAfter(file, after);
  if (run === null) return { entries: [], through: upTo(file.last.index) };
  const isWanted = (head: EntryHead) =>
    head.index > after && head.index <= last && isKept(head, from);
  const isNeeded = (hole: Hole) =>
    hole.last > after &&
    hole.after < last &&
    (only ?? hole.id) === hole.id &&
    !isDead(hole, startOf);
  if (from.passesHoles !== true) {
    const read = yield* reader.readRun(file, run, { after, isWanted, isNeeded }, bytesMax);
    return { entries: read.entries, through: upTo(read.through) };
  }
  const { frames, holes } = yield* reader.examine(file, run, UNPACED);
  const entries = frames.map(entryOf).filter(isWanted);
  return { entries, through: upTo(run.lastIndex), holes: holes.filter(isNeeded) };
}

/** Whether a "kept" read returns this entry. */
export function isKept(
  head: EntryHead,
  { startOf, only }: Extract<ReadFrom, { kind: "kept" }>,
): boolean {
  return isLive(head, startOf) && (only === undefined || listedAs(head) === only);
}

/** The partition's first entry from `since` on whose time is `time` or later. */
export function* findTime(
  archive: Archive,
  id: PartitionId,
  since: LogIndex,
  time: WallMs,
): Flow<RowPlace<ArchiveFile> | null> {
  const first = yield* timeAscendsFrom(archive, since, time);
  const holds = (row: ArchivedRow) => row.index >= first && row.timestamp >= time;
  return yield* findRow(new ArchiveRows(archive.reader), filesFrom(archive, first), id, holds);
}

/**
 * Where a search for `time` begins: at `since`, unless a later file ends before `time` or a later
 * entry sets log time back to before it. As in the log, all entries before that point count as
 * older, whatever their timestamps say. Only the file at that point can have both older and newer
 * entries.
 */
export function* timeAscendsFrom(archive: Archive, since: LogIndex, time: WallMs): Flow<LogIndex> {
  const older = archive.files.findLast(({ last }) => last.timestamp < time);
  let first = Math.max(since, (older?.last.index ?? 0) + 1) as LogIndex;
  for (const file of filesFrom(archive, first).filter(({ hasClock }) => hasClock)) {
    const clocks = yield* archive.reader.partOf(file, CLOCKS);
    for (const { timestamp, index } of clocks === null ? [] : yield* itemsOf(clocks.rows))
      if (timestamp < time && index > first) first = index;
  }
  return first;
}

export function filesFrom({ files }: Archive, index: LogIndex): readonly ArchiveFile[] {
  return files.filter(({ last }) => last.index >= index);
}
