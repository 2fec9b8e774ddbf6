// Changes of a directory other than writing entries: checkpoints are stored and removed, the log is
// trimmed, or replaced as a whole. A crash at any point leaves the log before the change or after
// it.
import { describe, expect, test } from "vitest";

import { assert } from "../../../src/core/base/assert.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, MemberId, Offset, Term, WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { membershipOf, NO_MEMBERS } from "../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  type EntryHead,
  LOG_START,
  type LogPoint,
  pointAfter,
  type Snapshot,
} from "../../../src/core/entries/entry.ts";
import {
  checkpointFile,
  indexOfCheckpoint,
  installFile,
  storeFile,
  TEMPORARY_SUFFIX,
} from "../../../src/core/log/format/file-names.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import { naming } from "../../naming.ts";
import {
  controlEntry,
  entriesAfter,
  entryAfter,
  hardStateOf,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  stateAt,
  takingTurns,
} from "./driver.ts";
import { type CrashChoices, type DiskImage, digestOf, FakeDisk } from "./fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 1500, indexEntriesMax: 7 };

/** A log of forty entries in several segments, with a checkpoint soon after each boundary. */
function checkpointed(options = SMALL): { driver: LogDriver; entries: readonly Entry[] } {
  const driver = openedLog(options);
  const entries = entriesAfter(LOG_START, 1, 40);
  for (let n = 0; n < entries.length; n += 2) {
    const seen = driver.boundaries.length;
    driver.write({ entries: entries.slice(n, n + 2) });
    if (driver.boundaries.length > seen) driver.checkpoint(driver.log.status().end).run();
  }
  return { driver, entries };
}

function checkpointsOf(image: DiskImage): number[] {
  const indexes = [...image.keys()].map(indexOfCheckpoint).filter((index) => index !== null);
  return indexes.sort((a, b) => a - b);
}

function spoiled(image: DiskImage, file: string): DiskImage {
  const bytes = (image.get(file) as Uint8Array).slice();
  bytes[bytes.length - 1] = (bytes[bytes.length - 1] as number) ^ 1;
  return new Map(image).set(file, bytes);
}

describe("a new segment", () => {
  test("reports the last entry of the segment that was sealed", () => {
    const driver = openedLog(SMALL);
    const entries = entriesAfter(LOG_START, 1, 20);
    driver.write({ entries });
    const { segments } = driver.log.status();
    expect(driver.boundaries).toHaveLength(segments - 1);
    for (const boundary of driver.boundaries) {
      expect(boundary).toEqual(pointAfter(entries[boundary.index - 1] as Entry));
      expect(driver.disk.killImage().has(storeFile((boundary.index + 1) as LogIndex))).toBe(true);
    }
  });
});

describe("checkpoints", () => {
  test("are kept one for each segment, the first in it, and the newest", () => {
    const driver = openedLog(SMALL);
    const entries = entriesAfter(LOG_START, 1, 12);
    for (const entry of entries) {
      driver.write({ entries: [entry] });
      driver.checkpoint(pointAfter(entry)).run();
    }
    const starts = driver.boundaries.map(({ index }) => index as number);
    expect(starts.length).toBeGreaterThan(1);
    expect(checkpointsOf(driver.disk.killImage())).toEqual([...starts, 12]);
  });

  test("that cannot be read are reported, and older ones are used", () => {
    const { driver, entries } = checkpointed();
    let image: DiskImage = driver.disk.killImage();
    const indexes = checkpointsOf(image);
    expect(indexes.length).toBeGreaterThan(3);
    for (let left = indexes.length; left > 0; left--) {
      const { opened } = reopened(image, SMALL);
      const at = pointAfter(entries[(indexes[left - 1] as number) - 1] as Entry);
      expect(opened?.checkpoint).toEqual({ at, state: stateAt(at.index) });
      expect(opened?.tail.map(({ index }) => index)).toEqual(
        entries.slice(at.index).map(({ index }) => index),
      );
      expect(opened?.skipped.map(({ index }) => index)).toEqual(indexes.slice(left).reverse());
      image = spoiled(image, checkpointFile(at.index));
    }
    const { opened } = reopened(image, SMALL);
    expect(opened).toMatchObject({ checkpoint: null, base: LOG_START });
    expect(opened?.tail).toHaveLength(40);
  });
});

