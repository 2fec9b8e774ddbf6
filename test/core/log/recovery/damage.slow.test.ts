// Bytes of any file of a directory are flipped, cut, zeroed, doubled, moved or swapped, before the
// directory is opened or while the log is open. The log then opens with exactly what was
// acknowledged, or is refused with file and position before a byte is changed, or stops as soon as
// it reads damage in a sealed segment. No read ever returns a wrong record.
// The one exception is the end of the last segment, where the evidence of a loss is lost with it.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { scanStore } from "../../../../sim/checks/disk/scanned-store.ts";

import { assert } from "../../../../src/core/base/assert.ts";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Offset, Term, WallMs } from "../../../../src/core/base/ids.ts";
import { NO_MEMBERS } from "../../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  FRAME_HEADER_BYTES,
  type HardState,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import {
  baseOfIndex,
  baseOfStore,
  CATALOGUE_FILE,
  indexOfCheckpoint,
  installFile,
  MANIFEST_FILE,
  RESERVE_FILE,
} from "../../../../src/core/log/format/file-names.ts";
import { decodeManifest } from "../../../../src/core/log/format/manifest.ts";
import type { LogOptions, LogRead } from "../../../../src/core/log/protocol.ts";
import type { LogPlace } from "../../../../src/core/log/reads/lookup.ts";
import { cases } from "../../../effort.ts";
import {
  entriesAfter,
  hardStateOf,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  stateAt,
} from "../driver.ts";
import { type DiskImage, digestOf, FakeDisk } from "../fake-disk.ts";
import { sameFrame, samePoint } from "./crash-model.ts";

const SMALL: LogOptions = {
  ...OPTIONS,
  segmentBytesMax: 1800,
  indexEntriesMax: 8,
  preallocateBytes: 400,
  reserveBytes: 1024,
};

/** A directory as it was left, and what was acknowledged there. */
interface Truth {
  readonly image: DiskImage;
  readonly base: LogPoint;
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  /** So much of the log is proven by hard state, clean stop or the last segment's existence. */
  readonly provenIndex: number;
}

/** Three terms, several groups a segment, a checkpoint after each boundary. */
function written(): { driver: LogDriver; entries: Entry[] } {
  const driver = openedLog(SMALL);
  const entries: Entry[] = [];
  for (let n = 0; n < 14; n++) {
    const term = 1 + Math.floor(n / 5);
    const hardState = n % 5 === 0 ? hardStateOf(term, `n${term}`) : null;
    const last = entries.at(-1);
    const group = entriesAfter(
      last === undefined ? LOG_START : pointAfter(last),
      term,
      1 + (n % 3),
    );
    const seen = driver.boundaries.length;
    driver.write({ hardState, entries: group });
    entries.push(...group);
    if (driver.boundaries.length > seen) driver.checkpoint(pointAfter(group.at(-1) as Entry)).run();
  }
  return { driver, entries };
}

function truthOf(driver: LogDriver, entries: readonly Entry[], isClean: boolean): Truth {
  if (isClean) driver.close();
  const image = driver.disk.killImage();
  const { opened } = reopened(image, SMALL);
  assert(opened !== null, "the unspoiled directory opens");
  const lastBase = Math.max(...[...image.keys()].map((file) => baseOfStore(file) ?? 0));
  return {
    image,
    base: opened.base,
    entries: entries.filter(({ index }) => index > opened.base.index),
    hardState: opened.hardState,
    provenIndex: isClean ? opened.end.index : lastBase - 1,
  };
}

function killed(): Truth {
  const { driver, entries } = written();
  return truthOf(driver, entries, false);
}

function trimmed(): Truth {
  const { driver, entries } = written();
  driver.trim((entries[15] as Entry).offset).run();
  return truthOf(driver, entries, false);
}

function stopped(): Truth {
  const { driver, entries } = written();
  return truthOf(driver, entries, true);
}

/** A base that has voided the log, of which nothing is removed yet. */
function installing(): Truth {
  const { driver } = written();
  const at: LogPoint = {
    index: 900 as LogIndex,
    term: 3 as Term,
    endOffset: 1234 as Offset,
    timestamp: 7777 as WallMs,
  };
  const base = { at, state: stateAt(900) };
  driver.receiveUpTo(base).submit({ install: { ...base, membership: NO_MEMBERS } });
  while (!driver.disk.killImage().has(installFile(at.index))) driver.perform();
  const image = driver.disk.killImage();
  return { image, base: at, entries: [], hardState: hardStateOf(3, "n3"), provenIndex: 900 };
}

