// Members that answer heartbeats but cannot do their work: what clients and operators see.

import { expect, test } from "vitest";
import { type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import type { Membership } from "../../src/core/entries/cluster-members.ts";

/** The events of a run with production's timeouts, in which n0 leads when the faults begin. */
function eventsOf(forMs: number, ...mishaps: PlanDraft["mishaps"]) {
  const plan = planOf({
    format: 1,
    seed: "half-alive",
    nodes: 3,
    options: { electionTimeoutMinMs: 1000, electionTimeoutMaxMs: 2000, heartbeatIntervalMs: 200 },
    operations: [
      { kind: "transfer", client: 1, atMs: 4000, to: 0 },
      { kind: "append", client: 0, atMs: 5000, times: 10, everyMs: 500 },
    ],
    mishaps,
    healAtMs: 6000 + forMs,
  });
  const events: string[] = [];
  let stage = { now: 0 };
  const { violation } = runPlan(plan, [
    {
      attach(given) {
        stage = given;
      },
      noticed({ name, host }, { what, facts }) {
        if (stage.now < 6e6 || stage.now >= plan.healAtMs * 1000) return;
        if (what === "condition-began")
          expect(host?.status().conditions).toContain(facts.condition);
        events.push([name, what, facts.condition ?? facts.voters].filter(Boolean).join(" "));
      },
    },
  ]);
  expect(violation).toBeNull();
  return events;
}

const leadersIn = (events: string[]) => events.filter((event) => event.endsWith("became-leader"));
const NO_ENTRIES = {
  kind: "rule",
  verdict: "drop",
  message: "append-request",
  atMs: 6000,
} as const;

test("a leader whose entries do not arrive warns, and is replaced within 13 s", () => {
  const events = eventsOf(13_000, { ...NO_ENTRIES, from: [0], forMs: 13_000 });
  expect(events).toContain("n0 condition-began commit-stalled");
  expect(leadersIn(events)).toEqual([expect.stringMatching(/^n[12]/)]);
});

test("a leader whose disk hangs warns, and is replaced within 13 s", () => {
  const events = eventsOf(13_000, { kind: "disk-stall", node: 0, atMs: 6000, forMs: 13_000 });
  expect(events).toContain("n0 condition-began disk-hung");
  expect(leadersIn(events)).toEqual([expect.stringMatching(/^n[12]/)]);
});

test("leadership stops circling if entries are slow between all members", () => {
  const slow = {
    ...NO_ENTRIES,
    verdict: "deliver-after",
    afterMs: 12_000,
    forMs: 120_000,
  } as const;
  expect(leadersIn(eventsOf(120_000, slow)).length).toBeLessThanOrEqual(3);
});

test("moved members name the voter that they wait for", () => {
  const moved = [0, 1].map(
    (node) => ({ kind: "rollback", node, ageMs: 0, atMs: 6000, downMs: 20 }) as const,
  );
  const events = eventsOf(10_000, ...moved, {
    kind: "partition",
    side: [2],
    atMs: 6000,
    forMs: 10_000,
  });
  expect(events).toEqual(expect.arrayContaining(["n0 copy-waits n2", "n1 copy-waits n2"]));
  expect(leadersIn(events)).toEqual([]);
});

test.each<[string, (now: Membership, committed: Membership) => boolean]>([
  ["the commit of its removal", (now, committed) => now.members.length < committed.members.length],
  [
    "the end of the joint membership",
    (now, committed) => now.outgoing.length > committed.outgoing.length,
  ],
])("a removed node that misses %s blames no disk or network", (_, isMissing) => {
  let misses = 0;
  for (let afterMs = 1; afterMs < 60 && misses === 0; afterMs++) {
    const plan = planOf({
      format: 1,
      seed: "removed",
      nodes: 3,
      operations: [
        { kind: "transfer", client: 1, atMs: 600, to: 0 },
        { kind: "remove-member", client: 1, atMs: 1000, node: 2 },
      ],
      mishaps: [{ kind: "partition", side: [2], atMs: 1000 + afterMs, forMs: 2000 }],
      healAtMs: 3000,
    });
    let [hasMissed, hasWarned] = [false, false];
    let stage = { now: 0 };
    runPlan(plan, [
      {
        attach(given) {
          stage = given;
        },
        raftChanged({ place }, { membership, committedMembership }) {
          if (place === 2 && stage.now < plan.healAtMs * 1000)
            hasMissed = isMissing(membership, committedMembership);
        },
        noticed({ place }, { facts }) {
          hasWarned ||= place === 2 && hasMissed && facts.condition === "commit-stalled";
        },
      },
    ]);
    expect(hasWarned).toBe(false);
    if (hasMissed) misses++;
  }
  expect(misses).toBeGreaterThan(0);
});
