// Scrubbing: reads all sealed segments, a little at a time, and finds corruption that no reader
// met.

import { describe, expect, test } from "vitest";
import { type ScannedEntry, scanStore } from "../../../../sim/checks/disk/scanned-store.ts";
import type { DiskOperation } from "../../../../src/core/base/disk.ts";
import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES, LOG_START } from "../../../../src/core/entries/entry.ts";
import { digestAfter, NO_DIGEST } from "../../../../src/core/log/format/digest.ts";
import { baseOfStore, sealFile, storeFile } from "../../../../src/core/log/format/file-names.ts";
import { sealFrame } from "../../../../src/core/log/format/frame.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { entriesAfter, type LogDriver, OPTIONS, openedLog, reopened } from "../driver.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 3000, indexEntriesMax: 20 };

function sealedLog(): LogDriver {
  const driver = openedLog(SMALL).write({ entries: entriesAfter(LOG_START, 1, 90) });
  return driver.checkpoint(driver.log.status().end).run();
}

function scrub(driver: LogDriver, bytesMax: number): void {
  driver.step({ kind: "scrub", bytesMax });
  driver.run();
}

function spoil(driver: LogDriver, file: string, position: number): void {
  const opId = 1_000_000 as never;
  const parts = [new Uint8Array([0xa5])];
  driver.disk.submit({ kind: "write-at", opId, file, position: position as never, parts });
  driver.disk.performNext(file);
}

