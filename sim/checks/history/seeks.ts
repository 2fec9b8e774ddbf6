// Checks reads whose start the node determines: by time, at the first batch with that time or
// later; for the last n records, where n are left.

import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { ClientQuestion, Facts, HistoryCall } from "../../clients/history.ts";
import type { CheckFinding, Property } from "../violation.ts";
import { describeCall } from "./client-log.ts";

type SeekCall = HistoryCall & {
  readonly question: Extract<ClientQuestion, { kind: "seek" }>;
  readonly facts: Extract<Facts, { kind: "read" }>;
};

/**
 * The first violation, or null. `committed` has all entries in order. Records before `startOffset`
 * may have been trimmed during the run.
 */
export function checkSeeks(
  calls: readonly HistoryCall[],
  committed: readonly EntryHead[],
  startOffset: number,
): CheckFinding | null {
  const batches = committed.filter(({ count, kind }) => count > 0 || kind === "clock");
  const seeks = calls.filter((call): call is SeekCall => {
    return call.question.kind === "seek" && call.outcome === "ok" && call.facts?.kind === "read";
  });
  for (const call of seeks) {
    const { from } = call.question;
    const found =
      (from.kind === "timestamp"
        ? checkTime(call, from.timestampMs, batches, startOffset)
        : null) ?? (from.kind === "last" ? checkLast(call, from.count, startOffset) : null);
    if (found !== null) return found;
  }
  return null;
}

function endOf({ offset, count }: EntryHead): number {
  return offset + count;
}

function checkTime(
  call: SeekCall,
  time: number,
  batches: readonly EntryHead[],
  startOffset: number,
): CheckFinding | null {
  const { records, endOffset } = call.facts;
  const first = records[0];
  const began = first === undefined ? endOffset : first.offset;
  // If log time was set back, the requested time occurs once more.
  const setBack = batches.findLast(({ kind, timestamp, offset }) => {
    return kind === "clock" && timestamp < time && offset <= began;
  });
  const missed = batches.find((batch) => {
    if (batch.count === 0 || batch.index < (setBack?.index ?? 0)) return false;
    return batch.timestamp >= time && endOf(batch) <= began && batch.offset >= startOffset;
  });
  if (missed !== undefined) {
    const has = `the log has a batch of time ${missed.timestamp} at offset ${missed.offset}`;
    return found("read-by-time", call, has);
  }
  if (first === undefined) return null;
  const batch = batches.find(({ offset, count }) => count > 0 && offset === first.offset);
  if (batch !== undefined && batch.timestamp >= time) return null;
  const at = batch === undefined ? "no batch begins" : `the batch has time ${batch.timestamp}`;
  return found("read-by-time", call, `it began at offset ${first.offset}, where ${at}`);
}

/**
 * A read of the last `count` records must begin at the first of them or earlier, or at the start of
 * the log.
 */
function checkLast(call: SeekCall, count: number, startOffset: number): CheckFinding | null {
  const { records, endOffset } = call.facts;
  const first = records[0]?.offset ?? endOffset;
  const bound = Math.max(startOffset, endOffset - count);
  if (first <= bound || (records.length === 0 && endOffset === 0)) return null;
  return found("read-last", call, `it began at offset ${first}, and had to begin by ${bound}`);
}

function found(property: Property, call: SeekCall, second: string): CheckFinding {
  return { property, facts: [describeCall(call), second], node: call.facts.node };
}
