// How a solo run ends when its part breaks a promise.

import { difference } from "../checks/state/replayed-state.ts";

export class BrokenPromise extends Error {}

/** `promise` is what should be true, in a sentence. */
export function demand(isKept: boolean, promise: string, ...facts: unknown[]): asserts isKept {
  if (isKept) return;
  const known = facts.map((fact) => JSON.stringify(fact)).join(", ");
  throw new BrokenPromise(`it is not true that ${promise}${known === "" ? "" : `: ${known}`}`);
}

/** Fields that `expected` does not have are not compared. */
export function demandSame(what: string, own: unknown, expected: unknown): void {
  const wrong = difference(own, expected, what);
  if (wrong !== null) throw new BrokenPromise(wrong.replace("by the entries", "should be"));
}
