// Linearizable reads at a server that is not the leader (thesis, 6.4). The server asks the leader
// which index must be applied before they may proceed. One request serves all reads that wait; it
// is repeated until there is a reply, and sent again in a new term.

import { assertAtMost } from "../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type Micros,
  NEVER,
  type Term,
} from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { ReadVerdict } from "./protocol.ts";

export interface WaitingRead {
  readonly readId: number;
  readonly deadline: Instant;
}

export class ForwardedReads {
  readonly #waitingMax: number;
  readonly #timeout: Micros;
  /** Not covered by a request yet. */
  #fresh: WaitingRead[] = [];
  /** Covered by request #sequence of #term. */
  #asked: WaitingRead[] = [];
  #term = 0 as Term;
  #sequence: number;
  /** Whether the request should be repeated now. */
  #isDue = false;
  #repeatAt: Instant = NEVER;

  /**
   * A request is repeated after `timeout`. The first request has a random number, because a reply
   * may arrive after a restart:
   *
   *   1. A sends request 1 and crashes. The leader's reply is delayed.
   *   2. More entries are committed. A restarts in the same term and sends request 1 again.
   *   3. The delayed reply arrives. Its index does not cover the newer entries.
   */
  constructor(waitingMax: number, timeout: Micros, prng: Prng) {
    this.#waitingMax = waitingMax;
    this.#timeout = timeout;
    this.#sequence = prng.uint32() * 0x1_0000;
  }

  /** When to call `timePassed`. */
  get deadline(): Instant {
    if (this.#asked.length + this.#fresh.length === 0) return NEVER;
    return earlier(this.#repeatAt, earlier(firstDeadline(this.#asked), firstDeadline(this.#fresh)));
  }

  /** Returns false if too many reads wait already. */
  maybeAdd(read: WaitingRead): boolean {
    if (this.#asked.length + this.#fresh.length >= this.#waitingMax) return false;
    this.#fresh.push(read);
    return true;
  }

  /** Repeats the request if it is time; removes and returns the reads whose deadline has passed. */
  timePassed(now: Instant): WaitingRead[] {
    if (now >= this.#repeatAt) {
      this.#isDue = true;
      this.#repeatAt = this.#asked.length > 0 ? after(now, this.#timeout) : NEVER;
    }
    const late = [...this.#asked, ...this.#fresh].filter(({ deadline }) => now >= deadline);
    if (late.length === 0) return late;
    const isInTime = ({ deadline }: WaitingRead): boolean => now < deadline;
    this.#asked = this.#asked.filter(isInTime);
    this.#fresh = this.#fresh.filter(isInTime);
    return late;
  }

  /** The number of the request to send to the leader of `term` now; null if none is due. */
  maybeAsk(now: Instant, term: Term): number | null {
    if (this.#term !== term) {
      // Another leader: what was asked of the one before is asked again.
      this.#fresh = [...this.#asked, ...this.#fresh];
      this.#asked = [];
      this.#term = term;
    }
    if (this.#asked.length === 0) {
      if (this.#fresh.length === 0) return null;
      this.#asked = this.#fresh;
      this.#fresh = [];
      this.#sequence += 1;
    } else if (!this.#isDue) return null;
    this.#isDue = false;
    this.#repeatAt = after(now, this.#timeout);
    return this.#sequence;
  }

  /**
   * The leader of `term` has replied. A reply to an earlier request does not cover the reads that
   * wait now. Without a readIndex they wait for the next attempt.
   */
  answered(term: Term, sequence: number, readIndex: LogIndex | null): ReadVerdict[] {
    if (term !== this.#term || sequence !== this.#sequence || readIndex === null) return [];
    const ready = this.#asked.map(({ readId }) => ({ kind: "ready", readId, readIndex }) as const);
    this.#asked = [];
    this.#repeatAt = NEVER;
    return ready;
  }

  /** Removes and returns all reads. */
  takeAll(): WaitingRead[] {
    const all = [...this.#asked, ...this.#fresh];
    this.#asked = [];
    this.#fresh = [];
    this.#repeatAt = NEVER;
    return all;
  }

  checkBounds(): void {
    assertAtMost("forwarded reads", this.#fresh, this.#waitingMax - this.#asked.length);
  }
}

/** PERF: at most readsWaitingMax long. */
function firstDeadline(reads: readonly WaitingRead[]): Instant {
  let first = NEVER;
  for (const { deadline } of reads) first = earlier(first, deadline);
  return first;
}
