// A leader can commit a trim by its followers before its own fsync ends. Raft has no output when
// that fsync does end, and the checkpoint that the trim needs must not wait for a heartbeat.

import { expect, test } from "vitest";
import type { Computer, Observer } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import { indexOfCheckpoint } from "../../../src/core/log/format/file-names.ts";

test("A leader begins the checkpoint for a trim after its late fsync, without a heartbeat", () => {
  const plan = planOf({
    format: 1,
    seed: "late-fsync",
    nodes: 3,
    healAtMs: 3000,
    options: { segmentBytesMax: 3072, heartbeatIntervalMs: 140 },
    operations: [
      { kind: "append", client: 0, atMs: 500, times: 9, everyMs: 20, bytes: 1000 },
      { kind: "trim", client: 0, atMs: 2010, keep: 2 },
    ],
    mishaps: [{ kind: "disk-stall", node: "leader", atMs: 2000, forMs: 120 }],
  });
  let late: { readonly leader: Computer; readonly trimIndex: LogIndex } | null = null;
  /** What the leader does once its own disk has the trim. */
  const acts: string[] = [];
  const note = (node: Computer, act: string): void => {
    if (node === late?.leader && (node.raft?.durableIndex ?? 0) >= late.trimIndex) acts.push(act);
  };
  const observer: Observer = {
    raftChanged(leader, { role, commitIndex, durableIndex }) {
      if (
        role === "leader" &&
        durableIndex < commitIndex &&
        leader.host?.status().startOffset !== 0
      )
        late ??= { leader, trimIndex: commitIndex };
    },
    frameSent: (node) => note(node, "heartbeat"),
    operationCompleted(node, operation) {
      if (operation.kind === "rename" && indexOfCheckpoint(operation.to) === late?.trimIndex)
        note(node, "checkpoint");
    },
  };
  expect(runPlan(plan, [observer]).violation).toBeNull();
  expect(acts[0]).toBe("checkpoint");
});
