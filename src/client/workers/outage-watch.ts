// A circuit breaker that tells an outage from bad records by counting, for errors that do not say which
// it is. lost-dependencies.ts holds the records whose error does. A record that has used up its retries
// counts as bad if:
//
// - it has failed again after another call succeeded, so the handler can work; or
// - few different records have failed since the last success; or
// - nothing has succeeded for `outagePatienceMs`; or
// - it has the *turn*: while nothing succeeds, one record is set aside after each pause, which doubles.
//   That gets past a short run of bad records, and costs few letters in a real outage. Records of retry
//   topics have turns of their own, or those that were just set aside would use up the next ones.
//
// Otherwise it is *held*, and tried again. If that fails too, and no slower call is still running, the
// worker is in an outage, and gate.ts lets one call begin at a time. A success proves only that the handler
// worked when the call began: a slow call may have used the database before it went down.
//
// Until it is known which it is (the *verdict*), only a few of many failing records get quick retries.
// The others still get their first call, because a success after a run of bad records blames only those
// that failed before it.
//
// A *tick* is a logical clock for the starts and ends of calls, which real time may be too coarse to
// order.

import { setBounded } from "../../core/base/bounded-map.ts";
import { untilAborted } from "../abort-signals.ts";
import type { MemberClock } from "../groups/member-ports.ts";

/** The most records that are set aside before an outage is detected. */
export const ASIDE_MAX = 10;
/** Failures with a longer pause between them are unrelated. */
export const RELATED_MS = 600_000;
/** The pause before the first turn. */
const TURN_PAUSE_MS = 1000;
/** The pause between two probes is a quarter of the outage so far, within these bounds. */
const PROBE_PAUSE_MS_MIN = 100;
const PROBE_PAUSE_MS_MAX = 5000;
/** The longest wait for a verdict. The records that are retried may never bring one. */
const VERDICT_MS_MAX = 5000;

export interface Outage {
  /** The failure that has begun it. */
  readonly error: unknown;
}

/** What was known when a call began. */
export interface CallStart {
  readonly tick: number;
  readonly provenTick: number;
  readonly atMs: number;
}

/** The failures of one record. Only the watch reads and writes it. */
export class FailureHistory {
  /** The ticks of its first and last failure, and of when it was last held; 0 for never. */
  firstTick = 0;
  lastTick = 0;
  heldTick = 0;
  /** The last streak that it has failed in. */
  streak: Streak | null = null;
}

/** Failures of more than ASIDE_MAX records with no success between them. */
interface Streak {
  lastTick: number;
  /** The records whose quick retries go on, at most ASIDE_MAX + 1. */
  readonly samples: Set<FailureHistory>;
}

/** A period in which records were held and none succeeded. */
interface Wait {
  readonly sinceMs: number;
  readonly turns: Readonly<Record<RecordSource, TurnSchedule>>;
}

/** Whether a record was read from its own topic, or from a retry topic. */
type RecordSource = "topic" | "retries";

interface TurnSchedule {
  atMs: number;
  pauseMs: number;
}

export class OutageWatch {
  readonly #clock: MemberClock;
  readonly #patienceMs: number;
  readonly #changed: (outage: Outage | null) => void;
  #tick = 0;
  /** When the last success ended, and the latest time at which a successful call began. */
  #succeededTick = 0;
  #provenTick = 0;
  /** The tick of the last failure of each of the ASIDE_MAX + 1 most recently failed records, oldest first. */
  readonly #recent = new Map<string, number>();
  #failedMs = -Infinity;
  #streak: Streak | null = null;
  /** Failures up to this tick are blamed on an outage, because one of its records has succeeded since. */
  #excusedTick = 0;
  #heldTick = 0;
  #wait: Wait | null = null;
  /** The calls that have not ended, oldest first. */
  readonly #running = new Set<CallStart>();
  #outage: { readonly sinceMs: number; probeAtMs: number } | null = null;
  #outageEndTick = 0;
  /** Wakes the records that wait for a verdict. */
  readonly #waiting = new Set<() => void>();

  constructor(clock: MemberClock, patienceMs: number, changed: (outage: Outage | null) => void) {
    this.#clock = clock;
    this.#patienceMs = patienceMs;
    this.#changed = changed;
  }

  /** When the next probe is due; null unless there is an outage. */
  get probeAtMs(): number | null {
    return this.#outage?.probeAtMs ?? null;
  }

