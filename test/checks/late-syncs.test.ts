// The time that a leader gets for the checkpoint of a trim that its own disk had last.

import { expect, test } from "vitest";
import { LateSyncs } from "../../sim/checks/late-syncs.ts";
import type { Instant, LogIndex, NodeId } from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";

const NODE = "n1" as NodeId;
const COMMITTED = 65 as LogIndex;

/** `durable` has the durable index of each turn. All turns are at time 0. */
function dueAt(ms: number, role: RaftStatus["role"], durable: readonly number[]): LogIndex {
  const syncs = new LateSyncs(60);
  for (const index of durable) {
    const raft = { role, commitIndex: COMMITTED, durableIndex: index as LogIndex };
    syncs.afterTurn(NODE, raft, 0 as Instant);
  }
  return syncs.dueIndex(NODE, COMMITTED, (ms * 1000) as Instant);
}

test("a leader with a late sync may wait for its next heartbeat (seed 12808)", () => {
  expect(dueAt(14, "leader", [64, 65])).toBe(64);
  expect(dueAt(14, "leader", [63, 64, 65, 65])).toBe(63);
});

test("all committed entries are due in every other case", () => {
  expect(dueAt(121, "leader", [64, 65])).toBe(65);
  expect(dueAt(14, "leader", [65])).toBe(65);
  expect(dueAt(14, "leader", [64])).toBe(65);
  expect(dueAt(14, "follower", [64, 65])).toBe(65);
});
