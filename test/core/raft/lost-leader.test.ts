// What a follower does when it loses its leader: when the connection closes, and when a learner's
// leader falls silent.

import { describe, expect, test } from "vitest";
import { NEVER } from "../../../src/core/base/ids.ts";
import { appendRequest, id, ms, Subject, voteRequest } from "./subject.ts";

/** A follower of b in term 1 that has just heard from it. */
function follower(lostLeaderDivisor?: number): Subject {
  const options = lostLeaderDivisor === undefined ? {} : { lostLeaderDivisor };
  const server = new Subject("a", { options });
  return server.receive("b", appendRequest(1, [], 0)).forget();
}

const lose = (server: Subject, peer: string) =>
  server.step({ kind: "peer-unreachable", peer: id(peer) });
const timeout = (server: Subject) => server.raft.deadline - server.now;

describe("a lost connection", () => {
  test("to the leader shortens the election timeout", () => {
    const server = follower(4);
    const whole = timeout(server);
    lose(server, "b");
    expect(timeout(server)).toBe(Math.ceil(whole / 4));
    server.untilDeadline();
    expect(server.raft.role).toBe("pre-candidate");
  });

  test("to the leader never lengthens the remaining timeout", () => {
    const server = follower(1);
    server.elapse(ms(10));
    const left = timeout(server);
    lose(server, "b");
    expect(timeout(server)).toBe(left);
  });

  test("to another peer, or without the option, has no effect", () => {
    const [minding, unminding] = [follower(4), follower()];
    const before = [timeout(minding), timeout(unminding)];
    lose(minding, "c");
    lose(unminding, "b");
    expect([timeout(minding), timeout(unminding)]).toEqual(before);
  });

  test("has no effect after the next message of the leader", () => {
    const server = follower(4);
    const whole = timeout(server);
    lose(server, "b").receive("b", appendRequest(1, [], 0));
    expect(timeout(server)).toBe(whole);
  });

  test("to the leader lets a candidate have a pre-vote", () => {
    const granted = (server: Subject) => {
      const request = voteRequest(2, 0, 0, true);
      return server
        .forget()
        .receive("c", request)
        .sent("vote-reply")
        .map(({ granted }) => granted);
    };
    const server = follower(4);
    expect(granted(server)).toEqual([false]);
    expect(granted(lose(server, "b"))).toEqual([true]);
  });
});

describe("a leader that falls silent", () => {
  test("is forgotten by a learner, until its next message", () => {
    const server = new Subject("d", { learners: ["d"] }).receive("b", appendRequest(1, [], 0));
    expect(server.raft.leader).toBe("b");
    server.elapse(ms(300));
    expect([server.raft.role, server.raft.term, server.raft.leader]).toEqual(["follower", 1, null]);
    expect(server.raft.deadline).toBe(NEVER);
    server.receive("b", appendRequest(1, [], 0));
    expect(server.raft.leader).toBe("b");
  });
});

test.each([true, false])(
  "a server expects no leader at its start only if it is new: %s",
  (isNew) => {
    const server = new Subject("a", { options: { isNew } });
    expect(timeout(server) === 0).toBe(isNew);
  },
);
