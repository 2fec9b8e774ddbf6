// Checks in O(n log n) that appends and reads of the end of the log are linearizable. If they are
// not, it names two calls that contradict each other.
//
// No search is needed, because the final log determines the order: an append takes effect at its
// offset, and a read of the end lies between the appends before and after the end that it saw. So
// every call has a key, and the history is linearizable exactly if no call ended before a call with
// a smaller key began:
// - If there is such a pair, the log and real time order it differently, so no order fits.
// - If there is none, the calls can take effect in the order of their keys, each at the latest
//   start among the calls up to it.

import type { Call, Facts } from "../../clients/history.ts";
import type { Finding } from "../violation.ts";
import { ackedOffset, type ClientLog, describeCall, offsetsByRecord } from "./client-log.ts";

/** A call with its place in the order. */
export interface Placed {
  /** 2 * offset for an append, 2 * end - 1 for a read of the end; or the index of the entry. */
  readonly key: number;
  readonly start: number;
  /** Infinity without an acknowledgement: the call may take effect at any later time. */
  readonly end: number;
  readonly call: Call;
}

/** The first contradiction between real time and the log, or null. */
export function checkLinearizable(calls: readonly Call[], log: ClientLog): Finding | null {
  const offsets = offsetsByRecord(log);
  const ends = new Set<number>([0, ...log.batchEnds]);
  const placed: Placed[] = [];
  for (const call of calls) {
    const { question, facts } = call;
    if (question.kind === "append") {
      const first = question.records[0];
      const offset = first === undefined ? undefined : offsets.get(first);
      const wrong = checkPlace(call, offset, question.expectedEndOffset);
      if (wrong !== null) return wrong;
      if (offset === undefined || call.outcome === "fail") continue;
      const end = call.outcome === "ok" ? call.end : Number.POSITIVE_INFINITY;
      placed.push({ key: 2 * offset, start: call.start, end, call });
    } else if (call.outcome === "ok" && isOfTheEnd(call, facts)) {
      if (!ends.has(facts.endOffset)) {
        const lasts = `the final log has ${log.records.length} records, and no batch ends there`;
        return { property: "linearizability", facts: [describeCall(call), lasts], node: null };
      }
      placed.push({ key: 2 * facts.endOffset - 1, start: call.start, end: call.end, call });
    }
  }
  return firstContradiction(placed);
}

/** Linearizable reads of records and backups also read the end of the log. */
function isOfTheEnd(
  { question }: Call,
  facts: Facts | null,
): facts is Extract<Facts, { kind: "tail" | "read" | "backup" }> {
  if (facts?.kind === "tail" || facts?.kind === "backup") return true;
  const isAsked = question.kind === "seek" && question.consistency === "linearizable";
  return isAsked && facts?.kind === "read";
}

/** An acknowledgement names the offset of the batch. A guard names the end of the log before it. */
function checkPlace(
  call: Call,
  offset: number | undefined,
  expectedEndOffset: number | null,
): Finding | null {
  const acked = ackedOffset(call);
  if (acked !== null && acked !== offset) {
    const where = offset === undefined ? "does not have it" : `has it at offset ${offset}`;
    const facts = [describeCall(call), `the final log ${where}`] as const;
    return { property: "linearizability", facts, node: null };
  }
  const isGuarded = expectedEndOffset !== null && call.outcome !== "fail";
  if (isGuarded && offset !== undefined && expectedEndOffset !== offset) {
    const facts = [describeCall(call), `the log ended at ${offset} when it took effect`] as const;
    return { property: "linearizability", facts, node: null };
  }
  return null;
}

/**
 * Finds a pair with key(x) < key(y) and end(y) < start(x): goes through ascending keys and keeps
 * the latest start.
 */
export function firstContradiction(placed: readonly Placed[]): Finding | null {
  const ordered = placed.slice().sort((a, b) => a.key - b.key);
  let latest: Placed | null = null;
  for (let at = 0; at < ordered.length; ) {
    // Calls with the same key are concurrent: check all of them before adding any.
    let next = at;
    for (; next < ordered.length && ordered[next]?.key === ordered[at]?.key; next++) {
      const higher = ordered[next];
      if (higher !== undefined && latest !== null && higher.end < latest.start) {
        return {
          property: "linearizability",
          facts: [
            `ended first: ${describeCall(higher.call)}`,
            `began later, but comes before it in the log: ${describeCall(latest.call)}`,
          ],
          node: null,
        };
      }
    }
    for (; at < next; at++) {
      const taken = ordered[at];
      if (taken !== undefined && (latest === null || taken.start > latest.start)) latest = taken;
    }
  }
  return null;
}
