// The producers that append to the log: the epoch and next sequence of each, and where its last
// batches are. This detects appends that are sent again. The table depends only on the log,
// including its uncommitted entries, and each append can be undone. One table has the producers of
// the default topic. Another has those of all other partitions, where a producer that appends to
// several counts once for each.

import { assert } from "../base/assert.ts";
import { type EntryHead, type PartitionSpan, recordCount } from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import type { LogIndex, PartitionId, WallMs } from "../base/ids.ts";
import {
  type AcceptedBatch,
  type ProducerKey,
  producerKey,
  RecentBatches,
  type StampedBatch,
} from "./recent-batches.ts";

/** Batches that are remembered per producer, however old. recent-batches.ts has more. */
export const BATCHES_REMEMBERED = 8;

/** If the table is full, a producer that was idle for this long in log time may be removed. */
export const PRODUCER_IDLE_MS = 3_600_000;
/** How many producers the log remembers. All members must have the same limit. */
export const PRODUCERS_MAX = 10_000;
/** The same for topics, where each partition counts its own. */
export const TOPIC_PRODUCERS_MAX = 100_000;

/** Immutable, so that an undo can keep the previous one. */
export interface Producer {
  readonly id: number;
  /** Absent in the default topic. */
  readonly partition?: PartitionId;
  readonly epoch: number;
  /** The number of records that it has appended in this epoch. */
  readonly nextSequence: number;
  /** The log time of its last batch, or an earlier one to which log time was set back later. */
  readonly lastTimestamp: WallMs;
  /** The last batches, oldest first. At least one. */
  readonly batches: readonly AcceptedBatch[];
}

export type ProducerVerdict =
  | { readonly kind: "new" }
  | { readonly kind: "duplicate"; readonly batch: AcceptedBatch }
  | { readonly kind: "refused"; readonly fault: Fault; readonly dependsOn: LogIndex };

/** What is needed to undo an append. */
export interface ProducerUndo {
  readonly key: ProducerKey;
  readonly before: Producer | null;
  /** An idle producer that was removed to make room. */
  readonly removed: Producer | null;
}

export interface ProducerAppend {
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
  readonly count: number;
  readonly partition?: PartitionSpan;
  readonly timestamp: WallMs;
}

export class ProducerTable {
  readonly #producersMax: number;
  readonly #byKey = new Map<ProducerKey, Producer>();
  #recent = new RecentBatches();

  constructor(producersMax: number) {
    this.#producersMax = producersMax;
  }

  get size(): number {
    return this.#byKey.size;
  }

  /** Decides whether an append is new, repeated or refused. Changes nothing. */
  check(append: ProducerAppend): ProducerVerdict {
    const known = this.#byKey.get(producerKey(append.producerId, append.partition?.id));
    if (known === undefined) return this.#checkNewProducer(append);
    const dependsOn = lastBatch(known).index;
    if (append.epoch < known.epoch) {
      const fault: Fault = {
        code: "producer-fenced",
        epoch: append.epoch,
        currentEpoch: known.epoch,
      };
      return { kind: "refused", fault, dependsOn };
    }
    const expected = append.epoch > known.epoch ? 0 : known.nextSequence;
    if (append.sequence === expected) return { kind: "new" };
    if (append.sequence > expected) return refuseGap(expected, append.sequence, dependsOn);
    return this.#checkRepeated(known, append);
  }

