// Files of a log that were deleted, emptied or cut short by hand: nothing intact is removed, the
// missing records are named, and the log is complete again once peers have sent them.
import { describe, expect, test } from "vitest";

import { scanStore } from "../../../../sim/checks/disk/scanned-store.ts";
import { assert } from "../../../../src/core/base/assert.ts";
import {
  type FrozenBytes,
  freeze,
  getU64,
  putU64,
  viewOf,
} from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { NO_MEMBERS } from "../../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  FRAME_HEADER_BYTES,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import type { Founding } from "../../../../src/core/entries/founding.ts";
import {
  baseOfStore,
  checkpointFile,
  HARD_STATE_FILE,
} from "../../../../src/core/log/format/file-names.ts";
import {
  decodeHardState,
  encodeSlot,
  SLOT_POSITIONS,
} from "../../../../src/core/log/format/hard-state.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import {
  controlEntry,
  entriesAfter,
  hardStateOf,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  unsteadyAfter,
} from "../driver.ts";
import { type DiskImage, FakeDisk } from "../fake-disk.ts";
import { sameFrame } from "../recovery/crash-model.ts";

const ALONE: LogOptions = {
  ...OPTIONS,
  segmentBytesMax: 1500,
  indexEntriesMax: 20,
  startOffsetIn: (state) => getU64(viewOf(state), 0) as Offset,
};
const WITH_PEERS: LogOptions = { ...ALONE, mayRepair: ({ lacks }) => lacks !== "end" };

/** A state that says only what was let go of. */
function stateOf(startOffset: number): FrozenBytes {
  const state = new Uint8Array(40);
  putU64(viewOf(state), 0, startOffset);
  return freeze(state);
}

interface Written {
  readonly image: DiskImage;
  readonly entries: readonly Entry[];
  /** The place before each segment, ascending. */
  readonly starts: readonly LogPoint[];
}

/**
 * Sixty entries in many segments, with log time set back in between; each has a checkpoint where it
 * begins. A trim is known to the checkpoints, and its files are still there if it `isCutShort`.
 */
function written(trimBefore = 0, isCutShort = false): Written {
  const driver = openedLog(ALONE);
  const entries: Entry[] = [];
  for (let n = 0; n < 60; n++) {
    const last = entries.at(-1);
    const group = unsteadyAfter(last === undefined ? LOG_START : pointAfter(last), 1, 1);
    driver.write({ entries: group });
    entries.push(...group);
  }
  const starts = [LOG_START, ...driver.boundaries];
  for (const at of driver.boundaries) {
    driver.step({ kind: "checkpoint", at, state: stateOf(trimBefore) });
    driver.run();
  }
  if (trimBefore > 0 && !isCutShort) driver.trim(trimBefore).run();
  driver.close();
  return { image: driver.disk.killImage(), entries, starts };
}

function without(image: DiskImage, ...files: readonly string[]): DiskImage {
  return new Map([...image].filter(([file]) => !files.some((name) => file.startsWith(name))));
}

function storesOf(image: DiskImage): string[] {
  return [...image.keys()].filter((file) => baseOfStore(file) !== null).sort();
}

const digitsOf = (store: string) => store.slice(0, 20);

/** A peer that gives `most` entries at a time until nothing is wanted. */
function refill(driver: LogDriver, entries: readonly Entry[], begins = LOG_START, most = 7): void {
  let supplies = 0;
  for (let { wanted } = driver.log; wanted !== null; wanted = driver.log.wanted) {
    assert(++supplies < 100, "what a peer gives is of use", wanted.after.index, wanted.last);
    const { index: after } = wanted.after;
    const supply =
      after < begins.index
        ? { after, entries: [], begins }
        : { after, entries: entries.slice(after, Math.min(after + most, wanted.last)) };
    driver.step({ kind: "refill", supply });
    driver.run();
  }
}

