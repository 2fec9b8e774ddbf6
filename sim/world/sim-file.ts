// The bytes of one simulated file in three layers: what a read returns, what the last sync made
// durable, and the writes in between, of which a power loss may keep any part.

import { assert } from "../../src/core/base/assert.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import { allocateInSlab, concatInSlab } from "../../src/core/base/encoding/slab.ts";
import type { Prng } from "../../src/core/base/prng.ts";

/** A disk writes a sector completely or not at all. */
export const SECTOR_BYTES = 512;

const NOWHERE: readonly number[] = [];

/** A completed write that is not synced yet. */
interface UnsyncedWrite {
  readonly start: number;
  readonly bytes: Uint8Array;
}

/** Bytes that grow by doubling. The space beyond `length` is zero. */
class Layer {
  length = 0;
  room: Uint8Array = new Uint8Array(0);

  write(start: number, bytes: Uint8Array): void {
    this.growTo(start + bytes.length);
    this.room.set(bytes, start);
  }

  growTo(length: number): void {
    if (length > this.room.length) {
      const room = allocateInSlab(Math.max(length, 2 * this.room.length, 1024));
      room.set(this.room.subarray(0, this.length));
      this.room = room;
    }
    this.length = Math.max(this.length, length);
  }

  shorten(length: number): void {
    this.room.fill(0, length, this.length);
    this.length = Math.min(this.length, length);
  }

  get bytes(): Uint8Array {
    return this.room.subarray(0, this.length);
  }
}

export class SimFile {
  #cached = new Layer();
  #durable = new Layer();
  #unsynced: UnsyncedWrite[] = [];
  /** While a file is mapped, its cached bytes can change without a write. */
  #isMapped = false;
  /**
   * A sync failed: some bytes can be read but are not on the disk, and no later sync will write
   * them.
   */
  #isLying = false;

  /**
   * Bits that are wrong on the medium, by position. They are kept apart so that the right bytes
   * stay known.
   */
  readonly #wrong = new Map<number, number>();

  get length(): number {
    return this.#cached.length;
  }

  /** Whether any byte reads differently than it was written. */
  get isWrong(): boolean {
    return this.#wrong.size > 0;
  }

  /**
   * From now on the byte at `position` reads with these bits flipped, until it is written again.
   */
  rot(position: number, bits: number): void {
    this.#wrong.set(position, bits);
  }

  /** A write that is acknowledged and never reaches the medium. Reads return the old bytes. */
  writeInVain(position: number, parts: readonly Uint8Array[]): void {
    const bytes = concat(parts);
    const before = new Uint8Array(bytes.length);
    before.set(this.read(position, bytes.length));
    this.write(position, [bytes]);
    this.overlay(position, before);
  }

  /** From now on reads return these bytes at `position`, although they were not written here. */
  overlay(position: number, bytes: Uint8Array): void {
    const right = this.#cached.bytes;
    for (let n = 0; n < bytes.length && position + n < right.length; n++) {
      const bits = (bytes[n] as number) ^ (right[position + n] as number);
      if (bits === 0) this.#wrong.delete(position + n);
      else this.#wrong.set(position + n, bits);
    }
  }

