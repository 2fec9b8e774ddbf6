// Removes everything from a failing plan that the failure does not need, by delta debugging (Zeller
// and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002).
// The algorithm is a generator that yields plans and gets their results, so that both a loop and
// fast-check (sim/plan/plan-arbitrary.ts) can run it. It is deterministic unless the budget ends
// it.

import { BadPlan, type Plan, planOf } from "../plan/plan.ts";
import {
  calmed,
  lower,
  type Rung,
  rungsOf,
  type Simplification,
  specialsOf,
  withFewerFuzzers,
  withFewerNodes,
  withLessSettling,
} from "./shrink-ladders.ts";

/**
 * The time of the failure in milliseconds; null if the plan does not fail in the same way. What
 * begins later is left out of the next plans.
 */
export type StillFails = (plan: Plan) => number | null;

export interface ShrinkBudget {
  /** The most plans to try. */
  readonly runsMax: number;
  /** Asked before each run; true ends the shrinking. */
  readonly isOver: () => boolean;
}

export interface Shrunk {
  readonly plan: Plan;
  /** The number of plans that were tried. */
  readonly runs: number;
  /** No further step keeps the failure. False if the budget ended the search. */
  readonly isMinimal: boolean;
}

/** A possible plan that has not been validated. */
type Candidate = Readonly<Record<string, unknown>>;

/** How many other seeds are tried if a smaller plan loses the failure. */
const REROLLS = 4;
/** Smaller plans are simple enough. */
const SMALL_EVENTS = 4;

type RowList = "operations" | "programs" | "mishaps" | "outside";

/** Shrinks a plan. It must fail, or nothing is changed. */
export function shrink(plan: Plan, stillFails: StillFails, budget: ShrinkBudget): Shrunk {
  const search = searchWithin(plan, budget);
  let step = search.next();
  while (step.done !== true) step = search.next(stillFails(step.value));
  return step.value;
}

/** The steps of `shrink`, for a caller that runs the plans itself. */
export function* searchWithin(
  plan: Plan,
  budget: ShrinkBudget,
): Generator<Plan, Shrunk, number | null> {
  let runs = 0;
  const isOver = () => runs >= budget.runsMax || budget.isOver();
  if (isOver()) return { plan, runs, isMinimal: false };
  runs++;
  const failedAtMs = yield plan;
  if (failedAtMs === null) return { plan, runs, isMinimal: false };
  const shrinking = new Shrinking(plan, failedAtMs);
  const steps = shrinking.steps();
  for (let step = steps.next(); step.done !== true; runs++) {
    if (isOver()) return { plan: shrinking.best, runs, isMinimal: false };
    step = steps.next(yield step.value);
  }
  return { plan: shrinking.best, runs, isMinimal: true };
}

/** Yields plans to try. Pass back the time of the failure, or null. */
export type ShrinkSteps = Generator<Plan, void, number | null>;

/** All steps for a failing plan, if the time of its failure is unknown. */
export function shrinkSteps(plan: Plan): ShrinkSteps {
  return new Shrinking(plan, Number.POSITIVE_INFINITY).steps();
}

/** Some of the steps. Returns whether one was kept. */
type Trial = Generator<Plan, boolean, number | null>;

class Shrinking {
  /** Plans that did not fail. Later rounds need not run them again. */
  readonly #refused = new Set<string>();
  #best: Plan;
  #failedAtMs: number;
  /** Whether a plan that does not fail is tried with other seeds. */
  #rerolls = false;

  constructor(plan: Plan, failedAtMs: number) {
    this.#best = plan;
    this.#failedAtMs = failedAtMs;
  }

  /** The smallest failing plan so far. */
  get best(): Plan {
    return this.#best;
  }

