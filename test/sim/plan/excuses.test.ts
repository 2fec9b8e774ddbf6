// What the simulator does not excuse.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { describeExcusedRuns } from "../../../sim/checks/non-vacuity.ts";
import { proveNoQuorum } from "../../../sim/cluster/excuse.ts";
import { Losses } from "../../../sim/cluster/losses.ts";
import { hasLostTrim } from "../../../sim/cluster/node-files.ts";
import { explainsStop } from "../../../sim/cluster/supervisor.ts";
import type { Computer, Observer, Stage } from "../../../sim/observe/observer.ts";
import { decodePlan, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { World } from "../../../sim/world.ts";
import { assert } from "../../../src/core/base/assert.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { runAlone } from "../../core/node/lone-node.ts";
import { situation, trySeeds } from "../../seeds.ts";

const operations = [{ kind: "append", client: 0, atMs: 700, times: 10, everyMs: 20 }];
const PLAN = { format: 1, seed: "excuses", nodes: 3, operations, healAtMs: 2000, settleMs: 4000 };

test.each([
  [{ errors: { refused: 1 } }, ["disk-failed"]],
  [{ hasMisread: true }, ["log-damaged"]],
  [{ isDamaged: true }, ["log-damaged"]],
  [{ hasForeignBytes: true }, ["log-differs"]],
  [{}, []],
])("a disk with %j explains the stops %j", (faults, expected) => {
  const computer = { disk: { errors: { refused: 0 }, ...faults } } as never;
  const reasons = [
    "disk-failed",
    "log-damaged",
    "log-differs",
    "log-diverged",
    "wrong-directory",
    "unknown-format",
  ] as const;
  expect(reasons.filter((reason) => explainsStop(reason, computer, false))).toEqual(expected);
});

test.each([
  ["other programs have taken the room of the reserve", true, false, true],
  ["the node has used up the reserve itself", false, false, false],
  ["the node has a reserve again", true, true, false],
])("a node stops on a full disk, and %s", (_, wasFilledWithoutReserve, hasReserve, isExplained) => {
  const disk = { errors: { refused: 0 }, isBounded: true, has: () => hasReserve };
  const computer = { disk, wasFilledWithoutReserve } as never;
  expect(explainsStop("disk-failed", computer, false)).toBe(isExplained);
});

test.each([
  ["an emptied disk", false, null, ["commit-durable-quorum"]],
  ["an older disk", false, 700, ["commit-durable-quorum", "leader-completeness"]],
  ["a loss in a bounded plan", true, 700, []],
])("%s explains only what it can cause", (_, bounded, ageMs, expected) => {
  const losses = new Losses({ plan: { bounded }, now: 0, nodes: [] } as unknown as Stage);
  losses.diskReplaced({ name: "n1", disk: { files: [] } } as unknown as Computer, ageMs);
  const properties = [
    "duplicate",
    "recovers-after-healing",
    "commit-durable-quorum",
    "leader-completeness",
    "phantom",
  ];
  const isExplained = (property: string) =>
    losses.maybeExplain({ property, facts: [], node: null });
  expect(properties.filter(isExplained)).toEqual(expected);
});

test.each([
  ["a copy", true, false, false],
  ["a lost end", false, true, false],
  ["both on different voters", true, true, true],
])(
  "only two of three that forget excuse a missing leader: %s",
  (_, isRolledBack, hasLostEnd, isExcused) => {
    const membership = { voters: ["a", "b", "c"], outgoing: [] };
    const whole = { membership, end: { index: 1, term: 1 }, entries: [], hasRoomFor: () => true };
    const disks = [{ self: "a", isRolledBack }, { self: "b", hasLostEnd }, { self: "c" }];
    const proof = proveNoQuorum(disks.map((disk) => ({ ...whole, ...disk })) as never);
    expect(proof !== null).toBe(isExcused);
  },
);

test.each([
  ["committed, on a damaged disk", true, 9, true],
  ["committed, on an intact disk", false, 9, false],
  ["not committed", true, 1, false],
])(
  "the others may wait for entries that one voter has: %s",
  (_, isDamaged, committedIndex, isExcused) => {
    const membership = { voters: ["a", "b", "c"], outgoing: [] };
    const whole = { membership, end: { index: 1, term: 1 }, entries: [], hasRoomFor: () => true };
    const ahead = { self: "a", end: { index: 9, term: 1 }, isDamaged, committedIndex };
    const disks = [ahead, { self: "b" }, { self: "c" }].map((disk) => ({ ...whole, ...disk }));
    expect(proveNoQuorum(disks as never) !== null).toBe(isExcused);
  },
);

test("an assertion that fails in a node's turn fails the run, whatever was lost", () => {
  const mishaps = [
    { kind: "older-image", node: 0, ageMs: 700, atMs: 1500, downMs: 9, returns: true },
  ];
  const failing: Observer = { operationSubmitted: ({ life }) => assert(life === 1, "one life") };
  const report = runPlan(planOf({ ...PLAN, mishaps, bounded: false }), [failing]);
  expect(report).toMatchObject({ verdict: "crash", violation: { node: "n0" } });
});

test("an entry of a forked history stops its follower, and fails no assertion", () =>
  trySeeds("fork", (seed) => {
    const text = readFileSync(new URL("../plans/forked-history.json", import.meta.url), "utf8");
    const stops: object[] = [];
    const report = runPlan({ ...decodePlan(text), seed }, [
      { nodeStopped: (_, how) => void stops.push(how) },
    ]);
    expect(report.verdict).toBe("pass");
    const why = expect.stringContaining("contradicts");
    situation(() => expect(stops).toContainEqual({ kind: "failed", reason: "log-diverged", why }));
  }));

test("healing leaves a node with a damaged disk running", () => {
  const mishaps = [{ kind: "bit-rot", node: 1, file: "manifest", bits: 1, atMs: 1500 }];
  const report = runPlan(planOf({ ...PLAN, mishaps }));
  expect(report).toMatchObject({ verdict: "pass", counts: { rottenBits: 1, crashes: 0 } });
});

test("nodes with intact disks are not excused by what they report", () => {
  const lying: Observer = {
    nodeStarted: ({ host }) => {
      if (host === null) return;
      const truth = host.raft.bind(host);
      host.raft = () => {
        const raft = truth();
        return raft && { ...raft, role: "follower", isHoled: true };
      };
    },
  };
  expect(new World(planOf({ ...PLAN, mishaps: [] }), [lying]).run().kind).toBe("liveness");
});

test("a batch with many excused runs proves too little", () => {
  expect(describeExcusedRuns("quick", 30, 200)).not.toBeNull();
  expect(describeExcusedRuns("quick", 3, 200)).toBeNull();
  expect(describeExcusedRuns("quick", 3, 10)).toBeNull();
  expect(describeExcusedRuns("quick", 6, 100)).toBeNull();
  expect(describeExcusedRuns("quick", 10, 10)).not.toBeNull();
});

test("a corrupt checkpoint damages a log only if no other knows of the trim at its start", () => {
  const node = runAlone({ options: { segmentBytesMax: 4096, indexEntriesMax: 64 } });
  const append = (draft: object) => node.ask({ kind: "append", draft, expectedEndOffset: null });
  const put = (count: number) => {
    for (let n = 0; n < count; n++) append(draftOf([{ value: new Uint8Array(900) }], 1 as never));
    node.wait(1000);
  };
  const dependsOnNewest = () => {
    const written = node.disk.writtenImage();
    const newest = [...written.keys()].filter((file) => file.endsWith(".checkpoint")).sort();
    expect(hasLostTrim(written, written)).toBe(false);
    return hasLostTrim(new Map(written).set(newest.at(-1) as string, new Uint8Array(9)), written);
  };
  put(20);
  expect(dependsOnNewest()).toBe(false);
  append(controlDraft({ kind: "trim", startOffset: 10 as never }, 1 as never));
  node.wait(1000);
  expect(dependsOnNewest()).toBe(true);
  put(20);
  expect(dependsOnNewest()).toBe(false);
});
