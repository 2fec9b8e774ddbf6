// The output of `cairn keys`: which member has which key.

import { expect, test } from "vitest";

import { drawKeys } from "../../src/cli/gossip/keys.ts";

const [one, two] = ["A".repeat(44), "B".repeat(44)];
const reported = (name: string, ...keys: string[]) => ({ name, keys, trouble: null });

test("an unfinished rotation is shown for each key, in 80 columns", () => {
  const removed = { name: "n4", keys: [], trouble: "nobody answers" };
  const lines = drawKeys([
    reported("n1", two, one),
    reported("n2", one, two),
    reported("n3", one),
    removed,
  ]);
  expect(lines).toEqual([
    `${"key".padEnd(44)}  installed  in use`,
    `${one}  3/4        2/4`,
    `${two}  2/4        1/4`,
  ]);
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80);
});

test("without an answer there is no table", () => {
  expect(drawKeys([{ name: "n1", keys: [], trouble: "nobody answers" }])).toEqual([]);
});
