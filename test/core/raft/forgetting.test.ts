// The counterexamples of test/suites/model, on the real code, in the language of script.ts. Each loses a
// committed entry or has two leaders in a term if its rule is removed, which the cluster's oracle
// would report. Afterwards the cluster must converge.

import { describe, expect, test } from "vitest";
import { RaftCluster } from "../../../sim/fuzzers/raft/cluster.ts";
import { playScript } from "./script.ts";

/** The servers that lead after the script, each with its commit index. */
function leadersAfter(script: string): string {
  const lines = `${script}; status; release; stable`.replaceAll(";", "\n");
  const status = playScript(lines).split("> status\n")[1]?.split("> release")[0] ?? "";
  const leaders = status.matchAll(/(n\d) leader .*commit (\d+)/g);
  return [...leaders].map(([, name, commit]) => `${name} at ${commit}`).join(", ");
}

/** A read begins a round of heartbeats, also at a leader whose machine was suspended. */
const ROUNDS = "read n1; settle; read n1; settle; read n1; settle";
/** n1 has appended its own removal, which n2 and n3 have, too. Then it has restarted. */
const REMOVED = `nodes 4; elect n1; change n1 n2,n3,n4; write n1; lose - n4; deliver; write n2
  write n3; lose; copy n3; crash n1; restart n1`;
/** n4 asks n1 for a vote, so n1 stands itself, and wins the pre-vote. */
const STANDS = `campaign n4; deliver n4 n1; lose; campaign n1; deliver; write n2; write n3; write n4
  deliver; write n1`;
const VOTES_TWICE = `hold n1 n4; deliver n1 n3; write n3; deliver n3 n1; lose; cut n1; put-back n3
  elect n3; cut n1,n4; release; settle; elect n2`;

test.each([
  [
    "a copy follows a deposed leader",
    `nodes 3; elect n1; copy n3; cut n1; elect n2; propose n2; settle
     cut n2; put-back n3; propose n1; ${ROUNDS}`,
    "n1 at 1, n2 at 3",
  ],
  [
    "an old acknowledgement ends a recovery",
    `nodes 3; elect n1; copy n3; cut n1; elect n2; propose n2; settle
     cut n2; put-back n3; ${ROUNDS}; propose n1; settle`,
    "n1 at 1, n2 at 3",
  ],
  [
    "a copy asks only the voters that it remembers",
    `nodes 3 0 2; elect n1; copy n1; change n1 n1,n2,n3,n4,n5; settle; cut n2,n3; propose n1; settle
     cut n4,n5; put-back n1; elect n1; elect n2`,
    "",
  ],
  [
    "a forgotten vote elects a late candidate",
    `nodes 5; elect n1; copy n3; campaign n5; deliver; deliver; write n5; hold n5 n4; deliver n5 n3
     write n3; deliver n3 n5; lose; cut n5; put-back n3; ${ROUNDS}
     cut n4,n5; propose n1; settle; pass n4; lose; release; settle`,
    "n1 at 3",
  ],
  [
    "a copy votes for a log behind the answers",
    `nodes 3; elect n1; copy n2; copy n3; propose n1; settle; crash n1; restart n1
     put-back n2; put-back n3; elect n2; elect n3; cut n1; elect n2`,
    "",
  ],
  [
    "a copy ends before its entries are durable",
    `nodes 3; elect n1; copy n3; cut n2; propose n1; settle; put-back n3; full n3; ${ROUNDS}
     crash n1; restart n1; heal; pass n1; pass n2; lose; elect n3
     crash n3; restart n3; cut n1; sleep 1000; lose; elect n2`,
    "",
  ],
  [
    "a copy votes twice in the highest term",
    `nodes 3; elect n1; copy n3; crash n1; restart n1; campaign n1; campaign n2; deliver; deliver
     write n1; write n2; hold n1 n3; deliver n2 n3; write n3; hold n3 n2; settle
     put-back n3; elect n3; release; deliver; write n3; deliver n3 n1`,
    "",
  ],
  [
    "the same image returns with the same number",
    `nodes 3; elect n1; put-back n3; read n1; deliver; deliver; hold - n2; settle; copy n3; release
     deliver; write n2; deliver; read n1; deliver n1 n3; lose
     cut n2; propose n1; write n1; deliver n1 n3; write n3; hold n3 n1; put-back n3
     read n1; deliver n1 n3; lose; release; deliver n3 n1; cut n1; pass n3; lose; elect n2`,
    "n1 at 3",
  ],
  [
    "a third voter joins without the second knowing",
    `nodes 2 1; elect n1; copy n1; cut n2; change n1 n1,n2,n3; propose n1; settle
     cut n3; put-back n1; elect n1; elect n2`,
    "n2 at 2",
  ],
  [
    "an uncommitted removal hides a voter",
    `nodes 3; elect n1; copy n2; cut n1; change n1 n1,n2; settle; elect n3
     cut n3; crash n1; restart n1; put-back n2; elect n2; elect n1`,
    "n3 at 2",
  ],
  [
    "a removed leader counts a forgotten acknowledgement",
    `nodes 4; elect n1; change n1 n2,n3,n4; write n1; deliver; write n2; write n3; write n4; lose
     copy n3; propose n1; hold n1 n2; deliver n1 n3; write n3; deliver n3 n1; lose
     cut n1; put-back n3; elect n3; cut n1,n2; release; settle; elect n4; elect n4`,
    "n4 at 3",
  ],
  [
    "a removed candidate counts a forgotten vote",
    `${REMOVED}; ${STANDS}; ${VOTES_TWICE}`,
    "n1 at 0, n2 at 3",
  ],
  [
    "a removed candidate is two terms ahead",
    `${REMOVED}; ${STANDS}; lose; pass n1; ${STANDS}; ${VOTES_TWICE}`,
    "n1 at 0, n2 at 3",
  ],
  [
    "a wiped voter keeps its identity",
    "nodes 3; copy n3; elect n1; cut n2; propose n1; settle; cut n1; put-back n3; pass n3; elect n2",
    "n1 at 2",
  ],
])("nothing is lost if %s", (_name, script, leaders) => {
  expect(leadersAfter(script)).toBe(leaders);
});

describe("moved disks", () => {
  function moved(voters: number, count: number): RaftCluster {
    const cluster = new RaftCluster(voters, 1);
    expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
    for (const node of cluster.nodes.slice(0, count)) cluster.putBack(node);
    return cluster;
  }

  const cases = [1, 2, 3, 4, 5].flatMap((voters) =>
    Array.from({ length: voters + 1 }, (_, less) => [voters, less + 1] as const),
  );
  test.each(cases)("need no operator: %i voters and a learner, %i moved", (voters, count) => {
    const cluster = moved(voters, count);
    expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
    expect(cluster.nodes.filter(({ raft }) => raft.isDiskCopied)).toEqual([]);
  });

  test("wait for a voter that is down, and name it", () => {
    const cluster = moved(3, 3);
    for (const name of ["n1", "n2"]) cluster.restart(cluster.node(name));
    expect(cluster.runUntil(() => cluster.leader() !== null, 200)).toBe(false);
    expect(cluster.node("n1").raft.awaitedVoters).toEqual(["n3"]);
  });

  test("do not depose a leader that has a majority without them", () => {
    const cluster = moved(3, 0);
    const { term } = cluster.node("n1").raft;
    const follower = cluster.nodes.find(({ raft }) => raft.role === "follower");
    cluster.putBack(cluster.node(follower?.name ?? ""));
    expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
    expect(cluster.leader()?.raft.term).toBe(term);
  });
});
