// OLD DATA 0.8: reads the cursors of that release and of earlier ones. Their mirrors appended in epoch
// 0, so these cursors give a partition's position until a later epoch has appended. Only then are they
// deleted, because such a mirror may still run.
//
//   TOPIC/into/CLUSTER    the id of the target's topic; CLUSTER is the id of the source
//   TOPIC/ID/complete     the time up to which a compacted topic was copied
//   LOG                   the source offset at which the copy began
//   LOG/skipped           how many source offsets since then have no sequence number
//   LOG/after/SEQUENCE    the next source offset, once the target has so many records
//   LOG/at/SEQUENCE       the same for a compacted topic, noted when the target had that many
//   LOG/done              a source offset before which nothing is left to copy
//   LOG/first/HASH        the offset of the first record
//   LOG/last/HASH         the offset of a recent one
//   LOG/of/CLUSTER        what 0.1b wrote for `into`
//
// LOG is TOPIC/ID/PARTITION, with the id of the source's topic. For the default topic it is TOPIC.

import type { Cursor, TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { Positions, type Sample } from "./positions.ts";
import type { Side } from "./side.ts";

/** The keys of a partition, but for its base. */
const OF_LOG = /^\/(skipped|done|(after|at|first|last|of)\/[^/]+)$/;
/** The keys of a named topic that have the id of the source's. */
const OF_SOURCE = /^\/\d+\//;

export class OldTopicCursors {
  readonly #target: Side;
  readonly #from: TopicDescription;
  readonly #prefix: string;
  readonly #positions: Positions;
  readonly #cursors: readonly Cursor[];

  /** `cursors` are all that begin with the topic's `prefix`. */
  constructor(target: Side, prefix: string, from: TopicDescription, cursors: readonly Cursor[]) {
    const isOld = (key: string) =>
      key.startsWith("/into/") || (from.name === DEFAULT_TOPIC ? OF_LOG : OF_SOURCE).test(key);
    this.#target = target;
    this.#from = from;
    this.#prefix = prefix;
    this.#cursors = cursors.filter(
      ({ name }) => name.startsWith(prefix) && isOld(name.slice(prefix.length)),
    );
    this.#positions = new Positions(target, prefix, this.#cursors);
  }

  /** Deletes them if they describe a topic that the target has deleted. Resolves with whether it did. */
  async deleteOutdated(to: TopicDescription): Promise<boolean> {
    // 0.1b did not store the id, but its cursors are younger than their topic.
    const into = this.#cursors.find(({ name }) => name.startsWith(`${this.#prefix}/into/`));
    const proof = into ?? this.#cursors.find(({ timestampMs }) => timestampMs < to.createdMs);
    if (proof === undefined || (into !== undefined && into.offset >= to.id)) return false;
    // The proof goes last, so that the next process finishes this after a crash.
    for (const { name } of [...this.#cursors.filter((each) => each !== proof), proof])
      await this.#positions.delete(name.slice(this.#prefix.length));
    return true;
  }

  /** The ids of the clusters from which the topic was copied. */
  get sources(): string[] {
    return this.#keys.flatMap((key) => /\/(?:into|of)\/([^/]+)$/.exec(key)?.[1] ?? []);
  }

  /** Whether 0.1b has written them, which noted no origins. */
  get lackOrigins(): boolean {
    return this.#keys.some((key) => key.includes("/of/"));
  }

  /** When the copy was last complete, or else when it began. Undefined if there are no cursors. */
  get completeMs(): number | undefined {
    const start = `${this.#prefix}/${this.#from.id}/`;
    const left = this.#cursors.filter(
      ({ name }) => name.startsWith(start) && this.#has(name.slice(this.#prefix.length)),
    );
    const beganMs =
      left.length === 0 ? undefined : Math.min(...left.map((each) => each.timestampMs));
    return this.#positions.get(`/${this.#from.id}/complete`) ?? beganMs;
  }

  /** Deletes those of earlier source topics of this name. Resolves with whether there were any. */
  async deleteReplaced(): Promise<boolean> {
    const keys = this.#keys.filter((key) => Number.parseInt(key.slice(1), 10) < this.#from.id);
    for (const key of keys) await this.#positions.delete(key);
    return keys.length > 0;
  }

  /** Deletes those of the whole topic once no partition has any. Call it when new cursors say the same. */
  async deleteUnused(): Promise<void> {
    const keys = this.#keys;
    if (!keys.every((key) => key.startsWith("/into/") || key.endsWith("/complete"))) return;
    for (const key of keys) await this.#positions.delete(key);
  }

  bookmark(partition: number): OldBookmark {
    const isDefault = this.#from.name === DEFAULT_TOPIC;
    const prefix = isDefault ? this.#prefix : `${this.#prefix}/${this.#from.id}/${partition}`;
    return new OldBookmark(new Positions(this.#target, prefix, []), isDefault);
  }

  get #keys(): string[] {
    return this.#positions.under("/").map(([key]) => `/${key}`);
  }

  #has(key: string): boolean {
    return this.#positions.get(key) !== undefined;
  }
}

export class OldBookmark {
  readonly #positions: Positions;
  /** The base of the default topic stays, because it is still the cursor of `--begin`. */
  readonly #keepsBase: boolean;

  constructor(positions: Positions, keepsBase: boolean) {
    this.#positions = positions;
    this.#keepsBase = keepsBase;
  }

  reload(): Promise<void> {
    return this.#positions.reload();
  }

  get samples(): Sample[] {
    const stored = [...this.#under("/first/"), ...this.#under("/last/")];
    return stored.map(([hash, offset]) => ({ hash, offset }));
  }

  get hasCopied(): boolean {
    return this.#under("/last/").length > 0;
  }

  /** The next source offset if the producer has this many records in epoch 0. */
  findNext(sequence: number): number | undefined {
    const positions = this.#positions;
    const base = positions.get("");
    if (base === undefined) return undefined;
    const notes = positions.under("/at/").filter(([count]) => Number(count) <= sequence);
    const [latest] = notes.sort(([a], [b]) => Number(b) - Number(a));
    // A late instance may have stored the last record of a deleted copy, so a count is worth more.
    const lasts = sequence === 0 ? positions.under("/last/") : [];
    return Math.max(
      base + (positions.get("/skipped") ?? 0) + sequence,
      positions.get(`/after/${sequence}`) ?? 0,
      latest === undefined ? 0 : latest[1] + sequence - Number(latest[0]),
      positions.get("/done") ?? 0,
      ...lasts.map(([, offset]) => offset + 1),
    );
  }

  async delete(): Promise<void> {
    const keys = this.#positions.under("/").map(([key]) => `/${key}`);
    for (const key of keys) if (OF_LOG.test(key)) await this.#positions.delete(key);
    if (!this.#keepsBase) await this.#positions.delete("");
  }

  /** Without a base, the others are left over from a deleted copy. */
  #under(start: string): [string, number][] {
    return this.#positions.get("") === undefined ? [] : this.#positions.under(start);
  }
}
