// Reads whole entries forward: from memory if possible, otherwise with one read of contiguous
// bytes, of which every frame is verified. Limits the number and size of reads, and repeats a read
// if the log has changed meanwhile. lookup.ts finds where a read begins. The only change on disk is
// that a wrong index is rebuilt.

import { viewOf } from "../../base/encoding/bytes.ts";
import type { Damage, Fault } from "../../base/faults.ts";
import { DEFAULT_PARTITION, type LogIndex, type Offset, type Position } from "../../base/ids.ts";
import { brokenLink, type Entry, type LogPoint, pointAfter } from "../../entries/entry.ts";
import type { Archive } from "../archive/archive.ts";
import { findOffset, findTime, type RowPlace, readKept, readRows } from "../archive/reads.ts";
import { isLive } from "../archive/runs.ts";
import { DiskError, type Flow, type FlowRunner, readAt } from "../flow.ts";
import { decodeFrame, FRAME_LIMITS, type FrameLimits, paddedLength } from "../format/frame.ts";
import type { LogEvent, LogOptions, ReadFrom } from "../protocol.ts";
import type { CorruptEntries } from "../repair/corrupt-entries.ts";
import type { Reports } from "../reports.ts";
import { excessOf } from "../retention/partition-retention.ts";
import type { Segment } from "../segment.ts";
import type { Segments } from "../segments.ts";
import { type LogPlace, Lookup } from "./lookup.ts";
import { PartitionReader, type PartitionRequest } from "./partition-reader.ts";
import { partitionSizes } from "./partition-sizes.ts";
import type { ResidentTail } from "./resident-tail.ts";
import { IndexMismatch, SealedIndexes } from "./sealed-index.ts";
import { TopicLookup } from "./topic-lookup.ts";

/** Reads that are performed at the same time. */
export const READS_IN_FLIGHT_MAX = 16;
/**
 * Reads that may wait for a place among those in flight. Further reads are refused as overloaded.
 */
export const READS_WAITING_MAX = 1024;
/** Most bytes that one read requests from the disk, unless one entry is longer. */
export const READ_BYTES_MAX = 4 * 1024 * 1024;

const RETRY_AFTER_MS = 50;

export interface ReadRequest {
  readonly readId: number;
  readonly from: ReadFrom;
  readonly lastIndex: LogIndex;
  readonly bytesMax: number;
}

export interface ReaderParts {
  readonly runner: FlowRunner;
  readonly options: LogOptions;
  readonly segments: Segments;
  readonly archive: Archive;
  readonly corruptEntries: CorruptEntries;
  readonly resident: ResidentTail;
  readonly reports: Reports;
  readonly failed: (error: DiskError) => void;
  /** Called if the store of a sealed segment is damaged. */
  readonly damaged: (segment: Segment, fault: Fault) => void;
  /** Called if a segment that no checkpoint covers has more damage than corrupt bodies. */
  readonly recentDamaged: (segment: Segment, damage: Omit<Damage, "index">) => void;
  /** The log position before the first entry, now. */
  readonly start: () => LogPoint;
  /** Whether files before it are lost, and peers are refilling the log. */
  readonly lacksStart: () => boolean;
  /** The log's current end, including truncations and appends that are not durable yet. */
  readonly end: () => LogPoint;
  /** Entries up to here are durable, and no requested truncation removes them. */
  readonly durable: () => LogIndex;
  /** Tables of topic records were rebuilt, and should be saved. */
  readonly topicsRebuilt: () => void;
}

interface LogRequest extends ReadRequest {
  readonly from: LogPlace;
}

/** Changes of the log during a read. */
interface Watch {
  /** Entries from here on have changed; 0 if segments were removed or added. */
  changedFrom: LogIndex;
}

interface Place {
  readonly segment: Segment;
  readonly first: LogIndex;
  readonly last: LogIndex;
  /** The position of the first entry. */
  readonly position: Position;
}

interface Range extends Place {
  readonly length: number;
  /** Limit in frame bytes; but at least one entry is returned. */
  readonly bytesMax: number;
}

interface Failed {
  readonly kind: "failed";
  readonly fault: Fault;
}

type Answer =
  | { readonly kind: "entries"; readonly entries: readonly Entry[]; readonly through?: LogIndex }
  | Failed;

