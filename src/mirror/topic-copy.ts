// Copies one topic: creates it at the target, passes its settings on, and runs the copies of its
// partitions. It never deletes a topic, so that a mistake at the source does not destroy the copy.

import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { CairnError, type Cursor, type TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC, MESSAGE_BYTES_MAX, type TopicSettings } from "../core/entries/topics.ts";
import { DeletionWatch } from "./deletions.ts";
import { Origins } from "./origins.ts";
import { PartitionCopy, restoredError, type TopicPair } from "./partition-copy.ts";
import { Positions, topicPrefix } from "./positions.ts";
import type { Session } from "./session.ts";
import { MirrorError, mirrored } from "./side.ts";
import { chooseSaferSettings } from "./target-settings.ts";

const KEEP_ALL = { cleanup: "delete", retentionMs: null, retentionBytes: null } as const;

export class TopicCopy {
  readonly #session: Session;
  readonly #pair: Omit<TopicPair, "deletions">;
  /** Set by `#prepare`. */
  #deletions!: DeletionWatch;
  readonly #prefix: string;
  #partitions: readonly PartitionCopy[] = [];
  /** The settings of the target's topic. */
  #settings: Partial<TopicSettings>;

  private constructor(session: Session, from: TopicDescription, to: TopicDescription) {
    this.#session = session;
    this.#pair = { from, to, origins: new Origins(session, from, to) };
    this.#prefix = topicPrefix(session.name, from.name);
    this.#settings = to.settings;
  }

  static async open(session: Session, name: string): Promise<TopicCopy> {
    const { source, target } = session;
    const describedMs = Date.now();
    const from = await source.call(async () => {
      const found = await source.topic(name);
      if (found === null) throw new CairnError("topic-deleted", "the topic was deleted");
      return found;
    });
    const to =
      (await target.topic(name)) ??
      (await target.call(async (client) => {
        const { settings, partitions } = from;
        try {
          await client.createTopic(name, { settings, partitions: partitions.length });
        } catch (error) {
          // Another instance may have created it.
          const isTaken = error instanceof CairnError && error.code === "topic-exists";
          if (!isTaken || (await target.topic(name)) === null) throw error;
        }
        return mirrored(await client.describeTopic(name));
      }));
    const copy = new TopicCopy(session, from, to);
    await copy.#prepare(describedMs);
    return copy;
  }

  get targetId(): number {
    return this.#pair.to.id;
  }

  get renewAtMs(): number {
    return this.#deletions.renewAtMs;
  }