function expectWhole(driver: LogDriver, entries: readonly Entry[]): void {
  const all = driver.allEntries();
  expect(all.length).toBe(entries.length);
  expect(all.every((entry, at) => sameFrame(entry, entries[at] as Entry))).toBe(true);
}

const whole = written();
const stores = storesOf(whole.image);

describe("a log whose oldest segment was deleted", () => {
  const [first = ""] = stores;
  const image = without(whole.image, digitsOf(first));
  const begins = whole.starts[1] as LogPoint;

  test("is refused if no other node has the missing entries, with the file and the records", () => {
    const { refused } = reopened(image, ALONE);
    assert(refused?.kind === "damaged", "it is damaged");
    expect(refused.damage).toMatchObject({ file: first, position: 0, index: 1 });
    const lost = `records at offsets 0 to ${begins.endOffset - 1} are missing`;
    expect(refused.damage.what).toContain(`the file is missing: ${lost}`);
  });

  test("serves what it has, and reports that the rest is missing", () => {
    const driver = reopened(image, WITH_PEERS);
    expect(driver.opened?.missing).toMatchObject({ file: first, index: 1 });
    expect(driver.opened?.base).toEqual(begins);
    expect(driver.opened?.end).toEqual(pointAfter(whole.entries.at(-1) as Entry));
    const lacks = { kind: "failed", fault: { code: "not-serving", state: "mending" } };
    expect(driver.read({ kind: "offset", offset: 0 as Offset })).toMatchObject(lacks);
    expect(driver.read({ kind: "index", index: 3 as LogIndex })).toMatchObject(lacks);
    expect(driver.read({ kind: "timestamp", at: LOG_START.timestamp })).toMatchObject(lacks);
    expect(driver.read({ kind: "last", count: 10_000 })).toMatchObject(lacks);
    expect(driver.read({ kind: "last", count: 1 }).kind).toBe("entries");
    expect(driver.entriesFrom(begins.index + 1)[0]?.index).toBe(begins.index + 1);
  });

  test("reports that too if all entries that may be read are missing", () => {
    const driver = reopened(image, WITH_PEERS);
    const lacks = { kind: "failed", fault: { code: "not-serving", state: "mending" } };
    const [at, offset] = [LOG_START.timestamp, 0 as Offset];
    const topic = { partition: 1 as PartitionId, since: 1 as LogIndex };
    for (const from of [
      { kind: "timestamp", at },
      { kind: "last", count: 1 },
      { kind: "partition-time", at, ...topic },
      { kind: "partition", offset, ...topic },
    ] as const) {
      expect(driver.read(from, 1000, begins.index)).toMatchObject(lacks);
    }
  });

  test("reports that too if the last records are missing and other entries follow them", () => {
    const driver = openedLog(ALONE);
    driver.write({ entries: entriesAfter(LOG_START, 1, 3) });
    const trim = { kind: "trim", startOffset: 0 as Offset } as const;
    while (driver.boundaries.length < 2)
      driver.write({ entries: [controlEntry(driver.log.status().end, trim)] });
    driver.step({ kind: "checkpoint", at: driver.log.status().end, state: stateOf(0) });
    const closed = driver.run().close().disk.killImage();
    const again = reopened(without(closed, digitsOf(first)), WITH_PEERS);
    expect(again.read({ kind: "last", count: 1 })).toMatchObject({ fault: { state: "mending" } });
  });

  test("is complete once peers have sent the missing entries, and stays so", () => {
    const driver = reopened(image, WITH_PEERS);
    refill(driver, whole.entries);
    expect(driver.log.lacksStart).toBe(false);
    expectWhole(driver, whole.entries);
    const next = entriesAfter(pointAfter(whole.entries.at(-1) as Entry), 1, 30);
    driver.write({ entries: next });
    const again = reopened(driver.disk.killImage(), ALONE);
    expect(again.refused).toBeNull();
    expectWhole(again, [...whole.entries, ...next]);
  });

  test("accepts only entries that fit to their neighbours at both ends", () => {
    const driver = reopened(image, WITH_PEERS);
    const others = entriesAfter(LOG_START, 2, 60, 33);
    for (let n = 0; n < 5; n++) {
      const { wanted } = driver.log;
      assert(wanted !== null, "it still lacks them");
      const { index: after } = wanted.after;
      driver.step({ kind: "refill", supply: { after, entries: others.slice(after, wanted.last) } });
      driver.run();
    }
    expect(driver.log.lacksStart).toBe(true);
    refill(driver, whole.entries);
    expectWhole(driver, whole.entries);
  });

  test("wants nothing more once the cluster has trimmed what is missing", () => {
    const driver = reopened(image, WITH_PEERS);
    const { index } = whole.starts[2] as LogPoint;
    driver.trim((whole.starts[2] as LogPoint).endOffset).run();
    expect(driver.log).toMatchObject({ lacksStart: false, wanted: null });
    const end = pointAfter(whole.entries.at(-1) as Entry);
    const state = stateOf((whole.starts[2] as LogPoint).endOffset);
    driver.step({ kind: "checkpoint", at: end, state });
    driver.run().close();
    const again = reopened(driver.disk.killImage(), ALONE);
    expect(again.refused).toBeNull();
    expect(again.opened?.base.index).toBe(index);
  });
});