  #checkRepeated(known: Producer, append: ProducerAppend): ProducerVerdict {
    const { epoch, sequence } = append;
    const count = recordCount(append);
    const batch =
      known.batches.find((one) => one.sequence === sequence) ??
      this.#recent.find(keyOf(known), epoch, sequence);
    if (batch === null || batch.sequence !== sequence) {
      const fault: Fault = { code: "duplicate-forgotten", sequence };
      return { kind: "refused", fault, dependsOn: lastBatch(known).index };
    }
    if (batch.count === count) return { kind: "duplicate", batch };
    const what = `sequence ${sequence} was used for ${batch.count} records before`;
    return { kind: "refused", fault: { code: "malformed", what }, dependsOn: batch.index };
  }

  #checkNewProducer(append: ProducerAppend): ProducerVerdict {
    if (append.sequence !== 0) return refuseGap(0, append.sequence, 0 as LogIndex);
    if (this.#byKey.size < this.#producersMax) return { kind: "new" };
    const oldest = this.#oldest();
    if (oldest.lastTimestamp + PRODUCER_IDLE_MS <= append.timestamp) return { kind: "new" };
    const fault: Fault = { code: "overloaded", what: "producers", retryAfterMs: 1000 };
    return { kind: "refused", fault, dependsOn: 0 as LogIndex };
  }

  /** Applies an entry of the log. The leader's `check` found it new before it was proposed. */
  accept(head: EntryHead): ProducerUndo {
    const verdict = this.check(head);
    assert(
      verdict.kind === "new",
      "a batch in the log is new to its producer",
      head.index,
      head.sequence,
    );
    const { producerId: id, partition, epoch, sequence, index, term } = head;
    const key = producerKey(id, partition?.id);
    const before = this.#byKey.get(key) ?? null;
    let removed: Producer | null = null;
    if (before === null && this.#byKey.size >= this.#producersMax) {
      removed = this.#oldest();
      this.#byKey.delete(keyOf(removed));
    }
    const isSameEpoch = before !== null && before.epoch === epoch;
    const { offset, count } = partition ?? head;
    const batches = isSameEpoch ? before.batches.slice(1 - BATCHES_REMEMBERED) : [];
    const batch: StampedBatch = { sequence, count, index, term, offset, producer: key, epoch };
    batches.push(batch);
    this.#recent.push(batch);
    const producer: Producer & { partition?: PartitionId } = {
      id,
      epoch,
      nextSequence: sequence + count,
      lastTimestamp: head.timestamp,
      batches,
    };
    if (partition !== undefined) producer.partition = partition.id;
    this.#byKey.set(key, producer);
    return { key, before, removed };
  }

  /**
   * Log time is set back to `time`. Producers with later timestamps get this one. Returns them as
   * they were, for `replace`.
   */
  setBack(time: WallMs): readonly Producer[] {
    const ahead = [...this.#byKey.values()].filter(({ lastTimestamp }) => lastTimestamp > time);
    this.replace(ahead.map((producer) => ({ ...producer, lastTimestamp: time })));
    return ahead;
  }

  replace(producers: readonly Producer[]): void {
    for (const producer of producers) this.#byKey.set(keyOf(producer), producer);
  }

  /** Undoes the latest append that was not undone yet. */
  undo(undo: ProducerUndo): void {
    this.#recent.pop();
    if (undo.before === null) this.#byKey.delete(undo.key);
    else this.#byKey.set(undo.key, undo.before);
    if (undo.removed !== null) this.#byKey.set(keyOf(undo.removed), undo.removed);
  }

  /** No append up to `kept` will be undone, and no checkpoint before it will be taken. */
  release(kept: LogIndex): void {
    this.#recent.release(kept);
  }

  /** An independent copy of the table. */
  copy(): ProducerTable {
    const copied = new ProducerTable(this.#producersMax);
    for (const [key, producer] of this.#byKey) copied.#byKey.set(key, producer);
    copied.#recent = this.#recent.copy();
    return copied;
  }

  /**
   * The producers for a checkpoint after the entry `end`, sorted by partition and id, with their
   * recent batches.
   */
  checkpointed(end: LogIndex): Producer[] {
    const producers = [...this.#byKey.values()].sort((a, b) => {
      return (a.partition ?? 0) - (b.partition ?? 0) || a.id - b.id;
    });
    const older = this.#recent.olderOf(producers, end);
    return producers.map((producer) => {
      const before = older.get(keyOf(producer));
      if (before === undefined) return producer;
      return { ...producer, batches: [...before, ...producer.batches] };
    });
  }

  /** Restores the producers of a checkpoint. Old releases stored 8 batches of each. */
  restore(producers: readonly Producer[]): void {
    this.#byKey.clear();
    const recent: StampedBatch[] = [];
    for (const producer of producers) {
      const { epoch, batches } = producer;
      const key = keyOf(producer);
      for (const { sequence, count, index, term, offset } of batches)
        recent.push({ sequence, count, index, term, offset, producer: key, epoch });
      const last = batches.slice(-BATCHES_REMEMBERED);
      this.#byKey.set(key, { ...producer, batches: last });
    }
    this.#recent = new RecentBatches(recent);
  }

  /** The producer whose last batch is the oldest: the same one on all nodes. */
  #oldest(): Producer {
    let oldest: Producer | null = null;
    for (const producer of this.#byKey.values()) {
      if (oldest === null || lastBatch(producer).index < lastBatch(oldest).index) oldest = producer;
    }
    assert(oldest !== null, "a full table has an oldest producer");
    return oldest;
  }
}

function keyOf({ id, partition }: Producer): ProducerKey {
  return producerKey(id, partition);
}

function lastBatch(producer: Producer): AcceptedBatch {
  const last = producer.batches.at(-1);
  assert(last !== undefined, "a producer has at least one batch");
  return last;
}

function refuseGap(expected: number, sequence: number, dependsOn: LogIndex): ProducerVerdict {
  return { kind: "refused", fault: { code: "sequence-gap", expected, sequence }, dependsOn };
}
