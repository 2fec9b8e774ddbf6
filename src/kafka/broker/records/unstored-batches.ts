// As in Kafka, a producer that the cluster does not know may begin at any sequence: it has expired, or
// the cluster is a new one. But then a second batch could overtake a first one that was refused, which
// could never be stored afterwards (KAFKA-15591). Both come on one connection, so each connection
// remembers the earliest batch of each partition that is not stored yet.

import { after, type Instant, millis } from "../../../base/ids.ts";
import {
  KAFKA_HEAD_BYTES,
  KAFKA_PREFIX_BYTES,
  readKafkaHead,
} from "../../../entries/kafka-batch.ts";

/** After this time the client has stored the batch through another connection, or has given up. */
const REMEMBERED = millis(60_000);
const BATCHES_MAX = 10_000;

interface Unstored {
  readonly epoch: number;
  readonly sequence: number;
  readonly until: Instant;
}

export interface SentBatch {
  /** False if an earlier batch of the producer and partition may be missing. */
  readonly isFirst: boolean;
  stored(): void;
}

export class UnstoredBatches {
  /** The oldest first. */
  readonly #batches = new Map<string, Unstored>();

  /** `records` need not be valid. Null for a batch without a producer. */
  sent(now: Instant, topic: string, partition: number, records: Uint8Array): SentBatch | null {
    if (records.length < KAFKA_PREFIX_BYTES + KAFKA_HEAD_BYTES) return null;
    const { producerId, epoch, sequence } = readKafkaHead(records.subarray(KAFKA_PREFIX_BYTES));
    if (producerId < 0) return null;
    const batches = this.#batches;
    const key = `${producerId} ${partition} ${topic}`;
    const stored = () => void batches.delete(key);
    const last = batches.get(key);
    if (last?.epoch === epoch && last.sequence < sequence && now < last.until)
      return { isFirst: false, stored };
    batches.delete(key);
    batches.set(key, { epoch, sequence, until: after(now, REMEMBERED) });
    if (batches.size > BATCHES_MAX) batches.delete(batches.keys().next().value as string);
    return { isFirst: true, stored };
  }
}
