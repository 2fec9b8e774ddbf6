// Makes everything durable that is written to an open log: hard states, truncations and entries, in
// order. Entries of several writes share one sync (group commit). It also begins new segments, and
// writes zeros ahead of the active one's end.
//
// One flow works through the queue, so that writes never overtake each other:
// 1. The hard state is written and synced, and with it the intent to truncate; then an
//    installation, if there is one (maintenance.ts).
// 2. A truncation removes later segments, the last one first, writes zeros over the rest and syncs
//    them; only then the intent is cleared. After a crash in between, opening completes it.
// 3. The entries of as many waiting writes as fit are written together, after a marker, with one
//    sync.
// While one group is synced, the next one collects, so no timer is needed.
// A step that meets a full disk is undone and waits for room (disk-space.ts), and everything after
// it waits, too. Only hard states go ahead, if need be with the reserve: a vote that waited
// behind entries could keep the cluster from electing the leader that frees space.

import { assert, assertOnlyLive } from "../base/assert.ts";
import { EMPTY_BYTES, zeros } from "../base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type Position, type WriteId } from "../base/ids.ts";
import type { Writable } from "../base/writable.ts";
import { freesSpace } from "../entries/control.ts";
import {
  type Entry,
  FRAME_HEADER_BYTES,
  type HardState,
  type LogPoint,
  type LogWrite,
  pointAfter,
} from "../entries/entry.ts";
import type { Founding } from "../entries/founding.ts";
import type { Bounds } from "./bounds.ts";
import type { Sees } from "./context.ts";
import { isFull } from "./disk-space.ts";
import { DiskError, type Flow, type FlowOperation, perform, readAt, sizesOf } from "./flow.ts";
import { decodeHead, FRAME_ALIGNMENT, FRAME_LIMITS, paddedLength } from "./format/frame.ts";
import type { HardStateSlot } from "./format/hard-state.ts";
import { RELATIVE_OFFSET_MAX } from "./format/index-file.ts";
import { markerSalt, sealMarker } from "./format/marker.ts";
import { isSealable, writeSeal } from "./format/seal.ts";
import type { Headroom } from "./headroom.ts";
import type { Maintenance } from "./maintenance/maintenance.ts";
import { Segment } from "./segment.ts";
import {
  breakSeal,
  createBareFile,
  createFiles,
  dropFiles,
  ifRoomForIndex,
  mapIndex,
  removeUnfinished,
  sealEndedIndex,
  writeIndex,
} from "./segment-files.ts";

/** Frame bytes in one write, unless one entry is longer: limits the latency of its sync. */
export const GROUP_BYTES_MAX = 4 * 1024 * 1024;

/**
 * From this size on, writing a group takes longer than growing the file, and zeros ahead would only
 * be overwritten at once. See docs/internals/design.md#the-log.
 */
const LARGE_GROUP_BYTES = 64 * 1024;

/** Padding, by the number of bytes that are missing to the next multiple of FRAME_ALIGNMENT. */
const PADDINGS = Array.from({ length: FRAME_ALIGNMENT }, (_, bytes) => new Uint8Array(bytes));

const NO_OPERATIONS: readonly FlowOperation[] = [];

interface WriterParts extends Sees<"bounds" | "segments" | "hardState" | "space"> {
  readonly headroom: Pick<Headroom, "noteWritten">;
  readonly maintenance: Pick<Maintenance, "install" | "rolled">;
}

/** A write that is not complete yet. */
interface PendingWrite {
  readonly writeId: WriteId;
  hardState: HardState | null;
  founding: Founding | null;
  featureLevel: number;
  install: LogPoint | null;
  truncateFrom: LogIndex | null;
  entries: readonly Entry[];
  /** How many of the entries are in a group already. */
  taken: number;
}

interface Group {
  readonly segment: Segment;
  readonly first: LogIndex;
  readonly start: Position;
  readonly end: Position;
  /** Frame bytes. */
  readonly bytes: number;
  /** Those of records that use the room of the reserve. */
  readonly bytesInReserve: number;
  /** The writes that this group completes, and how many entries of the first were taken before. */
  readonly done: readonly PendingWrite[];
  readonly takenBefore: number;
  readonly operations: readonly FlowOperation[];
  /** The log position once the group is durable. */
  readonly point: LogPoint;
  /** The last write that is complete once the group is durable. */
  readonly completes: WriteId | null;
  /** Further entries would fit, but wait until there is a reserve again. */
  readonly isHeldBack: boolean;
}

