// Checks the plan of a user's `runPlan` or `runProtocol`: its form before the run, and afterwards
// whether its faults have struck.

import { warnOfIgnored } from "../../src/client/options.ts";
import { BadPlan, type Plan, type PlannedFault, planOf } from "../plan/plan.ts";
import { warnOfWeakTest } from "./warnings.ts";

/** Throws BadPlan if it cannot run. An unknown field only causes a warning. */
export function checkPlan(plan: Plan): void {
  if (!Array.isArray(plan?.mishaps) && "faults" in Object(plan))
    throw new BadPlan(
      "this plan is for simulateApp; draw one with `plans`, or write one with `planOf`",
    );
  if (plan?.network === undefined)
    throw new BadPlan(
      "this is no complete plan; pass it through `planOf`, which adds the defaults",
    );
  try {
    planOf(plan);
  } catch (error) {
    if (!(error instanceof BadPlan)) throw error;
    for (const line of error.message.split("\n"))
      if (line.includes("has no field")) warnOfIgnored(line);
  }
}

/** Plans from seeds and generators have `rows`. Their faults may miss by design. */
export function isWritten({ rows }: Plan): boolean {
  return rows === undefined;
}

/** False for a written plan none of whose faults has struck. Warns of each fault that it has missed. */
export function isProven(plan: Plan, hasStruck: (fault: PlannedFault) => boolean): boolean {
  const missed = isWritten(plan) ? plan.mishaps.filter((fault) => !hasStruck(fault)) : [];
  for (const fault of missed)
    warnOfWeakTest(`this fault of the plan has not struck: ${JSON.stringify(fault)}`);
  return missed.length === 0 || missed.length < plan.mishaps.length;
}
