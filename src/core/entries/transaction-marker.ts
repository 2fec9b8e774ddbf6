// The marker that ends a transaction in one partition. It is Kafka's control batch, with one record:
//
//   key:    i16 version = 0, i16 0 for an abort or 1 for a commit
//   value:  i16 version = 0, i32 epoch of the coordinator = 0
//
// A marker takes one offset. Those of a restore take a whole gap, and have their record at its end.

import { concat } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../base/ids.ts";
import { type Draft, type Entry, FRAME_HEADER_BYTES, KAFKA_CODEC } from "./entry.ts";
import { encodeKafkaBody } from "./kafka-batch.ts";
import type { Outcome, ProducerEpoch } from "./transactions.ts";

export interface Marker extends ProducerEpoch {
  readonly partition: PartitionId;
  readonly outcome: Outcome;
  /** The entry that decided the outcome. The frame has it in place of a sequence. */
  readonly index: LogIndex;
}

/** The producer of the markers that a restore writes in this term. Each restore has another term. */
export function computeGapProducerId(term: Term): number {
  return Number.MAX_SAFE_INTEGER - term;
}

/** Whether a restore wrote this entry for a gap. */
export function isGapMarker({ transaction, producerId, term }: Entry): boolean {
  return transaction === "commit" && producerId >= computeGapProducerId(term);
}

/** The body of the control batch. It is short-lived (slab.ts). */
export function encodeMarker(
  { producerId, epoch }: ProducerEpoch,
  outcome: Outcome,
  timestamp: WallMs,
  count = 1,
): Uint8Array {
  const key = Uint8Array.of(0, 0, 0, outcome === "commit" ? 1 : 0);
  const record = {
    offsetDelta: count - 1,
    timestampDelta: 0,
    key,
    value: new Uint8Array(6),
    headers: [],
  };
  const head = { isTransactional: true, isControl: true, producerId, epoch };
  return encodeKafkaBody([record], timestamp, head);
}

/** Builds a marker's entry, which takes `count` offsets. `offset` is the partition's end. */
export function markerDraft(marker: Marker, offset: Offset, timestamp: WallMs, count = 1): Draft {
  const { producerId, epoch, outcome } = marker;
  const body = encodeMarker(marker, outcome, timestamp, count);
  return {
    kind: "topic-records",
    codec: KAFKA_CODEC,
    critical: true,
    count: 0,
    partition: { id: marker.partition, offset, count },
    transaction: outcome,
    timestamp,
    bodyCrc: crc32c(body),
    rawLength: body.length,
    producerId,
    epoch,
    sequence: marker.index,
    bytes: concat([new Uint8Array(FRAME_HEADER_BYTES), body]),
  };
}
