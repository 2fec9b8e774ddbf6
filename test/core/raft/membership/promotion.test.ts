// When a learner has caught up, and for how long a removed one is notified.

import { expect, test } from "vitest";
import { at, id, ms, Subject, term } from "../subject.ts";

/** Entries 1 to 5 are committed, and the leader keeps the sizes of the last two. */
function lead(): Subject {
  const server = new Subject("a", { learners: ["d", "e"], options: { recentEntriesMax: 2 } }).lead(
    "b",
  );
  for (const proposalId of [1, 2, 3, 4]) server.propose(proposalId);
  return server.ack("b", 5).ack("c", 5).forget();
}

const RECOVERING = {
  kind: "append-reply",
  term: term(1),
  round: 1,
  matchIndex: at(5),
  conflict: null,
  loss: 1,
} as const;

test.each<[string, (server: Subject) => Subject]>([
  ["is recovering lost entries", (server) => server.receive("d", RECOVERING)],
  [
    "is being probed",
    (server) => server.ack("d", 5).step({ kind: "peer-unreachable", peer: id("d") }),
  ],
  [
    "lacks entries whose sizes are forgotten",
    (server) => server.ack("d", 4).propose(5).propose(6).ack("b", 7),
  ],
])("a learner that %s gets no vote", (_, prepare) => {
  const server = prepare(lead()).forget().change(9, ["a", "b", "c", "d"], ["e"]);
  expect(server.verdicts).toMatchObject([{ kind: "refused", why: "not-caught-up" }]);
});

test("a later change does not prolong the heartbeats to a removed learner", () => {
  const server = lead().change(5, ["a", "b", "c"], ["e"]).ack("b", 6);
  server.elapse(ms(200)).change(6, ["a", "b", "c"]).ack("b", 7).elapse(ms(150));
  expect(server.status.peers.map(({ peer }) => peer)).toEqual(["b", "c", "e"]);
  server.raft.check();
});
