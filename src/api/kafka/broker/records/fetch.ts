// Serves Fetch. The node reads all partitions in one request, and large batches of Kafka's
// producers are sent as views of their entries, without a copy. The handler sees and answers all
// partitions, even in a fetch session (fetch-session.ts). Under read_committed, aborted batches are
// left out, so that no bug of a client can show one.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Offset, PartitionId } from "../../../../core/base/ids.ts";
import type { Steps } from "../../../../core/base/steps.ts";
import { abortedRangeIn } from "../../../../core/entries/abort-list.ts";
import { type Entry, KAFKA_CODEC, spanOf } from "../../../../core/entries/entry.ts";
import {
  concatKafkaBatches,
  kafkaBatchOf,
  recordsIn,
  unpackedLengthOf,
} from "../../../../core/entries/entry-records.ts";
import type { FetchedBatch } from "../../../../core/entries/joining/joined-batch.ts";
import {
  encodeKafkaBody,
  KAFKA_PREFIX_BYTES,
  kafkaPrefix,
} from "../../../../core/entries/kafka-batch.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import { encodeMarker, isGapMarker } from "../../../../core/entries/transaction-marker.ts";
import type { FetchPart, PartitionEntries } from "../../../../core/ports/client-requests.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { Caller } from "../../../service/caller.ts";
import type { AnswerTo } from "../../../service/in-flight.ts";
import { NO_MEMORY, sizeOf } from "../../../service/memory/charged-reads.ts";
import type { Slices } from "../../../service/slices.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { Fetch } from "../../protocol/record-apis.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import { errorOf, type KafkaFault, refused } from "../errors.ts";
import {
  type Call,
  Disconnect,
  type Handler,
  type Reply,
  type RightOf,
  serve,
} from "../handler.ts";
import { both, denialOfTopic, forEach } from "../rights.ts";
import type { Plan, ReadEarly } from "./connection-reads.ts";
import { BY_ID_SINCE } from "./fetch-session.ts";
import { NOT_LEADER, READ_COMMITTED } from "./partitions.ts";
import { leaderRoute, type Redirect, type Route, rackRoute } from "./read-routes.ts";
import { nameOf, namesOf } from "./topic-names.ts";

/** One partition of a request, and what was read of it. */
interface Reading {
  readonly topic: TopicPlace & { readonly partition: number };
  /** Null if the request names the topic. */
  readonly topicId: string | null;
  readonly leaderEpoch: number;
  readonly fetchOffset: number;
  /** The partition as it was last seen, or why it cannot be read. */
  found: FoundPartition | KafkaFault;
  /** A redirect replaces the error. */
  redirect: Redirect | null;
  next: number;
  /** The leader epoch of the position `next`, once a read has moved it; else -1. */
  nextEpoch: number;
  readonly bytesMax: number;
  bytesLeft: number;
  readonly records: Uint8Array[];
  readonly isolation: "stable" | "uncommitted";
  /** Whether the marker of a restore was left out. */
  hasSkippedMarker: boolean;
}

/** A batch that is already encoded in Kafka's format, but is not the body of a log entry. */
interface EncodedBatch {
  readonly body: Uint8Array;
  readonly partition: { readonly offset: number; readonly count: number };
  readonly term: number;
  readonly entryCount: number;
}

/** A partition has this until it is looked up. */
const NOT_LOCATED = refused(ERROR.none);
const UNKNOWN_ID = refused(ERROR.unknownTopicId, "no topic has this id");
/**
 * Earlier versions of Fetch do not get the markers of a restore. kafka-go and kafka-python 2.0 use them,
 * and give a marker to the program as a record.
 */
export const GAP_MARKERS_SINCE = 11;
/** The version that kafka-go sends. After a response with only an empty batch, it goes back to offset 1. */
const KAFKA_GO_VERSION = 10;
const OFFSET_DELTA_MAX = 2 ** 31 - 1;
/** Shorter batches are copied together, which costs less than two views for each. */
const SHORT_BATCH_BYTES = 2048;
/** So many batches are worth reading ahead, however few bytes they have. */
const MANY_BATCHES = 256;
/** The most partitions in one read or wait of the node, which handles them without yielding. */
const PARTS_MAX = 10_000;
/**
 * The longest wait of a Fetch with more than PARTS_MAX partitions. It cannot watch them all, so the
 * next Fetch must come soon.
 */
const PARTIAL_WAIT_MS_MAX = 500;

