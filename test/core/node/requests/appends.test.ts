// What frees space is accepted even while appends wait or the disk is full, because they may wait
// for the room that it makes.
import { expect, test } from "vitest";
import type { Fault } from "../../../../src/core/base/faults.ts";
import type { Instant, Offset, RequestId, WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import { Appends } from "../../../../src/core/node/requests/appends/appends.ts";
import { Asked } from "../asked.ts";
import { gateOf } from "../fake-gate.ts";
import { SETTINGS } from "../node-options.ts";

const NOW = 0 as Instant;
const NO_LEADER: Fault = { code: "not-leader", leader: null, address: null };
const TRIM = controlDraft({ kind: "trim", startOffset: 5 as Offset }, 0 as WallMs);
const RECORDS: Draft = { ...TRIM, kind: "records", count: 1 };
const change = { kind: "delete", name: "orders" } as const;
const DELETION = controlDraft({ kind: "topic", change }, 0 as WallMs);

function leaderWith(full: Fault | null, startOffset = 0) {
  const log = new Asked();
  const proposed: string[] = [];
  const found = { kind: "partition", id: 1, localStart: 0, endOffset: 9, keptFrom: 2 };
  const replica = {
    raft: { role: "leader", term: 3 },
    state: {
      membership: { voters: ["a", "b", "c"] },
      end: { timestamp: 0, index: 20 },
      committed: { index: 0 },
      admit: () => ({ kind: "new" }),
      topics: {
        offload: { isIn: () => false },
        lastPartition: ({ name }: { name: string }) =>
          name === "default" ? { ...found, id: 0, localStart: startOffset } : found,
      },
    },
    settleEvents: () => {},
    read: log.read,
    propose: (_: Instant, { kind, isRepeated }: Draft) =>
      void proposed.push(isRepeated ? `repeated ${kind}` : kind),
  };
  const protection = { refusal: () => full, trimRefusal: () => null, admitRecords: () => null };
  const clocks = {
    stamp: (_: Instant, made: WallMs) => made,
    leadershipChangedAt: 0 as Instant,
    mustWait: () => false,
  };
  const output = new OutputDraft();
  const options = { ...SETTINGS, requestsWaitingMax: 2 };
  const removals = { maybeMark: (): boolean => true };
  const appends = new Appends({
    options,
    replica,
    gate: gateOf(replica),
    diskGuard: protection,
    clocks,
    output,
    expiry: { makeRoom: () => false },
    memory: { reserve: () => null },
    offloading: { refusalFor: () => null },
    declared: { makeWay: () => null },
    removals,
    notLeader: () => NO_LEADER,
  } as never);
  const request = (requestId: number, draft: Draft, place = {}) => {
    const append = { kind: "append", requestId: requestId as RequestId, draft } as const;
    appends.request(NOW, { ...append, expectedEndOffset: null, ...place });
  };
  const answers = () => output.take()?.answers ?? [];
  return { appends, request, proposed, log, answers, clocks, removals, state: replica.state };
}

test("a trim and a deletion of a topic are accepted however many appends wait", () => {
  const { request, proposed, answers } = leaderWith(null);
  for (const [nth, draft] of [RECORDS, RECORDS, RECORDS, TRIM, DELETION].entries()) {
    request(nth, draft);
  }
  expect(proposed).toEqual(["records", "records", "trim", "topic"]);
  expect(answers()).toMatchObject([{ requestId: 2, fault: { code: "overloaded" } }]);
});

test("a trim and a deletion of a topic are accepted on a full disk", () => {
  const { request, proposed, answers } = leaderWith({ code: "disk-full" });
  for (const [nth, draft] of [RECORDS, TRIM, DELETION].entries()) request(nth, draft);
  expect(proposed).toEqual(["trim", "topic"]);
  expect(answers()).toMatchObject([{ requestId: 0, fault: { code: "disk-full" } }]);
});

test("a removal whose mark for the backups is refused must be tried again", () => {
  const { request, proposed, answers, removals } = leaderWith(null);
  removals.maybeMark = () => false;
  request(1, DELETION);
  expect([proposed, answers()]).toMatchObject([[], [{ fault: { code: "overloaded" } }]]);
});

test("a trim that goes no further than one in the log is proposed as repeated", () => {
  const { request, proposed } = leaderWith(null, 5);
  request(1, TRIM);
  expect(proposed).toEqual(["repeated trim"]);
});

test("a trim of a topic for which the log is read is answered when leadership is lost", () => {
  const { appends, request, proposed, log, answers } = leaderWith(null);
  request(1, TRIM, { topic: { name: "orders", partition: 0 } });
  expect(log.reads).toMatchObject([{ from: { partition: 1, offset: 5, since: 2 }, lastIndex: 20 }]);
  appends.leadershipLost();
  expect(answers()).toMatchObject([{ requestId: 1, fault: { code: "not-leader" } }]);
  log.giveRead({ kind: "entries", entries: [] });
  expect([proposed, answers()]).toEqual([[], []]);
});

test("a leader that waits for the clocks does not refuse the retry of a batch in its log", () => {
  const { appends, request, answers, clocks, state } = leaderWith(null);
  clocks.mustWait = () => true;
  request(1, { ...RECORDS, producerId: 7 });
  state.admit = () => ({ kind: "duplicate", batch: { index: 20, term: 2, offset: 8 } });
  request(2, { ...RECORDS, producerId: 8 });
  appends.leadershipLost();
  expect(answers()).toMatchObject([
    { requestId: 2, fault: { code: "outcome-unknown" } },
    { requestId: 1, fault: { code: "not-leader" } },
  ]);
});
