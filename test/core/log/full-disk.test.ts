// A full disk: writes that do not fit are undone and wait, reads continue, and everything continues
// once there is room. With the reserve, a node can write a checkpoint, trim the log, and stop.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { scanStore } from "../../../sim/checks/disk/scanned-store.ts";
import type { DiskOperation } from "../../../src/core/base/disk.ts";
import { type LogIndex, NEVER, type Offset, type Term } from "../../../src/core/base/ids.ts";
import { NO_MEMBERS } from "../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { MANIFEST_FILE, RESERVE_FILE } from "../../../src/core/log/format/file-names.ts";
import { decodeManifest } from "../../../src/core/log/format/manifest.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import { cases } from "../../effort.ts";
import {
  entriesAfter,
  hardStateOf,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  stateAt,
} from "./driver.ts";
import { type CrashChoices, FakeDisk } from "./fake-disk.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 1500, indexEntriesMax: 7 };
const RESERVED: LogOptions = { ...SMALL, reserveBytes: 4096 };
const PLENTY = Number.MAX_SAFE_INTEGER;
const ALL: CrashChoices = { take: (count) => count, index: () => null };

function endOf(entries: readonly Entry[]): LogPoint {
  const last = entries.at(-1);
  return last === undefined ? LOG_START : pointAfter(last);
}

describe("a write that meets a full disk", () => {
  test("waits, reports it, and is durable once there is room; reads continue", () => {
    const driver = openedLog();
    const entries = entriesAfter(LOG_START, 1, 3);
    driver.write({ entries });
    driver.disk.room = 100;
    const more = entriesAfter(endOf(entries), 1, 4);
    driver.write({ entries: more });
    expect(driver.rooms).toEqual(["full"]);
    expect(driver.poisoned).toBeNull();
    expect(driver.persisted).toBe(2);
    expect(driver.log.status()).toMatchObject({ state: "open", durableIndex: 3, room: "full" });
    expect(driver.log.status().backlogBytes).toBeGreaterThan(0);
    expect(driver.allEntries()).toEqual([...entries, ...more]);
    driver.retry();
    expect(driver.persisted).toBe(2);
    expect(driver.log.deadline).not.toBe(NEVER);
    driver.disk.room = PLENTY;
    driver.retry();
    expect(driver.rooms).toEqual(["full", "plenty"]);
    expect(driver.persisted).toBe(3);
    expect(driver.log.deadline).toBe(NEVER);
    expect(driver.log.status()).toMatchObject({ durableIndex: 7, backlogBytes: 0 });
    expect(reopened(driver.disk.killImage()).allEntries()).toEqual([...entries, ...more]);
  });

  test("leaves none of its frames after other entries that replace it", () => {
    const driver = openedLog({ ...OPTIONS, preallocateBytes: 0 });
    const entries = entriesAfter(LOG_START, 1, 2);
    driver.write({ entries });
    const lost = entriesAfter(endOf(entries), 1, 4);
    driver.disk.room = 600;
    driver.write({ entries: lost });
    expect(driver.rooms).toEqual(["full"]);
    const store = scanStore(driver.disk.killImage().get("00000000000000000001.store") as never);
    expect(store?.verdict).toEqual({ kind: "clean" });
    // Of the same length as the first that was lost: the second would stand right behind it.
    const other = entriesAfter(endOf(entries), 2, 1);
    driver.submit({ hardState: hardStateOf(2), truncateFrom: 3 as LogIndex, entries: other });
    driver.disk.room = PLENTY;
    driver.retry();
    for (const image of [driver.disk.killImage(), driver.disk.powerLossImage(ALL)]) {
      expect(reopened(image).allEntries()).toEqual([...entries, ...other]);
    }
  });

  test("at any point, however often, loses nothing and poisons nothing", async () => {
    const rooms = fc.array(fc.nat({ max: 900 }), { minLength: 1, maxLength: 12 });
    await fc.assert(
      fc.property(rooms, fc.constantFrom(0, 300), (steps, preallocateBytes) => {
        const options = { ...SMALL, preallocateBytes };
        const driver = openedLog(options);
        const first = entriesAfter(LOG_START, 1, 12);
        driver.disk.room = 0;
        driver.write({ entries: first.slice(0, 5) }).write({ entries: first.slice(5) });
        const kept = first.slice(0, 7);
        const second = entriesAfter(endOf(kept), 2, 8);
        driver.submit({ hardState: hardStateOf(2), truncateFrom: 8 as LogIndex, entries: second });
        driver.run();
        for (const room of steps) {
          driver.disk.room = room;
          if (driver.log.deadline !== NEVER) driver.retry();
          const image = driver.disk.killImage();
          const found = reopened(image, options).allEntries();
          const { durableIndex } = driver.log.status();
          expect(found.slice(0, durableIndex).length).toBe(durableIndex);
        }
        driver.disk.room = PLENTY;
        while (driver.log.deadline !== NEVER) driver.retry();
        expect(driver.poisoned).toBeNull();
        expect(driver.persisted).toBe(4);
        expect(driver.allEntries()).toEqual([...kept, ...second]);
        expect(reopened(driver.disk.killImage(), options).allEntries()).toEqual([
          ...kept,
          ...second,
        ]);
      }),
      { numRuns: cases(30) },
    );
  });

  test("whose sync fails is not treated as a lack of room", () => {
    const driver = openedLog();
    driver.disk.room = 100;
    driver.disk.failure = { when: ({ kind }) => kind === "sync", code: "EIO" };
    driver.write({ entries: entriesAfter(LOG_START, 1, 4) });
    expect(driver.poisoned).toMatchObject({ code: "disk-failed" });
  });

  test("does not delay a stop, which leaves a consistent directory", () => {
    const driver = openedLog(RESERVED);
    const entries = entriesAfter(LOG_START, 1, 2);
    driver.write({ entries });
    expect(driver.log.status().isReserved).toBe(true);
    driver.disk.room = 0;
    driver.write({ entries: entriesAfter(endOf(entries), 1, 9) });
    expect(driver.log.status().room).toBe("full");
    expect(driver.close().closed).toBe(true);
    expect(driver.poisoned).toBeNull();
    const image = driver.disk.killImage();
    // The manifest has 512 bytes. Other programs could take whatever is released beyond that.
    expect(image.get(RESERVE_FILE)?.length).toBeGreaterThanOrEqual(4096 - 2 * 512);
    const again = reopened(image, RESERVED);
    expect(again.opened).toMatchObject({ cleanStop: true, end: endOf(entries) });
  });
});

