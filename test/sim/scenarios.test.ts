// The plans in scenarios/. Each runs under one seed after the other, until a run reaches the situation
// that the plan names, and all of those runs must be safe. A situation that few seeds reach belongs in
// scripts.test.ts.

import { globSync, readFileSync, writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { readPlan } from "../../sim/commands/command-line.ts";
import { scenariosIn } from "../../sim/commands/scenarios.ts";
import { parseExpectation } from "../../sim/plan/expectation.ts";
import { decodePlan } from "../../sim/plan/plan.ts";
import { runPlanAsync } from "../../sim/run-async.ts";
import { situation, trySeeds } from "../seeds.ts";

const FILES = scenariosIn("scenarios");

describe("the scenarios", () => {
  test("are found without their subject's folder", () => {
    for (const [name, file] of FILES)
      expect(readPlan(`scenarios/${name}.json`)).toEqual(readPlan(file));
    expect(() => readPlan("scenarios/unknown.json")).toThrow("scenarios/unknown.json");
  });

  // A line such as `logs old-name = 0` would hold for ever.
  test("name only log events, conditions and faults that the core has", () => {
    const core = globSync("src/core/**/*.ts")
      .map((file) => readFileSync(file, "utf8"))
      .join();
    const names = [...FILES.values()]
      .map(readPlan)
      .flatMap((plan) => [...(plan.situation ?? []), ...(plan.outcome ?? [])])
      .map((line) => parseExpectation(line).counted)
      .flatMap((event) => /(?:logs|suffers|refuses\S*|fails) ([a-z-]+)$/.exec(event)?.[1] ?? []);
    expect(names).toContain("copy-waits");
    expect(names.filter((name) => !core.includes(`"${name}"`))).toEqual([]);
  });

  test.each([...FILES])("%s", async (name, file) => {
    const plan = readPlan(file);
    expect(plan.why.length).toBeGreaterThan(0);
    expect(plan.situation?.length).toBeGreaterThan(0);
    const reached = await trySeeds(plan.seed, async (seed) => {
      const { violation, verdict, counts, missed } = await runPlanAsync({ ...plan, seed });
      expect(violation).toBeNull();
      expect(counts.lost).toBe(0);
      situation(() => expect(missed?.part === "situation" ? missed.lines : []).toEqual([]));
      expect(missed).toBeUndefined();
      expect(verdict).toBe("pass");
      return seed;
    });
    if (reached === plan.seed) return;
    if (process.env["CAIRN_RECORD_SEEDS"] === "1")
      writeFileSync(file, readFileSync(file, "utf8").replace(/(?<="seed": ")[^"]*/, reached));
    else
      process.stderr.write(`${name} needs another seed: run this test with CAIRN_RECORD_SEEDS=1\n`);
  });
});

test("a large batch brings no space to a disk that stays full", async () => {
  const plan = JSON.parse(
    readFileSync(FILES.get("large-batch-waits-for-added-space") ?? "", "utf8"),
  );
  plan.operations.push({
    kind: "append",
    client: 2,
    atMs: 700,
    bytes: 1400,
    times: 60,
    everyMs: 10,
  });
  // A smaller disk would get space for its checkpoints.
  plan.disk.capacityBytes = 108_000;
  const untrimmed = decodePlan(JSON.stringify({ ...plan, makesRoomAfterMs: 60_000 }));
  const { violation } = await runPlanAsync(untrimmed);
  expect(violation).toMatchObject({
    property: "recovers-after-healing",
    facts: ["n0 has no room on its disk", expect.any(String)],
  });
});

test.each([
  ["large-batch-on-a-filled-disk", "recovers-after-healing"],
  ["large-batch-on-a-filled-majority", "recovers-after-healing"],
  ["wrong-key-after-the-last-object", "object-encrypted"],
])("the known failure %s still occurs", async (name, property) => {
  const file = new URL(`known-failures/${name}.json`, import.meta.url);
  const plan = decodePlan(readFileSync(file, "utf8"));
  const fails = async (seed: string) => (await runPlanAsync({ ...plan, seed })).violation?.property;
  const saved = await fails(plan.seed);
  // Readers replay the file as it is. A change that shifts the run needs another seed in it.
  for (let nth = 1; saved === undefined && nth <= 40; nth++)
    expect(await fails(`${nth}`), `write the seed "${nth}" into ${name}.json`).toBeUndefined();
  expect(saved).toBe(property);
});
