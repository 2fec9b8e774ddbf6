// What the log knows about one segment: its entries, where they are in the store file, and where it
// ends. It does no I/O.

import { assert, assertAtMost } from "../base/assert.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type Position,
  type WallMs,
} from "../base/ids.ts";
import type { EntryHead, LogPoint, TermRun } from "../entries/entry.ts";
import type { StartOf } from "../entries/start-of.ts";
import { digestAfter, NO_DIGEST } from "./format/digest.ts";
import { indexFile, sealFile, storeFile, topicFile } from "./format/file-names.ts";
import { IndexTable } from "./format/index-file.ts";
import type { Seal } from "./format/seal.ts";
import { SEGMENT_HEADER_BYTES } from "./format/segment-header.ts";
import { TopicTable } from "./topic-table.ts";

export class Segment {
  /** The log position before its first entry, as in its header. */
  readonly before: LogPoint;
  readonly store: string;
  readonly indexName: string;
  readonly seal: string;
  readonly topicName: string;
  /** In memory while its entries can still be truncated; afterwards only in its file. */
  index = new IndexTable();
  #releasedCount: number | null = null;
  #releasedDigest = NO_DIGEST;
  /** Whether it has a seal, so that the next opening need not read the store. */
  isSealed = false;
  /** The content of a new seal, until the catalogue has it; otherwise null. */
  freshSeal: Seal | null = null;
  /** Number of its corrupt entries (corrupt-entries.ts); while there are any it gets no seal. */
  corruptCount = 0;
  /** Opened from the catalogue: its store has not been read yet (readSealedHeader). */
  isUnread = false;
  /** Whether it has records of topics. */
  hasTopics = false;
  /**
   * The table of its topic records; null if there are none, or if only the topic file has the
   * table.
   */
  topics: TopicTable | null = null;
  /** Whether the topic file exists. What it says may be wrong. */
  hasTopicFile = false;
  /** The terms of its entries. */
  readonly #runs: TermRun[] = [];
  /** After each entry, the digest of all entries up to it. */
  #digests: number[] = [];
  /** Where the next frame goes: the padded end of the last one. */
  end = SEGMENT_HEADER_BYTES as Position;
  /** Size of the store file, including zeros that are written ahead. */
  storeFileBytes = SEGMENT_HEADER_BYTES;
  /** Size of the index file; 0 if there is none. */
  indexFileBytes = 0;
  #firstTimestamp: WallMs;
  /** The time to which its last entry sets log time back; null if it does not. */
  setBackTo: WallMs | null = null;

  constructor(before: LogPoint) {
    this.before = before;
    this.#firstTimestamp = before.timestamp;
    this.store = storeFile(this.baseIndex);
    this.indexName = indexFile(this.baseIndex);
    this.seal = sealFile(this.baseIndex);
    this.topicName = topicFile(this.baseIndex);
  }

  get baseIndex(): LogIndex {
    return (this.before.index + 1) as LogIndex;
  }

  get baseOffset(): Offset {
    return this.before.endOffset;
  }

  get count(): number {
    return this.#releasedCount ?? this.index.count;
  }

  /** Whether its index is only in its file (sealed-index.ts). */
  get isReleased(): boolean {
    return this.#releasedCount !== null;
  }

  /** False if the disk had no room for it. Then the index must stay in memory. */
  get hasIndexFile(): boolean {
    return this.isReleased || this.indexFileBytes > 0;
  }

  /**
   * Frees the index in memory. Count and digest are given if the segment was opened by its seal.
   */
  release(count = this.count, digest = this.digest): void {
    assert(!this.index.mapped, "the active segment's index stays", this.baseIndex);
    this.#releasedCount = count;
    this.#releasedDigest = digest;
    this.index = new IndexTable();
  }

  /** Digests of parts of this segment will not be needed any more. */
  forgetDigests(): void {
    if (this.isReleased) this.#digests = [];
  }

  /** baseIndex - 1 if it is empty. */
  get lastIndex(): LogIndex {
    return (this.before.index + this.count) as LogIndex;
  }

