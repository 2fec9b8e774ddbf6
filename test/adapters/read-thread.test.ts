import { closeSync, openSync, readFileSync } from "node:fs";
import { afterAll, expect, test } from "vitest";

import { DirectReads } from "../../src/adapters/disk/direct-io.ts";
import { readEach } from "../../src/adapters/disk/file-transfer.ts";
import { ReadThread } from "../../src/adapters/disk/read-thread.ts";
import type { Position } from "../../src/base/ids.ts";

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
  const [first, beyond, last] = [startsOf(0, 4), startsOf(content.length, 4), startsOf(9, 3)];
  const reads = [first, beyond, last].map((starts) => thread.read(fd, rangesAt(starts)));
  thread.release();
  expect(await Promise.all(reads)).toEqual([bytesAt(first), null, bytesAt(last)]);
});

test.each([0, content.length - 103])("many ranges from %i on end with the file", async (first) => {
  const starts = startsOf(first, 30);
  expect(await readEach(fd, rangesAt(starts), never, thread)).toEqual(bytesAt(starts));
});

test("an error keeps its code", async () => {
  const read = readEach(folder, rangesAt(startsOf(0, 30)), never, thread);
  await expect(read).rejects.toMatchObject({ code: "EISDIR" });
});
