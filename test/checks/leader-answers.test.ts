// A leader is found that stays on a full disk, misses a second loss of a follower, refuses a young
// log, or tells a classic member of a generation that is not committed.

import { beforeEach, expect, test } from "vitest";
import { ClassicGroups } from "../../sim/checks/classic-groups.ts";
import { FullLeaders } from "../../sim/checks/full-leaders.ts";
import { RecoveryTargets } from "../../sim/checks/recovery-targets.ts";
import { RefusedLogs } from "../../sim/checks/refused-logs.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { EMPTY_BYTES } from "../../src/base/bytes.ts";
import type { Instant } from "../../src/base/ids.ts";
import { memberOf, N1, N2, status } from "./cluster.ts";

const LEADER = status(N1, { role: "leader", term: 1, last: [2, 1], commit: 2 });
const at = (ms: number) => (ms * 1000) as Instant;

let broken: string[];
const report = ({ property }: { property: string }) => void broken.push(property);
const STAGE = { now: 0, report } as unknown as Stage;

beforeEach(() => {
  broken = [];
});

function leader(isPeerFull = false): Computer {
  const peers = [{ peer: memberOf(N2), mode: "replicate", isFull: isPeerFull }];
  const raft = { ...LEADER, peers, committedMembership: LEADER.membership };
  const disk = { room: "full" };
  const host = { mail: () => ({}), status: () => ({ disk }), log: () => disk };
  return { name: N1, member: N1, place: 0, raft, host, disk: {} } as unknown as Computer;
}

test.each([
  [false, ["full-hands-over"]],
  [true, []],
])("a full leader stays, and its peer is full: %j", (isPeerFull, expected) => {
  const [leaders, node] = [new FullLeaders(), leader(isPeerFull)];
  leaders.attach(STAGE);
  leaders.nodeStarted(node);
  leaders.operationCompleted(node, {} as never, { kind: "failed", code: "ENOSPC", message: "" });
  for (let turn = 0; turn < 4; turn++) leaders.afterTurn(node);
  expect(broken).toEqual(expected);
});

test.each([
  [8, ["loss-heard"]],
  [11, []],
])("a leader that has heard of loss 11 sends the target for loss %i", (loss, expected) => {
  const targets = new RecoveryTargets();
  targets.attach(STAGE);
  const reply = { kind: "append-reply", term: 1, loss: 11 };
  for (let nth = 0; nth < 2; nth++) targets.frameTaken(leader(), N2, reply as never);
  const request = { kind: "append-request", term: 1, mend: { loss, index: 2 } };
  targets.frameSent(leader(), N2, "bulk", EMPTY_BYTES, request as never);
  expect(broken).toEqual(expected);
});

test.each([
  [60_000, ["refusal-true"]],
  [2000, []],
])("a log that is a second behind is refused, and deletions stay for %i ms", (ms, expected) => {
  const version = { settings: { tombstoneMs: ms } };
  const logs = new RefusedLogs({ topicsAt: () => [], topicAt: () => version as never }, report);
  const entrant = { member: N2 } as Computer;
  for (const node of [leader(), entrant]) logs.nodeStarted(node);
  logs.changed(leader(), { ...LEADER, commitIndex: 1 as never }, at(0));
  for (const node of [leader(), entrant]) logs.changed(node, LEADER, at(1000));
  logs.refused(leader(), `${N2} has an old log, and keys of the topic t could return`, at(2000));
  expect(broken).toEqual(expected);
});

test.each([
  [2, ["group-told"]],
  [3, []],
])("generation 3 accepts a classic heartbeat of generation %i", (generation, expected) => {
  const group = { generation: { number: 3, members: [{ id: "m", instance: null }] } };
  const groups = new ClassicGroups({ at: () => group as never }, report);
  const request = { kind: "classic-heartbeat", member: "m", instance: null, generation };
  const message = { kind: "group-member", requestId: 1 };
  groups.offered(leader(), { ...message, request } as never, at(0));
  groups.answered(leader(), { ...message, answer: { kind: "alive" } } as never, at(1));
  expect(broken).toEqual(expected);
});
