// Entries and snapshots that another node than the leader of their term sends are found.

import { beforeEach, expect, test } from "vitest";
import { LedTerms } from "../../sim/checks/raft/led-terms.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import { concat, EMPTY_BYTES, freeze } from "../../src/base/bytes.ts";
import { LOG_START } from "../../src/base/entry.ts";
import type { LogIndex, Term } from "../../src/base/ids.ts";
import { encodeSnapshot } from "../../src/node/snapshot-wire.ts";
import { RouteBytes } from "../../src/node/wire-head.ts";
import type { RaftMessage } from "../../src/raft/protocol.ts";
import { N1, N2, status } from "./cluster.ts";

let findings: Finding[];
let checker: LedTerms;

beforeEach(() => {
  findings = [];
  checker = new LedTerms(1000, (finding) => void findings.push(finding));
});

function node(role: "leader" | "follower", term: number): Computer {
  return { name: N1, raft: status(N1, { role, term }) } as Computer;
}

function append(term: number): RaftMessage {
  const place = { prevIndex: 3 as LogIndex, prevTerm: 1 as Term, commitIndex: 3 as LogIndex };
  return { kind: "append-request", term: term as Term, round: 1, ...place, entries: [] };
}

test("a leader sends its own entries, also in the turn in which it steps down", () => {
  checker.sent(node("leader", 2), N2, append(2));
  checker.afterTurn(node("leader", 2));
  checker.sent(node("follower", 3), N2, append(2));
  expect(findings).toEqual([]);
});

test("a former leader sends nothing of its term", () => {
  checker.afterTurn(node("leader", 2));
  checker.afterTurn(node("follower", 3));
  checker.sent(node("follower", 3), N2, append(2));
  const name = { at: { ...LOG_START, index: 7 as LogIndex, term: 1 as Term }, length: 9, crc: 5 };
  const part = { kind: "snapshot-part", term: 2 as Term, round: 1, name, position: 0 } as const;
  const route = new RouteBytes({ clusterId: "0".repeat(32), from: N1, to: N2 });
  const frame = freeze(concat(encodeSnapshot(route, { ...part, bytes: EMPTY_BYTES })));
  checker.frameSent(node("follower", 3), N2, frame);
  expect(findings.map(({ property }) => property)).toEqual(["leader-sends", "leader-sends"]);
});
