// One seed always gives the same run: the same digest twice in one process, in two processes, and
// in any environment.

import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { Trace } from "../../../sim/observe/trace.ts";
import { drawPlan, drawSeed } from "../../../sim/plan/swarm.ts";
import { runPlan } from "../../../sim/run.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";
import { someOf } from "../../effort.ts";

/** Compiled by `npm test` before the tests run. */
const PROGRAM = fileURLToPath(new URL("../../../sim/main.ts", import.meta.url));

interface Surroundings {
  readonly flags?: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
  readonly directory?: string;
}

function digestElsewhere(seed: string, surroundings: Surroundings): string {
  const { flags = [], variables = {}, directory } = surroundings;
  const run = spawnSync(process.execPath, [...flags, PROGRAM, "--seed", seed, "--json"], {
    encoding: "utf8",
    env: { ...process.env, ...variables },
    ...(directory === undefined ? {} : { cwd: directory }),
  });
  expect(run.stderr).toBe("");
  const report = JSON.parse(run.stdout) as { seed: string; digest: string };
  expect(report.seed).toBe(seed);
  return report.digest;
}

describe("a seed", () => {
  test("gives the same report twice in one process", () => {
    for (const seed of someOf(["1", "3", "56"], 2)) {
      const [first, again] = [runPlan(drawPlan(seed)), runPlan(drawPlan(seed))];
      expect(again).toEqual(first);
      expect(first.digest).toMatch(/^[0-9a-f]{16}$/);
    }
  });

  test("gives the same digest with any observers", () => {
    const unwatched = runPlan(drawPlan("15")).digest;
    expect(runPlan(drawPlan("15"), [new Trace()]).digest).toBe(unwatched);
  });

  test("gives another digest than another seed, or a plan with one difference", () => {
    const plan = drawPlan("11");
    const digest = runPlan(plan).digest;
    expect(runPlan(drawPlan("15")).digest).not.toBe(digest);
    expect(runPlan({ ...plan, healAtMs: plan.healAtMs + 100 }).digest).not.toBe(digest);
  });

  test("gives the same digest in any process, time zone, locale, directory and hash seed", async () => {
    const { digest: here } = await runPlanAsync(drawSeed("42", "quick"));
    const elsewhere: Surroundings[] = [
      {},
      {
        variables: { TZ: "Pacific/Kiritimati", LANG: "tr_TR.UTF-8", LC_ALL: "tr_TR.UTF-8" },
        directory: tmpdir(),
        flags: ["--hash-seed=12345", "--random-seed=7"],
      },
    ];
    for (const surroundings of elsewhere) expect(digestElsewhere("42", surroundings)).toBe(here);
  });
});
