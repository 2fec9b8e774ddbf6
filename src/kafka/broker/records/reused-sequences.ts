// kafkajs takes back the sequence numbers of a request that fails, even if its batch was stored, and
// its retry may choose another partition. The partition's next batch then looks like a retry. Kafka
// acknowledges that batch without storing it. Cairn compares it with the stored one first.
//
// New records are stored as the first batch of a substitute producer, whose id is a hash of the batch.
// So both sides expect the same sequence number next, and any leader recognises a retry of that batch.

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../../base/encoding/utf8.ts";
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
import { mayBeKafkajs } from "../client-kinds.ts";
import type { Call } from "../handler.ts";
import { isOrdinaryProducer, substituteIdOf } from "../producer-ids.ts";

export type BatchConditions = AppendConditions & { readonly topic: TopicPlace };

export function mayReuseSequences(call: Call, { producerId }: Draft): boolean {
  return producerId !== 0 && !isOrdinaryProducer(producerId) && mayBeKafkajs(call, "Produce");
}

/**
 * Returns the final answer for a batch that the node has taken for a retry. New records of a
 * transaction are refused, because a substitute would not be a part of it.
 */
export async function verifyRetry(
  call: Call,
  draft: Draft,
  conditions: BatchConditions,
  original: Extract<Answer, { kind: "appended" }>,
): Promise<Answer> {
  const { requestId, offset } = original;
  const stored = await readStored(call, conditions.topic, offset);
  if (stored === null) return original;
  if ("code" in stored) return { kind: "fault", requestId, fault: { code: "outcome-unknown" } };
  const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
  const sent = readKafkaRecords(body, 0, call.packing, draft.rawLength);
  if (sent === null || equalLists(stored, sent, equalRecords)) return original;
  if (conditions.transaction !== undefined) {
    const what = `sequence ${draft.sequence} was used for other records; abort, and create a new producer`;
    return { kind: "fault", requestId, fault: { code: "malformed", what } };
  }
  const substitute = withSubstitute(draft, sent);
  const answer = await new Promise<Answer>((resolve) =>
    call.service.node.append(null, substitute, conditions, resolve),
  );
  // Two batches may have the same hash, so the retry of a substitute is verified too.
  const isRetry = answer.kind === "appended" && answer.duplicate;
  return isRetry ? verifyRetry(call, substitute, conditions, answer) : answer;
}

/** The records of the batch at `from`. Null if it was trimmed or compacted. */
async function readStored(
  { service, caller, packing }: Call,
  topic: TopicPlace,
  from: Offset,
): Promise<readonly KafkaRecord[] | Fault | null> {
  const part = { topic, from, bytesMax: 1, isolation: "uncommitted", wait: false } as const;
  const answer = await service.node.read(caller, part);
  if ("code" in answer) return answer.code === "offset-out-of-range" ? null : answer;
  const [entry] = answer.entries;
  if (entry === undefined || entry.isCompacted === true) return null;
  if ((spanOf(entry) ?? entry).offset !== from) return null;
  return readKafkaRecords(bodyOf(entry), 0, packing, entry.rawLength);
}

/** A copy of the batch, as its substitute producer would have sent it. */
function withSubstitute(draft: Draft, records: readonly KafkaRecord[]): Draft {
  const producerId = substituteIdOf(draft.producerId, hashOf(draft, records));
  const stamp = { producerId, epoch: 0, sequence: 0 };
  const bytes = new Uint8Array(draft.bytes);
  const body = bytes.subarray(FRAME_HEADER_BYTES);
  writeKafkaHead(body, { ...readKafkaHead(body), ...stamp });
  return { ...draft, bytes, bodyCrc: crc32c(body), ...stamp };
}

/** Covers the batch's producer and sequence, and all that `equalRecords` compares. */
function hashOf({ producerId, epoch, sequence }: Draft, records: readonly KafkaRecord[]): number {
  const sumOf = (bytes: Uint8Array | null): number | null => bytes && crc32c(bytes);
  const sums = records.map(({ key, value, headers }) => [
    sumOf(key),
    sumOf(value),
    headers.map((header) => [header.name, sumOf(header.value)]),
  ]);
  return crc32c(encodeUtf8(JSON.stringify([producerId, epoch, sequence, sums])));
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
