// Reads a compacted topic from its start into rows, and then follows it. The copy ends as *outdated* if
// it may have missed a tombstone, and table-copies.ts then loads another.
//
// A tombstone stays for `tombstoneMs`. So a copy that was caught up a moment ago cannot miss one, and
// neither can a copy that gets every offset. It is outdated only if it meets a gap after a long delay.

import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { TOPIC_SETTINGS } from "../../core/entries/topics.ts";
import { aborted, unlessAborted, untilAborted } from "../abort-signals.ts";
import { isThenable } from "../arguments.ts";
import { CairnError, remedyOf } from "../errors.ts";
import type { MemberClock } from "../groups/member-ports.ts";
import type { LogReads } from "../reads/log-reads.ts";
import type { PartitionReader } from "../reads/partition-reader.ts";
import type { LogRecord } from "../reads/reader.ts";
import type { DecodedRecord, RecordCodecs } from "../record-codecs.ts";
import { type PartitionRange, ReadProgress } from "./read-progress.ts";
import { Rows } from "./rows.ts";

export interface CopyPorts {
  readonly codecs: RecordCodecs;
  readonly reads: LogReads;
  readonly clock: MemberClock;
  /** Reads the wall clock, which unlike the monotonic one also runs while the machine sleeps. */
  wallNow(): number;
  /** Rejects with "topic-deleted" unless it is still the table's topic. */
  describe(signal: AbortSignal): Promise<TopicDescription>;
  /** Throws to end the table. */
  onInvalid(error: CairnError, record: LogRecord): void;
  /** Whether an invalid value deletes its key. Otherwise the key's row keeps the error. */
  readonly dropsInvalid: boolean;
}

/** A reading of both clocks. */
interface Moment {
  readonly ms: number;
  readonly wallMs: number;
}

/** The reason with which an outdated copy ends. */
export const OUTDATED: unique symbol = Symbol("outdated");

const BLOCK_RECORDS_MAX = 512;
/** The most rounds of `catchUp`, which would never end in a topic whose transactions keep leaving gaps. */
const ROUNDS_MAX = 4;
/** How often the copy looks for new partitions, trims and settings. */
const POLL_MS_MIN = 100;
const POLL_MS_MAX = 5000;
/** A copy is stale if it has not caught up for this long. That outlasts an election. */
const STALE_MS = 3 * POLL_MS_MAX;

export class TopicCopy {
  readonly rows: Rows;
  /** If set, a copy that may have missed a tombstone is marked as doubtful instead of ending. */
  isTolerant = false;
  isDoubtful = false;
  readonly #ports: CopyPorts;
  readonly #progress = new ReadProgress();
  readonly #over = new AbortController();
  readonly #reader: PartitionReader;
  /** Callbacks that run whenever the copy makes progress. */
  readonly #waiters = new Set<() => void>();
  /** Each partition's start offset, up to which rows were dropped. */
  #starts: readonly number[] = [];
  #tombstoneMs: number | null = null;
  /** When the copy was last caught up. It has seen all tombstones that it needs from before then. */
  #completeAt: Moment;
  /** When it last reached the ends that the cluster had named. */
  #syncedAt: Moment;
  #wake: () => void = () => undefined;

