// Finds the records that a restore to a time must hide, when the entries that decided their
// transactions are gone (rewind.ts). Two kinds become aborted ranges:
//
// - Those that were undecided at the cut: all that a producer wrote since the last known end of a
//   transaction. So a transaction is hidden in all its partitions or in none.
// - Those that were aborted (rewound-aborts.ts).

import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import { byProducerAndOffset } from "../../entries/abort-list.ts";
import { type EntryHead, isMarker } from "../../entries/entry.ts";
import type { AbortedRange } from "../../entries/transactions.ts";
import type { State } from "../../state/state.ts";
import type { Partition } from "../../state/topic.ts";
import {
  NO_TRANSACTIONS,
  type TransactionsCheckpoint,
} from "../../state/transactions/checkpoint.ts";
import { END, type RewoundAborts, without } from "./rewound-aborts.ts";

/** A producer's last transaction before the cut. */
interface LastTransaction {
  readonly epoch: number;
  readonly firstOffsets: Map<PartitionId, Offset>;
  /** The deciding entry is no earlier than this one. */
  decidedFrom: number;
  /** A frame after the cut has shown its end. */
  hasEnded: boolean;
}

export class RewoundTransactions {
  readonly #later: State;
  readonly #last = new Map<number, LastTransaction>();

  constructor(earlier: State, later: State) {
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
    if (span === undefined || transaction === undefined) return;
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
  }

  /** The entries up to `cut` are restored. No transaction is open afterwards. */
  end(
    cut: LogIndex,
    partitions: ReadonlyMap<PartitionId, Partition>,
    abortsIn: (id: PartitionId) => ReturnType<RewoundAborts["end"]>,
  ): TransactionsCheckpoint {
    const later = this.#later.topics.ranges;
    // The later state may lie between a decision and its markers.
    for (const { producerId, epoch, index } of this.#later.transactions.owedMarkers()) {
      const last = this.#last.get(producerId);
      if (last?.epoch === epoch && !last.hasEnded) last.decidedFrom = index;
    }
    const undecided = new Map<PartitionId, AbortedRange[]>();
    for (const [producerId, { decidedFrom, firstOffsets }] of this.#last) {
      for (const [id, firstOffset] of decidedFrom <= cut ? [] : firstOffsets)
        undecided.set(id, [
          ...(undecided.get(id) ?? []),
          { producerId, firstOffset, endOffset: END },
        ]);
    }
    const { index } = this.#later.committed;
    const ranges = [...partitions].flatMap(([id, partition]) => {
      const { listedTo, aborted: decided } = abortsIn(id);
      const open = later.openIn(id).map((each) => ({ ...each, endOffset: END }));
      const all = united([...decided, ...(undecided.get(id) ?? []), ...open], partition);
      // The next list replaces a range that reaches into it, but says nothing of earlier records.
      const aborted = all
        .flatMap((range) => [...without(range, listedTo, END), ...without(range, 0, listedTo)])
        .map((range) => ({ ...range, index }));
      if (listedTo > 0) return { partition: id, open: [], aborted, listedTo };
      return aborted.length === 0 ? [] : { partition: id, open: [], aborted };
    });
    return { ...NO_TRANSACTIONS, ranges: ranges.sort((a, b) => a.partition - b.partition) };
  }
}

/** The ranges within a partition, sorted by producer and offset, and without overlaps. */
function united(ranges: readonly AbortedRange[], partition: Partition): AbortedRange[] {
  const result: AbortedRange[] = [];
  for (const range of ranges.toSorted(byProducerAndOffset)) {
    const endOffset = Math.min(range.endOffset, partition.endOffset) as Offset;
    if (endOffset <= Math.max(range.firstOffset, partition.startOffset)) continue;
    const last = result.at(-1);
    if (last?.producerId !== range.producerId || last.endOffset <= range.firstOffset)
      result.push({ ...range, endOffset });
    else if (endOffset > last.endOffset) result[result.length - 1] = { ...last, endOffset };
  }
  return result;
}
