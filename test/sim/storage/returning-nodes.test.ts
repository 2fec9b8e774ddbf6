// A node returns with its old log to a cluster with a compacted topic, which keeps deletions for a
// second. It is added again, and the checkers see that no deleted key comes back.

import { expect, test } from "vitest";

import type { Observer, Stage } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

const OFTEN = { atMs: 800, times: 100, everyMs: 40, records: 3, bytes: 200 };
const WORK: PlanDraft["operations"] = [
  { kind: "create-topic", client: 0, atMs: 500, topic: 1 },
  { kind: "topic-append", client: 1, ...OFTEN, topic: 1, partition: 0 },
];
const ADDED = { refusals: [], voters: 3 };

/** Why changes of members were refused, and the number of voters in the end. */
function run(plan: Partial<PlanDraft>): { refusals: string[]; voters: number | undefined } {
  const refusals = new Set<string>();
  let nodes: Stage["nodes"] = [];
  const observer: Observer = {
    attach(stage) {
      nodes = stage.nodes;
    },
    answered(_, answer) {
      if (answer.kind !== "fault" || answer.fault.code !== "change-refused") return;
      refusals.add(answer.fault.what);
    },
  };
  const options = { segmentBytesMax: 3072, preallocateBytes: 0 };
  const rest = { options, operations: [], mishaps: [], healAtMs: 12_000, ...plan };
  const draft = { format: 1, seed: "old logs", nodes: 3, ...rest };
  expect(runPlan(planOf(draft), [observer]).violation).toBeNull();
  const leader = nodes.find(({ raft }) => raft?.role === "leader");
  return { refusals: [...refusals], voters: leader?.raft?.membership.voters.length };
}

function away(fromMs: number, toMs: number): PlanDraft["operations"] {
  return [
    ...WORK,
    { kind: "remove-member", client: 200, atMs: fromMs, node: 2 },
    { kind: "add-member", client: 200, atMs: toMs, node: 2 },
  ];
}

test("A node has missed deletions that the others have dropped", () => {
  // With so many records, a deleted key would come back on the node.
  const operations = away(3700, 14_000).map((each) => {
    return each.kind === "topic-append" ? { ...each, times: 200 } : each;
  });
  expect(run({ operations, healAtMs: 15_000 })).toEqual(ADDED);
});

test("The others were restarted meanwhile", () => {
  const mishaps = [0, 1, 2].map((node) => {
    return { kind: "stop", node, atMs: 9000, downMs: 100 } as const;
  });
  const operations = away(3700, 11_000);
  expect(run({ operations, mishaps })).toEqual(ADDED);
});

test("Discovery adds it", () => {
  const operations = [
    ...WORK,
    { kind: "remove-member", client: 200, atMs: 3700, node: 2 } as const,
  ];
  const mishaps = [{ kind: "stop", node: 2, atMs: 10_000, downMs: 100 } as const];
  const later = operations.map((each) => ({ ...each, atMs: each.atMs + 1000 }));
  const plan = { operations: later, mishaps, discovery: { expect: 3 }, healAtMs: 14_000 };
  expect(run(plan).voters).toBe(3);
});

test("It is added with an empty directory", () => {
  const mishaps = [{ kind: "wipe", node: 2, atMs: 9000, downMs: 100, returns: true } as const];
  expect(run({ operations: away(3700, 11_000), mishaps })).toEqual(ADDED);
});

test("A node that was out for a moment keeps its log, although its links are old", () => {
  const operations = away(3700, 3800);
  expect(run({ operations, healAtMs: 5000 })).toEqual(ADDED);
});

test("A node has all entries, but has not compacted them", () => {
  // It must not refill its lost file without a deletion, and keep the record that this deletes.
  const place = { topic: 1, partition: 0 };
  const operations: PlanDraft["operations"] = [
    { kind: "create-topic", client: 0, atMs: 500, topic: 1, cleanup: "delete" },
    // This record keeps the leader from trimming the partition.
    { kind: "topic-append", client: 0, atMs: 650, ...place, keyless: true },
    { kind: "configure-topic", client: 0, atMs: 700, topic: 1, cleanup: "compact" },
    { kind: "transfer", client: 201, atMs: 550, to: 0 },
    { kind: "topic-append", client: 1, atMs: 800, times: 36, everyMs: 1, records: 8, ...place },
    { kind: "append", client: 2, atMs: 1100, times: 10, everyMs: 1, bytes: 600 },
    ...away(1300, 9000).slice(WORK.length),
  ];
  const lost = { kind: "lose-file", node: 2, file: "middle-store" } as const;
  const mishaps = [{ ...lost, atMs: 1200, downMs: 7800 }];
  const options = { segmentBytesMax: 6144, preallocateBytes: 0 };
  expect(run({ operations, mishaps, options })).toEqual(ADDED);
});

test("A node was out while the topic was still compacted", () => {
  const change = { kind: "configure-topic", client: 0, topic: 1, cleanup: "delete" } as const;
  // The last readers would take the gaps of a topic that is not compacted for lost records.
  const back = { ...change, cleanup: "compact", atMs: 11_800 } as const;
  const operations = [...away(3700, 11_000), { ...change, atMs: 10_000 }, back];
  expect(run({ operations })).toEqual(ADDED);
});
