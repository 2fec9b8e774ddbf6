// Searches for faults that break a user's program: first the sweep, then pairs of faults and seeds.
// It shrinks the first plan that fails. A pass says what it has covered.

import { setImmediate } from "node:timers/promises";
import { refuseUnknown } from "../../../../src/client/options.ts";
import { errorText } from "../../../../src/client/workers/error-texts.ts";
import { plural } from "../../../../src/core/base/encoding/counts.ts";
import type { StateMachine } from "../../../../src/core/state/state-machine.ts";
import { warnOfWeakTest } from "../../warnings.ts";
import { APP_OPTIONS, type AppOptions, type RunSettings, settingsOf } from "../app-options.ts";
import { type AppChoices, type AppFault, type AppPlan, regressionPlanOf } from "../app-plan.ts";
import { type AppOutcome, runApp } from "../app-run.ts";
import type { App } from "../app-tools.ts";
import { drawAppPlan, emptyPlanOf } from "../faults/draws.ts";
import { LATE_WORK, LateWork, ONLY_SPAWNED } from "../late-work.ts";
import { warnOfBlindness } from "../proof.ts";
import { judge, runAndDraw } from "../simulate-app.ts";
import { AppFailure, failureOf } from "../story/app-failure.ts";
import { Coverage, describeCoverage, type ProcessCoverage } from "./coverage.ts";
import { shrinkAppPlan } from "./shrink-app.ts";
import { type Plans, Sweep } from "./sweep.ts";
import { type RunningTest, runningTest } from "./test-runner.ts";

export interface ExploreOptions<M extends StateMachine = StateMachine>
  extends AppOptions<M>,
    AppChoices {
  /** An SVG file into which a run that fails is drawn. */
  readonly draw?: string;
  /**
   * True finishes the sweep, however long that takes. False leaves it out. By default it runs until
   * `forMs` is over, unless `seeds` is given.
   */
  readonly sweep?: boolean;
  /**
   * The real time after which the search ends. Default: 10 s, or less if the test would time out;
   * with `seeds`, no limit.
   */
  readonly forMs?: number;
  /** The most seeds to run. */
  readonly seeds?: number;
  /** Default 1. */
  readonly firstSeed?: number;
  /** Ends the search, which then rejects. Vitest's signal is found without this. */
  readonly signal?: AbortSignal;
  /** Gets the progress, and the summary of a pass. By default they go to stderr. */
  readonly print?: (text: string) => void;
}

export interface ExploreReport {
  /** How many plans have passed, including the recordings without faults. */
  readonly runs: number;
  /** How many of them were drawn pairs of faults. */
  readonly pairs: number;
  /** How many of them were seeds. */
  readonly seeds: number;
  /** How many faults have struck in all runs. */
  readonly faults: number;
  /** Whether the sweep has run to its end. */
  readonly isSwept: boolean;
  readonly coverage: readonly ProcessCoverage[];
}

const OPTIONS = [
  "sweep",
  "forMs",
  "seeds",
  "firstSeed",
  "kinds",
  "nodes",
  "signal",
  "print",
  ...APP_OPTIONS,
];
const FOR_MS = 10_000;
/** The share of a test's time after which a search without `forMs` begins no run. */
const SEARCH_SHARE = 0.5;
/** A seed takes about as long as this many pairs. */
const PAIRS_PER_SEED = 3;
const FIRST_PROGRESS_MS = 2000;
const PROGRESS_MS = 10_000;

/** Rejects with the AppFailure of the smallest plan that it finds, or if no fault meets the program. */
export async function exploreApp<M extends StateMachine = StateMachine>(
  app: App<M>,
  options: ExploreOptions<M> = {},
): Promise<ExploreReport> {
  refuseUnknown("exploreApp", options, OPTIONS);
  const { seeds = 1, forMs = 0, firstSeed = 1, sweep = true } = options;
  if (!(seeds >= 1 && forMs >= 0 && Number.isSafeInteger(firstSeed)))
    throw new RangeError("seeds must be 1 or more, forMs 0 or more, and firstSeed a whole number");
  if (typeof sweep !== "boolean") throw new TypeError("sweep must be true or false");
  return new Search(app as App, options).run();
}

class Search {
  readonly #app: App;
  readonly #options: ExploreOptions;
  readonly #settings: RunSettings;
  readonly #test: RunningTest = runningTest();
  readonly #began = performance.now();
  readonly #coverage = new Coverage();
  readonly #lateWork = new LateWork();
  readonly #counts = { runs: 0, pairs: 0, seeds: 0, faults: 0 };
  readonly #struckKinds = new Set<AppFault["kind"]>();
  /** The runs that ended while a process was still down, frozen or cut off. */
  #unhealedRuns = 0;
  /** The errors that client libraries have caught: their number, and the first. */
  readonly #handlerErrors = { count: 0, first: "" };
  /** The smallest run that has failed, while shrinking goes on. */
  #unshrunk: AppOutcome | null = null;
  #isSwept = false;
  #progressAtMs = FIRST_PROGRESS_MS;

