// `runPlan` and `runPlanAsync` as the library exports them. A batch of `npm run sim` checks that its
// runs prove something. A user's test has no batch, so these functions check each run.

import { warnOfUnknown } from "../../src/client/options.ts";
import type { StateMachine } from "../../src/core/state/state-machine.ts";
import { whyEmpty } from "../checks/non-vacuity.ts";
import type { DigestTape } from "../observe/digest-tape.ts";
import type { Counts } from "../observe/event-counter.ts";
import type { OwnMachine } from "../observe/machine-watch.ts";
import type { Observer } from "../observe/observer.ts";
import type { Plan, PlannedFault } from "../plan/plan.ts";
import { type RunReport, runPlan as run } from "../run.ts";
import { runPlanAsync as runAsync } from "../run-async.ts";
import { checkPlan, isProven, isWritten } from "./plan-proof.ts";
import { warnOfWeakTest } from "./warnings.ts";

/** These faults wait for an operation or a moment. The counter says whether any of them came. */
const COUNTERS: Partial<Record<PlannedFault["kind"], keyof Counts>> = {
  crash: "crashes",
  "crash-at-moment": "moments",
  "disk-error": "diskErrors",
};

/** Single drawn plans miss by design, so a machine gets this many before a warning. */
const MACHINE_RUNS = 10;
/** By the source code of `own.machine`, because a property makes that function anew for each run. */
const machineUses = new Map<string, { runs: number; applies: number; restores: number }>();

/**
 * Runs a plan with all checkers. Add `observers` to watch the run yourself, and `own` to run a state
 * machine of yours on every node. `tape` records the digests, to compare two runs. Equal plans give
 * equal reports. A run that proves nothing has the verdict "unknown", and causes a warning. A plan
 * with programs needs `runPlanAsync`.
 */
export function runPlan<M extends StateMachine>(
  plan: Plan,
  observers: readonly Observer[] = [],
  own: OwnMachine<M> | null = null,
  tape: DigestTape | null = null,
): RunReport {
  const proof = new Proof(plan, observers, own);
  return proof.judge(run(plan, [...observers, proof], own, tape));
}

/** As `runPlan`, for plans with or without programs. No other code runs in the meantime. */
export async function runPlanAsync<M extends StateMachine>(
  plan: Plan,
  observers: readonly Observer[] = [],
  own: OwnMachine<M> | null = null,
  tape: DigestTape | null = null,
): Promise<RunReport> {
  const proof = new Proof(plan, observers, own);
  return proof.judge(await runAsync(plan, [...observers, proof], own, tape));
}

class Proof implements Observer {
  readonly #plan: Plan;
  readonly #own: OwnMachine | null;
  readonly #begun = new Set<PlannedFault>();

  /** Throws if an argument is wrong. */
  constructor(plan: Plan, observers: readonly Observer[], own: OwnMachine | null) {
    checkPlan(plan);
    if (!Array.isArray(observers))
      throw new TypeError(
        "runPlan: pass a list of observers first, as in runPlan(plan, [], { machine })",
      );
    if (own?.constructor === Object)
      warnOfUnknown("runPlan", own, ["machine", "invariant", "property", "values"]);
    this.#plan = plan;
    this.#own = own;
  }

  mishapBegan(fault: PlannedFault): void {
    this.#begun.add(fault);
  }

  judge(report: RunReport): RunReport {
    const { verdict, counts, machine } = report;
    if (verdict === "unknown") warnOfWeakTest(`a run proves nothing, because ${whyEmpty(counts)}`);
    if (verdict !== "pass") return report;
    if (machine !== undefined) this.#judgeMachine(machine);
    const hasStruck = (fault: PlannedFault): boolean => {
      const counter = COUNTERS[fault.kind];
      return this.#begun.has(fault) && (counter === undefined || counts[counter] > 0);
    };
    return isProven(this.#plan, hasStruck) ? report : { ...report, verdict: "unknown" };
  }

  #judgeMachine({ applies, restores }: NonNullable<RunReport["machine"]>): void {
    const source = `${this.#own?.machine}`;
    const before = isWritten(this.#plan) ? undefined : machineUses.get(source);
    const uses = {
      runs: 1 + (before?.runs ?? 0),
      applies: applies + (before?.applies ?? 0),
      restores: restores + (before?.restores ?? 0),
    };
    if (!isWritten(this.#plan)) {
      machineUses.set(source, uses);
      if (uses.runs < MACHINE_RUNS) return;
    }
    const advice =
      "simulateApp with the option `machine` tests it with your records, and always restores it.";
    if (uses.applies === 0) warnOfWeakTest(`the state machine got no record. ${advice}`);
    else if (uses.restores === 0) warnOfWeakTest(`the state machine was never restored. ${advice}`);
  }
}
