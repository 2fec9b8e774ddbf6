// Two workers of Kafka Connect copy a file through a topic into another file.

import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { writeProperties } from "../../../../bench/kafka/brokers.ts";
import { findFreePorts } from "../../../../src/cli/dev/free-ports.ts";
import { crash, eventually, java, read, usePrograms, whileFeeding } from "./programs.ts";

const cluster = await usePrograms("java");
const [input, output] = [path.join(cluster.folder, "in"), path.join(cluster.folder, "out")];
const CONNECTORS = {
  source: {
    "connector.class": "FileStreamSource",
    file: input,
    topic: "lines",
    "topic.creation.default.partitions": 1,
    "topic.creation.default.replication.factor": 3,
  },
  sink: { "connector.class": "FileStreamSink", file: output, topics: "lines" },
};

function startWorker(port: number) {
  const id = `127.0.0.1:${port}`;
  const file = writeProperties(path.join(cluster.folder, `${port}.properties`), {
    "bootstrap.servers": cluster.bootstrap,
    listeners: `http://${id}`,
    "group.id": "connect",
    "config.storage.topic": "connect-configs",
    "offset.storage.topic": "connect-offsets",
    "status.storage.topic": "connect-status",
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    "exactly.once.source.support": "enabled",
    // The rest only saves time.
    "plugin.discovery": "service_load",
    "offset.flush.interval.ms": 1000,
    "scheduled.rebalance.max.delay.ms": 0,
    "consumer.session.timeout.ms": 10_000,
    "consumer.metadata.max.age.ms": 2000,
  });
  async function rest(route: string, body?: object): Promise<unknown> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(
      `http://${id}/${route}`,
      body && { method: "PUT", headers, body: JSON.stringify(body) },
    );
    return response.json();
  }
  return { id, rest, running: java("connect.cli.ConnectDistributed", file) };
}

/** A sink may write again what it had not committed. */
const copied = () => [...new Set(readFileSync(output, "utf8").match(/.+(?=\n)/g))].map(Number);
const progress = () => eventually(() => copied().length).toBeGreaterThan(copied().length + 100);

test("Connect copies a file while the leader and the source's worker are killed", async () => {
  for (const file of [input, output]) writeFileSync(file, "");
  const [one = 0, two = 0] = await findFreePorts(2);
  const [first, second] = [startWorker(one), startWorker(two)];
  for (const { rest } of [first, second])
    await eventually(() => rest("health")).toMatchObject({ status: "healthy" });
  for (const [name, config] of Object.entries(CONNECTORS))
    await eventually(() => first.rest(`connectors/${name}/config`, config)).toMatchObject({ name });

  const append = (numbers: number[]) => appendFileSync(input, `${numbers.join("\n")}\n`);
  const sent = await whileFeeding(append, async () => {
    await progress();
    await cluster.killLeader();
    await progress();
    const task = (await first.rest("connectors/source/tasks/0/status")) as { worker_id: string };
    const [owner, other] = task.worker_id === first.id ? [first, second] : [second, first];
    await crash(owner.running);
    for (const name of Object.keys(CONNECTORS))
      await eventually(() => other.rest(`connectors/${name}/tasks/0/status`)).toMatchObject({
        state: "RUNNING",
        worker_id: other.id,
      });
  });
  await eventually(copied).toEqual(sent);
  expect(await read(cluster.bootstrap, "lines", "%s")).toEqual(sent.map((line) => `0 ${line}`));
});
