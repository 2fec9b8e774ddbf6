// Reads one partition for a fetch: finds the next committed entries in the log or in an offloaded
// object, and tells a gap that compaction has left from records that were trimmed or that this node
// lacks. This is also the one place that decides which entries are open or aborted for a reader.

import { assert } from "../../base/assert.ts";
import { type Fault, isFault } from "../../base/faults.ts";
import {
  DEFAULT_PARTITION,
  type Instant,
  type LogIndex,
  type Offset,
  type PartitionId,
} from "../../base/ids.ts";
import { abortedRangeIn, byProducerAndOffset } from "../../entries/abort-list.ts";
import {
  type Entry,
  isMarker,
  type LogPoint,
  type PartitionSpan,
  pointAfter,
  spanOf,
} from "../../entries/entry.ts";
import { joinEntries } from "../../entries/joining/join.ts";
import {
  type FetchedBatch,
  fetchedSpanOf,
  type JoinFormat,
} from "../../entries/joining/joined-batch.ts";
import type { AbortedRange } from "../../entries/transactions.ts";
import type { LogRead, ReadFrom } from "../../log/protocol.ts";
import type { Demand, FoundBlock, ObjectReader } from "../../offload/object-reader.ts";
import type { FetchPart, PartitionEntries } from "../../ports/client-requests.ts";
import type { FoundPartition, TopicState } from "../../state/topic-state.ts";
import type { Replica } from "../replica.ts";
import type { Outcomes } from "./outcomes.ts";

/** What a fetch needs of this node's replica. */
export interface FetchSource extends Pick<Replica, "read" | "isBehind"> {
  readonly log: { readonly origin: Pick<LogPoint, "index" | "timestamp"> };
  readonly staleKeys?: { has(id: PartitionId): boolean };
  readonly state: {
    readonly committed: { readonly index: LogIndex };
    readonly topics: Pick<TopicState, "committedPartition" | "ranges" | "isKept" | "offload">;
  };
}

/**
 * "wait": there is nothing until the partition changes, or until an object is loaded for it.
 * "read": `read` must be called.
 */
export type ScanResult = PartitionEntries<FetchedBatch> | Fault | "wait" | "read";

/** Whether the scan has an offloaded block, in the cache or on its way, or has put off loading one. */
export type BlockState = "none" | "held" | "deferred";

export class PartitionScan {
  readonly part: FetchPart;
  /** The partition that the part named when the request came; undefined if there was none. */
  readonly id: PartitionId | undefined;
  readonly #source: FetchSource;
  readonly #outcomes: Outcomes;
  /** Null while the first entry must be found by its time. */
  #from: Offset | null;
  /** The offloaded block that `look` has found for the `read` that follows it. */
  #block: FoundBlock | null = null;
  #blockState: BlockState = "none";

  constructor(source: FetchSource, outcomes: Outcomes, part: FetchPart) {
    this.part = part;
    this.#source = source;
    this.#outcomes = outcomes;
    this.#from = part.notBefore === undefined ? part.from : null;
    this.id = part.partition;
    if (this.id !== undefined) return;
    const found = source.state.topics.committedPartition(part.topic);
    if (!isFault(found)) this.id = found.id;
  }

  /** As of the last `look`. */
  get blockState(): BlockState {
    return this.#blockState;
  }

  /** How many offsets are left to read; Infinity during a search by time. */
  unreadOf({ endOffset }: FoundPartition): number {
    return this.#from === null ? Infinity : endOffset - this.#from;
  }

  /** The partition as it is now; or why it cannot be read. */
  find(): FoundPartition | Fault {
    const { topic } = this.part;
    const found = this.#source.state.topics.committedPartition(topic);
    if (!isFault(found) && found.id === this.id) return found;
    // Another topic may have the name by now.
    if (this.id !== undefined) return { code: "topic-deleted", topic: topic.name };
    return isFault(found) ? found : { code: "unknown-topic", topic: topic.name };
  }

