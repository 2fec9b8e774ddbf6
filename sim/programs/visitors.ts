// Clients that come once and never return, in a cluster with tiny tables: producers, transactional ids,
// and groups with and without offsets. One producer stays, and goes on although it may be forgotten.
//
// After the faults, a newcomer of each kind must be served, and what the visitors have left must be
// gone in time. sim/checks/state/expiries.ts checks that nothing goes too early.

import { ERROR } from "../../src/api/kafka/protocol/error-codes.ts";
import {
  JoinGroup,
  LeaveGroup,
  OffsetCommit,
  SyncGroup,
} from "../../src/api/kafka/protocol/group-apis.ts";
import { InitProducerId, Produce } from "../../src/api/kafka/protocol/record-apis.ts";
import { AddPartitionsToTxn } from "../../src/api/kafka/protocol/transaction-apis.ts";
import { CairnError } from "../../src/client/client.ts";
import { nameOf } from "../../src/core/entries/cluster-members.ts";
import { encodeTopicLists } from "../../src/core/entries/consumer-protocol.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { WALL_AT_START_MS } from "../world/sim-clock.ts";
import { KafkaClient } from "./kafka/kafka-client.ts";
import type { KafkaSocket } from "./kafka/kafka-socket.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, report, topicOf } from "./schedule.ts";
import { ProgramSend } from "./send.ts";
import type { ServedRecords } from "./served-records.ts";

const KINDS = ["producer", "transactional id", "group", "offsets"] as const;
const NO_RESPONSE = -1;
const NOT_STORED: readonly number[] = [ERROR.notLeaderOrFollower, ERROR.notEnoughReplicas];
const RETRY_MS = 200;
/** Clocks that are closer than this count as equal. */
const AHEAD_MS_MIN = 2000;

interface Sender {
  readonly producerId: number;
  sequence: number;
}