const TRUTHS: readonly (readonly [string, Truth])[] = [
  ["killed", killed()],
  ["killed, and trimmed before", trimmed()],
  ["stopped cleanly", stopped()],
  ["killed in an installation", installing()],
];

// ---- what is done to it ----

interface InjectedFault {
  readonly kind: "flip" | "cut" | "zero" | "double" | "copy" | "swap" | "exchange" | "fill";
  readonly file: number;
  readonly other: number;
  readonly at: number;
  readonly to: number;
  readonly length: number;
  readonly value: number;
}

const mishaps: fc.Arbitrary<InjectedFault> = fc.record({
  kind: fc.constantFrom("flip", "cut", "zero", "double", "copy", "swap", "exchange", "fill"),
  file: fc.nat(1000),
  other: fc.nat(1000),
  at: fc.nat(1_000_000),
  to: fc.nat(1_000_000),
  length: fc.oneof(fc.integer({ min: 1, max: 40 }), fc.integer({ min: 1, max: 3000 })),
  value: fc.integer({ min: 1, max: 255 }),
});

interface Spoiled {
  readonly image: DiskImage;
  /** By file: from where to where bytes may differ; an end beyond all when the length does too. */
  readonly touched: ReadonlyMap<string, readonly [number, number]>;
}

function spoil(image: DiskImage, fault: InjectedFault): Spoiled {
  const files = [...image.keys()].sort();
  const file = files[fault.file % files.length] as string;
  const bytes = image.get(file) as Uint8Array;
  if (fault.kind === "exchange") {
    const other = files[fault.other % files.length] as string;
    const changed = new Map(image).set(file, image.get(other) as Uint8Array).set(other, bytes);
    const all: readonly [number, number] = [0, Number.MAX_SAFE_INTEGER];
    return { image: changed, touched: new Map([file, other].map((each) => [each, all])) };
  }
  const at = fault.at % bytes.length;
  const end = Math.min(bytes.length, at + fault.length);
  const [changed, touched] = change(bytes, fault, at, end);
  return { image: new Map(image).set(file, changed), touched: new Map([[file, touched]]) };
}

function change(
  before: Uint8Array,
  { kind, value, ...fault }: InjectedFault,
  at: number,
  end: number,
): [Uint8Array, readonly [number, number]] {
  const bytes = before.slice();
  const to = fault.to % bytes.length;
  const length = end - at;
  switch (kind) {
    case "flip":
      bytes[at] = (bytes[at] as number) ^ value;
      return [bytes, [at, at + 1]];
    case "cut":
      return [bytes.slice(0, at), [at, Number.MAX_SAFE_INTEGER]];
    case "zero":
      return [bytes.fill(0, at, end), [at, end]];
    case "fill":
      return [bytes.fill(value, at, end), [at, end]];
    case "copy":
      bytes.copyWithin(to, at, end);
      return [bytes, [to, to + length]];
    case "swap": {
      const moved = bytes.slice(to, to + length);
      bytes.copyWithin(to, at, at + moved.length);
      bytes.set(moved, at);
      return [bytes, [Math.min(at, to), Math.max(at, to) + length]];
    }
    default: {
      const doubled = concat([bytes.subarray(0, end), bytes.subarray(at)]);
      return [doubled, [end, Number.MAX_SAFE_INTEGER]];
    }
  }
}

/** Files that are caches or room, and of no weight. */
function isWeightless(file: string): boolean {
  return baseOfIndex(file) !== null || file === "reserve" || file === CATALOGUE_FILE;
}

// ---- what must hold ----

/** Up to which entry the log must be there, whatever a fault did to the end of the last store. */
function provenBy({ image, provenIndex }: Truth, { touched }: Spoiled): number {
  const stores = [...image.keys()].filter((file) => baseOfStore(file) !== null).sort();
  const last = stores.at(-1) as string;
  const range = touched.get(last);
  let proven = provenIndex;
  for (const marker of markersOf(image.get(last) as Uint8Array)) {
    const { position, index } = marker;
    const isUntouched =
      range === undefined || position + FRAME_HEADER_BYTES <= range[0] || position >= range[1];
    if (isUntouched) proven = Math.max(proven, index);
  }
  return proven;
}

function markersOf(store: Uint8Array): { position: number; index: number }[] {
  const scanned = scanStore(freeze(store));
  const ends = scanned?.entries ?? [];
  const markers: { position: number; index: number }[] = [];
  let end = 512;
  for (const { entry, position } of ends) {
    if (position > end) markers.push({ position: end, index: entry.index - 1 });
    end = position + Math.ceil(entry.frame.length / 8) * 8;
  }
  return markers;
}

