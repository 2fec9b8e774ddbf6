// Checks the calls that set fencing tokens. history.ts checks that appends obey the tokens.

import type { HistoryCall } from "../../clients/history.ts";
import { type PartitionModel, valueAt } from "../state/topic-model.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { describeCall } from "./client-log.ts";

/** The first violation in a finished run, or null. Tokens are unique in a run. */
export function checkFences(
  calls: readonly HistoryCall[],
  fences: PartitionModel["fences"],
): CheckFinding | null {
  const unasked = new Set(fences.map(({ value }) => value));
  for (const call of calls) {
    const { question, outcome, facts } = call;
    if (question.kind !== "fence") continue;
    unasked.delete(question.token);
    const found = (second: string): CheckFinding =>
      violated("fence-holds", describeCall(call), second);
    // A retried fence may be in the log twice.
    const own = fences.filter(({ value }) => value === question.token);
    if (facts?.kind === "appended" && !own.some(({ index }) => index === facts.index))
      return found("that entry is not this fence");
    for (const { index } of own) {
      const before = valueAt(fences, index - 1) ?? "";
      if (outcome === "fail" || (question.expected ?? before) !== before)
        return found(`it is entry ${index}, and the token before it was "${before}"`);
    }
  }
  return firstOf(unasked, (token) =>
    violated("fence-holds", `the log has the token "${token}"`, "no client asked for it"),
  );
}
