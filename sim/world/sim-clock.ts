// The clock of one life of a node, as src/core/ports/clock.ts describes it: a monotonic clock with a
// drift, a wall clock that may be wrong, and two alarms.

import { assert } from "../../src/core/base/assert.ts";
import { type Instant, NEVER, type WallMs } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Clock, ClockInbox } from "../../src/core/ports/clock.ts";
import { drawExponential } from "./exponential.ts";
import type { Timeline } from "./timeline.ts";

/** Every run starts at 2030-01-01 00:00 UTC. */
export const WALL_AT_START_MS = 1_893_456_000_000;
/** An operating system fires timers a little late. */
const LATENESS_MEAN_MICROS = 60;
/** Messages that arrive during a turn are handled together in the next one. */
const SOON_MEAN_MICROS = 15;

/** The wall clock of a computer. It goes on while the node is down, and faults change it. */
export class SimWall {
  readonly #timeline: Timeline;
  #aheadMs: number;
  /** What it shows while it stands still; null while it runs. */
  #frozenAt: WallMs | null = null;

  constructor(timeline: Timeline, aheadMs: number) {
    this.#timeline = timeline;
    this.#aheadMs = aheadMs;
  }

  get now(): WallMs {
    if (this.#frozenAt !== null) return this.#frozenAt;
    const elapsedMs = Math.floor(this.#timeline.now / 1000);
    // Linux has no time before 1970.
    return Math.max(0, WALL_AT_START_MS + elapsedMs + this.#aheadMs) as WallMs;
  }

  /** The clock's error, unless it stands still. */
  get aheadMs(): number {
    return this.#aheadMs;
  }

  step(byMs: number): void {
    this.#aheadMs += byMs;
  }

  freeze(): void {
    this.#frozenAt = this.now;
  }

  thaw(): void {
    this.#frozenAt = null;
  }
}

/** Called before and after each alarm. The program's turn is between the two. */
export interface ClockTurn {
  readonly rings: () => void;
  readonly rang: () => void;
}

export interface SimClockOptions extends ClockTurn {
  /** What the monotonic clock shows at the start of the run, in microseconds. */
  readonly origin: number;
  /** How much too fast it runs, in parts per million. */
  readonly driftPpm: number;
  readonly wall: SimWall;
  readonly prng: Prng;
  /** Whether it calls `fellDue` before each alarm, as the real clock does. */
  readonly announcesAlarms?: boolean | undefined;
}

export class SimClock implements Clock {
  readonly #timeline: Timeline;
  readonly #options: SimClockOptions;
  #inbox: ClockInbox | null = null;
  #isHalted = false;
  #isPaused = false;
  /** An alarm fired while the process was paused. */
  #hasMissed = false;
  /** When the alarm is due on the timeline; NEVER if it is not set. */
  #due: number = NEVER;
  /** When the timeline will next check whether the alarm is due. */
  #asksAt: number = NEVER;
  #isSoon = false;
  /** By this clock: the alarm that is set, and the last one that was announced. */
  #alarmAt: Instant = NEVER;
  #announcedAt: Instant = NEVER;
  // PERF: created once, and not for each event.
  readonly #soon = () => {
    this.#isSoon = false;
    this.#ring();
  };
  readonly #ask = () => this.#askNow();
  readonly #ringIfDue = () => {
    if (this.#due > this.#timeline.now) return;
    this.#due = NEVER;
    if (this.#options.announcesAlarms && this.#announcedAt !== this.#alarmAt) {
      this.#announcedAt = this.#alarmAt;
      // The alarm follows after the sockets were read, unless the program moves it meanwhile.
      this.wakeAt(this.#alarmAt);
      this.#ring("fellDue");
    } else this.#ring();
  };

  constructor(timeline: Timeline, options: SimClockOptions) {
    this.#timeline = timeline;
    this.#options = options;
  }

  now(): Instant {
    return this.#shownAt(this.#timeline.now);
  }

  wall(): WallMs {
    return this.#options.wall.now;
  }

  wakeAt(at: Instant): void {
    this.#alarmAt = at;
    this.#due = NEVER;
    if (at === NEVER) return;
    const lateness = drawExponential(this.#options.prng, LATENESS_MEAN_MICROS);
    this.#due = Math.max(this.#instantOf(at), this.#timeline.now) + lateness;
    this.#askAt(this.#due);
  }

  wakeSoon(): void {
    if (this.#isSoon) return;
    this.#isSoon = true;
    this.#timeline.after(drawExponential(this.#options.prng, SOON_MEAN_MICROS), this.#soon);
  }

  attach(inbox: ClockInbox): void {
    this.#inbox = inbox;
  }

  /** What this clock shows at an instant of the run. */
  #shownAt(instant: number): Instant {
    const { origin, driftPpm } = this.#options;
    return (origin + instant + Math.floor((instant * driftPpm) / 1_000_000)) as Instant;
  }

  /** The first instant of the run at which this clock shows `shown`. */
  #instantOf(shown: number): number {
    const { origin, driftPpm } = this.#options;
    let instant = Math.floor(((shown - origin) * 1_000_000) / (1_000_000 + driftPpm));
    while (this.#shownAt(instant) < shown) instant++;
    return instant;
  }

  /** The process stops. Alarms that fire meanwhile are handled when it resumes. */
  pause(): void {
    this.#isPaused = true;
  }

  /** The process resumes. What its sockets hold is read before the alarm. */
  resume(): void {
    this.#isPaused = false;
    if (!this.#hasMissed) return;
    this.#hasMissed = false;
    this.#timeline.after(0, () => this.#ring());
  }

  /** The node is gone; no alarm fires any more. */
  halt(): void {
    this.#isHalted = true;
  }

  /**
   * An alarm that is moved back, as every heartbeat does with the election timeout, causes no new
   * event.
   */
  #askAt(instant: number): void {
    if (this.#asksAt <= instant) return;
    this.#asksAt = instant;
    this.#timeline.at(instant, this.#ask);
  }

  #askNow(): void {
    const { now } = this.#timeline;
    if (this.#asksAt !== now) return;
    this.#asksAt = NEVER;
    // Messages of this instant go first, even if they were queued later.
    if (this.#due <= now) this.#timeline.after(0, this.#ringIfDue);
    else if (this.#due !== NEVER) this.#askAt(this.#due);
  }

  #ring(how: keyof ClockInbox = "alarm"): void {
    if (this.#isHalted) return;
    if (this.#isPaused) {
      this.#hasMissed = true;
      return;
    }
    assert(this.#inbox !== null, "attach an inbox before the clock rings");
    this.#options.rings();
    this.#inbox[how]?.();
    this.#options.rang();
  }
}
