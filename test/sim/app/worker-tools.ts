// What the tests of workers share.

import { setTimeout as sleep } from "node:timers/promises";

import { type AppTools, simulateApp } from "../../../sim/sim.ts";
import type { CairnClient, TypedRecord } from "../../../src/client/client.ts";

export const numbers = (length: number) => Array.from({ length }, (_, n) => n);

export async function until(isTrue: () => boolean | Promise<boolean>) {
  while (!(await isTrue())) await sleep(50);
}

export async function fill(client: CairnClient, partitions: number, each: number) {
  await client.createTopic("jobs", { partitions, ifMissing: true });
  const records = numbers(each).map((n) => ({ value: `${n}` }));
  for (const partition of numbers(partitions))
    await client.topic("jobs").append(records, { partition });
}

export async function deadLetters(client: CairnClient) {
  const all: TypedRecord<string>[] = [];
  for await (const record of client.topic<string>("dead", { codec: "text" }).read())
    all.push(record);
  return all;
}

/** Runs without faults. */
export const calm =
  (body: (client: CairnClient, stop: AbortController, tools: AppTools) => Promise<void>) => () =>
    simulateApp(
      { seed: "1", faults: [] },
      (tools) => body(tools.connect(), new AbortController(), tools),
      { limitMs: 200_000 },
    ).then(() => undefined);

/** Collects the codes or messages of the calling process's warnings. */
export function warnings(part: "code" | "message" = "code"): string[] {
  const all: string[] = [];
  process.on("warning", (warning) => all.push(`${Object(warning)[part]}`));
  return all;
}

/** Runs without faults on a single node, which makes an hour cheap. */
export const alone = (body: Parameters<typeof calm>[0]) => () =>
  simulateApp(
    { seed: "1", nodes: 1, faults: [] },
    (tools) => body(tools.connect(), new AbortController(), tools),
    { limitMs: 4_000_000, runsTwice: false, checksCluster: false },
  ).then(() => undefined);