const NOTHING: Answer = { kind: "entries", entries: [] };
/** For a corrupt or missing entry: other members have it. */
const BEING_RESTORED: Fault = { code: "not-serving", state: "mending" };
const MISSING: Answer = { kind: "failed", fault: BEING_RESTORED };
const UNCHANGED = Number.MAX_SAFE_INTEGER as LogIndex;
/** Bytes read from a sealed segment if few are requested, because a frame's length is unknown. */
const PROBE_BYTES = 4096;

export class Reader {
  readonly #parts: ReaderParts;
  /** What is verified in each frame. */
  readonly #limits: FrameLimits;
  readonly #indexes: SealedIndexes;
  readonly #lookup: Lookup;
  readonly #topics: TopicLookup;
  readonly #readBytesMax: number;
  readonly #partitions: PartitionReader;
  readonly #inFlight = new Set<Watch>();
  readonly #waiting: ReadRequest[] = [];
  #flows = 0;

  constructor(parts: ReaderParts) {
    this.#parts = parts;
    const isBodyUnverified = parts.options.areBodiesUnverified ?? false;
    this.#limits = { ...FRAME_LIMITS, isBodyUnverified };
    const { identity, sizes = {} } = parts.options;
    this.#readBytesMax = sizes.readBytesMax ?? READ_BYTES_MAX;
    this.#topics = new TopicLookup(sizes);
    this.#indexes = new SealedIndexes(identity, parts.corruptEntries, parts.failed, sizes);
    const indexes = this.#indexes;
    this.#lookup = new Lookup({ ...parts, indexes });
    const found = { indexes, lookup: this.#lookup, topics: this.#topics, limits: this.#limits };
    this.#partitions = new PartitionReader({ ...parts, ...found, sizes });
  }

  get idle(): boolean {
    return this.#flows === 0;
  }

  get lastRebuilt(): LogIndex | null {
    return this.#indexes.lastRebuilt;
  }

  /** Answers at once if the entries are in memory, and otherwise after reads from the disk. */
  request(asked: ReadRequest): void {
    const request = { ...asked, from: byIndexOfDefault(asked.from) };
    const trial = this.#answerOf(request);
    const begun = trial.next();
    if (begun.done === true) {
      this.#answer(request, begun.value);
      return;
    }
    // The read needs the disk. Nothing was requested from it yet.
    trial.return(NOTHING);
    const flowsMax = this.#parts.options.sizes?.readsInFlightMax ?? READS_IN_FLIGHT_MAX;
    if (this.#flows < flowsMax) this.#start(request);
    else if (this.#waiting.length < READS_WAITING_MAX) this.#waiting.push(request);
    else {
      const fault: Fault = { code: "overloaded", what: "log reads", retryAfterMs: RETRY_AFTER_MS };
      this.#answer(request, { kind: "failed", fault });
    }
  }

  /** The entries from `from` on were removed from the log. */
  truncated(from: LogIndex): void {
    this.#partitions.forget();
    for (const watch of this.#inFlight) if (from < watch.changedFrom) watch.changedFrom = from;
  }

  /** Segments were removed or added: pending reads look for their entries again. */
  segmentsChanged(): void {
    this.#indexes.forget();
    this.#topics.forget();
    this.#partitions.forget();
    for (const watch of this.#inFlight) watch.changedFrom = 0 as LogIndex;
  }

  /** Searches for records of partitions that exceed their limits. */
  retain({ partitions, now }: Extract<LogEvent, { kind: "retain" }>): void {
    const { runner, segments, archive, start, end, durable, reports } = this.#parts;
    const search = (watch: Watch) => {
      const parts = { segments, archive, lookup: this.#lookup, topics: this.#topics, end: end() };
      return whileUnchanged(
        excessOf(partitions, now, { ...parts, start: start(), durableIndex: durable() }),
        watch,
      );
    };
    const flow = function* (this: Reader): Flow<void> {
      const found = yield* this.#persistently(search);
      // A damaged segment is reported, and the host will ask again.
      reports.next.excess.push("kind" in found ? [] : found);
    };
    runner.start(flow.call(this), () => reports.next.excess.push([]));
  }

  measure(readId: number): void {
    const { runner, reports } = this.#parts;
    runner.start(this.#measure(readId), ({ fault }) => {
      reports.next.sizes.push({ kind: "failed", readId, fault });
    });
  }

  *#measure(readId: number): Flow<void> {
    const { end, reports } = this.#parts;
    const sizes = yield* this.#persistently((watch) =>
      whileUnchanged(partitionSizes(this.#parts, this.#topics, end()), watch),
    );
    reports.next.sizes.push(
      "kind" in sizes ? { readId, ...sizes } : { kind: "sizes", readId, sizes },
    );
  }

  #answer({ readId }: ReadRequest, answer: Answer): void {
    this.#parts.reports.reads.push({ readId, ...answer });
  }

  #start(request: ReadRequest): void {
    this.#flows++;
    this.#parts.runner.start(this.#read(request), ({ fault }) => {
      this.#answer(request, { kind: "failed", fault });
    });
  }

  *#read(request: ReadRequest): Flow<void> {
    this.#answer(request, yield* this.#answerOf(request));
    this.#flows--;
    const next = this.#waiting.shift();
    if (next !== undefined) this.#start(next);
  }

