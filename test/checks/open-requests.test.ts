// A request that a node forgets is found, whatever its kind. So is a second answer, and a change of
// members that is called complete too early.

import { beforeEach, expect, test } from "vitest";
import { CompletedChanges } from "../../sim/checks/answers/completed-changes.ts";
import { OpenRequests } from "../../sim/checks/answers/open-requests.ts";
import type { Computer, Stage, Violation } from "../../sim/observe/observer.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import { N1, status } from "./cluster.ts";

const LEADER = status(N1, { role: "leader", term: 1, last: [2, 1], commit: 2 });
const FOLLOWER = status(N1, { term: 2, last: [2, 1], commit: 2 });
const LEAVE = { kind: "group-member", request: { kind: "leave" } };

let broken: string[];
let stage: Stage & { now: number };
let requests: OpenRequests;

beforeEach(() => {
  broken = [];
  const report = ({ property }: Violation) => void broken.push(property);
  const plan = { options: { electionTimeoutMaxMs: 300 } };
  stage = { now: 0, nodes: [node(LEADER)], plan, report } as unknown as typeof stage;
  requests = new OpenRequests();
  requests.attach(stage);
});

function node(raft: RaftStatus | null, waiting = 0, life = 1): Computer {
  const mail = { "client-write": waiting, "client-read": 0, "peer-control": 0, "peer-bulk": 0 };
  const parts = { host: { mail: () => mail }, disk: { isBusy: false } };
  return { name: N1, place: 0, life, raft, ...parts } as unknown as Computer;
}

function asks(request: object): void {
  requests.offered(node(LEADER), { ...request, requestId: 1 } as unknown as ClientRequest);
}

function turnAt(ms: number, computer: Computer): void {
  Object.assign(stage, { now: ms * 1000 });
  requests.afterTurn(computer);
}

function answerOf(kind: Answer["kind"]): Answer {
  return { kind, requestId: 1 } as Answer;
}

test("A node that no longer leads has answered the requests that need a leader", () => {
  asks(LEAVE);
  turnAt(1, node(LEADER));
  turnAt(2, node(FOLLOWER, 1));
  expect(broken).toEqual([]);
  turnAt(3, node(FOLLOWER));
  expect(broken).toEqual(["request-answered"]);
});

test("A node that has quit has answered its requests, but not those of an earlier life", () => {
  asks({ kind: "change-membership" });
  turnAt(1, node(null));
  turnAt(2, node(null, 0, 2));
  expect(broken).toEqual(["request-answered"]);
});

test("A leader does not keep a request while it has nothing to wait for; pauses do not count", () => {
  asks(LEAVE);
  turnAt(1, node(LEADER));
  turnAt(5000, node(LEADER));
  expect(broken).toEqual([]);
  for (let ms = 5050; ms <= 6950; ms += 50) turnAt(ms, node(LEADER));
  expect(broken).toEqual(["request-answered"]);
});

test("A request with a time limit is answered by then", () => {
  asks({ kind: "check-tail", within: 100_000 });
  for (const ms of [1, 100]) turnAt(ms, node(FOLLOWER));
  expect(broken).toEqual([]);
  turnAt(200, node(FOLLOWER));
  expect(broken).toEqual(["request-answered"]);
});

test.each([
  [true, []],
  [false, ["request-answered"]],
])("Only a read that waits for records outlasts the recovery (waits: %s)", (wait, expected) => {
  asks({ kind: "fetch", wait });
  turnAt(1, node(LEADER));
  requests.recovered();
  requests.atEnd();
  expect(broken).toEqual(expected);
});

test("A request is answered once", () => {
  asks({ kind: "check-tail" });
  requests.answered(node(LEADER), answerOf("tail"));
  expect(broken).toEqual([]);
  requests.answered(node(LEADER), answerOf("fault"));
  expect(broken).toEqual(["answered-once"]);
});

test.each([
  ["promote", []],
  ["demote", ["change-true"]],
  ["remove", ["change-true"]],
])("A change is only done if the committed membership has it (%s a voter)", (kind, expected) => {
  const changes = new CompletedChanges();
  changes.attach(stage);
  const request = { kind: "change-membership", requestId: 1, change: { kind, name: N1 } };
  changes.offered(node(LEADER), request as unknown as ClientRequest);
  changes.answered(node(LEADER), answerOf("done"));
  expect(broken).toEqual(expected);
});
