// Messages of 64 MiB on three real agents with default settings: through every API, beside other
// load, and through compaction, a mirror and a restore. The tests build on each other.

import { createHash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import path from "node:path";
import { json } from "node:stream/consumers";
import kafkajs from "kafkajs";
import { afterAll, beforeAll, expect, test } from "vitest";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { LocalCluster } from "../../../src/cli/dev/local-cluster.ts";
import { writeProfile } from "../../../src/cli/profile.ts";
import { type CairnClient, connect } from "../../../src/exports/client.ts";
import { until } from "../../until.ts";
import { cairn, mainFile, start, useFolder, useProgram } from "../e2e/program.ts";

const { Kafka, logLevel, CompressionTypes } = kafkajs;
const MIB = 1024 * 1024;
const MINUTE = 60_000;
const folder = useFolder();
useProgram();
const [broker = 0, ...ports] = await findFreePorts(8);
const kafkaBrokers = [broker, ...ports.slice(0, 2)].map((port) => `127.0.0.1:${port}`);
const kafka = new Kafka({
  brokers: kafkaBrokers,
  logLevel: logLevel.NOTHING,
  requestTimeout: MINUTE,
});
const producer = kafka.producer({ idempotent: true });
const profile = path.join(folder, "profile.yaml");
const hashOf = (bytes: Uint8Array | null) =>
  createHash("sha1")
    .update(bytes ?? "")
    .digest("hex");
const row = (nth: number) => `{"id":${nth},"name":"customer ${nth % 977}","state":"active"},`;
/** The hashes of the values in each topic. */
const sent = { scans: [] as string[], rows: [] as string[] };
let cluster: LocalCluster;
let client: CairnClient;

async function send(topic: keyof typeof sent, key: string, value: Buffer, compression = 0) {
  await producer.send({ topic, compression, messages: [{ key, value }] });
  sent[topic].push(hashOf(value));
}

async function hashesIn(reader: CairnClient) {
  const found = { scans: [] as string[], rows: [] as string[] };
  for (const [name, hashes] of Object.entries(found))
    for await (const { value } of reader.topic(name).read()) hashes.push(hashOf(value));
  return found;
}

/** Starts a cluster of one node, and returns its profile. */
async function startAlone(flags: readonly string[], port = 0) {
  const certs = ["--certs-dir", path.join(folder, "certs"), "--rpc-port", `${port}`];
  await start(["agent", "--node-name", "n1", ...certs, ...flags], { cwd: folder }).says(
    /became-leader/,
  );
  const file = path.join(folder, `${port}.yaml`);
  await writeProfile(file, { ...cluster.profile(), addresses: { n1: `127.0.0.1:${port}` } });
  return file;
}

beforeAll(async () => {
  const died = (_name: string, line: string) => console.error(line);
  const options = { folder, mainFile, kafkaBrokers, died };
  cluster = await LocalCluster.create({
    ...options,
    clusterId: "a".repeat(32),
    electionTimeoutMs: 1000,
  });
  await cluster.startAll();
  await writeProfile(profile, cluster.profile());
  client = connect({ profile });
  await client.createTopic("small");
  await client.createTopic("rows");
  const config = {
    "max.message.bytes": `${65 * MIB}`,
    "cleanup.policy": "compact",
    "max.compaction.lag.ms": `${5 * MINUTE}`,
  };
  const configEntries = Object.entries(config).map(([name, value]) => ({ name, value }));
  const admin = kafka.admin();
  await admin.createTopics({ topics: [{ topic: "scans", configEntries }] });
  await admin.disconnect();
  await producer.connect();
});

afterAll(async () => {
  client?.close();
  await producer.disconnect();
  cluster?.killAll();
});

test("both APIs append them beside other load, without an election", async () => {
  const { term } = await client.status();
  let isDone = false;
  // The large append fills the queue of its own client.
  const other = connect({ profile });
  const load = Array.from({ length: 16 }, async () => {
    while (!isDone) await other.topic("small").append([{ value: "x".repeat(1000) }]);
  });
  await send("scans", "kept", randomBytes(64 * MIB));
  await send("scans", "replaced", randomBytes(64 * MIB));
  const value = randomBytes(64 * MIB);
  await client.topic("scans").append([{ key: "replaced", value }]);
  sent.scans.push(hashOf(value));
  // The default limit counts compressed bytes.
  const document = Buffer.from(Array.from({ length: 100_000 }, (_, nth) => row(nth)).join(""));
  expect(document.length).toBeGreaterThan(4 * MIB);
  await send("rows", "document", document, CompressionTypes.GZIP);
  expect(await hashesIn(client)).toEqual(sent);
  isDone = true;
  await Promise.all(load);
  other.close();
  expect((await client.status()).term).toBe(term);
});

test("other topics keep their limit, and a batch that unpacks to too much is too large", async () => {
  const plain = kafka.producer();
  await plain.connect();
  const refusal = (value: Buffer, compression = 0) =>
    expect(plain.send({ topic: "rows", compression, messages: [{ value }] })).rejects;
  await refusal(randomBytes(2 * MIB)).toMatchObject({ code: 10 });
  await refusal(Buffer.alloc(200 * MIB), CompressionTypes.GZIP).toMatchObject({ code: 10 });
  await plain.disconnect();
  const refused = client.topic("rows").append([{ value: randomBytes(8 * MIB) }]);
  await expect(refused).rejects.toMatchObject({ code: "record-too-large" });
});

test("a Kafka consumer reads them", async () => {
  const consumer = kafka.consumer({ groupId: "reader" });
  await consumer.subscribe({ topics: ["scans", "rows"], fromBeginning: true });
  const found: Record<string, string[]> = { scans: [], rows: [] };
  await consumer.run({
    eachMessage: async ({ topic, message }) => void found[topic]?.push(hashOf(message.value)),
  });
  await until(() => Object.values(found).flat().length === 4, 2 * MINUTE);
  await consumer.disconnect();
  expect(found).toEqual(sent);
});

test("compaction erases one within its deadline", { timeout: 10 * MINUTE }, async () => {
  sent.scans.splice(1, 1);
  const isErased = async () => {
    await new Promise((resolve) => setTimeout(resolve, 10_000));
    const { value } = await client.topic("scans").read({ from: 1, limit: 1 }).next();
    return value?.offset === 2;
  };
  await until(isErased, 8 * MINUTE);
});

test("a mirror copies them", { timeout: 5 * MINUTE }, async () => {
  const target = await startAlone(["--bootstrap", "--data-dir", "copy"], ports[2]);
  const flags = ["--from-profile", profile, "--to-profile", target, "--topics", "scans,rows"];
  const mirrored = await cairn(["mirror", ...flags]);
  expect(mirrored.code, mirrored.stderr).toBe(0);
  const reader = connect({ profile: target });
  const found = await hashesIn(reader);
  reader.close();
  // The mirror may have read a member that has not compacted yet.
  expect([found.scans.at(0), found.scans.at(-1), found.rows]).toEqual([...sent.scans, sent.rows]);
});

test("a backup restores them, and REST reads them", { timeout: 5 * MINUTE }, async () => {
  const saved = await cairn(["backup", "--to", "saved", "--profile", profile], { cwd: folder });
  expect(saved.code, saved.stderr).toBe(0);
  const restored = await cairn(["restore", "saved", "restored", "--json", "--node-name", "n1"], {
    cwd: folder,
  });
  expect(restored.code, restored.stderr).toBe(0);
  const flags = [
    "--data-dir",
    "restored",
    "--cluster-id",
    JSON.parse(restored.stdout).to.clusterId,
  ];
  const reader = connect({
    profile: await startAlone([...flags, "--rest-addr", `127.0.0.1:${ports[4]}`], ports[3]),
  });
  const found = await hashesIn(reader);
  reader.close();
  expect([found.scans.at(0), found.scans.at(-1), found.rows]).toEqual([...sent.scans, sent.rows]);

  const { ca, subjects } = cluster.profile();
  const files = { ca, ...subjects["root"] };
  const pems = Object.fromEntries(
    Object.entries(files).map(([name, file]) => [name, readFileSync(file)]),
  );
  const url = `https://127.0.0.1:${ports[4]}/topics/scans/records/0`;
  const response = await new Promise<IncomingMessage>((resolve) => get(url, pems, resolve));
  const { record } = (await json(response)) as { record: { value: string } };
  expect(hashOf(Buffer.from(record.value, "base64"))).toBe(sent.scans[0]);
});
