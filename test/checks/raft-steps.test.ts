// A node is found that stands without pre-votes, skips a step of a linearizable read, sends a frame
// that is misread, denies a member, or removes one too early.

import { beforeEach, expect, test } from "vitest";
import { Candidacies } from "../../sim/checks/candidacies.ts";
import { Cleanups } from "../../sim/checks/cleanups.ts";
import { CompletedChanges } from "../../sim/checks/completed-changes.ts";
import { ConfirmedReads } from "../../sim/checks/confirmed-reads.ts";
import { LeaderMembers } from "../../sim/checks/leader-members.ts";
import { WireCopies } from "../../sim/checks/wire-copies.ts";
import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { concat, EMPTY_BYTES, freeze } from "../../src/base/bytes.ts";
import type { Instant, RequestId } from "../../src/base/ids.ts";
import { encodeRaft } from "../../src/node/raft-wire.ts";
import { RouteBytes, sealHead } from "../../src/node/wire-head.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import { appendReply, appendRequest, N1, N2, N3, status, voteReply } from "./cluster.ts";

const LEADER = status(N1, { role: "leader", term: 1, last: [2, 1], commit: 2 });
const requestId = 1 as RequestId;

let broken: string[];

beforeEach(() => {
  broken = [];
});

/** Attaches the checker, and starts a node. */
function nodeOf(checker: Observer, raft: RaftStatus, discovery: object | null = null): Computer {
  const report = ({ property }: { property: string }) => void broken.push(property);
  const plan = { discovery, options: { batchBytesMax: 0 } };
  const node = { name: N1, member: N1, place: 0, life: 1, raft, host: null } as unknown as Computer;
  checker.attach?.({ now: 0, plan, report } as unknown as Stage);
  checker.nodeStarted?.(node);
  return node;
}

test.each([
  [1, ["stands-with-quorum"]],
  [2, []],
])("a candidate of term 2 has a pre-vote for term %i", (term, expected) => {
  const [checker, raft] = [new Candidacies(), status(N1, { role: "candidate", term: 2 })];
  const node = nodeOf(checker, raft);
  checker.frameTaken(node, N2, { ...voteReply(term), preVote: true });
  checker.raftChanged(node, raft);
  expect(broken).toEqual(expected);
});

test.each([
  [4, ["read-confirmed"]],
  [5, []],
])("a read arrives in round 4, and is answered after a reply to round %i", (round, expected) => {
  const checker = new ConfirmedReads();
  const node = nodeOf(checker, LEADER);
  checker.frameSent(node, N2, "control", EMPTY_BYTES, {
    ...appendRequest(1, [2, 1], []),
    round: 4,
  });
  checker.offered(node, { kind: "check-tail", requestId });
  checker.frameTaken(node, N2, { ...appendReply(1, 2), round });
  checker.answered(node, { kind: "tail", requestId, endOffset: LEADER.endOffset });
  expect(broken).toEqual(expected);
});

test.each([
  [0x80, ["wire-faithful"]],
  [0, []],
])("a vote has the flags %i, which its receiver does not read", (flags, expected) => {
  const checker = new WireCopies();
  const route = new RouteBytes({ clusterId: "0".repeat(32), from: N1, to: N2 });
  const head = Uint8Array.from(concat(encodeRaft(route, voteReply(1))));
  head[head.length - 1] = (head.at(-1) ?? 0) | flags;
  checker.frameSent(nodeOf(checker, LEADER), N2, "control", freeze(sealHead(head)), null);
  expect(broken).toEqual(expected);
});

test.each([
  [N3, ["change-true"]],
  ["n9" as typeof N3, []],
])("a leader says that no member is named %s", (name, expected) => {
  const checker = new CompletedChanges();
  const node = nodeOf(checker, LEADER);
  checker.offered(node, { kind: "change-membership", requestId, change: { kind: "remove", name } });
  const fault = { code: "change-refused", what: `no member is named ${name}` } as const;
  checker.answered(node, { kind: "fault", requestId, fault });
  expect(broken).toEqual(expected);
});

test.each([
  [499, true, ["cleanup-due"]],
  [500, false, ["cleanup-due"]],
  [499, false, []],
  [500, true, []],
])("a learner has failed for %i of 500 ms, and is removed: %j", (ms, isRemoved, expected) => {
  const checker = new Cleanups();
  const node = nodeOf(checker, LEADER, { cleanupMs: 500 });
  const members = [{ id: N3, isUp: false, answersAs: null, standing: "learner" }];
  const gossip = [{ name: N3, status: "failed" }];
  const view = { status: { state: "serving", role: "leader", members }, gossip } as never;
  checker.discoveryLooked(node, 0 as Instant, view, null);
  const change = isRemoved ? ({ kind: "remove", name: N3 } as const) : null;
  checker.discoveryLooked(node, (ms * 1000) as Instant, view, change);
  expect(broken).toEqual(expected);
});

test.each([
  ["probe", ["change-careful"]],
  ["replicate", []],
])("a learner gets its vote in mode %s", (mode, expected) => {
  const checker = new LeaderMembers();
  const raft = { ...LEADER, peers: [{ peer: N3, mode, isMending: false }] } as never as RaftStatus;
  const node = nodeOf(checker, raft);
  const voters = raft.membership.voters.slice(0, 2);
  checker.raftChanged(node, { ...raft, membership: { ...raft.membership, voters } });
  checker.raftChanged(node, raft);
  expect(broken).toEqual(expected);
});
