// Runs one plan with all checkers, and reports what happened as plain data.

import type { NodeId } from "../src/core/base/ids.ts";
import type { StateMachine } from "../src/core/state/state-machine.ts";
import { checkersFor } from "./checks/checkers.ts";
import { whyEmpty } from "./checks/non-vacuity.ts";
import { withOldValues } from "./checks/old-history.ts";
import { CountingMachines } from "./checks/state/counting-machine.ts";
import { PLAIN_VALUES } from "./clients/sim-record.ts";
import { Expectations, type MissedExpectations } from "./expected/expectations.ts";
import { SoloRuns } from "./fuzzers/solo-runs.ts";
import { CoverageMarks, type MarkCounts } from "./observe/coverage-marks.ts";
import { withDeterminismGuard } from "./observe/determinism-guard.ts";
import type { DigestTape } from "./observe/digest-tape.ts";
import { type Counts, EventCounter } from "./observe/event-counter.ts";
import { MachineWatch, type OwnMachine } from "./observe/machine-watch.ts";
import type { Observer, Violation } from "./observe/observer.ts";
import { runWatcher } from "./observe/run-watch.ts";
import { BadPlan, type Plan } from "./plan/plan.ts";
import { hasPrograms } from "./plan/programs.ts";
import { type RunVerdict, World } from "./world.ts";

/** The result of a run in one word; docs/internals/simulation.md explains each. */
export type VerdictName = "pass" | "safety" | "liveness" | "crash" | "unknown";

/** The exit codes of `npm run sim`. The shell uses 126 and above. */
export const EXIT_CODES: Readonly<Record<VerdictName, number>> = {
  pass: 0,
  safety: 1,
  liveness: 2,
  crash: 3,
  unknown: 4,
};

/** Wrong usage of a command line, as in sysexits.h. */
export const EXIT_USAGE = 64;

/** The result of a run. Equal plans give equal reports. */
export interface RunReport {
  readonly seed: string;
  readonly nodes: number;
  readonly verdict: VerdictName;
  readonly violation: Violation | null;
  /**
   * Why the cluster did not have to recover, for example because too few nodes were left; else
   * null.
   */
  readonly excuse: string | null;
  /** The run has such an excuse, or lost data explains a violation in it. */
  readonly isExcused: boolean;
  /** In unbounded plans: what disks lost, and the violations that this explains. One line each. */
  readonly losses: readonly string[];
  /** 16 hex digits over every event and output. */
  readonly digest: string;
  readonly events: number;
  readonly simulatedMs: number;
  readonly counts: Counts;
  /** How often the run reached each rare situation. */
  readonly marks: MarkCounts;
  /** What the plan expects and the run has not shown. The verdict is then "unknown". */
  readonly missed?: MissedExpectations;
  /** With a state machine of yours: how often the nodes have called `apply` and `restore`. */
  readonly machine?: { readonly applies: number; readonly restores: number };
}

/**
 * Runs a plan with all checkers. Add `observers` to watch the run yourself, and `own` to run a
 * state machine of yours on every node. `tape` records the digests, to compare two runs. The
 * function has no side effects, and equal plans give equal reports. A plan with programs needs
 * `runPlanAsync`.
 */
export function runPlan<M extends StateMachine>(
  plan: Plan,
  observers: readonly Observer[] = [],
  own: OwnMachine<M> | null = null,
  tape: DigestTape | null = null,
): RunReport {
  if (hasPrograms(plan)) throw new BadPlan("programs: run this plan with runPlanAsync");
  return withDeterminismGuard(() => {
    const { world, reportOf } = prepareRun(plan, observers, own, tape);
    return reportOf(world.run());
  });
}

/** The world of a plan with its checkers. It has not begun. */
export function prepareRun<M extends StateMachine>(
  plan: Plan,
  observers: readonly Observer[],
  own: OwnMachine<M> | null,
  tape: DigestTape | null,
  checkersOf: typeof checkersFor = checkersFor,
): { readonly world: World; readonly reportOf: (verdict: RunVerdict) => RunReport } {
  const tally = new EventCounter();
  const marks = new CoverageMarks();
  let excuse: string | null = null;
  const excused = (proof: string) => {
    excuse = proof;
  };
  const values = withOldValues(own?.values ?? PLAIN_VALUES, plan);
  const machines = own === null ? machinesOf(plan) : new MachineWatch(own);
  const machineOf = (name: NodeId, life: number) => machines?.make(name, life) ?? null;
  const watch = runWatcher();
  const expectations = (plan.situation ?? plan.outcome) && new Expectations(plan);
  const watchers = [
    tally,
    marks,
    marks.subjects,
    { excused },
    ...(expectations?.observers ?? []),
    ...observers,
    ...(watch === undefined ? [] : [watch]),
    ...(machines === null ? [] : [machines]),
  ];
  const fuzzerStepped = (): void => world.observers.notify("fuzzerStepped");
  // The fuzzers come last, so that a violation in the cluster is the one that is reported.
  const all = [...watchers, ...checkersOf(plan, values), new SoloRuns(fuzzerStepped)];
  const world: World = new World(plan, all, machineOf, values, tape);
  const reportOf = (verdict: RunVerdict): RunReport => {
    const { counts } = tally;
    const hasPassed = verdict.kind === "pass";
    const missed = hasPassed && expectations?.findMissed({ count: counts, mark: marks.counts });
    const isVacuous = hasPassed && (whyEmpty(counts) !== null || Boolean(missed));
    return {
      seed: plan.seed,
      nodes: plan.nodes,
      verdict: isVacuous ? "unknown" : verdict.kind,
      violation: verdict.kind === "pass" ? null : verdict.violation,
      excuse,
      isExcused: world.isExcused,
      losses: world.losses,
      digest: world.digest,
      events: world.events,
      simulatedMs: Math.round(world.now / 1000),
      counts,
      marks: marks.counts,
      ...(missed && { missed }),
      ...(machines instanceof MachineWatch && { machine: machines.calls }),
    };
  };
  return { world, reportOf };
}

function machinesOf({ hasMachine }: Plan): CountingMachines | null {
  return hasMachine === true ? new CountingMachines() : null;
}
