// Decides in which turns the parts of a node are called that an ordinary append does not concern:
// founding, membership changes, consumer groups, retention, cleaning, repair, backups and
// snapshots. Under load nearly every turn only appends, replicates or reads records. Such a turn
// changes nothing for these parts, so it calls none of them, and their deadlines are not computed
// again. Any other event wakes them all, and so does a deadline that has passed.
//
// If an event failed to wake the parts, they would only act late, and nobody would notice.
// Therefore the simulator checks after its turns that no part was missed (Node.checkTurn).

import type { Fault } from "../../base/faults.ts";
import { earlier, type Instant, NEVER } from "../../base/ids.ts";

export interface Part {
  /** When to call `alarm`; NEVER if it waits for no time. */
  readonly deadline: Instant;
  /** Whether it waits for something that an append, its commit or a read may bring about. */
  readonly awaitsEntries?: boolean;
  /** Called when the deadline of any part has passed. */
  alarm(now: Instant): void;
  /** The node leaves the cluster: requests that wait are answered with `fault`. */
  stop(fault: Fault): void;
}

export class Background {
  /** In the order in which they are called. */
  readonly #parts: Part[];
  #isAwake = true;
  /** The earliest deadline of the parts; null if it must be computed again. */
  #deadline: Instant | null = null;

  constructor(parts: readonly Part[]) {
    this.#parts = [...parts];
  }

  /** Adds parts that are called before the others. */
  addFirst(...parts: readonly Part[]): void {
    this.#parts.unshift(...parts);
  }

  /** Whether the parts are called in this turn. */
  get isAwake(): boolean {
    return this.#isAwake;
  }

  get deadline(): Instant {
    if (this.#isAwake || this.#deadline === null) this.#deadline = this.#nextDeadline();
    return this.#deadline;
  }

  #nextDeadline(): Instant {
    let due = NEVER;
    for (const part of this.#parts) due = earlier(due, part.deadline);
    return due;
  }

  /** Something has happened that may concern one of the parts. */
  wake(): void {
    this.#isAwake = true;
  }

  /** The turn has ended: the parts sleep until something concerns them. */
  rest(): void {
    this.#isAwake = this.#parts.some(({ awaitsEntries }) => awaitsEntries === true);
    this.#deadline = null;
  }

  alarm(now: Instant): void {
    for (const part of this.#parts) part.alarm(now);
  }

  stop(fault: Fault): void {
    for (const part of this.#parts) part.stop(fault);
  }
}
