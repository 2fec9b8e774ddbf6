// Stores checkpoints, and removes those that are no longer needed. A checkpoint is written under a
// temporary name, synced and renamed; then the directory is synced.

import { assert } from "../../base/assert.ts";
import { type LogIndex, NO_INDEX } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { bytesOf } from "../archive/archive.ts";
import type { Bounds } from "../bounds.ts";
import { isFull } from "../disk-space.ts";
import { type Flow, type FlowOperation, perform } from "../flow.ts";
import type { NewCheckpoint } from "../format/checkpoint.ts";
import { checkpointFile } from "../format/file-names.ts";
import { isBeyond, knownTrim, mayDrop, type Trimmed, trimmedIn } from "../retention/trimmed.ts";
import { removeIndex } from "../segment-files.ts";

import type { MaintenanceParts } from "./parts.ts";
import { storeCheckpoint } from "./store-checkpoint.ts";
import { later, type Trims } from "./trims.ts";

export class CheckpointWriter {
  /** Index of the newest requested checkpoint, durable or not. */
  newestIndex: LogIndex;
  /** The checkpoint that is to be written next. */
  waiting: NewCheckpoint | null = null;
  /** The newest checkpoint is corrupt, or too old for a snapshot. */
  isWanted = false;
  /** The archive waits for a checkpoint that covers the trim at this index. */
  trimIndex: LogIndex = NO_INDEX;
  readonly #parts: MaintenanceParts;
  readonly #bounds: Bounds;
  readonly #trims: Trims;
  /** The size of the last checkpoint since the opening. */
  #stateBytes = 0;
  /** What is trimmed according to the newest requested checkpoint, durable or not. */
  #asked: Trimmed;

