// A run grows with the number of its partitions, so that each still gets large packs.

import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import { FileWriter } from "../../../../src/core/log/archive/file-writer.ts";
import { scanFrames } from "../../../../src/core/log/archive/runs.ts";
import type { Flow, FlowOperation } from "../../../../src/core/log/flow.ts";
import { UNPACED } from "../../../../src/core/log/pace.ts";
import { Packer } from "../../../../src/core/log/packs/packer.ts";
import { entriesOf, events } from "./frames.ts";

const RUN_BYTES = 65_536;

/** Runs a flow on a disk that only collects what is written to the archive file. */
function finish<Result>(flow: Flow<Result>, written: Uint8Array[] = []): Result {
  for (let step = flow.next([]); ;) {
    if (step.done) return step.value;
    const operations = step.value as FlowOperation[];
    for (const each of operations)
      if (each.kind === "write-at" && each.file.endsWith(".archive")) written.push(...each.parts);
    step = flow.next(operations.map(() => ({ kind: "done" })));
  }
}

function write(partitions: number, runBytesMax: number) {
  const entries = entriesOf(
    events(3000).map((batch, nth) => {
      const partition = { id: 1 + (nth % partitions), offset: Math.floor(nth / partitions) };
      return { ...batch, head: { partition: { ...partition, count: 1 } } };
    }),
  );
  const packer = new Packer(REAL_PACKING, () => "producer");
  const writer = new FileWriter(3, RUN_BYTES, 64, { pace: UNPACED, packer, runBytesMax });
  const runs: Uint8Array[] = [];
  finish(writer.add(entries), runs);
  const [file] = finish(writer.finish(), runs);
  const bytes = concat(runs);
  const scanned = { bytes: bytes.length, runBytes: 0, key: { fileId: 3, codecs: REAL_PACKING } };
  const read = function* (position: number) {
    yield* [];
    return freeze(bytes.subarray(position));
  };
  expect(finish(scanFrames(read, scanned))?.facts).toEqual(writer.table.facts);
  return { runs: file?.runs ?? 0, bytes: bytes.length };
}

test("many partitions get longer runs, up to the limit, and take less space", () => {
  const [usual, longer] = [write(300, 0), write(300, 4 * RUN_BYTES)];
  expect(longer.runs).toBe(Math.ceil(usual.runs / 4));
  expect(longer.bytes).toBeLessThan(usual.bytes);
});

test("few partitions keep the usual runs", () => {
  expect(write(64, 4 * RUN_BYTES)).toEqual(write(64, 0));
});
