// Collects what is wrong, and counts what has happened.

import type { Violation } from "./check/violations.ts";
import { clockOf } from "./time.ts";

const PRINTED_OF_A_KIND = 5;

export function say(text: string): void {
  console.log(`${clockOf(Date.now())} ${text}`);
}

/** The cluster does not recover by itself, so the run cannot go on. */
export class Stuck extends Error {}

export class Findings {
  readonly violations = new Map<Violation, number>();
  readonly counts = new Map<string, number>();

  readonly wrong = (kind: Violation, detail: string): void => {
    const times = (this.violations.get(kind) ?? 0) + 1;
    this.violations.set(kind, times);
    if (times <= PRINTED_OF_A_KIND) say(`!! ${kind}: ${detail}`);
  };

  get isWrong(): boolean {
    return this.violations.size > 0;
  }

  count(name: string, by = 1): void {
    this.counts.set(name, this.countOf(name) + by);
  }

  countOf(name: string): number {
    return this.counts.get(name) ?? 0;
  }
}
