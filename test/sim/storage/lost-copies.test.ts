// Disks that lose acknowledged writes, are empty or return to an older image. The node recovers its
// log, or stays down if it cannot know what it had. The others continue, and no acknowledged record
// is lost.

import { expect, test } from "vitest";
import type { Computer, Observer, Stage } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import type { LostWrite } from "../../../sim/world/lost-writes.ts";
import { situation, trySeeds } from "../../seeds.ts";

type FaultDraft = PlanDraft["mishaps"][number];

const append = {
  kind: "append",
  client: 0,
  atMs: 600,
  times: 100,
  everyMs: 25,
  bytes: 300,
} as const;

/** Small segments, and nothing kept in memory: what is read is what the disk has. */
function planWith(nodes: number, mishaps: FaultDraft[], healAtMs = 4000) {
  return planOf({
    format: 1,
    seed: `a lost copy ${JSON.stringify(mishaps)}`,
    nodes,
    options: { segmentBytesMax: 4096, preallocateBytes: 0, cacheBytesMax: 0 },
    operations: [
      append,
      ...[0, 1].map((node) => {
        return { kind: "read", client: 1 + node, atMs: 700, times: 60, everyMs: 50, node } as const;
      }),
    ],
    mishaps,
    healAtMs,
  });
}

/** What was lost, on which node. */
class LostEntries implements Observer {
  readonly writes: string[] = [];
  readonly disks: string[] = [];
  readonly replaced: string[] = [];

  writeLost(node: Computer, how: LostWrite): void {
    this.writes.push(`${node.name} ${how}`);
  }

  diskLost(node: Computer): void {
    this.disks.push(node.name);
  }

  diskReplaced(node: Computer, ageMs: number | null): void {
    this.replaced.push(`${node.name} ${ageMs ?? "empty"}`);
  }
}

test.each(["phantom", "misdirected"] as const)(
  "a node whose disk loses a write (%s) gets it back when that is found, and the others continue",
  (how) =>
    trySeeds(how, (seed) => {
      const losses = new LostEntries();
      const plan = planWith(3, [
        { kind: "lost-write", node: 0, how, nth: 2, atMs: 1300 },
        { kind: "lost-write", node: 1, how, nth: 1, atMs: 1800 },
        { kind: "crash", node: 0, how: "power", atMs: 2500, downMs: 200 },
        { kind: "crash", node: 1, how: "power", atMs: 3000, downMs: 200 },
      ]);
      const report = runPlan({ ...plan, seed }, [losses]);
      expect(report.violation).toBeNull();
      situation(() => expect(report.marks.mended + report.marks["holes-filled"]).toBe(1));
      expect(losses.writes).toEqual([`n0 ${how}`]);
      expect(losses.disks).toEqual([]);
      expect(report.counts).toMatchObject({ writesLost: 1, disksLost: 0, lost: 0 });
    }),
);

test("a node that loses the name of a store gets it back", () => {
  for (let nth = 1; nth <= 8; nth++) {
    const plan = planWith(3, [
      { kind: "lost-write", node: 0, how: "names", nth, atMs: 700 },
      { kind: "crash", node: 0, how: "power", atMs: 3000, downMs: 200 },
    ]);
    const { violation, counts } = runPlan(plan);
    expect(violation).toBeNull();
    expect(counts).toMatchObject({ writesLost: 1, disksLost: 0, lost: 0 });
  }
});

test("two of five nodes may lose writes, and both get them back", () =>
  trySeeds("1", (seed) => {
    const lost = [0, 1, 2].map((node) => {
      return { kind: "lost-write", node, how: "phantom", atMs: 1200 + node } as const;
    });
    const report = runPlan({ ...planWith(5, lost), seed });
    expect(report.violation).toBeNull();
    situation(() => expect(report.marks.mended + report.marks["holes-filled"]).toBe(2));
    expect(report.counts).toMatchObject({ writesLost: 2, disksLost: 0, lost: 0 });
  }));

test.each([
  [{ kind: "wipe", node: 0, atMs: 1500, downMs: 100 }, /^n[01] empty$/],
  [{ kind: "older-image", node: 0, ageMs: 700, atMs: 1500, downMs: 100 }, /^n[01] 700$/],
] as const)(
  "a node with another disk stays down, and the others continue: %o",
  (fault, replaced) => {
    const losses = new LostEntries();
    const report = runPlan(planWith(3, [fault, { ...fault, node: 1 }]), [losses]);
    expect(report.violation).toBeNull();
    expect(losses.replaced).toEqual([expect.stringMatching(replaced)]);
    expect(losses.disks.length).toBe(1);
    expect(report.counts).toMatchObject({ disksReplaced: 1, disksLost: 1, lost: 0 });
    expect(report.counts.acked).toBeGreaterThan(50);
  },
);

test("an empty disk waits until the others have all that its node has confirmed", () => {
  // One follower is cut off: what is committed meanwhile is on the two others only.
  let stage: Stage | null = null;
  let replacedAt = 0;
  const plan = planWith(3, [
    { kind: "partition", side: [2], atMs: 1000, forMs: 1500 },
    { kind: "wipe", node: 0, atMs: 1500, downMs: 100 },
  ]);
  const report = runPlan(plan, [
    {
      attach: (given) => {
        stage = given;
      },
      diskReplaced: () => {
        replacedAt = stage?.now ?? 0;
      },
    },
  ]);
  expect(report.violation).toBeNull();
  expect(replacedAt).toBeGreaterThan(2_500_000);
});

/** How many members stand how, at whoever leads at the end. */
class Standings implements Observer {
  readonly seen: string[] = [];