describe("a trim", () => {
  test("keeps the checkpoint with which the log begins, even if its segment has an earlier one", () => {
    const driver = openedLog(SMALL);
    const entries = entriesAfter(LOG_START, 1, 40);
    const write = (entry: Entry) => {
      driver.write({ entries: [entry] });
      driver.checkpoint(pointAfter(entry)).run();
    };
    let next = 0;
    while (driver.boundaries.length === 0) write(entries[next++] as Entry);
    // Two entries into the second segment, the newest checkpoint is in its middle.
    write(entries[next++] as Entry);
    write(entries[next++] as Entry);
    const base = pointAfter(entries[next - 1] as Entry);
    driver.trim(base.endOffset).run();
    expect(driver.trimmed).toEqual([base]);
    while (driver.boundaries.length < 3) write(entries[next++] as Entry);
    // Whoever is brought a later one would lack records that nobody let go of.
    expect(driver.readBase()).toMatchObject({ kind: "base", base: { at: base } });
    const image = driver.disk.killImage();
    expect(reopened(image, SMALL).opened?.base).toEqual(base);
    // Nor may the log begin later because that one cannot be read.
    const file = checkpointFile(base.index);
    const bytes = (image.get(file) as Uint8Array).slice();
    bytes[0] = 0;
    const { opened, refused } = reopened(new Map(image).set(file, bytes), SMALL);
    expect(opened).toBeNull();
    expect(refused).toMatchObject({ kind: "damaged", damage: { index: base.index } });
  });

  test("drops the segments before a checkpoint, and reports where the log begins", () => {
    const { driver, entries } = checkpointed();
    const before = driver.log.status();
    const indexes = checkpointsOf(driver.disk.killImage());
    const third = pointAfter(entries[(indexes[2] as number) - 1] as Entry);
    driver.trim(third.endOffset).run();
    expect(driver.trimmed).toEqual([third]);
    expect(driver.log.status()).toMatchObject({
      startIndex: third.index + 1,
      startOffset: third.endOffset,
      segments: before.segments - 3,
    });
    expect(driver.allEntries()).toEqual(entries.slice(third.index));
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.opened).toMatchObject({ base: third, startOffset: third.endOffset });
    expect(again.opened?.termRuns).toEqual([{ term: 1, firstIndex: third.index + 1 }]);
    expect(again.allEntries()).toEqual(entries.slice(third.index));
    expect(checkpointsOf(again.disk.killImage())).toEqual(indexes.slice(2));
  });

  test("refuses reads before the start, also those in progress, with the bounds", () => {
    const { driver } = checkpointed();
    const { endOffset } = driver.log.status().end;
    const first = { kind: "offset", offset: 0 as Offset } as const;
    const underWay = driver.askRead(first);
    driver.trim(endOffset);
    while (driver.trimmed.length === 0) {
      driver.perform(driver.disk.waiting.find((file) => indexOfCheckpoint(file) !== null));
    }
    driver.run();
    const { startOffset } = driver.log.status();
    expect(startOffset).toBeGreaterThan(0);
    const fault = { code: "offset-out-of-range", offset: 0, startOffset, endOffset };
    expect(driver.answers.get(underWay)).toMatchObject({ kind: "failed", fault });
    expect(driver.read(first)).toMatchObject({ kind: "failed", fault });
    const at = { kind: "offset", offset: startOffset } as const;
    expect(driver.read(at)).toMatchObject({ kind: "entries" });
  });

  test("of all records removes the last segment, too, once the next one is there", () => {
    const driver = openedLog(SMALL);
    driver.write({ entries: entriesAfter(LOG_START, 1, 12) });
    const { end, segments } = driver.log.status();
    expect(segments).toBe(2);
    driver.checkpoint(end).trim(end.endOffset);
    const next = storeFile((end.index + 1) as LogIndex);
    const others = () => driver.disk.waiting.find((file) => file !== next);
    for (let file = others(); file !== undefined; file = others()) driver.perform(file);
    expect(driver.trimmed).toEqual([end]);
    driver.run();
    expect(driver.log.status()).toMatchObject({ segments: 1, startIndex: end.index + 1 });
    expect(driver.poisoned).toBeNull();
  });

  test("waits for a checkpoint, and never removes more than asked", () => {
    const driver = openedLog(SMALL);
    const entries = entriesAfter(LOG_START, 1, 30);
    driver.write({ entries });
    const offset = (entries[20] as Entry).offset;
    driver.trim(offset).run();
    expect(driver.trimmed).toEqual([]);
    driver.checkpoint(pointAfter(entries[25] as Entry)).run();
    expect(driver.trimmed).toEqual([]);
    const early = openedLog(SMALL).write({ entries }).trim(offset);
    early.checkpoint(pointAfter(entries[18] as Entry)).run();
    expect(early.trimmed).toEqual([pointAfter(entries[18] as Entry)]);
    expect(early.log.status().startIndex).toBe(20);
  });

  test("that was not requested drops nothing, not even entries before the first record", () => {
    const driver = openedLog({ ...SMALL, indexEntriesMax: 2 });
    const noops = [entryAfter(LOG_START, 1, 0)];
    for (let n = 1; n < 6; n++) noops.push(entryAfter(pointAfter(noops[n - 1] as Entry), 1, 0));
    driver.write({ entries: noops });
    driver.checkpoint(pointAfter(noops[4] as Entry)).run();
    expect(driver.log.status()).toMatchObject({ segments: 3, startIndex: 1 });
    expect(driver.allEntries()).toEqual(noops);
  });

  test("does not depend on a checkpoint that cannot be read", () => {
    const { driver, entries } = checkpointed();
    const image = driver.disk.killImage();
    const indexes = checkpointsOf(image);
    const second = indexes[1] as number;
    const offset = pointAfter(entries[second - 1] as Entry).endOffset;
    // Its header is whole, so that opening counts it; its state is not.
    const again = reopened(spoiled(image, checkpointFile(second as LogIndex)), SMALL);
    again.trim(offset).run();
    expect(again.trimmed.map(({ index }) => index)).toEqual([indexes[0]]);
  });

  test("leaves the start of the log unchanged, even if the disk lost the name of its base", () => {
    const { driver, entries } = checkpointed();
    const indexes = checkpointsOf(driver.disk.killImage());
    const second = pointAfter(entries[(indexes[1] as number) - 1] as Entry);
    const image = driver.trim(second.endOffset).run().disk.killImage();
    const file = checkpointFile(second.index);
    const copy = file + TEMPORARY_SUFFIX;
    const bytes = image.get(file) as Uint8Array;
    image.delete(file);
    const again = reopened(new Map(image).set(copy, bytes), SMALL);
    expect(again.opened).toMatchObject({ base: second, startOffset: second.endOffset });
    expect(again.allEntries()).toEqual(entries.slice(second.index));
    expect([...again.disk.killImage().keys()]).toEqual(expect.arrayContaining([file]));
    // What was never whole is no checkpoint: the log begins at the next one.
    const torn = reopened(new Map(image).set(copy, bytes.slice(0, -1)), SMALL);
    expect(torn.opened?.base.index).toBe(indexes[2]);
    expect([...torn.disk.killImage().keys()]).not.toContain(copy);
  });

  test("keeps all that the cluster still has, even if its base is lost (seed 6689)", () => {
    const { driver, entries } = checkpointed();
    const [, second = 0, third = 0] = checkpointsOf(driver.disk.killImage());
    const endOf = (index: number) => pointAfter(entries[index - 1] as Entry).endOffset;
    const image = driver.trim(endOf(second)).run().disk.killImage();
    image.delete(checkpointFile(second as LogIndex));
    let known = endOf(second);
    const again = reopened(image, { ...SMALL, startOffsetIn: () => known });
    const { startIndex, end } = again.log.status();
    expect(startIndex).toBeLessThanOrEqual(second + 1);
    expect(again.allEntries()).toEqual(entries.slice(startIndex - 1));
    // Whoever is far behind cannot be brought a beginning, until the log is trimmed once more.
    again.trim(endOf(second)).run();
    expect(again.readBase()).toMatchObject({ kind: "failed", fault: { code: "damaged" } });
    known = endOf(third);
    again.trim(known).checkpoint(end).run();
    expect(again.trimmed.map(({ index }) => index)).toEqual([third]);
    expect(again.readBase()).toMatchObject({ kind: "base", base: { at: { index: third } } });
  });

  test("gives a log without a base one, even if no segment is removed", () => {
    let known = 0 as Offset;
    const options = { ...OPTIONS, startOffsetIn: () => known };
    const driver = openedLog(options);
    const entries = entriesAfter(LOG_START, 1, 20);
    const pointAt = (index: number) => pointAfter(entries[index - 1] as Entry);
    known = pointAt(10).endOffset;
    driver
      .write({ entries: entries.slice(0, 10) })
      .checkpoint(pointAt(10))
      .run();
    driver.trim(known).run();
    driver
      .write({ entries: entries.slice(10) })
      .checkpoint(pointAt(15))
      .run();
    const image = driver.disk.killImage();
    image.delete(checkpointFile(10 as LogIndex));
    const again = reopened(image, options);
    expect(again.log.status()).toMatchObject({ startIndex: 11, segments: 1 });
    expect(again.readBase()).toMatchObject({ kind: "failed", fault: { code: "damaged" } });
    known = pointAt(15).endOffset;
    again.trim(known).checkpoint(pointAt(18)).run();
    expect(again.log.status().segments).toBe(1);
    expect(again.readBase()).toMatchObject({ kind: "base", base: { at: { index: 15 } } });
  });

  test("waits for a checkpoint that includes it: the next opening has its base (seed 76079)", () => {
    let known = 0 as Offset;
    const { driver, entries } = checkpointed({ ...SMALL, startOffsetIn: () => known });
    const [, second = 0] = checkpointsOf(driver.disk.killImage());
    const { endOffset } = pointAfter(entries[second - 1] as Entry);
    driver.trim(endOffset).run();
    expect(driver).toMatchObject({ trimmed: [], log: { awaitsCheckpoint: true } });
    known = endOffset;
    driver.checkpoint(driver.log.status().end);
    expect(driver.log.awaitsCheckpoint).toBe(false);
    const trimmed = driver.run().trimmed.map(({ index }) => index);
    expect(trimmed).toEqual([second]);
    const again = reopened(driver.disk.killImage(), { ...SMALL, startOffsetIn: () => known });
    expect(again.readBase()).toMatchObject({ kind: "base", base: { at: { index: second } } });
    expect(again.allEntries()).toEqual(entries.slice(second));
  });

  test("leaves a directory that is damaged when its base is lost", () => {
    const { driver } = checkpointed();
    const { endOffset } = driver.log.status().end;
    const image = driver.trim(endOffset).run().disk.killImage();
    const [base] = checkpointsOf(image);
    image.delete(checkpointFile(base as LogIndex));
    expect(reopened(image, SMALL).refused).toMatchObject({
      kind: "damaged",
      damage: { what: expect.stringContaining("no checkpoint covers them") },
    });
  });
});

