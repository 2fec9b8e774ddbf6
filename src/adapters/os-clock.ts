// The Clock port for real time: the process's monotonic clock and one timer of the event loop. The
// simulator's counterpart is sim/world/sim-clock.ts.
//
// The alarm does not ring from the timer itself. Suppose the process was paused for a second while
// the leader's heartbeat arrived in the socket. Node runs due timers before it polls sockets, so
// the alarm would start an election against a healthy leader. Instead, the clock notes that the
// alarm is due, lets the loop poll once, and then rings. If the poll finds hundreds of calls, that
// takes long, so the inbox is notified at once (`fellDue`) and a leader's heartbeat need not wait.
//
// A ring that was requested with `wakeSoon` waits until all ready sockets have been read, so that
// many messages share one turn, one write and one sync. A message that arrives alone is handled at
// once, and the response leaves in the same round of the loop.

import { assert } from "../core/base/assert.ts";
import { type Instant, NEVER, type WallMs } from "../core/base/ids.ts";
import type { Clock, ClockInbox } from "../core/ports/clock.ts";

/** setTimeout turns a longer delay into 1 ms (Node's TIMEOUT_MAX). */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** After this many rings at once, the next one waits until the sockets were polled. */
const AT_ONCE_MAX = 3;
/**
 * With more requests than this before one ring, the clock is under load. One append on a leader may
 * make four: for the write, its sync, and two followers' responses.
 */
const LONE_MAX = 4;
/** The load is considered over after this many quiet rings. */
const RINGS_UNDER_LOAD = 64;
/** In microseconds. An alarm that is due this soon waits for the poll. */
const DUE_MARGIN = 100;
/** In microseconds. A timer is kept if it rings at most this long before the alarm. */
const TIMER_EARLY_MAX = 20_000;

export class OsClock implements Clock {
  #inbox: ClockInbox | null = null;
  /** When the alarm is due. NEVER if none is set. */
  #alarmAt: Instant = NEVER;
  /** The alarm was found due, and the loop polls its sockets before the next #check. */
  #dueSeen = false;
  #soonAsked = false;
  /** Calls of `wakeSoon` since the last ring. */
  #askers = 0;
  #underLoad = 0;
  #atOnceAsked = false;
  #atOnceLeft = AT_ONCE_MAX;
  #timer: NodeJS.Timeout | null = null;
  /** The alarm for which the timer was set. */
  #timerAt: Instant = NEVER;
  #immediate: NodeJS.Immediate | null = null;
  readonly #beforeRing = new Set<() => void>();
  /** What the node gets now is handled by this turn, and needs no other one. */
  #isTurnBeginning = false;
  #closed = false;

  now(): Instant {
    const [seconds, nanoseconds] = process.hrtime();
    return (seconds * 1_000_000 + Math.floor(nanoseconds / 1000)) as Instant;
  }

  wall(): WallMs {
    return Date.now() as WallMs;
  }