  afterTurn(node: Computer): void {
    if (node.raft?.role !== "leader") return;
    const members = node.host?.status().members ?? [];
    const text = members.map(({ id, standing }) => `${id} ${standing}`).join(", ");
    if (text !== this.seen.at(-1)) this.seen.push(text);
  }
}

test.each([0, 1, 2])("n%i, wiped, returns as a learner and is a voter in the end", (node) => {
  const wipe = { kind: "wipe", node, atMs: 1500, downMs: 100, returns: true } as const;
  const standings = new Standings();
  const report = runPlan(planWith(3, [wipe]), [standings]);
  expect(report.violation).toBeNull();
  expect(report.counts).toMatchObject({ disksReplaced: 1, disksLost: 0, lost: 0 });
  const of = (standing: string) => {
    const names = ["n0", "n1", "n2"].map((name, place) => {
      return `${name} ${place === node ? standing : "voter"}`;
    });
    return names.join(", ");
  };
  const joint = expect.stringContaining(`n${node} outgoing`);
  expect(standings.seen).toEqual([of("voter"), joint, of("learner"), of("voter")]);
});

test("a wiped node is replaced even if its leader is lost half-way", () => {
  const wipe = { kind: "wipe", node: 2, atMs: 1500, downMs: 100, returns: true } as const;
  const crash = { kind: "crash", node: "leader", how: "process", downMs: 300 } as const;
  const crashes = [1650, 2000, 2400, 2800].map((atMs) => ({ ...crash, atMs }));
  const standings = new Standings();
  const report = runPlan(planWith(3, [wipe, ...crashes]), [standings]);
  expect(report.violation).toBeNull();
  expect(report.counts).toMatchObject({ disksReplaced: 1, disksLost: 0, lost: 0 });
  expect(standings.seen.at(-1)).toBe("n0 voter, n1 voter, n2 voter");
});

test("a disk that loses a write before its node has recovered is no correct copy (seed 75082)", () => {
  const wipe = { kind: "wipe", node: 0, atMs: 1500, downMs: 100, returns: true } as const;
  const loss = { kind: "lost-write", node: 0, how: "phantom", nth: 12, atMs: 1600 } as const;
  const plan = planWith(3, [wipe, loss]);
  const standings = new Standings();
  const report = runPlan({ ...plan, outside: [{ node: 1, how: "cut" }] }, [standings]);
  expect(report.violation).toBeNull();
  expect(standings.seen.at(-1)).toBe("n0 voter, n1 voter, n2 voter");
  // Without it the cluster would depend on the disk that may lack an entry.
  expect(report.counts).toMatchObject({ writesLost: 1, spared: 1, outside: 0 });
});

test("a node catches up if its last entry becomes corrupt while it opens its log", () => {
  const losses = new LostEntries();
  const plan = planOf({
    format: 1,
    seed: "corrupt while opening",
    nodes: 3,
    operations: [{ ...append, atMs: 1200, times: 1 }],
    mishaps: [
      { kind: "slow-reads", node: 0, byMs: 200, atMs: 2290, forMs: 1000 },
      { kind: "crash", node: 0, how: "process", atMs: 2300, downMs: 1 },
      { kind: "bit-rot", node: 0, file: "records", bits: 8, atMs: 2320 },
    ],
    healAtMs: 4000,
  });
  const report = runPlan(plan, [losses]);
  expect([report.violation, report.excuse, losses.disks]).toEqual([null, null, []]);
});

test("a node catches up if its last entry becomes corrupt while it opens its log and has to stop", () => {
  const losses = new LostEntries();
  const plan = planOf({
    format: 1,
    seed: "corrupt while opening",
    nodes: 3,
    operations: [{ ...append, atMs: 1200, times: 1 }],
    mishaps: [
      { kind: "slow-reads", node: 0, byMs: 200, atMs: 2290, forMs: 1000 },
      { kind: "crash", node: 0, how: "process", atMs: 2300, downMs: 1 },
      { kind: "stop", node: 0, atMs: 2310, downMs: 1 },
      { kind: "bit-rot", node: 0, file: "records", bits: 8, atMs: 2320 },
    ],
    healAtMs: 4000,
  });
  const report = runPlan(plan, [losses]);
  expect([report.violation, report.excuse, losses.disks]).toEqual([null, null, []]);
});

test("a node that cannot read the entry before a truncation recovers after a restart", () =>
  trySeeds("3", (seed) => {
    const notices: string[] = [];
    const three = { kind: "append", times: 3, everyMs: 5 } as const;
    const plan = planOf({
      format: 1,
      seed,
      nodes: 3,
      options: { segmentBytesMax: 8192, cacheBytesMax: 0 },
      operations: [
        { ...three, client: 0, atMs: 600, times: 1, bytes: 20 },
        { kind: "trim", client: 10, atMs: 800, keep: 0 },
        { kind: "transfer", client: 10, atMs: 1300, to: 0 },
        { ...three, client: 1, atMs: 1500, bytes: 700 },
        { ...three, client: 1, atMs: 2360, bytes: 20 },
      ],
      mishaps: [
        { kind: "rollback", node: 2, ageMs: 300, atMs: 850, downMs: 20 },
        { kind: "crash", node: 1, how: "process", atMs: 550, downMs: 400 },
        { kind: "lost-write", node: 0, how: "phantom", nth: 3, atMs: 1499 },
        { kind: "crash", node: 2, how: "process", atMs: 1740, downMs: 400 },
        { kind: "partition", side: [0], atMs: 2350, forMs: 800 },
      ],
      healAtMs: 3200,
      bounded: false,
    });
    const report = runPlan(plan, [{ noticed: (_, { what }) => void notices.push(what) }]);
    expect(report.violation).toBeNull();
    situation(() => expect(notices).toContain("disk-poisoned"));
    expect(report.excuse).toBeNull();
  }));
