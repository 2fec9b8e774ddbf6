// Trims of logs with topics: which segments may go, what the next opening knows of it, and which
// records of a partition exceed its limits.
import { describe, expect, test } from "vitest";
import type { LogIndex, Offset, PartitionId, WallMs } from "../../../src/core/base/ids.ts";
import { type Entry, LOG_START } from "../../../src/core/entries/entry.ts";
import { storeFile } from "../../../src/core/log/format/file-names.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import type { PartitionLimits } from "../../../src/core/log/retention/retention.ts";
import { LogDriver, OPTIONS, openedLog, reopened, topicsAfter } from "./driver.ts";
import { FakeDisk } from "./fake-disk.ts";
import { REPORTED_BY_STATE, stateOf } from "./recovery/crash-model.ts";

const SMALL: LogOptions = {
  ...OPTIONS,
  ...REPORTED_BY_STATE,
  segmentBytesMax: 3000,
  indexEntriesMax: 20,
};
const ENTRIES = topicsAfter(LOG_START, 1, 90);
const END = { offset: ENTRIES.reduce((sum, { count }) => sum + count, 0), next: 91 };

/** A log with a checkpoint at the end of each segment; the last one knows of the trim. */
function written(trimOffset: number, keptFrom: number, options = SMALL): LogDriver {
  const driver = openedLog(options);
  for (let n = 0; n < ENTRIES.length; n += 5) {
    driver.write({ entries: ENTRIES.slice(n, n + 5) });
    const at = driver.log.status().end;
    const state = stateOf(at.index, Math.min(trimOffset, at.endOffset), keptFrom);
    driver.step({ kind: "checkpoint", at, state });
    driver.run();
  }
  return driver;
}

const startOf = (driver: LogDriver) => driver.log.status().startIndex;

