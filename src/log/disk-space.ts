// Handles a full disk. An operation that finds no room waits here, if nothing depends on it yet,
// and is repeated after a while or when segments were removed. This class also manages the reserve:
// a file that is removed when the disk is full, so that there is always room to write a
// checkpoint, to trim, and to stop cleanly. Until there is room for a new reserve, records wait,
// because the little space that a trim frees is needed for the next trim.
//
// On a copy-on-write file system, such as btrfs or ZFS, overwriting needs room too. So every write
// that an election or a trim waits for may use the reserve, even if it does not grow its file.

import type { LogIndex, Position } from "../base/ids.ts";
import { attempt, DiskError, type Flow, Gate, perform } from "./flow.ts";
import { RESERVE_FILE } from "./format/file-names.ts";

/** File systems compress smaller blocks than this, each by itself, so the reserve can repeat it. */
const NOISE_BYTES = 1024 * 1024;

export class DiskSpace {
  readonly #reserveBytes: number;
  readonly #gate = new Gate();
  #isFull = false;
  /** Flows that wait for room. They are only tried again while the disk counts as full. */
  #waiterCount = 0;
  #isScarce = false;
  #mayMakeReserve = true;
  #isReserved: boolean;
  #isMaking = false;
  #lacksReserve = false;
  /** Flows that work in the room of the reserve. A new reserve would take it from them. */
  #userCount = 0;
  #waits = () => {};
  /** The snapshot whose frames found no room, for as long as the log needs it or a later one. */
  stalledSnapshot: LogIndex | null = null;
  /** The records that have been written into the room of the reserve since it was released. */
  recordBytesInReserve = 0;

  /** With `reserveBytes` 0 there is no reserve. */
  constructor(reserveBytes: number, isReserved: boolean) {
    this.#reserveBytes = reserveBytes;
    this.#isReserved = isReserved;
  }

  /** Whether entries or a snapshot wait for room. */
  get isFull(): boolean {
    return this.#isFull || this.#lacksReserve || this.hasWaiters;
  }

  /** Whether an operation will be repeated when there may be room. */
  get hasWaiters(): boolean {
    return this.#waiterCount > 0 || this.stalledSnapshot !== null;
  }

  /**
   * The reserve is missing and there is no room for it. Only entries that free space may be
   * written.
   */
  get lacksReserve(): boolean {
    return this.#lacksReserve;
  }

  /** Whether there was no room to write zeros ahead, which is the first sign of a full disk. */
  get isScarce(): boolean {
    return this.#isScarce;
  }

  preallocationFailed(): void {
    this.#isScarce = true;
  }

  /** Notes that there was room to write zeros ahead again. */
  preallocated(): void {
    this.#isScarce = false;
  }

  get isReserved(): boolean {
    return this.#isReserved;
  }

  get isMakingReserve(): boolean {
    return this.#isMaking;
  }

  get missingReserveBytes(): number {
    return this.#isReserved ? 0 : this.#reserveBytes;
  }

  /** Whether the reserve is missing, and there may be room for it now. */
  get wantsReserve(): boolean {
    if (this.#userCount > 0) return false;
    return this.#reserveBytes > 0 && !this.#isReserved && !this.#isMaking && this.#mayMakeReserve;
  }

  /** Whether the reserve exists, and is large enough for this many bytes of entries. */
  reserveFits(bytes: number): boolean {
    return this.#isReserved && bytes <= this.#reserveBytes;
  }

  /** `waits` is called whenever an operation begins to wait for room. */
  onWait(waits: () => void): void {
    this.#waits = waits;
  }

  /** Repeats the operations that wait; and creates the reserve, if there may be room for it. */
  retry(mayMakeReserve = true): void {
    this.#isScarce = false;
    this.#mayMakeReserve ||= mayMakeReserve;
    this.#gate.open();
  }

  /**
   * Runs `work` again and again until there is room for it. After each attempt that met a full
   * disk, `undo` removes what it left.
   */
  *retryUntilRoom<Result>(work: () => Flow<Result>, undo?: () => Flow<unknown>): Flow<Result> {
    for (;;) {
      try {
        const result = yield* work();
        this.#isFull = false;
        return result;
      } catch (thrown) {
        if (!isFull(thrown)) throw thrown;
      }
      if (undo !== undefined) yield* undo();
      yield* this.wait();
    }
  }

  /** Waits until there may be room. */
  *wait(): Flow<void> {
    this.#isFull = true;
    this.#waits();
    this.#waiterCount++;
    yield this.#gate;
    this.#waiterCount--;
  }

  /** The operation that waited has succeeded, or is not needed any more. */
  succeeded(): void {
    this.#isFull = false;
  }

  /** Runs `work`; if there is no room for it, releases the reserve and runs it once more. */
  *withReserve<Result>(work: () => Flow<Result>): Flow<Result> {
    try {
      return yield* work();
    } catch (thrown) {
      if (!isFull(thrown) || !this.#isReserved) throw thrown;
    }
    this.#userCount++;
    try {
      yield* this.releaseReserve();
      return yield* work();
    } finally {
      this.#userCount--;
    }
  }

  /** Releases the reserve; false if there is none. */
  *releaseReserve(): Flow<boolean> {
    if (!this.#isReserved) return false;
    this.#isReserved = false;
    this.#lacksReserve = true;
    // Nothing has freed space yet.
    this.#mayMakeReserve = false;
    yield* removeReserve();
    return true;
  }

  /** Creates the reserve if there is room for it. */
  *makeReserve(): Flow<void> {
    if (!this.wantsReserve) return;
    this.#mayMakeReserve = false;
    this.#isMaking = true;
    const file = RESERVE_FILE;
    try {
      yield* perform(
        { kind: "create", file },
        { kind: "write-at", file, position: 0 as Position, parts: noise(this.#reserveBytes) },
        { kind: "sync", file },
      );
      yield* perform({ kind: "sync-dir" });
      this.#isReserved = true;
      this.recordBytesInReserve = 0;
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      yield* removeReserve();
    }
    this.#isMaking = false;
    this.#lacksReserve = !this.#isReserved;
    this.#gate.open();
  }
}

/** Bytes that do not compress (xorshift32). A reserve of zeros could take no room at all. */
function noise(bytes: number): Uint8Array[] {
  const words = new Int32Array(Math.ceil(Math.min(bytes, NOISE_BYTES) / 4));
  let word = 1;
  for (let at = 0; at < words.length; at++) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[at] = word;
  }
  const parts: Uint8Array[] = [];
  for (let left = bytes; left > 0; left -= NOISE_BYTES)
    parts.push(new Uint8Array(words.buffer, 0, Math.min(left, NOISE_BYTES)));
  return parts;
}

/** Whether the disk was full and the operation can be repeated. */
export function isFull(thrown: unknown): boolean {
  return thrown instanceof DiskError && thrown.isFull;
}

export function* removeReserve(): Flow<void> {
  const result = yield* attempt({ kind: "unlink", file: RESERVE_FILE });
  if (result.kind === "done") yield* perform({ kind: "sync-dir" });
}
