// When a disk operation may run on the event loop's own thread.

import { expect, test } from "vitest";

import { DirectReads, DirectWrites } from "../../../src/adapters/disk/direct-io.ts";

const small = [new Uint8Array(100), new Uint8Array(300)];

test("a small write is made synchronously once the disk was quick often enough", () => {
  const writes = new DirectWrites(3);
  const said = [0.1, 49, 2, 0.1].map((ms) => {
    const may = writes.mayWaitFor(small);
    writes.took(ms);
    return may;
  });
  expect(said).toEqual([false, false, false, true]);
});

test("a large write is not, nor are those after it until many were small", () => {
  const writes = new DirectWrites(2);
  for (const ms of [1, 1]) writes.took(ms);
  expect(writes.mayWaitFor([new Uint8Array(2048)])).toBe(true);
  expect(writes.mayWaitFor([...small, new Uint8Array(2000)])).toBe(false);
  expect(writes.mayWaitFor(small)).toBe(false);
  for (const ms of [1, 1]) writes.took(ms);
  expect(writes.mayWaitFor(small)).toBe(true);
});

test("after one slow write, all others go to the thread pool until the disk is quick again", () => {
  const writes = new DirectWrites(2);
  for (const ms of [1, 1]) writes.took(ms);
  expect(writes.mayWaitFor(small)).toBe(true);
  writes.took(51);
  expect(writes.mayWaitFor(small)).toBe(false);
  writes.took(1);
  expect(writes.mayWaitFor(small)).toBe(false);
  writes.took(1);
  expect(writes.mayWaitFor(small)).toBe(true);
});

test("no write is ever synchronous if that is switched off", () => {
  const writes = new DirectWrites(Number.POSITIVE_INFINITY);
  for (let count = 0; count < 1000; count++) writes.took(0);
  expect(writes.mayWaitFor(small)).toBe(false);
});

test("small reads are made synchronously, until one takes longer than from memory", () => {
  const reads = new DirectReads(2);
  const said = [0.01, 0.01, 0.9, 1.1, 0.01, 0.01, 0.01].map((ms) => {
    const may = reads.mayWaitFor(16 * 1024);
    if (may) reads.took(ms);
    return may;
  });
  expect(said).toEqual([false, false, true, true, false, false, true]);
});

test("large reads are never synchronous, and do not change that of small ones", () => {
  const reads = new DirectReads(0);
  expect([200_000, 100, 200_000, 100].map((bytes) => reads.mayWaitFor(bytes))).toEqual([
    false,
    true,
    false,
    true,
  ]);
  expect(new DirectReads(Number.POSITIVE_INFINITY).mayWaitFor(1)).toBe(false);
});

test("one slow read among many quick ones is tolerated, and a second one is not", () => {
  const reads = new DirectReads(1);
  reads.mayWaitFor(1);
  for (const ms of [...Array(32).fill(0.01), 5]) reads.took(ms);
  expect(reads.mayWaitFor(1)).toBe(true);
  reads.took(5);
  expect(reads.mayWaitFor(1)).toBe(false);
});
