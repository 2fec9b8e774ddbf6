// A client loses the leader while 256 appends are in flight, which all members have already. It
// continues with the same sequences, and gets the offset of each.

import { expect, test } from "vitest";
import type { HistoryCall } from "../../sim/clients/history.ts";
import type { Observer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { BATCHES_REMEMBERED } from "../../src/core/state/producers.ts";

const BATCHES = 256;

class Calls implements Observer {
  #calls: readonly HistoryCall[] = [];

  attach(stage: Stage): void {
    this.#calls = stage.history.calls;
  }

  /** Of the appends: how many were in the log when they were sent again. */
  get duplicates(): number {
    return this.#calls.filter(({ facts }) => facts?.kind === "appended" && facts.duplicate).length;
  }

  get unanswered(): unknown[] {
    const appends = this.#calls.filter(({ question }) => question.kind === "append");
    return appends.filter(({ outcome }) => outcome !== "ok").map(({ facts }) => facts);
  }
}

/** The leader, or all, lose their power `afterMs` after the appends were sent: most are synced. */
function crashAfter(afterMs: number, node: "leader" | null) {
  const crash = { how: "power", atMs: 1000 + afterMs, downMs: 300 } as const;
  const nodes = node === null ? [0, 1, 2] : [node];
  return planOf({
    format: 1,
    seed: `stream ${afterMs}`,
    nodes: 3,
    // Checkpoints fall between the batches.
    options: { segmentBytesMax: 4096 },
    network: { delayMinMicros: 4000, delayMeanMicros: 0 },
    disk: { operationMeanMicros: 0, syncMeanMicros: 100 },
    operations: [{ kind: "append-stream", client: 0, atMs: 1000, batches: BATCHES }],
    mishaps: nodes.map((who) => ({ kind: "crash", node: who, ...crash })),
    healAtMs: 4000,
  });
}

test.each(["leader", null] as const)(
  "a stream of appends continues after a power loss (%s)",
  (node) => {
    let duplicates = 0;
    for (let afterMs = 12; afterMs <= 18; afterMs++) {
      const calls = new Calls();
      const report = runPlan(crashAfter(afterMs, node), [calls]);
      expect([report.verdict, report.violation]).toEqual(["pass", null]);
      expect(calls.unanswered).toEqual([]);
      duplicates = Math.max(duplicates, calls.duplicates);
    }
    expect(duplicates).toBeGreaterThan(4 * BATCHES_REMEMBERED);
  },
);
