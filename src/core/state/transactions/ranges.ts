// What readers must know about the transactions in each partition: where the open ones begin, and
// which records are aborted. Here producer a has aborted, and b has not decided yet:
//
//   records   x  a  x  a  b  x  A  b  x        A: the marker, x: other records
//                '- aborted -'
//                         ^ stable offset
//
// An aborted range stays here until it is in an abort list (src/core/entries/abort-list.ts), or until a trim
// or a deletion has removed its records.

import { assert } from "../../base/assert.ts";
import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import {
  type AbortList,
  byProducerAndOffset,
  LIST_OFFSETS_MAX,
  listOffsetOf,
} from "../../entries/abort-list.ts";
import type { EntryHead, PartitionSpan } from "../../entries/entry.ts";
import type { AbortedRange } from "../../entries/transactions.ts";
import { assertFits } from "../contradiction.ts";
import { type History, Versioned, VersionedMap } from "../history.ts";
import { ROW_BYTES } from "../row-bytes.ts";
import { SharedList } from "../shared-list.ts";
import type { Partition } from "../topic.ts";
import { type OpenRange, OpenRanges } from "./open-ranges.ts";

export interface DecidedRange extends AbortedRange {
  /** The entry that decided it. */
  readonly index: LogIndex;
}

type Bounds = Pick<Partition, "startOffset" | "endOffset">;

export interface PartitionRanges {
  readonly partition: PartitionId;
  /** Oldest first. */
  readonly open: readonly OpenRange[];
  /** Sorted by producer and offset. */
  readonly aborted: readonly DecidedRange[];
  /** Abort lists have the outcomes before this offset. Absent if there is no list. */
  readonly listedTo?: Offset;
}

interface Stored extends Omit<PartitionRanges, "open" | "aborted"> {
  readonly open: OpenRanges;
  /** By producer. The ranges of one producer ascend and do not overlap. */
  readonly aborted: VersionedMap<number, SharedList<DecidedRange>>;
}

const NO_RANGES = new SharedList<DecidedRange>();

export class TransactionRanges {
  readonly #history: History;
  /** Only partitions that have had a transaction. */
  readonly #partitions: VersionedMap<PartitionId, Stored>;
  readonly #abortedCount: Versioned<number>;

  /** `ranges` are those of a checkpoint. */
  constructor(history: History, ranges: readonly PartitionRanges[]) {
    this.#history = history;
    this.#partitions = new VersionedMap(history);
    this.#abortedCount = new Versioned(history, 0);
    for (const each of ranges) {
      const aborted: Stored["aborted"] = new VersionedMap(history);
      for (const range of each.aborted)
        aborted.set(range.producerId, (aborted.get(range.producerId) ?? NO_RANGES).append(range));
      const open = new OpenRanges(history);
      for (const range of each.open) open.add(range);
      this.#partitions.set(each.partition, { ...each, open, aborted });
      this.#count(each.aborted.length);
    }
  }

  // ---- for readers: committed ----

  /** Oldest first. */
  openIn(id: PartitionId): readonly OpenRange[] {
    return this.#partitions.committed(id)?.open.all(this.#history.committed) ?? [];
  }

  findOpen(id: PartitionId, producerId: number): OpenRange | null {
    return this.#partitions.committed(id)?.open.find(producerId, this.#history.committed) ?? null;
  }

  /** Readers of committed transactions stop here. */
  firstOpen(id: PartitionId, index = this.#history.committed): OpenRange | null {
    return this.#partitions.get(id, index)?.open.oldest(index) ?? null;
  }

  /** Whether the partition has had transactions, and has no open one. */
  mayEndWithMarker(id: PartitionId): boolean {
    return this.#partitions.committed(id) !== undefined && this.firstOpen(id) === null;
  }

  listedTo(id: PartitionId): Offset {
    return this.#partitions.committed(id)?.listedTo ?? (0 as Offset);
  }

