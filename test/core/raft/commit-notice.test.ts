// How followers learn of a commit if no further entries follow.

import { describe, expect, test } from "vitest";
import { appendRequest, at, id, logOf, ms, Subject } from "./subject.ts";

/** A leader of three whose peers have its whole log and know that it is committed. */
function leaderWith(commitNoticeDelay?: ReturnType<typeof ms>): Subject {
  const options = commitNoticeDelay === undefined ? {} : { commitNoticeDelay };
  const leader = new Subject("a", { options }).lead("b", "c");
  leader.ack("b", 1).ack("c", 1);
  if (commitNoticeDelay !== undefined) leader.elapse(commitNoticeDelay);
  return leader.forget();
}

const reported = (leader: Subject) =>
  leader.sent("append-request").map(({ to, commitIndex }) => [to, commitIndex]);

describe("a commit without further entries", () => {
  test("is announced at once without commitNoticeDelay", () => {
    const leader = leaderWith().propose(1).forget().ack("b", 2);
    expect(reported(leader)).toEqual([["b", 2]]);
  });

  test("is announced in time, also if the host asked for the deadline before the output", () => {
    const leader = leaderWith(ms(2)).propose(1).forget();
    const { raft, now } = leader;
    const { round } = leader;
    const reply = { kind: "append-reply", term: raft.term, round, matchIndex: at(2) } as const;
    raft.step(now, { kind: "received", from: id("b"), message: { ...reply, conflict: null } });
    expect(raft.deadline - now).toBeGreaterThan(ms(2));
    leader.take();
    expect(raft.deadline - now).toBe(ms(2));
  });

  test("is announced once to each follower that has the entry, after commitNoticeDelay", () => {
    const leader = leaderWith(ms(2)).propose(1).forget().ack("b", 2).ack("c", 2);
    expect(leader.status.commitIndex).toBe(2);
    expect(reported(leader)).toEqual([]);
    expect(leader.raft.deadline - leader.now).toBe(ms(2));
    leader.elapse(ms(1));
    expect(reported(leader)).toEqual([]);
    leader.elapse(ms(1));
    expect(reported(leader)).toEqual([
      ["b", 2],
      ["c", 2],
    ]);
    leader.forget().elapse(ms(2));
    expect(reported(leader)).toEqual([]);
  });

  test("is not announced separately if entries carry it before", () => {
    const leader = leaderWith(ms(2)).propose(1).ack("b", 2).ack("c", 2).forget();
    leader.elapse(ms(1)).propose(2);
    expect(leader.appends().map(({ to, commitIndex }) => [to, commitIndex])).toEqual([
      ["b", 2],
      ["c", 2],
    ]);
    leader.forget().elapse(ms(1));
    expect(reported(leader)).toEqual([]);
  });

  test("is announced commitNoticeDelay after the first of several commits", () => {
    const leader = leaderWith(ms(2));
    leader.propose(1).propose(2).propose(3).forget();
    leader.ack("b", 2).elapse(ms(1)).ack("b", 3).elapse(ms(1));
    expect(reported(leader)).toEqual([["b", 3]]);
  });
});

describe("a commit at a peer without readers", () => {
  const unread = (leader: Subject, peer: string, matchIndex: number) =>
    leader.ack(peer, matchIndex, leader.round, true);

  test("is announced much later than at a peer that may have readers, unless entries carry it", () => {
    const leader = leaderWith(ms(1)).propose(1).ack("b", 2);
    unread(leader, "c", 2).forget().elapse(ms(1));
    expect(reported(leader)).toEqual([["b", 2]]);
    leader.forget().elapse(ms(23));
    expect(reported(leader)).toEqual([]);
    expect(leader.raft.deadline - leader.now).toBe(ms(1));
    leader.elapse(ms(1));
    expect(reported(leader)).toEqual([["c", 2]]);
  });

  test("is announced at once if clients read there again", () => {
    const leader = unread(leaderWith(ms(1)).propose(1).ack("b", 2), "c", 2);
    leader.elapse(ms(5)).forget().ack("c", 2);
    expect(reported(leader)).toEqual([["c", 2]]);
  });

  test("is announced with the index that a linearizable read there must have applied", () => {
    const leader = unread(unread(leaderWith(ms(1)).propose(1), "b", 2), "c", 2).forget();
    leader.receive("c", { kind: "read-request", term: leader.raft.term, sequence: 7 });
    expect(reported(leader)).toContainEqual(["c", 2]);
    unread(leader, "b", 2);
    expect(leader.sent("read-reply")).toMatchObject([{ to: "c", readIndex: 2 }]);
  });

  test("is announced as soon as the peer has the entries that a linearizable read there waits for", () => {
    const leader = unread(leaderWith(ms(1)).propose(1), "b", 2).forget();
    leader.receive("c", { kind: "read-request", term: leader.raft.term, sequence: 7 });
    unread(leader, "b", 2);
    expect(leader.sent("read-reply")).toMatchObject([{ to: "c", readIndex: 2 }]);
    unread(leader.forget(), "c", 2);
    expect(reported(leader)).toEqual([["c", 2]]);
  });
});

describe("a follower", () => {
  const following = () => new Subject("a").receive("b", appendRequest(1, logOf([1]), 0));
  const said = (server: Subject) => server.sent("append-reply").map(({ isUnread }) => isUnread);
  const becomes = (server: Subject, isUnread: boolean) =>
    server.forget().step({ kind: "readers", hasSome: !isUnread });
  const heartbeat = (commitIndex: number) =>
    appendRequest(1, logOf([1]), 1, { commitIndex: at(commitIndex) });

  test("says in its acknowledgements whether clients read there; by default they may", () => {
    const server = following();
    expect(said(server)).toEqual([false]);
    expect(said(becomes(server, true))).toEqual([]);
    expect(said(server.receive("b", heartbeat(1)))).toEqual([true]);
    // Everything here is known to be committed, so the next acknowledgement is early enough.
    expect(said(becomes(server, false))).toEqual([]);
    expect(said(server.receive("b", heartbeat(1)))).toEqual([false]);
  });

  test("says at once that clients read there again, if a commit notice may be delayed", () => {
    const server = becomes(following(), true).receive("b", heartbeat(0));
    expect(said(becomes(server, false))).toEqual([false]);
    becomes(server, true);
    expect(said(becomes(server, false))).toEqual([]);
  });
});
