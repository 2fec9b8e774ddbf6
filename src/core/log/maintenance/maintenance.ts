// Makes all changes of the directory other than writing entries. One flow at a time works here, so
// that a crash interrupts one change at most. checkpoint-writer.ts and trims.ts have its usual steps.
//
// An installation replaces the whole log by a received checkpoint (incoming-checkpoint.ts). It renames
// that to a name that makes all other files obsolete: this is the commit point. Then it removes them,
// creates an empty segment, sets the hard state's durable index back, and gives the checkpoint its
// normal name. After a crash, opening completes it.

import type { LogIndex } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { ifRoom } from "../archive/archive.ts";
import type { Bounds } from "../bounds.ts";
import { isFull } from "../disk-space.ts";
import { type Flow, perform } from "../flow.ts";
import type { NewCheckpoint } from "../format/checkpoint.ts";
import { checkpointFile, incomingFile, installFile } from "../format/file-names.ts";
import { encodeTopicFile } from "../format/topic-file.ts";
import type { Headroom } from "../headroom.ts";
import type { LogEvent, LogOptions } from "../protocol.ts";
import { removeSegments } from "../repair/refill.ts";
import { replaceFile } from "../replace-file.ts";
import { isBeyond, isTrimmed, NO_TOPICS, trimmedIn, UNTRIMMED } from "../retention/trimmed.ts";
import { Segment } from "../segment.ts";
import {
  createFiles,
  dropFiles,
  mapIndex,
  removeUnfinished,
  saveIndexes,
} from "../segment-files.ts";
import type { Segments } from "../segments.ts";

import { BaseReader } from "./base-reader.ts";
import { CheckpointWriter, unlink } from "./checkpoint-writer.ts";
import type { MaintenanceParts } from "./parts.ts";
import { later, type OpenedTrims, Trims } from "./trims.ts";

export class Maintenance {
  readonly bases: BaseReader;
  readonly #parts: MaintenanceParts;
  readonly #bounds: Bounds;
  readonly #trims: Trims;
  readonly #writer: CheckpointWriter;
  #isWorking = false;
  /** Something was requested since the flow last checked. */
  #hasWork = false;
  #isReplacing = false;

  constructor(parts: MaintenanceParts, found: OpenedTrims) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.#trims = new Trims(parts, found);
    this.#writer = new CheckpointWriter(parts, this.#trims);
    this.bases = new BaseReader(parts, this.#trims, this.#writer);
  }

  get lacksCheckpoint(): boolean {
    return this.#writer.lacksCheckpoint;
  }

  get awaitsCheckpoint(): boolean {
    return this.#writer.awaitsCheckpoint;
  }

  /** Index of the newest requested checkpoint, durable or not; nothing before it is truncated. */
  get newestIndex(): LogIndex {
    return this.#writer.newestIndex;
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
    if (end.index > this.#bounds.start.index) this.#trims.moveStart(end);
    this.wake();
  }

  checkpoint(checkpoint: NewCheckpoint): void {
    this.#writer.request(checkpoint);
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

  /**
   * Delays trims that would remove entries from `from` on. Readers see a trim at the same place on
   * every member; only its files may be removed later on some.
   */
  pin(from: LogIndex | null): void {
    this.#bounds.pinnedFrom = from;
    if (isTrimmed(this.#bounds.trimmed)) this.wake();
  }

  /** Delays trims that would remove entries after `index`. */
  keep(index: LogIndex | null): void {
    this.#trims.keptAfter = index;
    if (isTrimmed(this.#trims.removable)) this.wake();
  }

  /** An installation at `at` was requested: work that has not begun is dropped. */
  beginInstall(at: LogPoint): void {
    this.#parts.incoming.claim(at);
    this.#parts.archive.beginInstall(at);
    this.#parts.refill.giveUp();
    this.#parts.space.stalledSnapshot = null;
    this.#bounds.installations++;
    this.#bounds.trimmed = UNTRIMMED;
    this.#trims.known = trimmedIn(this.#parts.options, null);
    this.#writer.beginInstall(at);
    this.#bounds.start = at;
  }

  /**
   * The disk is full: a trim that waits for a checkpoint continues without it, and a checkpoint
   * that would free a segment is tried again.
   */
  retry(): void {
    if (isBeyond(this.#bounds.trimmed, this.#trims.known)) this.wake();
    const { archive, hardState } = this.#parts;
    if (!this.#isWorking && (hardState.lacksRoom || archive.hasTrimmed(this.#trims.removable)))
      this.wake();
    const waiting = this.#writer.waiting;
    if (waiting !== null && !this.#isWorking && this.#trims.freesSegment(waiting.at)) this.wake();
  }

  /** The first checkpoint that covers this trim may use the reserve, also if it has failed before. */
  prioritize(trimIndex: LogIndex): void {
    this.#writer.trimIndex = trimIndex;
    const waiting = this.#writer.waiting;
    if (waiting !== null && this.#writer.coversNewTrim(waiting.at)) this.wake();
  }

  /** A new segment has begun. The one before can be removed if all its records are trimmed. */
  rolled(): void {
    const { segments, checkpoints } = this.#parts;
    if (segments.first.lastIndex <= this.#bounds.start.index) this.wake();
    // While there was one segment only, it was not worth moving the start to the newest checkpoint.
    else if (segments.count === 2 && segments.first.lastIndex <= checkpoints.newestIndex) {
      if (isTrimmed(this.#trims.removable)) this.wake();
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
      const checkpoint = this.#writer.waiting;
      if (checkpoint !== null) yield* this.#writer.write(checkpoint);
      if (this.#parts.space.isFull) yield* this.#trims.maybeNoteTrim();
      yield* this.#parts.archive.trim(this.#trims.removable);
      const start = this.#bounds.start;
      const base = yield* this.#trims.nextBase();
      if (base !== null && !(yield* this.#trims.beginAt(base))) this.#hasWork = true;
      yield* this.#trims.dropTrimmed();
      if (!this.#bounds.isInstalling) yield* this.#trims.removeRemains();
      if (!this.#bounds.isInstalling) yield* this.#writer.removeSurplus();
      if (checkpoint !== null && this.#bounds.start !== start)
        yield* this.#writer.maybeWriteAgain(checkpoint);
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
    this.bases.installed.open();
    this.wake();
  }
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

/**
 * The last steps of an installation: sync the directory, and give the checkpoint its normal name.
 */
export function* finishInstall(index: LogIndex): Flow<void> {
  yield* perform({ kind: "sync-dir" });
  yield* perform({ kind: "rename", from: installFile(index), to: checkpointFile(index) });
  yield* perform({ kind: "sync-dir" });
}
