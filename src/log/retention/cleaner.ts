// Frees the space of records that no reader needs any more, because they are trimmed, their topic
// is deleted, or a later record has the same key. It copies a sealed segment without these records.
// The copy has the headers of all entries, because Raft and the digests need them.
//
// 1. The copy is written beside the old store, and synced.
// 2. The seal is removed, and with it the catalogue: if the node crashes after this step, the next
//    opening reads the store itself, the old or the new one.
// 3. The copy replaces the old store. Index and seal are written again.
//
// Only segments that a checkpoint covers are copied: their entries are committed, and are not
// applied again from this disk.

import { assert } from "../../base/assert.ts";
import {
  concat,
  equalBytes,
  type FrozenBytes,
  freeze,
  viewOf,
  zeros,
} from "../../base/encoding/bytes.ts";
import {
  brokenLink,
  type EntryHead,
  FRAME_HEADER_BYTES,
  isEmptied,
  type LogPoint,
  pointAfter,
} from "../../base/entry.ts";
import type { Fault } from "../../base/faults.ts";
import type { LogIndex, Offset, Position } from "../../base/ids.ts";
import type { Checkpoints } from "../checkpoints.ts";
import { isFull } from "../disk-space.ts";
import {
  attempt,
  type DiskError,
  type Flow,
  type FlowRunner,
  Mutex,
  type Operation,
  perform,
  readAt,
} from "../flow.ts";
import type { Catalogue } from "../format/catalogue.ts";
import { TEMPORARY_SUFFIX } from "../format/file-names.ts";
import {
  compactedFrame,
  decodeHead,
  FRAME_LIMITS,
  isBodyWhole,
  paddedLength,
} from "../format/frame.ts";
import type { HardStateFile } from "../format/hard-state.ts";
import { isSealable, writeSeal } from "../format/seal.ts";
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES } from "../format/segment-header.ts";
import type { LogEvent, LogOptions, Remains } from "../protocol.ts";
import { IndexMismatch } from "../reads/sealed-index.ts";
import { TopicLookup } from "../reads/topic-lookup.ts";
import { SCAN_CHUNK_BYTES } from "../recovery/store-scan.ts";
import type { CorruptEntries, CorruptEntry } from "../repair/corrupt-entries.ts";
import { Segment } from "../segment.ts";
import { ifRoomForIndex, readSealedHeader, writeIndex } from "../segment-files.ts";
import type { Segments } from "../segments.ts";

/** A segment is copied if at least this part of it can be freed. */
const SHARE_MIN = 1 / 8;

export interface CleanerParts {
  readonly options: LogOptions;
  readonly runner: FlowRunner;
  readonly segments: Segments;
  readonly corruptEntries: CorruptEntries;
  readonly hardState: HardStateFile;
  readonly checkpoints: Checkpoints;
  /** Locked while files of segments or checkpoints are removed or renamed. */
  readonly mutex: Mutex;
  readonly catalogue: Catalogue;
  readonly damaged: (segment: Segment, fault: Fault) => void;
  /** Called when the entries of a segment have moved to other positions. */
  readonly moved: (segment: Segment) => void;
  /**
   * Called after segments were copied. The files of seals and tables do not describe the copies
   * yet.
   */
  readonly copied: () => void;
  readonly failed: (error: DiskError) => void;
}

type Request = Extract<LogEvent, { kind: "clean" }>;

export class Cleaner {
  readonly #parts: CleanerParts;
  #isRunning = false;
  /** Continue with the first segment that begins here or later. */
  #nextBase = 1 as LogIndex;
  #freedBytes = 0;
  #passes = 0;
  /** Whether this pass has copied a segment. */
  #hasCopied = false;
  #cleanedTo = 0 as LogIndex;
  /** Whether this pass had to skip a segment. */
  #hasSkipped = false;
  /** Whether the last pass had to. */
  isUnfinished = false;
  /** Held while a segment is copied. */
  readonly #copying = new Mutex();

  constructor(parts: CleanerParts) {
    this.#parts = parts;
  }

