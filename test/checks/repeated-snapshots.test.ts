// A snapshot that begins again while its receiver answers is found.

import { expect, test } from "vitest";
import { RepeatedSnapshots } from "../../sim/checks/repeated-snapshots.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import { type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { concat, EMPTY_BYTES, freeze } from "../../src/base/bytes.ts";
import { LOG_START } from "../../src/base/entry.ts";
import type { Instant, LogIndex, Term } from "../../src/base/ids.ts";
import type { GossipStatus } from "../../src/gossip/protocol.ts";
import { encodeSnapshot, type SnapshotMessage } from "../../src/node/snapshot-wire.ts";
import { RouteBytes } from "../../src/node/wire-head.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import { N1, N2, N3 } from "./cluster.ts";

const at = { ...LOG_START, index: 7 as LogIndex, term: 1 as Term };
const LENGTH = 1000;

/** n1 asks n2 how far it is. */
function question(term = 1, index = 7, round = 1): SnapshotMessage {
  const name = { at: { ...at, index: index as LogIndex }, length: LENGTH, crc: 5 };
  return {
    kind: "snapshot-part",
    term: term as Term,
    round,
    name,
    position: 0,
    bytes: EMPTY_BYTES,
  };
}

function answer(position: number): SnapshotMessage {
  return { kind: "snapshot-reply", index: at.index, crc: 5, position };
}

/** The messages are sent 10 ms apart, the last one after `lastMs`. */
function foundIn(
  messages: readonly SnapshotMessage[],
  { lastMs = 10, network = {} }: { lastMs?: number; network?: PlanDraft["network"] } = {},
): string[] {
  const findings: Finding[] = [];
  const options = { electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 };
  const rest = { operations: [], mishaps: [], healAtMs: 0 };
  const plan = planOf({ format: 1, seed: "snapshots", nodes: 3, options, network, ...rest });
  const checker = new RepeatedSnapshots(plan, (finding) => void findings.push(finding));
  let now = 0;
  for (const [nth, message] of messages.entries()) {
    now += (nth === messages.length - 1 ? lastMs : 10) * 1000;
    const [from, to] = message.kind === "snapshot-part" ? [N1, N2] : [N2, N1];
    const route = new RouteBytes({ clusterId: "0".repeat(32), from, to });
    checker.sent(from, to, freeze(concat(encodeSnapshot(route, message))), now as Instant);
  }
  return findings.map(({ property }) => property);
}

test("a snapshot that begins again for no reason is found", () => {
  expect(foundIn([question(), answer(100), question()])).toEqual(["snapshot-once"]);
});

test.each<[string, readonly SnapshotMessage[]]>([
  ["the receiver does not answer", [question(), question()]],
  ["the receiver has it all", [question(), answer(LENGTH), question()]],
  ["the receiver has lost some of it", [question(), answer(100), answer(0), question()]],
  ["it is another snapshot", [question(), answer(100), question(1, 9)]],
  ["there is another term", [question(), answer(100), question(2)]],
])("it may begin again if %s", (_, messages) => {
  expect(foundIn(messages)).toEqual([]);
});

test("it may begin again after a while, or if old answers arrive again", () => {
  const messages = [question(), answer(100), question()];
  expect(foundIn(messages, { lastMs: 300 })).toEqual([]);
  expect(foundIn(messages, { network: { duplicatePerMille: 1 } })).toEqual([]);
});

