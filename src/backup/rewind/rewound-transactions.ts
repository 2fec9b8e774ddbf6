// Finds the records that a restore to a time must hide, when the entries that decided their
// transactions are gone (rewind.ts). Two kinds become aborted ranges:
//
// - Those that were aborted (rewound-aborts.ts).
// - Those that were undecided at the cut: all that a producer wrote since the last known end of a
//   transaction. So a transaction is hidden in all its partitions or in none.
//
// Markers show where transactions end, but compaction and trims remove them. A record is known to
// be undecided only if its partition lacks no frame up to the producer's next one after the cut.
// Any other record may belong to an earlier transaction. It counts as decided if it is older than
// the producer's timeout. Otherwise it is hidden, and the restore reports it.

import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import { byProducerAndOffset } from "../../entries/abort-list.ts";
import { type EntryHead, isMarker } from "../../entries/entry.ts";
import type { AbortedRange, ProducerEpoch } from "../../entries/transactions.ts";
import type { State } from "../../state/state.ts";
import type { Partition } from "../../state/topic.ts";
import {
  NO_TRANSACTIONS,
  type TransactionalProducer,
  type TransactionsCheckpoint,
} from "../../state/transactions/checkpoint.ts";
import { END, type PartitionAborts, without } from "./rewound-aborts.ts";

/** A leader may need this long to abort a transaction that has timed out. */
const ABORT_DELAY_MS = 10_000;

interface Batch {
  readonly offset: Offset;
  readonly index: number;
  /** The transaction's timeout had not passed at the cut. */
  readonly isRecent: boolean;
}

/** A producer's batches in one partition. */
interface Batches {
  readonly first: Batch;
  firstRecent: Batch | null;
  /** The first one after the partition's last gap, and the number of gaps before it. */
  run: Batch;
  gaps: number;
  endOffset: Offset;
}

/** What a producer wrote between the last known end of a transaction and the cut. */
interface Unmarked {
  readonly epoch: number;
  readonly partitions: Map<PartitionId, Batches>;
  /** Unless `decidedBy` is before the cut, this batch and all later ones were undecided. */
  undecidedFrom: Batch | null;
  /** All were decided by this entry or an earlier one. */
  decidedBy: number;
}

export interface RewoundRanges {
  readonly checkpoint: TransactionsCheckpoint;
  /** The hidden records that may have been committed before the cut. */
  readonly uncertain: ReadonlyMap<PartitionId, readonly AbortedRange[]>;
}

export class RewoundTransactions {
  readonly #earlier: State;
  readonly #later: State;
  readonly #untilMs: number;
  readonly #unmarked = new Map<number, Unmarked>();
  readonly #frames = new Map<PartitionId, { endOffset: number; gaps: number }>();
  /** The rows of both states, by producer id. */
  readonly #producers: readonly ReadonlyMap<number, TransactionalProducer>[];

