// A user's state machine applies entries as soon as they are committed, which may be before its own
// disk has them. Such a member must still get checkpoints, or no trim frees its disk.

import { expect, test } from "vitest";

import type { Observer, Stage } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

const machine = () => ({ apply() {}, snapshot: () => new Uint8Array(1), restore() {} });

test("a trim frees the disk of a member that became full while it caught up", () => {
  const append = { kind: "append", atMs: 1000, times: 100, everyMs: 10, bytes: 300 } as const;
  const plan = planOf({
    format: 1,
    seed: "catching up",
    nodes: 3,
    options: { segmentBytesMax: 8192, indexEntriesMax: 64, preallocateBytes: 0 },
    operations: [0, 1, 2, 3].map((client) => ({ ...append, client, records: 1 })),
    mishaps: [
      { kind: "crash", node: 2, how: "process", atMs: 900, downMs: 2000 },
      { kind: "disk-filled", node: 2, roomBytes: 100_000, atMs: 900 },
    ],
    healAtMs: 5000,
  });
  let stage: Stage | undefined;
  let wasFull = false;
  const observer: Observer = {
    attach(given) {
      stage = given;
    },
    afterTurn() {
      wasFull ||= stage?.nodes[2]?.host?.status().disk.room === "full";
    },
  };
  expect(runPlan(plan, [observer], { machine }).violation).toBeNull();
  expect(wasFull).toBe(true);
});

test("a filled disk gets room for large checkpoints, but only after the faults", () => {
  const sizes = { segmentBytesMax: 4096, indexEntriesMax: 64, preallocateBytes: 0 };
  const plan = planOf({
    format: 1,
    seed: "large checkpoints",
    nodes: 3,
    options: { ...sizes, workBytes: 16_384 },
    operations: [{ kind: "append", client: 0, atMs: 1000, times: 40, everyMs: 20, bytes: 300 }],
    mishaps: [{ kind: "disk-filled", node: 2, roomBytes: 0, atMs: 900 }],
    healAtMs: 5000,
  });
  let stage: Stage | undefined;
  let room: string | undefined;
  const observer: Observer = {
    attach(given) {
      stage = given;
    },
    healed() {
      room = stage?.nodes[2]?.host?.status().disk.room;
    },
  };
  const large = () => ({ ...machine(), snapshot: () => new Uint8Array(25_000) });
  expect(runPlan(plan, [observer], { machine: large }).violation).toBeNull();
  expect(room).toBe("full");
});
