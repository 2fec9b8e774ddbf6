// Runs with more losses than a cluster can survive: only missing records that are explained by a
// loss on disks are accepted.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { main } from "../../../sim/main.ts";
import { type Plan, planOf } from "../../../sim/plan/plan.ts";
import { PROFILES } from "../../../sim/plan/profiles.ts";
import { drawPlan } from "../../../sim/plan/swarm.ts";
import { runPlan } from "../../../sim/run.ts";

/** All disks are set back by as much; who comes back is the voter that it was. */
function planOfOlderImages(bounded: boolean): Plan {
  return planOf({
    format: 1,
    seed: "three older images",
    nodes: 3,
    operations: [{ kind: "append", client: 0, atMs: 500, times: 80, everyMs: 25 }],
    mishaps: [0, 1, 2].map((node) => {
      const atMs = 1500;
      return { kind: "older-image", node, ageMs: 700, atMs, downMs: 200, returns: true } as const;
    }),
    healAtMs: 4000,
    settleMs: 10_000,
    bounded,
  });
}

test("three older images lose acknowledged records, and the report gives the reason", () => {
  const { verdict, counts, losses } = runPlan(planOfOlderImages(false));
  expect(verdict).toBe("pass");
  expect(counts.disksReplaced).toBe(3);
  expect(counts.lost).toBeGreaterThan(5);
  expect(losses.slice(0, 3)).toEqual(
    [0, 1, 2].map((node) => `1.500 s: n${node} has its disk of 700 ms before`),
  );
  expect(losses.join("\n")).toMatch(/explains (commit-durable-quorum|lost-write)/);
});

test("only one of the three disks may be replaced by an older image", () => {
  const { counts, losses } = runPlan(planOfOlderImages(true));
  expect(counts.disksReplaced).toBe(1);
  expect(counts.lost).toBe(0);
  expect(losses).toEqual([]);
});

test("a rolled-back voter that does not know it elects a leader without acknowledged records", () => {
  const file = new URL("../../../scenarios/members/rolled-back-voter-waits.json", import.meta.url);
  const text = readFileSync(file, "utf8").replace('"rollback"', '"older-image", "returns": true');
  const { counts, losses } = runPlan(planOf({ ...JSON.parse(text), bounded: false }));
  expect(counts.lost).toBeGreaterThan(0);
  expect(losses.join()).toContain("leader-completeness");
});

describe("a profile", () => {
  const plans = PROFILES.map((profile) => [profile, drawPlan("7", profile)] as const);
  const of = (name: string) => new Map<string, Plan>(plans).get(name) as Plan;

  test("has bounded losses, unless its name says otherwise", () => {
    for (const [name, { bounded }] of plans) expect(bounded).toBe(name !== "unbounded");
    const replaced = Array.from({ length: 30 }, (_, seed) => {
      return drawPlan(String(seed), "unbounded").mishaps.filter(({ kind }) => kind === "wipe");
    }).flat();
    expect(replaced.length).toBeGreaterThan(0);
    for (const wipe of replaced) expect(wipe).toMatchObject({ returns: true });
  });

  test("lasts half a minute, or for hours", () => {
    for (const [name, { healAtMs, calmAtMs = healAtMs }] of plans) {
      // After their other faults, plans with gossip wait twice until a member is declared failed.
      const absencesMs = name === "discovery" ? healAtMs - calmAtMs : 0;
      expect(absencesMs).toBeLessThanOrEqual(30_000);
      if (name === "long") expect(healAtMs).toBeGreaterThanOrEqual(3_600_000);
      else expect(healAtMs - absencesMs).toBeLessThanOrEqual(36_000);
    }
  });

  test("has more of the faults in its name than the profile swarm", () => {
    const count = (name: string, kinds: readonly string[]) =>
      of(name).mishaps.filter(({ kind }) => kinds.includes(kind)).length;
    const network = ["one-way", "pairs-cut", "clog", "mute", "half-close", "corruption", "storm"];
    expect(count("network", network)).toBeGreaterThan(count("swarm", network));
    const disks = ["disk-error", "disk-hang", "bit-rot", "lost-write", "slow-disk"];
    expect(count("disks", disks)).toBeGreaterThan(count("swarm", disks));
    const moments = ["crash-at-moment"];
    expect(count("long", moments)).toBeGreaterThan(0);
  });

  test("is listed and explained by --help-all", async () => {
    const lines: string[] = [];
    expect(await main(["--help-all"], (line) => lines.push(line))).toBe(0);
    for (const profile of PROFILES)
      expect(lines.join("\n")).toMatch(new RegExp(`^ +${profile} `, "m"));
  });

  test("prints what was lost if losses are unbounded", async () => {
    const lines: string[] = [];
    for (let seed = 100; seed < 110 && !lines.join().includes("can survive"); seed++)
      await main(["--seed", String(seed), "--profile", "unbounded"], (line) => lines.push(line));
    const text = lines.join("\n");
    expect(text).toMatch(/\d+ acknowledged records? lost:\n {2}\d/);
  });
});