describe("a stop on a full disk", () => {
  const entries = entriesAfter(LOG_START, 1, 20);

  test.each([0, 100, 550])("leaves an installation with %i bytes to the next opening", (room) => {
    const driver = openedLog(SMALL).write({ entries });
    const at = { ...endOf(entries.slice(0, 9)), term: 2 as Term };
    const snapshot = { at, membership: NO_MEMBERS, state: stateAt(at.index) };
    driver.receiveUpTo(snapshot);
    driver.submit({ hardState: hardStateOf(2), install: snapshot });
    // Another program takes the room that the old log has left.
    const isOld = (file: string) => file.endsWith(".store");
    while ([...driver.disk.killImage().keys()].some(isOld)) driver.perform();
    driver.afterEach = () => {
      driver.disk.room = Math.min(driver.disk.room, room);
    };
    driver.disk.room = room;
    expect(driver.run().log.status().room).toBe("full");
    expect(driver.close()).toMatchObject({ closed: true, poisoned: null });
    expect(reopened(driver.disk.killImage(), SMALL).opened).toMatchObject({ base: at, end: at });
  });

  // A file system that copies on write needs room to overwrite a file.
  test.each([".store", ".index"])("leaves a truncation that cannot write a %s file", (ending) => {
    const driver = openedLog(SMALL).write({ entries });
    driver.afterEach = () => {
      const when = (operation: DiskOperation) =>
        operation.kind === "write-at" && operation.file.endsWith(ending);
      driver.disk.failure = { when, code: "ENOSPC" };
    };
    driver.write({ hardState: hardStateOf(2), truncateFrom: 3 as LogIndex });
    // The index can stay in memory, so the truncation does not wait for it.
    expect(driver.log.status().room).toBe(ending === ".store" ? "full" : "plenty");
    expect(driver.close()).toMatchObject({ closed: true, poisoned: null });
    expect(reopened(driver.disk.killImage(), SMALL).allEntries()).toEqual(entries.slice(0, 2));
  });
});

