// `assertPlan`: the run of a plan as an assertion, for property tests. Its error explains the failure
// as `cairn sim` does.

import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { quoted } from "../../src/core/base/encoding/shell-word.ts";
import { Explanation } from "../explain/explanation.ts";
import { watchForHangs } from "../explain/hang-watch.ts";
import { describeViolation } from "../observe/report.ts";
import type { Plan } from "../plan/plan.ts";
import { encodeBriefly } from "../plan/plan-draft.ts";
import { runPlan as runAgain } from "../run.ts";
import { isWritten } from "./plan-proof.ts";
import { runPlan } from "./plan-runs.ts";

/** One for all failures of this process. */
let folder: string | null = null;

/**
 * Runs a plan with all checkers, and throws if it violates a guarantee, or was written and proves
 * nothing. The error has the last events,
 * the broken rule, and a command that replays the plan from a temporary file. An endless loop prints
 * its stack and ends the process.
 */
export function assertPlan(plan: Plan): void {
  const stop = watchForHangs(({ violation }) => {
    return [...describeViolation({ verdict: "crash", violation }), encodeBriefly(plan)];
  }, 2);
  try {
    const report = runPlan(plan);
    // Single drawn plans may miss by design, and cause only a warning.
    if (report.verdict === "unknown" && isWritten(plan))
      throw new Error(describeViolation(report).join("\n"));
    if (report.violation === null) return;
  } finally {
    stop();
  }
  const explanation = new Explanation();
  const lines = explanation.lines(runAgain(plan, explanation.observers));
  throw new Error(["the plan violates a guarantee", "", ...lines, "", replayOf(plan)].join("\n"));
}

/** Shrinking overwrites the file, and the last plan that fails is the smallest. */
function replayOf(plan: Plan): string {
  try {
    folder ??= mkdtempSync(path.join(tmpdir(), "cairn-plans-"));
    const file = path.join(folder, `${encodeURIComponent(plan.seed.split("~")[0] ?? "")}.json`);
    writeFileSync(file, encodeBriefly(plan));
    return `replay: npx cairn sim --plan ${quoted(file)}`;
  } catch (error) {
    return `replay: the plan could not be saved: ${(error as Error).message}`;
  }
}
