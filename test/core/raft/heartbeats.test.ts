// A deadline passes before all messages were read, because the process was paused or busy. A leader
// sends its heartbeats, but no server concludes that another one is silent.

import { describe, expect, test } from "vitest";

import type { Micros } from "../../../src/core/base/ids.ts";
import { ms, Subject } from "./subject.ts";

/** Time passes, but messages may still be unread. */
function beatAfter(server: Subject, span: Micros): Subject {
  server.now = (server.now + span) as typeof server.now;
  return server.step({ kind: "beat" });
}

describe("a deadline that passes before all messages are read", () => {
  test("makes a leader send the heartbeat that is due, once", () => {
    const leader = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();
    expect(beatAfter(leader, ms(49)).sent("append-request")).toEqual([]);
    const beaten = beatAfter(leader, ms(1)).sent("append-request");
    expect(beaten.map(({ to }) => to)).toEqual(["b", "c"]);
    expect(leader.forget().step({ kind: "beat" }).sends).toEqual([]);
    expect(leader.raft.deadline - leader.now).toBe(ms(50));
  });

  test("makes a leader neither send nor step down if its majority may be gone", () => {
    const leader = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();
    expect(beatAfter(leader, ms(300)).sends).toEqual([]);
    expect(leader.raft.role).toBe("leader");
    // Then the message of b was read, and the pause deposed no leader.
    leader.ack("b", 1).elapse(ms(0));
    expect(leader.raft.role).toBe("leader");
    expect(leader.sent("append-request").map(({ to }) => to)).toEqual(["b", "c"]);
  });

  test("does not make a follower stand for election, nor wait longer than before", () => {
    const follower = new Subject("a");
    const { deadline } = follower.raft;
    expect(beatAfter(follower, ms(400)).raft.role).toBe("follower");
    expect(follower.raft.deadline).toBe(deadline);
    expect(follower.elapse(ms(0)).raft.role).toBe("pre-candidate");
  });
});

test("a leader that gets only beats stops replicating to a removed member", () => {
  const leader = new Subject("a").lead("b").ack("b", 1).change(1, ["a", "b"]);
  expect(leader.status.peers).toHaveLength(2);
  for (let round = 0; round < 20; round++) {
    leader.ack("b", leader.raft.lastIndex);
    leader.now = leader.raft.deadline;
    leader.step({ kind: "beat" });
  }
  expect(leader.status.peers.map(({ peer }) => peer)).toEqual(["b"]);
});
