// Finds the records of partitions that are too old or too many. It goes through the segments and
// then the archive's files, from the newest on, until it meets a record that exceeds a limit. That
// record and all before it are the excess, for which the leader proposes a trim.

import type { LogIndex, Offset, PartitionId, WallMs } from "../../base/ids.ts";
import { ifReadable } from "../archive/file-reader.ts";
import type { ArchivedRow } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import type { ReadContext } from "../reads/context.ts";
import type { Lookup } from "../reads/lookup.ts";
import { bytesBetween, itemAt, type PartitionPart, type Row, search } from "../reads/tables.ts";
import type { TopicLookup } from "../reads/topic-lookup.ts";
import { type AgeLimit, archiveExpiry, logExpiry, NO_EXPIRY } from "./ages.ts";
import type { PartitionExcess, PartitionLimits } from "./retention.ts";

/** Only the tables of archive files have the times and sizes that a search can use. */
type SearchedRow = Row & Partial<ArchivedRow>;

/** A segment or an archive file, with the entries after `after` up to `last`. */
interface SearchedFile {
  readonly isArchived: boolean;
  readonly after: LogIndex;
  readonly last: LogIndex;
  partOf(id: PartitionId): Flow<PartitionPart<SearchedRow> | null>;
}

/** The search for one partition. */
interface Search {
  readonly limits: PartitionLimits;
  readonly expiry: { readonly log: AgeLimit; readonly archive: AgeLimit };
  /** Frame bytes of the partition in the files that were searched. */
  newerBytes: number;
  /** Where the oldest of those files with records of the partition begins. */
  keptFrom: LogIndex;
  /** The first record that stays; null until a record exceeds a limit. */
  startOffset: Offset | null;
  excessBytes: number;
}

export function* findExcess(
  log: ReadContext,
  lookup: Lookup,
  topics: TopicLookup,
  wanted: readonly PartitionLimits[],
  now: WallMs,
): Flow<readonly PartitionExcess[]> {
  const files = filesOf(log, topics);
  // A full disk takes entries that are not durable out of their segment, so the search can miss them.
  const keptFrom = (Math.min(log.segments.active.lastIndex, log.bounds.durableIndex) +
    1) as LogIndex;
  const expiries = new Map<number | null, Search["expiry"]>();
  const searches: Search[] = [];
  for (const limits of wanted) {
    const { ageMsMax } = limits;
    const expiry = expiries.get(ageMsMax) ?? {
      log: ageMsMax === null ? NO_EXPIRY : yield* logExpiry(log, lookup, now, ageMsMax),
      archive: ageMsMax === null ? NO_EXPIRY : yield* archiveExpiry(log, now, ageMsMax),
    };
    expiries.set(ageMsMax, expiry);
    searches.push({ limits, expiry, newerBytes: 0, keptFrom, startOffset: null, excessBytes: 0 });
  }
  // All partitions take a file in turn, while the blocks of its table are cached.
  let open = searches;
  for (const file of files.toReversed()) {
    open = open.filter(({ limits, startOffset }) => {
      return limits.since <= file.last && (startOffset === null || limits.countsBytes === true);
    });
    // A limit may end in a damaged pack. That must not stop the trims of other partitions.
    for (const each of open)
      yield* file.isArchived ? ifReadable(searchFile(each, file)) : searchFile(each, file);
  }
  return searches.flatMap(({ limits, startOffset, keptFrom, excessBytes }) => {
    if (startOffset === null || startOffset <= limits.startOffset) return [];
    const counted = limits.countsBytes === true && { bytes: Math.round(excessBytes) };
    return [{ partition: limits.partition, startOffset, keptFrom, ...counted }];
  });
}

/** In log order. A damaged archive file is passed over: its records go with any newer ones. */
function filesOf({ segments, archive }: ReadContext, topics: TopicLookup): SearchedFile[] {
  const archived = (archive.isInstalling ? [] : archive.files).map((file) => ({
    isArchived: true,
    after: file.after,
    last: file.last.index,
    partOf: (id: PartitionId) => ifReadable(archive.reader.partOf(file, id)),
  }));
  const inLog = segments.spanning(1 as LogIndex, segments.active.lastIndex).map((segment) => ({
    isArchived: false,
    after: segment.before.index,
    last: segment.lastIndex,
    partOf: (id: PartitionId) => topics.partOf(segment, id),
  }));
  return [...archived, ...inLog];
}

function* searchFile(state: Search, file: SearchedFile): Flow<void> {
  const { limits, newerBytes } = state;
  const bytesMax = limits.bytesMax ?? Infinity;
  const expiry = file.isArchived ? state.expiry.archive : state.expiry.log;
  const isYoung = file.after >= expiry.youngAfter;
  // A young segment is still looked at, because it decides `keptFrom`.
  if (file.isArchived && isYoung && bytesMax === Infinity && state.startOffset === null) return;
  const part = yield* file.partOf(limits.partition);
  if (part === null) return;
  const { extent, rows } = part;
  state.newerBytes += extent.bytes;
  if (state.startOffset === null) {
    // An entry exceeds the size limit if the newer ones alone reach it. The entries of a segment go
    // together. Those of an archive file go one by one, because a merged file may span weeks.
    const stays = ({ index, timestamp, bytesBefore, length }: SearchedRow) =>
      index >= expiry.index &&
      (timestamp === undefined || timestamp >= expiry.time) &&
      newerBytes + (bytesBefore === undefined ? 0 : extent.bytes - bytesBefore - length) < bytesMax;
    const allStay = isYoung && state.newerBytes < bytesMax;
    const first = allStay ? null : yield* search(rows, stays);
    if (first === null || first.nth === 0) {
      state.keptFrom = (file.after + 1) as LogIndex;
      return;
    }
    const last = yield* itemAt(rows, first.nth - 1);
    state.startOffset = last.endOffset;
    // The search may have passed over newer archive files, so their next record is not known.
    if (file.isArchived) state.keptFrom = (last.index + 1) as LogIndex;
    else if (first.found !== null) state.keptFrom = first.found.index;
  }
  state.excessBytes += bytesBetween(extent, limits.startOffset, state.startOffset);
}
