// A write of the hard state that fails between its two slots.

import { expect, test } from "vitest";
import type { LogIndex, MemberId, Term } from "../../../../src/core/base/ids.ts";
import { HardStateFile } from "../../../../src/core/log/format/hard-state.ts";

const newFile = () =>
  new HardStateFile({
    hardState: { term: 2 as Term, votedFor: null },
    founding: null,
    sequence: 1,
    truncateFrom: null,
    durableIndex: 0 as LogIndex,
  });

test("the next write keeps the term and the vote that one slot already has", () => {
  const file = newFile();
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

test("no write touches the only valid slot", () => {
  const file = newFile();
  const positions: number[] = [];
  const fails = [false, true, true, false, true, false, false];
  const withReserve = (write: () => Generator<[{ position: number }]>) => {
    positions.push(write().next().value[0].position);
    if (fails.shift()) throw new Error("the disk is full");
    return [];
  };
  file.space = { withReserve } as never;
  const put = () => file.put((current) => current).next();
  for (let nth = 0; nth < 3; nth++) expect(put).toThrow("full");
  put();
  expect(positions).toEqual([0, 4096, 4096, 4096, 0, 0, 4096]);
});
