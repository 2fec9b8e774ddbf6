import { closeSync, openSync, readFileSync, readSync } from "node:fs";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";

import { DirectReads } from "../../../src/adapters/disk/direct-io.ts";
import { readEach } from "../../../src/adapters/disk/file-transfer.ts";
import { ReadThread } from "../../../src/adapters/disk/read-thread.ts";
import { readRanges } from "../../../src/core/base/disk.ts";
import type { Position } from "../../../src/core/base/ids.ts";

const content = readFileSync(import.meta.filename);
const [fd, folder] = [openSync(import.meta.filename, "r"), openSync(import.meta.dirname, "r")];
const thread = new ReadThread();
const never = new DirectReads(0, () => false);

const startsOf = (first: number, length: number) =>
  Array.from({ length }, (_, n) => first + 20 * n);
const rangesAt = (starts: number[]) =>
  starts.map((at) => ({ position: at as Position, length: 7 }));
const bytesAt = (starts: number[]) =>
  Uint8Array.from(starts.flatMap((at) => [...content.subarray(at, at + 7)]));

afterAll(() => {
  thread.release();
  for (const each of [fd, folder]) closeSync(each);
});

test("reads that overlap get their own bytes, also after one that gives up", async () => {
  const [first, beyond, last] = [startsOf(0, 2), startsOf(content.length, 4), startsOf(9, 2)];
  const reads = [[first, last], [last, beyond, first], [last]].map((job) =>
    thread.read(fd, job.map(rangesAt)),
  );
  thread.release();
  expect(await Promise.all(reads)).toEqual([
    [bytesAt(first), bytesAt(last)],
    [bytesAt(last)],
    [bytesAt(last)],
  ]);
});

test.each([0, content.length - 103])("many ranges from %i on end with the file", async (first) => {
  const starts = startsOf(first, 30);
  expect(await readEach(fd, rangesAt(starts), never)).toEqual(bytesAt(starts));
});

test("an error keeps its code", async () => {
  const read = readEach(folder, rangesAt(startsOf(0, 30)), never);
  await expect(read).rejects.toMatchObject({ code: "EISDIR" });
});

test("the thread and the pool leave out the gaps, however the ranges lie", async () => {
  const large = openSync(process.execPath, "r");
  const step = fc.tuple(
    fc.constantFrom(-50, 0, 9, 2000, 20_000),
    fc.constantFrom(0, 7, 300, 150_000),
  );
  let answered = 0;
  const property = fc.property(fc.array(step), async (steps) => {
    let end = 1000;
    const ranges = steps.map(([gap, length]) => {
      end += gap + length;
      return { position: (end - length) as Position, length };
    });
    const expected = readRanges(ranges, ({ position, length }) => {
      const bytes = new Uint8Array(length);
      return bytes.subarray(0, readSync(large, bytes, 0, length, position));
    });
    // On a busy machine the thread may give up.
    const ofThread = await thread.read(large, [ranges]);
    answered += ofThread.length;
    for (const bytes of [...ofThread, await readEach(large, ranges, never)])
      expect(Buffer.compare(bytes, expected)).toBe(0);
  });
  await fc.assert(property).finally(() => closeSync(large));
  expect(answered).toBeGreaterThan(0);
});
