// Lets a script wait for a state instead of a time. A condition is checked after every event of the
// run, so the script goes on in the very instant in which the state is reached.

import type { EventLoop } from "../programs/event-loop.ts";

export interface UntilOptions {
  /** The virtual time after which the wait fails. By default, only the run's own limit ends it. */
  readonly withinMs?: number;
  /** Names the state in an error. The default is the source code of the condition. */
  readonly what?: string;
}

type Truthy<Value> = Exclude<Value, false | null | undefined>;

/** Resolves with the first truthy result of `condition`, and rejects if the condition throws. */
export type Until = <Value>(
  condition: () => Value | Promise<Value>,
  options?: UntilOptions,
) => Promise<Truthy<Value>>;

/** The simulated process that waits. */
export interface WaitingProcess {
  readonly isDead: boolean;
  /** Runs the task in the process: late if it is frozen, and never if it is dead. */
  run(task: () => void): void;
}

/** A state that a script has waited for did not come. */
export class NeverReached extends Error {
  override readonly name = "NeverReached";
  readonly what: string;

  constructor(what: string, details: string) {
    super(`Waited in vain for ${what}\n${details}`);
    this.what = what;
  }
}

/** An asynchronous condition causes events itself, so it is polled at this interval instead. */
const POLL_MICROS = 100_000;
const IMMORTAL: WaitingProcess = { isDead: false, run: (task) => task() };

export class Waits {
  readonly #loop: EventLoop;
  readonly #describeState: () => string;
  readonly #currentWaiter: () => WaitingProcess | undefined;
  readonly #open = new Set<{ readonly what: string; readonly waiter: WaitingProcess }>();

  constructor(
    loop: EventLoop,
    describeState: () => string,
    currentWaiter: () => WaitingProcess | undefined = () => undefined,
  ) {
    this.#loop = loop;
    this.#describeState = describeState;
    this.#currentWaiter = currentWaiter;
  }

  readonly until: Until = (condition, options = {}) =>
    new Promise((resolve, reject) => {
      const { withinMs = Infinity, what = `${condition}`.replace(/\s+/g, " ") } = options;
      if (typeof condition !== "function")
        throw new TypeError("until: pass a function, such as () => count > 0");
      if (!(withinMs >= 0))
        throw new RangeError(`until: withinMs must be 0 or more, not ${withinMs}`);
      const wait = { what, waiter: this.#currentWaiter() ?? IMMORTAL };
      const end = (settle: () => void): void => {
        if (this.#open.delete(wait)) this.#loop.soon(() => wait.waiter.run(settle));
      };
      const fail = (error: unknown): void => end(() => reject(error));
      const take = (result: unknown): void => {
        if (result) end(() => resolve(result as never));
      };
      const check = (): void => {
        if (!this.#open.has(wait)) return;
        try {
          const result = condition();
          if (isPromise(result))
            result.then(take, fail).then(() => this.#loop.after(POLL_MICROS, checkAgain));
          else if (result) take(result);
          else this.#loop.afterNextEvent(checkAgain);
        } catch (error) {
          fail(error);
        }
      };
      const checkAgain = (): void => wait.waiter.run(check);
      const expire = (): void => fail(this.#errorOf(what, `${withinMs / 1000} s have passed.`));
      this.#open.add(wait);
      check();
      if (this.#open.has(wait) && withinMs < Infinity)
        this.#loop.after(Math.ceil(withinMs * 1000), expire);
    });

  /** The error for the oldest wait of a run that ends now; null if nothing waits. */
  unfinished(why: string): NeverReached | null {
    const wait = [...this.#open].find(({ waiter }) => !waiter.isDead);
    return wait === undefined ? null : this.#errorOf(wait.what, why);
  }

  #errorOf(what: string, why: string): NeverReached {
    return new NeverReached(what, `${why}\n${this.#describeState()}`);
  }
}

/** Jest runs tests in another realm, where `instanceof Promise` may be false. */
function isPromise(value: unknown): value is Promise<unknown> {
  return typeof (value as Promise<unknown> | null)?.then === "function";
}
