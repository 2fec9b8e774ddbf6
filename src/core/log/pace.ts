// Divides the log's background work into short steps with rests between them: adopting segments,
// merging, compacting and scrubbing. An append needs several turns on two nodes, and each of those
// may wait for one step. A step never ends inside a batch.

import { after, type Instant, type Micros, millis, NEVER } from "../base/ids.ts";
import type { Entry, EntryHead } from "../entries/entry.ts";
import { recordsAtMost, unpackedLengthOf } from "../entries/entry-records.ts";
import { type Flow, FlowGate } from "./flow.ts";

// Work is counted, not measured, because the log has no clock. A unit takes about a microsecond.
export const STEP_WORK = 2000;
/** Decoding, verifying or copying a frame, besides its bytes. */
const FRAME_WORK = 2;
const BYTES_PER_WORK = 1024;
/** Decoding a record, and looking up its key. */
const RECORD_WORK = 1;

/** While clients append, a step and its rest take this many times the step's work. */
const PERIOD_FACTOR = 3;
const PERIOD_MIN = millis(1);
const PERIOD_MAX = millis(250);
/** After this time without appends, a step waits only for other events. */
const IDLE_AFTER = millis(1000);
/** Appends lengthen the next step by this multiple of their own work, so the background keeps up. */
const CREDIT_FACTOR = 3;
const CREDIT_STEPS_MAX = 8;
/** Work that nothing waits for counts this many times, so its steps are shorter and its rests longer. */
const GENTLE_FACTOR = 24;
/** For each append, this multiple of its work counts only once. That is enough to pack it. */
const GENTLE_CREDIT_FACTOR = 16;

export function workOfBytes(bytes: number): number {
  return bytes / BYTES_PER_WORK;
}

export function workOfFrame({ bodyLength }: EntryHead): number {
  return FRAME_WORK + workOfBytes(bodyLength);
}

export function workOfRecords(entry: Entry): number {
  const bytes = unpackedLengthOf(entry);
  return RECORD_WORK * recordsAtMost(entry, bytes) + workOfBytes(bytes);
}

/** What a flow sees: `if (pace.spend(work)) yield* pace.rest()`. */
export interface Pace {
  /** Counts work that was done. True if the step is over. */
  spend(work: number): boolean;
  rest(): Flow<void>;
}

/** For work that a client or a peer waits for. */
export const UNPACED: Pace = { spend: () => false, *rest() {} };

export class BackgroundPace implements Pace {
  /** When the resting flows go on. */
  deadline: Instant = NEVER;
  readonly #turn: { readonly now: Instant };
  readonly #gate = new FlowGate();
  #stepWork: number;
  /** The work since the last rest. Credit makes it negative. */
  #work = 0;
  #busyUntil = 0 as Instant;
  #gentleCredit = 0;

  /** The pace of packing. At the usual one, its garbage collections would delay every 25th append. */
  readonly gentle: Pace = {
    spend: (work) => {
      const isGentle = this.#gentleCredit <= 0 && this.#turn.now < this.#busyUntil;
      this.#gentleCredit = Math.max(0, this.#gentleCredit - work);
      return this.spend(isGentle ? GENTLE_FACTOR * work : work);
    },
    rest: () => this.rest(),
  };

  constructor(turn: { readonly now: Instant }, stepWork: number = Number.POSITIVE_INFINITY) {
    this.#turn = turn;
    this.#stepWork = stepWork;
  }

  spend(work: number): boolean {
    this.#work += work;
    return this.#work >= this.#stepWork;
  }

  *rest(): Flow<void> {
    const { now } = this.#turn;
    if (this.deadline === NEVER) this.deadline = after(now, this.periodOf(this.#work));
    this.#work = 0;
    yield this.#gate;
  }

  /** The time from the start of a step with this much work to the start of the next. */
  periodOf(work: number): Micros {
    const period = this.#turn.now < this.#busyUntil ? Math.ceil(PERIOD_FACTOR * work) : 0;
    return Math.max(PERIOD_MIN, Math.min(period, PERIOD_MAX)) as Micros;
  }

  appended(entries: readonly EntryHead[]): void {
    if (entries.length === 0) return;
    this.#busyUntil = after(this.#turn.now, IDLE_AFTER);
    if (this.deadline === NEVER) return;
    let work = 0;
    for (const entry of entries) work += workOfFrame(entry);
    const creditMax = CREDIT_STEPS_MAX * this.#stepWork;
    this.#work = Math.max(this.#work - CREDIT_FACTOR * work, -creditMax);
    this.#gentleCredit = Math.min(this.#gentleCredit + GENTLE_CREDIT_FACTOR * work, creditMax);
  }

  alarm(now: Instant): void {
    if (now >= this.deadline) this.#resume();
  }

  /** Ends all rests for good. A log that closes waits for its flows, and gets no more alarms. */
  stop(): void {
    this.#stepWork = Number.POSITIVE_INFINITY;
    this.#resume();
  }

  #resume(): void {
    this.deadline = NEVER;
    this.#gate.open();
  }
}
