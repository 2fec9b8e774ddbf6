// The manual's table of limits and the benchmark that visits them have the same names and figures.

import { expect, test } from "vitest";
import { LIMIT_CASES } from "../bench/limits/cases.ts";
import { LIMIT_NAMES } from "../src/core/state/limits.ts";
import { tableOf } from "./suites/mutants/guarantees.ts";

const ROWS = tableOf("reference/failure-model.md", "Limits").flatMap(([names = "", limit = ""]) =>
  names.split(", ").map((name) => ({ name: name.replaceAll("`", ""), limit })),
);
const DOCUMENTED = ROWS.map(({ name }) => name);

test("each documented limit has a case, and each case a row", () => {
  expect(DOCUMENTED.toSorted()).toEqual(Object.keys(LIMIT_CASES).sort());
});

test("each table that a node reports is documented", () => {
  expect(DOCUMENTED).toEqual(expect.arrayContaining([...LIMIT_NAMES]));
});

// The case of `table-bytes` counts thousandths of the other limits.
test.each(ROWS.filter(({ name }) => name !== "table-bytes"))("$name has its figure", (row) => {
  const { limit = 0 } = LIMIT_CASES[row.name] ?? {};
  const sizes = ["KiB", "MiB", "GiB"].map((unit, nth) => `${limit / 1024 ** (nth + 1)} ${unit}`);
  const others = [limit.toLocaleString("en-US"), `${limit / 1e6} MB`, `2^${Math.log2(limit + 1)}`];
  expect([...sizes, ...others].filter((form) => row.limit.includes(form))).not.toEqual([]);
});
