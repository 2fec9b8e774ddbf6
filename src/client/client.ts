// The client library: appends without duplicates and reads without gaps. It finds the leader by
// itself and retries what is safe to retry. All public exports are in this file.

import type { ClusterSettingName } from "../entries/cluster-settings.ts";
import { DEFAULT_TOPIC } from "../entries/topics.ts";
import { APPEND_RECORDS_MAX } from "../proto/cairn-append.ts";
import type {
  Cursor,
  OpenTransaction,
  Orphan,
  QueryResponse as QueryMessage,
  StatusResponse as ServerStatus,
  Setting as SettingDescription,
  WatchEventsResponse as WatchMessage,
} from "../proto/generated/messages.ts";
import type { AdminChange as MembershipChange, TopicDescription } from "../proto/rpc-messages.ts";
import { aborted, hasTimedOut, isAborted, unlessAborted } from "./abort-signals.ts";
import {
  type AppendOptions,
  appendOptions,
  noTotals,
  Producer,
  type ProducerCounts,
} from "./appends/producer.ts";
import {
  addressesOf,
  callOptions,
  count,
  credentialsOf,
  flag,
  gossipMessage,
  gossipQuery,
  knownBackup,
  maybeCount,
  maybeText,
  membershipChange,
  oneOf,
  optionsOf,
  producerPosition,
  profileOptions,
  type RecordInput,
  readCursorOptions,
  recordsOf,
  type TopicName,
  text,
  topicName,
} from "./arguments.ts";
import { type BackupEvent, type KnownBackup, readBackup } from "./backup.ts";
import { brand } from "./brands.ts";
import {
  type AppendResult,
  adoptObjectsCall,
  appendAsCall,
  type Call,
  type CommitCursorOptions,
  changeMembershipCall,
  changeSettingsCall,
  checkTailCall,
  commitCursorCall,
  deleteCursorCall,
  fenceCall,
  fetchCursorCall,
  findOrphansCall,
  forceLeaveCall,
  gossipKeysCall,
  leaveCall,
  listCursorsCall,
  listSettingsCall,
  type ProducerPosition,
  type ReadCursorOptions,
  roundTripCall,
  sendEventCall,
  statusCall,
  transferCall,
  trimCall,
  withinLog,
} from "./calls.ts";
import { type ClientTime, ProgramTime } from "./client-time.ts";
import type { Channel, CredentialsSource } from "./connection/channel.ts";
import { type Route, Routes } from "./connection/routes.ts";
import {
  CairnError,
  callSite,
  errorFor,
  inDoubt,
  mayBeDone,
  possiblyDone,
  remedyOf,
} from "./errors.ts";
import { type GossipEvent, type GossipQuery, runQuery, watchEvents } from "./gossip-events.ts";
import { ConsumerGroup, describeGroups, type GroupDescription } from "./groups/group-calls.ts";
import { Replay, type ReplayOptions, type ReplayResult } from "./groups/replay.ts";
import { flattened, leavable } from "./leavable.ts";
import { OrderedCalls } from "./ordered-calls.ts";
import { fromProfile, type ProfileOptions } from "./profile.ts";
import { LogReads, READ_OPTIONS, type ReadOptions, readPlan } from "./reads/log-reads.ts";
import type { LogRecord } from "./reads/reader.ts";
import {
  type CreateTopicOptions,
  type DescribeOptions,
  type Topic,
  type TopicOptions,
  Topics,
} from "./topics.ts";
import type { Transaction } from "./transactions/transaction.ts";
import { type TransactionOptions, Transactions } from "./transactions/transactions.ts";
import { type AsyncCodec, TypedTopic, type TypedTopicOptions } from "./typed-topic.ts";

