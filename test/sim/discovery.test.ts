// Nodes without a list of members: they find each other by gossip in the simulated network and
// found one cluster, in spite of lost datagrams, links and processes.

import { describe, expect, test } from "vitest";

import {
  DiscoveryWatch,
  findFalselyAlive,
  findFalselyDead,
} from "../../sim/checks/clusters/discovery-watch.ts";
import type { Computer, Observer, Stage, Violation } from "../../sim/observe/observer.ts";
import { BadPlan, type PlanDraft, type PlannedFault, planOf } from "../../sim/plan/plan.ts";
import { drawPlan } from "../../sim/plan/swarm.ts";
import { runPlan } from "../../sim/run.ts";
import { World } from "../../sim/world.ts";
import type { NodeId, RequestId } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { someOf } from "../effort.ts";
import { situation, trySeeds } from "../seeds.ts";

const appends: PlanDraft["operations"] = [
  { kind: "append", client: 0, atMs: 500, times: 100, everyMs: 100 },
];

function planned(rest: Partial<PlanDraft> & { readonly seed: string }): PlanDraft {
  return {
    format: 1,
    nodes: 3,
    discovery: { expect: 3 },
    operations: appends,
    mishaps: [],
    healAtMs: 12_000,
    ...rest,
  };
}

function cutOff(side: number[], atMs: number, forMs: number): PlanDraft["mishaps"][number] {
  return { kind: "partition", side, atMs, forMs };
}

/** When each node said what, in simulated milliseconds. */
class Noticed implements Observer {
  readonly founded: { readonly by: NodeId; readonly atMs: number; readonly voters: unknown }[] = [];
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what !== "cluster-founded") return;
    const atMs = Math.floor((this.#stage?.now ?? 0) / 1000);
    this.founded.push({ by: name, atMs, voters: facts["voters"] });
  }
}

