// Copies one topic: creates it at the target, passes its settings on, and runs the copies of its
// partitions. It never deletes a topic, so that a mistake at the source does not destroy the copy.

import { isDeepStrictEqual } from "node:util";
import { CairnError, type TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC, MESSAGE_BYTES_MAX, type TopicSettings } from "../core/entries/topics.ts";
import { pause } from "./clock.ts";
import { DeletionWatch } from "./deletions.ts";
import { Origins } from "./origins.ts";
import { PartitionCopy, type TopicPair } from "./partition-copy.ts";
import type { Described, MirrorSession } from "./session.ts";
import { MirrorError, mirrored } from "./side.ts";
import { chooseSaferSettings } from "./target-settings.ts";
import { TopicCursors } from "./topic-cursors.ts";

const KEEP_ALL = { cleanup: "delete", retentionMs: null, retentionBytes: null } as const;

export class MirroredTopic {
  readonly #session: MirrorSession;
  readonly #pair: TopicPair;
  readonly #cursors: TopicCursors;
  /** The source has described its topic at this time or later. */
  readonly #describedMs: number;
  #partitions: readonly PartitionCopy[];
  /** Once the target has the records of this description, the copy was complete at that time. */
  #goal: Described | null = null;
  /** The settings of the target's topic. */
  #settings: Partial<TopicSettings>;

  private constructor(
    session: MirrorSession,
    pair: TopicPair,
    cursors: TopicCursors,
    describedMs: number,
  ) {
    this.#session = session;
    this.#pair = pair;
    this.#cursors = cursors;
    this.#describedMs = describedMs;
    this.#settings = pair.to.settings;
    this.#partitions = this.#makePartitions();
  }

  static async open(session: MirrorSession, name: string): Promise<MirroredTopic> {
    const { source, target, clock } = session;
    const describedMs = clock.wallNow();
    const from = await source.describeAgain({ name });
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
    const origins = new Origins(session, from, to);
    await origins.check();
    const cursors = await TopicCursors.open(session, from, to);
    const deletions = new DeletionWatch(session, cursors.completions(), from);
    await deletions.begin(cursors.old.completeMs ?? describedMs);
    if (cursors.old.lackOrigins) await origins.passOn();
    await cursors.old.deleteUnused();
    const lookMs = Math.min(session.pollMs, deletions.everyMs / 2);
    const pair = { from, to, origins, deletions, lookMs, isContinued: cursors.isContinued };
    const copy = new MirroredTopic(session, pair, cursors, describedMs);
    if (to.partitions.length < from.partitions.length) await copy.#grow(from.partitions.length);
    return copy;
  }

  get targetId(): number {
    return this.#pair.to.id;
  }

  #makePartitions(): PartitionCopy[] {
    const marks = this.#cursors.bookmarks();
    return marks.map((mark, nth) => new PartitionCopy(this.#session, this.#pair, nth, mark));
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
      // A failed append has used up its epoch.
      this.#partitions = this.#makePartitions();
      await this.#withoutCompaction(larger, () => this.#copyUpTo(from, signal));
    }
    if (from.name === DEFAULT_TOPIC) return;
    await this.#pair.deletions.completed(this.#describedMs);
    // Only now is it certain that the source is the right one.
    const safer = chooseSaferSettings(await this.#readSettings(), from.settings);
    await this.#configure({ ...from.settings, ...safer });
    this.#reportKept(safer);
  }

  /** Copies new records until `stop` is aborted. `polled` describes the source's topic. */
  async follow(polled: () => Described, stop: AbortController): Promise<void> {
    const { signal } = stop;
    const session = this.#session;
    const latest = () => (this.#goal ?? polled()).topic;
    while (session.streamsLeft < this.#partitions.length) {
      await this.#look(polled, signal);
      await this.#copyUpTo(latest(), signal);
    }
    session.streamsLeft -= this.#partitions.length;
    const keepLooking = async () => {
      for (;;) await this.#look(polled, signal);
    };
    const tasks = [keepLooking(), ...this.#partitions.map((each) => each.follow(latest, signal))];
    try {
      await Promise.all(tasks);
    } finally {
      stop.abort();
      await Promise.allSettled(tasks);
      session.streamsLeft += this.#partitions.length;
    }
  }

  /** Pauses, and keeps the time at which the copy was last complete recent. */
  async #look(polled: () => Described, signal: AbortSignal): Promise<void> {
    const { source, clock } = this.#session;
    const { from, deletions, lookMs } = this.#pair;
    await pause(clock, lookMs, signal);
    signal.throwIfAborted();
    // A poll is recent enough unless tombstones are short-lived.
    if (this.#goal === null && deletions.isDue)
      this.#goal = { atMs: clock.wallNow(), topic: await source.describeAgain(from) };
    else if (polled().atMs > deletions.completeMs) this.#goal ??= polled();
    if (this.#goal === null) return;
    const { atMs, topic } = this.#goal;
    if (!this.#partitions.every((partition) => partition.hasReached(topic))) return;
    this.#goal = null;
    await deletions.completed(atMs);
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