  #answerOf(request: ReadRequest): Flow<Answer> {
    return this.#persistently((watch) => this.#try(request, watch));
  }

  /** Null if the log has changed meanwhile. */
  *#try(request: ReadRequest, watch: Watch): Flow<Answer | null> {
    const { archive, start } = this.#parts;
    const { from } = request;
    if (from.kind === "kept") return yield* this.#tryKept(request, from, watch);
    if (from.kind !== "index" && archive.origin.index < start().index) {
      const archived = yield* whileUnchanged(this.#readArchived(request, from), watch);
      if (archived !== "in-log") return archived;
    }
    return yield* isOfPartition(request)
      ? this.#tryPartition(request, watch)
      : this.#tryOnce(request as LogRequest, watch);
  }

  *#tryKept(
    request: ReadRequest,
    { after: asked, startOf }: Extract<ReadFrom, { kind: "kept" }>,
    watch: Watch,
  ): Flow<Answer | null> {
    const { archive, start, end } = this.#parts;
    const last = Math.min(request.lastIndex, end().index) as LogIndex;
    const after = Math.max(asked, archive.origin.index) as LogIndex;
    if (after >= last) return { kind: "entries", entries: [], through: last };
    if (after < start().index) {
      if (archive.isInstalling || after >= archive.manifest.end.index) return MISSING;
      const kept = yield* whileUnchanged(
        readKept(archive, { after, last }, startOf, request.bytesMax),
        watch,
      );
      return kept && { kind: "entries", ...kept };
    }
    const from = { kind: "index", index: (after + 1) as LogIndex } as const;
    const read = yield* this.#tryOnce({ ...request, from }, watch);
    if (read?.kind !== "entries") return read;
    const entries = read.entries.filter((entry) => isLive(entry, startOf));
    return { kind: "entries", entries, through: read.entries.at(-1)?.index ?? after };
  }

  /** Answers a read that begins in the archive. */
  *#readArchived(
    request: ReadRequest,
    from: Exclude<ReadFrom, { kind: "index" | "kept" }>,
  ): Flow<Answer | "in-log"> {
    const { archive, options } = this.#parts;
    const [start, end, { origin }] = [this.#parts.start(), this.#parts.end(), archive];
    const last = Math.min(request.lastIndex, end.index) as LogIndex;
    const id = "partition" in from ? from.partition : DEFAULT_PARTITION;
    const since = Math.max("since" in from ? from.since : 0, origin.index + 1) as LogIndex;
    if (since > start.index) return "in-log";
    let search: Flow<RowPlace | null>;
    /** Only for the default partition, which has no gaps. */
    let offset: Offset | null = null;
    if ("at" in from) {
      if (start.timestamp < from.at && last >= start.index) return "in-log";
      const isSetBack =
        last > start.index &&
        (yield* this.#lookup.first({ kind: "timestamp", at: from.at }, last)) !== start.index + 1;
      if (isSetBack) return "in-log";
      // The missing entries may have set log time back, too.
      if (this.#parts.lacksStart()) return MISSING;
      search = findTime(archive, id, since, from.at);
    } else if (from.kind === "partition") {
      if (yield* this.#partitions.reaches(id, from.offset)) return "in-log";
      search = findOffset(archive, id, since, from.offset);
    } else {
      const wanted =
        from.kind === "offset"
          ? from.offset
          : Math.max(origin.endOffset, (yield* this.#lookup.endOffsetOf(last)) - from.count);
      if (wanted >= start.endOffset) return "in-log";
      if (from.kind === "offset") offset = from.offset;
      search = findOffset(archive, id, since, wanted as Offset);
    }
    if (archive.isInstalling) return MISSING;
    const place = yield* search;
    if (place === null) return "in-log";
    const entries = yield* readRows(archive, place, request, options.sizes ?? {});
    const first = entries[0]?.offset ?? 0;
    if (offset !== null && first > offset)
      return outOfRange(offset, { ...start, endOffset: first as Offset }, end);
    return { kind: "entries", entries };
  }

  /**
   * Runs `work` again until the log no longer changes meanwhile; after a change `work` returns
   * null. A wrong index is rebuilt once for each segment.
   */
  *#persistently<Result>(work: (watch: Watch) => Flow<Result | null>): Flow<Result | Failed> {
    const watch: Watch = { changedFrom: UNCHANGED };
    this.#inFlight.add(watch);
    try {
      for (const rebuilt = new Set<Segment>(); ; ) {
        watch.changedFrom = UNCHANGED;
        const { generation } = this.#indexes;
        try {
          const result = yield* work(watch);
          if (result !== null) return result;
        } catch (thrown) {
          if (watch.changedFrom !== UNCHANGED && isReadError(thrown)) continue;
          if (thrown instanceof DiskError) return { kind: "failed", fault: thrown.fault };
          if (!(thrown instanceof IndexMismatch)) throw thrown;
          const { segment } = thrown;
          const fault = segment.isReleased
            ? yield* this.#resolve(thrown, rebuilt.has(segment), generation)
            : yield* this.#searchRecent(thrown, watch);
          if (watch.changedFrom !== UNCHANGED || !this.#parts.segments.has(segment)) continue;
          if (fault !== null) return { kind: "failed", fault };
          rebuilt.add(segment);
        }
      }
    } finally {
      this.#inFlight.delete(watch);
    }
  }

  /**
   * The index of a recent segment is in memory, so its store is wrong or was misread. The repair
   * cannot wait until the segment ends: a follower may need the entry from this leader.
   */
  *#searchRecent({ segment, position, what }: IndexMismatch, watch: Watch): Flow<Fault> {
    const { options, corruptEntries, segments, reports } = this.#parts;
    const damage = { file: segment.store, position, what };
    const fault: Fault = { code: "damaged", ...damage };
    const last = Math.min(segment.lastIndex, this.#parts.durable()) as LogIndex;
    if (options.mayRepairOnline?.() !== true || last < segment.baseIndex) return fault;
    if (corruptEntries.isBeingSearched(segment)) return BEING_RESTORED;
    const isUnchanged = () => watch.changedFrom === UNCHANGED && segments.has(segment);
    try {
      if (!(yield* corruptEntries.searchRecent(segment, last, options.identity, isUnchanged)))
        this.#parts.recentDamaged(segment, damage);
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
    }
    if (segment.corruptCount === 0) return fault;
    reports.next.hasFoundCorrupt = true;
    return BEING_RESTORED;
  }

  /** Null if the index was rebuilt from the store; otherwise what is wrong with the store. */
  *#resolve(mismatch: IndexMismatch, hasRebuilt: boolean, generation: number): Flow<Fault | null> {
    const { segment, position, what } = mismatch;
    if (hasRebuilt) return { code: "damaged", file: segment.store, position, what };
    try {
      yield* this.#indexes.rebuild(segment, generation, () => this.#parts.segments.has(segment));
      this.#topics.forget();
      if (segment.topics !== null) this.#parts.topicsRebuilt();
      return null;
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
      const { fault } = thrown;
      if (fault.code === "damaged" && this.#parts.segments.has(segment)) {
        this.#parts.damaged(segment, fault);
        // This read need not wait for the search for corrupt entries.
        if (this.#parts.corruptEntries.isBeingSearched(segment)) return BEING_RESTORED;
      }
      return fault;
    }
  }

  #substituteOf(index: LogIndex): Answer {
    const entry = this.#parts.corruptEntries.at(index)?.substitute;
    if (entry === undefined) return { kind: "failed", fault: BEING_RESTORED };
    return { kind: "entries", entries: [entry] };
  }

  /** Null if the log has changed meanwhile. */
  *#tryPartition(request: PartitionRequest, watch: Watch): Flow<Answer | null> {
    const entries = yield* whileUnchanged(this.#partitions.read(request), watch);
    if (entries === null || watch.changedFrom !== UNCHANGED) return null;
    return entries === "missing" ? MISSING : { kind: "entries", entries };
  }

  /** Null if the log has changed meanwhile. */
  *#tryOnce(request: LogRequest, watch: Watch): Flow<Answer | null> {
    const { from, bytesMax } = request;
    const { resident, segments } = this.#parts;
    const end = this.#parts.end();
    const start = this.#parts.start();
    const last = Math.min(request.lastIndex, end.index) as LogIndex;
    const isLacking = this.#parts.lacksStart();
    if (from.kind === "offset" && from.offset < start.endOffset) {
      return isLacking ? MISSING : outOfRange(from.offset, start, end);
    }
    if (from.kind === "index" && from.index <= start.index) {
      return isLacking ? MISSING : outOfRange(0, start, end);
    }
    // Everything that may be read is missing.
    if (isLacking && last <= start.index && from.kind !== "index") return MISSING;
    // Segments before the start may be removed at any time, and reads are not notified.
    if (last <= start.index) return NOTHING;
    const first = yield* whileUnchanged(this.#lookup.first(from, last), watch);
    if (watch.changedFrom !== UNCHANGED) return null;
    // The last records are among the missing entries if the rest of the log has none.
    if (isLacking && from.kind === "last" && first === null && start.endOffset > 0) return MISSING;
    if (first === null || first > last) return NOTHING;
    // A read by time or from the end may need missing entries.
    if (isLacking && from.kind === "timestamp" && first === start.index + 1) return MISSING;
    if (isLacking && from.kind === "last") {
      const offset = yield* whileUnchanged(
        this.#lookup.endOffsetOf((first - 1) as LogIndex),
        watch,
      );
      if (watch.changedFrom !== UNCHANGED) return null;
      if (offset === start.endOffset) return MISSING;
    }
    if (first >= resident.firstIndex) {
      return { kind: "entries", entries: resident.slice(first, last, bytesMax) };
    }
    const firstCorrupt = this.#parts.corruptEntries.firstFrom(first);
    if (firstCorrupt === first) return this.#substituteOf(first);
    const segment = segments.of(first);
    const lastResident = resident.firstIndex - 1;
    const lastOnDisk = Math.min(
      last,
      lastResident,
      segment.lastIndex,
      firstCorrupt - 1,
    ) as LogIndex;
    const position = yield* whileUnchanged(this.#lookup.positionOf(segment, first), watch);
    if (position === null) return null;
    const place = { segment, first, last: lastOnDisk, position };
    const range = segment.isReleased
      ? yield* whileUnchanged(this.#sealedRange(place, bytesMax), watch)
      : knownRange(place, Math.min(bytesMax, this.#readBytesMax));
    if (range === null || watch.changedFrom <= range.last) return null;
    return yield* this.#readRange(range, watch);
  }

  /** What to read if the index is only in its file: about as many bytes as are requested. */
  *#sealedRange(place: Place, bytesMax: number): Flow<Range> {
    const { segment, first, position } = place;
    const bytes = Math.min(bytesMax, this.#readBytesMax);
    const probeBytes = this.#parts.options.sizes?.probeBytes ?? PROBE_BYTES;
    const end = yield* this.#indexes.endWithin(segment, first, position, bytes);
    const blindly = Math.min(Math.max(bytes, probeBytes), segment.end - position);
    return { length: end === null ? blindly : end - position, bytesMax: bytes, ...place };
  }

  *#readRange(range: Range, watch: Watch): Flow<Answer | null> {
    const { segment, first, last, position } = range;
    let { length } = range;
    for (;;) {
      const bytes = yield* readAt(segment.store, position, length);
      const lastValid = Math.min(last, watch.changedFrom - 1) as LogIndex;
      if (lastValid < first) return null;
      const decoded = decodeRange(bytes, range, lastValid, this.#limits);
      if (decoded.kind !== "longer") {
        const next = (first + decoded.entries.length) as LogIndex;
        if (segment.isReleased && next <= segment.lastIndex && watch.changedFrom === UNCHANGED) {
          this.#indexes.hint(next, (position + decoded.bytes) as Position);
        }
        return { kind: "entries", entries: decoded.entries };
      }
      if (decoded.needs <= length)
        throw new IndexMismatch(segment, position, "the file ends inside");
      length = decoded.needs;
    }
  }
}

/** Segments find the records of the default partition by their own index, not by a topic table. */
export function byIndexOfDefault(from: ReadFrom): ReadFrom {
  if (!("partition" in from) || from.partition !== DEFAULT_PARTITION) return from;
  if (from.kind === "partition") return { kind: "offset", offset: from.offset };
  return { kind: "timestamp", at: from.at };
}

function isOfPartition(request: ReadRequest): request is ReadRequest & PartitionRequest {
  return request.from.kind === "partition" || request.from.kind === "partition-time";
}

/** Runs `flow` as long as the log does not change; otherwise returns null at once. */
function* whileUnchanged<Found>(flow: Flow<Found>, watch: Watch): Flow<Found | null> {
  let next = flow.next([]);
  while (next.done !== true) {
    const results = yield next.value;
    if (watch.changedFrom !== UNCHANGED) return null;
    next = flow.next(results);
  }
  return next.value;
}

/** A disk error or a wrong index, which is to be expected if the log has changed. */
function isReadError(thrown: unknown): boolean {
  return thrown instanceof DiskError || thrown instanceof IndexMismatch;
}

function outOfRange(offset: number, start: LogPoint, end: LogPoint): Answer {
  const { endOffset: startOffset } = start;
  const { endOffset } = end;
  return { kind: "failed", fault: { code: "offset-out-of-range", offset, startOffset, endOffset } };
}

/** What to read if the index is in memory: exactly the bytes of the entries. */
function knownRange(place: Place, bytesMax: number): Range {
  const { segment, first, position } = place;
  const last = lastWithin(segment, first, place.last, bytesMax);
  const length = segment.endPositionOf(last) - position;
  return { segment, first, last, position, length, bytesMax: length };
}

/**
 * The last entry such that `first` to it fit into `bytesMax` bytes of the file; at least `first`.
 */
function lastWithin(segment: Segment, first: LogIndex, last: LogIndex, bytesMax: number): LogIndex {
  const start = segment.positionOf(first);
  let low = first as number;
  let high = last as number;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2) as LogIndex;
    if (segment.endPositionOf(middle) - start <= bytesMax) low = middle;
    else high = middle - 1;
  }
  return low as LogIndex;
}

type DecodedRange =
  | { readonly kind: "entries"; readonly entries: readonly Entry[]; readonly bytes: number }
  /** The first entry is longer than what was read. */
  | { readonly kind: "longer"; readonly needs: number };

/**
 * The entries from `first` on that fit, and how many bytes they take. Throws an IndexMismatch if
 * other bytes are at `position`.
 */
function decodeRange(
  bytes: Uint8Array,
  range: Range,
  last: LogIndex,
  limits: FrameLimits,
): DecodedRange {
  const { segment, first, position, bytesMax } = range;
  const view = viewOf(bytes);
  const entries: Entry[] = [];
  let before: LogPoint | null = null;
  let at = 0;
  while (entries.length <= last - first) {
    const decoded = decodeFrame(bytes, at, limits, view);
    if (decoded.kind === "incomplete") {
      const isCutOff = position + bytes.length < segment.end && segment.isReleased;
      if (isCutOff && before === null) return { kind: "longer", needs: at + decoded.needs };
      if (isCutOff) break;
      throw new IndexMismatch(segment, (position + at) as Position, "the file ends inside a frame");
    }
    let what: string | null = decoded.kind === "entry" ? null : decoded.what;
    if (decoded.kind === "entry" && decoded.entry.kind !== "marker") {
      const { entry } = decoded;
      if (before !== null && at + decoded.length > bytesMax) break;
      if (before !== null) what = brokenLink(before, entry);
      else if (entry.index !== first) what = `it has entry ${entry.index} instead of ${first}`;
      entries.push(entry);
      before = pointAfter(entry);
    }
    if (what !== null || decoded.kind !== "entry") {
      throw new IndexMismatch(segment, (position + at) as Position, what ?? "");
    }
    at += paddedLength(decoded.length);
  }
  return { kind: "entries", entries, bytes: at };
}
