// Reads a partition together with the outcomes of its transactions. The state has those of recent
// records, and abort lists in the log have the others (src/core/entries/abort-list.ts). A read ends before
// the first batch whose list is not at hand, so a missing list never makes records count as committed.

import { assert } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import type { Instant, LogIndex, PartitionId } from "../../base/ids.ts";
import {
  type AbortList,
  decodeAbortList,
  findRange,
  listOffsetOf,
} from "../../entries/abort-list.ts";
import { bodyOf, type EntryHead, listsOf, type PartitionSpan } from "../../entries/entry.ts";
import type { FetchedBatch } from "../../entries/joining/joined-batch.ts";
import type { AbortedRange } from "../../entries/transactions.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { TopicState } from "../../state/topic-state.ts";
import type { JoiningPlace, ReadPlace, Replica } from "../replica.ts";
import type { Then } from "./pending.ts";

/** Small lists are read several at a time. */
const READ_BYTES = 16 * 1024;
/** The cache holds about this many ranges. A list counts as `LIST_COST` more. */
const CACHED_RANGES_MAX = 100_000;
const LIST_COST = 4;

/** Another member has the list, or this one does not know yet that the records are trimmed. */
const LIST_MISSING: Fault = { code: "not-serving", state: "mending" };

export interface OutcomeSource extends Pick<Replica, "read"> {
  readonly state: {
    readonly committed: { readonly index: LogIndex };
    readonly topics: Pick<TopicState, "ranges" | "isKept">;
  };
}

export class Outcomes {
  readonly #source: OutcomeSource;
  /** The lists that were last read for each partition, oldest read first. They never change. */
  readonly #cache = new Map<PartitionId, readonly AbortList[]>();
  readonly #cachedRangesMax: number;
  #cachedRanges = 0;

  constructor(source: OutcomeSource, cachedRangesMax: number = CACHED_RANGES_MAX) {
    this.#cachedRangesMax = cachedRangesMax;
    this.#source = source;
  }

  /** While `then` runs, `abortedRangeOf` can be asked about each entry that it gets. */
  read(now: Instant, place: JoiningPlace, then: Then<LogRead<FetchedBatch>>): void;
  read(now: Instant, place: ReadPlace, then: Then<LogRead>): void;
  read(now: Instant, place: ReadPlace, answer: Then<never>): void {
    const then = answer as Then<LogRead<FetchedBatch>>;
    this.#source.read(now, place, (read: LogRead<FetchedBatch>, later) => {
      const entries = read.kind === "entries" ? read.entries : [];
      const first = entries.find((entry) => this.#listedSpanOf(entry) !== null);
      if (first?.partition === undefined || first.kind === "joined") return then(read, later);
      if (!this.#lacksList(first)) return then(this.#decidedPart(read, LIST_MISSING), later);
      this.#readLists(later, first.partition, first.index, (fault, last) => {
        then(this.#decidedPart(read, fault), last);
      });
    });
  }

  /** For an entry before the stable offset that is not trimmed. Null unless it is aborted. */
  abortedRangeOf(head: EntryHead): AbortedRange | null {
    const range = this.#source.state.topics.ranges.abortedRangeOf(head);
    const span = this.#listedSpanOf(head);
    if (range !== null || span === null) return range;
    const list = this.#listOf(span);
    assert(list !== undefined, "the outcome of a batch is known before it is served", head.index);
    return findRange(list.ranges, head.producerId, span.offset);
  }

  /** The records of a batch whose outcome is in a list; null for other entries. */
  #listedSpanOf(head: EntryHead | FetchedBatch): PartitionSpan | null {
    const { transaction, partition } = head;
    if (transaction !== "records" || partition === undefined) return null;
    const { topics } = this.#source.state;
    return topics.ranges.isListed(partition) && topics.isKept(partition) ? partition : null;
  }

  #listOf(span: PartitionSpan): AbortList | undefined {
    const wanted = listOffsetOf(span);
    return this.#cache
      .get(span.id)
      ?.find(({ offset, count }) => offset <= wanted && wanted < offset + count);
  }

  readonly #lacksList = (head: FetchedBatch): boolean => {
    const span = this.#listedSpanOf(head);
    return span !== null && this.#listOf(span) === undefined;
  };

  /** Reads the list of the batch at `since` into the cache. A list comes after its records. */
  #readLists(
    now: Instant,
    span: PartitionSpan,
    since: LogIndex,
    then: (fault: Fault, now: Instant) => void,
  ): void {
    const [partition, offset] = [listsOf(span.id), listOffsetOf(span)];
    const from = { kind: "partition", partition, offset, since } as const;
    const lastIndex = this.#source.state.committed.index;
    this.#source.read(now, { from, lastIndex, bytesMax: READ_BYTES }, (read, later) => {
      if (read.kind === "failed") return then(read.fault, later);
      const lists = read.entries.flatMap((entry) => decodeAbortList(entry, bodyOf(entry)) ?? []);
      this.#remember(span.id, lists);
      then(LIST_MISSING, later);
    });
  }

  #remember(id: PartitionId, lists: readonly AbortList[]): void {
    this.#forget(id);
    for (const oldest of this.#cache.keys()) {
      if (this.#cachedRanges <= this.#cachedRangesMax) break;
      this.#forget(oldest);
    }
    if (lists.length > 0) this.#cache.set(id, lists);
    this.#cachedRanges += costOf(lists);
  }

  #forget(id: PartitionId): void {
    this.#cachedRanges -= costOf(this.#cache.get(id) ?? []);
    this.#cache.delete(id);
  }

  /** The entries before the first one whose list is not cached; `fault` if that leaves none. */
  #decidedPart(read: LogRead<FetchedBatch>, fault: Fault): LogRead<FetchedBatch> {
    if (read.kind === "failed") return read;
    const end = read.entries.findIndex(this.#lacksList);
    if (end === 0) return { kind: "failed", readId: read.readId, fault };
    return end === -1 ? read : { ...read, entries: read.entries.slice(0, end) };
  }

  checkBounds(): void {
    const costs = [...this.#cache.values()].map(costOf);
    const cost = costs.reduce((sum, each) => sum + each, 0);
    assert(cost === this.#cachedRanges, "cached ranges are counted", cost);
    const older = cost - (costs.at(-1) ?? 0);
    assert(older <= this.#cachedRangesMax, "cached ranges fit their limit", older);
  }
}

function costOf(lists: readonly AbortList[]): number {
  return lists.reduce((sum, { ranges }) => sum + LIST_COST + ranges.length, 0);
}
