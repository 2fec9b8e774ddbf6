// One node from `cairn init`, with backups and offloading: a trial, a deleted topic, and a restore at the same path.

import { appendFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { findTarget, withClient } from "../../../../src/cli/connect.ts";
import type { CairnClient } from "../../../../src/client/client.ts";
import { BUCKET, serveS3 } from "../../../backup/s3-server.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const PATH = `${BUCKET}/backups`;
const CONFIG = "--config-file cairn.yaml";
const attempt = (line: string) => cairn(line.split(" "), { cwd });

async function run(line: string): Promise<string> {
  const { code, stdout, stderr } = await attempt(line);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

function use<Result>(work: (client: CairnClient) => Promise<Result>): Promise<Result> {
  return withClient(findTarget({ profile: path.join(cwd, ".cairn/profile.yaml") }), {}, work);
}

async function startOn(dataDir: string): Promise<Running> {
  const agent = start(`agent ${CONFIG} --node-name n1 --data-dir ${dataDir}`.split(" "), { cwd });
  await agent.says(/became-leader/);
  return agent;
}

async function stop(agent: Running): Promise<void> {
  agent.child.kill();
  await agent.ended;
}

async function contentOf(client: CairnClient, topic: string): Promise<unknown[]> {
  const records = [];
  for await (const record of client.topic(topic).read())
    records.push([record.partition, record.text(), record.createdMs ?? record.timestampMs]);
  return records.sort();
}

test("backups are proved without a trace, bring a topic back, and go on after a restore", async () => {
  const { store } = await serveS3();
  Object.defineProperty(store, "nowMs", { get: () => Date.now() });
  const [port] = await findFreePorts(1);
  await run(`init n1=127.0.0.1:${port} --backup-to ${PATH}`);
  const file = path.join(cwd, "cairn.yaml");
  writeFileSync(
    file,
    readFileSync(file, "utf8")
      .replace(/^(kafka-listeners|metrics-addr):.*\n/gm, "")
      .replace("1h", "10s"),
  );
  appendFileSync(file, `offload-to: ${BUCKET}/objects\nsegment-bytes: 64K\n`);
  mkdirSync(path.join(cwd, "scratch"));
  const scratch = () => readdirSync(path.join(cwd, "scratch"));
  await run("prepare first");
  let agent = await startOn("first");
  const orders = await use(async (client) => {
    await client.createTopic("cold", { settings: { localRetentionBytes: 65_536 } });
    for (let n = 0; n < 100; n++)
      await client.topic("cold").append([{ value: "x".repeat(100_000) }]);
    await client.createTopic("orders", { partitions: 2 });
    for (const partition of [0, 1, 0])
      await client.topic("orders").append([{ value: `in ${partition}` }], { partition });
    const objects = async () =>
      (await client.describeTopic("cold", { sizes: true })).offloadSizes?.objects;
    await expect.poll(objects, { timeout: 90_000, interval: 500 }).toBeGreaterThan(0);
    expect(await client.listSettings()).toContainEqual(
      expect.objectContaining({ name: "offload-keep-ms", value: 32 * 86_400_000 }),
    );
    return contentOf(client, "orders");
  });

  const before = new Date().toISOString();
  await use((client) => client.deleteTopic("orders"));
  expect(
    await run(`backup restore-topic orders --until ${before} ${CONFIG} --dir scratch`),
  ).toContain("the 3 records");
  expect(await use((client) => contentOf(client, "orders"))).toEqual(orders);
  const again = await attempt(`backup restore-topic orders --until ${before} ${CONFIG}`);
  expect([again.code, again.stderr]).toEqual([
    1,
    expect.stringContaining("the topic orders exists"),
  ]);
  await stop(agent);

  const writes: string[] = [];
  store.before = (operation, key) =>
    void (["put", "remove"].includes(operation) && writes.push(key));
  expect(await run(`backup try ${CONFIG} --dir scratch`)).toMatch(
    /cold +1 +100 .*orders +2 +3 .*every record was read/s,
  );
  expect([writes, scratch()]).toEqual([[], []]);
  const interrupted = start(`backup try ${CONFIG} --dir scratch`.split(" "), { cwd });
  store.before = (_, key) => void (key.startsWith("objects/") && interrupted.child.kill("SIGINT"));
  expect([(await interrupted.ended).code, scratch()]).toEqual([130, []]);
  store.before = () => undefined;

  // The quick check of a restore reads only the ends of an object.
  const [object] = [...store.objects].filter(
    ([key]) => key.startsWith("objects/") && !key.includes("/claims/"),
  );
  const flip = (bytes: Uint8Array = new Uint8Array(0)) =>
    bytes.set([~(bytes[bytes.length >> 1] ?? 0)], bytes.length >> 1);
  flip(object?.[1].bytes);
  const damaged = await attempt(`backup try ${CONFIG} --dir scratch`);
  expect([damaged.code, damaged.stderr, scratch()]).toEqual([
    1,
    expect.stringMatching(/not whole:.*cold: /s),
    [],
  ]);
  flip(object?.[1].bytes);

  await run(`restore ${PATH} second ${CONFIG} --node-name n1 --production`);
  agent = await startOn("second");
  await use((client) => client.createTopic("later"));
  await agent.says(/backups-promoted/);
  await run(`backup ${CONFIG}`);
  await stop(agent);
  await run(`restore ${PATH} third ${CONFIG} --node-name n1`);
  agent = await startOn("third");
  await agent.says(/backup-stored/);
  expect(await use((client) => contentOf(client, "later"))).toEqual([]);
  await use((client) => client.changeSettings({ "offload-keep-ms": "7d" }));
  await expect
    .poll(async () => (await attempt("doctor")).stdout)
    .toMatch(/backup-not-production.*offload-keep-short/s);
  const refused = await attempt(`backup verify ${CONFIG}`);
  expect([refused.code, refused.stderr]).toEqual([64, expect.stringContaining("(production)")]);
  await run(`backup ${CONFIG} --production`);
  await run(`backup verify ${CONFIG}`);
  await stop(agent);
}, 300_000);
