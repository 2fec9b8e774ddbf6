// The open transactions of a partition, against a list that is copied for each entry.

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import type { LogIndex, Offset, PartitionId } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { History } from "../../../src/core/state/history.ts";
import { type OpenRange, OpenRanges } from "../../../src/core/state/transactions/open-ranges.ts";
import { TransactionRanges } from "../../../src/core/state/transactions/ranges.ts";

function nextEntry(history: History) {
  history.begin((history.end + 1) as LogIndex);
  return history.end;
}

test("after any changes and truncations, each entry has its open transactions in order", async () => {
  const step = fc.record({ producerId: fc.nat(5), cut: fc.nat(12), commits: fc.nat(5) });
  await fc.assert(
    fc.property(fc.array(step, { size: "large" }), (steps) => {
      const history = new History();
      const open = new OpenRanges(history);
      const lists: OpenRange[][] = [[]];
      for (const { producerId, cut, commits } of steps) {
        const index = nextEntry(history);
        const before = lists.at(-1) ?? [];
        const own = before.find((range) => range.producerId === producerId) ?? null;
        expect(open.remove(producerId)).toBe(own);
        const range = { producerId, firstOffset: Number(index) as Offset, index };
        if (own === null) open.add(range);
        lists.push(own === null ? [...before, range] : before.filter((each) => each !== own));
        if (cut < 4) history.truncate(Math.max(index - cut, history.committed + 1) as LogIndex);
        lists.length = history.end + 1;
        if (commits === 0) {
          history.commit(history.end);
          history.release(history.end);
        }
        for (let at = history.committed; at <= history.end; at++) {
          expect(open.all(at)).toEqual(lists[at]);
          expect(open.oldest(at)).toBe(lists[at]?.[0] ?? null);
        }
      }
    }),
  );
});

test("an aborted range counts once it is committed, and not after a truncation", () => {
  const history = new History();
  const ranges = new TransactionRanges(history, []);
  const id = 1 as PartitionId;
  const abort = (first: number) => {
    ranges.open(id, { producerId: 7, firstOffset: first as Offset, index: nextEntry(history) });
    ranges.close(id, 7, (first + 1) as Offset);
  };
  const isAborted = (offset: number) => {
    const head = { transaction: "records", producerId: 7, partition: { id, offset } };
    return ranges.abortedRangeOf(head as EntryHead) !== null;
  };
  for (const first of [0, 2, 4]) abort(first);
  history.commit(2 as LogIndex);
  expect([0, 2, 4].map(isAborted)).toEqual([true, true, false]);
  history.truncate(3 as LogIndex);
  abort(6);
  history.commit(history.end);
  expect([2, 4, 6].map(isAborted)).toEqual([true, false, true]);
  expect(ranges.abortedIn(id).map(({ firstOffset }) => firstOffset)).toEqual([0, 2, 6]);
});

test("a change leaves three small values in the history, however many transactions are open", () => {
  const history = new History();
  const open = new OpenRanges(history);
  for (let producerId = 0; producerId < 10_000; producerId++)
    open.add({ producerId, firstOffset: producerId as Offset, index: nextEntry(history) });
  const record = vi.spyOn(history, "record");
  open.remove(5000);
  open.add({ producerId: 5000, firstOffset: 10_000 as Offset, index: history.end });
  expect(record).toHaveBeenCalledTimes(6);
  expect(JSON.stringify(record.mock.calls.map(([, value]) => value)).length).toBeLessThan(1000);
});
