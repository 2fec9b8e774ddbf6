// Clients that misread valid but unusual batches get every record of batches that Cairn has joined.

import { expect, onTestFinished, test } from "vitest";
import { Fetch, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../../src/core/entries/kafka-batch.ts";
import { until } from "../../../until.ts";
import { Running } from "../../e2e/program.ts";
import { requireDriver, useCluster } from "./cluster.ts";

const NOW = Date.now();
const cluster = await useCluster();

/** Sends one batch of `count` short records for each time. Returns the lines that a reader must print. */
async function fill(topic: string, times: readonly number[], count = 1): Promise<string[]> {
  await cluster.createTopic(topic, 1);
  const record = { timestampDelta: 0, key: null, value: Buffer.from("21.5"), headers: [] };
  const all = Array.from({ length: count }, (_, offsetDelta) => ({ ...record, offsetDelta }));
  for (const time of times) {
    const body = encodeKafkaBody(all, time);
    const records = Buffer.concat([kafkaPrefix(body, 0, -1), body]);
    const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
    const { responses } = await cluster.ask(Produce, { acks: -1, timeoutMs: 30_000, topicData });
    expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
  }
  return times.flatMap((time, nth) => all.map((_, at) => `0,${nth * count + at},${time}`));
}

async function expectLines(program: string, args: string[], due: string[]): Promise<void> {
  const reader = new Running(program, args, { openInput: "" });
  onTestFinished(() => void reader.child.kill());
  const lines = () => reader.output.match(/^0,\d+,\d+(?=[,\n])/gm) ?? [];
  await until(() => lines().length >= due.length, 30_000).catch(() => undefined);
  expect(lines()).toEqual(due);
}

test.for([
  ["daily", (nth: number) => NOW - 86_400_000 * (60 - nth)],
  ["unset-clock", (nth: number) => (nth === 10 ? 5000 : NOW)],
] as const)("franz-go 1.11 reads the topic %s whole", async ([topic, timeOf], { skip }) => {
  const program = requireDriver("franz-1.11", skip);
  const times = Array.from({ length: 61 }, (_, nth) => timeOf(nth));
  await expectLines(program, [cluster.bootstrap, topic], await fill(topic, times));

  const topics = [{ topic, partitions: [{ fetchOffset: 0, partitionMaxBytes: 65_536 }] }];
  const records = (await cluster.ask(Fetch, { topics })).responses[0]?.partitions[0]?.records;
  const countOfFirstBatch = Buffer.from(records ?? []).readInt32BE(57);
  expect(countOfFirstBatch).toBe(topic === "daily" ? 25 : 10);
});

test("no partition gets more than the fetch's limit", async () => {
  const times = Array.from({ length: 100 }, (_, nth) => NOW - 60_000 * (100 - nth));
  await fill("readings", times, 100);
  for (const partitionMaxBytes of [8192, 65_536]) {
    const topics = [{ topic: "readings", partitions: [{ fetchOffset: 0, partitionMaxBytes }] }];
    const records = (await cluster.ask(Fetch, { topics })).responses[0]?.partitions[0]?.records;
    expect(records?.length).toBeGreaterThan(partitionMaxBytes / 2);
    expect(records?.length).toBeLessThanOrEqual(partitionMaxBytes);
  }
});
