// Clients' reads of committed records from this node's own log. Each fetch is answered once: with
// entries as soon as there are any, so that a client at the end of the log need not poll.

import type { TopicPlace } from "../../base/client-requests.ts";
import { type Entry, pointAfter } from "../../base/entry.ts";
import type { Fault } from "../../base/faults.ts";
import type { Instant, Offset, PartitionId, RequestId, WallMs } from "../../base/ids.ts";
import type { LogRead, ReadFrom } from "../../log/protocol.ts";
import type { AnswerOutput } from "../output.ts";
import type { Readable, ReadablePartition, Replica } from "../replica.ts";

export interface Fetch {
  readonly requestId: RequestId;
  /** Absent: the default topic. */
  readonly topic?: TopicPlace;
  /** The partition that `topic` named when the request came. */
  readonly partition?: PartitionId;
  readonly from: Offset;
  /** Entries before this log time are left out; `from` only says how far the log was searched. */
  readonly notBefore?: WallMs;
  readonly bytesMax: number;
  readonly wait: boolean;
  /** Its client has cancelled it during a read. It gets what the log finds, but does not wait. */
  readonly isCancelled?: true;
}

/** A fetch that the log is reading. `searchedTo`: end of the search by time, if there is one. */
interface Reading {
  fetch: Fetch;
  /** The end of the committed records when the read began. */
  readonly endOffset: Offset;
  readonly searchedTo: Offset | null;
}

/** What a fetch needs of this node's replica. */
export type FetchSource = Pick<
  Replica,
  "read" | "readable" | "readablePartition" | "startsAfter" | "isBehind"
>;

type OutOfRange = Extract<Fault, { code: "offset-out-of-range" }>;

export class Fetches {
  readonly #source: FetchSource;
  readonly #output: AnswerOutput;
  readonly #waitingMax: number;
  /** Waiting at the end of the log, in order of arrival. */
  readonly #waiting = new Map<RequestId, Fetch>();
  /** Being read by the log. */
  readonly #reading = new Map<RequestId, Reading>();

  constructor(source: FetchSource, output: AnswerOutput, waitingMax: number) {
    this.#output = output;
    this.#source = source;
    this.#waitingMax = waitingMax;
  }

  get size(): number {
    return this.#waiting.size + this.#reading.size;
  }

  request(now: Instant, request: Fetch): void {
    const { requestId } = request;
    const readable = this.#readable(request);
    if ("code" in readable) {
      this.#refuse(requestId, readable);
      return;
    }
    const from = beginOf(request.from, readable);
    const fetch = "id" in readable ? { ...request, from, partition: readable.id } : request;
    if (this.size >= this.#waitingMax) {
      this.#refuse(requestId, { code: "overloaded", what: "fetches", retryAfterMs: 100 });
    } else if (fetch.notBefore !== undefined) this.#search(now, fetch, fetch.notBefore, readable);
    else if (from >= readable.startOffset && from < readable.endOffset) {
      this.#read(now, fetch, readable);
    } else if (from >= readable.endOffset && fetch.wait) this.#waiting.set(requestId, fetch);
    else this.#refuse(requestId, outOfRange(from, readable));
  }