describe("the base", () => {
  test("is empty while the log begins with its first entry, then the checkpoint with which it begins", () => {
    const { driver } = checkpointed();
    expect(driver.readBase()).toMatchObject({ kind: "none" });
    driver.trim(driver.log.status().end.endOffset).run();
    const at = driver.trimmed.at(-1) as LogPoint;
    const read = driver.readBase();
    expect(read).toMatchObject({ kind: "base", base: { at } });
    if (read.kind !== "base") return;
    expect(driver.readBaseState(read.base)).toEqual(stateAt(at.index));
  });

  test("that is corrupt is not replaced by a later one, which lacks records (seed 90013)", () => {
    const { driver, entries } = checkpointed();
    const third = checkpointsOf(driver.disk.killImage())[2] as number;
    driver.trim(pointAfter(entries[third - 1] as Entry).endOffset).run();
    const image = driver.disk.killImage();
    const [base] = checkpointsOf(image);
    const again = reopened(spoiled(image, checkpointFile(base as LogIndex)), SMALL);
    expect(again.opened?.base.index).toBe(base);
    const fault = { code: "damaged", what: naming("base checkpoint") };
    expect(again.readBase()).toMatchObject({ kind: "failed", fault });
    expect(again.readBase()).toMatchObject({ kind: "failed", fault });
  });

  test("is not replaced by another one after one wrong read (seed 63122)", () => {
    const { driver, entries } = checkpointed();
    const [, , third = 0] = checkpointsOf(driver.disk.killImage());
    driver.trim(pointAfter(entries[third - 1] as Entry).endOffset).run();
    const image = driver.disk.killImage();
    const again = reopened(image, SMALL);
    // A trim that changes nothing here, but has the log look at its checkpoints.
    const file = checkpointFile(third as LogIndex);
    again.disk.rot(new Map(image).set(file, new Uint8Array(64)));
    again.trim(pointAfter(entries[third] as Entry).endOffset).run();
    again.disk.rot(image);
    expect(again.readBase()).toMatchObject({ kind: "base", base: { at: { index: third } } });
  });

  test("longer than one read is verified and read in parts", () => {
    const driver = openedLog(SMALL);
    driver.write({ entries: entriesAfter(LOG_START, 1, 30) });
    const { end } = driver.log.status();
    driver.checkpoint(end, 600_000).trim(end.endOffset).run();
    const again = reopened(driver.disk.killImage(), SMALL);
    const state = stateAt(30, 600_000);
    expect(again.opened?.checkpoint?.state.length).toBe(600_000);
    const read = again.readBase();
    const base = { at: end, stateBytes: 600_000, stateCrc: crc32c(state) };
    expect(read).toMatchObject({ kind: "base", base });
    expect(again.readBaseState(base, 70_000)).toEqual(state);
  });

  test("with a corrupt last part is not used any more", () => {
    const driver = openedLog(SMALL);
    driver.write({ entries: entriesAfter(LOG_START, 1, 30) });
    const { end } = driver.log.status();
    driver.checkpoint(end, 600_000).trim(end.endOffset).run();
    const image = driver.disk.killImage();
    const bytes = image.get(checkpointFile(end.index)) as Uint8Array;
    const last = bytes.length - 1;
    bytes[last] = (bytes[last] as number) ^ 1;
    driver.disk.rot(image);
    const fault = { code: "damaged", what: naming("base checkpoint") };
    expect(driver.readBase()).toMatchObject({ kind: "failed", fault });
  });

  test("that is trimmed while it is read is answered as failed", () => {
    const { driver } = checkpointed();
    const index = 1 as LogIndex;
    driver.step({ kind: "read-base-part", readId: 77, index, position: 0, length: 10 });
    driver.run();
    expect(driver.bases.get(77)).toMatchObject({ kind: "failed" });
  });
});

