// A read-write lock around the handlers of all workers in a process. Ordinary calls share it. A record
// that may have killed a process holds it alone, so that no other handler can be the cause.

import { untilAborted } from "../abort-signals.ts";

export class CallLock {
  #holders = 0;
  #isExclusive = false;
  readonly #waiting = new Set<{ readonly isExclusive: boolean; grant(): void }>();

  tryShared(): boolean {
    return this.#waiting.size === 0 && this.#tryTake(false);
  }

  /** Callers get the lock in order. False if the signal is aborted first. */
  async take(isExclusive: boolean, signal: AbortSignal): Promise<boolean> {
    let isGranted = false;
    await untilAborted([signal], (wake) => {
      const grant = () => {
        isGranted = true;
        wake();
      };
      const waiter = { isExclusive, grant };
      this.#waiting.add(waiter);
      this.#grant();
      return () => this.#waiting.delete(waiter) && this.#grant();
    });
    return isGranted;
  }

  release(): void {
    this.#holders--;
    if (this.#waiting.size > 0) this.#grant();
  }

  #tryTake(isExclusive: boolean): boolean {
    if (this.#holders > 0 && (isExclusive || this.#isExclusive)) return false;
    this.#holders++;
    this.#isExclusive = isExclusive;
    return true;
  }

  #grant(): void {
    for (const waiter of this.#waiting) {
      if (!this.#tryTake(waiter.isExclusive)) return;
      this.#waiting.delete(waiter);
      waiter.grant();
    }
  }
}

export const PROCESS_LOCK: CallLock = new CallLock();
