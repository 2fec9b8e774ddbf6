// Chooses the faults of each run from the habits of a program. The plans that find most bugs come
// first, so that a failure is reported early.

import {
  formatFault,
  type ProgramFault,
  type ProgramFaultKind,
  type ProgramFaultPlan,
  STALL_MS,
} from "./faults.ts";
import type { Habits, VisitedPoint } from "./habits.ts";

/** A point with at most this many visits gets a crash at each. Bugs of order need that. */
const EVERY_VISIT_MAX = 30;
/** Other points get crashes at these shares of their visits, besides the first, middle and last. */
const SAMPLED_VISITS = [0.13, 0.29, 0.71, 0.89];
/** Faults that go by time look for the effects that are no points. Few are left if calls are points. */
const TIMED = { blind: { crashes: 12, pauses: 6 }, withCalls: { crashes: 4, pauses: 2 } };
/** Faults strike at most this many calls in a row. */
const ROW_MAX = { crashes: 10, others: 5 };
/** One outage of each backend is this many times as long. By default it outlasts a pool's usual 30 s. */
export const LONG_OUTAGE_FACTOR = 8;
/** A first commit that takes longer than this, and than half of the work, is made by a timer. */
const COMMIT_TIMER_MS_MIN = 500;
/** The send timeout that the manual advises for tests. */
const SHORT_OUTAGE_MS = 2000;
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;
const [FIRST, MIDDLE, LATE, LAST] = [0, 0.5, 0.8, 1];

export function planSweep(habits: Habits, outageMs: number): ProgramFaultPlan[] {
  const { points, start, groups, transactions } = habits;
  const pointsAt = (...names: string[]): VisitedPoint[] =>
    points.filter(({ at }) => names.includes(at));
  const marks = pointsAt("mark");
  const requests = pointsAt("before-append", "before-commit");
  const answers = pointsAt("after-append", "after-commit");
  const appends = pointsAt("before-append");
  const calls = pointsAt("before-call");
  const hasCalls = calls.length > 0;
  const crashPoints = [...marks, ...calls, ...answers, ...requests];
  const counts = hasCalls ? TIMED.withCalls : TIMED.blind;
  const orFetches = (some: VisitedPoint[]): VisitedPoint[] =>
    some.length > 0 ? some : pointsAt("after-fetch");
  const spread = (kind: ProgramFaultKind, count: number): ProgramFaultPlan[] =>
    sharesOf(count).map((share) => [timed(kind, habits, share)]);
  // Only a group shows that the program is meant to run twice.
  const ifShared = (plans: ProgramFaultPlan[]): ProgramFaultPlan[] => (groups > 0 ? plans : []);
  const plans: ProgramFaultPlan[] = [
    ...stalls(habits, [...calls, ...marks, ...appends]),
    ...strike("crash", crashPoints, MIDDLE, FIRST),
    ...strike("disconnected", calls, FIRST),
    ...inARow("disconnected", calls, habits),
    ...inARow("crash", calls, habits),
    ...inARow("no-answers", pointsAt("after-call"), habits),
    ...ifShared([
      ...inARow("pause", calls, habits),
      ...strike("pause", marks, FIRST, MIDDLE, LAST),
    ]),
    ...(hasCalls ? [] : timerCommits(habits)),
    ...strike("no-answers", orFetches(answers), MIDDLE),
    ...spread("crash", counts.crashes),
    ...ifShared([...strike("pause", requests, MIDDLE), ...spread("pause", counts.pauses)]),
    ...ifShared(transactions === "long" ? strike("long-pause", requests, MIDDLE) : []),
    ...(transactions === "none" ? [] : strike("transaction-timeout", requests, MIDDLE)),
    ...strike("disconnected", orFetches(requests), MIDDLE),
    ...shortOutages(appends),
    ...strike("cut-off", orFetches(requests), MIDDLE),
    ...strike("deploy", [...marks, ...calls], MIDDLE),
    ...spread("deploy", 1),
    ...strike("leader-crash", answers.length > 0 ? answers : [start], MIDDLE),
    ...lasting(LONG_OUTAGE_FACTOR * outageMs, strike("disconnected", calls, MIDDLE)),
    ...ifShared(returns(habits, crashPoints)),
    // A crash before the next call leaves the same state as one after a commit.
    ...crashPoints.filter(({ at }) => !hasCalls || at !== "after-commit").flatMap(crashesAt),
  ];
  return [...new Map(plans.map((plan) => [plan.map(formatFault).join(), plan])).values()];
}

function visit(
  kind: ProgramFaultKind,
  { at, site, visits }: VisitedPoint,
  share: number,
): ProgramFault {
  return { kind, at, site, nth: Math.max(1, Math.round(share * visits)) };
}

