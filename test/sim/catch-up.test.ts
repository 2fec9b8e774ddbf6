// A follower that is behind the leader's cache gets its entries from the leader's files.

import { expect, test } from "vitest";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";

test("a leader that reads from files sends every entry that it counts as in flight", () => {
  const plan = planOf({
    format: 1,
    seed: "catch-up",
    nodes: 3,
    options: {
      cacheBytesMax: 0,
      appendBytesMax: 1024,
      appendsInFlightMax: 1,
      segmentBytesMax: 8192,
    },
    network: { delayMinMicros: 4000, delayMeanMicros: 4000 },
    operations: [0, 1, 2, 3, 4, 5, 6, 7].map((client) => {
      return { kind: "append", client, atMs: 1000, times: 20, everyMs: 1, bytes: 20 + 37 * client };
    }),
    mishaps: [],
    healAtMs: 3000,
  });
  let [gaps, reads] = [0, 0];
  const lastSent = new Map<string, number>();
  let stage = { now: 0 };
  const { violation } = runPlan(plan, [
    {
      attach(given) {
        stage = given;
      },
      frameSent(_from, to, _lane, _frame, message) {
        if (message?.kind !== "append-request") return;
        const sent = lastSent.get(to) ?? 0;
        if (stage.now > 1e6 && message.prevIndex > sent) gaps++;
        lastSent.set(to, Math.max(sent, message.entries.at(-1)?.index ?? 0));
      },
      operationCompleted({ raft }, { kind }) {
        if (raft?.role === "leader" && kind === "read-at" && stage.now < 3e6) reads++;
      },
    },
  ]);
  expect(violation).toBeNull();
  expect(reads).toBeGreaterThan(20);
  expect(gaps).toBe(0);
});
