// Two clusters with one cluster id on one network, also with equal node names: each has its own
// log, serves its own clients and recovers from its own faults.

import { expect, test } from "vitest";

import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { BadPlan, type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { situation, trySeeds } from "../seeds.ts";

const append = { kind: "append", atMs: 600, times: 60, everyMs: 60 } as const;

function planned(rest: Partial<PlanDraft>): PlanDraft {
  return {
    format: 1,
    seed: "two clusters",
    nodes: 6,
    operations: [{ ...append, client: 0 }],
    second: { nodes: 3, operations: [{ ...append, client: 1 }] },
    mishaps: [{ kind: "crash", node: 4, how: "power", atMs: 2000, downMs: 500 }],
    healAtMs: 5000,
    ...rest,
  };
}

/** Which nodes share a log in the end, and how their clusters call them. */
class Logs implements Observer {
  #stage: Stage | null = null;
  readonly shared = new Map<string, string[]>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  atEnd(): void {
    for (const node of this.#stage?.nodes ?? []) this.#note(node);
  }

  #note(node: Computer): void {
    const founder = this.#stage?.foundings?.of(node)?.founder ?? "nobody";
    this.shared.set(founder, [...(this.shared.get(founder) ?? []), node.member]);
  }
}

const second = { nodes: 3, operations: [{ ...append, client: 1 }] };

test.each([
  ["by one list each", {}, ["n3", "n4", "n5"]],
  ["with the same names", { second: { ...second, sameNames: true } }, ["n0", "n1", "n2"]],
  ["by gossip", { discovery: { expect: 3 }, healAtMs: 7000 }, ["n3", "n4", "n5"]],
] as const)("two clusters stay separate: %s", (_, rest, names) => {
  const logs = new Logs();
  const report = runPlan(planOf(planned(rest)), [logs]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  expect(report.counts).toMatchObject({ acked: 120, lost: 0 });
  expect(logs.shared.get("n0")).toEqual(["n0", "n1", "n2"]);
  expect(logs.shared.get("n3")).toEqual(names);
});

test("a cluster that was mistaken for another one's lost member serves again once the address is right", () => {
  const alone = { nodes: 1, sameNames: true, operations: [{ ...append, client: 1 }] };
  const draft = planned({
    nodes: 4,
    second: alone,
    mishaps: [
      { kind: "crash", node: 0, how: "power", atMs: 1500, downMs: 9000 },
      { kind: "wrong-address", node: 1, toward: 3, atMs: 2000, downMs: 100 },
    ],
    outside: [{ node: 0, how: "power" }],
    settleMs: 60_000,
  });
  const reported: string[] = [];
  const noticed: Observer["noticed"] = ({ name }, { what }) => {
    if (what === "founded-twice") reported.push(name);
  };
  const { verdict, violation, counts } = runPlan(planOf(draft), [{ noticed }]);
  expect([verdict, violation, reported]).toEqual(["pass", null, ["n3"]]);
  expect(counts.lost).toBe(0);
});

test("a cluster that has only topics does not give up its log for another one", () => {
  const topic = { kind: "create-topic", client: 1, atMs: 600, topic: 0 } as const;
  const draft = planned({
    nodes: 4,
    second: { nodes: 1, sameNames: true, operations: [topic] },
    mishaps: [
      { kind: "crash", node: 0, how: "power", atMs: 1500, downMs: 9000 },
      { kind: "wrong-address", node: 1, toward: 3, atMs: 2000, downMs: 100 },
    ],
    outside: [{ node: 0, how: "power" }],
    settleMs: 60_000,
  });
  const events: string[] = [];
  const { violation } = runPlan(planOf(draft), [{ noticed: (_, { what }) => events.push(what) }]);
  expect(violation).toBeNull();
  expect(events).toContain("founded-twice");
});

test.each([
  ["a member of the other cluster", { node: 1, toward: 3 }],
  ["its own node", { node: 3, toward: 1 }],
])("a conflict after healing ends, too, if %s has the wrong address", (_, wrong) => {
  const draft = planned({
    nodes: 4,
    second: { nodes: 1, sameNames: true, operations: [{ ...append, client: 1 }] },
    mishaps: [
      { kind: "crash", node: 0, how: "power", atMs: 1500, downMs: 9000 },
      { kind: "wrong-address", ...wrong, atMs: 4900, downMs: 1000 },
    ],
    outside: [{ node: 0, how: "power" }],
    settleMs: 60_000,
  });
  const reported: string[] = [];
  const noticed: Observer["noticed"] = ({ name }, { what }) => {
    if (what === "founded-twice") reported.push(name);
  };
  const { verdict, violation } = runPlan(planOf(draft), [{ noticed }]);
  expect([verdict, violation, reported]).toEqual(["pass", null, ["n3"]]);
});

test("a node that lost its disk stays with its own slow cluster when another one adds it", async () => {
  const entries = { message: "append-request", verdict: "drop", skip: 1 } as const;
  const draft = planned({
    operations: [
      { ...append, client: 0 },
      { kind: "add-member", client: 210, atMs: 2200, node: 5 },
    ],
    mishaps: [
      // The other cluster is in a later term by then, which counts for more than the own leader's.
      { kind: "crash", node: 0, how: "process", atMs: 1000, downMs: 900 },
      { kind: "wipe", node: 5, atMs: 1800, downMs: 100, returns: true },
      // Its leader is heard, and has nothing to give for a while.
      { kind: "rule", to: [5], from: [3, 4], ...entries, atMs: 1900, forMs: 2000 },
    ],
    settleMs: 120_000,
  });
  await trySeeds("slow cluster", (seed) => {
    const logs = new Logs();
    const followed: string[] = [];
    const noticed: Observer["noticed"] = ({ name, raft }, { what, facts }) => {
      if (name !== "n5" || what !== "leader-changed") return;
      followed.push(
        `${facts["leader"]}`.slice(0, 2) + (raft?.lastIndex === 0 ? " while empty" : ""),
      );
    };
    const { verdict, violation } = runPlan(planOf({ ...draft, seed }), [logs, { noticed }]);
    expect([verdict, violation]).toEqual(["pass", null]);
    situation(() => expect(followed.find((each) => each.endsWith("empty"))).toMatch(/^n[34]/));
    expect(logs.shared.get("n0")).toEqual(["n0", "n1", "n2"]);
    expect(logs.shared.get("n3")).toEqual(["n3", "n4", "n5"]);
  });
});

test("no operator empties the disk of a node that another cluster needs", () => {
  const logs = new Logs();
  const draft = planned({
    nodes: 4,
    founders: 1,
    second: {
      nodes: 1,
      operations: [
        { ...append, client: 1, times: 20 },
        { kind: "add-member", client: 211, atMs: 1000, node: 1 },
      ],
    },
    // To its own operators that node is one that waits to be added.
    mishaps: [{ kind: "restart", nodes: [0, 1, 2], emptied: [1, 2], atMs: 3000, downMs: 100 }],
  });
  const { verdict, violation } = runPlan(planOf(draft), [logs]);
  expect([verdict, violation]).toEqual(["pass", null]);
  expect(logs.shared.get("n3")).toEqual(["n1", "n3"]);
});

test("a client belongs to one cluster", () => {
  const both = { nodes: 3, operations: [{ ...append, client: 0 }] };
  expect(() => planOf(planned({ second: both }))).toThrow(BadPlan);
  expect(() => planOf(planned({ second: { nodes: 6 } }))).toThrow("there are 0 nodes");
});
