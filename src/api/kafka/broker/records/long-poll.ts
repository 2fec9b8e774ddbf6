// Reads the partitions of one Fetch, and waits for records if there are too few. It takes these steps:
//
//   1. locate    Finds each partition, and checks its leader, epoch and offset.
//   2. confirm   An error that makes a consumer give up its position is checked with a quorum.
//   3. redirect  A consumer is sent to a follower in its rack.
//   4. read      Takes what was read ahead, or else reads all partitions in one request to the node.
//   5. wait      Waits for more records, until `minBytes` or `maxWaitMs`.
//   6. recheck   Confirms the errors that came up meanwhile, and checks the rights again.
//   7. plan      Notes what to read ahead for the consumer's next Fetch.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Offset, PartitionId } from "../../../../core/base/ids.ts";
import type { Steps } from "../../../../core/base/steps.ts";
import type { FetchedBatch } from "../../../../core/entries/joining/joined-batch.ts";
import type { FetchPart, PartitionEntries } from "../../../../core/ports/client-requests.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { Caller } from "../../../service/caller.ts";
import type { AnswerTo } from "../../../service/in-flight.ts";
import { NO_MEMORY, sizeOf } from "../../../service/memory/charged-reads.ts";
import type { Sliced, Slices } from "../../../service/slices.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Fetch } from "../../protocol/record-apis.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import { errorOf, refused } from "../errors.ts";
import type { KafkaCall } from "../handler.ts";
import { denialOfTopic } from "../rights.ts";
import type { ReadAheadPlan, ReadEarly } from "./connection-reads.ts";
import { FetchedBatches } from "./fetched-batches.ts";
import { NOT_LEADER } from "./partitions.ts";
import type { ReadRoute } from "./read-routes.ts";
import { hasUnread, isOffloaded, NOT_LOCATED, type Reading } from "./reading.ts";
import { nameOf } from "./topic-names.ts";

/** So many batches are worth reading ahead, however few bytes they have. */
const MANY_BATCHES = 256;
/** The most partitions in one read or wait of the node, which handles them without yielding. */
const PARTS_MAX = 10_000;
/**
 * The longest wait of a Fetch with more than PARTS_MAX partitions. It cannot watch them all, so the
 * next Fetch must come soon.
 */
const PARTIAL_WAIT_MS_MAX = 500;

export class LongPoll {
  readonly #request: RequestOf<typeof Fetch>;
  readonly #call: KafkaCall;
  readonly #route: ReadRoute;
  readonly #slices: Slices;
  readonly #readings: readonly Reading[];
  readonly #taken: FetchedBatches;
  /** A partition has failed, or has more records than fit: waiting is of no use. */
  #isComplete = false;
  /** Clients repeat a fetch at once after this error, so it waits like an empty response. */
  #hasUnreadable = false;

