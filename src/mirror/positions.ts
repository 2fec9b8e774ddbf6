// What a mirror remembers. It is all in cursors of the target, so the mirror needs no files.
//
//   cursor                  value
//   COPY/from/CLUSTER       the id of the first source topic that was copied; CLUSTER is the source's id
//   COPY/epoch              the last epoch that an instance has claimed
//   COPY/ID/complete/MS     when the copy began or was last complete, with a `tombstoneMs` of MS
//   LOG/at/EPOCH/SEQUENCE   the next source offset, once the producer has this count
//   LOG/done                a source offset before which nothing is left to copy
//   LOG/seen/HASH           the offset of the first record or of a recent one, to recognise the source
//   TOPIC                   only for the default topic: the offset at which the copy began
//
// TOPIC is mirror/NAME/topic/orders, or mirror/NAME for the default topic. COPY is TOPIC/to/ID, with the
// id of the target's topic. LOG is COPY/ID/PARTITION, with the id of the source's. So an instance that
// has slept through the deletion of either topic writes only cursors that nobody reads.

import { createHash } from "node:crypto";
import type { Cursor, TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import type { Side } from "./side.ts";

/** A record of the source that the target has got. */
export interface Sample {
  readonly hash: string;
  readonly offset: number;
}

/** The name of a cursor has at most 255 bytes. */
const TOPIC_IN_NAME_MAX = 120;

export function shortName(topic: string): string {
  if (topic.length <= TOPIC_IN_NAME_MAX) return topic;
  return createHash("sha256").update(topic).digest("hex").slice(0, 32);
}

export function topicPrefix(mirror: string, topic: string): string {
  return `mirror/${mirror}${topic === DEFAULT_TOPIC ? "" : `/topic/${shortName(topic)}`}`;
}

/** OLD DATA 0.8: `into` has the id of the target's topic as its value. */
const SOURCE_CURSOR = /^mirror\/(.+?)(?:\/topic\/[^/]+)?\/(?:to\/\d+\/from|into)\/([^/]+)$/;

/** The mirrors other than `own` that copy into this topic of the target, each with its source's id. */
export function findOtherMirrors(
  cursors: readonly Cursor[],
  own: string,
  to: TopicDescription,
): { readonly name: string; readonly cluster: string }[] {
  return cursors.flatMap((cursor) => {
    const [, name = own, cluster = ""] = SOURCE_CURSOR.exec(cursor.name) ?? [];
    if (name === own) return [];
    const prefix = topicPrefix(name, to.name);
    const isOld = cursor.name === `${prefix}/into/${cluster}` && cursor.offset === to.id;
    return isOld || cursor.name === `${prefix}/to/${to.id}/from/${cluster}`
      ? [{ name, cluster }]
      : [];
  });
}

/** The cursors of one topic or partition. Keys are their names without the prefix. */
export class Positions {
  readonly prefix: string;
  readonly #target: Side;
  #values: Map<string, number>;

  constructor(target: Side, prefix: string, cursors: readonly Cursor[]) {
    this.prefix = prefix;
    this.#target = target;
    this.#values = valuesOf(cursors, prefix);
  }

  /** Reads what other instances of the mirror have stored meanwhile. */
  async reload(): Promise<void> {
    this.#values = valuesOf(await this.#target.cursors(this.prefix), this.prefix);
  }

  get(key: string): number | undefined {
    return this.#values.get(key);
  }

  /** The rest of each key that begins with `start`, and its value. */
  under(start: string): [string, number][] {
    const found = [...this.#values].filter(([key]) => key.startsWith(start));
    return found.map(([key, value]) => [key.slice(start.length), value]);
  }

  async set(key: string, value: number): Promise<void> {
    if (this.#values.get(key) === value) return;
    await this.#target.store(this.prefix + key, value);
    this.#values.set(key, value);
  }

  /** Stores `value` unless the cursor exists. Returns the cursor's value. */
  async setOnce(key: string, value: number): Promise<number> {
    for (;;) {
      const stored = this.#values.get(key);
      if (stored !== undefined) return stored;
      await this.#replace(key, value);
    }
  }

  /** Stores `value` unless the cursor has a higher one. */
  async raise(key: string, value: number): Promise<void> {
    while ((this.#values.get(key) ?? 0) < value) await this.#replace(key, value);
  }

  /** Returns a value above `least` that no other call gets. */
  async increment(key: string, least: number): Promise<number> {
    for (;;) {
      const value = Math.max(this.#values.get(key) ?? 0, least) + 1;
      if (await this.#replace(key, value)) return value;
    }
  }

  /** Stores `value` unless another instance has changed the cursor. True if this call has certainly done so. */
  async #replace(key: string, value: number): Promise<boolean> {
    const name = this.prefix + key;
    const isStored = await this.#target.replace(name, this.#values.get(key), value);
    const stored = isStored ? value : await this.#target.fetch(name);
    if (stored === undefined) this.#values.delete(key);
    else this.#values.set(key, stored);
    return isStored;
  }

  /** Deletes the cursor unless another instance has changed it. */
  async delete(key: string): Promise<void> {
    const value = this.#values.get(key);
    if (value === undefined) return;
    await this.#target.delete(this.prefix + key, value);
    this.#values.delete(key);
  }
}

function valuesOf(cursors: readonly Cursor[], prefix: string): Map<string, number> {
  const own = cursors.filter(({ name }) => name === prefix || name.startsWith(`${prefix}/`));
  return new Map(own.map(({ name, offset }) => [name.slice(prefix.length), offset]));
}