describe("a trim of a log with topics", () => {
  test("keeps the segments that a topic needs, whatever the default topic does", () => {
    const driver = written(END.offset, 40);
    driver.trim(END.offset, 40).run();
    expect(startOf(driver)).toBeGreaterThan(25);
    expect(startOf(driver)).toBeLessThanOrEqual(40);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.refused).toBeNull();
    expect(startOf(again)).toBe(startOf(driver));
    expect(again.opened?.missing).toBeNull();
  });

  test("keeps the segments that the default topic needs, whatever the others do", () => {
    const driver = written(10, 91).trim(10, 91).run();
    const first = ENTRIES.find(({ offset, count }) => offset + count > 10) as Entry;
    expect(startOf(driver)).toBeGreaterThan(1);
    expect(startOf(driver)).toBeLessThanOrEqual(first.index);
  });

  test("frees a log that has only topics, the segment in use included", () => {
    const onlyTopics = ENTRIES.slice(0, 3);
    const driver = openedLog(SMALL).write({ entries: onlyTopics });
    const at = driver.log.status().end;
    driver.trim(0, 4).run();
    expect(driver.log.awaitsCheckpoint).toBe(true);
    driver.step({ kind: "checkpoint", at, state: stateOf(3, 0, 4) });
    driver.run();
    expect(driver.log.awaitsCheckpoint).toBe(false);
    expect(startOf(driver)).toBe(4);
    expect(driver.disk.killImage().has(storeFile(1 as LogIndex))).toBe(false);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(startOf(again)).toBe(4);
    expect(again.opened?.missing).toBeNull();
  });

  test("keeps a trim in the hard state over a restart, because its files are gone", () => {
    const driver = written(0, 1);
    driver.disk.room = 0;
    driver.write({ entries: topicsAfter(driver.log.status().end, 1, 30) }).retry();
    const start = startOf(driver.trim(END.offset, 40).run());
    expect(start).toBeGreaterThan(25);
    driver.disk.room = Number.MAX_SAFE_INTEGER;
    const again = reopened(driver.disk.killImage(), SMALL);
    expect([again.refused, again.opened?.missing, startOf(again)]).toEqual([null, null, start]);
  });

  test("goes no further than the newest checkpoint knows", () => {
    const driver = written(END.offset, 30);
    driver.trim(END.offset, 70).run();
    expect(startOf(driver)).toBeLessThanOrEqual(30);
    expect(driver.log.awaitsCheckpoint).toBe(true);
    const more = topicsAfter(driver.log.status().end, 1, 1);
    driver.write({ entries: more });
    const at = driver.log.status().end;
    driver.step({ kind: "checkpoint", at, state: stateOf(at.index, END.offset, 70) });
    driver.run();
    expect(startOf(driver)).toBeGreaterThan(50);
    expect(driver.log.awaitsCheckpoint).toBe(false);
  });

  test("on a full disk is known from the hard state, without a checkpoint", () => {
    const driver = written(END.offset, 1);
    driver.disk.room = 0;
    driver.submit({ entries: topicsAfter(driver.log.status().end, 1, 40) });
    driver.run();
    expect(driver.log.room).toBe("full");
    driver.trim(END.offset, 60).run();
    while (driver.log.room === "full") driver.retry();
    expect(startOf(driver)).toBeGreaterThan(40);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.refused).toBeNull();
    expect(again.opened?.missing).toBeNull();
    expect(startOf(again)).toBe(startOf(driver));
  });

  test("stays known from the hard state when the first checkpoint with topics is older", () => {
    const driver = openedLog(SMALL).write({ entries: ENTRIES.slice(0, 40) });
    const at = driver.log.status().end;
    driver.disk.room = 0;
    driver.submit({ entries: ENTRIES.slice(40) });
    driver.run();
    driver.trim(END.offset, 60).run();
    expect([driver.log.notedTrim.keptFrom, startOf(driver)]).toEqual([60, 1]);
    driver.disk.room = Number.MAX_SAFE_INTEGER;
    driver.retry();
    driver.step({ kind: "checkpoint", at, state: stateOf(at.index, 0, 1) });
    driver.run();
    expect(startOf(driver)).toBe(41);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect([again.refused, again.opened?.missing]).toEqual([null, null]);
    expect(again.disk.killImage().has(storeFile(1 as LogIndex))).toBe(false);
  });

  test("does not explain files that are missing although a topic needs them", () => {
    const driver = written(END.offset, 40);
    const image = driver.disk.killImage();
    image.delete(storeFile(1 as LogIndex));
    for (const file of [...image.keys()]) {
      const base = Number(/^(\d+)\.store$/.exec(file)?.[1] ?? Number.NaN);
      if (base <= 45) image.delete(file);
    }
    const again = new LogDriver(new FakeDisk(image), SMALL).open();
    expect(again.refused).toMatchObject({ kind: "damaged" });
    const what = again.refused?.kind === "damaged" ? again.refused.damage.what : "";
    expect(what).toContain("entries from 40");
  });
});

