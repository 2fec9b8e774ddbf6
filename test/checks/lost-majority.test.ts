// Empty disks: the checker finds records that are lost although a majority kept its disks, and a
// node without a majority that does not report it.

import { beforeEach, expect, test } from "vitest";
import { LostMajority } from "../../sim/checks/clusters/lost-majority.ts";
import {
  CallHistory,
  type ClientQuestion,
  type Facts,
  type HistoryCall,
} from "../../sim/clients/history.ts";
import { AUDITOR_BASE } from "../../sim/clients/workload.ts";
import type { Computer, Stage, Violation } from "../../sim/observe/observer.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { memberId, membershipOf } from "../../src/core/entries/cluster-members.ts";
import { N1, N2, N3, status } from "./cluster.ts";
import { appendedAt, asked } from "./entries.ts";

const IDS = [N1, N2, N3].map((name, place) => memberId(name, String(place).repeat(32)));
const membership = membershipOf(IDS.map((id) => ({ id, address: "" })));
const REPORT: Notice = { level: "error", what: "majority-lost", facts: {} };

let violations: Violation[];
let nodes: Computer[];
let history: CallHistory;
let watch: LostMajority;

beforeEach(() => {
  violations = [];
  history = new CallHistory();
  const host = { status: () => ({ startOffset: 0 }) };
  nodes = [N1, N2, N3].map((name, place) => {
    const raft = { ...status(name, { term: 1 }), self: IDS[place], membership };
    return { name, place, host, raft, isOutside: false } as unknown as Computer;
  });
  watch = new LostMajority();
  const report = (violation: Violation) => void violations.push(violation);
  watch.attach({ nodes, now: 7, history, report } as unknown as Stage);
  for (const node of nodes) if (node.raft !== null) watch.raftChanged(node, node.raft);
});

/** Empties the disks of these, which come back as other instances that know of nobody. */
function empty(...places: readonly number[]): void {
  for (const place of places) {
    const node = nodes[place] as Computer;
    watch.diskReplaced(node);
    const self = memberId(node.name, "f".repeat(32));
    Object.assign(node, { raft: { ...node.raft, self, membership: membershipOf([]) } });
  }
}

const audited = (call: HistoryCall): HistoryCall => ({ ...call, client: AUDITOR_BASE });
const found = () => violations.map(({ property, node }) => [property, node]);

test("a node without a majority has to report it after each restart", () => {
  empty(0, 1);
  const [, , left] = nodes as [Computer, Computer, Computer];
  watch.noticed(left, REPORT);
  watch.atEnd();
  expect(found()).toEqual([]);
  watch.nodeStarted(left);
  watch.atEnd();
  expect(found()).toEqual([["majority-loss-reported", N3]]);
});

test("a minority with empty disks loses no acknowledged record, and needs no report", () => {
  const question = { kind: "append", records: [5] } as unknown as ClientQuestion;
  const facts = { kind: "read", records: [{ record: 4 }] } as unknown as Facts;
  history.calls.push(asked({ question, span: [1, 2], facts: appendedAt(1) }));
  history.calls.push(audited(asked({ question: { kind: "check-tail" }, span: [3, 4], facts })));
  empty(1);
  watch.atEnd();
  expect(found()).toEqual([["gone-with-majority", null]]);
});
