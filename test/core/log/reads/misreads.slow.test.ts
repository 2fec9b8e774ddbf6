// A disk that returns a wrong byte once, although the medium is intact: opening may refuse, and
// then the next attempt succeeds. Acknowledged entries are neither cut nor written back wrong.

import { describe, expect, test } from "vitest";
import type { DiskOperation } from "../../../../src/core/base/disk.ts";
import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import { encodeSlot, SLOT_POSITIONS } from "../../../../src/core/log/format/hard-state.ts";
import {
  entriesAfter,
  hardStateOf,
  LogDriver,
  OPTIONS,
  openedLog,
  reopened,
  topicsAfter,
} from "../driver.ts";
import { type Completion, type DiskImage, FakeDisk } from "../fake-disk.ts";

const STORE = "00000000000000000001.store";

/** Flips a bit at `position` of one file in the nth read of it that covers that place. */
class MisreadingDisk extends FakeDisk {
  left: number;
  /** In how many reads from there on, each time another bit. */
  times = 1;
  readonly #file: string;
  readonly #position: number;

  constructor(image: DiskImage, file: string, position: number, nth: number) {
    super(image);
    this.#file = file;
    this.#position = position;
    this.left = nth;
  }

  override performNext(file: string): Completion {
    const before = this.performed.length;
    const completion = super.performNext(file);
    return this.#flip(this.performed[before] as DiskOperation, completion);
  }

  #flip(operation: DiskOperation, { opId, result }: Completion): Completion {
    if (operation.kind !== "read-at" || operation.file !== this.#file || result.kind !== "read")
      return { opId, result };
    const at = this.#position - operation.position;
    const bytes = result.bytes.slice();
    if (at < 0 || at >= bytes.length) return { opId, result };
    this.left--;
    if (this.left > 0 || this.left <= -this.times) return { opId, result };
    bytes[at] = (bytes[at] as number) ^ (1 << -this.left);
    return { opId, result: { kind: "read", bytes: freeze(bytes) } };
  }
}

const driver = openedLog();
const first = entriesAfter(LOG_START, 1, 3);
driver.write({ hardState: hardStateOf(2, "n2") }).write({ entries: first });
const last = entriesAfter(pointAfter(first[2] as (typeof first)[number]), 2, 2);
const groupAt = driver.log.status().storeBytes;
driver.write({ entries: last });
const end = driver.log.status().storeBytes;
const image = driver.disk.killImage();
const all = [...first, ...last];

/** Opens with one wrong byte; how it ended, after checks that nothing was lost by it. */
function openMisreading(
  file: string,
  position: number,
  nth: number,
): "opened" | "refused" | "never read" {
  const disk = new MisreadingDisk(image, file, position, nth);
  const misled = new LogDriver(disk).open();
  const wasMet = disk.left <= 0;
  disk.times = 0;
  if (misled.refused === null) {
    expect(misled.allEntries()).toEqual(all);
    expect(misled.opened?.hardState).toEqual(hardStateOf(2, "n2"));
  } else expect(misled.refused.kind).toBe("damaged");
  const again = reopened(disk.killImage());
  expect(again.refused).toBeNull();
  expect(again.allEntries()).toEqual(all);
  expect(again.opened?.hardState).toEqual(hardStateOf(2, "n2"));
  if (!wasMet) return "never read";
  return misled.refused === null ? "opened" : "refused";
}

