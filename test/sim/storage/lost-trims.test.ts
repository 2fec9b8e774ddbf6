// Members with full disks never get the entry of a trim. Then the leader crashes, and nobody repeats
// the trim. Under a leader of 0.6, they had removed its records by then, and start with such directories. The checkers require
// that no member lacks a record that the cluster keeps, and that no other records are trimmed.

import { expect, test } from "vitest";

import type { Observer } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { situation, trySeeds } from "../../seeds.ts";

type Operations = PlanDraft["operations"];
type InjectedFaults = PlanDraft["mishaps"];

const ONCE = { atMs: 3100, repeats: false };
const OFTEN = { atMs: 1000, times: 40, everyMs: 20, bytes: 400 };
const OF_DEFAULT: Operations = [
  { kind: "append", client: 0, ...OFTEN },
  { kind: "append", client: 0, ...OFTEN, atMs: 2100, times: 3 },
  { kind: "trim", client: 200, ...ONCE, keep: 15 },
];
const OF_TOPIC: Operations = [
  { kind: "create-topic", client: 0, atMs: 900, topic: 0, partitions: 2 },
  { kind: "topic-append", client: 0, ...OFTEN, times: 3, topic: 0, partition: 0 },
  { kind: "topic-append", client: 1, ...OFTEN, topic: 0, partition: 1 },
  { kind: "topic-append", client: 1, ...OFTEN, atMs: 2100, times: 3, topic: 0, partition: 1 },
  { kind: "topic-trim", client: 0, ...ONCE, topic: 0, partition: 0 },
  { kind: "topic-trim", client: 1, ...ONCE, topic: 0, partition: 1, keep: 15 },
];

const full = (node: number) => ({ kind: "disk-filled", node, roomBytes: 0, atMs: 2000 }) as const;
const UNDELIVERED: InjectedFaults = [
  { kind: "rule", message: "append-request", verdict: "drop", atMs: 3000, forMs: 800 },
  { kind: "crash", node: 0, how: "process", atMs: 3800, downMs: 3000 },
];

const upgradeIfFull = (fault: InjectedFaults[number]): InjectedFaults =>
  fault.kind === "disk-filled"
    ? [{ kind: "crash", node: fault.node, how: "process", atMs: 3800, downMs: 20 }]
    : [];

/** How many nodes have completed a trim for themselves, and how many for another member. */
function run(
  operations: Operations,
  mishaps: InjectedFaults,
  seed = "lost trims",
  announcesEarly = true,
): { own: number; other: number } {
  const repeated = { own: 0, other: 0 };
  const observer: Observer = {
    noticed({ raft }, { what, facts }) {
      if (what === "trim-repeated") repeated[facts["member"] === raft?.self ? "own" : "other"]++;
    },
  };
  const plan = planOf({
    format: 1,
    seed,
    nodes: 3,
    // Disks that report their free space would keep room for the entry.
    options: {
      segmentBytesMax: 4096,
      indexEntriesMax: 64,
      preallocateBytes: 0,
      announcesEarly,
      workBytes: null,
    },
    operations: [{ kind: "transfer", client: 201, atMs: 600, to: 0 }, ...operations],
    mishaps: [...mishaps, ...UNDELIVERED, ...mishaps.flatMap(upgradeIfFull)],
    healAtMs: 8000,
  });
  expect(runPlan(plan, [observer]).violation).toBeNull();
  return repeated;
}

/** The trim may miss the full nodes. If one has removed records for it, the checkers demand the rest. */
function repeatedIn(
  operations: Operations,
  mishaps: InjectedFaults,
  whose: "own" | "other",
): Promise<ReturnType<typeof run>> {
  return trySeeds("lost trims", (seed) => {
    const repeated = run(operations, mishaps, seed);
    situation(() => expect(repeated[whose]).toBeGreaterThan(0));
    return repeated;
  });
}

const CASES = [
  ["the default topic", OF_DEFAULT],
  ["two partitions", OF_TOPIC],
] as const;

test.each(CASES)(
  "nothing is deleted for a trim of %s that is not committed",
  async (_, operations) => {
    await trySeeds("lost trims", (seed) => {
      const mishaps = [full(1), full(2)];
      situation(() => expect(run(operations, mishaps, seed).own).toBe(1));
      expect(run(operations, mishaps, seed, false)).toEqual({ own: 0, other: 0 });
    });
  },
);

test.each(CASES)("a leader completes a trim of %s for a follower", async (_, operations) => {
  // The node with room is down at first. It is elected, because its log is longer.
  const away = { kind: "crash", node: 2, how: "process", atMs: 2900, downMs: 1000 } as const;
  const behind = { kind: "rule", message: "append-request", verdict: "drop" } as const;
  const mishaps = [full(1), away, { ...behind, to: [1], atMs: 2130, forMs: 900 }];
  expect(await repeatedIn(operations, mishaps, "other")).toEqual({ own: 0, other: 1 });
});

test.each(CASES)(
  "a leader completes a trim of %s that it has begun itself",
  async (_, operations) => {
    expect(await repeatedIn(operations, [full(1), full(2)], "own")).toEqual({ own: 1, other: 0 });
  },
);

test("a lost trim that has removed nothing has no effect later", () => {
  // The topic keeps all files at first. Its deletion would let them go for the lost trim.
  const operations: Operations = [
    { kind: "create-topic", client: 1, atMs: 800, topic: 0 },
    { kind: "topic-append", client: 1, atMs: 900, topic: 0, partition: 0 },
    ...OF_DEFAULT,
    { kind: "delete-topic", client: 1, atMs: 5000, topic: 0 },
  ];
  expect(run(operations, [full(1), full(2)])).toEqual({ own: 0, other: 0 });
});