  /** What the bounds of the partition and the cached objects show without the log. */
  look(
    now: Instant,
    found: FoundPartition,
    objects: Pick<ObjectReader, "read">,
    demand: Demand = "urgent",
  ): ScanResult {
    this.#block = null;
    this.#blockState = "none";
    for (let from = this.#offloadedFrom(found); from !== null; from = this.#offloadedFrom(found)) {
      const result = this.#lookInObjects(now, found, objects, from, demand);
      if (result !== null) return result;
    }
    if (this.#from === null) return "read";
    const from = this.#skipTrimmed(this.#from, found);
    this.#from = from;
    if (from < found.startOffset) return outOfRange(from, found);
    if (from >= found.endOffset) return this.#atEnd(from, found);
    // A search by time finds its offset first, even if a transaction holds that back.
    const isHeld = from >= this.#limitOf(found) && this.part.notBefore === undefined;
    return isHeld ? this.#held(from, found) : "read";
  }

  /** Where to look in the objects; null if the disk has what is asked for, or nothing has. */
  #offloadedFrom(found: FoundPartition): Offset | null {
    const { id, startOffset, localStart } = found;
    if (startOffset === localStart) return null;
    if (this.#from === null) {
      const newest = this.#source.state.topics.offload.partition(id)?.logTime ?? 0;
      return newest >= (this.part.notBefore ?? 0) ? startOffset : null;
    }
    const from = this.#skipTrimmed(this.#from, found);
    return from >= startOffset && from < localStart ? from : null;
  }