  async #prepare(describedMs: number): Promise<void> {
    const { target, sourceId, sourceIds } = this.#session;
    const { from, to, origins } = this.#pair;
    await origins.check();
    const cursors = await this.#validCursors();
    const topic = new Positions(target, this.#prefix, cursors);
    const logs = from.partitions.map((_, partition) => {
      if (from.name === DEFAULT_TOPIC) return topic;
      return new Positions(target, `${this.#prefix}/${from.id}/${partition}`, cursors);
    });
    const earlier = logs.flatMap((log) => log.under("/of/"));
    for (const [id] of [...topic.under("/into/"), ...earlier]) {
      if (!sourceIds.includes(id)) throw restoredError(from.name, `the copy is of cluster ${id}`);
    }
    await topic.set(`/into/${sourceId}`, to.id);
    if (earlier.length > 0) await origins.passOn();
    for (const log of logs) await log.delete(`/of/${sourceId}`);
    if (from.name !== DEFAULT_TOPIC) await this.#forgetReplaced(topic);
    if (to.partitions.length < logs.length) await this.#grow(logs.length);
    this.#deletions = new DeletionWatch(topic, from, describedMs);
    const pair = { ...this.#pair, deletions: this.#deletions };
    this.#partitions = logs.map((log, n) => new PartitionCopy(this.#session, pair, n, log));
  }

  /**
   * Adds partitions at the target, with compaction paused. Kafka's API lets a compacted source grow,
   * and records keep their partition.
   */
  #grow(partitions: number): Promise<void> {
    const { name } = this.#pair.to;
    return this.#withoutCompaction({}, () =>
      this.#session.target.call((client) => client.configureTopic(name, { partitions })),
    );
  }

  /** Runs `work` with `more` settings and with compaction paused at the target. Retention does not begin meanwhile. */
  async #withoutCompaction(more: Partial<TopicSettings>, work: () => Promise<void>): Promise<void> {
    const before = await this.#readSettings();
    await this.#configure({ ...before, ...more, ...(before.cleanup !== "delete" && KEEP_ALL) });
    try {
      await work();
    } finally {
      await this.#configure(before);
    }
  }

  /** The topic's cursors. If they describe a topic that the target has deleted, they go, too. */
  async #validCursors(): Promise<readonly Cursor[]> {
    const { target } = this.#session;
    const { to } = this.#pair;
    if (to.name === DEFAULT_TOPIC) return target.cursors(this.#prefix);
    const cursors = await target.cursors(`${this.#prefix}/`);
    // OLD DATA 0.1b: it did not store the id, but its cursors are younger than their topic.
    const into = cursors.find(({ name }) => name.startsWith(`${this.#prefix}/into/`));
    const proof = into ?? cursors.find(({ timestampMs }) => timestampMs < to.createdMs);
    if (proof === undefined || into?.offset === to.id) return cursors;
    this.#notice("target-replaced", "target: the topic was deleted; copying it from its start");
    // The proof goes last, so that the next process finishes this after a crash.
    for (const { name } of cursors) if (name !== proof.name) await target.delete(name);
    await target.delete(proof.name);
    return [];
  }

  /** Deletes the positions in earlier source topics of this name: a cluster has few cursors. */
  async #forgetReplaced(topic: Positions): Promise<void> {
    const old = topic.under("/").filter(([key]) => Number.parseInt(key, 10) < this.#pair.from.id);
    if (old.length === 0) return;
    const what = "source: the topic was replaced; its records follow the old ones in the copy";
    this.#notice("source-replaced", `${what}; to give up the old records, delete it at the target`);
    for (const [key] of old) await topic.delete(`/${key}`);
  }

  /** Copies the records that the source has now, and its settings. */
  async catchUp(signal: AbortSignal): Promise<void> {
    const { from } = this.#pair;
    try {
      await this.#copyUpTo(from, signal);
    } catch (error) {
      if (!isRecordRefused(error) || from.name === DEFAULT_TOPIC) throw error;
      // Records can be older than the rules that their topic has today, and Kafka's limit counts
      // compressed bytes.
      const larger = { recordBytesMax: MESSAGE_BYTES_MAX };
      await this.#withoutCompaction(larger, () => this.#copyUpTo(from, signal));
    }
    if (from.name === DEFAULT_TOPIC) return;
    await this.#deletions.completed();
    // Only now is it certain that the source is the right one.
    const safer = chooseSaferSettings(await this.#readSettings(), from.settings);
    await this.#configure({ ...from.settings, ...safer });
    this.#reportKept(safer);
  }

  /** Copies new records until `stop` is aborted. `latest` describes the source's topic. */
  async follow(latest: () => TopicDescription, stop: AbortController): Promise<void> {
    const { signal } = stop;
    const session = this.#session;
    while (session.streamsLeft < this.#partitions.length) {
      await pause(session.pollMs, undefined, { signal });
      await this.#copyUpTo(latest(), signal);
    }
    session.streamsLeft -= this.#partitions.length;
    const streams = this.#partitions.map((partition) => partition.copy(true, signal));
    try {
      await Promise.all(streams);
    } finally {
      stop.abort();
      await Promise.allSettled(streams);
      session.streamsLeft += this.#partitions.length;
    }
  }

  /** A partition that fails does not stop the others. */
  async #copyUpTo(topic: TopicDescription, signal: AbortSignal): Promise<void> {
    const copies = this.#partitions.map((partition) => partition.catchUp(topic, signal));
    await Promise.allSettled(copies);
    await Promise.all(copies);
  }

  #reportKept(safer: Partial<TopicSettings>): void {
    const { name, settings } = this.#pair.from;
    const kept = Object.entries(safer).map(([key, value]) => {
      const given = settings[key as keyof TopicSettings];
      return `${key} is ${value ?? "unlimited"}, not ${given ?? "unlimited"} as at the source`;
    });
    if (kept.length === 0) return;
    const remedy = `if that is wanted, run \`cairn topics configure ${name}\` at the target`;
    const why = "the mirror never makes a topic delete sooner";
    this.#notice("target-keeps", `target: ${kept.join("; ")}, because ${why}; ${remedy}`);
  }

  /** Reads the target's settings again: another instance may have had compaction paused at the last look. */
  async #readSettings(): Promise<Partial<TopicSettings>> {
    const topic = await this.#session.target.topic(this.#pair.to.name);
    this.#settings = topic?.settings ?? this.#settings;
    return this.#settings;
  }

  async #configure(settings: Partial<TopicSettings>): Promise<void> {
    if (isDeepStrictEqual(settings, this.#settings)) return;
    const { name } = this.#pair.to;
    await this.#session.target.call((client) => client.configureTopic(name, { settings }));
    this.#settings = settings;
  }

  #notice(code: string, message: string): void {
    this.#session.notice({ topic: this.#pair.from.name, code, message });
  }
}

/** The target refused a record for its size, or because it has no key. */
function isRecordRefused(error: unknown): boolean {
  if (!(error instanceof MirrorError) || error.side !== "target") return false;
  return error.code === "record-too-large" || error.code === "malformed";
}
