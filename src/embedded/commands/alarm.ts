// On the leader, asks for a tick when the machine's time to wake has come.

import type { LogTimeEstimate } from "./log-time.ts";

/** It looks at the wall clock again after this time, because that may have been set. */
const SLEEP_MS_MAX = 60_000;
/** The longest backoff between ticks after which the machine is still due. */
const BACKOFF_MS_MAX = 1000;

export class Alarm {
  readonly #clock: LogTimeEstimate;
  readonly #tick: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #atMs = Infinity;
  #term = 0;
  #backoffMs = 1;

  constructor(clock: LogTimeEstimate, tick: () => void) {
    this.#clock = clock;
    this.#tick = tick;
  }

  /** Infinity turns it off. It rings until it is set to another time. */
  set(atMs: number, term: number): void {
    if (atMs === this.#atMs && term === this.#term) return;
    clearTimeout(this.#timer);
    this.#atMs = atMs;
    this.#term = term;
    this.#backoffMs = 1;
    if (atMs < Infinity) this.#check();
  }

  #check(): void {
    let sleepMs = Math.ceil(this.#atMs - this.#clock.earliestMs(this.#term));
    if (sleepMs <= 0) {
      this.#tick();
      this.#backoffMs = Math.min(4 * this.#backoffMs, BACKOFF_MS_MAX);
      sleepMs = this.#backoffMs;
    }
    this.#timer = setTimeout(() => this.#check(), Math.min(sleepMs, SLEEP_MS_MAX));
  }
}
