// Refills the start of a log whose oldest files are lost. The log is open from the first segment
// after which everything is intact, and peers send the entries before it. This class decides what
// is requested next, writes the files, and reports when the log begins earlier again. The host
// chooses the peer.
//
// Segments that are still intact on this disk are used after a check. The others are written under
// a temporary name, synced and renamed one by one, so that a crash loses the progress of one
// segment at most. Files after the loss are not touched. Files before it are removed only once
// there is a better replacement: if several members have lost the same files, everything that is
// left stays.

import { zeros } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import {
  brokenLink,
  type Entry,
  isSamePoint,
  LOG_START,
  type LogPoint,
  pointAfter,
  type TermRun,
} from "../../entries/entry.ts";
import type { Bounds } from "../bounds.ts";
import type { Sees } from "../context.ts";
import { type Flow, FlowGate, type FlowOperation, perform, readAt } from "../flow.ts";
import {
  baseOfIndex,
  baseOfSeal,
  baseOfStore,
  baseOfTopics,
  TEMPORARY_SUFFIX,
} from "../format/file-names.ts";
import { paddedLength } from "../format/frame.ts";
import { isSealable, type Seal, writeSeal } from "../format/seal.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  misplacedHeader,
  SEGMENT_HEADER_BYTES,
} from "../format/segment-header.ts";
import type { Supply, WantedEntries } from "../protocol.ts";
import { StoreScan } from "../recovery/store-scan.ts";
import { advanced, isTrimmed, mayDrop, type Trimmed } from "../retention/trimmed.ts";
import { Segment } from "../segment.ts";
import { createIndex } from "../segment-files.ts";

type RefillParts = Sees<
  "signals" | "bounds" | "segments" | "termRuns" | "checkpoints" | "space" | "mutex"
>;

interface WholeSegment {
  readonly segment: Segment;
  readonly last: LogPoint;
  readonly runs: readonly TermRun[];
}

export class Refill {
  readonly #parts: RefillParts;
  readonly #bounds: Bounds;
  readonly #archiveEnd: LogPoint;
  #trimmed: Trimmed;
  #wanted: WantedEntries | null = null;
  #supply: Supply | null = null;
  readonly #gate = new FlowGate();

