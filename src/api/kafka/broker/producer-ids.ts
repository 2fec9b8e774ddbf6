// The ids of Kafka's producers. An id is random, and its range says whether the producer may be
// kafkajs, which needs records/reused-sequences.ts. A connection cannot show that, because kafkajs
// sends its handshake only once, to any member. The id comes with every batch, also to a new leader.
//
//   from 2^52   kafkajs, producers with a transactional id, and OLD DATA 0.4: all its ids
//   from 2^51   all other producers
//   from 2^50   substitutes, under which the leader stores a batch that reuses a sequence number

import type { InitProducerId } from "../protocol/record-apis.ts";
import type { RequestOf } from "../protocol/schema.ts";
import { mayBeKafkajs } from "./client-kinds.ts";
import type { KafkaCall } from "./handler.ts";

const KAFKAJS_MIN = 2 ** 52;
const ORDINARY_MIN = 2 ** 51;
const SUBSTITUTE_MIN = 2 ** 50;
const LOW_BITS = 2 ** 32;

export function drawProducerId(
  { transactionalId, transactionTimeoutMs }: RequestOf<typeof InitProducerId>,
  call: KafkaCall,
): number {
  // Sarama uses the versions of kafkajs, but sends a timeout only with a transactional id.
  const mayBeSarama = transactionTimeoutMs <= 0 && call.clientId !== "kafkajs";
  const isKafkajs = mayBeKafkajs(call, "InitProducerId") && !mayBeSarama;
  // A transactional id keeps its producer id, and its next holder may be kafkajs.
  const first = isKafkajs || transactionalId !== null ? KAFKAJS_MIN : ORDINARY_MIN;
  return first + (call.random() % (first / LOW_BITS)) * LOW_BITS + call.random();
}

/** Whether the producer is known not to be kafkajs, so that a sequence number identifies its batch. */
export function isOrdinaryProducer(id: number): boolean {
  return id >= ORDINARY_MIN && id < KAFKAJS_MIN;
}

export function substituteIdOf(producerId: number): number {
  return SUBSTITUTE_MIN + (producerId % SUBSTITUTE_MIN);
}