  /** Whether the outcome of a batch must be looked up in an abort list, too. */
  isListed(span: PartitionSpan): boolean {
    return listOffsetOf(span) < this.listedTo(span.id);
  }

  /** For an entry before the stable offset that is not trimmed. Null proves nothing if `isListed`. */
  abortedRangeOf({ transaction, partition, producerId }: EntryHead): AbortedRange | null {
    if (transaction !== "records" || partition === undefined) return null;
    const own = this.#partitions.committed(partition.id)?.aborted.committed(producerId);
    const range = own?.get(endingBy(own, partition.offset));
    return range !== undefined && range.firstOffset <= partition.offset ? range : null;
  }

  /** Unsorted. */
  abortedIn(id: PartitionId): readonly DecidedRange[] {
    return (
      this.#partitions.committed(id)?.aborted.committedValues.flatMap((own) => own.toArray()) ?? []
    );
  }

  // ---- for the leader: with everything in the log ----

  /** Of all partitions. */
  get abortedCount(): number {
    return this.#abortedCount.latest;
  }

  get bytes(): number {
    const { transactionalPartition, abortedRange } = ROW_BYTES;
    return this.#partitions.size * transactionalPartition + this.abortedCount * abortedRange;
  }

  get abortedCounts(): [PartitionId, number][] {
    return this.#partitions
      .values()
      .map(({ partition, aborted }) => [
        partition,
        aborted.values().reduce((sum, { length }) => sum + length, 0),
      ]);
  }

