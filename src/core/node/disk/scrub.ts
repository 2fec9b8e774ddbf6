// Decides when the log reads its sealed segments again, and how much at a time: in small slices, so
// that clients do not notice a pass, and with a pause until the next one. The reading itself is in
// src/core/log/repair/scrub.ts.
//
// In a large log, each run begins at a random file. Otherwise a node that stops every evening would
// always read the same files, and never reach the last ones.

import { after, type Instant, type Micros, NEVER } from "../../base/ids.ts";
import type { Prng } from "../../base/prng.ts";
import type { Duty } from "../duty.ts";
import type { Replica } from "../replica.ts";

/** Time between two slices. */
const SLICE: Micros = 250_000 as Micros;

/** A log is large if a pass takes longer. */
const PASS_SECONDS_MAX = 600;

export interface ScrubPace {
  /** 0 turns scrubbing off. */
  readonly scrubBytesPerSecond: number;
  /** Time from the start of one pass to the start of the next. */
  readonly scrubEvery: Micros;
}

export class ScrubSchedule implements Duty {
  readonly #pace: ScrubPace;
  readonly #replica: Replica;
  readonly #prng: Prng;
  #next: Instant = NEVER;
  #passes = 0;
  #passBegan = 0 as Instant;
  #isResting = false;

  constructor(pace: ScrubPace, replica: Replica, prng: Prng) {
    this.#prng = prng;
    this.#pace = pace;
    this.#replica = replica;
  }

  get deadline(): Instant {
    return this.#next;
  }

  start(now: Instant): void {
    if (this.#pace.scrubBytesPerSecond === 0) return;
    this.#passBegan = now;
    this.#next = after(now, SLICE);
    const { storeBytes } = this.#replica.log.status();
    if (storeBytes > PASS_SECONDS_MAX * this.#pace.scrubBytesPerSecond)
      this.#replica.stepLog(now, { kind: "skip-scrub", share: this.#prng.below(1000) / 1000 });
  }

  alarm(now: Instant): void {
    if (now < this.#next) return;
    if (this.#isResting) {
      this.#isResting = false;
      this.#passBegan = now;
    }
    const { scrubPasses, hasSealed } = this.#replica.log;
    if (scrubPasses > this.#passes || !hasSealed) this.#rest(now);
    else {
      const bytesMax = Math.ceil(this.#pace.scrubBytesPerSecond / 4);
      this.#replica.stepLog(now, { kind: "scrub", bytesMax });
      this.#next = after(now, SLICE);
    }
  }

  #rest(now: Instant): void {
    this.#passes = this.#replica.log.scrubPasses;
    this.#isResting = true;
    const next = after(this.#passBegan, this.#pace.scrubEvery);
    this.#next = next > now ? next : after(now, SLICE);
  }
}
