// The estimates of src/core/state/row-bytes.ts are close to what the rows take in the heap.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";

test("each kind of row takes about its estimate", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ["bench/limits/row-sizes.ts"]);
  const ratios = Object.entries<number>(JSON.parse(stdout));
  expect(ratios.length).toBeGreaterThan(8);
  // The parts of a checkpoint sometimes outlive a collection, which costs producers a fifth.
  expect(ratios.filter(([, ratio]) => !(ratio > 0.7 && ratio < 2))).toEqual([]);
}, 120_000);
