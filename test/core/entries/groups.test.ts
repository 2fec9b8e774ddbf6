// The bytes of changes of consumer groups.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Offset, PartitionId } from "../../../src/core/base/ids.ts";
import {
  decodeGroupChange,
  encodeGroupChange,
  type GroupChange,
  type GroupOffset,
  validateGroupName,
  validateOffsets,
} from "../../../src/core/entries/groups.ts";

const name = fc.string({ minLength: 1, maxLength: 4, unit: "grapheme" });
const count = fc.maxSafeNat();
const partition = fc.nat(2 ** 32 - 1).map((id) => id as PartitionId);
const member = fc.record({
  id: name,
  instance: fc.option(name),
  sessionTimeoutMs: count,
  rebalanceTimeoutMs: count,
  since: count,
  topics: fc.array(name, { maxLength: 3 }),
  partitions: fc.uniqueArray(partition, { maxLength: 5 }).map((ids) => ids.sort((a, b) => a - b)),
});
const generation = fc.record({
  number: count,
  protocol: fc.option(fc.record({ type: name, name })),
  members: fc.array(member, { maxLength: 3 }),
});
const offset = fc.record({
  partition,
  offset: count.map((value) => value as Offset),
  metadata: fc.string({ maxLength: 4, unit: "grapheme" }),
});
const change: fc.Arbitrary<GroupChange> = fc.oneof(
  fc.record({ kind: fc.constant("generation" as const), group: name, generation }),
  fc.record({
    kind: fc.constant("commit" as const),
    group: name,
    by: fc.option(fc.record({ generation: count, member: name })),
    offsets: fc.array(offset, { maxLength: 4 }),
  }),
  fc.record({ kind: fc.constant("delete" as const), group: name }),
);

test("a change is the same after its bytes were written and read", async () => {
  await fc.assert(
    fc.property(change, (each) => {
      const bytes = encodeGroupChange(each);
      expect(decodeGroupChange(bytes)).toEqual(each);
      for (let at = 0; at < bytes.length; at++) {
        expect(decodeGroupChange(bytes.subarray(0, at))).toBeNull();
      }
      expect(decodeGroupChange(Uint8Array.of(...bytes, 0))).toBeNull();
    }),
  );
});

test("other bytes are no change, and never an exception", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      const read = decodeGroupChange(Uint8Array.of(1, ...bytes));
      if (read !== null) expect(decodeGroupChange(encodeGroupChange(read))).toEqual(read);
      if (bytes[0] !== 1) expect(decodeGroupChange(bytes)).toBeNull();
    }),
  );
});

describe("limits", () => {
  const at = (metadata: string): GroupOffset => ({
    partition: 1 as PartitionId,
    offset: 0 as Offset,
    metadata,
  });

  test("names have 1 to 255 bytes", () => {
    expect(validateGroupName("billing")).toBeNull();
    expect(validateGroupName("x".repeat(255))).toBeNull();
    expect(validateGroupName("")).toMatch(/not 0/);
    expect(validateGroupName("ü".repeat(128))).toMatch(/not 256/);
  });

  test("a commit has up to 10,000 offsets, and metadata of 4096 bytes each and 1 MiB together", () => {
    expect(validateOffsets([at("x".repeat(4096))])).toBeNull();
    expect(validateOffsets([at("x".repeat(4097))])).toMatch(/at most 4096/);
    expect(validateOffsets(Array(256).fill(at("x".repeat(4096))))).toBeNull();
    expect(validateOffsets(Array(257).fill(at("x".repeat(4096))))).toMatch(/at most 1048576/);
    expect(validateOffsets(Array(10_000).fill(at("")))).toBeNull();
    expect(validateOffsets(Array(10_001).fill(at("")))).toMatch(/at most 10000/);
    expect(validateOffsets([{ ...at(""), offset: -1 as Offset }])).toMatch(/whole number/);
  });
});
