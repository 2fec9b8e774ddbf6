// The expiry of offloaded objects, while the leader's clock is a little ahead of the others.

import { expect, test } from "vitest";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

test("an object with a time in the future does not get the age of an earlier segment", () => {
  const append = { kind: "topic-append", client: 1, partition: 0, bytes: 1500 } as const;
  const changes = { "topic-offload": 1, "topic-local-retention-bytes": 1024 };
  const plan = planOf({
    format: 1,
    seed: "a young object",
    nodes: 3,
    wallAheadMs: [1800, 0, 0],
    store: {},
    options: {
      segmentBytesMax: 4096,
      logSizes: { objectBytesMin: 1 },
    },
    operations: [
      { kind: "change-settings", client: 0, atMs: 600, changes },
      { kind: "create-topic", client: 0, atMs: 700, topic: 0, retentionMs: 8000 },
      { kind: "append", client: 0, atMs: 800, times: 4, bytes: 1500 },
      { ...append, topic: 0, atMs: 10_000, times: 8, everyMs: 200 },
    ],
    mishaps: [],
    healAtMs: 13_000,
  });
  expect(runPlan(plan).violation).toBeNull();
});
