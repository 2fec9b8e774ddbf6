// Warnings, refusals and elections need a cause that the simulator has injected.

import { expect, test } from "vitest";
import { ExplainedSymptoms } from "../../sim/checks/causes/explained-symptoms.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { HELLO } from "../../src/core/node/wire/wire.ts";

const N0 = { name: "n0", raft: { membership: { voters: ["n0/a", "n1/b"] } } } as never as Computer;
const PLAN = planOf({
  format: 1,
  seed: "causes",
  nodes: 3,
  operations: [],
  mishaps: [],
  healAtMs: 0,
});

type Symptom = (checker: ExplainedSymptoms) => void;

const warning =
  (what: string, facts = {}): Symptom =>
  (checker) =>
    checker.noticed(N0, { level: "warn", what, facts });
const election: Symptom = (checker) =>
  checker.noticed(N0, { level: "info", what: "became-leader", facts: {} });
const refusal: Symptom = (checker) =>
  checker.answered(N0, { kind: "fault", fault: { code: "disk-full" } } as never);

const served =
  (kind: string, afterMs: number, fault?: object, mayForward = false): Symptom =>
  (checker) => {
    checker.offered(N0, { kind, requestId: 1, to: "n1", mayForward } as never);
    now += 1000 * afterMs;
    checker.answered(N0, { kind: fault ? "fault" : "done", requestId: 1, fault } as never);
  };
const DECLINED = { code: "change-refused", what: "n1 declines" };
let now = 0;

function foundAfter(faults: readonly string[], ...symptoms: Symptom[]): string[] {
  const found: string[] = [];
  const checker = new ExplainedSymptoms();
  const report: Stage["report"] = ({ property }) => void found.push(property);
  checker.attach({
    plan: PLAN,
    get now() {
      return now;
    },
    report,
  } as Stage);
  for (const kind of faults) checker.mishapBegan({ kind } as never);
  for (const symptom of [election, ...symptoms]) symptom(checker);
  return found;
}

test.each([
  ["damage", warning("archive-damaged"), "bit-rot", "partition"],
  ["a condition", warning("condition-began", { condition: "disk-hung" }), "disk-stall", "crash"],
  ["a handover", warning("hands-over", { reason: "disk-full" }), "disk-filled", "bit-rot"],
  ["any other warning", warning("snapshot-given-up"), "wall-step", "respite"],
  ["a refusal", refusal, "disk-filled", "pause"],
  ["a late answer", served("append", 1100), "pause", "wall-step"],
  ["a failed transfer", served("transfer-leadership", 10, DECLINED), "partition", "wall-step"],
  ["a second election", election, "partition", "wall-step"],
])("%s passes only after a fault that can cause it", (_, symptom, cause, other) => {
  expect(foundAfter([other, cause], symptom)).toEqual([]);
  expect(foundAfter([other], symptom)).toContain("symptom-caused");
});

test("a transfer explains one election", () => {
  const transfer: Symptom = (checker) =>
    checker.offered(N0, { kind: "transfer-leadership" } as never);
  expect(foundAfter([], transfer, election)).toEqual([]);
  expect(foundAfter([], transfer, election, election)).toEqual(["symptom-caused"]);
});

test("a transfer explains an unknown outcome only for a change that may be passed to the leader", () => {
  const transfer = served("transfer-leadership", 10);
  const unknown = { code: "outcome-unknown" };
  expect(foundAfter([], transfer, served("append", 10, unknown, true))).toEqual([]);
  expect(foundAfter([], served("append", 10, unknown, true))).toEqual(["symptom-caused"]);
  expect(foundAfter([], transfer, served("append", 10, unknown))).toEqual(["symptom-caused"]);
  const full = served("append", 10, { code: "disk-full" }, true);
  expect(foundAfter([], transfer, full)).toEqual(["symptom-caused"]);
});

test("a snapshot that arrives meanwhile explains a late read, but not any delay", () => {
  const receive: Symptom = (checker) =>
    checker.operationSubmitted(N0, { kind: "write-at", file: "70.incoming" } as never);
  const receiving =
    (kind: string, afterMs: number): Symptom =>
    (checker) => {
      checker.offered(N0, { kind, requestId: 1 } as never);
      receive(checker);
      now += 1000 * afterMs;
      checker.answered(N0, { kind: "done", requestId: 1 } as never);
    };
  expect(foundAfter([], receiving("check-tail", 3300))).toEqual([]);
  expect(foundAfter([], receiving("check-tail", 16_000))).toEqual(["symptom-caused"]);
  expect(foundAfter([], receiving("append", 1100))).toEqual(["symptom-caused"]);
  const later = [receiving("check-tail", 10), served("check-tail", 1100)];
  expect(foundAfter([], ...later)).toEqual(["symptom-caused"]);
});

test("a change of members explains a late read, but no late append and no warning", () => {
  const change = served("change-membership", 5000);
  expect(foundAfter([], change, served("check-tail", 1100), served("append", 900))).toEqual([]);
  expect(foundAfter([], change, served("append", 1100))).toEqual(["symptom-caused"]);
  const passedOn = served("append", 1100, undefined, true);
  expect([foundAfter([], change, passedOn), foundAfter([], passedOn)]).toEqual([
    [],
    ["symptom-caused"],
  ]);
  expect(foundAfter([], change, warning("snapshot-given-up"))).toEqual(["symptom-caused"]);
});

test("a node may say that it is no member only after a change or a fault", () => {
  const removed = warning("not-a-member");
  expect(foundAfter([], served("change-membership", 10), removed)).toEqual([]);
  expect(foundAfter([], removed)).toEqual(["symptom-caused"]);
});

test("a full link explains a warning only if it drops a frame that is not sent again", () => {
  const drops =
    (type: number): Symptom =>
    (checker) =>
      checker.frameRefused(N0, Uint8Array.of(0, type) as never);
  expect(foundAfter([], drops(HELLO), warning("peer-link-refused"))).toEqual([]);
  expect(foundAfter([], drops(HELLO + 1), warning("peer-link-refused"))).toHaveLength(1);
});