  /** What the fetch can read now; or why it cannot. */
  #readable({ topic, partition }: Fetch): Readable | ReadablePartition | Fault {
    if (topic === undefined) return this.#source.readable;
    const found = this.#source.readablePartition(topic);
    if (partition === undefined || ("id" in found && found.id === partition)) return found;
    // Another topic may have the name by now.
    return { code: "topic-deleted", topic: topic.name };
  }

  /** More is committed: serves the fetches that waited for it. */
  advanced(now: Instant): void {
    if (this.#waiting.size === 0) return;
    const { endOffset } = this.#source.readable;
    for (const fetch of this.#waiting.values()) {
      // PERF: called for each commit, and most fetches wait for the default topic.
      if (fetch.topic === undefined && fetch.from >= endOffset) continue;
      const readable = this.#readable(fetch);
      if ("endOffset" in readable && fetch.from >= readable.endOffset) continue;
      this.#waiting.delete(fetch.requestId);
      if ("code" in readable) this.#refuse(fetch.requestId, readable);
      else this.#read(now, fetch, readable);
    }
  }

  #hasRead(now: Instant, reading: Reading, read: LogRead): void {
    const { fetch } = reading;
    // It may have been refused meanwhile, because this node stops.
    if (!this.#reading.delete(fetch.requestId)) return;
    if (read.kind === "failed" && read.fault.code === "offset-out-of-range") {
      this.#wasTrimmed(now, fetch, read.fault);
      return;
    }
    const readable = read.kind === "failed" ? read.fault : this.#readable(fetch);
    if (read.kind === "failed" || "code" in readable) {
      this.#refuse(fetch.requestId, readable as Fault);
      return;
    }
    const { startOffset, endOffset } = readable;
    const from = reading.searchedTo === null ? fetch.from : startOffset;
    const time = fetch.notBefore ?? (0 as WallMs);
    let isLate = false;
    const wanted = read.entries.filter((entry) => {
      // Everything after the first match is returned, even if log time was set back in between.
      isLate ||= entry.timestamp >= time;
      return isLate && holdsRecords(entry, fetch, from);
    });
    // The trim that explains a gap may have been committed during the read.
    const isOvertaken = isGapless(readable) && from < startOffset;
    const entries = isOvertaken || this.#isIncomplete(readable) ? beforeGap(wanted) : wanted;
    const next = nextOf(reading, read.entries);
    const hasAdvanced = reading.searchedTo !== null || next > fetch.from;
    const isSearching = fetch.notBefore !== undefined && next < endOffset && hasAdvanced;
    if (entries.length === 0 && isSearching) {
      // So far there were only control entries or trimmed records, so the search continues.
      this.#read(now, fetchFrom(Math.max(next, startOffset) as Offset, fetch), readable);
    } else if (entries.length === 0 && next < beginOf(next, readable)) {
      this.#read(now, fetchFrom(startOffset, fetch), readable);
    } else if (entries.length === 0 && hasGrown(reading, endOffset)) {
      // `advanced` has passed over this fetch, and may not be called again.
      this.#read(now, fetch, readable);
    } else if (this.#lacksFirst(fetch, readable, entries)) {
      this.#refuse(fetch.requestId, this.#whyNothing(beginOf(fetch.from, readable), readable));
    } else if (entries.length > 0) {
      const { requestId } = fetch;
      const start = "id" in readable ? { startOffset } : {};
      this.#output.answer({ kind: "fetched", requestId, entries, endOffset, ...start });
    } else if (fetch.isCancelled) this.#refuse(fetch.requestId, { code: "cancelled" });
    else if (fetch.wait) this.#waiting.set(fetch.requestId, fetchFrom(next, fetch));
    else this.#refuse(fetch.requestId, this.#whyNothing(next, readable));
  }

  /** The log has removed the records that a fetch was reading. */
  #wasTrimmed(now: Instant, fetch: Fetch, fault: OutOfRange): void {
    const { readable } = this.#source;
    // A search by time named no offset, and begins again. The log's own end may not be committed.
    const endOffset = Math.max(readable.endOffset, fault.startOffset) as Offset;
    if (fetch.notBefore !== undefined) this.#search(now, fetch, fetch.notBefore, readable);
    else this.#refuse(fetch.requestId, { ...fault, endOffset });
  }

  /**
   * Whether records from the start of a fetch on are gone: they were trimmed while the fetch
   * waited, or this node lacks them. Gaps that compaction leaves count only while this node may
   * lack records, because it cannot tell the two apart.
   */
  #lacksFirst(
    fetch: Fetch,
    readable: Readable | ReadablePartition,
    [first]: readonly Entry[],
  ): boolean {
    if (fetch.notBefore !== undefined || !("id" in readable)) return false;
    const from = beginOf(fetch.from, readable);
    const isGone = from < readable.startOffset || this.#mayLack(readable);
    if (first === undefined) return from < readable.endOffset && isGone;
    return isGone && first.partition !== undefined && first.partition.offset > from;
  }

  /**
   * Whether this node may lack records without knowing why: on a full disk a member removes the
   * first ones of a topic before it knows of their trim.
   */
  #mayLack(readable: Readable | ReadablePartition): boolean {
    if (!("id" in readable)) return false;
    return readable.keptFrom <= this.#source.startsAfter || this.#isIncomplete(readable);
  }

  /**
   * Whether any record of a partition may be missing because of a trim or a deletion that this node
   * does not know yet. The leader has removed those records, and sends the other ones.
   */
  #isIncomplete(readable: Readable | ReadablePartition): boolean {
    return "id" in readable && readable.isGapless && this.#source.isBehind;
  }

  /** Another member can say whether records that this node lacks are trimmed. */
  #whyNothing(next: Offset, readable: Readable | ReadablePartition): Fault {
    const isInRange = next >= readable.startOffset && next < readable.endOffset;
    if (isInRange && this.#mayLack(readable)) return { code: "not-serving", state: "mending" };
    return outOfRange(next, readable);
  }

  /** True when the request was waiting here; it is answered as cancelled. */
  maybeCancel(requestId: RequestId): boolean {
    const reading = this.#reading.get(requestId);
    if (reading?.fetch.wait) reading.fetch = { ...reading.fetch, isCancelled: true };
    if (!this.#waiting.delete(requestId)) return false;
    this.#refuse(requestId, { code: "cancelled" });
    return true;
  }

  /** The node stops: refuses everything that waits. */
  refuseAll(fault: Fault): void {
    for (const requestId of this.#waiting.keys()) this.#refuse(requestId, fault);
    for (const { fetch } of this.#reading.values()) this.#refuse(fetch.requestId, fault);
    this.#waiting.clear();
    this.#reading.clear();
  }

  /** Finds the first entry that is not older than `at`. */
  #search(now: Instant, fetch: Fetch, at: WallMs, readable: Readable | ReadablePartition): void {
    const { endOffset: searchedTo } = readable;
    const partition = "id" in readable ? readable : null;
    const from: ReadFrom =
      partition === null
        ? { kind: "timestamp", at }
        : { kind: "partition-time", partition: partition.id, at, since: partition.keptFrom };
    this.#readFrom(now, from, { fetch, endOffset: searchedTo, searchedTo });
  }

  #read(now: Instant, fetch: Fetch, readable: Readable | ReadablePartition): void {
    const { from: offset } = fetch;
    const partition = "id" in readable ? readable : null;
    const from: ReadFrom =
      partition === null
        ? { kind: "offset", offset }
        : { kind: "partition", partition: partition.id, offset, since: partition.keptFrom };
    this.#readFrom(now, from, { fetch, endOffset: readable.endOffset, searchedTo: null });
  }

  #readFrom(now: Instant, from: ReadFrom, reading: Reading): void {
    const { requestId, bytesMax } = reading.fetch;
    this.#reading.set(requestId, reading);
    const { commitIndex: lastIndex } = this.#source.readable;
    this.#source.read(now, { from, lastIndex, bytesMax }, (read, then) => {
      this.#hasRead(then, reading, read);
    });
  }

  #refuse(requestId: RequestId, fault: Fault): void {
    this.#output.answer({ kind: "fault", requestId, fault });
  }
}

