// The checker of log time accepts wrong times only while clocks are wrong, or while a leader waits.
import { expect, test } from "vitest";

import { checkLogTime } from "../../sim/checks/retention/log-time.ts";
import type { Stage } from "../../sim/observe/observer.ts";
import { WALL_AT_START_MS } from "../../sim/world/sim-clock.ts";
import { membershipOf } from "../../src/base/cluster-members.ts";
import { memberOf, N1, N2, N3, status } from "./cluster.ts";
import { headsOf } from "./entries.ts";

const DAY_MS = 24 * 3_600_000;

function finds(aheadDays: number, wallsAheadDays: readonly number[], clockPatienceMs = 600) {
  const names = [N1, N2, N3];
  const members = names.map((name) => ({ id: memberOf(name), address: "" }));
  const raft = { ...status(N1, { term: 1, role: "leader" }), membership: membershipOf(members) };
  const nodes = names.map((member, at) => {
    const wallAheadMs = (wallsAheadDays[at] as number) * DAY_MS;
    return {
      name: member,
      member,
      host: {},
      isOutside: false,
      wallAheadMs,
      raft: at ? null : raft,
    };
  });
  const stage = { nodes, now: 5_000_000, plan: { options: { clockPatienceMs } } };
  const [last = null] = headsOf({ time: WALL_AT_START_MS + aheadDays * DAY_MS, count: 1 });
  return checkLogTime(stage as unknown as Stage, last)?.property ?? null;
}

test.each([
  ["is right", 0, [0, 0, 0], 600, null],
  ["is ahead, and the clocks are right", 60, [0, 0, 0], 600, "log-time-right"],
  ["is ahead, and most clocks are right", 60, [60, 0, 0], 600, "log-time-right"],
  ["is ahead, and so are most clocks", 60, [60, 0, 60], 600, null],
  ["is ahead, and nobody has waited for long", 60, [0, 0, 0], 3_600_000, null],
] as const)("where log time %s", (_, ahead, walls, patience, property) => {
  expect(finds(ahead, walls, patience)).toBe(property);
});