  constructor(ports: CopyPorts) {
    this.#ports = ports;
    this.rows = new Rows((key) => ports.codecs.identify(key));
    this.#completeAt = this.#now();
    this.#syncedAt = this.#completeAt;
    this.#reader = ports.reads.open({
      ifTrimmed: () => "error",
      beyondEnd: () => this.end(OUTDATED),
      onReady: () => this.#wake(),
    });
    this.#read().catch((error) => this.end(error));
  }

  /** Aborted with OUTDATED, or with the error that ends the table. */
  get over(): AbortSignal {
    return this.#over.signal;
  }

  get isCurrent(): boolean {
    return !this.over.aborted && this.#measureSince(this.#syncedAt) < STALE_MS;
  }

  end(reason: unknown): void {
    this.#over.abort(reason);
    this.#reader.close();
    this.#wake();
  }

  /**
   * Waits until the copy has everything that was acknowledged before the call. Compaction may replace a
   * record on the way by one beyond the known end, so after a gap it reads on to the next end.
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    let ranges: readonly PartitionRange[] = [];
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const before = ranges;
      ranges = await this.#sync(signal);
      const added = ranges.map((each) => ({ ...each, from: before[each.partition]?.end ?? 0 }));
      if (!added.some((range) => this.#progress.mayHaveGap(range))) return;
    }
  }

  /** Waits until the copy has these records, or those that have replaced them. */
  async waitFor(ranges: readonly PartitionRange[], signal: AbortSignal): Promise<void> {
    if (ranges.some(({ partition }) => partition >= this.#progress.partitions))
      await this.#sync(signal);
    await this.#reach(ranges, signal);
    if (ranges.some((range) => this.#progress.mayHaveGap(range))) await this.catchUp(signal);
  }

  /** Keeps up with the topic's partitions and settings. Resolves when the copy has ended. */
  async watch(): Promise<void> {
    const { over } = this;
    while (!over.aborted) {
      const ms = Math.min(Math.max(POLL_MS_MIN, (this.#tombstoneMs ?? 0) / 8), POLL_MS_MAX);
      await untilAborted([over], (wake) => this.#ports.clock.alarm(ms, wake));
      await this.#sync(over).catch((error) => {
        if (isFinal(error)) this.end(error);
      });
    }
  }

  /** Looks the topic up, and reads to the ends that it has now. Returns the partitions' bounds. */
  async #sync(signal: AbortSignal): Promise<readonly PartitionRange[]> {
    const askedAt = this.#now();
    const { name, id, partitions, settings } = await this.#ports.describe(signal);
    const { tombstoneMs = TOPIC_SETTINGS.tombstoneMs } = settings;
    // Reloads if `tombstoneMs` was lowered, because earlier gaps were judged by the longer time.
    if (tombstoneMs < (this.#tombstoneMs ?? 0)) this.end(OUTDATED);
    this.#tombstoneMs = tombstoneMs;
    const ranges = partitions.map(({ startOffset: from, endOffset: end }, partition) => {
      return { partition, from, end };
    });
    for (const { partition, from } of ranges.slice(this.#progress.partitions)) {
      this.#progress.addPartition(from);
      this.#reader.add({ id: partition, topic: name, topicId: id, partition, from });
    }
    await this.#reach(ranges, signal);
    this.#syncedAt = this.#now();
    if (askedAt.ms > this.#completeAt.ms) this.#completeAt = askedAt;
    if (ranges.some(({ partition, from }) => from > (this.#starts[partition] ?? 0))) {
      this.#starts = ranges.map(({ from }) => from);
      this.rows.trim(this.#starts);
    }
    return ranges;
  }

  /** Throws the reason of `over` if the copy ends first. */
  async #reach(ranges: readonly PartitionRange[], signal: AbortSignal): Promise<void> {
    const missing = ranges.filter((range) => !this.#progress.hasRead(range));
    if (missing.length > 0) {
      this.#reader.expectRecords();
      await untilAborted([this.over, signal], (wake) => {
        const check = () => {
          while (missing.length > 0 && this.#progress.hasRead(missing.at(-1) as PartitionRange))
            missing.pop();
          if (missing.length === 0) wake();
        };
        this.#waiters.add(check);
        return () => this.#waiters.delete(check);
      });
    }
    this.over.throwIfAborted();
    if (missing.length > 0) throw aborted(signal);
  }

  async #read(): Promise<void> {
    while (!this.over.aborted) {
      const polled = this.#reader.poll(BLOCK_RECORDS_MAX);
      if (polled === null) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      // An offset out of range means that a trim overtook the copy, and may have removed tombstones.
      if ("error" in polled)
        throw polled.error.code === "offset-out-of-range" ? OUTDATED : polled.error;
      const records = "records" in polled ? polled.records : [];
      const end = "records" in polled ? (records.at(-1) as LogRecord).offset + 1 : polled.skippedTo;
      if (this.#mayHaveMissedTombstone(polled.id, end, records.length)) {
        if (!this.isTolerant) throw OUTDATED;
        this.isDoubtful = true;
      }
      for (const record of records) {
        const applied = this.#apply(polled.id, record);
        if (applied !== undefined) await unlessAborted(applied, this.over);
      }
      this.#progress.advance(polled.id, end, records.length);
      for (const check of this.#waiters) check();
    }
  }

  /**
   * Whether a gap may hide an expired tombstone. It allows half of `tombstoneMs`, because nodes use
   * their own timers.
   */
  #mayHaveMissedTombstone(partition: number, end: number, records: number): boolean {
    if (!this.#progress.skips(partition, end, records)) return false;
    if (!this.#progress.hasBegun(partition)) return false;
    return this.#measureSince(this.#completeAt) >= (this.#tombstoneMs ?? 0) / 2;
  }

  #measureSince(then: Moment): number {
    const { ms, wallMs } = this.#now();
    return Math.max(ms - then.ms, wallMs - then.wallMs);
  }

  /** PERF: it makes a promise only if a codec or a schema does. */
  #apply(partition: number, record: LogRecord): Promise<void> | undefined {
    const decoded = this.#ports.codecs.decodeRow(record);
    if (!isThenable(decoded)) return void this.#store(partition, record, decoded);
    return Promise.resolve(decoded).then((late) => this.#store(partition, record, late));
  }

  /** Applies a record to the rows. An invalid value replaces the last valid one, as for a table that loads after compaction. */
  #store(partition: number, record: LogRecord, { key, value, error }: DecodedRecord): void {
    if (this.over.aborted) return;
    if (error !== undefined) this.#ports.onInvalid(error, record);
    if (key === undefined) return;
    const { offset } = record;
    if (error !== undefined && !this.#ports.dropsInvalid)
      this.rows.set(key, { value: undefined, partition, offset, error, isFrozen: true });
    else if (value === undefined || value === null) this.rows.delete(key);
    else this.rows.set(key, { value, partition, offset, isFrozen: false });
  }

  #now(): Moment {
    return { ms: this.#ports.clock.now(), wallMs: this.#ports.wallNow() };
  }
}

/** Whether another attempt would fail, too. */
export function isFinal(error: unknown): boolean {
  return !(error instanceof CairnError) || remedyOf(error) === "give-up";
}
