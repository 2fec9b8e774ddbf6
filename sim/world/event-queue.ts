// The queue of events of a run, ordered by instant. Events of the same instant happen in the order
// in which they were added.

import { assert } from "../../src/core/base/assert.ts";

/** Runs when the event is due. */
export type Callback = () => void;

/** A binary heap in parallel arrays: one closure per event, and comparisons of plain numbers. */
export class EventQueue {
  readonly #instants: number[] = [];
  readonly #sequences: number[] = [];
  readonly #callbacks: Callback[] = [];
  #nextSequence = 0;

  get size(): number {
    return this.#instants.length;
  }

  /** The instant of the first event; Infinity if the queue is empty. */
  get nextInstant(): number {
    return this.#instants.length === 0 ? Number.POSITIVE_INFINITY : (this.#instants[0] as number);
  }

  put(instant: number, callback: Callback): void {
    const sequence = this.#nextSequence++;
    let free = this.#instants.length;
    // A new event has the highest sequence number, so only the instants matter here.
    while (free > 0) {
      const parent = (free - 1) >> 1;
      if ((this.#instants[parent] as number) <= instant) break;
      this.#move(parent, free);
      free = parent;
    }
    this.#place(free, instant, sequence, callback);
  }

  /** Removes and returns the first event. There must be one. */
  take(): Callback {
    assert(this.#instants.length > 0, "the event queue is empty");
    const first = this.#callbacks[0] as Callback;
    const instant = this.#instants.pop() as number;
    const sequence = this.#sequences.pop() as number;
    const callback = this.#callbacks.pop() as Callback;
    if (this.#instants.length > 0) this.#sink(instant, sequence, callback);
    return first;
  }

  #sink(instant: number, sequence: number, callback: Callback): void {
    const size = this.#instants.length;
    let free = 0;
    for (;;) {
      let child = 2 * free + 1;
      if (child >= size) break;
      if (child + 1 < size && this.#isBefore(child + 1, child)) child++;
      const childInstant = this.#instants[child] as number;
      if (instant < childInstant) break;
      if (instant === childInstant && sequence < (this.#sequences[child] as number)) break;
      this.#move(child, free);
      free = child;
    }
    this.#place(free, instant, sequence, callback);
  }

  #isBefore(a: number, b: number): boolean {
    const instants = (this.#instants[a] as number) - (this.#instants[b] as number);
    if (instants !== 0) return instants < 0;
    return (this.#sequences[a] as number) < (this.#sequences[b] as number);
  }

  #move(from: number, to: number): void {
    this.#place(
      to,
      this.#instants[from] as number,
      this.#sequences[from] as number,
      this.#callbacks[from] as Callback,
    );
  }

  #place(at: number, instant: number, sequence: number, callback: Callback): void {
    this.#instants[at] = instant;
    this.#sequences[at] = sequence;
    this.#callbacks[at] = callback;
  }
}
