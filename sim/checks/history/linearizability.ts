// Checks in O(n log n) that calls are linearizable, or names two that contradict each other.
//
// No search is needed, because the final log determines the order. So every call has a key, and the
// history is linearizable exactly if no call ended before a call with a smaller key began:
// - If there is such a pair, the log and real time order it differently, so no order fits.
// - If there is none, the calls can take effect in the order of their keys, each at the latest
//   start among the calls up to it.

import type { HistoryCall } from "../../clients/history.ts";
import { type CheckFinding, type Property, violated } from "../violation.ts";
import { describeCall } from "./client-log.ts";

/** A call with its place in the order. Calls with the same key may take effect in any order. */
export interface Placed {
  readonly key: number;
  readonly call: HistoryCall;
}

export function checkRealTime(
  placed: readonly Placed[],
  property: Property = "linearizability",
): CheckFinding | null {
  let latest: HistoryCall | null = null;
  for (const { call } of placed.toSorted((a, b) => a.key - b.key || a.call.start - b.call.start)) {
    // A call without an acknowledgement may take effect at any later time.
    if (latest !== null && call.outcome === "ok" && call.end < latest.start) {
      const second = `began later, but comes before it in the log: ${describeCall(latest)}`;
      return violated(property, `ended first: ${describeCall(call)}`, second);
    }
    if (latest === null || call.start > latest.start) latest = call;
  }
  return null;
}
