// Returns dead letters to the groups that failed, each once, or discards one. The progress changes in the
// transaction that appends the records, and only if no other replay has changed it.
//
// A letter's headers come from whoever may write to its topic, but a replay has the operator's rights.
// So a header never chooses the target by itself.

import { createHash, randomUUID } from "node:crypto";
import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { parseRetryTopic, type RetryTopic } from "../../core/base/dead-letters.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { explainAccessCall, listAccess } from "../access.ts";
import {
  callOptions,
  count,
  flag,
  maybeCount,
  type RecordInput,
  type TopicName,
  topicName,
  wrong,
} from "../arguments.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { type GroupClient, listGroupsCall } from "../groups/remote-group.ts";
import { emitProcessWarning } from "../process-warning.ts";
import { recordFrom } from "../reads/reader.ts";
import { outsideSpans } from "../record-traces.ts";
import type { TopicRecord, Topics } from "../topics.ts";
import type { Transaction } from "../transactions/transaction.ts";
import type { Transactions } from "../transactions/transactions.ts";
import { creationOf, ownerOf, replayTopicName, retryOf } from "../workers/retry-topics.ts";
import { updateCount } from "./letter-count.ts";
import {
  earlierOffsetOf,
  identityOf,
  type LetterOrigin,
  originOf,
  restored,
} from "./letter-headers.ts";
import { type LetterOutcome, type LetterPlace, LetterProgress } from "./letter-progress.ts";

/** The options of `replayDeadLetters`. */
export interface ReplayOptions {
  /**
   * Append each record to the topic and partition that it came from, where every reader gets it as a
   * new record. Default false: only the group that failed gets it, through its retry topic
   * `GROUP.retry-0s.SOURCE`. Not with `to` or `group`.
   */
  readonly allGroups?: boolean;
  /**
   * Append all records to this topic instead. A retry topic gets only the letters of its own group
   * and source.
   */
  readonly to?: TopicName;
  /** Replay only the letters of this group. The others keep waiting. Not with `to`. */
  readonly group?: string;
  /**
   * The topics that letters may name as their source, if the cluster has access control. The letters
   * of `NAME-dead` may always name `NAME`.
   */
  readonly allowTopics?: readonly TopicName[];
  /** Pass over letters that cannot be replayed, for good. Default: reject at the first one. */
  readonly skipRefused?: boolean;
  /**
   * Replay at most this many letters, from the start of each partition in turn. The others keep waiting.
   * Letters that `skipRefused` passes over count, and duplicates do not. Default: all.
   */
  readonly limit?: number | undefined;
  /**
   * Replay only the letters before these offsets, one for each partition. Give a dry run and its replay
   * the same, so that letters which arrive between them keep waiting. Default: the present ends.
   */
  readonly before?: readonly number[] | undefined;
  /**
   * Only count, and change nothing. It also counts topics that `allowTopics` lacks. Default false.
   */
  readonly dryRun?: boolean;
  /** Aborting it makes the call reject with "cancelled". */
  readonly signal?: AbortSignal;
}

/** The place of a letter in the topic of dead letters. */
export interface LetterOptions {
  /** The letter's own offset, not that of the record that failed. */
  readonly offset: number;
  /** Needed if that topic has several partitions. */
  readonly partition?: number | undefined;
  /** Aborting it makes the call reject with "cancelled". */
  readonly signal?: AbortSignal;
}

/** What a replay has done. */
export interface ReplayResult {
  /** How many records were appended, by topic. */
  readonly replayed: Readonly<Record<string, number>>;
  /** Letters that were passed over because an earlier one of this replay was for the same record. */
  readonly duplicates: number;
  /** Letters that were passed over because of `skipRefused`. */
  readonly refused: number;
  /** Letters that still wait, if any: they are beyond `limit`, or are not for that `group` or retry topic. */
  readonly left?: number;
  /** For each partition of dead letters, the offset at which the next replay begins. */
  readonly next: readonly number[];
}

