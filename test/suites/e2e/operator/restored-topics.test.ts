// `cairn backup restore-topic` and `backup try` say what really happened, and clean up after a kill.

import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../../src/client/client.ts";
import { BUCKET, serveS3 } from "../../../backup/s3-server.ts";
import { cairn, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();

const attempt = (line: string) => cairn(line.split(" "), { cwd });

async function run(line: string) {
  const ended = await attempt(line);
  expect(ended.code, ended.stdout + ended.stderr).toBe(0);
  return ended;
}

async function startNode(dataDir: string, more = "") {
  const [port] = await findFreePorts(1);
  const flags = `--node-name n1 --data-dir ${dataDir} --rpc-port ${port} --bootstrap --allow-everyone`;
  const agent = start(`agent ${flags} ${more}`.trim().split(" "), { cwd });
  await agent.says(/became-leader/);
  const client = connect({ addresses: [`127.0.0.1:${port}`] });
  onTestFinished(async () => {
    client.close();
    agent.child.kill();
    await agent.ended;
  });
  return { agent, client, at: `--addr 127.0.0.1:${port} --plaintext` };
}

const records = (length: number) =>
  Array.from({ length }, (_, n) => ({ key: `k${n}`, value: `${n}` }));

test("a restored topic has its settings, its groups' places, and the time that was reached", async () => {
  const { client, at } = await startNode("first");
  const settings = {
    cleanup: "compact",
    tombstoneMs: 5000,
    "kafka.message.timestamp.type": "LogAppendTime",
    "kafka.max.compaction.lag.ms": "3600000",
    "kafka.max.message.bytes": "2000000",
  } as const;
  await client.createTopic("orders", { settings });
  for (const wrong of [
    { "kafka.flush.ms": "soon" },
    { "kafka.retention.ms": "1" },
    { "kafka.x": "1" },
  ])
    await expect(client.configureTopic("orders", { settings: wrong })).rejects.toMatchObject({
      code: "malformed",
    });
  await client.topic("orders").append(records(10));
  await client.topic("orders").trim(3);
  await client.group("billing").reset("orders", 7, { create: true });
  const old = await client.describeTopic("orders");
  expect(old.settings).toMatchObject(settings);
  const early = new Date().toISOString();
  const { time } = JSON.parse((await run(`backup --to monday --json ${at}`)).stdout);
  await client.topic("orders").append(records(5));
  const late = new Date(Date.now() + 1).toISOString();
  await client.deleteTopic("orders");

  const line = `backup restore-topic orders --from monday --dir . ${at}`;
  const partial = await attempt(`${line} --until ${late} --json`);
  expect([partial.code, partial.stderr]).toEqual([1, expect.stringContaining("--allow-missing")]);
  await run(`${line} --until ${late} --into accepted --allow-missing`);
  expect(partial.stderr).not.toContain("CAIRN_TOPIC_SETTING");
  expect(JSON.parse(partial.stdout)).toEqual({
    topic: "orders",
    records: 7,
    until: time,
    requested: late,
    complete: false,
    mayBeLost: [`records that were appended after ${time} are missing`],
    groups: [{ group: "billing", partition: 0, oldOffset: 7, offset: 4 }],
  });
  expect((await client.describeTopic("orders")).settings).toEqual(old.settings);
  await client.configureTopic("orders", { settings: { "kafka.max.compaction.lag.ms": null } });
  expect((await client.describeTopic("orders")).settings).not.toHaveProperty([
    "kafka.max.compaction.lag.ms",
  ]);

  const whole = (await run(`${line} --until ${early} --into again`)).stdout;
  expect(whole).toContain(`has the 7 records that orders had at ${early}`);
  await run(/groups reset billing .*--to 4 .*/.exec(whole)?.[0] ?? whole);
  const { positions } = await client.group("billing").describe();
  expect(positions).toContainEqual(expect.objectContaining({ topic: "again", offset: 4 }));

  for (const command of ["backup try monday --dir .", "restore monday second"]) {
    const { code, stdout } = await attempt(`${command} --until ${late}`);
    expect([code, stdout.trimEnd().split("\n").at(-1)]).toEqual([
      1,
      expect.stringContaining("incomplete"),
    ]);
  }
  await run("log verify second");

  // Kubernetes repeats the chart's restore until it succeeds.
  const ofChart = `restore monday volume --if-empty --until ${late}`;
  for (const _ of ["first", "repeated"]) expect((await attempt(ofChart)).code).toBe(1);
  expect((await run(`${ofChart} --allow-missing`)).stdout).toContain("is a cluster of one");
}, 240_000);

test("nobody gets half a topic from a killed restore, and the doctor's advice finishes it", async () => {
  const { client, at } = await startNode("killed");
  const COUNT = 200;
  // Each partition is copied by an append of its own, which leaves time for the kill.
  await client.createTopic("orders", { partitions: COUNT, settings: { cleanup: "compact" } });
  await Promise.all(
    records(COUNT).map((record, partition) =>
      client.topic("orders").append([record], { partition }),
    ),
  );
  const time = new Date(Date.now() + 1).toISOString();
  await run(`backup --to before-kill ${at}`);
  await client.deleteTopic("orders");
  const rest = `--from before-kill --dir . ${at}`;
  const killed = start(`backup restore-topic orders --until ${time} ${rest}`.split(" "), { cwd });
  await vi.waitFor(
    async () => {
      const { partitions } = await client.describeTopic("orders", { unfinished: true });
      expect(partitions[0]?.endOffset).toBe(1);
    },
    { timeout: 90_000, interval: 5 },
  );
  killed.child.kill("SIGKILL");
  await killed.ended;

  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const keys = new Set<string>();
  const options = { from: "latest", signal: stop.signal } as const;
  const working = client.group("late").work("orders", (got) => void keys.add(got.text()), options);
  await vi.waitFor(() => client.group("late").describe(), 30_000);
  await expect(client.group("shop").commit("orders", [1])).rejects.toMatchObject({
    code: "unknown-topic",
  });
  const consumed = await attempt(`consume --topic orders ${at}`);
  expect([consumed.code, consumed.stdout]).toEqual([1, ""]);
  expect(consumed.stderr).toContain("until its restore has finished");
  expect((await run(`topics list ${at}`)).stdout).toContain("orders (restore unfinished)");
  await run(`backup --to after-kill ${at}`);
  const tried = JSON.parse((await run("backup try after-kill --dir . --json")).stdout);
  expect(tried).toMatchObject({ records: 0, unfinished: ["orders"] });
  const doctor = await attempt(`doctor ${at}`);
  expect(doctor.stdout).not.toContain("reserve-too-small");
  const [, advice] = /\((restore-topic .*?)\)/.exec(doctor.stdout) ?? [];
  expect([doctor.code, advice], doctor.stdout).toEqual([1, `restore-topic orders --until ${time}`]);
  expect(keys.size).toBe(0);

  await run(`backup ${advice} ${rest}`);
  await vi.waitFor(() => expect(keys.size).toBe(COUNT), 60_000);
  stop.abort();
  await working;
  expect((await client.describeTopic("orders")).settings.cleanup).toBe("compact");
  expect((await attempt(`doctor ${at}`)).stdout).not.toContain("restore-topic");
}, 300_000);

test("for a time after the newest backup, restore-topic names a time that works", async () => {
  await serveS3();
  const { client, at } = await startNode("newest");
  await client.createTopic("orders");
  await client.topic("orders").append(records(3));
  await run(`backup --to ${BUCKET} ${at}`);
  const line = `backup restore-topic orders --into copy --from ${BUCKET} --dir . ${at}`;
  const { code, stderr } = await attempt(
    `${line} --until ${new Date(Date.now() + 60_000).toISOString()}`,
  );
  expect(code).toBe(64);
  const [advice] = /--until \S+$/m.exec(stderr) ?? [stderr];
  expect((await run(`${line} ${advice}`)).stdout).toContain("has the 3 records");
}, 180_000);

test("the only topic comes back whole after its deletion, and then leaves the disk", async () => {
  await serveS3();
  writeFileSync(path.join(cwd, "only.yaml"), `backup-to: ${BUCKET}\nbackup-every: 10s\n`);
  const { agent, client, at } = await startNode(
    "only",
    "--config-file only.yaml --segment-bytes 64K",
  );
  await client.createTopic("orders");
  await agent.says(/backup-stored/);
  for (let nth = 0; nth < 30; nth++)
    await client.topic("orders").append([{ value: "v".repeat(20_000) }]);
  const stores = () =>
    readdirSync(path.join(cwd, "only"), { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".store"),
    );
  const [first] = stores().sort();
  await sleep(5);
  const until = new Date().toISOString();
  await sleep(5);
  await client.deleteTopic("orders");
  await expect.poll(stores, { timeout: 60_000 }).not.toContain(first);
  const line = `backup restore-topic orders --until ${until} --config-file only.yaml --dir . ${at}`;
  expect((await run(line)).stdout).toContain("has the 30 records");
}, 180_000);

test("a trial removes the copy of a killed one, but not that of one that runs", async () => {
  const { store } = await serveS3();
  const { client, at } = await startNode("third");
  await client.append(records(3));
  await run(`backup --to ${BUCKET} ${at}`);
  mkdirSync(path.join(cwd, "scratch"));
  const scratch = () => readdirSync(path.join(cwd, "scratch"));
  const line = `backup try ${BUCKET} --dir scratch`;
  const stuck = start(line.split(" "), { cwd });
  await new Promise<void>((resolve) => {
    store.before = (operation, key) => {
      if (operation !== "get" || !key.startsWith("files/")) return;
      store.before = () => undefined;
      resolve();
      return new Promise(() => undefined);
    };
  });
  stuck.child.kill("SIGSTOP");
  const left = scratch();
  await run(line);
  expect([left.length, scratch()]).toEqual([1, left]);
  stuck.child.kill("SIGKILL");
  await stuck.ended;
  expect((await run(line)).stderr).toContain("which a killed run had left");
  expect(scratch()).toEqual([]);
}, 180_000);
