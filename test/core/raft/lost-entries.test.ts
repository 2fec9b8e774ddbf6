// A server whose log lost durable entries, and its leader (src/core/raft/lost-entries.ts).
import { expect, it, describe as suite, test } from "vitest";
import type { LogIndex, MemberId } from "../../../src/core/base/ids.ts";
import { LossTracker } from "../../../src/core/raft/lost-entries.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { five } from "./roles.ts";
import {
  appendRequest,
  at,
  logOf,
  optionsOf,
  restoredOf,
  type Situation,
  Subject,
  term,
  voteRequest,
} from "./subject.ts";

const LOSS = 7;

/** A server of a, b, c that lost the entries after `log`. It has voted for c in term 1. */
function recoveringServer(situation: Situation = {}): Subject {
  const subject = new Subject("a", { log: [1, 1], votedFor: "c", term: 2, ...situation });
  const restored = restoredOf({ log: [1, 1], votedFor: "c", term: 2, ...situation });
  const hardState = { ...restored.hardState, loss: LOSS };
  const raft = new Raft(optionsOf("a"), { ...restored, hardState }, subject.now);
  Object.assign(subject, { raft });
  return subject;
}

const LOG = logOf([1, 1, 2, 2]);
const append = (prevIndex: number, mend?: { loss: number; index: number }) =>
  appendRequest(2, LOG, prevIndex, {
    commitIndex: at(4),
    ...(mend === undefined ? {} : { mend: { loss: mend.loss, index: at(mend.index) } }),
  });
const heartbeat = (mend: { loss: number; index: number }) => ({ ...append(4, mend), entries: [] });

/** Leads term 1 of a cluster, its first entry committed by all of `others`. */
function leaderOf(others: readonly string[]): Subject {
  const leader = new Subject("a", { voters: ["a", ...others] }).lead(...others.slice(0, 2));
  for (const other of others) leader.ack(other, 1);
  return leader.forget();
}

/** The reply of a server that is recovering from lost entries. */
function recovering(leader: Subject, from: string, matchIndex: number, loss = LOSS): Subject {
  return leader.receive(from, {
    kind: "append-reply",
    term: leader.raft.term,
    round: leader.round,
    matchIndex: at(matchIndex),
    conflict: null,
    loss,
  });
}

suite("a server that has lost durable entries", () => {
  it("gives neither vote nor pre-vote, however long the candidate's log is", () => {
    const subject = recoveringServer().elapse(400_000 as never);
    subject.receive("b", voteRequest(3, 9, 2, true));
    subject.receive("b", voteRequest(3, 9, 2));
    expect(subject.sent("vote-reply").map(({ granted }) => granted)).toEqual([false, false]);
  });

  it("keeps the vote that it gave earlier in its term", () => {
    expect(recoveringServer().status.votedFor).toBe("c");
  });

  it("enters a later term, and continues to recover in it", () => {
    const subject = recoveringServer();
    subject.receive("b", { ...append(2), term: term(5) });
    expect(subject.status).toMatchObject({ term: 5, isMending: true });
    expect(subject.writes.find(({ hardState }) => hardState?.term === 5)?.hardState?.loss).toBe(7);
  });

  it("never stands for election", () => {
    expect(recoveringServer().raft.deadline).toBeGreaterThan(Number.MAX_SAFE_INTEGER / 2);
  });

  it("does not stand for election on request of its leader either", () => {
    const subject = recoveringServer().receive("b", append(2));
    subject.receive("b", { kind: "timeout-now", term: term(2), lastIndex: at(4) });
    expect(subject.status.role).toBe("follower");
  });

  it("declines to take over if it has lost the entry that made it a voter", () => {
    const subject = recoveringServer({ voters: ["b", "c"], learners: ["a"] });
    subject.receive("b", { ...append(4), entries: [] }).forget();
    subject.receive("b", { kind: "timeout-now", term: term(2), lastIndex: at(4) });
    expect(subject.status).toMatchObject({ role: "follower", dropped: 0 });
    expect(subject.sent("vote-reply")).toMatchObject([{ to: "b", preVote: true, granted: false }]);
  });

  it("accepts entries and acknowledges them, with the number of the loss", () => {
    const subject = recoveringServer().receive("b", append(2));
    expect(subject.sent("append-reply")).toEqual([
      expect.objectContaining({ matchIndex: 4, loss: LOSS }),
    ]);
    subject.forget().receive("b", appendRequest(2, logOf([1, 1, 2, 2, 2, 2, 2]), 6));
    expect(subject.sent("append-reply")[0]).toMatchObject({
      loss: LOSS,
      conflict: { prevIndex: 6 },
    });
    subject.forget().receive("c", appendRequest(1, LOG, 2, { entries: [] }));
    expect(subject.sent("append-reply")).toEqual([expect.objectContaining({ loss: LOSS })]);
  });

  it("has recovered when the entries that the leader names are durable, and reports it once that is durable", () => {
    const subject = recoveringServer().receive("b", append(2));
    subject.autoPersist = false;
    subject.forget().receive("b", heartbeat({ loss: LOSS, index: 4 }));
    expect(subject.writes.at(-1)?.hardState).toEqual({ term: 2, votedFor: "c" });
    expect(subject.sends).toEqual([]);
    subject.persist();
    const [reply] = subject.sent("append-reply");
    expect(reply).toMatchObject({ matchIndex: 4 });
    expect(reply).not.toHaveProperty("loss");
    expect(subject.status.isMending).toBe(false);
  });

  it("votes again when it has recovered", () => {
    const subject = recoveringServer().receive("b", append(2));
    subject.receive("b", heartbeat({ loss: LOSS, index: 4 })).elapse(400_000 as never);
    subject.receive("b", voteRequest(9, 9, 2));
    expect(subject.sent("vote-reply")).toEqual([expect.objectContaining({ granted: true })]);
  });

  it.each([
    ["of an earlier loss", { loss: LOSS - 1, index: 4 }],
    ["of more than it has", { loss: LOSS, index: 5 }],
  ])("has not recovered by a message %s", (_, mend) => {
    const subject = recoveringServer().receive("b", append(2)).receive("b", heartbeat(mend));
    expect(subject.status.isMending).toBe(true);
  });

  it("does not count entries that are written but not durable", () => {
    const subject = recoveringServer();
    subject.autoPersist = false;
    subject.receive("b", append(2)).receive("b", heartbeat({ loss: LOSS, index: 4 }));
    expect(subject.status.isMending).toBe(true);
    subject.persist().receive("b", heartbeat({ loss: LOSS, index: 4 }));
    expect(subject.writes.at(-1)?.hardState).toEqual({ term: 2, votedFor: "c" });
  });
});