interface Letter {
  readonly record: TopicRecord;
  /** What the target gets. */
  readonly copy: RecordInput;
  /** Null if the record does not say where it came from. */
  readonly origin: LetterOrigin | null;
  /** The target. Null if the record does not say enough to find it. */
  readonly topic: string | null;
  readonly partition: number | undefined;
  readonly isDuplicate: boolean;
  /** The key for deduplication: equal for letters of the same record and target, unless their `partitionId` differs. */
  readonly identity: string;
  readonly partitionId: number | undefined;
}

const OPTIONS = {
  replayDeadLetters: [
    "allGroups",
    "to",
    "group",
    "allowTopics",
    "skipRefused",
    "limit",
    "before",
    "dryRun",
  ],
  retryDeadLetter: ["offset", "partition", "allGroups", "to", "group", "allowTopics"],
  discardDeadLetter: ["offset", "partition"],
} as const;
/** How errors name the option. The console has another name for it. */
export const ALL_GROUPS = "allGroups: true or --all-groups";
const TO_ALL = `${ALL_GROUPS} appends it to its source, for every reader`;
const CHUNK_RECORDS_MAX = 500;
const CHUNK_BYTES_MAX = 1024 * 1024;
/** A replay that is killed holds back the readers of its target for this long. */
const TIMEOUT_MS = 10_000;
/** Duplicates are recognised among this many letters. */
const IDENTITIES_MAX = 100_000;
/**
 * The errors that concern one letter or its topic. Any other ends the replay, even with `skipRefused`.
 * So does "change-refused": that letter only needs an option, and must not be skipped permanently.
 */
const REFUSALS: ReadonlySet<string> = new Set([
  "change-refused",
  "malformed",
  "record-too-large",
  "unknown-topic",
  "unknown-partition",
]);

export class Replay {
  readonly #topics: Topics;
  readonly #transactions: Transactions;
  readonly #name: string;
  readonly #client: GroupClient;
  readonly #call: keyof typeof OPTIONS;
  readonly #to: string | undefined;
  readonly #group: string | undefined;
  /** Whether each letter goes to the retry topic of the group that failed. */
  readonly #isForGroup: boolean;
  /** The topics that a group reads, by its name. */
  readonly #topicsRead = new Map<string, readonly string[]>();
  readonly #allowed: ReadonlySet<string>;
  #hasAccessControl: boolean | undefined;
  readonly #skipsRefused: boolean;
  readonly #limit: number;
  readonly #before: readonly number[] | undefined;
  /** How many letters count against the limit. */
  #tried = 0;
  readonly #isDry: boolean;
  readonly #until: { readonly signal?: AbortSignal };
  readonly #targets = new Map<string, TopicDescription>();
  /** Set by `#open`. */
  #progress!: LetterProgress;
  /** The known partition ids of the letters that were settled, by identity. */
  readonly #identities = new Map<string, number[]>();
  readonly #replayed = new Map<string, number>();
  #duplicates = 0;
  #refused = 0;
  /** By partition: how many letters were left for other replays. The progress must not pass those. */
  readonly #left = new Map<number, number>();

