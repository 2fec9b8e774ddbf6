// The log of one node: a pure machine whose outputs are disk operations. It stores every entry
// once, in segments of a store and an index file, makes writes durable in order, reads entries
// back, and recovers after any crash. This file has the states, events and outputs of the machine;
// the work is done by flows of disk operations (flow.ts) in opening.ts, writer.ts, reader.ts and
// maintenance.ts. Time matters only while the disk is full.

import { assert } from "../base/assert.ts";
import type { Damage, Fault } from "../base/faults.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type Micros,
  millis,
  NEVER,
  NO_INDEX,
  NO_TERM,
  type Offset,
  type OpId,
  type Term,
  type WallMs,
  type WriteId,
} from "../base/ids.ts";
import { type Machine, takeAll } from "../base/machine.ts";
import {
  brokenLink,
  type Entry,
  FRAME_HEADER_BYTES,
  LOG_START,
  type LogPoint,
  type LogWrite,
  pointAfter,
  type SegmentDigest,
} from "../entries/entry.ts";
import { Archive } from "./archive/archive.ts";
import { Merger, type MergerParts } from "./archive/merger.ts";
import { Reception } from "./archive/reception.ts";
import { withArchived } from "./archive/retention.ts";
import {
  type Absence,
  type ArchiveSummary,
  EMPTY_SUMMARY,
  type IndexRange,
  type StartOf,
} from "./archive/summary.ts";
import { Checkpoints } from "./checkpoints.ts";
import { DiskSpace, isFull, removeReserve } from "./disk-space.ts";
import { type DiskError, type Flow, FlowRunner, Mutex, perform } from "./flow.ts";
import { Catalogue } from "./format/catalogue.ts";
import { archiveFile, MANIFEST_FILE } from "./format/file-names.ts";
import { FRAME_BODY_BYTES_MAX } from "./format/frame.ts";
import type { HardStateFile } from "./format/hard-state.ts";
import { type Difference, describeDifference, encodeManifest } from "./format/manifest.ts";
import { Headroom, type HeadroomParts } from "./headroom.ts";
import { IncomingCheckpoint } from "./incoming-checkpoint.ts";
import { Maintenance } from "./maintenance.ts";
import type { LogMemory } from "./memory.ts";
import type {
  Identity,
  LogEvent,
  LogOptions,
  LogOutput,
  LogRoom,
  LogStatus,
  OpenRefusal,
  SpaceFigures,
  WantedEntries,
} from "./protocol.ts";
import { Reader, type ReadRequest } from "./reads/reader.ts";
import { ResidentTail } from "./reads/resident-tail.ts";
import { type OpenDirectory, openDirectory, openedOf } from "./recovery/opening.ts";
import { Refused } from "./recovery/refusal.ts";
import {
  CorruptEntries,
  type CorruptEntry,
  isFrameOf,
  keepSubstitute,
} from "./repair/corrupt-entries.ts";
import { Refill, type RefilledStart, type RefillParts } from "./repair/refill.ts";
import { Scrub } from "./repair/scrub.ts";
import { replaceFile } from "./replace-file.ts";
import { NO_REPORT, Reports } from "./reports.ts";
import { type Retained, type RetentionLimits, retained } from "./retention/retention.ts";
import { knownTrim, NO_TOPICS, notedIn, type Trimmed } from "./retention/trimmed.ts";
import type { Segment } from "./segment.ts";
import { ifRoomForIndex, sealIndex } from "./segment-files.ts";
import { Segments } from "./segments.ts";
import type { TermRuns } from "./term-runs.ts";
import { Writer } from "./writer.ts";

/** Interval between attempts on a full disk. */
const RETRY_AFTER = millis(100);
/**
 * First interval between attempts to create the reserve, doubled up to RESERVE_AFTER_MAX: until an
 * attempt fails, it takes disk space that others could use.
 */
const RESERVE_AFTER = millis(100);
const RESERVE_AFTER_MAX = millis(5000);
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
const NEVER_SCRUBBED = { passes: 0, bytes: 0, baseIndex: 1 as LogIndex, position: 0 };
const STOPPED: Fault = { code: "not-serving", state: "stopped" };
const NO_CORRUPT_ENTRIES: readonly CorruptEntry[] = [];

/** What exists once the directory is open. */
interface Opened {
  readonly identity: Identity;
  readonly segments: Segments;
  readonly corruptEntries: CorruptEntries;
  readonly resident: ResidentTail;
  readonly termRuns: TermRuns;
  readonly hardState: HardStateFile;
  readonly writer: Writer;
  readonly reader: Reader;
  readonly maintenance: Maintenance;
  readonly incoming: IncomingCheckpoint;
  readonly refill: Refill;
  readonly space: DiskSpace;
  readonly headroom: Headroom;
  readonly scrub: Scrub;
  readonly archive: Archive;
  readonly merger: Merger;
  readonly reception: Reception;
}

interface PendingCut {
  readonly writeId: WriteId;
  /** The last index that stays in the log. */
  readonly keptIndex: LogIndex;
}

/** Truncations and installations that are not durable yet: they limit what counts as durable. */
class PendingCuts {
  /** Ascending by `writeId`. */
  #cuts: PendingCut[] = [];

