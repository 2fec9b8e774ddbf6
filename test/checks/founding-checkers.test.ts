// In a run that may have several logs, the checkers of each log learn of healing and recovery.

import { afterEach, expect, test, vi } from "vitest";
import { Checkers } from "../../sim/checks/checkers.ts";
import { FoundingCheckers } from "../../sim/checks/founding-checkers.ts";
import { Leaderless } from "../../sim/checks/leaderless.ts";
import type { Computer, Founding, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";

const plan = planOf({
  format: 1,
  seed: "foundings",
  nodes: 2,
  healAtMs: 1000,
  operations: [],
  mishaps: [],
});

afterEach(() => vi.restoreAllMocks());

/** Each of two nodes has a log of its own, and no leader. The plan's cluster has the first log. */
function setUp() {
  for (const hook of ["meet", "diskReplaced", "nodeCrashed", "gossiped"] as const)
    vi.spyOn(Checkers.prototype, hook).mockImplementation(() => undefined);
  const nodes = ["n0", "n1"].map((name, place) => {
    return { name, member: name, place, host: null, raft: null } as Computer;
  });
  const logs = nodes.map(({ name, place }) => ({ number: place + 1, founder: name }) as Founding);
  const of = ({ place }: Computer) => logs[place];
  const foundings = { of, firstBy: () => logs[0], isThere: () => true };
  const found: string[] = [];
  const report: Stage["report"] = ({ property }) => void found.push(property);
  const stage = { plan, nodes, now: 0, foundings, report };
  const checkers = new FoundingCheckers();
  checkers.attach(stage as unknown as Stage);
  const open = (place: number) => checkers.gossiped(nodes[place] as Computer);
  return { checkers, stage, found, open };
}

test.each([
  ["the log of the cluster, begun before healing", 0, true, ["led-when-healed"]],
  ["the log of the cluster, begun after healing", 0, false, ["led-when-healed"]],
  ["a log that was begun by mistake", 1, true, []],
])("a minute without a leader in %s", (_, place, isEarly, expected) => {
  const { checkers, stage, found, open } = setUp();
  const healed = vi.spyOn(Checkers.prototype, "healed");
  if (isEarly) open(place);
  checkers.healed();
  open(place);
  stage.now += 60_000_000;
  checkers.recovered();
  expect(healed).toHaveBeenCalledOnce();
  expect(found).toEqual(expected);
});

test.each([
  [31, 0],
  [40, 1],
])("a restored log is first seen after healing in term 30, and goes on to %i", (last, count) => {
  const report = vi.fn();
  const leaderless = new Leaderless({ plan, now: 0 } as Stage, report);
  leaderless.healed();
  for (const term of [30, last]) leaderless.afterTurn({ name: "n0", raft: { term } } as Computer);
  leaderless.recovered();
  expect(report).toHaveBeenCalledTimes(count);
});
