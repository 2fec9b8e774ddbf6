// What Kafka's clients have in common: they ask any broker for the leader, and stay with that one
// until it fails them.

import { Metadata } from "../../../src/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/kafka/protocol/error-codes.ts";
import { NO_UUID } from "../../../src/kafka/protocol/schema.ts";
import { type Environment, sleep } from "../program-host.ts";
import { type KafkaSocket, since } from "./kafka-socket.ts";

const BACKOFF_MS = 40;
const WITH_IDS = since(10);

export class KafkaClient {
  /** Of the topic, as of the latest metadata. */
  partitions = 0;
  leaderEpoch = -1;
  topicId: string = NO_UUID;
  readonly #environment: Environment;
  readonly #topic: string;
  #socket: KafkaSocket | null = null;
  /** Concurrent requests share it. */
  #search: Promise<KafkaSocket | null> | null = null;

  constructor(environment: Environment, topic: string) {
    this.#environment = environment;
    this.#topic = topic;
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
      this.leaderEpoch = first.leaderEpoch;
      this.topicId = topic.topicId;
      this.#socket = dialKafka(`${broker.host}:${broker.port}`);
    }
    return this.#socket;
  }

  /** The next call of `leader` asks for metadata again. */
  disconnect(): void {
    this.#socket?.close();
  }
}
