// A member whose log begins after records that the cluster keeps.

import { expect, test } from "vitest";

import { findUnheld } from "../../sim/checks/retention/held-records.ts";

const COMMITTED = { lastIndex: 9, members: ["n0"], startOffset: 5 };

function propertyOf({ startOffset = 5, keptIndex = 4, ...more }) {
  const raft = { self: "n0", role: "leader", lastIndex: 9, isHoled: false, ...more };
  const node = { name: "n0", raft, host: { log: () => ({ startIndex: 4, startOffset }) } };
  const kept = { in: { topic: "t", ordinal: 0 }, batch: { index: keptIndex } };
  const topics = { findKept: (last: number) => (keptIndex <= last ? kept : null) };
  return findUnheld([node as never], COMMITTED as never, topics as never, null)?.property ?? null;
}

test.each([
  ["it lacks a record of the default topic", { startOffset: 6 }, "records-held"],
  ["it lacks a record of another topic", { keptIndex: 3 }, "records-held"],
  ["it has all records", {}, null],
  ["it is no member", { startOffset: 6, self: "n1" }, null],
  ["a trim may be on its way", { startOffset: 6, lastIndex: 10 }, null],
])("%s", (_, node, expected) => {
  expect(propertyOf(node)).toBe(expected);
});