// A file system that copies on write needs room to overwrite a file.
describe("an index that is not mapped, and finds no room when its segment ends", () => {
  const INDEX = "00000000000000000001.index";
  const entries = entriesAfter(LOG_START, 1, 10);
  const isIndexWrite = (operation: DiskOperation) =>
    operation.kind === "write-at" && operation.file === INDEX;

  /** Performs all operations but those on the first index. */
  function runOthers(driver: LogDriver): void {
    const next = () => driver.disk.waiting.find((file) => file !== INDEX) ?? null;
    while (driver.perform(next()));
  }

  /** The first segment has ended. The write of its index waits, and will fail. */
  function ended(): LogDriver {
    const disk = new FakeDisk();
    disk.failure = { when: ({ kind }) => kind === "map", code: "EIO" };
    const driver = new LogDriver(disk, SMALL).open();
    driver.submit({ hardState: hardStateOf(1), entries });
    runOthers(driver);
    expect(disk.waiting).toEqual([INDEX]);
    disk.failure = { when: isIndexWrite, code: "ENOSPC" };
    return driver;
  }

  function expectEntries(driver: LogDriver, expected: readonly Entry[]): void {
    expect(driver.poisoned).toBeNull();
    expect(driver.allEntries()).toEqual(expected);
    expect(reopened(driver.disk.killImage(), SMALL).allEntries()).toEqual(expected);
  }

  test("stays in memory, and is saved with the next checkpoint", () => {
    const driver = ended().run();
    expectEntries(driver, entries);
    driver.checkpoint(endOf(entries)).run();
    expect(driver.log.memory()?.segments[0]?.isReleased).toBe(true);
    expectEntries(driver, entries);
    expect(driver.log.status().lastRebuilt).toBeNull();
  });

  test("is rebuilt if a checkpoint has released it meanwhile", () => {
    const driver = ended();
    runOthers(driver.checkpoint(endOf(entries)));
    expectEntries(driver.run(), entries);
    expectEntries(driver.trim(endOf(entries).endOffset).run(), []);
  });

  test("is removed once if a trim removes its segment meanwhile", () => {
    const driver = ended();
    runOthers(driver.trim(endOf(entries).endOffset).checkpoint(endOf(entries)));
    expectEntries(driver.run(), []);
    expect(driver.disk.killImage().has(INDEX)).toBe(false);
  });

  test("is removed once if an installation removes its segment meanwhile", () => {
    const driver = ended();
    const at = { ...endOf(entries), index: 900 as LogIndex };
    const install = { at, membership: NO_MEMBERS, state: stateAt(at.index) };
    runOthers(driver.receive(install, 0, install.state.length));
    driver.submit({ install });
    runOthers(driver);
    expectEntries(driver.run(), []);
  });

  test("is left to a truncation that makes its segment active again", () => {
    const driver = ended();
    driver.submit({ hardState: hardStateOf(2), truncateFrom: 3 as LogIndex });
    runOthers(driver);
    driver.perform(INDEX);
    driver.disk.failure = { when: isIndexWrite, code: "ENOSPC" };
    expectEntries(driver.run(), entries.slice(0, 2));
    expect(driver.log.status().room).toBe("plenty");
  });
});

