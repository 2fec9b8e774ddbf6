// How much is read to decode a partition step by step.

import { expect, test } from "vitest";
import type { Entry } from "../../../src/core/entries/entry.ts";
import { StepReads } from "../../../src/core/entries/step-reads.ts";

const READ_BYTES = 256 * 1024;
const BATCH_BYTES = 1800;

const batchesOf = (count: number): Entry[] =>
  Array(2000).fill({
    count,
    codec: 0,
    bodyLength: BATCH_BYTES,
    rawLength: BATCH_BYTES,
    frame: new Uint8Array(BATCH_BYTES),
  });

/** Returns how often each entry was read, on average. */
function readAll(reads: StepReads, entries: readonly Entry[]): number {
  let readCount = 0;
  for (let next = 0; next < entries.length;) {
    const read = entries.slice(next, next + Math.max(1, Math.floor(reads.bytes / BATCH_BYTES)));
    readCount += read.length;
    next += reads.stepOf(read).length;
  }
  return readCount / entries.length;
}

test("short records are read about once, and long ones get full reads again", () => {
  const reads = new StepReads(READ_BYTES);
  expect(readAll(reads, batchesOf(100))).toBeLessThan(1.25);
  expect(readAll(reads, batchesOf(1))).toBe(1);
  expect(reads.bytes).toBe(READ_BYTES);
});
