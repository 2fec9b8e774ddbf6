// All changes of the directory other than writing entries: stores checkpoints and removes old ones,
// trims the log, and replaces the whole log by a received checkpoint.
//
// One flow at a time works here, so that a crash interrupts one change at most:
// - A checkpoint is written under a temporary name, synced and renamed; then the directory is
//   synced.
// - A trim waits until a durable checkpoint includes it, because the next opening would otherwise
//   miss the removed records. On a full disk it is enough that the hard state records it, which
//   needs no more room. The log then begins at a durable checkpoint. Segments are removed from the
//   oldest on, with the directory synced after each, so that what is left is always a log.
// - An installation renames the received checkpoint (incoming-checkpoint.ts) to a name that makes
//   all other files obsolete: this is the commit point. Then it removes them, creates an empty
//   segment, sets the hard state's durable index back, and gives the checkpoint its normal name.
//   After a crash, opening completes it.

import { assert } from "../base/assert.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { Fault } from "../base/faults.ts";
import { type LogIndex, NO_INDEX } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import { type Archive, bytesOf, ifRoom } from "./archive/archive.ts";
import { FROM_ZERO } from "./archive/summary.ts";
import type { Bounds } from "./bounds.ts";
import type { LogContext } from "./context.ts";
import { isFull } from "./disk-space.ts";
import { DiskError, type Flow, Gate, type Operation, perform } from "./flow.ts";
import type { Catalogue } from "./format/catalogue.ts";
import { type Checkpoint, type CheckpointHeader, encodeCheckpoint } from "./format/checkpoint.ts";
import { checkpointFile, incomingFile, installFile } from "./format/file-names.ts";
import type { HardStateSlot } from "./format/hard-state.ts";
import { encodeTopicFile } from "./format/topic-file.ts";
import type { Headroom } from "./headroom.ts";
import type { IncomingCheckpoint } from "./incoming-checkpoint.ts";
import type { LogEvent, LogOptions } from "./protocol.ts";
import { readCheckpoint, readState, verifyCheckpoint } from "./recovery/checkpoint-files.ts";
import { type Refill, removeSegments } from "./repair/refill.ts";
import { replaceFile } from "./replace-file.ts";
import {
  advanced,
  isBeyond,
  isTrimmed,
  knownTrim,
  lesser,
  mayDrop,
  NO_TOPICS,
  type Trimmed,
  trimmedIn,
  UNTRIMMED,
} from "./retention/trimmed.ts";
import { Segment } from "./segment.ts";
import {
  createFiles,
  dropFiles,
  mapIndex,
  removeIndex,
  removeUnfinished,
  saveIndexes,
} from "./segment-files.ts";
import type { Segments } from "./segments.ts";

interface MaintenanceParts extends Omit<LogContext, "lifecycle" | "resident"> {
  readonly archive: Archive;
  readonly catalogue: Pick<Catalogue, "update">;
  readonly headroom: Headroom;
  readonly incoming: Pick<IncomingCheckpoint, "claim" | "handOver">;
  readonly refill: Pick<Refill, "trim" | "giveUp">;
}

/** What the opening has found. */
interface Found {
  /** What is trimmed according to the newest checkpoint and the hard state. */
  readonly trimmed: Trimmed;
  /**
   * Segments up to here exist although the log begins later and lacks nothing: a trim removed them
   * from the log, but may not be committed yet. Their files are removed once it is. Null if there
   * are none.
   */
  readonly oldSegments: LogPoint | null;
}

type BasePartRequest = Extract<LogEvent, { kind: "read-base-part" }>;

