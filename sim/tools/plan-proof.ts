// Checks the plan of a user's `runPlan`, `runProtocol` or `--plan`: its form before the run, and afterwards
// whether its faults have struck.

import { warnOfIgnored } from "../../src/client/options.ts";
import type { Counts } from "../observe/event-counter.ts";
import type { Observer } from "../observe/observer.ts";
import { BadPlan, type Plan, type PlannedFault, planOf } from "../plan/plan.ts";
import { warnOfWeakTest } from "./warnings.ts";

/** These faults wait for an operation or a moment. The counter says whether any of them came. */
const COUNTERS: Partial<Record<PlannedFault["kind"], keyof Counts>> = {
  crash: "crashes",
  "crash-at-moment": "moments",
  "disk-error": "diskErrors",
};

export class BegunFaults implements Observer {
  readonly #begun = new Set<PlannedFault>();

  mishapBegan(fault: PlannedFault): void {
    this.#begun.add(fault);
  }

  hasStruck(fault: PlannedFault, counts: Counts): boolean {
    const counter = COUNTERS[fault.kind];
    return this.#begun.has(fault) && (counter === undefined || counts[counter] > 0);
  }
}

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
export function isProven(
  plan: Plan,
  hasStruck: (fault: PlannedFault) => boolean,
  warn: (text: string) => void = warnOfWeakTest,
): boolean {
  const missed = isWritten(plan) ? plan.mishaps.filter((fault) => !hasStruck(fault)) : [];
  for (const fault of missed)
    warn(`this fault of the plan has not struck: ${JSON.stringify(fault)}`);
  return missed.length === 0 || missed.length < plan.mishaps.length;
}
