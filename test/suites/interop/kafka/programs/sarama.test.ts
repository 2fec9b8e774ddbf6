// Where Sarama differs from the other clients.

import { execFile, spawn } from "node:child_process";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { OffsetCommit } from "../../../../../src/api/kafka/protocol/group-apis.ts";
import { ListOffsets } from "../../../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../../../src/api/kafka/protocol/topic-apis.ts";
import { cairn } from "../../../e2e/program.ts";
import { requireDriver, useCluster } from "../cluster.ts";

const cluster = await useCluster();

// Sarama 1.45 sends no name, and the same version of Produce as kafkajs. Its retry may have other
// headers, which must not make it a new batch.
test.for([
  ["sarama", "", "2 requests, offset 0\n"],
  ["billing", "", "2 requests, offset 0\n"],
  ["sarama", "first", "2 requests, offset 0\ncommitted: true\n"],
  // Only here is it taken for kafkajs. That costs the transaction, which the program must repeat.
  ["billing", "second", "2 requests, offset -1\ncommitted: false\n"],
] as const)(
  "a changed retry is not stored again: client id %j, transactional id %j",
  { timeout: 600_000 },
  async ([clientId, transactionalId, expected], { skip }) => {
    const program = requireDriver("sarama-1.45", skip);
    const topic = `${clientId}-${transactionalId}`;
    await cluster.createTopic(topic, 1);
    const { stdout } = await promisify(execFile)(program, [
      cluster.bootstrap,
      topic,
      clientId,
      transactionalId,
    ]);
    expect(stdout).toBe(expected);
  },
);

// A group whose offset is below the earliest one jumps to the end.
test("a group that is behind gets the current values of a compacted topic", {
  timeout: 900_000,
}, async ({ skip }) => {
  const name = "prices";
  const program = requireDriver("sarama", skip);
  const configs = [
    { name: "cleanup.policy", value: "compact" },
    { name: "max.compaction.lag.ms", value: "60000" },
  ];
  await cluster.ask(CreateTopics, {
    topics: [{ name, numPartitions: 1, replicationFactor: -1, configs }],
  });
  const values = Array.from({ length: 2000 }, (_, nth) => `${nth}`);
  const lines = values.map((value, nth) => `${nth % 50}:${value}\n`);
  const args = ["produce", "--topic", name, "--key-separator", ":"];
  expect(await cairn(args, { cwd: cluster.folder, input: lines.join("") })).toMatchObject({
    code: 0,
  });
  const topics = [{ name, partitions: [{ committedOffset: 50 }] }];
  await cluster.ask(OffsetCommit, { groupId: name, topics });
  const firstOffset = async () => {
    const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp: 1 }] }];
    return (await cluster.ask(ListOffsets, { topics })).topics[0]?.partitions[0]?.offset;
  };
  await expect.poll(firstOffset, { timeout: 600_000, interval: 2000 }).toBe(1950);

  const group = spawn(program, ["group", cluster.bootstrap, name]);
  onTestFinished(() => void group.kill());
  let printed = "";
  group.stdout.on("data", (chunk) => (printed += chunk));
  const read = () => printed.split("\n", 50).map((line) => line.split(",")[4]);
  await expect.poll(read, { timeout: 60_000 }).toEqual(values.slice(-50));
});