export class Maintenance {
  readonly #parts: MaintenanceParts;
  readonly #bounds: Bounds;
  #newestIndex: LogIndex;
  #nextCheckpoint: Checkpoint | null = null;
  /** The size of the last checkpoint since the opening. */
  #stateBytes = 0;
  /** What is trimmed according to the newest durable checkpoint and the hard state. */
  #known: Trimmed;
  /** The trim that was last written to the hard state. */
  #noted: Trimmed | null = null;
  /** What is trimmed according to the newest requested checkpoint, durable or not. */
  #asked: Trimmed;
  /** The archive waits for a checkpoint that covers the trim at this index. */
  #trimIndex = NO_INDEX;
  #isWorking = false;
  #oldSegments: LogPoint | null;
  /** Something was requested since the flow last checked. */
  #hasWork = false;
  /** The newest checkpoint is corrupt, or too old for a snapshot. */
  #isCheckpointWanted = false;
  /** Opened when an installation is complete. */
  readonly #installed = new Gate();
  #isReplacing = false;

  constructor(parts: MaintenanceParts, found: Found) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.#newestIndex = parts.checkpoints.newestIndex;
    this.#known = found.trimmed;
    this.#asked = found.trimmed;
    this.#oldSegments = found.oldSegments;
  }

  /** Index of the newest requested checkpoint, durable or not; nothing before it is truncated. */
  get newestIndex(): LogIndex {
    return this.#newestIndex;
  }

  /** Whether an installation is past its commit point. The active segment may have no files yet. */
  get isReplacing(): boolean {
    return this.#isReplacing;
  }

  get isWorking(): boolean {
    return this.#isWorking;
  }

  /** The archive has taken the entries up to `end`. */
  adopted(end: LogPoint): void {
    if (end.index > this.#bounds.start.index) this.#moveStart(end);
    this.wake();
  }

  #moveStart(base: LogPoint): void {
    const { reports, termRuns, corruptEntries, signals } = this.#parts;
    this.#bounds.start = base;
    reports.next.trimmed = { base };
    termRuns.trim(base.index);
    corruptEntries.forget((index) => index <= base.index);
    signals.filesChanged();
  }

  /** Whether no snapshot or backup can be made until the next checkpoint. */
  get lacksCheckpoint(): boolean {
    return this.#isCheckpointWanted || !this.#hasBase;
  }

  /** Whether a trim or a snapshot waits for a checkpoint, and none was requested. */
  get awaitsCheckpoint(): boolean {
    if (this.#isCheckpointWanted) return true;
    if (!isBeyond(this.#bounds.trimmed, this.#asked)) return false;
    const endOfFirst = this.#parts.archive.files[0]?.last ?? this.#parts.segments.endOfFirst;
    const freesSegment = endOfFirst !== null && mayDrop(this.#bounds.trimmed, endOfFirst);
    return freesSegment || !this.#hasBase;
  }

  /** Only the newest checkpoint matters, so at most one waits while another is being written. */
  checkpoint(checkpoint: Checkpoint): void {
    const { index } = checkpoint.at;
    assert(index >= this.#newestIndex, "checkpoint went back", index, this.#newestIndex);
    this.#newestIndex = index;
    this.#nextCheckpoint = checkpoint;
    this.#stateBytes = checkpoint.state.length;
    this.#parts.headroom.checkpointBytes = this.#stateBytes;
    this.#isCheckpointWanted = false;
    this.#asked = trimmedIn(this.#parts.options, checkpoint.state);
    this.wake();
  }

  /** Removes segments with only trimmed records, now or once a checkpoint allows it. */
  trim({ before, keptFrom }: Extract<LogEvent, { kind: "trim" }>): void {
    const { offset, keptFrom: last } = this.#bounds.trimmed;
    const isFurther = keptFrom !== undefined && (last === NO_TOPICS || keptFrom > last);
    if (before <= offset && !isFurther) return;
    this.#bounds.trimmed = { offset: later(before, offset), keptFrom: isFurther ? keptFrom : last };
    this.#parts.refill.trim(this.#bounds.trimmed);
    this.wake();
  }

  forgetTrims(): void {
    this.#bounds.trimmed = UNTRIMMED;
  }

  /**
   * Delays trims that would remove entries from `from` on. Readers see a trim at the same place on
   * every member; only its files may be removed later on some.
   */
  pin(from: LogIndex | null): void {
    this.#bounds.pinnedFrom = from;
    if (isTrimmed(this.#bounds.trimmed)) this.wake();
  }

  /** An installation at `at` was requested: work that has not begun is dropped. */
  beginInstall(at: LogPoint): void {
    this.#parts.incoming.claim(at);
    this.#parts.archive.beginInstall(at);
    this.#parts.refill.giveUp();
    this.#parts.space.stalledSnapshot = null;
    this.#bounds.installations++;
    this.#nextCheckpoint = null;
    this.#bounds.trimmed = UNTRIMMED;
    this.#known = trimmedIn(this.#parts.options, null);
    this.#asked = this.#known;
    this.#newestIndex = at.index;
    this.#bounds.start = at;
  }

  readBase(readId: number): void {
    this.#parts.runner.start(this.#readBase(readId), ({ fault }) => {
      this.#parts.reports.next.bases.push({ kind: "failed", readId, fault });
    });
  }

  /** A part of the checkpoint that `readBase` has named. */
  readBasePart({ readId, index, position, length }: BasePartRequest): void {
    const flow = function* (this: Maintenance): Flow<void> {
      const bytes = yield* readState(checkpointFile(index), position, length);
      this.#parts.reports.next.bases.push({ kind: "part", readId, position, bytes });
    };
    this.#parts.runner.start(flow.call(this), ({ fault }) => {
      this.#parts.reports.next.bases.push({ kind: "failed", readId, fault });
    });
  }

  /**
   * The disk is full: a trim that waits for a checkpoint continues without it, and a checkpoint
   * that would free a segment is tried again.
   */
  retry(): void {
    if (isBeyond(this.#bounds.trimmed, this.#known)) this.wake();
    const { archive, hardState } = this.#parts;
    if (!this.#isWorking && (hardState.lacksRoom || archive.hasTrimmed(this.#removable)))
      this.wake();
    const waiting = this.#nextCheckpoint;
    if (waiting !== null && !this.#isWorking && this.#freesSegment(waiting.at)) this.wake();
  }

  /** The first checkpoint that covers this trim may use the reserve, also if it has failed before. */
  prioritize(trimIndex: LogIndex): void {
    this.#trimIndex = trimIndex;
    const waiting = this.#nextCheckpoint;
    if (waiting !== null && this.#coversNewTrim(waiting.at)) this.wake();
  }

  /** A new segment has begun. The one before can be removed if all its records are trimmed. */
  rolled(): void {
    const { segments, checkpoints } = this.#parts;
    if (segments.first.lastIndex <= this.#bounds.start.index) this.wake();
    // While there was one segment only, it was not worth moving the start to the newest checkpoint.
    else if (segments.count === 2 && segments.first.lastIndex <= checkpoints.newestIndex) {
      if (isTrimmed(this.#removable)) this.wake();
    }
  }

  /** Looks for anything to save or to remove. A pending installation comes first. */
  wake(): void {
    this.#hasWork = true;
    if (this.#isWorking || this.#bounds.isInstalling) return;
    this.#isWorking = true;
    this.#parts.runner.start(this.#work(), this.#parts.failed);
  }

  *#work(): Flow<void> {
    yield* this.#parts.mutex.lock();
    while (this.#hasWork && !this.#bounds.isInstalling) {
      this.#hasWork = false;
      yield* ifRoom(this.#parts.archive.saveAbsence());
      const checkpoint = this.#nextCheckpoint;
      if (checkpoint !== null) yield* this.#writeCheckpoint(checkpoint);
      if (this.#parts.space.isFull) yield* this.#maybeNoteTrim();
      yield* this.#parts.archive.trim(this.#removable);
      const start = this.#bounds.start;
      const base = yield* this.#nextBase();
      if (base !== null) yield* this.#beginAt(base);
      yield* this.#dropTrimmed();
      if (!this.#bounds.isInstalling) yield* this.#removeRemains();
      if (!this.#bounds.isInstalling) yield* this.#removeSurplus();
      if (checkpoint !== null && this.#bounds.start !== start)
        yield* this.#maybeWriteAgain(checkpoint);
      if (!this.#bounds.isInstalling) yield* this.#parts.catalogue.update();
      if (!this.#bounds.isInstalling) yield* this.#saveCaches();
    }
    this.#isWorking = false;
    this.#parts.mutex.unlock();
  }

  /** Writes indexes and tables that are only in memory to their files, if there is room. */
  *#saveCaches(): Flow<void> {
    const { segments, checkpoints } = this.#parts;
    const { newestIndex } = checkpoints;
    if (segments.ended.some(({ hasIndexFile }) => !hasIndexFile)) {
      yield* saveIndexes(segments.ended, newestIndex);
      segments.release(newestIndex);
    }
    // What is left of a released reserve is needed for trims.
    if (!this.#parts.space.lacksReserve) yield* saveTopics(segments, this.#parts.headroom);
  }

  /**
   * A trim has freed space, so a checkpoint that found no room may fit now. A newer one cannot take
   * its place, because it may cover records that are not trimmed.
   */
  *#maybeWriteAgain(checkpoint: Checkpoint): Flow<void> {
    const isWritten = checkpoint.at.index <= this.#parts.checkpoints.newestIndex;
    if (isWritten || this.#bounds.isInstalling || !this.#freesSegment(checkpoint.at)) return;
    yield* this.#writeCheckpoint(checkpoint);
    this.#hasWork = true;
  }

  *#writeCheckpoint(checkpoint: Checkpoint): Flow<void> {
    if (this.#nextCheckpoint === checkpoint) this.#nextCheckpoint = null;
    const { options, checkpoints, segments, hardState, archive, space } = this.#parts;
    const { at, state } = checkpoint;
    const write = function* (): Flow<void> {
      // A start would no longer replay the entry that ended the absence.
      yield* archive.saveAbsence();
      yield* replaceFile(checkpointFile(at.index), encodeCheckpoint(checkpoint));
    };
    try {
      // A whole reserve is used only for a checkpoint after which space can be freed. Segments that
      // begin in the reserve need theirs too, because the log can begin only at a checkpoint.
      if (this.#freesSegment(at) || this.#coversNewTrim(at)) yield* this.#withAllRoom(at, write);
      else yield* space.lacksReserve ? space.withReserve(write) : write();
      checkpoints.add(at);
      // Entries up to here are never truncated.
      if (!this.#bounds.isInstalling) segments.release(at.index);
    } catch (thrown) {
      // Older checkpoints are enough until there is room, or until a trim needs this one.
      if (!isFull(thrown)) throw thrown;
      if (this.#bounds.isInstalling) return;
      this.#nextCheckpoint ??= checkpoint;
      yield* this.#maybeNoteTrim();
      return;
    }
    // A trim of topics in the hard state counts only once a checkpoint has topics.
    if (!this.#bounds.isInstalling) this.#known = knownTrim(options, state, hardState.current);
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

  /**
   * Records the trim in the hard state. On a full disk there may be no room for a checkpoint, or
   * the entry that trims may wait for the very room that the trim frees.
   */
  *#maybeNoteTrim(): Flow<void> {
    const trimmed = this.#bounds.trimmed;
    if (!isBeyond(trimmed, this.#known) || this.#bounds.isInstalling) return;
    if (trimmed === this.#noted) return;
    try {
      yield* this.#parts.hardState.put((current) => withTrim(current, trimmed));
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      return;
    }
    this.#noted = trimmed;
    if (!this.#bounds.isInstalling) this.#known = advanced(this.#known, trimmed);
  }

  /** Whether a segment that is not needed could be removed if the log began after `at`. */
  #freesSegment(at: LogPoint): boolean {
    const { segments } = this.#parts;
    if (!mayDrop(this.#bounds.trimmed, at) || this.#isPinned(at)) return false;
    return segments.count > 1 && segments.first.lastIndex <= at.index;
  }

  #coversNewTrim({ index }: LogPoint): boolean {
    return this.#parts.checkpoints.newestIndex < this.#trimIndex && this.#trimIndex <= index;
  }

  /** The part of the trim that the next opening will know of. */
  get #removable(): Trimmed {
    return lesser(this.#bounds.trimmed, this.#known);
  }

  /**
   * The checkpoint at which the log should begin next. Moving the start is worth it if a segment
   * can then be removed, or if no checkpoint covers what is before the log, as can happen after an
   * opening. Otherwise null.
   */
  *#nextBase(): Flow<LogPoint | null> {
    const { checkpoints, segments } = this.#parts;
    const removable = this.#removable;
    // While nothing is trimmed, control entries before the first record are kept, too.
    if (!isTrimmed(removable) || this.#bounds.isInstalling) return null;
    const base = yield* checkpoints.lastBetween(
      this.#bounds.start,
      removable,
      this.#bounds.pinnedFrom,
    );
    if (base === null) return null;
    const freesSegment = segments.count > 1 && segments.first.lastIndex <= base.index;
    return freesSegment || !this.#hasBase ? base : null;
  }

  get #hasBase(): boolean {
    if (this.#parts.archive.precedesLog) return true;
    return this.#bounds.start.index === 0 || this.#parts.checkpoints.has(this.#bounds.start.index);
  }

  *#beginAt(base: LogPoint): Flow<void> {
    const { checkpoints, options } = this.#parts;
    // From here on the log depends on this file alone.
    const isWhole = (yield* verifyCheckpoint(checkpointFile(base.index), options.sizes)) !== null;
    // Entries may have been pinned while the checkpoint was read.
    if (this.#bounds.isInstalling || this.#isPinned(base)) return;
    if (!isWhole) {
      checkpoints.drop(base.index);
      this.#hasWork = true;
      return;
    }
    // Everything before the new start is trimmed, including any entries that the log has lost.
    this.#parts.refill.giveUp();
    this.#moveStart(base);
  }

  /**
   * Removes the segments before the start of the log. One of them may have been the last segment
   * until now, because a trim can overtake the creation of the next one.
   */
  *#dropTrimmed(): Flow<void> {
    const { segments, space, corruptEntries } = this.#parts;
    while (!this.#bounds.isInstalling && segments.count > 1 && this.#hasBase) {
      if (segments.first.lastIndex > this.#bounds.start.index) break;
      // A search that was under way may have found corrupt entries since the start has moved.
      corruptEntries.forget((index) => index <= segments.first.lastIndex);
      const dropped = segments.shift();
      assert(segments.first.before.index <= this.#bounds.start.index, "the start of the log stays");
      yield* dropFiles(dropped);
      space.retry();
    }
  }

  /** Whether a log that begins after `base` would lack pinned entries. */
  #isPinned({ index }: LogPoint): boolean {
    const { pinnedFrom } = this.#bounds;
    return pinnedFrom !== null && (index >= pinnedFrom || this.#parts.archive.precedesLog);
  }

  *#removeRemains(): Flow<void> {
    const oldSegments = this.#oldSegments;
    if (oldSegments === null || !mayDrop(this.#bounds.trimmed, oldSegments)) return;
    this.#oldSegments = null;
    this.#parts.segments.assertAfter(oldSegments.index);
    yield* removeSegments((base) => base <= oldSegments.index);
  }

  *#removeSurplus(): Flow<void> {
    const { checkpoints, hardState } = this.#parts;
    // After the refill, the log may begin at one of these checkpoints again.
    if (this.#bounds.lacksStart) return;
    // Any checkpoint may have been the newest when a snapshot or backup began.
    if (this.#bounds.isPinned && this.#parts.archive.precedesLog) return;
    // Peers receive the checkpoint at the start of the log, so it is kept even if the first segment
    // begins before it.
    const starts = this.#possibleStarts.map((index) => later(index, this.#bounds.start.index));
    const surplus = checkpoints.takeSurplus(starts, this.#earlier);
    if (surplus.length === 0) return;
    assert(
      surplus.every((index) => index < checkpoints.newestIndex),
      "the newest checkpoint stays",
    );
    // If a crash undoes a removal, the file is removed again later.
    yield* perform(...surplus.map((index) => unlink(checkpointFile(index))));
    if (!hardState.lacksRoom) return;
    // A trim must get this room before the entries that wait.
    yield* this.#maybeNoteTrim();
    this.#hasWork = true;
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
  get #earlier(): readonly LogIndex[] {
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

  /** Replaces the whole log by the checkpoint received at `at`; returns when that is durable. */
  *install(at: LogPoint): Flow<void> {
    const { options, segments, checkpoints, hardState, space, incoming } = this.#parts;
    yield* this.#parts.mutex.lock();
    yield* incoming.handOver(() =>
      space.retryUntilRoom(() => space.withReserve(() => voidAllBut(at.index))),
    );
    yield* perform({ kind: "sync-dir" });
    // A search that was under way may have found corrupt entries since the request.
    this.#parts.corruptEntries.forget((index) => index <= at.index);
    // The old segments leave the list before their files go, so that nothing reads them any more.
    const segment = new Segment(at);
    this.#isReplacing = true;
    for (const old of segments.reset(segment).reverse()) yield* dropFiles(old);
    // Files from before a loss would take the room of the new log.
    yield* removeSegments((base) => base <= at.index);
    yield* perform(...checkpoints.list().map((index) => unlink(checkpointFile(index))));
    yield* this.#parts.archive.install(at);
    const isStart = this.#parts.archive.manifest.end.index !== at.index;
    yield* space.retryUntilRoom(() =>
      space.withReserve(() => createFirst(segment, options, isStart)),
    );
    const durableIndex = at.index;
    yield* space.retryUntilRoom(() => hardState.put((current) => ({ ...current, durableIndex })));
    yield* finishInstall(at.index);
    yield* mapIndex(segment);
    checkpoints.reset(at.index);
    this.#isReplacing = false;
    this.#bounds.installations--;
    space.retry();
    this.#parts.mutex.unlock();
    this.#installed.open();
    this.wake();
  }

  /** The newest checkpoint, which knows of the trims that the archive has followed. */
  *#readNewest(readId: number): Flow<boolean> {
    const { archive, checkpoints, options, reports } = this.#parts;
    if (this.#bounds.isInstalling || !archive.precedesLog) return false;
    const file = checkpointFile(checkpoints.newestIndex);
    const checkpoint = yield* readCheckpoint(file, options.sizes);
    if (checkpoint === null) {
      this.#isCheckpointWanted = true;
      throw new DiskError(unreadable(file));
    }
    const { at, state } = checkpoint;
    if (archive.summary.asOf > this.#newestIndex) this.#isCheckpointWanted = true;
    const base = { at, stateBytes: state.length, stateCrc: crc32c(state) };
    const earlier: CheckpointHeader[] = [];
    // After the first checkpoint in the log, the entries give every state.
    const first = checkpoints.list().find((index) => index >= this.#bounds.start.index) ?? at.index;
    for (const index of [...this.#earlier, first]) {
      const header = index < at.index ? yield* ifIntact(index, options) : null;
      if (header !== null) earlier.push(header);
    }
    const frames = {
      summary: archive.summary,
      startOf: options.startsIn?.(state) ?? FROM_ZERO,
      earlier,
    };
    reports.next.bases.push({ kind: "base", readId, base, frames });
    return true;
  }

  *#readBase(readId: number): Flow<void> {
    for (;;) {
      // An installation moves the start at once. Its checkpoint gets its name much later.
      while (this.#bounds.isInstalling) yield this.#installed;
      const { archive } = this.#parts;
      if (archive.precedesLog || archive.isCommitting) {
        if (yield* archive.locked(() => this.#readNewest(readId))) return;
        continue;
      }
      // A checkpoint alone would leave out the records before it.
      if (archive.manifest.end.index > 0 && this.#bounds.lacksStart)
        throw new DiskError({ code: "not-serving", state: "mending" });
      const start = this.#bounds.start;
      if (start.index === 0) {
        this.#parts.reports.next.bases.push({ kind: "none", readId });
        return;
      }
      const file = checkpointFile(start.index);
      if (!this.#hasBase) {
        // Waits for the running flow, which may be about to find a base.
        yield* this.#parts.mutex.lock();
        this.#parts.mutex.unlock();
        if (this.#hasBase) continue;
        throw new DiskError(unreadable(file));
      }
      let base: CheckpointHeader | null = null;
      try {
        base = yield* verifyCheckpoint(file, this.#parts.options.sizes);
      } catch (thrown) {
        // It was removed meanwhile, because the log begins later now.
        if (thrown instanceof DiskError && this.#bounds.start !== start) continue;
        throw thrown;
      }
      // A later checkpoint cannot replace it, because a peer that began there would lack records
      // that are not trimmed.
      if (base === null) throw new DiskError(unreadable(file));
      this.#parts.reports.next.bases.push({ kind: "base", readId, base });
      return;
    }
  }
}

/** An earlier note may go further, for a trim that was lost after its files were removed. */
function withTrim(slot: HardStateSlot, { offset, keptFrom }: Trimmed): HardStateSlot {
  const noted = { ...slot, trimOffset: later(offset, slot.trimOffset ?? offset) };
  if (keptFrom === NO_TOPICS) return noted;
  return { ...noted, keptFrom: later(keptFrom, slot.keptFrom ?? keptFrom) };
}

/** Moves tables from memory to their files. If the disk is nearly full, they stay in memory. */
function* saveTopics(segments: Segments, headroom: Headroom): Flow<void> {
  for (const segment of segments.withUnsavedTopics) {
    const { topics, topicName } = segment;
    if (topics === null) continue;
    // With a block for each partition, a table can be as large as its segment.
    const table = encodeTopicFile(topics, segment);
    if (!headroom.takeForCache(table.length)) return;
    try {
      yield* replaceFile(topicName, [table]);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      return;
    }
    segment.hasTopicFile = true;
    segment.topics = null;
  }
}

function* ifIntact(index: LogIndex, { sizes }: LogOptions): Flow<CheckpointHeader | null> {
  try {
    return yield* verifyCheckpoint(checkpointFile(index), sizes);
  } catch (thrown) {
    if (thrown instanceof DiskError) return null;
    throw thrown;
  }
}

/** Leaves no file if the disk is full. */
function* createFirst(segment: Segment, options: LogOptions, isStart: boolean): Flow<void> {
  try {
    yield* perform(...createFiles(segment, options, isStart));
  } catch (thrown) {
    if (isFull(thrown)) yield* removeUnfinished(segment);
    throw thrown;
  }
}

function* voidAllBut(index: LogIndex): Flow<void> {
  yield* perform({ kind: "rename", from: incomingFile(index), to: installFile(index) });
}

function unreadable(file: string): Fault {
  return { code: "damaged", file, position: 0, what: "the base checkpoint cannot be read" };
}

function later<Place extends number>(one: Place, other: Place): Place {
  return one > other ? one : other;
}

function unlink(file: string): Operation {
  return { kind: "unlink", file };
}

/**
 * The last steps of an installation: sync the directory, and give the checkpoint its normal name.
 */
export function* finishInstall(index: LogIndex): Flow<void> {
  yield* perform({ kind: "sync-dir" });
  yield* perform({ kind: "rename", from: installFile(index), to: checkpointFile(index) });
  yield* perform({ kind: "sync-dir" });
}
