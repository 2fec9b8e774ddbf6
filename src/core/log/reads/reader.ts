// Takes the log's read requests, limits how many use the disk at once, and passes each to the part
// that answers it:
//
//   archive-reader.ts     records before the log's start     rows.ts, archive/reads.ts
//   partition-reader.ts   one partition in the segments      rows.ts, topic-lookup.ts
//   range-reader.ts       consecutive entries                lookup.ts, sealed-index.ts
//
// Those parts take no lock and may assume that no entry or file is removed while they run: if one
// is, the read is abandoned and begins again. A read that meets a wrong index has it rebuilt.

import { assertAtMost } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import { DEFAULT_PARTITION, type LogIndex } from "../../base/ids.ts";
import type { FetchedBatch, JoinFormat } from "../../entries/joining/joined-batch.ts";
import type { StartOf } from "../../entries/start-of.ts";
import { isKept, readKept } from "../archive/reads.ts";
import type { Sees } from "../context.ts";
import { DiskError, type Flow, FlowGate, Mutex } from "../flow.ts";
import type { LogEvent, ReadFrom } from "../protocol.ts";
import type { DamageHandler } from "../repair/damage.ts";
import { findExcess } from "../retention/excess.ts";
import type { Segment } from "../segment.ts";
import { ArchiveReader } from "./archive-reader.ts";
import {
  type Failed,
  type LogReadAnswer,
  MISSING,
  type Read,
  type ReadContext,
} from "./context.ts";
import { Lookup } from "./lookup.ts";
import { LogPartitionReader } from "./partition-reader.ts";
import { partitionSizes } from "./partition-sizes.ts";
import { RangeReader } from "./range-reader.ts";
import { IndexMismatch, SealedIndexes } from "./sealed-index.ts";
import { TopicLookup } from "./topic-lookup.ts";

/** Reads that are performed at the same time. */
export const READS_IN_FLIGHT_MAX = 16;
/**
 * Reads that may wait for a place among those in flight. Further reads are refused as overloaded.
 */
export const READS_WAITING_MAX = 1024;
/** Only a single large entry makes a read longer than this. */
const LARGE_BYTES = 8 * 1024 * 1024;

const OVERLOADED: Failed = {
  kind: "failed",
  fault: { code: "overloaded", what: "log reads", retryAfterMs: 50 },
};

export interface ReadRequest {
  readonly readId: number;
  readonly from: ReadFrom;
  readonly lastIndex: LogIndex;
  readonly bytesMax: number;
  readonly joins?: JoinFormat | undefined;
}

interface ReaderParts extends ReadContext, Sees<"signals"> {
  readonly damage: Pick<DamageHandler, "inSealed" | "inRecent">;
}

export class LogReader {
  readonly #parts: ReaderParts;
  readonly #indexes: SealedIndexes;
  readonly #lookup: Lookup;
  readonly #topics: TopicLookup;
  readonly #ranges: RangeReader;
  readonly #partitions: LogPartitionReader;
  readonly #archived: ArchiveReader;
  readonly #waiting: ReadRequest[] = [];
  readonly #largeReads = new Mutex();
  #inFlight = 0;
  /** How often entries or files were removed or replaced. */
  #changes = 0;

  constructor(parts: ReaderParts) {
    this.#parts = parts;
    const { identity, sizes } = parts.options;
    this.#indexes = new SealedIndexes(identity, parts.corruptEntries, parts.failed, sizes);
    this.#lookup = new Lookup(parts, this.#indexes);
    this.#topics = new TopicLookup(parts, this.#indexes);
    this.#ranges = new RangeReader(parts, this.#lookup, this.#indexes);
    this.#partitions = new LogPartitionReader(parts, this.#lookup, this.#topics);
    this.#archived = new ArchiveReader(parts, this.#lookup, this.#partitions);
  }

  get idle(): boolean {
    return this.#inFlight === 0;
  }

  get lastRebuilt(): LogIndex | null {
    return this.#indexes.lastRebuilt;
  }

  /** Answers at once if the entries are in memory, and otherwise after reads from the disk. */
  request(request: ReadRequest): void {
    if (this.#inFlight < (this.#parts.options.sizes?.readsInFlightMax ?? READS_IN_FLIGHT_MAX)) {
      this.#start(request);
      return;
    }
    // A read that needs no disk does not wait. Any other is abandoned at its first operation.
    const trial = this.#persistently(() => this.#attempt(request));
    const begun = trial.next();
    // It may have begun to rebuild an index, and must release that lock.
    trial.return(OVERLOADED);
    if (begun.done === true) this.#answer(request, begun.value);
    else if (this.#waiting.length < this.#waitingMax) this.#waiting.push(request);
    else this.#answer(request, OVERLOADED);
  }

  /** Entries were removed from the end of the log. */
  truncated(): void {
    this.#partitions.forget();
    this.#changes++;
  }

  /** Segments or archive files were removed or added. */
  segmentsChanged(): void {
    this.#indexes.forget();
    this.#topics.forget();
    this.#partitions.forget();
    this.#changes++;
  }

  /** Searches for records of partitions that exceed their limits. */
  retain(event: Extract<LogEvent, { kind: "retain" }>): void {
    const { runner, reports } = this.#parts;
    runner.start(this.#retain(event), () => {
      reports.next.excess.push({ readId: event.readId, trims: [] });
    });
  }

