// A program that does one task with the client library of some build, and prints its figures as one line
// of JSON. nodes.ts starts it. It loads nothing of this build, which may not be the measured one.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { CairnClient } from "../../src/client/client.ts";

export interface Pace {
  readonly jobs: number;
  /** Null for one after the other. */
  readonly perSecond: number | null;
}

export type ClientTask =
  /** Returns the median time from an append to its handler, for each pace. With `stays`, the worker waits on. */
  | { readonly kind: "jobs"; readonly paces: readonly Pace[]; readonly stays?: boolean }
  /** Returns the records a second of each pass. */
  | {
      readonly kind: "replay";
      readonly topic: string;
      readonly records: number;
      readonly passes: number;
    }
  /** Fills a compacted topic with JSON values. */
  | { readonly kind: "keys"; readonly keys: number }
  /** Loads that topic, and returns the CPU time of all threads in milliseconds. */
  | { readonly kind: "load"; readonly into: "table" | "map"; readonly keys: number }
  | { readonly kind: "create"; readonly topics: readonly string[] }
  /** Appends so much to another topic that a segment ends. */
  | { readonly kind: "fill"; readonly bytes: number };

const JOB_BYTES = 256;
const KEYS_PER_APPEND = 2000;
const FILLER_BYTES = 500_000;
/** After the first job, which shows that the worker has started. */
const SETTLE_MS = 500;

async function runJobs(client: CairnClient, paces: readonly Pace[]): Promise<number[]> {
  await client.createTopic("jobs", { partitions: 1 });
  let delaysMs: number[] = [];
  const handle = (job: { text(): string }) =>
    void delaysMs.push(performance.now() - Number(job.text()));
  void client.group("workers").work("jobs", handle, { order: "key", concurrency: 32 });
  const medianMs = async ({ jobs, perSecond }: Pace): Promise<number> => {
    delaysMs = [];
    for (let nth = 0, began = performance.now(); nth < jobs; nth++) {
      const waitMs = began + (1000 * nth) / (perSecond ?? Infinity) - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      await client.topic("jobs").append([{ value: `${performance.now()}`.padEnd(JOB_BYTES) }]);
    }
    while (delaysMs.length < jobs) await sleep(5);
    return delaysMs.sort((a, b) => a - b)[jobs >> 1] as number;
  };
  await medianMs({ jobs: 1, perSecond: null });
  await sleep(SETTLE_MS);
  const medians: number[] = [];
  for (const pace of paces) medians.push(await medianMs(pace));
  return medians;
}

async function replayRate(client: CairnClient, topic: string, records: number): Promise<number> {
  const began = performance.now();
  let count = 0;
  for await (const _ of client.topic(topic).read()) count++;
  if (count !== records) throw new Error(`the replay has ${count} records, not ${records}`);
  return (1000 * count) / (performance.now() - began);
}

async function appendKeys(client: CairnClient, keys: number): Promise<void> {
  await client.createTopic("accounts", { partitions: 3, settings: { cleanup: "compact" } });
  for (let first = 0; first < keys; first += KEYS_PER_APPEND) {
    const records = Array.from({ length: Math.min(KEYS_PER_APPEND, keys - first) }, (_, at) => {
      const id = first + at;
      return { key: `account-${id}`, value: JSON.stringify({ owner: `user-${id}`, cents: id }) };
    });
    await client.topic("accounts").append(records);
  }
}

async function loadCpuMs(
  client: CairnClient,
  into: "table" | "map",
  keys: number,
): Promise<number> {
  const readIntoMap = async () => {
    const [map, decoder] = [new Map<string, unknown>(), new TextDecoder()];
    for await (const record of client.topic("accounts").read())
      map.set(decoder.decode(record.key), record.json());
    return map;
  };
  await client.describeTopic("accounts");
  const before = process.cpuUsage();
  const { size } = await (into === "map"
    ? readIntoMap()
    : client.table(client.topic("accounts", { codec: "json" })));
  const { user, system } = process.cpuUsage(before);
  if (size !== keys) throw new Error(`the ${into} has ${size} keys, not ${keys}`);
  return (user + system) / 1000;
}

async function run(client: CairnClient, task: ClientTask): Promise<number[]> {
  const figures: number[] = [];
  switch (task.kind) {
    case "jobs":
      return runJobs(client, task.paces);
    case "replay":
      while (figures.length < task.passes)
        figures.push(await replayRate(client, task.topic, task.records));
      return figures;
    case "keys":
      await appendKeys(client, task.keys);
      return figures;
    case "load":
      return [await loadCpuMs(client, task.into, task.keys)];
    case "create":
      for (const topic of task.topics) await client.createTopic(topic, { partitions: 1 });
      return figures;
    case "fill":
      await client.createTopic("filler", { partitions: 1 });
      for (let left = task.bytes; left > 0; left -= FILLER_BYTES)
        await client.topic("filler").append([{ value: "".padEnd(FILLER_BYTES) }]);
      return figures;
  }
}

const { build, certificates, addresses, task } = JSON.parse(process.argv[2] as string);
const library = createRequire(path.join(build, "package.json")).resolve("cairnlog/client");
const { connect }: typeof import("../../src/client/client.ts") = await import(library);
const pem = (name: string) => readFileSync(path.join(certificates, name));
const credentials = {
  ca: pem("ca.pem"),
  cert: pem("root-client.pem"),
  key: pem("root-client-key.pem"),
};
const figures = await run(connect({ addresses, credentials }), task);
process.on("disconnect", () => process.exit());
process.stdout.write(`${JSON.stringify(figures)}\n`, () => task.stays === true || process.exit());
