// Batches in Kafka's format, as Produce brings them to the path of appends
// (api/service/appends/append-path.ts). Each becomes one entry, with the bytes that the client sent.

import { crc32c } from "../../../../core/base/encoding/crc32c.ts";
import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Instant, WallMs } from "../../../../core/base/ids.ts";
import type { ClusterSettings } from "../../../../core/entries/cluster-settings.ts";
import { type Draft, FRAME_HEADER_BYTES } from "../../../../core/entries/entry.ts";
import { kafkaDraft } from "../../../../core/entries/entry-records.ts";
import {
  type CheckedKafkaBatch,
  COMPRESSION,
  checkKafkaBatch,
  type KafkaHead,
  readKafkaRecords,
  writeKafkaHead,
} from "../../../../core/entries/kafka-batch.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { TransactionCondition } from "../../../../core/entries/transactions.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import {
  type BatchFormat,
  type DecodedBatch,
  RequestContext,
} from "../../../service/appends/append-path.ts";
import type { Appended } from "../../../service/in-flight.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { type KafkaFault, refused, resultOf } from "../errors.ts";
import { fillsRoomyFrame } from "../frames.ts";
import type { KafkaCall } from "../handler.ts";
import { type CheckedBatches, UNPACKED_BATCHES_MAX, unpackedBytesOf } from "./batch-checks.ts";
import {
  areTimely,
  explainUntimely,
  isTimely,
  type TimeRules,
  timeRulesOf,
} from "./record-times.ts";
import { mayReuseSequences, planRepeatCheck } from "./reused-sequences.ts";
import type { SentBatch } from "./unstored-batches.ts";

/** The response for one partition. It is filled in when the node answers. */
export interface PartitionResult {
  readonly index: number;
  errorCode: number;
  errorMessage: string | null;
  baseOffset: number;
  logAppendTimeMs: number;
  logStartOffset: number;
  recordErrors?: readonly { readonly batchIndex: number }[];
}

/** What a topic's settings demand of a batch. They are undefined for an unknown topic. */
interface Rules {
  readonly settings: FoundPartition["settings"] | undefined;
  readonly cluster: ClusterSettings;
  readonly bytesMax: number;
  readonly times: TimeRules;
}

const BATCH_ERRORS = {
  corrupt: ERROR.corruptMessage,
  invalid: ERROR.invalidRecord,
  "too-large": ERROR.messageTooLarge,
};
/** The refusal of a longer batch does not name its invalid records. */
const RECORD_ERRORS_MAX = 1000;
const ZSTD_SINCE = 7;
/** From this version on, a batch adds its partition to its transaction. */
const IMPLICIT_SINCE = 12;

/** One batch of a request, and what its answer needs to know. */
interface ProducedBatch {
  readonly result: PartitionResult;
  /** Null for a batch without a producer. */
  readonly sent: SentBatch | null;
  /** Null once it is decoded, so that the request's bytes are not kept until the answer. */
  records: Uint8Array | null;
  /** Whether the topic gives its records the broker's time. */
  isStamped: boolean;
  /** Whether a timeout must be remembered, so that the producer's next batches cannot overtake it. */
  notesTimeout: boolean;
}

/** The batches of one request. The node gets them together, so they share an fsync. */
export class ProducedBatches implements BatchFormat<ProducedBatch, KafkaFault> {
  readonly #call: KafkaCall;
  readonly #checked: CheckedBatches;
  /** Whether the request has only one batch. No other byte of it is needed then. */
  readonly #isSingle: boolean;
  readonly #now: WallMs;
  readonly #receivedAt: Instant;
  /** Absent unless the request has a transactional id. */
  readonly #transaction: TransactionCondition | undefined;
  readonly #context = new RequestContext(null);
  #rules: Rules | null = null;
  #unpackedBytes = 0;
  #open = 0;
  #resolve: (() => void) | null = null;

  constructor(call: KafkaCall, id: string | null, checked: CheckedBatches, isSingle: boolean) {
    if (id !== null) this.#transaction = { id, isImplicit: call.version >= IMPLICIT_SINCE };
    this.#call = call;
    this.#checked = checked;
    this.#isSingle = isSingle;
    this.#now = call.clock.wall();
    this.#receivedAt = call.clock.now();
  }

