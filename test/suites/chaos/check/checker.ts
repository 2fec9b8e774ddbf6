// Compares what readers got with what writers were told.

import {
  type Acknowledged,
  describe,
  isAcknowledged,
  isVisible,
  type Ledger,
  type Written,
} from "./ledger.ts";
import { nameOf, placesOf, TOMBSTONE_MS, TOPICS } from "./topics.ts";
import { type Part, partOf, recordsIn, type View } from "./view.ts";
import type { Report } from "./violations.ts";

/** The acknowledged records of each partition, by rising offset. */
export type History = ReadonlyMap<string, readonly Acknowledged[]>;

/** A record's age counts from the leader's stamp, which is not exactly the time of sending. */
const AGE_SLACK_MS = 1000;

export function historyOf(ledger: Ledger): History {
  const history = new Map<string, Acknowledged[]>();
  for (const record of ledger.records.filter(isAcknowledged)) {
    const place = nameOf(record);
    if (!history.has(place)) history.set(place, []);
    history.get(place)?.push(record);
  }
  for (const records of history.values()) {
    records.sort((a, b) => a.acknowledgement.offset - b.acknowledgement.offset);
  }
  return history;
}

/** Checks a whole run. It settles the transactions whose outcome is unknown. */
export function checkRun(ledger: Ledger, views: readonly View[], report: Report): History {
  settleTransactions(ledger, views);
  const history = historyOf(ledger);
  checkOffsets(history, report);
  for (const view of views) checkView(view, history, report);
  return history;
}

/** If anyone has read one record of a transaction, all of them must be there. */
function settleTransactions({ transactions }: Ledger, views: readonly View[]): void {
  for (const view of views) {
    for (const { transaction } of recordsIn(view)) {
      if (transaction?.outcome === "unknown") transaction.outcome = "committed";
    }
  }
  for (const transaction of transactions) {
    if (transaction.outcome === "unknown") transaction.outcome = "aborted";
  }
}

/** This shows a loss even if the cluster can no longer be read. */
function checkOffsets(history: History, report: Report): void {
  for (const records of history.values()) {
    for (const [nth, record] of records.entries()) {
      const before = records[nth - 1];
      if (record.topic === "temp" && before?.writer !== record.writer) continue;
      if (before?.acknowledgement.offset === record.acknowledgement.offset) {
        report("offset-used-twice", `${describe(before)} and ${describe(record)}`);
      }
    }
  }
}

export function checkView(view: View, history: History, reportAny: Report): void {
  const report: Report = (kind, detail) => reportAny(kind, `${view.name}: ${detail}`);
  for (const [place, part] of view.parts) {
    const written = (history.get(place) ?? []).filter(
      ({ topic, writer }) => topic !== "temp" || writer === view.tempWriter,
    );
    checkRows(view, part, report);
    checkEnd(view, part, written, report);
    checkNothingIsMissing(view, part, written, report);
  }
  if (view.isFinal) checkPipeline(view, report);
}

/** Each record that was read may be read, and is in its place. */
function checkRows(view: View, { rows }: Part, report: Report): void {
  const seen = new Set<number>();
  const lastIds = new Map<string, number>();
  let before = -1;
  for (const { offset, record } of rows) {
    const { id, writer, acknowledgement } = record;
    const here = () => `${describe(record)} at ${offset}`;
    if (seen.has(id)) report("doubled", here());
    else if (offset <= before || id < (lastIds.get(writer) ?? 0)) report("reordered", here());
    else if (offset !== (acknowledgement?.offset ?? offset)) report("moved", here());
    if (!isVisible(record)) report("aborted-read", here());
    if (record.isRefused) report("refused-but-stored", here());
    if (record.topic === "temp" && writer !== view.tempWriter) report("deleted-topic-back", here());
    seen.add(id);
    lastIds.set(writer, id);
    before = offset;
  }
}

function checkEnd(view: View, part: Part, written: readonly Acknowledged[], report: Report): void {
  // An open transaction holds the end back.
  if (part.end === null || (TOPICS[part.topic].hasTransactions && !view.isFinal)) return;
  const last = written.findLast(({ acknowledgement }) => acknowledgement.atMs < view.dueMs);
  if (last !== undefined && last.acknowledgement.offset >= part.end) {
    report("ends-early", `the end is ${part.end}, before ${describe(last)}`);
  }
}

/** Only retention and compaction may remove a record. */
function checkNothingIsMissing(
  view: View,
  { topic, rows, end }: Part,
  written: readonly Acknowledged[],
  report: Report,
): void {
  if (end === null) return;
  const { isCompacted, retentionMs } = TOPICS[topic];
  const expiredMs = retentionMs === undefined ? 0 : view.endedMs - retentionMs + AGE_SLACK_MS;
  const passed = written.filter((each) => each.acknowledgement.offset < end && isVisible(each));
  const kept = isCompacted ? [...lastOfEachKey(passed).values()] : passed;
  const read = rows.map(({ record }) => record);
  const readIds = new Set(read.map(({ id }) => id));
  const lastRead = lastOfEachKey(read);
  // A slow reader may miss a tombstone, unless nothing is written any more.
  const mustSeeDeletions = view.isFinal || view.endedMs - view.beganMs < TOMBSTONE_MS;
  for (const record of kept.filter(({ sentMs }) => sentMs > expiredMs)) {
    if (record.size === null) {
      const shown = lastRead.get(record.key);
      if (mustSeeDeletions && shown !== undefined && shown.size !== null) {
        report("deleted-key-back", `${describe(shown)} despite ${describe(record)}`);
      }
    } else if (!readIds.has(record.id)) {
      report(record.transaction === null ? "lost" : "torn-transaction", describe(record));
    }
  }
}

export function lastOfEachKey<Each extends Written>(
  records: readonly Each[],
): Map<string | null, Each> {
  return new Map(records.map((record) => [record.key, record]));
}

/** The output has each record of the input once, and in order. */
function checkPipeline(view: View, report: Report): void {
  for (const place of placesOf("input")) {
    const input = partOf(view, place).rows.map(({ record }) => record.id);
    const { rows } = partOf(view, { ...place, topic: "output" });
    const output = rows.map(({ record }) => record.source?.id);
    if (input.length !== output.length || input.some((id, nth) => id !== output[nth])) {
      const copies = `${output.length} copies of ${new Set(output).size}`;
      report("pipeline-differs", `${nameOf(place)} has ${input.length} records, and ${copies}`);
    }
  }
}

/** For a restored backup, which lacks the transactions that were open, but each as a whole. */
export function checkTransactionsAreWhole(view: View, report: Report): void {
  const read = new Set(recordsIn(view));
  for (const transaction of new Set([...read].map((record) => record.transaction))) {
    const missing = transaction?.records.find(
      (record) => (record.topic === "input" || record.topic === "output") && !read.has(record),
    );
    if (missing !== undefined) report("torn-transaction", `${view.name}: ${describe(missing)}`);
  }
}
