// Samples members, topics, groups and transactions for the console, and keeps their recent history. It asks the
// cluster only while a page is open, and all pages share one sample.

import { statusCall } from "../client/calls.ts";
import {
  type CairnClient,
  type ConnectOptions,
  connect,
  type GroupPosition,
  type OffloadSizes,
  type TopicDescription,
} from "../client/client.ts";
import { Channel } from "../client/connection/channel.ts";
import { helpersOf, type WaitingTest } from "../client/groups/group-helpers.ts";
import { kindOfLag } from "../core/base/dead-letters.ts";
import { type ClusterFinding, mergeFindings } from "../core/base/problems.ts";
import { isUnfinished } from "../core/entries/topics.ts";
import { problemsOfMember } from "../terminal/notation/member-problems.ts";
import type {
  ClusterDetails,
  GroupRow,
  LettersRow,
  MemberRow,
  Series,
  TopicRow,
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
  readonly cluster = sampled(() => this.#cluster());
  readonly topics = sampled(() => this.#topics());
  readonly groups = sampled(() => this.#groups());
  readonly access = sampled(() => this.client.listAccess());
  readonly transactions = sampled(() => this.client.listTransactions());
  throughput: Series = [];
  letters: readonly LettersRow[] = [];
  lags: ReadonlyMap<string, Series> = new Map();
  readonly #measure = sampled(() => this.#takeSizes(), SIZES_REST_FACTOR);
  /** By topic id. */
  #sized: ReadonlyMap<number, TopicDescription> = new Map();
  /** The codes of the findings to leave out. */
  readonly #hidden: readonly string[];
  /** By topic. */
  readonly #waiting = new Map<string, () => Promise<WaitingTest>>();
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
    this.client.close();
    for (const channel of this.#channels.values()) channel.close();
  }

  /** The bytes of a topic's partitions when they were last measured. No page waits for them. */
  sizesOf(topicId: number): readonly (number | null)[] {
    void this.#measure();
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
  waitingIn(topic: string): Promise<WaitingTest> {
    if (this.#waiting.size > WAITING_TOPICS_MAX) this.#waiting.clear();
    const sample =
      this.#waiting.get(topic) ?? sampled(() => helpersOf(this.client).waitingIn(topic));
    this.#waiting.set(topic, sample);
    return sample();
  }

  async #takeSizes(): Promise<void> {
    const topics = await this.client.listTopics({ sizes: true, unfinished: true }).catch(() => []);
    this.#sized = new Map(topics.map((topic) => [topic.id, topic]));
  }

  async #cluster(): Promise<ClusterDetails> {
    const { members, limits } = await this.client.status();
    const found = members.map((): ClusterFinding[] => []);
    const rows = members.map(({ name, address }, at) => this.#member(name, address, found[at]));
    return { members: await Promise.all(rows), limits, findings: mergeFindings(found.flat()) };
  }

  /** Adds the member's findings to `found`. */
  async #member(name: string, address: string, found: ClusterFinding[] = []): Promise<MemberRow> {
    const channel =
      this.#channels.get(address) ?? new Channel(address, this.#options.credentials ?? null);
    this.#channels.set(address, channel);
    const status = await statusCall(undefined)
      .attempt(channel, MEMBER_TIMEOUT_MS)
      .catch(() => null);
    if (status === null)
      return { name, address, role: "", storeBytes: null, freeBytes: null, trouble: "no answer" };
    const { role, disk, version, kafkaListeners } = status;
    // A check that still runs is no problem here: a later status has its result.
    const hidden = [...this.#hidden, "backup-unchecked"];
    found.push(...status.findings.filter(({ code }) => !hidden.includes(code)));
    const trouble = [...problemsOfMember(status, [])]
      .map(({ what, remedy }) => `${what}: ${remedy}`)
      .join("; ");
    // A member that does not measure its free space reports 0.
    const [storeBytes, freeBytes] = [disk?.storeBytes ?? null, disk?.freeBytes || null];
    return { name, address, role, storeBytes, freeBytes, trouble, version, kafkaListeners };
  }

  async #topics(): Promise<readonly (TopicRow & { readonly id: number })[]> {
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
    const rows: GroupRow[] = [];
    for await (const { name, members, positions } of this.client.iterateGroups()) {
      const only = (kind: ReturnType<typeof kindOfLag>) =>
        positions.filter(({ topic }) => kindOfLag(name, topic) === kind);
      const retries = sum(only("retries"), lagOf);
      const dead = only("dead-letters");
      if (dead[0] !== undefined) letters.push({ topic: dead[0].topic, waiting: sum(dead, lagOf) });
      else
        rows.push({
          name,
          members: members.length,
          lag: sum(only("records"), lagOf),
          ...(retries > 0 && { retries }),
        });
    }
    this.letters = letters.filter(({ waiting }) => waiting > 0);
    this.lags = new Map(
      rows.map(({ name, lag }) => [name, extended(this.lags.get(name) ?? [], lag)]),
    );
    return rows;
  }
}

export function lagOf({ offset, startOffset, endOffset }: GroupPosition): number {
  return Math.max(0, endOffset - Math.max(startOffset, offset ?? 0));
}

function sampled<Result>(
  take: () => Promise<Result>,
  restFactor = REST_FACTOR,
): () => Promise<Result> {
  let latest: Promise<Result>;
  let expiresMs = 0;
  return () => {
    const beganMs = performance.now();
    if (beganMs < expiresMs) return latest;
    expiresMs = Infinity;
    latest = take();
    const keepFor = (ms: number): void => {
      expiresMs = beganMs + Math.max(SAMPLE_MS, ms);
    };
    latest.then(
      () => keepFor((performance.now() - beganMs) * restFactor),
      () => keepFor(0),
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
