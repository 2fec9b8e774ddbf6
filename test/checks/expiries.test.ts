// The checker of expiry entries fails for each way to push out the living.

import { expect, test } from "vitest";
import { checkExpiries } from "../../sim/checks/state/expiries.ts";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import {
  type Control,
  clockDraft,
  type Draft,
  headOf,
  LOG_START,
  pointAfter,
} from "../../src/core/entries/entry.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";

const [MINUTE, DAY, KAFKA] = [60_000, 86_400_000, 2 ** 52];
const partition = 0 as PartitionId;
const at = (ms: number, control: Control) => controlDraft(control, ms as WallMs);
const batch = (producerId: number) =>
  draftOf([{ value: Uint8Array.of(1) }], 1 as WallMs, { producerId, epoch: 0, sequence: 0 });
const forget = (ms: number, id: number) =>
  at(ms, { kind: "expiry", producers: [{ id, partition }], groups: [] });
const FULL = at(1, { kind: "settings", changes: { "producers-max": 2 } });
const offsets = [{ partition, offset: 0 as Offset, metadata: "" }];
const COMMIT = at(1, { kind: "group", change: { kind: "commit", group: "g", by: null, offsets } });
const EXPIRE = { kind: "expiry", producers: [], groups: ["g"] } as const;
const WEEK = Array.from({ length: 170 }, (_, hour) =>
  at(60 * MINUTE * (hour + 1), { kind: "fence", token: "" }),
);
const init = { kind: "init", id: "a", by: null, timeoutMs: 1, newProducerId: 7 } as const;
const INIT = at(1, { kind: "transaction", change: init });
/** Entries so many times, each after a gap of a day. Then the id is forgotten. */
const expireAfterGaps = (count: number) => [
  ...Array.from({ length: count }, (_, day) => at(DAY * (day + 1), { kind: "fence", token: "" })),
  at(DAY * count, { kind: "transaction", change: { kind: "expire", id: "a" } }),
];

test.each<[string | undefined, Draft[]]>([
  [undefined, [batch(KAFKA), forget(2 * DAY, KAFKA)]],
  [undefined, [FULL, batch(KAFKA), batch(KAFKA + 1), forget(6 * MINUTE, KAFKA)]],
  ["may retry", [FULL, batch(KAFKA), batch(KAFKA + 1), forget(MINUTE, KAFKA)]],
  ["idle for longer", [FULL, batch(KAFKA), batch(KAFKA + 1), forget(6 * MINUTE, KAFKA + 1)]],
  ["has room", [batch(42), forget(2 * DAY, 42)]],
  ["has offsets", [COMMIT, at(30 * DAY, EXPIRE)]],
  ["have room", [COMMIT, ...WEEK, at(8 * DAY, EXPIRE)]],
  [
    undefined,
    [
      at(1, { kind: "settings", changes: { "groups-max": 1 } }),
      COMMIT,
      ...WEEK,
      at(8 * DAY, EXPIRE),
    ],
  ],
  ["has room", [INIT, at(DAY, { kind: "transaction", change: { kind: "expire", id: "a" } })]],
  ["has room", [INIT, ...expireAfterGaps(63)]],
  [undefined, [INIT, ...expireAfterGaps(64)]],
])("finds: %s", (wrong, drafts) => expectFinding(wrong, drafts, false));

test.each<[string | undefined, Draft[]]>([
  [undefined, [batch(KAFKA), forget(6 * MINUTE, KAFKA)]],
  ["may retry", [batch(KAFKA), forget(MINUTE, KAFKA)]],
  ["have room", [COMMIT, ...WEEK, at(8 * DAY, EXPIRE)]],
])("finds if a voter lacks memory: %s", (wrong, drafts) => expectFinding(wrong, drafts, true));

function expectFinding(wrong: string | undefined, drafts: Draft[], lacksMemory: boolean) {
  let end = LOG_START;
  const log = [at(1, { kind: "feature-level", level: 3 }), ...drafts].map((draft, nth) => {
    const head = headOf(draft, (nth + 1) as LogIndex, 1 as Term, end);
    end = pointAfter(head);
    return head;
  });
  const found = checkExpiries(log, 10, lacksMemory);
  expect(found?.facts[1]).toEqual(wrong && expect.stringContaining(wrong));
  if (found !== null) expect(found.property).toBe("living-stay");
}

test("only a restore may forget an id at once, and not the leader after it", () => {
  const recovered: Draft = { ...clockDraft(1 as WallMs), kind: "recovered" };
  const expire = at(1, { kind: "transaction", change: { kind: "expire", id: "a" } });
  const check = (lastTerm: number) => {
    let end = LOG_START;
    const log = [recovered, INIT, expire].map((draft, nth) => {
      const head = headOf(draft, (nth + 1) as LogIndex, (nth < 2 ? 1 : lastTerm) as Term, end);
      end = pointAfter(head);
      return head;
    });
    return checkExpiries(log, 10)?.property;
  };
  expect([check(1), check(2)]).toEqual([undefined, "living-stay"]);
});