suite("a leader", () => {
  it("does not count the entries of a recovering server", () => {
    const leader = leaderOf(["b", "c"]).propose(1);
    recovering(leader, "b", 2);
    expect(leader.raft.commitIndex).toBe(1);
    expect(leader.peer("b")).toMatchObject({ isMending: true, matchIndex: 2 });
    leader.ack("c", 2);
    expect(leader.raft.commitIndex).toBe(2);
  });

  it("forgets its acknowledgements, and asks again where its log ends", () => {
    const leader = leaderOf(["b", "c"]).propose(1).ack("b", 2);
    expect(leader.raft.commitIndex).toBe(2);
    recovering(leader.forget(), "b", 0);
    expect(leader.peer("b")).toMatchObject({ matchIndex: 0, mode: "probe", nextIndex: 2 });
    // At once, because the next proposal may come much later (seed 1344).
    const asked = leader.sends.filter(({ kind, to }) => kind === "entries" && to === "b");
    expect(asked).toMatchObject([{ prevIndex: 1, lastIndex: 3 }]);
  });

  it("ignores late acknowledgements from before the loss", () => {
    const leader = leaderOf(["b", "c"]);
    recovering(leader, "b", 0);
    leader.propose(1).ack("b", 2);
    expect(leader.raft.commitIndex).toBe(1);
    expect(leader.peer("b")).toMatchObject({ isMending: true, matchIndex: 0 });
  });

  it("counts it again when it answers a later round without reporting a loss", () => {
    const leader = leaderOf(["b", "c"]).propose(1);
    recovering(leader, "b", 2).untilDeadline().ack("b", 2);
    expect(leader.peer("b").isMending).toBe(false);
    expect(leader.raft.commitIndex).toBe(2);
  });

  it("counts it again when its first reply after the recovery refuses an append", () => {
    const leader = leaderOf(["b", "c"]).propose(1);
    recovering(leader, "b", 2).untilDeadline().refuse("b", 3, 2, 1);
    expect(leader.peer("b")).toMatchObject({ isMending: false, matchIndex: 2 });
    expect(leader.raft.commitIndex).toBe(2);
  });

  it("ignores reports of a loss from which it has recovered, but not of the next one", () => {
    const leader = leaderOf(["b", "c"]).propose(1);
    recovering(leader, "b", 2).untilDeadline().ack("b", 2);
    recovering(leader, "b", 0);
    expect(leader.peer("b")).toMatchObject({ isMending: false, matchIndex: 2 });
    recovering(leader.untilDeadline(), "b", 1, LOSS + 1);
    expect(leader.peer("b")).toMatchObject({ isMending: true, matchIndex: 1 });
    recovering(leader, "b", 2, LOSS);
    expect(leader.peer("b").matchIndex).toBe(1);
  });

  it("appends a no-op, and names it once the others hold it, and not before", () => {
    const leader = leaderOf(["b", "c"]).propose(1);
    recovering(leader, "b", 2).ack("c", 2).forget().untilDeadline();
    const reported = () => leader.sent("append-request").filter(({ to }) => to === "b");
    expect(reported().map(({ mend }) => mend)).toEqual([undefined]);
    leader.ack("c", 3).propose(2).forget().untilDeadline();
    expect(reported().map(({ mend }) => mend)).toEqual([{ loss: LOSS, index: 3 }]);
    const others = leader.sent("append-request").filter(({ to }) => to === "c");
    expect(others.map(({ mend }) => mend)).toEqual([undefined]);
  });

  it("does not count its answers for reads", () => {
    const leader = leaderOf(["b", "c"]);
    recovering(leader, "b", 1).forget().step({ kind: "read-requested", readId: 1 });
    recovering(leader, "b", 1);
    expect(leader.reads).toEqual([]);
    leader.ack("c", 1);
    expect(leader.reads).toEqual([{ kind: "ready", readId: 1, readIndex: 1 }]);
  });

  it("does not keep leading by the answers of recovering servers", () => {
    const leader = leaderOf(["b", "c"]);
    for (let left = 20; left > 0 && leader.raft.role === "leader"; left--) {
      recovering(leader, "b", 1).untilDeadline();
    }
    expect(leader.raft.role).toBe("follower");
  });

  it("does not hand over to it, on request or otherwise", () => {
    const leader = leaderOf(["b", "c"]).propose(1).ack("c", 1);
    recovering(leader, "b", 2);
    leader.transfer(1, "b").transfer(2, null);
    expect(leader.transfers).toEqual([{ kind: "aborted", transferId: 1, why: "not-a-voter" }]);
    expect(leader.status.transferTo).toBe("c");
  });

  it("refuses a membership that could not decide without a recovering server", () => {
    const leader = leaderOf(["b", "c"]);
    recovering(leader, "b", 1);
    leader.change(1, ["a", "b"]);
    expect(leader.verdicts).toEqual([
      expect.objectContaining({
        why: "not-caught-up",
        what: expect.stringMatching(/^b is recovering/),
      }),
    ]);
    leader.change(2, ["a", "c"]);
    expect(leader.status.membership.voters).toEqual(["a", "c"]);
  });

  it("refuses a membership that could not decide without a server that has not replied yet", () => {
    const leader = new Subject("a").lead("b").ack("b", 1).forget();
    leader.change(1, ["a", "c"]);
    expect(leader.verdicts).toEqual([
      expect.objectContaining({ why: "not-caught-up", what: expect.stringMatching(/^c has not/) }),
    ]);
    leader.ack("c", 0).change(2, ["a", "c"]);
    expect(leader.status.membership.voters).toEqual(["a", "c"]);
  });

  it("makes a recovering learner a voter only once it has recovered", () => {
    const leader = new Subject("a", { voters: ["a"], learners: ["b"] }).lead();
    recovering(leader, "b", 1).change(1, ["a", "b"]);
    expect(leader.verdicts).toEqual([expect.objectContaining({ why: "not-caught-up" })]);
    leader.forget().untilDeadline();
    expect(leader.sent("append-request")[0]?.mend).toEqual({ loss: LOSS, index: 2 });
    leader.ack("b", 2).change(2, ["a", "b"]);
    expect(leader.status.membership.voters).toEqual(["a", "b"]);
  });

  it("of five servers commits by three while two are recovering", () => {
    const leader = leaderOf(five.slice(1)).propose(1);
    recovering(leader, "b", 2);
    recovering(leader, "c", 2);
    leader.ack("d", 2);
    expect(leader.raft.commitIndex).toBe(1);
    leader.ack("e", 2);
    expect(leader.raft.commitIndex).toBe(2);
  });
});

test("a cluster of two with a recovering server commits nothing, because its copy is needed", () => {
  const leader = leaderOf(["b"]).propose(1);
  recovering(leader, "b" as MemberId, 2);
  expect(leader.raft.commitIndex).toBe(1);
});

test("a follower that is rolled back to the middle of its recovery recovers again", () => {
  const tracker = new LossTracker();
  expect(tracker.replied(7, 1, 1)).toBe("lost");
  tracker.setTarget(10 as LogIndex);
  expect(tracker.replied(0, 3, 4)).toBe("recovered");
  expect(tracker.replied(7, 4, 6)).toBe("outdated");
  expect(tracker.replied(7, 5, 6)).toBe("lost");
  expect(tracker.target).toBeNull();
});