/** What people do to files: gone with its companions, gone alone, empty, cut short, another's. */
const HARMS: Readonly<Record<string, (image: DiskImage, store: string) => DiskImage>> = {
  "deleted with its index and seal": (image, store) => without(image, digitsOf(store)),
  deleted: (image, store) => without(image, store),
  emptied: (image, store) => new Map([...image, [store, freeze(new Uint8Array(0))]]),
  "cut short": (image, store) => {
    const bytes = image.get(store) as FrozenBytes;
    return new Map([...image, [store, freeze(bytes.slice(0, bytes.length >> 1))]]);
  },
  "copied from another segment": (image, store) => {
    const other = stores.find((each) => each !== store) as string;
    return new Map([...image, [store, image.get(other) as FrozenBytes]]);
  },
};

describe.each(Object.entries(HARMS))("a segment that was %s", (_, harm) => {
  test.each(stores.slice(0, -1).map((store, at) => [at + 1, store]))(
    "segment %i comes back from the peers",
    (_, store) => {
      // The catalogue stands for segments that nobody has looked at since.
      const image = without(harm(whole.image, store as string), "catalogue");
      const alone = reopened(image, ALONE);
      expect(alone.refused?.kind).toBe("damaged");
      const driver = reopened(image, WITH_PEERS);
      expect(driver.refused).toBeNull();
      expect(driver.opened?.lost).toBeNull();
      expect(driver.log.lacksStart).toBe(true);
      refill(driver, whole.entries);
      expectWhole(driver, whole.entries);
      expectWhole(reopened(driver.disk.killImage(), ALONE), whole.entries);
    },
  );
});

test("several files that were lost at once are refilled, and a restart in between costs little", () => {
  const [first = "", , third = "", , fifth = "", sixth = ""] = stores;
  const image = without(whole.image, digitsOf(first), third, fifth, sixth, "catalogue");
  const driver = reopened(image, WITH_PEERS);
  expect(driver.opened?.missing).toMatchObject({ file: first });
  const { wanted } = driver.log;
  assert(wanted !== null, "it lacks entries");
  const entries = whole.entries.slice(0, wanted.last);
  driver.step({ kind: "refill", supply: { after: 0 as LogIndex, entries } });
  // The first is back when the node dies.
  const again = reopened(driver.run().disk.killImage(), WITH_PEERS);
  expect(again.log.wanted?.after.index).toBeGreaterThanOrEqual(wanted.last);
  refill(again, whole.entries);
  expectWhole(again, whole.entries);
  expectWhole(reopened(again.disk.killImage(), ALONE), whole.entries);
});

