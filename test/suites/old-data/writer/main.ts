// Lets an earlier build write its folder of test/suites/old-data: `node test/suites/old-data/writer/main.ts 0.7`.
// It needs the history of the repository.

import { once } from "node:events";
import { cpSync, mkdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { brotliCompressSync, constants } from "node:zlib";
import { encode } from "@msgpack/msgpack";
import { OLD_CLUSTERS, type OldClusterName } from "../../../../sim/plan/old-clusters.ts";
import { MemoryStore } from "../../../backup/memory-store.ts";
import { answer } from "../../../backup/s3-server.ts";
import { BUILDS, END_MS, KEY, PASSWORD } from "../builds.ts";
import { readContent, TAIL_CURSOR } from "../content.ts";
import { OldAgents, waitUntil } from "./old-agents.ts";
import { writeEarlier, writeLater } from "./workload.ts";

const DAY_MS = 86_400_000;
const name = process.argv[2] as keyof typeof BUILDS;
const build = BUILDS[name];
if (build === undefined) throw new Error(`name one of ${Object.keys(BUILDS).join(", ")}`);
const { featureLevel } = build;
const { producersMax = 10_000 } = OLD_CLUSTERS[name as OldClusterName] ?? {};
const port = 18_900 + 10 * Object.keys(BUILDS).indexOf(name);
const agents = new OldAgents(build.commit, port, featureLevel >= 1);
const hasFile = (pattern: RegExp, folder = "n0") =>
  Object.keys(agents.read(folder)).some((file) => pattern.test(file));

async function prepare(): Promise<void> {
  await agents.makeCertificates();
  writeFileSync(agents.pathOf("key"), `${KEY}\n`);
  agents.keepHistory();
  if (featureLevel === 1) agents.flags.push("--feature-level=1");
  if (featureLevel >= 1) {
    mkdirSync(agents.pathOf("users"));
    await agents.run("users add root --file users/users.txt", `${PASSWORD}\n`);
    agents.flags.push("--kafka-users-file=users/users.txt");
  }
  if (build.objects !== null) {
    mkdirSync(agents.pathOf("objects"));
    agents.flags.push("--offload-to=objects");
  }
  if (build.objects === "encrypted") agents.flags.push("--offload-key-file=key");
}

/** All clocks are far ahead at first, so that a later leader sets log time back. */
async function runWithWrongClocks(): Promise<void> {
  agents.setClock(END_MS + 400 * DAY_MS);
  const client = await agents.startFounders();
  await client.append([{ value: "from the future" }]);
  client.close();
  await agents.stopAll();
}

async function runEarlier(): Promise<void> {
  agents.setClock(END_MS - 9 * DAY_MS);
  const lowered = { ROUND_MS: 200, DOUBT_MS: 1200, RANGES_MAX: 2, OBJECT_BYTES_MIN: 1000 };
  agents.constants = { ...lowered, PRODUCERS_MAX: producersMax };
  const client = await agents.startFounders();
  await sleep(3000);
  await writeEarlier(agents, client, build);
  if (name === "0.1b") {
    agents.start(3);
    await waitUntil("n3 runs", () => hasFile(/manifest/, "n3"));
    await agents.ask(`admin add n3 ${agents.addresses[3]}`);
    await client.append([{ value: "with n3" }]);
    await agents.ask("admin remove n3");
    await agents.stop(3);
  }
  if (featureLevel >= 2) await waitUntil("n0 has an archive", () => hasFile(/\.archive$/));
  if (build.objects !== null) await waitUntil("objects", () => hasFile(/\/\d+\//, "objects"));
  // For compaction, and until the archive is cold enough to be packed.
  await sleep(build.hasTopics ? 20_000 : 0);
  client.close();
  await agents.stopAll();
}

/** Returns the objects of a backup. */
async function backUpToBucket(): Promise<Record<string, Uint8Array>> {
  const store = new MemoryStore();
  store.nowMs = END_MS;
  const server = createServer((request, response) => {
    // The server demands this header, which 0.1b does not send.
    request.headers["content-md5"] ??= "";
    void answer(s3, request, response);
  });
  server.on("checkContinue", (request, response) => server.emit("request", request, response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const s3 = { endpoint, store, accessKey: "first", fault: null };
  agents.environment = {
    AWS_ACCESS_KEY_ID: s3.accessKey,
    AWS_SECRET_ACCESS_KEY: "secret",
    AWS_REGION: "us-east-1",
    AWS_EC2_METADATA_DISABLED: "true",
  };
  const key = build.bucket === "encrypted" ? " --key-file key" : "";
  await agents.ask(`backup --to s3://vault/orders --s3-endpoint ${endpoint}${key}`);
  server.close().closeAllConnections();
  return Object.fromEntries([...store.objects].map(([object, { bytes }]) => [object, bytes]));
}

/** n2 stops first, n1 is killed later, and n0 stops with an entry that no other member has. */
async function runLastHour() {
  agents.setClock(END_MS - 3_600_000);
  agents.constants = { PRODUCERS_MAX: producersMax };
  const client = await agents.startFounders();
  await agents.stop(2);
  await writeLater(client, build);
  await agents.ask("backup --to backup");
  const bucket = build.bucket === null ? {} : await backUpToBucket();
  const expected = await readContent(client, build);
  const impatient = await agents.connect({ timeoutMs: 1500 });
  await impatient.checkTail();
  await agents.stop(1, "SIGKILL");
  await impatient.commitCursor(TAIL_CURSOR, 20).catch(() => undefined);
  for (const each of [client, impatient]) each.close();
  await agents.stopAll();
  return { bucket, expected };
}

/** A copy of n2 loses the end of its log, and notes that in its hard state. */
async function loseTail(): Promise<void> {
  cpSync(agents.pathOf("n2"), agents.pathOf("n2-whole"), { recursive: true });
  const store = Object.keys(agents.read("n2")).findLast((file) => file.endsWith(".store"));
  truncateSync(agents.pathOf(`n2/${store}`), 4096);
  agents.start(2);
  await waitUntil("n2 notes its loss", () => agents.read("n2")["hard-state"]?.[11] === 2);
  await sleep(1000);
  await agents.stopAll();
  cpSync(agents.pathOf("n2"), agents.pathOf("n2-lost-tail"), { recursive: true });
  rmSync(agents.pathOf("n2"), { recursive: true });
  cpSync(agents.pathOf("n2-whole"), agents.pathOf("n2"), { recursive: true });
}

function readFolders(...names: string[]) {
  const folders = names.map((folder) => [folder, agents.read(folder)] as const);
  return Object.fromEntries(folders.filter(([, files]) => Object.keys(files).length > 0));
}

function store(file: string, content: unknown): void {
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24 };
  writeFileSync(file, brotliCompressSync(encode(content), { params }));
}

try {
  await prepare();
  if (name === "0.1b") await runWithWrongClocks();
  await runEarlier();
  const { bucket, expected } = await runLastHour();
  if (name === "0.1a") {
    await loseTail();
    await agents.run("restore backup restored --node-name a");
  }
  const target = path.join(import.meta.dirname, "..", name);
  mkdirSync(target, { recursive: true });
  const folders = readFolders("history", "n0", "n1", "n2", "n3", "n2-lost-tail", "objects");
  if (build.objects !== "encrypted")
    store(`${target}/cluster.br`, { addresses: agents.addresses, folders });
  store(`${target}/backups.br`, {
    ...readFolders("backup", "restored", "objects", "users"),
    bucket,
  });
  writeFileSync(`${target}/expected.json`, `${JSON.stringify(expected, null, 2)}\n`);
  rmSync(agents.folder, { recursive: true });
} catch (error) {
  console.error(`The logs are in ${agents.folder}.`, error);
  await agents.stopAll("SIGKILL");
  process.exit(1);
}
