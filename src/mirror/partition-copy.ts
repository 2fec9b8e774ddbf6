// Copies one partition, each record once, however often the mirror is killed, and however many
// instances of it run. bookmark.ts keeps its position.

import type {
  PartitionBounds,
  ReadRecord,
  RecordToAppend,
  TopicDescription,
} from "../client/client.ts";
import { parseRetryTopic } from "../core/base/dead-letters.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { batchesOf } from "./batches.ts";
import type { Bookmark } from "./bookmark.ts";
import { type DeletionWatch, isCompacted } from "./deletions.ts";
import type { Origins } from "./origins.ts";
import { Positions, topicPrefix } from "./positions.ts";
import { RestoreChecks, startAgain } from "./restored-source.ts";
import type { MirrorSession } from "./session.ts";
import { findFact, MirrorError, nullIf } from "./side.ts";

/** A busy partition saves its last record after this many batches, an idle one at once. */
const SAVE_EVERY = 100;

/** A topic at the source, and its copy. */
export interface TopicPair {
  readonly from: TopicDescription;
  readonly to: TopicDescription;
  readonly origins: Origins;
  readonly deletions: DeletionWatch;
  /** Whether the copy began with an earlier source topic of this name. */
  readonly isContinued: boolean;
  /** How often a copy that follows the source looks whether it has reached the end. */
  readonly lookMs: number;
}

export class PartitionCopy {
  readonly #session: MirrorSession;
  readonly #pair: TopicPair;
  readonly #partition: number;
  readonly #mark: Bookmark;
  readonly #checks: RestoreChecks;
  readonly #topic: string;
  #isOpen = false;
  /** The time of the last warning about deletions, which is given once for each. */
  #warnedSinceMs: number | null = null;
  /** When the read began that brought the copy its first keys. */
  #emptyAtMs: number | null = null;
  #batches = 0;
  /** The last record that was appended, until it is saved. */
  #unsaved: ReadRecord | null = null;

  constructor(session: MirrorSession, pair: TopicPair, partition: number, mark: Bookmark) {
    this.#session = session;
    this.#pair = pair;
    this.#partition = partition;
    this.#mark = mark;
    this.#checks = new RestoreChecks(session, pair.to, partition);
    this.#topic = pair.from.name;
  }

  /** Whether the target has all records that the source had when it gave this description. */
  hasReached({ partitions }: TopicDescription): boolean {
    return this.#isOpen && this.#mark.next >= (partitions[this.#partition]?.endOffset ?? 0);
  }

  /** Copies until `hasReached` holds. */
  async catchUp(topic: TopicDescription, signal: AbortSignal): Promise<void> {
    const bounds = topic.partitions[this.#partition];
    if (bounds === undefined || this.hasReached(topic)) return;
    await this.#session.slots.run(signal, async () => {
      if (!this.#isOpen) await this.#open(bounds);
      if (!this.hasReached(topic)) await this.#copy(null, signal);
      if (!this.hasReached(topic)) await this.#passEmpty(bounds.endOffset);
      await this.#save();
    });
  }

  /** Copies until `signal` is aborted. `latest` describes the source's topic. */
  follow(latest: () => TopicDescription, signal: AbortSignal): Promise<void> {
    return this.#copy(latest, signal);
  }

