// The leader's uploads: build an object of due records, write it, have it compared, commit its row,
// and then trim the local copies. A topic's next object is not begun before those trims are committed.

import { assert } from "../../base/assert.ts";
import type { PartitionId, WallMs } from "../../base/ids.ts";
import { type Instant, type LogIndex, NEVER, type Offset } from "../../base/ids.ts";
import { controlDraft, trimOf } from "../../entries/control.ts";
import type { Draft, PartitionSpan } from "../../entries/entry.ts";
import { maxTimestampOf } from "../../entries/entry-records.ts";
import type { LogRead } from "../../log/protocol.ts";
import { type BuiltObject, ObjectBuilder } from "../../offload/object-builder.ts";
import { abortedRangeIn } from "../../offload/object-format.ts";
import type { Verdict } from "../../raft/protocol.ts";
import { LATEST } from "../../state/history.ts";
import { OBJECTS_MAX } from "../../state/offload.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import type { Topic } from "../../state/topic.ts";
import type { TopicState } from "../../state/topic-state.ts";
import { nextCheck } from "../duties/topic-retention.ts";
import { type Backlog, type DueTopic, emptyBacklog, measureBacklog } from "./backlog.ts";
import type { ObjectComparison } from "./comparison.ts";
import { attempt, type Steps } from "./steps.ts";
import { Problem, resultOf, type Task } from "./task.ts";

/**
 * An upload waits until a sixteenth of what the topic has offloaded is due, within these limits. So
 * a small topic stays local, and a large one has few objects.
 */
const OBJECT_BYTES_MIN = 1024 * 1024;
const OBJECT_BYTES_MAX = 64 * OBJECT_BYTES_MIN;
const GROWTH_DIVISOR = 16;
/** An object spans at most this part of its topic's retention, because it expires as a whole. */
const SPANS_IN_RETENTION = 8;
/** How often ages are checked within the shortest local retention. */
const CHECKS_IN_AGE = 8;
const TRIMS_AT_ONCE = 64;

interface Upload extends BuiltObject {
  readonly topicId: number;
  readonly prefix: string;
}

export class ObjectUploads {
  readonly #steps: Steps;
  readonly #comparison: ObjectComparison;
  #backlog: Backlog = emptyBacklog();
  /** The part of the backlog in topics that have enough for an object. */
  #readyBytes = 0;
  /** Its write has failed, and may still arrive. Repeating it as it is leaves no orphan. */
  #unwritten: Upload | null = null;
  /** The name of an object that is written and that no entry names. */
  #unlisted: string | null = null;
  #prefixes: readonly string[] = [];
  /** The last write or comparison has failed. */
  #isFailing = false;

  constructor(steps: Steps, comparison: ObjectComparison) {
    this.#steps = steps;
    this.#comparison = comparison;
  }

  get backlog(): Backlog {
    return this.#backlog;
  }

  /** How the name of the last upload begins. It may be in the store although no entry names it yet. */
  get prefixes(): readonly string[] {
    return this.#prefixes;
  }

  get isFailing(): boolean {
    return this.#isFailing;
  }

  /** Whether more than one object waits. Topics with too little for an object do not count. */
  get isBehind(): boolean {
    return this.#readyBytes > this.#objectBytesMax;
  }