export type { TopicSettings } from "../entries/topics.ts";
export type {
  BackupHead,
  Cursor,
  OffloadSizes,
  Orphan,
  Partition as PartitionBounds,
  QueryResponse as QueryMessage,
  QueryResponse as QueryNews,
  StatusResponse as ServerStatus,
  WatchEventsResponse as WatchMessage,
  WatchEventsResponse as HeardTalk,
} from "../proto/generated/messages.ts";
export type { AdminChange as MembershipChange, TopicDescription } from "../proto/rpc-messages.ts";
export type { AppendOptions, ProducerCounts } from "./appends/producer.ts";
export type {
  PartitionAppend,
  TopicAppendOptions,
  TopicAppendResult,
} from "./appends/topic-appends.ts";
export type { RecordInput, RecordToAppend } from "./arguments.ts";
export type { BackupEvent, KnownBackup } from "./backup.ts";
export type {
  AppendResult,
  CommitCursorOptions,
  ProducerPosition,
  ReadCursorOptions,
} from "./calls.ts";
export type { ClientCredentials, CredentialsSource } from "./connection/channel.ts";
export { CairnError, type CairnErrorCode, type LogBounds } from "./errors.ts";
export type { GossipEvent, GossipQuery } from "./gossip-events.ts";
export type {
  ConsumerGroup,
  GroupDescription,
  GroupPosition,
  RecordOf,
} from "./groups/group-calls.ts";
export type { ConsumeOptions, GroupBatch } from "./groups/group-consumer.ts";
export type { Delivery, Handler, WorkOptions } from "./groups/worker-options.ts";
export type { ReadOptions } from "./reads/log-reads.ts";
export type { LogRecord, ReadRecord } from "./reads/reader.ts";
export type {
  CreateTopicOptions,
  DescribeOptions,
  PartitionOptions,
  Topic,
  TopicOptions,
  TopicReadOptions,
  TopicRecord,
} from "./topics.ts";
export type { TransactionTopic } from "./transactions/transaction.ts";
export type {
  AsyncCodec,
  Codec,
  Schema,
  TypedRecord,
  TypedRecordInput,
  TypedTopic,
  TypedTopicOptions,
} from "./typed-topic.ts";
export {
  fromProfile,
  type OpenTransaction,
  type ProfileOptions,
  type ReplayOptions,
  type ReplayResult,
  type TopicName,
  type Transaction,
  type TransactionOptions,
};

export interface ConnectOptions {
  /** host:port of one or more servers. The client finds the others through them. */
  readonly addresses: readonly string[];
  /**
   * The client's certificate and key, and the servers' authority; absent for a cluster without TLS.
   * A function is called for each new connection, so that renewed certificates are used.
   */
  readonly credentials?: CredentialsSource;
  /**
   * Connect to this cluster only: 32 hex digits, shown as `founding` by `cairn status --json`.
   * Default: the cluster that the addresses belong to.
   */
  readonly cluster?: string;
  /** How long to retry an operation, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number;
  /** How long to wait for one server before trying another, in milliseconds. Default 2,000. */
  readonly attemptTimeoutMs?: number;
  /** Waiting appends are sent together up to this many bytes. Default 1 MiB. */
  readonly batchBytesMax?: number;
  /** Waiting appends are sent together up to this many records. Default 10,000. */
  readonly batchRecordsMax?: number;
  /** How long a batch that is not full waits for more appends, in milliseconds. Default 0. */
  readonly lingerMs?: number;
  /** With more bytes of appends waiting, further ones fail with "overloaded". Default 64 MiB. */
  readonly queueBytesMax?: number;
  /** "gzip" compresses batches if that makes them smaller. Default "none". */
  readonly compression?: "none" | "gzip";
}

/** Connects to the cluster of a profile, such as the one that `cairn dev` writes. */
export interface ProfileConnectOptions extends Omit<ConnectOptions, "addresses" | "credentials"> {
  /** True for the nearest `.cairn/profile.yaml`, or a file's name, or what `fromProfile` takes. */
  readonly profile: true | string | ProfileOptions;
}

export interface CallOptions {
  /** Aborting it makes the call reject with "cancelled". */
  readonly signal?: AbortSignal;
}

export interface ServerInfo {
  /** The member's name. */
  readonly id: string;
  /** host:port. */
  readonly address: string;
  readonly isLeader: boolean;
}

const DEFAULTS = {
  timeoutMs: 30_000,
  attemptTimeoutMs: 2_000,
  batchBytesMax: 1024 * 1024,
  batchRecordsMax: 10_000,
  lingerMs: 0,
  queueBytesMax: 64 * 1024 * 1024,
  compression: "none" as "none" | "gzip",
};

/**
 * Creates a client of a cluster. It connects with the first operation. Close it when you are
 * done.
 */
