// When a segment ends because of its age, and which segments are too old or too many: all by log
// time.
import { describe, expect, test } from "vitest";
import type { LogIndex, Offset, Term, WallMs } from "../../../src/core/base/ids.ts";
import { LOG_START, type LogPoint } from "../../../src/core/entries/entry.ts";
import { retained, type SegmentExtent } from "../../../src/core/log/retention/retention.ts";
import { entriesAfter, entryAfter, OPTIONS, openedLog, reopened } from "./driver.ts";

function point(index: number, timestamp: number): LogPoint {
  return {
    index: index as LogIndex,
    term: 1 as Term,
    endOffset: (index * 2) as Offset,
    timestamp: timestamp as WallMs,
  };
}

/** Three sealed segments of 1000 bytes that end at 100, 200 and 300 ms, and an active one. */
const SEGMENTS: readonly SegmentExtent[] = [0, 1, 2, 3].map((n) => ({
  before: n === 0 ? LOG_START : point(10 * n, 100 * n),
  last: point(10 * (n + 1), 100 * (n + 1)),
  bytes: n === 3 ? 400 : 1000,
}));

describe("retention", () => {
  test.each([
    ["no limit", null, null, 10_000, null],
    ["room for all", 3400, null, 10_000, null],
    ["one byte too few without the first", 2401, null, 10_000, null],
    ["enough without the first", 2400, null, 10_000, 20],
    ["room for two", 1400, null, 10_000, 40],
    ["room for nothing: the active one stays", 0, null, 10_000, 60],
    ["none is old enough", null, 150, 250, null],
    ["the first is too old by a millisecond", null, 149, 250, 20],
    ["all are old, the active one, too", null, 0, 10_000, 80],
    ["all are old but the newest record", null, 99, 400, 60],
    ["the stricter of the two counts", 2400, 60, 300, 40],
  ] as const)("with %s", (_, bytesMax, ageMsMax, now, offset) => {
    expect(retained(SEGMENTS, { bytesMax, ageMsMax }, now as WallMs).offset).toBe(offset);
  });

  test.each([
    [null, 10_000, null],
    [500, 150, 601],
    [150, 260, 351],
    [150, 460, 551],
    [150, 551, null],
  ] as const)("with a limit of %o ms by age, at %i ms, is due at %o", (ageMsMax, now, dueAt) => {
    expect(retained(SEGMENTS, { bytesMax: null, ageMsMax }, now as WallMs).dueAt).toBe(dueAt);
  });

  const DAY = 24 * 3_600_000;
  /** Segments that end at these times, in days. */
  const daily = (...days: readonly number[]): readonly SegmentExtent[] =>
    days.map((day, n) => ({
      before: point(10 * n, (days[n - 1] ?? 0) * DAY),
      last: point(10 * (n + 1), day * DAY),
      bytes: 1000,
    }));

  test.each([
    ["of the future are as old as what follows them", [100, 300, 310, 101, 102], 3, 104.5, 80],
    ["of the future that nothing follows are young", [100, 300], 3, 101, null],
    ["of the future are not too old when that has come", [100, 300, 101, 299], 30, 301, 20],
    ["that are behind by clocks that were wrong are no older", [100, 20, 21, 101], 30, 129, null],
  ] as const)("records %s", (_, days, limit, today, offset) => {
    const limits = { bytesMax: null, ageMsMax: limit * DAY };
    expect(retained(daily(...days), limits, (today * DAY) as WallMs).offset).toBe(offset);
  });

  test("ends the active segment once none of its records is needed, and removes it", () => {
    const driver = openedLog(OPTIONS);
    driver.write({ entries: entriesAfter(LOG_START, 1, 9) });
    const { end } = driver.log.status();
    driver.trim(end.endOffset - 1).run();
    expect(driver.boundaries).toEqual([]);
    driver.trim(end.endOffset).run();
    expect(driver.boundaries).toEqual([end]);
    driver.checkpoint(end).run();
    expect(driver.log.status()).toMatchObject({ segments: 1, startIndex: end.index + 1 });
    driver.trim(end.endOffset + 1).run();
    expect(driver.boundaries).toEqual([end]);
  });

  test("proposes the offset at a boundary of the open log's segments", () => {
    const driver = openedLog({ ...OPTIONS, segmentBytesMax: 1500 });
    driver.write({ entries: entriesAfter(LOG_START, 1, 30) });
    const { end } = driver.log.status();
    const bytesMax = driver.log.extents.slice(1).reduce((sum, { bytes }) => sum + bytes, 0);
    const limits = { bytesMax, ageMsMax: null };
    const first = driver.boundaries[0] as LogPoint;
    expect(driver.log.retained(limits, end.timestamp).offset).toBe(first.endOffset);
    driver.checkpoint(end).trim(first.endOffset).run();
    expect(driver.trimmed).toEqual([]);
  });
});

describe("a segment", () => {
  test("ends before an entry that is much younger than its first one, by log time", () => {
    const options = { ...OPTIONS, segmentAgeMsMax: 50 };
    const entries = chainOf([1, 51, 52, 60, 200]);
    const log = openedLog(options).write({ entries });
    expect(log.boundaries.map(({ index }) => index)).toEqual([2, 4]);
    const again = reopened(log.disk.killImage(), options);
    again.write({
      entries: [entryAfter({ ...again.log.status().end, timestamp: 250 as WallMs }, 1)],
    });
    expect(again.boundaries.map(({ index }) => index)).toEqual([5]);
  });
});

/** One record each, stamped with these times. */
function chainOf(times: readonly number[]) {
  let before = LOG_START;
  return times.map((time) => {
    const entry = entryAfter({ ...before, timestamp: (time - 1) as WallMs }, 1);
    before = {
      index: entry.index,
      term: entry.term,
      endOffset: (entry.offset + entry.count) as Offset,
      timestamp: entry.timestamp,
    };
    return entry;
  });
}
