// What a run without faults shows about a program. The sweep aims by it, and later runs use it to
// tell when the program is done.

import { describePoint, isCall, type Point } from "./faults.ts";

export interface VisitedPoint extends Point {
  visits: number;
  readonly firstAt: number;
}

export interface Habits {
  /** In the order of their first visits. */
  readonly points: readonly VisitedPoint[];
  /** The work begins at the first visit of this point. */
  readonly start: VisitedPoint;
  /** The time from there until the check passes. */
  readonly workMs: number;
  /** False if the first check has passed already. The work may then be much shorter than `workMs`. */
  readonly isWorkTimed: boolean;
  /** The duration of the whole run. */
  readonly runMs: number;
  /** Whether the program exits by itself when it is done. */
  readonly isJob: boolean;
  /** The number of groups that it joins. */
  readonly groups: number;
  /** Whether its committed offsets reach the ends of its topics. */
  readonly hasOffsets: boolean;
  /** It reads these topics without committing them, as a framework reads its changelog. */
  readonly uncommittedTopics: readonly string[];
  /** "long": by the program's timeouts, a transaction outlasts the session. */
  readonly transactions: "none" | "short" | "long";
  /** The number of records in the topic where the work begins. */
  readonly records: number;
  /** No more work is expected after a silence of this length. */
  readonly quietMs: number;
}

/** A silence must be this many times as long as any that the program has shown at work. */
const SILENCE_FACTOR = 3;

/** Counts the points that the instances of one run reach. */
export class Visits {
  /** The last point that was no call. */
  last: Point | null = null;
  /** Calls after the work are only polls and pings, and are not counted. */
  isWorkDone = false;
  readonly #points = new Map<string, VisitedPoint>();
  readonly #startedAt = performance.now();
  #lastAt = this.#startedAt;
  #longestGapMs = 0;
  /** The longest gap before an append or a mark. A timer may cause those, with no lag to show it. */
  #longestWorkGapMs = 0;

  get points(): VisitedPoint[] {
    return [...this.#points.values()];
  }

  /** The point where the work begins. Needs at least one visit. */
  get start(): VisitedPoint {
    const { points } = this;
    return points.find(({ at }) => at === "after-fetch") ?? (points[0] as VisitedPoint);
  }

  add(point: Point): void {
    if (isCall(point) && this.isWorkDone) return;
    const now = performance.now();
    const name = describePoint(point);
    const visited = this.#points.get(name) ?? { ...point, visits: 0, firstAt: now };
    visited.visits++;
    this.#points.set(name, visited);
    if (isCall(point)) return;
    this.#longestGapMs = Math.max(this.#longestGapMs, now - this.#lastAt);
    if (this.last !== null && (point.at === "before-append" || point.at === "mark"))
      this.#longestWorkGapMs = Math.max(this.#longestWorkGapMs, now - this.#lastAt);
    this.#lastAt = now;
    this.last = point;
  }

  /** Needs at least one visit. The check began to pass at about `doneAt`. */
  habits(
    doneAt: number,
    shape: Omit<Habits, "points" | "start" | "workMs" | "runMs" | "quietMs">,
  ): Habits {
    const { points, start } = this;
    // Offsets show that a fetch or a commit is still to come, however long it takes.
    const gapMs = shape.hasOffsets ? this.#longestWorkGapMs : this.#longestGapMs;
    const silenceMs = Math.max(doneAt - this.#lastAt, gapMs);
    return {
      ...shape,
      points,
      start,
      workMs: Math.max(1, Math.round(doneAt - start.firstAt)),
      runMs: performance.now() - this.#startedAt,
      quietMs: SILENCE_FACTOR * silenceMs,
    };
  }
}
