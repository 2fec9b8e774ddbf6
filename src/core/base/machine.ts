// The interface of the state machines: events go in by `step`, decisions come out by `takeOutput`.

import type { Instant } from "./ids.ts";

export interface Machine<Event, Output> {
  /** Handles one event. `now` never goes back. Throws only because of a bug. */
  step(now: Instant, event: Event): void;
  /** Everything decided since the last call; null if there is nothing. */
  takeOutput(): Output | null;
  /** When to call `step` with a "deadline" event; NEVER if the machine waits for nothing. */
  readonly deadline: Instant;
}

const NOTHING: readonly never[] = [];

/** Empties a list of an output and returns its items. PERF: does not allocate if there are none. */
export function takeAll<T>(items: T[]): readonly T[] {
  return items.length === 0 ? NOTHING : items.splice(0);
}
