// Log time that was set back because clocks had been wrong: what a read by time finds, where
// segments end, and how old their records may get.
import { expect, test } from "vitest";
import type { LogIndex, WallMs } from "../../../src/core/base/ids.ts";
import { type Entry, LOG_START, pointAfter } from "../../../src/core/entries/entry.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import {
  clockAfter,
  entriesAfter,
  entriesOf,
  type LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  unsteadyAfter,
} from "./driver.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 3000, indexEntriesMax: 20 };
const CACHED: LogOptions = { ...SMALL, cacheBytesMax: 1500 };
/** Two stretches of the future, one of them long; then small steps back. */
const ENTRIES = withFuture();

function withFuture(): readonly Entry[] {
  const entries = [...entriesAfter(LOG_START, 1, 30)];
  for (const [ahead, back] of [
    [1000, 33],
    [500, 70],
  ] as const) {
    const before = pointAfter(entries.at(-1) as Entry);
    const future = { ...before, timestamp: (before.timestamp + ahead) as WallMs };
    entries.push(...entriesAfter(future, 1, 25));
    entries.push(clockAfter(pointAfter(entries.at(-1) as Entry), 1, back));
    entries.push(...entriesAfter(pointAfter(entries.at(-1) as Entry), 1, 10));
  }
  entries.push(...unsteadyAfter(pointAfter(entries.at(-1) as Entry), 1, 40));
  return entries;
}

/** What was written since `time`: behind the last entry that sets the log back to before it. */
function firstSince(time: number, lastIndex: number): Entry | undefined {
  const known = ENTRIES.slice(0, lastIndex);
  const back = known.findLast(({ kind, timestamp }) => kind === "clock" && timestamp < time);
  return known.find(({ index, timestamp }) => index > (back?.index ?? 0) && timestamp >= time);
}

function written(options: LogOptions, entries = ENTRIES): LogDriver {
  const driver = openedLog(options);
  for (let n = 0; n < entries.length; n += 7) driver.write({ entries: entries.slice(n, n + 7) });
  return driver;
}

function sealed(): LogDriver {
  const driver = written(SMALL);
  driver.checkpoint(driver.log.status().end).run();
  return reopened(driver.disk.killImage(), SMALL);
}

test.each([
  ["sealed", sealed],
  ["on the disk", () => written(SMALL)],
  ["in memory in part", () => written(CACHED)],
  ["in memory", () => openedLog({ ...OPTIONS, cacheBytesMax: 1e6 }).write({ entries: ENTRIES })],
] as const)("a read by time leaves out nothing written since, of a log that is %s", (_, make) => {
  const driver = make();
  const times = new Set(ENTRIES.flatMap(({ timestamp }) => [timestamp, timestamp + 1]));
  for (const lastIndex of [ENTRIES.length, 110, 93, 92, 57, 56, 55, 40]) {
    for (const at of [0, ...times]) {
      const from = { kind: "timestamp", at: at as WallMs } as const;
      const found = entriesOf(driver.read(from, 1, lastIndex as LogIndex));
      expect([at, lastIndex, found[0]?.index]).toEqual([
        at,
        lastIndex,
        firstSince(at, lastIndex)?.index,
      ]);
    }
  }
});

test("a segment ends with the entry that sets log time back, also one that was recovered", () => {
  const clocks = ENTRIES.filter(({ kind }) => kind === "clock").map(({ index }) => index);
  const driver = written(SMALL);
  expect(driver.boundaries.map(({ index }) => index)).toEqual(expect.arrayContaining(clocks));
  const upTo = ENTRIES.slice(0, clocks[0]);
  const again = reopened(written(SMALL, upTo).disk.killImage(), SMALL);
  again.write({ entries: ENTRIES.slice(upTo.length, upTo.length + 3) });
  expect(again.boundaries.at(-1)?.index).toBe(clocks[0]);
});

test("a truncation also removes the entry that sets log time back", () => {
  const driver = written(SMALL, ENTRIES.slice(0, 56));
  const before = pointAfter(ENTRIES[54] as Entry);
  const next = entriesAfter(before, 1, 5);
  driver.write({ truncateFrom: 56 as LogIndex, entries: next });
  const { timestamp } = before;
  const from = { kind: "timestamp", at: (timestamp + 1) as WallMs } as const;
  expect(entriesOf(driver.read(from, 1))).toEqual(next.slice(0, 1));
  expect(driver.boundaries.at(-1)?.index).toBeLessThan(55);
});

test("a read by time finds nothing if the last entry sets log time back to before it", () => {
  const driver = written(SMALL, ENTRIES.slice(0, 56));
  const at = ((ENTRIES[55] as Entry).timestamp + 1) as WallMs;
  expect(entriesOf(driver.read({ kind: "timestamp", at }, 1))).toEqual([]);
});

test("a read by time ignores segments whose truncation still waits for the disk", () => {
  const old = entriesAfter(LOG_START, 1, 60);
  const driver = written({ ...SMALL, cacheBytesMax: 0 }, old);
  const at = ((old.at(-1) as Entry).timestamp + 1) as WallMs;
  const next = entriesAfter({ ...pointAfter(old[4] as Entry), timestamp: at }, 1, 60);
  driver.submit({ truncateFrom: 6 as LogIndex, entries: next });
  expect(entriesOf(driver.read({ kind: "timestamp", at }, 1))).toEqual(next.slice(0, 1));
});
