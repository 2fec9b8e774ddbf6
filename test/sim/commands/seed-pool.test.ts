// Worker processes that die, hang or run out of memory: only the seed that they ran fails, and the
// others continue.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";

import { runSeeds, type SeedOutcome } from "../../../sim/commands/seed-pool.ts";

const UNRULY = `
process.on("message", ({ seed }) => {
  if (seed === "throws") throw new TypeError("seed 7 is not to its taste");
  if (seed === "exits") process.exit(9);
  if (seed === "hangs") for (;;);
  if (seed === "hoards") for (const all = []; ; ) all.push(new Array(1e6).fill({}));
  process.send({ report: { seed }, wallMs: 1 });
});
process.on("disconnect", () => process.exit());
`;

const HOUR_MS = 3_600_000;

let folder = "";
let program = "";

beforeAll(() => {
  folder = mkdtempSync(path.join(tmpdir(), "cairn-pool-"));
  program = path.join(folder, "worker.mjs");
  writeFileSync(program, UNRULY);
});

afterAll(() => rmSync(folder, { recursive: true }));

async function run(seeds: readonly string[], timeoutMs: number, signal?: AbortSignal) {
  const outcomes: SeedOutcome[] = [];
  const left = [...seeds];
  const next = () => {
    const seed = left.shift();
    return seed === undefined ? null : ({ seed, profile: "swarm" } as const);
  };
  const received = (outcome: SeedOutcome) => void outcomes.push(outcome);
  const bounds = { program, jobs: 1, timeoutMs, heapMbMax: 64 };
  await runSeeds(next, received, { ...bounds, ...(signal === undefined ? {} : { signal }) });
  return outcomes;
}

test("a worker that dies is reported with its seed and the reason, and another one continues", async () => {
  const [one, thrown, exited, last] = await run(["1", "throws", "exits", "2"], HOUR_MS);
  expect(one).toMatchObject({ kind: "report", seed: "1" });
  expect(thrown).toMatchObject({
    kind: "died",
    seed: "throws",
    why: "TypeError: seed 7 is not to its taste (exit 1)",
  });
  expect(exited).toMatchObject({ kind: "died", seed: "exits", why: "exit 9" });
  expect(last).toMatchObject({ kind: "report", seed: "2" });
});

test("a worker that runs out of memory is reported with its seed", {
  timeout: 60_000,
}, async () => {
  const [hoarded, last] = await run(["hoards", "2"], HOUR_MS);
  expect(hoarded).toMatchObject({ kind: "died", seed: "hoards" });
  expect(hoarded?.kind === "died" ? hoarded.why : "").toMatch(/heap out of memory/);
  expect(last).toMatchObject({ kind: "report", seed: "2" });
});

test("a seed that does not end is stopped after its time, and the next one is run", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const outcomes = run(["hangs", "2"], 1000);
  expect(vi.getTimerCount()).toBe(1);
  vi.advanceTimersByTime(1000);
  const [hung, last] = await outcomes;
  expect(hung).toMatchObject({ kind: "late", seed: "hangs" });
  expect(last).toMatchObject({ kind: "report", seed: "2" });
});

test("an abort ends the runs in progress, and reports none of them", async () => {
  const interrupted = new AbortController();
  const outcomes = run(["hangs", "2"], HOUR_MS, interrupted.signal);
  setTimeout(() => interrupted.abort(), 200);
  expect(await outcomes).toEqual([]);
});
