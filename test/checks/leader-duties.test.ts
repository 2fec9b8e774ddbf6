// The checkers of what a leader has to do by itself: move consumer groups on, doubt a leap of the
// clocks, and limit its uncommitted records.
import { expect, test } from "vitest";
import { DoubtedLeaps } from "../../sim/checks/doubted-leaps.ts";
import { GroupProgress } from "../../sim/checks/group-progress.ts";
import { UncommittedBytes } from "../../sim/checks/uncommitted-bytes.ts";
import type { Report } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { Plan } from "../../sim/plan/plan.ts";
import { WALL_AT_START_MS } from "../../sim/world/sim-clock.ts";
import type { Instant } from "../../src/base/ids.ts";

const IDLE = { role: "leader", term: 2, commitIndex: 5, lastIndex: 5, transferTo: null, peers: [] };
const LEADER = { name: "n0", place: 0, life: 1, raft: IDLE } as unknown as Computer;

function violated(act: (report: Report) => void): string[] {
  const found = new Set<string>();
  act(({ property }) => void found.add(property));
  return [...found];
}

test.each([
  [[1], 1500, []],
  [[1], 2500, ["group-moves-on"]],
  [[], 1500, ["group-moves-on"]],
])("a silent member that owns %j for %i ms violates %j", (partitions, forMs, expected) => {
  const members = [{ id: "m", sessionTimeoutMs: 1000, topics: ["t"], partitions }];
  const model = {
    allAt: () => [{ name: "g", generation: { number: 1, protocol: null, members } }],
  };
  const topics = { topicAt: () => ({ partitions: [{ id: 1 }] }) };
  const found = violated((report) => {
    const progress = new GroupProgress(model as never, topics as never, report);
    for (let ms = 0; ms < forMs; ms += 50) progress.afterTurn(LEADER, (ms * 1000) as Instant);
  });
  expect(found).toEqual(expected);
});

test.each([
  [1100, ["leap-doubted"]],
  [1700, []],
])("after a leap at 1000 ms, an entry with the new time at %i ms violates %j", (ms, expected) => {
  const committed = { at: () => ({ index: 5, timestamp: WALL_AT_START_MS + 1e10 }) };
  const found = violated((report) => {
    const leaps = new DoubtedLeaps(1000, 600, committed as never, report);
    for (const atMs of [900, ms]) leaps.afterTurn(LEADER, (atMs * 1000) as Instant);
  });
  expect(found).toEqual(expected);
});

test.each([
  [100, []],
  [200, ["bounded"]],
])("ten uncommitted entries of %i bytes with a reserve of 1000 violate %j", (end, expected) => {
  const plan = { options: { uncommittedBytesMax: 5000, reserveEntriesBytes: 1000 } } as Plan;
  const disk = { find: () => ({ head: { term: 2, count: 1 }, position: 0, end }) };
  const node = { ...LEADER, raft: { ...IDLE, durableIndex: 15 } } as unknown as Computer;
  const found = violated((report) => {
    new UncommittedBytes(plan, report).afterTurn(node, disk as never);
  });
  expect(found).toEqual(expected);
});