function isGapless(readable: Readable | ReadablePartition): boolean {
  return "id" in readable && readable.isGapless;
}

/** The entries of a partition up to the first gap between them. */
function beforeGap(entries: readonly Entry[]): readonly Entry[] {
  const gap = entries.findIndex(({ partition }, at) => {
    const before = entries[at - 1]?.partition;
    return before !== undefined && partition?.offset !== before.offset + before.count;
  });
  return gap === -1 ? entries : entries.slice(0, gap);
}

/** Where a read from an offset begins. */
function beginOf(offset: Offset, readable: Readable | ReadablePartition): Offset {
  const isBefore = offset < readable.startOffset;
  return isBefore && "id" in readable && readable.isCompacted ? readable.startOffset : offset;
}

/** Whether records were committed that a read could not see yet. */
function hasGrown(reading: Reading, endOffset: Offset): boolean {
  return reading.endOffset < endOffset;
}

/** The same fetch from another offset. */
function fetchFrom(from: Offset, fetch: Fetch): Fetch {
  return { ...fetch, from };
}

/** Where a fetch that found nothing continues. */
function nextOf({ fetch, searchedTo }: Reading, entries: readonly Entry[]): Offset {
  if (fetch.notBefore === undefined) return fetch.from;
  const last = entries.at(-1);
  if (last === undefined) return searchedTo ?? fetch.from;
  // Among the entries of the default topic there are those of others, with offsets of their own.
  if (fetch.partition === undefined) return pointAfter(last).endOffset;
  const { partition } = last;
  return partition === undefined ? fetch.from : ((partition.offset + partition.count) as Offset);
}

function holdsRecords({ kind, offset, count, partition }: Entry, fetch: Fetch, from: Offset) {
  if (fetch.partition === undefined) return kind === "records" && offset + count > from;
  return partition?.id === fetch.partition && partition.offset + partition.count > from;
}

function outOfRange(offset: number, readable: Readable): Fault {
  const { startOffset, endOffset } = readable;
  return { code: "offset-out-of-range", offset, startOffset, endOffset };
}
