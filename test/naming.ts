import { expect } from "vitest";

/** Matches a message that has these facts in this order, whatever its wording is. */
export function naming(...facts: readonly (string | number)[]): string {
  const escaped = facts.map((fact) => RegExp.escape(String(fact)));
  return expect.stringMatching(new RegExp(escaped.join(".*"), "s"));
}
