// Corruption on disks: how much of it a run may have, that it is never served, and that a node
// which finds it stays down while the others continue.

import { describe, expect, test } from "vitest";
import { DiskDamage } from "../../../sim/cluster/disk-damage.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { type RunReport, runPlan } from "../../../sim/run.ts";
import { SimFile } from "../../../sim/world/sim-file.ts";

describe("damage to disks", () => {
  test.each([
    [1, 0],
    [3, 1],
    [4, 1],
    [5, 2],
  ])("of %i nodes allows damage on %i", (nodes, lostMax) => {
    const damage = new DiskDamage(nodes, { hasQuorum: () => true }, true);
    const places = Array.from({ length: nodes }, (_, place) => place);
    expect(places.filter((place) => damage.maybeLose(place)).length).toBe(lostMax);
  });

  test("allows more damage on a disk that counts as lost", () => {
    const damage = new DiskDamage(3, { hasQuorum: () => true }, true);
    expect(damage.maybeLose(2)).toBe(true);
    expect(damage.maybeLose(1)).toBe(false);
    expect(damage.maybeLose(2)).toBe(true);
  });
});

describe("a corrupt byte", () => {
  const rotten = () => {
    const file = new SimFile();
    file.write(0, [new Uint8Array([1, 2, 3, 4])]);
    file.sync();
    file.rot(2, 0b1000);
    return file;
  };

  test("is read with its bits flipped, wherever the read begins", () => {
    expect([...rotten().read(0, 4)]).toEqual([1, 2, 11, 4]);
    expect([...rotten().read(2, 1)]).toEqual([11]);
    expect([...rotten().read(3, 1)]).toEqual([4]);
  });

  test("is still known with its original value", () => {
    expect([...rotten().durableBytes()]).toEqual([1, 2, 3, 4]);
    expect(rotten().survivesPowerLoss(0, 4)).toBe(true);
  });

  test("is correct again once it is written", () => {
    const file = rotten();
    file.write(1, [new Uint8Array([5])]);
    expect(file.isWrong).toBe(true);
    file.write(2, [new Uint8Array([6])]);
    expect(file.isWrong).toBe(false);
    expect([...file.read(0, 4)]).toEqual([1, 5, 6, 4]);
  });
});

function runWithRot(
  file: "store" | "index" | "checkpoint" | "manifest" | "hard-state",
  nodes: number,
  places: number[],
): RunReport {
  const append = { kind: "append", atMs: 600, times: 80, everyMs: 30, bytes: 500 } as const;
  const read = { kind: "read", atMs: 2100, times: 40, everyMs: 20 } as const;
  const plan = planOf({
    format: 1,
    seed: `rotten ${file} on ${places}`,
    nodes,
    options: { segmentBytesMax: 8192, cacheBytesMax: 0 },
    operations: [
      { ...append, client: 0 },
      { ...read, client: 1, node: 0 },
      { ...read, client: 2, node: 1 },
    ],
    mishaps: [
      ...places.map((node) => ({ kind: "bit-rot", node, file, bits: 8, atMs: 2000 }) as const),
      { kind: "crash", node: 0, how: "power", atMs: 3000, downMs: 100 },
    ],
    healAtMs: 4000,
  });
  return runPlan(plan);
}

test("a node with corrupt entries gets them back from the others", () => {
  const { violation, counts, marks } = runWithRot("store", 3, [0, 1]);
  expect(violation).toBeNull();
  expect(counts.rottenBits).toBe(8);
  expect(counts.disksLost).toBe(0);
  expect(marks.mended + marks["holes-filled"]).toBeGreaterThan(0);
});

test("two of five nodes with corrupt entries get them back from the others", () => {
  const { violation, counts, marks } = runWithRot("store", 5, [0, 1, 2]);
  expect(violation).toBeNull();
  expect(counts.disksLost).toBe(0);
  expect(marks.mended + marks["holes-filled"]).toBeGreaterThan(0);
});

test("a node with a corrupt manifest may stay down, and the others continue", () => {
  const { violation, counts } = runWithRot("manifest", 3, [0, 1]);
  expect(violation).toBeNull();
  expect(counts.disksLost).toBe(1);
});

test("a node with a corrupt hard state keeps its vote, or may stay down", () => {
  const { violation, counts } = runWithRot("hard-state", 3, [0, 1]);
  expect(violation).toBeNull();
  expect(counts.rottenBits).toBe(8);
});

test.each(["index", "checkpoint"] as const)("a corrupt %s costs no node its log", (file) => {
  const { violation, counts } = runWithRot(file, 3, [0, 1, 2]);
  expect(violation).toBeNull();
  expect(counts.rottenBits).toBeGreaterThan(0);
  expect(counts.disksLost).toBe(0);
});
