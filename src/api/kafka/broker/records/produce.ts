// Produce. Each batch is checked and becomes one entry, with the bytes that the
// client sent. Whatever `acks` says, a majority has fsynced a batch before it is acknowledged.

import { EMPTY_BYTES } from "../../../../core/base/encoding/bytes.ts";
import { crc32c } from "../../../../core/base/encoding/crc32c.ts";
import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Instant, WallMs } from "../../../../core/base/ids.ts";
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
import type { TransactionCondition } from "../../../../core/entries/transactions.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import type { Respond } from "../../../service/in-flight.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { Produce } from "../../protocol/record-apis.ts";
import type { Item, RequestOf } from "../../protocol/schema.ts";
import { type Result as Failure, type KafkaFault, refused, resultOf } from "../errors.ts";
import { fillsRoomyFrame } from "../frames.ts";
import { type Call, Disconnect, type Handler, type Reply, serve } from "../handler.ts";
import { both, denialOfTopic, denialOfTransaction, forEach, forRequest } from "../rights.ts";
import { type CheckedBatches, UNPACKED_BATCHES_MAX, unpackedBytesOf } from "./batch-checks.ts";
import {
  areTimely,
  explainUntimely,
  isTimely,
  type TimeRules,
  timeRulesOf,
} from "./record-times.ts";
import { type BatchConditions, mayReuseSequences, verifyRetry } from "./reused-sequences.ts";

/** The response for one partition. It is filled in when the node answers. */
interface Result {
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

function checkAndProduce(
  request: RequestOf<typeof Produce>,
  call: Call,
): Promise<Reply<typeof Produce>> {
  const batches: (Uint8Array | null)[] = [];
  for (const { partitionData } of request.topicData)
    for (const { records } of partitionData) batches.push(records);
  return call.checks.inOrder(batches, (checked) => produce(request, call, checked));
}

async function produce(
  { transactionalId, acks, topicData }: RequestOf<typeof Produce>,
  call: Call,
  checked: CheckedBatches,
): Promise<Reply<typeof Produce>> {
  const isSingle = topicData.length === 1 && topicData[0]?.partitionData.length === 1;
  const appends = new BatchAppends(call, transactionalId, checked, isSingle);
  const refusal: KafkaFault | null = Math.abs(acks) > 1 ? refused(ERROR.invalidRequiredAcks) : null;
  const responses = await call.service.slices.mapNested(
    topicData,
    ({ partitionData }) => partitionData,
    ({ index, records }, { name }) => {
      const result = resultFor(index);
      const fault = refusal ?? appends.add(name, records ?? EMPTY_BYTES, result);
      if (fault !== null) Object.assign(result, fault);
      return result;
    },
    (partitionResponses, { name }) => ({ name, partitionResponses }),
  );
  await appends.answered();
  if (acks !== 0) return { responses };
  // Only a closed connection makes such a client look for the leader again.
  const failed = responses
    .flatMap((topic) => topic.partitionResponses)
    .find(({ errorCode }) => errorCode !== ERROR.none);
  return failed === undefined
    ? null
    : new Disconnect(`a batch with acks=0 failed with error ${failed.errorCode}`);
}

function resultFor(index: number): Result {
  return {
    index,
    errorCode: ERROR.none,
    errorMessage: null,
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset: -1,
  };
}

function refusalOfTopic(
  { name, partitionData }: Item<RequestOf<typeof Produce>["topicData"]>,
  denied: Failure,
) {
  return {
    name,
    partitionResponses: partitionData.map(({ index }) => ({ ...resultFor(index), ...denied })),
  };
}

/** The batches of one request. The node gets them together, so they share an fsync. */
class BatchAppends {
  readonly #call: Call;
  readonly #checked: CheckedBatches;
  /** Whether the request has only one batch. No other byte of it is needed then. */
  readonly #isSingle: boolean;
  readonly #now: WallMs;
  readonly #receivedAt: Instant;
  /** Absent unless the request has a transactional id. */
  readonly #transaction: TransactionCondition | undefined;
  #rules: Rules | null = null;
  /** One for each topic with a refused batch. */
  #confirmations: Map<string, Promise<Fault | null>> | null = null;
  #verified: Promise<void> | null = null;
  #unpackedBytes = 0;
  #open = 0;
  #resolve: (() => void) | null = null;

  constructor(call: Call, id: string | null, checked: CheckedBatches, isSingle: boolean) {
    if (id !== null) this.#transaction = { id, isImplicit: call.version >= IMPLICIT_SINCE };
    this.#call = call;
    this.#checked = checked;
    this.#isSingle = isSingle;
    this.#now = call.clock.wall();
    this.#receivedAt = call.clock.now();
  }

