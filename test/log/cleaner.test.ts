// The cleaner: space of deleted and trimmed topics comes back while others in the same segments
// stay; every entry keeps its place in the log; and a crash at any operation loses nothing.
import { describe, expect, test } from "vitest";

import type { DiskOperation } from "../../src/base/disk.ts";
import { type Entry, LOG_START, pointAfter } from "../../src/base/entry.ts";
import type { LogIndex, Offset, PartitionId } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { baseOfSeal, baseOfStore, CATALOGUE_FILE } from "../../src/log/format/file-names.ts";
import { decodeFrame, FRAME_LIMITS } from "../../src/log/format/frame.ts";
import type { LogOptions } from "../../src/log/protocol.ts";
import { crashImages } from "./crash-images.ts";
import { sameFrame } from "./crash-model.ts";
import { LogDriver, OPTIONS, openedLog, reopened, topicsAfter } from "./driver.ts";
import { type DiskImage, digestOf, FakeDisk } from "./fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 6000, indexEntriesMax: 20 };
const ENTRIES = topicsAfter(LOG_START, 1, 64, 300);

/** Partition 1 is deleted, partition 2 trimmed within an entry, and partition 3 as it was. */
const TRIMMED = ENTRIES.find(({ index, partition }) => index > 15 && partition?.id === 2);
const STARTS = [null, ((TRIMMED?.partition?.offset ?? 0) + 1) as Offset, 0 as Offset];
const startOf = (id: PartitionId): Offset | null => STARTS[id - 1] ?? null;

function isDead({ partition }: Entry): boolean {
  if (partition === undefined) return false;
  const start = startOf(partition.id);
  return start === null || partition.offset + partition.count <= start;
}

function written(entries = ENTRIES): LogDriver {
  const driver = openedLog(SMALL);
  for (let n = 0; n < entries.length; n += 8) driver.write({ entries: entries.slice(n, n + 8) });
  return driver.checkpoint(driver.log.status().end).run();
}

function clean(driver: LogDriver, bytesMax = 1_000_000): LogDriver {
  const at = driver.log.status().end.index;
  driver.step({ kind: "clean", at, startOf, bytesMax });
  return driver;
}

/** All entries are there, and those that readers can get are what they were. */
function checkEntries(driver: LogDriver, mayKeepDead = true, entries = ENTRIES): void {
  const found = driver.allEntries();
  expect(found).toHaveLength(entries.length);
  for (const [n, entry] of entries.entries()) {
    const now = found[n] as Entry;
    if (sameFrame(entry, now)) {
      expect(mayKeepDead || !isDead(entry) || now.index > lastSealed(driver)).toBe(true);
      continue;
    }
    expect(isDead(entry)).toBe(true);
    const { bodyCrc, partition, term } = entry;
    const rest = { bodyCrc, partition, term };
    expect(now).toMatchObject({ ...rest, isCompacted: true, bodyLength: 0 });
    expect(decodeFrame(now.frame, 0, FRAME_LIMITS)).toMatchObject({ kind: "entry", entry: rest });
  }
  for (const id of [2, 3]) {
    const live = entries.filter((entry) => entry.partition?.id === id && !isDead(entry));
    const readable = driver.entriesOf(id, live[0]?.partition?.offset ?? 0);
    expect(live.every((entry, n) => sameFrame(entry, readable[n]))).toBe(true);
    expect(readable).toHaveLength(live.length);
  }
}

const lastSealed = (driver: LogDriver) => (driver.boundaries.at(-1)?.index ?? 0) as LogIndex;

const storeBytes = (image: DiskImage) =>
  [...image].reduce((sum, [file, { length }]) => sum + (baseOfStore(file) ? length : 0), 0);

