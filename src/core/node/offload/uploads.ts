// The leader's uploads: build an object of due records, write it, have it compared, commit its row,
// and then trim the local copies. A topic's next object is not begun before those trims are committed.

import { assert } from "../../base/assert.ts";
import type { PartitionId, WallMs } from "../../base/ids.ts";
import { type Instant, type LogIndex, NEVER, type Offset } from "../../base/ids.ts";
import { abortedRangeIn } from "../../entries/abort-list.ts";
import { controlDraft, trimOf } from "../../entries/control.ts";
import type { Draft, PartitionSpan } from "../../entries/entry.ts";
import { KAFKA_CODEC } from "../../entries/entry.ts";
import { maxTimestampOf } from "../../entries/entry-records.ts";
import type { StoredObject } from "../../entries/offload.ts";
import { isUploadPaused } from "../../entries/offload-settings.ts";
import { StepReads } from "../../entries/step-reads.ts";
import type { LogRead } from "../../log/protocol.ts";
import { type BuiltObject, ObjectBuilder } from "../../offload/object-builder.ts";
import { LATEST } from "../../state/history.ts";
import { OBJECTS_MAX } from "../../state/offload.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import { ROW_BYTES } from "../../state/row-bytes.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { TopicState } from "../../state/topic-state.ts";
import type { Pressure } from "../duty.ts";
import { nextCheck } from "../retention/topic-retention.ts";
import type { TableMemory } from "../tables/table-memory.ts";
import { resultOf, type Task } from "../task.ts";
import { type Backlog, type DueTopic, emptyBacklog, measureBacklog } from "./backlog.ts";
import type { ObjectComparison } from "./comparison.ts";
import { BadObjectProblem, Problem } from "./problem.ts";
import { attempt, type OffloadSteps, READ_BYTES } from "./steps.ts";
import type { StoreCheck } from "./store-check.ts";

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

/** An upload that is in the store. */
interface Written extends Pick<Upload, "topicId" | "partitions"> {
  readonly object: StoredObject;
  /** How many of its comparisons have failed. */
  failures: number;
}

export class ObjectUploads {
  readonly #steps: OffloadSteps;
  readonly #check: StoreCheck;
  readonly #comparison: ObjectComparison;
  #backlog: Backlog = emptyBacklog();
  /** The part of the backlog in topics that have enough for an object. */
  #readyBytes = 0;
  /** An upload whose write has failed, and may still arrive. Repeating it as it is leaves no orphan. */
  #unwritten: Upload | null = null;
  /** No entry names it yet. It is kept while its comparison is repeated. */
  #unlisted: Written | null = null;
  #prefixes: readonly string[] = [];
  /** The last proof, write or comparison has failed. */
  #isFailing = false;
  readonly #memory: Pick<TableMemory, "reserve">;
  readonly #pressure: () => Pressure;