  /** Null if it has only moved on. */
  #lookInObjects(
    now: Instant,
    { id, topicId, localStart }: FoundPartition,
    objects: Pick<ObjectReader, "read">,
    from: Offset,
    demand: Demand,
  ): ScanResult | null {
    const { offload } = this.#source.state.topics;
    const [topic, partition] = [offload.topic(topicId), offload.partition(id)];
    assert(topic !== null && partition !== null, "offloaded records are in objects", id, from);
    const { topic: place, notBefore: logTime = 0, recordTime = 0 } = this.part;
    const answer = objects.read(now, {
      topic,
      partition,
      place,
      from,
      logTime,
      recordTime,
      demand,
    });
    if (answer === "loading") this.#blockState = "held";
    if (answer === "deferred") this.#blockState = "deferred";
    if (typeof answer === "string") return "wait";
    if (typeof answer === "object" && isFault(answer)) return answer;
    const next = typeof answer === "number" ? answer : recordsOf(answer.entries[0] as Entry).offset;
    if (typeof answer === "object" && next < localStart) {
      this.#from = from;
      this.#block = answer;
      this.#blockState = "held";
      return "read";
    }
    // What lies between the last object and the local start was trimmed (src/core/offload/README.md).
    this.#from = next > from && next < localStart ? next : localStart;
    return null;
  }

  #readBlock(block: FoundBlock, found: FoundPartition, bytesMax: number): ScanResult {
    const from = this.#from as Offset;
    const wanted = this.#select(block.entries, from, found);
    assert(wanted.length > 0, "a block that was found has a record that is wanted", found.id, from);
    let bytes = 0;
    const fitting = wanted.filter(({ frame }, nth) => {
      bytes += frame.length;
      return nth === 0 || bytes <= bytesMax;
    });
    const fittingBytes = fitting.reduce((sum, { frame }) => sum + frame.length, 0);
    block.delivered(fittingBytes, fitting.length === wanted.length);
    return this.#isolated(fitting, from, found, (entry) => abortedRangeIn(block, entry));
  }

  read(
    now: Instant,
    found: FoundPartition,
    bytesMax: number,
    then: (result: ScanResult, now: Instant) => void,
  ): void {
    // In a compacted topic, conversion turns empty values into null. A search needs each entry's time.
    const joins =
      found.isGapless && this.part.notBefore === undefined ? this.part.joins : undefined;
    const block = this.#block;
    if (block !== null) {
      this.#block = null;
      then(joined(this.#readBlock(block, found, bytesMax), joins), now);
      return;
    }
    const { id: partition, keptFrom: since } = found;
    const { notBefore: at } = this.part;
    const from: ReadFrom =
      this.#from === null && at !== undefined
        ? { kind: "partition-time", partition, at, since }
        : { kind: "partition", partition, offset: this.#from as Offset, since };
    const lastIndex = this.#source.state.committed.index;
    const reader = this.part.isolation === "uncommitted" ? this.#source : this.#outcomes;
    reader.read(now, { from, lastIndex, bytesMax, joins }, (read, later) => {
      then(joined(this.#resultOf(read, found.endOffset), joins), later);
    });
  }

  /** `readTo` is where the committed records ended when the read began. */
  #resultOf(read: LogRead<FetchedBatch>, readTo: Offset): ScanResult {
    const found = this.find();
    if (isFault(found)) return found;
    // The records may have been offloaded during the read, and their aborted ranges forgotten.
    if (this.#offloadedFrom(found) !== null) return "read";
    if (read.kind === "failed") return this.#failed(read.fault, found);
    if (!found.isGapless && this.#source.staleKeys?.has(found.id))
      return { code: "not-serving", state: "mending" };
    const { startOffset, localStart, endOffset } = found;
    const from = this.#skipTrimmed(this.#from ?? localStart, found);
    // A trim may have been committed during the read.
    if (from < startOffset) return outOfRange(from, found);
    const entries = this.#select(read.entries, from, found);
    const [first] = entries;
    const hasGap = first === undefined || recordsOf(first).offset > from;
    if (this.part.notBefore !== undefined) {
      if (hasGap && from < readTo && this.#mayLackSince(this.part.notBefore, found))
        return { code: "not-serving", state: "mending" };
      if (first !== undefined) return this.#isolated(entries, from, found);
      this.#from = this.#searchedTo(read.entries as readonly Entry[], readTo);
      return "read";
    }
    if (first === undefined && (from !== this.#from || readTo < endOffset)) return "read";
    // A node that may lack records cannot tell them from a gap of compaction. Another member can.
    if (hasGap && this.#mayLack(found)) return { code: "not-serving", state: "mending" };
    return first === undefined ? this.#atEnd(from, found) : this.#isolated(entries, from, found);
  }

  /** What the reader may see of `read`, which has at least one entry. */
  #isolated(
    read: readonly FetchedBatch[],
    from: Offset,
    found: FoundPartition,
    rangeOf = (entry: Entry): AbortedRange | null => this.#outcomes.abortedRangeOf(entry),
  ): ScanResult {
    const { startOffset, endOffset } = found;
    const { isolation } = this.part;
    const limit = this.#limitOf(found);
    const isPlain = limit === endOffset && read.every((each) => each.transaction === undefined);
    if (isPlain || isolation === "uncommitted") return { entries: read, startOffset, endOffset };
    const abortedRangeOf = (batch: FetchedBatch) =>
      batch.kind === "joined" ? null : rangeOf(batch);
    const stable = read.filter((entry) => Math.max(from, recordsOf(entry).offset) < limit);
    const last = stable.at(-1);
    if (last === undefined) {
      const next = Math.max(from, recordsOf(read[0] as FetchedBatch).offset) as Offset;
      return this.#held(next, found);
    }
    if (isolation === "stable") {
      const ranges = new Set(stable.map(abortedRangeOf).filter((range) => range !== null));
      const aborted = [...ranges].sort(byProducerAndOffset);
      return { entries: stable, aborted, startOffset, endOffset };
    }
    const entries = stable.filter((entry) => !isMarker(entry) && abortedRangeOf(entry) === null);
    if (entries.at(-1) === last) return { entries, startOffset, endOffset };
    const { offset, count } = recordsOf(last);
    return { entries, startOffset, endOffset, nextOffset: (offset + count) as Offset };
  }

  #limitOf({ stableOffset, endOffset }: FoundPartition): Offset {
    return this.part.isolation === "uncommitted" ? endOffset : stableOffset;
  }

  /** The record at `nextOffset` exists, but an open transaction holds it back. */
  #held(nextOffset: Offset, { startOffset, endOffset }: FoundPartition): ScanResult {
    return this.part.wait
      ? "wait"
      : { entries: [], startOffset, endOffset, nextOffset, isHeld: true };
  }

  #failed(fault: Fault, found: FoundPartition): ScanResult {
    if (fault.code !== "offset-out-of-range") return fault;
    // The log has removed the records meanwhile. Its own end may not be committed.
    const endOffset = Math.max(found.endOffset, fault.startOffset) as Offset;
    if (this.part.notBefore === undefined) return { ...fault, endOffset };
    this.#from = null;
    return "read";
  }

  /** The entries with records that were asked for. */
  #select<Batch extends FetchedBatch>(
    entries: readonly Batch[],
    from: Offset,
    found: FoundPartition,
  ): readonly Batch[] {
    const { notBefore = 0 } = this.part;
    let isLate = false;
    const wanted = entries.filter((entry) => {
      // Everything after the first match is returned, even if log time was set back in between.
      isLate ||= entry.timestamp >= notBefore;
      const span = fetchedSpanOf(entry);
      return isLate && span?.id === found.id && span.offset + span.count > from;
    });
    return found.isGapless && this.#source.isBehind ? beforeGap(wanted) : wanted;
  }

  /** Where a search by time continues after entries that were all too old, or trimmed. */
  #searchedTo(entries: readonly Entry[], readTo: Offset): Offset {
    const last = entries.at(-1);
    if (last === undefined) return readTo;
    const span = spanOf(last);
    // The log finds partition 0 by its main index, and so returns the entries in between, too.
    if (span === null || span.id !== this.id) return pointAfter(last).endOffset;
    return (span.offset + span.count) as Offset;
  }

  /** Only a reader by time, or of a compacted topic, loses nothing by passing over a trim. */
  #skipTrimmed(from: Offset, { startOffset, isCompacted }: FoundPartition): Offset {
    const maySkip = isCompacted || this.part.notBefore !== undefined;
    return maySkip && from < startOffset ? startOffset : from;
  }

  #atEnd(from: Offset, found: FoundPartition): ScanResult {
    return this.part.wait ? "wait" : outOfRange(from, found);
  }

  /**
   * Whether records may be missing because of a trim or a deletion that this node does not know
   * yet. On a full disk a member removes the first ones early, and a leader sends only what is left.
   */
  #mayLack({ keptFrom, isGapless }: FoundPartition): boolean {
    return keptFrom <= this.#source.log.origin.index || (isGapless && this.#source.isBehind);
  }

  /** Whether a search from `time` may miss records that were offloaded by entries this node lacks. */
  #mayLackSince(time: number, { id, keptFrom }: FoundPartition): boolean {
    const { origin } = this.#source.log;
    return id !== DEFAULT_PARTITION && keptFrom <= origin.index && time <= origin.timestamp;
  }
}

/** Joins the entries that came from memory or from an object. The log joins those from its files. */
function joined(result: ScanResult, format: JoinFormat | undefined): ScanResult {
  if (format === undefined || typeof result === "string" || isFault(result)) return result;
  const entries = joinEntries(result.entries, format);
  return entries === result.entries ? result : { ...result, entries };
}

function recordsOf(batch: FetchedBatch): PartitionSpan {
  return fetchedSpanOf(batch) as PartitionSpan;
}

/** The entries of a partition up to the first gap between them. */
function beforeGap<Batch extends FetchedBatch>(entries: readonly Batch[]): readonly Batch[] {
  const gap = entries.map(recordsOf).findIndex(({ offset }, at, spans) => {
    const before = spans[at - 1];
    return before !== undefined && offset !== before.offset + before.count;
  });
  return gap === -1 ? entries : entries.slice(0, gap);
}

function outOfRange(offset: number, { startOffset, endOffset }: FoundPartition): Fault {
  return { code: "offset-out-of-range", offset, startOffset, endOffset };
}
