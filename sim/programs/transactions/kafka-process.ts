// A process that runs transactions in Kafka's old protocol or in version 2. All processes of a worker
// share a transactional id, except copiers of version 2: as in Kafka Streams, their group fences them.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { JoinGroup, OffsetFetch, SyncGroup } from "../../../src/api/kafka/protocol/group-apis.ts";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api, DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import {
  AddOffsetsToTxn,
  AddPartitionsToTxn,
  EndTxn,
  TxnOffsetCommit,
} from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { encodeTopicLists } from "../../../src/core/entries/consumer-protocol.ts";
import { nameOf } from "../../clients/client-topics.ts";
import type { RecordId } from "../../clients/history.ts";
import { KafkaClient } from "../kafka/kafka-client.ts";
import { ANY_VERSION, type VersionRange } from "../kafka/kafka-socket.ts";
import { sleep } from "../program-host.ts";
import { report } from "../schedule.ts";
import type { ProgramSend } from "../send.ts";
import { fetchCommitted, type ReaderPosition } from "./readers.ts";
import type { TransactionWorker, WorkerSession } from "./worker.ts";

const REQUEST_MS = 600;
/** In version 2, these requests have their latest version. */
const OLD_VERSIONS = new Map<Api, VersionRange>([
  [Produce, [0, 11]],
  // Earlier ones cannot raise an epoch without taking the id from a successor.
  [InitProducerId, [3, 4]],
  [AddPartitionsToTxn, [0, 3]],
  [AddOffsetsToTxn, ANY_VERSION],
  [EndTxn, [0, 4]],
  [TxnOffsetCommit, [0, 4]],
]);
const RETRIED: readonly number[] = [
  ERROR.notLeaderOrFollower,
  ERROR.requestTimedOut,
  ERROR.coordinatorLoadInProgress,
  ERROR.coordinatorNotAvailable,
  ERROR.notCoordinator,
  ERROR.notEnoughReplicas,
  ERROR.kafkaStorageError,
  ERROR.unstableOffsetCommit,
];
/** A producer or a member has been replaced, has timed out, or is forgotten. */
const OUSTED: readonly number[] = [
  ERROR.invalidProducerEpoch,
  ERROR.producerFenced,
  ERROR.invalidTxnState,
  ERROR.invalidProducerIdMapping,
  ERROR.unknownProducerId,
  ERROR.illegalGeneration,
  ERROR.unknownMemberId,
  ERROR.rebalanceInProgress,
  ERROR.fencedInstanceId,
];

export class KafkaProcess implements WorkerSession {
  readonly #worker: TransactionWorker;
  readonly #nth: number;
  readonly #isOld: boolean;
  readonly #input: string;
  readonly #client: KafkaClient;
  #sender: { transactionalId: string; producerId: number; producerEpoch: number };
  #member = { generationId: -1, memberId: "", groupInstanceId: null as string | null };
  readonly #sequences = new Map<string, number>();
  /** The last batch of each partition that has no final answer yet. */
  readonly #inFlight = new Map<string, Promise<object | null>>();
  /** Each sends a request again: of this transaction, and of the one before. */
  readonly #sent: (() => Promise<unknown>)[] = [];
  #previous: (() => Promise<unknown>)[] = [];
  /** A request of this epoch has failed, and may still be on its way. */
  #hasFailed = false;
  #hasCrashed = false;

  constructor(worker: TransactionWorker, nth: number, isOld: boolean) {
    const transactionalId = isOld || worker.group === null ? worker.name : `${worker.name}-${nth}`;
    this.#worker = worker;
    this.#nth = nth;
    this.#isOld = isOld;
    this.#input = nameOf(worker.planned.topic);
    this.#client = new KafkaClient(worker.environment, this.#input);
    this.#sender = { transactionalId, producerId: -1, producerEpoch: -1 };
  }

