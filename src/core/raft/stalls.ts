// When a leader that cannot commit steps down. Heartbeats are small, so they can pass while entries
// do not, as with a wrong MTU. A transfer would not help, because the successor needs those entries.
//
// If all servers are slow, the next leader does no better. So a server's timeout doubles each time
// that it steps down. A commit does not reset it, because a new leader's no-op is small, too.

import { after, type Instant, type Micros, millis, NEVER } from "../base/ids.ts";

/** The first timeout, in multiples of electionTimeoutMin. */
const TIMEOUT_FACTOR = 8;
const DOUBLINGS_MAX = 10;
/** The timeout is reset after this long without a stall. */
const QUIET = millis(600_000);
/** An entry gets time to travel at 1 MB a second. */
const MICROS_PER_BYTE = 1;

export class Stalls {
  /** This server has stepped down for a stall, and no server has led since, as far as it knows. */
  hasResigned = false;
  readonly #timeout: number;
  #doublings = 0;
  #quietAt = NEVER;
  /** The progress that the leader last saw, and since when. */
  #progress: number | null = null;
  #since = 0 as Instant;

  constructor(electionTimeoutMin: Micros) {
    this.#timeout = TIMEOUT_FACTOR * electionTimeoutMin;
  }

  /** Nothing waits, or the wait has a reason that another leader would have, too. */
  reset(): void {
    this.#progress = null;
  }

  /**
   * Whether the leader has to step down. `progress` changes with each step towards the next commit,
   * and the next step may need an entry of `bytes`.
   */
  isStuck(now: Instant, progress: number, bytes: number): boolean {
    if (progress !== this.#progress) [this.#progress, this.#since] = [progress, now];
    if (now >= this.#quietAt) this.#doublings = 0;
    const timeout = this.#timeout + bytes * MICROS_PER_BYTE;
    if (now - this.#since >= timeout) this.#quietAt = after(now, QUIET);
    return now - this.#since >= timeout * (1 << this.#doublings);
  }

  resigned(): void {
    this.hasResigned = true;
    this.#doublings = Math.min(this.#doublings + 1, DOUBLINGS_MAX);
  }
}
