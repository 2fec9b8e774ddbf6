// Corrupt entries, whose headers are intact: the log opens with all its entries, serves every other
// one, and is complete again once it gets the bytes back.

import { describe, expect, test } from "vitest";
import { scanStore } from "../../../../sim/checks/disk/scanned-store.ts";

import { assert } from "../../../../src/core/base/assert.ts";
import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { NO_MEMBERS } from "../../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  FRAME_HEADER_BYTES,
  LOG_START,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import { baseOfStore, storeFile } from "../../../../src/core/log/format/file-names.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { CORRUPT_ENTRIES_MAX, isFrameOf } from "../../../../src/core/log/repair/corrupt-entries.ts";
import { entriesAfter, entryAfter, LogDriver, OPTIONS, openedLog, reopened } from "../driver.ts";
import { type DiskImage, digestOf, FakeDisk } from "../fake-disk.ts";
import { crashImages } from "../recovery/crash-images.ts";
import { sameFrame } from "../recovery/crash-model.ts";

const STRICT: LogOptions = { ...OPTIONS, segmentBytesMax: 3000, indexEntriesMax: 20 };
const RECOVERING: LogOptions = { ...STRICT, mayRepair: () => true };

/** Forty entries in groups of four over several segments, of which none is sealed any more. */
function written(isClean = false, checkpointAt = 0): { image: DiskImage; entries: Entry[] } {
  const driver = openedLog(STRICT);
  const entries: Entry[] = [];
  for (let n = 0; n < 10; n++) {
    const last = entries.at(-1);
    const group = entriesAfter(last === undefined ? LOG_START : pointAfter(last), 1, 4);
    driver.write({ entries: group });
    entries.push(...group);
    const at = entries[checkpointAt - 1];
    if (at !== undefined && group.includes(at)) driver.checkpoint(pointAfter(at)).run();
  }
  if (isClean) driver.close();
  const image = [...driver.disk.killImage()].filter(([file]) => !file.endsWith(".seal"));
  return { image: new Map(image), entries };
}

/** One byte of each of these entries' bodies is another. */
function rotten(image: DiskImage, ...indexes: readonly number[]): DiskImage {
  const changed = new Map(image);
  for (const [file, bytes] of image) {
    if (baseOfStore(file) === null) continue;
    const copy = bytes.slice();
    for (const { entry, position } of scanStore(freeze(bytes.slice()))?.entries ?? []) {
      if (!indexes.includes(entry.index)) continue;
      assert(entry.bodyLength > 0, "a body to rot", entry.index);
      const at = position + FRAME_HEADER_BYTES + (entry.index % entry.bodyLength);
      copy[at] = (copy[at] as number) ^ 0x10;
    }
    changed.set(file, copy);
  }
  return changed;
}

function corruptIn(driver: LogDriver): readonly number[] {
  return driver.log.corruptEntries.map(({ head }) => head.index);
}

function fill(driver: LogDriver, entry: Entry | undefined): void {
  assert(entry !== undefined, "an entry to fill in");
  driver.step({ kind: "fill", index: entry.index, frame: entry.frame });
}