/**
 * All entries up to where a read is refused: sealed segments that a checkpoint covers are not read
 * on opening, so that their damage is found by whoever reads them; the node then stops.
 */
function readable(driver: LogDriver, { touched, image }: Spoiled): readonly Entry[] {
  const last = [...image.keys()]
    .filter((file) => baseOfStore(file) !== null)
    .sort()
    .at(-1);
  const { startIndex, end } = driver.log.status();
  const entries: Entry[] = [];
  for (let index = startIndex; index <= end.index; index++) {
    const read = driver.read({ kind: "index", index }, 1);
    if (read.kind === "entries") {
      expect(read.entries.map((entry) => entry.index)).toEqual([index]);
      entries.push(...read.entries);
      continue;
    }
    const { fault } = read;
    if (fault.code === "not-serving" && driver.log.corruptEntries.length > 0) continue;
    assert(fault.code === "damaged", `a read of rotten bytes failed as ${fault.code}`);
    assert(touched.has(fault.file) && fault.file !== last, "damage in an unspoiled file");
    expect(driver.refused).toMatchObject({ kind: "damaged", damage: { file: fault.file } });
    break;
  }
  return entries;
}

function checkOpened(truth: Truth, spoiled: Spoiled, driver: LogDriver): void {
  const { opened } = driver;
  assert(opened !== null, "opened");
  const { touched } = spoiled;
  const all = readable(driver, spoiled);
  const expected = truth.entries.filter(({ index }) => index > opened.base.index);
  expect(all.every((entry, n) => sameFrame(entry, expected[n]))).toBe(true);
  expect(opened.hardState).toEqual(truth.hardState);
  const isCheckpointTouched = [...touched.keys()].some((file) => indexOfCheckpoint(file) !== null);
  if (!isCheckpointTouched) expect(samePoint(opened.base, truth.base)).toBe(true);
  expect(opened.base.index).toBeGreaterThanOrEqual(truth.base.index);
  const { checkpoint } = opened;
  if (checkpoint !== null) expect(checkpoint.state).toEqual(stateAt(checkpoint.at.index));
  const endIndex = truth.entries.at(-1)?.index ?? truth.base.index;
  const isLastTouched = [...touched.keys()].some((file) => baseOfStore(file) !== null);
  if (isLastTouched) expect(opened.end.index).toBeGreaterThanOrEqual(provenBy(truth, spoiled));
  else expect(opened.end.index).toBe(endIndex);
}

describe.each(TRUTHS)("a directory that was %s", (_, truth) => {
  test("is unchanged if no byte is wrong", () => {
    const driver = reopened(truth.image, SMALL);
    checkOpened(truth, { image: truth.image, touched: new Map() }, driver);
    expect(truth.provenIndex).toBeGreaterThan(10);
  });

  test("with a wrong byte anywhere opens with what was acknowledged, or is refused, unchanged", async () => {
    await fc.assert(
      fc.property(mishaps, (fault) => {
        const spoiled = spoil(truth.image, fault);
        const driver = reopened(spoiled.image, SMALL);
        const { refused } = driver;
        if (refused === null) {
          checkOpened(truth, spoiled, driver);
          return;
        }
        assert(refused.kind === "damaged", `refused as ${refused.kind}`);
        expect(spoiled.image.has(refused.damage.file)).toBe(true);
        expect(refused.damage.what).not.toBe("");
        expect([...spoiled.touched.keys()].every(isWeightless)).toBe(false);
        expect(digestOf(driver.disk.killImage())).toBe(digestOf(spoiled.image));
      }),
      { numRuns: cases(200) },
    );
  });
});

// ---- where peers may give back what is lost ----

const RECOVERING: LogOptions = { ...SMALL, mayRepair: () => true };

/** A byte of the body of an entry in the middle of the log is another. */
function rotten({ image, entries }: Truth): Spoiled & { readonly index: number } {
  const { index } = entries[Math.floor(entries.length / 2)] as Entry;
  for (const [file, bytes] of image) {
    const scanned = baseOfStore(file) === null ? null : scanStore(freeze(bytes));
    const at = scanned?.entries.find(({ entry }) => entry.index === index)?.position;
    if (at === undefined) continue;
    const changed = bytes.slice();
    changed[at + 10] = (changed[at + 10] as number) ^ 4;
    const touched = new Map([[file, [at, at + FRAME_HEADER_BYTES] as const]]);
    // Of a sealed segment that a checkpoint covers nothing is read, unless its seal is gone.
    const unsealed = [...image].filter(([name]) => !name.endsWith(".seal"));
    return { image: new Map(unsealed).set(file, changed), touched, index };
  }
  throw new Error(`no entry ${index}`);
}