  constructor(
    client: GroupClient,
    call: keyof typeof OPTIONS,
    from: TopicName,
    options: ReplayOptions & Partial<LetterOptions>,
  ) {
    const given = callOptions(call, options, OPTIONS[call]);
    this.#client = client;
    this.#call = call;
    this.#topics = client.topics;
    this.#transactions = client.transactions;
    this.#name = topicName(`${call}: topic`, from);
    this.#to = given.to === undefined ? undefined : topicName(`${call}: to`, given.to);
    if (this.#to === this.#name) throw wrong(`${call}: to`, "another topic", this.#to);
    this.#group = given.group;
    if (this.#group !== undefined && (typeof this.#group !== "string" || this.#to !== undefined))
      throw wrong(`${call}: group`, "the name of a group, without `to`", this.#group);
    const allGroups = flag(`${call}: allGroups`, given.allGroups, false);
    if (allGroups && (this.#to ?? this.#group) !== undefined)
      throw wrong(`${call}: allGroups`, "neither `to` nor `group` beside it", allGroups);
    this.#isForGroup = !allGroups && this.#to === undefined;
    const allowed = given.allowTopics ?? [];
    if (!Array.isArray(allowed)) throw wrong(`${call}: allowTopics`, "a list", allowed);
    this.#allowed = new Set(allowed.map((topic) => topicName(`${call}: allowTopics`, topic)));
    this.#skipsRefused = flag(`${call}: skipRefused`, given.skipRefused, false);
    this.#limit = maybeCount(`${call}: limit`, given.limit) ?? Infinity;
    if (this.#limit < 1) throw wrong(`${call}: limit`, "1 or more", given.limit);
    if (given.before !== undefined && !Array.isArray(given.before))
      throw wrong(`${call}: before`, "a list of offsets", given.before);
    this.#before = given.before?.map((offset) => count(`${call}: before`, offset));
    this.#isDry = flag(`${call}: dryRun`, given.dryRun, false);
    this.#until = given.signal === undefined ? {} : { signal: given.signal };
  }

  /** Letters that arrive meanwhile are left, so that a record which fails again causes no loop. */
  async run(): Promise<ReplayResult> {
    const letters = await this.#topics.describe(this.#name, this.#until);
    const { partitions } = letters;
    await this.#open(letters);
    try {
      for (const [partition, { startOffset, endOffset }] of partitions.entries()) {
        this.#warnOfMissed(partition, startOffset);
        const end = Math.min(endOffset, this.#before ? (this.#before[partition] ?? 0) : Infinity);
        while (!(await this.#replayPartition(partition, end))) await this.#progress.read();
      }
    } catch (error) {
      if (!this.#isDry && REFUSALS.has((error as CairnError).code))
        await updateCount(this.#client, this.#name, this.#until);
      throw error;
    }
    if (!this.#isDry) await updateCount(this.#client, this.#name, this.#until);
    const left = [...this.#left.values()].reduce((sum, each) => sum + each, 0);
    return {
      replayed: Object.fromEntries(this.#replayed),
      duplicates: this.#duplicates,
      refused: this.#refused,
      ...(left > 0 && { left }),
      next: partitions.map((_, partition) => this.#progress.nextOf(partition)),
    };
  }

  /** Retries or discards one letter. False if it does not wait any more. */
  async settle(options: LetterOptions): Promise<boolean> {
    const offset = count(`${this.#call}: offset`, options?.offset);
    const partition = maybeCount(`${this.#call}: partition`, options.partition);
    const letters = await this.#topics.describe(this.#name, this.#until);
    if (partition === undefined && letters.partitions.length > 1) {
      const what = `the topic ${this.#name} has ${letters.partitions.length} partitions: choose one`;
      throw new CairnError("malformed", what);
    }
    const record = await this.#recordAt(partition ?? 0, offset);
    await this.#open(letters);
    const appended: Letter[] = [];
    if (this.#call === "retryDeadLetter") {
      const letter = await this.#letterOf(record, []);
      if (letter === null) {
        const why =
          this.#group === undefined
            ? `${this.#to} is the retry topic of another group or source`
            : `it is no letter of the group ${this.#group}`;
        throw this.#refusal(record, new CairnError("malformed", why));
      }
      await this.#checkTarget(letter).catch((error) =>
        Promise.reject(this.#refusal(record, error)),
      );
      if (letter.isDuplicate) {
        const why = `it is a copy of the letter ${earlierOffsetOf(this.#name, record)}`;
        throw this.#refusal(record, new CairnError("malformed", why));
      }
      appended.push(letter);
    }
    let isSettled = false;
    while (!isSettled && this.#progress.isWaiting(record))
      isSettled = await this.#commit(
        [record],
        appended,
        appended.length > 0 ? "replayed" : "discarded",
      );
    await updateCount(this.#client, this.#name, this.#until);
    return isSettled;
  }

  async #recordAt(partition: number, offset: number): Promise<TopicRecord> {
    const place = { partition, from: offset, limit: 1, ...this.#until };
    for await (const record of this.#topics.get(this.#name).read(place))
      if (record.offset === offset) return record;
    throw new CairnError(
      "offset-out-of-range",
      `${this.#name}/${partition} has no record at offset ${offset}`,
    );
  }

  async #open(letters: TopicDescription): Promise<void> {
    if (this.#to !== undefined) await this.#target(this.#to);
    if (this.#group !== undefined) await this.#findTopicsRead(this.#group);
    this.#progress = new LetterProgress(this.#client, letters, this.#until);
    await this.#progress.open(!this.#isDry);
  }

  /** False if another replay has got ahead of this one. */
  async #replayPartition(partition: number, end: number): Promise<boolean> {
    const from = this.#progress.nextOf(partition);
    this.#left.delete(partition);
    if (from >= end) return true;
    const options = { partition, from, ifTrimmed: "earliest", ...this.#until } as const;
    let chunk: Letter[] = [];
    let [bytes, fresh] = [0, 0];
    for await (const record of this.#topics.get(this.#name).read(options)) {
      if (record.offset >= end) break;
      if (!this.#progress.isWaiting(record)) continue;
      const letter = await this.#letterOf(record, chunk);
      // The read goes on beyond the limit: the next replay would not recognise the duplicates.
      if (letter === null || (this.#tried >= this.#limit && !letter.isDuplicate)) {
        this.#left.set(partition, (this.#left.get(partition) ?? 0) + 1);
        continue;
      }
      const isFull = chunk.length >= CHUNK_RECORDS_MAX || bytes >= CHUNK_BYTES_MAX;
      const isMixed = (letter.topic === DEFAULT_TOPIC) !== (chunk[0]?.topic === DEFAULT_TOPIC);
      if (chunk.length > 0 && (isFull || isMixed)) {
        if (!(await this.#replayChunk(chunk))) return false;
        [chunk, bytes, fresh] = [[], 0, 0];
      }
      chunk.push(letter);
      bytes += record.value.length + (record.key?.length ?? 0);
      for (const header of record.headers ?? []) bytes += header.value.length;
      if (letter.isDuplicate || this.#tried + ++fresh < this.#limit) continue;
      if (!(await this.#replayChunk(chunk))) return false;
      [chunk, bytes, fresh] = [[], 0, 0];
    }
    if (chunk.length > 0 && !(await this.#replayChunk(chunk))) return false;
    // Markers of transactions and deleted letters at the end must not count as waiting for ever.
    const last = { partition, offset: end - 1 };
    return this.#left.has(partition) || !this.#progress.isWaiting(last) || this.#commit([last], []);
  }

  #warnOfMissed(partition: number, startOffset: number): void {
    const missed = this.#progress.countWaiting(partition, 0, startOffset);
    if (missed === 0) return;
    const what = `retention or a trim has deleted up to ${missed} of the letters that waited in ${this.#name}/${partition}`;
    emitProcessWarning("CAIRN_RECORDS_MISSED", what);
  }

  /**
   * Builds a record's letter, with its target and whether it is a duplicate. Duplicates come from a
   * crash before the source's commit, or from two groups that fail with the same target. Null if the
   * letter does not belong in the retry topic.
   */
  async #letterOf(record: TopicRecord, chunk: readonly Letter[]): Promise<Letter | null> {
    const origin = originOf(record);
    const group = this.#isForGroup ? (this.#group ?? failedGroupIn(origin)) : undefined;
    const to = group === undefined ? this.#to : replayTopicName(group, `${origin?.topic}`);
    const retryTopic = parseRetryTopic(to ?? "");
    const copy = retryTopic === null ? restored(record) : retryFor(retryTopic, record, origin);
    if (copy === null) return null;
    const topic = to ?? (this.#isForGroup ? null : (origin?.topic ?? null));
    const [hash, partitionId] = [identityOf(record, origin), origin?.partitionId];
    const identity = `${hash}/${topic}`;
    const isDuplicate =
      this.#hasSeen(identity, partitionId, chunk) || (await this.#isCopy(record, hash));
    const partition = to === undefined ? origin?.partition : undefined;
    return { record, copy, origin, topic, partition, identity, partitionId, isDuplicate };
  }

  /** Looks for an earlier letter of the same record. An id separates only letters that both have one. */
  #hasSeen(identity: string, partitionId: number | undefined, chunk: readonly Letter[]): boolean {
    const settled = this.#identities.get(identity);
    const pending = chunk.filter((other) => other.identity === identity);
    if (settled === undefined && pending.length === 0) return false;
    const ids = [...(settled ?? []), ...pending.flatMap((other) => other.partitionId ?? [])];
    return partitionId === undefined || ids.length === 0 || ids.includes(partitionId);
  }

  /** Whether a replay has put this letter here again for a worker, and the first one stands for both. */
  async #isCopy(record: TopicRecord, identity: string): Promise<boolean> {
    const [{ partition }, offset] = [record, earlierOffsetOf(this.#name, record)];
    if (offset === null) return false;
    try {
      const first = await this.#recordAt(partition, offset);
      return identityOf(first, originOf(first)) === identity;
    } catch (error) {
      if ((error as CairnError).code !== "offset-out-of-range") throw error;
      // It is unknown whether a deleted letter was replayed, and a repeat is better than a loss.
      return false;
    }
  }

  /** Halves a chunk that is refused, so that all letters before the refused one are replayed. */
  async #replayChunk(chunk: readonly Letter[]): Promise<boolean> {
    const { record } = chunk.at(-1) as Letter;
    const records = chunk.map((letter) => letter.record);
    const fresh = chunk.filter(({ isDuplicate }) => !isDuplicate);
    try {
      for (const letter of chunk) await this.#checkTarget(letter);
      if (!(await this.#commit(records, fresh))) return false;
    } catch (error) {
      if (!(error instanceof CairnError && REFUSALS.has(error.code))) throw error;
      const half = chunk.length >> 1;
      if (half > 0)
        return (
          (await this.#replayChunk(chunk.slice(0, half))) && this.#replayChunk(chunk.slice(half))
        );
      if (!this.#skipsRefused || error.code === "change-refused")
        throw this.#refusal(record, error);
      if (!(await this.#commit(records, [], "discarded"))) return false;
      this.#refused++;
      this.#tried += fresh.length;
      return true;
    }
    if (this.#identities.size > IDENTITIES_MAX) this.#identities.clear();
    for (const { identity, partitionId } of chunk) {
      const ids = this.#identities.get(identity) ?? [];
      if (partitionId !== undefined && !ids.includes(partitionId)) ids.push(partitionId);
      this.#identities.set(identity, ids);
    }
    this.#tried += fresh.length;
    for (const { topic } of fresh)
      this.#replayed.set(`${topic}`, (this.#replayed.get(`${topic}`) ?? 0) + 1);
    this.#duplicates += chunk.length - fresh.length;
    return true;
  }

  #refusal({ partition, offset }: TopicRecord, error: CairnError): CairnError {
    const what = `the dead letter ${offset} of ${this.#name}/${partition} cannot be replayed`;
    const facts = {
      ...error.facts,
      topic: this.#name,
      partition: `${partition}`,
      offset: `${offset}`,
    };
    const done = this.#tried > 0 && !this.#isDry ? "; the letters before it were replayed" : "";
    return new CairnError(error.code, `${what}: ${error.message}${done}`, { facts, cause: error });
  }

  async #target(name: string): Promise<TopicDescription> {
    const target = this.#targets.get(name) ?? (await this.#topics.describe(name, this.#until));
    this.#targets.set(name, target);
    return target;
  }

  async #findTopicsRead(group: string): Promise<readonly string[]> {
    const known = this.#topicsRead.get(group);
    if (known !== undefined) return known;
    const { groups } = await this.#client.call(listGroupsCall(group, null, this.#until.signal));
    const topics = groups[0]?.topics ?? [];
    this.#topicsRead.set(group, topics);
    return topics;
  }

  /** Rejects unless the letter may go to its target, and creates a missing retry topic. */
  async #checkTarget({ origin, topic }: Letter): Promise<void> {
    if (this.#to !== undefined) return;
    if (origin === null) throw new CairnError("malformed", "it does not say where it came from");
    const { settings, partitions } = await this.#target(origin.topic);
    if (this.#group === undefined) {
      if (settings.cleanup !== "delete") {
        const why = `the topic ${origin.topic} is compacted, so the record could replace a newer value of its key`;
        const remedy = "to replay anyway, name the group, or that topic as the target";
        throw new CairnError("malformed", `${why}; ${remedy}`);
      }
      await this.#checkAllowed(origin.topic, `${topic}`);
    }
    if (!this.#isForGroup) return;
    if (topic === null || origin.group === undefined)
      throw new CairnError("change-refused", `it does not say which group failed; ${TO_ALL}`);
    await this.#checkGroup(origin.group, origin.topic);
    if (this.#isDry) return;
    await this.#target(topic).catch(async (error: CairnError) => {
      if (error.code !== "unknown-topic") throw error;
      await this.#topics.create(topic, { ...creationOf(partitions.length), ...this.#until });
    });
  }

  /** Rejects if the group would not get the record, so that a forged letter cannot create a retry topic. */
  async #checkGroup(group: string, source: string): Promise<void> {
    const read = await this.#findTopicsRead(group).catch((error: CairnError) => {
      if (error.code !== "group-not-found") throw error;
      return [] as readonly string[];
    });
    if (!read.includes(source)) {
      const why = `the group ${group} does not read ${source}`;
      if (this.#group !== undefined) throw new CairnError("malformed", why);
      throw new CairnError("change-refused", `${why}; start its worker first, or ${TO_ALL}`);
    }
    if (this.#group !== undefined) return;
    const readsRetries = read.some((name) => parseRetryTopic(name)?.owner === ownerOf(group));
    if (readsRetries || !(await this.#isGuarded())) return;
    const why = `the group ${group} has not read ${replayTopicName(group, source)} yet: its workers ran only briefly, or may lack the right to it`;
    const remedy = `run a worker, with the rights of cairn access allow --worker --dead-letter, or name the group with the option group or --group`;
    throw new CairnError("change-refused", `${why}; ${remedy}`);
  }

  /** Rejects a source that the caller has not allowed. A dry run lists targets, so `allowTopics` may name those too. */
  async #checkAllowed(source: string, target: string): Promise<void> {
    const isNamed =
      this.#allowed.has(source) || this.#allowed.has(target) || this.#name === `${source}-dead`;
    if (isNamed || this.#isDry || !(await this.#isGuarded())) return;
    const why = `it names the topic ${source}, and any writer of ${this.#name} can forge that`;
    const remedy = `if you expect letters from there, pass allowTopics: ["${source}"] or --allow-topic ${quoted(source)}`;
    throw new CairnError("change-refused", `${why}; ${remedy}`, { facts: { target: source } });
  }

  /** Whether rights matter: the cluster has access control. */
  async #isGuarded(): Promise<boolean> {
    this.#hasAccessControl ??= await hasAccessControl(this.#client, this.#until.signal);
    return this.#hasAccessControl;
  }

  /** Appends the letters and stores that `settled` wait no more. False if another replay was faster. */
  async #commit(
    settled: readonly LetterPlace[],
    letters: readonly Letter[],
    outcome: LetterOutcome = "replayed",
  ): Promise<boolean> {
    if (this.#isDry) return true;
    const progress = this.#progress;
    await progress.read();
    if (!settled.every((record) => progress.isWaiting(record))) return false;
    const isSingle = this.#call !== "replayDeadLetters";
    const isDefault = letters[0]?.topic === DEFAULT_TOPIC;
    if (isDefault) for (const { record } of letters) await this.#appendToDefault(record, isSingle);
    const hasLeft = settled.some(({ partition }) => this.#left.has(partition));
    const changes = progress.changesFor(settled, isSingle || hasLeft, outcome);
    const condition = { partition: 0, expectedEndOffset: progress.end };
    const mebibytes = letters.reduce((sum, { record }) => sum + record.value.length, 0) >> 20;
    const timeoutMs = TIMEOUT_MS + 1000 * mebibytes;
    const work = async (tx: Transaction) => {
      await tx.topic(progress.name).append(changes, condition);
      const append = ({ copy, topic, partition }: Letter) => {
        const place = partition === undefined ? {} : { partition };
        return tx.topic(`${topic}`).append([copy], place);
      };
      if (!isDefault) await Promise.all(letters.map(append));
    };
    try {
      await outsideSpans(() => this.#transactions.run(work, { timeoutMs, ...this.#until }));
    } catch (error) {
      const { code } = error as CairnError;
      if (code === "end-offset-mismatch") return false;
      // The session remembered a topic of progress that was deleted before this replay began.
      const current =
        code === "topic-deleted" &&
        (await this.#topics.describe(progress.name, this.#until).catch(() => null));
      if (current && current.id === progress.id) return false;
      throw error;
    }
    progress.apply(changes);
    return true;
  }

  /**
   * Transactions cannot append to `default`. With the letter's offset as the epoch of a producer,
   * the cluster recognises the last letter as a retry, and refuses earlier ones as fenced. A single
   * letter has its own producer, because earlier letters may still wait.
   */
  async #appendToDefault(record: TopicRecord, isSingle: boolean): Promise<void> {
    const key = this.#progress.keyOf(record.partition, isSingle ? record.offset : undefined);
    const name = `replay/${this.#progress.id}/${key}`;
    const id = createHash("sha256").update(name).digest().readUIntBE(0, 6) || 1;
    const producer = { id, epoch: record.offset, sequence: 0 };
    const [topic, records] = [this.#topics.get(DEFAULT_TOPIC), [restored(record)]];
    try {
      await outsideSpans(() => topic.appendAs(producer, records, { partition: 0, ...this.#until }));
    } catch (error) {
      if ((error as CairnError).code !== "producer-fenced") throw error;
    }
  }
}

/** Returns the group that has failed, if the letter says enough to become its retry. */
function failedGroupIn(origin: LetterOrigin | null): string | undefined {
  return origin?.offset === undefined || origin.group === "" ? undefined : origin.group;
}

/** The letter as a retry with its original place, and with all its attempts ahead. Null if it is another's. */
function retryFor(
  { owner, source }: RetryTopic,
  letter: TopicRecord,
  origin: LetterOrigin | null,
): RecordInput | null {
  if (origin?.topic !== source) return null;
  const { partition, partitionId, offset, group } = origin;
  if (offset === undefined || group === undefined || ownerOf(group) !== owner) return null;
  const record = recordFrom({ ...restored(letter), offset });
  return retryOf(
    { topic: source, partition, partitionId, record, attempts: 0, delays: 0 },
    "replayed",
  );
}

/** False only if the cluster confirms that a stranger may administer it, so that nobody gains a right. */
async function hasAccessControl(
  client: GroupClient,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const question = { subject: randomUUID(), operation: "admin", object: "cluster" };
  try {
    if (!(await client.call(explainAccessCall(question, signal))).isAllowed) return true;
    return (await listAccess(client, [], signal)).mode !== "off";
  } catch (error) {
    if (error instanceof CairnError && remedyOf(error) === "give-up") return true;
    throw error;
  }
}
