// Which committed changes of the membership end the report of a peer.

import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../src/core/base/encoding/bytes.ts";
import { type Instant, millis, type NodeId } from "../../../src/core/base/ids.ts";
import { MEMBERS_MAX, memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { type Entry, pointAfter } from "../../../src/core/entries/entry.ts";
import { PeerLogs } from "../../../src/core/raft/peer-logs.ts";
import {
  appendRequest,
  at,
  id,
  logOf,
  membershipEntry,
  ms,
  Subject,
  simple,
  term,
  voteRequest,
} from "./subject.ts";

/** "c1" is the first instance of c. */
const idOf = ([name, instance = "1"]: string) => memberId(name as NodeId, instance.repeat(32));
const votersOf = (names: string) =>
  membershipOf(names.split(" ").map((name) => ({ id: idOf(name), address: `${name}:1` })));

test.each([
  ["it is removed", "a b c1", "a b", true],
  ["it is replaced", "a b c1", "a b c2", true],
  ["it was not listed, and its successor is added", "a b", "a b c2", true],
  ["another member is removed", "a b c1", "a c1", false],
  ["it is not listed", "a b", "a b d", false],
  ["a rolled-back membership still lists its predecessor", "a b c0", "a c0", false],
])("the report of c1 if %s", (_, before, after, hasEnded) => {
  const [logs, now] = [new PeerLogs(millis(300)), 0 as Instant];
  const reach = { commitIndex: at(9), lastIndex: at(9), lastTerm: term(2) };
  logs.reported(now, { kind: "peer-log", peer: idOf("c1"), ...reach });
  logs.membershipCommitted(votersOf(before), votersOf(after));
  expect(logs.admit(now, { index: at(5), term: term(2) }, votersOf(after))).toBe(hasEnded);
});

test("a report after the removal counts only once the peer is a member again", () => {
  const [logs, now] = [new PeerLogs(millis(300)), 0 as Instant];
  const isAdmittedAfter = (before: string, after: string) => {
    logs.membershipCommitted(votersOf(before), votersOf(after));
    logs.reported(now, {
      kind: "peer-log",
      peer: idOf("c"),
      commitIndex: at(9),
      lastIndex: at(9),
      lastTerm: term(2),
    });
    return logs.admit(now, { index: at(5), term: term(2) }, votersOf(after));
  };
  expect(isAdmittedAfter("a b c", "a b")).toBe(true);
  expect(isAdmittedAfter("a b", "a b c")).toBe(false);
});

const START = 0 as Instant;
const reportFrom = (peer: string, lastTerm = 2) =>
  ({
    kind: "peer-log",
    peer: id(peer),
    commitIndex: at(9),
    lastIndex: at(9),
    lastTerm: term(lastTerm),
  }) as const;

test.each(["entry", "snapshot"])(
  "a server votes again once an %s commits the peer's removal",
  (way) => {
    const server = new Subject("a", { log: [1] }).step(reportFrom("c"));
    const first = logOf([1]);
    const removal = membershipEntry(pointAfter(first[0] as Entry), 1, simple(["a", "b"]));
    const snapshot = {
      at: pointAfter(removal),
      membership: simple(["a", "b"]),
      state: EMPTY_BYTES,
    };
    if (way === "entry")
      server.receive("b", appendRequest(1, [...first, removal], 1, { commitIndex: at(2) }));
    else
      server.step({ kind: "snapshot-received", from: id("b"), term: term(1), round: 1, snapshot });
    server.elapse(ms(150)).receive("b", voteRequest(2, 2, 1, true));
    expect(server.sent("vote-reply")).toMatchObject([{ granted: true }]);
  },
);

test("a commit index keeps the term with which it was first reported", () => {
  const logs = new PeerLogs(millis(300));
  for (const lastTerm of [2, 4]) logs.reported(START, reportFrom("c", lastTerm));
  expect(logs.admit(START, { index: at(5), term: term(3) }, simple(["a"]))).toBe(true);
});

test("the oldest report and the oldest removal make room for one more than MEMBERS_MAX", () => {
  const findAwaited = (logs: PeerLogs) => {
    logs.admit(START, { index: at(5), term: term(2) }, simple(["a"]));
    return logs.awaited;
  };
  const [reports, removals] = [new PeerLogs(millis(300)), new PeerLogs(millis(300))];
  for (let nth = 0; nth <= MEMBERS_MAX; nth++) {
    reports.reported(START, reportFrom(`p${nth}`));
    removals.membershipCommitted(simple(["a", `p${nth}`]), simple(["a"]));
  }
  for (const peer of ["p1", "p0"]) removals.reported(START, reportFrom(peer));
  expect([findAwaited(reports), findAwaited(removals)]).toEqual(["p1", "p0"]);
});