const AT: LogPoint = {
  index: 900 as LogIndex,
  term: 5 as Term,
  endOffset: 1234 as Offset,
  timestamp: 7777 as WallMs,
};

function snapshotAt(at: LogPoint): Snapshot {
  return { at, membership: NO_MEMBERS, state: stateAt(at.index) };
}

/** Has received it, so that it may be installed. */
function received(driver: LogDriver, at: LogPoint): Snapshot {
  const snapshot = snapshotAt(at);
  driver.receiveUpTo(snapshot);
  return snapshot;
}

describe("an installation", () => {
  test("replaces the whole log, and later entries in the same write follow it", () => {
    const { driver } = checkpointed();
    const install = received(driver, AT);
    const underWay = driver.askRead({ kind: "index", index: 3 as LogIndex });
    const entries = entriesAfter(AT, 5, 9);
    driver.submit({ hardState: hardStateOf(5), install, entries });
    expect(driver.log.status()).toMatchObject({ startIndex: 901, end: { index: 909 } });
    expect(driver.log.status().durableIndex).toBeLessThan(901);
    driver.run();
    expect(driver.answers.get(underWay)).toMatchObject({ fault: { code: "offset-out-of-range" } });
    expect(driver.log.status()).toMatchObject({ durableIndex: 909, startOffset: 1234 });
    expect(driver.allEntries()).toEqual(entries);
    expect(driver.readBase()).toMatchObject({ kind: "base", base: { at: AT } });
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.opened).toMatchObject({
      base: AT,
      checkpoint: { at: AT, state: stateAt(900) },
      hardState: hardStateOf(5),
      end: pointAfter(entries[8] as Entry),
    });
    expect(again.allEntries()).toEqual(entries);
    const files = [...again.disk.killImage().keys()];
    expect(files.filter((file) => file < checkpointFile(900 as LogIndex))).toEqual([]);
  });

  test("may be before the log's end, whatever was there", () => {
    const { driver, entries } = checkpointed();
    const newest = checkpointsOf(driver.disk.killImage()).at(-1) as number;
    const at = { ...AT, index: (newest + 1) as LogIndex };
    expect(at.index).toBeLessThan((entries.at(-1) as Entry).index);
    const more = entriesAfter(at, 6, 3);
    driver.write({ hardState: hardStateOf(6), install: received(driver, at), entries: more });
    expect(driver.allEntries()).toEqual(more);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.allEntries()).toEqual(more);
    // The entries behind it were not lost, but replaced.
    expect(again.opened?.hardState).toEqual(hardStateOf(6));
  });

  test("answers a request for the base with its checkpoint, whenever the request comes", () => {
    for (let steps = 0, isDone = false; !isDone; steps++) {
      const { driver } = checkpointed();
      driver.submit({ hardState: hardStateOf(5), install: received(driver, AT) });
      for (let left = steps; left > 0; left--) isDone = !driver.perform();
      expect(driver.readBase()).toMatchObject({ kind: "base", base: { at: AT } });
    }
  });

  test("is no damage to a scrub that begins meanwhile", () => {
    for (const event of [{ kind: "check-sizes" }, { kind: "scrub", bytesMax: 1 }] as const) {
      const { driver } = checkpointed({ ...SMALL, mayRepairOnline: () => true });
      driver.submit({ hardState: hardStateOf(5), install: received(driver, AT) });
      while (driver.disk.killImage().has(storeFile(1 as LogIndex))) driver.perform();
      driver.step(event);
      driver.run();
      expect(driver.refused).toBeNull();
    }
  });

  test("before the log's end is no loss of entries, wherever a crash interrupts it", () => {
    const { driver } = checkpointed();
    const newest = checkpointsOf(driver.disk.killImage()).at(-1) as number;
    const at = { ...AT, index: (newest + 1) as LogIndex };
    driver.submit({ hardState: hardStateOf(6), install: received(driver, at) });
    do {
      expect(reopened(driver.disk.killImage(), SMALL).refused).toBeNull();
    } while (driver.perform());
  });

  test("twice in a row, followed by truncations and checkpoints, leaves the last", () => {
    const { driver } = checkpointed();
    const first = entriesAfter(AT, 5, 9);
    driver.submit({ hardState: hardStateOf(5), install: received(driver, AT), entries: first });
    const at = { ...AT, index: 1000 as LogIndex };
    driver.submit({ hardState: hardStateOf(6), install: received(driver, at) });
    const second = entriesAfter(at, 6, 12);
    driver.write({ entries: second });
    const kept = second.slice(0, 8);
    driver.checkpoint(pointAfter(kept[3] as Entry)).run();
    const last = entriesAfter(pointAfter(kept[7] as Entry), 7, 9);
    driver.write({ hardState: hardStateOf(7), truncateFrom: 1009 as LogIndex, entries: last });
    expect(driver.allEntries()).toEqual([...kept, ...last]);
    const again = reopened(driver.disk.killImage(), SMALL);
    expect(again.allEntries()).toEqual([...kept, ...last]);
    expect(again.opened).toMatchObject({ base: at, checkpoint: { at: { index: 1004 } } });
  });

  test("whose base became corrupt before it was done is refused, not taken for an empty log", () => {
    const { driver } = checkpointed();
    driver.submit({ hardState: hardStateOf(5), install: received(driver, AT) });
    const file = installFile(900 as LogIndex);
    while (!driver.disk.killImage().has(file)) driver.perform();
    const image = spoiled(driver.disk.killImage(), file);
    expect(reopened(image, SMALL).refused).toMatchObject({ kind: "damaged", damage: { file } });
  });
});