describe("the reserve", () => {
  test("exists after the first opening, and after every other", () => {
    const driver = openedLog(RESERVED);
    expect(driver.disk.killImage().get(RESERVE_FILE)?.length).toBe(4096);
    const larger = { ...RESERVED, reserveBytes: 8192 };
    expect(reopened(driver.disk.killImage(), larger).log.status().isReserved).toBe(true);
    const none = reopened(driver.disk.killImage(), SMALL);
    expect(none.disk.killImage().has(RESERVE_FILE)).toBe(false);
  });

  test("is released for a checkpoint once a trim needs it, and the log continues", () => {
    const driver = openedLog(RESERVED);
    const entries = entriesAfter(LOG_START, 1, 30);
    driver.write({ entries });
    driver.disk.room = 0;
    const more = entriesAfter(endOf(entries), 1, 9);
    driver.write({ entries: more });
    expect(driver.log.status().room).toBe("full");
    driver.checkpoint(endOf(entries)).run();
    expect(driver.log.status()).toMatchObject({ isReserved: true, startIndex: 1 });
    driver.retry();
    expect(driver.log.status()).toMatchObject({ room: "full", durableIndex: 30 });
    driver.trim(endOf(entries).endOffset).run();
    expect(driver.trimmed).toEqual([endOf(entries)]);
    expect(driver.rooms).toEqual(["full", "plenty"]);
    expect(driver.log.status()).toMatchObject({ durableIndex: 39, isReserved: true });
    expect(reopened(driver.disk.killImage(), RESERVED).allEntries()).toEqual(more);
  });

  test.each([
    ["what waits before it", 30, RESERVED],
    // Four full segments: the next begins with more zeros than the reserve has room for.
    ["a segment without zeros", 28, { ...RESERVED, segmentBytesMax: 6000, preallocateBytes: 6000 }],
  ])("is released for a trim's entry and %s, including a new segment", (_, count, options) => {
    const driver = openedLog(options);
    const entries = entriesAfter(LOG_START, 1, count);
    driver.write({ entries });
    driver.disk.room = 0;
    driver.write({ entries: entriesAfter(endOf(entries), 1, 5) });
    driver.retry();
    expect(driver.log.status()).toMatchObject({ room: "full", durableIndex: count });
    const [last] = entriesAfter(LOG_START, 1, count + 5).slice(-1);
    const trim = { ...entriesAfter(endOf([last as Entry]), 1, 1)[0], kind: "trim" } as Entry;
    driver.write({ entries: [trim] });
    expect(driver.poisoned).toBeNull();
    expect(driver.log.status()).toMatchObject({ durableIndex: count + 6, isReserved: false });
  });

  test("is released for entries without which the cluster cannot decide anything", () => {
    const driver = openedLog(RESERVED);
    const entries = entriesAfter(LOG_START, 1, 30);
    driver.write({ entries });
    driver.disk.room = 0;
    driver.write({ entries: entriesAfter(endOf(entries), 1, 5) });
    driver.step({ kind: "prioritize", upTo: 35 as LogIndex });
    driver.run();
    expect(driver.log.status()).toMatchObject({ durableIndex: 35, isReserved: false });
    expect(driver.rooms.at(0)).toBe("full");
  });

  test("is released for the zeros over a failed write on a copy-on-write disk", () => {
    const driver = openedLog({ ...RESERVED, preallocateBytes: 0 });
    const [record, trim] = entriesAfter(LOG_START, 1, 2) as [Entry, Entry];
    driver.disk.isCopyOnWrite = true;
    driver.disk.room = 50;
    driver.write({ entries: [record] }).retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 0, isReserved: true });
    driver.write({ entries: [{ ...trim, kind: "trim" }] }).retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 2, isReserved: false });
  });

  test("that is used up on a copy-on-write disk gets room for a vote from the last checkpoints", () => {
    const driver = openedLog({ ...RESERVED, preallocateBytes: 0 });
    const entries = entriesAfter(LOG_START, 1, 60);
    const checkpoints = () =>
      [...driver.disk.killImage().keys()].filter((file) => file.endsWith(".checkpoint")).sort();
    for (const entry of entries)
      driver
        .write({ entries: [entry] })
        .checkpoint(pointAfter(entry))
        .run();
    const before = checkpoints();
    driver.disk.isCopyOnWrite = true;
    driver.disk.room = -4096;
    driver
      .write({ hardState: hardStateOf(5) })
      .retry()
      .retry();
    const again = reopened(driver.disk.killImage(), RESERVED);
    expect(again.opened?.hardState).toEqual(hardStateOf(5));
    expect(again.allEntries()).toEqual(entries);
    // The reserve has room for three segments.
    expect(checkpoints()).toEqual(before.toSpliced(-4, 3));
  });

  test("is released to open a directory on a full disk", () => {
    const driver = openedLog(RESERVED);
    const entries = entriesAfter(LOG_START, 1, 10);
    driver.write({ entries }).close();
    const disk = new FakeDisk(driver.disk.killImage());
    disk.room = 0;
    const again = new LogDriver(disk, RESERVED).open();
    expect(again.refused).toBeNull();
    expect(again.allEntries()).toEqual(entries);
  });
});