  /** Without `latest`, it copies up to the end of the source. */
  async #copy(latest: (() => TopicDescription) | null, signal: AbortSignal): Promise<void> {
    const { source } = this.#session;
    for (;;) {
      try {
        return await source.call(() => this.#stream(latest, signal));
      } catch (error) {
        const start = findFact(error, "offset-out-of-range", "startOffset") ?? 0;
        if (start <= this.#mark.next) throw error;
        const topic = await source.describeAgain(this.#pair.from);
        await this.#checkTrim(start);
        await this.#checkDeletions(topic, this.#emptyAtMs);
        await this.#mark.skipTo(start);
      }
    }
  }

  /** Finds where to continue. Rejects if that would lose or repeat records. */
  async #open(bounds: PartitionBounds): Promise<void> {
    const [{ from, isContinued }, mark] = [this.#pair, this.#mark];
    const found = await mark.load();
    if (found === "lost" && !isContinued) {
      await this.#session.source.describeAgain(from);
      const what = `it has records of this mirror in partition ${this.#partition}, but not the cursors that say which`;
      throw new MirrorError("target", "position-lost", `${what}; ${startAgain(this.#topic)}`);
    }
    if (found === "known") await this.#checkBegin();
    else await this.#begin(bounds);
    if (bounds.endOffset < mark.next) await this.#checks.checkEnd(from, mark.next);
    if (bounds.endOffset > bounds.startOffset) await this.#checks.checkSamples(from, mark.samples);
    if (mark.isForgotten) {
      const what = `it has forgotten the mirror's producer for partition ${this.#partition}`;
      const how = `continuing at offset ${mark.next}, which repeats records only after a crash there`;
      this.#notice("producer-forgotten", `target: ${what}; ${how}`);
    }
    this.#advanced(mark.next, 0);
    this.#isOpen = true;
  }

  async #begin({ startOffset, endOffset }: PartitionBounds): Promise<void> {
    const { begin } = this.#session;
    const base = begin ?? startOffset;
    if (base < startOffset || base > endOffset) {
      const text = `--begin must be an offset from ${startOffset} to ${endOffset}`;
      throw new MirrorError("source", "begin", text);
    }
    if (begin === null && endOffset > startOffset) await this.#checks.checkNewCopy(base);
    await this.#mark.begin(await this.#checkBegin(base));
  }

  /** Rejects if `--begin` is not where the copy began. Returns that offset; a new copy gives it as `base`. */
  async #checkBegin(base = 0): Promise<number> {
    const { target, name, begin } = this.#session;
    if (this.#topic !== DEFAULT_TOPIC) return base;
    const cursor = new Positions(target, topicPrefix(name, this.#topic), []);
    const stored = await cursor.setOnce("", base);
    if (begin === null || begin === stored) return stored;
    const what = `the mirror began at offset ${stored} already`;
    throw new MirrorError("target", "begin", `${what}; leave out --begin, or use --name NEW`);
  }

  async #stream(latest: (() => TopicDescription) | null, signal: AbortSignal): Promise<void> {
    const { source, clock } = this.#session;
    const beganMs = clock.wallNow();
    const options = { from: this.#mark.next, follow: latest !== null, signal };
    const reading = source.read(this.#topic, this.#partition, options);
    let isChecked = this.#topic === DEFAULT_TOPIC;
    for await (const records of batchesOf(reading, this.#pair.lookMs, clock)) {
      signal.throwIfAborted();
      if (records.length > 0) {
        // A read finds its topic by name, which may belong to a new topic by now.
        if (!isChecked) await source.describeAgain(this.#pair.from);
        isChecked = true;
        await this.#copyBatch(records, beganMs);
      } else if (latest !== null) await this.#lookAhead(latest(), signal);
      if (records.length === 0 || this.#batches++ % SAVE_EVERY === 0) await this.#save();
    }
  }

  /** An idle stream does not show that it has passed offsets without records, so this asks for a record. */
  async #lookAhead(topic: TopicDescription, signal: AbortSignal): Promise<void> {
    const end = topic.partitions[this.#partition]?.endOffset ?? 0;
    if (this.#mark.next >= end) return;
    const options = { from: this.#mark.next, limit: 1, signal };
    const reading = this.#session.source.read(this.#topic, this.#partition, options);
    // Only the stream knows whether it has passed trimmed offsets in time.
    const read = await reading.next().catch(nullIf("offset-out-of-range"));
    if (read?.done === true) await this.#passEmpty(end);
  }

  /** Passes the offsets before `end`, in which a read has found no records. */
  async #passEmpty(end: number): Promise<void> {
    await this.#checkGaps([], end, this.#emptyAtMs);
    await this.#mark.skipTo(end);
  }

  /** Their read began at `beganMs`. */
  async #copyBatch(records: readonly ReadRecord[], beganMs: number): Promise<void> {
    const [first, last, mark] = [records[0], records.at(-1), this.#mark];
    if (first === undefined || last === undefined) return;
    const from = mark.next;
    // It counts only with an append, which fails if another instance has brought keys meanwhile.
    const emptyAtMs = mark.isEmpty ? beganMs : this.#emptyAtMs;
    if (last.offset + 1 - from > records.length)
      await this.#checkGaps(records, last.offset + 1, emptyAtMs);
    await this.#pair.origins.passOn();
    await mark.advance(records.map(withOwnTime), last.offset + 1);
    this.#emptyAtMs = emptyAtMs;
    this.#unsaved = last;
    this.#advanced(from, records.length);
    if (mark.samples.length === 0) await mark.save(this.#checks.sample(first));
  }

  async #save(): Promise<void> {
    if (this.#unsaved !== null) await this.#mark.save(this.#checks.sample(this.#unsaved));
    this.#unsaved = null;
  }

  /** Rejects if the offsets before `end` that have none of these records may hide a loss. */
  async #checkGaps(
    records: readonly ReadRecord[],
    end: number,
    emptyAtMs: number | null,
  ): Promise<void> {
    if (this.#topic === DEFAULT_TOPIC) return;
    const topic = await this.#session.source.describeAgain(this.#pair.from);
    // The read of a compacted topic passes a trim without an error.
    if (isCompacted(topic) || isCompacted(this.#pair.from)) {
      const start = Math.min(end, topic.partitions[this.#partition]?.startOffset ?? 0);
      const got = records.filter(({ offset }) => offset < start).length;
      if (start - this.#mark.next > got) await this.#checkTrim(start);
    }
    await this.#checkDeletions(topic, emptyAtMs);
  }

  /** Rejects unless the offsets before `start`, which are trimmed, may be left out. */
  async #checkTrim(start: number): Promise<void> {
    await this.#mark.producer.assertUnmoved();
    const offsets = `offsets ${this.#mark.next} to ${start - 1} of partition ${this.#partition}`;
    const what = `${offsets} were trimmed before they were copied`;
    // Trimmed retries are finished.
    if (parseRetryTopic(this.#topic) === null && !this.#session.skipGaps) {
      throw new MirrorError("source", "gap", `${what}; to continue without them, add --skip-gaps`);
    }
    this.#notice("gap-skipped", `source: ${what}; continuing at ${start}`);
  }

  /** Rejects if the offsets without records that come next may hide a tombstone. */
  async #checkDeletions(topic: TopicDescription, emptyAtMs: number | null): Promise<void> {
    const since = await this.#pair.deletions.findStaleTime(topic, emptyAtMs);
    if (since === null || +since === this.#warnedSinceMs) return;
    await this.#mark.producer.assertUnmoved();
    const why = `the copy began or was last complete at ${since.toISOString()}, longer ago than the topic's tombstoneMs`;
    const what = `${why}, so partition ${this.#partition} may keep keys that were deleted since`;
    if (!this.#session.skipGaps) {
      const how =
        "to copy the topic again, delete it at the target, and first raise tombstoneMs if a copy takes longer; to keep such keys, add --skip-gaps";
      throw new MirrorError("source", "missed-deletions", `${what}; ${how}`);
    }
    this.#notice("deletions-skipped", `source: ${what}`);
    this.#warnedSinceMs = +since;
  }

  #advanced(from: number, records: number): void {
    const place = { topic: this.#topic, partition: this.#partition };
    this.#session.advanced({ ...place, from, end: this.#mark.next, records });
  }

  #notice(code: string, message: string): void {
    this.#session.notice({ topic: this.#topic, code, message });
  }
}

/**
 * Sets `createdMs` to the record's timestamp. That also tells workers that a retry is a copy, and may
 * predate its topic.
 */
function withOwnTime(record: ReadRecord): RecordToAppend {
  return { ...record, createdMs: record.createdMs ?? record.timestampMs };
}
