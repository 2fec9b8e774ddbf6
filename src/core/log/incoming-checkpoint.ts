// A checkpoint that is being received from another member. Its parts are written in order into a
// file of its own, which becomes the checkpoint's file once it is complete. This class tracks how
// much is written and limits the bytes that wait for the disk. The host decides what is installed,
// and maintenance.ts installs it.
//
// The progress is not recorded on disk, because the file's length shows it after a crash: a write
// never goes more than `bytesMax` bytes beyond what is synced, so all but the last `bytesMax` bytes
// are durable, and receiving continues there. The complete checkpoint is read back and verified
// before it is reported.

import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type Position } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import type { Sees } from "./context.ts";
import { isFull } from "./disk-space.ts";
import { attempt, type Flow, type FlowOperation, Mutex, perform, readAt, sizesOf } from "./flow.ts";
import {
  CHECKPOINT_HEADER_BYTES,
  type CheckpointHeader,
  decodeCheckpointHeader,
  encodeCheckpointHeader,
} from "./format/checkpoint.ts";
import { incomingFile, indexOfIncoming } from "./format/file-names.ts";
import type { LogEvent } from "./protocol.ts";
import { readCheckpoint } from "./recovery/checkpoint-files.ts";
import type { FileNames } from "./recovery/refusal.ts";
import { removeIndex } from "./segment-files.ts";

/**
 * Bytes that may wait for the disk, and bytes that may be written but not synced, unless the
 * options say otherwise.
 */
const INCOMING_BYTES_MAX = 1024 * 1024;

/** What was received before the directory was opened, and is durable. */
export interface Resumable {
  readonly base: CheckpointHeader;
  /** All bytes of the state before this position are there. */
  readonly position: number;
}

type IncomingCheckpointParts = Sees<"space" | "segments" | "checkpoints">;
type Received = Extract<LogEvent, { kind: "receive-base" }>;
type Forget = Extract<LogEvent, { kind: "forget-received" }>;

export class IncomingCheckpoint {
  readonly #parts: IncomingCheckpointParts;
  readonly #bytesMax: number;
  readonly #mutex = new Mutex();
  /** What is being received; null if nothing is. */
  #wanted: CheckpointHeader | null;
  /** The checkpoint that the file on disk belongs to; null without a file. */
  #begun: CheckpointHeader | null;
  /** The next bytes, in order; everything before them is written. */
  #waiting: FrozenBytes[] = [];
  #waitingBytes = 0;
  #writtenBytes: number;
  #syncedBytes: number;
  /** All bytes have arrived: once they are written, the checkpoint is verified. */
  #isAskedForAll = false;
  /** The received checkpoint, once it is verified. */
  #whole: CheckpointHeader | null = null;
  /** The checkpoint will be installed: from now on the file no longer belongs to this class. */
  #isClaimed = false;
  #isWorking = false;

  constructor(parts: IncomingCheckpointParts, resumable: Resumable | null) {
    this.#parts = parts;
    this.#bytesMax = parts.options.incomingBytesMax ?? INCOMING_BYTES_MAX;
    this.#wanted = resumable?.base ?? null;
    this.#begun = this.#wanted;
    this.#writtenBytes = resumable?.position ?? 0;
    this.#syncedBytes = this.#writtenBytes;
  }

  /** Index of the received checkpoint, complete or not; NO_INDEX if there is none. */
  get index(): LogIndex {
    return this.#isClaimed ? NO_INDEX : (this.#wanted?.at.index ?? NO_INDEX);
  }

