// What was removed from an archive. Members merge and compact on their own, so their copies differ.
// The summary travels with the frames, and says whether frames of two copies can be mixed.

import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { isCount, type LogIndex, NO_INDEX, type Offset, type PartitionId } from "../../base/ids.ts";
import { LOG_START, type LogPoint } from "../../entries/entry.ts";
import type { StartOf } from "../../entries/start-of.ts";

/** The entries after `after`, up to and including `last`. */
export interface IndexRange {
  readonly after: LogIndex;
  readonly last: LogIndex;
}

export type { StartOf };

/** What is kept as of the committed entry `at`. */
export interface Starts {
  readonly at: LogIndex;
  readonly startOf: StartOf;
}

/** How far a partition is compacted. */
export interface CompactionMark {
  readonly id: PartitionId;
  /** Among the entries up to here, no record is left that another of them replaces. */
  readonly cleanTo: LogIndex;
  /** No tombstone after this entry was removed. */
  readonly purgedTo: LogIndex;
  /** Without it, the wait begins again. Earlier builds ignore it. */
  readonly wait?: TombstoneWait | undefined;
  /**
   * Where an unfinished compaction resumes. If absent, the next one begins at the first record.
   * Earlier builds ignore it.
   */
  readonly rest?: UnfinishedCompaction | null | undefined;
}

/** A compaction whose keys did not fit into memory. Its next pass begins at `from`. */
export interface UnfinishedCompaction {
  readonly from: Offset;
  readonly found: PassTotals;
}

/** The totals of a compaction's passes so far, from the partition's first record on. */
export interface PassTotals {
  readonly keys: number;
  /** The number of tombstones and transaction markers. */
  readonly deletions: number;
  /** Tombstones and markers before this index were removed. */
  readonly deletionsBefore: LogIndex;
  /** Everything that is replaced before this entry was removed; 0 if some could not be. */
  readonly through: LogIndex;
  /** The last entry with records that was read; 0 if there was none. */
  readonly lastRead: LogIndex;
}

/** How long the tombstones of a partition have waited for their removal. */
export interface TombstoneWait {
  /** All members have been compacted up to this entry for `waitedMs` of this node's uptime. */
  readonly through: LogIndex;
  readonly waitedMs: number;
  /** The tombstones before this entry have waited long enough. */
  readonly before: LogIndex;
}

/**
 * A possible forward jump of log time. OLD DATA 0.1c: retention needs these, because that build's
 * state records no gaps.
 */
export interface Leap {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface ArchiveSummary {
  /** Trims have removed everything up to here. */
  readonly origin: LogPoint;
  /** Other records are missing only if an entry up to this one trims or replaces them. */
  readonly asOf: LogIndex;
  readonly marks: readonly CompactionMark[];
  /** Oldest first. */
  readonly leaps: readonly Leap[];
}

/** Keeps all records. */
export const FROM_ZERO: StartOf = () => 0 as Offset;

export const EMPTY_SUMMARY: ArchiveSummary = {
  origin: LOG_START,
  asOf: NO_INDEX,
  marks: [],
  leaps: [],
};

/**
 * Whether `range` of one copy can be replaced with the frames of another. A deleted key would
 * return if the earlier part still had its value, and the later part had dropped its tombstone:
 *
 *   own     k=v |               |
 *   theirs      | (k deleted)   |
 *             after            last
 */
export function mayJoin(own: ArchiveSummary, theirs: ArchiveSummary, range: IndexRange): boolean {
  const hasEarlier = range.after > own.origin.index;
  return pairsOf(own, theirs).every(([ours, other]) => {
    if (hasEarlier && other.purgedTo > Math.max(range.after, ours.cleanTo)) return false;
    return ours.purgedTo <= Math.max(range.last, other.cleanTo);
  });
}

/** The summary of a copy that has frames of both. */
export function joined(own: ArchiveSummary, theirs: ArchiveSummary): ArchiveSummary {
  return {
    origin: theirs.origin.index > own.origin.index ? theirs.origin : own.origin,
    asOf: Math.max(own.asOf, theirs.asOf) as LogIndex,
    marks: pairsOf(own, theirs).map(([ours, other]) => ({
      id: ours.id,
      cleanTo: Math.min(ours.cleanTo, other.cleanTo) as LogIndex,
      purgedTo: Math.max(ours.purgedTo, other.purgedTo) as LogIndex,
    })),
    leaps: theirs.asOf >= own.asOf ? theirs.leaps : own.leaps,
  };
}

/** The summary after records were removed that are dead according to `starts`. */
export function withRemovals(summary: ArchiveSummary, { at, startOf }: Starts): ArchiveSummary {
  const marks = summary.marks.filter(({ id }) => at < summary.asOf || startOf(id) !== null);
  return { ...summary, asOf: Math.max(summary.asOf, at) as LogIndex, marks };
}

/** Advances the compaction marks of some partitions. A `rest` of null clears the saved one. */
export function withMarks(
  summary: ArchiveSummary,
  marks: readonly CompactionMark[],
): ArchiveSummary {
  return {
    ...summary,
    marks: pairsOf(summary, { marks }).map(([old, raised]) => {
      const { wait = old.wait, rest = old.rest } = raised;
      return {
        id: old.id,
        cleanTo: Math.max(old.cleanTo, raised.cleanTo) as LogIndex,
        purgedTo: Math.max(old.purgedTo, raised.purgedTo) as LogIndex,
        ...(wait && { wait }),
        ...(rest && { rest }),
      };
    }),
  };
}

type Marked = Pick<ArchiveSummary, "marks">;

function pairsOf(one: Marked, other: Marked): [CompactionMark, CompactionMark][] {
  const none = (id: PartitionId) => ({ id, cleanTo: NO_INDEX, purgedTo: NO_INDEX });
  const pairs = new Map<PartitionId, [CompactionMark, CompactionMark]>();
  for (const mark of one.marks) pairs.set(mark.id, [mark, none(mark.id)]);
  for (const mark of other.marks)
    pairs.set(mark.id, [pairs.get(mark.id)?.[0] ?? none(mark.id), mark]);
  return [...pairs.values()];
}

export function encodeSummary(summary: ArchiveSummary): Uint8Array {
  return encodeUtf8(JSON.stringify(summary));
}

/** Null if the bytes are not a summary. */
export function decodeSummary(bytes: Uint8Array): ArchiveSummary | null {
  try {
    const { origin, asOf, marks, leaps } = JSON.parse(decodeUtf8(bytes) ?? "") as ArchiveSummary;
    const numbers = [
      [asOf, origin.index, origin.term, origin.endOffset, origin.timestamp],
      ...marks.map(({ id, cleanTo, purgedTo }) => [id, cleanTo, purgedTo]),
      ...marks.map(({ wait }) => (wait ? [wait.through, wait.waitedMs, wait.before] : [])),
      ...marks.map(({ rest }) => (rest ? [rest.from, ...numbersIn(rest.found)] : [])),
      ...leaps.map(({ fromMs, toMs }) => [fromMs, toMs]),
    ];
    return numbers.flat().every(isCount) ? { origin, asOf, marks, leaps } : null;
  } catch {
    return null;
  }
}

function numbersIn({ keys, deletions, deletionsBefore, through, lastRead }: PassTotals): number[] {
  return [keys, deletions, deletionsBefore, through, lastRead];
}

/** Members may have dropped tombstones without waiting for this node (stale-keys.ts). */
export interface Absence {
  /** It ended with this entry. */
  readonly index: LogIndex;
  /** Whether all files came with a snapshot, from a member for which the others did wait. */
  readonly hasSummary: boolean;
}
