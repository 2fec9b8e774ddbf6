// The catalogue: opening takes the same time however many segments there are. Damage in one of them
// is found at its first read, reported with file and position, and never served. A catalogue that
// is wrong, or may become wrong, is not trusted and is removed.
import { describe, expect, test } from "vitest";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { type Entry, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import { decodeCatalogue } from "../../../../src/core/log/format/catalogue.ts";
import {
  baseOfSeal,
  baseOfStore,
  CATALOGUE_FILE,
  checkpointFile,
  indexFile,
  indexOfCheckpoint,
  sealFile,
  storeFile,
} from "../../../../src/core/log/format/file-names.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import {
  entriesAfter,
  hardStateOf,
  IDENTITY,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
} from "../driver.ts";
import { type DiskImage, FakeDisk } from "../fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 1500, indexEntriesMax: 30 };

/** A log of that many segments, with a checkpoint in each but the last. */
function logOf(segments: number, options = SMALL): LogDriver {
  const driver = openedLog(options);
  grow(driver, segments);
  return driver;
}

function grow(driver: LogDriver, segments: number): void {
  while (driver.log.status().segments < segments) {
    const { end } = driver.log.status();
    driver.write({ entries: entriesAfter(end, driver.opened?.hardState.term || 1, 3) });
    driver.checkpoint(driver.log.status().end).run();
  }
}

function basesOf(image: DiskImage): LogIndex[] {
  return [...image.keys()].flatMap((file) => baseOfStore(file) ?? []).sort((a, b) => a - b);
}

/** Base indexes of the segments whose seals are in the catalogue; null without one. */
function cataloguedIn(image: DiskImage): LogIndex[] | null {
  const bytes = image.get(CATALOGUE_FILE);
  return bytes === undefined ? null : [...decodeCatalogue(bytes, IDENTITY).seals.keys()];
}

function changed(image: DiskImage, file: string, at: number): DiskImage {
  const bytes = (image.get(file) as Uint8Array).slice();
  bytes[at] = (bytes[at] as number) ^ 4;
  return new Map(image).set(file, bytes);
}

function cutShort(image: DiskImage, file: string): DiskImage {
  return new Map(image).set(file, (image.get(file) as Uint8Array).slice(0, 700));
}

/** Reads until something refuses; what was read, and why no more. */
function readOn(driver: LogDriver) {
  const entries = [];
  for (let index = driver.log.status().startIndex as number; ;) {
    const read = driver.read({ kind: "index", index: index as LogIndex }, 1);
    if (read.kind === "failed" || read.entries.length === 0) return { entries, read };
    entries.push(...read.entries);
    index += read.entries.length;
  }
}

describe("opening", () => {
  test("forty segments takes as many operations as eight, after a crash and after a clean stop", () => {
    const counts = [8, 40].map((segments) => {
      const driver = logOf(segments);
      const killed = reopened(driver.disk.killImage(), SMALL);
      expect(killed.allEntries()).toEqual(driver.allEntries());
      const after = reopened(driver.disk.killImage(), SMALL).disk.performed;
      const clean = reopened(driver.close().disk.killImage(), SMALL).disk.performed;
      const touched = clean.flatMap((operation) => ("file" in operation ? [operation.file] : []));
      expect(touched.filter((file) => baseOfSeal(file) !== null)).toEqual([]);
      expect(new Set(touched.filter((file) => baseOfStore(file) !== null)).size).toBe(1);
      return [after.length, clean.length];
    });
    expect(counts[1]).toEqual(counts[0]);
  });

  test("reads each seal once if the catalogue is missing, torn, corrupt or of another directory", () => {
    const driver = logOf(12);
    const image = driver.disk.killImage();
    const whole = image.get(CATALOGUE_FILE) as Uint8Array;
    const removed = new Map(image);
    removed.delete(CATALOGUE_FILE);
    const another = { ...OPTIONS, identity: { ...IDENTITY, instanceId: "ab".repeat(16) } };
    const foreign = logOf(12, { ...SMALL, ...another, segmentBytesMax: 1500 }).disk.killImage();
    const broken = [
      removed,
      new Map(image).set(CATALOGUE_FILE, new Uint8Array(0)),
      new Map(image).set(CATALOGUE_FILE, whole.slice(0, -50)),
      changed(image, CATALOGUE_FILE, 20),
      changed(image, CATALOGUE_FILE, 700),
      new Map(image).set(CATALOGUE_FILE, foreign.get(CATALOGUE_FILE) as Uint8Array),
    ];
    for (const each of broken) {
      const first = reopened(each, SMALL);
      expect(first.allEntries()).toEqual(driver.allEntries());
      expect(cataloguedIn(first.disk.killImage())).toEqual(cataloguedIn(image));
      const second = reopened(first.disk.killImage(), SMALL);
      expect(second.disk.performed.length).toBe(reopened(image, SMALL).disk.performed.length);
    }
  });

  test("finds that a segment in the catalogue is missing", () => {
    const image = new Map(logOf(9).disk.killImage());
    const [, , third, fourth] = basesOf(image) as [LogIndex, LogIndex, LogIndex, LogIndex];
    for (const file of [storeFile, indexFile, sealFile]) image.delete(file(third));
    expect(reopened(image, SMALL).refused).toMatchObject({
      kind: "damaged",
      damage: { what: expect.stringContaining(`at ${fourth}`) },
    });
  });
});

