// The check of an import for lines that would give a key an older value.

import { expect, test, vi } from "vitest";
import { MergedKeys } from "../../src/cli/records/merged-keys.ts";

const line = (key: string, partition: number, createdMs: number) => ({
  key,
  value: "",
  partition,
  createdMs,
});

test("it finds an old value of every key that it has space for", () => {
  const onFull = vi.fn();
  const keys = new MergedKeys(onFull, 400);
  const names = Array.from({ length: 300 }, (_, nth) => `${nth}`.padEnd(1000));
  const outdated = (partition: number, timeMs: number) =>
    names.filter((name) => keys.isOutdated(line(name, partition, timeMs))).length;
  // Within a partition, the order of the lines counts.
  const counts = [outdated(0, 20), outdated(1, 10), outdated(0, 5), outdated(1, 10)];
  expect([counts, onFull.mock.calls]).toEqual([[0, 300, 0, 0], []]);
});

test("once it is full, it says so at the first line that it cannot judge, and not for sorted lines", () => {
  const onFull = vi.fn();
  const keys = new MergedKeys(onFull, 8);
  for (let nth = 1; nth <= 20; nth++) keys.isOutdated(line(`${nth}`, nth % 2, nth));
  expect(onFull).not.toHaveBeenCalled();
  for (const name of ["20", "18"]) expect(keys.isOutdated(line(name, 1, 3))).toBe(false);
  expect(onFull.mock.calls).toEqual([[6]]);
  expect(keys.isOutdated(line("6", 1, 3))).toBe(true);
});
