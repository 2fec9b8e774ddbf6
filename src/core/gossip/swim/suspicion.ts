// One suspicion. Its deadline is computed from its start and the number of confirmations, and never
// restarted (Lifeguard, section IV-B).

import { after, type Instant, type Micros } from "../../base/ids.ts";
import { suspicionTimeout } from "../formulas.ts";

export interface SuspicionTerms {
  readonly startedAt: Instant;
  /** Confirmations that bring the timeout to its minimum; 0: the minimum applies at once. */
  readonly wanted: number;
  readonly timeoutMin: Micros;
  readonly timeoutMax: Micros;
}

export class Suspicion {
  readonly #terms: SuspicionTerms;
  /** The members that suspect, the first one included; each counts once. */
  readonly #accusers: Set<string>;

  constructor(terms: SuspicionTerms, accuser: string) {
    this.#terms = terms;
    this.#accusers = new Set([accuser]);
  }

  get confirmations(): number {
    return this.#accusers.size - 1;
  }

  get deadline(): Instant {
    const { startedAt, wanted, timeoutMin, timeoutMax } = this.#terms;
    return after(startedAt, suspicionTimeout(this.confirmations, wanted, timeoutMin, timeoutMax));
  }

  /** Counts a new accuser while confirmations are still needed. That also bounds the set. */
  maybeConfirm(accuser: string): boolean {
    if (this.confirmations >= this.#terms.wanted || this.#accusers.has(accuser)) return false;
    this.#accusers.add(accuser);
    return true;
  }
}
