// What the checker of tables allows, and what it must find.

import { expect, test } from "vitest";
import { checkSighting, type TableWrite } from "../../sim/checks/history/tables.ts";

/** Write 1 sets the key, 2 was aborted, 3 sets it again, and 4 deletes it. */
const LOG: TableWrite[] = [1, 3, 4].map((number, offset) => {
  return { number, key: "a", isValue: number < 4, partition: 0, offset, isTrimmed: false };
});

test.each<[string, number | undefined, number, number, string | undefined]>([
  ["nothing, before it has promised anything", undefined, 0, 3, undefined],
  ["a later value than it has waited for", 3, 1, 4, undefined],
  ["a deletion that has begun", undefined, 1, 4, undefined],
  ["nothing, before any deletion has begun", undefined, 1, 3, "table-true"],
  ["an aborted value", 2, 0, 4, "table-true"],
  ["an older value than it has waited for", 1, 2, 4, "table-true"],
  ["a value whose deletion it has waited for", 3, 3, 4, "table-true"],
])("a table shows %s", (_, value, end, writes, property) => {
  const rows = new Map(value === undefined ? [] : [["a", value]]);
  const sighting = { table: "t", atMs: 0, rows, ends: [end], writes };
  expect(checkSighting(sighting, LOG)?.property).toBe(property);
});

test.each<[string, string[] | undefined, number, string | undefined]>([
  ["throws for it", ["a"], 3, undefined],
  ["leaves it out, as it was asked to", undefined, 3, undefined],
  ["leaves it out unasked", [], 3, "table-true"],
  ["throws before it was written", ["a"], 2, "table-true"],
])("a value is invalid, and a table %s", (_, keys, end, property) => {
  const log = LOG.map((write) => ({ ...write, isInvalid: !write.isValue }));
  const invalid = keys && new Set(keys);
  const sighting = { table: "t", atMs: 0, rows: new Map(), invalid, ends: [end], writes: end + 1 };
  expect(checkSighting(sighting, log)?.property).toBe(property);
});
