// Samples members, topics, groups and transactions for the console, and keeps their recent history. It asks the
// cluster only while a page is open, and all pages share one sample.

import { statusCall } from "../client/calls.ts";
import {
  type CairnClient,
  type ConnectOptions,
  connect,
  type OffloadSizes,
  type ServerStatus,
  type TopicDescription,
} from "../client/client.ts";
import { Channel } from "../client/connection/channel.ts";
import { helpersOf, type StateLookup } from "../client/groups/group-helpers.ts";
import { kindOfLag } from "../core/base/dead-letters.ts";
import { compareStalls, type GroupStall } from "../core/base/group-stalls.ts";
import { type ClusterFinding, findingOf, mergeFindings } from "../core/base/problems.ts";
import { isUnfinished } from "../core/entries/topics.ts";
import {
  countWaiting,
  describeReason,
  listProcesses,
  measureLag,
} from "../terminal/effects/group-facts.ts";
import { problemsOfMember } from "../terminal/notation/member-problems.ts";
import type {
  ClusterDetails,
  GroupRow,
  LettersRow,
  MemberRow,
  Series,
  StallRow,
  TopicOverview,
} from "./view/model.ts";

const SAMPLE_MS = 1500;
/** A sample is kept this many times as long as it took, so that a large cluster is asked less. */
const REST_FACTOR = 5;
/** Sizes are sampled less often, because the leader must read its disk for them. */
const SIZES_REST_FACTOR = 20;
const WAITING_TOPICS_MAX = 20;
const POINTS_MAX = 300;
const TIMEOUT_MS = 8000;
/** A busy cluster takes seconds to list 10,000 topics, and a retry would only add to its load. */
const ATTEMPT_TIMEOUT_MS = 5000;
const MEMBER_TIMEOUT_MS = 2000;