test("a corrupt entry behind lost files costs none of the entries around it", () => {
  const [behind = "", last = ""] = stores.slice(-2);
  const bytes = (whole.image.get(behind) as FrozenBytes).slice();
  const { entries = [] } = scanStore(freeze(bytes.slice())) ?? {};
  const corrupt = entries.find(({ entry }) => entry.kind === "records");
  assert(corrupt !== undefined, "the segment has records");
  const at = corrupt.position + FRAME_HEADER_BYTES;
  bytes[at] = (bytes[at] as number) ^ 1;
  // Without its checkpoint the log cannot begin with the last segment.
  const checkpoint = checkpointFile(((baseOfStore(last) ?? 0) - 1) as LogIndex);
  const left = without(whole.image, digitsOf(stores.at(-3) ?? ""), checkpoint, "catalogue");
  const image = new Map([...left, [behind, freeze(bytes)]]);
  const driver = reopened(image, { ...ALONE, mayRepair: () => true });
  expect(driver.opened?.lost).toBeNull();
  expect(driver.opened?.base).toEqual(whole.starts.at(-2));
  expect(driver.opened?.end).toEqual(pointAfter(whole.entries.at(-1) as Entry));
});

test("a trimmed log that lost files begins where the logs of its peers do", () => {
  const before = (whole.starts[3] as LogPoint).endOffset;
  const trimmed = written(before);
  const [first = ""] = storesOf(trimmed.image);
  const image = without(trimmed.image, digitsOf(first));
  expect(reopened(trimmed.image, ALONE).refused).toBeNull();
  expect(reopened(image, ALONE).refused?.kind).toBe("damaged");
  const driver = reopened(image, WITH_PEERS);
  refill(driver, trimmed.entries, trimmed.starts[3]);
  expect(driver.log.lacksStart).toBe(false);
  expect(driver.log.status().startOffset).toBeLessThanOrEqual(before);
  const { startIndex } = driver.log.status();
  expectWhole(driver, trimmed.entries.slice(startIndex - 1));
  expect(reopened(driver.disk.killImage(), ALONE).refused).toBeNull();
});

test("a refill removes the segment that it had begun if the peers have trimmed it", () => {
  const [first = "", second = ""] = stores;
  const driver = reopened(without(whole.image, digitsOf(first), digitsOf(second)), WITH_PEERS);
  const begins = whole.starts[1] as LogPoint;
  driver.trim(begins.endOffset).run();
  refill(driver, whole.entries, begins);
  expect(driver.log.lacksStart).toBe(false);
  expect([...driver.disk.killImage().keys()].filter((file) => file.endsWith(".tmp"))).toEqual([]);
});

test("a refill removes the topic file of a segment that it reads again", () => {
  const [first = "", second = ""] = stores;
  const topics = `${digitsOf(first)}.topics`;
  const image = new Map([...without(whole.image, digitsOf(second)), [topics, new Uint8Array(8)]]);
  const driver = reopened(image, WITH_PEERS);
  refill(driver, whole.entries);
  expect(driver.disk.killImage().has(topics)).toBe(false);
});

const FOUNDING: Founding = {
  id: "0123456789abcdef".repeat(2),
  at: 1 as WallMs,
  clusterId: "fedcba9876543210".repeat(2),
  isNamedLater: false,
  madeOf: null,
};

/** A log that lost a file, and ends with an entry that trims what was in it. */
function trimmedAtItsEnd(founding?: Founding): DiskImage {
  const end = pointAfter(whole.entries.at(-1) as Entry);
  const { endOffset } = whole.starts[2] as LogPoint;
  const entries = [controlEntry(end, { kind: "trim", startOffset: endOffset })];
  const driver = reopened(whole.image, ALONE);
  driver.write({ entries, ...(founding === undefined ? {} : { founding }) }).close();
  return without(driver.disk.killImage(), stores[1] as string, "catalogue");
}