  /** The bytes from `position` on read as they were written again. */
  undoDamage(position: number): void {
    for (const at of this.#wrongWithin(position, this.length)) this.#wrong.delete(at);
  }

  /** Writes the parts one after another. A gap before them reads as zeros. */
  write(position: number, parts: readonly Uint8Array[]): void {
    const bytes = concatInSlab(parts);
    const { length } = bytes;
    assert(!this.#isMapped || position + length <= this.length, "a mapped file does not grow");
    for (const at of this.#wrongWithin(position, length)) this.#wrong.delete(at);
    this.#cached.write(position, bytes);
    this.#unsynced.push({ start: position, bytes });
  }

  /** Durable at once, which a real disk may or may not be. */
  shorten(length: number): void {
    assert(!this.#isMapped && length <= this.length, "a shortened file is longer and not mapped");
    for (const at of this.#wrongWithin(length, this.length)) this.#wrong.delete(at);
    this.#cached.shorten(length);
    this.#durable.shorten(length);
    this.#unsynced = this.#unsynced
      .filter(({ start }) => start < length)
      .map(({ start, bytes }) => ({ start, bytes: bytes.subarray(0, length - start) }));
  }

  /** Returns a copy, which is shorter at the end of the file. */
  read(position: number, length: number): Uint8Array {
    const bytes = concatInSlab([this.#cached.bytes.subarray(position, position + length)]);
    for (const at of this.#wrongWithin(position, bytes.length)) {
      bytes[at - position] = (bytes[at - position] as number) ^ (this.#wrong.get(at) as number);
    }
    return bytes;
  }

  sync(): void {
    for (const write of this.#unsynced) this.#durable.write(write.start, write.bytes);
    this.#unsynced = [];
    if (this.#isMapped) this.#durable.write(0, this.#cached.bytes);
  }

  /** The bytes themselves. What is written into them can be read at once. */
  map(): Uint8Array {
    this.#isMapped = true;
    return this.#cached.bytes;
  }

  /** What was written through the map now counts as an unsynced write. */
  unmap(): void {
    if (!this.#isMapped) return;
    this.#isMapped = false;
    this.#unsynced.push({ start: 0, bytes: this.#cached.bytes.slice() });
  }

  survivesPowerLoss(start: number, end: number): boolean {
    if (end > this.#durable.length) return false;
    for (const write of this.#unsynced) if (this.#mayChange(write, start, end)) return false;
    if (!this.#isMapped && !this.#isLying) return true;
    const [cached, durable] = [this.#cached.room, this.#durable.room];
    for (let at = start; at < end; at++) if (cached[at] !== durable[at]) return false;
    return true;
  }

  /**
   * Whether the write can change this range. It cannot if it repeats what is durable there, as
   * recovery does.
   */
  #mayChange({ start: from, bytes }: UnsyncedWrite, start: number, end: number): boolean {
    const durable = this.#durable.room;
    const last = Math.min(end, from + bytes.length);
    for (let at = Math.max(start, from); at < last; at++)
      if (bytes[at - from] !== durable[at]) return true;
    return false;
  }

  durableBytes(): Uint8Array {
    return this.#durable.bytes.slice();
  }

  cachedBytes(): Uint8Array {
    return this.#cached.bytes.slice();
  }

  /**
   * A failed sync. Any part of the unsynced writes may have reached the disk. All of them can still
   * be read and count as clean, so the next sync does nothing for them and reports success (Rebello
   * et al., "Can applications recover from fsync failures?").
   */
  failSync(prng: Prng): void {
    this.#settleUnsynced(prng);
    this.#unsynced = [];
    this.#isLying = true;
  }

  /**
   * The process died. The file stays as it was, but the mapped memory may have any content, and
   * clean pages may have been dropped.
   */
  loseProcess(prng: Prng): void {
    if (this.#isLying && prng.chance(1, 2)) this.#dropClean();
    if (!this.#isMapped) return;
    this.unmap();
    const kept = new Layer();
    kept.write(0, this.#cached.bytes);
    this.#cached = kept;
  }

  /**
   * The power was lost. All, none or some sectors of each unsynced write have reached the disk.
   * Returns how many bytes changed and how many writes are torn.
   */
  losePower(prng: Prng): { lostBytes: number; tornWrites: number } {
    const wasMapped = this.#isMapped;
    this.unmap();
    if (this.#unsynced.length === 0 && !this.#isLying) return { lostBytes: 0, tornWrites: 0 };
    const tornWrites = this.#settleUnsynced(prng);
    if (wasMapped && prng.chance(1, 4)) this.#garble(prng);
    const before = this.#cached.bytes;
    const after = this.#durable.bytes;
    let lostBytes = 0;
    for (let at = 0; at < before.length; at++) if (before[at] !== (after[at] ?? 0)) lostBytes++;
    const read = new Layer();
    read.write(0, after);
    this.#become(read);
    this.#unsynced = [];
    this.#isLying = false;
    return { lostBytes, tornWrites };
  }

  /** Reads the disk again, and keeps the unsynced writes on top. */
  #dropClean(): void {
    this.unmap();
    const read = new Layer();
    read.write(0, this.#durable.bytes);
    for (const write of this.#unsynced) read.write(write.start, write.bytes);
    this.#become(read);
    this.#isLying = false;
  }

  /**
   * From now on, reads return what the crash left. Bytes that differ from before no longer count as
   * wrong.
   */
  #become(read: Layer): void {
    const [before, after] = [this.#cached.bytes, read.bytes];
    for (const at of this.#wrong.keys()) if (before[at] !== after[at]) this.#wrong.delete(at);
    this.#cached = read;
  }

  /** Wrong positions in a range. Goes through the smaller of the two sets. */
  #wrongWithin(position: number, length: number): readonly number[] {
    const wrong = this.#wrong;
    if (wrong.size === 0) return NOWHERE;
    const end = position + length;
    if (wrong.size <= length) return [...wrong.keys()].filter((at) => at >= position && at < end);
    const within: number[] = [];
    for (let at = position; at < end; at++) if (wrong.has(at)) within.push(at);
    return within;
  }

  /** Decides which part of each unsynced write is on the disk. Returns how many writes are torn. */
  #settleUnsynced(prng: Prng): number {
    let tornWrites = 0;
    // Often all writes of a file share one fate: the extremes find bugs, too.
    const common = prng.chance(1, 2) ? null : prng.pick(OUTCOMES);
    for (const write of this.#unsynced) {
      const outcome = common ?? prng.pick(OUTCOMES);
      if (outcome === "kept") this.#durable.write(write.start, write.bytes);
      else if (outcome === "grown") this.#durable.growTo(write.start + write.bytes.length);
      else if (outcome === "torn" && this.#tear(write, prng)) tornWrites++;
    }
    return tornWrites;
  }

  /** Each sector of the write is kept or lost. True if there were both. */
  #tear(write: UnsyncedWrite, prng: Prng): boolean {
    const end = write.start + write.bytes.length;
    let kept = 0;
    let lost = 0;
    let from = write.start;
    while (from < end) {
      const to = Math.min(end, from - (from % SECTOR_BYTES) + SECTOR_BYTES);
      if (prng.chance(1, 2)) {
        this.#durable.write(from, write.bytes.subarray(from - write.start, to - write.start));
        kept++;
      } else lost++;
      from = to;
    }
    return kept > 0 && lost > 0;
  }

  /** A map is a cache that may be left in any state: some sectors get random bytes. */
  #garble(prng: Prng): void {
    for (let from = 0; from < this.#durable.length; from += SECTOR_BYTES) {
      const to = Math.min(this.#durable.length, from + SECTOR_BYTES);
      if (prng.chance(1, 8)) this.#durable.room.set(prng.bytes(to - from), from);
    }
  }
}

/**
 * What happens to an unsynced write. "grown": the file has its new length, with zeros for the data.
 */
const OUTCOMES = ["kept", "lost", "torn", "torn", "grown"] as const;
