// Warnings, refusals and elections need a cause that the simulator has injected.

import { expect, test } from "vitest";
import { ExplainedSymptoms } from "../../sim/checks/causes/explained-symptoms.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";

const N0 = { name: "n0" } as Computer;
const PLAN = planOf({
  format: 1,
  seed: "causes",
  nodes: 3,
  options: { featureLevelMax: 5 },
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

function foundAfter(faults: readonly string[], ...symptoms: Symptom[]): string[] {
  const found: string[] = [];
  const checker = new ExplainedSymptoms();
  const report: Stage["report"] = ({ property }) => void found.push(property);
  checker.attach({ plan: PLAN, now: 0, report } as Stage);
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