describe("after entries that wait for room", () => {
  const full = (options = RESERVED) => {
    const driver = openedLog(options);
    const entries = entriesAfter(LOG_START, 1, 30);
    driver.write({ entries });
    driver.disk.room = 0;
    const waiting = entriesAfter(endOf(entries), 1, 9);
    driver.write({ entries: waiting });
    expect(driver.log.status()).toMatchObject({ room: "full", durableIndex: 30 });
    return { driver, entries, waiting };
  };

  test("a vote does not wait, nor does the next one", () => {
    const { driver, entries, waiting } = full();
    for (const term of [4, 7]) {
      const writeId = driver.submit({ hardState: hardStateOf(term) });
      driver.run();
      expect([driver.overtaken, driver.persisted]).toEqual([writeId, 2]);
      const { opened } = reopened(driver.disk.killImage(), RESERVED);
      expect(opened).toMatchObject({ hardState: hardStateOf(term), end: endOf(entries) });
    }
    driver.disk.room = PLENTY;
    driver.retry();
    expect(driver.persisted).toBe(5);
    const again = reopened(driver.disk.killImage(), RESERVED);
    expect(again.opened?.hardState).toEqual(hardStateOf(7));
    expect(again.allEntries()).toEqual([...entries, ...waiting]);
  });

  test("a vote that was already there when the disk became full does not wait either", () => {
    const driver = openedLog(RESERVED);
    driver.disk.room = 0;
    driver.submit({ entries: entriesAfter(LOG_START, 1, 9) });
    const writeId = driver.submit({ hardState: hardStateOf(3) });
    driver.run();
    expect([driver.overtaken, driver.persisted]).toEqual([writeId, 1]);
  });

  test("entries that replace them do not wait for theirs", () => {
    const { driver, entries } = full({ ...RESERVED, preallocateBytes: 0 });
    driver.write({ hardState: hardStateOf(2), truncateFrom: 31 as LogIndex });
    expect(driver.persisted).toBe(4);
    expect(driver.log.status()).toMatchObject({ durableIndex: 30, backlogBytes: 0 });
    expect(reopened(driver.disk.killImage(), RESERVED).allEntries()).toEqual(entries);
  });

  test("a snapshot that replaces the log is installed, and makes room", () => {
    const { driver } = full();
    const at = { ...endOf(entriesAfter(LOG_START, 1, 39)), index: 900 as LogIndex };
    const snapshot = { at, membership: NO_MEMBERS, state: stateAt(at.index) };
    driver.disk.room = 200;
    driver.receiveUpTo(snapshot);
    driver.disk.room = 0;
    driver.write({ install: snapshot });
    expect(driver.log.status()).toMatchObject({ startIndex: 901, durableIndex: 900 });
    expect(driver.persisted).toBe(4);
  });

  test("a snapshot takes the room of index files if there is no reserve", () => {
    const driver = openedLog({ ...RESERVED, reserveBytes: 0, indexEntriesMax: 100 });
    const entries = entriesAfter(LOG_START, 1, 60);
    driver.write({ entries });
    const at = { ...endOf(entries), index: 900 as LogIndex };
    const snapshot = { at, membership: NO_MEMBERS, state: stateAt(at.index, 1000) };
    driver.disk.room = 0;
    driver.receive(snapshot, 0, 1000).run();
    expect(driver.received.at(-1)?.kind).toBe("whole");
    // The log does without these files, also after a restart.
    expect(driver.allEntries().length).toBe(60);
    expect(reopened(driver.disk.killImage(), RESERVED).allEntries().length).toBe(60);
    driver.write({ truncateFrom: 3 as LogIndex }).write({ install: snapshot });
    expect(driver.log.status()).toMatchObject({ startIndex: 901, durableIndex: 900 });
  });
});

