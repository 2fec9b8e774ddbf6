// The fuzzer of one whole node. It speaks only Kafka's protocol, and compares each response with a
// model of the partitions. The handlers need promises, so it runs as a program of its plan, and
// that plan cuts the power (sim/plan/rows/kafka-fuzzer.ts).
//
// The producers go on after the faults, until compaction has removed one of their later records.
// So a node that does its background work only while its clients rest fails, too.

import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { ANY_VERSION, since } from "../../programs/kafka/kafka-socket.ts";
import { type ProgramEnvironment, sleep } from "../../programs/program-host.ts";
import { demand } from "../expectations.ts";
import { BusyProducer } from "./busy-producer.ts";
import { FuzzedClients, TIMEOUT_MS } from "./clients.ts";
import { KafkaPartitionModel } from "./partition-model.ts";
import { FuzzedReader } from "./partition-reader.ts";
import type { KafkaSituation } from "./situations.ts";

/** The mean pause between two reads of a partition. */
const READ_EVERY_MS = 60;
/** Most runs need about a second, and those with little memory for keys several. */
const COMPACTED_WITHIN_MS = 30_000;
const METADATA_WITH_IDS = since(10);

export class KafkaRun {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-fuzzer">;
  readonly #clients: FuzzedClients;
  readonly #compacted: KafkaPartitionModel;
  readonly #trimmed: KafkaPartitionModel;
  #isOver = false;

  /** The run adds its situations to `reached`. */
  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"kafka-fuzzer">,
    reached: Set<KafkaSituation> = new Set(),
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#clients = new FuzzedClients(environment, reached);
    this.#compacted = new KafkaPartitionModel("compacted", 0, planned.tombstoneMs);
    this.#trimmed = new KafkaPartitionModel("trimmed", 1, null);
  }

  async run(): Promise<void> {
    await sleep(this.#planned.atMs);
    const tasks = [
      this.#use(this.#compacted, 2),
      this.#use(this.#trimmed, 1),
      this.#awaitCompaction(),
    ];
    await Promise.all(tasks).catch((error: unknown) => this.#clients.fail(error));
  }

  async #awaitCompaction(): Promise<void> {
    await this.#environment.healed;
    const [from, deadline] = [this.#compacted.knownEnd, this.#clients.nowMs + COMPACTED_WITHIN_MS];
    while (!this.#compacted.hasGapFrom(from)) {
      const facts = { from, end: this.#compacted.knownEnd };
      demand(this.#clients.nowMs < deadline, "appends and compaction go on together", facts);
      await sleep(READ_EVERY_MS);
    }
    this.#isOver = true;
  }

  /** Creates the partition, writes and reads it until the run is over, and then checks all of it. */
  async #use(model: KafkaPartitionModel, producerCount: number): Promise<void> {
    const clients = this.#clients;
    const reader = new FuzzedReader(clients, model, await this.#create(model));
    const producers = Array.from({ length: producerCount }, () =>
      new BusyProducer(clients, model, this.#planned.everyMs).run(() => this.#isOver),
    );
    await Promise.all([...producers, this.#keepReading(model, reader)]);
    for (const { value } of model.audit(await reader.scan(0)))
      clients.reached.add(value === null ? "a tombstone is gone" : "a replaced record is gone");
  }

  async #keepReading(model: KafkaPartitionModel, reader: FuzzedReader): Promise<void> {
    const { prng } = this.#clients;
    for (let end = 0; !this.#isOver; await sleep(prng.below(2 * READ_EVERY_MS))) {
      end = await reader.scan(prng.pick([0, prng.below(end + 1), end]));
      if (model.tombstoneMs === null && prng.chance(1, 4))
        await reader.trim(prng.pick([end, prng.below(end + 1)]));
    }
  }

  /** Returns the topic's id. */
  #create({ topic: name, index, tombstoneMs }: KafkaPartitionModel): Promise<string> {
    const compaction = [
      { name: "cleanup.policy", value: "compact" },
      { name: "delete.retention.ms", value: `${tombstoneMs}` },
    ];
    const configs = tombstoneMs === null ? [] : compaction;
    const topics = [{ name, numPartitions: index + 1, replicationFactor: 1, configs }];
    return this.#clients.insist(async (socket) => {
      await socket.send(CreateTopics, { topics }, TIMEOUT_MS, ANY_VERSION);
      const request = { topics: [{ name }] };
      const [topic] =
        (await socket.send(Metadata, request, TIMEOUT_MS, METADATA_WITH_IDS))?.topics ?? [];
      return topic?.errorCode === ERROR.none ? topic.topicId : null;
    });
  }
}