  async run(): Promise<void> {
    const worker = this.#worker;
    const { group } = worker;
    let isAlive = await this.#start();
    if (isAlive) worker.newest = this.#nth;
    while (isAlive) {
      isAlive = await (group === null ? this.#transact([], null) : this.#copy(group));
      isAlive ||= await this.#recover();
      isAlive &&= !worker.isReplaced(this.#nth) && (await worker.hasWork());
    }
    this.#client.disconnect();
  }

  isFenced(): boolean {
    const { name, newest } = this.#worker;
    return this.#sender.transactionalId === name && newest > this.#nth;
  }

  repeatRequests(): void {
    for (const repeat of this.#previous) void repeat();
  }

  async append(send: ProgramSend): Promise<boolean> {
    const { topic: name, partition: index } = send;
    const { transactionalId, producerId, producerEpoch: epoch } = this.#sender;
    if (this.#isOld && !(await this.#addPartition(name, index))) return false;
    const key = `${name}/${index}`;
    const sequence = this.#sequences.get(key) ?? 0;
    this.#sequences.set(key, sequence + send.ids.length);
    const records = send.kafkaBatch({ isTransactional: true, producerId, epoch, sequence });
    const topicData = [{ name, partitionData: [{ index, records }] }];
    const request = { transactionalId, acks: -1, timeoutMs: REQUEST_MS, topicData };
    const earlier = this.#inFlight.get(key);
    const call = this.#call(
      Produce,
      request,
      (r) => r.responses[0]?.partitionResponses[0],
      earlier,
    );
    this.#inFlight.set(key, call);
    const result = await call;
    if (this.#inFlight.get(key) === call) this.#inFlight.delete(key);
    if (result !== null) send.acknowledged(result.baseOffset);
    return result !== null;
  }

  #addPartition(name: string, index: number): Promise<object | null> {
    const request = {
      v3AndBelowTransactionalId: this.#sender.transactionalId,
      v3AndBelowProducerId: this.#sender.producerId,
      v3AndBelowProducerEpoch: this.#sender.producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [index] }],
    };
    return this.#call(AddPartitionsToTxn, request, ({ resultsByTopicV3AndBelow: [topic] }) => ({
      errorCode: topic?.resultsByPartition[0]?.partitionErrorCode ?? ERROR.unknownServerError,
    }));
  }

  /** These steps return false if the process must end. */
  async #start(): Promise<boolean> {
    const { group } = this.#worker;
    return (await this.#init()) && (group === null || this.#isOld || this.#join(group));
  }

  /** After a failed commit or abort, or without its partitions, it often goes on with a new epoch. */
  async #recover(): Promise<boolean> {
    const worker = this.#worker;
    if (this.#hasCrashed || worker.environment.prng.chance(1, 3)) return false;
    // A zombie that joined again would oust its successor.
    return worker.isReplaced(this.#nth) ? this.#init() : this.#start();
  }

  async #init(): Promise<boolean> {
    const request = { ...this.#sender, transactionTimeoutMs: this.#worker.timeoutMs };
    return this.#adopt(await this.#call(InitProducerId, request, (r) => r));
  }

  #adopt(next: { producerId: number; producerEpoch: number } | null): boolean {
    if (next === null) return false;
    const { producerId, producerEpoch } = next;
    this.#sender = { ...this.#sender, producerId, producerEpoch };
    this.#sequences.clear();
    this.#hasFailed = false;
    return true;
  }

