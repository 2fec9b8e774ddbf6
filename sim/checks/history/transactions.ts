// Checks transactions by what their clients were told and by what readers of committed records got.
// The log only says where a record is. It is not asked how a transaction ended.

import type { CallHistory, ClientTransaction, RecordId } from "../../clients/history.ts";
import { isDeletion, keyOf } from "../../clients/sim-record.ts";
import { describeInstant } from "../../observe/format.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { describeRecords, MISSING, type PartitionLog } from "./client-log.ts";

export type TransactionHistory = Pick<
  CallHistory,
  "transactions" | "committedReads" | "consumedTopics"
>;

/** What readers have observed, each time with a sentence that says who and where. */
interface Sightings {
  /** The first read that returned a record. */
  readonly seen: Map<RecordId, { readonly at: number; readonly text: string }>;
  /** A read that passed a record which neither retention nor compaction may have removed. */
  readonly hidden: Map<RecordId, string>;
}

export function checkTransactions(
  { transactions, committedReads, consumedTopics }: TransactionHistory,
  logs: readonly PartitionLog[],
): (CheckFinding | null)[] {
  if (transactions.length === 0) return [];
  const owners = new Map(transactions.flatMap((each) => each.records.map((id) => [id, each])));
  const sightings: Sightings = { seen: new Map(), hidden: new Map() };
  const stored = new Set(logs.flatMap(({ records }) => records));
  return [
    ...logs.map((log) => noteReads(committedReads, log, owners, sightings)),
    firstOf(transactions, (each) => checkAtomic(each, sightings)),
    firstOf(transactions, (each) => checkFenced(each, stored, sightings)),
    ...logs.map((log) =>
      checkConsumed(transactions, log, consumedTopics.has(log.topic), sightings),
    ),
  ];
}

/** Adds the reads of one partition to `sightings`, and returns the first one that is wrong. */
function noteReads(
  reads: CallHistory["committedReads"],
  log: PartitionLog,
  owners: ReadonlyMap<RecordId, ClientTransaction>,
  { seen, hidden }: Sightings,
): CheckFinding | null {
  for (const { reader, topic, partition, from, end, records, at } of reads) {
    if (topic !== log.topic || partition !== log.ordinal) continue;
    for (let offset = from; offset < end; offset++) {
      const [got, record] = [records.get(offset), log.records[offset]];
      const text = `at ${describeInstant(at)} ${reader} ${got === undefined ? "skipped" : "read"} record ${got ?? record} at offset ${offset} of ${topic}/${partition}`;
      if (record === undefined || (got !== undefined && got !== record && record !== MISSING))
        return violated("inconsistent-offsets", text, `the partition has record ${record} there`);
      if (got !== undefined) seen.set(got, seen.get(got) ?? { at, text });
      else if (record < 0 || mayBeRemoved(log, offset, at, owners)) continue;
      else if (owners.has(record)) hidden.set(record, text);
      else return violated("poll-skip", text, "that record is in no transaction");
    }
  }
  return null;
}

/** An aborted record replaces nothing. answers/compacted-topics.ts checks when a record may go. */
function mayBeRemoved(
  { records, startAt, isCompacted }: PartitionLog,
  offset: number,
  at: number,
  owners: ReadonlyMap<RecordId, ClientTransaction>,
): boolean {
  const [record = MISSING, ...later] = records.slice(offset);
  const replaces = (other: RecordId): boolean =>
    other === MISSING ||
    (other >= 0 &&
      owners.get(other)?.outcome !== "aborted" &&
      keyOf(other).join() === keyOf(record).join());
  return offset < startAt(at) || (isCompacted && (isDeletion(record) || later.some(replaces)));
}

/** Readers get all records of a transaction or none, as its client was told. */
function checkAtomic(transaction: ClientTransaction, sightings: Sightings): CheckFinding | null {
  const { records, outcome, commitAt } = transaction;
  const [seen] = records.flatMap((id) => sightings.seen.get(id) ?? []).sort((a, b) => a.at - b.at);
  const [hidden] = records.flatMap((id) => sightings.hidden.get(id) ?? []);
  const first = describe(transaction);
  // A read that is wrong by itself says more than two reads that disagree.
  if (seen !== undefined && outcome === "aborted")
    return violated("aborted-read", first, seen.text);
  if (seen !== undefined && seen.at < commitAt)
    return violated(
      "precommitted-read",
      `${first}, from ${describeInstant(commitAt)} on`,
      seen.text,
    );
  if (seen !== undefined && hidden !== undefined)
    return violated("torn-transaction", `${first}; ${seen.text}`, hidden);
  if (hidden !== undefined && outcome === "committed")
    return violated("lost-transaction", first, hidden);
  return null;
}

/** Nothing that a producer sends after its successor has started takes effect. */
function checkFenced(
  transaction: ClientTransaction,
  stored: ReadonlySet<RecordId>,
  sightings: Sightings,
): CheckFinding | null {
  const { records, fencedAfter } = transaction;
  if (fencedAfter === null) return null;
  const first = `${describe(transaction)}; it was fenced after ${fencedAfter} records`;
  const late = records.slice(fencedAfter).find((id) => stored.has(id));
  if (late !== undefined) return violated("producer-fenced", first, `the log has record ${late}`);
  return isCommitted(transaction, sightings)
    ? violated("producer-fenced", first, "its commit took effect")
    : null;
}

/** A record is the input of one committed transaction at most, and of one once the group is done. */
function checkConsumed(
  transactions: readonly ClientTransaction[],
  log: PartitionLog,
  isDone: boolean,
  sightings: Sightings,
): CheckFinding | null {
  for (const [offset, record] of log.records.entries()) {
    if (!sightings.seen.has(record)) continue;
    const users = transactions.filter(
      (each) => each.consumed.includes(record) && isCommitted(each, sightings),
    );
    if (users.length === 1) continue;
    if (users.length === 0 && (!isDone || isTrimmedFirst(transactions, log, offset, sightings)))
      continue;
    const second = `it is the input of ${users.map(describe).join(" and ") || "no committed transaction"}`;
    return violated("exactly-once", `a group has consumed record ${record}`, second);
  }
  return null;
}

/** Whether a trim may have removed a record before the group committed an offset behind it. */
function isTrimmedFirst(
  transactions: readonly ClientTransaction[],
  { records, startOffset, startAt }: PartitionLog,
  offset: number,
  sightings: Sightings,
): boolean {
  if (offset >= startOffset) return false;
  const [record, ...later] = records.slice(offset);
  return (
    transactions.every((each) => {
      const isPast = isCommitted(each, sightings) && each.consumed.some((id) => later.includes(id));
      return !isPast || offset < startAt(each.commitAt);
    }) ||
    transactions.some(
      // Nobody can tell whether such a transaction was committed once its output is trimmed, too.
      ({ outcome, consumed }) => outcome === "unknown" && consumed.includes(record ?? MISSING),
    )
  );
}

function isCommitted({ outcome, records }: ClientTransaction, { seen }: Sightings): boolean {
  return outcome === "committed" || records.some((id) => seen.has(id));
}

function describe({ producer, records, outcome }: ClientTransaction): string {
  const state = outcome === "unknown" ? "possibly committed" : outcome;
  return `the ${state} transaction of ${producer} with ${describeRecords(records)}`;
}
