// Compaction: the latest record of each key stays at its offset, replaced ones go, and a crash at
// any operation leaves a log that says the same to a reader.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { recordsOf } from "../../../../src/api/service/reads/records.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import {
  type LogIndex,
  NEVER,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import {
  bodyOf,
  type Entry,
  FRAME_HEADER_BYTES,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import { draftOf, type NewRecord } from "../../../../src/core/entries/record-batch.ts";
import { compactedFrame, sealFrame } from "../../../../src/core/log/format/frame.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { LatestRecords } from "../../../../src/core/node/compaction/latest-records.ts";
import { assertNothingWaits } from "../../../../src/core/node/invariants.ts";
import type { NodeMemory } from "../../../../src/core/node/memory.ts";
import { cases } from "../../../effort.ts";
import { type LogDriver, OPTIONS, openedLog, reopened } from "../driver.ts";
import { digestOf } from "../fake-disk.ts";
import { crashImages } from "../recovery/crash-images.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 3000, indexEntriesMax: 16 };

interface Update {
  readonly partition: number;
  /** One batch; a value of null deletes the key. */
  readonly records: readonly { readonly key: string | null; readonly value: string | null }[];
  readonly isPacked: boolean;
}

function entriesOf(updates: readonly Update[]): Entry[] {
  const ends = new Map<number, number>();
  let point: LogPoint = LOG_START;
  return updates.map(({ partition: id, records, isPacked }) => {
    const given = records.map(({ key, value }): NewRecord => {
      const named = key === null ? {} : { key: encodeUtf8(key) };
      return { value: encodeUtf8(value ?? ""), ...named };
    });
    const draft = draftOf(given, (point.timestamp + 1) as WallMs);
    const plain = draft.bytes.subarray(FRAME_HEADER_BYTES);
    const body = isPacked ? REAL_PACKING.pack(plain) : plain;
    const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
    bytes.set(body, FRAME_HEADER_BYTES);
    const offset = (ends.get(id) ?? 0) as Offset;
    ends.set(id, offset + records.length);
    const partition = { id: id as PartitionId, offset, count: records.length };
    const shape = { kind: "topic-records", count: 0, codec: isPacked ? 1 : 0 } as const;
    const whole = { ...draft, ...shape, partition, bytes, bodyCrc: crc32c(body) };
    const head = headOf(whole, (point.index + 1) as LogIndex, 1 as Term, point);
    point = pointAfter(head);
    return { ...head, frame: sealFrame(head, bytes) };
  });
}

const key = fc.oneof(
  { weight: 9, arbitrary: fc.constantFrom("a", "b", "c", "d", "é") },
  { weight: 1, arbitrary: fc.constant(null) },
);
const value = fc.oneof(
  { weight: 4, arbitrary: fc.string({ minLength: 1, maxLength: 60 }) },
  { weight: 1, arbitrary: fc.constant(null) },
);
const update: fc.Arbitrary<Update> = fc.record({
  partition: fc.constantFrom(1, 2),
  records: fc.array(fc.record({ key, value }), { minLength: 1, maxLength: 6 }),
  isPacked: fc.boolean(),
});

interface Found {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string;
}

/** All records of a partition from an offset on, read a little at a time. */
function recordsFrom(driver: LogDriver, partition: number, from: number): Found[] {
  const found: Found[] = [];
  for (let next = from; ;) {
    const entries = driver.entriesOf(partition, next, 300);
    const last = entries.at(-1)?.partition;
    if (last === undefined) return found;
    for (const entry of entries) {
      const records = recordsOf(entry, next, REAL_PACKING);
      if (!Array.isArray(records)) throw new Error(records.code);
      for (const { offset, key, value } of records) {
        const text = key === undefined ? null : decodeUtf8(key);
        found.push({ offset, key: text, value: decodeUtf8(value) ?? "?" });
      }
    }
    expect(last.offset + last.count).toBeGreaterThan(next);
    next = last.offset + last.count;
  }
}

function written(entries: readonly Entry[], options = SMALL): LogDriver {
  const driver = openedLog(options);
  for (let n = 0; n < entries.length; n += 4) driver.write({ entries: entries.slice(n, n + 4) });
  return driver.checkpoint(driver.log.status().end).run();
}

/** Up to the end of the log; `deletionsBefore`: deletions in entries before it may go. */
function latestIn(entries: readonly Entry[], deletionsBefore = 0): LatestRecords {
  const latest = new LatestRecords(REAL_PACKING);
  for (const id of [1, 2]) {
    latest.begin(id as PartitionId, 0 as Offset, deletionsBefore as LogIndex);
  }
  for (const entry of entries) expect(latest.add(entry)).toBe(true);
  return latest;
}

function compact(driver: LogDriver, compaction: LatestRecords): LogDriver {
  driver.step({ kind: "adopt", upTo: driver.log.status().end.index });
  driver.run().step({ kind: "merge", generation: 0, compaction, time: 0 as WallMs, deadMsMax: 0 });
  return driver;
}

/** What stays of a partition: the latest of each key, records without one, and all of `active`. */
function expected(entries: readonly Entry[], partition: number, sealedTo: number, before: number) {
  const all = entries
    .filter((entry) => entry.partition?.id === partition)
    .flatMap((entry) => {
      const records = recordsOf(entry, 0, REAL_PACKING);
      if (!Array.isArray(records)) throw new Error(records.code);
      return records.map(({ offset, key, value }) => {
        const text = key === undefined ? null : decodeUtf8(key);
        return { index: entry.index, offset, key: text, value: decodeUtf8(value) ?? "?" };
      });
    });
  const last = new Map(all.map(({ key, offset }) => [key, offset]));
  const end = all.at(-1)?.offset;
  return all
    .filter(({ index, offset, key, value }) => {
      if (index > sealedTo || key === null) return true;
      const isGone = value === "" && index < before && offset !== end;
      return last.get(key) === offset && !isGone;
    })
    .map(({ index: _, ...found }) => found);
}

const sealedEnd = (driver: LogDriver) => driver.boundaries.at(-1)?.index ?? 0;

describe("compaction", () => {
  test("keeps exactly the latest record of each key, and what a reader needs", async () => {
    await fc.assert(
      fc.property(
        fc.array(update, { minLength: 1, maxLength: 80, size: "max" }),
        fc.nat(80),
        (updates, before) => {
          const entries = entriesOf(updates);
          const driver = written(entries);
          compact(driver, latestIn(entries, before)).run();
          for (const again of [driver, reopened(driver.disk.killImage(), SMALL)]) {
            for (const partition of [1, 2]) {
              const stays = expected(entries, partition, sealedEnd(driver), before);
              const from = stays[Math.floor(stays.length / 2)]?.offset ?? 0;
              expect(recordsFrom(again, partition, 0)).toEqual(stays);
              const later = stays.filter(({ offset }) => offset >= from - 1);
              expect(recordsFrom(again, partition, Math.max(0, from - 1))).toEqual(later);
            }
          }
        },
      ),
      // Shrinking takes minutes; without this line it finds a short example.
      { numRuns: cases(40), endOnFailure: true },
    );
  });

  test("may rest until a deadline, but counts as stuck if nothing would resume it", () => {
    const records = [{ key: "a", value: "x".repeat(400) }];
    const entries = entriesOf(Array(40).fill({ partition: 1, records, isPacked: false }));
    const driver = written(entries, { ...SMALL, stepWork: 15 });
    const check = () => {
      const memory = { log: driver.log.memory(), raft: {}, readsAgain: true };
      assertNothingWaits(memory as NodeMemory, false);
    };
    driver.step({ kind: "adopt", upTo: driver.log.status().end.index });
    while (driver.run().log.deadline !== NEVER) driver.retry();

    compact(driver, latestIn(entries)).run();
    expect(driver.log.deadline).not.toBe(NEVER);
    expect(check).not.toThrow();

    // The rests end, and the merge's next disk operation never completes.
    while (driver.log.deadline !== NEVER) {
      driver.now = driver.log.deadline;
      driver.step({ kind: "deadline" });
    }
    expect(check).toThrow(/waits only for the disk.*merging/);
  });

  test("gives the space of replaced records back", () => {
    const updates = Array.from({ length: 400 }, (_, n) => ({
      partition: 1,
      records: [{ key: `k${n % 5}`, value: "x".repeat(400) }],
      isPacked: false,
    }));
    const entries = entriesOf(updates);
    const driver = written(entries);
    const before = driver.log.status().storeBytes;
    compact(driver, latestIn(entries)).run();
    expect(driver.log.status().storeBytes).toBeLessThan(before / 2);
    expect(driver.log.merges.compactedTo).toBe(sealedEnd(driver));
    expect(recordsFrom(driver, 1, 0).length).toBeLessThan(20);
    const copies = driver.disk.performed.length;
    compact(driver, latestIn(entries.slice(-5))).run();
    expect(driver.disk.performed.slice(copies).some(({ kind }) => kind === "create")).toBe(false);
  });

  test("reads the same after a crash at any operation", () => {
    const prng = new Prng("compaction");
    const updates = Array.from({ length: 20 }, (_, n) => ({
      partition: (n % 2) + 1,
      records: Array.from({ length: 3 }, () => {
        return { key: `k${prng.below(4)}`, value: prng.below(4) === 0 ? null : `${n}`.repeat(40) };
      }),
      isPacked: n % 3 === 0,
    }));
    const entries = entriesOf(updates);
    const driver = written(entries);
    const stateOf = (records: readonly Found[]) => {
      const state = new Map(records.map(({ key, value }) => [key, value]));
      return [...state].filter(([, value]) => value !== "").sort();
    };
    const states = [1, 2].map((id) => stateOf(recordsFrom(driver, id, 0)));
    const tried = new Set<string>();
    const sizes = new Set<number>();
    driver.afterEach = () => {
      for (const image of crashImages(driver.disk, prng, { everyMax: 3, drawn: 1 })) {
        const name = digestOf(image);
        if (tried.has(name)) continue;
        tried.add(name);
        const again = reopened(image, SMALL);
        expect(again.refused).toBeNull();
        expect([1, 2].map((id) => stateOf(recordsFrom(again, id, 0)))).toEqual(states);
        sizes.add(again.log.status().storeBytes);
      }
    };
    compact(driver, latestIn(entries, 1000)).run();
    expect(tried.size).toBeGreaterThan(30);
    expect(sizes.size).toBeGreaterThan(2);
  });

  test("leaves the markers alone that a partial pass has not read", () => {
    const latest = new LatestRecords(null);
    const markerAt = (offset: number) =>
      ({
        index: offset + 1,
        transaction: "abort",
        partition: { id: 1, offset, count: 1 },
      }) as Entry;
    latest.begin(1 as PartitionId, 0 as Offset, 10 as LogIndex);
    latest.add(markerAt(0));
    latest.noteLaterRecords(1 as PartitionId);
    const remains = [0, 1].map((offset) => latest.remainsOf(markerAt(offset), new Uint8Array()));
    expect(remains).toEqual(["none", "all"]);
  });

  test("leaves a batch alone that it cannot read", () => {
    const [entry] = entriesOf([
      { partition: 1, records: [{ key: "a", value: "1" }], isPacked: true },
    ]) as [Entry];
    const latest = new LatestRecords(null);
    latest.begin(1 as PartitionId, 0 as Offset, 0 as LogIndex);
    expect(latest.add(entry)).toBe(false);
    expect(latest.remainsOf(entry, bodyOf(entry))).toBe("all");
  });
});

describe("a corrupt entry of a compacted topic", () => {
  const updates = Array.from({ length: 60 }, (_, n) => ({
    partition: (n % 2) + 1,
    records: [0, 1, 2].map((nth) => ({ key: `k${(n + nth) % 5}`, value: `${n}`.repeat(30) })),
    isPacked: false,
  }));
  const entries = entriesOf(updates);
  const options = { ...SMALL, mayRepair: () => true, mayRepairOnline: () => true };

  /** A log in which one byte of the bodies of these entries has changed. */
  function rotten(driver: LogDriver, indexes: readonly number[]): LogDriver {
    const frames = driver.allEntries().filter(({ index }) => indexes.includes(index));
    const image = new Map(driver.disk.killImage());
    for (const [file, bytes] of image) {
      const changed = Buffer.from(bytes);
      for (const { frame } of frames) {
        const at = changed.indexOf(Buffer.from(frame));
        if (at >= 0) changed.write("?", at + FRAME_HEADER_BYTES + 5);
      }
      image.set(file, Uint8Array.from(changed));
    }
    for (const file of [...image.keys()]) if (/seal|catalogue/.test(file)) image.delete(file);
    return reopened(image, options);
  }

  test("is read as a peer has compacted it, and becomes a gap of the archive", () => {
    const { index, frame } = entries[2] as Entry;
    const driver = rotten(written(entries), [index]);
    const compacted = compactedFrame(frame, 0, null);
    driver.step({ kind: "fill", index, frame: compacted });
    expect(driver.entriesFrom(index)[0]?.frame).toEqual(compacted);
    driver.step({ kind: "adopt", upTo: driver.log.status().end.index });
    expect(driver.run().log.corruptEntries).toEqual([]);
    expect(driver.log.archiveGaps).toMatchObject([{ after: index - 1, last: index }]);
  });
});
