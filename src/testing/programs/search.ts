// The runs of one `cairn test`: a recording without faults, and then one run for each plan.

import { setMaxListeners } from "node:events";
import { describePoint, type ProgramFaultPlan } from "./faults.ts";
import type { Habits } from "./habits.ts";
import { InvalidTest, type TestOptions } from "./options.ts";
import { type RunResult, removeFolder, run } from "./run.ts";
import { planSweep } from "./sweep.ts";

/** At most this many points that only a fault has led to get a run of their own. */
const LATE_POINTS_MAX = 10;

export class Search {
  readonly options: TestOptions;
  recording: RunResult | null = null;
  /** It grows when a fault leads the program to a new point. */
  readonly plans: ProgramFaultPlan[] = [];
  /** The runs of the plans, in the order of their ends. */
  readonly results: RunResult[] = [];
  /** Whether `--time-limit` has left plans out. */
  isOutOfTime = false;
  readonly #signal: AbortSignal;
  readonly #onResult: (result: RunResult) => void;
  readonly #latePoints = new Set<string>();
  readonly #begunAt = performance.now();
  #runs = 0;

  constructor(options: TestOptions, signal: AbortSignal, onResult: (result: RunResult) => void) {
    this.options = options;
    this.#signal = signal;
    this.#onResult = onResult;
  }

  get failures(): RunResult[] {
    return [this.recording ?? [], this.results]
      .flat()
      .filter(({ verdict }) => verdict === "failed");
  }

  /** Resolves with or without failures. Rejects with an InvalidTest, or with the signal's reason. */
  async run(): Promise<void> {
    this.recording = await this.#run(null, [], this.#signal);
    const { habits } = this.recording;
    if (habits === null) return;
    this.plans.push(...this.#plansFor(habits));
    this.#onResult(this.recording);
    await this.#runPlans(habits);
    if (this.failures.length > 0) return this.#confirm(habits);
    if (!this.results.some(({ struck }) => struck > 0)) {
      throw new InvalidTest("proves-nothing", [
        "no fault has struck, so the test proves nothing",
        this.plans.length === 0
          ? "No fault of --kinds applies to this program."
          : reachedBy(habits),
      ]);
    }
  }

  #plansFor(habits: Habits): ProgramFaultPlan[] {
    const { plan, tries, kinds, outageMs } = this.options;
    if (plan !== null) return Array.from({ length: tries }, () => plan);
    return planSweep(habits, outageMs).filter((each) =>
      each.every(({ kind }) => kinds.includes(kind)),
    );
  }

  async #runPlans(habits: Habits): Promise<void> {
    const stopping = new AbortController();
    const signal = AbortSignal.any([this.#signal, stopping.signal]);
    setMaxListeners(0, signal);
    const errors: unknown[] = [];
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < this.plans.length && !signal.aborted) {
        this.isOutOfTime = next > 0 && performance.now() - this.#begunAt > this.options.timeLimitMs;
        if (this.isOutOfTime) return;
        const result = await this.#run(habits, this.plans[next++] as ProgramFaultPlan, signal);
        if (signal.aborted) return removeFolder(result.folder);
        this.results.push(result);
        if (result.verdict !== "failed") this.#aimAtLatePoints(habits, result);
        else if (!this.options.keepsGoing) stopping.abort();
        this.#onResult(result);
      }
    };
    const stop = (error: unknown): void => {
      if (!signal.aborted) errors.push(error);
      stopping.abort();
    };
    await Promise.all(Array.from({ length: this.options.jobs }, () => work().catch(stop)));
    this.#signal.throwIfAborted();
    if (errors.length > 0) throw errors[0];
  }

  /** Plans a crash at each point that the program has reached only after a fault, as in a recovery. */
  #aimAtLatePoints(habits: Habits, { plan, points, verdict }: RunResult): void {
    if (this.options.plan !== null || !this.options.kinds.includes("crash") || verdict === "missed")
      return;
    const recorded = new Set(habits.points.map(describePoint));
    for (const { at, site } of points) {
      const name = describePoint({ at, site });
      if (recorded.has(name) || this.#latePoints.has(name)) continue;
      if (this.#latePoints.size === LATE_POINTS_MAX) return;
      this.#latePoints.add(name);
      this.plans.push([...plan, { kind: "crash", at, site, nth: 1 }]);
    }
  }

  /** Blames the faults only if the program still passes without them. */
  async #confirm(habits: Habits): Promise<void> {
    const control = await this.#run(habits, [], this.#signal);
    if (control.verdict !== "failed") return;
    await removeFolder(control.folder);
    const lines = [
      "the program has passed without faults at first, but now fails without them",
      "Keep its state in $CAIRN_RUN_DIR, or reset all of it in --setup. If you do, the program or the check is flaky.",
    ];
    throw new InvalidTest("state-left", lines, control.check);
  }

  #run(habits: Habits | null, plan: ProgramFaultPlan, signal: AbortSignal): Promise<RunResult> {
    return run({ options: this.options, habits, number: this.#runs++ }, plan, signal);
  }
}

function reachedBy({ points }: Habits): string {
  const lastVisits = points.map(({ at, site, visits }) => `${at}:${site}#${visits}`);
  return `Without faults, the program gets as far as ${lastVisits.join(", ")}.`;
}