export function connect(
  options: ConnectOptions | ProfileConnectOptions,
  time: ClientTime = new ProgramTime(),
): CairnClient {
  const { profile, ...rest } = (options ?? {}) as ProfileConnectOptions;
  if (profile === undefined) return new CairnClient(options as ConnectOptions, time);
  return new CairnClient({ ...fromProfile(profileOptions(profile)), ...rest }, time);
}

/** The first attempt may take this long also if `timeoutMs` is less. */
const FIRST_ATTEMPT_MS = 1_000;
/**
 * With fewer calls waiting, each remembers the line that it was called from. Later ones name it
 * only if the program awaits them.
 */
const CALL_SITES_MAX = 4;
/** How `#retry` repeats a call. */
interface Attempts {
  readonly isRepeatable?: boolean;
  readonly isRead?: boolean;
  readonly deadline?: number;
  readonly failed?: (error: CairnError) => void;
}

/**
 * A client of one cluster. Every method retries until `timeoutMs` has passed, and rejects with a
 * `CairnError`.
 */
export class CairnClient {
  readonly #options: typeof DEFAULTS & { readonly graceMs: number };
  readonly #time: ClientTime;
  readonly #routes: Routes;
  readonly #producer: Producer;
  readonly #ordered: OrderedCalls;
  readonly #reads: LogReads;
  readonly #topics: Topics;
  readonly #transactions: Transactions;
  /** Calls other than appends that have not settled. */
  #open = 0;
  /** The log has records up to here, according to what was read or returned. */
  #knownEnd = 0;