  constructor(parts: MaintenanceParts, trims: Trims) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.#trims = trims;
    this.newestIndex = parts.checkpoints.newestIndex;
    this.#asked = trims.known;
  }

  /** Only the newest checkpoint matters, so at most one waits while another is being written. */
  request(checkpoint: NewCheckpoint): void {
    const { index } = checkpoint.at;
    assert(index >= this.newestIndex, "checkpoint went back", index, this.newestIndex);
    this.newestIndex = index;
    this.waiting = checkpoint;
    // The length of a tail is known only once it is written.
    if (checkpoint.tail === undefined) this.#noteSize(checkpoint.state.length);
    this.isWanted = false;
    this.#asked = trimmedIn(this.#parts.options, checkpoint.state);
  }

  #noteSize(stateBytes: number): void {
    this.#stateBytes = stateBytes;
    this.#parts.headroom.noteCheckpoint(stateBytes);
  }

  /** A received checkpoint at `at` will replace the log. */
  beginInstall(at: LogPoint): void {
    this.waiting = null;
    this.#asked = this.#trims.known;
    this.newestIndex = at.index;
  }

  /** Whether no snapshot or backup can be made until the next checkpoint. */
  get lacksCheckpoint(): boolean {
    return this.isWanted || !this.#trims.hasBase;
  }

  /** Whether a trim or a snapshot waits for a checkpoint, and none was requested. */
  get awaitsCheckpoint(): boolean {
    if (this.isWanted) return true;
    if (!isBeyond(this.#bounds.trimmed, this.#asked)) return false;
    const endOfFirst = this.#parts.archive.files[0]?.last ?? this.#parts.segments.endOfFirst;
    const freesSegment = endOfFirst !== null && mayDrop(this.#bounds.trimmed, endOfFirst);
    return freesSegment || !this.#trims.hasBase;
  }

  /**
   * A trim has freed space, so a checkpoint that found no room may fit now. A newer one cannot take
   * its place, because it may cover records that are not trimmed.
   */
  *maybeWriteAgain(checkpoint: NewCheckpoint): Flow<void> {
    const isWritten = checkpoint.at.index <= this.#parts.checkpoints.newestIndex;
    if (isWritten || this.#bounds.isInstalling || !this.#trims.freesSegment(checkpoint.at)) return;
    yield* this.write(checkpoint);
    this.#parts.signals.maintenanceIsDue();
  }

  *write(checkpoint: NewCheckpoint): Flow<void> {
    if (this.waiting === checkpoint) this.waiting = null;
    const { options, checkpoints, segments, hardState, archive, space } = this.#parts;
    const { at, state } = checkpoint;
    let stateBytes = null as number | null;
    const write = function* (): Flow<void> {
      // A start would no longer replay the entry that ended the absence.
      yield* archive.saveAbsence();
      stateBytes = yield* storeCheckpoint(checkpoint, options.tails);
    };
    try {
      // A whole reserve is used only for a checkpoint after which space can be freed. Segments that
      // begin in the reserve need theirs too, because the log can begin only at a checkpoint.
      if (this.#trims.freesSegment(at) || this.coversNewTrim(at))
        yield* this.#withAllRoom(at, write);
      else yield* space.lacksReserve ? space.withReserve(write) : write();
      if (stateBytes === null) return;
      if (checkpoint.tail !== undefined) this.#noteSize(stateBytes);
      checkpoints.add(at);
      // Entries up to here are never truncated.
      if (!this.#bounds.isInstalling) segments.release(at.index);
    } catch (thrown) {
      // Older checkpoints are enough until there is room, or until a trim needs this one.
      if (!isFull(thrown)) throw thrown;
      if (this.#bounds.isInstalling) return;
      this.waiting ??= checkpoint;
      yield* this.#trims.maybeNoteTrim();
      return;
    }
    // A trim of topics in the hard state counts only once a checkpoint has topics.
    if (!this.#bounds.isInstalling)
      this.#trims.known = knownTrim(options, state, hardState.current);
  }

  /**
   * Runs `write`, which stores the checkpoint `at` that a trim waits for. Entries may have used up
   * the reserve: a member that catches up writes all that stand before a trim. Then the index files
   * that are still in memory give way, or the disk would stay full of trimmed records for ever.
   */
  *#withAllRoom(at: LogPoint, write: () => Flow<void>): Flow<void> {
    const { space, segments } = this.#parts;
    try {
      return yield* space.withReserve(write);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
    }
    for (const segment of segments.ended) {
      // The writer may still truncate a later segment.
      if (segment.lastIndex > at.index) break;
      if (segment.hasIndexFile && !segment.isReleased) yield* removeIndex(segment);
    }
    yield* write();
  }

  coversNewTrim({ index }: LogPoint): boolean {
    return this.#parts.checkpoints.newestIndex < this.trimIndex && this.trimIndex <= index;
  }

  *removeSurplus(): Flow<void> {
    const { checkpoints, hardState } = this.#parts;
    // After the refill, the log may begin at one of these checkpoints again.
    if (this.#bounds.lacksStart) return;
    // Any checkpoint may have been the newest when a snapshot or backup began.
    if (this.#bounds.isPinned && this.#parts.archive.precedesLog) return;
    // Peers receive the checkpoint at the start of the log, so it is kept even if the first segment
    // begins before it.
    const starts = this.#possibleStarts.map((index) => later(index, this.#bounds.start.index));
    const surplus = checkpoints.takeSurplus(starts, this.earlier);
    if (surplus.length === 0) return;
    assert(
      surplus.every((index) => index < checkpoints.newestIndex),
      "the newest checkpoint stays",
    );
    // If a crash undoes a removal, the file is removed again later.
    yield* perform(...surplus.map((index) => unlink(checkpointFile(index))));
    if (!hardState.lacksRoom) return;
    // A trim must get this room before the entries that wait.
    yield* this.#trims.maybeNoteTrim();
    this.#parts.signals.maintenanceIsDue();
  }

  /**
   * The starts of the segments that keep a checkpoint. A member that catches up can fill its reserve
   * with segments and their checkpoints, until it can record neither a vote nor a trim. Those
   * checkpoints then give way; a later trim just frees these segments all at once.
   */
  get #possibleStarts(): readonly LogIndex[] {
    const { segments, hardState, space, options } = this.#parts;
    const isStuck = hardState.lacksRoom && space.isFull && !this.#bounds.isPinned;
    const inReserve = isStuck ? Math.ceil(space.reserve.wholeBytes / options.segmentBytesMax) : 0;
    return segments.startIndexes.slice(0, Math.max(1, segments.count - inReserve));
  }

  /** The checkpoints before the log that stay. They take little room, and none on a full disk. */
  get earlier(): readonly LogIndex[] {
    const { archive, checkpoints, options, space } = this.#parts;
    if (!archive.precedesLog || space.isFull || space.lacksReserve) return [];
    if (this.#parts.headroom.isUsedUp) return [];
    const bytesMax = Math.max(options.segmentBytesMax / 2, bytesOf(archive.files) / 16);
    return checkpoints.thinned(
      archive.origin.index,
      this.#bounds.start.index,
      bytesMax / this.#stateBytes,
    );
  }
}

export function unlink(file: string): FlowOperation {
  return { kind: "unlink", file };
}