test("a snapshot may begin again for a receiver that gossip takes for failed", () => {
  const plan = planOf({ format: 1, seed: "s", nodes: 3, operations: [], mishaps: [], healAtMs: 0 });
  const found: Finding[] = [];
  const checker = new RepeatedSnapshots(plan, (finding) => void found.push(finding));
  const send = (message: SnapshotMessage, from = N1, to = N2) => {
    const route = new RouteBytes({ clusterId: "0".repeat(32), from, to });
    checker.sent(from, to, freeze(concat(encodeSnapshot(route, message))), 0 as Instant);
  };
  const gossipSays = (status: string) => {
    const gossip = { members: [{ node: N2, status }] } as unknown as GossipStatus;
    checker.gossiped({ name: N1, gossip });
  };
  send(question());
  send(answer(100), N2, N1);
  gossipSays("failed");
  send(question());
  expect(found).toEqual([]);
  send(answer(100), N2, N1);
  gossipSays("alive");
  send(question());
  expect(found).toHaveLength(1);
});

test("a snapshot may begin again after its sender has lost a link to the receiver", () => {
  const plan = planOf({ format: 1, seed: "s", nodes: 3, operations: [], mishaps: [], healAtMs: 0 });
  const found: Finding[] = [];
  const checker = new RepeatedSnapshots(plan, (finding) => void found.push(finding));
  const send = (message: SnapshotMessage, from = N1, to = N2) => {
    const route = new RouteBytes({ clusterId: "0".repeat(32), from, to });
    checker.sent(from, to, freeze(concat(encodeSnapshot(route, message))), 0 as Instant);
  };
  send(question());
  send(answer(100), N2, N1);
  checker.linkLost(N1, N2);
  send(question());
  expect(found).toEqual([]);
  send(answer(100), N2, N1);
  checker.linkLost(N1, N3);
  send(question());
  expect(found).toHaveLength(1);

  // The old attempt asks once more before the new one begins. A lost link excuses one attempt.
  found.length = 0;
  checker.linkLost(N1, N2);
  for (const round of [1, 2]) {
    send(question(1, 7, round));
    send(answer(100), N2, N1);
  }
  expect(found).toEqual([]);
  send(question(1, 7, 3));
  expect(found).toHaveLength(1);
});

test.each<[string, number, number]>([
  ["an earlier round", 3, 1],
  ["the same round", 4, 1],
  ["a later round", 5, 2],
])("a link is lost before the first question of an attempt of %s", (_, first, findings) => {
  const plan = planOf({ format: 1, seed: "s", nodes: 3, operations: [], mishaps: [], healAtMs: 0 });
  const found: Finding[] = [];
  const checker = new RepeatedSnapshots(plan, (finding) => void found.push(finding));
  const send = (message: SnapshotMessage, from = N1, to = N2) => {
    const route = new RouteBytes({ clusterId: "0".repeat(32), from, to });
    checker.sent(from, to, freeze(concat(encodeSnapshot(route, message))), 0 as Instant);
  };
  checker.roundSeen(N1, { term: 1 as Term, round: 4 });
  checker.linkLost(N1, N2);
  // Only an attempt that may have begun before the loss excuses the next one.
  for (const round of [first, 6, 7]) {
    send(question(1, 7, round));
    send(answer(100), N2, N1);
  }
  expect(found).toHaveLength(findings);
});

test.each<[string, string, number]>([
  ["may begin again for a member that was removed and forgotten", N3, 0],
  ["must not begin again for a member that the leader still knows", N2, 1],
])("a snapshot %s", (_, peer, findings) => {
  const plan = planOf({ format: 1, seed: "s", nodes: 3, operations: [], mishaps: [], healAtMs: 0 });
  const found: Finding[] = [];
  const checker = new RepeatedSnapshots(plan, (finding) => void found.push(finding));
  const send = (message: SnapshotMessage, from = N1, to = N2) => {
    const route = new RouteBytes({ clusterId: "0".repeat(32), from, to });
    checker.sent(from, to, freeze(concat(encodeSnapshot(route, message))), 0 as Instant);
  };
  send(question());
  send(answer(100), N2, N1);
  const raft = { role: "leader", peers: [{ peer: `${peer}/1` }] } as unknown as RaftStatus;
  checker.afterTurn({ name: N1, raft });
  send(question(1, 7, 2));
  expect(found).toHaveLength(findings);
});
