// Unmodified Kafka clients against three real nodes. Every behaviour runs with every client that
// has the feature, through the programs in drivers/.

import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { isOrdinaryProducer } from "../../../../src/api/kafka/broker/producer-ids.ts";
import { DescribeGroups, OffsetFetch } from "../../../../src/api/kafka/protocol/group-apis.ts";
import { Fetch } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { decodeTopicLists } from "../../../../src/core/entries/consumer-protocol.ts";
import { KAFKA_PREFIX_BYTES, readKafkaHead } from "../../../../src/core/entries/kafka-batch.ts";
import { until } from "../../../until.ts";
import { Running } from "../../e2e/program.ts";
import { requireDriver, useCluster } from "./cluster.ts";

type Feature = "cooperative" | "static" | "own times" | "empty" | "new coordinator";

/** What each client cannot do with any broker. */
const LACKS: Record<string, readonly Feature[]> = {
  // It looks for its coordinator only when it joins, so it restarts if that dies.
  kafkajs: ["cooperative", "static", "new coordinator"],
  kcat: ["own times", "empty"],
  platformatic: ["cooperative"],
  python: [],
  java: [],
  franz: [],
};
/** Those that are also tested with `group.protocol=consumer`. */
const WITH_CONSUMER_PROTOCOL = ["java", "python"];
/** In the order of their numbers, each with the acks that it is sent with. */
const CODECS = Object.entries({ none: 0, gzip: 1, snappy: -1, lz4: -1, zstd: -1 });
const TIME = Date.now() - 3_600_000;

const cluster = await useCluster();
let program = "";
/** Each test has a topic, and a group of the same name. */
let topic = "";
let topicCount = 0;

class Driver extends Running {
  constructor(mode: string, first: string, second: string | number = "NULL") {
    super(program, [mode, cluster.addresses.join(), topic, first, `${second}`], { openInput: "" });
    onTestFinished(() => void this.child.kill());
  }

  get records() {
    const lines = this.output.matchAll(/^(\d+),(\d+),(\d+),(.*)\n/gm);
    return Array.from(lines, ([, partition, offset, time, rest = ""]) => {
      return { partition: Number(partition), offset: Number(offset), time: Number(time), rest };
    });
  }

  get messages(): string {
    return this.output.replace(/^\d+,.*\n/gm, "").slice(-2000);
  }

  get rebalances(): number {
    return this.output.match(/^assigned$/gm)?.length ?? 0;
  }

  /** Each record is "KEY,VALUE". */
  write(records: readonly string[], time = TIME): this {
    this.child.stdin?.write(records.map((record, nth) => `${time + nth},${record}\n`).join(""));
    return this;
  }

  async waitFor(isDone: () => boolean | Promise<boolean>): Promise<this> {
    const hasEnded = () => this.child.exitCode !== null;
    const wait = await until(() => hasEnded() || isDone(), 40_000).then(() => "over", String);
    const why = `${isDone}\nwait: ${wait}; exit code: ${this.child.exitCode}\n${this.messages}`;
    expect(await isDone(), why).toBe(true);
    return this;
  }

  has(count: number): Promise<this> {
    return this.waitFor(() => this.records.length >= count);
  }

  async close(): Promise<this> {
    this.child.stdin?.end();
    return this.waitFor(() => this.child.exitCode === 0);
  }
}

const numbered = (from: number, count: number) =>
  Array.from({ length: count }, (_, nth) => `${from + nth},${"value ".repeat(40)}`);
const keysOf = (records: Driver["records"]) => records.map(({ rest }) => Number.parseInt(rest, 10));
const sorted = (keys: number[]) => keys.toSorted((a, b) => a - b);
const produce = (from: number, count: number) =>
  new Driver("produce", "none", -1).write(numbered(from, count), TIME + from).close();

async function createTopic(numPartitions: number): Promise<void> {
  topic = `topic-${++topicCount}`;
  await cluster.createTopic(topic, numPartitions);
}

async function batchAt(fetchOffset: number) {
  const topics = [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 1 }] }];
  const batch = await until(async () => {
    const records = (await cluster.ask(Fetch, { topics })).responses[0]?.partitions[0]?.records;
    return records?.length ? records : null;
  }, 20_000);
  return readKafkaHead(batch.subarray(KAFKA_PREFIX_BYTES));
}

async function isCommitted(count: number): Promise<boolean> {
  const { groups } = await cluster.ask(OffsetFetch, { groups: [{ groupId: topic, topics: null }] });
  const partitions = groups[0]?.topics[0]?.partitions ?? [];
  return count === partitions.reduce((sum, { committedOffset }) => sum + committedOffset, 0);
}

async function isSharedBy(count: number): Promise<boolean> {
  const [group] = (await cluster.ask(DescribeGroups, { groups: [topic] })).groups;
  // An assignment can list a topic before the member has any partition of it.
  const owners = group?.members.filter(({ memberAssignment }) => {
    const topics = [...(decodeTopicLists("assignment", memberAssignment) ?? [])];
    return topics.some(([, partitions]) => partitions.length > 0);
  });
  return group?.groupState === "Stable" && owners?.length === count;
}

function expectEachOnce(count: number, ...consumers: Pick<Driver, "records">[]): void {
  const keys = keysOf(consumers.flatMap(({ records }) => records));
  expect(sorted(keys)).toEqual([...Array(count).keys()]);
}

