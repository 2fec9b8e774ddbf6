// Whole runs with transactions, as variations of one scenario.

import { readFileSync } from "node:fs";
import { afterEach, expect, test, vi } from "vitest";
import { planOf } from "../../sim/plan/plan.ts";
import { TransactionWorker } from "../../sim/programs/transactions/worker.ts";
import { runPlanAsync } from "../../sim/run-async.ts";

const SCENARIO = new URL("../../scenarios/clients/late-end-of-a-transaction.json", import.meta.url);

async function violationWith(changes: object): Promise<string | undefined> {
  const draft = JSON.parse(readFileSync(SCENARIO, "utf8"));
  Object.assign(draft.programs[0], { copier: null }, changes);
  return (await runPlanAsync(planOf(draft))).violation?.property;
}

afterEach(() => void vi.restoreAllMocks());

// KAFKA-17754. Successive transactions share an epoch, so no broker can tell whose end it is.
test("a late EndTxn tears the next transaction in Kafka's old protocol", async () => {
  const found = await violationWith({ writers: ["kafka"], hasLateOldEnds: true });
  expect(["torn-transaction", "precommitted-read", "aborted-read"]).toContain(found);
});

test("transaction-ends can fail", async () => {
  vi.spyOn(TransactionWorker.prototype, "timeoutMs", "get").mockReturnValue(600_000);
  expect(await violationWith({ writers: ["cairn"], faults: ["crash"], times: 1 })).toBe(
    "transaction-ends",
  );
});

// A leader confirms its leadership before it fences a producer, and that counts as a read.
test("a leader that cannot confirm a refusal says that it is overloaded", async () => {
  const draft = JSON.parse(readFileSync(SCENARIO, "utf8"));
  draft.options = { ...draft.options, readsWaitingMax: 1 };
  const faults: object[] = [];
  const report = await runPlanAsync(planOf(draft), [
    { answered: (_, answer) => void (answer.kind === "fault" && faults.push(answer.fault)) },
  ]);
  expect(report.violation).toBeNull();
  expect(faults).toContainEqual(expect.objectContaining({ code: "overloaded", what: "appends" }));
});
