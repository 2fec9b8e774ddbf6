// A small team's load from librdkafka: 200 single appends a second to 50 partitions with ten consumers
// in two groups, then a burst, a replay and a backup. It fails if a record is refused, or a reader misses one.

import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type KcatProcess, succeeds } from "../kafka/kcat.ts";
import type { Size } from "../row.ts";
import type { Trial } from "./trial.ts";

const TOPICS = ["t0", "t1", "t2", "t3", "t4"];
const GROUPS = ["g0", "g1"];
/** For each topic. */
const STEADY_EVERY_MS = 25;
const BURST_RECORDS = 40_000;
const SINGLES = {
  "batch.num.messages": 1,
  "linger.ms": 0,
  "queue.buffering.max.messages": 500,
  "max.in.flight": 12,
};
const SIZES = {
  quick: { steadyMs: 5000, idleMs: 45_000 },
  usual: { steadyMs: 60_000, idleMs: 120_000 },
};

export async function runTeamLoad(trial: Trial, size: Size, count: number): Promise<void> {
  const { agents } = trial;
  const { steadyMs, idleMs } = size === "quick" ? SIZES.quick : SIZES.usual;
  const steadyRecords = steadyMs / STEADY_EVERY_MS;
  await trial.start(count);
  for (const topic of TOPICS) await agents.run("topics", "create", topic, "--partitions=10");
  await sleep(10_000);
  trial.note("at the start");
  let consumed = 0;
  for (const group of GROUPS.flatMap((name) => TOPICS.map(() => name))) {
    const words = ["-u", "-f", ".", "-G", group, ...TOPICS];
    trial
      .client(words, { "auto.offset.reset": "earliest" })
      .stdout.on("data", ({ length }: Buffer) => {
        consumed += length;
      });
  }
  await produce(trial, steadyRecords, STEADY_EVERY_MS);
  trial.note("under the steady load");
  const began = performance.now();
  await produce(trial, BURST_RECORDS, 0);
  const rate = (1000 * TOPICS.length * BURST_RECORDS) / (performance.now() - began);
  trial.note("after the burst");
  const records = steadyRecords + BURST_RECORDS;
  if ((await trial.kcat.read("t0")) !== records) throw new Error("the replay has missed records");
  trial.note("after the replay");
  await agents.run("backup", "--to", path.join(agents.folder, "backup"));
  trial.note("after the backup");
  await sleep(idleMs);
  trial.note("idle again");
  if (consumed < records * TOPICS.length * GROUPS.length)
    throw new Error("the consumers have missed records");
  trial.figures.push(["appends in the burst", rate, "a second"]);
}

async function produce(trial: Trial, count: number, everyMs: number): Promise<void> {
  const producers = TOPICS.map((topic) => trial.client(["-P", "-K:", "-t", topic], SINGLES));
  const feed = async ({ stdin }: KcatProcess) => {
    // `succeeds` reports a producer that has ended.
    stdin.on("error", () => undefined);
    for (let nth = 0, began = performance.now(); nth < count; nth++) {
      stdin.write(`${nth}:${String(nth).padStart(200, "0")}\n`);
      if (everyMs > 0) await sleep(Math.max(0, began + nth * everyMs - performance.now()));
    }
    stdin.end();
  };
  await Promise.all([...producers.map(succeeds), ...producers.map(feed)]);
}
