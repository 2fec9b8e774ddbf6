// Topics in situations that few seeds meet: a member that was away gets them with a snapshot, and a
// full disk has room again once their records are trimmed.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { ShortAnswer } from "../../sim/cluster/requests.ts";
import type { Observer, Stage } from "../../sim/observe/observer.ts";
import { decodePlan, type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { runPlanAsync } from "../../sim/run-async.ts";

const OFTEN = { atMs: 800, times: 60, everyMs: 30, bytes: 200 };
const WORK: PlanDraft["operations"] = [
  { kind: "create-topic", client: 0, atMs: 500, topic: 0 },
  { kind: "topic-append", client: 1, ...OFTEN, topic: 0, partition: 0 },
  { kind: "append", client: 2, ...OFTEN },
];
const SMALL = { segmentBytesMax: 3072, preallocateBytes: 0 };

type Given = Pick<PlanDraft, "operations" | "mishaps"> &
  Partial<Pick<PlanDraft, "healAtMs" | "options" | "outside">>;

function run(plan: Given, observers: readonly Observer[] = []) {
  const draft = { format: 1, seed: "topics", nodes: 3, options: SMALL, healAtMs: 5000, ...plan };
  const report = runPlan(planOf(draft), observers);
  expect(report.violation).toBeNull();
  return report;
}

test("A member that was away gets the topics with a snapshot", () => {
  const trims: PlanDraft["operations"] = [
    { kind: "topic-trim", client: 3, atMs: 3000, topic: 0 },
    { kind: "trim", client: 4, atMs: 3100, keep: 3 },
  ];
  const away = { kind: "stop", node: 2, atMs: 1000, downMs: 3000 } as const;
  const { marks } = run({ operations: [...WORK, ...trims], mishaps: [away] });
  expect(marks["snapshot-installed"]).toBeGreaterThan(0);
});

test("Members archive their logs while another one gets a snapshot", () => {
  const spell = { atMs: 3200, times: 60, everyMs: 20, bytes: 200 };
  const operations: PlanDraft["operations"] = [
    ...WORK,
    { kind: "create-topic", client: 0, atMs: 600, topic: 2 },
    { kind: "topic-trim", client: 3, atMs: 3000, topic: 0 },
    { kind: "trim", client: 4, atMs: 3000, keep: 0 },
    // From here on the log has to stay, because it has records of another topic.
    { kind: "topic-append", client: 5, atMs: 3150, topic: 2, partition: 0, producer: true },
    { kind: "topic-append", client: 1, ...spell, topic: 0, partition: 0 },
    { kind: "topic-trim", client: 3, atMs: 4600, topic: 0 },
  ];
  const away = { kind: "stop", node: 2, atMs: 1000, downMs: 3850 } as const;
  const options = { ...SMALL, redialMaxMs: 60 };
  let nodes: Stage["nodes"] = [];
  let cleaned = 0;
  const attach = (stage: Stage) => {
    nodes = stage.nodes;
  };
  const operationCompleted: Observer["operationCompleted"] = (_, operation) => {
    const peers = nodes.flatMap(({ raft }) => (raft?.role === "leader" ? raft.peers : []));
    const isCleaned = operation.kind === "rename" && operation.to.endsWith(".archive");
    if (isCleaned && peers.some(({ mode }) => mode === "snapshot")) cleaned++;
  };
  const plan = { operations, mishaps: [away], healAtMs: 8000, options };
  run(plan, [{ attach, operationCompleted }]);
  expect(cleaned).toBeGreaterThan(0);
});

test("Disks that are full of topics' records have room again after a trim", () => {
  const filled = [0, 1, 2].map((node) => {
    return { kind: "disk-filled", node, roomBytes: 4096, atMs: 1200 } as const;
  });
  let refused = 0;
  const answered = (_: unknown, answer: ShortAnswer) => {
    if (answer.kind === "fault" && answer.fault.code === "disk-full") refused++;
  };
  run({ operations: WORK, mishaps: filled }, [{ answered }]);
  expect(refused).toBeGreaterThan(0);
});

test("A full member with nothing to delete takes a small snapshot with its reserve", () => {
  const appends = { kind: "append", client: 1, everyMs: 5, records: 1, bytes: 700 } as const;
  const { marks, isExcused } = run({
    options: { ...SMALL, segmentBytesMax: 8192, reserveEntriesBytes: 32_768, indexEntriesMax: 64 },
    operations: [
      { kind: "create-topic", client: 0, atMs: 500, topic: 0 },
      { ...appends, atMs: 1600, times: 70 },
    ],
    mishaps: [
      { kind: "disk-filled", node: 1, roomBytes: 0, atMs: 1500 },
      { kind: "stop", node: 1, atMs: 1500, downMs: 2500 },
    ],
    outside: [{ node: 0, how: "power" }],
  });
  expect(marks["snapshot-installed"]).toBeGreaterThan(0);
  expect(isExcused).toBe(false);
});

test("Members compact a topic at different times, and deleted keys do not come back", () => {
  const often = { atMs: 800, times: 400, everyMs: 30, records: 3, bytes: 200 };
  const operations: PlanDraft["operations"] = [
    { kind: "create-topic", client: 0, atMs: 500, topic: 1 },
    { kind: "topic-append", client: 1, ...often, topic: 1, partition: 0 },
  ];
  // The other members could remove deletions that it has not seen. After their restarts they do not
  // know how far it has compacted the topic.
  const mishaps: PlanDraft["mishaps"] = [
    { kind: "stop", node: 2, atMs: 3500, downMs: 7000 },
    { kind: "stop", node: 0, atMs: 4000, downMs: 200 },
    { kind: "stop", node: 1, atMs: 5000, downMs: 200 },
  ];
  let compacted = 0;
  const answered = (_: unknown, answer: ShortAnswer) => {
    if (answer.kind !== "fetched") return;
    for (const { isCompacted } of answer.entries) if (isCompacted === true) compacted++;
  };
  run({ operations, mishaps, healAtMs: 14_000 }, [{ answered }]);
  expect(compacted).toBeGreaterThan(0);
});

test("Adding a member waits for a snapshot that takes most of a minute", () => {
  const operations: PlanDraft["operations"] = [
    { kind: "create-topic", client: 0, atMs: 500, topic: 0 },
    { kind: "remove-member", client: 0, atMs: 600, node: 2 },
    { kind: "topic-append", client: 1, atMs: 900, topic: 0, partition: 0, bytes: 700, times: 200 },
    { kind: "add-member", client: 0, atMs: 5000, node: 2 },
  ];
  const slow = { kind: "slow-disk", node: 2, files: ".archive", times: 1000 } as const;
  const events: string[] = [];
  let [now, receivedAt] = [() => 0, 0];
  const observer: Observer = {
    attach: (stage) => {
      now = () => stage.now;
    },
    answered: (_, answer) => void (answer.kind === "fault" && events.push(answer.fault.code)),
    noticed: (_, { what }) => {
      if (what === "archive-received") receivedAt = now();
    },
  };
  const mishaps = [{ ...slow, atMs: 4000, forMs: 40_000 }];
  const { marks } = run({ operations, mishaps, healAtMs: 46_000 }, [observer]);
  expect(receivedAt).toBeGreaterThan(37_000_000);
  expect(events).not.toContain("change-refused");
  expect(marks["learner-promoted"]).toBeGreaterThan(0);
});

test("a node withdraws what it has reported as compacted when a repair brings records back", async () => {
  const file = new URL("./plans/repair-undoes-compaction.json", import.meta.url);
  expect((await runPlanAsync(decodePlan(readFileSync(file, "utf8")))).violation).toBeNull();
});
