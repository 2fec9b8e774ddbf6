// A node that lost its disk loads a backup of its cluster and gets the rest from the leader. It
// ignores the backup of another cluster. While there is a backup, no empty node founds a cluster.

import { describe, expect, test } from "vitest";
import type { Computer, Observer } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";

/** Where the logs began that nodes opened after they had loaded a backup, and who founded. */
class Loads implements Observer {
  readonly openedAt: number[] = [];
  loads = 0;
  foundings = 0;
  readonly #loading = new Set<string>();

  nodeStopped({ name }: Computer, { kind }: Stopped): void {
    if (kind !== "loads-backup") return;
    this.loads++;
    this.#loading.add(name);
  }

  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what === "cluster-founded") this.foundings++;
    if (what !== "log-opened" || !this.#loading.delete(name)) return;
    this.openedAt.push(Number(facts["lastIndex"]));
  }
}

function run(draft: Omit<PlanDraft, "format" | "healAtMs">) {
  const loads = new Loads();
  const { violation, counts } = runPlan(planOf({ format: 1, healAtMs: 7000, ...draft }), [loads]);
  expect(violation).toBeNull();
  return { loads, counts };
}

const append = { kind: "append", client: 0, atMs: 600, times: 100, everyMs: 30 } as const;
const wipe = { kind: "wipe", node: 2, atMs: 3000, downMs: 100, returns: true } as const;

describe("a node with an empty disk", () => {
  test.each(Array.from({ length: 3 }, (_, nth) => `loads ${nth}`))(
    "loads the backup, and a crash or a lost leader does no harm: %s",
    (seed) => {
      const crash = { kind: "crash", how: "power", downMs: 300 } as const;
      const nth = Number(seed.split(" ")[1]);
      const { loads, counts } = run({
        seed,
        nodes: 3,
        operations: [append],
        mishaps: [
          { ...wipe, backupAgeMs: 1000 + 200 * nth },
          { ...crash, node: nth % 3, atMs: 3150 + 150 * nth },
        ],
      });
      expect(loads).toMatchObject({ loads: 1, foundings: 1 });
      expect(loads.openedAt[0]).toBeGreaterThan(20);
      expect(counts.acked).toBe(100);
    },
  );

  test("ignores the backup of a cluster that was restored since", () => {
    const { loads } = run({
      seed: "restored",
      nodes: 3,
      operations: [
        append,
        { kind: "add-member", client: 200, atMs: 4600, node: 1 },
        { kind: "add-member", client: 200, atMs: 5200, node: 2 },
      ],
      mishaps: [
        { ...wipe, atMs: 2500, backupAgeMs: 500 },
        { kind: "restore", node: 0, ageMs: 500, atMs: 4000, downMs: 100 },
      ],
    });
    expect(loads).toMatchObject({ loads: 1, foundings: 1 });
  });
});
