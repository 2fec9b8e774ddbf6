// What Kafka's clients have in common: they ask any broker for the leader, and stay with that one
// until it fails them.

import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import { NO_UUID } from "../../../src/api/kafka/protocol/schema.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { type KafkaSocket, since, type VersionRange } from "./kafka-socket.ts";
import { type FetchResponse, type RackFetch, RackFetches } from "./rack-fetches.ts";

const BACKOFF_MS = 40;
const WITH_IDS = since(10);

export class KafkaClient {
  /** Of the topic, as of the latest metadata. */
  partitions = 0;
  leaderId = -1;
  leaderEpoch = -1;
  brokerCount = 0;
  topicId: string = NO_UUID;
  readonly #environment: ProgramEnvironment;
  readonly #topic: string;
  /** Null in plans without racks. */
  readonly #rack: RackFetches | null;
  #socket: KafkaSocket | null = null;
  /** Concurrent requests share it. */
  #search: Promise<KafkaSocket | null> | null = null;

  constructor(environment: ProgramEnvironment, topic: string) {
    this.#environment = environment;
    this.#topic = topic;
    const { racks = [] } = environment.stage.plan;
    this.#rack = racks.length === 0 ? null : new RackFetches(environment, racks);
  }

  /** A connection to the leader. Null if the faults are over and the topic was never created. */
  leader(): Promise<KafkaSocket | null> {
    this.#search ??= this.#findLeader().finally(() => {
      this.#search = null;
    });
    return this.#search;
  }

  async #findLeader(): Promise<KafkaSocket | null> {
    const { context, prng, dialKafka } = this.#environment;
    while (this.#socket?.isOpen !== true) {
      await sleep(BACKOFF_MS);
      const { isClosing } = context;
      const any = dialKafka(prng.pick(context.computers).address);
      const metadata = await any?.send(
        Metadata,
        { topics: [{ name: this.#topic }] },
        500,
        WITH_IDS,
      );
      any?.close();
      const [topic] = metadata?.topics ?? [];
      if (isClosing && topic?.errorCode === ERROR.unknownTopicOrPartition) return null;
      const [first] = topic?.partitions ?? [];
      const broker = metadata?.brokers.find(({ nodeId }) => nodeId === first?.leaderId);
      if (topic === undefined || first === undefined || broker === undefined) continue;
      if (topic.partitions.length < this.partitions || first.leaderEpoch < this.leaderEpoch) {
        throw new Error(`the metadata of ${this.#topic} is older than before`);
      }
      this.partitions = topic.partitions.length;
      this.leaderId = first.leaderId;
      this.leaderEpoch = first.leaderEpoch;
      this.brokerCount = metadata?.brokers.length ?? 0;
      this.topicId = topic.topicId;
      for (const { nodeId, host, port } of metadata?.brokers ?? [])
        this.#rack?.brokers.set(nodeId, `${host}:${port}`);
      this.#socket = dialKafka(`${broker.host}:${broker.port}`);
    }
    return this.#socket;
  }

  /** With a rack, the response may lack partitions, or name another broker instead of records. */
  fetch(
    leader: KafkaSocket,
    request: RackFetch,
    versions: VersionRange,
  ): Promise<FetchResponse | null> {
    return (
      this.#rack?.send(leader, request, versions) ??
      leader.send(Fetch, request, undefined, versions)
    );
  }

  /** The next call of `leader` asks for metadata again. */
  disconnect(): void {
    this.#socket?.close();
  }
}
