// kafkajs takes back the sequence numbers of a request that fails, even if its batch was stored, and
// its retry may choose another partition. The partition's next batch then looks like a retry. Kafka
// acknowledges that batch without storing it. Cairn compares it with the stored one first.
//
// New records are stored under a second producer id, the substitute, with sequence numbers of its own.
// So both sides expect the same number next, and any leader finds that batch if it is retried.

import { equalBytes } from "../../../../core/base/encoding/bytes.ts";
import { crc32c } from "../../../../core/base/encoding/crc32c.ts";
import { type Fault, isFault, malformed, PRODUCERS_FULL } from "../../../../core/base/faults.ts";
import type { Offset } from "../../../../core/base/ids.ts";
import { bodyOf, type Draft, FRAME_HEADER_BYTES, spanOf } from "../../../../core/entries/entry.ts";
import {
  type KafkaRecord,
  readKafkaHead,
  readKafkaRecords,
  writeKafkaHead,
} from "../../../../core/entries/kafka-batch.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { RepeatCheck } from "../../../service/appends/repeated-batches.ts";
import type { Appended } from "../../../service/in-flight.ts";
import type { AppendConditions } from "../../../service/node-requests.ts";
import { mayBeKafkajs } from "../client-kinds.ts";
import type { KafkaCall } from "../handler.ts";
import { isOrdinaryProducer, substituteIdOf } from "../producer-ids.ts";

export type BatchConditions = AppendConditions & { readonly topic: TopicPlace };

export function mayReuseSequences(call: KafkaCall, { producerId }: Draft): boolean {
  return producerId !== 0 && !isOrdinaryProducer(producerId) && mayBeKafkajs(call, "Produce");
}

/** New records of a transaction are refused, because a substitute would not be a part of it. */
export function planRepeatCheck(
  call: KafkaCall,
  draft: Draft,
  conditions: BatchConditions,
): RepeatCheck {
  const { packing } = call;
  return {
    isSame(entry, offset) {
      if (entry.isCompacted === true || (spanOf(entry) ?? entry).offset !== offset) return true;
      const stored = readKafkaRecords(bodyOf(entry), 0, packing, entry.rawLength);
      const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
      const sent = stored && readKafkaRecords(body, 0, packing, draft.rawLength);
      return stored === null || sent === null || equalLists(stored, sent, equalRecords);
    },
    takeOther(offset) {
      if (conditions.transaction === undefined)
        return appendAsSubstitute(call, draft, conditions, offset);
      return malformed(
        `sequence ${draft.sequence} was used for other records; abort, and create a new producer`,
      );
    },
  };
}

/** Appends a batch that differs from the one at `compared`. It may still repeat the substitute's last batch. */
async function appendAsSubstitute(
  { service: { node, limits } }: KafkaCall,
  draft: Draft,
  conditions: BatchConditions,
  compared: Offset,
): Promise<Appended | Fault> {
  const append = (producerId: number, sequence: number) =>
    new Promise<Appended | Fault>((resolve) =>
      node.append(
        null,
        limits.marked(withProducer(draft, producerId, sequence)),
        conditions,
        resolve,
      ),
    );
  const id = substituteIdOf(draft.producerId);
  const { batches = [], nextSequence = 0 } = node.producer(id, conditions.topic) ?? {};
  const last = batches.at(-1);
  const mayRepeat = last !== undefined && last.offset > compared && last.count === draft.count;
  const answer = await append(id, mayRepeat ? last.sequence : nextSequence);
  // After a refusal kafkajs reuses the number again, so all its later sends would fail too.
  const fault = isFault(answer) ? answer : null;
  return fault?.code === "overloaded" && fault.what === PRODUCERS_FULL.what ? append(0, 0) : answer;
}

/** A copy of the batch, as that producer would have sent it. The id 0 stands for one without idempotence. */
function withProducer(draft: Draft, producerId: number, sequence: number): Draft {
  const stamp = { producerId, epoch: 0, sequence };
  const inHead = producerId === 0 ? { producerId: -1, epoch: -1, sequence: -1 } : stamp;
  const bytes = new Uint8Array(draft.bytes);
  const body = bytes.subarray(FRAME_HEADER_BYTES);
  writeKafkaHead(body, { ...readKafkaHead(body), ...inHead });
  return { ...draft, bytes, bodyCrc: crc32c(body), ...stamp };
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
