// Large records and long listings leave a real node whole, although it converts and lists them in slices.

import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { GroupRequests } from "../../../src/api/service/requests/groups.ts";
import { TopicRequests } from "../../../src/api/service/requests/topics.ts";
import { connect } from "../../../src/client/client.ts";
import {
  encodeKafkaBody,
  KAFKA_HEAD_BYTES,
  KAFKA_PREFIX_BYTES,
  type KafkaRecord,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { startCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "../../api/kafka/raw-client.ts";
import { batchOf } from "../../api/kafka/samples.ts";
import { cairn, useProgram } from "./program.ts";

const MIB = 1024 * 1024;
let cluster: Awaited<ReturnType<typeof startCluster>>;
let kafka: RawClient;

useProgram();
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: true });
  kafka = new RawClient(cluster.kafkaBrokers[0] as string);
});
afterAll(() => {
  kafka.close();
  return cluster.stop();
});

const range = (count: number): number[] => Array.from({ length: count }, (_, nth) => nth);

async function produceGzip(name: string, values: readonly Uint8Array[]): Promise<void> {
  await cluster.client.createTopic(name);
  const all = values.map(
    (value, offsetDelta): KafkaRecord => ({
      offsetDelta,
      timestampDelta: 0,
      key: null,
      value,
      headers: [],
    }),
  );
  const plain = encodeKafkaBody(all, Date.now(), { compression: 1 });
  const body = Buffer.concat([
    plain.subarray(0, KAFKA_HEAD_BYTES),
    gzipSync(plain.subarray(KAFKA_HEAD_BYTES)),
  ]);
  const topicData = [{ name, partitionData: [{ records: batchOf(body) }] }];
  const { responses } = await kafka.send(Produce, { acks: 1, topicData }, 9);
  expect(responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0 }]);
}

test("several readers at once get a large record of a Kafka producer", async () => {
  const value = Buffer.alloc(8 * MIB, "abc");
  await produceGzip("files", [value, Buffer.from("next")]);
  const reads = range(4).map(() => Array.fromAsync(cluster.client.topic("files").read()));
  for (const [large, next] of await Promise.all(reads))
    expect([value.equals(large?.value as Uint8Array), next?.text()]).toEqual([true, "next"]);
});

test("a reader that leaves during a conversion disturbs no other", async () => {
  const texts = range(100_000).map((nth) => `record ${nth}`);
  await produceGzip(
    "lines",
    texts.map((text) => Buffer.from(text)),
  );
  const read = (signal?: AbortSignal) =>
    Array.fromAsync(
      cluster.client.topic("lines").read({ from: 5, ...(signal && { signal }) }),
      (each) => each.text(),
    );
  const leaving = [5, 20, 50].map((ms) => read(AbortSignal.timeout(ms)).catch(() => null));
  expect((await read()).join()).toBe(texts.slice(5).join());
  await Promise.all(leaving);
});

test("a Kafka consumer gets a large record that Cairn's client has compressed", async () => {
  await cluster.client.createTopic("images", { settings: { recordBytesMax: 8 * MIB } });
  const client = connect({ addresses: cluster.addresses, compression: "gzip" });
  onTestFinished(() => client.close());
  const value = Buffer.alloc(6 * MIB, "xyz");
  await client.topic("images").append([{ value }]);
  const topics = [{ topic: "images", partitions: [{ partitionMaxBytes: MIB }] }];
  for (const _ of range(2)) {
    const { responses } = await kafka.send(Fetch, { topics }, 12);
    const body = responses[0]?.partitions[0]?.records?.subarray(KAFKA_PREFIX_BYTES) as Uint8Array;
    const [record] = readKafkaRecords(body, 0, REAL_PACKING, 8 * MIB) ?? [];
    expect(value.equals(record?.value as Uint8Array)).toBe(true);
  }
});

test("topics are listed in pages, and a group's description asks only for its own", async () => {
  const { client } = cluster;
  const names = range(9).map((nth) => `wide-${(nth * 4) % 9}`);
  for (const name of names) await client.createTopic(name, { partitions: 1000 });
  await client.group("reader").commit("wide-3", [0]);
  const listed = vi.spyOn(TopicRequests.prototype, "list");
  onTestFinished(() => listed.mockRestore());
  const all = await Array.fromAsync(client.iterateTopics(), ({ name }) => name);
  expect(all.filter((name) => name.startsWith("wide-"))).toEqual(names.toSorted());
  expect(listed).toHaveBeenCalledTimes(3);
  listed.mockClear();
  expect((await client.group("reader").describe()).positions).toHaveLength(1000);
  expect(listed.mock.calls.map(([, { name }]) => name)).toEqual(["wide-3"]);
});

test("cursors are listed in pages", async () => {
  const names = range(2500).map((nth) => `job-${nth}`);
  for (let at = 0; at < names.length; at += 250)
    await Promise.all(
      names.slice(at, at + 250).map((name) => cluster.client.commitCursor(name, 0)),
    );
  const listed = await cluster.client.listCursors("job-");
  expect(listed.map(({ name }) => name)).toEqual(names.toSorted());
});

test.each([
  [{ code: "malformed", what: "no list" }, "stdout", "[groups-not-examined]"],
  [
    { code: "permission-denied", subject: "ann", object: "*", action: "consume" },
    "stderr",
    "skipped the check of the groups",
  ],
] as const)(
  "the doctor says that it could not examine the groups after %j",
  async (fault, output, text) => {
    const list = vi.spyOn(GroupRequests.prototype, "list").mockResolvedValue(fault);
    onTestFinished(() => list.mockRestore());
    const ended = await cairn(["doctor", "--addr", cluster.addresses.join(), "--plaintext"]);
    expect(ended[output]).toContain(text);
  },
);
