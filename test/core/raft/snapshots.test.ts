// Peers that need trimmed entries get a snapshot (paper, section 7), which never removes anything
// that is committed or newer.
import { describe, expect, test } from "vitest";
import { RaftCluster } from "../../../sim/fuzzers/raft/cluster.ts";
import { EMPTY_BYTES } from "../../../src/core/base/encoding/bytes.ts";
import type { Membership } from "../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  type LogPoint,
  pointAfter,
  type Snapshot,
} from "../../../src/core/entries/entry.ts";
import {
  appendRequest,
  at,
  entriesAfter,
  id,
  logOf,
  membershipEntry,
  ms,
  offset,
  type Situation,
  Subject,
  simple,
  term,
  voteRequest,
} from "./subject.ts";

const ABC = simple(["a", "b", "c"]);

/** The end of a log with `index` entries of one record each, the last of term `of`. */
const placeOf = (index: number, of: number): LogPoint => ({
  index: at(index),
  term: term(of),
  endOffset: offset(index),
  timestamp: 1000 as LogPoint["timestamp"],
});

const bring = (
  server: Subject,
  index: number,
  of: number,
  changes: { term?: number; from?: string; membership?: Membership; at?: LogPoint } = {},
) => {
  const place = changes.at ?? placeOf(index, of);
  const snapshot: Snapshot = {
    at: place,
    membership: changes.membership ?? ABC,
    state: EMPTY_BYTES,
  };
  return server.step({
    kind: "snapshot-received",
    from: id(changes.from ?? "b"),
    term: term(changes.term ?? Math.max(server.raft.term, of)),
    round: 1,
    snapshot,
  });
};

