// Conversations between servers as text files: one line per event, followed by the decisions. The
// scripts are in the language of script.ts. Update the transcripts with `npx vitest run
// test/core/raft/transcripts -u`, and read the diff: each changed line is a change of the protocol.
// claims.md compares them with etcd's.
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { type ClusterNode, RaftCluster } from "../../../sim/fuzzers/raft/cluster.ts";
import { playScript } from "./script.ts";

const SCRIPTS = path.join(import.meta.dirname, "scripts");

describe("the script", () => {
  const names = readdirSync(SCRIPTS, { recursive: true, encoding: "utf8" });
  test.each(names.filter((name) => name.endsWith(".txt")).sort())(
    "%s has this transcript",
    async (name) => {
      const reported = playScript(readFileSync(path.join(SCRIPTS, name), "utf8"));
      await expect(reported).toMatchFileSnapshot(path.join("transcripts", name));
    },
  );
});

/** Runs the cluster until it has converged, without recording that. */
function converged(voters: number): { cluster: RaftCluster; leader: ClusterNode } {
  const cluster = new RaftCluster(voters);
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  const leader = cluster.leader();
  if (leader === null) throw new Error("no leader");
  cluster.story = [];
  return { cluster, leader };
}

function storyOf(cluster: RaftCluster): string {
  return `${(cluster.story ?? []).join("\n")}\n`;
}

test("three servers elect a leader and commit its first entry", async () => {
  const cluster = new RaftCluster(3);
  cluster.story = [];
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  await expect(storyOf(cluster)).toMatchFileSnapshot("transcripts/election.txt");
});

test("two proposals and a read in one step need one write, one append and one round", async () => {
  const { cluster, leader } = converged(3);
  cluster.propose(leader);
  cluster.propose(leader);
  cluster.read(leader);
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  await expect(storyOf(cluster)).toMatchFileSnapshot("transcripts/proposals-and-read.txt");
});

test("a leader that is cut off is replaced, and its entry is truncated when it returns", async () => {
  const { cluster, leader } = converged(3);
  cluster.cut([leader.name]);
  cluster.propose(leader);
  cluster.take(leader);
  cluster.writeDurably(leader);
  cluster.take(leader);
  const others = cluster.nodes.filter((node) => node !== leader);
  const isReplaced = () => others.some(({ raft }) => raft.role === "leader");
  for (let turns = 0; turns < 200 && !isReplaced(); turns++) {
    for (const node of cluster.nodes) cluster.take(node);
    for (const node of cluster.nodes) cluster.writeDurably(node);
    for (const node of cluster.nodes) cluster.take(node);
    if (cluster.mail.length > 0) cluster.deliverAll();
    else cluster.passTime(cluster.nextInTime());
  }
  expect(cluster.settle(() => cluster.hasConverged())).toBe(true);
  expect(cluster.seen).toMatchObject({ truncations: 1, unknown: 1 });
  await expect(storyOf(cluster)).toMatchFileSnapshot("transcripts/cut-off-leader.txt");
});
