// Advice that makes an operator give up a data directory must be true.

import { expect, test } from "vitest";

import type { Observer } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { describeRefusal } from "../../src/core/node/explanations.ts";
import { situation, trySeeds } from "../seeds.ts";

test("a node that stops for damage which its next start repairs asks for that start", () =>
  trySeeds("21", (seed) => {
    const events: string[] = [];
    const observer: Observer = {
      nodeStopped(_, how) {
        if (how.kind === "failed") events.push(how.why);
      },
      noticed(_, { what }) {
        if (what === "log-mended" || what === "log-refilled") events.push("repaired");
      },
    };
    const plan = planOf({
      format: 1,
      seed,
      nodes: 3,
      options: { segmentBytesMax: 2048, scrubBytesPerSecond: 1_000_000, scrubEveryMs: 200 },
      operations: [{ kind: "append", client: 0, atMs: 600, times: 60, everyMs: 10 }],
      mishaps: [{ kind: "bit-rot", node: 2, file: "store", bits: 8, atMs: 2000 }],
      healAtMs: 4000,
    });
    expect(runPlan(plan, [observer]).violation).toBeNull();
    // Damage to bodies alone stops no node.
    situation(() => expect(events).not.toEqual([]));
    expect(events[0]).toMatch(/start.*again/);
    expect(events.at(-1)).toBe("repaired");
  }));

test("an entry of a newer version is no reason for an empty directory", () => {
  const damage = { file: "f", position: 0, what: "entry 1 is of a newer version", index: null };
  const advice = describeRefusal({ kind: "damaged", damage, remedy: "upgrade" });
  expect(advice).toMatch(/newer version; run the newer build$/);
});
