// Passes each result to the code that requested it. The log and Raft answer a request by its
// number; this class keeps the callback for each number.

import { assertAtMost } from "../../base/assert.ts";
import type { Instant } from "../../base/ids.ts";

/** Called once with the result of a request, in the turn in which it arrives. */
export type Then<Result> = (result: Result, now: Instant) => void;

export class Pending {
  readonly #waiting = new Map<number, Then<never>>();
  #nextId = 1;

  get size(): number {
    return this.#waiting.size;
  }

  /** Returns the number for a request whose result is passed to `then`. */
  add<Result>(then: Then<Result>): number {
    const id = this.#nextId++;
    this.#waiting.set(id, then);
    return id;
  }

  settle<Result>(id: number, result: Result, now: Instant): void {
    const then = this.#waiting.get(id) as Then<Result> | undefined;
    this.#waiting.delete(id);
    then?.(result, now);
  }

  checkBounds(max: number): void {
    assertAtMost("callbacks", this.#waiting, max);
  }
}
