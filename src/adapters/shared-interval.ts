// A periodic timer. All timers with the same interval fire at the same moment, so that an idle node
// wakes up once for all of them: a wake-up costs more than the work. It does not keep the process
// alive.
//
// A timer whose owner has nothing due rests until the owner wakes it. Meanwhile it only joins the beat
// that watches the process and its files, so a missed wake-up delays work, but never loses it.

/** The beat of an idle node. */
export const REST_MS = 5000;

export class SharedInterval {
  readonly #everyMs: number;
  readonly #beat: () => void;
  readonly #dueInMs: () => number;
  #timer: NodeJS.Timeout | null = null;
  #isResting = false;

  /** `dueInMs` is asked after each beat: for how long nothing is due, unless `wake` is called. */
  constructor(everyMs: number, beat: () => void, dueInMs: () => number = () => 0) {
    this.#everyMs = everyMs;
    this.#beat = beat;
    this.#dueInMs = dueInMs;
    this.#arm(0);
  }

  /** PERF: cheap enough for each request. */
  wake(): void {
    if (this.#isResting) this.#arm(0);
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#isResting = false;
  }

  #arm(dueInMs: number): void {
    this.stop();
    const usualMs = untilNext(this.#everyMs, this.#everyMs / 2);
    this.#isResting = dueInMs > usualMs;
    const restMs = Math.min(dueInMs, untilNext(REST_MS, usualMs));
    this.#timer = setTimeout(() => this.#fire(), Math.ceil(Math.max(usualMs, restMs)));
    this.#timer.unref();
  }

  #fire(): void {
    this.#isResting = false;
    try {
      this.#beat();
    } finally {
      if (this.#timer !== null) this.#arm(this.#dueInMs());
    }
  }
}

/** The time until the first multiple of `everyMs` that is at least `leastMs` away. */
function untilNext(everyMs: number, leastMs: number): number {
  const now = performance.now();
  return Math.ceil((now + leastMs) / everyMs) * everyMs - now;
}
