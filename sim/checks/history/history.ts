// Checks the history of the clients by partition, as Jepsen's Kafka workload does. The default
// topic is partition 0. Every record of a run is unique, so the committed log shows where each
// append took effect: acknowledged ones exactly once, refused ones never, the others at most once.
// Reads return the records of their partition in order, and everything agrees with real time.

import type { NodeId } from "../../../src/core/base/ids.ts";
import type {
  ClientQuestion,
  Facts,
  HistoryCall,
  RecordId,
  SeenRecord,
} from "../../clients/history.ts";
import { describeInstant } from "../../observe/format.ts";
import { WORKERS_PREFIX } from "../../plan/programs.ts";
import { describePartition, isAborted, valueAt } from "../state/topic-model.ts";
import { type CheckFinding, firstOf, type Property, violated } from "../violation.ts";
import { describeCall, MARKER, MISSING, type PartitionLog } from "./client-log.ts";
import { checkRealTime, type Placed } from "./linearizability.ts";
import { checkTransactions, type TransactionHistory } from "./transactions.ts";

/** The records that one read returned. */
export interface Poll {
  readonly partition: number;
  readonly node: NodeId;
  /** Null if the node had to find the first offset. */
  readonly from: number | null;
  readonly records: readonly SeenRecord[];
  readonly at: number;
}

type Send = HistoryCall & {
  readonly question: Extract<ClientQuestion, { kind: "append" | "topic-append" }>;
};
type Read = HistoryCall & { readonly facts: Extract<Facts, { kind: "read" }> };

/** Where the first record of an append is. Several appends may share an entry. */
interface Write {
  readonly call: Send;
  readonly log: PartitionLog;
  readonly offset: number;
  readonly index: number;
}

/** All violations in a finished run. `polls` are reads that are not among the calls. */
export function checkHistory(
  history: TransactionHistory & { readonly calls: readonly HistoryCall[] },
  logs: readonly PartitionLog[],
  polls: readonly Poll[] = [],
): CheckFinding[] {
  const { calls } = history;
  const sends = calls.filter((call): call is Send => "records" in call.question);
  const reads = calls
    .filter((call): call is Read => call.outcome === "ok" && call.facts?.kind === "read")
    .sort((a, b) => a.end - b.end);
  const senders = new Map(
    sends.flatMap((call) => call.question.records.map((id) => [id, call] as const)),
  );
  const allPolls = [...reads.map(pollOf), ...polls];
  const writes = logs.flatMap((log) => writesIn(log, senders));
  const byCall = new Map<HistoryCall, Write[]>(sends.map((call) => [call, []]));
  for (const write of writes) byCall.get(write.call)?.push(write);

  const checkPartition = (log: PartitionLog): (CheckFinding | null)[] => {
    const own = writes.filter((write) => write.log === log);
    return [
      ...own.map(checkWrite),
      checkSequences(own),
      firstOf(allPolls, (poll) => (poll.partition === log.id ? checkPoll(poll, log) : null)),
      checkOffsetOrder(log, own, log.id === 0 ? calls : []),
    ];
  };
  return [
    ...logs.map((log) => checkRecords(log, senders)),
    ...sends.map((call) => checkOutcome(call, byCall.get(call) ?? [], logs)),
    ...checkTransactions(history, logs),
    ...logs.flatMap(checkPartition),
    checkStreams(reads),
    checkEnds(reads),
    checkEntryOrder(calls, byCall),
  ].filter((found) => found !== null);
}

// ---- appends ----

function writesIn(log: PartitionLog, senders: ReadonlyMap<RecordId, Send>): Write[] {
  const writes = new Map<Send, Write>();
  for (const { index, offset: first, end } of log.batches) {
    for (let offset = first; offset < end; offset++) {
      const call = senders.get(log.records[offset] ?? MISSING);
      if (call !== undefined && !writes.has(call)) writes.set(call, { call, log, offset, index });
    }
  }
  return [...writes.values()];
}