  /** Must be followed by `ended`. */
  begin(): CallStart {
    const call = { tick: ++this.#tick, provenTick: this.#provenTick, atMs: this.#clock.now() };
    this.#running.add(call);
    return call;
  }

  ended(call: CallStart): void {
    this.#running.delete(call);
  }

  /** Whether the record last failed during or before an outage. Its retries then start again. */
  hasMetOutage({ lastTick }: FailureHistory): boolean {
    return lastTick > 0 && (this.#outage !== null || lastTick <= this.#outageEndTick);
  }

  succeeded(call: CallStart, { streak }: FailureHistory): void {
    this.#succeededTick = ++this.#tick;
    this.#provenTick = Math.max(this.#provenTick, call.tick);
    if (streak !== null) this.#excusedTick = Math.max(this.#excusedTick, streak.lastTick);
    this.#streak = null;
    this.#wait = null;
    this.endOutage();
    this.#announceVerdict();
  }

  /** Counts a retryable failure. `record` identifies the record across its retry topics. */
  failed(call: CallStart, history: FailureHistory, record: string): void {
    const [tick, nowMs] = [++this.#tick, this.#clock.now()];
    this.#forgetUnrelated(call);
    this.#failedMs = nowMs;
    setBounded(this.#recent, record, tick, ASIDE_MAX + 1);
    if (history.firstTick <= this.#excusedTick) history.firstTick = tick;
    history.lastTick = tick;
    if (this.#haveManyFailedSince(this.#succeededTick)) {
      this.#streak ??= { lastTick: tick, samples: new Set() };
      this.#streak.lastTick = tick;
      history.streak = this.#streak;
    }
    if (this.#outage === null) return;
    const pauseMs = Math.max(PROBE_PAUSE_MS_MIN, (nowMs - this.#outage.sinceMs) / 4);
    const turnsInMs = Object.values(this.#wait?.turns ?? {})
      .map(({ atMs }) => Math.ceil(atMs - nowMs))
      .filter((ms) => ms > 0);
    this.#outage.probeAtMs = nowMs + Math.min(pauseMs, PROBE_PAUSE_MS_MAX, ...turnsInMs);
    if (this.#isPatienceOver()) this.endOutage();
  }

  /**
   * Delays the quick retry of one of many failing records, until a call succeeds or an outage begins.
   * Retrying a few samples is enough to tell which. Null if the record need not wait.
   */
  awaitVerdict(
    call: CallStart,
    history: FailureHistory,
    ending: AbortSignal,
  ): Promise<void> | null {
    const { streak } = history;
    if (streak?.lastTick !== history.lastTick || this.#outage !== null) return null;
    if (call.provenTick > history.firstTick || this.#isPatienceOver()) return null;
    if (streak.samples.size <= ASIDE_MAX) streak.samples.add(history);
    if (streak.samples.has(history)) return null;
    return untilAborted([ending], (wake) => {
      const cancel = this.#clock.alarm(Math.min(VERDICT_MS_MAX, this.#patienceMs), wake);
      this.#waiting.add(wake);
      return () => {
        cancel();
        this.#waiting.delete(wake);
      };
    });
  }

  /** Whether to hold a record that has just failed its last retry. False if it may be set aside. */
  holds(call: CallStart, history: FailureHistory, error: unknown): boolean {
    if (call.provenTick > history.firstTick) return false;
    // A call that began during an outage may fail only after the outage has ended.
    const isDoubtful = this.#heldTick > call.tick || this.#outageEndTick > call.tick;
    if (!isDoubtful && !this.#haveManyFailedSince(this.#provenTick)) return false;
    const nowMs = this.#clock.now();
    this.#wait ??= beginWait(nowMs);
    if (this.#isPatienceOver()) return false;
    const isHeldAgain = history.heldTick > this.#succeededTick;
    history.heldTick = ++this.#tick;
    this.#heldTick = history.heldTick;
    if (isHeldAgain && this.#outage === null && !this.#hasSlowerCallThan(call)) {
      this.#outage = { sinceMs: nowMs, probeAtMs: nowMs };
      this.#changed({ error });
      this.#announceVerdict();
    }
    return true;
  }

  /** Whether a record may be set aside although nothing succeeds. The next probe then follows at once. */
  takeTurn(source: RecordSource): boolean {
    const [turn, nowMs] = [this.#wait?.turns[source], this.#clock.now()];
    if (turn === undefined || nowMs < turn.atMs) return false;
    turn.pauseMs *= 2;
    turn.atMs = nowMs + turn.pauseMs;
    if (this.#outage !== null) this.#outage.probeAtMs = nowMs;
    return true;
  }

  /** Ends the outage, which opens the gate. If failures go on, the next one inherits the remaining patience. */
  endOutage(): void {
    if (this.#outage === null) return;
    this.#outage = null;
    this.#outageEndTick = ++this.#tick;
    this.#changed(null);
  }

  #announceVerdict(): void {
    for (const wake of this.#waiting) wake();
  }

  #haveManyFailedSince(tick: number): boolean {
    return this.#recent.size > ASIDE_MAX && (this.#recent.values().next().value as number) > tick;
  }

  #hasSlowerCallThan({ tick }: CallStart): boolean {
    return (this.#running.values().next().value?.tick ?? Infinity) < tick;
  }

  #isPatienceOver(): boolean {
    return this.#wait !== null && this.#clock.now() - this.#wait.sinceMs >= this.#patienceMs;
  }

  /**
   * Forgets failures older than RELATED_MS, so a bad record is again a lone one, and an outage gets its
   * full patience.
   */
  #forgetUnrelated({ atMs }: CallStart): void {
    if (atMs - this.#failedMs <= RELATED_MS) return;
    // A pause in the middle of an outage does not end it.
    if (this.#outage === null) this.#recent.clear();
    this.#wait = this.#outage === null ? null : beginWait(atMs);
  }
}

function beginWait(sinceMs: number): Wait {
  const first = { atMs: sinceMs + TURN_PAUSE_MS, pauseMs: TURN_PAUSE_MS };
  return { sinceMs, turns: { topic: first, retries: { ...first } } };
}