describe("a segment that is in the catalogue", () => {
  const driver = logOf(9);
  const image = driver.disk.killImage();
  const all = driver.allEntries();
  const [, , base] = basesOf(image) as [LogIndex, LogIndex, LogIndex];
  const store = storeFile(base);
  const another = { ...IDENTITY, clusterId: "ee".repeat(16) };
  const foreign = logOf(9, { ...SMALL, identity: another }).disk.killImage();

  test.each([
    ["of another cluster", new Map(image).set(store, foreign.get(store) as Uint8Array), "another"],
    ["with a rotten header", changed(image, store, 40), "header"],
    ["that is cut short", cutShort(image, store), ""],
    ["that is empty", new Map(image).set(store, new Uint8Array(0)), "header"],
  ])("%s is found at the first read, and by every later opening", (_, wrong, what) => {
    const again = reopened(wrong as DiskImage, SMALL);
    const { entries, read } = readOn(again);
    expect(entries).toEqual(all.slice(0, entries.length));
    expect(entries.length).toBeGreaterThanOrEqual(base - 1);
    const damage = { file: store, what: expect.stringContaining(what) };
    expect(read).toMatchObject({ kind: "failed", fault: { code: "damaged", ...damage } });
    expect(again.refused).toMatchObject({ kind: "damaged", damage });
    expect(again.disk.killImage().has(CATALOGUE_FILE)).toBe(false);
    const { refused } = reopened(again.disk.killImage(), SMALL);
    expect(refused).toMatchObject({ kind: "damaged", damage: { file: store } });
  });

  test("is found to be too short as soon as the host asks for it", () => {
    const whole = reopened(image, SMALL);
    whole.step({ kind: "check-sizes" });
    expect(whole.run().refused).toBeNull();
    const short = reopened(cutShort(image, store), SMALL);
    expect(short.refused).toBeNull();
    short.step({ kind: "check-sizes" });
    const damage = { file: store, position: 700 };
    expect(short.run().refused).toMatchObject({ kind: "damaged", damage });
  });

  test("is found missing when a scrub begins, if it was deleted meanwhile", () => {
    const again = reopened(image, SMALL);
    again.disk.submit({ kind: "unlink", opId: 1_000_000 as never, file: store });
    again.disk.performNext(store);
    again.step({ kind: "scrub", bytesMax: 1 });
    expect(again.run().refused).toMatchObject({ damage: { file: store, position: 0 } });
  });

  test("is checked by scrubbing, too", () => {
    const again = reopened(new Map(image).set(store, foreign.get(store) as Uint8Array), SMALL);
    for (let n = 0; n < 8 && again.refused === null; n++) {
      again.step({ kind: "scrub", bytesMax: 1_000_000 });
      again.run();
    }
    expect(again.refused).toMatchObject({ damage: { file: store, position: 0 } });
  });

  test("is not called corrupt after one wrong read of a healthy disk", () => {
    const again = reopened(changed(image, store, 40), SMALL);
    let isRight = false;
    again.afterEach = () => {
      const last = again.disk.performed.at(-1);
      if (isRight || last?.kind !== "read-at" || last.file !== store) return;
      isRight = true;
      again.disk.rot(new Map([[store, image.get(store) as Uint8Array]]));
    };
    expect(readOn(again).entries).toEqual(all);
    expect(isRight).toBe(true);
  });
});

