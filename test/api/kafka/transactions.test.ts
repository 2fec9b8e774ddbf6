// Transactions against a real node: with kafkajs, and request by request for version 2 and for
// situations in which other brokers have hung or lost records.

import { Kafka, logLevel, Partitioners } from "kafkajs";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { batchesIn } from "../../../sim/programs/kafka/kafka-reader.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { ConsumerGroupHeartbeat, OffsetFetch } from "../../../src/api/kafka/protocol/group-apis.ts";
import {
  DeleteRecords,
  Fetch,
  InitProducerId,
  ListOffsets,
  Produce,
} from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics, DeleteTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import {
  DescribeProducers,
  DescribeTransactions,
  EndTxn,
  ListTransactions,
  TxnOffsetCommit,
} from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { encodeKafkaBody } from "../../../src/core/entries/kafka-batch.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "./raw-client.ts";
import { batchOf } from "./samples.ts";

let cluster: TestCluster;
let client: RawClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: true });
  client = new RawClient(cluster.kafkaBrokers[0] ?? "");
}, 60_000);

afterAll(async () => {
  client.close();
  await cluster.stop();
});

interface Producer {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
}

function create(name: string, numPartitions = 1) {
  return client.send(CreateTopics, {
    topics: [{ name, numPartitions, replicationFactor: -1 }],
    timeoutMs: 30_000,
  });
}

/** A producer with a topic of the same name. */
async function init(transactionalId: string, transactionTimeoutMs = 600_000): Promise<Producer> {
  await create(transactionalId);
  return {
    transactionalId,
    ...(await client.send(InitProducerId, { transactionalId, transactionTimeoutMs })),
  };
}

/** Returns the offset, or the error code with a minus. */
async function produce(
  { transactionalId, producerId, producerEpoch: epoch }: Producer,
  { name = transactionalId, sequence = 0, version = 12, value = "" } = {},
) {
  const record = {
    offsetDelta: 0,
    timestampDelta: 0,
    key: null,
    value: Buffer.from(value),
    headers: [],
  };
  const records = batchOf(
    encodeKafkaBody([record], 5, { isTransactional: true, producerId, epoch, sequence }),
  );
  const topicData = [{ name, partitionData: [{ index: 0, records }] }];
  const { responses } = await client.send(
    Produce,
    { transactionalId, acks: -1, topicData },
    version,
  );
  const { errorCode = 0, baseOffset } = responses[0]?.partitionResponses[0] ?? {};
  return -errorCode || baseOffset;
}

async function end(producer: Producer, committed: boolean, version = 5) {
  return { ...producer, ...(await client.send(EndTxn, { ...producer, committed }, version)) };
}

/** The stable offset, the end, and the offsets of the response's batches, with those of markers as text. */
async function read(topic: string, fetchOffset = 0, maxWaitMs = 0) {
  const topics = [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 100_000 }] }];
  const { responses } = await client.send(Fetch, {
    isolationLevel: 1,
    minBytes: 1,
    maxWaitMs,
    topics,
  });
  const part = responses[0]?.partitions[0];
  expect(part?.abortedTransactions).toEqual([]);
  return [
    part?.lastStableOffset,
    part?.highWatermark,
    batchesIn(part?.records ?? new Uint8Array()).map(({ head, endOffset }) =>
      head.isControl ? `marker ${endOffset - 1}` : endOffset - 1,
    ),
  ];
}

test("kafkajs commits records and offsets together, aborts, and is fenced", {
  timeout: 60_000,
}, async () => {
  const topic = "js";
  await create(topic, 2);
  const kafka = new Kafka({ brokers: [...cluster.kafkaBrokers], logLevel: logLevel.NOTHING });
  const connected = async <Client extends Record<"connect" | "disconnect", () => Promise<void>>>(
    each: Client,
  ) => {
    onTestFinished(() => each.disconnect());
    await each.connect();
    return each;
  };
  const options = {
    transactionalId: "js",
    idempotent: true,
    createPartitioner: Partitioners.DefaultPartitioner,
  };
  let producer = await connected(kafka.producer(options));
  const begin = async (value: string) => {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [0, 1].map((partition) => ({ partition, value })) });
    await transaction.sendOffsets({
      consumerGroupId: "source",
      topics: [{ topic, partitions: [{ partition: 0, offset: value }] }],
    });
    return transaction;
  };
  await (await begin("1")).commit();
  await (await begin("2")).abort();
  const zombie = await begin("3");
  producer = await connected(kafka.producer(options));
  await (await begin("4")).commit();
  await expect(zombie.commit()).rejects.toMatchObject({ code: ERROR.invalidProducerEpoch });
  await begin("5");

  const values: string[] = [];
  const consumer = await connected(kafka.consumer({ groupId: "reader", maxWaitTimeInMs: 100 }));
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) });
  await expect.poll(() => values.sort(), { timeout: 30_000 }).toEqual(["1", "1", "4", "4"]);
  const admin = await connected(kafka.admin());
  expect(await admin.fetchOffsets({ groupId: "source" })).toMatchObject([
    { partitions: [{ offset: "4" }] },
  ]);
});

test("a retried EndTxn keeps its outcome, and a late one cannot end the next transaction", async () => {
  const first = await init("late");
  await produce(first);
  const second = await end(first, false);
  expect(await end(first, false)).toEqual(second);
  expect((await end(first, true)).errorCode).toBe(ERROR.producerFenced);
  expect(await produce(second)).toBe(2);
  expect((await end(first, false)).errorCode).toBe(ERROR.producerFenced);
  expect(await produce(first, { sequence: 1 })).toBe(-ERROR.invalidProducerEpoch);
  expect(await read("late")).toEqual([2, 3, ["marker 1"]]);
  await end(second, true);
  expect(await read("late", 2)).toEqual([4, 4, [2, "marker 3"]]);
});

