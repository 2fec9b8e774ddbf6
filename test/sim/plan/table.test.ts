// What the table of weights draws, and that the plan files of the last release still run.

import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { describeRows, rowsOf } from "../../../sim/commands/row-shares.ts";
import { describePlan } from "../../../sim/observe/report.ts";
import { decodePlan, FUZZER_NAMES, fuzzersOf, type Plan } from "../../../sim/plan/plan.ts";
import { type FaultProfile, PROFILES } from "../../../sim/plan/profiles.ts";
import { FAULTS } from "../../../sim/plan/rows/faults.ts";
import { LIBRARY } from "../../../sim/plan/rows/library.ts";
import { WORKLOADS } from "../../../sim/plan/rows/workloads.ts";
import { drawSeed, drawUnmixedPlan } from "../../../sim/plan/swarm.ts";
import { WEIGHTS } from "../../../sim/plan/table.ts";
import { runPlan } from "../../../sim/run.ts";
import { shrink } from "../../../sim/shrink/shrink.ts";
import { reserveBytesOf } from "../../../src/core/node/replica/reserve.ts";

function plansOf(profile: FaultProfile, count: number, draw = drawSeed): Plan[] {
  return Array.from({ length: count }, (_, seed) => draw(`${seed}`, profile));
}

function released(name: string): Plan {
  return decodePlan(
    readFileSync(new URL(`../plans/released/${name}.json`, import.meta.url), "utf8"),
  );
}

/** Plans that draw each of these rows if it fits, and no other. */
function plansWith(rows: readonly string[], count: number): Plan[] {
  const before = structuredClone(WEIGHTS);
  for (const [name, weights] of Object.entries(WEIGHTS))
    Object.assign(weights, [rows.includes(name) ? 100 : 0]);
  try {
    return plansOf("quick", count);
  } finally {
    Object.assign(WEIGHTS, before);
  }
}

test("a small disk grows with the reserve that a large record needs", () => {
  const rows = ["unfocused", "disk-turnover", "lost-trim", "topics", "topic-owner"];
  const plans = plansWith(rows, 20).filter(({ disk }) => disk.capacityBytes > 0);
  const reserves = new Set(plans.map(({ options }) => reserveBytesOf(options)));
  const rests = new Set(
    plans.map((each) => each.disk.capacityBytes - reserveBytesOf(each.options)),
  );
  expect([reserves.size, rests.size]).toEqual([2, 1]);
});

test("every row fits into some plan", () => {
  const plans = PROFILES.flatMap((profile) =>
    plansOf(profile, profile === "swarm" ? 400 : ["quick", "one-node"].includes(profile) ? 50 : 5),
  );
  const drawn = new Set(plans.flatMap(rowsOf));
  expect(Object.keys(WEIGHTS).filter((name) => !drawn.has(name))).toEqual([]);
});

test.each([
  ["small-disks", "disk-error", "filled-disks", "snapshot", "kafka-steps"],
  ["gossip", "bit-rot", "member-changes", "deposed-leader"],
  ["operator-mistakes", "joint-change", "trims", "backups", "topic-traffic"],
  ["restored-objects", "crash", "ageing", "partial-change"],
] as const)("an unfocused plan may have %s with %s and others that it avoids", (...rows) => {
  const meet = (names: readonly string[]) => {
    const drawn = plansWith(names, 20).map(rowsOf);
    return drawn.some((all) => rows.every((name) => all.includes(name)));
  };
  expect([meet(rows), meet([...rows, "unfocused"])]).toEqual([false, true]);
});

test("on filled disks, the reserve is sized for the largest record of a topic", () => {
  const margins = plansOf("disks", 200)
    .filter((plan) => rowsOf(plan).includes("filled-disks"))
    .flatMap(({ options, programs = [] }) =>
      programs.flatMap((program) =>
        program.kind === "topic-owner" ? options.reserveEntriesBytes - program.bytes : [],
      ),
    );
  expect(margins.length).toBeGreaterThan(3);
  expect(Math.min(...margins)).toBeGreaterThan(0);
});