  /** Appends a batch. `result` is complete when `whenAnswered` resolves. */
  add(name: string, records: Uint8Array, result: PartitionResult): void {
    const { service, unstored } = this.#call;
    const sent = unstored.sent(this.#receivedAt, name, result.index, records);
    const batch = { result, sent, records, isStamped: false, notesTimeout: false };
    this.#open++;
    const place = { name, partition: result.index };
    service.appendPath.append(this.#context, this, batch, place, (answer) =>
      this.#answer(name, batch, answer),
    );
  }

  /** Resolves with the result of `reply` once all batches have their answers. */
  whenAnswered<Reply>(reply: () => Reply): Promise<Reply> {
    return new Promise((resolve) => {
      this.#resolve = () => resolve(reply());
      if (this.#open === 0) this.#resolve();
    });
  }

  decode(batch: ProducedBatch, topic: TopicPlace): DecodedBatch | KafkaFault {
    const { result, sent } = batch;
    const records = batch.records as Uint8Array;
    const found = this.#call.service.node.partition(topic);
    // Only the node can say for sure that a partition does not exist.
    const partition = isFault(found) ? null : found;
    const rules = this.#findRules(partition?.settings);
    const checked = this.#check(records, rules);
    if (!isFault(checked) || checked.errorCode === ERROR.invalidRecord)
      result.logStartOffset = partition?.startOffset ?? -1;
    if (isFault(checked)) return partition ? checked : refused(ERROR.unknownTopicOrPartition);
    result.recordErrors &&= [];
    const refusal = partition && this.#checkRecords(checked, rules, result);
    if (refusal !== null) return refusal;
    const plain = kafkaDraft(checked, this.#now, this.#isSingle && fillsRoomyFrame(records));
    const draft = rules.times.isStamped ? stamped(plain, checked.head) : plain;
    const { recordBytes, isKeyed } = checked;
    const transaction = this.#transaction;
    // In version 2 of Kafka's transaction protocol, each transaction starts at sequence 0. Its producer
    // cannot be evicted meanwhile, so it never resumes.
    const mayResume = sent?.isFirst === true && transaction?.isImplicit !== true;
    const wrap = sent?.isFirst === false && draft.sequence === 0 && { hasWrapped: true };
    const conditions = { topic, recordBytes, isKeyed, transaction, mayResume, ...wrap };
    const isSuspect = mayReuseSequences(this.#call, draft);
    batch.records = null;
    batch.isStamped = rules.times.isStamped;
    // kafkajs does not retry a batch as it was, so each needless timeout could double records.
    batch.notesTimeout = !isSuspect;
    return {
      draft,
      conditions,
      repeats: isSuspect ? planRepeatCheck(this.#call, draft, conditions) : null,
    };
  }

  /** Even a corrupt batch gets another error code if its topic does not exist. */
  dependsOnSettings(): boolean {
    return true;
  }

  #answer(topic: string, batch: ProducedBatch, answer: Appended | Fault | KafkaFault): void {
    const { result, sent } = batch;
    if (isFault(answer))
      Object.assign(result, answer.code === "kafka" ? answer : resultOf("write", answer));
    else if (sent?.stored() === false)
      Object.assign(result, resultOf("write", { code: "outcome-unknown" }));
    else {
      result.baseOffset = answer.offset;
      if (batch.isStamped) result.logAppendTimeMs = this.#now;
    }
    if (result.errorCode === ERROR.requestTimedOut && batch.notesTimeout) sent?.timedOut();
    if (result.errorCode === ERROR.invalidTimestamp) {
      const facts = { topic, why: result.errorMessage };
      this.#call.service.telemetry.notice({ level: "warn", what: "timestamp-refused", facts });
    }
    if (--this.#open === 0) this.#resolve?.();
  }

  /** PERF: a request may have a thousand batches of one topic. */
  #findRules(settings: Rules["settings"]): Rules {
    const { limits } = this.#call.service;
    const { cluster } = limits;
    const last = this.#rules;
    if (last !== null && last.settings === settings && last.cluster === cluster) return last;
    const times = timeRulesOf(settings, cluster, this.#now);
    this.#rules = { settings, cluster, bytesMax: limits.kafkaBytesMax(settings), times };
    return this.#rules;
  }

  #check(records: Uint8Array, { bytesMax }: Rules): CheckedKafkaBatch | KafkaFault {
    const { service, packing, version } = this.#call;
    const {
      limits,
      options: { batchBytesMax },
    } = service;
    if (records.length > bytesMax)
      return refused(
        ERROR.messageTooLarge,
        `the batch has ${records.length} bytes, and max.message.bytes is ${bytesMax}`,
      );
    if (this.#unpackedBytes > UNPACKED_BATCHES_MAX * batchBytesMax)
      return refused(ERROR.notEnoughReplicas, "the request unpacks to too many bytes");
    const batch =
      this.#checked.get(records) ?? checkKafkaBatch(records, packing, limits.unpackedBytesMax);
    this.#unpackedBytes += unpackedBytesOf(batch, records, limits.unpackedBytesMax);
    if (isFault(batch)) return refused(BATCH_ERRORS[batch.code], batch.what);
    const { isTransactional, compression } = batch.head;
    if (isTransactional && this.#transaction === undefined)
      return refused(ERROR.transactionalIdAuthorizationFailed);
    if (compression === COMPRESSION.zstd && version < ZSTD_SINCE)
      return refused(ERROR.unsupportedCompressionType);
    return batch;
  }

  /** Applies the topic's rules for keys and times. Only a refusal looks at single records. */
  #checkRecords(
    batch: CheckedKafkaBatch,
    { settings, times }: Rules,
    result: PartitionResult,
  ): KafkaFault | null {
    const isInTime = areTimely(batch, times);
    const needsKeys = settings?.cleanup !== "delete";
    if (isInTime && (batch.isKeyed || !needsKeys)) return null;
    const isShort = batch.count <= RECORD_ERRORS_MAX;
    const records = isShort
      ? readKafkaRecords(batch.body, 0, this.#call.packing, batch.rawLength)
      : null;
    result.recordErrors = (records ?? [])
      .filter(
        ({ key, timestampDelta }) =>
          (needsKeys && key === null) || !isTimely(timestampDelta, times),
      )
      .map(({ offsetDelta }) => ({ batchIndex: offsetDelta }));
    if (isInTime)
      return refused(ERROR.invalidRecord, "each record of a compacted topic needs a key");
    return refused(ERROR.invalidTimestamp, explainUntimely(batch, times, this.#now));
  }
}

/** All records get the broker's time. That changes only the head and the checksum. */
function stamped(draft: Draft, head: KafkaHead): Draft {
  const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
  writeKafkaHead(body, { ...head, isLogAppendTime: true, maxTimestamp: draft.timestamp });
  return { ...draft, bodyCrc: crc32c(body) };
}
