// Memory that all connections share. They get it in the order in which they asked, and are not read
// meanwhile. One at a time may go beyond it: a request may be larger than the whole budget, and
// requests that have partly arrived must not wait for each other for ever.

import { assert } from "../../../core/base/assert.ts";

/** A pool whose sum drifts would either refuse everything or limit nothing. */
export function assertSum(bytes: number, holders: number): void {
  const isRight = holders > 0 ? bytes >= 0 : holders === 0 && bytes === 0;
  assert(isRight, "a pool's bytes are the sum of what its holders have", bytes, holders);
}

/** The memory of one request. */
export class Share {
  bytes = 0;
  /** Called when it is worth asking again. The request must then ask again, or release. */
  readonly retry: () => void;

  constructor(retry: () => void) {
    this.retry = retry;
  }
}

export class Budget {
  readonly bytesMax: number;
  readonly #waiting = new Set<Share>();
  #bytes = 0;
  /** The shares that have bytes. */
  #holders = 0;
  #beyond: Share | null = null;
  #isWaking = false;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  isBeyond(share: Share): boolean {
    return share === this.#beyond;
  }

  /** Whether the share could have `bytes` without waiting. */
  mayGrow(share: Share, bytes: number): boolean {
    if (share === this.#beyond) return true;
    if (this.hasWaiting && this.#waiting.values().next().value !== share) return false;
    return this.#beyond === null || this.#bytes + bytes - share.bytes <= this.bytesMax;
  }

  /** Raises the share to `bytes`, or makes it wait. */
  maybeGrow(share: Share, bytes: number): boolean {
    if (!this.mayGrow(share, bytes)) {
      this.#waiting.add(share);
      return false;
    }
    this.#waiting.delete(share);
    this.charge(share, bytes);
    return true;
  }

  /** Raises the share to `bytes` that are in use already. */
  charge(share: Share, bytes: number): void {
    this.#resize(share, bytes);
    if (this.#bytes > this.bytesMax) this.#beyond ??= share;
  }

  /** Frees the share's memory, and ends its wait. */
  release(share: Share): void {
    this.#waiting.delete(share);
    this.shrink(share, 0);
  }

  /** Lowers the share to `bytes`. */
  shrink(share: Share, bytes: number): void {
    this.#resize(share, bytes);
    if (share === this.#beyond && (bytes === 0 || this.#bytes <= this.bytesMax))
      this.#beyond = null;
    // A retry may release another share. The loop that runs already sees that.
    if (this.#isWaking || !this.hasWaiting) return;
    this.#isWaking = true;
    for (const next of this.#waiting) {
      next.retry();
      if (this.#waiting.values().next().value === next) break;
    }
    this.#isWaking = false;
  }

  /** Sizes may be estimates, and sums of fractions would not be exact. */
  #resize(share: Share, size: number): void {
    const bytes = Math.ceil(size);
    this.#holders += Math.sign(bytes) - Math.sign(share.bytes);
    this.#bytes += bytes - share.bytes;
    share.bytes = bytes;
    assertSum(this.#bytes, this.#holders);
  }
}
