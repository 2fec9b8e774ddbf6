// One history that must fail for each anomaly of transactions. A partition has the records 1, 2
// and 3, and one reader passes all of them.

import { expect, test } from "vitest";
import type { PartitionLog } from "../../sim/checks/history/client-log.ts";
import { checkTransactions } from "../../sim/checks/history/transactions.ts";
import type { Property } from "../../sim/checks/violation.ts";
import type { ClientTransaction } from "../../sim/clients/history.ts";

const LOG = { topic: "in", ordinal: 0, records: [1, 2, 3], isCompacted: false };
const USUAL: ClientTransaction = {
  producer: "p",
  records: [1, 2],
  consumed: [],
  outcome: "committed",
  commitAt: 0,
  fencedAfter: null,
};
const copies = (...consumed: number[]) => ({ records: [], consumed });

function check(
  transactions: Partial<ClientTransaction>[],
  got: number[],
  isConsumed = false,
  /** When a trim removes the first two records. The read is at 5. */
  trimmedAt = Infinity,
): Property[] {
  const startAt = (time: number) => (time >= trimmedAt ? 2 : 0);
  const log = { ...LOG, startAt, startOffset: startAt(100) };
  const records = new Map(got.map((id) => [id - 1, id]));
  const history = {
    transactions: transactions.map((each) => ({ ...USUAL, ...each })),
    committedReads: [{ reader: "r", topic: "in", partition: 0, from: 0, end: 3, records, at: 5 }],
    consumedTopics: new Set(isConsumed ? ["in"] : []),
  };
  return checkTransactions(history, [log as unknown as PartitionLog]).flatMap(
    (found) => found?.property ?? [],
  );
}

test("an unanswered commit may go either way, and an aborted copy does not count", () => {
  expect(check([{ outcome: "unknown" }], [1, 2, 3])).toEqual([]);
  expect(check([{ outcome: "unknown" }], [3])).toEqual([]);
  expect(check([{ ...copies(1), outcome: "aborted" }, copies(1, 2, 3)], [1, 2, 3], true)).toEqual(
    [],
  );
});

test("a trim excuses a reader or a group that comes after it", () => {
  expect(check([{}], [3], false, 5)).toEqual([]);
  expect(check([{ ...copies(3), commitAt: 8 }], [1, 2, 3], true, 7)).toEqual([]);
});

test.each<[Property, ...Parameters<typeof check>]>([
  ["aborted-read", [{ outcome: "aborted" }], [1, 2, 3]],
  ["precommitted-read", [{ commitAt: 6 }], [1, 2, 3]],
  // These transactions are torn, too, but the verdict names the read that is wrong.
  ["aborted-read", [{ outcome: "aborted" }], [1, 3]],
  ["precommitted-read", [{ commitAt: 6 }], [1, 3]],
  ["lost-transaction", [{}], [3]],
  ["torn-transaction", [{ outcome: "unknown" }], [1, 3]],
  ["torn-transaction", [{}], [1, 3], false, 6],
  ["poll-skip", [{}], [1, 2]],
  ["producer-fenced", [{ outcome: "aborted", fencedAfter: 1 }], [3]],
  ["producer-fenced", [{ fencedAfter: 2 }], [1, 2, 3]],
  ["exactly-once", [copies(1, 2), copies(2)], [1, 2, 3]],
  ["exactly-once", [copies(1, 3)], [1, 2, 3], true],
  ["exactly-once", [{ ...copies(1, 3), commitAt: 6 }], [1, 2, 3], true, 7],
])("%s can fail", (property, ...history) => {
  expect(check(...history)).toEqual([property]);
});
