// Finds out which mutants the seeds kill, with far fewer runs than one for each mutant and seed:
//
//   1. Each unit runs without mutants. Its switches show which mutants could change it.
//   2. Each mutant runs alone in the units that it changes most for their cost. Most die here.
//   3. The survivors run together in every unit. A failure is bisected.
//
// A mutant is killed only by a run in which no other is on.

import type { Sampled } from "./sample.ts";
import { isExact } from "./switches.ts";
import { nameUnit, type Unit } from "./units.ts";
import type { Job, Outcome } from "./worker.ts";

export type Run = (job: Job) => Promise<Outcome>;

export interface Kill {
  readonly unit: Unit;
  /** The broken property, or the start of the error. */
  readonly failure: string;
}

export interface Listener {
  progress(line: string): void;
  killed?(mutant: Sampled, kill: Kill): void;
}

export interface Fate {
  readonly mutant: Sampled;
  /** Null for a survivor. */
  readonly killedBy: Kill | null;
  /** The units that reach it, and those in which it gives another value. */
  readonly reachedIn: number;
  readonly changesIn: number;
}

interface Measured {
  readonly unit: Unit;
  readonly clean: Outcome;
}

interface Candidate {
  readonly mutant: Sampled;
  killedBy: Kill | null;
  /** The units that have passed although it acted. */
  readonly passed: Set<Measured>;
  /** The units that have passed while other mutants kept it from acting. */
  readonly hidden: Set<Measured>;
  /** How often it has failed only together with others. */
  jointFailures: number;
  /** How often the unit that reaches it most does so. */
  hitsMost: number;
}

const TOGETHER_MAX = 50;
const ALONE_SECONDS = 0.5;
/** What any run costs. */
const OVERHEAD_SECONDS = 0.002;
/** A fuzzer that has reached no mutant in so many runs tests something else. */
const IDLE_RUNS_MAX = 3;
/** A mutant that has acted in so many units need not run again where it was hidden. */
const ENOUGH_CHANCES = 10;

export class Search {
  /** The units that fail without any mutant. They are left out. */
  readonly alarms: string[] = [];
  readonly #candidates: readonly Candidate[];
  readonly #runs: readonly Run[];
  readonly #listener: Listener;
  readonly #units: Measured[] = [];

