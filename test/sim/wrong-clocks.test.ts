// All clocks of a cluster are months wrong for so long that they are accepted, and are then
// corrected.

import { expect, test } from "vitest";

import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";

const DAY_MS = 24 * 3_600_000;

function run(days: number, options: object = {}): string[] {
  const steps = [0, 1, 2].flatMap((node) => {
    const leap = { kind: "wall-step", node, atMs: 2000 + 40 * node, byMs: days * DAY_MS } as const;
    return [leap, { ...leap, atMs: leap.atMs + 3000, byMs: -leap.byMs }];
  });
  const crash = { kind: "crash", node: "leader", how: "process", downMs: 300 } as const;
  const plan = planOf({
    format: 1,
    seed: "wrong clocks",
    nodes: 3,
    options: { clockPatienceMs: 1200, segmentBytesMax: 8192, indexEntriesMax: 64, ...options },
    operations: [
      { kind: "append", client: 0, atMs: 800, times: 100, everyMs: 60, bytes: 200 },
      { kind: "append", client: 1, atMs: 830, times: 100, everyMs: 60, bytes: 200 },
      ...[100, 500, 900, 1000].map((perMille, n) => {
        const often = { atMs: 1000 + 10 * n, times: 60, everyMs: 100 } as const;
        return { kind: "seek", client: 2 + n, ...often, node: 1, by: "time", perMille } as const;
      }),
    ],
    mishaps: [...steps, { ...crash, atMs: 4000 }, { ...crash, atMs: 6000 }],
    healAtMs: 8000,
  });
  const said: string[] = [];
  const { violation } = runPlan(plan, [{ noticed: (_, { what }) => void said.push(what) }]);
  expect(violation).toBeNull();
  return said;
}

test("log time is set back when the clocks are right again, and reads by time miss nothing", () => {
  expect(run(60)).toContain("log-time-set-back");
  expect(run(-200)).toContain("log-time-set-back");
});

test("retention by age removes no young record, whichever node leads while the clocks are wrong", () => {
  expect(run(60, { retentionMs: 3000 })).toContain("log-time-set-back");
  expect(run(-200, { retentionMs: 1500 })).toContain("log-time-set-back");
});

test("an idle leader applies a short age limit again when its hold is over", () => {
  const mishaps = [0, 1, 2].flatMap((node) => [
    { kind: "stop", node, atMs: 1500, downMs: 50 },
    { kind: "wall-step", node, atMs: 1501, byMs: 60 * DAY_MS },
  ]);
  const plan = planOf({
    format: 1,
    seed: "held",
    nodes: 3,
    options: { retentionMs: 2000 },
    operations: [{ kind: "append", client: 0, atMs: 800, times: 5 }],
    mishaps,
    healAtMs: 6000,
  });
  const said: string[] = [];
  const { violation } = runPlan(plan, [{ noticed: (_, { what }) => void said.push(what) }]);
  expect(violation).toBeNull();
  expect(said).toContain("retention-resumed");
});
