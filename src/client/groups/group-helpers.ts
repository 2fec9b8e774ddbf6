// Deletes, trims and resets with regard to a group's helpers: its retry topics, its dead letters, and
// their count and progress. Nodes know nothing of these links, which are only names. So the client
// removes finished retries with their group, corrects the count, and says what becomes of waiting work.

import type { GroupSummary } from "../../api/proto/generated/messages.ts";
import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import { PROGRESS_SUFFIX, parseRetryTopic, waitingGroupOf } from "../../core/base/dead-letters.ts";
import { plural } from "../../core/base/encoding/counts.ts";
import { within } from "../abort-signals.ts";
import { type Call, callOf } from "../calls.ts";
import { updateCount } from "../dead-letters/letter-count.ts";
import { originOf } from "../dead-letters/letter-headers.ts";
import {
  type LetterOutcome,
  type LetterPlace,
  LetterProgress,
} from "../dead-letters/letter-progress.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { emitProcessWarning } from "../process-warning.ts";
import type { Removal, TopicRecord } from "../topics.ts";
import { isRetry, ownerOf, trimFinished } from "../workers/retry-topics.ts";
import {
  findGroup,
  type GroupClient,
  listGroupPages,
  offsetsIn,
  setOffsetsCall,
} from "./remote-group.ts";

type Until = { readonly signal?: AbortSignal };
/** Returns the offset before which a change affects a partition. */
type EndOf = (partition: number) => number;
/** Returns the state of a retry or dead letter. "settled" means that it no longer waits, for an unknown reason. */
export type StateLookup = (place: LetterPlace) => "waiting" | "settled" | LetterOutcome;

interface RemovalPlan {
  readonly effects: readonly string[];
  /** Whether the effects are certain, so that the call needs `force`. */
  readonly isLoss?: boolean;
  /** The topic of dead letters whose count changes. */
  readonly recounted?: string;
}

const WHOLE: EndOf = () => Infinity;
const NO_EFFECTS: RemovalPlan = { effects: [] };
/** A topic that cannot be read can still be deleted, after this time. */
const PLAN_MS = 5000;
/** Counting retries reads them, and ends at either limit. */
const COUNTED_RECORDS_MAX = 10_000;
const COUNTED_BYTES_MAX = 16 * 1024 * 1024;
const DENIED_MAX = 10_000;
const NAMES_MAX = 5;

const byOwner = new WeakMap<object, GroupHelpers>();

/** Returns the helpers of a CairnClient, for the commands and the console. They are not public. */
export function helpersOf(owner: object): GroupHelpers {
  return byOwner.get(owner) as GroupHelpers;
}

export class GroupHelpers {
  readonly client: GroupClient;
  /** The topics whose count this client may not see. Trims do not ask again, because denials raise an alert. */
  readonly #denied = new Set<string>();
  /** Reports an effect of a change that was made. */
  warn = (effect: string): void => emitProcessWarning("CAIRN_WAITING_WORK", effect);

  constructor(client: GroupClient, owner?: object) {
    this.client = client;
    if (owner !== undefined) byOwner.set(owner, this);
  }

  /** Returns a copy with another `warn`. */
  reportingTo(warn: (effect: string) => void): GroupHelpers {
    return Object.assign(new GroupHelpers(this.client), { warn });
  }