  /** Null if the node got the batch. */
  add(name: string, records: Uint8Array, result: Result): KafkaFault | null {
    const { service, unstored } = this.#call;
    const { node, limits } = service;
    const sent = unstored.sent(this.#receivedAt, name, result.index, records);
    const topic = { name, partition: result.index };
    const found = node.partition(topic);
    // Only the node can say for sure that a partition does not exist.
    const partition = isFault(found) ? null : found;
    const rules = this.#rulesOf(partition, records.length);
    const batch = this.#check(records, rules);
    if (!isFault(batch) || batch.errorCode === ERROR.invalidRecord)
      result.logStartOffset = partition?.startOffset ?? -1;
    if (isFault(batch)) return this.#certain(batch, partition, name, result);
    const times = this.#timesFor(batch, rules);
    const { isStamped } = times;
    const refusal = partition && this.#checkRecords(name, batch, rules, times, result);
    if (refusal !== null) return this.#certain(refusal, partition, name, result);
    const plain = kafkaDraft(batch, this.#now, this.#isSingle && fillsRoomyFrame(records));
    const draft = limits.marked(isStamped ? stamped(plain, batch.head) : plain);
    const { recordBytes, isKeyed } = batch;
    const transaction = this.#transaction;
    // In version 2 each transaction begins at sequence 0, and its producer stays until it ends.
    const mayResume = sent?.isFirst === true && transaction?.isImplicit !== true;
    const wrap = sent?.isFirst === false && draft.sequence === 0 && { hasWrapped: true };
    const conditions = { topic, recordBytes, isKeyed, transaction, mayResume, ...wrap };
    this.#open++;
    const isSuspect = mayReuseSequences(this.#call, draft);
    const respond: Respond = (answer) => {
      if (!isFault(answer) && sent?.stored() === false) {
        Object.assign(result, resultOf("write", { code: "outcome-unknown" }));
      } else if (!isFault(answer)) {
        result.baseOffset = answer.offset;
        if (isStamped) result.logAppendTimeMs = this.#now;
      } else {
        Object.assign(result, resultOf("write", answer));
      }
      // kafkajs does not retry a batch as it was, so each needless timeout could double records.
      if (result.errorCode === ERROR.requestTimedOut && !isSuspect) sent?.timedOut();
      if (--this.#open === 0) this.#resolve?.();
    };
    node.append(
      null,
      draft,
      conditions,
      isSuspect ? this.#verifying(draft, conditions, respond) : respond,
    );
    return null;
  }

  /** Verifies one retry at a time, because a request may have a thousand batches. */
  #verifying(draft: Draft, conditions: BatchConditions, respond: Respond): Respond {
    return (answer) => {
      if (isFault(answer) || !answer.duplicate) return respond(answer);
      this.#verified = Promise.resolve(this.#verified)
        .then(() => verifyRetry(this.#call, draft, conditions, answer))
        .then(respond);
    };
  }

  /** A refusal rests on the topic's settings. Unless a majority confirms those, the client retries. */
  #certain(
    refusal: KafkaFault,
    partition: FoundPartition | null,
    name: string,
    result: Result,
  ): KafkaFault {
    if (this.#call.service.status()?.role !== "leader") return refused(ERROR.notLeaderOrFollower);
    const { service, caller } = this.#call;
    this.#confirmations ??= new Map();
    const confirmed =
      this.#confirmations.get(name) ?? service.node.confirmSettings(caller, { name });
    this.#confirmations.set(name, confirmed);
    this.#open++;
    void confirmed.then((fault) => {
      if (fault !== null) Object.assign(result, resultOf("write", fault));
      if (--this.#open === 0) this.#resolve?.();
    });
    return partition === null ? refused(ERROR.unknownTopicOrPartition) : refusal;
  }

  answered(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve;
      if (this.#open === 0) resolve();
    });
  }

  /** PERF: a request may have a thousand batches of one topic. */
  #rulesOf(partition: FoundPartition | null, bytes: number): Rules {
    const { limits } = this.#call.service;
    const settings = partition?.settings;
    const last = this.#rules;
    if (last !== null && last.settings === settings && bytes <= last.bytesMax) return last;
    if (bytes > limits.kafkaBytesMax(settings)) limits.refresh();
    this.#rules = {
      settings,
      bytesMax: limits.kafkaBytesMax(settings),
      times: timeRulesOf(settings, limits.cluster, this.#now),
    };
    return this.#rules;
  }

  /** A refusal must not rest on cached settings of the cluster. */
  #timesFor(batch: CheckedKafkaBatch, { settings, times }: Rules): TimeRules {
    if (areTimely(batch, times)) return times;
    const { limits } = this.#call.service;
    limits.refresh();
    return timeRulesOf(settings, limits.cluster, this.#now);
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
    topic: string,
    batch: CheckedKafkaBatch,
    { settings }: Rules,
    times: TimeRules,
    result: Result,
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
    const why = explainUntimely(batch, times, this.#now);
    const { telemetry } = this.#call.service;
    telemetry.notice({ level: "warn", what: "timestamp-refused", facts: { topic, why } });
    return refused(ERROR.invalidTimestamp, why);
  }
}

/** All records get the broker's time. That changes only the head and the checksum. */
function stamped(draft: Draft, head: KafkaHead): Draft {
  const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
  writeKafkaHead(body, { ...head, isLogAppendTime: true, maxTimestamp: draft.timestamp });
  return { ...draft, bodyCrc: crc32c(body) };
}

export const PRODUCE_HANDLERS: readonly Handler[] = [
  serve(
    Produce,
    both(
      forRequest(
        ({ transactionalId: id }, call) => (id === null ? null : denialOfTransaction(call, id)),
        ({ acks, topicData }, denied) =>
          acks === 0
            ? new Disconnect("a request without a response was denied")
            : { responses: topicData.map((topic) => refusalOfTopic(topic, denied)) },
      ),
      forEach(
        ["topicData", "responses"],
        ({ name }, call) => denialOfTopic(call, name, "write"),
        refusalOfTopic,
      ),
    ),
    checkAndProduce,
    { isPipelined: true },
  ),
];