function timed(kind: ProgramFaultKind, { start, workMs }: Habits, share: number): ProgramFault {
  return { ...visit(kind, start, FIRST), afterMs: Math.max(1, Math.round(share * workMs)) };
}

function strike(
  kind: ProgramFaultKind,
  points: readonly VisitedPoint[],
  ...shares: number[]
): ProgramFaultPlan[] {
  return shares.flatMap((share) => points.map((point) => [visit(kind, point, share)]));
}

function lasting(forMs: number, plans: readonly ProgramFaultPlan[]): ProgramFaultPlan[] {
  return plans.map((plan) => plan.map((fault) => ({ ...fault, forMs })));
}

/** Strikes each call that one record needs, such as BEGIN, two writes and COMMIT. */
function inARow(
  kind: ProgramFaultKind,
  points: readonly VisitedPoint[],
  { records }: Habits,
): ProgramFaultPlan[] {
  const max = kind === "crash" ? ROW_MAX.crashes : ROW_MAX.others;
  return points.flatMap(({ at, site, visits }) => {
    // With fewer calls than records, the program works in batches of an unknown size.
    const length = Math.min(max, visits, visits < records ? max : Math.ceil(visits / records));
    const first = 1 + Math.floor((visits - length) / 2);
    return Array.from({ length }, (_, nth) => [{ kind, at, site, nth: first + nth }]);
  });
}

/** The time from the start of the work to the first commit, or 0. */
function firstCommitMsOf({ points, start }: Habits): number {
  const commit = points.find(({ at }) => at === "after-commit") ?? start;
  return Math.round(commit.firstAt - start.firstAt);
}

/** Holds some work until a commit is overdue. Commits by hand can hide that a timer commits too. */
function stalls(habits: Habits, held: readonly VisitedPoint[]): ProgramFaultPlan[] {
  const plans = strike("stall", held, MIDDLE, FIRST, LATE);
  const overdueMs = firstCommitMsOf(habits) + 1000;
  return overdueMs > STALL_MS ? lasting(overdueMs, plans) : plans;
}

/** A long outage also fails the next commit. The program then restarts, which hides a send that it has lost. */
function shortOutages(appends: readonly VisitedPoint[]): ProgramFaultPlan[] {
  return lasting(SHORT_OUTAGE_MS, strike("disconnected", appends, FIRST, MIDDLE));
}

function crashesAt(point: VisitedPoint): ProgramFaultPlan[] {
  const { visits } = point;
  if (visits > EVERY_VISIT_MAX) return strike("crash", [point], LAST, ...SAMPLED_VISITS);
  return strike(
    "crash",
    [point],
    ...Array.from({ length: visits }, (_, nth) => (nth + 1) / visits),
  );
}

/**
 * Spreads moments over the work. Even steps could meet the same line of a loop each time. Most
 * moments are early, because the check slows the recorded run down.
 */
function sharesOf(count: number): number[] {
  return Array.from({ length: count }, (_, nth) => 0.9 * (((nth + 1) * GOLDEN_RATIO) % 1) ** 1.5);
}

/**
 * Crashes at a commit that a timer makes in the middle of the work. A short test is done before
 * that timer fires, so a pause delays the work first.
 */
function timerCommits(habits: Habits): ProgramFaultPlan[] {
  const { points, workMs } = habits;
  const commit = points.find(({ at }) => at === "after-commit");
  if (commit === undefined) return [];
  const dueMs = firstCommitMsOf(habits);
  if (dueMs < Math.max(COMMIT_TIMER_MS_MIN, workMs / 2)) return [];
  const overdueMs = dueMs + 1000;
  const pauses: ProgramFault[] = [
    // The timer fires a little after these pauses.
    ...[0.3, 0.45, 0.6].map((share) => ({
      ...timed("pause", habits, share / 4),
      forMs: Math.max(1, Math.round(dueMs - share * workMs)),
    })),
    // It fires at the end of these, even if its interval varies.
    ...sharesOf(2).map((share) => ({ ...timed("pause", habits, share), forMs: overdueMs })),
  ];
  return pauses.map((pause) => [pause, visit("crash", commit, FIRST)]);
}

/** Crashes the second instance half-way, so that the first gets partitions back that have moved on. */
function returns(habits: Habits, points: readonly VisitedPoint[]): ProgramFaultPlan[] {
  const frequent = points.find(({ visits }) => visits >= 8);
  const aim = (kind: ProgramFaultKind, share: number): ProgramFault =>
    frequent ? visit(kind, frequent, share) : timed(kind, habits, share);
  // The second instance may take the partitions in another order, so it crashes early or late.
  return [0.25, 0.35, 0.45, 0.75, 0.85, 0.95].map((share) => [
    aim("pause", 0.19),
    aim("crash", share),
  ]);
}
