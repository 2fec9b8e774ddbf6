// Seals without a catalogue: opening reads only header and seal of a sealed segment, however long
// it is. It trusts no seal that is torn, corrupt, of another segment, or older than a truncation.
import { describe, expect, test } from "vitest";
import type { LogIndex, Position, Term } from "../../../../src/core/base/ids.ts";
import { type Entry, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import { digestAfter, NO_DIGEST } from "../../../../src/core/log/format/digest.ts";
import {
  baseOfSeal,
  baseOfStore,
  CATALOGUE_FILE,
  sealFile,
} from "../../../../src/core/log/format/file-names.ts";
import { decodeSeal, encodeSeal, type Seal } from "../../../../src/core/log/format/seal.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { entriesAfter, hardStateOf, LogDriver, OPTIONS, openedLog, reopened } from "../driver.ts";
import { type DiskImage, digestOf, FakeDisk } from "../fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 4000, indexEntriesMax: 30 };

/** A log of that many segments, the last of which alone is not covered by a checkpoint. */
function logOf(segments: number, options: LogOptions = SMALL): LogDriver {
  const driver = openedLog(options);
  while (driver.log.status().segments < segments) {
    driver.write({ entries: entriesAfter(driver.log.status().end, 1, 10) });
    driver.checkpoint(driver.log.status().end).run();
  }
  return driver;
}

function sealsOf(image: DiskImage): string[] {
  return [...image.keys()].filter((file) => baseOfSeal(file) !== null).sort();
}

/**
 * Which store files were read beyond their headers while this image was opened, whose catalogue is
 * lost.
 */
function scannedOn(image: DiskImage, options = SMALL): { driver: LogDriver; scanned: string[] } {
  const bare = new Map(image);
  bare.delete(CATALOGUE_FILE);
  const driver = reopened(bare, options);
  const scanned = new Set<string>();
  for (const operation of driver.disk.performed) {
    if (operation.kind !== "read-at" || baseOfStore(operation.file) === null) continue;
    if (operation.position > 0 || operation.length > 512) scanned.add(operation.file);
  }
  return { driver, scanned: [...scanned].sort() };
}

describe("opening", () => {
  test("fifty segments reads one of them, and only header and seal of the others", () => {
    const driver = logOf(50);
    const image = driver.disk.killImage();
    const { driver: again, scanned } = scannedOn(image);
    expect(scanned).toHaveLength(1);
    expect(again.opened?.end).toEqual(driver.log.status().end);
    const reads = again.disk.performed.filter(({ kind }) => kind === "read-at");
    // The seals a second time, for the catalogue.
    expect(reads.length).toBeLessThan(3 * 50 + 20);
    expect(again.disk.performed.length).toBeLessThan(5 * 50 + 60);
    // Ten times the bytes in as many segments: no more operations.
    const long = logOf(50, { ...SMALL, segmentBytesMax: 40_000, indexEntriesMax: 300 });
    const large = scannedOn(long.disk.killImage(), { ...SMALL, indexEntriesMax: 300 });
    expect(large.scanned).toHaveLength(1);
    expect(large.driver.disk.performed.length).toBeLessThan(5 * 50 + 60);
    expect(again.allEntries()).toEqual(driver.allEntries());
  });

  test("a hundred and fifty segments reads more seals than are read at once", () => {
    const image = logOf(150).disk.killImage();
    expect(sealsOf(image).length).toBeGreaterThan(2 * 64);
    expect(scannedOn(image).scanned).toHaveLength(1);
  });

  test("returns the terms of segments that it does not read", () => {
    const driver = openedLog(SMALL);
    const entries: Entry[] = [];
    for (let term = 1; term <= 12; term++) {
      const before = entries.length === 0 ? LOG_START : pointAfter(entries.at(-1) as Entry);
      const more = entriesAfter(before, term, 7);
      driver.write({ hardState: hardStateOf(term), entries: more });
      entries.push(...more);
    }
    const runs = (reopened(driver.disk.killImage(), SMALL).opened as { termRuns: unknown })
      .termRuns;
    driver.checkpoint(driver.log.status().end).run();
    const { driver: again, scanned } = scannedOn(driver.disk.killImage());
    expect(scanned).toHaveLength(1);
    expect(again.opened?.termRuns).toEqual(runs);
    const offset = (entries[40] as Entry).offset;
    again.trim(offset).run();
    expect(again.trimmed).toEqual([]);
  });

  test("returns no term of entries that were truncated before their segment was sealed", () => {
    const driver = openedLog(SMALL);
    const first = entriesAfter(LOG_START, 1, 6);
    driver.write({ entries: first });
    const second = entriesAfter(pointAfter(first[5] as Entry), 2, 4);
    driver.write({ hardState: hardStateOf(2), entries: second });
    const other = entriesAfter(pointAfter(first[3] as Entry), 3, 60);
    driver.write({ hardState: hardStateOf(3), truncateFrom: 5 as LogIndex, entries: other });
    driver.checkpoint(driver.log.status().end).run();
    const { driver: again, scanned } = scannedOn(driver.disk.killImage());
    expect(scanned).toHaveLength(1);
    expect(again.opened?.termRuns).toEqual([
      { term: 1, firstIndex: 1 },
      { term: 3, firstIndex: 5 },
    ]);
  });

  test("scans segments without a valid seal, and seals them for the next time", () => {
    const image = logOf(6).disk.killImage();
    const [first, second, third, ...rest] = sealsOf(image);
    expect(rest).toHaveLength(2);
    const spoiled = new Map(image);
    spoiled.delete(first as string);
    spoiled.set(second as string, new Uint8Array(3));
    const rotten = (image.get(third as string) as Uint8Array).slice();
    rotten[60] = (rotten[60] as number) ^ 4;
    spoiled.set(third as string, rotten);
    const { driver, scanned } = scannedOn(spoiled);
    expect(scanned).toHaveLength(4);
    expect(digestOf(driver.disk.killImage())).toBe(
      digestOf(reopened(image, SMALL).disk.killImage()),
    );
    expect(scannedOn(driver.disk.killImage()).scanned).toHaveLength(1);
  });

  test("of a directory from before seals existed scans all of it once", () => {
    const image = new Map(logOf(5).disk.killImage());
    for (const file of sealsOf(image)) image.delete(file);
    const { driver, scanned } = scannedOn(image);
    expect(scanned).toHaveLength(5);
    expect(scannedOn(driver.disk.killImage()).scanned).toHaveLength(1);
  });

  test("scans what is not covered by a checkpoint, because its heads are needed", () => {
    const driver = logOf(4);
    const covered = driver.log.status().segments;
    driver.write({ entries: entriesAfter(driver.log.status().end, 1, 60) });
    const all = driver.log.status().segments;
    expect(all).toBeGreaterThan(covered + 1);
    expect(scannedOn(driver.disk.killImage()).scanned).toHaveLength(all - covered + 1);
  });

  test("accepts no seal of another segment, nor one whose store is shorter than it says", () => {
    const image = logOf(5).disk.killImage();
    const [first, second] = sealsOf(image);
    const swapped = new Map(image).set(first as string, image.get(second as string) as Uint8Array);
    expect(scannedOn(swapped).scanned).toHaveLength(2);
    const short = new Map(image);
    const [store] = [...image.keys()].filter((file) => baseOfStore(file) !== null).sort();
    short.set(store as string, (image.get(store as string) as Uint8Array).slice(0, 900));
    expect(scannedOn(short).driver.refused).toMatchObject({
      kind: "damaged",
      damage: { file: store },
    });
  });
});

describe("a truncation into a sealed segment", () => {
  test("breaks its seal first, so that no crash leaves one that covers too much", () => {
    const driver = openedLog(SMALL);
    const entries = entriesAfter(LOG_START, 1, 60);
    driver.write({ entries });
    const seals = sealsOf(driver.disk.killImage());
    expect(seals.length).toBeGreaterThan(1);
    const replaced = entriesAfter(pointAfter(entries[4] as Entry), 2, 3);
    driver.afterEach = () => {
      const all = reopened(driver.disk.killImage(), SMALL).allEntries();
      expect(all.slice(0, 5)).toEqual(entries.slice(0, 5));
    };
    const truncateFrom = 6 as LogIndex;
    driver.write({ hardState: hardStateOf(2), truncateFrom, entries: replaced });
    driver.afterEach = () => {};
    expect(sealsOf(driver.disk.killImage())).toEqual([]);
    const more = entriesAfter(driver.log.status().end, 2, 60);
    driver.write({ entries: more }).checkpoint(driver.log.status().end).run();
    const { driver: again, scanned } = scannedOn(driver.disk.killImage());
    expect(scanned).toHaveLength(1);
    expect(again.allEntries()).toEqual([...entries.slice(0, 5), ...replaced, ...more]);
  });
});

describe("a seal", () => {
  const entries = entriesAfter(LOG_START, 3, 9);
  const seal: Seal = {
    before: LOG_START,
    last: pointAfter(entries[8] as Entry),
    end: 4096 as Position,
    hardSequence: 17,
    digest: 0xdead_beef,
    hasTopics: false,
    runs: [
      { term: 1 as Term, firstIndex: 1 as LogIndex },
      { term: 3 as Term, firstIndex: 4 as LogIndex },
    ],
  };

  test("is read back as it was written, and not with any byte changed or missing", () => {
    const bytes = encodeSeal(seal);
    expect(decodeSeal(bytes)).toEqual(seal);
    for (let at = 0; at < bytes.length; at++) {
      const changed = bytes.slice();
      changed[at] = (changed[at] as number) ^ 0x10;
      expect(decodeSeal(changed)).toBeNull();
      expect(decodeSeal(bytes.slice(0, at))).toBeNull();
    }
  });

  test("holds the digest of index, term and checksum of each entry", () => {
    const driver = logOf(3);
    const all = driver.allEntries();
    const image = driver.disk.killImage();
    const [first] = sealsOf(image);
    const read = decodeSeal(image.get(first as string) as Uint8Array) as Seal;
    const inside = all.filter(({ index }) => index <= read.last.index);
    expect(read.digest).toBe(inside.reduce(digestAfter, NO_DIGEST));
    expect(first).toBe(sealFile(1 as LogIndex));
    const [a, b] = all as [Entry, Entry];
    const other = { ...a, bodyCrc: a.bodyCrc ^ 1 };
    expect(digestAfter(NO_DIGEST, other)).not.toBe(digestAfter(NO_DIGEST, a));
    expect([a, b].reduce(digestAfter, NO_DIGEST)).not.toBe([b, a].reduce(digestAfter, NO_DIGEST));
  });
});

test("a log that crashes at any operation of a new segment opens with all that was acknowledged", () => {
  const driver = new LogDriver(new FakeDisk(), SMALL).open();
  driver.write({ hardState: hardStateOf(1) });
  const entries = entriesAfter(LOG_START, 1, 40);
  driver.afterEach = () => {
    for (const take of [(): number => 0, (count: number) => count]) {
      const image = driver.disk.powerLossImage({ take, index: () => null });
      const { log } = reopened(image, SMALL);
      expect(log.status().end.index).toBeGreaterThanOrEqual(driver.log.status().durableIndex);
    }
  };
  for (let n = 0; n < 40; n += 4) driver.write({ entries: entries.slice(n, n + 4) });
  expect(driver.boundaries.length).toBeGreaterThan(0);
});