  /** As the only member. It is static, so it replaces the process before it. */
  async #join(groupId: string): Promise<boolean> {
    const groupInstanceId = this.#worker.name;
    const metadata = encodeTopicLists("subscription", new Map([[this.#input, []]]));
    const terms = { sessionTimeoutMs: 3000, rebalanceTimeoutMs: 300, protocolType: "consumer" };
    const request = { groupId, groupInstanceId, ...terms, protocols: [{ name: "all", metadata }] };
    const joined = await this.#call(JoinGroup, request, (r) => r);
    if (joined === null) return false;
    this.#member = {
      generationId: joined.generationId,
      memberId: joined.memberId,
      groupInstanceId,
    };
    const sync = { groupId, ...this.#member, protocolType: "consumer", protocolName: "all" };
    return (await this.#call(SyncGroup, sync, (r) => r)) !== null;
  }

  /** Consumes one partition from the group's offset on, which has to wait for open transactions. */
  async #copy(groupId: string): Promise<boolean> {
    const { environment, planned } = this.#worker;
    const [topic, partition] = [this.#input, environment.prng.below(planned.partitions)];
    const stored = await this.#call(
      OffsetFetch,
      stableOffsetOf(groupId, topic, partition),
      ({ groups: [group] }) =>
        group?.errorCode === ERROR.none ? group.topics[0]?.partitions[0] : undefined,
    );
    if (stored === null) return false;
    const position: ReaderPosition = {
      topic,
      partition,
      next: Math.max(0, stored.committedOffset),
    };
    // A response is also empty if the object store is slower than its wait.
    for (let from = -1; from < position.next || from < (position.stable ?? -1);) {
      from = position.next;
      const consumed = await fetchCommitted(environment, this.#client, position);
      if (consumed.length > 0) return this.#transact(consumed, position);
    }
    return true;
  }

  async #transact(
    consumed: readonly RecordId[],
    position: ReaderPosition | null,
  ): Promise<boolean> {
    const transaction = this.#worker.begin(consumed);
    this.#previous = this.#sent.splice(0);
    // With the offset last, it may lose the partition after it has written its records.
    const isOffsetFirst = this.#worker.environment.prng.chance(1, 2);
    let isOwner = !isOffsetFirst || (await this.#sendOffset(position));
    const ending = isOwner ? await this.#worker.fill(transaction, this) : "abort";
    this.#hasCrashed = ending === "crash";
    if (this.#hasCrashed) return false;
    if (ending === "commit" && !isOffsetFirst) isOwner = await this.#sendOffset(position);
    const end = (committed: boolean) =>
      this.#call(EndTxn, { ...this.#sender, committed }, (r) => r);
    const commits = ending === "commit" && isOwner;
    if (!commits) transaction.outcome = "aborted";
    if (commits && position !== null) void this.#askBeside(position);
    this.#worker.note(transaction, commits ? "asks to commit" : "asks to abort");
    const committed = commits ? await end(true) : null;
    const ended = committed ?? (await end(false));
    if (ended !== null) transaction.outcome = committed === null ? "aborted" : "committed";
    this.#worker.note(
      transaction,
      ended === null ? "gets no answer" : `has ${transaction.outcome}`,
    );
    if (ended === null || !isOwner) return false;
    if (!this.#isOld) return this.#adopt(ended);
    // In the old protocol only a new epoch keeps a late request out of the next transaction.
    return !this.#hasFailed || this.#init();
  }

  /** Other consumers ask for the offset while it is being committed. A checker judges the responses. */
  async #askBeside({ topic, partition }: ReaderPosition): Promise<void> {
    const { environment, group } = this.#worker;
    const { context, prng, dialKafka } = environment;
    const leader = context.computers.find(({ raft }) => raft?.role === "leader");
    for (let left = 3; left > 0 && leader !== undefined; left--) {
      const socket = dialKafka(leader.address);
      const request = stableOffsetOf(group ?? "", topic, partition);
      void socket?.send(OffsetFetch, request).then(() => socket.close());
      await sleep(prng.between(1, 4));
    }
  }

  async #sendOffset(position: ReaderPosition | null): Promise<boolean> {
    if (position === null) return true;
    const { topic: name, partition, next } = position;
    const sender = { ...this.#sender, groupId: this.#worker.group ?? "" };
    if (this.#isOld && (await this.#call(AddOffsetsToTxn, sender, (r) => r)) === null) return false;
    const topics = [{ name, partitions: [{ partitionIndex: partition, committedOffset: next }] }];
    const request = { ...sender, ...this.#member, topics };
    return (await this.#call(TxnOffsetCommit, request, (r) => r.topics[0]?.partitions[0])) !== null;
  }

  /** Retries until the request succeeds. Null if it never can. A batch may have overtaken the `earlier` one. */
  async #call<Of extends Api, Result extends { readonly errorCode: number }>(
    api: Of,
    request: GivenOf<Of["request"]>,
    resultOf: (response: DecodedOf<Of["response"]>) => Result | undefined,
    earlier?: Promise<object | null>,
  ): Promise<Result | null> {
    const version = this.#isOld ? OLD_VERSIONS.get(api) : undefined;
    const send = async () => (await this.#client.leader())?.send(api, request, REQUEST_MS, version);
    if (this.#mayComeLate(api)) this.#sent.push(send);
    for (;;) {
      const response = await send();
      const result = response == null ? undefined : resultOf(response);
      if (result?.errorCode === ERROR.none) return result;
      this.#hasFailed = true;
      if (result === undefined || RETRIED.includes(result.errorCode)) {
        this.#client.disconnect();
        continue;
      }
      if (result.errorCode === ERROR.outOfOrderSequenceNumber && earlier !== undefined)
        return (await earlier) && this.#call(api, request, resultOf);
      const first = `${this.#worker.name} gets error ${result.errorCode} for ${api.name}`;
      if (!OUSTED.includes(result.errorCode))
        report(this.#worker.environment, "refusal-true", first, "its request is valid");
      return null;
    }
  }

  #mayComeLate(api: Api): boolean {
    const isGuarded = !this.#isOld || this.#worker.planned.hasLateOldEnds;
    return api === Produce || (isGuarded && (api === EndTxn || api === TxnOffsetCommit));
  }
}

function stableOffsetOf(groupId: string, name: string, partition: number) {
  const groups = [{ groupId, topics: [{ name, partitionIndexes: [partition] }] }];
  return { groups, requireStable: true };
}