  attach(inbox: ClockInbox): void {
    assert(this.#inbox === null, "a clock has one inbox");
    this.#inbox = inbox;
  }

  wakeAt(at: Instant): void {
    if (this.#closed) return;
    // An alarm that `fellDue` sets again for the same time still waits for the same poll.
    if (at !== this.#alarmAt) this.#dueSeen = false;
    // PERF: most turns of a single node leave the alarm as it is.
    else if (this.#timer !== null) return;
    this.#alarmAt = at;
    this.#arm();
  }

  wakeSoon(): void {
    if (this.#closed || this.#isTurnBeginning) return;
    this.#soonAsked = true;
    this.#askers++;
    if (this.#underLoad > 0 || this.#atOnceLeft === 0) this.#checkLater();
    else if (!this.#atOnceAsked) {
      this.#atOnceAsked = true;
      queueMicrotask(this.#ringAtOnce);
    }
  }

  /** As `wakeSoon`, and runs `run` once before the node's turn. */
  beforeTurn(run: () => void): void {
    this.#beforeRing.add(run);
    if (this.#closed) this.#runBeforeRing();
    else this.wakeSoon();
  }

  /** Stops the clock for good and lets the process end. Call it after the node has stopped. */
  close(): void {
    this.#closed = true;
    this.#alarmAt = NEVER;
    this.#soonAsked = false;
    this.#stopTimer();
    if (this.#immediate !== null) clearImmediate(this.#immediate);
    this.#immediate = null;
    this.#runBeforeRing();
  }

  /** Runs in a microtask, after the caller of `wakeSoon` has returned. */
  readonly #ringAtOnce = (): void => {
    this.#atOnceAsked = false;
    if (!this.#soonAsked) return;
    // The turn would let time pass before the ready sockets are read.
    if (this.#alarmAt <= this.now() + DUE_MARGIN) this.#checkLater();
    else {
      this.#atOnceLeft--;
      this.#ring();
    }
  };

  #arm(): void {
    const micros = this.#alarmAt - this.now();
    // PERF: under load nearly every turn moves the alarm a little later. The timer stays then, and
    // is set again when it rings too early.
    const lateBy = this.#alarmAt - this.#timerAt;
    if (this.#timer !== null && micros > 0 && lateBy >= 0 && lateBy <= TIMER_EARLY_MAX) return;
    this.#stopTimer();
    if (this.#alarmAt === NEVER) return;
    if (micros <= 0) {
      this.#checkLater();
      return;
    }
    const delayMs = Math.min(Math.ceil(micros / 1000), TIMER_MS_MAX);
    this.#timerAt = this.#alarmAt;
    this.#timer = setTimeout(() => this.#timerRang(), delayMs);
  }

  #timerRang(): void {
    this.#timer = null;
    // A timer may fire early, because the loop counts from the start of its round. Delays over
    // TIMER_MS_MAX are waited for in parts.
    if (this.now() < this.#alarmAt) {
      this.#arm();
      return;
    }
    // The loop runs timers, then polls, then runs immediates: the sockets are read before #check.
    this.#noticeDue();
  }

  /** The alarm rings after the next poll. */
  #noticeDue(): void {
    this.#dueSeen = true;
    this.#checkLater();
    if (this.#inbox?.fellDue === undefined) return;
    this.#beginTurn();
    this.#inbox.fellDue();
  }

  #checkLater(): void {
    this.#immediate ??= setImmediate(() => this.#check());
  }

  /** Runs in the loop's check phase, just after a poll. */
  #check(): void {
    this.#immediate = null;
    this.#atOnceLeft = AT_ONCE_MAX;
    const due = this.#alarmAt <= this.now();
    if (due && !this.#dueSeen) {
      // It may have become due after this round's poll, so wait one more round. This also delays
      // `wakeSoon`, because its turn would let the same time pass.
      this.#noticeDue();
      return;
    }
    if (due) {
      this.#alarmAt = NEVER;
      this.#dueSeen = false;
      this.#stopTimer();
    } else if (!this.#soonAsked) {
      return;
    }
    this.#ring();
  }

  #ring(): void {
    this.#beginTurn();
    assert(this.#inbox !== null, "a clock rings for its inbox: attach one first");
    this.#inbox.alarm();
  }

  #runBeforeRing(): void {
    if (this.#beforeRing.size === 0) return;
    // A task may fail a request, whose caller then adds the next task. The loop runs that too.
    for (const run of this.#beforeRing) {
      this.#beforeRing.delete(run);
      run();
    }
  }

  /** Updates #underLoad and starts to count anew. */
  #beginTurn(): void {
    this.#isTurnBeginning = true;
    this.#runBeforeRing();
    this.#isTurnBeginning = false;
    if (this.#askers > LONE_MAX) this.#underLoad = RINGS_UNDER_LOAD;
    else if (this.#underLoad > 0) this.#underLoad--;
    this.#askers = 0;
    this.#soonAsked = false;
  }

  #stopTimer(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }
}
