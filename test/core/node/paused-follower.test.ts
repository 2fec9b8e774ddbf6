// A process that was paused finds both an expired election timeout and the heartbeats that would
// have prevented it. It has to handle the messages first.

import { expect, test } from "vitest";
import type { Observer } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

test("A follower does not stand for election after a pause", () => {
  const plan = planOf({
    format: 1,
    seed: "paused",
    nodes: 3,
    healAtMs: 2000,
    operations: [{ kind: "append", client: 0, atMs: 500 }],
    mishaps: [{ kind: "pause", node: 1, atMs: 1000, forMs: 500 }],
  });
  const resumed: unknown[] = [];
  const sent = new Set<unknown>();
  const observer: Observer = {
    nodeResumed: ({ raft }) => void resumed.push(raft?.role),
    frameSent(_from, _to, _lane, _frame, message) {
      if (resumed.length > 0) sent.add(message?.kind);
    },
  };
  expect(runPlan(plan, [observer]).violation).toBeNull();
  expect(resumed).toEqual(["follower"]);
  expect(sent).not.toContain("vote-request");
});
