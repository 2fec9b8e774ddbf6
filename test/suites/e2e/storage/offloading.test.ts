// Offloading as its users see it, on real agents with an encrypted folder as the store. The later tests
// are situations in which the tiered storage of other brokers has lost, hidden or kept records.

import { once } from "node:events";
import {
  copyFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:https";
import path from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { connect, type TopicReadOptions } from "../../../../src/client/client.ts";
import { until } from "../../../until.ts";
import { cairn, jsonLines, start, useFolder, useProgram } from "../program.ts";
import { consume, type OffloadingCluster, offloadingCluster } from "./offloading-cluster.ts";

useProgram();
const cwd = useFolder();
const store = path.join(cwd, "objects");
const keys = path.join(cwd, "keys");
const LOCAL = { localRetentionMs: 3_600_000 };
let cluster: OffloadingCluster;

beforeAll(async () => {
  writeFileSync(keys, "1".repeat(64));
  const flags = [
    "--segment-bytes",
    `${2 ** 20}`,
    "--offload-to",
    store,
    "--offload-key-file",
    keys,
  ];
  cluster = await offloadingCluster(cwd, () => flags);
  // After a change of leader, a lower value would take two hours to apply.
  await cluster.client.changeSettings({ "offload-keep-ms": "1s" });
});
afterAll(() => cluster?.close());
afterEach(() => expect(cluster.deaths).toEqual([]));

const contentOf = (label: string | number) => `${label} `.padEnd(2000, "secret ");
const labelOf = (value: Uint8Array) => Buffer.from(value).toString().split(" ")[0];
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => from + n);

const filesInStore = () =>
  readdirSync(store, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.join(entry.parentPath, entry.name));

/** Empty if the cluster has deleted the file since it was listed. */
function bytesOf(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    return Buffer.alloc(0);
  }
}

/** Appends the records with these numbers, 50 in a batch. Each has its number as its time, too. */
async function fill(topic: string, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at += 50) {
    const batch = range(at, at + 50).map((n) => ({ value: contentOf(n), createdMs: 1000 + n }));
    await cluster.client.topic(topic).append(batch, { partition: 0 });
  }
}

/**
 * After this, a local retention of 1 ms makes all records due together. Otherwise the last ones may be
 * too few for an object. The leader judges ages by the members' clocks, which it knows to a second.
 */
const letAge = () => sleep(1100);

/** Later records stay local. */
async function offloadAll(topic: string, endOffset: number): Promise<void> {
  await letAge();
  await cluster.client.configureTopic(topic, { settings: { localRetentionMs: 1 } });
  await cluster.offloaded(topic, endOffset);
  await cluster.client.configureTopic(topic, { settings: LOCAL });
}

/** A new topic whose 1,000 records are offloaded. Returns its objects. */
async function offloadedTopic(topic: string): Promise<string[]> {
  await cluster.client.createTopic(topic);
  const before = filesInStore();
  await fill(topic, 0, 1000);
  await offloadAll(topic, 1000);
  return filesInStore().filter((file) => !before.includes(file) && bytesOf(file).length > 10_000);
}

async function read(topic: string, options: TopicReadOptions = {}, client = cluster.client) {
  const labels = [];
  for await (const { value } of client.topic(topic).read(options)) labels.push(labelOf(value));
  return labels;
}
const numbersIn = async (topic: string, options?: TopicReadOptions) =>
  (await read(topic, options)).map(Number);

async function rest(name: string, target: string): Promise<string> {
  const [response] = await once(
    get(`https://${cluster.restOf(name)}${target}`, cluster.credentials),
    "response",
  );
  return text(response);
}

async function kafkaAdmin() {
  const admin = cluster.kafka.admin();
  await admin.connect();
  onTestFinished(() => admin.disconnect());
  return admin;
}

async function offsetAt(topic: string, time: number): Promise<number> {
  const [found] = await (await kafkaAdmin()).fetchTopicOffsetsByTimestamp(topic, time);
  return Number(found?.offset);
}

