// Reads of one partition: from memory, from the disk, over sealed segments, by offset and by time;
// which bytes they read; and topic files that are missing, old or corrupt.
import { describe, expect, test } from "vitest";

import { rangesOf } from "../../../../src/core/base/disk.ts";
import type { LogIndex, PartitionId, WallMs } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { type Entry, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import { baseOfStore, baseOfTopics } from "../../../../src/core/log/format/file-names.ts";
import { compactedFrame } from "../../../../src/core/log/format/frame.ts";
import type { LogOptions, LogRead, ReadFrom } from "../../../../src/core/log/protocol.ts";
import type { PartitionLimits } from "../../../../src/core/log/retention/retention.ts";
import {
  entriesAfter,
  entriesOf,
  hardStateOf,
  type LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  topicsAfter,
} from "../driver.ts";
import type { DiskImage } from "../fake-disk.ts";
import { sameFrame } from "../recovery/crash-model.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 3000, indexEntriesMax: 20 };
const CACHED: LogOptions = { ...SMALL, cacheBytesMax: 2500 };
const ENTRIES = topicsAfter(LOG_START, 1, 90);
const PARTITIONS = [1, 2, 3];

function written(options = SMALL, entries: readonly Entry[] = ENTRIES): LogDriver {
  const driver = openedLog(options);
  for (let n = 0; n < entries.length; n += 7) driver.write({ entries: entries.slice(n, n + 7) });
  return driver;
}

function sealed(options = SMALL, entries: readonly Entry[] = ENTRIES): LogDriver {
  const driver = written(options, entries);
  return driver.checkpoint(driver.log.status().end).run();
}

const ofPartition = (id: number, entries: readonly Entry[] = ENTRIES) =>
  entries.filter(({ partition }) => partition?.id === id);

const topicFilesIn = (image: DiskImage) =>
  [...image.keys()].filter((file) => baseOfTopics(file) !== null);

/** Comparing whole entries would take most of the time of this file. */
function expectSame(found: readonly Entry[], expected: readonly Entry[]): void {
  expect(found.map(({ index }) => index)).toEqual(expected.map(({ index }) => index));
  expect(expected.every((entry, n) => sameFrame(entry, found[n]))).toBe(true);
}

function checkAll(driver: LogDriver, entries: readonly Entry[] = ENTRIES): void {
  for (const id of PARTITIONS) {
    const expected = ofPartition(id, entries);
    expectSame(driver.entriesOf(id, 0), expected);
    for (const [n, entry] of expected.entries()) {
      const offset = entry.partition?.offset as number;
      const count = Math.max(1, countWithin(expected.slice(n), 600));
      expectSame(driver.entriesOf(id, offset, 1), [entry]);
      expectSame(driver.entriesOf(id, offset + 1, 600, entry.index), expected.slice(n, n + count));
    }
    const { offset = 0, count = 0 } = expected.at(-1)?.partition ?? {};
    expect(driver.entriesOf(id, offset + count)).toEqual([]);
  }
  expect(driver.entriesOf(9, 0)).toEqual([]);
}

function countWithin(entries: readonly Entry[], bytesMax: number): number {
  let bytes = 0;
  return entries.filter((entry) => {
    bytes += entry.frame.length;
    return bytes <= bytesMax;
  }).length;
}

describe("a read of a partition", () => {
  test("returns its entries only, wherever they are", () => {
    const memory = written({ ...SMALL, cacheBytesMax: 1_000_000 });
    const image = sealed().disk.killImage();
    for (const driver of [memory, written(), written(CACHED), sealed(), sealed(CACHED)]) {
      checkAll(driver);
    }
    expect(topicFilesIn(image).length).toBeGreaterThan(4);
    checkAll(reopened(image, SMALL));
  });

  test("returns nothing after lastIndex, and entries that are not written yet", () => {
    const driver = sealed({ ...SMALL, cacheBytesMax: 1000 });
    const from = (offset: number) =>
      ({ kind: "partition", partition: 2, offset, since: 1 }) as unknown as ReadFrom;
    const until = entriesOf(driver.read(from(0), 1_000_000, 50 as LogIndex));
    expect(until).toEqual(ofPartition(2, ENTRIES.slice(0, 50)));
    const more = topicsAfter(driver.log.status().end, 1, 12);
    const all = [...ENTRIES, ...more];
    driver.submit({ entries: more });
    const unwritten = ofPartition(2, more)[1] as Entry;
    for (const entry of [ofPartition(2)[3] as Entry, unwritten]) {
      const readId = driver.askRead(from(entry.partition?.offset as number));
      while (!driver.answers.has(readId)) driver.perform(driver.disk.waiting.at(-1));
      const expected = ofPartition(2, all).filter(({ index }) => index >= entry.index);
      expect(driver.answers.get(readId)).toEqual({ kind: "entries", readId, entries: expected });
    }
    checkAll(driver.run(), all);
  });

  test.each([
    ["among the sealed entries", () => ofPartition(2)[3]],
    ["with an entry that is not written yet", (more: readonly Entry[]) => ofPartition(2, more)[0]],
  ])("that begins %s skips none that leave the memory meanwhile", (_, beginIn) => {
    // The last segment has no topics, so every search needs a topic file.
    const others = entriesAfter(pointAfter(ENTRIES.at(-1) as Entry), 1, 21);
    const driver = sealed({ ...SMALL, cacheBytesMax: 1000 }, [...ENTRIES, ...others]);
    driver.submit({ entries: entriesAfter(driver.log.status().end, 1, 1) });
    const more = topicsAfter(driver.log.status().end, 1, 24);
    driver.submit({ entries: more });
    const begin = beginIn(more) as Entry;
    const from = { kind: "partition", partition: 2, offset: begin.partition?.offset, since: 1 };
    const readId = driver.askRead(from as ReadFrom);
    // The read waits for a topic file until all entries are durable.
    const nextOther = () => driver.disk.waiting.find((file) => baseOfTopics(file) === null) ?? null;
    while (driver.perform(nextOther()));
    expect(driver.answers.has(readId)).toBe(false);
    const found = entriesOf(driver.run().answers.get(readId) as LogRead);
    const all = ofPartition(2, [...ENTRIES, ...more]).filter(({ index }) => index >= begin.index);
    expectSame(found, all.slice(0, Math.max(1, found.length)));
  });

  test("that ends early leaves out no entry before its last one", () => {
    // More segments than one read looks at, and small entries that are not written yet.
    const entries = topicsAfter(LOG_START, 1, 400, 150);
    const driver = sealed({ ...SMALL, cacheBytesMax: 1000 }, entries);
    const small = topicsAfter(driver.log.status().end, 1, 9, 1);
    driver.submit({ entries: small });
    const all = ofPartition(2, [...entries, ...small]);
    for (const first of [0, all.length - 8]) {
      for (const bytesMax of [1000, 1_000_000]) {
        const offset = all[first]?.partition?.offset;
        const from = { kind: "partition", partition: 2, offset, since: 1 } as unknown as ReadFrom;
        const readId = driver.askRead(from, bytesMax);
        while (!driver.answers.has(readId)) driver.perform(driver.disk.waiting.at(-1));
        const answer = driver.answers.get(readId);
        const found = answer?.kind === "entries" ? answer.entries : [];
        expect(found.length).toBeGreaterThan(1);
        expectSame(found, all.slice(first, first + found.length));
      }
    }
  });

  test("leaves out entries that other members have cleaned before they sent them", () => {
    const cleaned = ENTRIES.map((entry): Entry => {
      if (entry.partition?.id !== 1) return entry;
      return { ...entry, isCompacted: true, bodyLength: 0, frame: compactedFrame(entry.frame, 0) };
    });
    const driver = openedLog(SMALL);
    driver.submit({ entries: cleaned });
    const time = { kind: "partition-time", at: 0 as WallMs, since: 1 as LogIndex } as const;
    const read = (id: number) => driver.askRead({ ...time, partition: id as PartitionId });
    const [none, some] = [read(1), read(2)];
    driver.run();
    expect(driver.answers.get(none)).toMatchObject({ kind: "entries", entries: [] });
    expectSame(entriesOf(driver.answers.get(some) as LogRead), ofPartition(2));
  });

  test("ends before a corrupt entry that peers have not restored", () => {
    const corrupt = ofPartition(1)[3] as Entry;
    const sealless = [...sealed().disk.killImage()].filter(([file]) => !file.endsWith(".seal"));
    const image = new Map(
      sealless.map(([file, bytes]) => {
        const copy = Buffer.from(bytes);
        const at = baseOfStore(file) === null ? -1 : copy.indexOf(Buffer.from(corrupt.frame));
        if (at >= 0) copy[at + 100] = 255 - (copy[at + 100] as number);
        return [file, new Uint8Array(copy)] as const;
      }),
    );
    const driver = reopened(image as unknown as DiskImage, { ...SMALL, mayRepair: () => true });
    expect(driver.log.corruptEntries.map(({ head }) => head.index)).toEqual([corrupt.index]);
    expectSame(driver.entriesOf(1, 0), ofPartition(1).slice(0, 3));
  });

  test("by time begins with the first entry that is not older", () => {
    for (const driver of [written(), sealed(), written(CACHED)]) {
      for (let at = 0; at < 93; at += 9) {
        for (const id of PARTITIONS) {
          const partition = id as PartitionId;
          const from = { kind: "partition-time", partition, at: at as WallMs } as const;
          const found = driver.read({ ...from, since: 1 as LogIndex });
          const expected = ofPartition(id).filter(({ timestamp }) => timestamp >= at);
          expectSame(entriesOf(found), expected);
        }
      }
    }
  });

  test("follows a truncation that is not on the disk yet", () => {
    for (const cacheBytesMax of [0, 1000]) {
      const driver = written({ ...SMALL, cacheBytesMax });
      const kept = ENTRIES.slice(0, 58);
      const added = topicsAfter(endOf(kept), 2, 30, 77);
      const truncateFrom = 59 as LogIndex;
      driver.submit({ hardState: hardStateOf(2), truncateFrom, entries: added });
      const all = [...kept, ...added];
      expectSame(driver.entriesOf(1, 0), ofPartition(1, all));
      checkAll(driver, all);
      checkAll(driver.checkpoint(driver.log.status().end).run(), all);
    }
  });

  test("finds what a truncation has left, although the last segment has no more of it", () => {
    for (let length = 60; length < 90; length++) {
      const driver = written();
      const kept = ENTRIES.slice(0, length);
      const entries = entriesAfter(endOf(kept), 2, 2);
      const truncateFrom = (length + 1) as LogIndex;
      driver.write({ hardState: hardStateOf(2), truncateFrom, entries });
      for (const id of PARTITIONS) {
        const expected = ofPartition(id, kept);
        expectSame(driver.entriesOf(id, 0), expected);
        const last = expected.slice(-1);
        expectSame(driver.entriesOf(id, last[0]?.partition?.offset as number), last);
      }
    }
  });
});

const endOf = (entries: readonly Entry[]) => pointAfter(entries.at(-1) as Entry);

describe("the bytes that a read of a partition takes", () => {
  const large = topicsAfter(LOG_START, 1, 40, 70_000);
  const OPEN: LogOptions = { ...OPTIONS, segmentBytesMax: 1_000_000 };

  test("are those of its own entries if others lie far between them", () => {
    const driver = sealed(OPEN, large);
    const before = driver.disk.performed.length;
    expectSame(driver.entriesOf(1, 0, 10_000_000), ofPartition(1, large));
    const reads = driver.disk.performed.slice(before).filter((one) => one.kind === "read-at");
    const ranges = reads.filter(({ file }) => baseOfStore(file) !== null).flatMap(rangesOf);
    const bytes = ranges.reduce((sum, { length }) => sum + length, 0);
    const wanted = ofPartition(1, large).reduce((sum, { frame }) => sum + frame.length, 0);
    expect(bytes).toBe(wanted);
  });

  test("are read with few operations if little lies between them", () => {
    const driver = sealed();
    driver.entriesOf(1, 0);
    const before = driver.disk.performed.length;
    driver.entriesOf(1, 0);
    const { segments } = driver.log.status();
    expect(driver.disk.performed.length - before).toBeLessThanOrEqual(segments);
  });
});

describe("a topic file", () => {
  const image = sealed().disk.killImage();
  const files = topicFilesIn(image);

  test("is made again from the store if it is missing, old or corrupt", () => {
    const prng = new Prng("topic files");
    const other = [...topicFilesIn(image)].reverse();
    for (const spoil of [
      () => null,
      (bytes: Uint8Array) => bytes.subarray(0, prng.below(bytes.length)),
      (bytes: Uint8Array) => bytes.map((byte) => byte ^ (prng.chance(1, 1000) ? 1 : 0)),
      (_: Uint8Array, n: number) => image.get(other[n] as string) as Uint8Array,
    ]) {
      const spoilt = new Map(image);
      for (const [n, file] of files.entries()) {
        const bytes = spoil(image.get(file) as Uint8Array, n);
        if (bytes === null) spoilt.delete(file);
        else spoilt.set(file, bytes.slice());
      }
      const driver = reopened(spoilt, SMALL);
      checkAll(driver);
      const again = driver.disk.killImage();
      for (const file of files) expect(again.get(file)).toEqual(image.get(file));
    }
  });

  test("is made again for a read that had to wait for its turn", () => {
    const without = new Map([...image].filter(([file]) => baseOfTopics(file) === null));
    const driver = reopened(without, { ...SMALL, sizes: { readsInFlightMax: 1 } });
    driver.askRead({ kind: "index", index: 1 as LogIndex }, 1);
    const from = { kind: "partition", partition: 1, offset: 0, since: 1 } as unknown as ReadFrom;
    expectSame(entriesOf(driver.read(from, 1)), ofPartition(1).slice(0, 1));
  });

  test("is made again while another read waits for that of another segment", () => {
    const without = new Map([...image].filter(([file]) => baseOfTopics(file) === null));
    const driver = reopened(without, SMALL);
    const expected = ofPartition(1).filter((_, n) => n % 5 === 0);
    const readIds = expected.map(({ index: since, partition }) => {
      const from = { kind: "partition", partition: 1, offset: partition?.offset, since };
      return driver.askRead(from as ReadFrom, 1);
    });
    driver.run();
    expectSame(
      readIds.flatMap((readId) => entriesOf(driver.answers.get(readId) as LogRead)),
      expected,
    );
  });

  test.each([
    ["is no failure of the disk", ({ poisoned }: LogDriver) => poisoned, null],
    ["does not end the search", ({ excess }: LogDriver) => excess[0]?.length, 1],
  ])("that retention needs while a trim removes its segment %s", (_, resultOf, expected) => {
    const without = new Map([...image].filter(([file]) => baseOfTopics(file) === null));
    const limits = { ageMsMax: null, startOffset: 0, since: 1 };
    const partitions = [
      { ...limits, partition: 1, bytesMax: 1 },
      { ...limits, partition: 2, bytesMax: 1_000_000 },
    ] as unknown as PartitionLimits[];
    for (let seed = 0; seed < 60; seed++) {
      const prng = new Prng(`trim ${seed}`);
      const driver = reopened(without, SMALL);
      const { end } = driver.log.status();
      driver.write({ entries: topicsAfter(end, 1, 45) }).trim(end.endOffset, end.index + 1);
      driver.step({ kind: "retain", readId: 0, partitions, now: 0 as WallMs });
      while (driver.disk.waiting.length > 0) driver.perform(prng.pick(driver.disk.waiting));
      expect(resultOf(driver)).toBe(expected);
    }
  });

  test("that is made again while its segment is trimmed is no failure of the disk", () => {
    const without = new Map([...image].filter(([file]) => baseOfTopics(file) === null));
    for (let steps = 0; steps < 12; steps++) {
      const driver = reopened(without, SMALL);
      const from = { kind: "partition", partition: 1, offset: 0, since: 1 } as unknown as ReadFrom;
      const readId = driver.askRead(from);
      for (let n = 0; n < steps; n++) driver.perform();
      driver.trim(driver.log.status().end.endOffset).run();
      expect(driver.poisoned).toBeNull();
      expect(driver.refused).toBeNull();
      expect(driver.answers.has(readId)).toBe(true);
    }
  });

  test("does not exist for segments without topics, and costs them nothing", () => {
    const driver = sealed(SMALL, entriesAfter(LOG_START, 1, 90));
    expect(topicFilesIn(driver.disk.killImage())).toEqual([]);
    const again = reopened(driver.disk.killImage(), SMALL);
    const before = again.disk.performed.length;
    expect(again.entriesOf(1, 0)).toEqual([]);
    expect(again.disk.performed.length).toBe(before);
  });

  test("goes with its segment", () => {
    const driver = sealed();
    driver.trim(driver.log.status().end.endOffset).run();
    expect(driver.log.status().segments).toBeLessThan(3);
    expect(topicFilesIn(driver.disk.killImage()).length).toBeLessThan(3);
  });

  test("does not hide that a store has another header", () => {
    const driver = reopened(image, SMALL);
    const file = [...image.keys()].filter((name) => baseOfStore(name) !== null)[0] as string;
    const bytes = (image.get(file) as Uint8Array).slice();
    bytes[20] = 255 - (bytes[20] as number);
    driver.disk.rot(new Map([[file, bytes]]));
    const from = { kind: "partition", partition: 1, offset: 0, since: 1 } as unknown as ReadFrom;
    expect(driver.read(from)).toMatchObject({ kind: "failed", fault: { code: "damaged", file } });
  });

  test("does not hide a corrupt store", () => {
    const driver = reopened(image, SMALL);
    const entry = ofPartition(1)[2] as Entry;
    const file = [...image.keys()].filter((name) => baseOfStore(name) !== null)[0] as string;
    const bytes = (image.get(file) as Uint8Array).slice();
    const at = Buffer.from(bytes).indexOf(Buffer.from(entry.frame));
    bytes[at + 100] = 255 - (bytes[at + 100] as number);
    driver.disk.rot(new Map([[file, bytes]]));
    const from = { kind: "partition", partition: 1, offset: 0, since: 1 } as unknown as ReadFrom;
    expect(driver.read(from)).toMatchObject({ kind: "failed", fault: { code: "damaged", file } });
    expect(driver.refused).toMatchObject({ kind: "damaged", damage: { file } });
  });
});

test("a partition with many blocks of rows is read whole, also if a late block is corrupt", () => {
  const options = { ...OPTIONS, segmentBytesMax: 1_000_000, indexEntriesMax: 4000 };
  const entries = topicsAfter(LOG_START, 1, 4100);
  const image = sealed(options, entries).disk.killImage();
  const table = image.get(topicFilesIn(image)[0] as string) as Uint8Array;
  expect(table.length).toBeGreaterThan(14 * 4096);
  for (const isCorrupt of [false, true]) {
    if (isCorrupt) table.fill(7, 5 * 4096 + 100, 5 * 4096 + 200);
    const driver = reopened(image, options);
    for (const id of PARTITIONS) expectSame(driver.entriesOf(id, 0), ofPartition(id, entries));
  }
});
