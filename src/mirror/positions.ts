// What a mirror remembers. It is all in cursors of the target, so the mirror needs no files.
//
//   cursor                  value
//   TOPIC/into/CLUSTER      the id of the target's topic; CLUSTER is the id of the source
//   TOPIC/ID/complete       the time up to which a compacted topic was copied, by the mirror's clock
//   LOG                     the source offset at which the copy began
//   LOG/skipped             how many source offsets since then have no sequence number
//   LOG/after/SEQUENCE      the next source offset, once the target has so many records
//   LOG/at/SEQUENCE         the same for a compacted topic, noted when the target had that many
//   LOG/done                a source offset before which nothing is left to copy
//   LOG/first/HASH          the offset of the first record, which a restored source shares
//   LOG/last/HASH           the offset of a recent one, which differs in a rolled-back source
//   LOG/of/CLUSTER          OLD DATA 0.1b: what it wrote for `into`
//
// TOPIC is mirror/NAME/topic/orders, and LOG is TOPIC/ID/PARTITION with the id of the source's
// topic. For the default topic both are mirror/NAME.

import { createHash } from "node:crypto";
import type { Cursor } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import type { Side } from "./side.ts";

/** The name of a cursor has at most 255 bytes. */
const TOPIC_IN_NAME_MAX = 120;

export function shortName(topic: string): string {
  if (topic.length <= TOPIC_IN_NAME_MAX) return topic;
  return createHash("sha256").update(topic).digest("hex").slice(0, 32);
}

export function topicPrefix(mirror: string, topic: string): string {
  return `mirror/${mirror}${topic === DEFAULT_TOPIC ? "" : `/topic/${shortName(topic)}`}`;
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
    let stored = this.#values.get(key);
    while (stored === undefined) stored = await this.#replace(key, value);
    return stored;
  }

  /** Stores `value` unless the cursor has a higher one. */
  async raise(key: string, value: number): Promise<void> {
    while ((this.#values.get(key) ?? 0) < value) await this.#replace(key, value);
  }

  /** Stores `value` unless another instance has changed the cursor. Returns the cursor's value. */
  async #replace(key: string, value: number): Promise<number | undefined> {
    const stored = await this.#target.replace(this.prefix + key, this.#values.get(key), value);
    if (stored === undefined) this.#values.delete(key);
    else this.#values.set(key, stored);
    return stored;
  }

  async delete(key: string): Promise<void> {
    if (!this.#values.has(key)) return;
    await this.#target.delete(this.prefix + key);
    this.#values.delete(key);
  }
}

function valuesOf(cursors: readonly Cursor[], prefix: string): Map<string, number> {
  const own = cursors.filter(({ name }) => name === prefix || name.startsWith(`${prefix}/`));
  return new Map(own.map(({ name, offset }) => [name.slice(prefix.length), offset]));
}
