// The profile "quick": which seeds run a whole plan, and what the excerpts of the others contain.

import { expect, test } from "vitest";
import { describeWeakBatch } from "../../sim/checks/non-vacuity.ts";
import { decodePlan, encodePlan, type Plan } from "../../sim/plan/plan.ts";
import { drawPlan, drawUnmixedPlan } from "../../sim/plan/swarm.ts";
import { runPlan } from "../../sim/run.ts";

const SEEDS = Array.from({ length: 90 }, (_, seed) => seed);
const EXCERPTS = SEEDS.filter((seed) => seed % 3 !== 2).map((seed) => drawPlan(`${seed}`, "quick"));

test("two of nine seeds have the plan with topics that the profile swarm draws", () => {
  for (const seed of SEEDS.filter((each) => each % 9 === 2 || each % 9 === 8).map(String))
    expect(drawPlan(seed, "quick")).toEqual(drawPlan(seed, "swarm"));
});

test("one of nine seeds has a whole plan without topics", () => {
  for (const seed of SEEDS.filter((each) => each % 9 === 5).map(String)) {
    const { healAtMs, soloSteps } = drawUnmixedPlan(seed, "quick");
    expect(healAtMs).toBeGreaterThan(6000);
    expect(soloSteps).toBeUndefined();
  }
});

test("an excerpt has the cluster of its whole plan, and heals earlier", () => {
  for (const excerpt of EXCERPTS) {
    const whole = drawUnmixedPlan(excerpt.seed, "swarm");
    for (const key of ["nodes", "founders", "disk"] as const)
      expect(excerpt[key]).toEqual(whole[key]);
    expect(excerpt.healAtMs).toBeLessThan(whole.healAtMs);
    expect(decodePlan(encodePlan(excerpt))).toEqual(excerpt);
  }
});

test("excerpts have episodes, random faults or a last situation, but only one of these", () => {
  const partOf = ({ mishaps, calmAtMs }: Plan) => {
    // The outage and each episode begin with a guided respite.
    const hasEpisodes = mishaps.filter((row) => row.kind === "respite" && row.isGuided).length > 1;
    return `${hasEpisodes ? "episodes" : ""}${calmAtMs === undefined ? "" : "ending"}` || "random";
  };
  expect(new Set(EXCERPTS.map(partOf))).toEqual(new Set(["episodes", "ending", "random"]));
  const kinds = EXCERPTS.flatMap(({ mishaps }) => mishaps.map(({ kind }) => kind));
  expect(new Set(kinds).size).toBeGreaterThan(20);
});

test("excerpts pass, and meet the faults that a batch requires", { timeout: 120_000 }, () => {
  const reports = EXCERPTS.slice(0, 12).map((plan) => runPlan(plan));
  expect(reports.filter(({ verdict }) => verdict !== "pass")).toEqual([]);
  expect(describeWeakBatch(reports.map(({ counts }) => counts))).toBeNull();
});
