// Many seeds in child processes give the same reports, in the same order, as one after another in
// one process.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";

import { runBatch } from "../../../sim/commands/batch.ts";
import { buildBroken } from "../../suites/mutants/build.ts";
import { applies, mutantNamed } from "../../suites/mutants/catalogue.ts";

/** Compiled by `npm test` before the tests run. */
const PROGRAM = fileURLToPath(new URL("../../../sim/main.ts", import.meta.url));

test("a batch gives the same reports with two processes as with one", async () => {
  const seeds = ["14", "15", "16"];
  const done: string[] = [];
  const { timed: here } = await runBatch(seeds, 1, {
    ended: ({ report }) => done.push(report.seed),
  });
  expect(done).toEqual(seeds);
  const args = ["--seeds", "3", "--from", "14", "--jobs", "2", "--json"];
  const run = spawnSync(process.execPath, [PROGRAM, ...args], { encoding: "utf8" });
  expect(run.stderr.replace(/^progress: .*\n/gm, "")).toBe("");
  const there = run.stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(there).toMatchObject(here.map(({ report }) => report));
});

test("an interrupted batch returns the reports that are done, and the seed that was running", async () => {
  const interrupted = new AbortController();
  const began = (seed: string) => seed === "15" && setImmediate(() => interrupted.abort());
  const result = await runBatch(["14", "15", "16"], 1, { began }, "quick", interrupted.signal);
  expect(result.timed.map(({ report }) => report.seed)).toEqual(["14"]);
  expect(result.running).toEqual(["15"]);
});

const CANARY = "duplicate-sequence-accepted";

test.skipIf(!applies(CANARY))("a failing seed is named at once, and outlives SIGTERM", async () => {
  const broken = await buildBroken(mutantNamed(CANARY));
  onTestFinished(broken.remove);
  const args = [`${broken.dist}/sim/main.js`, "--seeds", "50", "--profile", "swarm"];
  const batch = spawn(process.execPath, args, { detached: true });
  onTestFinished(() => void batch.kill());
  let [output, seed] = ["", ""];
  batch.stdout.on("data", (text) => {
    output += text;
    if (seed !== "") return;
    seed = /^FAILED seed (\d+) /m.exec(output)?.[1] ?? "";
    // As `timeout` does, to the batch and its workers.
    if (seed !== "") process.kill(-(batch.pid as number), "SIGTERM");
  });
  expect(await once(batch, "close")).toEqual([expect.any(Number), null]);
  expect(output).toContain(`failing seeds: ${seed} `);
  expect(output).toMatch(/^FAIL .* seeds left$/m);
});
