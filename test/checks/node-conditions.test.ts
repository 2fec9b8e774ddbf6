// A node that is wrong about its own condition is found: it refuses a request for a false reason,
// takes records that no majority has room for, or believes a single clock.

import { beforeEach, expect, test } from "vitest";
import { FullAdmission } from "../../sim/checks/full-admission.ts";
import { LogComparisons } from "../../sim/checks/log-comparisons.ts";
import { LoneClocks } from "../../sim/checks/lone-clocks.ts";
import { RecordTimes } from "../../sim/checks/record-times.ts";
import { RefusalReasons } from "../../sim/checks/refusal-reasons.ts";
import { RepairableLogs } from "../../sim/checks/repairable-logs.ts";
import { RetentionHolds } from "../../sim/checks/retention-holds.ts";
import type { Computer, Observer, Stage, Violation } from "../../sim/observe/observer.ts";
import { WALL_AT_START_MS } from "../../sim/world/sim-clock.ts";
import { EMPTY_BYTES } from "../../src/base/bytes.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { LogIndex, OpId } from "../../src/base/ids.ts";
import { storeFile } from "../../src/log/file-names.ts";
import { LOG_REPLACED } from "../../src/node/backups.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import { memberOf, N1, N2, N3, status } from "./cluster.ts";

const LEADER = status(N1, { role: "leader", term: 1, last: [2, 1], commit: 2 });
const FOLLOWER = status(N1, { term: 2, last: [2, 1], commit: 2 });
const HOUR_MS = 3_600_000;

let broken: string[];
let stage: { now: number };

beforeEach(() => {
  broken = [];
});

function attached<One extends Required<Pick<Observer, "attach">>>(
  checker: One,
  nodes: readonly Computer[] = [],
): One {
  const report = ({ property }: Violation) => void broken.push(property);
  const options = { clockPatienceMs: 600, heartbeatIntervalMs: 0, retentionMs: 100 };
  stage = { now: 0 };
  checker.attach(
    Object.assign(stage, {
      nodes,
      report,
      plan: { options, mishaps: [], driftPpm: [] },
    }) as unknown as Stage,
  );
  return checker;
}

function node(raft: object, place = 0, wallAheadMs = 0): Computer {
  const mail = { "peer-control": 0, "peer-bulk": 0 };
  const host = { mail: () => mail, status: () => ({ state: "serving" }) };
  return { name: N1, place, raft, host, wallAheadMs } as unknown as Computer;
}

/** A leader takes a request, and refuses it in the state `then`. */
function refuse(code: string, then: RaftStatus): void {
  const reasons = attached(new RefusalReasons());
  reasons.nodeStarted(node(LEADER));
  reasons.raftChanged(node(LEADER), LEADER);
  const request = { kind: "check-tail", requestId: 1, within: 1000 };
  reasons.offered(node(LEADER), request as unknown as ClientRequest);
  const answer = { kind: "fault", requestId: 1, fault: { code } };
  reasons.answered(node(then), answer as unknown as Answer);
}

test.each([
  "not-leader",
  "outcome-unknown",
  "not-serving",
  "deadline-exceeded",
  "cancelled",
  "disk-failed",
  "disk-full",
])("A sound leader has no reason to answer %s", (code) => {
  refuse(code, LEADER);
  expect(broken).toEqual(["refusal-true"]);
});

test("A leader that was deposed meanwhile may say that it does not lead", () => {
  refuse("not-leader", FOLLOWER);
  expect(broken).toEqual([]);
});

test("A backup does not end because of a snapshot that never came", () => {
  const reasons = attached(new RefusalReasons());
  reasons.nodeStarted(node(LEADER));
  const facts = { why: LOG_REPLACED };
  reasons.noticed(node(LEADER), { level: "info", what: "backup-ended", facts });
  expect(broken).toEqual(["refusal-true"]);
});

test.each([
  [[N2], []],
  [[N2, N3], ["full-refuses"]],
])("A leader takes records while the disks of %j are full", (full, expected) => {
  const admission = attached(new FullAdmission());
  const peers = full.map((name) => ({ peer: memberOf(name), isFull: true }));
  admission.afterTurn(node({ ...LEADER, peers, endOffset: 1 }));
  admission.afterTurn(node({ ...LEADER, peers, endOffset: 2 }));
  expect(broken).toEqual(expected);
});

test.each([
  [[0, HOUR_MS, 0], ["clock-outvoted"]],
  [[0, HOUR_MS, HOUR_MS], []],
  [[HOUR_MS, 0, 0], []],
])("Log time is an hour ahead, and the clocks are ahead by %j", (aheadMs, expected) => {
  const nodes = aheadMs.map((ms, place) => node(LEADER, place, ms));
  const entries = [{ index: 3, timestamp: WALL_AT_START_MS + HOUR_MS }];
  const message = { kind: "append-request", entries } as unknown as RaftMessage;
  const clocks = attached(new LoneClocks(), nodes);
  clocks.frameSent(nodes[0] as Computer, N2, "bulk", EMPTY_BYTES, message);
  expect(broken).toEqual(expected);
});

test.each([
  [0, []],
  [500, ["log-time-true"]],
  [HOUR_MS, []],
])("A record is %i ms ahead, and one clock by an hour", (aheadMs, expected) => {
  const nodes = [node(LEADER), node(FOLLOWER, 1, HOUR_MS)];
  const entries = [{ index: 3, timestamp: WALL_AT_START_MS + aheadMs }];
  const message = { kind: "append-request", entries } as unknown as RaftMessage;
  const times = attached(new RecordTimes(), nodes);
  times.frameSent(nodes[0] as Computer, N2, "bulk", EMPTY_BYTES, message);
  expect(broken).toEqual(expected);
});

test.each([
  ["retention-resumed", []],
  ["became-leader", ["retention-applied"]],
])("A leader holds retention, and reports %s", (what, expected) => {
  const holds = attached(new RetentionHolds());
  const leader = node(LEADER);
  holds.noticed(leader, { level: "warn", what: "retention-held", facts: {} });
  holds.noticed(leader, { level: "info", what, facts: {} });
  for (; stage.now < 2_000_000 && broken.length === 0; stage.now += 50_000) holds.afterTurn(leader);
  expect(broken).toEqual(expected);
});

test.each([
  [null, ["logs-compared"]],
  [memberOf(N2), []],
])("A leader seals segments without a digest, and hands over to %s (seed 1400749)", (to, found) => {
  const comparisons = attached(new LogComparisons());
  const host = { log: () => ({ room: "plenty" }) };
  const leader = { ...node({ ...LEADER, transferTo: to }), host } as unknown as Computer;
  for (let base = 1; base <= 9; base++) {
    const file = storeFile(base as LogIndex);
    comparisons.operationSubmitted(leader, { kind: "create", file, opId: base as OpId });
  }
  expect(broken).toEqual(found);
});

test.each([
  ["records", ["repair-when-safe"]],
  ["manifest", []],
] as const)("A node refuses to start after bits of its %s have flipped", (file, expected) => {
  const logs = attached(new RepairableLogs());
  const disk = { isDamaged: true, has: () => true };
  const damaged = { name: N1, raft: null, disk } as unknown as Computer;
  logs.mishapBegan({ kind: "bit-rot", node: 0, file, bits: 1, atMs: 0 });
  logs.bitsRotted(damaged);
  logs.nodeStopped(damaged, { kind: "failed", why: "the log is damaged" });
  expect(broken).toEqual(expected);
});
