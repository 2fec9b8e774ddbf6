// Which committed changes of the membership end the report of a peer.

import { expect, test } from "vitest";
import { type Instant, millis, type NodeId } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { PeerLogs } from "../../../src/core/raft/peer-logs.ts";
import { at, term } from "./subject.ts";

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