describe.each(Object.entries(LACKS))("%s", (name, lacks) => {
  beforeEach(({ skip }) => {
    program = requireDriver(name, skip);
  }, 600_000);

  test("keeps keys, headers, nulls and times, with every codec and acks", async () => {
    await createTopic(1);
    const odd = ["NULL,no key", "no value,NULL", ...(lacks.includes("empty") ? [] : [","])];
    const sent = [...odd, ...numbered(0, 20)];
    for (const [nth, [codec, acks]] of CODECS.entries()) {
      await new Driver("produce", codec, acks).write(sent).close();
      const { compression, producerId } = await batchAt((nth + 1) * sent.length - 1);
      expect([compression, producerId >= 0]).toEqual([nth, acks === -1]);
      if (acks === -1) expect(isOrdinaryProducer(producerId)).toBe(name !== "kafkajs");
    }
    const expected = CODECS.flatMap(() => sent).map((record, offset) => {
      const time = lacks.includes("own times") ? expect.any(Number) : TIME + (offset % sent.length);
      return { partition: 0, offset, time, rest: `${record},a=1,b=2` };
    });
    expect((await new Driver("read", "offset", 0).has(expected.length)).records).toEqual(expected);
  });

  test("reads from an offset and from a time", async () => {
    await createTopic(1);
    await produce(0, 10);
    await produce(10, 10);
    const { records } = await (await new Driver("read", "offset", 7).has(13)).close();
    expect(records[0]?.offset).toBe(7);
    const since = records[6]?.time ?? 0;
    const later = records.filter(({ time }) => time >= since);
    expect((await new Driver("read", "time", since).has(later.length)).records).toEqual(later);
  });

  const protocols = WITH_CONSUMER_PROTOCOL.includes(name) ? ["eager", "consumer"] : ["eager"];
  const strategies = lacks.includes("cooperative") ? protocols : [...protocols, "cooperative"];
  test.each(strategies)("shares a topic and hands it over in a group: %s", async (strategy) => {
    await createTopic(4);
    const first = await new Driver("group", strategy).waitFor(() => isSharedBy(1));
    const second = await new Driver("group", strategy).waitFor(() => isSharedBy(2));
    await produce(0, 40);
    await first.waitFor(() => isCommitted(40));
    await Promise.all([first.has(1), second.has(1)]);
    await first.close();
    await produce(40, 40);
    await second.waitFor(() => isCommitted(80));
    expectEachOnce(80, first, await second.close());
  });

  if (!lacks.includes("static"))
    test.each(protocols)("restarts a static member without a rebalance: %s", async (strategy) => {
      await createTopic(4);
      const stays = await new Driver("group", strategy, "a").waitFor(() => isSharedBy(1));
      const before = await new Driver("group", strategy, "b").waitFor(() => isSharedBy(2));
      await produce(0, 40);
      const { rebalances } = await stays.waitFor(() => isCommitted(40));
      // In the consumer protocol, a process that dies keeps its instance until its session ends.
      if (strategy === "consumer") await before.close();
      before.child.kill();
      const after = new Driver("group", strategy, "b");
      await produce(40, 40);
      await after.waitFor(() => isCommitted(80));
      expect(stays.rebalances).toBe(rebalances);
      expectEachOnce(80, before, await stays.close(), await after.close());
    });

  if (WITH_CONSUMER_PROTOCOL.includes(name))
    test("follows a pattern to a topic that the next leader creates: consumer", async () => {
      await createTopic(2);
      const member = await new Driver("group", "consumer-pattern").waitFor(() => isSharedBy(1));
      await produce(0, 10);
      await member.has(10);
      await cluster.killLeader();
      topic += "-later";
      await cluster.createTopic(topic, 2);
      await produce(10, 10);
      expectEachOnce(20, await (await member.has(20)).close());
    });

  test.each(protocols)(
    "loses, doubles and reorders nothing when the leader is killed: %s",
    async (strategy) => {
      await createTopic(3);
      const consumer = await new Driver("group", strategy).waitFor(() => isSharedBy(1));
      const producer = new Driver("produce", "none", -1);
      let count = 0;
      const feeding = setInterval(() => producer.write(numbered(count++, 1)), 4);
      onTestFinished(() => clearInterval(feeding));
      const { rebalances } = await consumer.has(100);
      const leader = await cluster.leader();
      await cluster.kill(leader);
      onTestFinished(async () => void (await cluster.start(leader)));
      await cluster.leader();
      clearInterval(feeding);
      await producer.close();
      await consumer.has(count);
      await consumer.waitFor(() => isCommitted(count));
      if (!lacks.includes("new coordinator")) {
        expect(consumer.rebalances, consumer.messages).toBe(rebalances);
        expectEachOnce(count, consumer);
      }
      // A consumer that has restarted reads again what it had not committed.
      const { records } = await consumer.close();
      const log = [...new Map(records.map((each) => [JSON.stringify(each), each])).values()];
      expectEachOnce(count, { records: log });
      for (const partition of [0, 1, 2]) {
        const keys = keysOf(log.filter((record) => record.partition === partition));
        expect(keys).toEqual(sorted(keys));
      }
    },
  );
});
