// The checker of cursors on small logs: it accepts correct ones, and finds each broken property.

import { describe, expect, test } from "vitest";
import { checkCursors } from "../../sim/checks/history/cursors.ts";
import type { Facts, Freshness } from "../../sim/clients/history.ts";
import type { Offset, WallMs } from "../../src/core/base/ids.ts";
import { appendedAt, asked, cursorAt, headsOf, NODE } from "./entries.ts";

const LOG = headsOf(
  { time: 100, count: 5 },
  { time: 110, control: cursorAt(2, 1000) },
  { time: 150, control: cursorAt(4, 1001) },
  { time: 200, count: 1 },
);

interface Commit {
  readonly offset: number | null;
  readonly ttlMs: number;
  readonly expected?: number | null;
}

function commit({ offset, ttlMs, expected }: Commit) {
  const guard = expected === undefined ? {} : { expected: expected as Offset | null };
  return {
    kind: "commit-cursor",
    name: "a",
    offset: offset as Offset | null,
    ttlMs,
    ...guard,
  } as const;
}

const FIRST = asked({
  question: commit({ offset: 2, ttlMs: 1000, expected: null }),
  span: [10, 20],
  facts: appendedAt(2),
});
const SECOND = asked({
  question: commit({ offset: 4, ttlMs: 1001, expected: 2 }),
  span: [30, 40],
  facts: appendedAt(3),
});

function read(
  found: readonly (readonly [offset: number, ttlMs: number, timestamp: number])[],
  span: readonly [number, number],
  consistency: Freshness = "local",
) {
  const cursors = found.map(([offset, ttlMs, timestamp]) => {
    return { name: "a", offset: offset as Offset, ttlMs, timestamp: timestamp as WallMs };
  });
  const facts: Facts = { kind: "cursors", node: NODE, life: 1, cursors };
  const question = { kind: "fetch-cursors", node: NODE, names: ["a"], consistency } as const;
  return asked({ question, span, facts });
}

describe("the cursor checker", () => {
  test("counts a cursor with a future timestamp from the time to which log time is set back", () => {
    const log = headsOf(
      { time: 900, control: cursorAt(2, 1000) },
      { time: 100, isClock: true },
      { time: 1099, count: 1 },
      { time: 1100, count: 1 },
    );
    const first = asked({ ...FIRST, span: [10, 20], facts: appendedAt(1) });
    const good = [read([[2, 1000, 900]], [50, 60]), read([[2, 1000, 100]], [50, 60])];
    expect(checkCursors([first, ...good, read([], [50, 60], "linearizable")], log)).toBeNull();
    const bad = read([[2, 1000, 110]], [50, 60]);
    expect(checkCursors([first, bad], log)).toMatchObject({ property: "cursor-read" });
  });

  test("finds an acknowledged commit that is not in the log", () => {
    const lost = asked({
      question: commit({ offset: 5, ttlMs: 1002 }),
      span: [50, 60],
      facts: appendedAt(4),
    });
    expect(checkCursors([FIRST, SECOND, lost], LOG)).toMatchObject({ property: "cursor-lost" });
  });

  test("finds a move that no client asked for", () => {
    expect(checkCursors([FIRST], LOG)).toMatchObject({
      property: "cursor-moved",
    });
  });
});