  get #topics(): TopicState {
    return this.#steps.context.replica.state.topics;
  }

  /** This node no longer leads. */
  reset(): void {
    if (this.#unlisted !== null)
      this.#steps.context.store.submit({ kind: "delete", name: this.#unlisted }, () => undefined);
    this.#unlisted = null;
    this.#unwritten = null;
    this.#backlog = emptyBacklog();
    this.#readyBytes = 0;
    this.#isFailing = false;
  }

  /** Uploads one object of each topic that has enough due records. */
  *round(): Task<Instant> {
    const { context } = this.#steps;
    const backlog = yield* measureBacklog(context);
    this.#backlog = backlog;
    const wasFailing = this.#isFailing;
    this.#isFailing = true;
    yield* this.#deleteUnlisted();
    const hasRepeated = this.#unwritten !== null;
    if (this.#unwritten !== null) yield* this.#store(this.#unwritten);
    this.#isFailing = wasFailing;
    // The problem of one topic does not hold up the others.
    let problem: Problem | null = null;
    for (const { id } of this.#topics.offload.topics)
      problem = (yield* attempt(this.#resumeTrims(id))) ?? problem;
    let isFailing = problem !== null;
    const due = [...backlog.topics.values()].filter((each) => this.#isWorthAnObject(each));
    this.#readyBytes = due.reduce((sum, { bytes }) => sum + bytes, 0);
    for (const each of due) {
      problem = (yield* attempt(this.#upload(each))) ?? problem;
      const hasFailed = this.#unwritten !== null || this.#unlisted !== null;
      isFailing ||= hasFailed;
      if (hasFailed) break;
    }
    this.#isFailing = isFailing;
    if (problem !== null) throw problem;
    if (hasRepeated || due.length > 0) return context.now();
    const ms = backlog.isHeld ? 0 : backlog.shortestMs / CHECKS_IN_AGE;
    return Number.isFinite(ms) ? nextCheck(context.now(), ms) : NEVER;
  }

  #isWorthAnObject({ topic, bytes }: DueTopic): boolean {
    const { options, duties } = this.#steps.context;
    const { objectBytesMin = OBJECT_BYTES_MIN } = options.logSizes ?? {};
    const offloaded = this.#topics.offload.topic(topic.createdIndex)?.bytes ?? 0;
    const wanted = duties.pressure === "plenty" ? offloaded / GROWTH_DIVISOR : 0;
    return bytes >= Math.max(objectBytesMin, Math.min(wanted, this.#objectBytesMax));
  }

  get #objectBytesMax(): number {
    return this.#steps.context.options.logSizes?.objectBytesMax ?? OBJECT_BYTES_MAX;
  }

  *#upload(due: DueTopic): Task<void> {
    const { createdIndex: topicId, partitions, name } = due.topic;
    if (this.#untrimmedOf(topicId).length > 0) return;
    const objects = this.#topics.offload.topics.reduce((sum, each) => sum + each.objects.length, 0);
    if (objects >= OBJECTS_MAX)
      throw new Problem(
        `the cluster has ${objects} objects, the limit: a lower retention frees some by deleting old records`,
      );
    const builder = yield* this.#collect(due);
    if (builder.bytes === 0) return;
    const { offload } = this.#topics;
    const all = this.#topics.withId(topicId)?.partitions ?? partitions;
    const reachOf = (id: PartitionId) => offload.partition(id);
    const built = builder.finish({ name, id: topicId, partitions: all, reachOf });
    yield* this.#store({ ...built, topicId, prefix: this.#steps.prefixFor(topicId) });
  }

  /** The partitions with the oldest records come first, so that objects expire in their order. */
  *#collect({ topic, partitions }: DueTopic): Task<ObjectBuilder> {
    const builder = new ObjectBuilder(this.#steps.blockBytes);
    const { packing } = this.#steps.context;
    const spanMs = (this.#topics.settingsOf(topic).retentionMs ?? Infinity) / SPANS_IN_RETENTION;
    let until: number | null = null;
    for (const { id, endOffset } of partitions.toSorted((a, b) => a.since - b.since)) {
      const offloadedEnd = this.#topics.offload.partition(id)?.endOffset ?? 0;
      let next = Math.max(offloadedEnd, this.#topics.committedRecords(id).startOffset) as Offset;
      for (let end: number = endOffset; next < end && builder.bytes < this.#objectBytesMax; ) {
        const read = yield* this.#steps.readLocal(id, next);
        if (read === null) break;
        if (read.entries.length === 0) throw gapIn(topic, id, next);
        for (const entry of read.entries) {
          const { offset, count } = entry.partition as PartitionSpan;
          if (offset > next || entry.isCompacted === true) throw gapIn(topic, id, next);
          until ??= entry.timestamp + spanMs;
          if (entry.timestamp > until || builder.bytes >= this.#objectBytesMax) end = next;
          if (next >= end) break;
          const time = packing === null ? entry.timestamp : maxTimestampOf(entry, packing);
          builder.add(entry, time, abortedRangeIn(read, entry));
          next = (offset + count) as Offset;
        }
      }
    }
    return builder;
  }

  *#store(upload: Upload): Task<void> {
    const { topicId, prefix, parts, partitions } = upload;
    const steps = this.#steps;
    this.#unwritten = upload;
    this.#prefixes = [prefix];
    const { name, keyId } = yield* steps.perform({ kind: "put", prefix, parts });
    this.#unwritten = null;
    this.#unlisted = name;
    const object = { ...upload.object, name, keyId };
    if (this.#offloads(topicId)) yield* this.#comparison.confirm(object);
    if (this.#offloads(topicId) && prefix.startsWith(`${steps.writer}/`)) {
      // From here on a later leader may commit the entry, so this node must not delete the object.
      this.#unlisted = null;
      const address = steps.context.options.offloadTo ?? "";
      if (yield* steps.maybeCommit({ kind: "stored", topicId, address, object, partitions }))
        return yield* this.#trim(topicId);
      this.#unlisted = name;
      throw new Problem("the log takes no entries now");
    }
    yield* this.#deleteUnlisted();
  }

  /** Also after the entries that are not committed: one of them may make the topic compacted. */
  #offloads(topicId: number): boolean {
    const topics = this.#topics;
    const topic = topics.withId(topicId, LATEST);
    if (topic === null || topics.offload.wasCompacted(topicId, LATEST)) return false;
    return topics.localRetentionOf(topic) !== null;
  }

  *#deleteUnlisted(): Task<void> {
    if (this.#unlisted !== null)
      yield* this.#steps.perform({ kind: "delete", name: this.#unlisted });
    this.#unlisted = null;
  }

  /** The trims of a topic's last object were interrupted, perhaps long ago, so it is compared again. */
  *#resumeTrims(topicId: number): Task<void> {
    if (this.#untrimmedOf(topicId).length === 0) return;
    yield* this.#comparison.confirm(
      this.#topics.offload.topic(topicId)?.objects.at(-1) as ObjectRow,
    );
    yield* this.#trim(topicId);
  }

  #untrimmedOf(topicId: number): PartitionId[] {
    const topics = this.#topics;
    return (topics.withId(topicId)?.partitions ?? []).filter(
      (id) =>
        topics.committedRecords(id).startOffset < (topics.offload.partition(id)?.endOffset ?? 0),
    );
  }

  /** Moves the local starts to the committed ends of the objects. */
  *#trim(topicId: number): Task<void> {
    const { replica } = this.#steps.context;
    const all = this.#untrimmedOf(topicId);
    for (let at = 0; at < all.length; at += TRIMS_AT_ONCE) {
      const drafts: Draft[] = [];
      for (const id of all.slice(at, at + TRIMS_AT_ONCE)) drafts.push(...(yield* this.#trimOf(id)));
      if (drafts.length === 0) continue;
      const isDone = yield* resultOf<boolean>((now, then) => {
        const verdicts: Verdict[] = [];
        const decided = (verdict: Verdict): void => {
          if (verdicts.push(verdict) < drafts.length) return;
          then(verdicts.every(({ kind }) => kind === "committed"));
        };
        for (const draft of drafts) replica.propose(now, draft, decided);
      });
      if (!isDone) throw new Problem("the log takes no entries now");
    }
  }

  /** The trim says in which entry the first remaining record is, which only the log knows. */
  *#trimOf(partition: PartitionId): Task<Draft[]> {
    const { replica } = this.#steps.context;
    const offset = this.#topics.offload.partition(partition)?.endOffset;
    if (offset === undefined) return [];
    const { endOffset, keptFrom: since } = this.#topics.committedRecords(partition);
    assert(offset <= endOffset, "objects have only committed records", partition, offset);
    const lastIndex = replica.state.committed.index;
    let keptFrom = (lastIndex + 1) as LogIndex;
    if (offset < endOffset) {
      const from = { kind: "partition", partition, offset, since } as const;
      const read = yield* resultOf<LogRead>((now, then) => {
        replica.read(now, { from, lastIndex, bytesMax: 1 }, then);
      });
      const first = read.kind === "entries" ? read.entries[0] : undefined;
      keptFrom = first?.partition?.offset === offset ? first.index : since;
    }
    return [controlDraft(trimOf(partition, offset, keptFrom), 0 as WallMs)];
  }
}

function gapIn({ name, partitions }: Topic, id: PartitionId, offset: Offset): Problem {
  const where = `offset ${offset} of partition ${partitions.indexOf(id)}`;
  return new Problem(
    `the topic ${name} has a gap at ${where}, so it was compacted once: trim it past the gap, which deletes all earlier records`,
  );
}
