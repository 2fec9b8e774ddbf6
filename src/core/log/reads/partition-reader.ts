// Answers a read of one partition from the segments. Durable entries are found in the topic tables
// (rows.ts). Later ones are in memory, and may not be in any table yet.

import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import { isEmptied } from "../../entries/entry.ts";
import type { FetchedBatch } from "../../entries/joining/joined-batch.ts";
import type { Flow } from "../flow.ts";
import type { Segment } from "../segment.ts";
import { Cache } from "./caches.ts";
import { type LogReadAnswer, MISSING, NOTHING, type Read, type ReadContext } from "./context.ts";
import type { Lookup } from "./lookup.ts";
import { findOffset, findRow, type RowPlace, RowRead } from "./rows.ts";
import type { Row } from "./tables.ts";
import type { TopicLookup } from "./topic-lookup.ts";

/** A read that has found something looks at no more than this many segments. */
const SEGMENTS_MAX = 16;
/** The number of partitions that have a hint. */
const HINTS_MAX = 4096;

type PartitionRead = Read<"partition" | "partition-time">;

/** Where the last read of a partition ended: records from `offset` on are at `index` or later. */
interface Hint {
  readonly offset: Offset;
  readonly index: LogIndex;
}

/** What one attempt of a read looks for. */
interface Wanted {
  readonly id: PartitionId;
  /** The first record; null if the read begins at the entry `first`. */
  readonly offset: Offset | null;
  readonly first: LogIndex;
  /** Entries up to here are looked up in the tables, and later ones in memory. */
  readonly written: LogIndex;
  readonly last: LogIndex;
}

export class LogPartitionReader {
  readonly #log: ReadContext;
  readonly #lookup: Lookup;
  readonly #topics: TopicLookup;
  readonly #hints: Cache<PartitionId, Hint>;

  constructor(log: ReadContext, lookup: Lookup, topics: TopicLookup) {
    this.#log = log;
    this.#lookup = lookup;
    this.#topics = topics;
    this.#hints = new Cache(log.options.sizes?.hintsMax ?? HINTS_MAX);
  }

  /** Entries were removed or replaced. */
  forget(): void {
    this.#hints.clear();
  }

  /** Whether the segments have the record at `offset`, or an earlier one of its partition. */
  *reaches(id: PartitionId, offset: Offset): Flow<boolean> {
    if (offset >= (this.#hints.get(id)?.offset ?? Infinity)) return true;
    const { segments, bounds } = this.#log;
    const begin = (bounds.start.index + 1) as LogIndex;
    for (const segment of segments.spanning(begin, bounds.durableIndex)) {
      const part = yield* this.#topics.partOf(segment, id);
      if (part !== null) return part.extent.offset <= offset;
    }
    return false;
  }

  /** Null if the read must begin again. */
  *read(request: PartitionRead): Flow<LogReadAnswer<FetchedBatch> | null> {
    const { bounds, options } = this.#log;
    const { from, last, bytesMax, joins } = request;
    const first = yield* this.#firstIndex(request);
    if (first === "missing") return MISSING;
    if (first === null || first > last) return NOTHING;
    const offset = from.kind === "partition" ? from.offset : null;
    const written = Math.min(last, bounds.durableIndex) as LogIndex;
    const wanted: Wanted = { id: from.partition, offset, first, written, last };
    const read = new RowRead(this.#topics, bytesMax, options.sizes, joins);
    const added = yield* this.#addWritten(read, wanted);
    if (added === "some" && read.isEmpty) return MISSING;
    if (this.#hasPassedOver(wanted)) {
      if (read.isEmpty) return null;
    } else if (added === "all") this.#addUnwritten(read, wanted);
    const entries = yield* read.entries();
    this.#hint(entries.at(-1), read.lastIndex);
    const begin = entries[0]?.partition?.offset;
    const hasGap = begin === undefined || begin > (offset ?? begin);
    // Without the start of the log, the node does not know whether there were records in the gap.
    return hasGap && bounds.lacksStart ? MISSING : { kind: "entries", entries };
  }

  /** The first entry that the read may need; null if it needs none. */
  *#firstIndex({ from, last }: PartitionRead): Flow<LogIndex | "missing" | null> {
    const { bounds } = this.#log;
    const begin = (bounds.start.index + 1) as LogIndex;
    const since = Math.max(from.since, begin) as LogIndex;
    if (last < begin && from.since <= last && bounds.lacksStart) return "missing";
    if (from.kind === "partition") {
      const hint = this.#hints.get(from.partition);
      const isHelpful = hint !== undefined && from.offset >= hint.offset && hint.index > since;
      return isHelpful ? hint.index : since;
    }
    const first = yield* this.#lookup.first({ kind: "timestamp", at: from.at }, last);
    // The log has lost entries at its start, and some of them may be recent enough, too.
    if (first === begin && from.since < begin && bounds.lacksStart) return "missing";
    return first === null ? null : (Math.max(first, since) as LogIndex);
  }

  /** Adds the entries up to `written`. "some": it has reached a limit or a corrupt entry. */
  *#addWritten(read: RowRead<Segment>, wanted: Wanted): Flow<"all" | "some"> {
    const { id, offset, first, written } = wanted;
    const { corruptEntries, options } = this.#log;
    const topics = this.#topics;
    const segments = this.#log.segments.spanning(first, written);
    const place: RowPlace<Segment> | null = yield* offset === null
      ? findRow(topics, segments, id, (row) => row.index >= first)
      : findOffset(topics, segments, id, first, offset);
    if (place === null) return "all";
    const isWanted = ({ index }: Row) =>
      index <= written && (corruptEntries.list.length === 0 || corruptEntries.at(index) === null);
    let refused = yield* read.addRows(place, isWanted);
    const begin = segments.indexOf(place.file);
    for (let nth = begin + 1; refused === null && nth < segments.length; nth++) {
      const isFarEnough = nth - begin >= (options.sizes?.spanSegmentsMax ?? SEGMENTS_MAX);
      if (isFarEnough && !read.isEmpty) return "some";
      const file = segments[nth] as Segment;
      const part = yield* topics.partOf(file, id);
      if (part !== null) refused = yield* read.addRows({ file, rows: part.rows, nth: 0 }, isWanted);
    }
    return refused === null || refused.index > written ? "all" : "some";
  }

  /**
   * Whether entries after `written` became durable and left the memory while the read waited for
   * the disk. It has not looked for them in the tables, so it must not return any later entry.
   */
  #hasPassedOver({ first, written, last }: Wanted): boolean {
    const { bounds, resident } = this.#log;
    const lastEvicted = Math.min(last, bounds.durableIndex, resident.firstIndex - 1);
    return lastEvicted > written && lastEvicted >= first;
  }

  /** Adds the entries after `written`, as far as they fit. */
  #addUnwritten(read: RowRead<Segment>, { id, offset, first, written, last }: Wanted): void {
    const { resident } = this.#log;
    const from = Math.max(written + 1, first, resident.firstIndex);
    for (let index = from as LogIndex; index <= last; index++) {
      const entry = resident.at(index);
      const { partition } = entry;
      if (partition?.id !== id || isEmptied(entry)) continue;
      if (offset !== null && offset >= partition.offset + partition.count) continue;
      if (!read.addCached(entry)) return;
    }
  }

  #hint(last: FetchedBatch | undefined, lastIndex: LogIndex): void {
    if (last?.partition === undefined) return;
    const { id, offset, count } = last.partition;
    this.#hints.set(id, {
      offset: (offset + count) as Offset,
      index: (lastIndex + 1) as LogIndex,
    });
  }
}