  /** Each of `runs` takes one job at a time. */
  constructor(mutants: readonly Sampled[], runs: readonly Run[], listener: Listener) {
    this.#candidates = mutants.map((mutant) => {
      return {
        mutant,
        killedBy: null,
        passed: new Set(),
        hidden: new Set(),
        jointFailures: 0,
        hitsMost: 0,
      };
    });
    this.#runs = runs;
    this.#listener = listener;
  }

  async fates(units: readonly Unit[]): Promise<Fate[]> {
    await this.#each("runs without mutants", units, (run, unit) => this.#measure(run, unit));
    this.#units.sort((one, other) => one.clean.cpuSeconds - other.clean.cpuSeconds);
    await this.#each("mutants, each in its best runs", this.#candidates, (run, one) =>
      this.#alone(run, one, ALONE_SECONDS),
    );
    await this.#each("runs with all survivors", this.#units, (run, unit) =>
      this.#together(run, unit),
    );
    return this.#candidates.map((candidate) => ({
      mutant: candidate.mutant,
      killedBy: candidate.killedBy,
      reachedIn: this.#units.filter(({ clean }) => candidate.mutant.id in clean.traces).length,
      changesIn: this.#units.filter(({ clean }) => changesOf(clean, candidate) > 0).length,
    }));
  }

  async #each<Item>(
    title: string,
    items: readonly Item[],
    work: (run: Run, item: Item) => Promise<void>,
  ): Promise<void> {
    const queue = items.entries();
    const drain = async (run: Run): Promise<void> => {
      for (const [nth, item] of queue) {
        const killed = this.#candidates.filter(({ killedBy }) => killedBy !== null).length;
        if (nth % Math.ceil(items.length / 10) === 0)
          this.#listener.progress(`${title}: ${nth} of ${items.length}; ${killed} mutants killed`);
        await work(run, item);
      }
    };
    await Promise.all(this.#runs.map(drain));
  }

  async #measure(run: Run, unit: Unit): Promise<void> {
    const earlier = this.#units.filter((each) => each.unit.part === unit.part);
    const isFuzzer = unit.part !== "cluster" && unit.part !== "test";
    const isIdle = ({ clean }: Measured): boolean => Object.keys(clean.traces).length === 0;
    if (isFuzzer && earlier.length >= IDLE_RUNS_MAX && earlier.every(isIdle)) return;
    const clean = await run({ unit, on: [], hitsMax: Infinity, cpuSecondsMax: Infinity });
    if (clean.failure === null) this.#units.push({ unit, clean });
    else this.alarms.push(`${nameUnit(unit)}: ${clean.failure}`);
    for (const one of this.#candidates)
      one.hitsMost = Math.max(one.hitsMost, clean.traces[one.mutant.id]?.hits ?? 0);
  }

  async #try(run: Run, measured: Measured, group: readonly Candidate[]): Promise<Outcome> {
    const { unit, clean } = measured;
    const on = group.map(({ mutant }) => mutant.id);
    const hitsMax = 1e6 + 50 * Math.max(...group.map((candidate) => candidate.hitsMost));
    const outcome = await run({ unit, on, hitsMax, cpuSecondsMax: 10 + 6 * clean.cpuSeconds });
    for (const candidate of group) {
      const isAlone = group.length === 1;
      if (outcome.failure !== null) {
        if (!isAlone || candidate.killedBy !== null) continue;
        candidate.killedBy = { unit, failure: outcome.failure };
        this.#listener.killed?.(candidate.mutant, candidate.killedBy);
      } else if (isAlone || changesOf(outcome, candidate) > 0) candidate.passed.add(measured);
      else candidate.hidden.add(measured);
    }
    return outcome;
  }

  /** Takes the best unit of each kind first, because a fuzzer sees other things than a cluster. */
  async #alone(run: Run, candidate: Candidate, seconds: number): Promise<void> {
    const costOf = ({ clean }: Measured): number => OVERHEAD_SECONDS + clean.cpuSeconds;
    const worthOf = (each: Measured): number =>
      Math.log(2 + changesOf(each.clean, candidate)) / costOf(each);
    const best = this.#units.filter((each) => isOpen(each, candidate));
    best.sort((one, other) => worthOf(other) - worthOf(one));
    const counts = new Map<string, number>();
    const ranked = best.map((measured) => {
      const rank = counts.get(measured.unit.part) ?? 0;
      counts.set(measured.unit.part, rank + 1);
      return { measured, rank };
    });
    let left = seconds;
    for (const [nth, { measured }] of ranked.sort((a, b) => a.rank - b.rank).entries()) {
      left -= costOf(measured);
      if (candidate.killedBy !== null || (left < 0 && nth > 0)) return;
      await this.#try(run, measured, [candidate]);
    }
  }

  async #together(run: Run, measured: Measured): Promise<void> {
    const done = new Set<Candidate>();
    for (;;) {
      const group = groupOf(
        this.#candidates.filter((one) => isOpen(measured, one) && !done.has(one)),
      );
      if (group.length === 0) return;
      const outcome = await this.#try(run, measured, group);
      if (outcome.failure === null) {
        if (group.every((one) => isOpen(measured, one))) for (const one of group) done.add(one);
        continue;
      }
      const blamed = await this.#blame(run, measured, group, outcome);
      done.add(blamed);
      if (blamed.killedBy === null && ++blamed.jointFailures <= 2)
        await this.#alone(run, blamed, 5 * blamed.jointFailures);
    }
  }

  /** The mutant without which the run passes. Leaving out those that act last keeps it the same for longest. */
  async #blame(
    run: Run,
    measured: Measured,
    group: readonly Candidate[],
    failed: Outcome,
  ): Promise<Candidate> {
    const acted = group.filter((one) => changesOf(failed, one) > 0);
    const timeOf = ({ mutant }: Candidate): number => failed.traces[mutant.id]?.firstChange ?? 0;
    const suspects = (acted.length > 0 ? acted : group).toSorted((a, b) => timeOf(a) - timeOf(b));
    const fails = async (some: readonly Candidate[]): Promise<boolean> =>
      (await this.#try(run, measured, some)).failure !== null;
    const leastTried = suspects.reduce((a, b) => (b.passed.size <= a.passed.size ? b : a));
    if (leastTried.killedBy !== null || (await fails([leastTried]))) return leastTried;
    let [passing, failing] = [0, suspects.length];
    while (failing - passing > 1) {
      const middle = (passing + failing) >> 1;
      if (await fails(suspects.slice(0, middle))) failing = middle;
      else passing = middle;
    }
    const blamed = suspects[passing] as Candidate;
    if (blamed.killedBy === null && blamed !== leastTried) await fails([blamed]);
    return blamed;
  }
}

function changesOf({ traces }: Outcome, { mutant }: Candidate): number {
  return traces[mutant.id]?.changes ?? 0;
}

/** Whether a run of this unit could still kill the mutant. */
function isOpen(measured: Measured, candidate: Candidate): boolean {
  const { mutant, killedBy, passed, hidden } = candidate;
  if (killedBy !== null || passed.has(measured)) return false;
  if (changesOf(measured.clean, candidate) > 0)
    return !hidden.has(measured) || passed.size < ENOUGH_CHANCES;
  return !isExact(mutant) && mutant.id in measured.clean.traces && !hidden.has(measured);
}

/** Neighbours in the code hide each other most, so they are kept apart. So are those that fail in company. */
function groupOf(open: readonly Candidate[]): Candidate[] {
  const calm = open.filter(({ jointFailures }) => jointFailures < 2);
  const some = calm.length > 0 ? calm : open;
  const groups = Math.ceil(some.length / TOGETHER_MAX);
  return some.filter((_, nth) => nth % groups === 0);
}
