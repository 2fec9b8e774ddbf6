// When an agent collects its garbage.

import { expect, test } from "vitest";
import { GarbageLimit, type Heap, ownHeap, YoungBuffers } from "../../src/agent/garbage-limit.ts";

const MIB = 2 ** 20;

/** Polls a node of 240 MiB after each step, which adds garbage in MiB. Returns the collections of each. */
function collectionsOf(liveMib: number, steps: readonly { young?: number; old?: number }[]) {
  const garbage = { young: 0, old: 0 };
  const collections: string[] = [];
  const heap: Heap = {
    usage: () => ({ heapBytes: liveMib * MIB, bufferBytes: (garbage.young + garbage.old) * MIB }),
    collect(type) {
      collections.push(type);
      garbage.young = 0;
      if (type === "major") garbage.old = 0;
    },
  };
  const limit = new GarbageLimit(heap, 240 * MIB, 1000);
  return steps.map(({ young = 0, old = 0 }) => {
    garbage.young += young;
    garbage.old += old;
    limit.poll();
    return collections.splice(0).join();
  });
}

test("garbage stays while there is room, and the cheap collection comes first", () => {
  const steps = [{ old: 30 }, { young: 30 }, { young: 30 }, { old: 50 }];
  expect(collectionsOf(30, steps)).toEqual(["", "", "minor", "minor,major"]);
});

test("a node with large tables does not collect at every poll", () => {
  const steps = [{}, {}, { old: 6 }, { old: 6 }];
  expect(collectionsOf(120, steps)).toEqual(["minor,major", "", "", "minor,major"]);
});

test("a heap whose collection could cause an election is left to V8", () => {
  expect(collectionsOf(300, [{ old: 100 }])).toEqual([""]);
});

test("a collection of the real heap frees buffers at once", () => {
  const heap = ownHeap();
  const buffers = [Buffer.alloc(40 * MIB)];
  heap.collect("major");
  const before = heap.usage().bufferBytes;
  buffers.pop();
  heap.collect("major");
  expect(before - heap.usage().bufferBytes).toBeGreaterThan(39 * MIB);
});

test("a large node collects young buffers after 16 MiB, however many stay alive", () => {
  const bytes = { live: 0, young: 0 };
  let collections = 0;
  const buffers = new YoungBuffers({
    usage: () => ({ heapBytes: 0, bufferBytes: bytes.live + bytes.young }),
    collect(type) {
      expect(type).toBe("minor");
      collections++;
      bytes.young = 0;
    },
  });
  let nowMs = 0;
  const after = (kind: "live" | "young", mib: number, ms = 10) => {
    bytes[kind] += mib * MIB;
    nowMs += ms;
    buffers.poll(nowMs);
    return collections;
  };
  expect([after("live", 100), after("young", 16), after("young", 1)]).toEqual([0, 0, 1]);
  expect([after("young", 20, 1), after("young", 0)]).toEqual([1, 2]);
  // Buffers that survive cause one collection, and not one at each poll.
  expect([after("live", 50), after("young", 10), after("live", 0)]).toEqual([3, 3, 3]);
  // After that quiet turn, a new load is noticed within 33 turns.
  expect(Array.from({ length: 33 }, () => after("young", 1)).indexOf(4)).toBe(32);
});