describe("after the reserve was released", () => {
  const spent = (indexEntriesMax = RESERVED.indexEntriesMax) => {
    const driver = openedLog({ ...RESERVED, preallocateBytes: 0, indexEntriesMax });
    const entries = entriesAfter(LOG_START, 1, 30);
    driver.write({ entries });
    driver.disk.room = 0;
    const trim = { ...entriesAfter(endOf(entries), 1, 1)[0], kind: "trim" } as Entry;
    driver.write({ entries: [trim] });
    driver.retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 31, isReserved: false });
    return { driver, trim };
  };

  test("a trim begins a new segment although there is no room for its index", () => {
    const { driver, trim } = spent(400);
    const { segments } = driver.log.status();
    driver.disk.room = 4000;
    const trims = entriesAfter(endOf([trim]), 1, 8).map((entry) => ({ ...entry, kind: "trim" }));
    for (const entry of trims as Entry[]) driver.write({ entries: [entry] });
    expect(driver.log.status().durableIndex).toBe(39);
    expect(driver.log.status().segments).toBeGreaterThan(segments);
    driver.disk.room = PLENTY;
    for (let tries = 0; tries < 9 && driver.log.deadline !== NEVER; tries++) driver.retry();
    const more = entriesAfter(endOf([trims.at(-1) as Entry]), 1, 20);
    driver.write({ entries: more }).checkpoint(endOf(more)).run();
    expect(driver.poisoned).toBeNull();
    expect(driver.log.status()).toMatchObject({ durableIndex: 59, room: "plenty" });
    const stores = [...driver.disk.killImage().keys()].filter((file) => /store|index/.test(file));
    expect(stores).toHaveLength(2 * driver.log.status().segments);
  });

  test("a checkpoint for a trim takes the room of indexes if entries have left no other", () => {
    const { driver, trim } = spent(40);
    driver.disk.room = 0;
    const more = entriesAfter(endOf([trim]), 1, 9);
    driver.write({ entries: more });
    driver.trim(endOf([trim]).endOffset).run();
    driver.checkpoint(endOf([trim])).run();
    expect(driver.poisoned).toBeNull();
    expect(driver.log.status().startIndex).toBe(32);
    for (let tries = 0; tries < 9 && driver.log.deadline !== NEVER; tries++) driver.retry();
    expect(reopened(driver.disk.killImage(), RESERVED).allEntries()).toEqual(more);
  });

  test("a checkpoint for a trim is tried again until it finds room", () => {
    const { driver, trim } = spent();
    driver.trim(endOf([trim]).endOffset).run();
    driver.disk.room = -10_000;
    driver.checkpoint(endOf([trim])).run();
    expect(driver.log.status().startIndex).toBe(1);
    driver.disk.room = 1000;
    driver.retry();
    expect(driver.log.status().startIndex).toBe(32);
  });

  test("a series of trims lets no more records through than their part of the reserve", () => {
    const entries = entriesAfter(LOG_START, 1, 70);
    const entry = (at: number) => entries[at] as Entry;
    const reserveRecordBytes = entry(30).frame.length + entry(32).frame.length;
    const driver = openedLog({ ...RESERVED, preallocateBytes: 0, reserveRecordBytes });
    driver.write({ entries: entries.slice(0, 30) });
    driver.disk.room = 0;
    for (let at = 30; at < 70; at += 2)
      driver.write({ entries: [entry(at), { ...entry(at + 1), kind: "trim" }] }).retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 34, room: "full" });
    driver.disk.room = PLENTY;
    for (let tries = 0; tries < 60 && driver.log.deadline !== NEVER; tries++) driver.retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 70, isReserved: true });
  });

  test("trims pass one batch that is larger than the records' part of the reserve", () => {
    const entries = entriesAfter(LOG_START, 1, 36);
    const trim = (at: number): Entry => ({ ...(entries[at] as Entry), kind: "trim" });
    const driver = openedLog({ ...RESERVED, preallocateBytes: 0, reserveRecordBytes: 1 });
    driver.write({ entries: entries.slice(0, 31) });
    driver.disk.room = 0;
    driver.write({ entries: [entries[31] as Entry, trim(32)] }).retry();
    driver.write({ entries: [trim(33)] }).retry();
    driver.write({ entries: [entries[34] as Entry, trim(35)] }).retry();
    expect(driver.log.status()).toMatchObject({ durableIndex: 34, room: "full" });
  });

  test("records wait until there is room for another reserve, and a trim does not", () => {
    const { driver, trim } = spent();
    expect(driver.log.status().room).toBe("full");
    const [record, next] = entriesAfter(endOf([trim]), 1, 2) as [Entry, Entry];
    driver.write({ entries: [record] }).retry();
    expect(driver.log.status().durableIndex).toBe(31);
    driver.write({ entries: [{ ...next, kind: "trim" }] });
    expect(driver.log.status()).toMatchObject({ durableIndex: 33, room: "full" });
    driver.disk.room = PLENTY;
    for (let tries = 0; tries < 9 && driver.log.deadline !== NEVER; tries++) driver.retry();
    expect(driver.log.status()).toMatchObject({ isReserved: true, room: "plenty" });
  });
});