  /** All writes up to `persistedId` are durable. */
  add(cut: PendingCut, persistedId: WriteId): void {
    this.#cuts = this.#cuts.filter(({ writeId }) => writeId > persistedId);
    this.#cuts.push(cut);
  }

  /** The last entry up to `index` that is durable and will stay in the log. */
  bound(index: LogIndex, persistedId: WriteId): LogIndex {
    let bounded = index;
    // A later cut at a higher index does not end an earlier one.
    for (const { writeId, keptIndex } of this.#cuts) {
      if (writeId > persistedId && keptIndex < bounded) bounded = keptIndex;
    }
    return bounded;
  }
}

export class Log implements Machine<LogEvent, LogOutput> {
  readonly #options: LogOptions;
  readonly #runner = new FlowRunner();
  #state: LogStatus["state"] = "new";
  #opened: Opened | null = null;
  /** The log's end with everything that was requested, durable or not. */
  #end: LogPoint = LOG_START;
  /** The last entry that had records of a topic. It may have been truncated since. */
  #lastOfTopic = NO_INDEX;
  /** The term of the last requested hard state, durable or not. */
  #term: Term = NO_TERM;
  #lastWriteId = 0 as WriteId;
  readonly #cuts = new PendingCuts();
  #now = 0 as Instant;
  /** When a full disk is tried again; NEVER if it is not full. */
  #retryAt: Instant = NEVER;
  #room: LogRoom = "plenty";
  #reserveAt = 0 as Instant;
  #reserveAfter = RESERVE_AFTER;
  #closing = false;
  #closeBegun = false;
  #commitIndexAtClose = NO_INDEX;
  #hasDifference = false;
  readonly #reports = new Reports();

  constructor(options: LogOptions) {
    assert(options.indexEntriesMax >= 1, "an index has room for one entry at least");
    assert(options.preallocateBytes >= 0 && options.cacheBytesMax >= 0, "sizes are not negative");
    this.#options = options;
  }

  /** The log needs time only while the disk is full. */
  get deadline(): Instant {
    return this.#retryAt;
  }

  /** Since when no disk operation has completed although some are pending; NEVER if none is. */
  get waitingSince(): Instant {
    return this.#runner.waitingSince;
  }

  /**
   * Whether the log must be notified now that the last of these operations has succeeded. If not,
   * the host can wait for the next one.
   */
  isAwaited(succeeded: readonly OpId[]): boolean {
    return this.#runner.isAwaited(succeeded);
  }

