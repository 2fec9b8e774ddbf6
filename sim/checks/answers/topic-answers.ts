// Checks what nodes answer about topics, when they answer. An answer must have been true at some
// moment between the request and the answer, as far as the node knew. A linearizable answer must
// include everything that any node had committed when the request came.

import { isOrdinaryProducer } from "../../../src/api/kafka/broker/producer-ids.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { Instant, LogIndex, NodeId, Offset } from "../../../src/core/base/ids.ts";
import type { Entry, EntryHead } from "../../../src/core/entries/entry.ts";
import { KAFKA_PRODUCER_MIN } from "../../../src/core/entries/record-batch.ts";
import { RESTORE_MARK, type TopicInfo, type TopicPlace } from "../../../src/core/entries/topics.ts";
import { BACKLOG_FULL } from "../../../src/core/node/offload/offloading.ts";
import { needsKeys } from "../../../src/core/state/topic-state.ts";
import type { HistoryCall } from "../../clients/history.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeValue } from "../../observe/format.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import { printOf } from "../raft/lineage.ts";
import { withoutResets } from "../state/state-model.ts";
import {
  boundsAt,
  describePartition,
  isAborted,
  localStartIn,
  type PartitionModel,
  stableOffsetAt,
  type TopicBatch,
  type TopicModel,
  type TopicVersion,
  valueAt,
} from "../state/topic-model.ts";
import type { CheckFinding, Property, ReportViolation } from "../violation.ts";
import { CompactedTopics } from "./compacted-topics.ts";

type RequestOf<Kind extends ShortRequest["kind"]> = Extract<ShortRequest, { kind: Kind }>;
type AnswerOf<Kind extends ShortAnswer["kind"]> = Extract<ShortAnswer, { kind: Kind }>;

/** When a request came. */
export interface TopicAsked {
  readonly request: ShortRequest;
  /**
   * When the request came: the last entry that this node had committed, and the last that any node
   * had.
   */
  readonly own: LogIndex;
  readonly all: LogIndex;
  /** The last entry that the node had committed when it took the request from its mailbox. */
  readonly taken: LogIndex;
}

const TOPIC_REQUESTS: ReadonlySet<string> = new Set(["read-topics", "read-groups", "group-member"]);

/** Whether a request concerns consumer groups, or topics other than the default one. */
export function isAboutTopics(request: ShortRequest): boolean {
  if (TOPIC_REQUESTS.has(request.kind)) return true;
  if (
    request.kind === "append" &&
    ["topic", "group", "settings", "access", "feature-level"].includes(request.draft.kind)
  )
    return true;
  return "topic" in request && request.topic !== undefined;
}

export class TopicAnswers {
  readonly #committed: CommittedLog;
  readonly #model: TopicModel;
  readonly #report: ReportViolation;
  readonly #compacted: CompactedTopics;

  constructor(
    committed: CommittedLog,
    model: TopicModel,
    report: ReportViolation,
    now: () => Instant,
  ) {
    this.#committed = committed;
    this.#compacted = new CompactedTopics(committed, now);
    this.#model = model;
    this.#report = report;
  }

  /** A client sends a request to any node. */
  asked(request: ShortRequest): void {
    this.#compacted.asked(request);
  }

  /** A client has sent this batch before the run. */
  sent(head: EntryHead, frame: Uint8Array): void {
    this.#compacted.sent(head, frame);
  }

  started(node: NodeId, isDiskOlder: boolean): void {
    this.#compacted.started(node, isDiskOlder);
  }

  /** Whether compaction may have removed all records of a batch. */
  isReplaced(partition: PartitionModel, batch: TopicBatch): boolean {
    // The gaps stay when a topic is no longer compacted.
    const compaction = this.#model.compactionOf(partition, this.#committed.lastIndex);
    if (compaction === null || batch.index >= compaction.until) return false;
    const { settings, until } = compaction;
    return this.#compacted.isReplaced(partition, batch, settings.tombstoneMs, until);
  }

  inherit(former: TopicAnswers): void {
    this.#compacted.inherit(former.#compacted);
  }

  /** As `CompactedTopics.firstNeeded`. */
  firstNeeded(...of: Parameters<CompactedTopics["firstNeeded"]>): number | null {
    return this.#compacted.firstNeeded(...of);
  }