  *#retain({ readId, partitions, now }: Extract<LogEvent, { kind: "retain" }>): Flow<void> {
    const found = yield* this.#persistently(() =>
      findExcess(this.#parts, this.#lookup, this.#topics, partitions, now),
    );
    // If the search met damage, that is reported on its own, and the host will ask again.
    this.#parts.reports.next.excess.push({ readId, trims: "kind" in found ? [] : found });
  }

  measure(readId: number, startOf?: StartOf): void {
    const { runner, reports } = this.#parts;
    runner.start(this.#measure(readId, startOf), ({ fault }) => {
      reports.next.sizes.push({ kind: "failed", readId, fault });
    });
  }

  *#measure(readId: number, startOf?: StartOf): Flow<void> {
    const sizes = yield* this.#persistently(() =>
      partitionSizes(this.#parts, this.#topics, startOf),
    );
    this.#parts.reports.next.sizes.push(
      "kind" in sizes ? { readId, ...sizes } : { kind: "sizes", readId, ...sizes },
    );
  }

  /**
   * Clients give up on `damaged`, so they do not get it while another voter may have the entry.
   * The node's own reads do, because it logs the cause.
   */
  #answer({ readId, from }: ReadRequest, answer: LogReadAnswer<FetchedBatch>): void {
    const { options, reports } = this.#parts;
    const isDamaged = answer.kind === "failed" && answer.fault.code === "damaged";
    const isForClient = from.kind !== "index" && from.kind !== "kept";
    const asksAnother = isDamaged && isForClient && options.mayRepairOnline?.() === true;
    if (!hasOnlyEntries(answer)) reports.joinedReads.push({ readId, ...answer });
    else reports.reads.push({ readId, ...(asksAnother ? MISSING : answer) });
  }

  #start(request: ReadRequest): void {
    this.#inFlight++;
    this.#parts.runner.start(this.#read(request), ({ fault }) => {
      this.#answer(request, { kind: "failed", fault });
    });
  }

  *#read(request: ReadRequest): Flow<void> {
    // Replication reads by index, and does not wait for clients.
    const turns = request.from.kind === "index" ? null : this.#largeReads;
    this.#answer(request, yield* this.#persistently(() => this.#attempt(request), turns));
    this.#inFlight--;
    const next = this.#waiting.shift();
    if (next !== undefined) this.#start(next);
  }

  /** Null if the read must begin again. */
  *#attempt({
    from: asked,
    lastIndex,
    bytesMax,
    joins,
  }: ReadRequest): Flow<LogReadAnswer<FetchedBatch> | null> {
    const { archive, bounds } = this.#parts;
    const from = byIndexOfDefault(asked);
    const last = Math.min(lastIndex, bounds.end.index) as LogIndex;
    if (from.kind === "kept") return yield* this.#readKept({ from, last, bytesMax });
    if (from.kind !== "index" && archive.origin.index < bounds.start.index) {
      const archived = yield* this.#archived.read({ from, last, bytesMax, joins });
      if (archived !== null) return archived;
    }
    return yield* "partition" in from
      ? this.#partitions.read({ from, last, bytesMax, joins })
      : this.#ranges.read({ from, last, bytesMax });
  }

  /** The next live entries of all partitions, from the archive or the log. */
  *#readKept({ from, last, bytesMax }: Read<"kept">): Flow<LogReadAnswer> {
    const { archive, bounds } = this.#parts;
    const after = Math.max(from.after, archive.origin.index) as LogIndex;
    if (after >= last) return { kind: "entries", entries: [], through: last };
    if (after < bounds.start.index) {
      if (archive.isInstalling || after >= archive.manifest.end.index) return MISSING;
      const kept = yield* readKept(archive, { ...from, after }, last, bytesMax);
      return { kind: "entries", ...kept };
    }
    const index = (after + 1) as LogIndex;
    const read = yield* this.#ranges.read({ from: { kind: "index", index }, last, bytesMax });
    if (read.kind !== "entries") return read;
    const entries = read.entries.filter((entry) => isKept(entry, from));
    return { kind: "entries", entries, through: read.entries.at(-1)?.index ?? after };
  }

  /**
   * Runs `work` to its end. It begins again if the log changes while it waits for the disk, if it
   * returns null, and once for each segment whose store and index disagree. With `turns`, it reads
   * a large entry only while no other read does.
   */
  *#persistently<Result>(
    work: () => Flow<Result | null>,
    turns: Mutex | null = null,
  ): Flow<Result | Failed> {
    for (const retried: Segment[] = []; ;) {
      const changes = this.#changes;
      const { generation } = this.#indexes;
      try {
        const flow = work();
        let next = flow.next([]);
        while (next.done !== true) {
          const isLarge =
            turns !== null &&
            !(next.value instanceof FlowGate) &&
            next.value.some((each) => each.kind === "read-at" && each.length > LARGE_BYTES);
          if (isLarge) yield* turns.lock();
          const results = isLarge && changes !== this.#changes ? [] : yield next.value;
          if (isLarge) turns.unlock();
          if (changes !== this.#changes) break;
          next = flow.next(results);
        }
        if (next.done === true && next.value !== null) return next.value;
      } catch (thrown) {
        if (thrown instanceof DiskError) return { kind: "failed", fault: thrown.fault };
        if (!(thrown instanceof IndexMismatch)) throw thrown;
        const { segment } = thrown;
        const isCurrent = () => changes === this.#changes && this.#parts.segments.has(segment);
        const fault = segment.isReleased
          ? yield* this.#rebuild(thrown, retried.includes(segment), generation)
          : yield* this.#searchRecent(thrown, retried.includes(segment), isCurrent);
        if (!isCurrent()) continue;
        if (fault !== null) return { kind: "failed", fault };
        retried.push(segment);
      }
    }
  }

  /**
   * The index of a recent segment is in memory, so its store is wrong or was misread. The repair
   * cannot wait until the segment ends: a follower may need the entry from this leader.
   * Without peers it returns null the first time: clients give up on `damaged`, so read again.
   */
  *#searchRecent(
    mismatch: IndexMismatch,
    hasRetried: boolean,
    isCurrent: () => boolean,
  ): Flow<Fault | null> {
    const { options, corruptEntries, bounds, reports } = this.#parts;
    const { segment, position, what } = mismatch;
    const damage = { file: segment.store, position, what };
    const fault: Fault = { code: "damaged", ...damage };
    const last = Math.min(segment.lastIndex, bounds.durableIndex) as LogIndex;
    if (options.mayRepairOnline?.() !== true) return hasRetried ? fault : null;
    if (last < segment.baseIndex) return fault;
    if (corruptEntries.isBeingSearched(segment)) return MISSING.fault;
    try {
      if (!(yield* corruptEntries.searchRecent(segment, last, options.identity, isCurrent)))
        this.#parts.damage.inRecent(segment, damage);
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
    }
    if (segment.corruptCount === 0) return fault;
    reports.next.hasFoundCorrupt = true;
    return MISSING.fault;
  }

  /** Null if the index was rebuilt from the store; otherwise what is wrong with the store. */
  *#rebuild(mismatch: IndexMismatch, hasRebuilt: boolean, generation: number): Flow<Fault | null> {
    const { segments, corruptEntries, damage, signals } = this.#parts;
    const { segment, position, what } = mismatch;
    if (hasRebuilt) return { code: "damaged", file: segment.store, position, what };
    try {
      yield* this.#indexes.rebuild(segment, generation, () => segments.has(segment));
      this.#topics.forget();
      if (segment.topics !== null) signals.maintenanceIsDue();
      return null;
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
      if (thrown.fault.code !== "damaged" || !segments.has(segment)) return thrown.fault;
      damage.inSealed(segment, thrown.fault);
      // This read need not wait for the search for corrupt entries.
      return corruptEntries.isBeingSearched(segment) ? MISSING.fault : thrown.fault;
    }
  }

  checkBounds(): void {
    assertAtMost("waiting reads", this.#waiting, this.#inFlight === 0 ? 0 : this.#waitingMax);
  }

  get #waitingMax(): number {
    return this.#parts.options.sizes?.logReadsWaitingMax ?? READS_WAITING_MAX;
  }
}

function hasOnlyEntries(answer: LogReadAnswer<FetchedBatch>): answer is LogReadAnswer {
  return answer.kind === "failed" || answer.entries.every(({ kind }) => kind !== "joined");
}

/** Segments find the records of `default` through their index, not through a topic table. */
export function byIndexOfDefault(from: ReadFrom): ReadFrom {
  if (!("partition" in from) || from.partition !== DEFAULT_PARTITION) return from;
  if (from.kind === "partition") return { kind: "offset", offset: from.offset };
  return { kind: "timestamp", at: from.at };
}