describe("the trim of lost records, if no checkpoint knows of it,", () => {
  const [oldest = "", , first = ""] = stores;
  const begins = whole.starts[2] as LogPoint;
  const place = { kind: "offset", offset: (begins.endOffset - 1) as Offset } as const;

  test("proves nothing: a leader may still truncate it (seed 2000178)", () => {
    const driver = reopened(trimmedAtItsEnd(FOUNDING), WITH_PEERS);
    expect(driver.opened?.missing).not.toBeNull();
    const isComingBack = { kind: "failed", fault: { code: "not-serving", state: "mending" } };
    expect(driver.read(place)).toMatchObject(isComingBack);
    refill(driver, whole.entries);
    expect(driver.read(place).kind).toBe("entries");
  });

  test("ends the search for them once it is committed", () => {
    const driver = reopened(trimmedAtItsEnd(FOUNDING), WITH_PEERS);
    expect(driver.log.lacksStart).toBe(true);
    driver.trim(begins.endOffset).run();
    expect(driver.log.lacksStart).toBe(false);
    expect(storesOf(driver.disk.killImage())[0]).toBe(first);
  });

  test("is believed where no peer has them", () => {
    const image = without(trimmedAtItsEnd(FOUNDING), digitsOf(oldest));
    expect(reopened(image, ALONE).refused).toBeNull();
  });

  test("is believed in a directory of an older release, and removes what is left", () => {
    const opened = reopened(trimmedAtItsEnd(), WITH_PEERS);
    expect(opened.opened?.missing).toBeNull();
    expect(storesOf(opened.disk.killImage()).slice(0, 2)).toEqual([oldest, first]);
    opened.trim(begins.endOffset).run();
    expect(storesOf(opened.disk.killImage())[0]).toBe(first);
  });
});

test("a log that lost a file opens after a crash during a trim (seed 1300508)", () => {
  const last = whole.starts.at(-1) as LogPoint;
  const { image, entries } = written(last.endOffset, true);
  const harm = HARMS["cut short"] as (typeof HARMS)[string];
  const harmed = harm(image, stores[0] as string);
  // Of the segment before the last one the store has gone, and index and seal have not.
  const driver = reopened(without(harmed, stores.at(-2) as string, "catalogue"), WITH_PEERS);
  expect(driver.refused).toBeNull();
  expect(driver.opened?.base.index).toBe(last.index);
  expectWhole(driver, entries.slice(last.index));
  expect(storesOf(driver.disk.killImage())).toHaveLength(1);
});

test("a damaged file is removed if the hard state says that it is not needed (seed 1300680)", () => {
  const second = whole.starts[1] as LogPoint;
  const harm = HARMS["cut short"] as (typeof HARMS)[string];
  const image = new Map(without(harm(whole.image, stores[0] as string), "catalogue"));
  const bytes = image.get(HARD_STATE_FILE) as FrozenBytes;
  const found = decodeHardState(bytes);
  assert(found.kind === "hard-state", "a log has a hard state");
  // On a full disk there was no room for a checkpoint that knows of the trim.
  const noted = Uint8Array.from(bytes);
  const slot = encodeSlot({ ...found.state, trimOffset: second.endOffset });
  for (const position of SLOT_POSITIONS) noted.set(slot, position);
  image.set(HARD_STATE_FILE, freeze(noted));
  const driver = reopened(image, WITH_PEERS);
  expect(driver.refused).toBeNull();
  expect(driver.log.lacksStart).toBe(false);
  expect(storesOf(driver.disk.killImage())).toEqual(stores.slice(1));
});

test("an emptied first store does not count as trimmed if no checkpoint is at its start", () => {
  const start = whole.starts[2] as LogPoint;
  const image = new Map(without(written(start.endOffset).image, checkpointFile(start.index)));
  image.set(storesOf(image)[0] as string, new Uint8Array(0));
  expect(reopened(image, ALONE).refused).toMatchObject({ kind: "damaged" });
  const driver = reopened(image, WITH_PEERS);
  expect(driver.log.lacksStart).toBe(true);
  refill(driver, whole.entries);
  expect(driver.entriesFrom(start.index + 1)[0]?.index).toBe(start.index + 1);
});

