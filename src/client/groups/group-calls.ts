// A consumer group as programs use it: to consume, to describe it, and to set its offsets.

import { hostname } from "node:os";
import type { GroupSummary } from "../../api/proto/generated/messages.ts";
import { parseRetryTopic } from "../../core/base/dead-letters.ts";
import type { GroupStall, WorkerCondition } from "../../core/base/group-stalls.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { stopperOf } from "../abort-signals.ts";
import {
  callOptions,
  maybeCount,
  oneOf,
  type TopicName,
  text,
  topicName,
  wrong,
} from "../arguments.ts";
import { iterateTopics, listTopicsCall, readBatchCall } from "../calls.ts";
import { type DeadLetters, openDeadLetters } from "../dead-letters/dead-letters.ts";
import { LetterCounter } from "../dead-letters/letter-count.ts";
import { beyondEnd, CairnError, type LogBounds, remedyOf } from "../errors.ts";
import { leavable } from "../leavable.ts";
import type { ClientTask } from "../open-tasks.ts";
import { emitProcessWarning } from "../process-warning.ts";
import type { LogRecord } from "../reads/reader.ts";
import { type TopicRecord, unknownPartition } from "../topics.ts";
import { type TypedRecord, TypedTopic } from "../typed-topic.ts";
import { stopBeforeExit } from "../workers/exit-signals.ts";
import { conflictsOf, warnOfConflict } from "../workers/option-conflicts.ts";
import { RetryTopics } from "../workers/retry-topics.ts";
import { Worker, type WorkerParts } from "../workers/worker.ts";
import {
  type Handler,
  type RunningWorker,
  WORK_OPTIONS,
  type WorkOptions,
  workPolicy,
} from "../workers/worker-options.ts";
import { WorkerStatus } from "../workers/worker-status.ts";
import { ClosableLoop } from "./closable-loop.ts";
import {
  CONSUME_OPTIONS,
  type ConsumeOptions,
  consumeGroup,
  type GroupBatch,
  termsOf,
} from "./group-consumer.ts";
import type { GroupHelpers } from "./group-helpers.ts";
import { GroupParticipant } from "./group-member.ts";
import type { MemberTerms } from "./group-session.ts";
import type { MemberClock } from "./member-ports.ts";
import {
  type GroupClient,
  leaveGroupCall,
  listGroupPages,
  listGroupsCall,
  memberClock,
  offsetsIn,
  offsetsOf,
  RemoteGroup,
  setOffsetsCall,
} from "./remote-group.ts";

const PREPARE_PAUSE_MS = 500;

/** What the readers of a topic get: values if it is typed, else bytes. */
export type RecordOf<Source> = Source extends { decode(raw: never): Promise<infer Typed> }
  ? Typed
  : TopicRecord;

/** Processes that share the partitions of topics. Get it with `client.group(name)`. */
export class ConsumerGroup {
  /** The group's name. */
  readonly name: string;
  readonly #client: GroupClient;
  readonly #helpers: GroupHelpers;

  constructor(name: string, client: GroupClient, helpers: GroupHelpers) {
    this.#helpers = helpers;
    this.name = text("group: name", name);
    this.#client = client;
  }