describe("offloaded records of committed and aborted transactions", () => {
  const topic = "orders";
  /** The committed ones, by partition. */
  const labels: string[][] = [[], [], []];
  const middle = { time: new Date(), count: 0, offset: 0 };

  beforeAll(async () => {
    const { client } = cluster;
    await cluster.run(`topics create ${topic} --partitions 3`);
    for (let round = 0; round < 30; round++) {
      if (round === 15) {
        await sleep(20);
        const offset = await client.topic(topic).checkTail({ partition: 0 });
        Object.assign(middle, { time: new Date(), count: labels[0]?.length, offset });
        await sleep(20);
      }
      const isAborted = round % 4 === 2;
      const work = client.transaction(async (tx) => {
        for (const [partition, committed] of labels.entries()) {
          const batch = range(0, 20).map(
            (n) => `${isAborted ? "aborted" : partition}-${round}-${n}`,
          );
          await tx.topic(topic).append(
            batch.map((label) => ({ value: contentOf(label) })),
            { partition },
          );
          if (!isAborted) committed.push(...batch);
        }
        if (isAborted) throw new RangeError("abort");
      });
      await (isAborted ? expect(work).rejects.toThrow(RangeError) : work);
    }
    await sleep(1000);
    await letAge();
    await cluster.run(`topics configure ${topic} --local-retention 1s`);
    await cluster.offloaded(topic, 600, 600, 600);
  });

  test("are encrypted in the store", () => {
    const contents = Buffer.concat(filesInStore().map(bytesOf));
    expect(contents.length).toBeGreaterThan(1800 * 2000);
    expect(contents.includes("secret secret")).toBe(false);
  });

  test("reach the library, by offset and by time", async () => {
    for (const [partition, all] of labels.entries())
      expect(await read(topic, { partition })).toEqual(all);
    const later = labels[0]?.slice(middle.count);
    expect(await read(topic, { partition: 0, fromTime: middle.time })).toEqual(later);
    expect(await read(topic, { partition: 0, from: middle.offset + 7 })).toEqual(later?.slice(7));
  });

  test("reach a Kafka consumer, by offset and by time", async () => {
    const seen: unknown[][] = [[], [], []];
    await consume(cluster.kafka, topic, labels.flat().length, (partition, _, value) =>
      seen[partition]?.push(labelOf(value)),
    );
    expect(seen).toEqual(labels);
    const found = await (await kafkaAdmin()).fetchTopicOffsetsByTimestamp(topic, +middle.time);
    expect(found).toContainEqual({ partition: 0, offset: `${middle.offset}` });
  });

  test("reach REST on every member", async () => {
    for (const name of cluster.local.names) {
      const records = jsonLines(await rest(name, `/topics/${topic}/records?partition=1&from=0`));
      expect(records.map(({ value }) => labelOf(Buffer.from(value, "base64")))).toEqual(labels[1]);
      expect(await cluster.metrics(name)).toMatch(
        /cairn_offload_requests_total{operation="get",result="ok"} [1-9]/,
      );
    }
  });

  test("reach the console", async () => {
    const page = start(["console", "--port", "0"], { cwd });
    onTestFinished(() => void page.child.kill());
    const [, url, token] = await page.says(/(http:\S+)#token=(\S+)/);
    const ask = async (name: string, query: object) => {
      const request = {
        method: "POST",
        headers: { authorization: `Bearer ${token}` },
        body: JSON.stringify(query),
      };
      return JSON.parse(await (await fetch(`${url}api/${name}`, request)).text());
    };
    const first = async (from: string) =>
      (await ask("records", { topic, partition: "0", from })).records[0].offset;
    expect([await first("begin"), await first(middle.time.toISOString())]).toEqual([
      0,
      middle.offset,
    ]);
    expect((await ask("topic", { name: topic })).settings).toMatchObject({
      offload: "on",
      localRetention: "1s",
    });
    await until(
      async () => (await ask("topics", { search: topic })).rows[0].offloadSizes?.offloadedBytes > 0,
    );
  });

  test("reach a mirror, whose target decides about offloading itself", async () => {
    const folder = path.join(cwd, "target");
    await start(["dev", "--dir", folder]).says(/starts with an empty log/);
    const profile = path.join(folder, ".cairn", "profile.yaml");
    await cluster.run(
      `mirror --from-profile ${cluster.profile} --to-profile ${profile} --topics ${topic}`,
    );
    const target = connect({ profile });
    onTestFinished(() => target.close());
    for (const [partition, all] of labels.entries())
      expect(await read(topic, { partition }, target)).toEqual(all);
    expect((await target.describeTopic(topic)).settings).not.toHaveProperty("offload");
    expect((await target.status()).offload?.address).toBe(path.join(folder, ".cairn", "objects"));
  });

  test("are counted by the commands and the metrics", async () => {
    const sizes = /[\d.]+ \w+ local, .*3\.\d MiB.*, [\d.]+ \w+ waiting/;
    expect(await cluster.run("status")).toMatch(sizes);
    expect(await cluster.run("offload")).toMatch(/keys in use: [0-9a-f]{16}/);
    expect(await cluster.run(`topics describe ${topic}`)).toMatch(sizes);
    expect(await cluster.run("topics list --sizes")).toMatch(
      /local bytes +offloaded +waiting\n.*\norders.* 3,\d{3},\d{3}/,
    );
    const metrics = await cluster.metrics(await cluster.leader());
    expect(metrics).toMatch(/cairn_offload_bytes{state="offloaded"} 3\d{6}\n/);
    expect(metrics).toMatch(/cairn_topic_offloaded_bytes{topic="orders"} 3\d{6}\n/);
  });

  test("stay after all nodes were killed", async () => {
    const { local } = cluster;
    await Promise.all(local.names.map((name) => local.end(name, "SIGKILL")));
    await Promise.all(local.names.map(cluster.start));
    expect(await read(topic, { partition: 2 })).toEqual(labels[2]);
  });
});

test("a reader at the local start misses nothing while that start moves", async () => {
  await cluster.client.createTopic("edge", { settings: { localRetentionBytes: 100_000 } });
  let isFilled = false;
  const filling = fill("edge", 0, 5000).finally(() => (isFilled = true));
  for (let from = 0; !isFilled || from === 0;) {
    const [bounds] = (await cluster.client.describeTopic("edge")).partitions;
    from = bounds?.localStartOffset ?? 0;
    const numbers = await numbersIn("edge", { from, limit: 300 });
    expect([bounds?.startOffset, numbers]).toEqual([0, range(from, from + numbers.length)]);
  }
  await filling;
  expect(await numbersIn("edge")).toEqual(range(0, 5000));
});

test("a trim within an offloaded batch, and one beyond all objects, bound reads and searches", async () => {
  await offloadedTopic("trimmed");
  await fill("trimmed", 1000, 1200);
  for (const offset of [0, 999, 1000, 1001])
    expect(await offsetAt("trimmed", 1000 + offset)).toBe(offset);
  for (const before of [425, 1025]) {
    expect(await cluster.client.topic("trimmed").trim(before)).toBe(before);
    expect(await numbersIn("trimmed")).toEqual(range(before, 1200));
    expect(await numbersIn("trimmed", { fromTime: new Date(1) })).toEqual(range(before, 1200));
    expect(await offsetAt("trimmed", 1100)).toBe(before);
    await expect(read("trimmed", { from: before - 1 })).rejects.toMatchObject({
      code: "offset-out-of-range",
    });
  }
});

test("offloading can be switched on late, off, and on again", async () => {
  const { client } = cluster;
  await client.createTopic("toggled");
  await fill("toggled", 0, 1000);
  await letAge();
  await cluster.run("topics configure toggled --local-retention 1ms");
  await cluster.offloaded("toggled", 1000);
  expect(await cluster.run("topics configure toggled --offload off")).toContain(
    "offloads no longer",
  );
  await expect(
    client.configureTopic("toggled", { settings: { cleanup: "compact" } }),
  ).rejects.toThrow("cannot be compacted");
  await fill("toggled", 1000, 2000);
  expect(await numbersIn("toggled")).toEqual(range(0, 2000));
  await letAge();
  await cluster.run("topics configure toggled --offload on --partitions 2 --yes");
  await cluster.offloaded("toggled", 2000);
  expect(await numbersIn("toggled")).toEqual(range(0, 2000));
});

test("a missing object is an error that names it, and hides no other records", async () => {
  const [lost = ""] = await offloadedTopic("damaged");
  await fill("damaged", 1000, 2000);
  await offloadAll("damaged", 2000);
  renameSync(lost, path.join(cwd, "lost"));
  await expect(read("damaged")).rejects.toThrow(path.basename(lost));
  expect(await numbersIn("damaged", { from: 1000 })).toEqual(range(1000, 2000));
  renameSync(path.join(cwd, "lost"), lost);
  await until(async () => (await read("damaged").catch(() => [])).length === 2000);
});

test("a store that is away costs old reads, and after the backlog the appends of its topics", async () => {
  const { client } = cluster;
  await offloadedTopic("away");
  await client.createTopic("plain");
  await client.createTopic("short", { settings: { localRetentionMs: 1, retentionMs: 3000 } });
  await client.changeSettings({ "offload-backlog-bytes": "3M" });
  renameSync(store, `${store}-away`);
  const bringBack = () => void (existsSync(`${store}-away`) && renameSync(`${store}-away`, store));
  onTestFinished(bringBack);
  const hasty = connect({ profile: cluster.profile, timeoutMs: 3000 });
  onTestFinished(() => hasty.close());
  await client.configureTopic("away", { settings: { localRetentionMs: 1 } });
  await fill("short", 0, 500);
  await fill("away", 1000, 1500);
  await expect(read("away", {}, hasty)).rejects.toThrow("cannot be read now");
  expect(await numbersIn("away", { from: 1000 })).toEqual(range(1000, 1500));
  const batch = range(0, 200).map(() => ({ value: contentOf("more") }));
  const refusal = await until(() =>
    hasty
      .topic("away")
      .append(batch)
      .then(
        () => null,
        (error: Error) => error,
      ),
  );
  expect(refusal.message).toContain("offload-backlog-bytes");
  await fill("plain", 0, 100);
  expect(await cluster.run("status")).toMatch(/MiB waiting\n(.*\n)*n\d: .*objects/);
  // Retention does not wait for uploads.
  await until(async () => (await client.describeTopic("short")).partitions[0]?.startOffset === 500);

  bringBack();
  await client.topic("away").append(batch);
  expect(await numbersIn("away", { limit: 1500 })).toEqual(range(0, 1500));
  await client.changeSettings({ "offload-backlog-bytes": null });
});

test("retention and deletion reach the store, and the topics go on", async () => {
  const { client } = cluster;
  const objects = [...(await offloadedTopic("expiring")), ...(await offloadedTopic("again"))];
  await client.configureTopic("expiring", { settings: { localRetentionMs: 1, retentionMs: 1000 } });
  await client.deleteTopic("again");
  await offloadedTopic("again");
  await until(() => !objects.some((file) => existsSync(file)), 100_000);
  expect(await numbersIn("again")).toEqual(range(0, 1000));

  await client.configureTopic("expiring", { settings: { ...LOCAL, retentionMs: null } });
  await fill("expiring", 1000, 2000);
  await offloadAll("expiring", 2000);
  expect(await numbersIn("expiring")).toEqual(range(1000, 2000));
  expect(await offsetAt("expiring", 1000)).toBe(1000);
});

test("only old objects of this cluster that no topic lists are removed as orphans", async () => {
  const [listed = ""] = await offloadedTopic("orphans");
  const old = path.join(path.dirname(listed), "old");
  const recent = path.join(path.dirname(listed), "recent");
  const foreign = path.join(store, path.basename(listed));
  for (const file of [old, recent, foreign]) copyFileSync(listed, file);
  for (const file of [old, listed, foreign]) utimesSync(file, 1000, 1000);
  const found = jsonLines(await cluster.run("offload orphans --json"));
  const shown = (file: string, isRecent: boolean) =>
    expect.objectContaining({ name: path.relative(store, file), isRecent });
  expect(found).toContainEqual(shown(recent, true));
  expect(found.filter(({ isRecent }) => !isRecent)).toEqual([shown(old, false)]);
  expect(await cairn(["offload", "orphans", "--remove"], { cwd })).toMatchObject({ code: 64 });
  await cluster.run("offload orphans --remove --yes");
  expect([old, recent, foreign, listed].map((file) => existsSync(file))).toEqual([
    false,
    true,
    true,
    true,
  ]);
});

const doctor = async () => (await cairn(["doctor"], { cwd })).stdout;

test("a backup by hand keeps its objects, and the doctor says how to end that", async () => {
  await offloadedTopic("kept");
  await cluster.run("settings set offload-keep-ms=default --yes");
  // As `restore-topic` takes one.
  await Array.fromAsync(cluster.client.backup({ isScheduled: true }));
  expect(await cluster.run("settings")).not.toMatch(/offload-keep-ms +unlimited/);
  const { members } = await cluster.client.status();
  const follower = members.find(({ isLeader }) => !isLeader)?.address;
  expect(await cluster.run(`backup --to by-hand --addr ${follower}`)).toContain(
    "never deletes them",
  );
  expect(await cluster.run("settings")).toMatch(/offload-keep-ms +unlimited/);
  await cluster.client.deleteTopic("kept");
  await expect.poll(doctor, { timeout: 60_000 }).toContain("objects-kept");
  await cluster.run("settings set offload-keep-ms=1s --yes");
  await expect.poll(doctor, { timeout: 60_000 }).not.toContain("objects-kept");
});

test("a restored cluster imports newer objects and adopts the borrowed ones, and that run can be replayed", async () => {
  await offloadedTopic("restored");
  const { writer = "" } = (await cluster.client.status()).offload ?? {};
  const [name = ""] = cluster.local.names;
  const address = cluster.local.addressOf(name);
  await cluster.run("backup --to backup");
  await cluster.client.createTopic("later", { partitions: 2, settings: { localRetentionMs: 1 } });
  const messages = range(0, 4).map((nth) => ({
    partition: nth % 2,
    key: `k${nth}`,
    value: nth === 0 ? null : "v".repeat(400_000),
    headers: { trace: `t${nth}` },
    timestamp: String(1_700_000_000_000 + nth),
  }));
  const producer = cluster.kafka.producer();
  await producer.connect();
  await producer.send({ topic: "later", messages }).finally(() => producer.disconnect());
  await cluster.offloaded("later", 2, 2);
  const consumeLater = () =>
    Promise.all(
      [0, 1].map((nth) => cluster.run(`consume --topic later --partition ${nth} --json`)),
    );
  const later = await consumeLater();
  expect(later[1]).toContain('"key":"k3","headers":[{"name":"trace","value":"t3"}]');
  await cluster.local.stopAll();
  const restore = `restore backup copy --offload-key-file ${keys} --node-name ${name} --address ${address}`;
  const { stderr } = await cairn(restore.split(" "), { cwd });
  expect(stderr).toContain("topic later, partition 1: offsets 0 to 1");
  const flags = `--record recording --data-dir copy --certs-dir .cairn/certs --node-name ${name} --peers ${name}=${address}`;
  const agent = start(
    `agent ${flags} --offload-to ${store} --offload-key-file ${keys}`.split(" "),
    { cwd },
  );
  await agent.says(/became-leader/);
  expect(await cluster.run("offload")).toMatch(/borrowed: \d+ object/);
  const [printed = ""] = /offload import .*--topic later.*/.exec(stderr) ?? [];
  const refused = await cairn(printed.split(" "), { cwd });
  const [creation = ""] = /topics create later --partitions 2 .*/.exec(refused.stderr) ?? [];
  await cluster.run(creation);
  expect(await cluster.run(printed)).toContain("appended 4 records");
  expect(await consumeLater()).toEqual(later);
  expect(await cluster.run("offload adopt --yes")).toContain("the cluster is independent");
  rmSync(path.join(store, writer), { recursive: true });
  const client = connect({ addresses: [address], credentials: cluster.credentials });
  onTestFinished(() => client.close());
  expect((await read("restored", {}, client)).map(Number)).toEqual(range(0, 1000));
  agent.child.kill();
  await agent.ended;
  await cluster.run("sim --replay recording");

  cpSync(path.join(cwd, "copy"), path.join(cwd, "moved"), { recursive: true });
  const again = flags.replace("--record recording --data-dir copy", "--data-dir moved");
  const moved = start(
    `agent ${again} --offload-to ${store} --offload-key-file ${keys}`.split(" "),
    { cwd },
  );
  onTestFinished(() => void moved.child.kill());
  await expect.poll(doctor, { timeout: 60_000 }).toContain("objects-shared");
  await cluster.run("offload adopt --moved --yes");
  await expect.poll(doctor, { timeout: 60_000 }).not.toContain("objects-shared");
});