  constructor(app: App, options: ExploreOptions) {
    this.#app = app;
    this.#options = options;
    this.#settings = { ...settingsOf(app, options), namesSites: true };
  }

  async run(): Promise<ExploreReport> {
    const { seeds = Infinity, forMs, sweep, firstSeed = 1, kinds, nodes } = this.#options;
    const sweeps = sweep ?? seeds === Infinity;
    const testMs =
      forMs === undefined && seeds === Infinity ? SEARCH_SHARE * this.#test.leftMs : Infinity;
    const endMs = forMs ?? (seeds < Infinity ? Infinity : Math.min(FOR_MS, testMs));
    const hasTime = (): boolean => this.#elapsedMs < endMs;
    const counts = this.#counts;

    const aimed = await this.#record(emptyPlanOf(String(firstSeed), { kinds, nodes }), sweeps);
    const [runSingle, runPair] = [this.#runnerOf(aimed.singles()), this.#runnerOf(aimed.pairs())];
    while (sweeps && !this.#isSwept && (sweep === true || hasTime() || counts.faults === 0))
      this.#isSwept = !(await runSingle());
    // One seed runs even when the time is up, unless the test would time out.
    const isSeedOwed = (): boolean =>
      counts.seeds === 0 && (counts.faults === 0 || this.#elapsedMs < testMs);
    while (counts.seeds < seeds && (hasTime() || isSeedOwed())) {
      for (let left = PAIRS_PER_SEED; left > 0 && hasTime() && (await runPair()); left--)
        counts.pairs++;
      if (!hasTime() && !isSeedOwed()) break;
      await this.#check(drawAppPlan(String(firstSeed + counts.seeds), { kinds, nodes }));
      counts.seeds++;
    }
    // A few seeds may all miss by chance.
    while ((counts.faults === 0 || this.#lateWork.isAlways) && (await runSingle()));

    if (kinds?.length !== 0) this.#demandProof();
    this.#print(this.#summary().join("\n"));
    return { ...counts, isSwept: this.#isSwept, coverage: this.#coverage.report };
  }

  get #elapsedMs(): number {
    return performance.now() - this.#began;
  }

  async #record(plan: AppPlan, sweeps: boolean): Promise<Sweep> {
    const { kinds, nodes, machine } = this.#options;
    const full = await this.#run(plan);
    // A program that is meant for seeds may wait for one of their faults.
    const awaitsFault = !sweeps && full.failure?.code === "never-reached";
    if (full.failure !== null && !awaitsFault) await this.#fail(full);
    this.#count(full);
    // PERF: one node sends no heartbeats, which makes a long fault five times cheaper.
    const needsNodes = nodes !== undefined || machine !== undefined || full.usesCluster;
    const alone =
      sweeps && !needsNodes && full.services.length > 0
        ? await this.#run({ ...plan, nodes: 1 })
        : null;
    // The program may count its brokers.
    const lean = alone?.failure === null ? alone : full;
    if (lean !== full) this.#count(lean);
    if (!awaitsFault) await judge(lean, this.#app, this.#options);
    return new Sweep(this.#coverage, kinds, full, lean);
  }

  /** The returned function checks the next plan. It returns false if there is none. */
  #runnerOf(plans: Plans): () => Promise<boolean> {
    let next: IteratorResult<AppPlan> | undefined;
    return async () => {
      next ??= plans.next();
      if (next.done) return false;
      next = plans.next(await this.#check(next.value));
      return true;
    };
  }

  async #check(plan: AppPlan): Promise<AppOutcome> {
    const outcome = await this.#run(plan);
    if (outcome.failure !== null) await this.#fail(outcome);
    this.#count(outcome);
    return outcome;
  }

  async #run(plan: AppPlan): Promise<AppOutcome> {
    // No timer fires during a run, so the runner's timeout gets its turn here.
    await setImmediate();
    const stop = [this.#options.signal, this.#test.signal].find((signal) => signal?.aborted);
    if (stop !== undefined) {
      const failed = this.#unshrunk;
      if (failed?.failure) this.#print(failureOf(failed, failed.failure, this.#options).message);
      this.#print(
        `exploreApp: stopped after ${plural(this.#counts.runs, "run")}. Give the test a longer timeout, such as 120_000.`,
      );
      throw stop.reason;
    }
    if (this.#elapsedMs >= this.#progressAtMs) {
      this.#progressAtMs = this.#elapsedMs + PROGRESS_MS;
      this.#print(`exploreApp: ${plural(this.#counts.runs, "run")} so far`);
    }
    return runApp(plan, this.#app, this.#settings);
  }

  #count(outcome: AppOutcome): void {
    this.#coverage.add(outcome);
    this.#lateWork.add(outcome);
    this.#counts.runs++;
    this.#counts.faults += outcome.struck.length;
    for (const { kind } of outcome.struck) this.#struckKinds.add(kind);
    if (outcome.endsInFault) this.#unhealedRuns++;
    for (const error of outcome.handlerErrors)
      if (this.#handlerErrors.count++ === 0) this.#handlerErrors.first = errorText(error);
    warnOfBlindness(outcome);
  }

  async #fail(failed: AppOutcome): Promise<void> {
    let smallest = { ...failed, plan: regressionPlanOf(failed.plan) };
    const steps = shrinkAppPlan(smallest.plan, failed.struck);
    // Each run that spins takes seconds.
    const spins = failed.failure?.code === "never-ends" && failed.failure.spins === true;
    for (let step = steps.next(); !step.done && !spins;) {
      this.#unshrunk = smallest;
      const outcome = await this.#run(step.value);
      const isSame = nameFailure(outcome) === nameFailure(failed);
      if (isSame) smallest = outcome;
      step = steps.next(isSame ? outcome.plan : null);
    }
    if (this.#options.draw !== undefined)
      await runAndDraw(smallest.plan, this.#app, this.#settings, this.#options.draw);
    await judge(smallest, this.#app, this.#options, this.#counts.runs + 1);
  }

  /** Throws if no fault has met the program, and warns of the parts that none has met. */
  #demandProof(): void {
    const { kinds = [], firstSeed = 1 } = this.#options;
    const { hasMetAny, unmet, report } = this.#coverage;
    if (
      this.#counts.faults === 0 ||
      (this.#isSwept && !hasMetAny && report.some(({ due }) => due > 0))
    ) {
      const why = [
        "No fault has met the program, so the search proves nothing.",
        ...report.flatMap(describeCoverage),
        `${ONLY_SPAWNED} Work that waits for \`healed\` meets no fault. To run without faults, pass { kinds: [] }.`,
      ];
      throw new AppFailure(String(firstSeed), [], "proves-nothing", why.join("\n"));
    }
    if (this.#lateWork.isAlways) {
      const why = `No fault has met the program's work, so the search proves nothing.\n${LATE_WORK}`;
      throw new AppFailure(String(firstSeed), [], "proves-nothing", why);
    }
    const advice = this.#isSwept
      ? "Work that waits for `healed` meets no fault, so give it records before that."
      : "Pass { sweep: true }.";
    for (const { processes, points } of unmet) {
      const how = points === 0 ? "It reaches no point for these faults; add a `mark`." : advice;
      warnOfWeakTest(`no fault has met "${processes[0]}" at its work. ${how}`);
    }
    if (!hasMetAny && unmet.length === 0)
      warnOfWeakTest(`no fault has met the program at its work. ${ONLY_SPAWNED}`);
    for (const kind of kinds.filter((each) => !this.#struckKinds.has(each)))
      warnOfWeakTest(`no fault of the kind "${kind}" has struck`);
  }

  #summary(): string[] {
    const { runs, pairs, seeds, faults } = this.#counts;
    const { report } = this.#coverage;
    const lines = [
      `exploreApp: ${plural(runs, "run")} passed, including ${plural(pairs, "pair")} and ${plural(seeds, "seed")}; ${plural(faults, "fault")} struck`,
      ...report.flatMap(describeCoverage),
    ];
    if (report.every(({ processes }) => processes[0] === "main"))
      lines.push(`  The program has spawned nothing. ${ONLY_SPAWNED}`);
    if (!this.#isSwept)
      lines.push(
        "  The sweep is not complete. Pass { sweep: true }, and give the test enough time.",
      );
    if (this.#unhealedRuns > 0)
      lines.push(
        `  ${plural(this.#unhealedRuns, "run")} ended while a process was down, frozen or cut off. Await \`healed\` before you check.`,
      );
    const { count, first } = this.#handlerErrors;
    if (count > 0)
      lines.push(`  Clients caught ${plural(count, "error")} of handlers. The first was ${first}`);
    return lines;
  }

  #print(text: string): void {
    if (this.#options.print === undefined) process.stderr.write(`${text}\n`);
    else this.#options.print(text);
  }
}

/** Without some fault, a script may wait in vain for another state. That is not the same failure. */
function nameFailure({ failure, report }: AppOutcome): string {
  if (failure?.code === "never-reached") return `${failure.code} ${failure.cause.what}`;
  return `${failure?.code} ${report.violation?.property ?? Object(failure?.cause).name}`;
}