describe("the cleaner", () => {
  test("frees the space of topics that are gone, and leaves the others", () => {
    const driver = written();
    const before = storeBytes(driver.disk.killImage());
    const digests = driver.boundaries.map(({ index }) => driver.log.segmentDigest(index));
    clean(driver).run();
    const freed = before - storeBytes(driver.disk.killImage());
    const dead = ENTRIES.filter((entry) => isDead(entry) && entry.index <= lastSealed(driver));
    const bodies = dead.reduce((sum, { bodyLength }) => sum + bodyLength, 0);
    expect(bodies).toBeGreaterThan(before / 8);
    expect(freed).toBeGreaterThan(bodies * 0.9);
    expect(driver.log.freedBytes).toBe(freed);
    expect(driver.boundaries.map(({ index }) => driver.log.segmentDigest(index))).toEqual(digests);
    checkEntries(driver, false);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.opened?.end).toEqual(pointAfter(ENTRIES.at(-1) as Entry));
    checkEntries(again);
    const performed = again.disk.performed.length;
    clean(again).run();
    expect(again.disk.performed.slice(performed).some(({ kind }) => kind === "rename")).toBe(false);
  });

  test("leaves no removed record in the cache", () => {
    const driver = openedLog({ ...SMALL, cacheBytesMax: 1_000_000 });
    driver.write({ entries: ENTRIES }).checkpoint(driver.log.status().end).run();
    clean(driver).run();
    checkEntries(driver, false);
  });

  test("loses nothing if the disk forgets that a copy has replaced its store", () => {
    const driver = written();
    const before = driver.disk.killImage();
    const image = clean(driver).run().disk.killImage();
    for (const [file, bytes] of before) if (baseOfStore(file) !== null) image.set(file, bytes);
    const again = reopened(image, SMALL);
    checkEntries(again);
    // Now the indexes are those of the old stores, and the seals still those of the copies.
    checkEntries(reopened(again.disk.killImage(), SMALL));
  });

  test("continues where its budget ended, and waits for a checkpoint", () => {
    const driver = openedLog(SMALL);
    for (let n = 0; n < 64; n += 8) driver.write({ entries: ENTRIES.slice(n, n + 8) });
    driver.checkpoint(pointAfter(ENTRIES[40] as Entry)).run();
    clean(driver).run();
    expect(driver.log.freedBytes).toBe(0);
    driver.checkpoint(driver.log.status().end).run();
    const steps: number[] = [];
    for (let n = 0; n < 9; n++) steps.push(clean(driver, 1).run().log.freedBytes);
    expect(new Set(steps).size).toBeGreaterThan(2);
    checkEntries(driver, false);
  });

  test("reads no seal again for each segment that it copies, and leaves a catalogue", () => {
    const driver = reopened(written().disk.killImage(), SMALL);
    const { segments } = driver.log.status();
    const performed = driver.disk.performed.length;
    while (driver.log.cleanPasses === 0) clean(driver, 1).run();
    const reads = driver.disk.performed.slice(performed).filter((operation) => {
      return operation.kind === "read-at" && baseOfSeal(operation.file) !== null;
    });
    expect(reads.length).toBeLessThanOrEqual(segments);
    expect(driver.disk.killImage().has(CATALOGUE_FILE)).toBe(true);
  });

  test("lets reads go on that began before", () => {
    const driver = reopened(written().disk.killImage(), SMALL);
    clean(driver);
    const asked = new Map<number, Entry>();
    const prng = new Prng("reads");
    driver.afterEach = () => {
      if (asked.size > 300) return;
      const entry = ENTRIES[prng.below(ENTRIES.length)] as Entry;
      if (isDead(entry)) return;
      asked.set(driver.askRead({ kind: "index", index: entry.index }, 1), entry);
    };
    driver.run();
    expect(asked.size).toBeGreaterThan(100);
    for (const [readId, entry] of asked) {
      const answer = driver.answers.get(readId);
      expect(answer?.kind === "entries" && sameFrame(entry, answer.entries[0])).toBe(true);
    }
    expect(driver.log.freedBytes).toBeGreaterThan(0);
    expect(driver.refused).toBeNull();
  });

  test("loses nothing in a crash at any operation", () => {
    const entries = ENTRIES.slice(0, 28);
    const driver = written(entries);
    const prng = new Prng("cleaner");
    const tried = new Set<string>();
    const sizes = new Set<number>();
    driver.afterEach = () => {
      for (const image of crashImages(driver.disk, prng, { everyMax: 3, drawn: 1 })) {
        const key = digestOf(image);
        if (tried.has(key)) continue;
        tried.add(key);
        const again = reopened(image, SMALL);
        expect(again.refused).toBeNull();
        checkEntries(again, true, entries);
        sizes.add(storeBytes(again.disk.killImage()));
      }
    };
    clean(driver).run();
    expect(tried.size).toBeGreaterThan(30);
    expect(sizes.size).toBeGreaterThan(1);
  });

  test("seals a copy after a crash only once its name is durable", () => {
    const driver = clean(written());
    const isReplaced = () => {
      const last = driver.disk.performed.at(-1);
      return last?.kind === "rename" && baseOfStore(last.to) !== null;
    };
    while (!isReplaced()) expect(driver.perform()).toBe(true);
    const { performed } = reopened(driver.disk.killImage(), SMALL).disk;
    const sealed = performed.findIndex((each) => {
      return each.kind === "create" && baseOfSeal(each.file) !== null;
    });
    expect(sealed).toBeGreaterThan(0);
    expect(performed.slice(0, sealed).map(({ kind }) => kind)).toContain("sync-dir");
  });

  test("gives up on a full disk, and leaves nothing behind", () => {
    const driver = written();
    const files = [...driver.disk.killImage().keys()];
    driver.disk.room = 1000;
    clean(driver).run();
    expect(driver.poisoned).toBeNull();
    expect([...driver.disk.killImage().keys()]).toEqual(files);
    expect(driver.log.isCleaningUnfinished).toBe(true);
    driver.disk.room = 1_000_000;
    for (let n = 0; n < 2; n++) clean(driver).run();
    checkEntries(driver, false);
  });

  test.each([
    ["the new name", "rename", ".store.tmp"],
    ["the index", "write-at", ".index"],
    ["the file of the seal", "create", ".seal"],
    ["the seal", "write-at", ".seal"],
  ])("goes on if the copy fits, but there is no room for %s", (_, kind, suffix) => {
    const driver = written();
    const when = (operation: DiskOperation) => {
      const file = "from" in operation ? operation.from : "file" in operation ? operation.file : "";
      return operation.kind === kind && file.endsWith(suffix);
    };
    driver.disk.failure = { when, code: "ENOSPC" };
    clean(driver).run();
    expect([driver.disk.failure, driver.poisoned]).toEqual([null, null]);
    checkEntries(driver);
    checkEntries(reopened(driver.disk.killImage(), SMALL));
    for (let n = 0; n < 2; n++) clean(driver).run();
    expect(driver.poisoned).toBeNull();
    checkEntries(driver, false);
  });

  test("does not call the log clean if it passed a segment whose index had no room", () => {
    const image = written().disk.killImage();
    image.delete([...image.keys()].sort().find((file) => file.endsWith(".index")) as string);
    const disk = new FakeDisk(image);
    disk.room = 0;
    const driver = new LogDriver(disk, SMALL).open();
    disk.room = 1_000_000;
    clean(driver).run();
    expect([driver.log.cleanPasses, driver.log.cleanedTo]).toEqual([1, 0]);
    clean(driver).run();
    expect(driver.log.cleanedTo).toBeGreaterThan(0);
    checkEntries(driver, false);
  });

  test("does not copy a damaged header", () => {
    const driver = reopened(written().disk.killImage(), SMALL);
    const image = driver.disk.killImage();
    const file = [...image.keys()].find((name) => baseOfStore(name) !== null) as string;
    const bytes = (image.get(file) as Uint8Array).slice();
    bytes[20] = 255 - (bytes[20] as number);
    driver.disk.rot(new Map([[file, bytes]]));
    clean(driver).run();
    expect(driver.disk.killImage().get(file)).toEqual(bytes);
    expect(driver.log.freedBytes).toBeGreaterThan(0);
  });

  test("leaves a segment as it is in which a write of other entries has landed", () => {
    const driver = reopened(written().disk.killImage(), SMALL);
    const image = driver.disk.killImage();
    const file = [...image.keys()].find((name) => baseOfStore(name) !== null) as string;
    const bytes = (image.get(file) as Uint8Array).slice();
    const at = Buffer.from(bytes).indexOf(Buffer.from((ENTRIES[2] as Entry).frame));
    bytes.set((ENTRIES[60] as Entry).frame, at);
    driver.disk.rot(new Map([[file, bytes]]));
    clean(driver).run();
    expect(driver.disk.killImage().get(file)).toEqual(bytes);
    expect(driver.log.freedBytes).toBeGreaterThan(0);
  });

  test("leaves a damaged segment as it is, and lists its corrupt entry", () => {
    const driver = reopened(written().disk.killImage(), { ...SMALL, mayRepairOnline: () => true });
    const image = driver.disk.killImage();
    const file = [...image.keys()].find((name) => baseOfStore(name) !== null) as string;
    const bytes = (image.get(file) as Uint8Array).slice();
    const live = ENTRIES.find((entry) => !isDead(entry) && entry.bodyLength > 0) as Entry;
    const at = Buffer.from(bytes).indexOf(Buffer.from(live.frame));
    bytes[at + 150] = 255 - (bytes[at + 150] as number);
    driver.disk.rot(new Map([[file, bytes]]));
    clean(driver).run();
    expect(driver.disk.killImage().get(file)).toEqual(bytes);
    expect(driver.log.freedBytes).toBeGreaterThan(0);
    expect(driver.log.corruptEntries).toMatchObject([{ head: { index: live.index } }]);
  });
});
