// Copies one partition, each record once, however often the mirror is killed, and however many
// instances of it run. bookmark.ts keeps its position.

import { createHash } from "node:crypto";
import { NO_SEQUENCE } from "../api/proto/rpc-messages.ts";
import {
  CairnError,
  type PartitionBounds,
  type ReadOptions,
  type ReadRecord,
  type RecordToAppend,
  type TopicDescription,
} from "../client/client.ts";
import { parseRetryTopic } from "../core/base/dead-letters.ts";
import { quoted } from "../core/base/encoding/shell-word.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { CommandError } from "../terminal/exit.ts";
import { batchesOf } from "./batches.ts";
import { Bookmark } from "./bookmark.ts";
import type { DeletionWatch } from "./deletions.ts";
import type { Origins } from "./origins.ts";
import type { Positions } from "./positions.ts";
import type { Session } from "./session.ts";
import { MirrorError, nullIf, overtakenError, type Side } from "./side.ts";

/** A busy partition stores its last record after this many batches, an idle one at once. */
const STORE_EVERY = 100;

/** A topic at the source, and its copy. */
export interface TopicPair {
  readonly from: TopicDescription;
  readonly to: TopicDescription;
  readonly origins: Origins;
  readonly deletions: DeletionWatch;
}

export class PartitionCopy {
  readonly #session: Session;
  readonly #pair: TopicPair;
  readonly #partition: number;
  readonly #positions: Positions;
  readonly #topic: string;
  /** This id is equal in every process, so that two of them cannot both append a record. 48 bits. */
  readonly #producer: number;
  readonly #isCompacted: boolean;
  readonly #holdsRetries: boolean;
  #isOpen = false;
  /** Whether this catch-up may pass gaps unchecked: the copy had no keys, or the user accepts stale ones. */
  #mayMissDeletions = false;
  /** Set by `#open`. */
  #mark!: Bookmark;

  constructor(session: Session, pair: TopicPair, partition: number, positions: Positions) {
    this.#session = session;
    this.#pair = pair;
    this.#partition = partition;
    this.#positions = positions;
    this.#topic = pair.from.name;
    this.#isCompacted = pair.from.settings.cleanup?.includes("compact") === true;
    this.#holdsRetries = parseRetryTopic(this.#topic) !== null;
    const name = positions.prefix.slice("mirror/".length);
    this.#producer = 1 + createHash("sha256").update(`mirror of ${name}`).digest().readUIntBE(0, 6);
  }

