// A leader whose heartbeats are answered, but whose entries do not arrive.

import { expect, test } from "vitest";
import { after, type Instant } from "../../../src/core/base/ids.ts";
import { Stalls } from "../../../src/core/raft/stalls.ts";
import { at, id, ms, type Situation, Subject, term } from "./subject.ts";

/** Eight minimum election timeouts, and the heartbeats at which the stall is first and last seen. */
const TIMEOUT_MS = 8 * 150 + 100;

const leading = (situation: Situation = {}) =>
  new Subject("a", situation).lead("b", "c").ack("b", 1).ack("c", 1);

/** How long it leads while both peers answer heartbeats; Infinity if for more than `forMs`. */
function ledMs(server: Subject, each = (_beat: number): unknown => null, forMs = 20_000): number {
  for (let beat = 1; beat * 50 <= forMs; beat++) {
    if (server.elapse(ms(50)).raft.role !== "leader") return beat * 50;
    server.ack("b", 1).ack("c", 1);
    each(beat);
    if (beat % 100 === 0) server.sends.splice(0, server.sends.length - 10);
  }
  return Infinity;
}

function leadAgain(server: Subject): Subject {
  server.untilDeadline().untilDeadline();
  expect(server.raft.role).toBe("follower");
  return server.forget().lead("b", "c");
}

test("steps down after eight election timeouts, and answers what waits", () => {
  const server = leading().propose(7);
  expect(ledMs(server)).toBe(TIMEOUT_MS);
  expect(server.verdicts).toEqual([{ kind: "unknown", proposalId: 7 }]);
});

test.each(["beat", "read-requested"] as const)(
  "steps down if each round begins with a %s",
  (kind) => {
    const server = leading().propose(7);
    let readId = 0;
    while (server.raft.role === "leader" && ++readId < 100) {
      server.now = after(server.now, ms(50));
      server.step({ kind, readId }).ack("b", 1).ack("c", 1);
      if (server.raft.deadline <= server.now) server.step({ kind: "deadline" });
    }
    expect(readId * 50).toBe(TIMEOUT_MS);
  },
);

test("stays while nothing waits", () => {
  expect(ledMs(leading())).toBe(Infinity);
});

test("stands last, and doubles its patience until ten quiet minutes have passed", () => {
  const server = leading().propose(7);
  const spans = [ledMs(server), ledMs(leadAgain(server)), ledMs(leadAgain(server))];
  expect(spans.map((span) => Math.round(span / 1200))).toEqual([1, 2, 4]);
  leadAgain(server).ack("b", server.raft.lastIndex);
  expect(ledMs(server, undefined, 600_000)).toBe(Infinity);
  expect(ledMs(server.propose(8))).toBe(TIMEOUT_MS);
});

test("gives a large entry a second for each megabyte", () => {
  expect(ledMs(leading().propose(7, 3_000_000))).toBe(TIMEOUT_MS + 3000);
});

test("stays while a voter catches up with old entries", () => {
  const server = leading({ log: Array(50).fill(1) });
  expect(ledMs(server, (beat) => server.ack("b", Math.ceil(beat / 20)))).toBe(Infinity);
});

test.each([
  ["b", Infinity],
  ["learner", TIMEOUT_MS],
])("with a snapshot that advances to %s leads for %d ms", (peer, expected) => {
  const server = leading({ learners: ["learner"] }).propose(7);
  const advance = () => server.step({ kind: "snapshot-advanced", peer: id(peer) });
  expect(ledMs(server, advance)).toBe(expected);
});

test("stays while the entries wait for room, because only it can commit a trim", () => {
  const server = leading().propose(7);
  const full = { term: term(1), matchIndex: at(1), waitingIndex: at(2), conflict: null };
  const reply = () => server.receive("b", { kind: "append-reply", round: server.round, ...full });
  expect(ledMs(server, reply)).toBe(Infinity);
});

test("steps down if the entries for a full disk do not arrive, because a trim would not either", () => {
  const server = leading().propose(7);
  const full = { term: term(1), matchIndex: at(1), waitingIndex: at(1), conflict: null };
  const reply = () => server.receive("b", { kind: "append-reply", round: server.round, ...full });
  expect(ledMs(server, reply)).toBeLessThan(Infinity);
});

test("steps down if a full disk already has the next entry, because room would not help", () => {
  const server = leading({ voters: ["a", "b", "c", "d", "e"] }).propose(7);
  const full = { term: term(1), matchIndex: at(2), waitingIndex: at(2), conflict: null };
  const reply = () => server.receive("b", { kind: "append-reply", round: server.round, ...full });
  expect(ledMs(server, reply)).toBeLessThan(Infinity);
});

test("begins to wait anew after each commit, also while its own disk is slow", () => {
  const server = leading({ options: { diskPatience: ms(60_000) } }).propose(7);
  server.autoPersist = false;
  expect(ledMs(server.propose(8), undefined, 1000)).toBe(Infinity);
  expect(ledMs(server.ack("b", 2))).toBe(TIMEOUT_MS);
});

test("stays, and rests, if an entry commits between the round that found it stuck and its deadline", () => {
  const server = leading().propose(7);
  ledMs(server, undefined, TIMEOUT_MS - 100);
  while (server.raft.deadline > server.now) {
    server.now = after(server.now, ms(50));
    server.step({ kind: "beat" }).ack("c", 1);
  }
  server.ack("b", 2).step({ kind: "deadline" });
  expect(server.raft.role).toBe("leader");
  expect(server.raft.deadline).toBeGreaterThan(server.now);
});

test("counts ten minutes as quiet in which entries have always waited, but never for long", () => {
  const stalls = new Stalls(ms(150));
  const isStuck = (atMs: number, progress: number) =>
    stalls.isStuck((atMs * 1000) as Instant, progress, 0);
  expect([isStuck(0, 0), isStuck(1200, 0)]).toEqual([false, true]);
  stalls.resigned();
  for (let second = 2; second <= 602; second++) isStuck(second * 1000, second);
  expect(isStuck(602_000 + 1200, 602)).toBe(true);
});