describe("a control entry", () => {
  test("is returned on opening with its decoded body", () => {
    const driver = openedLog();
    const member = { id: `n1/${"ab".repeat(16)}` as MemberId, address: "host:1" };
    const membership = membershipOf([member]);
    const first = controlEntry(LOG_START, { kind: "membership", membership });
    const control = { kind: "trim", startOffset: 7 as Offset } as const;
    const second = controlEntry(pointAfter(first), control);
    driver.write({ entries: [first, second] });
    const { opened } = reopened(driver.disk.killImage());
    expect(opened?.tail.map((head) => head.control)).toEqual([
      { kind: "membership", membership },
      control,
    ]);
  });

  test("with an invalid body and a correct checksum is damage", () => {
    const driver = openedLog();
    const good = controlEntry(LOG_START, { kind: "trim", startOffset: 7 as Offset });
    const head: EntryHead = { ...good, kind: "membership" };
    const frame = sealFrame(head, good.frame.slice());
    driver.write({ entries: [{ ...head, frame }] });
    expect(reopened(driver.disk.killImage()).refused).toMatchObject({
      kind: "damaged",
      damage: { index: 1, what: "the body of a membership entry cannot be decoded" },
    });
  });
});

// ---- crashes ----

/** The logs a crash may leave: where they begin at the earliest, and their entries from index 1. */
interface Model {
  readonly base: LogPoint;
  readonly entries: readonly Entry[];
}

