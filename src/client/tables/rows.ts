// The rows of a table: for each key its value, and the place of the record that has set it.

import { freezeDeeply, isObject } from "./frozen.ts";

export interface LatestValue {
  readonly value: unknown;
  /** Why the key's latest record is invalid. The row then has no value. */
  readonly error?: Error;
  readonly partition: number;
  readonly offset: number;
  isFrozen: boolean;
}

/** The value for the program. PERF: it is frozen only now, because most values are replaced or never read. */
export function handOut(row: LatestValue): unknown {
  if (!row.isFrozen) freezeDeeply(row.value);
  row.isFrozen = true;
  return row.value;
}

/** `row` is undefined if the key was deleted, and `previous` if it is new. */
export type RowListener = (
  key: unknown,
  row: LatestValue | undefined,
  previous: LatestValue | undefined,
) => void;

export class Rows {
  readonly #byKey = new Map<unknown, LatestValue>();
  /** Interns keys that are objects, by their bytes, because a Map compares objects by identity. */
  readonly #objects = new Map<string, unknown>();
  readonly #identify: (key: object) => string;
  /** Null while nobody listens, which saves a lookup for each record. */
  changed: RowListener | null = null;

  /** `identify` returns the same text for equal keys. */
  constructor(identify: (key: object) => string) {
    this.#identify = identify;
  }

  get all(): ReadonlyMap<unknown, LatestValue> {
    return this.#byKey;
  }

  get(key: unknown): LatestValue | undefined {
    return this.#byKey.get(isObject(key) ? this.#objects.get(this.#identify(key)) : key);
  }

  set(given: unknown, row: LatestValue): void {
    if (isObject(given)) freezeDeeply(given);
    const key = isObject(given) ? this.#objects.getOrInsert(this.#identify(given), given) : given;
    const previous = this.changed === null ? undefined : this.#byKey.get(key);
    this.#byKey.set(key, row);
    this.changed?.(key, row, previous);
  }

  delete(given: unknown): void {
    const id = isObject(given) ? this.#identify(given) : null;
    const key = id === null ? given : this.#objects.get(id);
    const previous = this.#byKey.get(key);
    if (previous === undefined) return;
    this.#byKey.delete(key);
    if (id !== null) this.#objects.delete(id);
    this.changed?.(key, undefined, previous);
  }

  /** Deletes the rows whose records lie before the start of their partition. */
  trim(starts: readonly number[]): void {
    for (const [key, { partition, offset }] of this.#byKey)
      if (offset < (starts[partition] ?? 0)) this.delete(key);
  }

  /** Tells `changed` how these rows differ from earlier ones of the same topic. */
  reportChangesSince(earlier: Rows): void {
    if (this.changed === null) return;
    for (const [key, previous] of earlier.all)
      if (this.get(key) === undefined) this.changed?.(key, undefined, previous);
    for (const [key, row] of this.#byKey) {
      const previous = earlier.get(key);
      if (previous?.offset !== row.offset || previous.partition !== row.partition)
        this.changed?.(key, row, previous);
    }
  }
}