describe("a directory on a full disk", () => {
  const options = { ...SMALL, indexEntriesMax: 64 };
  const entries = entriesAfter(LOG_START, 1, 30);
  const more = entriesAfter(endOf(entries), 1, 9);
  const files = (disk: FakeDisk, suffix: string) =>
    [...disk.killImage().keys()].filter((file) => file.endsWith(suffix));

  function left(isClean: boolean): Map<string, Uint8Array> {
    const driver = openedLog(options);
    driver
      .write({ entries })
      .checkpoint(endOf(entries.slice(0, 20)))
      .run();
    if (isClean) driver.close();
    return driver.disk.killImage();
  }

  test("opens without a reserve, whatever caches are missing, and continues after a trim", async () => {
    const lost = fc.array(fc.nat({ max: 40 }), { maxLength: 8 });
    await fc.assert(
      fc.property(fc.boolean(), lost, fc.nat({ max: 300 }), (isClean, gone, room) => {
        const image = left(isClean);
        const caches = [...image.keys()].filter((file) => /index|seal|catalogue/.test(file));
        for (const nth of gone) image.delete(caches[nth % caches.length] as string);
        const disk = new FakeDisk(image);
        disk.room = room;
        const driver = new LogDriver(disk, options).open();
        expect(driver.refused).toBeNull();
        expect(driver.allEntries()).toEqual(entries);
        driver.write({ entries: more });
        driver.trim(endOf(entries.slice(0, 20)).endOffset).run();
        for (let tries = 0; driver.log.deadline !== NEVER && tries < 9; tries++) driver.retry();
        expect(driver.log.status().startIndex).toBe(21);
        disk.room = PLENTY;
        while (driver.log.deadline !== NEVER) driver.retry();
        driver.checkpoint(endOf(more)).run();
        expect(driver.poisoned).toBeNull();
        const all = [...entries.slice(20), ...more];
        expect(driver.allEntries()).toEqual(all);
        expect(files(disk, ".index")).toHaveLength(files(disk, ".store").length);
        expect(reopened(disk.killImage(), options).allEntries()).toEqual(all);
      }),
      { numRuns: cases(10) },
    );
  });

  test("needs no room to repair its last store, wherever a partial write has ended it", () => {
    const driver = openedLog({ ...options, preallocateBytes: 0 });
    const store = files(driver.disk, ".store")[0] as string;
    driver.write({ entries: entries.slice(0, 2) });
    const start = driver.disk.killImage().get(store)?.length ?? 0;
    driver.write({ entries: entries.slice(2, 3) });
    const whole = driver.disk.killImage().get(store) as Uint8Array;
    expect(whole.length).toBeGreaterThan(start);
    for (let length = start; length < whole.length; length++) {
      const disk = new FakeDisk(driver.disk.killImage().set(store, whole.slice(0, length)));
      disk.room = 0;
      const again = new LogDriver(disk, options).open();
      expect(again.refused).toBeNull();
      const kept = again.allEntries().length;
      expect(kept).toBeGreaterThanOrEqual(2);
      // This disk writes the part that fits. Another one may refuse the whole write.
      for (const each of disk.performed) {
        if (each.kind !== "write-at" || each.file !== store) continue;
        const end = each.parts.reduce((sum, part) => sum + part.length, each.position as number);
        expect(end).toBeLessThanOrEqual(length);
      }
      disk.room = PLENTY;
      again.write({ entries: entries.slice(kept, 5) });
      expect(reopened(disk.killImage(), options).allEntries()).toEqual(entries.slice(0, 5));
    }
  });

  test("keeps the mark of its last clean stop, which counts no more", () => {
    const disk = new FakeDisk(left(true));
    disk.room = 0;
    const driver = new LogDriver(disk, options).open();
    driver.write({ truncateFrom: 25 as LogIndex });
    const image = disk.killImage();
    const manifest = decodeManifest(image.get(MANIFEST_FILE) as Uint8Array);
    expect(manifest).toMatchObject({ manifest: { cleanStop: { endIndex: 30 } } });
    const again = reopened(image, options);
    expect(again.refused).toBeNull();
    expect(again.opened).toMatchObject({ cleanStop: false, end: { index: 24 } });
  });

  test("completes an installation that a crash interrupted", () => {
    const driver = openedLog(options);
    driver.write({ entries });
    const at = { ...endOf(more), index: 900 as LogIndex };
    const snapshot = { at, membership: NO_MEMBERS, state: stateAt(at.index) };
    driver.receiveUpTo(snapshot);
    driver.submit({ install: snapshot });
    while (files(driver.disk, ".install").length === 0) driver.perform();
    const image = driver.disk.killImage();
    for (const file of image.keys()) if (/store|index/.test(file)) image.delete(file);
    const disk = new FakeDisk(image);
    disk.room = 600;
    const again = new LogDriver(disk, options).open();
    expect(again.refused).toBeNull();
    expect(again.log.status()).toMatchObject({ startIndex: 901, durableIndex: 900 });
  });
});

