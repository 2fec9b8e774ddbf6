// An operator replaces a cluster by a backup, or copies a disk to another machine. A restored
// cluster works like any other, and a copied directory is refused.

import { expect, test } from "vitest";

import type { Computer, Observer, Stage } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

/** Why nodes stopped by themselves, and how many of each founding's log there were in the end. */
class Ends implements Observer {
  #stage: Stage | null = null;
  readonly stops: string[] = [];
  readonly logs: string[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStopped({ name }: Computer, how: { readonly kind: string; readonly why?: string }): void {
    this.stops.push(`${name}: ${how.why}`);
  }

  atEnd(): void {
    const { nodes, foundings } = this.#stage as Stage;
    for (const node of nodes) {
      const founding = foundings?.of(node) ?? null;
      const from = founding?.madeOf?.founding.number ?? "nothing";
      this.logs.push(`${node.name} has founding ${founding?.number}, made of ${from}`);
    }
  }
}

function run(draft: Omit<PlanDraft, "format" | "seed" | "healAtMs">) {
  const ends = new Ends();
  const plan = planOf({ format: 1, seed: "copies", healAtMs: 9000, ...draft });
  const report = runPlan(plan, [ends]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  return { ends, counts: report.counts };
}

const append = { kind: "append", everyMs: 50 } as const;

test("a restored cluster continues from the backup, and the others join it with empty disks", () => {
  const { ends, counts } = run({
    nodes: 3,
    operations: [
      { ...append, client: 0, atMs: 600, times: 40 },
      { ...append, client: 1, atMs: 5500, times: 40 },
      { kind: "add-member", client: 200, atMs: 5600, node: 1 },
      { kind: "add-member", client: 200, atMs: 6200, node: 2 },
    ],
    mishaps: [{ kind: "restore", node: 0, ageMs: 2000, atMs: 5000, downMs: 100 }],
  });
  expect(counts.acked).toBe(80);
  const made = ["n0", "n1", "n2"].map((name) => `${name} has founding 2, made of 1`);
  expect(ends.logs).toEqual(made);
});

test("a node with a copy of another's directory does not start, and the cluster continues", () => {
  const copied = { kind: "copied-disk", of: 0, settings: false, atMs: 2000, downMs: 100 } as const;
  const { ends, counts } = run({
    nodes: 4,
    founders: 3,
    operations: [{ ...append, client: 0, atMs: 600, times: 60 }],
    mishaps: [{ ...copied, node: 3 }],
  });
  expect(counts).toMatchObject({ acked: 60, disksLost: 1 });
  expect(ends.stops).toEqual([expect.stringMatching(/^n3: the data directory belongs to node n0/)]);
});