describe("scrubbing", () => {
  test("reads every sealed segment once a pass, and reports its progress", () => {
    for (const driver of [sealedLog(), reopened(sealedLog().disk.killImage(), SMALL)]) {
      const { segments, scrub: before } = driver.log.status();
      expect(before).toEqual({ passes: 0, bytes: 0, baseIndex: 1, position: 0 });
      const read = new Set<string>();
      const from = driver.disk.performed.length;
      for (let n = 0; driver.log.status().scrub.passes === 0; n++) {
        expect(n).toBeLessThan(100);
        scrub(driver, 1);
      }
      for (const operation of driver.disk.performed.slice(from)) {
        expect(["read-at", "list", "size"]).toContain(operation.kind);
        if (operation.kind === "read-at") read.add(operation.file);
      }
      expect(read.size).toBe(segments - 1);
      expect(driver.log.status().scrub.bytes).toBeGreaterThan(3000);
      expect(driver.refused).toBeNull();
      while (driver.log.status().scrub.passes === 1) scrub(driver, 1_000_000);
      expect(driver.log.status().scrub.passes).toBe(2);
    }
  });

  test("finds a corrupt segment, breaks the seal, and the directory is refused from then on", () => {
    const driver = reopened(sealedLog().disk.killImage(), SMALL);
    const stores = [...driver.disk.killImage().keys()].filter((f) => baseOfStore(f) !== null);
    const file = stores[2] as string;
    spoil(driver, file, 900);
    for (let n = 0; n < 8 && driver.refused === null; n++) scrub(driver, 1_000_000);
    expect(driver.refused).toMatchObject({ kind: "damaged", damage: { file } });
    const base = baseOfStore(file) as LogIndex;
    expect(driver.disk.killImage().has(sealFile(base))).toBe(false);
    expect(reopened(driver.disk.killImage(), SMALL).refused).toMatchObject({ damage: { file } });
  });

  test("skips a segment that the disk does not return, and reads those after it", () => {
    const driver = reopened(sealedLog().disk.killImage(), SMALL);
    const file = storeFile(1 as LogIndex);
    const when = (operation: DiskOperation) => "file" in operation && operation.file === file;
    for (let n = 0; driver.log.status().scrub.passes === 0; n++) {
      expect(n).toBeLessThan(100);
      driver.disk.failure = { when, code: "EIO" };
      scrub(driver, 1_000_000);
    }
    expect(driver.log.status().scrub.bytes).toBeGreaterThan(3000);
    expect([driver.refused, driver.poisoned]).toEqual([null, null]);
  });

  test("finds corruption in a segment that is trimmed meanwhile: the disk is not at fault (seed 219713)", () => {
    const outcomes = new Set<string>();
    for (let done = 0; done < 40; done++) {
      const driver = reopened(sealedLog().disk.killImage(), SMALL);
      const { endOffset } = driver.log.status().end;
      spoil(driver, storeFile(1 as LogIndex), 900);
      driver.step({ kind: "scrub", bytesMax: 1_000_000 });
      for (let n = 0; n < done; n++) driver.perform();
      driver.trim(endOffset).run();
      expect(driver.poisoned).toBeNull();
      outcomes.add(driver.refused?.kind ?? "goes on");
    }
    expect([...outcomes].sort()).toEqual(["damaged", "goes on"]);
  });

  test("finds valid entries that are not those that were sealed, once and for ever", () => {
    const driver = reopened(sealedLog().disk.killImage(), SMALL);
    const stores = [...driver.disk.killImage().keys()].filter((f) => baseOfStore(f) !== null);
    const file = stores[2] as string;
    const image = driver.disk.killImage().get(file) as Uint8Array;
    const scanned = scanStore(freeze(image.slice()))?.entries ?? [];
    const { entry, position } = scanned.find((each) => each.entry.bodyLength > 0) as ScannedEntry;
    const frame = Uint8Array.from(entry.frame);
    frame[frame.length - 1] = (frame.at(-1) ?? 0) ^ 1;
    const bodyCrc = crc32c(frame, 0, FRAME_HEADER_BYTES);
    const forged = sealFrame({ ...entry, bodyCrc }, frame);
    const opId = 1_000_000 as never;
    driver.disk.submit({ kind: "write-at", opId, file, position, parts: [forged] });
    driver.disk.performNext(file);
    for (let n = 0; n < 8 && driver.refused === null; n++) scrub(driver, 1_000_000);
    const what = expect.stringMatching(/^entries \d+ to \d+ differ/);
    expect(driver.refused).toMatchObject({ kind: "damaged", damage: { file, what } });
    expect(reopened(driver.disk.killImage(), SMALL).refused).toMatchObject({ damage: { what } });
  });

  test("reads twice before it reports corruption, and continues after a disk error", () => {
    const driver = reopened(sealedLog().disk.killImage(), SMALL);
    const file = storeFile(1 as LogIndex);
    driver.disk.failure = { when: ({ kind }) => kind === "read-at", code: "EIO" };
    scrub(driver, 1_000_000);
    const image = driver.disk.killImage();
    spoil(driver, file, 900);
    scrub(driver, 1);
    const right = (image.get(file) as Uint8Array).slice(900, 901);
    const operation = { kind: "write-at", opId: 1_000_001 as never, file } as const;
    driver.disk.submit({ ...operation, position: 900 as never, parts: [right] });
    driver.disk.performNext(file);
    for (let n = 0; n < 30; n++) scrub(driver, 1_000_000);
    expect(driver.refused).toBeNull();
    expect(driver.poisoned).toBeNull();
    expect(driver.log.status().scrub.passes).toBeGreaterThan(0);
  });

  test("of a log without sealed segments reads nothing; trimmed ones are left out", () => {
    const young = openedLog(SMALL);
    scrub(young, 1000);
    expect(young.log.status().scrub).toMatchObject({ passes: 0, bytes: 0 });
    const driver = sealedLog();
    driver.step({ kind: "scrub", bytesMax: 1 });
    driver.trim(driver.log.status().end.endOffset).run();
    scrub(driver, 1_000_000);
    expect(driver.refused).toBeNull();
    expect(driver.log.status().segments).toBe(1);
  });
});

test("a segment's digest is that of its entries, also after it is opened again", () => {
  const driver = sealedLog();
  const entries = driver.allEntries();
  const again = reopened(driver.disk.killImage(), SMALL);
  expect(driver.boundaries.length).toBeGreaterThan(2);
  let firstIndex = 1;
  for (const { index: lastIndex } of driver.boundaries) {
    const inside = entries.filter(({ index }) => index >= firstIndex && index <= lastIndex);
    const digest = inside.reduce(digestAfter, NO_DIGEST);
    expect(driver.log.segmentDigest(lastIndex)).toEqual({ firstIndex, lastIndex, digest });
    expect(again.log.segmentDigest(lastIndex)).toEqual({ firstIndex, lastIndex, digest });
    firstIndex = lastIndex + 1;
  }
  expect(driver.log.segmentDigest(2 as LogIndex)).toBeNull();
});
