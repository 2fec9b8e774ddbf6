// A backup pins the files of its member. That must not keep a damaged one from being replaced.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { decodePlan, type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { World } from "../../../sim/world.ts";
import type { Instant } from "../../../src/core/base/ids.ts";

const SCENARIO = new URL(
  "../../../scenarios/disk-faults/scrub-finds-a-corrupt-archive.json",
  import.meta.url,
);

/** The events of a member whose archive rots while the client of its backup is very slow. */
function eventsWith(...faults: PlanDraft["mishaps"]): string[] {
  const base = decodePlan(readFileSync(SCENARIO, "utf8"));
  const backup = {
    kind: "backup",
    client: 20,
    atMs: 3400,
    node: 2,
    pauseMs: 1000,
    partBytes: 64,
  } as const;
  const mishaps = [...base.mishaps.slice(0, 1), ...faults];
  const plan = planOf({ ...base, operations: [...base.operations, backup], mishaps });
  const events: string[] = [];
  const world = new World(plan, [
    {
      noticed: (_, { what, facts }) => void events.push(`${what} ${facts["reason"] ?? ""}`.trim()),
    },
  ]);
  expect(world.runUntil(7_400_000 as Instant)).toBeNull();
  return events.filter((each) => /^backup|^archive-(damaged|repaired)/.test(each)).slice(0, 4);
}

test("a repair in place leaves a backup running", () => {
  expect(eventsWith()).toEqual(["backup-began", "archive-damaged", "archive-repaired"]);
});

test("a repair that replaces an archive file ends a backup", () => {
  const table = { kind: "bit-rot", atMs: 3500, node: 2, file: "archive-table", bits: 64 } as const;
  expect(eventsWith(table)).toEqual([
    "backup-began",
    "archive-damaged",
    "backup-ended archive-repair",
    "archive-repaired",
  ]);
});

test("the backup goes on while no peer can help", () => {
  const cut = { kind: "partition" as const, side: [2], atMs: 3490, forMs: 5000 };
  expect(eventsWith(cut)).toEqual(["backup-began", "archive-damaged"]);
});
