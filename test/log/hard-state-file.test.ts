// A write of the hard state that fails between its two slots.

import { expect, test } from "vitest";
import type { LogIndex, MemberId, Term } from "../../src/base/ids.ts";
import { HardStateFile } from "../../src/log/format/hard-state.ts";

test("the next write keeps the term and the vote that one slot already has", () => {
  const file = new HardStateFile({
    hardState: { term: 2 as Term, votedFor: null },
    founding: null,
    sequence: 1,
    truncateFrom: null,
    durableIndex: 0 as LogIndex,
  });
  let slotsWritten = 0;
  const withReserve = () => {
    if (++slotsWritten === 2) throw new Error("the disk is full");
    return [];
  };
  file.space = { withReserve } as never;
  const hardState = { term: 3 as Term, votedFor: "b" as MemberId };
  expect(() => file.put((current) => ({ ...current, hardState })).next()).toThrow("full");
  expect(file.current.hardState.term).toBe(2);
  file.put((current) => ({ ...current, durableIndex: 5 as LogIndex })).next();
  expect(file.current).toMatchObject({ hardState, durableIndex: 5 });
});