  constructor(earlier: State, later: State, untilMs: number) {
    this.#earlier = earlier;
    this.#later = later;
    this.#untilMs = untilMs;
    this.#producers = [earlier, later].map(
      ({ transactions }) => new Map(transactions.all.map((each) => [each.producerId, each])),
    );
    for (const { partition, open } of earlier.stateAt(earlier.committed.index).transactions
      .ranges) {
      const { endOffset } = earlier.topics.committedRecords(partition);
      for (const { producerId, firstOffset } of open) {
        const producer = this.#producers[0]?.get(producerId) as TransactionalProducer;
        this.#add(producer, partition, firstOffset, endOffset);
      }
    }
  }

  /** Takes the frames after the earlier state, on both sides of the cut. */
  take(head: EntryHead, isAfterCut: boolean): void {
    if (head.partition === undefined || head.kind === "abort-list") return;
    const { id, offset, count } = head.partition;
    this.#follow(id, offset, offset + count);
    if (head.transaction === undefined) return;
    const { producerId, epoch } = head;
    // A marker has the index of the deciding entry as its sequence.
    if (isAfterCut) {
      this.#continued(producerId, id, isMarker(head) ? head.sequence : Infinity);
      return;
    }
    // No transaction opens before the last one has all its markers.
    if (isMarker(head) || this.#unmarked.get(producerId)?.epoch !== epoch)
      this.#unmarked.delete(producerId);
    if (!isMarker(head)) this.#add(head, id, offset, (offset + count) as Offset);
  }

  #framesOf(id: PartitionId): { endOffset: number; gaps: number } {
    const frames = this.#frames.get(id) ?? {
      endOffset: this.#earlier.topics.committedRecords(id).endOffset,
      gaps: 0,
    };
    this.#frames.set(id, frames);
    return frames;
  }

  #follow(id: PartitionId, offset: number, endOffset: number): void {
    const frames = this.#framesOf(id);
    if (offset > frames.endOffset) frames.gaps++;
    frames.endOffset = endOffset;
  }

  #add(
    by: ProducerEpoch & Pick<EntryHead, "index" | "timestamp">,
    id: PartitionId,
    offset: Offset,
    endOffset: Offset,
  ): void {
    const unmarked = this.#unmarked.get(by.producerId) ?? {
      epoch: by.epoch,
      partitions: new Map<PartitionId, Batches>(),
      undecidedFrom: null,
      decidedBy: Infinity,
    };
    this.#unmarked.set(by.producerId, unmarked);
    const isRecent = by.timestamp + this.#timeoutOf(by) + ABORT_DELAY_MS >= this.#untilMs;
    const batch = { offset, index: by.index, isRecent };
    const { gaps } = this.#framesOf(id);
    const fresh = { first: batch, firstRecent: null, run: batch, gaps, endOffset };
    const batches = unmarked.partitions.get(id) ?? fresh;
    unmarked.partitions.set(id, batches);
    if (batches.gaps < gaps) batches.run = batch;
    if (isRecent) batches.firstRecent ??= batch;
    Object.assign(batches, { gaps, endOffset });
  }

  /** A timeout changes only together with the epoch. */
  #timeoutOf({ producerId, epoch }: ProducerEpoch): number {
    const rows = this.#producers.map((each) => each.get(producerId));
    const limits = [this.#earlier, this.#later].map(
      ({ settings }) => settings.committed["transaction-timeout-max-ms"],
    );
    return rows.find((row) => row?.epoch === epoch)?.timeoutMs ?? Math.max(...limits);
  }

  /** The producer has a frame in this partition after the cut. */
  #continued(producerId: number, id: PartitionId, decidedBy: number): void {
    const unmarked = this.#unmarked.get(producerId);
    if (unmarked === undefined) return;
    unmarked.decidedBy = Math.min(unmarked.decidedBy, decidedBy);
    const batches = unmarked.partitions.get(id);
    if (batches?.gaps !== this.#framesOf(id).gaps) return;
    if (batches.run.index < (unmarked.undecidedFrom?.index ?? Infinity))
      unmarked.undecidedFrom = batches.run;
  }

  /** The later state stands in for the frames that follow it. */
  #takeLater(cut: LogIndex): void {
    const { transactions, topics } = this.#later;
    for (const { producerId, partition, index } of transactions.owedMarkers()) {
      const { endOffset } = topics.committedRecords(partition);
      this.#follow(partition, endOffset, endOffset);
      this.#continued(producerId, partition, index);
    }
    for (const [producerId, unmarked] of this.#unmarked) {
      // No transaction of such a producer has ended after the cut.
      const row = this.#producers[1]?.get(producerId);
      const isUnchanged = row !== undefined && (row.index <= cut || row.timestamp <= this.#untilMs);
      if (isUnchanged || unmarked.decidedBy <= cut) this.#unmarked.delete(producerId);
    }
  }

  /** The ranges that may have been undecided, with the end of the part that may also have been not. */
  #undecided(isExact: boolean): Map<PartitionId, { range: AbortedRange; uncertainTo: number }[]> {
    const found = new Map<PartitionId, { range: AbortedRange; uncertainTo: number }[]>();
    for (const [producerId, { partitions, undecidedFrom }] of this.#unmarked) {
      // A transaction outlasts its timeout while the cluster has no leader.
      const isOverdue = isExact || undecidedFrom?.isRecent === false;
      const certainFrom = isExact ? 0 : (undecidedFrom?.index ?? Infinity);
      for (const [id, { first, firstRecent, run, endOffset }] of partitions) {
        const from = isOverdue ? first : firstRecent;
        if (from === null) continue;
        const certain = [from, run].find(({ index }) => index >= certainFrom);
        const range = { producerId, firstOffset: from.offset, endOffset: END };
        const uncertainTo = certain?.offset ?? endOffset;
        found.set(id, [...(found.get(id) ?? []), { range, uncertainTo }]);
      }
    }
    return found;
  }

  /**
   * The entries up to `cut` are restored, and no transaction is open afterwards. `isExact` says that
   * the earlier state is the one at the cut.
   */
  end(
    { cut, isExact }: { readonly cut: LogIndex; readonly isExact: boolean },
    partitions: ReadonlyMap<PartitionId, Partition>,
    abortsIn: (id: PartitionId) => PartitionAborts,
  ): RewoundRanges {
    if (!isExact) this.#takeLater(cut);
    const undecided = this.#undecided(isExact);
    const uncertain = new Map<PartitionId, AbortedRange[]>();
    const { index } = this.#later.committed;
    const ranges = [...partitions].flatMap(([id, partition]) => {
      const { listedTo, aborted: decided, unproven } = abortsIn(id);
      const own = undecided.get(id) ?? [];
      const doubts = own.flatMap(({ range, uncertainTo }) => without(range, uncertainTo, END));
      uncertain.set(id, united([...unproven, ...doubts], partition));
      const open = this.#later.topics.ranges
        .openIn(id)
        .map((each) => ({ ...each, endOffset: END }));
      const all = united([...decided, ...own.map(({ range }) => range), ...open], partition);
      // The next list replaces a range that reaches into it, but says nothing of earlier records.
      const aborted = all
        .flatMap((range) => [...without(range, listedTo, END), ...without(range, 0, listedTo)])
        .map((range) => ({ ...range, index }));
      if (listedTo > 0) return { partition: id, open: [], aborted, listedTo };
      return aborted.length === 0 ? [] : { partition: id, open: [], aborted };
    });
    ranges.sort((a, b) => a.partition - b.partition);
    return { checkpoint: { ...NO_TRANSACTIONS, ranges }, uncertain };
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
