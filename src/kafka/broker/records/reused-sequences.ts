// kafkajs takes back the sequence numbers of a request that fails, even if its batch was stored, and
// its retry may choose another partition. The partition's next batch then looks like a retry. Kafka
// acknowledges that batch without storing it. Cairn compares it with the stored one first.

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import type { Fault } from "../../../base/faults.ts";
import type { Offset } from "../../../base/ids.ts";
import { bodyOf, type Draft, FRAME_HEADER_BYTES, spanOf } from "../../../entries/entry.ts";
import {
  type KafkaRecord,
  readKafkaHead,
  readKafkaRecords,
  writeKafkaHead,
} from "../../../entries/kafka-batch.ts";
import type { TopicPlace } from "../../../entries/topics.ts";
import type { Answer } from "../../../ports/client-requests.ts";
import type { AppendConditions } from "../../../service/node-requests.ts";
import type { Call } from "../handler.ts";

export type BatchConditions = AppendConditions & { readonly topic: TopicPlace };

/**
 * Returns the final answer for a batch that the node has taken for a retry. If its records are new,
 * they are stored without a sequence number, so both sides expect the same one next. A transaction
 * needs that number, so its batch is refused.
 */
export async function verifyRetry(
  call: Call,
  draft: Draft,
  conditions: BatchConditions,
  original: Extract<Answer, { kind: "appended" }>,
): Promise<Answer> {
  const { requestId, offset } = original;
  const differs = await differsFromStored(call, draft, conditions.topic, offset);
  if (differs === false) return original;
  if (differs !== true) return { kind: "fault", requestId, fault: { code: "outcome-unknown" } };
  if (conditions.transaction !== undefined) {
    const what = `sequence ${draft.sequence} was used for other records; abort, and create a new producer`;
    return { kind: "fault", requestId, fault: { code: "malformed", what } };
  }
  const { node } = call.service;
  return new Promise((resolve) => node.append(null, withoutProducer(draft), conditions, resolve));
}

/** Whether the batch at `from` has other records. False if it was trimmed or compacted. */
async function differsFromStored(
  { service, caller, packing }: Call,
  draft: Draft,
  topic: TopicPlace,
  from: Offset,
): Promise<boolean | Fault> {
  const part = { topic, from, bytesMax: 1, isolation: "uncommitted", wait: false } as const;
  const answer = await service.node.read(caller, part);
  if ("code" in answer) return answer.code === "offset-out-of-range" ? false : answer;
  const [entry] = answer.entries;
  if (entry === undefined || entry.isCompacted === true) return false;
  if ((spanOf(entry) ?? entry).offset !== from) return false;
  const stored = readKafkaRecords(bodyOf(entry), 0, packing, entry.rawLength);
  const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
  const sent = readKafkaRecords(body, 0, packing, draft.rawLength);
  return stored !== null && sent !== null && !equalLists(stored, sent, equalRecords);
}

/** A copy, as a producer without idempotence would have sent it. */
function withoutProducer(draft: Draft): Draft {
  const bytes = new Uint8Array(draft.bytes);
  const body = bytes.subarray(FRAME_HEADER_BYTES);
  writeKafkaHead(body, { ...readKafkaHead(body), producerId: -1, epoch: -1, sequence: -1 });
  return { ...draft, bytes, bodyCrc: crc32c(body), producerId: 0, epoch: 0, sequence: 0 };
}

/** Timestamps do not count: kafkajs gives each retry new ones. */
function equalRecords(a: KafkaRecord, b: KafkaRecord): boolean {
  return (
    equalOrNull(a.key, b.key) &&
    equalOrNull(a.value, b.value) &&
    equalLists(a.headers, b.headers, (x, y) => x.name === y.name && equalOrNull(x.value, y.value))
  );
}

function equalOrNull(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : equalBytes(a, b);
}

function equalLists<T>(a: readonly T[], b: readonly T[], equal: (a: T, b: T) => boolean): boolean {
  return a.length === b.length && a.every((item, nth) => equal(item, b[nth] as T));
}
