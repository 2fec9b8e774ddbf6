// What Kafka's tools ask about a cluster, and the versions from which they infer its release.

import { expect, test } from "vitest";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import { DescribeTopicPartitions, Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  AlterPartitionReassignments,
  DescribeLogDirs,
  DescribeQuorum,
  DescribeUserScramCredentials,
} from "../../../src/api/kafka/protocol/operator-apis.ts";
import { Fetch, ListOffsets, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics, DeleteTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import {
  AddPartitionsToTxn,
  DescribeProducers,
  EndTxn,
  ListTransactions,
  WriteTxnMarkers,
} from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { encodeKafkaBody } from "../../../src/core/entries/kafka-batch.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { errorsIn } from "./raw-client.ts";
import { APIS, batchOf, drawRecords } from "./samples.ts";

/** What a broker of Kafka 4.0.1 serves, as key:versions. From the schemas in its client library. */
const KAFKA_4_0 = `
  0:3-12 1:4-17 2:1-10 3:0-13 8:2-9 9:1-9 10:0-6 11:0-9 12:0-4 13:0-5 14:0-5 15:0-6 16:0-5 17:0-1
  18:0-4 19:2-7 20:1-6 21:0-2 22:0-5 23:2-4 24:0-5 25:0-4 26:0-5 27:1-1 28:0-5 29:1-3 30:1-3 31:1-3
  32:1-4 33:0-2 34:1-2 35:1-4 36:0-2 37:0-3 38:1-3 39:1-2 40:1-2 41:1-3 42:0-2 43:0-2 44:0-1 45:0-0
  46:0-0 47:0-0 48:0-1 49:0-1 50:0-0 51:0-0 55:0-2 57:0-2 60:0-2 61:0-0 64:0-0 65:0-0 66:0-1 68:0-1
  69:0-1 74:0-0 75:0-0 80:0-0 81:0-0`;

const created = (name: string, numPartitions = 1) => ({
  topics: [{ name, numPartitions, replicationFactor: -1 }],
});

test("the APIs and their versions are those of Kafka 4.0", () => {
  const served = APIS.toSorted((a, b) => a.key - b.key).map(
    ({ key, versions }) => `${key}:${versions.join("-")}`,
  );
  expect(served).toEqual(KAFKA_4_0.trim().split(/\s+/));
  const withoutHandler = APIS.filter((api) => !HANDLERS.some((handler) => handler.api === api));
  expect(withoutHandler.map(({ name }) => name).sort()).toEqual([
    "ApiVersions",
    "SaslAuthenticate",
    "SaslHandshake",
  ]);
});

test("a fetch by id gets no record of a later topic with the same name", async () => {
  const world = await startWorld();
  const { ask, topicId } = world;
  const fetch = async (id = topicId) =>
    (await ask(Fetch, { topics: [{ topicId: id, partitions: [{}] }] }, { version: 17 })).responses;
  expect(await fetch()).toMatchObject([
    { topicId, partitions: [{ errorCode: 0, highWatermark: 1 }] },
  ]);
  await ask(DeleteTopics, { topics: [{ topicId }] });
  const next = (await ask(CreateTopics, created("wages"))).topics[0]?.topicId;
  await ask(Produce, { ...CASES["Produce"]?.request(world), transactionalId: null });
  expect(await fetch()).toMatchObject([
    { topicId, partitions: [{ errorCode: ERROR.unknownTopicId }] },
  ]);
  expect(await fetch(next)).toMatchObject([{ topicId: next, partitions: [{ highWatermark: 1 }] }]);
  expect(errorsIn(await fetch(`ff${next?.slice(2)}`))).toEqual([ERROR.unknownTopicId]);
});

test.each([
  [-4, 7, { errorCode: ERROR.unsupportedVersion }],
  [-4, 8, { errorCode: 0, offset: 0 }],
  [-5, 8, { errorCode: ERROR.unsupportedVersion }],
  [-5, 9, { errorCode: 0, offset: -1 }],
  [-6, 10, { errorCode: ERROR.unsupportedVersion }],
])("ListOffsets for the time %i in version %i", async (timestamp, version, expected) => {
  const { ask } = await startWorld();
  const { topics } = await ask(
    ListOffsets,
    { topics: [{ name: "wages", partitions: [{ timestamp }] }] },
    { version },
  );
  expect(topics[0]?.partitions).toMatchObject([expected]);
});

test.each([1, 2, 3, 5, 2000])(
  "pages of %i partitions together describe each partition once",
  async (responsePartitionLimit) => {
    const { ask } = await startWorld();
    await ask(CreateTopics, created("a", 3));
    await ask(CreateTopics, created("z", 2));
    const seen: string[] = [];
    for (let cursor: object | null | undefined; cursor !== null;) {
      const page = await ask(DescribeTopicPartitions, { responsePartitionLimit, cursor });
      const described = page.topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => `${name}${partitionIndex}`),
      );
      expect(described.length).toBeLessThanOrEqual(responsePartitionLimit);
      seen.push(...described);
      cursor = page.nextCursor;
    }
    expect(seen).toEqual(["a0", "a1", "a2", "default0", "wages0", "z0", "z1"]);
  },
);

test("default is internal, and Kafka's internal topics are never created", async () => {
  const { ask } = await startWorld();
  const name = "__consumer_offsets";
  expect(errorsIn(await ask(Metadata, { topics: [{ name }] }))).toEqual([
    ERROR.unknownTopicOrPartition,
  ]);
  expect(errorsIn(await ask(CreateTopics, created(name)))).toEqual([ERROR.invalidTopic]);
  expect((await ask(Metadata, { topics: null })).topics).toMatchObject([
    { name: "default", isInternal: true },
    { name: "wages", isInternal: false },
  ]);
});