  *steps(): ShrinkSteps {
    // These steps come first, because a short budget should at least leave out whole subjects.
    yield* this.#tryFirst(withFewerFuzzers(this.#best));
    yield* this.#cut();
    yield* this.#dropKinds();
    yield* this.#reduce();
    // Most steps lose a failure that depends on rare timing, because they change everything that
    // follows. Another seed may bring it back.
    const eventsOf = ({ operations, mishaps }: Plan) => operations.length + mishaps.length;
    while (eventsOf(this.#best) > SMALL_EVENTS) {
      const before = this.#best;
      this.#rerolls = true;
      yield* this.#dropRows("mishaps");
      yield* this.#dropRows("programs");
      yield* this.#dropRows("operations");
      yield* this.#tryFirst(withFewerNodes(this.#best));
      yield* this.#repeatLess();
      this.#rerolls = false;
      if (this.#best === before) break;
      yield* this.#reduce();
    }
  }

  /** Repeats all steps with the same seed until none helps. */
  *#reduce(): ShrinkSteps {
    // Steps that make runs shorter come first, and those that need many runs last.
    for (let outer: Plan | null = null; outer !== this.#best;) {
      outer = this.#best;
      for (let inner: Plan | null = null; inner !== this.#best;) {
        inner = this.#best;
        yield* this.#drop();
      }
      yield* this.#climbDown("programs");
      yield* this.#climbDown("operations");
      yield* this.#climbDown("mishaps");
      yield* this.#weaken("network");
      yield* this.#weaken("disk");
      yield* this.#shortenTime();
    }
  }

  *#drop(): ShrinkSteps {
    yield* this.#tryFirst(withLessSettling(this.#best));
    yield* this.#cut();
    yield* this.#healSooner();
    yield* this.#repeatLess();
    yield* this.#dropRows("programs");
    yield* this.#dropRows("operations");
    yield* this.#dropRows("mishaps");
    yield* this.#dropRows("outside");
    yield* this.#tryFirst(withFewerNodes(this.#best));
    yield* this.#calm();
  }

  // ---- one step ----

