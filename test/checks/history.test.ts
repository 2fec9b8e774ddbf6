// One case that must fail for each anomaly of a history, in the default topic and in another one.

import { describe, expect, test } from "vitest";
import { MISSING } from "../../sim/checks/history/client-log.ts";
import { checkHistory } from "../../sim/checks/history/history.ts";
import type { Property } from "../../sim/checks/violation.ts";
import { CallHistory, type ClientQuestion, type HistoryCall } from "../../sim/clients/history.ts";
import type { LogIndex, Offset, PartitionId } from "../../src/core/base/ids.ts";
import { appendedAt, asked, NODE } from "./entries.ts";

describe.each([
  [0, "default"],
  [7, "orders"],
])("partition %i", (id, topic) => {
  const place = id === 0 ? { kind: "append" } : { kind: "topic-append", topic, partition: 0 };
  const send = (records: number[], more = {}): HistoryCall => {
    const question = {
      ...place,
      records,
      producerId: 0,
      epoch: 0,
      sequence: 0,
      expectedEndOffset: null,
      ...more,
    };
    return asked({ question: question as ClientQuestion, span: [0, 1], outcome: "unknown" });
  };
  const acked = (record: number, offset: number, at = 0): HistoryCall =>
    asked({ question: send([record]).question, span: [at, at + 1], facts: appendedAt(1, offset) });
  const produced = (record: number, sequence: number): HistoryCall =>
    send([record], { producerId: 1, sequence });
  const sent = [send([1, 2])];

  /** The partition has `records` in one entry, and a reader gets `read` at the offsets `at`. */
  function check(
    calls: HistoryCall[],
    records: number[],
    read: number[] = [],
    at = [0, 1],
  ): Property[] {
    const batches = [{ index: 1 as LogIndex, offset: 0, end: records.length }];
    const log = {
      id: id as PartitionId,
      topic,
      ordinal: 0,
      fences: [],
      batches,
      records,
      startOffset: 0,
      startAt: () => 0,
      isCompacted: false,
    };
    const seen = read.map((record, nth) => ({ record, offset: at[nth] as Offset }));
    const poll = { partition: id, node: NODE, from: 0, records: seen, at: 0 };
    return checkHistory({ ...new CallHistory(), calls }, [log], [poll]).map(
      ({ property }) => property,
    );
  }

  test("appends may share an entry, and one without an answer may be missing", () => {
    expect(check([acked(1, 1), acked(2, 0), send([3])], [2, 1], [2, 1])).toEqual([]);
  });

  test.each<[Property, ...Parameters<typeof check>]>([
    ["lost-write", [acked(1, 0)], [MISSING]],
    ["phantom", [], [1]],
    ["duplicate", [send([1])], [1, 1]],
    ["aborted-append", [{ ...send([1]), outcome: "fail" }], [1]],
    ["torn-batch", sent, [1]],
    ["partition-owned", [send([1], { topic: "other" })], [1]],
    ["fence-holds", [send([1], { fencingToken: "old" })], [1]],
    ["sequence-gap", [produced(1, 1)], [1]],
    ["sequence-gap", [produced(1, 2)], [MISSING, 1]],
    ["lost-write", [produced(1, 1)], [MISSING, 1]],
    ["nonmonotonic-send", [produced(1, 0), produced(2, 1)], [2, 1]],
    ["linearizability", [acked(1, 1), acked(2, 0, 5)], [2, 1]],
    ["aborted-read", sent, [1, 2], [3]],
    ["inconsistent-offsets", sent, [1, 2], [2]],
    ["poll-skip", sent, [1, 2], [2], [1]],
    ["nonmonotonic-poll", sent, [1, 2], [1, 1], [0, 0]],
  ])("%s can fail", (property, ...history) => {
    expect(check(...history)).toEqual([property]);
  });
});
