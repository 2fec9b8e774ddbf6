// Where the batches of the last entries are, for all producers together. A client that had many
// appends in flight when it lost the leader can then learn the offset of each. Needs a few MiB in a
// busy log, however many producers there are.

import { assertAtMost } from "../base/assert.ts";
import { TWO_32 } from "../base/encoding/bytes.ts";
import type { LogIndex, Offset, PartitionId, Term } from "../base/ids.ts";

/** A producer has a sequence of its own in each partition. */
export type ProducerKey = string;

/** PERF: each character holds 16 bits. Decimal digits are slower to print and to hash. */
export function producerKey(id: number, partition: PartitionId): ProducerKey {
  const high = Math.floor(id / TWO_32);
  return String.fromCharCode(partition, partition >>> 16, id, id >>> 16, high, high >>> 16);
}

export function readPartition(key: ProducerKey): PartitionId {
  return (key.charCodeAt(0) + key.charCodeAt(1) * 0x1_0000) as PartitionId;
}

/** A batch in the log. */
export interface AcceptedBatch {
  readonly sequence: number;
  readonly count: number;
  readonly index: LogIndex;
  readonly term: Term;
  readonly offset: Offset;
}

/** A batch with its producer. */
export interface StampedBatch extends AcceptedBatch {
  readonly producer: ProducerKey;
  readonly epoch: number;
}

/** Twice as many entries as a leader may leave unanswered by default. */
export const RECENT_ENTRIES = 16_384;

/** Batches per producer in a checkpoint: as many as a stream of appends may have in flight. */
const CHECKPOINTED_MAX = 256;

/** A producer with the batches that producers.ts remembers. */
export interface KnownBatches {
  readonly id: number;
  readonly partition: PartitionId;
  readonly epoch: number;
  readonly batches: readonly AcceptedBatch[];
}

export class RecentBatches {
  /** Ascending by index. */
  #batches: StampedBatch[];

  constructor(batches: readonly StampedBatch[] = []) {
    this.#batches = [...batches].sort((a, b) => a.index - b.index);
  }

  push(batch: StampedBatch): void {
    this.#batches.push(batch);
  }

  truncate(fromIndex: LogIndex): void {
    this.#batches.length = this.#batches.findLastIndex(({ index }) => index < fromIndex) + 1;
  }

  /** No push up to `kept` will be undone, and no checkpoint before it will be taken. */
  release(kept: LogIndex): void {
    // PERF: removing old batches in bulk keeps the cost per append constant.
    const slack = this.#batches[RECENT_ENTRIES];
    if (slack === undefined || slack.index > kept - RECENT_ENTRIES) return;
    this.#batches = this.#batches.filter(({ index }) => index > kept - RECENT_ENTRIES);
  }

  /**
   * The batch with `sequence`, if it is still known. Sequences of an epoch have no gaps, so it is
   * the last batch that does not begin after `sequence`.
   */
  find(producer: ProducerKey, epoch: number, sequence: number): AcceptedBatch | null {
    for (let at = this.#batches.length - 1; at >= 0; at--) {
      const batch = this.#batches[at] as StampedBatch;
      if (batch.producer !== producer || batch.epoch !== epoch) continue;
      if (batch.sequence <= sequence) return batch;
    }
    return null;
  }

  /**
   * For a checkpoint at `end`: the batches of each producer that are older than those it remembers
   * itself, oldest first.
   */
  olderOf(producers: Iterable<KnownBatches>, end: LogIndex): Map<ProducerKey, AcceptedBatch[]> {
    const older = new Map<ProducerKey, AcceptedBatch[]>();
    const wanted = new Map<ProducerKey, { readonly known: KnownBatches; first: AcceptedBatch }>();
    for (const known of producers) {
      const first = known.batches[0];
      if (first === undefined || first.sequence === 0) continue;
      wanted.set(producerKey(known.id, known.partition), { known, first });
    }
    for (let at = this.#batches.length - 1; at >= 0 && wanted.size > 0; at--) {
      const batch = this.#batches[at] as StampedBatch;
      if (batch.index <= end - RECENT_ENTRIES) break;
      const producer = wanted.get(batch.producer);
      if (producer === undefined || batch.index >= producer.first.index) continue;
      const found = older.get(batch.producer) ?? [];
      found.push(batch);
      older.set(batch.producer, found);
      producer.first = batch;
      // Sequence 0 begins an epoch. Earlier batches belong to another one, or to a producer with
      // the same id that was removed.
      const isAll = found.length + producer.known.batches.length >= CHECKPOINTED_MAX;
      if (isAll || batch.sequence === 0) wanted.delete(batch.producer);
    }
    for (const found of older.values()) found.reverse();
    return older;
  }

  checkBounds(unreleased: number): void {
    assertAtMost("recent batches", this.#batches, 2 * RECENT_ENTRIES + unreleased);
  }
}
