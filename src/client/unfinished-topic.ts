// A topic that a restore fills. No other client can use it until it is finished. Every request names
// its id, so a run that a later one has replaced fails with "topic-deleted", and changes nothing.

import type { TopicRequest, TopicTarget } from "../api/proto/rpc-messages.ts";
import { RESTORE_MARK, type TopicSettings, withUnlimited } from "../core/entries/topics.ts";
import type { Producer } from "./appends/producer.ts";
import { type RecordInput, recordsOf } from "./arguments.ts";
import { type AppendResult, type Call, configureTopicCall, createTopicCall } from "./calls.ts";

interface Ports {
  call<Result>(call: Call<Result>): Promise<Result>;
  producerOf(topic: TopicTarget): Producer;
}

export class UnfinishedTopic {
  readonly #ports: Ports;
  readonly #name: string;
  readonly #id: number;
  readonly #producers = new Map<number, Producer>();

  private constructor(ports: Ports, name: string, id: number) {
    this.#ports = ports;
    this.#name = name;
    this.#id = id;
  }

  /** Replaces an unfinished topic of that name. Rejects with "topic-exists" if there is a whole one. */
  static async create(
    ports: Ports,
    { name, partitions, settings }: TopicRequest,
    restore: string,
  ): Promise<UnfinishedTopic> {
    const request = { name, partitions, settings: { ...settings, [RESTORE_MARK]: restore } };
    const { id } = await ports.call(createTopicCall(request, undefined));
    // Any leader that accepts RESTORE_MARK returns the id.
    return new UnfinishedTopic(ports, name, id as number);
  }

  append(partition: number, records: readonly RecordInput[]): Promise<AppendResult> {
    const producer = this.#producers.getOrInsertComputed(partition, () =>
      this.#ports.producerOf({ name: this.#name, partition, id: this.#id }),
    );
    return producer.append(recordsOf("append", records), {});
  }

  /** Gives the topic its settings and shows it to all clients, in one entry. Await all appends first. */
  async finish(final: Partial<TopicSettings>): Promise<void> {
    const settings = { ...withUnlimited(final), [RESTORE_MARK]: null };
    const request = { name: this.#name, id: this.#id, partitions: 0, settings };
    await this.#ports.call(configureTopicCall(request, undefined));
  }
}