  /** Bytes freed since the start. */
  get freedBytes(): number {
    return this.#freedBytes;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** How often all segments were looked at. */
  get passes(): number {
    return this.#passes;
  }

  /**
   * Whether more segments may be copied soon. Each copy makes the catalogue invalid, and to write
   * it again all seals must be read.
   */
  get isAmidCopies(): boolean {
    return this.#hasCopied;
  }

  /**
   * Up to this entry the last pass has removed every record that is not needed; 0 if it had to skip
   * a segment.
   */
  get cleanedTo(): LogIndex {
    return this.#cleanedTo;
  }

  /** Ignored while the last call is in progress. */
  clean(request: Request): void {
    if (this.#isRunning || request.at > this.#parts.checkpoints.newestIndex) return;
    this.#isRunning = true;
    this.#parts.runner.start(this.#clean(request), this.#parts.failed);
  }

  /**
   * Copies the segment of a corrupt entry with the frame that a peer has sent. Ignored if a
   * checkpoint does not cover the segment yet.
   */
  restore({ index, frame }: Extract<LogEvent, { kind: "fill" }>): void {
    const flow = function* (this: Cleaner): Flow<void> {
      yield* this.#copying.lock();
      const segment = this.#parts.corruptEntries.at(index)?.segment;
      const restored = { index, frame };
      if (segment?.isReleased) yield* this.#copy(segment, { startOf: fromStart, restored });
      this.#copying.unlock();
    };
    this.#parts.runner.start(flow.call(this), this.#parts.failed);
  }

  *#clean(request: Request): Flow<void> {
    const topics = new TopicLookup();
    for (let left = request.bytesMax; left > 0; ) {
      const segment = this.#parts.segments.releasedFrom(this.#nextBase);
      if (segment === null) {
        this.#endPass();
        break;
      }
      // A segment whose index had no room on the disk is not released, and still has its records.
      const isAfterGap =
        segment !== this.#parts.segments.first && segment.baseIndex > this.#nextBase;
      if (isAfterGap) this.#hasSkipped = true;
      this.#nextBase = (segment.lastIndex + 1) as LogIndex;
      if (!segment.hasTopics || !(yield* isWorthCopying(segment, topics, request))) continue;
      left -= segment.end;
      yield* this.#copying.lock();
      const isClean = this.#parts.segments.has(segment) && (yield* this.#copy(segment, request));
      if (!isClean) this.#hasSkipped = true;
      this.#copying.unlock();
    }
    this.#isRunning = false;
  }

  #endPass(): void {
    this.#cleanedTo = (this.#hasSkipped ? 0 : this.#nextBase - 1) as LogIndex;
    this.isUnfinished = this.#hasSkipped;
    this.#hasSkipped = false;
    this.#nextBase = 1 as LogIndex;
    this.#passes++;
    if (!this.#hasCopied) return;
    this.#hasCopied = false;
    this.#parts.copied();
  }

  /** False if the segment could not be copied. */
  *#copy(old: Segment, request: CopyRequest): Flow<boolean> {
    const file = old.store + TEMPORARY_SUFFIX;
    let copy: Copy | null = null;
    try {
      copy = yield* copyOf(old, file, request, this.#parts);
      // No reader meets damage among removed records, and it would keep their space from being freed.
      const damage = { file: old.store, position: 0 as Position, what: "it cannot be copied" };
      if (copy === null && this.#parts.segments.has(old))
        this.#parts.damaged(old, { code: "damaged", ...damage });
    } catch (thrown) {
      // It is no error if a trim has removed the old store, or if a full disk has no room for a
      // copy.
      if (this.#parts.segments.has(old) && !isFull(thrown)) throw thrown;
    }
    const isSame = copy !== null && !copy.isChanged && copy.segment.end === old.end;
    const isUsed = copy !== null && !isSame && (yield* this.#replace(old, copy, file));
    if (isUsed) {
      // A copy that restores an entry is not part of a pass.
      if (request.restored === undefined) this.#hasCopied = true;
      this.#parts.copied();
    } else yield* attempt({ kind: "unlink", file });
    return isUsed || isSame;
  }

  /** False if the old segment has changed meanwhile, or must not be touched. */
  *#replace(old: Segment, { segment, last, corrupt }: Copy, file: string): Flow<boolean> {
    const { mutex, segments, corruptEntries, catalogue, hardState } = this.#parts;
    yield* mutex.lock();
    try {
      if (!segments.has(old) || corruptEntries.isBeingSearched(old)) return false;
      yield* catalogue.invalidateSeal(old);
      if (!(yield* ifRoom({ kind: "rename", from: file, to: old.store }))) return false;
      segment.hasTopicFile = old.hasTopicFile;
      segments.replace(old, segment);
      corruptEntries.forget((index) => index >= old.baseIndex && index <= old.lastIndex);
      for (const entry of corrupt) corruptEntries.add(entry);
      this.#parts.moved(segment);
      this.#freedBytes += old.end - segment.end;
      yield* perform({ kind: "sync-dir" });
      const seal = segment.sealAs(last, hardState.current.sequence);
      const sealing = isSealable(seal) && corrupt.length === 0 ? writeSeal(seal) : [];
      // Index and seal can be made from the store, so on a full disk the copy does without them.
      yield* ifRoomForIndex(segment, perform(...writeIndex(segment)));
      const hasRoom = yield* ifRoom(...sealing);
      if (!hasRoom) yield* attempt({ kind: "unlink", file: segment.seal });
      yield* perform({ kind: "sync-dir" });
      segment.isSealed = hasRoom && sealing.length > 0;
      segment.freshSeal = segment.isSealed ? seal : null;
      if (segment.hasIndexFile) segment.release();
      return true;
    } finally {
      mutex.unlock();
    }
  }
}

/** Performs the operations; false if the disk is full. */
function* ifRoom(...operations: readonly Operation[]): Flow<boolean> {
  try {
    yield* perform(...operations);
    return true;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    return false;
  }
}

/**
 * Whether a copy would free enough: some records of the segment were replaced by later ones, or
 * many are trimmed or belong to deleted topics.
 */
function* isWorthCopying(
  segment: Segment,
  topics: TopicLookup,
  { startOf, compaction }: Request,
): Flow<boolean> {
  try {
    let dead = 0;
    for (const [id, { offset, endOffset, bytes }] of yield* topics.extentsOf(segment)) {
      if (compaction?.mayShorten(id, offset, endOffset)) return true;
      const start = startOf(id) ?? endOffset;
      const share = (Math.min(start, endOffset) - offset) / (endOffset - offset);
      if (share > 0) dead += share * bytes;
    }
    return dead >= segment.end * SHARE_MIN;
  } catch (thrown) {
    // The table of topic records is wrong. A copy finds out what the segment contains, and makes a
    // new table.
    if (thrown instanceof IndexMismatch) return true;
    throw thrown;
  }
}

/** What a copy leaves out, and what it restores. */
interface CopyRequest extends Pick<Request, "startOf" | "compaction"> {
  /**
   * A corrupt entry with its new frame; others of the segment stay corrupt. Absent: there is none.
   */
  readonly restored?: { readonly index: LogIndex; readonly frame: FrozenBytes };
}

const fromStart = () => 0 as Offset;

interface Copy {
  readonly segment: Segment;
  readonly last: LogPoint;
  /** Whether records were left out or restored. */
  readonly isChanged: boolean;
  readonly corrupt: readonly CorruptEntry[];
}

/**
 * Writes the entries of a segment into `file`, without the records that are not needed, and syncs
 * it. Null if the segment is damaged, or if it was misread.
 */
function* copyOf(
  old: Segment,
  file: string,
  request: CopyRequest,
  { options, corruptEntries }: CleanerParts,
): Flow<Copy | null> {
  const { identity, sizes } = options;
  const segment = new Segment(old.before);
  const header = yield* readSealedHeader(old, identity);
  if (typeof header === "string") return null;
  yield* attempt({ kind: "unlink", file });
  const start = 0 as Position;
  yield* perform(
    { kind: "create", file },
    { kind: "write-at", file, position: start, parts: [encodeSegmentHeader(header)] },
  );
  let last = old.before;
  const chunkBytes = sizes?.scanChunkBytes ?? SCAN_CHUNK_BYTES;
  let wanted = chunkBytes;
  let isChanged = false;
  const corrupt: CorruptEntry[] = [];
  for (let position = SEGMENT_HEADER_BYTES; position < old.end; ) {
    const bytes = yield* readPadded(old, position, Math.min(wanted, old.end - position));
    const found = copied(bytes, segment, last, request);
    const { length, needs, parts, end, point } = found;
    // The copy would make a misread permanent, so new damage must be the same in a second read.
    const isNew = found.corrupt.some(({ head }) => corruptEntries.at(head.index) === null);
    if (isNew && !equalBytes(bytes, yield* readPadded(old, position, bytes.length))) return null;
    isChanged ||= found.isChanged;
    corrupt.push(...found.corrupt);
    if (length === 0 && (needs <= wanted || needs > old.end - position)) return null;
    if (parts.length > 0) yield* perform({ kind: "write-at", file, position: segment.end, parts });
    segment.end = end;
    last = point;
    position += length;
    wanted = Math.max(chunkBytes, needs);
  }
  yield* perform({ kind: "sync", file });
  segment.storeFileBytes = segment.end;
  segment.indexFileBytes = segment.index.used.length;
  return segment.lastIndex === old.lastIndex && segment.digest === old.digest
    ? { segment, last, isChanged, corrupt }
    : null;
}

/** Reads from a store, and adds the last frame's padding if a partial write has left it out. */
function* readPadded(segment: Segment, position: number, length: number): Flow<FrozenBytes> {
  const bytes = yield* readAt(segment.store, position, length);
  if (bytes.length === length || paddedLength(position + bytes.length) < segment.end) return bytes;
  return freeze(concat([bytes, ...zeros(length - bytes.length)]));
}

interface Copied {
  /** How many of the bytes were copied. */
  readonly length: number;
  /**
   * How many bytes must be read after the copied ones to continue; 0 if the next frame is corrupt.
   */
  readonly needs: number;
  readonly parts: readonly Uint8Array[];
  readonly end: Position;
  readonly point: LogPoint;
  readonly isChanged: boolean;
  readonly corrupt: readonly CorruptEntry[];
}

/**
 * Copies the frames at the beginning of `bytes`, and adds their entries to `segment`. Markers are
 * left out: each counts only at its own position.
 */
function copied(
  bytes: FrozenBytes,
  segment: Segment,
  before: LogPoint,
  request: CopyRequest,
): Copied {
  const view = viewOf(bytes);
  const parts: Uint8Array[] = [];
  let end = segment.end;
  let point = before;
  let at = 0;
  /** Frames from here to `at` are copied as they are. */
  let from = 0;
  let needs = 0;
  let isChanged = false;
  const corrupt: CorruptEntry[] = [];
  while (at < bytes.length) {
    const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
    if (decoded.kind === "incomplete") needs = decoded.needs;
    if (decoded.kind !== "head") break;
    const { head } = decoded;
    const length = paddedLength(decoded.length);
    if (at + length > bytes.length) {
      needs = length;
      break;
    }
    const isMarker = head.kind === "marker";
    // A write that the disk put in the wrong place leaves intact frames of other entries.
    if (!isMarker && brokenLink(point, head) !== null) break;
    const { restored } = request;
    const isRestored = !isMarker && restored?.index === head.index;
    let remains = isMarker || isRestored ? "none" : remainsOf(bytes, at, head, request);
    if (remains === null) {
      if (restored === undefined) break;
      corrupt.push({ head, segment, position: end });
      remains = "all";
    }
    if (remains !== "all") {
      if (at > from) parts.push(bytes.subarray(from, at));
      from = at + length;
    }
    if (!isMarker) {
      const frame = isRestored ? restored.frame : null;
      const shorter = remains === "all" ? null : padded(frame ?? shortened(bytes, at, remains));
      isChanged ||= shorter !== null;
      parts.push(...(shorter?.parts ?? []));
      segment.append(shorter?.head ?? head, end);
      end = (end + (shorter?.length ?? length)) as Position;
      point = pointAfter(head);
    }
    at += length;
  }
  if (at > from) parts.push(bytes.subarray(from, at));
  return { length: at, needs, parts, end, point, isChanged, corrupt };
}

/** What is to stay of the entry at `at`; null if it is corrupt. */
function remainsOf(
  bytes: FrozenBytes,
  at: number,
  head: EntryHead,
  { startOf, compaction }: CopyRequest,
): Remains | null {
  const { partition } = head;
  if (isEmptied(head)) return "all";
  const start = partition === undefined ? 0 : startOf(partition.id);
  if (partition !== undefined) {
    if (start === null || partition.offset + partition.count <= start) return "none";
  }
  if (!isBodyWhole(bytes, at, head)) return null;
  if (partition === undefined || compaction === undefined) return "all";
  const body = at + FRAME_HEADER_BYTES;
  return compaction.remainsOf(head, bytes.subarray(body, body + head.bodyLength));
}

/** The frame at `at` with what is left of its body. */
function shortened(bytes: FrozenBytes, at: number, remains: Exclude<Remains, "all">): FrozenBytes {
  return compactedFrame(bytes, at, remains === "none" ? null : remains);
}

function padded(frame: FrozenBytes): {
  readonly head: EntryHead;
  readonly length: number;
  readonly parts: readonly Uint8Array[];
} {
  const decoded = decodeHead(frame, 0, FRAME_LIMITS);
  assert(decoded.kind === "head", "a shortened frame is a frame", decoded.kind);
  const length = paddedLength(frame.length);
  const padding = new Uint8Array(length - frame.length);
  return { head: decoded.head, length, parts: padding.length > 0 ? [frame, padding] : [frame] };
}
