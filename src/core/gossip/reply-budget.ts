// Limits how much one packet makes us send at once, so that nobody can use us to flood another
// address. The limit is three bytes per received byte. Answers to queries may exceed it within a
// shared allowance.

import type { Instant } from "../base/ids.ts";

/** Bytes that we may send for each byte received. */
export const AMPLIFICATION_MAX = 3;

export class ReplyBudget {
  #left: number;

  constructor(packetBytes: number) {
    this.#left = AMPLIFICATION_MAX * packetBytes;
  }

  get left(): number {
    return this.#left;
  }

  /** Spends nothing and returns false when the budget is too small. */
  maybeSpend(bytes: number): boolean {
    if (bytes > this.#left) return false;
    this.#left -= bytes;
    return true;
  }
}

/** The rate of the allowance, and the most that can be saved up. */
export const ANSWER_BYTES_PER_SECOND = 32 * 1024;
const SECOND = 1_000_000;

/**
 * The allowance for answers to queries that exceed the budget of the query's packet. It applies
 * only to addresses of known members: a forged query makes all members answer one of them, and this
 * limits the share of each.
 */
export class AnswerAllowance {
  /** In millionths of a byte, to avoid rounding. */
  #left = ANSWER_BYTES_PER_SECOND * SECOND;
  #countedAt: Instant;

  constructor(now: Instant) {
    this.#countedAt = now;
  }

  /** Spends nothing and returns false when the allowance is too small. */
  maybeSpend(now: Instant, bytes: number): boolean {
    const elapsed = Math.min(now - this.#countedAt, SECOND);
    const grown = this.#left + elapsed * ANSWER_BYTES_PER_SECOND;
    this.#left = Math.min(grown, ANSWER_BYTES_PER_SECOND * SECOND);
    this.#countedAt = now;
    if (bytes * SECOND > this.#left) return false;
    this.#left -= bytes * SECOND;
    return true;
  }
}