test("most default seeds have topics, and most have the client library", () => {
  const plans = plansOf("quick", 200);
  const withTopics = plans.filter((plan) =>
    plan.operations.some(({ kind }) => kind === "create-topic"),
  );
  expect(withTopics.length).toBeGreaterThan(100);
  const kinds = plans.map(({ programs = [] }) => new Set(programs.map(({ kind }) => kind)));
  expect(kinds.filter(({ size }) => size >= 3).length).toBeGreaterThan(100);
});

test("default seeds have what users run: Kafka's groups, and gossip", () => {
  const plans = plansOf("quick", 200);
  const percentWith = (has: (plan: Plan) => unknown) => plans.filter(has).length / 2;
  expect(
    percentWith(({ programs }) => programs?.some(({ kind }) => kind === "kafka-group")),
  ).toBeGreaterThan(15);
  expect(percentWith(({ discovery }) => discovery)).toBeGreaterThan(2);
});

test("a row changes only the plans that have it", () => {
  const before = plansOf("quick", 40);
  const { clog } = FAULTS;
  Reflect.deleteProperty(FAULTS, "clog");
  const after = plansOf("quick", 40);
  FAULTS.clog = clog;
  const changed = before.filter((plan, seed) => !isDeepStrictEqual(plan, after[seed]));
  expect(changed).not.toEqual([]);
  expect(changed).toEqual(before.filter((plan) => rowsOf(plan).includes("clog")));
});

test("calm plans have no faults", () => {
  const faults = plansOf("calm", 20).flatMap(({ mishaps }) => mishaps);
  expect(faults).toEqual([]);
});

test.each(["quick", "swarm"] as const)("exported %s plans have one log", (profile) => {
  for (const plan of plansOf(profile, 100, drawUnmixedPlan)) {
    expect(plan).toMatchObject({ second: null, discovery: null, bounded: true });
    expect(plan.programs).toBeUndefined();
    expect(plan.founders).not.toBe(1);
    expect(plan.mishaps.map(({ kind }) => kind)).not.toContain("restore");
  }
});

test("the report of a seed names its rows", () => {
  const plan = drawSeed("1");
  expect(plan.rows?.workloads).toContain("appends");
  for (const name of rowsOf(plan))
    expect(describePlan(plan).join()).toContain(name.replace("fuzz-", ""));
});

test.each(["quick", "two-clusters"])("the released plan %s passes", (name) => {
  expect(runPlan(released(name))).toMatchObject({ verdict: "pass", violation: null });
});

test("soloSteps alone runs all fuzzers, and shrinking keeps the one that fails", () => {
  const plan = released("fuzzers");
  expect(fuzzersOf(plan)).toEqual(FUZZER_NAMES);
  const small = shrink(plan, (tried) => (fuzzersOf(tried).includes("links") ? 0 : null), {
    runsMax: 10_000,
    isOver: () => false,
  });
  expect(small.plan.fuzzers).toEqual(["links"]);
});

test("default seeds have no fuzzers, and CI's seeds of their own profile have all", () => {
  expect(plansOf("quick", 20).flatMap(fuzzersOf)).toEqual([]);
  expect(new Set(plansOf("fuzzers", 50).flatMap(fuzzersOf))).toEqual(new Set(FUZZER_NAMES));
});

test("every workload is in a tenth of the default plans", () => {
  const rows = plansOf("quick", 1000).flatMap(rowsOf);
  const isRare = (name: string) => rows.filter((each) => each === name).length < 100;
  expect(Object.keys({ ...WORKLOADS, ...LIBRARY }).filter(isRare)).toEqual([]);
});

test("--rows gives the share of each row, and the common rows that it never met", () => {
  const plans = Array.from({ length: 40 }, (_, nth) => ["appends", nth % 2 ? "crash" : "pause"]);
  const text = describeRows([...plans.slice(1), ["pause", "clog"]], "quick").join("\n");
  expect(text).toMatch(/^crash +\d+ +50.0 % {2}pause$/m);
  expect(text).toMatch(/^clog +\d+ +2.5 %$/m);
});