  constructor(options: ConnectOptions, time: ClientTime) {
    const { addresses, credentials, cluster, ...given } = options ?? {};
    const set = optionsOf(DEFAULTS, given);
    oneOf("connect: compression", ["none", "gzip"], set.compression);
    const { timeoutMs, attemptTimeoutMs } = set;
    const graceMs = Math.max(0, Math.min(FIRST_ATTEMPT_MS, attemptTimeoutMs) - timeoutMs);
    // An append that waits for others must still have time to be sent.
    const lingerMs = Math.min(set.lingerMs, timeoutMs / 2);
    // Servers take no more at once.
    const batchRecordsMax = Math.min(set.batchRecordsMax, APPEND_RECORDS_MAX);
    this.#options = { ...set, batchRecordsMax, lingerMs, graceMs };
    this.#time = time;
    const id = maybeText("connect: cluster", cluster) ?? null;
    this.#routes = new Routes(addressesOf(addresses), credentialsOf(credentials), id, time);
    const totals = noTotals();
    this.#producer = new Producer(this.#routes, this.#options, time, totals);
    this.#ordered = new OrderedCalls(
      (call, deadline, failed) => this.#perform(call, { deadline, failed }),
      time,
    );
    const call = <Result>(made: Call<Result>) => this.#call(made);
    this.#reads = new LogReads({ routes: this.#routes, time, timeoutMs, attemptTimeoutMs, call });
    this.#transactions = new Transactions({
      ...{ time, call, waiting: totals, queueBytesMax: set.queueBytesMax },
      describe: (name) => this.describeTopic(name),
      producerOf: (...place) => new Producer(this.#routes, this.#options, time, totals, ...place),
    });
    this.#topics = new Topics({
      ...{ time, call, reads: this.#reads, waiting: totals, queueBytesMax: set.queueBytesMax },
      producerOf: (topic) => {
        if (topic.name === DEFAULT_TOPIC && topic.partition === 0) return this.#producer;
        return new Producer(this.#routes, this.#options, time, totals, topic);
      },
    });
  }

  /** The address of the server that is believed to be the leader, or null. */
  get leader(): string | null {
    return this.#routes.leader;
  }

  /** The id of the cluster that this client uses; null before the first answer of a server. */
  get cluster(): string | null {
    return this.#routes.cluster;
  }

  /** Counts of appended batches, retries and the like. */
  get counts(): ProducerCounts {
    return { ...this.#producer.counts };
  }

  /**
   * Appends records at consecutive offsets, all or none, after everything that this client appended
   * before. Resolves once a majority of the servers has them on disk; do not change their bytes
   * before. If it rejects, `isOutcomeUnknown` of the error says whether the records may be in the
   * log.
   */
  async append(
    records: readonly RecordInput[],
    options: AppendOptions = {},
  ): Promise<AppendResult> {
    // PERF: it costs about a fifth of an append that is sent together with others.
    const site = this.#producer.waiting < CALL_SITES_MAX ? callSite() : null;
    try {
      return await this.#producer.append(recordsOf("append", records), appendOptions(options));
    } catch (error) {
      throw errorFor(site, error);
    }
  }

  /**
   * Appends records as a producer whose position the program stores itself, for example to continue
   * after a restart. Records that are appended twice at the same position are in the log once.
   * Rejects with "sequence-gap" if earlier records are missing; its fact `expected` is the next
   * sequence.
   */
  async appendAs(
    producer: ProducerPosition,
    records: readonly RecordInput[],
    options: CallOptions = {},
  ): Promise<AppendResult> {
    const place = producerPosition(producer);
    const given = recordsOf("appendAs", records);
    const { signal } = callOptions("appendAs", options);
    return this.#call(appendAsCall(place, given, signal));
  }

  /**
   * Reads records in order, each offset once, from a follower if there is one. It includes all
   * records that were acknowledged before the call; with `follow` it continues with new ones. To
   * stop, leave the loop or abort the signal.
   */
  read(options: ReadOptions = {}): AsyncGenerator<LogRecord, void, undefined> {
    return flattened(
      leavable(options, "read", (signal) => this.#read(options, signal), READ_OPTIONS),
    );
  }

  async *#read(
    options: ReadOptions,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LogRecord[], void, undefined> {
    const plan = readPlan(options);
    if (plan.limit <= 0) return;
    const end = plan.follow ? null : await this.checkTail({ signal });
    const read = {
      id: 0,
      topic: DEFAULT_TOPIC,
      partition: 0,
      from: plan.from,
      end,
      isLabelled: false,
    };
    for await (const records of this.#reads.blocks(plan, [read], signal)) {
      this.#knownEnd = Math.max(this.#knownEnd, (records.at(-1)?.offset ?? 0) + 1);
      yield records;
    }
  }

  /**
   * Runs `work` once, and commits what it appends through `tx`, all or nothing. If this rejects,
   * nothing is committed, unless `isOutcomeUnknown` of the error is true.
   */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options: TransactionOptions = {},
  ): Promise<Result> {
    return this.#transactions.run(work, options);
  }

  /** The open transactions of all clients, as far as this one may see them; the oldest first. */
  async listTransactions(options: CallOptions = {}): Promise<readonly OpenTransaction[]> {
    return this.#transactions.list(callOptions("listTransactions", options).signal);
  }

  /** Aborts an open transaction of any client. Requires the action `admin`. */
  async abortTransaction(id: string, options: CallOptions = {}): Promise<void> {
    return this.#transactions.abort(id, callOptions("abortTransaction", options).signal);
  }

  /** All settings of the cluster. */
  async listSettings(options: CallOptions = {}): Promise<readonly SettingDescription[]> {
    const { signal } = callOptions("listSettings", options);
    return (await this.#call(listSettingsCall(signal))).settings;
  }

  /**
   * Changes settings of the cluster, all or none. A value is a number or a text such as "7d"; null
   * returns a setting to its default. Requires the action `admin`.
   */
  async changeSettings(
    changes: Readonly<Partial<Record<ClusterSettingName, number | string | null>>>,
    options: CallOptions = {},
  ): Promise<void> {
    const { signal } = callOptions("changeSettings", options);
    const values = Object.entries(changes).flatMap(([name, value]) => {
      if (value === undefined) return [];
      // On the wire an empty text is null, and an empty variable must not undo a setting.
      if (value === "") throw new CairnError("malformed", `changeSettings: ${name} is empty`);
      return [[name, value === Number.POSITIVE_INFINITY ? "unlimited" : String(value ?? "")]];
    });
    return this.#call(changeSettingsCall(Object.fromEntries(values), signal));
  }

  /**
   * Makes a restored or copied cluster independent: it copies the offloaded objects that another
   * cluster wrote. Resolves once that has begun; `status().offload` shows the progress. Set `isCopy`
   * if the cluster was started from copies of the other's disks. Requires the action `admin`.
   */
  async adoptObjects(options: CallOptions & { readonly isCopy?: boolean } = {}): Promise<void> {
    const { signal, isCopy } = callOptions("adoptObjects", options, ["isCopy"]);
    return this.#call(adoptObjectsCall(flag("adoptObjects: isCopy", isCopy, false), signal));
  }

  /**
   * The objects that this cluster has uploaded and never listed, as after a crash. With `remove`,
   * those that are not recent are deleted. Requires the action `admin`.
   */
  async findOrphans(options: CallOptions & { readonly remove?: boolean } = {}): Promise<Orphan[]> {
    const given = callOptions("findOrphans", options, ["remove"]);
    const remove = flag("findOrphans: remove", given.remove, false);
    const orphans: Orphan[] = [];
    for (let page = ""; ; ) {
      const found = await this.#call(findOrphansCall({ page, remove }, given.signal));
      orphans.push(...found.orphans);
      page = found.next;
      if (page === "") return orphans;
    }
  }

  /** The consumer group `name`: processes that share the partitions of topics. */
  group(name: string): ConsumerGroup {
    return new ConsumerGroup(name, {
      time: this.#time,
      reads: this.#reads,
      topics: this.#topics,
      call: (call) => this.#call(call),
    });
  }

  /**
   * Appends the dead letters of a topic to the topics that they came from, each once, however often
   * it is called or interrupted. It leaves letters that arrive meanwhile for the next call.
   */
  async replayDeadLetters(topic: TopicName, options: ReplayOptions = {}): Promise<ReplayResult> {
    return new Replay(this.#topics, this.#transactions, topic, options).run();
  }

  /** The consumer groups that this client may use, sorted by name. */
  async listGroups(options: CallOptions = {}): Promise<readonly GroupDescription[]> {
    const { signal } = callOptions("listGroups", options);
    return describeGroups({ call: (call) => this.#call(call) }, "", signal);
  }

  /**
   * The end of the log: the offset that the next record will have. All records that were
   * acknowledged before the call are before it.
   */
  async checkTail(options: CallOptions = {}): Promise<number> {
    const { signal } = callOptions("checkTail", options);
    const { endOffset } = await this.#call(checkTailCall(signal));
    this.#knownEnd = Math.max(this.#knownEnd, endOffset);
    return endOffset;
  }

  /**
   * Stores the position of the consumer `name`: `offset` is the next one that it will read. You
   * need not await each commit; the last call wins. Rejects with "offset-out-of-range" if the log
   * ends before.
   */
  async commitCursor(
    name: string,
    offset: number,
    options: CommitCursorOptions = {},
  ): Promise<void> {
    text("commitCursor: name", name);
    const place = count("commitCursor: offset", offset);
    const {
      expected,
      signal,
      anyOffset,
      ttlMs: ttl,
    } = callOptions("commitCursor", options, ["expected", "anyOffset", "ttlMs"]);
    const ttlMs = maybeCount("commitCursor: ttlMs", ttl) ?? 0;
    // Null means that there must be no cursor.
    const at = expected === null ? null : maybeCount("commitCursor: expected", expected);
    const rest = signal === undefined ? {} : { signal };
    const condition = at === undefined ? {} : { expected: at };
    const call = commitCursorCall(name, place, { ttlMs, ...condition, ...rest });
    const isFree = flag("commitCursor: anyOffset", anyOffset, false);
    // PERF: a consumer commits what it has read, so the end of the log is usually known.
    const isKnown = place <= Math.max(this.#knownEnd, this.#producer.end);
    await this.#call(isFree || isKnown ? call : withinLog(call, place));
  }

  /** The position of the consumer `name`. Rejects with "cursor-not-found" if there is none. */
  async fetchCursor(name: string, options: ReadCursorOptions = {}): Promise<Cursor> {
    text("fetchCursor: name", name);
    return this.#call(fetchCursorCall(name, readCursorOptions("fetchCursor", options)));
  }

  /** All cursors whose names begin with `prefix`, sorted by name. */
  async listCursors(prefix = "", options: ReadCursorOptions = {}): Promise<readonly Cursor[]> {
    text("listCursors: prefix", prefix);
    const given = readCursorOptions("listCursors", options);
    return (await this.#call(listCursorsCall(prefix, given))).cursors;
  }

  /** Deletes a cursor; with `expected`, only if it is at that offset. */
  async deleteCursor(
    name: string,
    options: CallOptions & { readonly expected?: number } = {},
  ): Promise<void> {
    text("deleteCursor: name", name);
    const { expected, signal } = callOptions("deleteCursor", options, ["expected"]);
    const place = maybeCount("deleteCursor: expected", expected);
    return this.#call(deleteCursorCall(name, place, signal));
  }

  /**
   * Fences the log: from now on, appends with another `fencingToken` are refused. An empty token
   * removes the fence. With `expected`, only if that is the current token.
   */
  async fence(
    token: string,
    options: CallOptions & { readonly expected?: string } = {},
  ): Promise<void> {
    text("fence: token", token);
    const { expected, signal } = callOptions("fence", options, ["expected"]);
    return this.#call(fenceCall(token, maybeText("fence: expected", expected), signal));
  }

  /**
   * Deletes all records before the offset `before`, and returns the offset of the first remaining
   * one. Requires the action `admin`.
   */
  async trim(before: number, options: CallOptions = {}): Promise<number> {
    const { signal } = callOptions("trim", options);
    const call = trimCall(count("trim: before", before), signal);
    return (await this.#call(call)).startOffset;
  }

  /** A topic whose values are text. */
  topic(
    name: TopicName,
    options: { readonly codec: "text"; readonly schema?: undefined },
  ): TypedTopic<string>;
  /** A topic whose values are those of the program's own codec. */
  topic<Value>(
    name: TopicName,
    options: { readonly codec: AsyncCodec<Value>; readonly schema?: undefined },
  ): TypedTopic<Value>;
  /** A topic whose values are encoded by a codec, JSON by default, and checked by a schema. */
  topic<Value, Input = Value>(
    name: TopicName,
    options: TypedTopicOptions<Value, Input>,
  ): TypedTopic<Value, Input>;
  /** The same typed topic, on the cluster of this client. */
  topic<Value, Input>(topic: TypedTopic<Value, Input>): TypedTopic<Value, Input>;
  /**
   * A topic, to append to it and read it. It need not exist yet. The same name always returns the
   * same object.
   */
  topic(name: string | Topic): Topic;
  topic(name: TopicName, options?: object): Topic | TypedTopic<unknown> | TypedTopic<string> {
    const topic = this.#topics.get(topicName("topic: name", name));
    // As a callback of `map`, it gets an index.
    if (typeof options === "object" && options !== null) return new TypedTopic(topic, options);
    return name instanceof TypedTopic ? new TypedTopic(topic, name.options) : topic;
  }

  /**
   * Creates a topic. Rejects with "topic-exists" if there is one with this name, or one that
   * differs only by case. Requires the action `admin`, as do changes and deletion.
   */
  async createTopic(name: TopicName, options: CreateTopicOptions = {}): Promise<void> {
    await this.#topics.create(topicName("createTopic: name", name), options);
  }

  /**
   * Changes settings of a topic, or adds partitions to it. Records with a key may then go to
   * another partition than earlier ones with the same key.
   */
  async configureTopic(name: TopicName, options: TopicOptions): Promise<void> {
    await this.#topics.configure(topicName("configureTopic: name", name), options);
  }

  /** Deletes a topic with all its records. */
  async deleteTopic(name: TopicName, options: CallOptions = {}): Promise<void> {
    await this.#topics.delete(topicName("deleteTopic: name", name), options);
  }

  /** The topics that this client may use, sorted by name; `default` is the log itself. */
  async listTopics(options: DescribeOptions = {}): Promise<readonly TopicDescription[]> {
    return this.#topics.list(options);
  }

  /** A topic's partitions and settings. Rejects with "unknown-topic" if there is none. */
  async describeTopic(name: TopicName, options: DescribeOptions = {}): Promise<TopicDescription> {
    return this.#topics.describe(topicName("describeTopic: name", name), options);
  }

  /**
   * Adds, removes or replaces members of the cluster, or changes whether they vote. Resolves once
   * the change is committed, which includes that a new member has caught up. Rejects with
   * "change-refused" if the change is not possible. Requires the action `admin`.
   */
  async changeMembership(change: MembershipChange, options: CallOptions = {}): Promise<void> {
    const { signal } = callOptions("changeMembership", options);
    return this.#call(changeMembershipCall(membershipChange(change), signal));
  }

  /** Makes another voter the leader: the member `to`, or by default the most caught-up one. */
  async transferLeadership(options: CallOptions & { readonly to?: string } = {}): Promise<void> {
    const { to, signal } = callOptions("transferLeadership", options, ["to"]);
    await this.#call(transferCall(maybeText("transferLeadership: to", to), signal));
    await this.#routes.leaderChanged();
  }

  /**
   * Makes the server `name` leave the gossip and stop. This client must have been given its address
   * and no other. Remove the server from the members first.
   */
  async leave(name: string, options: CallOptions = {}): Promise<void> {
    const { signal } = callOptions("leave", options);
    return this.#call(leaveCall(text("leave: name", name), signal));
  }

  /**
   * Marks a failed member as left in the gossip of all members; then remove it from the members.
   * With `prune` gossip does not list it any longer.
   */
  async forceLeave(
    name: string,
    options: CallOptions & { readonly prune?: boolean } = {},
  ): Promise<void> {
    text("forceLeave: name", name);
    const { prune, signal } = callOptions("forceLeave", options, ["prune"]);
    const given = { name, prune: flag("forceLeave: prune", prune, false) };
    return this.#call(forceLeaveCall(given, signal));
  }

  /**
   * Lists or changes the keys with which one server encrypts its gossip, and returns the resulting
   * keys; the first one encrypts. To choose the server, give the client only its address.
   */
  async gossipKeys(
    act: "list" | "install" | "use" | "remove",
    key = "",
    options: CallOptions = {},
  ): Promise<readonly string[]> {
    oneOf("gossipKeys: act", ["list", "install", "use", "remove"], act);
    text("gossipKeys: key", key);
    const { signal } = callOptions("gossipKeys", options);
    return (await this.#call(gossipKeysCall({ act, key }, signal))).keys;
  }

  /**
   * Estimates the round-trip time between two members from their network coordinates. An empty
   * `from` is the server that answers. Rejects with "change-refused" if that server does not
   * gossip, or does not know the coordinates.
   */
  async roundTrip(
    from: string,
    to: string,
    options: CallOptions = {},
  ): Promise<{ readonly from: string; readonly to: string; readonly micros: number }> {
    text("roundTrip: from", from);
    text("roundTrip: to", to);
    const { signal } = callOptions("roundTrip", options);
    return this.#call(roundTripCall({ from, to }, signal));
  }

  /**
   * Sends an event to all members by gossip. Rejects with "change-refused" if that is not possible.
   * Requires the action `admin`.
   */
  async sendEvent(event: GossipEvent, options: CallOptions = {}): Promise<void> {
    const { signal } = callOptions("sendEvent", options);
    const { name, payload } = gossipMessage("sendEvent", event);
    const coalesce = flag("sendEvent: coalesce", event.coalesce, true);
    return this.#call(sendEventCall({ name, payload, coalesce }, signal));
  }

  /**
   * Sends a query to members by gossip, and yields their acknowledgements and answers, between a
   * message "begun" and a message "ended". Throws "change-refused" if that is not possible.
   * Requires the action `admin`.
   */
  query(query: GossipQuery, options: CallOptions = {}): AsyncGenerator<QueryMessage, void> {
    return leavable(options, "query", (signal) => {
      return runQuery(this.#routes, gossipQuery(query), this.#options, signal);
    });
  }

  /** Yields the events and queries that one of the servers receives by gossip from now on. */
  watchEvents(options: CallOptions = {}): AsyncGenerator<WatchMessage, void> {
    return leavable(options, "watchEvents", (signal) => {
      return watchEvents(this.#routes, this.#options, signal);
    });
  }

  /**
   * Copies the log of one of the servers, file by file. The copy includes all records that were
   * acknowledged before the call. It ends without an error only if it is complete; it throws
   * "backup-ended" if the server had to stop it. Requires the action `admin`. With `known`, it
   * leaves out what an earlier backup has; a server of the build 0.1a sends everything.
   */
  backup(
    options: CallOptions & { readonly known?: KnownBackup } = {},
  ): AsyncGenerator<BackupEvent, void, undefined> {
    const begin = (signal: AbortSignal) => this.#backup(signal, knownBackup(options?.known));
    return leavable(options, "backup", begin, ["known"]);
  }

  async *#backup(
    signal: AbortSignal,
    known: KnownBackup,
  ): AsyncGenerator<BackupEvent, void, undefined> {
    // Until the first message, another server may be tried.
    const begun = await this.#retry(this.#routes.toAny(), signal, async (channel, timeoutMs) => {
      const events = readBackup(channel, timeoutMs, signal, known);
      return { first: await events.next(), events };
    });
    if (begun.first.done !== true) yield begun.first.value;
    yield* begun.events;
  }

  /** The state of one of the servers. To choose it, give the client only its address. */
  async status(options: CallOptions = {}): Promise<ServerStatus> {
    return this.#call(statusCall(callOptions("status", options).signal));
  }

  /** The servers of the cluster, and which of them leads. */
  async servers(options: CallOptions = {}): Promise<readonly ServerInfo[]> {
    const { signal } = callOptions("servers", options);
    const site = callSite();
    const asked = this.#retry(this.#routes.toAny(), signal, (channel, timeoutMs) =>
      channel.servers(timeoutMs, signal),
    );
    const list = await asked.catch((error) => {
      throw errorFor(site, error);
    });
    this.#routes.remember(list, true);
    return list.map(({ id, rpcAddr, isLeader }) => ({ id, address: rpcAddr, isLeader }));
  }

  /** Closes the connections. Operations that have not finished reject. */
  close(): void {
    const closed = new CairnError("closed", "the client was closed");
    this.#producer.close(closed);
    this.#routes.close();
    this.#time.end?.();
  }

  /** For `using client = connect(...)`, also with `await`. */
  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #call<Result>(call: Call<Result>): Promise<Result> {
    const site = this.#open < CALL_SITES_MAX ? callSite() : null;
    this.#open++;
    try {
      if (call.changes === undefined) return await this.#perform(call, {});
      return await this.#ordered.run(call.changes, call, this.#options);
    } catch (error) {
      throw errorFor(site, error);
    } finally {
      this.#open--;
    }
  }

  #perform<Result>(call: Call<Result>, attempts: Attempts): Promise<Result> {
    const { leader, signal, isRead = false, isRepeatable, attempt } = call;
    const route = leader ? this.#routes.toLeader() : this.#routes.toAny();
    const attemptThere = async (channel: Channel, timeoutMs: number) => {
      const result = await attempt(channel, timeoutMs, signal);
      if (leader && !isRead) this.#routes.succeeded(channel);
      return result;
    };
    return this.#retry(route, signal, attemptThere, { ...attempts, isRead, isRepeatable });
  }

  /**
   * Retries after failures that may be temporary. A call that is not repeatable is retried only if
   * it was certainly not carried out.
   */
  async #retry<Result>(
    route: Route,
    signal: AbortSignal | undefined,
    attempt: (channel: Channel, timeoutMs: number) => Promise<Result>,
    { isRepeatable = true, isRead = true, deadline: given, failed }: Attempts = {},
  ): Promise<Result> {
    const { timeoutMs, graceMs, attemptTimeoutMs } = this.#options;
    const deadline = given ?? this.#time.now() + timeoutMs;
    const leftMs = () => {
      return Math.max(1, Math.min(attemptTimeoutMs, deadline + graceMs - this.#time.now()));
    };
    let isInDoubt = false;
    const cancelled = () => {
      const error = aborted(signal as AbortSignal);
      return isInDoubt ? possiblyDone(error) : error;
    };
    const isOver = () => this.#time.now() >= deadline;
    for (let isFirst = true; ; isFirst = false) {
      if (isAborted(signal)) throw cancelled();
      try {
        await this.#routes.checked(leftMs(), signal);
        return await attempt(route.next(), leftMs());
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (isFirst && (isOver() || hasTimedOut(signal))) route.timedOut();
        const remedy = remedyOf(error);
        isInDoubt ||= !isRead && mayBeDone(error);
        if (remedy === "give-up") throw isInDoubt ? possiblyDone(error) : error;
        if (isAborted(signal)) throw cancelled();
        if (remedy === "retry-in-doubt" && !isRepeatable) throw inDoubt(error);
        failed?.(isInDoubt ? possiblyDone(error) : error);
        if (!isOver()) {
          await unlessAborted(route.failed(error, leftMs()), signal).catch((failure) => {
            throw isAborted(signal) ? cancelled() : failure;
          });
        }
        if (!isOver()) continue;
        const reason = this.#routes.explained(error);
        throw isInDoubt ? possiblyDone(reason) : reason;
      }
    }
  }
}

brand(CairnClient, "CairnClient");