describe("a log with corrupt bodies", () => {
  const { image, entries } = written();

  test("has all its entries, and serves all others", () => {
    const driver = reopened(rotten(image, 5, 6, 23), RECOVERING);
    expect(driver.opened).toMatchObject({ lost: null, hardState: { term: 1, votedFor: null } });
    expect(driver.opened?.end).toEqual(pointAfter(entries.at(-1) as Entry));
    expect(driver.opened?.tail.map(({ index }) => index)).toEqual(
      entries.map(({ index }) => index),
    );
    expect(corruptIn(driver)).toEqual([5, 6, 23]);
    for (const { index, offset, count } of entries) {
      const isCorrupt = [5, 6, 23].includes(index);
      const reads = [driver.read({ kind: "index", index })];
      if (count > 0) reads.push(driver.read({ kind: "offset", offset }));
      for (const read of reads) {
        if (isCorrupt)
          expect(read).toMatchObject({ fault: { code: "not-serving", state: "mending" } });
        else expect(read.kind === "entries" && read.entries[0]?.index).toBe(index);
        const served = read.kind === "entries" ? read.entries : [];
        expect(served.every((entry, n) => sameFrame(entry, entries[index - 1 + n]))).toBe(true);
        expect(served.some((entry) => [5, 6, 23].includes(entry.index))).toBe(false);
      }
    }
    expect(driver.refused).toBeNull();
  });

  test("accepts more entries, starts new segments and closes, and has the same corrupt entries after that", () => {
    const driver = reopened(rotten(image, 33), RECOVERING);
    driver.write({ entries: entriesAfter(driver.log.status().end, 1, 30) });
    expect(corruptIn(reopened(driver.disk.killImage(), RECOVERING))).toEqual([33]);
    const closed = driver.close().disk.killImage();
    const again = reopened(closed, RECOVERING);
    expect(again.opened).toMatchObject({ cleanStop: true, lost: null, end: { index: 70 } });
    expect(corruptIn(again)).toEqual([33]);
  });

  test("is the same, byte for byte, once it has got the frames", () => {
    const driver = reopened(rotten(image, 5, 23), RECOVERING);
    for (const index of [23, 5]) {
      fill(driver, entries[index - 1]);
      driver.run();
    }
    expect(corruptIn(driver)).toEqual([]);
    const all = driver.allEntries();
    expect(all.every((entry, n) => sameFrame(entry, entries[n]))).toBe(true);
    expect(all.length).toBe(entries.length);
    const [recovered, whole] = [driver, reopened(image, RECOVERING)].map(({ disk }) =>
      disk.killImage(),
    );
    for (const [file, bytes] of whole ?? []) {
      if (baseOfStore(file) !== null) expect(recovered?.get(file)).toEqual(bytes);
    }
    expect(reopened(recovered as DiskImage, STRICT).opened?.end.index).toBe(40);
  });

  test("is either corrupt or complete, wherever a crash interrupts the refilling", () => {
    const driver = reopened(rotten(image, 23), RECOVERING);
    const prng = new Prng("holes");
    const seen = new Set<number>();
    driver.afterEach = () => {
      for (const left of crashImages(driver.disk, prng, { everyMax: 32, drawn: 8 })) {
        const again = reopened(left, RECOVERING);
        expect(again.opened).toMatchObject({ lost: null, end: { index: 40 } });
        seen.add(corruptIn(again).length);
        const read = again.read({ kind: "index", index: 23 as LogIndex }, 1);
        if (read.kind === "entries")
          expect(sameFrame(read.entries[0] as Entry, entries[22])).toBe(true);
        else expect(read.fault).toMatchObject({ state: "mending" });
      }
    };
    fill(driver, entries[22]);
    driver.run();
    expect([...seen].sort()).toEqual([0, 1]);
  });

  test("stays corrupt if its new frame does not read back as it was written", () => {
    const driver = reopened(rotten(image, 23), RECOVERING);
    fill(driver, entries[22]);
    while (driver.disk.performed.at(-1)?.kind !== "sync") driver.perform();
    driver.disk.rot(rotten(driver.disk.killImage(), 23));
    driver.run();
    expect(corruptIn(driver)).toEqual([23]);
    fill(driver, entries[22]);
    driver.run();
    expect(corruptIn(driver)).toEqual([]);
  });

  test("forgets corrupt entries that are truncated, trimmed or replaced with the rest", () => {
    const driver = reopened(rotten(image, 5, 23, 33), RECOVERING);
    expect(corruptIn(driver)).toEqual([5, 23, 33]);
    driver.write({ truncateFrom: 30 as LogIndex });
    expect(corruptIn(driver)).toEqual([5, 23]);
    driver.checkpoint(pointAfter(entries[19] as Entry)).run();
    driver.trim((entries[21] as Entry).offset).run();
    expect(corruptIn(driver)).toEqual([23]);
    expect(corruptIn(reopened(driver.disk.killImage(), RECOVERING))).toEqual([23]);
  });

  test("forgets a corrupt entry that it finds while a trim removes the segment", () => {
    const sealed = written(false, 39);
    for (const index of [5, 15, 23]) {
      for (let ahead = 0; ahead < 16; ahead++) {
        const driver = reopened(sealed.image, { ...RECOVERING, mayRepairOnline: () => true });
        driver.disk.rot(rotten(driver.disk.killImage(), index));
        driver.askRead({ kind: "index", index: index as LogIndex });
        for (let done = 0; done < ahead; done++) driver.perform();
        driver.trim(driver.log.status().end.endOffset).run();
        expect(corruptIn(driver), `entry ${index}, after ${ahead} operations`).toEqual([]);
      }
    }
  });

  test("forgets a corrupt entry that it finds while a snapshot replaces the log", () => {
    const sealed = written(false, 39);
    const at = pointAfter(entriesAfter(LOG_START, 1, 50).at(-1) as Entry);
    const snapshot = { at, state: freeze(new Uint8Array(40)) };
    for (let ahead = 0; ahead < 16; ahead++) {
      const driver = reopened(sealed.image, { ...RECOVERING, mayRepairOnline: () => true });
      driver.receiveUpTo(snapshot);
      driver.disk.rot(rotten(driver.disk.killImage(), 5));
      driver.askRead({ kind: "index", index: 5 as LogIndex });
      for (let done = 0; done < ahead; done++) driver.perform();
      driver.submit({ install: { ...snapshot, membership: NO_MEMBERS } });
      // The reads of the search complete before the installation goes on.
      const store = storeFile(1 as LogIndex);
      while (driver.disk.waiting.includes(store)) driver.perform(store);
      expect(corruptIn(driver.run()), `after ${ahead} operations`).toEqual([]);
    }
  });

  test("is scrubbed, and rebuilds its indexes, in spite of its corrupt entries", () => {
    const sealed = written(false, 39);
    const driver = reopened(rotten(sealed.image, 5), RECOVERING);
    while (driver.log.scrubPasses < 2) {
      driver.step({ kind: "scrub", bytesMax: 1_000_000 });
      driver.run();
    }
    const indexes = [...driver.disk.killImage()].filter(([file]) => file.endsWith(".index"));
    const zeroed = indexes.map(([file, bytes]) => [file, new Uint8Array(bytes.length)] as const);
    driver.disk.rot(new Map([...driver.disk.killImage(), ...zeroed]));
    expect(sameFrame(driver.entriesFrom(6)[0] as Entry, entries[5])).toBe(true);
    expect(driver.refused).toBeNull();
    expect(corruptIn(driver)).toEqual([5]);
  });

  test("is refused, unchanged, if the host says that no other node could replace them", () => {
    const spoiled = rotten(image, 23);
    const asked: string[] = [];
    const mayRepair: LogOptions["mayRepair"] = ({ lacks }) => {
      asked.push(lacks);
      return false;
    };
    const driver = reopened(spoiled, { ...STRICT, mayRepair });
    expect(driver.refused).toEqual(reopened(spoiled, STRICT).refused);
    expect(driver.refused).toMatchObject({ kind: "damaged", damage: { index: 23 } });
    expect(asked).toEqual(["bodies", "bodies", "end"]);
    expect(digestOf(driver.disk.killImage())).toBe(digestOf(spoiled));
  });

  test("ends before the first one that is read before it is refilled", () => {
    const { image: checked } = written(false, 20);
    const driver = reopened(rotten(checked, 5, 23), { ...RECOVERING, replaysRecords: true });
    expect(driver.opened).toMatchObject({ end: { index: 22 }, lost: { index: 23 } });
    expect(corruptIn(driver)).toEqual([5]);
  });

  test("ends before the first one above the limit", () => {
    const wide = { ...RECOVERING, segmentBytesMax: 1_000_000, indexEntriesMax: 1000 };
    const log = openedLog(wide);
    for (let n = 0; n < 3; n++) log.write({ entries: entriesAfter(log.log.status().end, 1, 50) });
    const withBody = log.allEntries().filter(({ bodyLength }) => bodyLength > 0);
    const corrupt = withBody.slice(0, CORRUPT_ENTRIES_MAX + 2).map(({ index }) => index);
    const driver = reopened(rotten(log.disk.killImage(), ...corrupt), wide);
    expect(corruptIn(driver)).toEqual(corrupt.slice(0, CORRUPT_ENTRIES_MAX));
    expect(driver.opened?.end.index).toBe((corrupt[CORRUPT_ENTRIES_MAX] as number) - 1);
  });
});