  /**
   * Works on the records of these topics together with all other processes of the group. Each
   * partition belongs to one of them at a time. The offsets of a batch are committed when the loop
   * asks for the next batch. If the loop is left before, or the process dies, the batch is given to
   * another one: a record may be processed twice, but is never skipped. To stop, abort `signal`:
   * the current batch is finished and committed, and the loop throws "cancelled". `close` does the same,
   * with "closed".
   */
  consume<Source extends TopicName>(
    topics: readonly Source[],
    options?: ConsumeOptions,
  ): AsyncGenerator<GroupBatch<RecordOf<Source>>, void, undefined>;
  /** The same, for topics that are given by name. */
  consume(
    topics: readonly string[],
    options?: ConsumeOptions,
  ): AsyncGenerator<GroupBatch<LogRecord>, void, undefined>;
  consume(
    topics: readonly TopicName[],
    options: ConsumeOptions = {},
  ): AsyncGenerator<GroupBatch<unknown>, void, undefined> {
    const loop = new ClosableLoop(this.#client.tasks);
    const begin = (left: AbortSignal) => {
      const signal = loop.begin(left);
      const given = { ...this.#withPrefix(options), signal };
      const calls = new RemoteGroup(this.#client, this.name, "consume", given);
      if (!Array.isArray(topics)) throw wrong("consume: topics", "a list", topics);
      const { names, decoders } = sourcesOf("consume: topics", topics);
      void this.#warnOfMissing(names, signal);
      const clock = memberClock(this.#client.time);
      return consumeGroup(calls, clock, this.name, names, given, decoders, loop);
    };
    return loop.markBody(leavable(options, "consume", begin, CONSUME_OPTIONS));
  }

  /**
   * Calls `handler` for each record of these topics, together with all other processes of the
   * group, and commits the record when the handler has returned. Resolves after a stop or `close`. Rejects
   * with the handler's error if a record still fails after its retries and there is no `deadLetter`
   * topic. Rejects with "malformed" for an unknown or invalid option, and with "closed" if the
   * client is destroyed first.
   *
   * ```ts
   * await client.group("printer").work("payments", (record) => console.log(record.text()), {
   *   deadLetter: "payments-dead",
   *   signal: AbortSignal.timeout(1000), // a service would set stopOn instead
   * });
   * ```
   */
  work<Source extends TopicName>(
    topics: Source | readonly Source[],
    handler: Handler<RecordOf<Source>>,
    options?: WorkOptions,
  ): RunningWorker;
  /** The same, for typed topics: the handler gets decoded values. */
  work<Value, Input, Key = string>(
    topics: TypedTopic<Value, Input, Key> | readonly TypedTopic<Value, Input, Key>[],
    handler: Handler<TypedRecord<Value, Key>>,
    options?: WorkOptions,
  ): RunningWorker;
  work(topics: unknown, handler: Handler<never>, options: WorkOptions = {}): RunningWorker {
    const status = new WorkerStatus(this.name);
    const [stop, givenUp] = [new AbortController(), new AbortController()];
    const task: ClientTask = {
      kind: "worker",
      stop: () => stop.abort(),
      giveUp: () => givenUp.abort(),
    };
    const removeTask = this.#client.tasks.add(task);
    const control = { status, stop, givenUp: givenUp.signal, task };
    const ended = this.#work(topics, handler, options ?? {}, control).finally(() => {
      status.stopped();
      removeTask();
    });
    return Object.defineProperties(ended, {
      isReady: { get: () => status.isReady() },
      state: { get: () => status.state },
      counts: { get: () => status.counts },
      pause: { value: () => status.setPaused(true) },
      resume: { value: () => status.setPaused(false) },
    }) as RunningWorker;
  }

  async #work(
    topics: unknown,
    handler: Handler<never>,
    options: WorkOptions,
    control: Pick<WorkerParts, "status" | "stop" | "givenUp" | "task">,
  ): Promise<void> {
    this.#client.tasks.assertAdmits("worker");
    const { status, stop } = control;
    const { name: group } = this;
    const { names, decoders } = sourcesOf("work: topics", [topics].flat());
    if (typeof handler !== "function") throw wrong("work: handler", "a function", handler);
    const policy = workPolicy(options);
    const { deadLetter, stopOn, retryDelaysMs, commitIntervalMs } = policy;
    if (names.some((name) => name === deadLetter)) {
      throw wrong("work: deadLetter", "a topic that the worker does not read", deadLetter);
    }
    // Its letters would be retried for ever.
    if (deadLetter !== undefined && parseRetryTopic(deadLetter) !== null)
      throw wrong("work: deadLetter", "a topic that is no retry topic", deadLetter);
    const { recordsMax, ...terms } = termsOf("work", group, names, this.#withPrefix(options));
    const calls = new RemoteGroup(this.#client, group, "work", options);
    const clock = memberClock(this.#client.time);
    const { signal } = stopperOf(callOptions("work", options, WORK_OPTIONS).signal, stopOn, stop);
    const client = this.#client;
    // `deadLetter` needs retry topics too, because replayed letters return through one.
    const hasRetries = retryDelaysMs !== undefined || deadLetter !== undefined;
    const retries = hasRetries ? new RetryTopics(client, group, policy, signal) : null;
    const counter = deadLetter === undefined ? null : new LetterCounter(client, deadLetter);
    let deadLetters: DeadLetters | null = null;
    try {
      await untilPrepared(calls, clock, signal, async () => {
        if (counter !== null) deadLetters = await openDeadLetters(client, group, counter, signal);
        const all = hasRetries ? await client.topics.list({ signal }) : [];
        if (retries !== null) calls.retryTopics = await retries.open(names, all);
        for (const conflict of conflictsOf(policy, terms, all)) warnOfConflict(group, conflict);
      });
    } catch (error) {
      if (signal.aborted) return;
      stop.abort();
      throw error;
    }
    void this.#warnOfMissing(names, signal);
    const worker = new Worker({
      ...terms,
      clock,
      policy,
      recordsMax,
      decoders,
      deadLetters,
      retries,
      lock: client.lock,
      ...control,
      handler: handler as Handler<unknown>,
      emitWarning: (code, what) => calls.emitWarning(code, what),
    });
    const ended = worker.run();
    const join = (subscribed: readonly string[], given: Partial<MemberTerms>) => {
      const own = { ...terms, commitIntervalMs, topics: subscribed, ...given };
      const member = new GroupParticipant(calls, clock, own);
      endAtClose(client, member, ended);
      worker.add(member);
      return member;
    };
    const member = join([...names, ...(calls.retryTopics ?? [])], { report: () => status.report });
    status.isReady = () => member.isReady && !signal.aborted;
    void retries?.watch(names, (added) => {
      calls.retryTopics = [...(calls.retryTopics ?? []), ...added];
      join(added, { instance: null });
    });
    void counter?.watch(signal);
    const closed = Promise.allSettled([ended])
      .then(() => Promise.all([retries?.close(names), counter?.close()]))
      .then(() => ended);
    // Never in the simulator, whose processes share the module that handles signals.
    const isUnattended = !options.signal && !options.stopOn && !client.time.isSimulated;
    await (isUnattended ? stopBeforeExit(stop, closed) : closed);
  }

  /** Lets an operator tell which process a member is. Simulated runs must not depend on their machine. */
  #withPrefix(options: ConsumeOptions): ConsumeOptions {
    if (this.#client.time.isSimulated) return options;
    const memberPrefix = options?.memberPrefix ?? `${hostname().slice(0, 64)}-${process.pid}-`;
    return { ...options, memberPrefix };
  }

  /** A group waits for topics that do not exist yet, which may be a typing error. */
  async #warnOfMissing(topics: readonly string[], signal?: AbortSignal): Promise<void> {
    const missing: string[] = [];
    for (const topic of topics) {
      const code = await codeOfFailure(this.#client.call(listTopicsCall(topic, signal)));
      if (code === "unknown-topic") missing.push(topic);
      // The other calls of the group report what is wrong.
      else if (code !== null) return;
    }
    if (missing.length === 0) return;
    const what = `the group ${this.name} waits for topics that do not exist yet: ${missing.join(", ")}`;
    emitProcessWarning("CAIRN_TOPIC_MISSING", what);
  }

  /**
   * Returns the group's members and positions. Rejects with "group-not-found" if there is no such
   * group.
   *
   * ```ts
   * const { positions } = await client.group("audit").describe();
   * for (const { partition, offset, endOffset } of positions) console.log(partition, offset, endOffset);
   * ```
   */
  async describe(options: { readonly signal?: AbortSignal } = {}): Promise<GroupDescription> {
    const { signal } = callOptions("describe", options);
    const [group] = await Array.fromAsync(describeGroups(this.#client, this.name, signal));
    return group ?? { name: this.name, members: [], positions: [] };
  }

  /**
   * Sets where the group continues in one `partition` of a topic, or in all: at an offset, at the
   * first record of a time or later, at the first record that was not trimmed ("earliest" or
   * "begin"), or at the end ("latest" or "end"). Rejects with "group-in-use" while the group has
   * members, and with "group-not-found" if it does not exist, unless `create` is true. An offset
   * outside a partition rejects with "offset-out-of-range".
   *
   * ```ts
   * const anHourAgo = new Date(Date.now() - 3_600_000);
   * await client.group("reports").reset("payments", anHourAgo, { create: true });
   * ```
   */
  async reset(
    topic: TopicName,
    to: number | Date | "earliest" | "latest" | "begin" | "end",
    options: {
      readonly partition?: number;
      readonly create?: boolean;
      readonly signal?: AbortSignal;
    } = {},
  ): Promise<void> {
    const { signal } = callOptions("reset", options, ["partition", "create"]);
    const only = maybeCount("reset: partition", options?.partition);
    const create = options?.create;
    if (create !== undefined && typeof create !== "boolean")
      throw wrong("reset: create", "a boolean", create);
    const name = topicName("reset: topic", topic);
    if (typeof to === "number") maybeCount("reset: to", to);
    else if (!(to instanceof Date)) oneOf("reset: to", ["earliest", "latest", "begin", "end"], to);
    const offsets = await findOffsets(this.#client, name, to, only, signal);
    if (create !== true) await this.#client.call(listGroupsCall(this.name, null, signal));
    await this.#helpers.reset(this.name, name, offsets, signal);
  }

  /**
   * Stores where a program continues that reads a topic without sharing it: the next offset of each
   * partition, or that of the only one. Rejects with "group-in-use" while the group has members.
   */
  async commit(
    topic: TopicName,
    next: number | readonly (number | undefined)[],
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<void> {
    const { signal } = callOptions("commit", options);
    const name = topicName("commit: topic", topic);
    const given: readonly unknown[] = Array.isArray(next) ? Array.from(next) : [next];
    const offsets = given.map((offset) => maybeCount("commit: next", offset));
    if (offsets.every((offset) => offset === undefined)) return;
    await this.#client.call(setOffsetsCall(this.name, name, offsets, signal));
  }

  /**
   * What was committed: the next offset of each partition, as `read({ from })` takes it. Partitions
   * without a committed offset are read from their first record. A topic that does not exist has
   * none, and causes a process warning.
   */
  async committed(
    topic: TopicName,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<readonly (number | undefined)[]> {
    const { signal } = callOptions("committed", options);
    const name = topicName("committed: topic", topic);
    const next = offsetsIn(await offsetsOf(this.#client, this.name, signal), name);
    if (next.length === 0) await this.#warnOfMissing([name], signal);
    return next;
  }

  /**
   * Deletes the group, its offsets and its finished retries. Waiting retries stay, and cause a process
   * warning. Rejects with "group-in-use" while it has members.
   */
  async delete(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = callOptions("delete", options);
    await this.#helpers.deleteGroup(this.name, signal);
  }
}

/** The offset of a place in each partition, or in the `only` one. */
export async function findOffsets(
  client: GroupClient,
  name: string,
  place: Parameters<ConsumerGroup["reset"]>[1],
  only: number | undefined,
  signal?: AbortSignal,
): Promise<(number | undefined)[]> {
  const { topics } = await client.call(listTopicsCall(name, signal));
  const partitions = topics[0]?.partitions ?? [];
  if (only !== undefined && only >= partitions.length)
    throw unknownPartition(name, only, partitions.length);
  return Promise.all(
    partitions.map(async ({ startOffset, endOffset }, partition) => {
      if (only !== undefined && only !== partition) return undefined;
      let offset = typeof place === "number" ? place : startOffset;
      if (offset < startOffset || offset > endOffset) {
        const why = `${name}/${partition} begins at ${startOffset} and ends at ${endOffset}`;
        throw beyondEnd(offset, { startOffset, endOffset }, `cannot reset to ${offset}: ${why}`);
      }
      if (place === "latest" || place === "end") offset = endOffset;
      else if (place instanceof Date) {
        const from = { kind: "timestamp", timestampMs: place.getTime() } as const;
        const target = name === DEFAULT_TOPIC ? undefined : { name, partition };
        const call = readBatchCall(from, "linearizable", signal, target);
        offset = (await client.call(call)).batches[0]?.offset ?? endOffset;
      }
      return offset;
    }),
  );
}

/** Ends a worker's member if the client is destroyed before the worker has ended. */
function endAtClose(
  { closers }: GroupClient,
  member: GroupParticipant<LogRecord>,
  ended: Promise<void>,
): void {
  const close = (error: CairnError) => {
    member.fail(error);
    // A static member keeps its partitions while it restarts.
    return member.id.instance === null ? leaveGroupCall(member.id) : null;
  };
  const forget = () => closers.delete(close);
  closers.add(close);
  ended.then(forget, forget);
}

/** A worker waits for a cluster that is down, also when it has topics to create first. */
async function untilPrepared(
  calls: RemoteGroup,
  clock: MemberClock,
  stop: AbortSignal,
  prepare: () => Promise<void>,
): Promise<void> {
  for (;;) {
    try {
      return await prepare();
    } catch (error) {
      if (stop.aborted || !(error instanceof CairnError) || remedyOf(error) === "give-up")
        throw error;
      const what = `cannot prepare its topics, and keeps trying (${error.code}: ${error.message})`;
      calls.emitWarning("CAIRN_GROUP_STALLED", what);
      await clock.pause(PREPARE_PAUSE_MS);
    }
  }
}

function sourcesOf(place: string, sources: readonly unknown[]) {
  const names = Array.from(sources, (source) => topicName(place, source));
  const typed = sources.filter((source) => source instanceof TypedTopic);
  return { names, decoders: new Map(typed.map((topic) => [topic.name, topic])) };
}

/** Null if the call succeeds. */
async function codeOfFailure(call: Promise<unknown>): Promise<string | null> {
  try {
    await call;
    return null;
  } catch (error) {
    if (error instanceof CairnError) return error.code;
    throw error;
  }
}

/** Where a group is in a partition. */
export interface GroupPosition {
  /** The topic's name. */
  readonly topic: string;
  /** The partition, counted from 0. */
  readonly partition: number;
  /** What the group reads next; null if it has committed nothing there. */
  readonly offset: number | null;
  /** The id of the member that owns the partition; null if none does. */
  readonly member: string | null;
  /** The offset of the partition's first record. */
  readonly startOffset: number;
  /** The offset that the partition's next record will get. */
  readonly endOffset: number;
}

/** A group's members and offsets. */
export interface GroupDescription {
  /** The group's name. */
  readonly name: string;
  /**
   * The processes in the group, each with the topics that it consumes. `instance` is empty unless
   * the process has set it.
   */
  readonly members: readonly {
    readonly id: string;
    /** The name of a static member; empty for others. */
    readonly instance: string;
    readonly topics: readonly string[];
    /** What a worker has last reported. Absent for other members. */
    readonly worker?: WorkerCondition;
  }[];
  /** Absent unless a partition with lag makes no progress. */
  readonly stall?: GroupStall;
  /** All partitions of the group's topics. */
  readonly positions: readonly GroupPosition[];
}

type BoundsByTopic = Map<string, readonly LogBounds[]>;

/** For more topics than this, listing all is quicker than asking for each. */
const LOOKUPS_MAX = 20;

/** One group, or all if `name` is empty. It holds one page of them at a time. */
export async function* describeGroups(
  client: Pick<GroupClient, "call">,
  name: string,
  signal?: AbortSignal,
): AsyncGenerator<GroupDescription, void, undefined> {
  const bounds: BoundsByTopic = new Map();
  const lookUp = async (topic: string): Promise<void> => {
    const found = await client.call(listTopicsCall(topic, signal)).catch(ifDeleted);
    bounds.set(topic, found?.topics[0]?.partitions ?? []);
  };
  let hasAll = false;
  let unfinished: GatheredGroup | undefined;
  for await (const { groups, next, nextPartition } of listGroupPages(client, name, signal, true)) {
    const wanted = findStaleTopics(groups, bounds);
    if (wanted.size > LOOKUPS_MAX && !hasAll) {
      for await (const topic of iterateTopics(client, signal))
        bounds.set(topic.name, topic.partitions);
      hasAll = true;
    } else for (const topic of wanted) await lookUp(topic);
    for (const group of groups) {
      // Joins a group that spans pages. If it was deleted between them, it is left out.
      const gathered = gatherGroup(group, unfinished?.name === group.name ? unfinished : undefined);
      unfinished = nextPartition > 0 && group.name === next ? gathered : undefined;
      if (unfinished === undefined) yield describeGroup(gathered, bounds);
    }
  }
}

/**
 * Finds the topics whose bounds must be fetched: unknown ones, and those where a group's offset exceeds
 * the cached end.
 */
function findStaleTopics(groups: readonly GroupSummary[], bounds: BoundsByTopic): Set<string> {
  const stale = new Set(groups.flatMap(({ topics }) => topics.filter((name) => !bounds.has(name))));
  for (const { partition: place, offset } of groups.flatMap(({ offsets }) => offsets)) {
    if (place === null) continue;
    if (offset > (bounds.get(place.topic)?.[place.partition]?.endOffset ?? offset))
      stale.add(place.topic);
  }
  return stale;
}

function ifDeleted(error: unknown): undefined {
  if (!(error instanceof CairnError && error.code === "unknown-topic")) throw error;
}

/** A group with what its pages have said so far. */
interface GatheredGroup extends Pick<GroupSummary, "name" | "members" | "stall"> {
  /** By topic and partition. */
  readonly offsets: Map<string, number[]>;
}

function gatherGroup(part: GroupSummary, before: GatheredGroup | undefined): GatheredGroup {
  const offsets = before?.offsets ?? new Map<string, number[]>();
  for (const topic of part.topics) offsets.getOrInsert(topic, []);
  for (const { partition: place, offset } of part.offsets)
    if (place !== null) offsets.getOrInsert(place.topic, [])[place.partition] = offset;
  return { name: part.name, members: part.members, stall: part.stall, offsets };
}

function describeGroup(group: GatheredGroup, bounds: BoundsByTopic): GroupDescription {
  const owners = new Map<string, string[]>();
  for (const { id, partitions } of group.members)
    for (const { topic, partition } of partitions) owners.getOrInsert(topic, [])[partition] = id;
  const positions = [...group.offsets.keys()].sort().flatMap((topic) =>
    (bounds.get(topic) ?? []).map(({ startOffset, endOffset }, partition) => {
      const offset = group.offsets.get(topic)?.[partition] ?? null;
      const member = owners.get(topic)?.[partition] ?? null;
      return { topic, partition, offset, member, startOffset, endOffset };
    }),
  );
  const members = group.members.map(({ id, instance, topics, worker }) => {
    return { id, instance, topics, ...(worker && { worker: worker as WorkerCondition }) };
  });
  const stall = group.stall && { stall: group.stall as GroupStall };
  return { name: group.name, members, positions, ...stall };
}