test("the log directory has the sizes of the partitions that the client may see", async () => {
  const { ask, rights, service, run } = await startWorld();
  await ask(CreateTopics, created("secret"));
  rights.add("* describe").add("topic/wages consume");
  const { results } = await ask(DescribeLogDirs, { topics: null }, { subject: "guest" });
  expect(results).toMatchObject([
    { logDir: "/data", topics: [{ name: "default" }, { name: "wages" }] },
  ]);
  const sizes = await run(service.node.ask(null, { kind: "read-sizes" }));
  const size = isFault(sizes) ? 0 : sizes.diskSizes.get(1 as never);
  expect(size).toBeGreaterThan(0);
  expect(results[0]?.topics[1]?.partitions).toMatchObject([{ partitionSize: size }]);
  const some = await ask(DescribeLogDirs, { topics: [{ topic: "wages", partitions: [0, 7] }] });
  expect(some.results[0]?.topics).toMatchObject([
    { name: "wages", partitions: [{ partitionIndex: 0 }] },
  ]);
});

test("the quorum is that of Raft", async () => {
  const world = await startWorld();
  const { topics } = await world.ask(DescribeQuorum, CASES["DescribeQuorum"]?.request(world) ?? {});
  const { controllerId } = await world.ask(Metadata, { topics: [] });
  const { term, commitIndex, lastIndex } = world.host.status();
  expect(topics[0]?.partitions).toMatchObject([
    {
      leaderId: controllerId,
      leaderEpoch: term,
      highWatermark: commitIndex,
      currentVoters: [{ replicaId: controllerId, logEndOffset: lastIndex }],
      observers: [],
    },
  ]);
});

test("a reassignment succeeds only if it changes nothing", async () => {
  const { ask } = await startWorld();
  const { controllerId: id } = await ask(Metadata, { topics: [] });
  const partitions = [
    { replicas: [id] },
    { replicas: [id, 7] },
    { replicas: null },
    { partitionIndex: 1, replicas: [id] },
  ];
  const { responses } = await ask(AlterPartitionReassignments, {
    topics: [{ name: "wages", partitions }],
  });
  expect(responses[0]?.partitions.map(({ errorCode }) => errorCode)).toEqual([
    ERROR.none,
    ERROR.invalidReplicaAssignment,
    ERROR.noReassignmentInProgress,
    ERROR.unknownTopicOrPartition,
  ]);
});

test("users are described with their mechanisms", async () => {
  const { ask } = await startWorld();
  const ann = { user: "ann", credentialInfos: [{ mechanism: 2, iterations: 8192 }] };
  expect((await ask(DescribeUserScramCredentials, { users: null })).results).toMatchObject([ann]);
  const { results } = await ask(DescribeUserScramCredentials, {
    users: [{ name: "ann" }, { name: "bo" }],
  });
  expect(results).toMatchObject([ann, { user: "bo", errorCode: ERROR.resourceNotFound }]);
});

test("an idempotent producer is described, although it has no transaction", async () => {
  const { ask } = await startWorld();
  const records = drawRecords(new Prng("records"));
  const body = encodeKafkaBody(records, 5, { producerId: 2 ** 52, epoch: 3, sequence: 0 });
  await ask(Produce, {
    acks: 1,
    topicData: [{ name: "wages", partitionData: [{ records: batchOf(body) }] }],
  });
  const { topics } = await ask(DescribeProducers, {
    topics: [{ name: "wages", partitionIndexes: [0] }],
  });
  expect(topics[0]?.partitions[0]?.activeProducers).toMatchObject([
    {
      producerId: 2 ** 52,
      producerEpoch: 3,
      lastSequence: records.length - 1,
      currentTxnStartOffset: -1,
    },
  ]);
});

test("an operator's abort ends the whole transaction, and its producer cannot commit", async () => {
  const world = await startWorld();
  const { ask, producer } = world;
  const mark = async (more: object) => {
    const marker = { ...producer, topics: [{ name: "wages", partitionIndexes: [0] }], ...more };
    return errorsIn(await ask(WriteTxnMarkers, { markers: [marker] }));
  };
  const verify = async () => {
    const transactions = [
      { ...producer, verifyOnly: true, topics: [{ name: "wages", partitions: [0] }] },
    ];
    return errorsIn(await ask(AddPartitionsToTxn, { transactions }, { version: 5 }));
  };
  expect(await mark({ transactionResult: true })).toEqual([ERROR.invalidRequest]);
  expect(await mark({ producerEpoch: 5 })).toEqual([ERROR.invalidProducerEpoch]);
  expect(await mark({ topics: [{ name: "default", partitionIndexes: [0] }] })).toEqual([]);
  expect(await verify()).toEqual([]);
  expect((await ask(ListTransactions, { durationFilter: 60_000 })).transactionStates).toEqual([]);
  expect([await mark({}), await mark({})]).toEqual([[], []]);
  expect((await ask(ListTransactions, {})).transactionStates).toMatchObject([
    { transactionState: "CompleteAbort" },
  ]);
  expect(await verify()).toEqual([ERROR.producerFenced]);
  const commit = async (version: number) =>
    (await ask(EndTxn, { ...producer, committed: true }, { version })).errorCode;
  expect([await commit(3), await commit(5)]).toEqual([ERROR.producerFenced, ERROR.producerFenced]);
});
