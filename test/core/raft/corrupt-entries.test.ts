// A server whose log has entries with corrupt bodies. It votes and acknowledges as usual, but
// cannot lead, because a leader must have every body.
import { describe, expect, test } from "vitest";
import { appendRequest, id, logOf, ms, Subject, term, voteRequest } from "./subject.ts";

const incomplete = (isHoled: boolean) => ({ kind: "corrupt-entries", hasSome: isHoled }) as const;

function beats(server: Subject, span: number, answers: Readonly<Record<string, number>>): void {
  for (let passed = 0; passed < span; passed += 50) {
    server.elapse(ms(50));
    for (const [peer, matchIndex] of Object.entries(answers)) {
      if (server.raft.role === "leader") server.ack(peer, matchIndex);
    }
  }
}

describe("a server with corrupt entries", () => {
  const follower = () => new Subject("a", { log: [1, 1], term: 1 }).step(incomplete(true));

  test("votes and acknowledges by its whole log", () => {
    const server = follower().elapse(ms(400));
    server.receive("b", voteRequest(2, 1, 1)).receive("b", voteRequest(3, 2, 1));
    expect(server.sent("vote-reply").map(({ granted }) => granted)).toEqual([false, true]);
    server.receive("b", appendRequest(3, logOf([1, 1, 3]), 2));
    expect(server.sent("append-reply")).toMatchObject([{ matchIndex: 3, conflict: null }]);
    expect(server.sent("append-reply")[0]).not.toHaveProperty("loss");
  });

  test("stands for election only once they are restored", () => {
    const server = follower();
    expect(server.raft.deadline).toBeGreaterThan(Number.MAX_SAFE_INTEGER / 2);
    expect(server.status).toMatchObject({ isHoled: true, isVoter: true });
    server.step(incomplete(false)).untilDeadline();
    expect(server.status).toMatchObject({ role: "pre-candidate", isHoled: false });
  });

  test("does not take over when its leader asks it to", () => {
    const server = follower().receive("b", appendRequest(1, logOf([1, 1]), 0));
    server.forget().receive("b", { kind: "timeout-now", term: term(1), lastIndex: 2 as never });
    expect(server.status).toMatchObject({ role: "follower", term: 1, dropped: 0 });
    expect(server.sent("vote-request")).toEqual([]);
    // So that its leader does not wait for it.
    expect(server.sent("vote-reply")).toMatchObject([{ to: "b", granted: false, preVote: true }]);
  });

  test("stops being a candidate when they are found", () => {
    const server = new Subject("a", { log: [1, 1], term: 1 }).untilDeadline();
    expect(server.status.role).toBe("pre-candidate");
    server.step(incomplete(true)).grant("b", true).grant("c", true);
    expect(server.status).toMatchObject({ role: "follower", term: 1 });
  });
});

/** The reply of a successor that cannot lead. */
const declines = (leader: Subject, from: string) =>
  leader.receive(from, { kind: "vote-reply", term: term(1), granted: false, preVote: true });

describe("a leader that hands over to a server with corrupt entries", () => {
  const leader = () => new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();

  test("keeps leading at once, and chooses another successor next time", () => {
    const server = declines(leader().transfer(7, null), "b");
    expect(server.transfers).toEqual([{ kind: "aborted", transferId: 7, why: "cannot-lead" }]);
    server.propose(1).ack("b", 2).ack("c", 2);
    expect(server.verdicts).toMatchObject([{ kind: "committed", proposalId: 1 }]);
    server.forget().transfer(8, null);
    expect(server.sent("timeout-now")).toMatchObject([{ to: "c", lastIndex: 2 }]);
  });

  test("accepts a refusal only from the chosen successor", () => {
    const server = declines(leader().transfer(7, "b"), "c");
    expect(server.status.transferTo).toBe(id("b"));
  });

  test("asks the next voter at once if it cannot lead itself", () => {
    const server = declines(leader().step(incomplete(true)), "b");
    expect(server.sent("timeout-now")).toMatchObject([{ to: "b" }, { to: "c" }]);
    declines(server, "c");
    expect(server.status).toMatchObject({ role: "leader", transferTo: "c" });
    beats(server, 350, { b: 1, c: 1 });
    expect(server.status).toMatchObject({ role: "follower", isHoled: true });
  });
});

describe("a leader that finds corrupt entries in its log", () => {
  const leader = () => new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();

  test("hands over to a voter that has everything", () => {
    const server = leader().step(incomplete(true));
    expect(server.sent("timeout-now")).toMatchObject([{ to: "b", lastIndex: 1 }]);
    expect(server.status.transferTo).toBe(id("b"));
  });

  test("steps down if no voter takes over in time", () => {
    const server = leader().step(incomplete(true));
    beats(server, 350, { b: 1, c: 1 });
    expect(server.status).toMatchObject({ role: "follower", isHoled: true });
  });

  test("keeps leading if they are restored before that", () => {
    const server = leader().step(incomplete(true)).step(incomplete(false));
    beats(server, 350, { b: 1, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
  });
});
