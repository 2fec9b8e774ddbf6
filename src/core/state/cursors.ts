// The cursors of consumers: which offset each one reads next. Cursors expire by log time, which is
// equal on all nodes.

import { assert } from "../base/assert.ts";
import type { Fault } from "../base/faults.ts";
import type { LogIndex, Offset, WallMs } from "../base/ids.ts";
import type { Control } from "../entries/entry.ts";
import { type History, VersionedMap } from "./history.ts";
import { ROW_BYTES, weighText } from "./row-bytes.ts";

export interface StoredCursor {
  readonly name: string;
  /** The offset that the consumer reads next. */
  readonly offset: Offset;
  /** 0: never expires. */
  readonly ttlMs: number;
  /** The log time of the last commit, or an earlier one to which log time was set back later. */
  readonly timestamp: WallMs;
  /** The index of the last commit's entry. */
  readonly index: LogIndex;
}

export type CursorControl = Extract<Control, { kind: "cursor" }>;

export class CursorTable {
  readonly #cursorsMax: number;
  readonly #byName: VersionedMap<string, StoredCursor>;

  constructor(history: History, cursorsMax: number, cursors: readonly StoredCursor[]) {
    this.#cursorsMax = cursorsMax;
    this.#byName = new VersionedMap(
      history,
      undefined,
      ({ name }: StoredCursor) => ROW_BYTES.cursor + weighText(name),
    );
    for (const cursor of cursors) this.#byName.set(cursor.name, cursor);
  }

  /** Expired cursors count until new ones replace them. */
  get room(): { readonly size: number; readonly max: number } {
    return { size: this.#byName.size, max: this.#cursorsMax };
  }

  get bytes(): number {
    return this.#byName.bytes;
  }

  has(name: string): boolean {
    return this.#byName.get(name) !== undefined;
  }

  expiredCount(now: WallMs): number {
    return this.#byName.values().filter((cursor) => isExpired(cursor, now)).length;
  }

  /** The cursors with these names after the entry at `index`, or all by name. Some may be expired. */
  at(index: LogIndex, names: readonly string[] | null = null): StoredCursor[] {
    if (names !== null) return names.flatMap((name) => this.#byName.get(name, index) ?? []);
    return this.#byName.values(index).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /**
   * Returns why a commit is refused, or null. `expected` is the offset at which the consumer
   * expects the cursor; null: the cursor must not exist; undefined: any. `now` is log time.
   */
  check(
    { name, offset }: CursorControl,
    expected: Offset | null | undefined,
    now: WallMs,
  ): Fault | null {
    const known = this.#byName.get(name);
    const live = known !== undefined && !isExpired(known, now) ? known : null;
    if (expected !== undefined && expected !== (live?.offset ?? null)) {
      return { code: "cursor-mismatch", expected: expected ?? 0, offset: live?.offset ?? null };
    }
    if (offset === null) return live === null ? { code: "cursor-not-found", name } : null;
    if (known !== undefined || this.#byName.size < this.#cursorsMax) return null;
    if (isExpired(this.#firstToExpire(), now)) return null;
    return { code: "overloaded", what: "cursors", retryAfterMs: 1000 };
  }

  /** Applies a commit or deletion from the log. */
  accept({ name, offset, ttlMs }: CursorControl, index: LogIndex, timestamp: WallMs): void {
    const isNew = offset !== null && this.#byName.get(name) === undefined;
    if (isNew && this.#byName.size >= this.#cursorsMax)
      this.#byName.delete(this.#firstToExpire().name);
    this.#byName.set(name, offset === null ? undefined : { name, offset, ttlMs, timestamp, index });
  }

  /** Log time is set back to `timestamp`. Cursors with later timestamps get this one. */
  setBack(timestamp: WallMs): void {
    this.#byName.update((each) => (each.timestamp > timestamp ? { ...each, timestamp } : each));
  }

  /** Does not depend on the order in the map, which may differ between nodes. */
  #firstToExpire(): StoredCursor {
    let first: StoredCursor | null = null;
    for (const cursor of this.#byName.values()) {
      if (first === null || isBefore(cursor, first)) first = cursor;
    }
    assert(first !== null, "a full table has a first cursor");
    return first;
  }
}

function expiryOf({ ttlMs, timestamp }: StoredCursor): number {
  return ttlMs === 0 ? Number.MAX_SAFE_INTEGER : timestamp + ttlMs;
}

function isBefore(a: StoredCursor, b: StoredCursor): boolean {
  const [x, y] = [expiryOf(a), expiryOf(b)];
  return x === y ? a.name < b.name : x < y;
}

/** `now` is log time. */
export function isExpired(cursor: StoredCursor, now: WallMs): boolean {
  return expiryOf(cursor) <= now;
}