  constructor(
    request: RequestOf<typeof Fetch>,
    call: KafkaCall,
    route: ReadRoute,
    readings: readonly Reading[],
  ) {
    this.#request = request;
    this.#call = call;
    this.#route = route;
    this.#slices = call.service.slices;
    this.#readings = readings;
    call.caller.responses = call.responses;
    const { readBytesMax } = call.service.options;
    const bytesMax = Math.max(1, Math.min(request.maxBytes, readBytesMax));
    this.#taken = new FetchedBatches(bytesMax, call.packing, (reading) =>
      this.#fail(reading, ERROR.corruptMessage),
    );
  }

  async run(): Promise<void> {
    const { reads } = this.#call;
    const ahead = reads.begin();
    const early = ahead === null ? [] : await ahead;

    // 1. locate
    const locating = this.#slices.run(this.#locate());
    if (locating instanceof Promise) await locating;

    // 2. confirm
    const unconfirmed = this.#readings.filter(hasFinalError);
    let confirmed: Set<Reading> | null = null;
    if (unconfirmed.length > 0) {
      await this.#confirm(unconfirmed);
      confirmed = await this.#slices.unique(unconfirmed.filter(hasFinalError));
    }

    // 3. redirect
    const { beforeRead } = this.#route;
    if (beforeRead !== undefined) await this.#redirect(beforeRead);

    // 4. read. It is repeated only if compaction has left nothing in what the last read found.
    if (early.length > 0) await this.#takeEarly(early);
    while (this.#taken.bytes === 0) {
      const unread = this.#readings.filter(hasUnread);
      if (unread.every(isOffloaded)) break;
      await this.#read(unread);
    }

    // 5. wait. The object store is awaited like new records, so that it delays no other partition.
    const awaitsStore = this.#taken.bytes === 0 && this.#readings.some(isOffloaded);
    if (awaitsStore || (this.#wantsMore && this.#request.maxWaitMs > 0)) await this.#wait();

    // 6. recheck. A member that was behind may have applied a deletion, but not yet the topic's successor.
    const late = this.#readings.filter((each) => hasFinalError(each) && !confirmed?.has(each));
    if (late.length > 0) await this.#confirm(late);
    for (const reading of late) if (!isFault(reading.found)) reading.found = NOT_LEADER;
    this.#checkRights();
    this.#redirectFailed();

    // 7. plan
    reads.end(() => this.#plan());
  }

  /** A follower sends the consumer back to the leader instead of giving it an error. */
  #redirectFailed(): void {
    for (const reading of this.#readings) {
      if (!isFault(reading.found)) continue;
      reading.redirect ??= this.#route.afterError?.(reading.found.errorCode) ?? null;
    }
  }

  /** Takes what was read ahead. If that leaves much space, the other partitions are read, too. */
  async #takeEarly(early: readonly ReadEarly[]): Promise<void> {
    if (!this.#call.responses.maybeTake(sizeOf(early, "kafka", this.#taken.bytesMax))) return;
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
    if (this.#taken.bytes === 0) this.#call.responses.release();
    if (2 * this.#taken.bytes >= this.#taken.bytesMax) return;
    const others = this.#readings.filter((each) => each.records.length === 0 && hasUnread(each));
    if (!others.every(isOffloaded)) await this.#read(others);
  }

  /** What a consumer that is behind will ask for next. Clients put served partitions last. */
  #plan(): ReadAheadPlan | null {
    const isLarge =
      this.#taken.count >= MANY_BATCHES ||
      2 * this.#taken.bytes >= this.#taken.bytesMax ||
      this.#readings.some(({ bytesLeft, bytesMax }) => 2 * bytesLeft <= bytesMax);
    // The next Fetch waits for this read, so it must not need the object store.
    if (!isLarge || this.#call.service.node.memory.isShort || this.#readings.some(isOffloaded))
      return null;
    const served = this.#readings.filter(({ records }) => records.length > 0);
    const parts = this.#readings
      .filter((each) => each.records.length === 0 && hasUnread(each))
      .concat(served.filter(hasUnread))
      // PERF: the others would find no free space.
      .slice(0, 2 * served.length)
      .map((reading) => partOf(reading, reading.bytesMax, false));
    const bytes = parts.reduce((sum, { bytesMax }) => sum + bytesMax, 0);
    return bytes === 0 ? null : { parts, bytesMax: Math.min(bytes, this.#taken.bytesMax) };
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
  #redirect(beforeRead: NonNullable<ReadRoute["beforeRead"]>): Sliced<void> {
    return this.#slices.each(this.#readings, (reading) => {
      if (isFault(reading.found)) return;
      reading.redirect = beforeRead(reading.found.id);
      if (reading.redirect !== null) this.#fail(reading, ERROR.notLeaderOrFollower);
    });
  }

  get #wantsMore(): boolean {
    if (this.#hasUnreadable) return !this.#isComplete && this.#taken.bytes === 0;
    const bytesMin = Math.min(this.#request.minBytes, this.#taken.bytesMax);
    return !this.#isComplete && this.#taken.bytes < bytesMin && this.#readings.length > 0;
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
      const answer = await reads.wait(waiter, {
        parts,
        bytesMax: this.#taken.bytesMax - this.#taken.bytes,
      });
      if (isFault(answer) && waiter.isGone) break;
      const taking = this.#slices.run(this.#takeAll(readings, answer));
      if (taking instanceof Promise) await taking;
    } while (this.#wantsMore && !waiter.isGone && !caller.isGone);
    responses.hurry = null;
    stop();
    return this.#slices.run(this.#locate());
  }

  #read(unread: readonly Reading[]): Promise<void> {
    const { service, caller } = this.#call;
    const readings =
      unread.length > PARTS_MAX
        ? unread.filter((each) => !isOffloaded(each)).slice(0, PARTS_MAX)
        : unread;
    const parts = readings.map((reading) => partOf(reading, reading.bytesLeft, false));
    const bytesMax = this.#taken.bytesMax - this.#taken.bytes;
    return service.node
      .ask(caller, { kind: "fetch-partitions", parts, bytesMax })
      .then((answer) => this.#slices.run(this.#takeAll(readings, answer)));
  }

  *#takeAll(
    readings: readonly Reading[],
    answer: AnswerTo<"fetch-partitions"> | Fault,
  ): Steps<void> {
    if (!isFault(answer))
      for (const { nth, result } of answer.parts)
        yield* this.#take(readings[nth] as Reading, result);
    else if (this.#taken.bytes > 0 && answer === NO_MEMORY) this.#isComplete = true;
    else for (const reading of readings) this.#failWith(reading, answer);
    if (this.#taken.bytes === 0) this.#call.responses.release();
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
    } else yield* this.#taken.take(reading, result, !found.isGapless);
    if (reading.next < endOffset && hasUnread(reading) && this.#taken.bytes > 0)
      this.#isComplete = true;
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
