// Backups of members with an archive, while they merge, compact and crash.

import { expect, test } from "vitest";
import type { Observer } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

const append = { kind: "topic-append", partition: 0, atMs: 1000, records: 2, bytes: 200 } as const;
const LOAD: NonNullable<PlanDraft["operations"]> = [
  { kind: "create-topic", client: 0, atMs: 700, topic: 0 },
  { kind: "create-topic", client: 1, atMs: 700, topic: 1, cleanup: "compact", tombstoneMs: 300 },
  { kind: "create-topic", client: 2, atMs: 700, topic: 2, retentionBytes: 1024 },
  { ...append, client: 0, topic: 0, times: 15, everyMs: 300 },
  { ...append, client: 1, topic: 1, times: 60, everyMs: 80 },
  { ...append, client: 2, topic: 2, times: 80, everyMs: 60 },
];

function run(seed: string, operations: typeof LOAD, mishaps: PlanDraft["mishaps"]) {
  const seen = { backups: 0, archives: 0 };
  const stopped = new Set<unknown>();
  const observer: Observer = {
    returned({ facts }) {
      if (facts?.kind === "backup" && facts.frames?.length) seen.backups++;
    },
    nodeStopped: (node, { kind }) => void (kind === "loads-backup" && stopped.add(node)),
    clusterRestored: (node) => void stopped.add(node),
    noticed(node, { what }) {
      if (what !== "log-opened" || !stopped.delete(node)) return;
      if ([...node.disk.durableImage().keys()].some((file) => file.endsWith(".archive")))
        seen.archives++;
    },
  };
  const options = { segmentBytesMax: 4096, preallocateBytes: 512 };
  const draft = { seed, nodes: 3, options, operations: [...LOAD, ...operations], mishaps };
  expect(runPlan(planOf({ format: 1, healAtMs: 8000, ...draft }), [observer]).violation).toBeNull();
  return seen;
}

test("slow backups have the records and keys of one moment", () => {
  const backup = {
    kind: "backup",
    atMs: 2500,
    times: 4,
    everyMs: 900,
    partBytes: 1024,
    pauseMs: 15,
  } as const;
  const backups = [0, 1, 2].map((node) => ({ ...backup, client: 4 + node, node }));
  const crash = { kind: "crash", node: "leader", how: "power", atMs: 3800, downMs: 300 } as const;
  expect(run("slow", backups, [crash]).backups).toBeGreaterThan(3);
});

test("a wiped node loads a backup that is older than the removal of tombstones", () => {
  const wipe = {
    kind: "wipe",
    node: 2,
    atMs: 6500,
    downMs: 100,
    returns: true,
    backupAgeMs: 3500,
  } as const;
  expect(run("loads", [], [wipe]).archives).toBe(1);
});

test("a restored node gives its archive to new members", () => {
  const added = [1, 2].map(
    (node) => ({ kind: "add-member", client: 200, atMs: 6500 + 500 * node, node }) as const,
  );
  const restore = { kind: "restore", node: 0, ageMs: 1000, atMs: 6300, downMs: 100 } as const;
  expect(run("restored", added, [restore]).archives).toBe(1);
});