describe("the limits of a partition", () => {
  const ofPartition = (id: number) => ENTRIES.filter(({ partition }) => partition?.id === id);

  function excessOf(driver: LogDriver, limits: Partial<PartitionLimits>, now = 91) {
    const partition = 2 as PartitionId;
    const none = { bytesMax: null, ageMsMax: null, startOffset: 0 as Offset, since: 1 as LogIndex };
    const partitions = [{ partition, ...none, ...limits }];
    driver.step({ kind: "retain", readId: 0, partitions, now: now as WallMs });
    return driver.run().excess.at(-1)?.[0] ?? null;
  }

  const isAfter = (offset: number) => (entry: Entry) => (entry.partition?.offset ?? 0) >= offset;

  test("are not searched in a log that is closed", () => {
    const driver = written(0, 1);
    expect(excessOf(driver, { bytesMax: 1 })).not.toBeNull();
    expect(excessOf(driver.close(), { bytesMax: 1 })).toBeNull();
  });

  test("that exceed a limit are counted in bytes on request", () => {
    const driver = written(0, 1);
    const found = excessOf(driver, { bytesMax: 500, countsBytes: true });
    const dropped = ofPartition(2).filter((entry) => !isAfter(found?.startOffset ?? 0)(entry));
    expect(found?.bytes).toBe(dropped.reduce((sum, { frame }) => sum + frame.length, 0));
  });

  test("are kept by whole segments, from memory and from files", () => {
    const running = openedLog(SMALL);
    for (let n = 0; n < 90; n += 5) running.write({ entries: ENTRIES.slice(n, n + 5) });
    const sealed = written(0, 1);
    for (const driver of [running, sealed, reopened(sealed.disk.killImage(), SMALL)]) {
      for (const bytesMax of [1, 500, 1000, 2000]) {
        const found = excessOf(driver, { bytesMax });
        const kept = ofPartition(2).filter(isAfter(found?.startOffset ?? 0));
        const bytes = kept.reduce((sum, { frame }) => sum + frame.length, 0);
        expect(bytes).toBeGreaterThanOrEqual(bytesMax);
        expect(bytes).toBeLessThanOrEqual(bytesMax + 1000);
        expect(found?.keptFrom).toBeLessThanOrEqual(kept[0]?.index ?? 91);
        expect(found?.keptFrom).toBeGreaterThan(1);
      }
      const old = excessOf(driver, { ageMsMax: 40 });
      const dropped = ofPartition(2).filter((entry) => !isAfter(old?.startOffset ?? 0)(entry));
      expect(dropped.length).toBeGreaterThan(3);
      expect(dropped.every(({ timestamp }) => 91 - timestamp > 40)).toBe(true);
      expect(excessOf(driver, { ageMsMax: 95 })).toBeNull();
      const total = ofPartition(2).reduce((sum, { frame }) => sum + frame.length, 0);
      expect(excessOf(driver, { bytesMax: total })).toBeNull();
      expect(excessOf(driver, { bytesMax: total - 1 })).toBeNull();
    }
  });

  test("say how many bytes exceed them, if that is asked", () => {
    const driver = written(0, 1);
    for (const startOffset of [0, 6] as Offset[]) {
      for (const limit of [{ bytesMax: 500 }, { ageMsMax: 40 }]) {
        const found = excessOf(driver, { ...limit, startOffset, countsBytes: true });
        const removed = ofPartition(2)
          .filter(isAfter(startOffset))
          .filter((entry) => !isAfter(found?.startOffset ?? 0)(entry));
        const bytes = removed.reduce((sum, { frame }) => sum + frame.length, 0);
        expect(removed.length).toBeGreaterThan(5);
        expect((found?.bytes ?? 0) / bytes).toBeCloseTo(1, 1);
        expect(found).toMatchObject(excessOf(driver, { ...limit, startOffset }) ?? []);
      }
    }
  });

  test("spare entries that a full disk takes out of their segment during the search", () => {
    const driver = written(0, 1, { ...SMALL, segmentBytesMax: 9000 });
    const more = topicsAfter(driver.log.status().end, 1, 3);
    driver.disk.room = 0;
    driver.submit({ entries: more });
    expect(driver.log.status().writtenIndex).toBe(93);
    // The partition's entries up to 88 are too old. Its next one is 91.
    const found = excessOf(driver, { ageMsMax: 11 }, 100);
    expect(driver.log.status().writtenIndex).toBe(90);
    expect(more[0]?.partition).toMatchObject({ id: 2, offset: found?.startOffset });
    expect(found?.keptFrom).toBe(91);
  });

  test("let all records go once they are too old", () => {
    const driver = written(0, 1);
    const last = ofPartition(2).at(-1)?.partition;
    const startOffset = (last?.offset ?? 0) + 2;
    const all = { partition: 2, startOffset, keptFrom: 91 };
    expect(excessOf(driver, { ageMsMax: 10 }, 1000)).toEqual(all);
    const trimmed = { ageMsMax: 10, startOffset: startOffset as Offset };
    expect(excessOf(driver, trimmed, 1000)).toBeNull();
  });
});
