// Finds the records that a restore to a time must hide, when the entries that decided their
// transactions are gone (rewind.ts). Two kinds become aborted ranges:
//
// - Those that were undecided at the cut: all that a producer wrote since the last known end of a
//   transaction. So a transaction is hidden in all its partitions or in none.
// - Those that were aborted. The later state knows them, unless they were trimmed or deleted since.
//   Then they count as committed only if their own marker says so.

import { type EntryHead, isMarker, type PartitionSpan } from "../base/entry.ts";
import type { LogIndex, Offset, PartitionId } from "../base/ids.ts";
import type { AbortedRange } from "../base/transactions.ts";
import type { State } from "../state/state.ts";
import type { Partition } from "../state/topic.ts";
import { NO_TRANSACTIONS, type TransactionsCheckpoint } from "../state/transactions/checkpoint.ts";

/** A producer's last transaction before the cut. */
interface LastTransaction {
  readonly epoch: number;
  readonly firstOffsets: Map<PartitionId, Offset>;
  /** The deciding entry is no earlier than this one. */
  decidedFrom: number;
  /** A frame after the cut has shown its end. */
  hasEnded: boolean;
}

interface Followed {
  endOffset: number;
  /** By producer: the first record that waits for its marker, of those that the later state lacks. */
  readonly unmarked: Map<number, Offset>;
  readonly hidden: AbortedRange[];
}

export class RewoundTransactions {
  readonly #earlier: State;
  readonly #later: State;
  readonly #last = new Map<number, LastTransaction>();
  readonly #partitions = new Map<PartitionId, Followed>();

  constructor(earlier: State, later: State) {
    this.#earlier = earlier;
    this.#later = later;
    const { index } = earlier.committed;
    const { producers, ranges } = earlier.stateAt(index).transactions;
    const epochs = new Map(producers.map(({ producerId, epoch }) => [producerId, epoch]));
    for (const { partition, open } of ranges) {
      for (const { producerId, firstOffset } of open)
        this.#addRecords(
          { producerId, epoch: epochs.get(producerId) ?? 0, index },
          partition,
          firstOffset,
        );
    }
  }

  /** Takes the frames after the earlier state, on both sides of the cut. */
  take(head: EntryHead, isAfterCut: boolean): void {
    const { partition: span, producerId, transaction } = head;
    if (span === undefined) return;
    this.#followMarkers(head, span);
    if (transaction === undefined) return;
    const last = this.#last.get(producerId);
    if (!isAfterCut) {
      // No transaction opens before the last one has all its markers.
      if (isMarker(head) || last?.epoch !== head.epoch) this.#last.delete(producerId);
      if (!isMarker(head)) this.#addRecords(head, span.id, span.offset);
    } else if (last !== undefined && !last.hasEnded) {
      // A marker has the index of the deciding entry as its sequence.
      if (head.epoch === last.epoch) last.decidedFrom = isMarker(head) ? head.sequence : head.index;
      last.hasEnded = isMarker(head) || head.epoch !== last.epoch;
    }
  }

  #addRecords(
    { producerId, epoch, index }: Pick<EntryHead, "producerId" | "epoch" | "index">,
    id: PartitionId,
    offset: Offset,
  ): void {
    const last = this.#last.get(producerId) ?? {
      epoch,
      firstOffsets: new Map(),
      decidedFrom: 0,
      hasEnded: false,
    };
    this.#last.set(producerId, last);
    last.decidedFrom = index + 1;
    if (!last.firstOffsets.has(id)) last.firstOffsets.set(id, offset);
    const { topics } = this.#later;
    const { unmarked } = this.#followed(id);
    if (!unmarked.has(producerId) && !topics.isKept({ id, offset, count: 1 }))
      unmarked.set(producerId, offset);
  }

  #followMarkers(head: EntryHead, { id, offset, count }: PartitionSpan): void {
    const followed = this.#followed(id);
    const { unmarked, endOffset } = followed;
    followed.endOffset = offset + count;
    if (offset > endOffset) this.#loseMarkers(id, offset);
    const firstOffset = isMarker(head) ? unmarked.get(head.producerId) : undefined;
    if (firstOffset === undefined) return;
    unmarked.delete(head.producerId);
    if (head.transaction === "abort") this.#hide(id, head.producerId, firstOffset, offset);
  }

  /** Frames are missing before `endOffset`. One of them may have been an abort marker. */
  #loseMarkers(id: PartitionId, endOffset: Offset): void {
    const { unmarked } = this.#followed(id);
    for (const [producerId, firstOffset] of unmarked)
      this.#hide(id, producerId, firstOffset, endOffset);
    unmarked.clear();
  }

  #hide(id: PartitionId, producerId: number, firstOffset: Offset, endOffset: Offset): void {
    this.#followed(id).hidden.push({
      producerId,
      firstOffset,
      endOffset,
      index: this.#later.committed.index,
    });
  }

  #followed(id: PartitionId): Followed {
    const followed = this.#partitions.get(id) ?? {
      endOffset: this.#earlier.topics.committedRecords(id).endOffset,
      unmarked: new Map(),
      hidden: [],
    };
    this.#partitions.set(id, followed);
    return followed;
  }

  /** The entries up to `cut` are restored. No transaction is open afterwards. */
  end(cut: LogIndex, partitions: ReadonlyMap<PartitionId, Partition>): TransactionsCheckpoint {
    const later = this.#later.topics.ranges;
    // The later state may lie between a decision and its markers.
    for (const { producerId, epoch, index } of this.#later.transactions.owedMarkers()) {
      const last = this.#last.get(producerId);
      if (last?.epoch === epoch && !last.hasEnded) last.decidedFrom = index;
    }
    for (const [producerId, { decidedFrom, firstOffsets }] of this.#last) {
      if (decidedFrom <= cut) continue;
      for (const [id, firstOffset] of firstOffsets) this.#hide(id, producerId, firstOffset, END);
    }
    const ranges = [...partitions].flatMap(([id, partition]) => {
      this.#loseMarkers(id, END);
      for (const { producerId, firstOffset } of later.openIn(id))
        this.#hide(id, producerId, firstOffset, END);
      const all = [
        this.#earlier.topics.ranges.abortedIn(id),
        later.abortedIn(id),
        this.#followed(id).hidden,
      ];
      const aborted = united(all.flat(), partition);
      return aborted.length === 0 ? [] : { partition: id, open: [], aborted };
    });
    return { ...NO_TRANSACTIONS, ranges: ranges.sort((a, b) => a.partition - b.partition) };
  }
}

const END = Number.MAX_SAFE_INTEGER as Offset;

/** The ranges within a partition, sorted by producer and offset, and without overlaps. */
function united(ranges: readonly AbortedRange[], partition: Partition): AbortedRange[] {
  const result: AbortedRange[] = [];
  for (const range of ranges.toSorted(
    (a, b) => a.producerId - b.producerId || a.firstOffset - b.firstOffset,
  )) {
    const endOffset = Math.min(range.endOffset, partition.endOffset) as Offset;
    if (endOffset <= Math.max(range.firstOffset, partition.startOffset)) continue;
    const last = result.at(-1);
    if (last?.producerId !== range.producerId || last.endOffset <= range.firstOffset)
      result.push({ ...range, endOffset });
    else if (endOffset > last.endOffset) result[result.length - 1] = { ...last, endOffset };
  }
  return result;
}
