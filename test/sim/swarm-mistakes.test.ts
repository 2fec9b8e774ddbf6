// Mistakes of operators in random plans: every kind occurs, and the swarm seeds have a few of
// them.

import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";

import { mayLoseMajority } from "../../sim/checks/lost-majority.ts";
import { mayFoundAgain, type Plan } from "../../sim/plan/plan.ts";
import type { Profile } from "../../sim/plan/profiles.ts";
import { drawPlan } from "../../sim/plan/swarm.ts";

function plansOf(profile: Profile, count: number): Plan[] {
  return Array.from({ length: count }, (_, seed) => drawPlan(String(seed), profile));
}

test("the plans of the profile have every kind of mistake, and every way to start a cluster", () => {
  const plans = plansOf("operator", 60);
  const kinds = new Set(plans.flatMap(({ mishaps }) => mishaps.map(({ kind }) => kind)));
  for (const kind of ["restart", "restore", "wrong-address", "address-reused"] as const)
    expect(kinds).toContain(kind);
  expect(plans.filter(({ bounded }) => bounded).every(mayFoundAgain)).toBe(true);
  const has = (what: (plan: Plan) => boolean) => plans.filter(what).length;
  expect(has(({ founders }) => founders === 1)).toBeGreaterThan(15);
  expect(has(({ second }) => second !== null)).toBeGreaterThan(10);
  expect(has(({ second }) => second?.sameNames === true)).toBeGreaterThan(2);
  expect(has(({ discovery }) => discovery !== null)).toBeGreaterThan(10);
});

test("in a few plans of the profile a majority has empty disks, and one node has not", () => {
  const plans = plansOf("operator", 120).filter(({ bounded }) => !bounded);
  expect(plans.length).toBeGreaterThan(4);
  expect(plans.length).toBeLessThan(24);
  for (const plan of plans) {
    expect(mayLoseMajority(plan)).toBe(true);
    const counts = plan.mishaps.map((mishap) => {
      return mishap.kind === "restart" ? mishap.emptied.length : 0;
    });
    expect(Math.max(...counts) * 2).toBeGreaterThan(plan.nodes);
    expect(Math.max(...counts)).toBeLessThan(plan.nodes);
  }
});

test("in some of the swarm seeds all nodes are restarted, never with a majority of empty disks", () => {
  const isOfOperators = (plan: Plan) => isDeepStrictEqual(plan, drawPlan(plan.seed, "operator"));
  const plans = plansOf("swarm", 120).filter((plan) => !isOfOperators(plan));
  expect(plans.length).toBeLessThan(120);
  const restarts = plans.flatMap(({ mishaps, nodes }) => {
    return mishaps.flatMap((mishap) => (mishap.kind === "restart" ? [{ ...mishap, nodes }] : []));
  });
  expect(restarts.length).toBeGreaterThan(5);
  expect(restarts.length).toBeLessThan(30);
  for (const { emptied, nodes } of restarts) expect(emptied.length * 2).toBeLessThan(nodes);
});
