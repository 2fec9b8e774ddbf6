// Virtual time and the events of a run. Time stands still during an event and then jumps to the
// next one.

import { assert } from "../../src/core/base/assert.ts";
import type { Instant } from "../../src/core/base/ids.ts";
import { type Callback, EventQueue } from "./event-queue.ts";

export class Timeline {
  readonly #queue = new EventQueue();
  #now = 0;
  #eventCount = 0;

  /** Microseconds since the run began. */
  get now(): Instant {
    return this.#now as Instant;
  }

  /** Number of events so far. */
  get eventCount(): number {
    return this.#eventCount;
  }

  /** The instant of the next event; Infinity if there is none. */
  get next(): number {
    return this.#queue.nextInstant;
  }

  /** Adds an event at an instant that has not passed, in whole microseconds. */
  at(instant: number, callback: Callback): void {
    assert(Number.isInteger(instant), "instants are whole microseconds", instant);
    assert(instant >= this.#now, "nothing happens in the past", instant, this.#now);
    this.#queue.put(instant, callback);
  }

  /** Adds an event `span` microseconds from now. With 0 it runs after all that is due now. */
  after(span: number, callback: Callback): void {
    this.at(this.#now + span, callback);
  }

  /** Runs the next event. There must be one. */
  advance(): void {
    this.#now = this.#queue.nextInstant;
    this.#eventCount++;
    this.#queue.take()();
  }

  /** Runs all events up to and including `instant`, for tests of single ports. */
  advanceTo(instant: number): void {
    while (this.next <= instant) this.advance();
    this.#now = instant;
  }
}
