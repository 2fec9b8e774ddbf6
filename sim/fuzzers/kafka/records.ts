// Draws the records of the Kafka fuzzer, and converts them to and from Kafka's batches.

import type { Prng } from "../../../src/core/base/prng.ts";
import {
  encodeKafkaBody,
  type KafkaHead,
  kafkaPrefix,
} from "../../../src/core/entries/kafka-batch.ts";
import { compressedBody } from "../../clients/sim-packing.ts";
import type { FetchedRecord } from "../../programs/kafka/kafka-reader.ts";
import type { SentRecord } from "./partition-model.ts";

const KEYS_IN_USE = 5;
/** After so many records a key is never written again, so that some tombstones stay the latest. */
const RECORDS_PER_KEY = 25;
const TOMBSTONE_EVERY = 3;

/** The contents of a batch, for a partition that has got `sentCount` records. */
export function drawContents(prng: Prng, sentCount: number): Omit<SentRecord, "id">[] {
  return Array.from({ length: prng.between(1, 4) }, () => ({
    key: `key ${Math.floor(sentCount / RECORDS_PER_KEY) + prng.below(KEYS_IN_USE)}`,
    value: prng.chance(1, TOMBSTONE_EVERY)
      ? null
      : `${prng.uint32()}`.repeat(prng.pick([1, 1, 12])),
  }));
}

export function encodeBatch(sent: readonly SentRecord[], head: Partial<KafkaHead>): Uint8Array[] {
  const records = sent.map(({ id, key, value }, offsetDelta) => ({
    offsetDelta,
    timestampDelta: 0,
    key: Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: [{ name: "id", value: Buffer.from(`${id}`) }],
  }));
  const body = compressedBody(encodeKafkaBody(records, 1000, head));
  return [kafkaPrefix(body, 0, -1), body];
}

export function decodeRecord({ key, value, headers, isNull }: FetchedRecord): SentRecord {
  const text = (bytes?: Uint8Array | null): string => Buffer.from(bytes ?? []).toString();
  return {
    id: Number(text(headers?.[0]?.value)),
    key: text(key),
    value: isNull ? null : text(value),
  };
}