class Crashes {
  readonly #prng = new Prng("upkeep");
  readonly #options: LogOptions;
  readonly #seen = new Set<string>();
  /** Any of these; an entry that all hold and that was durable is in the log. */
  allowed: readonly Model[] = [];

  constructor(options: LogOptions) {
    this.#options = options;
  }

  /** Distinct ones tried. */
  get images(): number {
    return this.#seen.size;
  }

  strike(disk: FakeDisk, nested = false): void {
    const dice: CrashChoices = {
      take: (count) => this.#prng.below(count + 1),
      index: (bytes) => this.#prng.bytes(bytes.length),
    };
    const nothing: CrashChoices = { take: () => 0, index: () => null };
    const all: CrashChoices = { take: (count) => count, index: () => null };
    this.#check(disk.killImage(), nested);
    for (const choices of [nothing, all, dice, dice]) {
      this.#check(disk.powerLossImage(choices), nested);
    }
  }

  #check(image: DiskImage, nested: boolean): void {
    const key = `${digestOf(image)} ${this.allowed.length}`;
    if (this.#seen.has(key)) return;
    this.#seen.add(key);
    const driver = new LogDriver(new FakeDisk(image), this.#options, takingTurns());
    if (!nested && this.#prng.chance(1, 10)) {
      driver.afterEach = () => {
        if (driver.opened === null) this.strike(driver.disk, true);
      };
    }
    driver.open();
    driver.afterEach = () => {};
    const { opened } = driver;
    assert(opened !== null, `refused: ${JSON.stringify(driver.refused)}`);
    const found = driver.allEntries();
    const model = this.allowed.find(({ base, entries }) => {
      if (opened.base.index < base.index || opened.base.index > opened.end.index) return false;
      const expected = entries.filter(({ index }) => index > opened.base.index);
      return found.length === expected.length && found.every((e, n) => isSame(e, expected[n]));
    });
    assert(model !== undefined, `${opened.base.index} .. ${opened.end.index} is no log allowed`);
    if (opened.checkpoint !== null) {
      expect(opened.checkpoint.state).toEqual(stateAt(opened.checkpoint.at.index));
      const tail = found.filter(({ index }) => index > (opened.checkpoint?.at.index ?? 0));
      expect(opened.tail.map(({ index }) => index)).toEqual(tail.map(({ index }) => index));
    } else expect(opened.base).toEqual(LOG_START);
    const once = driver.disk.killImage();
    const again = reopened(once, this.#options);
    expect(again.opened?.base).toEqual(opened.base);
    expect(digestOf(again.disk.killImage())).toBe(digestOf(once));
  }
}

function isSame(a: Entry, b: Entry | undefined): boolean {
  return b !== undefined && Buffer.compare(a.frame, b.frame) === 0;
}

describe("a crash at any effect", () => {
  test("of trims with checkpoints leaves a complete log that begins no later than asked", () => {
    const { driver: source, entries } = checkpointed();
    const crashes = new Crashes(SMALL);
    const driver = new LogDriver(new FakeDisk(source.disk.killImage()), SMALL).open();
    driver.afterEach = () => crashes.strike(driver.disk);
    crashes.allowed = [{ base: LOG_START, entries }];
    driver.trim((entries[12] as Entry).offset).run();
    driver.trim((entries[30] as Entry).offset).run();
    driver.checkpoint(driver.log.status().end).trim(driver.log.status().end.endOffset).run();
    expect(driver.trimmed.length).toBe(3);
    expect(driver.log.status().segments).toBe(1);
    expect(crashes.images).toBeGreaterThan(150);
  });

  test("of an installation leaves the whole old log, or the new one", () => {
    const { driver: source, entries } = checkpointed();
    const crashes = new Crashes(SMALL);
    const driver = new LogDriver(new FakeDisk(source.disk.killImage()), SMALL).open();
    driver.write({ hardState: hardStateOf(5) });
    driver.afterEach = () => crashes.strike(driver.disk);
    const old: Model = { base: LOG_START, entries };
    const replaced: Model = { base: AT, entries: [] };
    crashes.allowed = [old, replaced];
    driver.trim((entries[12] as Entry).offset);
    driver.write({ install: received(driver, AT) });
    const more = entriesAfter(AT, 5, 3);
    crashes.allowed = [replaced, { base: AT, entries: more }];
    driver.submit({ entries: more });
    // Frames of one write are torn off one after another.
    crashes.allowed = [0, 1, 2, 3].map((n) => ({ base: AT, entries: more.slice(0, n) }));
    driver.run();
    expect(crashes.images).toBeGreaterThan(150);
  });
});

test("the only segment is removed if its checkpoint was written before it ended", () => {
  const driver = openedLog();
  driver.write({ entries: entriesAfter(LOG_START, 1, 5) });
  const { end } = driver.log.status();
  driver.checkpoint(end).run().trim(end.endOffset).run();
  expect(driver.log.status()).toMatchObject({ startIndex: 6, segments: 1 });
});
