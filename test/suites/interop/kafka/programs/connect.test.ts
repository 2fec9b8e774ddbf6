// Two workers of Kafka Connect copy a file through a topic into another file.

import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../../src/adapters/sockets/free-ports.ts";
import { startWorker } from "./connect-worker.ts";
import { crash, eventually, read, usePrograms, whileFeeding } from "./programs.ts";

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

/** A sink may write again what it had not committed. */
const copied = () => [...new Set(readFileSync(output, "utf8").match(/.+(?=\n)/g))].map(Number);
const progress = () => eventually(() => copied().length).toBeGreaterThan(copied().length + 100);

test("Connect copies a file while the leader and the source's worker are killed", async () => {
  for (const file of [input, output]) writeFileSync(file, "");
  const [one = 0, two = 0] = await findFreePorts(2);
  const [first, second] = [startWorker(cluster, one), startWorker(cluster, two)];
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