  /**
   * Keeps a candidate if it is a valid plan and fails in the same way, possibly with another seed.
   */
  *#maybeKeep(candidate: Candidate): Trial {
    const plan = parse(candidate);
    // Another seed alone does not make a plan smaller.
    if (plan === null || JSON.stringify(plan) === JSON.stringify(this.#best)) return false;
    if (yield* this.#keeps(plan)) return true;
    if (!this.#rerolls) return false;
    const [name] = this.#best.seed.split("~");
    for (let at = 1; at <= REROLLS; at++)
      if (yield* this.#keeps({ ...plan, seed: `${name}~${at}` })) return true;
    return false;
  }

  *#keeps(plan: Plan): Trial {
    const key = JSON.stringify(plan);
    if (this.#refused.has(key)) return false;
    const failedAtMs = yield plan;
    if (failedAtMs === null) {
      this.#refused.add(key);
      return false;
    }
    this.#best = plan;
    this.#failedAtMs = failedAtMs;
    return true;
  }

  *#tryFirst(candidates: readonly Candidate[]): Trial {
    for (const candidate of candidates) if (yield* this.#maybeKeep(candidate)) return true;
    return false;
  }

  // ---- leaving things out ----

  /** Removes what begins after the failure. */
  *#cut(): Trial {
    const end = Math.min(this.#best.healAtMs, Math.floor(this.#failedAtMs) + 1);
    return yield* this.#maybeEndAt(end);
  }

  /** A violation that is found at the end of a run may have happened long before. */
  *#healSooner(): ShrinkSteps {
    const span = { from: this.#best.healAtMs, floor: 0, isCoarse: true };
    yield* this.#climbBy(lower(span), (healAtMs) => this.#maybeEndAt(healAtMs));
  }

  *#maybeEndAt(healAtMs: number): Trial {
    const isEarlier = ({ atMs }: { readonly atMs: number }) => atMs < healAtMs;
    const operations = this.#best.operations.filter(isEarlier);
    const mishaps = this.#best.mishaps.filter(isEarlier);
    return yield* this.#maybeKeep({ ...this.#best, operations, mishaps, healAtMs });
  }

  /** Repeats all operations once, or half as often, before single ones are removed. */
  *#repeatLess(): ShrinkSteps {
    if (yield* this.#repeatAll(() => 1)) return;
    while (yield* this.#repeatAll((times) => Math.ceil(times / 2)));
  }

  *#repeatAll(count: (times: number) => number): Trial {
    const operations = this.#best.operations.map((row) =>
      "times" in row ? { ...row, times: count(row.times) } : row,
    );
    return yield* this.#maybeKeep({ ...this.#best, operations });
  }

  /** Leaves out all programs and operations of some kinds. Plain appends are needed most, so they go last. */
  *#dropKinds(): ShrinkSteps {
    const { operations, programs = [] } = this.#best;
    const listKinds = (rows: readonly { kind: string }[]) => rows.map(({ kind }) => kind);
    const others = new Set([...listKinds(operations), ...listKinds(programs)]);
    others.delete("append");
    const kinds = [...others];
    const drops = dropsOf(kinds.length);
    for (let drop = drops.next(); drop.done !== true;) {
      const [start, end] = drop.value;
      const isLeft = ({ kind }: { readonly kind: string }) =>
        !kinds.slice(start, end).includes(kind);
      const best = this.#best;
      const isKept = yield* this.#maybeKeep({
        ...best,
        operations: best.operations.filter(isLeft),
        ...(best.programs && { programs: best.programs.filter(isLeft) }),
      });
      if (isKept) kinds.splice(start, end - start);
      drop = drops.next(isKept);
    }
  }

  *#dropRows(list: RowList): ShrinkSteps {
    const drops = dropsOf((this.#best[list] ?? []).length);
    for (let drop = drops.next(); drop.done !== true;) {
      const [start, end] = drop.value;
      const rows = this.#best[list] ?? [];
      const left = [...rows.slice(0, start), ...rows.slice(end)];
      drop = drops.next(yield* this.#maybeKeep({ ...this.#best, [list]: left }));
    }
  }

  /** Resets networks, disks and options to their defaults. */
  *#calm(): ShrinkSteps {
    let specials = specialsOf(this.#best);
    const drops = dropsOf(specials.length);
    for (let drop = drops.next(); drop.done !== true;) {
      const [start, end] = drop.value;
      const isKept = yield* this.#maybeKeep(calmed(this.#best, specials.slice(start, end)));
      if (isKept) specials = [...specials.slice(0, start), ...specials.slice(end)];
      drop = drops.next(isKept);
    }
  }

  // ---- weaker ----

  *#climbDown(list: RowList): ShrinkSteps {
    for (const [at, row] of (this.#best[list] ?? []).entries())
      for (const rung of rungsOf(row))
        yield* this.#climb(rung, (change) => {
          const rows: readonly Candidate[] = this.#best[list] ?? [];
          const changed = rows.map((old, place) => (place === at ? change(old) : old));
          return this.#maybeKeep({ ...this.#best, [list]: changed });
        });
  }

  *#weaken(profile: "network" | "disk"): ShrinkSteps {
    for (const rung of rungsOf(this.#best[profile]))
      yield* this.#climb(rung, (change) =>
        this.#maybeKeep({ ...this.#best, [profile]: change(this.#best[profile]) }),
      );
  }

  *#climb(rung: Rung, tryIt: (change: Simplification) => Trial): ShrinkSteps {
    if (rung.kind === "number") yield* this.#climbBy(lower(rung), (value) => tryIt(rung.to(value)));
    else for (const change of rung.choices) if (yield* tryIt(change)) return;
  }

  /** Tries the values of a search, and tells it which were kept. */
  *#climbBy(
    search: Generator<number, void, boolean>,
    tryIt: (value: number) => Trial,
  ): ShrinkSteps {
    for (let step = search.next(); step.done !== true;)
      step = search.next(yield* tryIt(step.value));
  }

  // ---- sooner ----

  /** Halves all times, and then shortens each wait between two events, the last one first. */
  *#shortenTime(): ShrinkSteps {
    while (yield* this.#shift((ms) => Math.floor(ms / 2)));
    const { operations, mishaps, healAtMs } = this.#best;
    const instants = [...operations, ...mishaps].map(({ atMs }) => atMs);
    const ordered = [...new Set([0, ...instants, healAtMs])].sort((a, b) => a - b);
    for (let at = ordered.length - 1; at >= 1; at--) {
      const [before, since] = [ordered[at - 1] as number, ordered[at] as number];
      yield* this.#shortenWait(before, since - before);
    }
  }

  *#shortenWait(before: number, from: number): ShrinkSteps {
    let wait = from;
    const search = lower({ from, floor: 0, isCoarse: true });
    for (let step = search.next(); step.done !== true;) {
      const shorter = step.value;
      const saved = wait - shorter;
      const isKept = yield* this.#shift((ms) => (ms > before ? ms - saved : ms));
      if (isKept) wait = shorter;
      step = search.next(isKept);
    }
  }

  #shift(sooner: (ms: number) => number): Trial {
    const best = this.#best;
    const shifted = <Row extends { readonly atMs: number }>(row: Row) => ({
      ...row,
      atMs: sooner(row.atMs),
    });
    return this.#maybeKeep({
      ...best,
      operations: best.operations.map(shifted),
      mishaps: best.mishaps.map(shifted),
      ...(best.programs && { programs: best.programs.map(shifted) }),
      healAtMs: sooner(best.healAtMs),
    });
  }
}

/**
 * Which parts of a list to leave out: all of it, then halves, quarters and so on, the last part
 * first. Gets back whether each was left out.
 */
function* dropsOf(count: number): Generator<readonly [number, number], void, boolean> {
  let left = count;
  for (let size = left; size >= 1; size = Math.floor(Math.min(size, left) / 2))
    for (let end = left; end > 0; end -= size) {
      const start = Math.max(0, end - size);
      if (yield [start, end]) left -= end - start;
    }
}

/** Null if the plan is not valid, for example because it names a missing node. */
function parse(candidate: Candidate): Plan | null {
  try {
    return planOf(candidate);
  } catch (error) {
    if (error instanceof BadPlan) return null;
    throw error;
  }
}
