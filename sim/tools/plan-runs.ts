// `runPlan` and `runPlanAsync` as the library exports them. A batch of `npm run sim` checks that its
// runs prove something. A user's test has no batch, so these functions check each run.

import { refuseUnknown } from "../../src/client/options.ts";
import type { StateMachine } from "../../src/core/state/state-machine.ts";
import { whyEmpty } from "../checks/non-vacuity.ts";
import type { DigestTape } from "../observe/digest-tape.ts";
import type { OwnMachine } from "../observe/machine-watch.ts";
import type { Observer } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import type { Plan } from "../plan/plan.ts";
import { noteFailure } from "../plan/plan-arbitrary.ts";
import { type RunReport, runPlan as run } from "../run.ts";
import { runPlanAsync as runAsync } from "../run-async.ts";
import { BegunFaults, checkPlan, isProven, isWritten } from "./plan-proof.ts";
import { warnOfWeakTest } from "./warnings.ts";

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

class Proof extends BegunFaults {
  readonly #plan: Plan;
  readonly #own: OwnMachine | null;

  /** Throws if an argument is wrong. */
  constructor(plan: Plan, observers: readonly Observer[], own: OwnMachine | null) {
    super();
    checkPlan(plan);
    if (!Array.isArray(observers))
      throw new TypeError(
        "runPlan: pass a list of observers first, as in runPlan(plan, [], { machine })",
      );
    if (own?.constructor === Object)
      refuseUnknown("runPlan", own, ["machine", "invariant", "property", "values"]);
    this.#plan = plan;
    this.#own = own;
  }

  judge(report: RunReport): RunReport {
    const { verdict, counts, machine } = report;
    if (report.missed !== undefined) warnOfWeakTest(describeViolation(report).join("\n"));
    else if (verdict === "unknown")
      warnOfWeakTest(`a run proves nothing, because ${whyEmpty(counts)}`);
    if (report.violation !== null)
      noteFailure(
        this.#plan,
        describeViolation(report).map((line) => line.trim()),
      );
    if (verdict !== "pass") return report;
    if (machine !== undefined) this.#judgeMachine(machine);
    const isStruck = isProven(this.#plan, (fault) => this.hasStruck(fault, counts));
    return isStruck ? report : { ...report, verdict: "unknown" };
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