describe("the catalogue", () => {
  test("is removed with the checkpoints that its seals depend on, before other entries come", () => {
    // Segments of six entries, however long those are.
    const options = { ...OPTIONS, indexEntriesMax: 6 };
    const driver = logOf(5, options);
    let image: DiskImage = driver.disk.killImage();
    // All checkpoints rot that keep the sealed segments from being truncated.
    for (const file of image.keys()) {
      if (indexOfCheckpoint(file) !== null) image = changed(image, file, 66);
    }
    const again = reopened(image, options);
    expect(again.opened?.end).toEqual(driver.log.status().end);
    expect(again.disk.killImage().has(CATALOGUE_FILE)).toBe(false);
    const all = again.allEntries();
    const kept = all.slice(0, 3);
    const more = entriesAfter(pointAfter(all[2] as Entry), 2, all.length - 3);
    again.write({ hardState: hardStateOf(2), truncateFrom: 4 as LogIndex, entries: more });
    expect(basesOf(again.disk.killImage())).toEqual(basesOf(image));
    again.afterEach = () => {
      expect(reopened(again.disk.killImage(), options).allEntries()).toEqual([...kept, ...more]);
    };
    again.checkpoint(again.log.status().end).run();
    expect(cataloguedIn(again.disk.killImage())).toEqual(basesOf(image).slice(0, -1));
  });

  test("adds new seals without reading them again while the process runs", () => {
    const driver = logOf(12);
    const reads = driver.disk.performed.filter(({ kind }) => kind === "read-at");
    expect(reads.filter((read) => "file" in read && baseOfSeal(read.file) !== null)).toEqual([]);
    expect(cataloguedIn(driver.disk.killImage())?.length).toBeGreaterThan(8);
  });

  test("of a log that is trimmed repeatedly stays small", () => {
    const driver = openedLog(SMALL);
    let most = 0;
    for (let n = 0; n < 45; n++) {
      grow(driver, 4);
      driver.trim(driver.log.status().end.endOffset).run();
      most = Math.max(most, cataloguedIn(driver.disk.killImage())?.length ?? 0);
    }
    expect(most).toBeGreaterThan(64);
    expect(most).toBeLessThan(80);
    const image = driver.disk.killImage();
    expect(reopened(image, SMALL).allEntries()).toEqual(driver.allEntries());
  });

  test("waits for room on a full disk, and delays nothing else", () => {
    const driver = logOf(5);
    const { end } = driver.log.status();
    driver.write({ entries: entriesAfter(end, 1, 30) });
    const catalogued = cataloguedIn(driver.disk.killImage())?.length ?? 0;
    driver.disk.failure = {
      when: (operation) => operation.kind === "write-at" && operation.file === CATALOGUE_FILE,
      code: "ENOSPC",
    };
    driver.checkpoint(driver.log.status().end).run();
    expect(driver.disk.failure).toBeNull();
    expect(driver.poisoned).toBeNull();
    const image = driver.disk.killImage();
    expect(image.has(checkpointFile(driver.log.status().end.index))).toBe(true);
    expect(cataloguedIn(image)).toHaveLength(catalogued);
    grow(driver, driver.log.status().segments + 1);
    expect(cataloguedIn(driver.disk.killImage())).toEqual(
      basesOf(driver.disk.killImage()).slice(0, -1),
    );
  });

  test("lacks only the seal that the disk refuses, and the log continues", () => {
    const image = new Map(logOf(9).disk.killImage());
    const all = reopened(image, SMALL).allEntries();
    image.delete(CATALOGUE_FILE);
    const bases = basesOf(image).slice(0, -1);
    const third = sealFile(bases[2] as LogIndex);
    // The first look is the opening's own, the second that of the catalogue.
    for (const look of [1, 2]) {
      let looks = 0;
      const disk = new FakeDisk(image);
      const isRefused = ({ kind, file = "" }: { kind: string; file?: string }) =>
        kind === "read-at" && file === third && ++looks === look;
      disk.failure = { when: isRefused, code: "EIO" };
      const driver = new LogDriver(disk, SMALL).open();
      expect(driver.poisoned).toBeNull();
      const lacks = look === 1 ? [] : [bases[2]];
      const kept = bases.filter((base) => !lacks.includes(base));
      expect(cataloguedIn(driver.disk.killImage())).toEqual(kept);
      const scanned = driver.disk.performed.flatMap((operation) =>
        operation.kind === "read-at" && operation.position === 512 ? [operation.file] : [],
      );
      expect(scanned).not.toContain(storeFile(bases[3] as LogIndex));
      expect(driver.allEntries()).toEqual(all);
    }
  });

  test("without segments is empty", () => {
    const image = openedLog(SMALL)
      .write({ entries: entriesAfter(LOG_START, 1, 2) })
      .disk.killImage();
    expect(cataloguedIn(image)).toBeNull();
  });
});
