// The first steps of docs/build/kafka.md, its advice for kafkajs, and what an agent keeps and loads.

import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { Kafka, logLevel } from "kafkajs";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics, DescribeConfigs } from "../../../../src/api/kafka/protocol/topic-apis.ts";
import { encodeKafkaBody } from "../../../../src/core/entries/kafka-batch.ts";
import { startCluster } from "../../../../src/exports/testing.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";
import { batchOf } from "../../../api/kafka/samples.ts";
import { until } from "../../../until.ts";
import { fetchTool } from "../../deploy/tools.ts";
import { cairn, Running, repository, start, useFolder, useProgram } from "../../e2e/program.ts";

const kafkajs = fetchTool("kafka", "kafkajs");
const cwd = useFolder();
useProgram();

async function stop({ child, ended }: Running): Promise<void> {
  child.kill("SIGTERM");
  expect((await ended).code).toBe(0);
}

test.skipIf(kafkajs === null)("the example runs against cairn dev --kafka", async () => {
  const port = await until(async () => {
    const [first = 0, , third] = await findFreePorts(3);
    return third === first + 2 && first;
  });
  const dev = start(["dev", "--kafka", `${port}`], { cwd });
  await dev.says(/Kafka brokers/);
  const [, program = ""] =
    /## Without a container.*?```js\n(.*?)```/s.exec(
      readFileSync(`${repository}docs/build/kafka.md`, "utf8"),
    ) ?? [];
  writeFileSync(`${cwd}/try.mjs`, program.replace("9092", `${port}`));
  symlinkSync(`${kafkajs}/node_modules`, `${cwd}/node_modules`);
  await new Running(process.execPath, ["try.mjs"], { cwd }).says(/ann: 2 apples/);
  expect((await cairn(["consume", "--topic", "orders"], { cwd })).stdout).toBe("2 apples\n");
  await stop(dev);
});

test("a kafkajs consumer with few retries survives a leader that dies just after its join", async () => {
  await using cluster = await startCluster({ nodes: 3, topics: { orders: 1 } });
  await cluster.client.topic("orders").append([{ value: "2 apples" }]);
  const retry = { retries: 100_000 };
  const kafka = new Kafka({ brokers: cluster.kafkaBrokers, logLevel: logLevel.NOTHING, retry });
  const consumer = kafka.consumer({
    groupId: "shop",
    sessionTimeout: 10_000,
    maxWaitTimeInMs: 500,
    retry: { retries: 5, maxRetryTime: 1000 },
  });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const leader = await cluster.leader();
  const removeListener = consumer.on(consumer.events.GROUP_JOIN, () => {
    removeListener();
    void cluster.kill(leader);
  });
  const got: string[] = [];
  await consumer.run({ eachMessage: async ({ message }) => void got.push(`${message.value}`) });
  await expect.poll(() => got[0]).toBe("2 apples");
  expect(await cluster.leader()).not.toBe(leader);
  await consumer.disconnect();
});

test("an agent without the listener does not load it, and keeps Kafka's configuration", async () => {
  const [rpc, port] = await findFreePorts(2);
  const address = `127.0.0.1:${port}`;
  const run = async (...flags: string[]) => {
    const common = `agent --bootstrap --node-name n1 --data-dir data --segment-bytes 65536 --rpc-port ${rpc}`;
    const agent = start([...common.split(" "), ...flags], { cwd, env: { NODE_DEBUG: "esm" } });
    await agent.says(/became-leader/);
    return agent;
  };
  const first = await run("--kafka-addr", address, "--kafka-plaintext");
  const client = new RawClient(address);
  const configs = [{ name: "message.timestamp.type", value: "LogAppendTime" }];
  const topics = [{ name: "t", numPartitions: 1, replicationFactor: 1, configs }];
  expect((await client.send(CreateTopics, { topics })).topics).toMatchObject([{ errorCode: 0 }]);
  // Several segments, so that the next start begins with a checkpoint.
  const record = {
    offsetDelta: 0,
    timestampDelta: 0,
    key: null,
    value: new Uint8Array(40_000),
    headers: [],
  };
  const topicData = [
    { name: "t", partitionData: [{ records: batchOf(encodeKafkaBody([record], 0)) }] },
  ];
  for (let n = 0; n < 8; n++) await client.send(Produce, { acks: -1, topicData });
  await stop(first);

  const second = await run();
  await stop(second);
  expect([first, second].map(({ output }) => /\/kafka-listener-/.test(output))).toEqual([
    true,
    false,
  ]);

  const third = await run("--kafka-addr", address, "--kafka-plaintext");
  const resources = [
    { resourceType: 2, resourceName: "t", configurationKeys: configs.map(({ name }) => name) },
  ];
  expect((await new RawClient(address).send(DescribeConfigs, { resources })).results).toMatchObject(
    [{ configs }],
  );
  await stop(third);
});
