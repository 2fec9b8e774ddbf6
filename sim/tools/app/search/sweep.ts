// Aims faults at what a program did. A run without faults records the points that its processes
// reach. Each later plan repeats a recorded run up to one of those points, and strikes there.

import { Prng } from "../../../../src/core/base/prng.ts";
import {
  type AppChoices,
  type AppFault,
  type AppPlan,
  type AppPoint,
  strikesCluster,
} from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";
import {
  fits,
  kindsAt,
  listVariants,
  SURROUNDING_KINDS,
  sweptDurationOf,
} from "../faults/draws.ts";
import { AIM_MS } from "../faults/strikes.ts";
import { firstWorkMs } from "../late-work.ts";
import { canStrike, isCounted, type SweptFault, type Visit } from "../visits.ts";
import { type Coverage, type CoverageGoal, keyOf, pointsOf } from "./coverage.ts";

type Recording = Pick<AppOutcome, "plan" | "visits">;

/** Yields plans, and must be given the outcome of each. */
export type Plans<Result = void> = Generator<AppPlan, Result, AppOutcome>;

/** A goal, with the visits of its point in one recording. */
interface Aim extends CoverageGoal {
  readonly recording: Recording;
  readonly visits: [Visit, ...Visit[]];
}

/** The points at which most bugs show come first. */
const POINT_ORDER: readonly AppPoint[] = [
  "clock",
  "mark",
  "after-append",
  "timer",
  "long-timer",
  "before-append",
  "before-commit",
];
/** A late fault begins to wait this long before its visit, which may come a little earlier. */
const LEAD_MS = 5000;

export class Sweep {
  readonly #coverage: Coverage;
  readonly #kinds: AppChoices["kinds"];
  readonly #prng: Prng;
  readonly #aims: readonly Aim[];
  readonly #full: AppOutcome;
  /** For each aim, a run in which it has struck. Second faults continue these. */
  readonly #struckRuns = new Map<Aim, Recording>();

  /** Faults of the cluster repeat the recording `full`, and those of processes repeat `lean`. */
  constructor(coverage: Coverage, kinds: AppChoices["kinds"], full: AppOutcome, lean: Recording) {
    this.#coverage = coverage;
    this.#kinds = kinds;
    this.#full = full;
    this.#prng = new Prng(full.plan.seed).fork("sim.sweep");
    this.#aims = [
      ...this.#aimsIn(lean, 0).filter((aim) => !strikesCluster(aim)),
      ...this.#aimsIn(full, 0).filter(strikesCluster),
    ];
    for (const aim of this.#aims) coverage.markDue(aim);
  }

