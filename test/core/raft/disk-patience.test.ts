// A server whose disk hangs can still send messages, so it must neither lead nor stand for
// election. electionTimeoutMax is 300 ms here, so a write may be outstanding for 1200 ms.
import { describe, expect, test } from "vitest";
import { appendRequest, id, logOf, ms, type Situation, Subject, term } from "./subject.ts";

/** Time passes in steps of a heartbeat, and these peers answer each one. */
function beats(server: Subject, span: number, answers: Readonly<Record<string, number>>): void {
  for (let passed = 0; passed < span; passed += 50) {
    server.elapse(ms(50));
    for (const [peer, matchIndex] of Object.entries(answers)) {
      if (server.raft.role === "leader") server.ack(peer, matchIndex);
    }
  }
}

/** A leader of a, b, c. All have entry 1, and a write has just begun. */
function hungLeader(situation: Situation = {}): Subject {
  const server = new Subject("a", situation).lead("b", "c").ack("b", 1).ack("c", 1);
  server.autoPersist = false;
  return server.forget().propose(1);
}

describe("a leader whose write is outstanding", () => {
  test("keeps leading for four election timeouts, while others commit without its disk", () => {
    const server = hungLeader().ack("b", 2).ack("c", 2);
    expect(server.status.commitIndex).toBe(2);
    beats(server, 1150, { b: 2, c: 2 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
    expect(server.sent("timeout-now")).toEqual([]);
  });

  test("hands over to an up-to-date voter after four election timeouts, and refuses proposals meanwhile", () => {
    const server = hungLeader();
    beats(server, 1200, { b: 2, c: 1 });
    server.ack("c", 2).forget();
    beats(server, 50, { b: 2, c: 2 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: "b" });
    expect(server.sent("timeout-now")[0]).toMatchObject({ to: "b", lastIndex: 2 });
    server.forget().propose(2);
    expect(server.verdicts).toMatchObject([{ kind: "refused", why: "transferring" }]);
  });

  test("steps down if no voter takes over in time", () => {
    // Only b has entry 2, and the leader's own disk does not: it is not committed.
    const server = hungLeader();
    beats(server, 1450, { b: 2, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: "b", commitIndex: 1 });
    beats(server, 100, { b: 2, c: 1 });
    expect(server.status).toMatchObject({ role: "follower", term: 1, votedFor: "a" });
    expect(server.verdicts).toContainEqual({ kind: "unknown", proposalId: 1 });
  });

  test("keeps leading if the disk recovers before that", () => {
    const server = hungLeader();
    beats(server, 1000, { b: 2, c: 2 });
    server.persist();
    beats(server, 1000, { b: 2, c: 2 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
  });

  test("keeps leading if the disk recovers while no voter takes over", () => {
    const server = hungLeader();
    beats(server, 1250, { b: 2, c: 1 });
    expect(server.status.transferTo).toBe("b");
    server.persist();
    beats(server, 400, { b: 2, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
    server.forget().propose(2);
    expect(server.verdicts).toEqual([]);
  });

  test("keeps leading if there is no other voter", () => {
    const alone = new Subject("a", { voters: ["a"], learners: ["b"] });
    alone.untilDeadline();
    alone.autoPersist = false;
    alone.propose(1);
    beats(alone, 3000, { b: 1 });
    expect(alone.status).toMatchObject({ role: "leader", transferTo: null });
    expect(alone.raft.deadline).toBeGreaterThan(alone.now);
  });

  test("waits for as long as its host has configured", () => {
    const server = hungLeader({ options: { diskPatience: ms(400) } });
    beats(server, 350, { b: 2, c: 2 });
    expect(server.status.transferTo).toBeNull();
    beats(server, 50, { b: 2, c: 2 });
    expect(server.status.transferTo).toBe("b");
  });
});

describe("a leader whose host reports a hung disk", () => {
  const hang = (isHung: boolean) => ({ kind: "disk-hung", isHung }) as const;

  test("hands over although it has written nothing", () => {
    const server = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();
    server.step(hang(true));
    expect(server.sent("timeout-now")).toMatchObject([{ to: "b", lastIndex: 1 }]);
  });

  test("keeps leading if the disk works again", () => {
    const server = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).forget();
    server.step(hang(true)).step(hang(false));
    beats(server, 350, { b: 1, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
  });
});

describe("a leader whose disk is full", () => {
  const fill = (isFull: boolean) => ({ kind: "disk-full", isFull }) as const;

  test("keeps leading while writes wait for room, and measures anew when there is some", () => {
    const server = hungLeader().step(fill(true));
    beats(server, 5000, { b: 2, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
    server.step(fill(false));
    beats(server, 1150, { b: 2, c: 1 });
    expect(server.status).toMatchObject({ role: "leader", transferTo: null });
    beats(server, 100, { b: 2, c: 1 });
    expect(server.status.transferTo).toBe("b");
  });
});

describe("a server that could not make its own vote durable", () => {
  /** A follower of b whose write of entry 2 is outstanding. */
  const hungFollower = () => {
    const server = new Subject("a").receive("b", appendRequest(1, logOf([1]), 0));
    server.autoPersist = false;
    server.receive("b", appendRequest(1, logOf([1, 1]), 1));
    for (let passed = 0; passed < 1200; passed += 50) {
      server.elapse(ms(50)).receive("b", appendRequest(1, [], 0));
    }
    return server.forget();
  };

  test("does not stand for election, however often its timeout passes", () => {
    const server = hungFollower();
    for (let times = 0; times < 5; times++) server.untilDeadline();
    expect(server.status).toMatchObject({ role: "follower", term: 1, leader: null });
    expect(server.sent("vote-request")).toEqual([]);
  });

  test("stands for election once its disk works again", () => {
    const server = hungFollower().untilDeadline().persist(2).untilDeadline();
    expect(server.status.role).toBe("pre-candidate");
  });

  test("does not stand for election on request of its leader either", () => {
    const server = hungFollower();
    server.receive("b", { kind: "timeout-now", term: term(1), lastIndex: server.raft.lastIndex });
    expect(server.status).toMatchObject({ role: "follower", term: 1, leader: id("b") });
  });

  test("stops being a candidate if its own vote cannot become durable", () => {
    const server = new Subject("a").receive("b", appendRequest(1, logOf([1]), 0));
    server.autoPersist = false;
    server.untilDeadline().grant("b", true);
    expect(server.status).toMatchObject({ role: "candidate", term: 2 });
    for (let times = 0; times < 12; times++) server.untilDeadline();
    expect(server.status).toMatchObject({ role: "follower", term: 2 });
  });
});