/** Every record was appended by a client, and is in its partition only once. */
function checkRecords(
  log: PartitionLog,
  senders: ReadonlyMap<RecordId, Send>,
): CheckFinding | null {
  if (log.topic.startsWith(WORKERS_PREFIX)) return null;
  const offsets = new Map<RecordId, number>();
  for (const [offset, record] of log.records.entries()) {
    if (offset < (log.oldEnd ?? 0)) continue;
    const before = offsets.get(record);
    offsets.set(record, offset);
    if (record === MISSING || record === MARKER || (senders.has(record) && before === undefined))
      continue;
    const has = `record ${record} is at ${describePlace({ log, offset })}`;
    if (before === undefined) return violated("phantom", has, "no client appended it");
    return violated("duplicate", has, `it is also at offset ${before}`);
  }
  return null;
}

/** What the client was told agrees with where its records are. */
function checkOutcome(
  call: Send,
  writes: readonly Write[],
  logs: readonly PartitionLog[],
): CheckFinding | null {
  const { outcome, facts, question } = call;
  const found = (property: Property): CheckFinding =>
    violated(
      property,
      describeCall(call),
      `it is at ${writes.map(describePlace).join(" and ") || "no offset"}`,
    );
  if (outcome === "fail" && writes.length > 0) return found("aborted-append");
  // A topic that is created again does not know its producers, so a retry may be in both.
  if (writes.length > 1 && question.producerId === 0) return found("duplicate");
  if (outcome !== "ok" || facts?.kind !== "appended") return null;
  const { offset, index } = facts;
  if (writes.some((write) => write.offset === offset && write.index === index)) return null;
  const log = logs.find(({ batches }) => batches.some((batch) => batch.index === index));
  return log !== undefined && isRemoved(log, offset) ? null : found("lost-write");
}

/** A record that was rightly removed from all disks cannot be compared. */
function isRemoved(log: PartitionLog, offset: number): boolean {
  const localStart = log.localStarts?.at(-1)?.value ?? log.startOffset;
  return log.records[offset] === MISSING && (log.isCompacted || offset < localStart);
}

/** The records are together in the partition that they were for, and their conditions held. */
function checkWrite(write: Write): CheckFinding | null {
  const { call, log, offset, index } = write;
  const { question } = call;
  const found = (property: Property, but: string): CheckFinding =>
    violated(property, describeCall(call), `it is at ${describePlace(write)}, but ${but}`);
  if (question.records.some((record, nth) => log.records[offset + nth] !== record))
    return found("torn-batch", "not whole");
  const { topic, partition } = "topic" in question ? question : { topic: "default", partition: 0 };
  if (topic !== log.topic || (partition ?? log.ordinal) !== log.ordinal)
    return found("partition-owned", "it was for another partition");
  if ((question.expectedEndOffset ?? offset) !== offset)
    return found("linearizability", `it expected offset ${question.expectedEndOffset}`);
  const token = valueAt(log.fences, index) ?? "";
  return (question.fencingToken ?? token) === token
    ? null
    : found("fence-holds", `the token was "${token}"`);
}

/** Within one epoch of a producer, sequences rise with the offsets, and none is left out. */
function checkSequences(writes: readonly Write[]): CheckFinding | null {
  const producerOf = ({ call: { question } }: Write): string =>
    `${question.producerId}/${question.epoch}`;
  const last = new Map<string, { readonly expected: number; readonly end: number }>();
  for (const write of writes) {
    const { producerId, sequence, records } = write.call.question;
    const producer = producerOf(write);
    const { expected = 0, end = 0 } = last.get(producer) ?? {};
    last.set(producer, { expected: sequence + records.length, end: write.offset + records.length });
    if (producerId === 0 || sequence === expected) continue;
    const comesLater = writes.some(
      (each) => producerOf(each) === producer && each.call.question.sequence === expected,
    );
    // The records in between may be those that no disk has any more. That is a loss, not a gap.
    const lost = write.log.records.slice(end, write.offset).filter((each) => each === MISSING);
    const isLost = !comesLater && sequence > expected && sequence - expected <= lost.length;
    const second = `it has sequence ${sequence} instead of ${expected} at ${describePlace(write)}`;
    return violated(
      isLost ? "lost-write" : comesLater ? "nonmonotonic-send" : "sequence-gap",
      describeCall(write.call),
      second,
    );
  }
  return null;
}

// ---- reads ----

function pollOf({ question, facts: { node, records }, end: at }: Read): Poll {
  return { partition: 0, node, from: question.kind === "read" ? question.from : null, records, at };
}