export class LogWriter {
  readonly #parts: WriterParts;
  readonly #queue: PendingWrite[] = [];
  readonly #bounds: Bounds;
  #draining = false;
  #stopped = false;
  #preallocating = false;
  /** Frame bytes of the last group: the next one is probably as large. */
  #groupBytes = 0;
  #saidId = 0 as WriteId;
  /** The newest requested hard state and its write. Older ones need not be written. */
  #newest: { readonly hardState: HardState; readonly writeId: WriteId } | null = null;
  /** The last write whose hard state is durable. */
  #hardStateId = 0 as WriteId;
  #isSavingHardState = false;
  /** Entries up to here may use the reserve of a full disk. */
  #urgentThrough = NO_INDEX;
  #isRollWanted = false;
  #isRollForced = false;
  /** Frame bytes that are not durable yet. */
  #backlogBytes = 0;
  /** The segment to which `#salt` belongs. */
  #salted: Segment | null = null;
  #salt = 0;

  constructor(parts: WriterParts) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    parts.space.onWait(() => this.#maybeSaveHardState());
  }

  get idle(): boolean {
    return !this.#draining;
  }

  /** Frame bytes that wait for the disk. */
  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  /** Starts nothing more, and does not wait for pending disk operations. */
  stop(): void {
    this.#stopped = true;
  }