describe("a follower that receives a snapshot", () => {
  test("begins its log after it, and acknowledges it once it is durable", () => {
    const server = new Subject("a", { term: 3 }).elapse(ms(10));
    server.autoPersist = false;
    const membership = simple(["a", "b", "d"], ["e"]);
    bring(server, 9, 2, { membership });
    expect(server.writes).toMatchObject([
      { install: { at: { index: 9, term: 2 } }, truncateFrom: null },
    ]);
    expect(server.sends).toEqual([]);
    expect(server.status).toMatchObject({
      lastIndex: 9,
      lastTerm: 2,
      endOffset: 9,
      commitIndex: 9,
      durableIndex: 0,
      membership,
      committedMembership: membership,
      leader: "b",
    });
    expect(server.memberships).toEqual([membership]);
    server.persist();
    expect(server.sent("append-reply")).toMatchObject([{ to: "b", matchIndex: 9, conflict: null }]);
    expect([8, 9, 10].map((index) => server.raft.termAt(at(index)))).toEqual([null, 2, null]);
  });

  test("keeps later entries if its log has the snapshot's last entry (7)", () => {
    const server = bring(new Subject("a", { log: [1, 1, 2, 2], term: 2 }), 3, 2).forget();
    expect(server.status).toMatchObject({ lastIndex: 4, commitIndex: 3, dropped: 0 });
    expect(server.raft.termAt(at(1))).toBe(1);
    expect(server.writes).toEqual([]);
  });

  test.each([1, 2, 3, 4])("never replaces a log that agrees with it at index %i", (index) => {
    const log = [1, 1, 2, 2];
    for (const base of [0, 2, 4]) {
      const server = bring(new Subject("a", { term: 3, log, base }), index, log[index - 1] ?? 0);
      expect(server.writes).toEqual([]);
      expect(server.status).toMatchObject({ lastIndex: 4, commitIndex: Math.max(base, index) });
    }
  });

  test("confirms no entry after the snapshot that its leader has not compared", () => {
    const server = bring(new Subject("a", { log: [1, 1, 2, 2], term: 2 }), 3, 2, { term: 3 });
    expect(server.sent("append-reply")).toMatchObject([{ matchIndex: 3, conflict: null }]);
    const later = new Subject("a", { log: [1, 1, 1, 1], base: 2, term: 1 });
    bring(later, 2, 1, { term: 2 });
    expect(later.sent("append-reply")).toMatchObject([{ matchIndex: 2, conflict: null }]);
  });

  test("replaces its log once, if a truncation was not written yet", () => {
    const server = new Subject("a", { log: [1, 1, 1, 1], term: 2 });
    const { now, raft } = server;
    const entries = entriesAfter(pointAfter(logOf([1, 1])[1] as Entry), [2]);
    const request = { prevIndex: at(2), prevTerm: term(1), entries };
    raft.step(now, { kind: "received", from: id("b"), message: appendRequest(2, [], 0, request) });
    bring(server, 9, 2);
    expect(server.writes).toMatchObject([{ install: { at: { index: 9 } }, truncateFrom: null }]);
  });

  test("removes later entries if its log has another term at that index (openraft 674e78aa)", () => {
    const server = bring(new Subject("a", { log: [1, 1, 1, 1, 1], term: 2 }), 3, 2);
    expect(server.writes).toMatchObject([{ install: { at: { index: 3 } }, entries: [] }]);
    expect(server.status).toMatchObject({ lastIndex: 3, lastTerm: 2, commitIndex: 3 });
  });

  test("never goes back: it replies with what it has committed", () => {
    const log = logOf([1, 1, 1, 1]);
    const server = new Subject("a").receive("b", appendRequest(1, log, 0, { commitIndex: at(3) }));
    for (const index of [1, 2, 3]) {
      bring(server.forget(), index, 1);
      expect(server.writes).toEqual([]);
      expect(server.sent("append-reply")).toMatchObject([{ matchIndex: 4, conflict: null }]);
    }
    const restarted = new Subject("a", { log: [1, 1, 1, 1], base: 3, term: 1 });
    bring(restarted, 2, 1);
    expect(restarted.sent("append-reply")).toMatchObject([{ matchIndex: 3 }]);
    expect(restarted.status).toMatchObject({ lastIndex: 4, commitIndex: 3 });
  });

  test("treats it as contact with the leader: term, timer and name", () => {
    const server = new Subject("a", { term: 1 }).elapse(ms(149));
    bring(server, 5, 2, { term: 4 });
    expect(server.status).toMatchObject({ term: 4, leader: "b", votedFor: null });
    server
      .forget()
      .elapse(ms(149))
      .receive("c", voteRequest(5, 9, 4));
    expect(server.sent("vote-reply")).toMatchObject([{ granted: false }]);
  });

  test("stops being a candidate if the leader of its term sends it", () => {
    const server = new Subject("a").untilDeadline().grant("b", true);
    expect(server.raft.role).toBe("candidate");
    bring(server, 5, 1, { from: "c" });
    expect(server.status).toMatchObject({ role: "follower", leader: "c", commitIndex: 5 });
  });

  test("refuses one of an earlier term, and replies with its own", () => {
    const server = bring(new Subject("a", { term: 7 }), 5, 2, { term: 3 });
    expect(server.status).toMatchObject({ lastIndex: 0, leader: null });
    expect(server.sent("append-reply")).toMatchObject([{ term: 7, matchIndex: 0, round: 0 }]);
  });

  test("accepts entries after it, in the same write if they arrive in the same step", () => {
    const server = new Subject("a", { term: 2 });
    const after = entriesAfter(placeOf(9, 2), [2, 2]);
    const snapshot = { at: placeOf(9, 2), membership: ABC, state: EMPTY_BYTES };
    const from = id("b");
    const { now, raft } = server;
    raft.step(now, { kind: "snapshot-received", from, term: term(2), round: 1, snapshot });
    const request = { prevIndex: at(9), prevTerm: term(2), entries: after };
    raft.step(now, { kind: "received", from, message: appendRequest(2, [], 0, request) });
    server.take();
    expect(server.writes).toMatchObject([{ install: { at: { index: 9 } }, entries: [{}, {}] }]);
    expect(server.sent("append-reply").at(-1)).toMatchObject({ matchIndex: 11 });
  });

  test("ignores the confirmation of a write that the snapshot has replaced (ABA)", () => {
    const server = new Subject("a", { term: 2 });
    server.autoPersist = false;
    server.receive("b", appendRequest(2, logOf([1, 1, 1, 1, 1]), 0));
    bring(server, 3, 2);
    expect(server.writes.map(({ writeId }) => writeId)).toEqual([1, 2]);
    server.persist(1);
    expect(server.status).toMatchObject({ lastIndex: 3, durableIndex: 0 });
    server.persist(2);
    expect(server.status.durableIndex).toBe(3);
    expect(server.sent("append-reply").at(-1)).toMatchObject({ matchIndex: 3 });
  });

  test("replaces uncommitted memberships by the snapshot's", () => {
    const before = pointAfter(logOf([1])[0] as Entry);
    const entries = [...logOf([1]), membershipEntry(before, 1, simple(["a", "b", "c", "d"]))];
    const server = bring(new Subject("a", { entries, term: 2 }), 5, 2);
    expect(server.status).toMatchObject({ membership: ABC, committedMembership: ABC });
  });

  test.each<[string, Parameters<typeof bring>[3], number, number]>([
    ["of nothing", {}, 0, 0],
    ["newer than its leader", { term: 1 }, 3, 2],
    ["of an absurd place", {}, -1, 1],
    ["of an absurd term", { term: 2 ** 60 }, 3, 1],
    ["of no members", { membership: simple([], ["a"]) }, 3, 1],
    ["of broken members", { membership: { ...ABC, learners: [id("a")] } }, 3, 1],
    ["in its own name", { from: "a" }, 3, 1],
    ["without an end", { at: { ...placeOf(3, 1), endOffset: offset(-4) } }, 3, 1],
  ])("drops one %s", (_, changes, index, of) => {
    const server = bring(new Subject("a", { term: 1 }), index, of, changes);
    expect(server.status).toMatchObject({ dropped: 1, lastIndex: 0, term: 1, leader: null });
    expect(server.writes).toEqual([]);
  });

  test("ignores one that contradicts a committed entry, and one of a second leader", () => {
    const server = new Subject("a", { log: [1, 1, 1], base: 3, term: 2 });
    bring(server, 2, 2);
    expect(server.status.dropped).toBe(1);
    bring(server, 5, 2);
    bring(server, 7, 2, { from: "c" });
    expect(server.status).toMatchObject({ dropped: 2, lastIndex: 5, leader: "b" });
  });
});