test("a log opens after a kill although a trimmed entry of its last group is corrupt", () => {
  const driver = openedLog(STRICT);
  const first = entriesAfter(LOG_START, 1, 4);
  const last = entriesAfter(pointAfter(first[3] as Entry), 1, 4);
  driver.write({ entries: first });
  driver.step({ kind: "roll" });
  driver.run();
  driver.write({ entries: last });
  const start = pointAfter(last[1] as Entry);
  driver.checkpoint(start).run();
  driver.trim(start.endOffset).run();
  expect(driver.log.start.index).toBe(6);

  const again = reopened(rotten(driver.disk.killImage(), 6), RECOVERING);
  expect([again.log.status().end.index, corruptIn(again)]).toEqual([8, []]);
});

describe("corruption in a sealed segment of an open log", () => {
  const ONLINE: LogOptions = { ...RECOVERING, mayRepairOnline: () => true };

  /** Forty entries, all but the last segment sealed and covered by a checkpoint. */
  function sealed(options = ONLINE): LogDriver {
    const driver = openedLog(options);
    for (let n = 0; n < 10; n++) driver.write({ entries: entriesAfter(endOf(driver), 1, 4) });
    return driver.checkpoint(endOf(driver)).run();
  }
  const endOf = (driver: LogDriver) => driver.log.status().end;
  const seals = (driver: LogDriver) =>
    [...driver.disk.killImage().keys()].filter((file) => file.endsWith(".seal")).length;
  const scrub = (driver: LogDriver) => {
    for (let n = 0; n < 10 && driver.refused === null; n++) {
      driver.step({ kind: "scrub", bytesMax: 1_000_000 });
      driver.run();
    }
  };
  const read = (driver: LogDriver) => driver.read({ kind: "index", index: 5 as LogIndex }, 1);

  test.each([
    ["a scrub", scrub],
    ["a reader", read],
  ])("that %s finds is a corrupt entry from then on, and the log continues", (_, meet) => {
    const driver = sealed();
    const before = driver.disk.killImage();
    const [entry] = driver.entriesFrom(5, 1);
    driver.disk.rot(rotten(before, 5));
    const met = meet(driver);
    if (met !== undefined) expect(met).toMatchObject({ fault: { state: "mending" } });
    expect([driver.refused, driver.poisoned]).toEqual([null, null]);
    expect(corruptIn(driver)).toEqual([5]);
    expect(seals(driver)).toBe([...before.keys()].filter((f) => f.endsWith(".seal")).length - 1);
    expect(read(driver)).toMatchObject({ fault: { state: "mending" } });
    expect(corruptIn(reopened(driver.disk.killImage(), RECOVERING))).toEqual([5]);
    fill(driver, entry);
    driver.write({ entries: entriesAfter(endOf(driver), 1, 4) });
    expect(read(driver)).toMatchObject({ kind: "entries", entries: [{ index: 5 }] });
    expect(reopened(driver.disk.killImage(), STRICT).opened?.end.index).toBe(44);
  });

  test("that is gone at the second read ends nothing: it was refilled meanwhile", () => {
    const driver = sealed();
    const image = driver.disk.killImage();
    const look = () => {
      driver.step({ kind: "scrub", bytesMax: 1 });
      driver.run();
    };
    driver.disk.rot(rotten(image, 5));
    // Once to suspect it, and half of the second look.
    for (let n = 0; n < 3; n++) look();
    driver.disk.rot(image);
    for (let n = 0; n < 9; n++) look();
    expect([driver.refused, driver.poisoned]).toEqual([null, null]);
    expect(corruptIn(driver)).toEqual([]);
    expect(read(driver)).toMatchObject({ kind: "entries", entries: [{ index: 5 }] });
  });

  const header = (driver: LogDriver) => {
    const image = rotten(driver.disk.killImage(), 5);
    const [file] = [...image.keys()].filter((name) => baseOfStore(name) !== null).sort();
    const bytes = image.get(file as string) as Uint8Array;
    const scanned = scanStore(freeze(bytes.slice()))?.end ?? 0;
    bytes[scanned + 20] = (bytes[scanned + 20] as number) ^ 1;
    return image;
  };

  test.each([
    ["sends a client to another member", true, { code: "not-serving", state: "mending" }],
    ["is named to a client of the only voter", false, { code: "damaged" }],
  ])("or in the active one %s, if a header is corrupt too", (_, hasPeers, fault) => {
    const options = { ...ONLINE, cacheBytesMax: 0, mayRepairOnline: () => hasPeers };
    const active = openedLog(options);
    active.write({ entries: entriesAfter(endOf(active), 1, 6) });
    active.run();
    for (const driver of [sealed(options), active]) {
      const [{ offset }] = driver.entriesFrom(5, 1) as [Entry];
      driver.disk.rot(header(driver));
      expect(driver.read({ kind: "offset", offset }, 1)).toMatchObject({ fault });
      if (hasPeers) expect(driver.refused).toMatchObject({ kind: "damaged" });
    }
  });

  test("stops the log if more than bodies is corrupt, or if no other node could replace them", () => {
    const worse = sealed();
    worse.disk.rot(header(worse));
    const alone = sealed({ ...ONLINE, mayRepairOnline: () => false });
    alone.disk.rot(rotten(alone.disk.killImage(), 5));
    for (const driver of [worse, alone]) {
      scrub(driver);
      expect(driver.refused).toMatchObject({ kind: "damaged" });
      expect(corruptIn(driver)).toEqual([]);
    }
  });
});