  /** Whether it has records of any topic; those of the default topic end at `endOffset`. */
  hasRecords(endOffset: Offset): boolean {
    return this.hasTopics || this.baseOffset < endOffset;
  }

  /** Whether it has records that are trimmed or deleted. Its topic table must be in memory. */
  hasDead(startOf: StartOf): boolean {
    if (this.baseOffset < (startOf(DEFAULT_PARTITION) ?? 0)) return true;
    return (this.topics?.list() ?? []).some(
      ([id, { offset }]) => offset < (startOf(id) ?? Infinity),
    );
  }

  /** Log time of its first entry; of the entry before it if it is empty. */
  get firstTimestamp(): WallMs {
    return this.#firstTimestamp;
  }

  /** Records that the next entry is at `position`. */
  append(entry: EntryHead, position: Position): void {
    assert(
      entry.index === this.lastIndex + 1,
      "entry does not follow",
      entry.index,
      this.lastIndex,
    );
    if (this.count === 0) this.#firstTimestamp = entry.timestamp;
    if (entry.kind === "clock") this.setBackTo = entry.timestamp;
    this.index.append(entry.offset - this.baseOffset, position);
    if (entry.partition !== undefined) {
      this.topics ??= new TopicTable();
      this.topics.append(entry.partition, entry, position);
      this.hasTopics = true;
    }
    this.#digests.push(digestAfter(this.digest, entry));
    if (this.#runs.at(-1)?.term !== entry.term) {
      this.#runs.push({ term: entry.term, firstIndex: entry.index });
    }
  }

  /** Removes the entries from `from` on; the next one goes to `end`. */
  truncate(from: LogIndex, end: Position): void {
    this.index.truncate(from - this.baseIndex);
    this.setBackTo = null;
    this.#truncateTopics(from);
    this.#digests.length = this.index.count;
    while ((this.#runs.at(-1)?.firstIndex ?? 0) >= from) this.#runs.pop();
    this.end = end;
  }

  #truncateTopics(from: LogIndex): void {
    this.topics?.truncate(from);
    if (this.topics?.isEmpty !== true) return;
    this.topics = null;
    this.hasTopics = false;
  }

  /** The digest of its entries up to `index`; null if it is no longer known. */
  digestThrough(index: LogIndex): number | null {
    if (index === this.before.index) return NO_DIGEST;
    if (index === this.lastIndex) return this.digest;
    return this.#digests[index - this.baseIndex] ?? null;
  }

  /** The digest of all its entries (digest.ts). */
  get digest(): number {
    return this.isReleased ? this.#releasedDigest : (this.#digests.at(-1) ?? NO_DIGEST);
  }

  /** The seal of this segment, which ends with `last`. */
  sealAs(last: LogPoint, hardSequence: number): Seal {
    const { before, end, digest, hasTopics } = this;
    return { before, last, end, hardSequence, digest, hasTopics, runs: this.#runs };
  }

  positionOf(index: LogIndex): Position {
    return this.index.position(index - this.baseIndex);
  }

  /** Where the bytes of entry `index` end at the latest: at the next entry, or at the end. */
  endPositionOf(index: LogIndex): Position {
    return index < this.lastIndex ? this.positionOf((index + 1) as LogIndex) : this.end;
  }

  offsetOf(index: LogIndex): Offset {
    return (this.baseOffset + this.index.relativeOffset(index - this.baseIndex)) as Offset;
  }

  /** The last entry not after `lastIndex` whose offset is at most `offset`, or null. */
  lastAtOrBefore(offset: Offset, lastIndex: LogIndex): LogIndex | null {
    const end = lastIndex - this.before.index;
    const slot = this.index.lastAtOrBefore(offset - this.baseOffset, end);
    return slot < 0 ? null : ((this.baseIndex + slot) as LogIndex);
  }

  checkBounds(): void {
    assertAtMost("digests of entries", this.#digests, this.count);
    assertAtMost("terms of a segment", this.#runs, this.count);
    this.topics?.checkBounds(this.count);
  }
}