  constructor(
    steps: OffloadSteps,
    check: StoreCheck,
    comparison: ObjectComparison,
    pressure: () => Pressure,
    memory: Pick<TableMemory, "reserve">,
  ) {
    this.#memory = memory;
    this.#pressure = pressure;
    this.#steps = steps;
    this.#check = check;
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
    this.#abandon();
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
    const due = [...backlog.topics.values()].filter((each) => this.#isWorthAnObject(each));
    this.#readyBytes = due.reduce((sum, { bytes }) => sum + bytes, 0);
    // Switching offloading off ends the retries, also while the store is away.
    if (this.#unwritten !== null && !this.#offloads(this.#unwritten.topicId))
      this.#unwritten = null;
    if (this.#unlisted !== null && !this.#offloads(this.#unlisted.topicId)) this.#abandon();
    const hasWork = due.length > 0 || this.#isInterrupted;
    const held = hasWork ? yield* attempt(this.#proveAndRepeat()) : null;
    this.#isFailing ||= held !== null;
    if (held !== null) throw held;
    // The problem of one topic does not hold up the others.
    let problem: Problem | null = null;
    for (const { id } of this.#topics.offload.topics)
      problem = (yield* attempt(this.#resumeTrims(id))) ?? problem;
    let isFailing = problem !== null;
    for (const each of due) {
      const own = yield* attempt(this.#upload(each));
      problem = own ?? problem;
      const hasFailed = this.#isInterrupted || own instanceof BadObjectProblem;
      isFailing ||= hasFailed;
      if (hasFailed) break;
    }
    this.#isFailing = isFailing;
    if (problem !== null) throw problem;
    if (hasWork) return context.now();
    const ms = backlog.isHeld ? 0 : backlog.shortestMs / CHECKS_IN_AGE;
    return Number.isFinite(ms) ? nextCheck(context.now(), ms) : NEVER;
  }

  get #isInterrupted(): boolean {
    return this.#unwritten !== null || this.#unlisted !== null;
  }

  /** Proves the store and the key, and finishes the upload that the last round has left. */
  *#proveAndRepeat(): Task<void> {
    const [keyId = ""] = yield* this.#check.prove();
    if (keyId === "") yield* this.#comparison.confirmPlaintext();
    // An operator may have taken back a key that the voters lack.
    if (this.#unlisted?.object.keyId !== keyId) this.#abandon();
    if (this.#unlisted !== null) yield* this.#list(this.#unlisted);
    if (this.#unwritten !== null) yield* this.#store(this.#unwritten);
  }

  #isWorthAnObject({ topic, bytes }: DueTopic): boolean {
    const { options } = this.#steps.context;
    const { objectBytesMin = OBJECT_BYTES_MIN } = options.logSizes ?? {};
    const offloaded = this.#topics.offload.topic(topic.createdIndex)?.bytes ?? 0;
    const wanted = this.#pressure() === "plenty" ? offloaded / GROWTH_DIVISOR : 0;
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
    const growth = { table: "objects", bytes: ROW_BYTES.object } as const;
    if (this.#memory.reserve(this.#steps.context.now(), growth) !== null)
      throw new Problem(
        "the cluster's tables have reached table-bytes: lower a retention or offload-keep-ms, or give every voter more memory",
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
    const builder = new ObjectBuilder(
      this.#steps.blockBytes,
      this.#steps.context.options.logSizes?.objectBlockEntries,
    );
    const { packing } = this.#steps.context;
    const spanMs = (this.#topics.settingsOf(topic).retentionMs ?? Infinity) / SPANS_IN_RETENTION;
    const reads = new StepReads(READ_BYTES);
    let until: number | null = null;
    for (const { id, endOffset } of partitions.toSorted((a, b) => a.since - b.since)) {
      const offloadedEnd = this.#topics.offload.partition(id)?.endOffset ?? 0;
      let next = Math.max(offloadedEnd, this.#topics.committedRecords(id).startOffset) as Offset;
      for (let end: number = endOffset; next < end && builder.bytes < this.#objectBytesMax;) {
        const read = yield* this.#steps.readLocal(id, next, reads.bytes);
        // A recovery leaves gaps, also at the end of a partition.
        if (read === null || read.entries.length === 0) break;
        for (const entry of reads.stepOf(read.entries, ({ codec }) => codec !== KAFKA_CODEC)) {
          const { offset, count } = entry.partition as PartitionSpan;
          if (entry.isCompacted === true) throw gapIn(topic, id, next);
          until ??= entry.timestamp + spanMs;
          if (entry.timestamp > until || builder.bytes >= this.#objectBytesMax) end = next;
          if (next >= end) break;
          const time = maxTimestampOf(entry, packing);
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
    this.#unlisted = {
      topicId,
      partitions,
      object: { ...upload.object, name, keyId },
      failures: 0,
    };
    yield* this.#list(this.#unlisted);
  }

  *#list(written: Written): Task<void> {
    const { topicId, object, partitions } = written;
    const steps = this.#steps;
    if (this.#offloads(topicId)) yield* this.#confirm(written);
    if (!this.#offloads(topicId) || !object.name.startsWith(`${steps.writer}/`))
      return this.#abandon();
    assert(this.#unlisted === written, "an abandoned upload is never listed", object.name);
    // From here on a later leader may commit the entry, so this node must not delete the object.
    this.#unlisted = null;
    const address = steps.context.options.offloadTo ?? "";
    if (yield* steps.maybeCommit({ kind: "stored", topicId, address, object, partitions }))
      return yield* this.#trim(topicId, object);
    this.#unlisted = written;
    throw new Problem("the log takes no entries now");
  }

  /** Only a bad object is written again. A voter's text does not tell, so the leader looks, ever more rarely. */
  *#confirm(written: Written): Task<void> {
    const comparison = this.#comparison;
    let problem = yield* attempt(comparison.confirm(written.object));
    if (problem === null) return;
    const failures = ++written.failures;
    const isCheckDue = (failures & (failures - 1)) === 0 && comparison.witnesses.length > 0;
    if (isCheckDue && !(problem instanceof BadObjectProblem)) {
      const own = yield* attempt(comparison.compare(written.object));
      if (own instanceof BadObjectProblem) problem = own;
    }
    if (problem instanceof BadObjectProblem) this.#abandon();
    throw problem;
  }

  /** Also after the entries that are not committed: one of them may make the topic compacted. */
  #offloads(topicId: number): boolean {
    const topics = this.#topics;
    const topic = topics.withId(topicId, LATEST);
    if (topic === null || topics.offload.wasCompacted(topicId, LATEST)) return false;
    return topics.localRetentionOf(topic) !== null && !isUploadPaused(topic.settings);
  }

  #abandon(): void {
    if (this.#unlisted !== null) this.#steps.abandon(this.#unlisted.object.name);
    this.#unlisted = null;
  }

  /** The trims of a topic's last object were interrupted, perhaps long ago, so it is compared again. */
  *#resumeTrims(topicId: number): Task<void> {
    if (this.#untrimmedOf(topicId).length === 0) return;
    const last = this.#topics.offload.topic(topicId)?.objects.at(-1) as ObjectRow;
    yield* this.#comparison.confirm(last);
    yield* this.#trim(topicId, last);
  }

  #untrimmedOf(topicId: number): PartitionId[] {
    const topics = this.#topics;
    return (topics.withId(topicId)?.partitions ?? []).filter(
      (id) =>
        topics.committedRecords(id).startOffset < (topics.offload.partition(id)?.endOffset ?? 0),
    );
  }

  /** Moves the local starts to the committed ends of the objects. */
  *#trim(topicId: number, confirmed: StoredObject): Task<void> {
    // Adoption may have renamed the object, and expiry may have dropped it.
    const last = this.#topics.offload.topic(topicId)?.objects.at(-1) ?? confirmed;
    const isConfirmed = last.directoryCrc === confirmed.directoryCrc;
    assert(isConfirmed, "records leave the disks only for a confirmed object", last.name);
    const all = this.#untrimmedOf(topicId);
    const { trimsAtOnce = TRIMS_AT_ONCE } = this.#steps.context.options.logSizes ?? {};
    for (let at = 0; at < all.length; at += trimsAtOnce) {
      const drafts: Draft[] = [];
      for (const id of all.slice(at, at + trimsAtOnce)) drafts.push(...(yield* this.#trimOf(id)));
      if (drafts.length === 0) continue;
      if (!(yield* this.#steps.maybeCommitAll(drafts)))
        throw new Problem("the log takes no entries now");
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

function gapIn({ name, partitions }: TopicEntry, id: PartitionId, offset: Offset): Problem {
  const where = `offset ${offset} of partition ${partitions.indexOf(id)}`;
  return new Problem(
    `the topic ${name} has a gap at ${where}, so it was compacted once: trim it past the gap, which deletes all earlier records`,
  );
}
