// A partial write can end a store between a frame and the end of its padding. Recovery keeps the
// entry, and the segment may be sealed without another write. Such a store is intact.
import { describe, expect, test } from "vitest";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { type Entry, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import { storeFile } from "../../../../src/core/log/format/file-names.ts";
import { paddedLength } from "../../../../src/core/log/format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../../../../src/core/log/format/segment-header.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import {
  entriesAfter,
  entryAfter,
  type LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  topicsAfter,
} from "../driver.ts";
import type { DiskImage } from "../fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, indexEntriesMax: 4 };
const STORE = storeFile(1 as LogIndex);
const TOPICS = topicsAfter(LOG_START, 1, 3, 300);
const LAST = entryAfter(pointAfter(TOPICS.at(-1) as Entry), 1, 1, 41);
const LATER = entriesAfter(pointAfter(LAST), 1, 6);
const PADDING = paddedLength(LAST.frame.length) - LAST.frame.length;

function without(image: DiskImage, bytes: number): DiskImage {
  const store = image.get(STORE) as Uint8Array;
  return new Map(image).set(STORE, store.slice(0, store.length - bytes));
}

/** A log whose first segment was sealed after a crash had left out so many bytes at its end. */
function sealedWithout(bytes: number): LogDriver {
  const written = openedLog(SMALL).write({ entries: [...TOPICS, LAST] });
  const image = without(written.disk.killImage(), bytes);
  const driver = reopened(image, SMALL).write({ entries: LATER });
  driver.checkpoint(driver.log.status().end).run();
  expect(driver.disk.killImage().get(STORE)).toEqual(image.get(STORE));
  return driver;
}

function checkSizes(driver: LogDriver): LogDriver {
  driver.step({ kind: "check-sizes" });
  return driver.run();
}

describe.each([1, PADDING])("a sealed store that lacks %i bytes of padding", (bytes) => {
  test("is not damaged, before and after a restart", () => {
    const first = sealedWithout(bytes);
    for (const driver of [first, reopened(first.disk.killImage(), SMALL)]) {
      expect(checkSizes(driver).refused).toBeNull();
      driver.step({ kind: "scrub", bytesMax: 1_000_000 });
      expect(driver.run().refused).toBeNull();
      expect(driver.log.status().scrub.passes).toBe(1);
      expect(driver.allEntries()).toEqual([...TOPICS, LAST, ...LATER]);
    }
  });

  test("is adopted like a store with padding", () => {
    const [short, whole] = [bytes, 0].map((missing) => {
      const driver = sealedWithout(missing);
      const at = driver.log.status().end.index;
      driver.step({ kind: "adopt", upTo: at });
      driver.run().step({ kind: "scrub", bytesMax: 1e6 });
      expect(driver.run().log.status()).toMatchObject({ archive: { files: 2 }, corrupt: [] });
      return driver.read({ kind: "kept", after: LOG_START.index });
    });
    expect(short).toEqual(whole);
  });
});

test("a read error postpones the adoption of a store, and is not taken for damage", () => {
  const driver = sealedWithout(0);
  const adopt = () => {
    driver.step({ kind: "adopt", upTo: driver.log.status().end.index });
    return driver.run().log.status().archive.files;
  };
  driver.disk.failure = {
    code: "EIO",
    when: (each) => each.kind === "read-at" && each.file === STORE,
  };
  expect([adopt(), adopt()]).toEqual([0, 2]);
  expect(driver.refused).toBeNull();
});

describe("a sealed store that lacks a few bytes", () => {
  test("is not called damaged after one wrong read", () => {
    const driver = sealedWithout(1);
    const right = driver.disk.killImage().get(STORE) as Uint8Array;
    const wrong = right.slice().fill(0xff, SEGMENT_HEADER_BYTES);
    driver.disk.rot(new Map([[STORE, wrong]]));
    let reads = 0;
    driver.afterEach = () => {
      const last = driver.disk.performed.at(-1);
      if (last?.kind !== "read-at" || last.file !== STORE || reads++ > 0) return;
      driver.disk.rot(new Map([[STORE, right]]));
    };
    expect(checkSizes(driver).refused).toBeNull();
    expect(reads).toBeGreaterThan(1);
  });

  test("is damaged if one of them belongs to an entry", () => {
    const image = sealedWithout(0).disk.killImage();
    const last = entryAfter(pointAfter(TOPICS.at(-1) as Entry), 1, 1, 48);
    const driver = openedLog(SMALL).write({ entries: [...TOPICS, last] });
    driver.write({ entries: entriesAfter(pointAfter(last), 1, 6) });
    const unpadded = driver.checkpoint(driver.log.status().end).run().disk.killImage();
    for (const cut of [without(image, PADDING + 1), without(unpadded, 1)]) {
      const again = reopened(cut, SMALL);
      expect(again.refused).toBeNull();
      const damage = { file: STORE, position: cut.get(STORE)?.length };
      expect(checkSizes(again).refused).toMatchObject({ kind: "damaged", damage });
    }
  });
});