  /** Returns what has become of the records of a retry topic or a topic of dead letters. */
  async readStates(topic: string): Promise<StateLookup> {
    if (parseRetryTopic(topic) !== null) {
      const next = offsetsIn((await this.#ownerOf(topic, {}))?.offsets ?? [], topic);
      return ({ partition, offset }) => (offset >= (next[partition] ?? 0) ? "waiting" : "settled");
    }
    const progress = await this.#progressOf(topic, {});
    return (place) =>
      progress.isWaiting(place) ? "waiting" : (progress.findOutcome(place) ?? "settled");
  }

  // ---- groups ----

  /** Trims finished retries first, because only the group's offsets tell them from waiting ones. */
  async deleteGroup(name: string, signal: AbortSignal | undefined): Promise<void> {
    const until = untilOf(signal);
    const group = await orElse(findGroup(this.client, name, signal), undefined);
    const effects: string[] = [];
    if (group?.members.length === 0) {
      effects.push(...(await this.#effectsOfDeleting(group, until)));
      for (const topic of retryTopicsOf(group)) {
        if (!(await orElse(this.#beginsWith(topic, isRetry, until), false))) continue;
        const described = await orElse(this.client.topics.describe(topic, until), null);
        if (described === null) continue;
        await trimFinished(this.client, described, group.offsets, signal).catch((error) => {
          if (error.code !== "permission-denied") throw error;
          const harm = `a new group ${name} would repeat the finished retries in ${topic}`;
          effects.push(`${harm}, which cannot be trimmed: ${error.message}`);
        });
      }
    }
    const rest = { signal, leader: true, isRepeatable: false };
    await this.client.call(callOf(RPC.DeleteGroup, { group: name }, rest));
    for (const effect of effects) this.warn(effect);
  }

  /** Returns the warnings of `deleteGroup`, and names the topics that it leaves. */
  async predictGroupDeletion(name: string): Promise<string[]> {
    const group = await orElse(findGroup(this.client, name), undefined);
    if (group === undefined || group.members.length > 0) return [];
    return [...(await this.#effectsOfDeleting(group, {})), ...leftBehind(retryTopicsOf(group))];
  }

  async #effectsOfDeleting(group: GroupSummary, until: Until): Promise<string[]> {
    const fate = `a new group ${group.name} runs what waits there, unless you delete that topic`;
    const effects = await this.#describeRetries(retryTopicsOf(group), fate, until);
    const topic = group.topics.find((name) => waitingGroupOf(name) === group.name);
    const letters = topic && (await orElse(this.#countLetters(topic, WHOLE, until), null));
    if (!letters) return effects;
    const harm = "which the console and the alert miss until a worker or a replay counts again";
    return [...effects, `${topic} keeps ${letters}, ${harm}`];
  }

  /** Sets a group's offsets in a topic. The group that counts letters gets the right ones instead. */
  async reset(
    name: string,
    topic: string,
    next: readonly (number | undefined)[],
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const until = untilOf(signal);
    if (name === waitingGroupOf(topic) && (await orElse(this.#hasLetters(topic, until), false))) {
      await updateCount(this.client, topic, until);
      const remedy = "to lower the count, replay, discard or trim them";
      this.warn(`${name} counts the letters that wait, and was set to their number; ${remedy}`);
      return;
    }
    const effects = await orElse(this.#effectsOfReset(name, topic, next, until), []);
    await this.client.call(setOffsetsCall(name, topic, next, signal));
    for (const effect of effects) this.warn(effect);
  }

  /** Returns the warnings of `reset`. */
  predictReset(
    name: string,
    topic: string,
    next: readonly (number | undefined)[],
  ): Promise<string[]> {
    return orElse(this.#effectsOfReset(name, topic, next, {}), []);
  }

  async #effectsOfReset(
    name: string,
    topic: string,
    next: readonly (number | undefined)[],
    until: Until,
  ): Promise<string[]> {
    if (parseRetryTopic(topic)?.owner === ownerOf(name)) {
      const skipped = await this.#countRetries(topic, (partition) => next[partition] ?? 0, until);
      return skipped === null ? [] : [`this reset skips ${skipped} in ${topic}`];
    }
    const group = await findGroup(this.client, name, until.signal);
    const topics = group === undefined ? [] : retryTopicsOf(group).filter(isRetryOf(topic));
    const fate = "what waits there still runs, unless you reset the group to the end of that topic";
    return this.#describeRetries(topics, fate, until);
  }

  // ---- topics ----

  /** Makes a call that deletes or trims a topic. */
  async remove<Result>(removal: Removal, call: Call<Result>): Promise<Result> {
    const until = untilOf(call.signal);
    let plan: RemovalPlan | undefined;
    // The plan is part of the call, so that a later creation of the topic cannot overtake the deletion.
    const attempt: Call<Result>["attempt"] = async (...given) => {
      plan ??= await this.#plan(removal, until);
      if (plan.isLoss && !removal.force)
        throw new CairnError(
          "change-refused",
          `${plan.effects.join()}; if you mean that, pass force: true`,
        );
      return call.attempt(...given);
    };
    const result = await this.client.call({ ...call, attempt });
    if (!removal.force) for (const effect of plan?.effects ?? []) this.warn(effect);
    if (plan?.recounted !== undefined) await updateCount(this.client, plan.recounted, until);
    return result;
  }

  /** Says which waiting work `remove` would delete. */
  async predictRemoval(removal: Removal): Promise<readonly string[]> {
    return (await this.#plan(removal, {})).effects;
  }

  /**
   * Like `predictRemoval`, and also names what the deletion leaves behind. That lists all topics, so
   * `remove` skips it.
   */
  async predictTopicDeletion(topic: string): Promise<string[]> {
    const effects = await this.predictRemoval({ topic });
    const all = await this.#topicNames();
    const retries = all.filter(isRetryOf(topic));
    const fate = `what waits there still runs, or becomes a dead letter if ${topic} is created again`;
    const counter = await orElse(findGroup(this.client, waitingGroupOf(topic)), undefined);
    return [
      ...effects,
      ...(await orElse(this.#describeUsers(topic), [])),
      ...(await this.#describeRetries(retries, fate, {})),
      ...leftBehind([...retries, ...all.filter((name) => name === topic + PROGRESS_SUFFIX)]),
      ...(counter === undefined ? [] : [`this leaves the group ${counter.name}`]),
    ];
  }

  /** Names the running groups that read a topic, and the topics in which its dead letters wait. */
  async #describeUsers(source: string): Promise<string[]> {
    const [readers, effects]: [string[], string[]] = [[], []];
    for await (const page of listGroupPages(this.client, "", undefined)) {
      for (const { name, members, topics } of page.groups) {
        const isReader = members.some((member) => member.topics.includes(source));
        // A large group is on several pages.
        if (isReader && readers.at(-1) !== name) readers.push(name);
        const dead = topics.find((topic) => topic !== source && waitingGroupOf(topic) === name);
        if (dead !== undefined && (await orElse(this.#holdsLettersFrom(source, dead), false)))
          effects.push(`dead letters of ${source} wait in ${dead}; a replay needs their source`);
      }
    }
    if (readers.length === 0) return effects;
    const more = readers.length > NAMES_MAX ? ` and ${readers.length - NAMES_MAX} more` : "";
    return [
      `running groups read ${source}: ${readers.slice(0, NAMES_MAX).join(", ")}${more}`,
      ...effects,
    ];
  }

  /** Whether letters from `source` wait in `dead`. It reads no more of them than a count does. */
  async #holdsLettersFrom(source: string, dead: string): Promise<boolean> {
    const progress = await this.#progressOf(dead, {});
    const from = progress.letters.partitions.map((_, partition) => progress.nextOf(partition));
    const options = {
      from,
      limit: COUNTED_RECORDS_MAX,
      ifTrimmed: "earliest",
      ifHeld: "end",
    } as const;
    let bytes = 0;
    for await (const record of this.client.topics.get(dead).read(options)) {
      if (progress.isWaiting(record) && originOf(record)?.topic === source) return true;
      bytes += record.value.length;
      if (bytes >= COUNTED_BYTES_MAX) break;
    }
    return false;
  }

  /** Names the retries of all groups that outlast a trim of their source. */
  async describeRetriesOf(source: string): Promise<string[]> {
    const retries = (await this.#topicNames()).filter(isRetryOf(source));
    return this.#describeRetries(retries, "what waits there still runs", {});
  }

  #plan(removal: Removal, until: Until): Promise<RemovalPlan> {
    return within(PLAN_MS, until.signal, (signal) => this.#examine(removal, { signal }));
  }

  async #examine({ topic, trim }: Removal, until: Until): Promise<RemovalPlan> {
    const endOf: EndOf = trim ? (each) => (each === trim.partition ? trim.before : 0) : WHOLE;
    const lossOf = async (counting: Promise<string | null>): Promise<RemovalPlan> => {
      const unknown = "an unknown number of waiting records";
      const what = await orElse(counting, unknown);
      if (what === null) return NO_EFFECTS;
      return { effects: [`this deletes ${what} in ${topic}`], isLoss: what !== unknown };
    };
    if (parseRetryTopic(topic) !== null) return lossOf(this.#countRetries(topic, endOf, until));
    if (topic.endsWith(PROGRESS_SUFFIX)) {
      const letters = topic.slice(0, -PROGRESS_SUFFIX.length);
      if (!(await orElse(this.#hasLetters(letters, until), false))) return NO_EFFECTS;
      const harm = `the letters in ${letters} that were replayed or discarded wait again`;
      if (trim === undefined) {
        const isLoss = await orElse(
          this.#beginsWith(topic, () => true, until),
          false,
        );
        return { effects: [`without ${topic}, ${harm}`], isLoss, recounted: letters };
      }
      const remedy = "compaction keeps it small; to replay everything again, delete it";
      throw new CairnError("change-refused", `a trim of ${topic} would make ${harm}; ${remedy}`);
    }
    if (trim !== undefined && this.#denied.has(topic)) return NO_EFFECTS;
    if (!(await orElse(this.#hasCounter(topic, until), false))) return NO_EFFECTS;
    const plan = await lossOf(this.#countLetters(topic, endOf, until));
    const isRecounted = trim && (await orElse(this.#hasLetters(topic, until), false));
    return isRecounted ? { ...plan, recounted: topic } : plan;
  }

  async #hasCounter(topic: string, { signal }: Until): Promise<boolean> {
    try {
      return (await findGroup(this.client, waitingGroupOf(topic), signal)) !== undefined;
    } catch (error) {
      const isDenied = (error as CairnError).code === "permission-denied";
      if (isDenied && this.#denied.size < DENIED_MAX) this.#denied.add(topic);
      throw error;
    }
  }

  async #topicNames(): Promise<string[]> {
    return (await orElse(this.client.topics.list({}), [])).map(({ name }) => name);
  }

  // ---- counting ----

  async #describeRetries(topics: readonly string[], fate: string, until: Until): Promise<string[]> {
    const effects: string[] = [];
    for (const topic of topics) {
      const retries = await orElse(this.#countRetries(topic, WHOLE, until), null);
      if (retries !== null) effects.push(`${topic} keeps ${retries}; ${fate}`);
    }
    return effects;
  }

  /** Returns a text such as "2 waiting retries", or null. Offsets would count transaction markers, too. */
  async #countRetries(name: string, endOf: EndOf, until: Until): Promise<string | null> {
    const next = offsetsIn((await this.#ownerOf(name, until))?.offsets ?? [], name);
    const { partitions } = await this.client.topics.describe(name, until);
    let [count, bytes] = [0, 0];
    const text = () => plural(count, "waiting retry", "waiting retries");
    for (const [partition, { startOffset, endOffset }] of partitions.entries()) {
      const from = Math.max(startOffset, next[partition] ?? 0);
      if (from >= Math.min(endOffset, endOf(partition))) continue;
      const options = { partition, from, ifTrimmed: "earliest", ifHeld: "end", ...until } as const;
      for await (const { offset, value } of this.client.topics.get(name).read(options)) {
        if (offset >= endOf(partition)) break;
        if (count >= COUNTED_RECORDS_MAX || bytes >= COUNTED_BYTES_MAX)
          return `more than ${text()}`;
        count++;
        bytes += value.length;
      }
    }
    return count === 0 ? null : text();
  }

  /** Returns a text such as "2 waiting dead letters", or null. */
  async #countLetters(name: string, endOf: EndOf, until: Until): Promise<string | null> {
    const progress = await this.#progressOf(name, until);
    let count = 0;
    for (const [partition, { endOffset }] of progress.letters.partitions.entries())
      count += await progress.countLetters(partition, Math.min(endOffset, endOf(partition)));
    return count === 0 ? null : plural(count, "waiting dead letter");
  }

  #hasLetters(name: string, until: Until): Promise<boolean> {
    return this.#beginsWith(name, (record) => originOf(record) !== null, until);
  }

  /** Looks at a topic's first record, because a program's own topics and groups may have such names. */
  async #beginsWith(
    name: string,
    matches: (record: TopicRecord) => boolean,
    until: Until,
  ): Promise<boolean> {
    const options = { limit: 1, ifTrimmed: "earliest", ifHeld: "end", ...until } as const;
    for await (const record of this.client.topics.get(name).read(options)) return matches(record);
    return false;
  }

  async #progressOf(name: string, until: Until): Promise<LetterProgress> {
    const letters: TopicDescription = await this.client.topics.describe(name, until);
    const progress = new LetterProgress(this.client, letters, until);
    await progress.open(false);
    return progress;
  }

  /** Finds the group of a retry topic, whose name may have only a hash of the group's. */
  async #ownerOf(topic: string, { signal }: Until): Promise<GroupSummary | undefined> {
    const owner = parseRetryTopic(topic)?.owner ?? "";
    const named = await orElse(findGroup(this.client, owner, signal), undefined);
    if (named !== undefined) return named;
    for await (const page of listGroupPages(this.client, "", signal)) {
      const hashed = page.groups.find(({ name }) => ownerOf(name) === owner);
      if (hashed !== undefined) return findGroup(this.client, hashed.name, signal);
    }
    return undefined;
  }
}

function retryTopicsOf({ name, topics }: GroupSummary): string[] {
  return topics.filter((topic) => parseRetryTopic(topic)?.owner === ownerOf(name));
}

function isRetryOf(source: string): (topic: string) => boolean {
  return (topic) => parseRetryTopic(topic)?.source === source;
}

function leftBehind(topics: readonly string[]): string[] {
  if (topics.length === 0) return [];
  return [`this leaves the topic${topics.length === 1 ? "" : "s"} ${topics.join(", ")}`];
}

function untilOf(signal: AbortSignal | undefined): Until {
  return signal === undefined ? {} : { signal };
}

/**
 * Replaces a look-up that is refused: a change needs no right to see the helpers, and reports a missing
 * topic or group itself. If the cluster is out of reach, the change is not sent.
 */
function orElse<Value, Other>(lookUp: Promise<Value>, otherwise: Other): Promise<Value | Other> {
  return lookUp.catch((error) => {
    if (!(error instanceof CairnError)) throw error;
    if (remedyOf(error) === "give-up") return otherwise;
    throw new CairnError(error.code, error.message, {
      facts: { ...error.facts, sent: "no" },
      cause: error,
    });
  });
}