describe.each(TRUTHS.slice(0, 3))("a directory that was %s and may recover", (_, truth) => {
  test("with a wrong byte anywhere keeps what is before the loss and records the loss, or is refused", async () => {
    let cut = 0;
    // Without the catalogue more is found on opening, and not by whoever reads it first.
    const image = new Map([...truth.image].filter(([file]) => file !== CATALOGUE_FILE));
    await fc.assert(
      fc.property(mishaps, (fault) => {
        const spoiled = spoil(image, fault);
        const strict = reopened(spoiled.image, SMALL);
        const driver = reopened(spoiled.image, RECOVERING);
        const { opened, refused } = driver;
        if (opened === null) {
          expect(refused).toEqual(strict.refused);
          expect(digestOf(driver.disk.killImage())).toBe(digestOf(spoiled.image));
          return;
        }
        const all = readable(driver, spoiled);
        const expected = truth.entries.filter(({ index }) => index > opened.base.index);
        const { corruptEntries } = driver.log;
        const isCorrupt = (index: LogIndex) =>
          corruptEntries.some(({ head }) => head.index === index);
        const here = expected.filter(({ index }) => !isCorrupt(index));
        expect(all.every((entry, n) => sameFrame(entry, here[n]))).toBe(true);
        if (corruptEntries.length > 0) {
          expect(strict.refused).toMatchObject({
            damage: { index: corruptEntries[0]?.head.index },
          });
          if (opened.lost === null)
            expect(opened.end).toEqual(pointAfter(expected.at(-1) as Entry));
          return;
        }
        if (strict.opened !== null) {
          expect(opened).toEqual(strict.opened);
          return;
        }
        cut += 1;
        const damage = strict.refused?.kind === "damaged" ? strict.refused.damage : null;
        expect(opened.lost).toEqual(damage);
        expect(opened.end.index + 1).toBe(damage?.index);
        const { loss, ...hardState } = opened.hardState;
        expect(hardState).toEqual(truth.hardState);
        expect(loss).toBeGreaterThan(0);
        expect(opened.checkpoint?.at.index ?? 0).toBeLessThanOrEqual(opened.end.index);
      }),
      { numRuns: cases(150) },
    );
    expect(cut).toBeGreaterThan(cases(5));
  });

  test.each([
    ["with room", Number.MAX_SAFE_INTEGER],
    ["on a full disk", 0],
  ])("is cut %s in the same way after any interruption, and only once", (_, room) => {
    const spoiled = rotten(truth);
    const disk = new FakeDisk(
      new Map([...spoiled.image].filter(([file]) => file !== RESERVE_FILE)),
    );
    const driver = new LogDriver(disk, RECOVERING);
    const images: DiskImage[] = [];
    disk.room = room;
    driver.afterEach = () => {
      images.push(disk.killImage());
      // Another program takes the space of removed files at once.
      disk.room = room;
    };
    driver.open();
    const loss = driver.opened?.hardState.loss;
    expect(loss).toBeGreaterThan(0);
    expect(driver.opened?.end.index).toBe(spoiled.index - 1);
    for (const image of images) {
      const again = reopened(image, RECOVERING);
      expect(again.refused).toBeNull();
      expect(again.opened?.end).toEqual(driver.opened?.end);
      expect(again.opened?.hardState).toEqual(driver.opened?.hardState);
      expect(again.opened?.checkpoint).toEqual(driver.opened?.checkpoint);
    }
    const manifest = decodeManifest(disk.killImage().get(MANIFEST_FILE) as Uint8Array);
    if (room > 0) expect(manifest).toMatchObject({ manifest: { cleanStop: null } });
    const later = reopened(images.at(-1) as DiskImage, SMALL);
    expect(later.opened).toMatchObject({ lost: null, hardState: { loss } });
  });

  test("accepts other entries after the cut, and forgets the loss on request", () => {
    const driver = reopened(rotten(truth).image, RECOVERING);
    const { opened } = driver;
    assert(opened !== null, "it opens");
    const { term, votedFor } = opened.hardState;
    const entries = entriesAfter(opened.end, term, 20);
    driver.write({ entries });
    driver.write({ hardState: { term, votedFor } });
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.opened).toMatchObject({ lost: null, hardState: { term, votedFor } });
    expect(again.opened?.hardState).not.toHaveProperty("loss");
    expect(again.opened?.end).toEqual(pointAfter(entries.at(-1) as Entry));
  });

  test("is left unchanged if the host says that no other node has the entries", () => {
    const { image } = rotten(truth);
    const asked: number[] = [];
    const mayRepair: LogOptions["mayRepair"] = ({ checkpoint, tail }) => {
      asked.push(tail.at(-1)?.index ?? checkpoint?.at.index ?? 0);
      return false;
    };
    const driver = reopened(image, { ...SMALL, mayRepair });
    expect(driver.refused).toMatchObject({ kind: "damaged" });
    expect(asked).toEqual([rotten(truth).index - 1]);
    expect(digestOf(driver.disk.killImage())).toBe(digestOf(image));
  });
});

