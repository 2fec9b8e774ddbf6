// The tables of the state are maps that remember which entry changed what. So each can be read as
// of the last entry, the last committed one or that of a checkpoint, and a truncation is undone
// here for all of them. Values are immutable: a table only sets and deletes.
//
//        released         checkpoints         may be truncated
//   ---------------|----------------------|--------------------|
//                 kept                committed               end

import { assertAtMost, assertOnlyLive } from "../base/assert.ts";
import { type LogIndex, NO_INDEX } from "../base/ids.ts";
import { type Link, moveAfter, type UseOrder, unlink } from "./use-order.ts";

/** Reads a table as of the last entry, committed or not. */
export const LATEST = Number.MAX_SAFE_INTEGER as LogIndex;

/** The values of one key. Undefined: the key is absent. */
interface Slot<Key, Value> extends Link<Value> {
  readonly table: Table<Key, Value>;
  readonly key: Key;
  latest: Value | undefined;
  committed: Value | undefined;
  lastChange: Change<Key, Value> | null;
}

interface Table<Key, Value> {
  readonly slots: Map<Key, Slot<Key, Value>>;
  /** A secondary index for `committedIn`; null if the table has none. */
  readonly parts: Parts<Key, Value> | null;
  /** The order of use to which a value belongs. */
  orderOf(value: Value): UseOrder<Value> | null;
  /** Estimates the memory of a value. */
  weigh(value: Value): number;
  /** The estimate for all latest values. */
  bytes: number;
  size: number;
  committedSize: number;
  /** Cached until the next commit of a change. */
  committedValues: readonly Value[] | null;
}

/** Groups a table's slots by a number that is derived from their keys, such as a partition id. */
interface Parts<Key, Value> {
  readonly slots: Map<number, Set<Slot<Key, Value>>>;
  getPart(key: Key): number;
}

interface Change<Key = unknown, Value = unknown> {
  readonly index: LogIndex;
  readonly slot: Slot<Key, Value>;
  readonly before: Value | undefined;
  readonly after: Value | undefined;
  /** The slot's place in its order of use before the change. */
  readonly older: Link<Value> | null;
  /** The previous change of the same key. */
  earlier: Change<Key, Value> | null;
}

/** The changes of all tables, in the order of their entries. */
export class History {
  readonly #changes: Change[] = [];
  /** How many of `#changes` are released, and how many are committed. */
  #releasedCount = 0;
  #committedCount = 0;
  #kept: LogIndex;
  #committed: LogIndex;
  #end: LogIndex;
  readonly #watchers: ((fromIndex: LogIndex) => void)[] = [];

  /** What is set before the first `begin` is the committed state after the entry at `index`. */
  constructor(index: LogIndex = NO_INDEX) {
    this.#kept = this.#committed = this.#end = index;
  }

  get committed(): LogIndex {
    return this.#committed;
  }

  get end(): LogIndex {
    return this.#end;
  }

  /** The following changes belong to the entry at `index`. */
  begin(index: LogIndex): void {
    this.#end = index;
  }

