// An append that is committed without an answer is found, and one that is refused although its
// entry is in the log. So is a change of members that a former leader never answers.

import { beforeEach, expect, test } from "vitest";
import { CommittedLog } from "../../sim/checks/committed-log.ts";
import { DueAnswers } from "../../sim/checks/due-answers.ts";
import { Lineage } from "../../sim/checks/lineage.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { FaultCode } from "../../src/base/faults.ts";
import { after, type Instant, millis, type RequestId, type Term } from "../../src/base/ids.ts";
import { entry, first, N1, status } from "./cluster.ts";

const BATCH = { producerId: 7, epoch: 1, sequence: 0 };
const { frame: _, ...HEAD } = { ...first(1, 1, 0), ...BATCH };

let findings: Finding[];
let lineage: Lineage;
let committed: CommittedLog;
let answers: DueAnswers;
let now: Instant;

beforeEach(() => {
  findings = [];
  const report = (finding: Finding) => void findings.push(finding);
  lineage = new Lineage(report);
  committed = new CommittedLog(report);
  now = 0 as Instant;
  answers = new DueAnswers(lineage, committed, report, () => now);
  lineage.see(HEAD, N1, "sent");
});

/** n1 leads term 1 with two entries, and `waiting` requests are in its mailbox. */
function node(commit: number, waiting = 0): Computer {
  const host = { mail: () => ({ "client-write": waiting }) };
  const raft = status(N1, { role: "leader", term: 1, last: [2, 1], commit });
  return { name: N1, raft, host } as unknown as Computer;
}

function asks(id: number): void {
  const request = { kind: "append", requestId: id as RequestId, draft: BATCH };
  answers.offered(node(0), request as unknown as ClientRequest);
}

function refuses(id: number, code: FaultCode): void {
  answers.answered(node(0), {
    kind: "fault",
    requestId: id as RequestId,
    fault: { code },
  } as Answer);
}

const found = () => findings.map(({ property }) => property);

test("an append is answered with its commit, once the node has taken the request", () => {
  asks(1);
  answers.afterTurn(node(0));
  committed.extend(HEAD, N1, 1 as Term);
  answers.afterTurn(node(0));
  expect(found()).toEqual([]);
  answers.afterTurn(node(1));
  expect(found()).toEqual(["answer-prompt"]);
});

test("no append waits where everything is committed", () => {
  asks(1);
  answers.afterTurn(node(1));
  expect(found()).toEqual([]);
  answers.afterTurn(node(2));
  expect(found()).toEqual(["answer-prompt"]);
});

test("a late copy of an append waits for the entry that fences its producer", () => {
  const { frame: __, ...fencing } = { ...entry(2, 1), ...BATCH, epoch: 2 };
  lineage.see(fencing, N1, "sent");
  committed.extend(HEAD, N1, 1 as Term);
  asks(1);
  answers.afterTurn(node(1));
  expect(found()).toEqual([]);
  answers.afterTurn(node(2, 1));
  expect(found()).toEqual(["answer-prompt"]);
});

test("a request may wait in the mailbox", () => {
  committed.extend(HEAD, N1, 1 as Term);
  asks(1);
  answers.afterTurn(node(1, 1));
  expect(found()).toEqual([]);
});

test.each<[FaultCode, string[]]>([
  ["not-leader", ["refusal-final"]],
  ["outcome-unknown", []],
])("an append that is in the log and committed later is answered with %s", (code, expected) => {
  asks(1);
  answers.afterTurn(node(0));
  refuses(1, code);
  answers.atEnd();
  expect(found()).toEqual([]);
  committed.extend(HEAD, N1, 1 as Term);
  answers.atEnd();
  expect(found()).toEqual(expected);
});

test("a change of members is answered soon after its node stops leading", () => {
  const request = { kind: "change-membership", requestId: 1 as RequestId };
  const follower = { ...node(1), raft: status(N1, { role: "follower", term: 2, last: [2, 1] }) };
  answers.offered(node(1), request as ClientRequest);
  const turns = (computer: Computer, count: number) => {
    for (let turn = 0; turn < count; turn++) answers.afterTurn(computer);
    now = after(now, millis(2000));
  };
  turns(node(1), 20);
  turns(follower as Computer, 5);
  expect(findings).toEqual([]);
  turns(follower as Computer, 20);
  expect(findings[0]).toMatchObject({ property: "answer-prompt", node: N1 });
});

test("a change of members may wait behind the requests in the mailbox, and no longer", () => {
  const request = { kind: "change-membership", requestId: 1 as RequestId };
  const raft = status(N1, { role: "follower", term: 2, last: [2, 1] });
  const follower = { ...node(1, 30), raft } as Computer;
  answers.offered(follower, request as ClientRequest);
  const turns = (count: number) => {
    for (let turn = 0; turn < count; turn++) {
      answers.afterTurn(follower);
      now = after(now, millis(2000));
    }
  };
  turns(35);
  expect(findings).toEqual([]);
  turns(10);
  expect(findings[0]).toMatchObject({ property: "answer-prompt", node: N1 });
});