function run(draft: PlanDraft) {
  const noticed = new Noticed();
  const report = runPlan(planOf(draft), [noticed]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  return { report, founded: noticed.founded };
}

describe("nodes that expect each other", () => {
  test("found one cluster soon, and equal plans run alike", () => {
    const { report, founded } = run(planned({ seed: "calm" }));
    expect(founded).toHaveLength(1);
    expect(founded[0]?.by).toBe("n0");
    expect(founded[0]?.atMs).toBeLessThan(4000);
    expect(report.counts.acked).toBeGreaterThan(50);
    expect(run(planned({ seed: "calm" })).report.digest).toBe(report.digest);
  });

  test("found again when a power loss removes the first entry from the founder", async () => {
    const effect = { nth: 3, of: "write-at", edge: "after" } as const;
    const crash = {
      kind: "crash",
      node: 0,
      how: "power",
      atMs: 1000,
      effect,
      downMs: 300,
    } as const;
    await trySeeds("b", (seed) => {
      const { founded } = run(planned({ seed, mishaps: [crash] }));
      situation(() => expect(founded.length).toBeGreaterThan(1));
      expect(founded.map(({ by }) => by)).toEqual(["n0", "n0"]);
    });
  });

  test("found nothing while one of them is cut off, and do so afterwards", () => {
    const cut = cutOff([2], 0, 7000);
    const { founded } = run(planned({ seed: "cut", mishaps: [cut] }));
    expect(founded).toHaveLength(1);
    expect(founded[0]?.atMs).toBeGreaterThan(7000);
  });

  test("found one cluster although every third datagram is lost and half of the dials fail", () => {
    const discovery = { expect: 3, contacts: [1], dropPerMille: 333, dialFailPerMille: 500 };
    expect(run(planned({ seed: "lossy", discovery })).founded).toHaveLength(1);
  });

  test("found one cluster even if the founder loses power while it writes the first entry", () => {
    for (const nth of someOf([1, 3, 5, 2, 4, 6], 3)) {
      const effect = { nth, of: "sync", edge: "before" } as const;
      const atMs = 1500;
      const crash = { kind: "crash", node: 0, how: "power", atMs, effect, downMs: 500 } as const;
      const { founded } = run(planned({ seed: `founder ${nth}`, mishaps: [crash] }));
      expect(new Set(founded.map(({ by }) => by))).toEqual(new Set(["n0"]));
    }
  });

  test("merge their gossip after two halves have declared each other dead", () => {
    const cut = cutOff([0, 1], 4000, 50_000);
    const draft = planned({ seed: "halves", nodes: 5, healAtMs: 55_000, mishaps: [cut] });
    run({ ...draft, discovery: { expect: 5, contacts: [0, 1] }, settleMs: 180_000 });
  });

  test("admit members that join later by gossip alone, as learners and then as voters", () => {
    for (const lateMs of [0, 6000]) {
      const discovery = { expect: 3, lateMs, contacts: [1] };
      const draft = planned({ seed: `late ${lateMs}`, nodes: 5, founders: 3, discovery });
      const { report, founded } = run(draft);
      expect(founded).toHaveLength(1);
      expect(String(founded[0]?.voters).split(", ")).toHaveLength(3);
      // The run does not pass before all five vote.
      expect(report.marks["learner-promoted"]).toBeGreaterThan(0);
    }
  });

  test("admit a member that joins later while a founder is gone for ever", () => {
    const outside = [{ node: 0, how: "power" } as const];
    const discovery = { expect: 3, lateMs: 15_000, contacts: [0, 1] };
    const draft = { seed: "late and gone", nodes: 4, founders: 3, discovery, outside };
    run(planned({ ...draft, settleMs: 120_000 }));
  });

  test("notice a member that fails for ever", () => {
    const outside = [{ node: 1, how: "power" } as const];
    run(planned({ seed: "gone", outside, settleMs: 60_000 }));
  });

  test.each(someOf([1, 2, 3, 4, 5, 6], 2))("survive the faults of seed %i", (seed) => {
    const report = runPlan(drawPlan(String(seed), "discovery"));
    expect([report.verdict, report.violation]).toEqual(["pass", null]);
  });

  test("accept requests from the start, also if they meet only after healing", () => {
    const drawn = planOf(planned({ seed: "late" }));
    // One of them hears nobody until all is healed.
    const alone: PlannedFault = { kind: "partition", side: [0], atMs: 0, forMs: drawn.healAtMs };
    const plan = { ...drawn, mishaps: [alone] };
    const founded: number[] = [];
    let stage: Stage | null = null;
    const notes: Observer = {
      attach(attached) {
        stage = attached;
      },
      noticed(_node, { what }) {
        if (what === "cluster-founded") founded.push(stage?.now ?? 0);
      },
    };
    const { verdict, counts } = runPlan(plan, [notes]);
    expect(founded[0]).toBeGreaterThan(plan.healAtMs * 1000);
    expect([verdict, counts.acked > 0]).toEqual(["pass", true]);
  });
});

test("a demoted member may stay a learner, but no other", () => {
  const operations = [{ kind: "demote-member", client: 0, atMs: 4000, node: 1 } as const];
  const plan = planOf(planned({ seed: "demoted", operations, healAtMs: 5000, settleMs: 3000 }));
  const world = new World(plan, []);
  expect(world.run().kind).toBe("pass");
  expect(world.nodes[1]?.raft?.isVoter).toBe(false);
  const afterTurn = ({ place, raft }: Computer): void => {
    if (place === 2 && raft !== null) Object.assign(raft, { isVoter: false });
  };
  expect(new World(plan, [{ afterTurn }]).run()).toMatchObject({
    violation: { facts: ["n2 is no voter", expect.anything()] },
  });
});

test("a plan has the number of founders, and contacts that exist", () => {
  const refused = (discovery: PlanDraft["discovery"]) => () =>
    planOf(planned({ seed: "x", discovery }));
  expect(refused({ expect: 2 })).toThrow(BadPlan);
  expect(() => planOf(planned({ seed: "x", founders: 2 }))).toThrow(/all 2 founders/);
  expect(refused({ expect: 3, contacts: [3] })).toThrow(/there are 3 nodes/);
});

describe("the observer of discovery", () => {
  function watching() {
    const found: Violation[] = [];
    const watch = new DiscoveryWatch();
    const report = (violation: Violation) => void found.push(violation);
    watch.attach({ plan: { discovery: { expect: 2 } }, now: 0, report } as unknown as Stage);
    return { watch, found };
  }
  const founds = (name: string, voters: string) => {
    const notice: Notice = { level: "info", what: "cluster-founded", facts: { voters } };
    return [{ name } as unknown as Computer, notice] as const;
  };
  const member = (node: string, incarnation: number, status = "alive") => {
    return { node, incarnation, status };
  };
  const gossiping = (name: string, ...members: ReturnType<typeof member>[]) => {
    const own = members.find(({ node }) => node === name);
    const gossip = { members, incarnation: own?.incarnation };
    const up = { isLost: false, isOutside: false, isPaused: false, host: {} };
    return { name, member: name, gossip, ...up } as unknown as Computer & {
      readonly isPaused: boolean;
    };
  };

  test("finds a second founder, and a founding with too few members", () => {
    const { watch, found } = watching();
    watch.noticed(...founds("a", "a/1, b/1"));
    watch.noticed(...founds("a", "a/1, b/1"));
    expect(found).toEqual([]);
    watch.noticed(...founds("b", "a/1, b/1"));
    watch.noticed(...founds("a", "a/1"));
    expect(found.map(({ property }) => property)).toEqual(["founded-once", "founded-once"]);
  });

  test("finds a member that keeps sending without need", () => {
    const found: Violation[] = [];
    const report = (violation: Violation) => void found.push(violation);
    const nodes = ["a", "b", "c"].map((name) => ({ name, isLost: false, isOutside: name === "c" }));
    const stage = { plan: { discovery: { expect: 3 } }, now: 0, nodes, report };
    const watch = new DiscoveryWatch();
    watch.attach(stage as unknown as Stage);
    const sends = (name: string, count: number) => {
      for (let sent = 0; sent < count; sent++) watch.gossipSent({ name } as unknown as Computer);
    };
    // What was sent before does not count, nor does who is outside.
    sends("a", 500);
    watch.recovered();
    stage.now = 10_000_000;
    sends("a", 80);
    sends("b", 81);
    sends("c", 300);
    watch.atEnd();
    expect(found).toMatchObject([{ property: "gossip-quiet-when-idle", node: "b" }]);
  });

  test("finds an incarnation that its owner never used", () => {
    const { watch, found } = watching();
    watch.gossiped(gossiping("a", member("a", 3)));
    watch.gossiped(gossiping("b", member("b", 1), member("a", 3)));
    expect(found).toEqual([]);
    watch.gossiped(gossiping("b", member("b", 1), member("a", 4)));
    expect(found).toMatchObject([{ property: "incarnation-owned", node: "b" }]);
  });

  test("finds a member that discovery added although an operator had removed it", () => {
    const found: Violation[] = [];
    const report = (violation: Violation) => void found.push(violation);
    const removed = { member: "c", life: 1, host: { status: () => ({ start: 7 }) } };
    const stage = { plan: { discovery: { expect: 3 } }, now: 0, nodes: [removed], report };
    const watch = new DiscoveryWatch();
    watch.attach(stage as unknown as Stage);
    const leftToOperator = [{ id: `c/${"1".repeat(32)}`, start: 7 }];
    const leader = { name: "a", raft: { membership: { leftToOperator } } } as unknown as Computer;
    const requestId = 1 as RequestId;
    const change = { kind: "remove", name: "c" as NodeId } as const;
    watch.offered(leader, { kind: "change-membership", requestId, change });
    watch.answered(leader, { kind: "done", requestId });
    removed.life = 2;
    const facts = { kind: "add", member: "c" };
    watch.noticed(leader, { level: "info", what: "discovery-change", facts });
    expect(found).toEqual([]);
    removed.life = 1;
    watch.noticed(leader, { level: "info", what: "discovery-change", facts });
    expect(found).toMatchObject([{ property: "removal-holds", node: "a" }]);
  });

  test("corrects members that are up and listed as failed, and the reverse", () => {
    const a = gossiping("a", member("a", 1), member("b", 1, "failed"));
    const b = gossiping("b", member("b", 1), member("a", 1));
    expect(findFalselyDead([a, b])).toBe("a believes that b, which is up, is failed");
    expect(findFalselyDead([b, { ...a, gossip: null }])).toBe("a does not gossip");
    const removed = { ...a, host: null, isOutside: true };
    expect(findFalselyAlive([b, removed])).toBe("b believes that a, which is down, is alive");
    expect(findFalselyDead([a, { ...b, host: null, isOutside: true }])).toBeNull();
  });
});