  step(now: Instant, event: LogEvent): void {
    this.#now = now;
    this.#runner.now = now;
    switch (event.kind) {
      case "open":
        assert(this.#state === "new", "a log is opened once", this.#state);
        this.#state = "opening";
        this.#runner.start(this.#open(), ({ fault }) =>
          this.#refuse({ kind: "disk-failed", fault }),
        );
        break;
      case "deadline":
        this.#retry();
        break;
      case "write":
        this.#write(event.write);
        break;
      case "read":
        this.#read(event);
        break;
      case "checkpoint":
        this.#checkpoint(event);
        break;
      case "trim":
        if (this.#state === "open") this.#opened?.maintenance.handle(event);
        this.#maybeRoll(event);
        break;
      case "forget-trims":
      case "pin":
        if (this.#state === "open") this.#opened?.maintenance.handle(event);
        break;
      case "fill":
        if (this.#state === "open" && this.#opened !== null) restore(this.#opened, event);
        break;
      case "differs":
        this.#markDifference(event);
        break;
      case "read-base":
      case "read-base-part":
        this.#readBase(event);
        break;
      case "receive-base":
        if (this.#state === "open") this.#opened?.incoming.step(event);
        break;
      case "begin-frames":
      case "frames":
        if (this.#state === "open") this.#opened?.reception.step(event);
        else
          this.#reports.next.bases.push({ kind: "failed", readId: event.readId, fault: STOPPED });
        break;
      case "measure":
        this.#measure(event.readId);
        break;
      case "disk-done":
        this.#runner.done(event.opId, event.result);
        break;
      case "close":
        this.#closing = true;
        this.#commitIndexAtClose = event.commitIndex ?? NO_INDEX;
        if (this.#state === "open") this.#state = "closing";
        break;
      default:
        if (this.#state === "open" && this.#opened !== null) passOn(this.#opened, event);
    }
    // The result of a measurement must not make a disk that hangs look alive.
    if (this.#state === "open" && (event.kind === "disk-done" || !this.#runner.busy))
      this.#opened?.headroom.maybeMeasure();
    this.#settle();
  }

  /** PERF: called more often than there is output. */
  takeOutput(): LogOutput | null {
    const operations = this.#runner.take();
    const reads = takeAll(this.#reports.reads);
    const report = this.#reports.take();
    // What follows a failed write or sync is not durable.
    const isPoisoned = this.#isPoisoned();
    const persisted = isPoisoned ? null : (this.#opened?.writer.takePersisted() ?? null);
    const isRoutine = report === null;
    const hasResults = persisted !== null || reads.length > 0;
    if (isRoutine && !hasResults && operations.length === 0) return null;
    const output = { isRoutine, operations, persisted, reads, ...(report ?? NO_REPORT) };
    return isPoisoned ? { ...output, hardStateOf: null } : output;
  }

  status(): LogStatus {
    const opened = this.#opened;
    const { start } = this;
    const { files = [], bytes = 0, copiedBytes = 0, reader } = opened?.archive ?? {};
    return {
      state: this.#state,
      room: this.#room,
      durableIndex: this.durableIndex,
      end: this.#end,
      segments: opened?.segments.count ?? 0,
      startIndex: (start.index + 1) as LogIndex,
      startOffset: this.lacksStart ? start.endOffset : this.origin.endOffset,
      writtenIndex: opened?.segments.active.lastIndex ?? start.index,
      storeBytes: (opened?.segments.storeBytes ?? 0) + bytes,
      archive: { files: files.length, bytes, copiedBytes },
      cachedBytes: opened?.resident.bytes ?? 0,
      backlogBytes: opened?.writer.backlogBytes ?? 0,
      isReserved: opened?.space.isReserved ?? false,
      scrub: opened?.scrub.status ?? NEVER_SCRUBBED,
      freedBytes: opened?.archive.freedBytes ?? 0,
      cleanPasses: opened?.merger.passes ?? 0,
      droppedCheckpoints: opened?.maintenance.droppedCheckpoints ?? 0,
      lastRebuilt: opened?.reader.lastRebuilt ?? null,
      corrupt: [
        ...(reader?.damage ?? []).map(({ file, position }) => ({
          file: archiveFile(file.id),
          position,
        })),
        ...this.corruptEntries.map(({ segment, position }) => ({ file: segment.store, position })),
      ],
    };
  }

  /** Null unless the log is open. */
  memory(): LogMemory | null {
    if (this.#opened === null || this.#state !== "open") return null;
    const { segments, termRuns, hardState, writer, reader, maintenance } = this.#opened;
    const { checkpoints, work, isPinned, trimmed } = maintenance.memory();
    const writing = !writer.idle || writer.backlogBytes !== 0;
    return {
      start: maintenance.start,
      end: this.#end,
      termRuns: termRuns.list(),
      segments: [...segments.ended, segments.active],
      checkpoints,
      hardState: hardState.current.hardState,
      work: {
        writing,
        reading: !reader.idle,
        merging: this.isMerging,
        ...work,
      },
      isPinned,
      trimmed,
      corruptEntries: this.corruptEntries,
      space: this.#opened.space,
    };
  }

  /** The log position before the first entry. */
  get start(): LogPoint {
    return this.#opened?.maintenance.start ?? LOG_START;
  }

  /** The log position up to which neither the log nor the archive has anything. */
  get origin(): LogPoint {
    return this.#opened?.archive.origin ?? LOG_START;
  }

  get summary(): ArchiveSummary {
    return this.#opened?.archive.summary ?? EMPTY_SUMMARY;
  }

  /** The ranges of the archive that peers must send again, ascending. */
  get archiveGaps(): readonly IndexRange[] {
    return this.#opened?.archive.gaps ?? [];
  }

  /** Whether all frames of the snapshot at `index` are durable, so that it may be installed. */
  hasFramesFor(index: LogIndex): boolean {
    return this.#opened?.archive.hasFramesFor(index) ?? false;
  }

  /** The log position before the active segment. */
  get sealedEnd(): LogPoint {
    return this.#opened?.segments.active.before ?? LOG_START;
  }

  get absence(): Absence | undefined {
    return this.#opened?.archive.absence;
  }

  /** The first record of `default` that is in a segment's file, trimmed or not. */
  get storedOffset(): Offset {
    return this.#opened?.segments.first.baseOffset ?? LOG_START.endOffset;
  }

  /** Whether the active segment has records that are trimmed or deleted. */
  hasDeadTail(startOf: StartOf): boolean {
    return this.#opened?.segments.active.hasDead(startOf) ?? false;
  }

  /** Why an adoption or a merge has failed since the last call; or null. */
  takeMergeFault(): Fault | null {
    return this.#opened?.merger.takeFault() ?? null;
  }

  /** How often the archive has taken frames from peers. */
  get archiveGeneration(): number {
    return this.#opened?.archive.generation ?? 0;
  }

  /** Whether an adoption or a merge is in progress. */
  get isMerging(): boolean {
    return this.#opened?.merger.isRunning ?? false;
  }

  /** The checkpoint whose trims the last merge has followed; 0 if it left work undone. */
  get mergedAt(): LogIndex {
    return this.#opened?.merger.mergedAt ?? NO_INDEX;
  }

  /** Up to this entry the last merge has removed every replaced record; or 0. */
  get compactedTo(): LogIndex {
    return this.#opened?.merger.cleanedTo ?? NO_INDEX;
  }

  /** Since when an archive file has had dead records; infinite if none has. */
  get deadSince(): number {
    const files = this.#opened?.archive.files ?? [];
    return files.reduce((since, { deadSince = since }) => Math.min(since, deadSince), Infinity);
  }

  /** The index before the log's first entry. */
  get startsAfter(): LogIndex {
    return this.start.index;
  }

  /** Index of a received checkpoint that may be installed; NO_INDEX if there is none. */
  get incomingIndex(): LogIndex {
    return this.#opened?.incoming.index ?? NO_INDEX;
  }

  /** Entries whose bodies are corrupt, ascending. */
  get corruptEntries(): readonly CorruptEntry[] {
    return this.#opened?.corruptEntries.list ?? NO_CORRUPT_ENTRIES;
  }

  /** Whether files at the log's start are lost, and peers must refill them. */
  get lacksStart(): boolean {
    return this.#opened?.refill.isPending ?? false;
  }

  /** The trims that were recorded in the hard state while the disk was full, committed or not. */
  get notedTrim(): Trimmed {
    return notedIn(this.#opened?.hardState.current ?? {});
  }

  /** The entries to request from a peer next; null if none are needed. */
  get wanted(): WantedEntries | null {
    return this.#opened?.refill.wanted ?? null;
  }

  /** How often all sealed segments were scrubbed. */
  get scrubPasses(): number {
    return this.#opened?.scrub.passes ?? 0;
  }

  /** Whether there is anything to scrub. */
  get hasSealed(): boolean {
    const opened = this.#opened;
    return opened !== null && (opened.segments.first.isReleased || opened.archive.files.length > 0);
  }

  /** Whether a checkpoint is needed to remove trimmed files, or for a snapshot. */
  get awaitsCheckpoint(): boolean {
    return this.#opened?.maintenance.awaitsCheckpoint ?? false;
  }

  /** Whether no snapshot or backup can be made until the next checkpoint. */
  get lacksCheckpoint(): boolean {
    return this.#opened?.maintenance.lacksCheckpoint ?? false;
  }

  /**
   * A trim up to this entry or a later one may remove more files than an earlier one would: the log
   * can then begin at its newest checkpoint, and the active segment can be removed if it has no
   * records left.
   */
  get lastDroppableIndex(): LogIndex {
    const { segments, maintenance } = this.#opened ?? {};
    const sealedIndex = segments?.active.before.index ?? NO_INDEX;
    const newestIndex = maintenance?.newestIndex ?? NO_INDEX;
    const lastOfTopic = Math.min(this.#lastOfTopic, this.#end.index);
    return Math.max(sealedIndex, newestIndex, lastOfTopic) as LogIndex;
  }

  /** Frame bytes that wait for the disk. */
  get backlogBytes(): number {
    return this.#opened?.writer.backlogBytes ?? 0;
  }

  /** Null while the free space is not known. */
  get spaceFigures(): SpaceFigures | null {
    return this.#opened?.headroom.figures ?? null;
  }

  /** The size of the active segment. */
  get activeBytes(): number {
    return this.#opened?.segments.active.end ?? 0;
  }

  /** Whether a snapshot is about to replace the log. */
  get isInstalling(): boolean {
    return this.#opened?.maintenance.isInstalling ?? false;
  }

  /** Whether there is room for more entries. */
  get room(): LogRoom {
    return this.#room;
  }

  /**
   * The digest of the segment that ends at a position reported by `rolled`; null if no sealed one
   * does. A replica whose segments end elsewhere computes its own by reading the same entries.
   */
  segmentDigest(lastIndex: LogIndex): SegmentDigest | null {
    const segment = this.#opened?.segments.endingWith(lastIndex) ?? null;
    if (segment === null) return null;
    return { firstIndex: segment.baseIndex, lastIndex, digest: segment.digest };
  }

  /** The digest of these entries; null if they are not all written yet, or no longer known. */
  digestOf(first: LogIndex, last: LogIndex): number | null {
    return this.#opened?.segments.digestOf(first, last) ?? null;
  }

  /** What a leader would propose to trim at the time `now` to keep the limits. */
  retained(limits: RetentionLimits, now: WallMs): Retained {
    if (this.#opened === null) return { offset: null, dueAt: null };
    return retained(
      withArchived(this.#opened.archive, this.#opened.segments.extents(this.#end)),
      limits,
      now,
    );
  }

  #isPoisoned(): boolean {
    return this.#state === "poisoned";
  }

  /** Entries up to here are durable; later ones may still be removed by a truncation. */
  get durableIndex(): LogIndex {
    const writer = this.#opened?.writer;
    if (writer === undefined) return NO_INDEX;
    return this.#cuts.bound(writer.durable.index, writer.persistedId);
  }

  *#open(): Flow<void> {
    try {
      this.#openWith(yield* this.#openDirectory());
    } catch (thrown) {
      if (!(thrown instanceof Refused)) throw thrown;
      this.#refuse(thrown.refusal);
    }
  }

  /** If the disk is too full to open the directory, releases the reserve of its last use. */
  *#openDirectory(): Flow<OpenDirectory> {
    try {
      return yield* openDirectory(this.#options);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
    }
    yield* removeReserve();
    return yield* openDirectory(this.#options);
  }

  #measure(readId: number): void {
    if (this.#state === "open") this.#opened?.reader.measure(readId);
    else this.#reports.next.sizes.push({ kind: "failed", readId, fault: STOPPED });
  }

  #retry(): void {
    if (this.#retryAt > this.#now) return;
    this.#retryAt = NEVER;
    const mayMakeReserve = this.#reserveAt <= this.#now;
    if (mayMakeReserve) {
      this.#reserveAt = after(this.#now, this.#reserveAfter);
      this.#reserveAfter = Math.min(2 * this.#reserveAfter, RESERVE_AFTER_MAX) as Micros;
    }
    this.#opened?.space.retry(mayMakeReserve);
    this.#opened?.maintenance.retry();
  }

  #openWith(directory: OpenDirectory): void {
    const { identity, hardState, start, end, termRuns, resumable, checkpoints: found } = directory;
    const runner = this.#runner;
    const segments = new Segments(directory.segments);
    const resident = new ResidentTail((end.index + 1) as LogIndex, this.#options.sizes?.slackMin);
    const options: LogOptions = { ...this.#options, identity };
    const failed = (error: DiskError) => this.#poison(error.fault);
    const corruptEntries = new CorruptEntries(directory.corruptEntries);
    const startMoved = (point: LogPoint) => {
      termRuns.trim(point.index);
      corruptEntries.forget((index) => index <= point.index);
      reader.segmentsChanged();
    };
    const checkpoints = new Checkpoints(found.indexes);
    const mutex = new Mutex();
    segments.release(checkpoints.newestIndex);
    const space = new DiskSpace(options.reserveBytes ?? 0, directory.isReserved);
    const basic = { options, runner, space, hardState, reports: this.#reports, failed };
    const begins = {
      start: (): LogPoint => maintenance.start,
      lacksStart: (): boolean => refill.isPending,
    };
    const isFrozen = (): boolean =>
      this.#state !== "open" || maintenance.isPinned || maintenance.isInstalling;
    const archive: Archive = new Archive(
      { ...basic, ...begins, mutex, isFrozen, changed: () => reader.segmentsChanged() },
      directory.archive,
    );
    const shared = { ...basic, archive, segments, corruptEntries };
    const incoming = new IncomingCheckpoint({ ...basic, segments, checkpoints, resumable });
    const catalogue = new Catalogue(segments, identity, directory.catalogue, options.sizes);
    const trimmed = knownTrim(options, found.newest?.state ?? null, hardState.current);
    const refill = this.#makeRefill(
      { options, runner, space, checkpoints, mutex, trimmed, failed },
      directory,
    );
    const isLeft = directory.hasOldSegments && directory.missing === null;
    const oldSegments = isLeft ? segments.first.before : null;
    const kept = { checkpoints, mutex, catalogue, incoming, refill, trimmed, oldSegments };
    const known = { start, startMoved, headroom: (): Headroom => headroom };
    const maintenance: Maintenance = new Maintenance({ ...shared, ...kept, ...known });
    const writer = new Writer({
      ...shared,
      end,
      install: (at) => maintenance.install(at),
      rolled: () => maintenance.rolled(),
    });
    const ends = {
      ...begins,
      end: () => this.#end,
      durable: () => this.durableIndex,
      topicsRebuilt: () => maintenance.cachesChanged(),
    };
    const damaged = (segment: Segment, fault: Fault) => this.#foundDamage(segment, fault);
    const recentDamaged = this.#foundRecentDamage.bind(this);
    const reader: Reader = new Reader({ ...shared, resident, damaged, recentDamaged, ...ends });
    const differs = ({ baseIndex, lastIndex }: Segment) =>
      this.#markDifference({ first: baseIndex, last: lastIndex });
    const scanning = { identity, chunkBytes: options.sizes?.scanChunkBytes };
    const scrub = new Scrub({ ...scanning, ...shared, damaged, differs });
    const headroom = headroomOf(shared, { writer, maintenance }, found.newest?.state.length ?? 0);
    const machines = { writer, reader, maintenance, incoming, refill, space, headroom, scrub };
    const stored = { identity, segments, corruptEntries, resident, termRuns, hardState };
    const archiving = archivingOf(
      { ...shared, ...begins, checkpoints, headroom, damaged },
      { maintenance, resident, refill },
    );
    this.#opened = { ...stored, ...machines, ...archiving };
    this.#end = end;
    if (segments.active.hasTopics) this.#lastOfTopic = end.index;
    this.#term = hardState.current.hardState.term;
    this.#state = this.#closing ? "closing" : "open";
    if (this.#state === "open") this.#maybeMakeReserve(space);
    maintenance.begin();
    refill.begin();
    this.#reports.next.opened = openedOf(directory);
  }

  /**
   * Ends the active segment if none of its records is needed any more, so that it can be removed,
   * too.
   */
  #maybeRoll({ before, keptFrom = NO_TOPICS }: Extract<LogEvent, { kind: "trim" }>): void {
    if (this.#state !== "open" || this.#opened === null) return;
    const { segments, writer } = this.#opened;
    const { endOffset, index } = this.#end;
    if (before < endOffset || keptFrom <= Math.min(this.#lastOfTopic, index)) return;
    if (segments.active.hasRecords(endOffset)) writer.roll();
  }

  #makeRefill(
    parts: Omit<RefillParts, "through" | "refilled" | "archiveEnd">,
    { missing, segments, archive }: OpenDirectory,
  ): Refill {
    const through = missing === null ? null : (segments[0] as Segment).before;
    return new Refill({
      ...parts,
      through,
      archiveEnd: archive.manifest.end,
      refilled: (found) => this.#refilled(found),
    });
  }

  #refilled({ start, segments, termRuns }: RefilledStart): void {
    const opened = this.#opened;
    assert(opened !== null, "a log is open before its start is refilled");
    opened.segments.prepend(segments);
    opened.termRuns.prepend(termRuns);
    opened.reader.segmentsChanged();
    opened.maintenance.refilled(start);
    this.#reports.next.refilled = { base: start, termRuns };
  }

  /**
   * Reports damage, unless peers can repair it. Before, the segment's seal is removed durably, so
   * that the next opening finds the damage, too.
   */
  #foundDamage(segment: Segment, fault: Fault): void {
    const opened = this.#opened;
    if (fault.code !== "damaged" || this.#state !== "open" || opened === null) return;
    const { identity, corruptEntries, segments, maintenance } = opened;
    if (corruptEntries.isBeingSearched(segment)) return;
    const { file, position, what } = fault;
    const damage: Damage = { file, position, what, index: segment.baseIndex };
    const mayRepairOnline = this.#options.mayRepairOnline?.() === true;
    const hasSearched = () => {
      this.#reports.next.hasFoundCorrupt = true;
    };
    this.#reportDamage({ kind: "damaged", damage }, function* () {
      const isFilledLater =
        mayRepairOnline && (yield* corruptEntries.search(segment, segments, identity));
      hasSearched();
      const isHere = yield* maintenance.invalidateSeal(segment);
      return isFilledLater || !isHere;
    });
  }

  /**
   * Reports damage that only an opening can repair. Before, the hard state records how far the log
   * is durable, or that opening could take the damage for a torn write.
   */
  #foundRecentDamage(segment: Segment, found: Omit<Damage, "index">): void {
    if (this.#state !== "open" || this.#opened === null) return;
    const { hardState, maintenance } = this.#opened;
    const recording = hardState.put((current) => ({ ...current, durableIndex: this.durableIndex }));
    const damage = { ...found, index: segment.baseIndex };
    this.#reportDamage({ kind: "damaged", damage }, function* () {
      yield* recording;
      if (segment.isSealed) yield* maintenance.invalidateSeal(segment);
    });
  }

  /**
   * Runs `work`, which makes sure that the next opening finds the damage, too, and then refuses the
   * directory. If `work` returns true, the damage can be repaired, and nothing is refused.
   */
  #reportDamage(refusal: OpenRefusal, work: () => Flow<unknown>): void {
    const say = () => {
      if (this.#state === "open") this.#refuse(refusal);
    };
    const flow = function* (): Flow<void> {
      if ((yield* work()) !== true) say();
    };
    this.#runner.start(flow(), (error) => {
      say();
      this.#poison(error.fault);
    });
  }

  #markDifference(differs: Difference): void {
    if (this.#opened === null || this.#state !== "open") return;
    // Two marks would share one temporary file.
    if (this.#hasDifference) return;
    this.#hasDifference = true;
    const { identity } = this.#opened;
    const { segments } = this.#opened;
    const { store: file } =
      differs.first < segments.first.baseIndex ? segments.first : segments.of(differs.first);
    const what = describeDifference(differs);
    const damage: Damage = { file, position: 0, what, index: differs.first };
    const marked = encodeManifest({ identity, cleanStop: null, differs });
    const { space } = this.#opened;
    const refusal = { kind: "damaged", damage, remedy: "replace" } as const;
    this.#reportDamage(refusal, () =>
      space.withReserve(() => replaceFile(MANIFEST_FILE, [marked])),
    );
  }

  #refuse(refusal: OpenRefusal): void {
    this.#state = "refused";
    this.#reports.next.refused = refusal;
  }

  #poison(fault: Fault): void {
    if (this.#isPoisoned()) return;
    this.#state = "poisoned";
    this.#opened?.writer.stop();
    this.#reports.next.poisoned = fault;
  }

  #write(write: LogWrite): void {
    const opened = this.#opened;
    assert(opened !== null, "a log is written to only once it is open", this.#state);
    assert(write.writeId > this.#lastWriteId, "write ids grow", write.writeId, this.#lastWriteId);
    this.#lastWriteId = write.writeId;
    if (write.install !== undefined) this.#install(opened, write.install.at, write);
    if (write.truncateFrom !== null) this.#truncate(opened, write.truncateFrom, write.writeId);
    // The write is never acknowledged, so it is not stored. But truncated entries must not be read.
    if (this.#state !== "open") return;
    if (write.hardState !== null) {
      assert(
        write.hardState.term >= this.#term,
        "term went back",
        write.hardState.term,
        this.#term,
      );
      this.#term = write.hardState.term;
    }
    for (const entry of write.entries) this.#append(opened, entry);
    opened.writer.enqueue(write);
  }

  #truncate(opened: Opened, from: LogIndex, writeId: WriteId): void {
    if (from > this.#end.index) return;
    const { newestIndex } = opened.maintenance;
    assert(from > newestIndex, "a checkpoint is never truncated", from, newestIndex);
    this.#cuts.add({ writeId, keptIndex: (from - 1) as LogIndex }, opened.writer.persistedId);
    this.#end = cutPoint(opened, opened.maintenance.start, from);
    opened.resident.truncate(from);
    opened.termRuns.truncate(from);
    opened.corruptEntries.forget((index) => index >= from);
    opened.reader.truncated(from);
  }

  /** From now on the log is empty and begins after `at`. */
  #install(opened: Opened, at: LogPoint, { writeId, truncateFrom }: LogWrite): void {
    const { maintenance, resident, termRuns, corruptEntries, reader } = opened;
    assert(truncateFrom === null, "an installation truncates nothing besides");
    assert(at.index > maintenance.newestIndex, "an installation goes forward", at.index);
    this.#cuts.add({ writeId, keptIndex: at.index }, opened.writer.persistedId);
    this.#end = at;
    resident.reset((at.index + 1) as LogIndex);
    termRuns.reset();
    corruptEntries.forget(() => true);
    maintenance.beginInstall(at);
    reader.segmentsChanged();
  }

  #append(opened: Opened, entry: Entry): void {
    const broken = brokenLink(this.#end, entry);
    assert(broken === null, broken ?? "", entry.index, this.#end.index);
    assert(
      entry.term <= this.#term,
      "entry of a term that was not persisted",
      entry.term,
      this.#term,
    );
    assert(entry.kind !== "marker", "a marker is node-local");
    assert(entry.bodyLength <= FRAME_BODY_BYTES_MAX, "body is too long", entry.bodyLength);
    const length = FRAME_HEADER_BYTES + entry.bodyLength;
    assert(entry.frame.length === length, "frame has another length", entry.frame.length, length);
    opened.resident.append(entry);
    opened.termRuns.append(entry);
    if (entry.partition !== undefined) this.#lastOfTopic = entry.index;
    this.#end = pointAfter(entry);
  }

  /** The same as a read of these entries, if all of its result is in memory; otherwise null. */
  readResident(from: LogIndex, lastIndex: LogIndex, bytesMax: number): readonly Entry[] | null {
    const { resident } = this.#opened ?? {};
    if (resident === undefined || this.#state === "closed" || from < resident.firstIndex)
      return null;
    return resident.slice(from, Math.min(lastIndex, this.#end.index) as LogIndex, bytesMax);
  }

  #read(request: ReadRequest): void {
    if (this.#opened !== null && this.#state !== "closed") {
      this.#opened.reader.request(request);
      return;
    }
    const state = this.#opened === null ? "opening" : "stopped";
    const fault: Fault = { code: "not-serving", state };
    this.#reports.reads.push({ kind: "failed", readId: request.readId, fault });
  }

  #checkpoint({ at, state }: Extract<LogEvent, { kind: "checkpoint" }>): void {
    const durable = this.durableIndex;
    assert(at.index <= durable, "a checkpoint is durable first", at.index, durable);
    if (this.#state === "open") this.#opened?.maintenance.checkpoint({ at, state });
  }

  #readBase(request: Extract<LogEvent, { kind: "read-base" | "read-base-part" }>): void {
    const { readId } = request;
    if (this.#opened === null || this.#state === "closed") {
      const state = this.#opened === null ? "opening" : "stopped";
      const fault: Fault = { code: "not-serving", state };
      this.#reports.next.bases.push({ kind: "failed", readId, fault });
    } else if (request.kind === "read-base") this.#opened.maintenance.readBase(readId);
    else this.#opened.maintenance.readBasePart(request);
  }

  /** After every event: limits the cache, and continues closing. */
  #settle(): void {
    const opened = this.#opened;
    if (opened !== null) {
      opened.resident.evict(this.durableIndex, this.#options.cacheBytesMax);
      this.#updateRoom(opened);
    }
    if (this.#closing && !this.#closeBegun && !this.#runner.busy) this.#beginClose();
  }

  #updateRoom({ space, writer }: Opened): void {
    if (this.#state !== "open") {
      this.#retryAt = NEVER;
      return;
    }
    const most = this.#options.backlogBytesMax ?? BACKLOG_BYTES_MAX;
    const isCongested =
      writer.backlogBytes > (this.#room === "congested" ? Math.floor(most / 2) : most);
    const enough = space.isScarce ? "scarce" : "plenty";
    const room = space.isFull ? "full" : isCongested ? "congested" : enough;
    if (room === "full" && this.#retryAt === NEVER) this.#retryAt = after(this.#now, RETRY_AFTER);
    // On a full disk a busy writer creates the reserve itself, when nothing urgent waits.
    if (room === "plenty" || writer.idle) this.#maybeMakeReserve(space);
    if (room === this.#room) return;
    this.#room = room;
    this.#reports.next.room = room;
    if (room === "full" || room === "scarce") return;
    this.#retryAt = NEVER;
    this.#reserveAfter = RESERVE_AFTER;
  }

  #maybeMakeReserve(space: DiskSpace): void {
    if (!space.wantsReserve) return;
    this.#runner.start(space.makeReserve(), ({ fault }) => this.#poison(fault));
  }

  #beginClose(): void {
    if (this.#state === "opening") return;
    this.#closeBegun = true;
    if (this.#state === "closing" && this.#opened !== null) {
      this.#runner.start(this.#close(this.#opened), ({ fault }) => {
        this.#poison(fault);
        this.#reports.next.closed = true;
      });
      return;
    }
    // New, refused or failed: there is nothing to mark as clean.
    this.#reports.next.closed = true;
    if (!this.#isPoisoned() && this.#state !== "refused") this.#state = "closed";
  }

  *#close(opened: Opened): Flow<void> {
    // Writes that wait for room were never acknowledged, so closing does not wait for them.
    assert(opened.writer.idle || opened.space.isFull, "closed before all was written");
    assert(opened.reader.idle, "closed before all was read");
    yield* closeDirectory(opened, this.#commitIndexAtClose);
    this.#state = "closed";
    this.#reports.next.closed = true;
  }
}

/** `foundBytes` is the size of the checkpoint with which the log was opened. */
function headroomOf(
  parts: Omit<HeadroomParts, "writtenBytes" | "checkpointBytes">,
  { writer, maintenance }: Pick<Opened, "writer" | "maintenance">,
  foundBytes: number,
): Headroom {
  return new Headroom({
    ...parts,
    writtenBytes: () => writer.writtenBytes,
    checkpointBytes: () => maintenance.stateBytes || foundBytes,
  });
}

/** Builds the parts that add files to the archive. */
function archivingOf(
  parts: Omit<MergerParts, "adopted" | "repairEnd"> & { readonly reports: Reports },
  { maintenance, resident, refill }: Pick<Opened, "maintenance" | "resident" | "refill">,
): Pick<Opened, "archive" | "merger" | "reception"> {
  const merger: Merger = new Merger({
    ...parts,
    repairEnd: () => reception.repairEnd,
    adopted: (end) => {
      // A reader could get a deleted key from the cache after its tombstone is gone.
      resident.evict(end.index, 0);
      maintenance.adopted(end);
    },
  });
  const reception = new Reception({
    ...parts,
    merger,
    trimmed: () => maintenance.trimmed,
    isInstalling: () => maintenance.isInstalling,
    startRepaired: () => refill.giveUp(),
  });
  return { archive: parts.archive, merger, reception };
}

/**
 * Overwrites a corrupt entry with a peer's copy. A copy of another length cannot be written in
 * place, so it is kept until the segment moves to the archive.
 */
function restore(
  { corruptEntries, maintenance }: Opened,
  event: Extract<LogEvent, { kind: "fill" }>,
): void {
  const corrupt = corruptEntries.at(event.index);
  if (corrupt === null) return;
  if (isFrameOf(corrupt.head, event.frame)) maintenance.handle(event);
  else keepSubstitute(corrupt, event.frame);
}

/** Passes an event to the part of the log that handles it. A closed log ignores these events. */
function passOn(
  {
    headroom,
    refill,
    reader,
    scrub,
    writer,
    merger,
    reception,
    incoming,
    maintenance,
    archive,
  }: Opened,
  event: Extract<
    LogEvent,
    {
      kind:
        | "refill"
        | "retain"
        | "absence"
        | "scrub"
        | "prioritize"
        | "check-sizes"
        | "measure-space"
        | "roll"
        | "adopt"
        | "merge"
        | "free"
        | "compacted"
        | "forget-received";
    }
  >,
): void {
  switch (event.kind) {
    case "refill":
      refill.supply(event.supply);
      break;
    case "retain":
      reader.retain(event);
      break;
    case "absence":
      archive.noteAbsence(event.absence);
      maintenance.cachesChanged();
      break;
    case "roll":
      writer.roll(event.isForced);
      break;
    case "adopt":
    case "merge":
    case "free":
    case "compacted":
      reception.tidy(maintenance.newestIndex);
      merger.step(event);
      break;
    case "forget-received":
      reception.tidy(incoming.index);
      incoming.step(event);
      break;
    case "scrub":
      scrub.advance(event.bytesMax);
      break;
    case "prioritize":
      writer.prioritize(event.upTo);
      break;
    case "check-sizes":
      scrub.checkSizes();
      break;
    case "measure-space":
      headroom.request();
      break;
  }
}

/**
 * Where the log ends when the entries from `from` on are cut. Known from memory alone, because a
 * truncation counts before it is on the disk. `start` is the log position before the first entry.
 */
function cutPoint(parts: Opened, start: LogPoint, from: LogIndex): LogPoint {
  const { segments, resident, termRuns } = parts;
  const index = (from - 1) as LogIndex;
  assert(index >= start.index, "truncated before the log's start", from, start.index);
  if (index === start.index) return start;
  if (index >= resident.firstIndex) return pointAfter(resident.at(index));
  const endOffset =
    from >= resident.firstIndex ? resident.at(from).offset : segments.of(from).offsetOf(from);
  // The writer reads the time from the disk. Until then it is 0, so that any entry may follow.
  return { index, term: termRuns.at(index), endOffset, timestamp: 0 as WallMs };
}

/**
 * Makes everything in the directory durable, and then records a clean stop in its manifest. Nothing
 * may be written or read any more.
 */
function* closeDirectory(parts: Opened, commitIndex: LogIndex): Flow<void> {
  const { identity, writer, segments, hardState, space, maintenance } = parts;
  writer.stop();
  // The installation waits for room. The next opening completes it, as after a crash.
  if (maintenance.isReplacing) return;
  yield* ifRoomForIndex(segments.active, sealIndex(segments.active));
  yield* perform({ kind: "sync", file: segments.active.store });
  const endIndex = writer.durable.index;
  try {
    // A checkpoint may be a whole segment behind. With this, no leader can replace the rest either.
    const index = Math.min(commitIndex, endIndex) as LogIndex;
    if (index > Math.max(maintenance.start.index, hardState.current.committed?.index ?? NO_INDEX)) {
      const committed = { index, term: parts.termRuns.at(index) };
      yield* hardState.put((current) => ({ ...current, committed }));
    }
    const cleanStop = { endIndex, hardSequence: hardState.current.sequence };
    const manifest = encodeManifest({ identity, cleanStop });
    yield* space.withReserve(() => replaceFile(MANIFEST_FILE, [manifest]));
  } catch (thrown) {
    // Nothing is lost: the next opening recovers as after a crash.
    if (!isFull(thrown)) throw thrown;
  }
}
