// Checks that log time is right again after clocks were wrong, if most voters are up and have the
// right time.

import { nameOf } from "../../../src/base/cluster-members.ts";
import type { EntryHead } from "../../../src/base/entry.ts";
import type { Stage } from "../../observe/observer.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import type { Finding } from "../violation.ts";

const HOUR_MS = 3_600_000;
/** A leader sets log time back if it is this far ahead (src/node/clocks.ts). */
const AHEAD_MS_MAX = 24 * HOUR_MS;
/**
 * If nodes wait longer than this, the leader may not have set log time back by the end of a run.
 */
const PATIENCE_MS_MAX = 2400;

/** `last` is the last committed entry. */
export function checkLogTime(stage: Stage, last: EntryHead | null): Finding | null {
  const { plan, nodes, now } = stage;
  const leader = nodes.find(({ raft }) => raft?.role === "leader");
  const voters = leader?.raft?.membership.voters ?? [];
  const names = voters.map(nameOf);
  const right = nodes.filter(({ member, host, isOutside, wallAheadMs }) => {
    const isUp = host !== null && !isOutside && names.includes(member);
    return isUp && Math.abs(wallAheadMs) < HOUR_MS;
  });
  const isDue = plan.options.clockPatienceMs <= PATIENCE_MS_MAX && right.length * 2 > names.length;
  const aheadMs = (last?.timestamp ?? 0) - WALL_AT_START_MS - now / 1000;
  if (leader === undefined || !isDue || aheadMs <= AHEAD_MS_MAX + HOUR_MS) return null;
  const first = `the clocks of ${right.map(({ name }) => name).join(" ")} are right`;
  const second = `entry ${last?.index}, the last one, is ${Math.round(aheadMs / HOUR_MS)} hours ahead`;
  return { property: "log-time-right", facts: [first, second], node: leader.name };
}
