// An instant that recurs at an interval. Its phase is random, so that members that started together
// do not act together. Missed instants are skipped.

import { after, type Instant, type Micros } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";

export class PeriodicTimer {
  #at: Instant;

  /** First due within one interval of `now`. */
  constructor(now: Instant, interval: Micros, prng: Prng) {
    this.#at = after(now, prng.below(interval) as Micros);
  }

  get at(): Instant {
    return this.#at;
  }

  isDue(now: Instant): boolean {
    return now >= this.#at;
  }

  /** Moves to the first instant after `now`. */
  advancePast(now: Instant, interval: Micros): void {
    if (this.#at > now) return;
    const missed = Math.floor((now - this.#at) / interval) + 1;
    this.#at = (this.#at + missed * interval) as Instant;
  }
}