  step(event: Received | Forget): void {
    if (this.#isClaimed) return;
    if (event.kind === "receive-base") this.#receive(event);
    else this.#switchTo(null);
    this.#maybeWork();
  }

  #receive({ base, position, bytes }: Received): void {
    if (this.#wanted === null || !isSame(this.#wanted, base)) this.#switchTo(base);
    const isNext = position === this.#writtenBytes + this.#waitingBytes && bytes.length > 0;
    if (isNext && this.#waitingBytes + bytes.length <= this.#bytesMax) {
      this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
    } else
      this.#parts.reports.next.received.push({ kind: "part", base, position: this.#writtenBytes });
    const all = this.#writtenBytes + this.#waitingBytes;
    assert(
      all <= base.stateBytes,
      "received more bytes than the checkpoint has",
      all,
      base.stateBytes,
    );
    this.#isAskedForAll ||= all === base.stateBytes;
  }

  /** The checkpoint received at `at` will be installed. Until then no other one replaces it. */
  claim(at: LogPoint): void {
    const index = this.#whole?.at.index ?? NO_INDEX;
    assert(index === at.index, "only what was received is installed", at.index, index);
    this.#isClaimed = true;
  }

  /** Runs `work`, which moves the claimed file; afterwards another checkpoint can be received. */
  *handOver(work: () => Flow<void>): Flow<void> {
    yield* this.#mutex.lock();
    assert(this.#isClaimed, "only a claimed checkpoint is moved");
    yield* work();
    this.#switchTo(null);
    this.#begun = null;
    this.#isClaimed = false;
    this.#mutex.unlock();
  }

  #switchTo(base: CheckpointHeader | null): void {
    if (this.#whole !== null && !this.#isClaimed) this.#withdrawWhole();
    this.#wanted = base;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#writtenBytes = 0;
    this.#syncedBytes = 0;
    this.#isAskedForAll = false;
    this.#whole = null;
  }

  /** The host may not have taken the report yet. It must not install a checkpoint that is gone. */
  #withdrawWhole(): void {
    const { received } = this.#parts.reports.next;
    received.splice(0, received.length, ...received.filter(({ kind }) => kind !== "whole"));
  }

  #maybeWork(): void {
    if (this.#isWorking) return;
    this.#isWorking = true;
    this.#parts.runner.start(this.#work(), this.#parts.failed);
  }

  *#work(): Flow<void> {
    yield* this.#mutex.lock();
    for (let isBusy = true; isBusy;) {
      const wanted = this.#wanted;
      try {
        isBusy = yield* this.#advance();
      } catch (thrown) {
        if (!isFull(thrown)) throw thrown;
        yield* this.#giveUp(wanted);
      }
    }
    this.#isWorking = false;
    this.#mutex.unlock();
  }