export class Visitors {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-visitors">;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  readonly #client: KafkaClient;
  #count = 0;
  #resident: Sender | null = null;

  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"kafka-visitors">,
    id: number,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#id = id;
    this.#served = served;
    this.#topic = topicOf(planned);
    this.#client = new KafkaClient(environment, this.#topic);
  }

  async run(): Promise<void> {
    const { prng, healed } = this.#environment;
    await repeat(this.#environment, this.#planned, async () => {
      const socket = await this.#client.leader();
      if (socket === null) return;
      const kinds = [...KINDS, prng.pick(KINDS), "producer"] as const;
      const visits = kinds.map((kind) => this.#visit(socket, kind));
      if (prng.chance(1, 6)) visits.push(this.#resume(socket));
      if (prng.chance(1, 4)) await this.#appendOnce();
      const codes = await Promise.all(visits);
      if (codes.includes(ERROR.notCoordinator)) this.#client.disconnect();
    });
    await healed;
    for (const kind of KINDS) await this.#untilServed(kind);
    await this.#untilGone();
    this.#client.disconnect();
  }

  /**
   * Whether log time is ahead of most voters' clocks, so that nothing expires until they catch up.
   * sim/checks/retention/record-times.ts demands that a majority had reached that time before.
   */
  get #haveClocksGoneBack(): boolean {
    const { nodes, now } = this.#environment.stage;
    return nodes.some(({ raft, host }) => {
      if (raft?.role !== "leader" || host === null) return false;
      const aheadMs = host.log().end.timestamp - WALL_AT_START_MS - now / 1000;
      const names = raft.membership.voters.map(nameOf);
      const behind = nodes.filter(
        ({ name, wallAheadMs }) => names.includes(name) && aheadMs - wallAheadMs > AHEAD_MS_MIN,
      );
      return 2 * behind.length > names.length;
    });
  }

  /** The program does not end, and so the run fails, while a newcomer is refused. */
  async #untilServed(kind: (typeof KINDS)[number]): Promise<void> {
    while (!this.#haveClocksGoneBack) {
      const socket = await this.#client.leader();
      if (socket === null || (await this.#visit(socket, kind)) === ERROR.none) return;
      this.#client.disconnect();
      await sleep(RETRY_MS);
    }
  }

  /** Then the settings return to their defaults, with which the cluster can come to rest. */
  async #untilGone(): Promise<void> {
    const { connect, stage } = this.#environment;
    const hasGroups = () =>
      stage.nodes.some(({ raft, host }) => {
        // A leader that is paused for good never hears of its successor.
        const isDeposed = stage.nodes.some((other) => (other.raft?.term ?? 0) > (raft?.term ?? 0));
        const limits = raft?.role === "leader" && !isDeposed ? host?.limits() : [];
        return limits?.some(({ name, size }) => name === "groups" && size > 0);
      });
    const client = connect();
    const settings = await outcomeOf(client.listSettings());
    const isShort =
      !(settings instanceof CairnError) &&
      settings.some(({ name, isSet }) => name === "offsets-expiry-ms" && isSet);
    while (isShort && hasGroups() && !this.#haveClocksGoneBack) await sleep(RETRY_MS);
    const reset = { "offsets-expiry-ms": null, "idle-grace-ms": null, "producers-max": null };
    while ((await outcomeOf(client.changeSettings(reset))) instanceof CairnError)
      await sleep(RETRY_MS);
    client.destroy();
  }

  /** Returns Kafka's error code. */
  async #visit(socket: KafkaSocket, kind: (typeof KINDS)[number]): Promise<number> {
    const name = `visitor-${this.#count++}`;
    if (kind === "producer") {
      const sender = await this.#newSender(socket);
      return sender === null ? NO_RESPONSE : this.#produce(socket, sender);
    }
    if (kind === "transactional id") return this.#beginTransaction(socket, name);
    if (kind === "group") return this.#joinAndLeave(name);
    return this.#commit(socket, name);
  }

  async #commit(
    socket: KafkaSocket,
    groupId: string,
    memberId = "",
    generation = -1,
  ): Promise<number> {
    const topics = [{ name: this.#topic, partitions: [{ partitionIndex: 0, committedOffset: 0 }] }];
    const request = { groupId, memberId, generationIdOrMemberEpoch: generation, topics };
    const response = await socket.send(OffsetCommit, request, 1000, 8);
    return response?.topics[0]?.partitions[0]?.errorCode ?? NO_RESPONSE;
  }

  async #newSender(socket: KafkaSocket): Promise<Sender | null> {
    const response = await socket.send(InitProducerId, { transactionalId: null });
    return response?.errorCode === ERROR.none ? { ...response, sequence: 0 } : null;
  }

  /** The program never retries, because a producer may be forgotten within a fault. */
  async #produce(socket: KafkaSocket, sender: Sender): Promise<number> {
    const { producerId, sequence } = sender;
    const send = this.#newSend(0);
    const records = send.kafkaBatch({ producerId, epoch: 0, sequence });
    const topicData = [{ name: this.#topic, partitionData: [{ index: 0, records }] }];
    const response = await socket.send(Produce, { acks: -1, timeoutMs: 1000, topicData });
    const result = response?.responses[0]?.partitionResponses[0];
    const code = result?.errorCode ?? NO_RESPONSE;
    if (result?.errorCode === ERROR.none) send.acknowledged(result.baseOffset);
    else send.failed(NOT_STORED.includes(code) ? "fail" : "unknown");
    return code;
  }

  async #resume(socket: KafkaSocket): Promise<number> {
    const sender = this.#resident ?? (await this.#newSender(socket));
    const code = sender === null ? NO_RESPONSE : await this.#produce(socket, sender);
    this.#resident = code === ERROR.none ? sender : null;
    if (this.#resident !== null) this.#resident.sequence++;
    if (code === ERROR.outOfOrderSequenceNumber) {
      const first = `Produce refused sequence ${sender?.sequence} as out of order`;
      report(this.#environment, "refusal-true", first, "all earlier ones were acknowledged");
    }
    return code;
  }

  async #appendOnce(): Promise<void> {
    const client = this.#environment.connect({ timeoutMs: 300 });
    const send = this.#newSend(null);
    const outcome = await outcomeOf(client.topic(this.#topic).append(send.records));
    if (outcome instanceof CairnError) send.failed(outcome.isOutcomeUnknown ? "unknown" : "fail");
    else send.acknowledged(outcome[0].offset, outcome[0].partition);
    client.destroy();
  }

  #newSend(partition: number | null): ProgramSend {
    const options = { topic: this.#topic, partition, count: 1, bytes: 16 };
    return new ProgramSend(this.#environment, this.#served, this.#id, options);
  }

  /** Some leave a transaction open, which protects their id until it times out. */
  async #beginTransaction(socket: KafkaSocket, transactionalId: string): Promise<number> {
    const own = await socket.send(InitProducerId, { transactionalId, transactionTimeoutMs: 1500 });
    if (own?.errorCode !== ERROR.none || !this.#environment.prng.chance(1, 3))
      return own?.errorCode ?? NO_RESPONSE;
    await socket.send(
      AddPartitionsToTxn,
      {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: own.producerId,
        v3AndBelowProducerEpoch: own.producerEpoch,
        v3AndBelowTopics: [{ name: this.#topic, partitions: [0] }],
      },
      1000,
      3,
    );
    return ERROR.none;
  }

  /** A join blocks its connection, so it has one of its own. */
  async #joinAndLeave(groupId: string): Promise<number> {
    const client = new KafkaClient(this.#environment, this.#topic);
    const socket = await client.leader();
    const metadata = encodeTopicLists("subscription", new Map([[this.#topic, []]]));
    const times = { sessionTimeoutMs: 1000, rebalanceTimeoutMs: 1000 };
    const protocols = [{ name: "range", metadata }];
    const request = { groupId, memberId: "", protocolType: "consumer", protocols, ...times };
    const joined = await socket?.send(JoinGroup, request, 2000, 3);
    if (socket !== null && joined?.errorCode === ERROR.none) {
      const { memberId, generationId } = joined;
      // Offsets protect a group, however its last member goes.
      const way = this.#environment.prng.pick(["leaves", "leaves", "commits", "commits and dies"]);
      if (way !== "leaves") {
        await socket.send(SyncGroup, { groupId, memberId, generationId }, 1000, 1);
        await this.#commit(socket, groupId, memberId, generationId);
      }
      if (way !== "commits and dies") await socket.send(LeaveGroup, { groupId, memberId }, 1000, 1);
    }
    client.disconnect();
    return joined?.errorCode ?? NO_RESPONSE;
  }
}
