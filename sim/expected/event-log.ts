// The events of a run that a plan can expect, in their order.

import type { Computer } from "../observe/observer.ts";
import type { ExpectedEvent } from "../plan/expectation.ts";

type Actor = Pick<Computer, "name"> | null | undefined;

export class ExpectedEventLog {
  /** For example `n2 logs copy-waits`. An event without a node begins with a hyphen. */
  readonly lines: string[] = [];
  readonly #seen = new Set<string>();

  add(node: Actor, event: ExpectedEvent, detail?: string | number): void {
    this.lines.push(`${node?.name ?? "-"} ${event}${detail === undefined ? "" : ` ${detail}`}`);
  }

  /** Adds the event unless the same node has had it with the same detail. */
  addOnce(node: Actor, event: ExpectedEvent, detail?: string | number): void {
    const key = `${node?.name} ${event} ${detail}`;
    if (!this.#seen.has(key)) this.add(node, event, detail);
    this.#seen.add(key);
  }
}