  constructor(parts: RefillParts, found: { archiveEnd: LogPoint; trimmed: Trimmed }) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.#archiveEnd = found.archiveEnd;
    this.#trimmed = found.trimmed;
  }

  /** The entries to request from a peer next; null if none are needed now. */
  get wanted(): WantedEntries | null {
    return this.#wanted;
  }

  begin(): void {
    const through = this.#bounds.missingThrough;
    if (through !== null) this.#parts.runner.start(this.#work(through), this.#parts.failed);
  }

  /** Entries from a peer; ignored unless they answer the last request. */
  supply(supply: Supply): void {
    if (this.#wanted?.after.index !== supply.after) return;
    this.#wanted = null;
    this.#supply = supply;
    this.#gate.open();
  }

  /** More was trimmed: if nothing else is missing, the refill ends. */
  trim(trimmed: Trimmed): void {
    this.#trimmed = advanced(this.#trimmed, trimmed);
    const through = this.#bounds.missingThrough;
    if (through !== null && mayDrop(this.#trimmed, through)) this.giveUp();
  }

  /** The log is replaced, or all missing records are trimmed. */
  giveUp(): void {
    this.#bounds.missingThrough = null;
    this.#wanted = null;
    this.#gate.open();
  }

  *#work(through: LogPoint): Flow<void> {
    let begin = (yield* this.#exclusively(() => this.#findStart(through))) ?? through;
    let found: WholeSegment[] = [];
    for (let point = begin; point.index < through.index;) {
      const whole = yield* this.#wholeAfter(point, through);
      if (!this.#bounds.lacksStart) break;
      if (whole === null) {
        const later = yield* this.#fetch(point, through);
        if (later === null) continue;
        // The segment that was begun will never be complete.
        yield* remove((file) => file === unfinishedStoreAfter(point));
        begin = later;
        found = [];
        point = later;
      } else {
        found.push(whole);
        point = whole.last;
      }
    }
    const refilled = yield* this.#exclusively(() => this.#complete(begin, through, found));
    if (refilled !== true) yield* this.#removeRemains(through);
  }

  /**
   * Runs `work` while no trim, checkpoint or installation changes files. If the refill was given
   * up, returns null and does not run it. `work` must never wait for room or for peers: a trim may
   * have to make that room.
   */
  *#exclusively<Result>(work: () => Flow<Result>): Flow<Result | null> {
    const { mutex } = this.#parts;
    yield* mutex.lock();
    try {
      return this.#bounds.lacksStart ? yield* work() : null;
    } finally {
      mutex.unlock();
    }
  }

  /**
   * Completes the refill: the log begins earlier from now on. False if the refill was given up
   * meanwhile.
   */
  *#complete(begin: LogPoint, through: LogPoint, found: readonly WholeSegment[]): Flow<boolean> {
    const start = (yield* this.#baseIn(begin, through)) ?? begin;
    if (!this.#bounds.lacksStart) return false;
    this.#parts.segments.assertAfter(begin.index);
    yield* removeSegments((base) => base <= begin.index);
    if (!this.#bounds.lacksStart) return false;
    this.#bounds.missingThrough = null;
    const { segments, termRuns, signals, reports } = this.#parts;
    const runs = found.flatMap((whole) => whole.runs);
    segments.prepend(found.map(({ segment }) => segment));
    termRuns.prepend(runs);
    this.#bounds.start = start;
    signals.filesChanged();
    signals.maintenanceIsDue();
    reports.next.refilled = { base: start, termRuns: runs };
    return true;
  }

  /** The refill was given up: removes its files, and all others from before the log. */
  *#removeRemains(through: LogPoint): Flow<void> {
    const { mutex } = this.#parts;
    yield* mutex.lock();
    yield* remove((file) => (baseOfUnfinished(file) ?? Infinity) <= through.index);
    this.#parts.segments.assertAfter(through.index);
    yield* removeSegments((base) => base <= through.index);
    mutex.unlock();
  }

  /**
   * Where the refilled log begins: at the end of the archive; or, if records are trimmed, at the
   * segment with the first entry after the last checkpoint before which everything is trimmed.
   */
  *#findStart(through: LogPoint): Flow<LogPoint> {
    const archiveEnd = this.#archiveEnd;
    const base = yield* this.#baseIn(archiveEnd, through);
    if (base === null) return archiveEnd;
    const bases = (yield* listSegments()).filter((first) => first <= base.index + 1);
    const first = Math.max(0, ...bases) as LogIndex;
    return (first === 0 ? null : yield* this.#readHeader(first)) ?? base;
  }

  /** The last checkpoint after `begin` before which everything is trimmed; or null. */
  *#baseIn(begin: LogPoint, { index }: LogPoint): Flow<LogPoint | null> {
    if (!isTrimmed(this.#trimmed)) return null;
    return yield* this.#parts.checkpoints.lastBetween(begin, this.#trimmed, index);
  }

  /**
   * The log position before a segment's first entry; null if its header is missing or not valid.
   */
  *#readHeader(base: LogIndex): Flow<LogPoint | null> {
    const { store } = new Segment({ ...LOG_START, index: (base - 1) as LogIndex });
    if (!(yield* listFiles()).includes(store)) return null;
    const decoded = decodeSegmentHeader(yield* readAt(store, 0, SEGMENT_HEADER_BYTES));
    if (decoded.kind !== "header") return null;
    const { header } = decoded;
    return misplacedHeader(header, this.#parts.options.identity, base) === null
      ? header.before
      : null;
  }

  /** The segment on this disk that continues after `point`, if all of it is intact. */
  *#wholeAfter(point: LogPoint, through: LogPoint): Flow<WholeSegment | null> {
    const segment = new Segment(point);
    const seal = yield* this.#exclusively(() => this.#sealOf(segment, through));
    if (seal === null) return null;
    yield* this.#parts.space.retryUntilRoom(() =>
      this.#exclusively(() => this.#index(segment, isSealable(seal) ? writeSeal(seal) : [])),
    );
    segment.isSealed = isSealable(seal);
    segment.release();
    return { segment, last: seal.last, runs: seal.runs.slice() };
  }

  /**
   * Reads the store of a segment. Null if it is not intact, or does not connect to the entries
   * before and after it.
   */
  *#sealOf(segment: Segment, through: LogPoint): Flow<Seal | null> {
    const { before: point, baseIndex, store } = segment;
    const before = yield* this.#readHeader(baseIndex);
    if (before === null || !isSamePoint(before, point)) return null;
    const { identity } = this.#parts.options;
    const scan = new StoreScan({
      header: { ...identity, before },
      chunkBytes: this.#parts.options.sizes?.scanChunkBytes,
      truncateFrom: null,
      visit: (entry, position) => segment.append(entry, position),
    });
    for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
      scan.take(yield* readAt(store, wanted.position, wanted.length));
    }
    const { point: last, end, hardSequence } = scan;
    const isAtEnd = last.index === through.index;
    if (scan.verdict.kind !== "clean" || last.index === point.index) return null;
    if (last.index > through.index || (isAtEnd && !isSamePoint(last, through))) return null;
    segment.end = end;
    segment.storeFileBytes = end;
    return segment.sealAs(last, hardSequence);
  }

  /** Creates index and seal again: existing caches may describe other bytes. */
  *#index(segment: Segment, sealing: readonly FlowOperation[]): Flow<void> {
    // The segment does not know of an old topic file, so a trim would not remove it.
    yield* remove((file) => file === segment.topicName);
    yield* remove((file) => file === segment.indexName || file === segment.seal);
    yield* perform(...createIndex(segment, this.#parts.options), ...sealing);
    yield* perform({ kind: "sync-dir" });
  }

  /**
   * Gets one segment of entries after `begin` from peers, up to the next one that has a file, and
   * returns when it is durable under its name. If the peers have trimmed some of them, returns the
   * position at which their logs begin.
   */
  *#fetch(begin: LogPoint, through: LogPoint): Flow<LogPoint | null> {
    const { options, space } = this.#parts;
    const { baseIndex, store, indexName, seal } = new Segment(begin);
    const later = (yield* listSegments()).filter((base) => base > baseIndex);
    const last = (Math.min(through.index + 1, ...later) - 1) as LogIndex;
    const file = store + TEMPORARY_SUFFIX;
    const header = encodeSegmentHeader({ ...options.identity, before: begin });
    yield* space.retryUntilRoom(() => this.#exclusively(() => makeFile(file, header)));
    let point = begin;
    for (let end = SEGMENT_HEADER_BYTES; !this.#isEnough(begin, point, last, end);) {
      const supply = yield* this.#ask(point, last);
      if (supply === null) return null;
      if (supply.begins !== undefined) {
        const { begins } = supply;
        const isGone = mayDrop(this.#trimmed, begins) && begins.index < through.index;
        if (isGone && begins.index > point.index) return begins;
        continue;
      }
      const { parts, bytes, point: next, isSetBack } = chained(point, supply.entries, last);
      // These entries or those before them are not of this log: the segment begins again, with
      // another peer.
      if (bytes === 0) return null;
      const position = end as Position;
      const write: FlowOperation = { kind: "write-at", file, position, parts };
      yield* space.retryUntilRoom(() => this.#exclusively(() => perform(write)));
      end += bytes;
      point = next;
      if (isSetBack) break;
    }
    yield* perform({ kind: "sync", file });
    yield* this.#exclusively(function* () {
      // Index and seal describe the old store, which stays valid until the rename replaces it.
      yield* remove((name) => name === indexName || name === seal);
      yield* perform({ kind: "rename", from: file, to: store });
      yield* perform({ kind: "sync-dir" });
    });
    return null;
  }

  #isEnough(begin: LogPoint, point: LogPoint, last: LogIndex, bytes: number): boolean {
    const { segmentBytesMax, indexEntriesMax } = this.#parts.options;
    const isFull = bytes >= segmentBytesMax || point.index - begin.index >= indexEntriesMax;
    return point.index >= last || isFull;
  }

  /** Null if nothing is missing any more. */
  *#ask(after: LogPoint, last: LogIndex): Flow<Supply | null> {
    this.#supply = null;
    if (this.#bounds.lacksStart) this.#wanted = { after, last };
    while (this.#bounds.lacksStart && this.#supply === null) yield this.#gate;
    return this.#bounds.lacksStart ? this.#supply : null;
  }
}

/**
 * The entries that continue after `from` and end at `last`, as they are stored. An entry that sets
 * log time back is the last one, because it ends its segment.
 */
function chained(
  from: LogPoint,
  entries: readonly Entry[],
  last: LogIndex,
): { readonly parts: Uint8Array[]; readonly bytes: number } & {
  readonly point: LogPoint;
  readonly isSetBack: boolean;
} {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  let point = from;
  for (const entry of entries) {
    const next = pointAfter(entry);
    if (brokenLink(point, entry) !== null || next.index > last) break;
    const length = paddedLength(entry.frame.length);
    parts.push(entry.frame, ...zeros(length - entry.frame.length));
    bytes += length;
    point = next;
    if (entry.kind === "clock") return { parts, bytes, point, isSetBack: true };
  }
  return { parts, bytes, point, isSetBack: false };
}

function unfinishedStoreAfter(point: LogPoint): string {
  return new Segment(point).store + TEMPORARY_SUFFIX;
}

/** The base index of a store that is being written under a temporary name; null for other files. */
function baseOfUnfinished(file: string): LogIndex | null {
  const isTemporary = file.endsWith(TEMPORARY_SUFFIX);
  return isTemporary ? baseOfStore(file.slice(0, -TEMPORARY_SUFFIX.length)) : null;
}

function* makeFile(file: string, header: Uint8Array): Flow<void> {
  yield* remove((name) => name === file);
  const position = 0 as Position;
  yield* perform({ kind: "create", file }, { kind: "write-at", file, position, parts: [header] });
}

/** The first indexes of all segments that have a store file, intact or not. */
function* listSegments(): Flow<LogIndex[]> {
  return (yield* listFiles()).map(baseOfStore).filter((base) => base !== null);
}

function* listFiles(): Flow<readonly string[]> {
  const [listed] = yield* perform({ kind: "list" });
  return listed?.kind === "listed" ? listed.files : [];
}

/**
 * Removes the files of these segments, the oldest first, so that a crash never leaves a gap in the
 * log. Returns when that is durable.
 */
export function* removeSegments(isGone: (base: LogIndex) => boolean): Flow<void> {
  const bases = (yield* listFiles()).map(baseOfAny).filter((base) => base !== null);
  for (const gone of [...new Set(bases)].filter(isGone).sort((a, b) => a - b)) {
    yield* remove((file) => baseOfAny(file) === gone);
  }
}

const baseOfAny = (file: string) =>
  baseOfStore(file) ?? baseOfIndex(file) ?? baseOfSeal(file) ?? baseOfTopics(file);

/** Removes these files, and returns when that is durable. */
function* remove(isGone: (file: string) => boolean): Flow<void> {
  const gone = (yield* listFiles()).filter(isGone);
  if (gone.length === 0) return;
  yield* perform(...gone.map((file): FlowOperation => ({ kind: "unlink", file })));
  yield* perform({ kind: "sync-dir" });
}
