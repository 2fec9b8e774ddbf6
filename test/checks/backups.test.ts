// The checker of backups on a small log: it accepts correct copies, and finds each kind of mistake.

import { beforeEach, describe, expect, test } from "vitest";
import { checkBackups } from "../../sim/checks/history/backups.ts";
import type { BackupFacts, HistoryCall } from "../../sim/clients/history.ts";
import type { LogIndex, Offset } from "../../src/core/base/ids.ts";
import { type EntryHead, LOG_START, pointAfter } from "../../src/core/entries/entry.ts";
import { State } from "../../src/core/state/state.ts";
import { appendedAt, asked, headsOf, NODE } from "./entries.ts";

/** Offsets 0 and 1, then 2, then 3; a trim in between. */
const LOG = headsOf(
  { time: 100, count: 2 },
  { time: 150, count: 1 },
  { time: 160, control: { kind: "trim", startOffset: 3 as Offset } },
  { time: 170, count: 1 },
);

/** What restored backups said that they mean, as of which index. */
let applied: { readonly index: LogIndex; readonly bytes: number[] }[];

beforeEach(() => {
  applied = [];
});

function check(...calls: readonly HistoryCall[]) {
  return checkBackups(calls, {
    committed: LOG,
    producersMax: 10,
    applied: (_node, index, state) => {
      applied.push({ index, bytes: Array.from(state) });
    },
  });
}

function stateAt(index: number): State {
  const state = State.empty(10);
  for (const head of LOG.slice(0, index)) state.append(head);
  state.commit(index as LogIndex, () => undefined);
  return state;
}

function pointAt(index: number) {
  const head = LOG[index - 1];
  return head === undefined ? LOG_START : pointAfter(head);
}

/** From behind `from` to `to`, asked for after the third record was acknowledged. */
function backup(from: number, to: number, more: Partial<BackupFacts> = {}): HistoryCall {
  const cut = pointAt(to);
  const base = from === 0 ? null : { at: pointAt(from), state: stateAt(from).encodeCommitted() };
  const { endOffset } = cut;
  const place = {
    startOffset: 0 as Offset,
    endOffset,
    cut,
    base,
    damage: null,
    files: [],
    founding: "",
  };
  const heads: readonly EntryHead[] = LOG.slice(from, to);
  const facts = { kind: "backup" as const, node: NODE, life: 1, heads, ...place, ...more };
  return asked({ question: { kind: "backup", node: NODE }, span: [50, 60], facts });
}

const rest = { producerId: 0, epoch: 0, sequence: 0, expectedEndOffset: null };
const ACKED = asked({
  question: { kind: "append", records: [3], ...rest },
  span: [10, 20],
  facts: appendedAt(2, 2),
});

describe("the checker of backups", () => {
  test("backup-whole can fail", () => {
    expect(check(ACKED, backup(0, 2))).toBeNull();
    expect(check(ACKED, backup(0, 1))).toMatchObject({ property: "backup-whole", node: NODE });
  });
});

test("the only cluster may not refuse a backup as another cluster's", () => {
  const facts = { kind: "fault", code: "other-cluster" } as HistoryCall["facts"];
  expect(check({ ...backup(0, 4), facts })?.property).toBe("backup-whole");
});
