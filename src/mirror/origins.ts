// Keeps records from circling between clusters. Before a mirror appends to a topic, it notes there
// where the records come from: the source's topic, and all origins of that one. So the notes are
// always ahead of the records, and the mirror that would close a ring finds its target among them.
//
// A note is the cursor mirror/origins/TOPIC/CLUSTER/ID. Its value is the id of the topic that got
// the records, so a topic that is deleted and created again has no origins, and is nobody's origin.

import type { Cursor, TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { Positions, shortName } from "./positions.ts";
import type { MirrorSession } from "./session.ts";
import { MirrorError } from "./side.ts";

export class Origins {
  readonly #session: MirrorSession;
  readonly #from: TopicDescription;
  readonly #to: TopicDescription;
  readonly #prefix: string;
  #noted: Positions | null = null;

  constructor(session: MirrorSession, from: TopicDescription, to: TopicDescription) {
    this.#session = session;
    this.#from = from;
    this.#to = to;
    this.#prefix = `mirror/origins/${shortName(from.name)}`;
  }

  /** The origins of the source's records. Rejects if the target's topic is one of them. */
  async check(): Promise<string[]> {
    const { source, sourceId, targetId, canSeeOrigins, reverseMirrors } = this.#session;
    const cursors = canSeeOrigins ? await source.cursors(`${this.#prefix}/`) : [];
    const notes = cursors.filter(({ offset }) => offset === this.#from.id);
    const back =
      notes.find(({ name }) => name.endsWith(`/${targetId}/${this.#to.id}`)) ??
      reverseMirrors.find((cursor) => this.#isReverse(cursor));
    if (back !== undefined) throw this.#cycle(back);
    const inherited = notes.map(({ name }) => name.slice(this.#prefix.length));
    return [...inherited, `/${sourceId}/${this.#from.id}`];
  }

  /** Call it after reading records and before appending them. */
  async passOn(): Promise<void> {
    const origins = await this.check();
    const { target } = this.#session;
    this.#noted ??= new Positions(target, this.#prefix, await target.cursors(`${this.#prefix}/`));
    for (const origin of origins) {
      await this.#noted.set(origin, this.#to.id);
      // Ids grow, so a lower one of the same cluster belongs to a deleted topic.
      const [, cluster, id] = origin.split("/");
      for (const [other] of this.#noted.under(`/${cluster}/`)) {
        if (Number(other) < Number(id)) await this.#noted.delete(`/${cluster}/${other}`);
      }
    }
  }

  #isReverse({ name, timestampMs }: Cursor): boolean {
    if (this.#from.name === DEFAULT_TOPIC) return !name.includes("/topic/");
    const isOfTopic = name.includes(`/topic/${shortName(this.#to.name)}/${this.#to.id}/`);
    return isOfTopic && timestampMs >= this.#from.createdMs;
  }

  #cycle({ name }: Cursor): MirrorError {
    const what = "it has records that were mirrored from the target, and they would circle";
    const how =
      this.#from.name === DEFAULT_TOPIC
        ? `delete the source's cursor ${name}, and give the first offset to copy with --begin`
        : "and delete the topic at the target once the source has all of its records";
    const text = `${what}; to reverse the direction, stop the other mirror, ${how}`;
    return new MirrorError("source", "cycle", text);
  }
}