  /** Only VersionedMap calls this. */
  record(slot: Slot<unknown, unknown>, after: unknown): void {
    const { latest: before, older } = slot;
    setLatest(slot, after);
    reorder(slot, before, after);
    if (this.#end === this.#committed) setCommitted(slot, after);
    else {
      slot.lastChange = { index: this.#end, slot, before, after, older, earlier: slot.lastChange };
      this.#changes.push(slot.lastChange);
    }
  }

  /** For caches that are derived from uncommitted values. */
  onTruncate(watcher: (fromIndex: LogIndex) => void): void {
    this.#watchers.push(watcher);
  }

  /** Undoes the entries from `fromIndex` on. */
  truncate(fromIndex: LogIndex): void {
    while ((this.#changes.at(-1)?.index ?? NO_INDEX) >= fromIndex) {
      const { slot, before, older, earlier } = this.#changes.pop() as Change;
      setLatest(slot, before);
      // All later changes are undone, so the neighbour is where it was then.
      moveAfter(older, slot);
      slot.lastChange = earlier;
      if (earlier === null || earlier.index <= this.#kept) settle(slot);
    }
    this.#end = Math.min(this.#end, fromIndex - 1) as LogIndex;
    for (const watcher of this.#watchers) watcher(fromIndex);
  }

  commit(index: LogIndex): void {
    this.#committed = index;
    for (; this.#committedCount < this.#changes.length; this.#committedCount++) {
      const change = this.#changes[this.#committedCount] as Change;
      if (change.index > index) break;
      setCommitted(change.slot, change.after);
    }
  }

  /** Forgets the values from before the committed entry at `index`. */
  release(index: LogIndex): void {
    this.#kept = index;
    for (; this.#releasedCount < this.#committedCount; this.#releasedCount++) {
      const change = this.#changes[this.#releasedCount] as Change;
      if (change.index > index) break;
      change.earlier = null;
      if (change.slot.lastChange === change) settle(change.slot);
    }
    // PERF: removing changes in bulk keeps the cost per commit constant.
    if (this.#releasedCount < Math.max(256, this.#changes.length / 2)) return;
    this.#changes.splice(0, this.#releasedCount);
    this.#committedCount -= this.#releasedCount;
    this.#releasedCount = 0;
  }

  checkBounds(): void {
    const changes = this.#changes.slice(this.#releasedCount).map(({ index }) => index);
    assertOnlyLive("changes", changes, (index) => index > this.#kept && index <= this.#end);
    assertAtMost("places of changes", this.#changes, 2 * changes.length + 2 * 256);
  }
}

function setLatest(slot: Slot<unknown, unknown>, value: unknown): void {
  const { table, latest } = slot;
  table.size += Number(value !== undefined) - Number(latest !== undefined);
  if (value !== undefined) table.bytes += table.weigh(value);
  if (latest !== undefined) table.bytes -= table.weigh(latest);
  slot.latest = value;
}

function reorder(slot: Slot<unknown, unknown>, before: unknown, after: unknown): void {
  const { table } = slot;
  const order = after === undefined ? null : table.orderOf(after);
  if (order === null) unlink(slot);
  else if (before === undefined || order.usedAt(before) !== order.usedAt(after)) order.push(slot);
  else if (table.orderOf(before) !== order) order.push(slot);
}

const unordered = (): null => null;
const weightless = (): number => 0;

function setCommitted(slot: Slot<unknown, unknown>, value: unknown): void {
  slot.table.committedSize += Number(value !== undefined) - Number(slot.committed !== undefined);
  slot.table.committedValues = null;
  slot.committed = value;
}

function addToPart<Key, Value>(parts: Parts<Key, Value>, slot: Slot<Key, Value>): void {
  const part = parts.getPart(slot.key);
  parts.slots.set(part, (parts.slots.get(part) ?? new Set()).add(slot));
}

/** The key has only one value left. */
function settle(slot: Slot<unknown, unknown>): void {
  slot.lastChange = null;
  if (slot.latest !== undefined) return;
  const { slots, parts } = slot.table;
  slots.delete(slot.key);
  if (parts === null) return;
  const part = parts.getPart(slot.key);
  const others = parts.slots.get(part);
  if (others?.delete(slot) && others.size === 0) parts.slots.delete(part);
}

/** A map that can be read as of any entry that was not released. Its order differs between nodes. */
export class VersionedMap<Key, Value> {
  readonly #history: History;
  readonly #table: Table<Key, Value>;

  /**
   * `orderOf` keeps values in an order of use, and `getPart` allows `committedIn`. The results of
   * these functions must never change.
   */
  constructor(
    history: History,
    orderOf: Table<Key, Value>["orderOf"] = unordered,
    weigh: Table<Key, Value>["weigh"] = weightless,
    getPart?: Parts<Key, Value>["getPart"],
  ) {
    this.#history = history;
    this.#table = {
      slots: new Map(),
      parts: getPart === undefined ? null : { slots: new Map(), getPart },
      orderOf,
      weigh,
      bytes: 0,
      size: 0,
      committedSize: 0,
      committedValues: null,
    };
  }

  /** What `weigh` returns for all values after the last entry. */
  get bytes(): number {
    return this.#table.bytes;
  }

  get size(): number {
    return this.#table.size;
  }

  get committedSize(): number {
    return this.#table.committedSize;
  }

  /** Returns the same array until a change is committed. */
  get committedValues(): readonly Value[] {
    this.#table.committedValues ??= this.values(this.#history.committed);
    return this.#table.committedValues;
  }

  /** The value after the entry at `index`. */
  get(key: Key, index: LogIndex = LATEST): Value | undefined {
    const slot = this.#table.slots.get(key);
    return slot === undefined ? undefined : this.#valueAt(slot, index);
  }

  committed(key: Key): Value | undefined {
    return this.#table.slots.get(key)?.committed;
  }

  /** The committed values of one part, unsorted. */
  committedIn(part: number): Value[] {
    return [...(this.#table.parts?.slots.get(part) ?? [])].flatMap((slot) => slot.committed ?? []);
  }

  values(index: LogIndex = LATEST): Value[] {
    const values: Value[] = [];
    for (const slot of this.#table.slots.values()) {
      const value = this.#valueAt(slot, index);
      if (value !== undefined) values.push(value);
    }
    return values;
  }

  /** The items of `keys` that have a value after the last entry. PERF: goes through the shorter list. */
  keysAmong(keys: ReadonlySet<Key>): Key[] {
    const { slots, size } = this.#table;
    if (slots.size > keys.size || slots.size > size)
      return [...keys].filter((key) => this.get(key) !== undefined);
    return [...slots.keys()].filter((key) => keys.has(key));
  }

  /** Undefined deletes the key. */
  set(key: Key, value: Value | undefined): void {
    const table = this.#table;
    let slot = table.slots.get(key);
    if (slot?.latest === value) return;
    if (slot === undefined) {
      slot = {
        table,
        key,
        latest: undefined,
        committed: undefined,
        lastChange: null,
        older: null,
        newer: null,
      };
      table.slots.set(key, slot);
      if (table.parts !== null) addToPart(table.parts, slot);
    }
    this.#history.record(slot, value);
  }

  delete(key: Key): void {
    this.set(key, undefined);
  }

  /** Replaces each value by what `change` returns for it. */
  update(change: (value: Value) => Value): void {
    for (const slot of this.#table.slots.values()) {
      const value = slot.latest === undefined ? undefined : change(slot.latest);
      if (value !== slot.latest) this.#history.record(slot, value);
    }
  }

  #valueAt(slot: Slot<Key, Value>, index: LogIndex): Value | undefined {
    // PERF: a busy key may have thousands of uncommitted changes.
    if (index === this.#history.committed) return slot.committed;
    let value = slot.latest;
    for (let last = slot.lastChange; last !== null && last.index > index; last = last.earlier) {
      value = last.before;
    }
    return value;
  }
}

/** A single value with the same history. */
export class Versioned<Value> {
  readonly #map: VersionedMap<0, Value>;

  constructor(history: History, value: Value) {
    this.#map = new VersionedMap(history);
    this.set(value);
  }

  get latest(): Value {
    return this.at(LATEST);
  }

  get committed(): Value {
    return this.#map.committed(0) as Value;
  }

  at(index: LogIndex): Value {
    return this.#map.get(0, index) as Value;
  }

  set(value: Value): void {
    this.#map.set(0, value);
  }
}