  /** Strikes each point at its first visit, then in the middle and at the end, and then the recovery. */
  *singles(): Plans {
    const recoveries: Aim[] = [];
    for (const share of [0, 0.5, 1]) {
      if (share === 0.5) yield* this.#surroundings();
      for (const aim of this.#aims) {
        const visit = visitAt(aim, share);
        const run = visit && (yield* this.#strike(aim, visit));
        if (run === null) continue;
        // The middle replaces the first visit, because by then the process has some state.
        if (share < 1) this.#struckRuns.set(aim, run);
        recoveries.push(
          ...this.#aimsAfter(run, faultIn(run) + 1).filter((next) => this.#coverage.markDue(next)),
        );
      }
    }
    for (const aim of recoveries) yield* this.#strike(aim, aim.visits[0]);
  }

  /** Tries each fault of links, disks, members and all clocks in the middle of the program's work. */
  *#surroundings(): Plans {
    const { plan, visits, endMs, usesCluster } = this.#full;
    if (this.#kinds !== undefined || (firstWorkMs(this.#full) === null && !usesCluster)) return;
    const requests = visits.filter(({ point }) => /append|commit|mark/.test(point));
    const middleMs = Math.floor(requests[requests.length >> 1]?.ms ?? endMs / 2);
    for (const kind of SURROUNDING_KINDS.filter((each) => fits(each, plan.nodes)))
      for (const variant of listVariants(kind)) {
        const atMs = kind === "clock-skew" ? 0 : middleMs;
        yield { ...plan, faults: [{ kind, atMs, ...sweptDurationOf(kind, 0), ...variant }] };
      }
  }

  /** Adds a second fault, if possible after a handover. There are too many pairs, so they are drawn. */
  *pairs(): Plans {
    const choices = [...this.#struckRuns.values()]
      .map((run) => {
        const next = faultIn(run) + 1;
        const handover = run.visits.findIndex(
          ({ point }, nth) => nth >= next && point === "after-handover",
        );
        return this.#aimsAfter(run, Math.max(next, handover));
      })
      .filter((aims) => aims.length > 0);
    while (choices.length > 0) {
      const aim = this.#prng.pick(this.#prng.pick(choices));
      yield* this.#strike(aim, this.#prng.pick(aim.visits));
    }
  }

  /** A second fault strikes a process, because two faults of the cluster may leave no majority. */
  #aimsAfter(run: Recording, from: number): Aim[] {
    return this.#aimsIn(run, from).filter((aim) => !strikesCluster(aim));
  }

  #aimsIn({ plan, visits }: Recording, from: number): Aim[] {
    const recording = { plan, visits };
    const aims = new Map<string, Aim>();
    for (const [visit, point] of pointsOf(visits.slice(from)))
      for (const kind of kindsAt(visit.point, this.#kinds)) {
        if (point === null || !canStrike(kind, visit)) continue;
        if (kind === "stall" && isOfLibrary(visit)) continue;
        const goal = { role: this.#coverage.roleOf(visit), point, kind };
        const known = aims.get(keyOf(goal));
        if (known === undefined) aims.set(keyOf(goal), { ...goal, recording, visits: [visit] });
        else known.visits.push(visit);
      }
    return [...aims.values()].sort((one, other) => rankOf(one) - rankOf(other));
  }

  /** Returns null if the fault has missed. */
  *#strike(aim: Aim, visit: Visit): Plans<Recording | null> {
    const before = aim.recording.plan;
    let run: Recording | null = null;
    for (const variant of listVariants(aim.kind)) {
      const faults = [...before.faults, { ...faultAt(aim, visit), ...variant }];
      const { plan, visits, struck } = yield { ...before, faults };
      if (!struck.includes(plan.faults.at(-1) as AppFault)) continue;
      this.#coverage.markStruck(aim);
      run = { plan, visits };
    }
    return run;
  }
}

/** The visit after this share of all; null if an earlier share has had it. */
function visitAt({ visits }: Aim, share: number): Visit | null {
  const nth = Math.floor(share * (visits.length - 1));
  return share > 0 && nth === 0 ? null : (visits[nth] as Visit);
}

/** The index of the visit at which the first fault has struck. */
function faultIn({ visits }: Recording): number {
  return visits.findIndex(({ struck }) => struck !== undefined);
}

/** A client library's timer stands for no call, so there is nothing to hold back. */
function isOfLibrary({ point, site }: Visit): boolean {
  return point === "timer" && site === undefined;
}

/** Crashes come first, and the timers of client libraries last. */
function rankOf({ visits: [visit], kind }: Aim): number {
  if (isOfLibrary(visit)) return 100;
  return (POINT_ORDER.indexOf(visit.point) + 1 || 50) + (kind === "crash" ? 0 : 10);
}

function faultAt({ kind, recording: { plan, visits } }: Aim, visit: Visit): SweptFault {
  const { process, point: at, site, ms } = visit;
  // A fault that counts from the start survives more changes of the program, but it waits only AIM_MS.
  const atMs = ms < AIM_MS - LEAD_MS ? 0 : Math.floor((ms - LEAD_MS) / 1000) * 1000;
  const mark = at === "mark" && { mark: site as string };
  const fault = { kind, process, at, ...mark, atMs, ...sweptDurationOf(kind, plan.faults.length) };
  const earlier = visits
    .slice(0, visits.indexOf(visit))
    .filter((each) => each.ms >= atMs && each.site === site && isCounted(fault, each));
  return { ...fault, nth: earlier.length + 1, only: { site } };
}
