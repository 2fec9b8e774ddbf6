// A disk loses its last confirmed writes. Its node restarts and votes, as it would in production.

import { expect, test } from "vitest";
import { describeSilentLoss, findSilentLoss } from "../../../sim/cluster/silent-loss.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { LOG_START, pointAfter } from "../../../src/core/entries/entry.ts";
import { entriesAfter, hardStateOf, openedLog } from "../../core/log/driver.ts";

const STORE = "00000000000000000001.store";

const driver = openedLog();
const older = driver.disk.killImage().get("hard-state") as Uint8Array;
const first = entriesAfter(LOG_START, 1, 3);
driver.write({ entries: first });
const lastWriteAt = driver.log.status().storeBytes;
driver.write({ entries: entriesAfter(pointAfter(first[2] as (typeof first)[number]), 1, 2) });
driver.write({ hardState: hardStateOf(4, "n2") });
const written = driver.disk.killImage();

function lossAfter(file: string, damage: (bytes: Uint8Array) => void): string | null {
  const bytes = (written.get(file) as Uint8Array).slice();
  damage(bytes);
  const loss = findSilentLoss(new Map(written).set(file, bytes), written);
  return loss && describeSilentLoss(loss);
}

test("only damage without an intact later write may go unnoticed", () => {
  expect(lossAfter(STORE, (bytes) => bytes.fill(0, lastWriteAt))).toContain("4 to 5");
  expect(lossAfter(STORE, (bytes) => bytes.fill(0xa5, 600, lastWriteAt))).toBeNull();
  expect(lossAfter("hard-state", (bytes) => bytes.set(older))).not.toBeNull();
  expect(lossAfter("hard-state", (bytes) => bytes.set(older.subarray(0, 512)))).toBeNull();
});

/** The disk of n1 drops the write of the last append, and n1 restarts. */
function run(bounded: boolean, ...more: NonNullable<PlanDraft["mishaps"]>) {
  const operations = [1000, 3000].map((atMs, client) => ({ kind: "append", client, atMs }));
  const mishaps = [
    { kind: "lost-write", node: 1, how: "phantom", nth: 1, atMs: 2990 },
    { kind: "crash", node: 1, how: "power", atMs: 3800, downMs: 100 },
    ...more,
  ];
  const plan = { format: 1, seed: "silent", nodes: 3, healAtMs: 7000, settleMs: 4000 };
  return runPlan(planOf({ ...plan, operations, mishaps, bounded }));
}

/** n2 misses the append, and returns when n0, which has the other copy, is down. */
const ONE_OTHER_COPY = [
  { kind: "crash", node: 2, how: "process", atMs: 1500, downMs: 2400 },
  { kind: "crash", node: 0, how: "process", atMs: 3800, downMs: 3000 },
] as const;

test("the node gets the entry again if a quorum of the others has it", () => {
  const counts = { disksForgot: 1, disksLost: 0, lost: 0 };
  expect(run(true)).toMatchObject({ verdict: "pass", isExcused: false, counts });
});

test("otherwise one such disk can cost an acknowledged record", () => {
  const report = run(false, ...ONE_OTHER_COPY);
  expect(report).toMatchObject({ verdict: "pass", isExcused: true, counts: { lost: 1 } });
  expect(report.losses.join()).toContain("leader-completeness");
});

test("so a bounded plan takes that fault back", () => {
  const counts = { writesLost: 1, disksForgot: 0, disksLost: 0, lost: 0 };
  expect(run(true, ...ONE_OTHER_COPY)).toMatchObject({ verdict: "pass", isExcused: false, counts });
});