test("a trim whose entry waits for the room that it makes is recorded in the hard state", () => {
  const options = { ...RESERVED, startOffsetIn: () => 0 as Offset };
  const driver = openedLog(options);
  const entries = entriesAfter(LOG_START, 1, 30);
  driver.write({ entries });
  driver.checkpoint(endOf(entries.slice(0, 20))).run();
  driver.trim(endOf(entries.slice(0, 20)).endOffset).run();
  expect(driver.log.status().startIndex).toBe(1);
  driver.disk.room = 0;
  driver.write({ entries: entriesAfter(endOf(entries), 1, 9) }).retry();
  expect(driver.log.status().startIndex).toBe(21);
  const again = reopened(driver.disk.killImage(), options);
  expect(again.opened?.startIndex).toBe(21);
  expect(again.readBase()).toMatchObject({ kind: "base" });
});

test("a checkpoint without room is skipped, and the next one is tried", () => {
  const driver = openedLog();
  const entries = entriesAfter(LOG_START, 1, 9);
  driver.write({ entries });
  driver.disk.room = 0;
  driver.checkpoint(endOf(entries.slice(0, 4))).run();
  expect(driver.poisoned).toBeNull();
  driver.disk.room = PLENTY;
  driver.checkpoint(endOf(entries.slice(0, 6))).run();
  const { opened } = reopened(driver.disk.killImage());
  expect(opened?.checkpoint).toEqual({ at: endOf(entries.slice(0, 6)), state: stateAt(6) });
});

test("a full backlog is reported as congestion until half of it is durable", () => {
  const driver = openedLog({ ...OPTIONS, backlogBytesMax: 1000 });
  const entries = entriesAfter(LOG_START, 1, 20);
  for (const entry of entries.slice(0, 5)) driver.submit({ entries: [entry] });
  expect(driver.rooms).toEqual([]);
  for (const entry of entries.slice(5)) driver.submit({ entries: [entry] });
  expect(driver.rooms).toEqual(["congested"]);
  driver.run();
  expect(driver.rooms).toEqual(["congested", "plenty"]);
  expect(driver.log.status()).toMatchObject({ durableIndex: 20, backlogBytes: 0 });
});

test("a disk does not stay full after a trim found no room for a new segment", () => {
  const driver = openedLog();
  const entries = entriesAfter(LOG_START, 1, 3);
  driver.write({ entries });
  driver.disk.room = 0;
  driver.trim(endOf(entries).endOffset).run();
  expect(driver.rooms).toEqual(["full"]);
  driver.disk.room = PLENTY;
  driver.retry();
  expect(driver.log.room).toBe("plenty");
});
