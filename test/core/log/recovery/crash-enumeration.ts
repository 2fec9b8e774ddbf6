// Opens every distinct disk image that a crash may leave, and compares the log with the model, with
// its stores read from end to end, and with a second opening. Some of the openings crash, too.

import { type ScannedStore, scanStore } from "../../../../sim/checks/disk/scanned-store.ts";
import { assert } from "../../../../src/core/base/assert.ts";
import { EMPTY_BYTES, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import type { Entry } from "../../../../src/core/entries/entry.ts";
import {
  CHECKPOINT_HEADER_BYTES,
  decodeCheckpointHeader,
} from "../../../../src/core/log/format/checkpoint.ts";
import {
  baseOfStore,
  incomingFile,
  indexFile,
} from "../../../../src/core/log/format/file-names.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { entriesAfter, LogDriver } from "../driver.ts";
import { type DiskImage, digestOf, FakeDisk } from "../fake-disk.ts";
import { crashImages, type ImageBudget } from "./crash-images.ts";
import { type Bounds, inadmissible, sameFrame, samePoint, stateOf } from "./crash-model.ts";

/** Of a crash within a crash's recovery. */
const NESTED: ImageBudget = { everyMax: 4, drawn: 1 };

export class Enumeration {
  readonly #prng: Prng;
  readonly #options: LogOptions;
  readonly #budget: ImageBudget;
  /** Against the same bounds an image is tried once. */
  readonly #seen = new Set<string>();
  #boundsId = 0;
  #bounds: Bounds | null = null;
  images = 0;
  nested = 0;
  /** Openings that go on with a checkpoint that was being received. */
  resumable = 0;

  constructor(seed: string, options: LogOptions, budget: ImageBudget) {
    this.#prng = new Prng(seed);
    this.#options = options;
    this.#budget = budget;
  }

  /** Kill and power loss, now. */
  crash(disk: FakeDisk, bounds: Bounds, isNested = false): void {
    if (bounds !== this.#bounds) this.#boundsId++;
    this.#bounds = bounds;
    const prng = this.#prng;
    for (const image of crashImages(disk, prng, isNested ? NESTED : this.#budget)) {
      const key = `${digestOf(image)} ${this.#boundsId}`;
      if (this.#seen.has(key)) continue;
      this.#seen.add(key);
      this.images++;
      this.#check(image, bounds, isNested);
    }
  }

  #check(image: DiskImage, bounds: Bounds, isNested: boolean): void {
    const recovery = new LogDriver(new FakeDisk(image), this.#options);
    const crashesAgain = !isNested && this.#prng.chance(1, 40);
    if (crashesAgain) this.nested++;
    recovery.afterEach = () => {
      if (recovery.opened !== null) {
        // Checked at once, because maintenance may next remove an old checkpoint without an fsync.
        assert(recovery.disk.isAllDurable, "something was told that is not durable");
        recovery.afterEach = () => {};
      } else if (crashesAgain) this.crash(recovery.disk, bounds, true);
    };
    recovery.open();
    const { opened } = recovery;
    assert(opened !== null, `refused: ${JSON.stringify(recovery.refused)}`);
    const entries = recovery.allEntries();
    const what = inadmissible({ opened, entries }, bounds);
    assert(what === null, what ?? "");
    checkScan(recovery.disk.killImage(), entries);
    if (recovery.log.incomingIndex !== 0) this.#checkIncoming(recovery);
    this.#checkAgain(recovery);
    if (this.#prng.chance(1, 8)) checkReads(recovery);
    if (this.#prng.chance(1, 12)) checkGoesOn(recovery, this.#options);
  }

  /** What is gone on with of a checkpoint that was being received is what was sent. */
  #checkIncoming(recovery: LogDriver): void {
    const index = recovery.log.incomingIndex;
    const bytes = recovery.disk.killImage().get(incomingFile(index)) ?? new Uint8Array(0);
    const base = decodeCheckpointHeader(bytes);
    assert(base !== null && base.at.index === index, "its header is whole", index);
    recovery.step({ kind: "receive-base", base, position: 0, bytes: EMPTY_BYTES });
    const [reported] = recovery.received;
    assert(reported?.kind === "part" && reported.position > 0, "it says how far it is", index);
    const state = bytes.subarray(
      CHECKPOINT_HEADER_BYTES,
      CHECKPOINT_HEADER_BYTES + reported.position,
    );
    const sent = stateOf(index, 0).subarray(0, reported.position);
    assert(Buffer.compare(state, sent) === 0, "what was lost is believed", reported.position);
    this.resumable++;
  }

  /** Opening again changes no byte. */
  #checkAgain(recovery: LogDriver): void {
    const once = recovery.disk.killImage();
    const again = new LogDriver(new FakeDisk(once), this.#options).open();
    const first = recovery.opened;
    const second = again.opened;
    assert(first !== null && second !== null, "opened once, and not again");
    assert(samePoint(first.end, second.end), "another end the second time");
    assert(samePoint(first.base, second.base), "another start the second time");
    assert(first.hardState.term === second.hardState.term, "another term the second time");
    assert(first.hardState.votedFor === second.hardState.votedFor, "another vote");
    assert(second.tornBytes === 0, "something is torn the second time", second.tornBytes);
    assert(digestOf(again.disk.killImage()) === digestOf(once), "recovery does not settle");
  }
}

/** Every index and offset, also in partitions, is answered by the index as by a linear search. */
function checkReads(recovery: LogDriver): void {
  const entries = recovery.allEntries();
  for (const entry of entries) {
    const { partition } = entry;
    if (partition !== undefined) {
      const found = recovery.entriesOf(partition.id, partition.offset + 1);
      const behind = entries.filter(({ index, partition: other }) => {
        return other?.id === partition.id && index >= entry.index;
      });
      const isSame = behind.every((each, n) => sameFrame(each, found[n]));
      assert(isSame && found.length === behind.length, "by partition", entry.index);
    }
    assert(sameFrame(entry, recovery.entriesFrom(entry.index, 1)[0]), "by index", entry.index);
    for (let offset = entry.offset as number; offset < entry.offset + entry.count; offset++) {
      assert(sameFrame(entry, recovery.entriesAt(offset, 1)[0]), "by offset", offset);
    }
  }
}

/** The stores, read by themselves from end to end, hold what is served, and the indexes say so. */
function checkScan(image: DiskImage, entries: readonly Entry[]): void {
  const first = entries[0]?.index ?? Number.MAX_SAFE_INTEGER;
  const stores = [...image].filter(([file]) => baseOfStore(file) !== null);
  stores.sort(([a], [b]) => (a < b ? -1 : 1));
  let served = 0;
  for (const [file, bytes] of stores) {
    const store = scanStore(freeze(bytes));
    assert(store?.verdict.kind === "clean", "a recovered store is clean");
    for (const { entry } of store.entries) {
      if (entry.index < first) continue;
      assert(sameFrame(entry, entries[served]), "the scan differs", entry.index);
      served++;
    }
    // What a sealed segment's index says is looked into when it is read, not before.
    if (file === stores.at(-1)?.[0]) checkActiveIndex(image, store);
  }
  assert(served === entries.length, "the scan is shorter", served, entries.length);
}

/** The active segment's index says, slot for slot, what a linear search of its store finds. */
function checkActiveIndex(image: DiskImage, { header, entries }: ScannedStore): void {
  const index = image.get(indexFile((header.before.index + 1) as LogIndex));
  assert(index !== undefined, "the active segment has its index");
  const slots = new DataView(index.buffer, index.byteOffset, index.byteLength);
  for (const [slot, { entry, position }] of entries.entries()) {
    const offset = entry.offset - header.before.endOffset;
    assert(slots.getUint32(12 * slot) === offset, "the index tells another offset", slot);
    assert(Number(slots.getBigUint64(12 * slot + 4)) === position, "or another position", slot);
  }
  const rest = index.subarray(12 * entries.length);
  assert(
    rest.every((byte) => byte === 0),
    "an empty slot is not zero",
  );
}

/** What was recovered can be written to, and is there the next time. */
function checkGoesOn(recovery: LogDriver, options: LogOptions): void {
  const { end } = recovery.log.status();
  const before = recovery.allEntries().length;
  const term = Math.max(1, recovery.opened?.hardState.term ?? 0);
  const hardState = { term: term as never, votedFor: null };
  recovery.write({ hardState, entries: entriesAfter(end, term, 2) });
  const again = new LogDriver(new FakeDisk(recovery.disk.killImage()), options).open();
  assert(again.allEntries().length === before + 2, "what was written after recovery is not there");
}
