// Selects the calls of clients, and formats them for violations.

import type { ReadStart } from "../../../src/api/proto/rpc-messages.ts";
import type { HistoryCall, RecordId } from "../../clients/history.ts";
import { describeRecord } from "../../clients/sim-record.ts";
import { describeInstant } from "../../observe/format.ts";
import type { PartitionModel, TopicBatch } from "../state/topic-model.ts";

/** The id of a committed record that no disk has any more. */
export const MISSING: RecordId = -2;
/** The id of a record whose bytes no client wrote. */
export const UNREADABLE: RecordId = -1;
/** The id of a marker, which ends a transaction and takes an offset. */
export const MARKER: RecordId = -3;

/** The committed records of one partition at the end of a run. */
export interface PartitionLog
  extends Pick<PartitionModel, "id" | "topic" | "ordinal" | "fences">,
    Partial<Pick<PartitionModel, "gaps" | "localStarts">> {
  readonly batches: readonly Pick<TopicBatch, "index" | "offset" | "end" | "transaction">[];
  /** By offset, including trimmed ones. */
  readonly records: readonly RecordId[];
  readonly startOffset: number;
  /** The records before this offset are old data, which no client of the run has appended. */
  readonly oldEnd?: number;
  /** Where the committed trims had put the start at this time of the run. */
  startAt(time: number): number;
  /** Reads may have gaps. answers/compacted-topics.ts checks which ones. */
  readonly isCompacted: boolean;
}

export type AppendInHistory = HistoryCall & { readonly question: { readonly kind: "append" } };

/** The appends of a history, in the order in which they began. */
export function appendsOf(calls: readonly HistoryCall[]): AppendInHistory[] {
  return calls.filter((call): call is AppendInHistory => call.question.kind === "append");
}

/** The offset that an append was acknowledged with; null for all other calls. */
export function ackedOffset(call: HistoryCall): number | null {
  return call.outcome === "ok" && call.facts?.kind === "appended" ? call.facts.offset : null;
}

/**
 * For example `call 12 of client 3, an append of records 40..42, from 0.000120 s to
 * 0.000450 s: acknowledged at offset 7`.
 */
export function describeCall(call: HistoryCall): string {
  const start = describeInstant(call.start);
  const span =
    call.outcome === "pending"
      ? `since ${start}`
      : `from ${start} to ${describeInstant(call.end ?? 0)}`;
  return `call ${call.id} of client ${call.client}, ${describeQuestion(call)}, ${span}: ${describeOutcome(call)}`;
}

function describeQuestion({ question }: HistoryCall): string {
  switch (question.kind) {
    case "check-tail":
      return "a read of the end";
    case "backup":
      return `a backup of ${question.node}`;
    case "read":
      return `a read of ${question.node} from offset ${question.from}`;
    case "seek": {
      const { node, from, consistency } = question;
      return `a ${consistency} read of ${node} ${describeFrom(from)}`;
    }
    case "commit-cursor": {
      const { name, offset, expected } = question;
      const what = offset === null ? `a deletion of ${name}` : `a commit of ${name} at ${offset}`;
      return expected === undefined ? what : `${what} expecting it ${placeOf(expected)}`;
    }
    case "fetch-cursors": {
      const { node, names, consistency } = question;
      return `a ${consistency} read of ${names?.join(", ") ?? "all cursors"} of ${node}`;
    }
    case "fence": {
      const { token, expected } = question;
      const guard = expected === undefined ? "" : ` expecting "${expected}"`;
      return `a fence with "${token}"${guard}`;
    }
    case "group-work": {
      const { member, group, generation, partition, from, end } = question;
      const where = `${partition.topic}/${partition.partition}`;
      return `work of ${member} (${group}, generation ${generation}) on ${where}, offsets ${from} to ${end}`;
    }
    case "topic-append": {
      const { topic, partition, records } = question;
      const where = partition === null ? topic : `${topic}/${partition}`;
      return `an append of ${describeRecords(records)} to ${where}`;
    }
    case "append": {
      const { records, expectedEndOffset, fencingToken } = question;
      const guard = expectedEndOffset === null ? "" : ` expecting the end at ${expectedEndOffset}`;
      const token = fencingToken === undefined ? "" : ` with the token "${fencingToken}"`;
      return `an append of ${describeRecords(records)}${guard}${token}`;
    }
  }
}

function describeFrom(from: ReadStart): string {
  switch (from.kind) {
    case "offset":
      return `from offset ${from.offset}`;
    case "timestamp":
      return `from log time ${from.timestampMs}`;
    case "last":
      return `of the last ${from.count}`;
    default:
      return `from the ${from.kind}`;
  }
}

/** Formats the position of a cursor. */
export function placeOf(offset: number | null): string {
  return offset === null ? "nowhere" : `at ${offset}`;
}

/** `record 4`, `records 4..6` or `records 4, 6`. */
export function describeRecords(records: readonly RecordId[]): string {
  const first = records[0];
  if (first === undefined) return "no records";
  if (records.length === 1) return `record ${describeRecord(first)}`;
  const isRun = records.every((record, at) => record === first + at);
  return isRun
    ? `records ${describeRecord(first)}..${describeRecord(first + records.length - 1)}`
    : `records ${records.map(describeRecord).join(", ")}`;
}

function describeOutcome(call: HistoryCall): string {
  const { facts } = call;
  if (call.outcome === "pending") return "no answer";
  if (call.outcome === "ok" && facts === null) return "done";
  if (facts?.kind === "appended" && !call.question.kind.endsWith("append")) {
    return `acknowledged as entry ${facts.index}@${facts.term}`;
  }
  if (facts?.kind === "appended") {
    return `acknowledged at offset ${facts.offset}${facts.duplicate ? " as a duplicate" : ""}`;
  }
  if (facts?.kind === "tail") return `the log ends at ${facts.endOffset}`;
  if (facts?.kind === "backup") {
    const { base, cut, endOffset } = facts;
    return `entries ${(base?.at.index ?? 0) + 1} to ${cut.index}, the records end at ${endOffset}`;
  }
  if (facts?.kind === "read") {
    return `${facts.records.length} records, the log of ${facts.node} ends at ${facts.endOffset}`;
  }
  if (facts?.kind === "cursors") {
    const found = facts.cursors.map(({ name, offset }) => `${name} ${placeOf(offset)}`);
    return found.join(", ") || "no cursor";
  }
  const verdict = call.outcome === "fail" ? "definitely refused" : "outcome unknown";
  return facts === null ? verdict : `${verdict} (${facts.code})`;
}