  /** Whether the producer has undecided records in the partition, committed or not. */
  isOpen(id: PartitionId, producerId: number): boolean {
    return (this.#partitions.get(id)?.open.find(producerId) ?? null) !== null;
  }

  /** The partitions with aborted ranges, ascending. */
  get partitions(): PartitionId[] {
    const some = this.#partitions.values().filter(({ aborted }) => aborted.size > 0);
    return some.map(({ partition }) => partition).sort((a, b) => a - b);
  }

  /** How many producers have aborted ranges in a partition. */
  producersIn(id: PartitionId): number {
    return this.#partitions.get(id)?.aborted.size ?? 0;
  }

  /** A list in which at most `rangesMax` ranges begin; null if no range could be forgotten yet. */
  nextList(id: PartitionId, bounds: Bounds, rangesMax: number): AbortList | null {
    const stored = this.#partitions.get(id);
    if (stored === undefined) return null;
    const { offset, endMax } = unlistedOf(stored, bounds);
    const all = endMax > offset ? stored.aborted.values() : [];
    if (!all.some((own) => endingBy(own, endMax) > endingBy(own, offset))) return null;
    const beginning = (before: number) =>
      all.reduce((sum, own) => sum + beginningBefore(own, before), 0);
    const countMax = beginning(offset) + rangesMax;
    const length = Math.min(endMax - offset, LIST_OFFSETS_MAX);
    const fits = (more: number) => beginning(offset + 1 + more) <= countMax;
    const end = offset + (fits(length - 1) ? length : Math.max(1, prefixLength(length, fits)));
    const listed = all.flatMap((own) =>
      own.toArray().slice(endingBy(own, offset), beginningBefore(own, end)),
    );
    return { id, offset, count: end - offset, ranges: listed.sort(byProducerAndOffset) };
  }

  // ---- the effects of entries ----

  /** Has no effect after the transaction's first batch in the partition. */
  open(partition: PartitionId, range: OpenRange): void {
    const stored: Stored = this.#partitions.get(partition) ?? {
      partition,
      open: new OpenRanges(this.#history),
      aborted: new VersionedMap(this.#history),
    };
    if (this.isOpen(partition, range.producerId)) return;
    this.#partitions.set(partition, stored);
    stored.open.add(range);
  }

  /** The producer's transaction is decided. Its records before `abortedTo` are aborted. */
  close(id: PartitionId, producerId: number, abortedTo: Offset | null): void {
    const stored = this.#partitions.get(id);
    const own = stored?.open.remove(producerId) ?? null;
    if (stored === undefined || own === null || abortedTo === null) return;
    const { firstOffset } = own;
    const range = { producerId, firstOffset, endOffset: abortedTo, index: this.#history.end };
    const earlier = stored.aborted.get(producerId) ?? NO_RANGES;
    const earlierEnd = earlier.get(earlier.length - 1)?.endOffset ?? 0;
    const isInOrder = earlierEnd <= firstOffset && firstOffset <= abortedTo;
    assert(isInOrder, "the aborted ranges of a producer ascend", id, firstOffset, abortedTo);
    stored.aborted.set(producerId, earlier.append(range));
    this.#count(1);
  }

  /** An abort list has the ranges of these records from now on. */
  list({ id, offset, count }: PartitionSpan, bounds: Bounds): void {
    const stored = this.#partitions.get(id);
    assertFits(stored !== undefined, "an abort list is of a partition with transactions", id);
    const { endMax } = unlistedOf(stored, bounds);
    const listedTo = (offset + count) as Offset;
    assertFits(offset >= (stored.listedTo ?? 0), "abort lists do not overlap", offset);
    assertFits(listedTo <= endMax, "an abort list has only decided records", listedTo);
    this.#partitions.set(id, { ...stored, listedTo });
    this.#forget(id, offset, listedTo);
  }

  trim(id: PartitionId, startOffset: number): void {
    this.#forget(id, 0, startOffset);
  }

  /** Removes the ranges that end after `from`, and not after `to`. */
  #forget(id: PartitionId, from: number, to: number): void {
    const aborted = this.#partitions.get(id)?.aborted;
    for (const ranges of aborted?.values() ?? []) {
      const [first, end] = [endingBy(ranges, from), endingBy(ranges, to)];
      if (first >= end) continue;
      const kept = new SharedList(ranges.toArray().toSpliced(first, end - first));
      aborted?.set((ranges.get(0) as AbortedRange).producerId, kept.length > 0 ? kept : undefined);
      this.#count(kept.length - ranges.length);
    }
  }

  delete(id: PartitionId): void {
    this.trim(id, Number.POSITIVE_INFINITY);
    this.#partitions.delete(id);
  }

  #count(more: number): void {
    this.#abortedCount.set(this.abortedCount + more);
  }

  /** As of the entry at `index`, sorted by partition. */
  checkpointed(index: LogIndex): PartitionRanges[] {
    const partitions = this.#partitions.values(index).sort((a, b) => a.partition - b.partition);
    return partitions.map((stored) => {
      const lists = stored.aborted.values(index).sort((a, b) => producerOf(a) - producerOf(b));
      // PERF: `flatMap` takes ten times as long, and one partition may have a million ranges.
      const aborted: DecidedRange[] = [];
      for (const own of lists) for (const range of own.toArray()) aborted.push(range);
      return { ...stored, open: stored.open.all(index), aborted };
    });
  }
}

function producerOf(own: SharedList<DecidedRange>): number {
  return own.get(0)?.producerId ?? 0;
}

/** How many of one producer's ranges end at or before `offset`. */
function endingBy(own: SharedList<DecidedRange>, offset: number): number {
  return prefixLength(own.length, (nth) => (own.get(nth) as AbortedRange).endOffset <= offset);
}

function beginningBefore(own: SharedList<DecidedRange>, offset: number): number {
  return prefixLength(own.length, (nth) => (own.get(nth) as AbortedRange).firstOffset < offset);
}

/** For how many numbers from 0 on `holds` is true, at most `length`. Once false, it stays so. */
export function prefixLength(length: number, holds: (nth: number) => boolean): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (holds(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Where the next abort list begins, and where it ends at the latest. */
function unlistedOf(
  { listedTo = 0 as Offset, open }: Stored,
  { startOffset, endOffset }: Bounds,
): { readonly offset: Offset; readonly endMax: Offset } {
  const offset = Math.max(listedTo, startOffset) as Offset;
  return { offset, endMax: open.oldest()?.firstOffset ?? endOffset };
}