export class Monitor {
  readonly client: CairnClient;
  readonly cluster = sampled(() => this.#cluster(), 0);
  readonly topics = sampled(() => this.#topics());
  readonly groups = sampled(() => this.#groups());
  readonly access = sampled(() => this.client.listAccess());
  readonly transactions = sampled(() => this.client.listTransactions());
  throughput: Series = [];
  letters: readonly LettersRow[] = [];
  lags: ReadonlyMap<string, Series> = new Map();
  readonly #measure = sampled(() => this.#takeSizes(), SIZES_REST_FACTOR);
  readonly #findMembers = sampled(async () => {
    this.#members = (await this.client.status()).members;
  });
  #members: ServerStatus["members"] = [];
  /** The retry topics that this user may not read. */
  readonly deniedTopics: Set<string> = new Set();
  /** By topic id. */
  #sized: ReadonlyMap<number, TopicDescription> = new Map();
  /** The codes of the findings to leave out. */
  readonly #hidden: readonly string[];
  /** By topic. */
  readonly #waiting = new Map<string, () => Promise<StateLookup>>();
  readonly #options: ConnectOptions;
  readonly #channels = new Map<string, Channel>();
  /** The sums of the end offsets by topic id, at the last sample. */
  #ends: { readonly atMs: number; readonly byId: ReadonlyMap<number, number> } | null = null;

  constructor(
    { from: _, ...options }: ConnectOptions & { readonly from?: string },
    hidden: readonly string[] = [],
  ) {
    this.#hidden = hidden;
    this.#options = options;
    this.client = connect({
      ...options,
      timeoutMs: TIMEOUT_MS,
      attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
    });
  }

  close(): void {
    this.client.destroy();
    for (const channel of this.#channels.values()) channel.close();
  }

  /** The bytes of a topic's partitions when they were last measured. No page waits for them. */
  sizesOf(topicId: number): readonly (number | null)[] {
    this.#measure().catch(() => undefined);
    return this.#sized.get(topicId)?.partitions.map(({ sizeBytes }) => sizeBytes ?? null) ?? [];
  }

  /** From the same measurement: the bytes before packing. */
  recordSizesOf(topicId: number): readonly (number | null)[] {
    return this.#sized.get(topicId)?.partitions.map((each) => each.recordBytes ?? null) ?? [];
  }

  /** From the same measurement; null for a topic that does not offload. */
  offloadSizesOf(topicId: number): OffloadSizes | null {
    return this.#sized.get(topicId)?.offloadSizes ?? null;
  }

  /** Samples which retries or dead letters of a topic wait. */
  statesIn(topic: string): Promise<StateLookup> {
    if (this.#waiting.size > WAITING_TOPICS_MAX) this.#waiting.clear();
    const sample =
      this.#waiting.get(topic) ?? sampled(() => helpersOf(this.client).readStates(topic));
    this.#waiting.set(topic, sample);
    return sample();
  }

  async #takeSizes(): Promise<void> {
    const topics = await this.client.listTopics({ sizes: true, unfinished: true });
    this.#sized = new Map(topics.map((topic) => [topic.id, topic]));
  }

  /**
   * Gets each member's status. It uses the last known members, so an outage shows without waiting for
   * the client's retries.
   */
  async #cluster(): Promise<ClusterDetails> {
    const finding = this.#findMembers();
    if (this.#members.length === 0) await finding;
    else finding.catch(() => undefined);
    const members = this.#members;
    const statuses = await Promise.all(members.map(({ address }) => this.#askStatus(address)));
    const answers = statuses.filter((status) => status !== null);
    // Hides a backup check that is still running, because a later status has its result.
    const hidden = [...this.#hidden, "backup-unchecked"];
    const found = answers
      .flatMap(({ findings }) => findings)
      .filter(({ code }) => !hidden.includes(code));
    const problems = answers.flatMap((status) => [...problemsOfMember(status)]);
    return {
      members: members.map((member, at) => describeMember(member, statuses[at] ?? null)),
      findings: mergeFindings([...findLostMajority(members, answers), ...problems, ...found]),
      limits: (answers.find(({ role }) => role === "leader") ?? answers[0])?.limits ?? null,
    };
  }

  #askStatus(address: string): Promise<ServerStatus | null> {
    const channel = this.#channels.getOrInsertComputed(
      address,
      () => new Channel(address, this.#options.credentials ?? null),
    );
    return statusCall(undefined)
      .attempt(channel, MEMBER_TIMEOUT_MS)
      .catch(() => null);
  }

  async #topics(): Promise<readonly (TopicOverview & { readonly id: number })[]> {
    const topics = await this.client.listTopics({ unfinished: true });
    const before = this.#ends;
    const ends = { atMs: performance.now(), byId: new Map<number, number>() };
    this.#ends = ends;
    let total = 0;
    const rows = topics.map(({ id, name, partitions, settings }) => {
      const end = sum(partitions, ({ endOffset }) => endOffset);
      ends.byId.set(id, end);
      const added = Math.max(0, end - (before?.byId.get(id) ?? 0));
      const rate = before === null ? 0 : (added * 1000) / (ends.atMs - before.atMs);
      total += rate;
      return {
        id,
        name,
        partitions: partitions.length,
        records: end - sum(partitions, ({ startOffset }) => startOffset),
        recordsPerSecond: Math.round(rate),
        ...(isUnfinished({ settings }) && { isUnfinished: true }),
      };
    });
    if (before !== null) this.throughput = extended(this.throughput, Math.round(total));
    return rows;
  }

  async #groups(): Promise<readonly GroupRow[]> {
    const letters: LettersRow[] = [];
    const found: { readonly row: GroupRow; readonly stall: GroupStall | undefined }[] = [];
    for await (const group of this.client.iterateGroups()) {
      const { name, positions, stall } = group;
      const only = (kind: ReturnType<typeof kindOfLag>) =>
        positions.filter(({ topic }) => kindOfLag(name, topic) === kind);
      const dead = only("dead-letters");
      if (dead[0] !== undefined) {
        letters.push({ topic: dead[0].topic, waiting: sum(dead, measureLag) });
        continue;
      }
      let retries = 0;
      for (const position of only("retries"))
        retries += await countWaiting(this.client, position, this.deniedTopics);
      const row = {
        name,
        members: listProcesses(group).length,
        lag: sum(only("records"), measureLag),
        ...(retries > 0 && { retries }),
        ...(stall && { stall: showStall(stall) }),
      };
      found.push({ row, stall });
    }
    const rows = found.sort((a, b) => compareStalls(a.stall, b.stall)).map(({ row }) => row);
    this.letters = letters.filter(({ waiting }) => waiting > 0);
    this.lags = new Map(
      rows.map(({ name, lag }) => [name, extended(this.lags.get(name) ?? [], lag)]),
    );
    return rows;
  }
}

export function showStall(stall: GroupStall): StallRow {
  const { topic, partition, sinceMs, isStuck } = stall;
  return { topic, partition, sinceMs, isStuck, why: describeReason(stall) };
}

/** Voters that only the console cannot reach leave the others a leader. */
function findLostMajority(
  members: ServerStatus["members"],
  answers: readonly ServerStatus[],
): ClusterFinding[] {
  const voters = members.filter(({ standing }) => standing === "voter").map(({ name }) => name);
  const gone = voters.filter((name) => !answers.some((status) => status.name === name));
  const isLeaderless = answers.length > 0 && answers.every(({ leader }) => leader === "");
  const isLost = isLeaderless && gone.length > 0 && 2 * gone.length >= voters.length;
  return isLost ? [findingOf("majority-lost", gone)] : [];
}

function describeMember(
  { name, address }: ServerStatus["members"][number],
  status: ServerStatus | null,
): MemberRow {
  if (status === null)
    return { name, address, role: "", storeBytes: null, freeBytes: null, trouble: "no answer" };
  const { role, disk, version, kafkaListeners } = status;
  // Shows only the codes here. The findings have the texts and remedies.
  const codes = new Set([...problemsOfMember(status)].map(({ code }) => code.replaceAll("-", " ")));
  // A member that does not measure its free space reports 0.
  const [storeBytes, freeBytes] = [disk?.storeBytes ?? null, disk?.freeBytes || null];
  const trouble = [...codes].join(", ");
  return { name, address, role, storeBytes, freeBytes, trouble, version, kafkaListeners };
}

/**
 * Caches the result of `take`, longer if it is slow. It backs off only after two slow calls in a row,
 * because a single one has probably waited out an outage.
 */
export function sampled<Result>(
  take: () => Promise<Result>,
  restFactor = REST_FACTOR,
): () => Promise<Result> {
  let latest: Promise<Result>;
  let [expiresMs, tookMs] = [0, 0];
  return () => {
    const beganMs = performance.now();
    if (beganMs < expiresMs) return latest;
    expiresMs = Infinity;
    latest = take();
    const keep = (ms: number): void => {
      expiresMs = beganMs + Math.max(SAMPLE_MS, Math.min(ms, tookMs) * restFactor);
      tookMs = ms;
    };
    latest.then(
      () => keep(performance.now() - beganMs),
      () => keep(0),
    );
    return latest;
  };
}

function extended(series: Series, value: number): Series {
  return [...series.slice(1 - POINTS_MAX), [Date.now() / 1000, value]];
}

function sum<Item>(items: readonly Item[], amountOf: (item: Item) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0);
}
