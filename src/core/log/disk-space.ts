// Handles a full disk. An operation that finds no room waits here, if nothing depends on it yet,
// and is repeated after a while or when segments were removed. This class also decides when to use
// the reserve (reserve.ts), so that there is room to write a checkpoint, to trim, and to stop
// cleanly. Until the reserve is whole again, records wait, because the little space that a trim
// frees is needed for the next trim.
//
// On a copy-on-write file system, such as btrfs or ZFS, overwriting needs room too. So every write
// that an election or a trim waits for may use the reserve, even if it does not grow its file.

import type { LogIndex } from "../base/ids.ts";
import { DiskError, type Flow, FlowGate } from "./flow.ts";
import { Reserve } from "./reserve.ts";

export class DiskSpace {
  readonly #reserve: Reserve;
  readonly #gate = new FlowGate();
  /** Opened when the reserve has shrunk, or an attempt to restore it has ended. */
  readonly #changed = new FlowGate();
  #isFull = false;
  /** Flows that wait for room. They are only tried again while the disk counts as full. */
  #waiterCount = 0;
  #isScarce = false;
  #mayMakeReserve = true;
  #lacksReserve = false;
  /** Flows that work in the room of the reserve. A new reserve would take it from them. */
  #userCount = 0;
  #waits = () => {};
  /** The snapshot whose frames found no room, for as long as the log needs it or a later one. */
  stalledSnapshot: LogIndex | null = null;
  /** The records that have been written into the room of the reserve since it was released. */
  recordBytesInReserve = 0;

  /** With `reserveBytes` 0 there is no reserve. The opening has found `foundBytes` of it. */
  constructor(reserveBytes: number, foundBytes: number) {
    this.#reserve = new Reserve(reserveBytes, foundBytes);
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
   * The reserve is not whole, and there is no room to restore it. Only entries that free space may
   * be written.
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

  get reserve(): Pick<Reserve, "bytes" | "wholeBytes" | "isWhole" | "isChanging"> {
    return this.#reserve;
  }

  /** Whether the reserve is not whole, and there may be room for it now. */
  get wantsReserve(): boolean {
    const { bytes, wholeBytes, isChanging } = this.#reserve;
    return bytes < wholeBytes && !isChanging && this.#userCount === 0 && this.#mayMakeReserve;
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

  /** Runs `work` again and again until there is room for it. */
  *retryUntilRoom<Result>(work: () => Flow<Result>): Flow<Result> {
    for (;;) {
      try {
        const result = yield* work();
        this.#isFull = false;
        return result;
      } catch (thrown) {
        if (!isFull(thrown)) throw thrown;
      }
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
    this.#reserve.resetStep();
  }

  /** Runs `work`. While there is no room for it, releases more of the reserve and runs it again. */
  *withReserve<Result>(work: () => Flow<Result>): Flow<Result> {
    let isUser = false;
    try {
      for (;;) {
        try {
          return yield* work();
        } catch (thrown) {
          if (!isFull(thrown)) throw thrown;
          if (!isUser) this.#userCount++;
          isUser = true;
          if (!(yield* this.releaseReserve())) throw thrown;
        }
      }
    } finally {
      if (isUser && --this.#userCount === 0) this.#reserve.resetStep();
    }
  }

  /** Releases one step of the reserve; false if nothing is left of it. */
  *releaseReserve(): Flow<boolean> {
    const reserve = this.#reserve;
    // The change may be why there was no room, so the caller first tries again after it.
    if (reserve.isChanging) {
      yield this.#changed;
      return true;
    }
    if (reserve.bytes === 0) return false;
    this.#lacksReserve = true;
    // Nothing has freed space yet.
    this.#mayMakeReserve = false;
    yield* reserve.shrink();
    this.#changed.open();
    return true;
  }

  /** Makes the reserve whole if there is room for it. */
  *makeReserve(): Flow<void> {
    if (!this.wantsReserve) return;
    this.#mayMakeReserve = false;
    yield* this.#reserve.restore();
    if (this.#reserve.isWhole) this.recordBytesInReserve = 0;
    this.#lacksReserve = !this.#reserve.isWhole;
    this.#changed.open();
    this.#gate.open();
  }
}

/** Whether the disk was full and the operation can be repeated. */
export function isFull(thrown: unknown): boolean {
  return thrown instanceof DiskError && thrown.isFull;
}