  /** Performs one step; false if there is nothing to do now. */
  *#advance(): Flow<boolean> {
    const wanted = this.#wanted;
    if (this.#isClaimed) return false;
    if (wanted !== this.#begun) yield* this.#begin(wanted);
    else if (wanted === null) return false;
    else if (this.#waiting.length > 0) yield* this.#writeWaiting(wanted);
    else if (this.#isAskedForAll) yield* this.#verify(wanted);
    else return false;
    return true;
  }

  /** Removes the previous file, and creates an empty one for the new checkpoint. */
  *#begin(wanted: CheckpointHeader | null): Flow<void> {
    if (this.#begun !== null) yield* perform(unlink(this.#begun));
    this.#begun = null;
    if (wanted === null) return;
    const create: FlowOperation = { kind: "create", file: incomingFile(wanted.at.index) };
    yield* this.#withAllRoom(create);
    this.#begun = wanted;
    yield* perform({ kind: "sync-dir" });
  }

  *#writeWaiting(wanted: CheckpointHeader): Flow<void> {
    const length = this.#waitingBytes;
    const file = incomingFile(wanted.at.index);
    const start = this.#writtenBytes;
    if (start + length > this.#syncedBytes + this.#bytesMax) {
      yield* perform({ kind: "sync", file });
      if (this.#wanted === wanted) this.#syncedBytes = start;
      return;
    }
    const isFirst = start === 0;
    const parts = isFirst ? [encodeCheckpointHeader(wanted), ...this.#waiting] : this.#waiting;
    const position = (isFirst ? 0 : CHECKPOINT_HEADER_BYTES + start) as Position;
    this.#waiting = [];
    const write: FlowOperation = { kind: "write-at", file, position, parts };
    yield* this.#withAllRoom(write);
    if (this.#wanted !== wanted) return;
    this.#waitingBytes -= length;
    this.#writtenBytes = start + length;
    this.#parts.reports.next.received.push({
      kind: "part",
      base: wanted,
      position: this.#writtenBytes,
    });
  }

  /**
   * Performs an operation that needs room. If the reserve is used up, it deletes the files of
   * indexes that are still in memory. A trim frees only segments that a checkpoint covers, so the
   * disk stays full without this checkpoint.
   */
  *#withAllRoom(operation: FlowOperation): Flow<void> {
    const { space, segments, checkpoints } = this.#parts;
    try {
      yield* space.withReserve(() => perform(operation));
      return;
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
    }
    for (const segment of segments.ended) {
      // The log may have changed since the last removal. Covered segments belong to maintenance.ts.
      const isEnded = segments.has(segment) && segment !== segments.active;
      const isCovered = segment.isReleased || segment.lastIndex <= checkpoints.newestIndex;
      if (isEnded && !isCovered && segment.hasIndexFile) yield* removeIndex(segment);
    }
    yield* perform(operation);
  }

  /** Synced first, because installing it only renames the file; then read back from the disk. */
  *#verify(wanted: CheckpointHeader): Flow<void> {
    const file = incomingFile(wanted.at.index);
    yield* perform({ kind: "sync", file });
    const checkpoint = yield* readCheckpoint(file, this.#parts.options);
    if (this.#wanted !== wanted || this.#isClaimed) return;
    this.#isAskedForAll = false;
    if (checkpoint === null) {
      this.#switchTo(null);
      this.#parts.reports.next.received.push({ kind: "broken", base: wanted });
      return;
    }
    this.#whole = wanted;
    this.#parts.reports.next.received.push({
      kind: "whole",
      base: wanted,
      state: checkpoint.state,
    });
  }

  /** The disk has no room for it, even without the reserve and the index files. */
  *#giveUp(wanted: CheckpointHeader | null): Flow<void> {
    if (this.#begun !== null) yield* attempt(unlink(this.#begun));
    this.#begun = null;
    if (wanted === null || this.#wanted !== wanted) return;
    this.#switchTo(null);
    this.#parts.reports.next.received.push({ kind: "broken", base: wanted });
  }

  checkBounds(): void {
    const bytes = this.#waiting.reduce((sum, part) => sum + part.length, 0);
    assert(bytes <= this.#waitingBytes, "waiting parts of a checkpoint are counted", bytes);
  }
}

function isSame(a: CheckpointHeader, b: CheckpointHeader): boolean {
  const isOfOnePlace = a.at.index === b.at.index && a.at.term === b.at.term;
  return isOfOnePlace && a.stateCrc === b.stateCrc && a.stateBytes === b.stateBytes;
}

function unlink({ at }: CheckpointHeader): FlowOperation {
  return { kind: "unlink", file: incomingFile(at.index) };
}

/**
 * A partly received checkpoint that can be continued; it must be newer than the newest complete
 * one.
 */
export function* findIncoming(
  files: FileNames,
  newestIndex: LogIndex,
  bytesMax = INCOMING_BYTES_MAX,
): Flow<Resumable | null> {
  for (const file of files) {
    const index = indexOfIncoming(file) ?? NO_INDEX;
    if (index <= newestIndex) continue;
    const [bytes = 0] = yield* sizesOf(file);
    const durable = bytes - bytesMax - CHECKPOINT_HEADER_BYTES;
    if (durable <= 0) continue;
    const base = decodeCheckpointHeader(yield* readAt(file, 0, CHECKPOINT_HEADER_BYTES));
    if (base?.at.index !== index) continue;
    return { base, position: Math.min(durable, base.stateBytes) };
  }
  return null;
}