  /** Finds a backup that does not have the keys of a compacted topic as they were at its end. */
  findWrongBackup(calls: readonly HistoryCall[]): CheckFinding | null {
    for (const { facts } of calls) {
      if (facts?.kind !== "backup" || facts.skippedTo !== undefined) continue;
      const { node, cut, heads, frames = [] } = facts;
      const last = cut.index;
      const entries = [...frames, ...heads].filter((head): head is Entry => "frame" in head);
      for (const { partitions, settings } of this.#model.topicsAt(last)) {
        if (settings.cleanup === "delete") continue;
        for (const partition of partitions) {
          const { startOffset: from, endOffset } = boundsAt(partition, last);
          const range = { from, endOffset, last, tombstoneMs: settings.tombstoneMs };
          const found = this.#compacted.validateBackup(partition, range, entries);
          if (found !== null) return { ...found, node };
        }
      }
    }
    return null;
  }

  /** As `CompactedTopics.checkpointed`. */
  checkpointed(node: NodeId, index: LogIndex): void {
    this.#compacted.checkpointed(node, index);
  }

  /** A node gets entries from a peer. */
  received(node: NodeId, entries: readonly EntryHead[]): void {
    this.#compacted.received(node, entries);
  }

  /** `now` is the last entry that the node has committed. */
  answered(node: NodeId, asked: TopicAsked, answer: ShortAnswer, now: LogIndex): void {
    const { request } = asked;
    // A node that restarts its log from a snapshot may answer from an entry before the checkpoint.
    const last = Math.min(now, this.#committed.lastIndex);
    if (answer.kind === "topics") this.#checkTopics(node, asked, answer, last);
    else if (answer.kind === "appended" && request.kind === "append") {
      this.#checkAppended(node, request, answer);
    } else if (answer.kind === "fetched" && request.kind === "fetch") {
      this.#checkFetched(node, request, asked, answer, last);
    } else if (answer.kind === "tail" && request.kind === "check-tail") {
      this.#checkTail(node, request, asked, answer);
    } else if (answer.kind === "fault") this.#checkFault(node, asked, answer.fault, last);
  }

  /**
   * Why a waiting read should have been answered by now; null if it is right to wait. The node took
   * the request after the entry `taken`.
   */
  whyAnswered(
    node: NodeId,
    { topic, from, isolation }: RequestOf<"fetch">,
    taken: number,
    index: number,
  ): string | null {
    if (topic === undefined || index > this.#committed.lastIndex) return null;
    const partition = this.#placeAt(topic, taken);
    if (partition === null || partition !== this.#placeAt(topic, index)) {
      return `there is no ${placeOf(topic)} any more, or another one`;
    }
    const { startOffset, endOffset: end } = boundsAt(partition, index);
    // It may wait for the object store.
    if (from >= startOffset && from < localStartIn(partition, index)) return null;
    // A decision wakes no reader. Its markers do, and may be committed a moment later.
    const lastWrite = partition.batches.findLast((batch) => batch.index <= index)?.index ?? 0;
    const endOffset = isolation === "uncommitted" ? end : stableOffsetAt(partition, lastWrite);
    const settings = this.#model.topicAt(topic.name, index)?.settings;
    if (settings !== undefined && settings.cleanup !== "delete") {
      // Such a read skips what is trimmed or replaced, and waits if nothing is left.
      const isDeleted = this.#placeAt(topic, this.#committed.lastIndex) !== partition;
      const goneBefore = isDeleted ? endOffset : this.#trimmedBefore(partition);
      const { tombstoneMs, compactAfterMs } = settings;
      const range = { node, from: Math.max(from, startOffset), endOffset, goneBefore, last: index };
      if (this.#compacted.mayHaveNone(partition, { ...range, tombstoneMs, compactAfterMs }))
        return null;
    }
    return from < endOffset ? `${describePartition(partition)} ends at offset ${endOffset}` : null;
  }

  #checkAppended(node: NodeId, request: RequestOf<"append">, answer: AnswerOf<"appended">): void {
    const { index, offset, duplicate } = answer;
    const { topic, draft } = request;
    const head = this.#committed.at(index);
    if (topic === undefined || head === null || draft.kind !== "records") return;
    const says = `${node} acknowledges records for ${placeOf(topic)} at offset ${offset}, entry ${index}`;
    const version = this.#model.topicAt(topic.name, index);
    // A repeat gets the division of the first request, which may be from before the topic grew.
    const isRepeat = duplicate && draft.idempotency !== undefined;
    const place = isRepeat ? { ...topic, partition: answer.partition ?? 0 } : topic;
    const partition = version === null ? null : partitionIn(version, place);
    const isSame = isRepeat
      ? isSameRequest(head, draft, answer.splitAmong)
      : head.partition?.count === draft.count && isSameBatch(head, draft, duplicate);
    if (head.partition?.id !== partition?.id || head.partition?.offset !== offset) {
      const own = partition === null ? "does not exist" : `is ${describePartition(partition)}`;
      this.#found(
        "partition-owned",
        node,
        says,
        `that entry is ${printOf(head)}; the place ${own}`,
      );
    } else if (answer.partition !== partition?.ordinal) {
      const second = `it names partition ${answer.partition} instead of ${partition?.ordinal}`;
      this.#found("partition-owned", node, says, second);
    } else if (!isSame) {
      const other = duplicate ? ", as a duplicate" : "";
      this.#found(
        "promise-answer",
        node,
        says + other,
        `other records are there: ${printOf(head)}`,
      );
    } else if (version !== null && (isTooLarge(version, request) || lacksKeys(version, request))) {
      const second = `the settings forbid these records: ${describeValue(version.settings)}`;
      this.#found("promise-answer", node, says, second);
    }
  }