async function fetchRecords(
  request: RequestOf<typeof Fetch>,
  call: Call,
): Promise<Reply<typeof Fetch>> {
  const { slices } = call.service;
  const all: Reading[] = [];
  const topics = await slices.mapNested(
    request.topics,
    ({ partitions }) => partitions,
    ({ partition, currentLeaderEpoch, fetchOffset, partitionMaxBytes }, { topic, topicId }) => {
      const reading: Reading = {
        topic: { name: topic, partition },
        topicId: call.version < BY_ID_SINCE ? null : topicId,
        leaderEpoch: currentLeaderEpoch,
        fetchOffset,
        found: NOT_LOCATED,
        redirect: null,
        next: fetchOffset,
        nextEpoch: -1,
        bytesMax: partitionMaxBytes,
        bytesLeft: partitionMaxBytes,
        records: [],
        isolation: request.isolationLevel === READ_COMMITTED ? "stable" : "uncommitted",
        hasSkippedMarker: false,
      };
      all.push(reading);
      return reading;
    },
    (readings, { topic, topicId }) => ({ topic, topicId, readings }),
  );
  const route = request.rackId ? await rackRoute(call, request.rackId) : leaderRoute(call);
  await new LongPoll(request, call, route, all).run();
  const responses = await slices.mapNested(
    topics,
    ({ readings }) => readings,
    (reading) => responseOf(reading, call.version),
    (partitions, { topic, topicId }) => ({ topic, topicId, partitions }),
  );
  return { responses };
}

class LongPoll {
  readonly #request: RequestOf<typeof Fetch>;
  readonly #call: Call;
  readonly #route: Route;
  readonly #slices: Slices;
  readonly #readings: readonly Reading[];
  readonly #bytesMax: number;
  #bytes = 0;
  #batches = 0;
  /** Short batches of the partition that is being taken. They follow its `records`. */
  #short: Entry[] = [];
  /** A partition has failed, or has more records than fit: waiting is of no use. */
  #isComplete = false;
  /** Clients repeat a fetch at once after this error, so it waits like an empty response. */
  #hasUnreadable = false;

  constructor(
    request: RequestOf<typeof Fetch>,
    call: Call,
    route: Route,
    readings: readonly Reading[],
  ) {
    this.#request = request;
    this.#call = call;
    this.#route = route;
    this.#slices = call.service.slices;
    this.#readings = readings;
    call.caller.responses = call.responses;
    const { readBytesMax } = call.service.options;
    this.#bytesMax = Math.max(1, Math.min(request.maxBytes, readBytesMax));
  }

