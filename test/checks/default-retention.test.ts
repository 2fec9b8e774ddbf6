// The check of the default topic's retention, with committed entries made by hand.

import { expect, test } from "vitest";
import {
  findOldRecords,
  findTooManyBytes,
  findUnaskedTrim,
} from "../../sim/checks/retention/default-retention.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { WALL_AT_START_MS } from "../../sim/world/sim-clock.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../src/base/entry.ts";
import { N1 } from "./cluster.ts";

function planWith(limits: object) {
  const empty = { format: 1, seed: "limits", nodes: 3, operations: [], mishaps: [] };
  return planOf({ ...empty, healAtMs: 9000, options: { segmentBytesMax: 3072, ...limits } });
}

/** Twenty records of 1000 bytes at the start of the run, and then a trim. */
function logTrimmedTo(startOffset: number): EntryHead[] {
  const common = { timestamp: WALL_AT_START_MS, bodyLength: 1000 - FRAME_HEADER_BYTES };
  const records = Array.from({ length: 20 }, (_, offset) => ({ offset, count: 1 }));
  const trim = { offset: 20, count: 0, control: { kind: "trim", startOffset } };
  return [...records, trim].map((head, at) => ({ ...common, ...head, index: at + 1 }) as EntryHead);
}

test("Old records do not stay while one node leads for seconds", () => {
  const plan = planWith({ retentionMs: 500 });
  const judge = (startOffset: number, nowMs: number, leadingMs: number) =>
    findOldRecords(plan, logTrimmedTo(startOffset), nowMs, leadingMs)?.property ?? null;
  expect(judge(5, 9000, 4000)).toBe("retention-applied");
  expect([judge(18, 9000, 4000), judge(5, 3400, 3400), judge(5, 9000, 900)]).toEqual([
    null,
    null,
    null,
  ]);
});

test("A member stays near the limit of size, but a removed node need not", () => {
  const plan = planWith({ retentionBytes: 3072 });
  const judge = (bytes: number, isMember: boolean) =>
    findTooManyBytes(plan, N1, bytes, isMember)?.property ?? null;
  expect(judge(12_289, true)).toBe("retention-applied");
  expect([judge(12_288, true), judge(12_289, false)]).toEqual([null, null]);
});

test("The last records expire in a pause, although they fill no segment", () => {
  const plan = { ...planWith({ retentionMs: 500 }), calmAtMs: 1000 };
  const judge = (startOffset: number) => {
    const log = logTrimmedTo(startOffset);
    const late = { ...log.at(-1), index: 22, timestamp: WALL_AT_START_MS + 5000 } as EntryHead;
    return findOldRecords(plan, [...log, late], 9000, 9000)?.property ?? null;
  };
  expect([judge(19), judge(20)]).toEqual(["retention-applied", null]);
});

test("A log without limits is trimmed only as far as an operator had asked before", () => {
  const judge = (limits: object, startOffset: number, afterIndex: number) =>
    findUnaskedTrim(planWith(limits), logTrimmedTo(5), [{ startOffset, afterIndex }])?.property ??
    null;
  expect([judge({}, 4, 20), judge({}, 5, 21)]).toEqual(["trim-agreed", "trim-agreed"]);
  expect([judge({}, 5, 20), judge({ retentionBytes: 3072 }, 4, 20)]).toEqual([null, null]);
});