describe("a byte that is read wrong once", () => {
  test("in the last group costs no acknowledged entry, whichever read is wrong", () => {
    const outcomes = new Set<string>();
    for (let position = groupAt; position < end; position += 5)
      for (let nth = 1; nth <= 4; nth++) outcomes.add(openMisreading(STORE, position, nth));
    expect(outcomes).toContain("refused");
  });

  test("in an entry that is longer than a chunk of the scan costs none either", () => {
    const options = { ...OPTIONS, sizes: { scanChunkBytes: 128 } };
    const long = topicsAfter(LOG_START, 1, 4, 600);
    const written = openedLog(options).write({ hardState: hardStateOf(2, "n2"), entries: long });
    const left = written.disk.killImage();
    for (let position = 512; position < written.log.status().storeBytes; position += 37) {
      for (let nth = 1; nth <= 2; nth++) {
        const disk = new MisreadingDisk(left, STORE, position, nth);
        new LogDriver(disk, options).open();
        expect(reopened(disk.killImage(), options).opened?.end.index).toBe(4);
      }
    }
  });

  test("in the last group twice, with different results, costs no acknowledged entry either", () => {
    for (let position = groupAt; position < end; position += 5) {
      const disk = new MisreadingDisk(image, STORE, position, 1);
      disk.times = 2;
      expect(new LogDriver(disk).open().refused?.kind ?? "opened").toMatch(/damaged|opened/);
      expect(reopened(disk.killImage()).allEntries()).toEqual(all);
    }
  });

  test("in the segment's header or before the last group is refused, and correct the next time", () => {
    for (let position = 0; position < groupAt; position += 7)
      for (let nth = 1; nth <= 3; nth++) openMisreading(STORE, position, nth);
    expect(openMisreading(STORE, 20, 1)).toBe("refused");
    expect(openMisreading(STORE, 600, 1)).toBe("refused");
  });

  test("repeatedly, with different results, is never treated as a loss that peers repair", () => {
    const options = { ...OPTIONS, segmentBytesMax: 1024 };
    const segments = openedLog(options);
    segments.write({ hardState: hardStateOf(2, "n2") });
    for (let n = 0; n < 4; n++)
      segments.write({ entries: entriesAfter(segments.log.status().end, 2, 3) });
    const several = segments.disk.killImage();
    const { end: lastPoint } = segments.log.status();
    const stores = [...several.keys()].filter((file) => file.endsWith(".store")).sort();
    expect(stores.length).toBeGreaterThan(2);
    for (const position of [20, 100, 530, 620]) {
      const disk = new MisreadingDisk(several, stores[1] as string, position, 1);
      disk.times = 8;
      const misled = new LogDriver(disk, { ...options, mayRepair: () => true }).open();
      expect(misled.opened?.lost ?? null).toBeNull();
      expect(reopened(disk.killImage(), options).opened?.end).toEqual(lastPoint);
    }
  });

  test.each([0, 4096])("in the hard state at %i forgets no vote", (sector) => {
    for (let at = 0; at < 512; at += 3)
      expect(openMisreading("hard-state", sector + at, 1)).toBe("opened");
  });

  test.each([0, 1] as const)(
    "in the hard state whose slot %i is older forgets no vote",
    (older) => {
      const before = encodeSlot({
        hardState: hardStateOf(1, "n3"),
        founding: null,
        sequence: 1,
        truncateFrom: null,
        durableIndex: 0 as LogIndex,
      });
      const bytes = (image.get("hard-state") as Uint8Array).slice();
      bytes.set(before, SLOT_POSITIONS[older]);
      const lost = new Map([...image, ["hard-state", freeze(bytes)] as const]);
      const other = SLOT_POSITIONS[older === 0 ? 1 : 0];
      for (let at = 0; at < 512; at += 3) {
        const misled = new LogDriver(new MisreadingDisk(lost, "hard-state", other + at, 1)).open();
        expect(misled.opened?.hardState).toEqual(hardStateOf(2, "n2"));
      }
    },
  );

  test("while a client reads is no damage for a node without peers, unless it repeats", () => {
    for (let position = groupAt; position < end; position += 5) {
      const disk = new MisreadingDisk(image, STORE, position, Number.POSITIVE_INFINITY);
      const opened = new LogDriver(disk, { ...OPTIONS, cacheBytesMax: 0 }).open();
      disk.left = 1;
      expect(opened.allEntries()).toEqual(all);
    }
    const disk = new MisreadingDisk(image, STORE, groupAt + 1, Number.POSITIVE_INFINITY);
    const opened = new LogDriver(disk, { ...OPTIONS, cacheBytesMax: 0 }).open();
    Object.assign(disk, { left: 1, times: 2 });
    expect(() => opened.allEntries()).toThrow(/damaged/);
  });

  test("in the manifest is refused, and correct the next time", () => {
    expect(openMisreading("manifest", 40, 1)).toBe("refused");
  });
});