test("read_committed gets no aborted batch, and a marker moves it past those that end a read", async () => {
  const name = "interleaved";
  const [aborter, committer, open] = [await init(name), await init("second"), await init("third")];
  await produce(aborter);
  await produce(committer, { name });
  await produce(aborter, { sequence: 1 });
  await end(committer, true);
  await produce(aborter, { sequence: 2 });
  await produce(open, { name });
  await end(aborter, false);
  expect(await read(name)).toEqual([5, 7, [1, "marker 3", "marker 4"]]);
  expect(await read(name, 4)).toEqual([5, 7, ["marker 4"]]);
  await end(open, true);
  expect(await read(name)).toEqual([8, 8, [1, "marker 3", 5, "marker 6", "marker 7"]]);
});

test("a late batch of the old protocol opens no transaction", async () => {
  const producer = await init("old");
  await produce(producer);
  await end(producer, false, 3);
  expect(await produce(producer, { sequence: 1, version: 9 })).toBe(-ERROR.invalidTxnState);
  expect(await read("old")).toEqual([2, 2, ["marker 1"]]);
});

test("kafkajs cannot reuse a sequence number for other records of a transaction", async () => {
  const producer = await init("reused");
  await produce(producer, { value: "a" });
  expect(await produce(producer, { value: "a", version: 7 })).toBe(0);
  expect(await produce(producer, { value: "b", version: 7 })).toBe(-ERROR.invalidRecord);
});

test("a batch needs the transactional id of its own producer", async () => {
  const producer = {
    ...(await init("own")),
    transactionalId: (await init("other")).transactionalId,
  };
  expect(await produce(producer)).toBe(-ERROR.invalidProducerIdMapping);
});

test("a timeout wakes a waiting consumer, and the producer can abort and go on", async () => {
  const producer = await init("slow", 100);
  await produce(producer);
  expect(await read("slow", 0, 20_000)).toEqual([2, 2, ["marker 1"]]);
  expect((await end(producer, true)).errorCode).toBe(ERROR.producerFenced);
  expect(await produce(await end(producer, false))).toBe(2);
});

test("a transaction ends after one topic was trimmed and another recreated", async () => {
  const producer = await init("trimmed");
  await create("again");
  for (const more of [{}, { sequence: 1 }, { name: "again" }]) await produce(producer, more);
  await client.send(DeleteRecords, { topics: [{ name: "trimmed", partitions: [{ offset: 1 }] }] });
  await client.send(DeleteTopics, { topics: [{ name: "again" }], timeoutMs: 30_000 });
  await create("again");
  expect(await read("trimmed", 1)).toEqual([1, 2, []]);
  await end(producer, false);
  expect(await read("trimmed", 1)).toEqual([3, 3, ["marker 2"]]);
  expect(await read("again")).toEqual([0, 0, []]);
});

test("an open transaction holds back offsets, and the tools show it", async () => {
  const name = "open";
  const producer = await init(name);
  await produce(producer);
  await client.send(TxnOffsetCommit, {
    ...producer,
    groupId: name,
    topics: [{ name, partitions: [{ committedOffset: 7 }] }],
  });
  const topics = [{ name, partitionIndexes: [0] }];
  const stored = async () =>
    (await client.send(OffsetFetch, { groupId: name, topics, requireStable: true }, 7)).topics[0]
      ?.partitions[0];
  const listed = async (timestamp: number) =>
    (
      await client.send(ListOffsets, {
        isolationLevel: 1,
        topics: [{ name, partitions: [{ timestamp }] }],
      })
    ).topics[0]?.partitions[0]?.offset;
  expect([await listed(-1), await listed(5), (await stored())?.errorCode]).toEqual([
    0,
    -1,
    ERROR.unstableOffsetCommit,
  ]);
  const open = { transactionStates: [{ transactionalId: name, transactionState: "Ongoing" }] };
  expect(
    await client.send(ListTransactions, { producerIdFilters: [producer.producerId] }),
  ).toMatchObject(open);
  expect(await client.send(DescribeTransactions, { transactionalIds: [name] })).toMatchObject(open);
  expect(await client.send(DescribeProducers, { topics })).toMatchObject({
    topics: [{ partitions: [{ activeProducers: [{ currentTxnStartOffset: 0 }] }] }],
  });
  await end(producer, true);
  expect([await listed(-1), await listed(5), (await stored())?.committedOffset]).toEqual([2, 0, 7]);
});

test("a member of the consumer protocol commits in a transaction only while it owns the partition", async () => {
  const name = "member";
  const producer = await init(name);
  const member = { groupId: name, memberId: "a" };
  const beat = async (memberEpoch: number, subscribedTopicNames: string[]) => {
    const terms = {
      memberEpoch,
      subscribedTopicNames,
      rebalanceTimeoutMs: 60_000,
      topicPartitions: [],
    };
    return (await client.send(ConsumerGroupHeartbeat, { ...member, ...terms })).memberEpoch;
  };
  const commit = async (generationId: number) => {
    const request = { ...producer, ...member, generationId, topics: [{ name, partitions: [{}] }] };
    return (await client.send(TxnOffsetCommit, request)).topics[0]?.partitions[0]?.errorCode;
  };
  const first = await beat(0, [name]);
  expect(await commit(first)).toBe(ERROR.none);
  const without = await beat(first, []);
  expect(await commit(without)).toBe(ERROR.illegalGeneration);
  const again = await beat(without, [name]);
  expect([await commit(first), await commit(again)]).toEqual([ERROR.illegalGeneration, ERROR.none]);
  await beat(-1, []);
  expect(await commit(again)).toBe(ERROR.unknownMemberId);
});
