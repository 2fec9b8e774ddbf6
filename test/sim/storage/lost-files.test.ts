// Mistakes of operators with files, clocks and limits of single nodes: a node that lost a file
// reports it and gets the records back, and no record is removed too early.
import { expect, test } from "vitest";

import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

type InjectedFault = NonNullable<PlanDraft["mishaps"]>[number];

const DAY_MS = 24 * 3_600_000;
const APPENDS = [0, 1].map((client) => {
  return { kind: "append", client, atMs: 600, times: 60, everyMs: 50, bytes: 600 } as const;
});

function run(
  mishaps: PlanDraft["mishaps"],
  options: PlanDraft["options"] = {},
  nodes = 3,
  operations: PlanDraft["operations"] = [],
) {
  const plan = planOf({
    format: 1,
    seed: `hands on files ${JSON.stringify(mishaps)}`,
    nodes,
    options: { segmentBytesMax: 4096, preallocateBytes: 0, cacheBytesMax: 0, ...options },
    operations: [
      ...operations,
      ...APPENDS,
      ...[0, 1].map((node) => {
        return {
          kind: "read",
          client: 2 + node,
          atMs: 700,
          times: 10,
          everyMs: 480,
          node,
        } as const;
      }),
    ],
    mishaps,
    healAtMs: 6000,
  });
  const notices: string[] = [];
  const report = runPlan(plan, [
    { noticed: ({ name }, { what }) => void notices.push(`${name} ${what}`) },
  ]);
  expect(report.violation).toBeNull();
  expect(report.counts.lost).toBe(0);
  return { report, notices };
}

const loss = { kind: "lose-file", node: 1, atMs: 3000, downMs: 100 } as const;
const DROP = { kind: "rule", verdict: "drop", atMs: 2000 } as const;

test.each([
  ["first-store", "delete"],
  ["first-store", "empty"],
  ["first-store", "halve"],
  ["middle-store", "delete"],
  ["middle-store", "halve"],
] as const)("a node whose %s was lost (%s) reports it, and gets it back", (file, how) => {
  const { report, notices } = run([{ ...loss, file, how }]);
  expect(notices.filter((what) => /lacks|refilled/.test(what))).toEqual([
    "n1 log-lacks-start",
    "n1 log-refilled",
  ]);
  expect(report.counts.disksLost).toBe(0);
});

test.each([
  ["", []],
  [
    " although one peer's parts are lost",
    [{ ...DROP, message: "transfer", from: [0], forMs: 9000 }],
  ],
] as [string, InjectedFault[]][])(
  "a start that the peers have archived is downloaded%s",
  (_, more) => {
    const topic = { client: 5, topic: 0, partition: 0 };
    const operations: PlanDraft["operations"] = [
      { kind: "create-topic", client: 5, atMs: 600, topic: 0 },
      { kind: "topic-append", ...topic, atMs: 700, times: 60, everyMs: 50, bytes: 600 },
    ];
    const mishaps: InjectedFault[] = [
      { ...loss, file: "first-store", atMs: 2000 },
      { ...DROP, message: "refill", forMs: 2500 },
    ];
    const { notices } = run([...mishaps, ...more], {}, 3, operations);
    expect(notices.filter((what) => /lacks|refilled|received/.test(what)).sort()).toEqual([
      "n1 archive-received",
      "n1 log-lacks-start",
      "n1 log-refilled",
    ]);
  },
);

test("a node reports lost entries at each start until it has got them back", () => {
  const cut = { kind: "partition", side: [1], atMs: 2900, forMs: 1500 } satisfies InjectedFault;
  const crashes = [3600, 5500].map((atMs): InjectedFault => {
    return { kind: "crash", node: 1, how: "process", atMs, downMs: 100 };
  });
  // Without a checkpoint the log cannot begin after the lost store, so it is cut there.
  const files = ["checkpoint", "checkpoint", "checkpoint", "middle-store"] as const;
  const losses = files.map((file, nth) => ({ ...loss, file, atMs: loss.atMs + nth }));
  const { notices } = run([cut, ...losses, ...crashes], { segmentBytesMax: 20_480 });
  expect(notices.filter((what) => /lost-entries|mended/.test(what))).toEqual([
    "n1 log-lost-entries",
    "n1 log-lost-entries",
    "n1 log-mended",
  ]);
});

test("a node that was removed meanwhile does not get back what the others have trimmed", () => {
  const operations: PlanDraft["operations"] = [
    { kind: "remove-member", client: 8, atMs: 3200, node: 1 },
    { kind: "trim", client: 9, atMs: 3800, times: 5, everyMs: 200, keep: 5 },
  ];
  const cut = { kind: "partition", side: [1], atMs: 1500, forMs: 4500 } satisfies InjectedFault;
  const { notices } = run([cut, { ...loss, file: "first-store" }], {}, 4, operations);
  expect(notices).toContain("n1 log-lacks-start");
  expect(notices).not.toContain("n1 log-refilled");
});

test.each(["index", "seal", "catalogue", "checkpoint"] as const)(
  "a node creates its %s again after it was deleted",
  (file) => {
    expect(run([{ ...loss, file }]).report.counts.disksLost).toBe(0);
  },
);

test.each(["delete", "halve"] as const)(
  "a single node starts without the checkpoint of a trim (%s)",
  (how) => {
    const topic = { client: 0, topic: 0 };
    const plan = planOf({
      format: 1,
      seed: "the checkpoint of a trim",
      nodes: 1,
      options: { segmentBytesMax: 8192, preallocateBytes: 0 },
      operations: [
        { kind: "create-topic", ...topic, atMs: 600 },
        { kind: "topic-append", ...topic, partition: 0, atMs: 700, times: 20, bytes: 600 },
        { kind: "topic-trim", ...topic, partition: 0, keep: 3, atMs: 2000 },
      ],
      mishaps: [{ ...loss, node: 0, file: "checkpoint", how }],
      healAtMs: 5000,
    });
    const notices: string[] = [];
    const report = runPlan(plan, [{ noticed: (_, { what }) => void notices.push(what) }]);
    expect(notices).not.toContain("log-refused");
    expect(notices.includes("checkpoint-skipped")).toBe(how === "halve");
    expect(report.violation).toBeNull();
  },
);

test("a node without its hard state does not start, and the others continue", () => {
  const { report, notices } = run([{ ...loss, file: "hard-state" }]);
  expect(notices).toContain("n1 log-refused");
  expect(report.counts.disksLost).toBe(1);
});

test.each([0, 1, 2])("a clock that is months ahead on n%i removes no record", (node) => {
  const leap = { kind: "wall-step", node, atMs: 1500, byMs: 200 * DAY_MS } as const;
  const { report, notices } = run([leap], { retentionMs: 60_000 });
  expect(notices.some((what) => what.endsWith("clocks-differ"))).toBe(true);
  expect(report.counts.acked).toBeGreaterThan(50);
});

test("a limit that is shorter after a restart takes effect, and removes no record too early", () => {
  const shorter = [0, 1, 2].map((node) => {
    const kind = "shorten-retention";
    return { kind, node, retentionMs: 1000, atMs: 3000 + 500 * node, downMs: 50 } as const;
  });
  expect(run(shorter).report.marks["log-trimmed"]).toBeGreaterThan(0);
});