  /** Copies at least the records that the source had when it gave this description. */
  async catchUp({ partitions }: TopicDescription, signal: AbortSignal): Promise<void> {
    const bounds = partitions[this.#partition];
    if (bounds === undefined || (this.#isOpen && this.#mark.next >= bounds.endOffset)) return;
    await this.#session.slots.run(signal, async () => {
      if (!this.#isOpen) await this.#open(bounds);
      if (this.#mark.next < bounds.endOffset) await this.copy(false, signal);
      // The last offsets may have no records.
      if (this.#mark.next < bounds.endOffset) {
        await this.#checkDeletions();
        await this.#mark.skipTo(bounds.endOffset, "empty");
      }
      this.#mayMissDeletions = false;
    });
  }

  /** Copies up to the end of the source, or with `follow` until `signal` is aborted. */
  async copy(follow: boolean, signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        return await this.#session.source.call(() => this.#stream(follow, signal));
      } catch (error) {
        if (!(error instanceof MirrorError) || error.code !== "offset-out-of-range") throw error;
        const start = Number(error.failure?.facts["startOffset"] ?? 0);
        if (start <= this.#mark.next) throw error;
        await this.#passGap(start);
      }
    }
  }

  /** Finds where to continue. Rejects if that would lose or repeat records. */
  async #open({ startOffset, endOffset }: PartitionBounds): Promise<void> {
    const { begin } = this.#session;
    const positions = this.#positions;
    const sequence = await this.#askSequence();
    if (sequence > 0) {
      await positions.reload();
      await this.#checkSequence(sequence);
    }
    const stored = positions.get("");
    const base = stored ?? begin ?? startOffset;
    if (begin !== null && begin !== base) {
      const what = `the mirror began at offset ${stored} already`;
      throw new MirrorError("target", "begin", `${what}; leave out --begin, or use --name NEW`);
    }
    if (stored === undefined && (base < startOffset || base > endOffset)) {
      const text = `--begin must be an offset from ${startOffset} to ${endOffset}`;
      throw new MirrorError("source", "begin", text);
    }
    if (stored === undefined && sequence > 0) {
      const what = `it has records of this mirror, but not the cursor ${positions.prefix}`;
      throw new MirrorError("target", "position-lost", `${what}; ${startAgain(this.#topic)}`);
    }
    this.#mark = new Bookmark(positions, base, sequence, this.#isCompacted);
    const { next } = this.#mark;
    if (endOffset < next) await this.#checkEnd(next);
    if (endOffset > startOffset) await this.#checkRecords(stored === undefined && begin === null);
    if (this.#mark.isForgotten) {
      const what = `it has forgotten the mirror's producer for partition ${this.#partition}`;
      const how = `continuing at offset ${next}, which repeats records only after a crash there`;
      this.#notice("producer-forgotten", `target: ${what}; ${how}`);
    }
    await this.#mark.begin();
    this.#mayMissDeletions = next === base;
    this.#advanced(next, 0);
    this.#isOpen = true;
  }

  /** Rejects if the source ends before `next`. Asks again, because another instance may have copied newer records. */
  async #checkEnd(next: number): Promise<void> {
    const topic = await this.#session.source.topic(this.#topic);
    const end = topic?.partitions[this.#partition]?.endOffset;
    if (end === undefined || end >= next) return;
    const why = `it ends at offset ${end}, and the target has its records up to ${next}`;
    throw restoredError(this.#topic, why);
  }

  /** Rejects unless the source is still the log from which the target was copied. */
  async #checkRecords(isNew: boolean): Promise<void> {
    const firsts = this.#positions.under("/first/");
    for (const [hash, offset] of [...firsts, ...this.#positions.under("/last/")]) {
      if (((await this.#hashAt(offset)) ?? hash) === hash) continue;
      const why = `it has another record at offset ${offset} than the target got`;
      throw restoredError(this.#topic, why);
    }
    if (!isNew || this.#pair.to.partitions[this.#partition]?.endOffset === 0) return;
    const first = `/first/${await this.#hashAt(this.#mark.base)}`;
    const twin = this.#session.known.find(({ name }) => name.endsWith(first));
    if (twin === undefined || twin.timestampMs < this.#pair.to.createdMs)
      return this.#checkSharedHistory();
    const name = twin.name.slice("mirror/".length, -first.length).split("/topic/")[0];
    const why = `the target has its records from the mirror ${name}`;
    throw restoredError(
      this.#topic,
      `${why} (if only the name has changed, use --name ${quoted(name ?? "")})`,
    );
  }

  /** Rejects if one cluster was restored from the other's backup: both have the same records. */
  async #checkSharedHistory(): Promise<void> {
    const { target } = this.#session;
    const { startOffset = 0, endOffset = 0 } = this.#pair.to.partitions[this.#partition] ?? {};
    const from = Math.max(this.#mark.base, startOffset);
    if (from >= endOffset) return;
    const read = await target.call(() =>
      this.#read({ from, limit: 1 }, target).next().catch(nullIf("permission-denied")),
    );
    if (read === null) {
      const what = `partition ${this.#partition} has records that the mirror may not read`;
      this.#notice("target-not-empty", `target: ${what}; any that the source has too are repeated`);
    }
    if (!read?.value) return;
    const [copy, original] = [read.value, await this.#recordAt(read.value.offset)];
    // Tells a restored record from a mirrored one: the mirror adds a missing `createdMs`, and a
    // restore does not.
    if (original === null || original.createdMs !== copy.createdMs) return;
    if (this.#hashOf(original) !== this.#hashOf(copy)) return;
    const what = "one side has the other's records from a backup, and the mirror would repeat them";
    throw new MirrorError("target", "shared-history", `${what}; ${startAgain(this.#topic)}`);
  }

  async #stream(follow: boolean, signal: AbortSignal): Promise<void> {
    const reading = this.#read({ from: this.#mark.next, follow, signal });
    let batches = 0;
    let last: ReadRecord | undefined;
    for await (const records of batchesOf(reading, this.#session.pollMs)) {
      signal.throwIfAborted();
      if (last === undefined) await this.#checkTopic();
      await this.#copyBatch(records);
      last = records.at(-1) ?? last;
      if (records.length === 0 || batches++ % STORE_EVERY === 0) await this.#storeLast(last);
    }
    await this.#storeLast(last);
  }

  /** A read finds its topic by name, which may belong to a new topic by now. */
  async #checkTopic(): Promise<void> {
    if (this.#topic === DEFAULT_TOPIC) return;
    if ((await this.#session.source.topic(this.#topic))?.id === this.#pair.from.id) return;
    throw new CairnError("topic-deleted", "the topic was deleted");
  }

  async #copyBatch(records: readonly ReadRecord[]): Promise<void> {
    const [first, last, from] = [records[0], records.at(-1), this.#mark.next];
    if (first === undefined || last === undefined) return;
    if (last.offset + 1 - from > records.length) await this.#checkDeletions();
    await this.#pair.origins.passOn();
    if (first.offset === this.#mark.base) {
      await this.#positions.set(`/first/${this.#hashOf(first)}`, first.offset);
    }
    await this.#mark.advance(records.length, last.offset + 1, () => this.#appendNext(records));
    this.#advanced(from, records.length);
  }

  async #appendNext(records: readonly ReadRecord[]): Promise<void> {
    const { sequence } = this.#mark;
    try {
      await this.#append(sequence, records.map(withOwnTime));
    } catch (error) {
      // The target refuses a sequence number that another instance has used with one of these codes.
      const code = error instanceof MirrorError ? error.code : null;
      if (code === "malformed" || code === "duplicate-forgotten")
        await this.#checkSequence(sequence);
      throw error;
    }
  }

  async #passGap(start: number): Promise<void> {
    await this.#session.source.call(() => this.#checkTopic());
    await this.#checkSequence(this.#mark.sequence);
    const offsets = `offsets ${this.#mark.next} to ${start - 1} of partition ${this.#partition}`;
    const what = `${offsets} were trimmed before they were copied`;
    // In a compacted topic they may all have been replaced by later records. Trimmed retries are finished.
    if (!this.#isCompacted && !this.#holdsRetries && !this.#session.skipGaps) {
      throw new MirrorError("source", "gap", `${what}; to continue without them, add --skip-gaps`);
    }
    await this.#checkDeletions();
    this.#notice("gap-skipped", `source: ${what}; continuing at ${start}`);
    await this.#mark.skipTo(start, "trimmed");
  }

  /** Rejects if the offsets without records that come next may hide a tombstone. */
  async #checkDeletions(): Promise<void> {
    const since = this.#pair.deletions.staleSince;
    if (since === null || this.#mayMissDeletions) return;
    await this.#checkSequence(this.#mark.sequence);
    const why = `the copy was last complete at ${since.toISOString()}, longer ago than the topic's tombstoneMs`;
    const what = `${why}, so partition ${this.#partition} may keep keys that were deleted since`;
    if (!this.#session.skipGaps) {
      const how =
        "to copy the topic again, delete it at the target; to keep such keys, add --skip-gaps";
      throw new MirrorError("source", "missed-deletions", `${what}; ${how}`);
    }
    this.#notice("missed-deletions", `source: ${what}`);
    this.#mayMissDeletions = true;
  }

  async #storeLast(record: ReadRecord | undefined): Promise<void> {
    if (record !== undefined) await this.#mark.storeLast(this.#hashOf(record), record.offset);
  }

  /** Rejects if another instance has appended beyond `sequence`. */
  async #checkSequence(sequence: number): Promise<void> {
    if ((await this.#askSequence()) > sequence) throw overtakenError();
  }

  /** An append with an impossible sequence number is refused with the expected one. */
  async #askSequence(): Promise<number> {
    try {
      await this.#append(NO_SEQUENCE, [{ key: "?", value: "?" }]);
    } catch (error) {
      if (!(error instanceof MirrorError) || error.code !== "sequence-gap") throw error;
      return Number(error.failure?.facts["expected"]);
    }
    throw new CommandError("the target accepted an impossible sequence number: it cannot be used");
  }

  async #append(sequence: number, records: readonly RecordToAppend[]): Promise<void> {
    const position = { id: this.#producer, epoch: 0, sequence };
    await this.#session.target.call((client) => {
      if (this.#topic === DEFAULT_TOPIC) return client.appendAs(position, records);
      return client.topic(this.#topic).appendAs(position, records, { partition: this.#partition });
    });
  }

  #read(options: ReadOptions, side: Side = this.#session.source): AsyncGenerator<ReadRecord, void> {
    const { client } = side;
    if (this.#topic === DEFAULT_TOPIC) return client.read(options);
    return client.topic(this.#topic).read({ ...options, partition: this.#partition });
  }

  /** Null if the record was trimmed or compacted. */
  #recordAt(from: number): Promise<ReadRecord | null> {
    return this.#session.source.call(async () => {
      const read = await this.#read({ from, limit: 1 }).next().catch(nullIf("offset-out-of-range"));
      return read?.value?.offset === from ? read.value : null;
    });
  }

  async #hashAt(offset: number): Promise<string | null> {
    const record = await this.#recordAt(offset);
    return record && this.#hashOf(record);
  }

  /** Partitions may begin with the same record, so the hash includes the partition. */
  #hashOf({ offset, timestampMs, value }: ReadRecord): string {
    const log = this.#topic === DEFAULT_TOPIC ? "" : `${this.#topic}/${this.#partition} `;
    const hash = createHash("sha256").update(`${log}${offset} ${timestampMs} `).update(value);
    return hash.digest("hex").slice(0, 16);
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

export function restoredError(topic: string, why: string): MirrorError {
  const what = "it was restored from a backup, or is a new cluster";
  return new MirrorError("source", "source-restored", `${what}: ${why}; ${startAgain(topic)}`);
}

function startAgain(topic: string): string {
  if (topic !== DEFAULT_TOPIC)
    return "the target may have the only copy of newer records, so save them first; then, to copy the topic again, delete it at the target";
  return "to continue, name the first offset that the target lacks: --name NEW --begin OFFSET";
}
