// A leader without peers begins a round that nobody sees. A later commit notice of that round is no
// new round, so it need not repeat timeout-now.

import { expect, test } from "vitest";
import { RaftCluster } from "../../../../sim/fuzzers/raft/cluster.ts";
import { WatchedRaft } from "../../../../sim/fuzzers/raft/watched-raft.ts";
import { after, millis } from "../../../../src/core/base/ids.ts";

test("a successor that was added in this round is told once in it", () => {
  const options = {
    electionTimeoutMin: millis(150),
    electionTimeoutMax: millis(300),
    commitNoticeDelay: millis(10),
  };
  const cluster = new RaftCluster(1, 0, options, 1, WatchedRaft);
  const leader = cluster.node("n1");
  const sent = () => {
    cluster.take(leader);
    return cluster.mail.splice(0).map(({ load }) => load.kind);
  };
  cluster.runUntil(() => leader.raft.role === "leader");
  cluster.read(leader);
  cluster.take(leader);
  cluster.proposeMembership(leader, ["n1", "n2"]);
  cluster.runUntil(() => true);
  cluster.transfer(leader, "n2");
  expect(sent()).toEqual(["timeout-now"]);

  cluster.now = after(cluster.now, millis(200));
  cluster.step(leader, { kind: "readers", hasSome: true });
  expect(sent()).toEqual(["append-request"]);
});