describe("the last entry of a log, with a corrupt body,", () => {
  test("is a torn tail if nothing proves that it was durable", () => {
    const { image } = written();
    const driver = reopened(rotten(image, 39), RECOVERING);
    expect(driver.opened).toMatchObject({ end: { index: 38 }, lost: null });
    expect(driver.opened?.tornBytes).toBeGreaterThan(0);
    expect(corruptIn(driver)).toEqual([]);
  });

  test("is still a corrupt entry after a clean stop, also if the node is killed before it is refilled", () => {
    const { image } = written(true);
    const driver = new LogDriver(new FakeDisk(rotten(image, 39)), RECOVERING);
    driver.afterEach = () => {
      const again = reopened(driver.disk.killImage(), RECOVERING);
      expect(again.opened).toMatchObject({ end: { index: 40 }, lost: null });
      expect(corruptIn(again)).toEqual([39]);
    };
    driver.open();
    expect(corruptIn(driver)).toEqual([39]);
  });
});

test("a frame replaces a corrupt entry only if it matches the header exactly", () => {
  const entry = entryAfter(LOG_START, 1);
  const { frame, ...head } = entry;
  expect(isFrameOf(head, frame)).toBe(true);
  for (let at = 0; at < frame.length; at++) {
    const changed = frame.slice();
    changed[at] = (changed[at] as number) ^ 1;
    expect(isFrameOf(head, freeze(changed))).toBe(false);
  }
  expect(isFrameOf(head, freeze(frame.slice(0, -1)))).toBe(false);
  expect(isFrameOf(head, freeze(Uint8Array.from([...frame, 0])))).toBe(false);
  expect(isFrameOf(head, entryAfter(LOG_START, 2).frame)).toBe(false);
  expect(isFrameOf(head, entryAfter(LOG_START, 1, 2).frame)).toBe(false);
});