describe("a refill that is interrupted at any point, with the disk's operations in any order", () => {
  // A trim was interrupted, and some of the segments are lost.
  const { image, entries } = written((whole.starts[3] as LogPoint).endOffset, true);
  const end = pointAfter(entries.at(-1) as Entry);
  const at = { ...end, index: (end.index + 40) as LogIndex };
  const snapshot = { at, state: stateOf(0) };

  /** A log that has received a snapshot, and has refilled some of what it lost. */
  function refilling(prng: Prng): LogDriver {
    const lost = stores.slice(2, -2).filter(() => prng.chance(1, 4));
    const left = without(image, digitsOf(stores[4] as string), ...lost, "catalogue");
    const order = prng.below(3);
    const pick = (files: readonly string[]) =>
      (order === 0 ? files[0] : order === 1 ? files.at(-1) : prng.pick(files)) as string;
    const driver = new LogDriver(new FakeDisk(left), WITH_PEERS, pick).open();
    driver.receiveUpTo(snapshot);
    for (let steps = prng.below(150); steps > 0; steps--) {
      const { wanted } = driver.log;
      if (wanted !== null && prng.chance(2, 3)) {
        const { index: after } = wanted.after;
        const last = Math.min(after + 7, wanted.last);
        driver.step({ kind: "refill", supply: { after, entries: entries.slice(after, last) } });
      }
      driver.perform();
    }
    return driver;
  }

  const filesBefore = (driver: LogDriver, index: number) =>
    [...driver.disk.killImage().keys()].filter((file) => {
      return file.endsWith(".tmp") || (baseOfStore(file) ?? index + 1) <= index;
    });

  test("leaves no file from before the log when a trim drops the rest", () => {
    const { endOffset, index } = whole.starts.at(-2) as LogPoint;
    for (let seed = 0; seed < 100; seed++) {
      const driver = refilling(new Prng(`trim ${seed}`));
      driver.trim(endOffset).run();
      driver.step({ kind: "checkpoint", at: end, state: stateOf(endOffset) });
      driver.run();
      const { startIndex } = driver.log.status();
      expect([seed, driver.poisoned, startIndex]).toEqual([seed, null, index + 1]);
      expect(filesBefore(driver, index)).toEqual([]);
    }
  });

  test("does not delay a snapshot that replaces the log", () => {
    const more = entriesAfter(at, 2, 5);
    for (let seed = 0; seed < 100; seed++) {
      const driver = refilling(new Prng(`install ${seed}`));
      const install = { ...snapshot, membership: NO_MEMBERS };
      driver.write({ install, hardState: hardStateOf(2), entries: more });
      const { startIndex } = driver.log.status();
      expect([seed, driver.poisoned, startIndex]).toEqual([seed, null, at.index + 1]);
      expect(filesBefore(driver, at.index)).toEqual([]);
      expectWhole(reopened(driver.disk.killImage(), ALONE), more);
    }
  });
});

test("a read by time is refused while segments between the archive and the log are missing", () => {
  const { image, starts } = written();
  const whole = reopened(image, ALONE);
  whole.step({ kind: "adopt", upTo: (starts[2] as LogPoint).index });
  whole.run();
  const from = { kind: "timestamp", at: 0 as WallMs } as const;
  expect(whole.read(from, 1)).toMatchObject({ entries: [{ offset: 0 }] });
  whole.close();
  const archived = whole.disk.killImage();
  const lacking = reopened(without(archived, storesOf(archived)[0] as string), WITH_PEERS);
  // The missing entries may have set log time back.
  expect(lacking.read(from, 1)).toMatchObject({ fault: { code: "not-serving" } });
  expect(lacking.read({ kind: "offset", offset: 0 as Offset }, 1).kind).toBe("entries");
});
