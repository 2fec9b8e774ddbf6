// Checks reads whose start the node determines: by time, at the first batch with that time or
// later; for the last n records, where n are left; and linearizable ones, with everything that was
// acknowledged before.

import type { EntryHead } from "../../../src/base/entry.ts";
import type { Call, Facts, Question } from "../../clients/history.ts";
import type { Finding, Property } from "../violation.ts";
import { describeCall } from "./client-log.ts";

type SeekCall = Call & {
  readonly question: Extract<Question, { kind: "seek" }>;
  readonly facts: Extract<Facts, { kind: "read" }>;
};

/**
 * The first violation, or null. `committed` has all entries in order. Records before `startOffset`
 * may have been trimmed during the run.
 */
export function checkSeeks(
  calls: readonly Call[],
  committed: readonly EntryHead[],
  startOffset: number,
): Finding | null {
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
  return checkFresh(seeks, calls);
}

function endOf({ offset, count }: EntryHead): number {
  return offset + count;
}

function checkTime(
  call: SeekCall,
  time: number,
  batches: readonly EntryHead[],
  startOffset: number,
): Finding | null {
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
function checkLast(call: SeekCall, count: number, startOffset: number): Finding | null {
  const { records, endOffset } = call.facts;
  const first = records[0]?.offset ?? endOffset;
  const bound = Math.max(startOffset, endOffset - count);
  if (first <= bound || (records.length === 0 && endOffset === 0)) return null;
  return found("read-last", call, `it began at offset ${first}, and had to begin by ${bound}`);
}

/**
 * Every append that was acknowledged before a linearizable read began lies before the end that it
 * saw.
 */
function checkFresh(seeks: readonly SeekCall[], calls: readonly Call[]): Finding | null {
  const acked = calls
    .flatMap((call) => {
      const { question, outcome, facts, end } = call;
      const isAcked = question.kind === "append" && outcome === "ok" && facts?.kind === "appended";
      return isAcked ? [{ call, end, upTo: facts.offset + question.records.length }] : [];
    })
    .sort((a, b) => a.end - b.end);
  const fresh = seeks.filter(({ question }) => question.consistency === "linearizable");
  let highest = acked[0];
  let at = 0;
  for (const call of fresh.sort((a, b) => a.start - b.start)) {
    for (let next = acked[at]; next !== undefined && next.end < call.start; next = acked[++at])
      if (highest === undefined || next.upTo > highest.upTo || at === 0) highest = next;
    if (at === 0 || highest === undefined || highest.upTo <= call.facts.endOffset) continue;
    return found("stale-read", call, `before it began: ${describeCall(highest.call)}`);
  }
  return null;
}

function found(property: Property, call: SeekCall, second: string): Finding {
  return { property, facts: [describeCall(call), second], node: call.facts.node };
}