  #checkFetched(
    node: NodeId,
    request: RequestOf<"fetch">,
    { own, taken }: TopicAsked,
    { entries, endOffset, startOffset, nextOffset }: AnswerOf<"fetched">,
    last: number,
  ): void {
    const { topic, from, notBefore } = request;
    // history/transactions.ts checks what an answer without entries makes its reader skip.
    if (topic === undefined || (entries.length === 0 && nextOffset !== undefined)) return;
    const first = entries[0]?.partition;
    const says = `${node} answers a read of ${placeOf(topic)} from offset ${from}`;
    const partition = first === undefined ? null : this.#model.partition(first.id);
    const isTrue = this.#holds(own, last, (index) => {
      const now = this.#placeAt(topic, index);
      if (now === null || now !== partition) return false;
      const bounds = boundsAt(now, index);
      return bounds.endOffset === endOffset && bounds.startOffset === startOffset;
    });
    if (partition === null || !isTrue) {
      const of = partition === null ? "no partition" : describePartition(partition);
      const second = `records of ${of}, which has the offsets ${startOffset} to ${endOffset}`;
      this.#found("partition-read", node, says, `${second}: not so between ${own} and ${last}`);
      return;
    }
    // A reader that waits gets nothing from a topic that is created later with the same name.
    if (!this.#holds(own, Math.min(taken, last), (at) => this.#placeAt(topic, at) === partition)) {
      const second = `records of ${describePartition(partition)}, which is newer than the request`;
      this.#found("partition-read", node, says, second);
      return;
    }
    const aborted = partition.batches.find(
      (batch) => isAborted(batch) && entries.some(({ index }) => index === batch.index),
    );
    if (aborted !== undefined && request.isolation === undefined)
      this.#found("aborted-read", node, says, `entry ${aborted.index} is aborted, or a marker`);
    const began = first?.offset ?? 0;
    // The gaps stay when a topic is no longer compacted.
    const compaction = this.#model.compactionOf(partition, last);
    if (compaction !== null) {
      const { settings, until } = compaction;
      const { tombstoneMs } = settings;
      const compactAfterMs = this.#model.topicAt(topic.name, own)?.settings.compactAfterMs ?? 0;
      const start = startOffset ?? 0;
      const begin = notBefore === undefined ? Math.max(from, start) : began;
      const isDeleted = this.#placeAt(topic, this.#committed.lastIndex) !== partition;
      const goneBefore = isDeleted ? endOffset : this.#trimmedBefore(partition);
      const range = { from: begin, startOffset: start, endOffset, goneBefore };
      const isOver = this.#model.topicAt(topic.name, last)?.settings.cleanup === "delete";
      const ages = { tombstoneMs, compactAfterMs: isOver ? 0 : compactAfterMs };
      const fetched = { node, ...range, last, ...ages, until };
      const found = this.#compacted.validate(partition, fetched, entries);
      if (found !== null) this.#found(found.property, node, ...found.facts);
      return;
    }
    if (notBefore === undefined) return;
    const start = Math.max(startOffset ?? 0, this.#trimmedBefore(partition));
    const missed = partition.batches.find(({ timestamp, end, index }) => {
      if (partition.gaps.some((gap) => gap.offset < end && end <= gap.end)) return false;
      return timestamp >= notBefore && end <= began && end > start && index <= last;
    });
    const isSetBack = this.#committed.hasSetBack;
    if (missed === undefined || isSetBack) return;
    const has = `records from log time ${notBefore} on begin at offset ${missed.offset}, not ${began}`;
    this.#found("read-by-time", node, says, has);
  }

  /**
   * Where the partition begins by all committed entries. A node that has lost its newest checkpoint
   * does not know yet of a trim whose records it has removed.
   */
  #trimmedBefore(partition: PartitionModel): Offset {
    return boundsAt(partition, this.#committed.lastIndex).startOffset;
  }

  #checkTail(
    node: NodeId,
    { topic }: RequestOf<"check-tail">,
    { all }: TopicAsked,
    { endOffset }: AnswerOf<"tail">,
  ): void {
    if (topic === undefined) return;
    const last = this.#committed.lastIndex;
    const isTrue = this.#holds(all, last, (index) => {
      const partition = this.#placeAt(topic, index);
      return partition !== null && boundsAt(partition, index).endOffset === endOffset;
    });
    if (isTrue) return;
    const says = `${node} tells a client that ${placeOf(topic)} ends at offset ${endOffset}`;
    const first = `it did not between entry ${all}, which was committed before, and ${last}`;
    this.#found("stale-read", node, first, says);
  }

  #checkTopics(
    node: NodeId,
    { own, request }: TopicAsked,
    answer: AnswerOf<"topics">,
    last: number,
  ): void {
    // The model has the topics that entries create.
    const topics = answer.topics.filter(({ id }) => id !== 0);
    const { names = null, from = 0, fromName = "" } = request.kind === "read-topics" ? request : {};
    const { nextName } = answer;
    const end = answer.page?.isLast === false ? answer.page.next : Infinity;
    const isTrue = this.#holds(own, last, (index) => {
      const all = this.#model.topicsAt(index);
      const known = all.filter(({ name, id, partitions }) => {
        const first = partitions[0]?.id ?? 0;
        return names === null
          ? first >= from &&
              first < end &&
              name >= fromName &&
              (nextName === undefined || name < nextName)
          : names.includes(name) || names.includes(id);
      });
      return (
        known.length === topics.length &&
        known.every((topic, at) => {
          return isSameTopic(topic, topics[at] as TopicInfo, index);
        })
      );
    });
    if (isTrue) return;
    const listed = topics.map(({ name, partitions }) => {
      return `${name} (${partitions.map((each) => `${each.startOffset}-${each.endOffset}`).join(", ")})`;
    });
    const says = `${node} lists the topics ${listed.join(", ") || "none"}`;
    this.#found("state-agrees", node, says, `there were others between entry ${own} and ${last}`);
  }

  /** The reason of a refusal must rest on committed entries. */
  #checkFault(node: NodeId, asked: TopicAsked, fault: Fault, known: number): void {
    const { request } = asked;
    // A client does not repeat a refused change, so its reason must not have passed before the request.
    const own = request.kind === "append" && fault.code !== "overloaded" ? asked.all : asked.own;
    // A follower passes on the refusal of its leader, which may know more.
    const isPassedOn = request.kind === "append" && request.mayForward === true;
    const last = isPassedOn ? this.#committed.lastIndex : known;
    const isTrue = this.#reasonOf(request, fault);
    if (isTrue === null || this.#holds(own, last, isTrue)) return;
    const says = `${node} refuses a request: ${describeValue(fault)}`;
    this.#found("refusal-true", node, says, `that did not hold between entry ${own} and ${last}`);
  }

  #reasonOf(request: ShortRequest, fault: Fault): ((index: number) => boolean) | null {
    const topic = "topic" in request ? request.topic : undefined;
    const model = this.#model;
    switch (fault.code) {
      case "unknown-topic":
        return (index) => {
          const version = model.topicAt(fault.topic, index);
          if (fault.isUnfinished !== true) return version === null;
          return topic?.id === undefined && typeof version?.given[RESTORE_MARK] === "string";
        };
      case "topic-deleted":
        return topic?.id === undefined
          ? null
          : (at) => model.topicAt(topic.name, at)?.id !== topic.id;
      case "record-too-large":
      case "malformed": {
        if (topic === undefined || request.kind !== "append") return null;
        const isRefused = fault.code === "malformed" ? lacksKeys : isTooLarge;
        // The node has reasons of its own, too.
        const isOwn =
          fault.code === "malformed"
            ? fault.what !== needsKeys(topic.name)
            : fault.bytes !== request.recordBytes;
        if (isOwn) return null;
        return (index) => {
          const version = model.topicAt(topic.name, index);
          return version !== null && isRefused(version, request);
        };
      }
      case "overloaded":
        // A store that fails stops only the topics that offload.
        if (topic === undefined || fault.what !== BACKLOG_FULL.what) return null;
        return (index) => model.topicAt(topic.name, index)?.local !== null;
      case "topic-exists":
        return (index) => model.topicAt(fault.existing, index) !== null;
      case "unknown-partition":
        return (index) => model.topicAt(fault.topic, index)?.partitions.length === fault.partitions;
      case "offset-out-of-range":
      case "end-offset-mismatch":
      case "fenced-off": {
        if (topic === undefined) return null;
        const token = request.kind === "append" ? request.fencingToken : undefined;
        return (index) => {
          const version = model.topicAt(topic.name, index);
          const partition = version === null ? null : partitionIn(version, topic);
          if (partition === null) return false;
          if (fault.code === "fenced-off")
            return (valueAt(partition.fences, index) ?? "") !== token;
          const { startOffset, endOffset } = boundsAt(partition, index);
          const isStart = !("startOffset" in fault) || fault.startOffset === startOffset;
          return isStart && fault.endOffset === endOffset;
        };
      }
      default:
        return null;
    }
  }

  #placeAt(topic: TopicPlace, index: number): PartitionModel | null {
    const version = this.#model.topicAt(topic.name, index);
    return version === null ? null : partitionIn(version, topic);
  }

  /** Whether something was true after any entry of a range. The last one is the likeliest. */
  #holds(from: number, to: number, isTrue: (index: number) => boolean): boolean {
    for (let index = to; index >= from; index--) if (isTrue(index)) return true;
    return isTrue(from);
  }

  #found(property: Property, node: NodeId, first: string, second: string): void {
    this.#report({ property, facts: [first, second], node });
  }
}

