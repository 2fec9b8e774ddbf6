// The cursors of one topic's copy as a whole: which source fills it, and the epochs of its instances.
// It also deletes those of topics that either side has deleted, because a cluster has few cursors.

import type { Cursor, TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { Bookmark } from "./bookmark.ts";
import { OldTopicCursors } from "./old-cursors.ts";
import { findOtherMirrors, Positions, topicPrefix } from "./positions.ts";
import { type Epochs, MirrorProducer } from "./producer.ts";
import { otherMirrorError, restoredError } from "./restored-source.ts";
import type { MirrorSession } from "./session.ts";

export class TopicCursors {
  readonly old: OldTopicCursors;
  readonly #session: MirrorSession;
  readonly #from: TopicDescription;
  readonly #to: TopicDescription;
  readonly #cursors: readonly Cursor[];
  /** The prefix for all copies of topics with this name. */
  readonly #topic: string;
  /** The prefix for this topic of the target. */
  readonly #copy: string;
  /** The id of the first source topic that was copied into it. Set by `claim`. */
  #firstId = 0;

  private constructor(
    session: MirrorSession,
    from: TopicDescription,
    to: TopicDescription,
    cursors: readonly Cursor[],
  ) {
    this.#session = session;
    this.#from = from;
    this.#to = to;
    this.#cursors = cursors;
    this.#topic = topicPrefix(session.name, from.name);
    this.#copy = `${this.#topic}/to/${to.id}`;
    this.old = new OldTopicCursors(session.target, this.#topic, from, cursors);
  }

  /** Rejects if the target's topic is the copy of another source. */
  static async open(
    session: MirrorSession,
    from: TopicDescription,
    to: TopicDescription,
  ): Promise<TopicCursors> {
    const listed = await session.target.cursors(`${topicPrefix(session.name, from.name)}/`);
    const cursors = new TopicCursors(session, from, to, listed);
    await cursors.#forgetDeletedCopies();
    await cursors.#claim();
    await cursors.#forgetReplacedSources();
    return cursors;
  }

  /** Whether the producers have also appended the records of an earlier source topic. */
  get isContinued(): boolean {
    return this.#firstId !== this.#from.id;
  }

  /** The times at which the copy was complete. */
  completions(): Positions {
    return this.#under(`${this.#copy}/${this.#from.id}/complete`);
  }

  /** The bookmark of each partition. They share a new epoch. */
  bookmarks(): Bookmark[] {
    const { target } = this.#session;
    const epochs = this.#makeEpochs();
    const topic = this.#topic.slice("mirror/".length);
    return this.#from.partitions.map((_, partition) => {
      // A new source topic keeps the producers, so that it fences the late appends of the old one.
      const name =
        this.#to.name === DEFAULT_TOPIC ? topic : `${topic}/${this.#firstId}/${partition}`;
      const producer = new MirrorProducer(target, this.#to, partition, name, epochs);
      const positions = new Positions(target, `${this.#copy}/${this.#from.id}/${partition}`, []);
      return new Bookmark(producer, positions, this.old.bookmark(partition));
    });
  }

  async #forgetDeletedCopies(): Promise<void> {
    const hadOld = await this.old.deleteOutdated(this.#to);
    if (!(await this.#deleteBelow(`${this.#topic}/to`, this.#to.id)) && !hadOld) return;
    this.#notice("target-replaced", "target: the topic was deleted; copying it from its start");
  }

  async #forgetReplacedSources(): Promise<void> {
    const hadOld = await this.old.deleteReplaced();
    if (!(await this.#deleteBelow(this.#copy, this.#from.id)) && !hadOld) return;
    const what = "source: the topic was replaced; its records follow the old ones in the copy";
    this.#notice("source-replaced", `${what}; to give up the old records, delete it at the target`);
  }

  /** Deletes the cursors in which a lower id follows `prefix`. Ids grow, so their topics are deleted. */
  async #deleteBelow(prefix: string, id: number): Promise<boolean> {
    const positions = this.#under(prefix);
    const keys = positions.under("/").filter(([key]) => Number.parseInt(key, 10) < id);
    for (const [key] of keys) await positions.delete(`/${key}`);
    return keys.length > 0;
  }

  /** Stores that the copy is of this source. */
  async #claim(): Promise<void> {
    const { sourceId, sourceIds } = this.#session;
    const sources = this.#under(`${this.#copy}/from`);
    const check = (): string[] => {
      const ids = [...sources.under("/").map(([id]) => id), ...this.old.sources];
      const other = ids.find((id) => !sourceIds.includes(id));
      if (other === undefined) return ids;
      throw restoredError(this.#to.name, `the copy is of cluster ${other}`);
    };
    if (check().length === 0) this.#checkOtherMirrors();
    const isNew = sources.get(`/${sourceId}`) === undefined;
    const [[, firstId] = ["", this.#from.id]] = sources.under("/");
    this.#firstId = await sources.setOnce(`/${sourceId}`, firstId);
    if (!isNew) return;
    // An instance that still knows the source before its restore may have done the same.
    await sources.reload();
    check();
  }

  /**
   * A restored source has a new id, and so gives the mirror a new name. Its records cannot prove that,
   * because they may be trimmed. So only `--name` or `--begin` adds a second source to a copy.
   */
  #checkOtherMirrors(): void {
    const { known, name, isNamed, begin, sourceIds } = this.#session;
    const other = findOtherMirrors(known, name, this.#to).find(
      ({ cluster }) => !isNamed || sourceIds.includes(cluster),
    );
    if (other === undefined || begin !== null) return;
    const hint = sourceIds.includes(other.cluster)
      ? ""
      : "; to add a second source, use --name NEW";
    throw otherMirrorError(this.#to.name, other.name, hint);
  }

  #makeEpochs(): Epochs {
    const counter = this.#under(`${this.#copy}/epoch`);
    let claimed: Promise<number> | undefined;
    return {
      claim: (above) => (claimed ??= counter.increment("", above)),
      isLatest: async () => {
        await counter.reload();
        return counter.get("") === (await claimed);
      },
    };
  }

  #under(prefix: string): Positions {
    return new Positions(this.#session.target, prefix, this.#cursors);
  }

  #notice(code: string, message: string): void {
    this.#session.notice({ topic: this.#from.name, code, message });
  }
}