  enqueue(write: LogWrite): void {
    const { writeId, hardState, founding = null, featureLevel = 0, truncateFrom, entries } = write;
    const install = write.install?.at ?? null;
    for (const { frame } of entries) this.#backlogBytes += frame.length;
    this.#queue.push({
      writeId,
      hardState,
      founding,
      featureLevel,
      install,
      truncateFrom,
      entries,
      taken: 0,
    });
    if (hardState !== null) this.#newest = { hardState, writeId };
    // Entries that wait for room may use the reserve now.
    if (entries.some(freesSpace)) this.#parts.space.retry(false);
    if (hardState !== null && this.#parts.space.isFull) this.#maybeSaveHardState();
    // A truncation or installation may remove the entries that wait for room.
    if (truncateFrom !== null || install !== null) this.#parts.space.retry(false);
    this.#work();
  }

  #work(): void {
    if (this.#draining) return;
    this.#draining = true;
    this.#parts.runner.start(this.#drain(), this.#parts.failed);
  }

  /** Ends the active segment after the entries written so far, if it has records or this is forced. */
  roll(isForced = false): void {
    this.#isRollForced ||= isForced;
    this.#isRollWanted = true;
    this.#work();
  }

  /** Entries up to `index` are urgent, too, even if they have not arrived yet. */
  prioritize(index: LogIndex): void {
    this.#urgentThrough = index;
    this.#parts.space.retry(false);
  }

  /** The last durable write, if that has changed since the last call; otherwise null. */
  takePersisted(): WriteId | null {
    if (this.#saidId === this.#bounds.persistedId) return null;
    this.#saidId = this.#bounds.persistedId;
    return this.#saidId;
  }

  *#drain(): Flow<void> {
    for (;;) {
      if (this.#stopped) return;
      if (this.#isRollWanted) yield* this.#rollNow();
      const head = this.#queue[0];
      if (head === undefined) break;
      if (this.#parts.space.isFull && this.#dropObsolete(head)) continue;
      if (!isReady(head)) yield* this.#prepare(head);
      yield* this.#writeGroup();
      this.#maybePreallocate();
    }
    // A new segment that a trim wanted is not tried again, so no success would end the full state.
    this.#parts.space.succeeded();
    this.#draining = false;
  }

  *#rollNow(): Flow<void> {
    const { active } = this.#parts.segments;
    const isForced = this.#isRollForced && active.count > 0;
    this.#isRollWanted = this.#isRollForced = false;
    if (isForced || active.hasRecords(this.#bounds.written.endOffset)) yield* this.#roll();
  }

  /**
   * Drops waiting entries that a later write removes: those that it truncates, and everything
   * before an installation, which is acknowledged together with it. True if `head` was dropped.
   */
  #dropObsolete(head: PendingWrite): boolean {
    const installAt = this.#queue.findIndex(({ install }) => install !== null);
    const voided = this.#queue.splice(0, Math.max(installAt, 0));
    for (const { entries, taken } of voided) this.#forget(entries.slice(taken));
    let cut = Number.POSITIVE_INFINITY;
    for (const write of this.#queue.toReversed()) {
      const { entries, taken } = write;
      const kept = entries.findIndex(({ index }, place) => place >= taken && index >= cut);
      if (kept >= 0) {
        this.#forget(entries.slice(kept));
        write.entries = entries.slice(0, kept);
      }
      cut = Math.min(cut, write.truncateFrom ?? cut);
    }
    return this.#queue[0] !== head;
  }

  #forget(entries: readonly Entry[]): void {
    for (const { frame } of entries) this.#backlogBytes -= frame.length;
  }

  /**
   * Creates the reserve again. Nothing else is written before there is room for it, so that a trim
   * will fit.
   */
  *#restoreReserve(): Flow<void> {
    const { space } = this.#parts;
    yield* space.makeReserve();
    if (space.lacksReserve) yield* space.wait();
  }

  #maybeSaveHardState(): void {
    if (this.#isSavingHardState || !this.#hasNewHardState) return;
    this.#isSavingHardState = true;
    this.#parts.runner.start(this.#saveHardState(), this.#parts.failed);
  }

  get #hasNewHardState(): boolean {
    return this.#newest !== null && this.#newest.writeId > this.#hardStateId;
  }

  /** Makes the hard state durable although entries before it wait for room. */
  *#saveHardState(): Flow<void> {
    try {
      while (this.#hasNewHardState) {
        yield* this.#putHardState((current) => current);
        this.#parts.reports.next.hardStateOf = this.#hardStateId;
      }
    } catch (thrown) {
      // Ignore a full disk here: once there is room, the hard state is written before any entry.
      if (!isFull(thrown)) throw thrown;
    }
    this.#isSavingHardState = false;
  }

  /** Writes the newest hard state together with any other change. */
  *#putHardState(change: (current: HardStateSlot) => Omit<HardStateSlot, "sequence">): Flow<void> {
    let writeId = this.#hardStateId;
    yield* this.#parts.hardState.put((current) => {
      const newest = this.#newest;
      if (newest !== null) writeId = newest.writeId;
      return { ...change(current), hardState: newest?.hardState ?? current.hardState };
    });
    if (writeId > this.#hardStateId) this.#hardStateId = writeId;
  }

  /** Makes the hard state, the installation and the truncation of `write` durable. */
  *#prepare(write: PendingWrite): Flow<void> {
    const { space } = this.#parts;
    const cut = write.truncateFrom;
    const truncateFrom = cut !== null && cut <= this.#bounds.written.index ? cut : null;
    const isNew = write.hardState !== null && write.writeId > this.#hardStateId;
    if (isNew || write.founding !== null || write.featureLevel > 0 || truncateFrom !== null) {
      const durableIndex = this.#bounds.written.index;
      const begin = (current: HardStateSlot) => {
        const founding = write.founding ?? current.founding;
        const featureLevel = Math.max(write.featureLevel, current.featureLevel ?? 0);
        return { ...current, founding, featureLevel, truncateFrom, durableIndex };
      };
      yield* space.retryUntilRoom(() => this.#putHardState(begin));
    }
    if (write.install !== null) {
      yield* this.#parts.maintenance.install(write.install);
      this.#bounds.written = write.install;
    }
    if (truncateFrom !== null) {
      yield* this.#truncate(truncateFrom);
      const durableIndex = this.#bounds.written.index;
      const end = (current: HardStateSlot) => ({ ...current, truncateFrom: null, durableIndex });
      yield* space.retryUntilRoom(() => this.#putHardState(end));
    }
    write.hardState = null;
    write.founding = null;
    write.featureLevel = 0;
    write.install = null;
    write.truncateFrom = null;
  }

  *#truncate(from: LogIndex): Flow<void> {
    const { segments } = this.#parts;
    // An emptied segment stays: it is active, and the next entry is its first.
    while (segments.active.baseIndex > from) yield* dropFiles(segments.pop());
    const segment = segments.active;
    yield* breakSeal(segment);
    const point = yield* pointBefore(segment, from);
    const cut = segment.positionOf(from);
    const { end } = segment;
    segment.truncate(from, cut);
    yield* this.#erase(segment, cut, end);
    if (segment.hasIndexFile && !segment.index.mapped) {
      yield* ifRoomForIndex(segment, perform(...writeIndex(segment)));
      yield* mapIndex(segment);
    }
    this.#bounds.written = point;
  }

  /**
   * Writes the entries that fit into the active segment, and returns when they are durable; if none
   * fit, begins a new segment.
   */
  *#writeGroup(): Flow<void> {
    const group = this.#gather();
    if (group.operations.length > 0) {
      if (!(yield* this.#maybeWrite(group))) return;
      this.#bounds.written = group.point;
      this.#groupBytes = group.bytes;
      this.#backlogBytes -= group.bytes;
      this.#parts.headroom.noteWritten(group.bytes);
      this.#parts.space.recordBytesInReserve += group.bytesInReserve;
    }
    if (group.completes !== null) this.#bounds.persistedId = group.completes;
    else if (group.isHeldBack) yield* this.#restoreReserve();
    else if (group.operations.length === 0) yield* this.#roll();
  }

  /**
   * Writes a group. If there is no room for it, takes it back, waits until there may be room, and
   * returns false: the caller then tries again.
   */
  *#maybeWrite(group: Group): Flow<boolean> {
    const { space } = this.#parts;
    try {
      yield* perform(...group.operations);
      space.succeeded();
      return true;
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
    }
    const { segment, first, start, end } = group;
    this.#giveBack(group);
    segment.truncate(first, start);
    // Part of the group may be on the disk. After a truncation the next group has other entries,
    // and no frame of this one may follow them, not even after a crash.
    const [size = 0] = yield* sizesOf(segment.store);
    if (size > start) yield* this.#erase(segment, start, Math.min(end, size));
    yield* this.#waitForRoom();
    return false;
  }

  /** Writes zeros over a part of a store, and returns when they are durable. */
  *#erase({ store: file }: Segment, position: Position, end: number): Flow<void> {
    const parts = zeros(end - position);
    for (;;) {
      try {
        yield* perform({ kind: "write-at", file, position, parts }, { kind: "sync", file });
        return;
      } catch (thrown) {
        if (!isFull(thrown)) throw thrown;
      }
      yield* this.#waitForRoom();
    }
  }

  /** Waits until there may be room, or releases the reserve if urgent entries may use it. */
  *#waitForRoom(): Flow<void> {
    const { space } = this.#parts;
    if (!this.#mayUseReserve() || !(yield* space.releaseReserve())) yield* space.wait();
  }

  /** Whether the reserve has room for everything that waits up to the last urgent entry. */
  #mayUseReserve(): boolean {
    const upTo = this.#urgentIndex();
    if (upTo === NO_INDEX) return false;
    let bytes = 0;
    for (const { entries, taken } of this.#queue) {
      for (const { index, frame } of entries.slice(taken)) if (index <= upTo) bytes += frame.length;
    }
    return bytes <= this.#parts.space.reserve.wholeBytes;
  }

  /**
   * The last waiting entry that may use the reserve: a trim or a prioritized entry, with the rest
   * of its write, because a write is acknowledged only as a whole. The records before it must fit
   * into their part of the reserve. Otherwise one trim after another would let records through,
   * until no byte is left for the work that frees the trimmed files. A batch that is larger than
   * that whole part could wait for ever, so one such batch is tried, as the last.
   */
  #urgentIndex(): LogIndex {
    const { options, space } = this.#parts;
    const isUrgent = (entry: Entry) => freesSpace(entry) || entry.index <= this.#urgentThrough;
    const share = options.reserveRecordBytes ?? Number.POSITIVE_INFINITY;
    let room = Math.max(0, share - space.recordBytesInReserve);
    let index = NO_INDEX;
    for (const { entries, taken } of this.#queue) {
      for (const entry of entries.slice(taken)) {
        const bytes = recordBytesOf(entry);
        room = bytes > share && room > 0 ? 0 : room - bytes;
      }
      if (room < 0) break;
      if (entries.some(isUrgent)) index = entries.at(-1)?.index ?? index;
    }
    return index;
  }

  /** Puts the writes of a group that could not be written back to the front of the queue. */
  #giveBack({ done, takenBefore }: Group): void {
    const partial = this.#queue[0];
    if (partial !== undefined) partial.taken = 0;
    for (const write of done) write.taken = 0;
    this.#queue.unshift(...done);
    const first = this.#queue[0];
    if (first !== undefined) first.taken = takenBefore;
  }

  /** Takes as many entries off the queue as may go into one write to the active segment. */
  #gather(): Group {
    const segment = this.#parts.segments.active;
    const start = segment.end;
    // The marker takes the first place once the number of entries is known.
    const parts: Uint8Array[] = [EMPTY_BYTES];
    let doneCount = 0;
    const takenBefore = this.#queue[0]?.taken ?? 0;
    const first = (segment.lastIndex + 1) as LogIndex;
    let bytes = 0;
    let bytesInReserve = 0;
    let at = start + FRAME_HEADER_BYTES;
    let last: Entry | null = null;
    let count = 0;
    let isHeldBack = false;
    const upTo = this.#parts.space.lacksReserve ? this.#urgentIndex() : null;
    gathering: for (; doneCount < this.#queue.length; doneCount++) {
      const write = this.#queue[doneCount] as PendingWrite;
      if (!isReady(write)) break;
      for (; write.taken < write.entries.length; write.taken++) {
        const entry = write.entries[write.taken] as Entry;
        const length = paddedLength(entry.frame.length);
        isHeldBack = upTo !== null && entry.index > upTo;
        if (isHeldBack) break gathering;
        if (!this.#fits(segment, entry, at - start + length, last === null)) break gathering;
        segment.append(entry, at as Position);
        parts.push(entry.frame);
        bytes += entry.frame.length;
        if (upTo !== null) bytesInReserve += recordBytesOf(entry);
        if (length > entry.frame.length) parts.push(paddingOf(length - entry.frame.length));
        at += length;
        last = entry;
        count++;
      }
    }
    const done = this.#queue.splice(0, doneCount);
    const end = at as Position;
    const group: Writable<Group> = {
      segment,
      first,
      start,
      end,
      bytes,
      bytesInReserve,
      done,
      takenBefore,
      operations: NO_OPERATIONS,
      point: last === null ? this.#bounds.written : pointAfter(last),
      completes: done.at(-1)?.writeId ?? null,
      isHeldBack,
    };
    if (last === null) return group;
    parts[0] = this.#marker(segment, start, count);
    segment.end = end;
    segment.storeFileBytes = Math.max(segment.storeFileBytes, end);
    const file = segment.store;
    group.operations = [
      { kind: "write-at", file, position: start, parts },
      { kind: "sync", file },
    ];
    return group;
  }

  #fits(segment: Segment, entry: Entry, groupBytes: number, isFirst: boolean): boolean {
    const { options } = this.#parts;
    // An empty segment takes any entry: one that is larger than a segment would fit nowhere else.
    if (segment.count === 0) return true;
    // Log time never goes back within a segment, so a time can be found in it by binary search.
    if (segment.setBackTo !== null) return false;
    if (!isFirst && groupBytes > (options.sizes?.groupBytesMax ?? GROUP_BYTES_MAX)) return false;
    if (segment.end + groupBytes > options.segmentBytesMax) return false;
    if (segment.index.isFull || segment.count >= options.indexEntriesMax) return false;
    const ageMsMax = options.segmentAgeMsMax ?? Number.MAX_SAFE_INTEGER;
    if (entry.timestamp - segment.firstTimestamp > ageMsMax) return false;
    return entry.offset - segment.baseOffset <= RELATIVE_OFFSET_MAX;
  }

  #marker(segment: Segment, position: Position, entries: number): Uint8Array {
    const salt = this.#saltOf(segment);
    const hardSequence = this.#parts.hardState.current.sequence;
    return sealMarker(this.#bounds.written, entries, { position, salt, hardSequence });
  }

  /** PERF: needed for each group of a segment. */
  #saltOf(segment: Segment): number {
    if (this.#salted !== segment) {
      this.#salted = segment;
      this.#salt = markerSalt(this.#parts.options.identity.instanceId, segment.baseIndex);
    }
    return this.#salt;
  }

  /** Begins the next segment if there is room; then its files are durable under their names. */
  *#roll(): Flow<void> {
    const { segments, runner, space, failed } = this.#parts;
    const old = segments.active;
    const segment = new Segment(this.#bounds.written);
    assert(segment.before.index === old.lastIndex, "rolled before the old segment was durable");
    const seal = old.sealAs(segment.before, this.#parts.hardState.current.sequence);
    const sealing = old.corruptCount === 0 && isSealable(seal) ? writeSeal(seal) : [];
    let isAhead = false;
    try {
      isAhead = yield* this.#makeFiles(segment, old, sealing);
      space.succeeded();
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      yield* removeUnfinished(segment, [old.seal]);
      yield* this.#waitForRoom();
      return;
    }
    yield* perform({ kind: "sync-dir" });
    yield* mapIndex(segment);
    old.isSealed = sealing.length > 0;
    old.freshSeal = old.isSealed ? seal : null;
    segments.push(segment);
    if (isAhead) space.preallocated();
    else space.preallocationFailed();
    this.#parts.reports.next.rolled = segment.before;
    runner.start(sealEndedIndex(old, segments), failed);
    // Last, because the old segment may be removed at once.
    this.#parts.maintenance.rolled();
  }

  /** False if there was no room for zeros ahead: the files exist, and entries may still fit. */
  *#makeFiles(segment: Segment, old: Segment, sealing: readonly FlowOperation[]): Flow<boolean> {
    const { options, space } = this.#parts;
    try {
      const preallocateBytes = space.lacksReserve ? 0 : options.preallocateBytes;
      yield* perform(...sealing, ...createFiles(segment, { ...options, preallocateBytes }));
      return !space.lacksReserve;
    } catch (thrown) {
      const hasTriedLeast = options.preallocateBytes === 0 && !space.lacksReserve;
      if (!isFull(thrown) || hasTriedLeast) throw thrown;
    }
    yield* removeUnfinished(segment, [old.seal]);
    // Without a reserve only entries that make room are written. They matter more than the index.
    const files = space.lacksReserve
      ? createBareFile(segment, options)
      : createFiles(segment, { ...options, preallocateBytes: 0 });
    yield* perform(...sealing, ...files);
    return false;
  }

  /**
   * Writes zeros ahead of the active store's end, if possible while nothing waits for the disk; not
   * ahead of large groups.
   */
  #maybePreallocate(): void {
    const { options, runner, segments, space, failed } = this.#parts;
    const segment = segments.active;
    const left = segment.storeFileBytes - segment.end;
    const wanted = this.#queue.length === 0 ? options.preallocateBytes / 2 : 0;
    const target = Math.min(segment.end + options.preallocateBytes, options.segmentBytesMax);
    if (
      this.#preallocating ||
      space.isScarce ||
      space.lacksReserve ||
      this.#groupBytes > (options.sizes?.largeGroupBytes ?? LARGE_GROUP_BYTES)
    )
      return;
    if (left > wanted || target <= segment.storeFileBytes) return;
    this.#preallocating = true;
    runner.start(this.#preallocate(segment, target), failed);
  }

  *#preallocate(segment: Segment, target: number): Flow<void> {
    const file = segment.store;
    const before = segment.storeFileBytes;
    const position = before as Position;
    const parts = zeros(target - before);
    segment.storeFileBytes = target;
    try {
      // The next group is written after this: operations on one file are performed in order.
      yield* perform({ kind: "write-at", file, position, parts }, { kind: "sync", file });
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      // Entries may still fit, because they need less room than the zeros.
      segment.storeFileBytes = Math.max(before, segment.end);
      this.#parts.space.preallocationFailed();
    }
    this.#preallocating = false;
  }

  checkBounds(): void {
    const { persistedId } = this.#bounds;
    assertOnlyLive(
      "writes",
      this.#queue.map(({ writeId }) => writeId),
      (id) => id > persistedId,
    );
  }
}

/** Whether only its entries are left to write. */
function isReady(write: PendingWrite): boolean {
  if (write.hardState !== null || write.founding !== null || write.featureLevel > 0) return false;
  return write.install === null && write.truncateFrom === null;
}

function paddingOf(bytes: number): Uint8Array {
  return PADDINGS[bytes] as Uint8Array;
}

/** The log position before entry `from` of `segment`, read from the store. */
function* pointBefore(segment: Segment, from: LogIndex): Flow<LogPoint> {
  const index = (from - 1) as LogIndex;
  if (index === segment.before.index) return segment.before;
  const position = segment.positionOf(index);
  const bytes = yield* readAt(segment.store, position, FRAME_HEADER_BYTES);
  const decoded = decodeHead(bytes, 0, FRAME_LIMITS);
  if (decoded.kind === "head" && decoded.head.index === index) return pointAfter(decoded.head);
  const what = `entry ${index} cannot be read back`;
  throw new DiskError({ code: "damaged", file: segment.store, position, what });
}

function recordBytesOf({ kind, partition, frame }: Entry): number {
  return kind === "records" || partition !== undefined ? frame.length : 0;
}