/** A leader of ten committed entries whose log begins after the sixth; c has one entry. */
const trimmed = (situation: Situation = {}) => {
  const server = new Subject("a", situation).lead("b").ack("b", 1).ack("c", 1);
  for (let proposal = 1; proposal < 10; proposal++) server.propose(proposal);
  server.ack("b", 10).step({ kind: "peer-unreachable", peer: id("c") });
  return trim(server, 6).forget();
};
const trim = (server: Subject, index: number) =>
  server.step({
    kind: "trimmed",
    base: { ...placeOf(index, 1), endOffset: offset(index - 1) },
  });
const ended = (server: Subject, ok: boolean) =>
  server.step({ kind: "snapshot-ended", peer: id("c"), ok });
const toC = (server: Subject) =>
  server.sends.filter(({ to }) => to === "c").map(({ kind }) => kind);

describe("a leader whose log is trimmed", () => {
  test("sends the checkpoint to a peer that needs trimmed entries, and no entries meanwhile", () => {
    const server = trimmed().refuse("c", 1, 0, 0).ack("c", 1).elapse(ms(50)).ack("c", 1);
    expect(server.peer("c")).toMatchObject({ mode: "snapshot", matchIndex: 1, inFlight: 1 });
    const sent = server.sends.filter(({ kind }) => kind === "snapshot");
    expect(sent).toMatchObject([{ to: "c", term: 1, at: 6 }]);
    expect(server.appends().filter(({ to }) => to === "c")).toEqual([]);
    server.forget().propose(11).elapse(ms(50)).ack("c", 1);
    expect(toC(server)).toEqual(["message"]);
  });

  test("continues with entries after the acknowledged index, whichever checkpoint it was", () => {
    for (const index of [6, 8, 10]) {
      const server = stuck();
      expect(server.peer("c").mode).toBe("snapshot");
      server.forget().ack("c", index);
      expect(server.peer("c")).toMatchObject({ mode: "replicate", matchIndex: index });
      const appends = server.appends().filter(({ to }) => to === "c");
      expect(appends).toMatchObject(index === 10 ? [] : [{ prevIndex: index, lastIndex: 10 }]);
    }
  });

  test("sends another one if its log was trimmed further meanwhile", () => {
    const server = trim(stuck(), 9).forget().ack("c", 6);
    expect(server.sends.filter(({ kind }) => kind === "snapshot")).toMatchObject([{ at: 9 }]);
  });

  test("steps down if a full peer's snapshot does not advance, and no entry arrives", () => {
    const server = stuck().propose(11);
    const full = { term: term(1), matchIndex: at(1), waitingIndex: at(1), conflict: null };
    for (let beat = 0; beat < 100 && server.elapse(ms(50)).raft.role === "leader"; beat++)
      server.ack("b", 10).receive("c", { kind: "append-reply", round: server.round, ...full });
    expect(server.raft.role).toBe("follower");
  });

  test("tries again if the host gave up, once the peer replies", () => {
    const server = ended(stuck().forget(), false);
    expect(toC(server)).toEqual([]);
    server.elapse(ms(49)).ack("c", 1);
    expect(toC(server)).toEqual([]);
    server.elapse(ms(1)).ack("c", 1);
    expect(toC(server)).toContain("snapshot");
  });

  test("waits electionTimeoutMax for the acknowledgement of a complete snapshot", () => {
    const server = ended(stuck().forget(), true);
    for (let beats = 0; beats < 6; beats++) server.elapse(ms(49)).ack("b", 10).ack("c", 1);
    expect(toC(server)).not.toContain("snapshot");
    server.elapse(ms(6)).ack("c", 1);
    expect(toC(server)).toContain("snapshot");
    const other = ended(stuck(), true).forget().elapse(ms(200)).ack("c", 6);
    expect(other.peer("c")).toMatchObject({ mode: "replicate", matchIndex: 6 });
  });

  test("does not repeat a snapshot that its host is still sending", () => {
    const server = stuck().forget();
    for (let beats = 0; beats < 100; beats++) server.elapse(ms(50)).ack("b", 10).ack("c", 1);
    expect(toC(server)).not.toContain("snapshot");
    server.refuse("c", 1, 0, 0);
    expect(server.peer("c").mode).toBe("snapshot");
  });

  test("tries again with a peer whose connection was lost", () => {
    const server = stuck()
      .step({ kind: "peer-unreachable", peer: id("c") })
      .forget();
    expect(server.peer("c").mode).toBe("probe");
    server.elapse(ms(50)).ack("c", 1);
    expect(server.peer("c").mode).toBe("snapshot");
  });

  test("restarts a pipeline that was lost if its last entries are trimmed", () => {
    const options = { appendsInFlightMax: 2, appendBytesMax: 1, bytesInFlightMax: 1_000_000 };
    const server = new Subject("a", { options }).lead("b").ack("b", 1).ack("c", 1);
    for (let proposal = 1; proposal < 10; proposal++) {
      server.propose(proposal).ack("b", proposal + 1);
    }
    expect(server.peer("c")).toMatchObject({ mode: "replicate", matchIndex: 1, nextIndex: 4 });
    trim(server, 6).forget().elapse(ms(50)).ack("c", 1);
    expect(server.peer("c").mode).toBe("snapshot");
  });

  test("sends it to a new server if its whole log is trimmed (openraft#1828)", () => {
    const server = trim(trimmed(), 10).forget().change(7, ["a", "b", "c"], ["d"]);
    server.refuse("d", 10, 0, 0);
    const sent = server.sends.filter(({ kind }) => kind === "snapshot");
    expect(sent).toMatchObject([{ to: "d", at: 10 }]);
  });

  test("knows the term of the last trimmed entry, and of none before", () => {
    const server = trimmed();
    expect([5, 6, 7].map((index) => server.raft.termAt(at(index)))).toEqual([null, 1, 1]);
    trim(server, 4);
    expect(server.raft.termAt(at(6))).toBe(1);
    expect(() => trim(server, 11)).toThrow(/committed.*trimmed/);
  });

  test("sends it also after a restart, according to the start of its log", () => {
    const all = logOf([1, 1, 2, 2, 2]);
    const start = pointAfter(all[2] as Entry);
    const situation = { entries: all, base: 4, trimmedTo: 4, start, term: 2 };
    const server = new Subject("a", situation).lead("b");
    expect([2, 3, 4].map((index) => server.raft.termAt(at(index)))).toEqual([null, 2, 2]);
    server.refuse("c", 5, 3, 2);
    expect(server.appends().at(-1)).toMatchObject({ to: "c", prevIndex: 3, prevTerm: 2 });
    server.refuse("c", 3, 2, 1);
    expect(server.sends.filter(({ kind }) => kind === "snapshot")).toMatchObject([
      { to: "c", at: 3 },
    ]);
  });

  test("refuses voters that have no majority without the receiver", () => {
    const what = expect.stringContaining("c is still getting a snapshot");
    const refused = stuck().forget().change(1, ["a", "c"]);
    expect(refused.verdicts).toMatchObject([{ why: "not-caught-up", what }]);
    expect(stuck().change(1, ["a", "b"]).status.membership.voters).toEqual(["a", "b"]);
  });

  /** The checkpoint is being sent to c. */
  function stuck(): Subject {
    return trimmed().elapse(ms(50)).ack("b", 10).ack("c", 1);
  }
});

test("a server that was down during a trim gets a checkpoint, then the entries", () => {
  const cluster = new RaftCluster(3);
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  const leader = cluster.leader();
  const down = cluster.nodes.find((node) => node !== leader);
  if (leader === null || down === undefined) throw new Error("no leader");
  cluster.crash(down, 0);
  for (let proposals = 0; proposals < 20; proposals++) cluster.propose(leader);
  expect(cluster.runUntil(() => leader.raft.commitIndex === 21)).toBe(true);
  cluster.trim(leader, 5);
  expect(leader.cached.start.index).toBe(16);
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  expect(cluster.seen).toMatchObject({ installs: 1, truncations: 0 });
  expect(down.cached.start.index).toBe(16);
  expect(down.raft.status()).toMatchObject({ commitIndex: 21, endOffset: 20 });
});
