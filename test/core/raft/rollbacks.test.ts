// Servers whose disks were rolled back, and servers that meet a leader which such disks elected.

import { describe, expect, test } from "vitest";
import type { RaftEvent } from "../../../src/core/raft/protocol.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import {
  appendRequest,
  at,
  logOf,
  ms,
  optionsOf,
  restoredOf,
  Subject,
  term,
  voteRequest,
} from "./subject.ts";

describe("a server that knew entry 3 as committed before its restart", () => {
  const restarted = (of: number) => {
    const committed = { index: at(3), term: term(of) };
    const restored = { ...restoredOf({ log: [1, 1, 1, 1] }), committed };
    const server = new Subject();
    return Object.assign(server, { raft: new Raft(optionsOf("a"), restored, server.now) });
  };

  test.each([2, 3])("keeps it from a leader that has another, sent after index %i", (prevIndex) => {
    const { raft } = restarted(1).receive("b", appendRequest(3, logOf([1, 1, 3]), prevIndex));
    expect([raft.hasDiverged, raft.lastIndex, raft.termAt(at(3))]).toEqual([true, 4, 1]);
  });

  test("lets a leader replace entry 4", () => {
    const { raft } = restarted(1).receive("b", appendRequest(3, logOf([1, 1, 1, 3]), 3));
    expect([raft.hasDiverged, raft.termAt(at(4))]).toEqual([false, 3]);
  });

  test("does not defend another entry that its disk has at that index", () => {
    const { raft } = restarted(2).receive("b", appendRequest(3, logOf([1, 1, 2]), 2));
    expect([raft.hasDiverged, raft.termAt(at(3))]).toEqual([false, 2]);
  });
});

describe("a server that has heard of c's log", () => {
  const report = (commitIndex: number, lastIndex: number, peer = "c") =>
    ({ kind: "peer-log", peer, commitIndex, lastIndex, lastTerm: 2 }) as RaftEvent;
  const rolledBack = () => new Subject("a", { log: [1, 2] }).elapse(ms(60_000));
  const grants = (server: Subject, index: number, of: number) =>
    server
      .receive("b", voteRequest(9, index, of))
      .sent("vote-reply")
      .at(-1)?.granted;

  test.each([
    ["lacks a committed entry", 3, 2, false, false],
    ["lacks only entries that may be committed", 4, 2, false, true],
    ["has all entries", 5, 2, true, true],
    ["is of a later term", 3, 3, true, true],
  ])("answers a candidate whose log %s", (_, index, of, atOnce, later) => {
    const server = rolledBack().step(report(4, 5));
    expect(grants(server, index, of)).toBe(atOnce);
    expect(server.raft.awaitedPeer).toBe(atOnce ? null : "c");
    expect(grants(server.elapse(ms(60_000)), index, of)).toBe(later);
  });

  test("remembers a commit that c has forgotten in a crash", () => {
    const server = rolledBack().step(report(4, 5)).step(report(0, 5)).elapse(ms(60_000));
    expect(grants(server, 3, 2)).toBe(false);
  });

  test("does not wait again each time that c reconnects", () => {
    const server = rolledBack().step(report(2, 5)).elapse(ms(60_000)).step(report(2, 5));
    expect(grants(server, 2, 2)).toBe(true);
  });

  test("counts only the commits of a server that it does not know as a voter", () => {
    expect(grants(rolledBack().step(report(3, 5, "z")), 2, 2)).toBe(false);
    expect(grants(rolledBack().step(report(3, 5, "z")), 3, 2)).toBe(true);
  });

  test("does not win an election that it began before", () => {
    const vote = { kind: "vote-reply", term: term(3), granted: true } as const;
    const server = rolledBack()
      .receive("b", { ...vote, preVote: true })
      .persist();
    expect(server.raft.role).toBe("candidate");
    server.step(report(4, 5)).receive("b", { ...vote, preVote: false });
    expect([server.raft.role, server.raft.awaitedPeer]).toEqual(["follower", "c"]);
  });
});
