// Pseudorandom numbers from a seed. Each purpose gets a stream of its own (`fork`), so that an
// additional draw in one place does not change the others. Based on alea of seedrandom. Only
// integers: results of floating-point functions may differ between machines.

import seedrandom from "seedrandom";

import { assert } from "./assert.ts";

export class Prng {
  readonly #path: string;
  readonly #draw: () => number;

  /** Equal seeds give equal numbers on every machine. */
  constructor(seed: string) {
    this.#path = seed;
    const stream = seedrandom.alea(seed);
    this.#draw = () => stream.int32() >>> 0;
  }

  /** `new Prng(seed)` begins the same stream again. */
  get seed(): string {
    return this.#path;
  }

  /** A new stream for `purpose`. Does not advance this one. */
  fork(purpose: string): Prng {
    return new Prng(`${this.#path}/${purpose}`);
  }

  /** An integer from 0 to 2^32-1. */
  uint32(): number {
    return this.#draw();
  }

  /** An integer from 0 to bound-1, all equally likely. */
  below(bound: number): number {
    assert(bound >= 1 && bound <= 0x1_0000_0000, "bound must be 1 to 2^32", bound);
    // PERF: for a power of two no draw is rejected, and a mask is ten times as fast as a remainder.
    if (bound <= 0x4000_0000 && (bound & (bound - 1)) === 0) return this.#draw() & (bound - 1);
    const limit = 0x1_0000_0000 - (0x1_0000_0000 % bound);
    for (;;) {
      const drawn = this.#draw();
      if (drawn < limit) return drawn % bound;
    }
  }

  /** An integer from `low` to `high`, both included. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** True with the probability numerator / denominator. */
  chance(numerator: number, denominator: number): boolean {
    return this.below(denominator) < numerator;
  }

  pick<T>(choices: readonly T[]): T {
    assert(choices.length > 0, "nothing to pick from");
    return choices[this.below(choices.length)] as T;
  }

  /** A new array with the items in random order. */
  shuffled<T>(items: readonly T[]): T[] {
    const drawn = items.slice();
    for (let last = drawn.length - 1; last > 0; last--) {
      const other = this.below(last + 1);
      const kept = drawn[last] as T;
      drawn[last] = drawn[other] as T;
      drawn[other] = kept;
    }
    return drawn;
  }

  bytes(count: number): Uint8Array {
    const drawn = new Uint8Array(count);
    for (let at = 0; at < count; at++) drawn[at] = this.#draw() & 0xff;
    return drawn;
  }
}
