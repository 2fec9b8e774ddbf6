// One node with everything on: TLS, a full table of producers, compaction, and encrypted backups and
// offloading to S3. The background work begins with a backlog, and goes on after a kill.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { withSlowStore } from "../archive/slow-store.ts";
import type { Properties } from "../kafka/brokers.ts";
import { succeeds } from "../kafka/kcat.ts";
import type { Trial } from "./trial.ts";

/** Each producer writes to each partition. They take 90 % of `table-bytes`. */
const [PRODUCERS, PARTITIONS] = [54, 500];
const PRODUCERS_AT_ONCE = 9;
/** Each key is written twice. */
const KEYS = 200_000;
/** For the topic that stays local, and for the one that is offloaded. */
const RECORDS = 15_000;
const RECORD_BYTES = 10_000;
const WAIT_MS_MAX = 1_800_000;

export function runEverything(trial: Trial): Promise<void> {
  const { agents } = trial;
  const keyFile = path.join(agents.folder, "key");
  writeFileSync(keyFile, randomBytes(32).toString("hex"), { mode: 0o600 });
  return withSlowStore(async ({ endpoint }) => {
    await trial.start(1, [
      ...["--s3-endpoint", endpoint, "--backup-every", "1m"],
      ...["--offload-to", "s3://bench/objects", "--offload-key-file", keyFile],
      ...["--backup-to", "s3://bench/backups", "--backup-key-file", keyFile],
    ]);
    trial.note("at the start");
    await fillProducers(trial);
    trial.note("with a full table of producers");
    await fillTopics(trial);
    trial.note("after the appends");
    await agents.run("topics", "configure", "events", "--local-retention=1s");
    await until("offloading", () => isMostlyOffloaded(trial));
    await awaitBackups(trial);
    trial.note("after offloading and a backup");
    await agents.restart();
    trial.note("after a kill");
    await awaitBackups(trial);
    await until("compaction", async () => (await trial.kcat.read("prices")) === KEYS);
    trial.note("after compaction and another backup");
    if ((await trial.kcat.read("events")) !== RECORDS)
      throw new Error("the replay has missed records");
    trial.note("after a replay from the store");
  });
}

async function fillProducers(trial: Trial): Promise<void> {
  await trial.agents.run("topics", "create", "tenants", `--partitions=${PARTITIONS}`);
  // librdkafka chooses the partition by the CRC of the key.
  const lines = new Map<number, string>();
  for (let key = 0; lines.size < PARTITIONS; key++)
    lines.set(crc32(`${key}`) % PARTITIONS, `${key}:value\n`);
  const one = () => produce(trial, "tenants", lines.values(), { "enable.idempotence": true });
  for (let done = 0; done < PRODUCERS; done += PRODUCERS_AT_ONCE)
    await Promise.all(Array.from({ length: PRODUCERS_AT_ONCE }, one));
}

async function fillTopics(trial: Trial): Promise<void> {
  await trial.agents.run("topics", "create", "prices", "--cleanup=compact");
  await produce(
    trial,
    "prices",
    linesOf(2 * KEYS, (nth) => `product-${nth % KEYS}:${nth}\n`),
  );
  const value = randomBytes(RECORD_BYTES / 2).toString("hex");
  for (const topic of ["parcels", "events"]) {
    await trial.agents.run("topics", "create", topic, "--partitions=3");
    await produce(
      trial,
      topic,
      linesOf(RECORDS, (nth) => `${nth}:${value}\n`),
    );
  }
}

function* linesOf(count: number, lineOf: (nth: number) => string): Generator<string> {
  for (let nth = 0; nth < count; nth++) yield lineOf(nth);
}

async function produce(
  trial: Trial,
  topic: string,
  lines: Iterable<string>,
  settings: Properties = {},
): Promise<void> {
  const producer = trial.client(["-P", "-K:", "-t", topic], settings);
  await Promise.all([succeeds(producer), pipeline(Readable.from(lines), producer.stdin)]);
}

/** The last records stay local until they are enough for an object. */
async function isMostlyOffloaded({ agents }: Trial): Promise<boolean> {
  const described = await agents.run("topics", "describe", "events", "--json");
  const partitions: { localStartOffset?: number }[] = JSON.parse(described).partitions;
  const offloaded = partitions.reduce((sum, each) => sum + (each.localStartOffset ?? 0), 0);
  return offloaded >= 0.9 * RECORDS;
}

/** Waits for the next backup that ends. */
export function awaitBackups({ agents }: Trial): Promise<void> {
  const before = agents.backups;
  return until("a backup", async () => agents.backups > before);
}

async function until(what: string, isDone: () => Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS_MAX; !(await isDone()); await sleep(5000))
    if (performance.now() > endMs) throw new Error(`${what} has not finished`);
}
