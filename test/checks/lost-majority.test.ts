// Empty disks: the checker finds records that are lost although a majority kept its disks, and a
// node without a majority that does not report it.

import { beforeEach, expect, test } from "vitest";
import { LostMajority, mayLoseMajority } from "../../sim/checks/clusters/lost-majority.ts";
import { type Call, History } from "../../sim/clients/history.ts";
import { AUDITOR_BASE } from "../../sim/clients/workload.ts";
import type { Computer, Stage, Violation } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { memberId, membershipOf } from "../../src/base/cluster-members.ts";
import type { Notice } from "../../src/base/notice.ts";
import { acked, refused, returned } from "./calls.ts";
import { N1, N2, N3, status } from "./cluster.ts";

const IDS = [N1, N2, N3].map((name, place) => memberId(name, String(place).repeat(32)));
const membership = membershipOf(IDS.map((id) => ({ id, address: "" })));
const REPORT: Notice = { level: "error", what: "majority-lost", facts: {} };

let violations: Violation[];
let nodes: Computer[];
let history: History;
let watch: LostMajority;

beforeEach(() => {
  violations = [];
  history = new History();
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

const audited = (call: Call): Call => ({ ...call, client: AUDITOR_BASE });
const found = () => violations.map(({ property, node, facts }) => [property, node, facts[0]]);

test("a node without a majority has to report it after each restart", () => {
  empty(0, 1);
  const [, , left] = nodes as [Computer, Computer, Computer];
  watch.noticed(left, REPORT);
  watch.atEnd();
  expect(found()).toEqual([]);
  watch.nodeStarted(left);
  watch.atEnd();
  const first = "the disks of n1 and n2 were emptied, a majority of the voters that n3 knows";
  expect(found()).toEqual([["majority-loss-reported", N3, first]]);
});

test("a minority with empty disks loses no acknowledged record, and needs no report", () => {
  history.calls.push(acked({ records: [4], start: 1, end: 2, offset: 0 }));
  history.calls.push(acked({ records: [5], start: 3, end: 4, offset: 1 }));
  empty(1);
  history.calls.push(audited(returned({ from: 0, records: [[0, 4]] })));
  watch.atEnd();
  expect(found()).toEqual([
    ["gone-with-majority", null, expect.stringContaining("an append of record 5")],
  ]);
  violations.length = 0;
  history.calls.push(audited(returned({ from: 1, records: [[1, 5]] })));
  history.calls.push(refused({ records: [6, 7, 8], start: 5, end: 6 }));
  watch.atEnd();
  expect(found()).toEqual([]);
});

test("a majority with empty disks may lose records", () => {
  history.calls.push(acked({ records: [4, 5], start: 1, end: 2, offset: 0 }));
  history.calls.push(audited(returned({ from: 0, records: [[0, 4]] })));
  empty(0, 2);
  watch.noticed(nodes[1] as Computer, REPORT);
  watch.atEnd();
  expect(found()).toEqual([]);
});

test("both are checked only if disks lose all or nothing, and any number of disks may", () => {
  const plan = { format: 1, seed: "any", nodes: 3, healAtMs: 4000 } as const;
  const wipe = { kind: "wipe", node: 0, atMs: 1000, downMs: 9, returns: true } as const;
  const older = { ...wipe, kind: "older-image", ageMs: 500 } as const;
  const asked = (...drafts: readonly object[]) =>
    drafts.map((draft) =>
      mayLoseMajority(planOf({ ...plan, operations: [], mishaps: [], bounded: false, ...draft })),
    );
  expect(asked({}, { mishaps: [wipe] })).toEqual([true, true]);
  expect(asked({ bounded: true }, { founders: 1 }, { mishaps: [older] })).not.toContain(true);
});
