import { expect, test } from "vitest";
import type { Offset, PartitionId } from "../../../../src/core/base/ids.ts";
import { KeyOffsets } from "../../../../src/core/node/compaction/key-offsets.ts";

const [ONE, TWO] = [1, 2] as [PartitionId, PartitionId];

test("keeps keys apart that are many enough for their hashes to collide", () => {
  const count = 300_000;
  const table = new KeyOffsets();
  const key = Buffer.alloc(16);
  const keyOf = (nth: number) => key.subarray(0, key.writeDoubleBE(Math.sqrt(nth), 8));
  let wrong = 0;
  for (let nth = 0; nth < 2 * count; nth++) {
    const before = table.swap(ONE, keyOf(nth % count), nth as Offset);
    if (before !== (nth < count ? null : nth - count)) wrong++;
  }
  expect(wrong).toBe(0);
  expect(table.bytes / count).toBeLessThan(key.length + 38);
});

test("takes empty and huge keys, in each partition for itself", () => {
  const table = new KeyOffsets();
  const keys = [0, 1, 65_519, 65_520, 200_000, 2].map((length) => new Uint8Array(length));
  for (const [nth, key] of keys.entries()) {
    expect(table.swap(ONE, key, nth as Offset)).toBeNull();
    expect(table.get(TWO, key)).toBeNull();
    table.swap(TWO, key, (2 ** 50 - nth) as Offset);
  }
  expect(keys.map((key) => table.get(ONE, key))).toEqual([0, 1, 2, 3, 4, 5]);
  expect(table.get(TWO, keys[5] as Uint8Array)).toBe(2 ** 50 - 5);
});
