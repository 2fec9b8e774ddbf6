// The oracle of the Raft fuzzer, on replies that name a loss which the disk does not have.

import { expect, test } from "vitest";
import { type ClusterNode, RaftCluster } from "../../sim/fuzzers/raft/cluster.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";

function send(wasCopy: boolean, conflict: object | null, more = {}): void {
  const { oracle, nodes } = new RaftCluster(2);
  const [node, peer] = nodes as [ClusterNode, ClusterNode];
  const reply = { kind: "append-reply", term: 0, round: 1, matchIndex: 0, conflict, loss: 2 ** 31 };
  oracle.checkPromise({ ...node, wasCopy }, peer.name, { ...reply, ...more } as RaftMessage);
}

test("only a refusal from just before a copy's recovery may still name its loss", () => {
  expect(() => send(true, {})).not.toThrow();
  expect(() => send(false, {})).toThrow("an answer names the loss");
  expect(() => send(true, null)).toThrow("an answer names the loss");
  expect(() => send(true, null, { round: 0 })).not.toThrow();
  expect(() => send(false, null, { round: 0 })).toThrow("an answer names the loss");
  expect(() => send(true, null, { round: 0, matchIndex: 1 })).toThrow("an answer names the loss");
});