test("an installation whose file has another checkpoint is refused, and nothing is removed", () => {
  const [, truth] = TRUTHS[3] as (typeof TRUTHS)[number];
  const file = installFile(900 as LogIndex);
  const other = [...truth.image.keys()].find((name) => indexOfCheckpoint(name) !== null) as string;
  const image = new Map(truth.image).set(file, truth.image.get(other) as Uint8Array);
  const driver = reopened(image, SMALL);
  expect(driver.refused).toMatchObject({ kind: "damaged", damage: { file, position: 0 } });
  expect(digestOf(driver.disk.killImage())).toBe(digestOf(image));
});

// ---- under an open log ----

function firstOf(entries: readonly Entry[], from: LogPlace, end: LogPoint): Entry | undefined {
  switch (from.kind) {
    case "index":
      return entries.find(({ index }) => index >= from.index);
    case "offset":
      return entries.find(({ offset, count }) => offset + count > from.offset);
    case "timestamp":
      return entries.find(({ timestamp }) => timestamp >= from.at);
    case "last":
      return entries.find(({ offset, count }) => offset + count > end.endOffset - from.count);
  }
}

function checkRead(truth: Truth, read: LogRead, from: LogPlace, touched: readonly string[]): void {
  if (read.kind === "failed") {
    const { fault } = read;
    assert(fault.code === "damaged", `a read of rotten bytes failed as ${fault.code}`);
    expect(touched).toContain(fault.file);
    expect(touched.every(isWeightless)).toBe(false);
    return;
  }
  const end = pointAfter(truth.entries.at(-1) as Entry);
  const first = firstOf(truth.entries, from, end);
  const at = first === undefined ? truth.entries.length : truth.entries.indexOf(first);
  expect(read.entries.length > 0).toBe(first !== undefined);
  expect(read.entries.every((entry, n) => sameFrame(entry, truth.entries[at + n]))).toBe(true);
}

describe.each(TRUTHS.slice(0, 3))("an open log in a directory that was %s", (_, truth) => {
  const first = truth.entries[0] as Entry;
  const last = truth.entries.at(-1) as Entry;
  const end = pointAfter(last);
  const froms: fc.Arbitrary<LogPlace> = fc.oneof(
    fc
      .integer({ min: first.index, max: last.index })
      .map((index): LogPlace => ({ kind: "index", index: index as LogIndex })),
    fc
      .integer({ min: first.offset, max: end.endOffset - 1 })
      .map((offset): LogPlace => ({ kind: "offset", offset: offset as Offset })),
    fc
      .integer({ min: 0, max: end.timestamp })
      .map((at): LogPlace => ({ kind: "timestamp", at: at as WallMs })),
    fc
      .integer({ min: 1, max: end.endOffset - first.offset })
      .map((count): LogPlace => ({ kind: "last", count })),
  );
  const reads = fc.array(fc.tuple(froms, fc.constantFrom(1, 300, 100_000)), {
    minLength: 1,
    maxLength: 6,
  });

  test("whose files become corrupt meanwhile serves no wrong record, whichever way it is read", async () => {
    await fc.assert(
      fc.property(mishaps, reads, (fault, asked) => {
        const driver = reopened(truth.image, SMALL);
        const { image, touched } = spoil(driver.disk.killImage(), fault);
        driver.disk.rot(image);
        for (const [from, bytesMax] of asked) {
          checkRead(truth, driver.read(from, bytesMax), from, [...touched.keys()]);
        }
        const base = driver.readBase();
        if (base.kind !== "base") return;
        expect(driver.readBaseState(base.base)).toEqual(stateAt(base.base.at.index));
        expect(base.base.at.index).toBeGreaterThanOrEqual(truth.base.index);
      }),
      { numRuns: cases(150) },
    );
  });
});