/** A read returns the records of the partition from the requested offset on, without a gap. */
function checkPoll({ node, from, records, at }: Poll, log: PartitionLog): CheckFinding | null {
  // Batches are returned whole, so the first record may lie before the requested one.
  let next = Math.min(from ?? Infinity, records[0]?.offset ?? 0);
  for (const { offset, record } of records) {
    const found = (property: Property, second: string): CheckFinding => {
      const first = `at ${describeInstant(at)} ${node} returned record ${record} at ${describePlace({ log, offset })}`;
      return violated(property, first, second, node);
    };
    if (offset < next) return found("nonmonotonic-poll", `offset ${next} was next`);
    if (offset > next && !maySkip(log, next, offset))
      return found("poll-skip", `offset ${next} was next`);
    next = offset + 1;
    if (log.records[offset] === record || isRemoved(log, offset)) continue;
    if (!log.records.includes(record))
      return found("aborted-read", "the partition does not have that record");
    return found("inconsistent-offsets", `the partition has record ${log.records[offset]} there`);
  }
  return null;
}

function maySkip(
  { isCompacted, batches, gaps = [] }: PartitionLog,
  from: number,
  to: number,
): boolean {
  const skipped = batches.filter(({ offset, end }) => end > from && offset < to);
  const isInGap = (end: number) => gaps.some((gap) => gap.offset < end && end <= gap.end);
  return isCompacted || skipped.every((batch) => isAborted(batch) || isInGap(batch.end));
}

/** Each read of a stream continues where the one before ended. */
function checkStreams(reads: readonly Read[]): CheckFinding | null {
  const ends = new Map<number, number>();
  for (const call of reads) {
    const [{ question }, last] = [call, call.facts.records.at(-1)];
    if (question.kind !== "read" || question.stream === null || last === undefined) continue;
    const next = ends.get(question.stream) ?? question.from;
    ends.set(question.stream, last.offset + 1);
    if (question.from === next) continue;
    const property = question.from > next ? "poll-skip" : "nonmonotonic-poll";
    return violated(
      property,
      `a stream read up to offset ${next - 1}`,
      `it continued with ${describeCall(call)}`,
    );
  }
  return null;
}

// ---- real time ----

/** The end that a node reports never goes back while it runs. */
function checkEnds(reads: readonly Read[]): CheckFinding | null {
  const lives = new Map<string, Placed[]>();
  for (const call of reads) {
    const { node, life, endOffset: key } = call.facts;
    const placed = lives.get(`${node} ${life}`) ?? [];
    lives.set(`${node} ${life}`, placed);
    placed.push({ call, key });
  }
  return firstOf(lives.values(), (placed) => checkRealTime(placed, "nonmonotonic-poll"));
}

/**
 * An append takes effect at its offset, and a linearizable read just before the end that it saw.
 */
function checkOffsetOrder(
  log: PartitionLog,
  writes: readonly Write[],
  calls: readonly HistoryCall[],
): CheckFinding | null {
  // A late retry may reach a topic that was created again, after the old one has acknowledged the call.
  const placed = writes
    .filter(({ call: { facts }, index }) => facts?.kind !== "appended" || facts.index === index)
    .map(({ call, offset }): Placed => ({ call, key: offset }));
  const ends = new Set([0, ...log.batches.map(({ end }) => end)]);
  for (const call of calls) {
    const end = confirmedEndOf(call);
    if (end === null) continue;
    if (!ends.has(end))
      return violated("linearizability", describeCall(call), "no batch ends there");
    placed.push({ call, key: end - 0.5 });
  }
  return checkRealTime(placed);
}

function confirmedEndOf({ question, outcome, facts }: HistoryCall): number | null {
  if (outcome !== "ok" || facts === null || !("endOffset" in facts)) return null;
  const isLinearizable = question.kind === "seek" && question.consistency === "linearizable";
  return facts.kind !== "read" || isLinearizable ? facts.endOffset : null;
}

/** All partitions, cursors and fences share one log, so they have one order. */
function checkEntryOrder(
  calls: readonly HistoryCall[],
  writes: ReadonlyMap<HistoryCall, Write[]>,
): CheckFinding | null {
  const placed = calls.flatMap((call) => {
    const key = call.facts?.kind === "appended" ? call.facts.index : writes.get(call)?.[0]?.index;
    return key === undefined ? [] : { call, key };
  });
  return checkRealTime(placed);
}

function describePlace({ log, offset }: Pick<Write, "log" | "offset">): string {
  return `offset ${offset} of ${describePartition(log)}`;
}