function partitionIn(
  { partitions, id: own }: TopicVersion,
  { partition, hash = 0, id = own }: TopicPlace,
): PartitionModel | null {
  if (id !== own) return null;
  return partitions[partition ?? hash % partitions.length] ?? null;
}

function isTooLarge({ settings }: TopicVersion, { recordBytes = 0 }: RequestOf<"append">): boolean {
  return recordBytes > (settings.recordBytesMax ?? Number.POSITIVE_INFINITY);
}

function lacksKeys({ settings }: TopicVersion, { isKeyed }: RequestOf<"append">): boolean {
  return settings.cleanup !== "delete" && isKeyed === false;
}

function isSameTopic(topic: TopicVersion, info: TopicInfo, index: number): boolean {
  const { name, partitions, settings } = info;
  if (topic.name !== name || topic.partitions.length !== partitions.length) return false;
  if (topic.id !== info.id || topic.createdAt !== info.createdAt) return false;
  if (
    JSON.stringify(Object.entries(withoutResets(topic.settings)).sort()) !==
    JSON.stringify(Object.entries(withoutResets(settings)).sort())
  ) {
    return false;
  }
  return topic.partitions.every((partition, at) => {
    const { startOffset, endOffset } = boundsAt(partition, index);
    return partitions[at]?.startOffset === startOffset && partitions[at]?.endOffset === endOffset;
  });
}

type BatchIdentity = Pick<EntryHead, "bodyCrc" | "producerId" | "epoch" | "sequence">;

/** A retry has the same bytes, unless it may come from kafkajs, which gives it new timestamps. */
export function isSameBatch(stored: BatchIdentity, sent: BatchIdentity, isRetry: boolean): boolean {
  if (stored.bodyCrc === sent.bodyCrc) return true;
  if (!isRetry || sent.producerId < KAFKA_PRODUCER_MIN || isOrdinaryProducer(sent.producerId))
    return false;
  return (["producerId", "epoch", "sequence"] as const).every((key) => stored[key] === sent[key]);
}

type Keyed = Pick<EntryHead, "idempotency">;

/** A repeat has the key and the digest of the stored request, and learns among how many partitions that was divided. */
export function isSameRequest(
  { idempotency: stored }: Keyed,
  { idempotency: sent }: Keyed,
  splitAmong: number | undefined,
): boolean {
  if (stored === undefined || stored.partitions !== splitAmong) return false;
  return stored.keyHash === sent?.keyHash && stored.digest === sent.digest;
}

function placeOf({ name, partition, hash }: TopicPlace): string {
  return partition === null ? `${name} (hash ${hash})` : `${name}/${partition}`;
}