  async run(): Promise<void> {
    const { reads } = this.#call;
    const ahead = reads.begin();
    const early = ahead === null ? [] : await ahead;
    await this.#slices.run(this.#locate());
    const unconfirmed = this.#readings.filter(hasFinalError);
    if (unconfirmed.length > 0) await this.#confirm(unconfirmed);
    const confirmed = await this.#slices.unique(unconfirmed.filter(hasFinalError));
    await this.#redirect();
    if (early.length > 0) await this.#takeEarly(early);
    // A second read follows only if compaction had left nothing in what the first one found.
    while (this.#bytes === 0) {
      const unread = this.#readings.filter(hasUnread);
      if (unread.every(isOffloaded)) break;
      await this.#read(unread);
    }
    // The object store is awaited like new records, so that it delays no other partition.
    const awaitsStore = this.#bytes === 0 && this.#readings.some(isOffloaded);
    if (awaitsStore || (this.#wantsMore && this.#request.maxWaitMs > 0)) await this.#wait();
    // A member that was behind may just have applied a deletion, and not yet the topic's successor.
    const late = this.#readings.filter((each) => hasFinalError(each) && !confirmed.has(each));
    if (late.length > 0) await this.#confirm(late);
    for (const reading of late) if (!isFault(reading.found)) reading.found = NOT_LEADER;
    this.#checkRights();
    for (const reading of this.#readings) {
      if (!isFault(reading.found)) continue;
      reading.redirect ??= this.#route.afterError?.(reading.found.errorCode) ?? null;
    }
    reads.end(() => this.#plan());
  }

  /** Takes what was read ahead. If that leaves much room, the other partitions are read, too. */
  async #takeEarly(early: readonly ReadEarly[]): Promise<void> {
    if (!this.#call.responses.maybeTake(sizeOf(early, "kafka", this.#bytesMax))) return;
    const byId = new Map<number, Reading | null>();
    for (const { part } of early) byId.set(part.partition as number, null);
    for (const reading of this.#readings)
      if (!isFault(reading.found) && byId.has(reading.found.id))
        byId.set(reading.found.id, reading);
    for (const { part, result } of early) {
      const reading = byId.get(part.partition as number);
      if (reading?.next === part.from && reading.isolation === part.isolation)
        await this.#slices.run(this.#take(reading, result));
    }
    if (this.#bytes === 0) this.#call.responses.release();
    if (2 * this.#bytes >= this.#bytesMax) return;
    const others = this.#readings.filter((each) => each.records.length === 0 && hasUnread(each));
    if (!others.every(isOffloaded)) await this.#read(others);
  }

  /** What a consumer that is behind will ask for next. Clients put served partitions last. */
  #plan(): Plan | null {
    const isLarge =
      this.#batches >= MANY_BATCHES ||
      2 * this.#bytes >= this.#bytesMax ||
      this.#readings.some(({ bytesLeft, bytesMax }) => 2 * bytesLeft <= bytesMax);
    // The next Fetch waits for this read, so it must not need the object store.
    if (!isLarge || this.#call.service.node.memory.isShort || this.#readings.some(isOffloaded))
      return null;
    const served = this.#readings.filter(({ records }) => records.length > 0);
    const parts = this.#readings
      .filter((each) => each.records.length === 0 && hasUnread(each))
      .concat(served.filter(hasUnread))
      // PERF: the others would find no room.
      .slice(0, 2 * served.length)
      .map((reading) => partOf(reading, reading.bytesMax, false));
    const bytes = parts.reduce((sum, { bytesMax }) => sum + bytesMax, 0);
    return bytes === 0 ? null : { parts, bytesMax: Math.min(bytes, this.#bytesMax) };
  }

  /** The access rules may have changed during a wait. */
  #checkRights(): void {
    for (const reading of this.#readings) {
      const denied =
        reading.records.length > 0 && denialOfTopic(this.#call, reading.topic.name, "read");
      if (denied) this.#fail(reading, denied.errorCode);
    }
  }

  /** Looks for these partitions again, once this member knows of all commits. */
  async #confirm(readings: readonly Reading[]): Promise<void> {
    const isSure = await this.#route.catchUp();
    for (const reading of readings) reading.found = isSure ? NOT_LOCATED : NOT_LEADER;
    await this.#slices.run(this.#locate());
  }

  /** The consumer hears at once of partitions that it should read elsewhere. */
  async #redirect(): Promise<void> {
    const { beforeRead } = this.#route;
    if (beforeRead === undefined) return;
    await this.#slices.each(this.#readings, (reading) => {
      if (isFault(reading.found)) return;
      reading.redirect = beforeRead(reading.found.id);
      if (reading.redirect !== null) this.#fail(reading, ERROR.notLeaderOrFollower);
    });
  }

  get #wantsMore(): boolean {
    if (this.#hasUnreadable) return !this.#isComplete && this.#bytes === 0;
    const bytesMin = Math.min(this.#request.minBytes, this.#bytesMax);
    return !this.#isComplete && this.#bytes < bytesMin && this.#readings.length > 0;
  }

  /** Checks the leader and the offset for each partition that has not failed. */
  *#locate(): Steps<void> {
    const find = this.#route.finder();
    for (const reading of this.#readings) {
      if (isFault(reading.found) && reading.found !== NOT_LOCATED) continue;
      const { topic, topicId, leaderEpoch } = reading;
      const found = find(topic, leaderEpoch);
      if (isFault(found)) this.#fail(reading, found.errorCode);
      else if (topicId !== null && nameOf(this.#call, topicId) === "")
        this.#fail(reading, ERROR.unknownTopicId);
      else if (!isInRange(reading.next, found)) this.#fail(reading, ERROR.offsetOutOfRange);
      else reading.found = found;
      yield 1;
    }
  }

  async #wait(): Promise<void> {
    const { service, caller, reads, responses } = this.#call;
    const usable = this.#readings.filter(({ found }) => !isFault(found));
    const isPartial = usable.length > PARTS_MAX;
    const waitMs = Math.min(
      this.#request.maxWaitMs,
      service.options.maxWaitMsMax,
      this.#route.waitMsMax,
      isPartial ? PARTIAL_WAIT_MS_MAX : Infinity,
    );
    const waiter = new Caller(caller.subject, caller.origin);
    const stop = this.#call.after(waitMs, () => waiter.leave());
    waiter.responses = responses;
    responses.hurry = () => waiter.leave();
    caller.whenDisconnected(responses.hurry);
    // Clients rotate their partitions, and the node knows them again only in the same order.
    let readings = (isPartial ? unreadFirst(usable) : usable).sort((a, b) => idOf(a) - idOf(b));
    do {
      if (this.#hasUnreadable) readings = readings.filter(({ found }) => !isFault(found));
      if (readings.length === 0) {
        await new Promise<void>((resolve) => waiter.whenDisconnected(resolve));
        break;
      }
      const parts = readings.map((reading, nth) => waitPartOf(reading, reads.waitPartAt(nth)));
      const answer = await reads.wait(waiter, { parts, bytesMax: this.#bytesMax - this.#bytes });
      if (!isFault(answer) || !waiter.isGone)
        await this.#slices.run(this.#takeAll(readings, answer));
    } while (this.#wantsMore && !waiter.isGone && !caller.isGone);
    responses.hurry = null;
    stop();
    await this.#slices.run(this.#locate());
  }

  async #read(unread: readonly Reading[]): Promise<void> {
    const { service, caller } = this.#call;
    const readings =
      unread.length > PARTS_MAX
        ? unread.filter((each) => !isOffloaded(each)).slice(0, PARTS_MAX)
        : unread;
    const parts = readings.map((reading) => partOf(reading, reading.bytesLeft, false));
    const bytesMax = this.#bytesMax - this.#bytes;
    const answer = await service.node.ask(caller, { kind: "fetch-partitions", parts, bytesMax });
    await this.#slices.run(this.#takeAll(readings, answer));
  }

  *#takeAll(
    readings: readonly Reading[],
    answer: AnswerTo<"fetch-partitions"> | Fault,
  ): Steps<void> {
    if (!isFault(answer))
      for (const { nth, result } of answer.parts)
        yield* this.#take(readings[nth] as Reading, result);
    else if (this.#bytes > 0 && answer === NO_MEMORY) this.#isComplete = true;
    else for (const reading of readings) this.#failWith(reading, answer);
    if (this.#bytes === 0) this.#call.responses.release();
  }

  *#take(reading: Reading, result: PartitionEntries<FetchedBatch> | Fault): Steps<void> {
    if (
      isFault(result) &&
      (result.code !== "offset-out-of-range" || result.offset < result.startOffset)
    ) {
      this.#failWith(reading, result);
      return;
    }
    const { startOffset, endOffset } = result;
    const before = reading.found as FoundPartition;
    // Some clients drop records beyond the stable offset, so it must be as new as they are.
    const latest = this.#call.service.node.partition(reading.topic);
    const found =
      isFault(latest) || latest.id !== before.id ? { ...before, startOffset, endOffset } : latest;
    reading.found = found;
    // Compaction has left no record up to the end.
    if (isFault(result)) {
      reading.next = endOffset;
      reading.nextEpoch = this.#call.service.status()?.term ?? -1;
    } else {
      const { entries, aborted = [] } = result;
      const add = (batch: FetchedBatch): boolean => {
        if (batch.kind === "joined") return this.#addEncoded(reading, batch);
        if (abortedRangeIn({ aborted }, batch) === null)
          return this.#add(reading, batch, !found.isGapless);
        return batch !== entries.at(-1) || this.#addAbortMarker(reading, batch);
      };
      for (const batch of entries) {
        if (batch.kind !== "joined" && batch.codec !== KAFKA_CODEC) yield unpackedLengthOf(batch);
        if (!add(batch)) break;
      }
      this.#copyShort(reading);
      reading.next = result.nextOffset ?? reading.next;
    }
    if (reading.next < endOffset && hasUnread(reading) && this.#bytes > 0) this.#isComplete = true;
  }

  /** False if the partition takes no more. The first batch of a response may exceed both limits. */
  #add(reading: Reading, entry: Entry, isCompactedTopic: boolean): boolean {
    const { packing } = this.#call;
    const { offset, count } = spanOf(entry) ?? entry;
    // Some clients ask again and again if all the records that they get precede their offset.
    const last =
      entry.isCompacted === true && offset < reading.next
        ? recordsIn(entry, packing)?.at(-1)
        : undefined;
    if (this.#call.version < GAP_MARKERS_SINCE && isGapMarker(entry))
      reading.hasSkippedMarker = true;
    else if (last === undefined || offset + last.offsetDelta >= reading.next) {
      if (this.#bytes >= this.#bytesMax) return false;
      const isUnpacked = entry.codec !== 0 && entry.codec !== KAFKA_CODEC;
      const left = Math.min(reading.bytesLeft, this.#bytesMax - this.#bytes);
      if (isUnpacked && this.#bytes > 0 && unpackedLengthOf(entry) > left) return false;
      let bytes = KAFKA_PREFIX_BYTES + entry.bodyLength;
      if (entry.codec === KAFKA_CODEC && bytes < SHORT_BATCH_BYTES) {
        if (this.#bytes > 0 && bytes > left) return false;
        this.#short.push(entry);
      } else {
        this.#copyShort(reading);
        const batch = kafkaBatchOf(entry, packing, isCompactedTopic);
        if (batch === null) {
          if (reading.records.length === 0) this.#fail(reading, ERROR.corruptMessage);
          return false;
        }
        bytes = batch[0].length + batch[1].length;
        if (this.#bytes > 0 && bytes > left) return false;
        reading.records.push(...batch);
      }
      this.#batches++;
      reading.bytesLeft -= bytes;
      this.#bytes += bytes;
    }
    reading.next = offset + count;
    reading.nextEpoch = entry.term;
    return true;
  }

  #addEncoded(reading: Reading, { body, partition, term, entryCount }: EncodedBatch): boolean {
    const bytes = KAFKA_PREFIX_BYTES + body.length;
    const left = Math.min(reading.bytesLeft, this.#bytesMax - this.#bytes);
    if (this.#bytes > 0 && bytes > left) return false;
    this.#copyShort(reading);
    reading.records.push(kafkaPrefix(body, partition.offset, term), body);
    this.#batches += entryCount;
    this.#bytes += bytes;
    reading.bytesLeft -= bytes;
    reading.next = partition.offset + partition.count;
    reading.nextEpoch = term;
    return true;
  }

  /**
   * Adds an abort marker at the last offset of the aborted batches that end a read, so that the
   * consumer moves past them. Reading on could outlast the client's timeout, and kafkajs does not
   * move past an empty batch.
   */
  #addAbortMarker(reading: Reading, entry: Entry): boolean {
    const { offset, count } = spanOf(entry) ?? entry;
    const body = encodeMarker(entry, "abort", entry.timestamp);
    const partition = { offset: offset + count - 1, count: 1 };
    return this.#addEncoded(reading, { body, partition, term: entry.term, entryCount: 1 });
  }

  #copyShort({ records }: Reading): void {
    if (this.#short.length === 0) return;
    records.push(concatKafkaBatches(this.#short));
    this.#short = [];
  }

  /**
   * Clients retry a storage error in silence, which helps only if another broker can serve them, or
   * the object store may recover. An object also counts as damaged while its folder is not mounted.
   */
  #failWith(reading: Reading, fault: Fault): void {
    const errorCode = errorOf("read", fault);
    const isAlone = this.#call.service.status()?.members.length === 1;
    const isLost = fault.code === "damaged" && isAlone && !isOffloaded(reading);
    if (isLost || (errorCode === ERROR.kafkaStorageError && isOffloaded(reading))) {
      this.#hasUnreadable = true;
      reading.found = refused(isLost ? ERROR.corruptMessage : errorCode);
    } else this.#fail(reading, errorCode);
  }

  #fail(reading: Reading, errorCode: number): void {
    this.#isComplete = true;
    reading.found = refused(errorCode);
  }
}

/** After these errors a consumer gives up its position, so they must be certain. */
function hasFinalError({ found }: Reading): boolean {
  if (!isFault(found)) return false;
  return (
    found.errorCode === ERROR.offsetOutOfRange || found.errorCode === ERROR.unknownTopicOrPartition
  );
}

/** Chooses at most PARTS_MAX partitions to wait on, first those with unread records. */
function unreadFirst(readings: readonly Reading[]): Reading[] {
  const others = readings.filter((each) => !hasUnread(each));
  return readings.filter(hasUnread).concat(others).slice(0, PARTS_MAX);
}

function idOf({ found }: Reading): PartitionId {
  return (found as FoundPartition).id;
}

function partOf(reading: Reading, bytesMax: number, wait: boolean): FetchPart {
  return {
    topic: reading.topic,
    partition: idOf(reading),
    from: reading.next as Offset,
    bytesMax: Math.max(1, bytesMax),
    wait,
    isolation: reading.isolation,
    joins: "kafka",
  };
}

/** `last` itself, if nothing has changed. */
function waitPartOf(reading: Reading, last: FetchPart | undefined): FetchPart {
  const isSame =
    last?.partition === idOf(reading) &&
    last.from === reading.next &&
    last.bytesMax === reading.bytesLeft &&
    last.isolation === reading.isolation;
  return isSame ? last : partOf(reading, reading.bytesLeft, true);
}

function hasUnread({ found, next, isolation }: Reading): boolean {
  return (
    !isFault(found) && next < (isolation === "uncommitted" ? found.endOffset : found.stableOffset)
  );
}

function isOffloaded({ found, next }: Reading): boolean {
  return !isFault(found) && found.offloaded !== undefined && next < found.localStart;
}

/**
 * Whether an offset can be fetched. OLD DATA 0.7: its compaction advanced a partition's start
 * offset, which Kafka's consumers do not expect, so a compacted partition accepts earlier offsets.
 */
function isInRange(
  offset: number,
  { startOffset, endOffset, isCompacted }: FoundPartition,
): boolean {
  return offset >= (isCompacted ? 0 : startOffset) && offset <= endOffset;
}

function failed(partitionIndex: number, errorCode: number) {
  const isUnknown =
    errorCode === ERROR.unknownTopicOrPartition || errorCode === ERROR.unknownTopicId;
  const abortedTransactions = isUnknown ? [] : null;
  return { partitionIndex, errorCode, highWatermark: -1, abortedTransactions, records: [] };
}

function redirected(partitionIndex: number, to: Redirect) {
  return to === "unknown"
    ? failed(partitionIndex, ERROR.notLeaderOrFollower)
    : { ...failed(partitionIndex, ERROR.none), preferredReadReplica: to };
}

/** Whether a response without records gets an empty batch. If not, the client waits for the next record. */
function mayMoveOverGap(reading: Reading, version: number): boolean {
  if (reading.hasSkippedMarker) return false;
  // Before the end, a client that stayed could search the same long gap again and again.
  return version !== KAFKA_GO_VERSION || hasUnread(reading);
}

function responseOf(reading: Reading, version: number) {
  const { topic, found, redirect, fetchOffset, next, nextEpoch, records, isolation } = reading;
  const partitionIndex = topic.partition;
  if (redirect !== null) return redirected(partitionIndex, redirect);
  if (isFault(found)) return failed(partitionIndex, found.errorCode);
  if (records.length === 0 && next > fetchOffset && mayMoveOverGap(reading, version)) {
    // An empty batch moves the consumer over the gap, so that its position reaches the end.
    // Without an epoch, the consumer would not check that position after a restore.
    const body = encodeKafkaBody([], -1, {
      lastOffsetDelta: Math.min(next - fetchOffset - 1, OFFSET_DELTA_MAX),
    });
    records.push(kafkaPrefix(body, fetchOffset, nextEpoch), body);
  }
  const { startOffset: logStartOffset, stableOffset, endOffset } = found;
  return {
    partitionIndex,
    highWatermark: endOffset,
    lastStableOffset: stableOffset,
    logStartOffset,
    abortedTransactions: isolation === "stable" ? [] : null,
    records,
  };
}

/** The session comes first, so that the rights of all partitions of a session are checked each time. */
const inSession: RightOf<typeof Fetch> = async (request, call, handle) => {
  const { session } = call.reads;
  const { slices } = call.service;
  const full = await slices.run(session.expand(request, call.version, call.random));
  if (isFault(full)) return { errorCode: full.errorCode };
  const reply = await handle(full, call);
  return reply === null || reply instanceof Disconnect ? reply : slices.run(session.shorten(reply));
};

/** Access rules go by name, so the topics get their names before the rights are checked. */
const withNames: RightOf<typeof Fetch> = async (request, call, handle) => {
  if (call.version < BY_ID_SINCE) return handle(request, call);
  const names = await namesOf(
    call,
    request.topics.map(({ topicId }) => topicId),
  );
  if (names instanceof Disconnect) return names;
  const topics = request.topics.map(({ topicId, partitions }, at) => ({
    topic: names[at] as string,
    topicId,
    partitions,
  }));
  return handle({ ...request, topics }, call);
};

export const FETCH_HANDLERS: readonly Handler[] = [
  serve(
    Fetch,
    both(
      both(inSession, withNames),
      forEach(
        ["topics", "responses"],
        ({ topic }, call) =>
          topic === "" && call.version >= BY_ID_SINCE
            ? UNKNOWN_ID
            : denialOfTopic(call, topic, "read"),
        ({ topic, topicId, partitions }, { errorCode }) => ({
          topic,
          topicId,
          partitions: partitions.map(({ partition }) => failed(partition, errorCode)),
        }),
      ),
    ),
    fetchRecords,
  ),
];
