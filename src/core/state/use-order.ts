// The values of a table in the order of their last use. It is a ring through the slots of a
// VersionedMap, so a use costs a few assignments, and history.ts can undo it.
//
//   .-> head <-> longest idle <-> ... <-> used last <-.
//   '-------------------------------------------------'

import type { LogIndex } from "../base/ids.ts";

/** Both neighbours are null while it is in no order. */
export interface Link<Value = unknown> {
  older: Link<Value> | null;
  newer: Link<Value> | null;
  readonly latest: Value | undefined;
}

export class UseOrder<Value> {
  readonly #uses: { at(value: Value): LogIndex };
  readonly #head: Link<Value> = { older: null, newer: null, latest: undefined };

  constructor(usedAt: (value: Value) => LogIndex) {
    this.#uses = { at: usedAt };
    this.#head.older = this.#head.newer = this.#head;
  }

  /** The entry that last used a value. Other changes leave it in its place. */
  usedAt(value: Value): LogIndex {
    return this.#uses.at(value);
  }

  get isEmpty(): boolean {
    return this.#head.newer === this.#head;
  }

  /** The value that was used last. */
  get newest(): Value | undefined {
    return this.#head.older?.latest;
  }

  /**
   * Visits the values, committed or not, from the longest idle one on until `visit` returns false. The
   * table must not change meanwhile. PERF: an iterator is several times slower.
   */
  walk(visit: (value: Value) => boolean): void {
    let link = this.#head.newer;
    while (link !== null && link !== this.#head && visit(link.latest as Value)) link = link.newer;
  }

  /** As `walk`, from the value that was used last. */
  walkBack(visit: (value: Value) => boolean): void {
    let link = this.#head.older;
    while (link !== null && link !== this.#head && visit(link.latest as Value)) link = link.older;
  }

  values(): Value[] {
    const values: Value[] = [];
    this.walk((value) => values.push(value) > 0);
    return values;
  }

  push(link: Link<Value>): void {
    unlink(link);
    moveAfter(this.#head.older, link);
  }

  /** A checkpoint has the values in another order. */
  sort(): void {
    const links: [LogIndex, Link<Value>][] = [];
    for (let link = this.#head.newer; link !== this.#head && link !== null; link = link.newer)
      links.push([this.usedAt(link.latest as Value), link]);
    for (const [, link] of links.sort(([a], [b]) => a - b)) this.push(link);
  }
}

export function unlink(link: Link): void {
  const { older, newer } = link;
  if (older === null || newer === null) return;
  older.newer = newer;
  newer.older = older;
  link.older = link.newer = null;
}

/** Null takes the link out of its order. */
export function moveAfter(older: Link | null, link: Link): void {
  unlink(link);
  if (older === null || older.newer === null) return;
  link.older = older;
  link.newer = older.newer;
  older.newer.older = link;
  older.newer = link;
}
