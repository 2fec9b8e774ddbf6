// A compacted topic as a map in memory, as programs use it. table-copies.ts keeps its rows complete.

import type { PartitionAppend } from "../appends/topic-appends.ts";
import { callOptions, count, isThenable, maybeFunction, wrong } from "../arguments.ts";
import type { CallOptions } from "../caller.ts";
import type { CairnError } from "../errors.ts";
import type { LogRecord } from "../reads/reader.ts";
import type { RecordCodecs } from "../record-codecs.ts";
import { errorText } from "../workers/error-texts.ts";
import type { PartitionRange } from "./read-progress.ts";
import { handOut, type LatestValue, type RowListener } from "./rows.ts";
import { TableCopies, type TablePorts, type TableState } from "./table-copies.ts";

/** The options of `client.table`. */
export interface TableOptions {
  /**
   * Called for each record that has no key, or that a codec or the schema rejects. The table then lacks
   * that key until it gets a valid value. If this function throws, the table ends. Default: reading
   * that key's value throws "malformed", and the table emits the process warning CAIRN_INVALID_RECORD.
   */
  readonly onInvalid?: (error: CairnError, record: LogRecord) => void;
  /** Aborting it while the table loads makes the call reject with "cancelled". Later it has no effect. */
  readonly signal?: AbortSignal;
}

/** A change of one key of a table. */
export interface TableChange<Value, Key = string> {
  /** The key. */
  readonly key: Key;
  /** Its new value; undefined if it was deleted, or is invalid. */
  readonly value: Value | undefined;
  /** Its value until now; undefined if it is new. */
  readonly previous: Value | undefined;
}

/**
 * The latest value of each key of a compacted topic, as a read-only `Map` that follows the topic. Get it
 * with `client.table(topic)`. While the cluster is out of reach, it keeps its last state. If it cannot go
 * on, for example because the topic was deleted, `ended` rejects, and every read throws that error.
 */
export class Table<Value, Key = string> implements ReadonlyMap<Key, Value> {
  /** The topic's name. */
  readonly name: string;
  /** Resolves when the table or its client is closed. Rejects with any other reason for its end. */
  readonly ended: Promise<void>;
  readonly #copies: TableCopies;
  readonly #listeners = new Set<(change: TableChange<Value, Key>) => unknown>();

  constructor(copies: TableCopies) {
    this.name = copies.name;
    this.ended = copies.ended;
    this.#copies = copies;
  }

  /** Whether it follows its topic. */
  get state(): TableState {
    return this.#copies.state;
  }

  /** Whether the state is "current". Use it for a readiness probe. */
  get isReady(): boolean {
    return this.state === "current";
  }

  /** The number of keys. */
  get size(): number {
    return this.#copies.rows.all.size;
  }

  /** The value of a key, or undefined. All readers get the same object, so it is frozen. Bytes cannot be: do not modify them. */
  get(key: Key): Value | undefined {
    const row = this.#copies.rows.get(key);
    return row && (readValue(row) as Value);
  }

  /** Whether the key has a value. */
  has(key: Key): boolean {
    return this.#copies.rows.get(key) !== undefined;
  }

  /** The keys, in no particular order. */
  keys(): MapIterator<Key> {
    return this.#copies.rows.all.keys() as MapIterator<Key>;
  }

  /** The values, in the order of `keys`. */
  values(): MapIterator<Value> {
    return this.#copies.rows.all.values().map((row) => readValue(row) as Value);
  }

  /** Each key with its value. */
  entries(): MapIterator<[Key, Value]> {
    return this.#copies.rows.all
      .entries()
      .map(([key, row]) => [key, readValue(row)] as [Key, Value]);
  }

  /** As `entries`. */
  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  /** As `Map.forEach`. */
  forEach(visit: (value: Value, key: Key, table: this) => void, self?: unknown): void {
    for (const [key, value] of this) visit.call(self, value, key, this);
  }

  /**
   * Calls `listener` after each change of a key, until the returned function is called. A table that was
   * behind may pass over values that were replaced meanwhile. If a listener throws, the table goes on,
   * with the process warning CAIRN_HANDLER_FAILED.
   */
  onChange(listener: (change: TableChange<Value, Key>) => unknown): () => void {
    if (typeof listener !== "function") throw wrong("onChange: listener", "a function", listener);
    // Wraps the listener, so that the same function can be added twice.
    const added = (change: TableChange<Value, Key>) => listener(change);
    this.#listeners.add(added);
    this.#listen();
    return () => {
      this.#listeners.delete(added);
      this.#listen();
    };
  }

  /**
   * Waits until the table has the records of an append to its topic, or later values of their keys.
   * Without an append, it waits for everything that was acknowledged to anyone before the call. Rejects
   * with "deadline-exceeded" after the client's `timeoutMs`.
   *
   * ```ts
   * const stock = client.topic<number>("stock", { codec: "json" });
   * await client.createTopic(stock, { ifMissing: true, settings: { cleanup: "compact" } });
   * const table = await client.table(stock);
   * await table.waitFor(await stock.append([{ key: "apple", value: 7 }]));
   * console.log(table.get("apple")); // 7
   * table.close();
   * ```
   */
  async waitFor(
    appended?: readonly (PartitionAppend | { partition: number; offset: number })[],
    options: CallOptions = {},
  ): Promise<void> {
    const { signal } = callOptions("waitFor", options);
    const ranges = appended === undefined ? null : toRanges(appended);
    await this.#copies.waitFor(ranges, signal);
  }

  /** Stops following the topic. The table keeps its last state. */
  close(): void {
    this.#copies.close();
  }

  /** For `using table = await client.table(...)`. */
  [Symbol.dispose](): void {
    this.close();
  }

  #listen(): void {
    this.#copies.listen(this.#listeners.size > 0 ? this.#tell : null);
  }

  readonly #tell: RowListener = (key, row, previous) => {
    const change = {
      key,
      value: row && handOut(row),
      previous: previous && handOut(previous),
    } as TableChange<Value, Key>;
    const failed = (error: unknown) =>
      this.#copies.emitWarning(
        "CAIRN_HANDLER_FAILED",
        `has a listener that failed: ${errorText(error)}`,
      );
    for (const listener of [...this.#listeners]) {
      try {
        const result = listener(change);
        if (isThenable(result)) result.then(undefined, failed);
      } catch (error) {
        failed(error);
      }
    }
  };
}

/** Resolves with a table that is complete. */
export async function loadTable<Value, Key>(
  codecs: RecordCodecs,
  ports: TablePorts,
  options: TableOptions,
): Promise<Table<Value, Key>> {
  const { signal, onInvalid } = callOptions("table", options, ["onInvalid"]);
  const copies = new TableCopies(codecs, ports, maybeFunction("table: onInvalid", onInvalid));
  await copies.awaitFirst(signal);
  return new Table(copies);
}

/** Throws if the value is invalid, because undefined would say that its key does not exist. */
function readValue(row: LatestValue): unknown {
  if (row.error !== undefined) throw row.error;
  return handOut(row);
}

/** REST names each record's place, and so gives no `count`. */
function toRanges(appended: readonly Partial<PartitionAppend>[]): PartitionRange[] {
  if (!Array.isArray(appended)) throw wrong("waitFor", "the result of an append", appended);
  return appended.map((each) => {
    const from = count("waitFor: offset", each?.offset);
    const end = from + count("waitFor: count", each.count ?? 1);
    return { partition: count("waitFor: partition", each.partition), from, end };
  });
}
