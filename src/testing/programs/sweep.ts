// Chooses the faults of each run from the habits of a program. The plans that find most bugs come
// first, so that a failure is reported early.

import { type Fault, formatFault, type Kind, type Plan } from "./faults.ts";
import type { Habits, VisitedPoint } from "./habits.ts";

/** A point with at most this many visits gets a crash at each. Bugs of order need that. */
const EVERY_VISIT_MAX = 30;
/** Other points get crashes at these shares of their visits, besides the first, middle and last. */
const SAMPLED_VISITS = [0.13, 0.29, 0.71, 0.89];
const TIMED = { crashes: 12, pauses: 6 };
/** A first commit that takes longer than this, and than half of the work, is made by a timer. */
const COMMIT_TIMER_MS_MIN = 500;
/** The send timeout that the manual advises for tests. */
const SHORT_OUTAGE_MS = 2000;
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;
const [FIRST, MIDDLE, LAST] = [0, 0.5, 1];

export function planSweep(habits: Habits): Plan[] {
  const { points, start, groups } = habits;
  const pointsAt = (...names: string[]): VisitedPoint[] =>
    points.filter(({ at }) => names.includes(at));
  const marks = pointsAt("mark");
  const requests = pointsAt("before-append", "before-commit");
  const answers = pointsAt("after-append", "after-commit");
  const crashPoints = [...marks, ...answers, ...requests];
  const orFetches = (some: VisitedPoint[]): VisitedPoint[] =>
    some.length > 0 ? some : pointsAt("after-fetch");
  const spread = (kind: Kind, count: number): Plan[] =>
    sharesOf(count).map((share) => [timed(kind, habits, share)]);
  // Only a group shows that the program is meant to run twice.
  const ifShared = (plans: Plan[]): Plan[] => (groups > 0 ? plans : []);
  const plans: Plan[] = [
    ...strike("crash", crashPoints, MIDDLE, FIRST),
    ...ifShared(strike("pause", marks, FIRST, MIDDLE, LAST)),
    ...timerCommits(habits, marks),
    ...strike("no-answers", orFetches(answers), MIDDLE),
    ...spread("crash", TIMED.crashes),
    ...ifShared([...strike("pause", requests, MIDDLE), ...spread("pause", TIMED.pauses)]),
    ...strike("disconnected", orFetches(requests), MIDDLE),
    ...shortOutages(pointsAt("before-append")),
    ...strike("cut-off", orFetches(requests), MIDDLE),
    ...strike("deploy", marks, MIDDLE),
    ...spread("deploy", 1),
    ...strike("leader-crash", answers.length > 0 ? answers : [start], MIDDLE),
    ...ifShared(returns(habits, crashPoints)),
    ...crashPoints.flatMap(crashesAt),
  ];
  return [...new Map(plans.map((plan) => [plan.map(formatFault).join(), plan])).values()];
}

function visit(kind: Kind, { at, site, visits }: VisitedPoint, share: number): Fault {
  return { kind, at, site, nth: Math.max(1, Math.round(share * visits)) };
}

function timed(kind: Kind, { start, workMs }: Habits, share: number): Fault {
  return { ...visit(kind, start, FIRST), afterMs: Math.max(1, Math.round(share * workMs)) };
}

function strike(kind: Kind, points: readonly VisitedPoint[], ...shares: number[]): Plan[] {
  return shares.flatMap((share) => points.map((point) => [visit(kind, point, share)]));
}

/** A long outage also fails the next commit. The program then restarts, which hides a send that it has lost. */
function shortOutages(appends: readonly VisitedPoint[]): Plan[] {
  return [FIRST, MIDDLE].flatMap((share) =>
    appends.map((point) => [{ ...visit("disconnected", point, share), forMs: SHORT_OUTAGE_MS }]),
  );
}

function crashesAt(point: VisitedPoint): Plan[] {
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
function timerCommits(habits: Habits, marks: readonly VisitedPoint[]): Plan[] {
  const { points, start, workMs } = habits;
  const commit = points.find(({ at }) => at === "after-commit");
  if (commit === undefined) return [];
  const dueMs = Math.round(commit.firstAt - start.firstAt);
  if (dueMs < Math.max(COMMIT_TIMER_MS_MIN, workMs / 2)) return [];
  const overdueMs = dueMs + 1000;
  const pauses: Fault[] = [
    ...marks.map((mark) => ({ ...visit("pause", mark, MIDDLE), forMs: overdueMs })),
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
function returns(habits: Habits, points: readonly VisitedPoint[]): Plan[] {
  const frequent = points.find(({ visits }) => visits >= 8);
  const aim = (kind: Kind, share: number): Fault =>
    frequent ? visit(kind, frequent, share) : timed(kind, habits, share);
  // The second instance may take the partitions in another order, so it crashes early or late.
  return [0.25, 0.35, 0.45, 0.75, 0.85, 0.95].map((share) => [
    aim("pause", 0.19),
    aim("crash", share),
  ]);
}
