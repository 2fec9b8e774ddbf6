// Object storage, such as a path in an S3 bucket (s3-store.ts). RetryingStore repeats operations
// that failed for a reason that may pass, with growing pauses and a limit. Each operation has all
// its bytes in memory, so it can be repeated. A download continues where it broke off.

import { equalBytes } from "../../core/base/encoding/bytes.ts";

export interface ObjectInfo {
  readonly key: string;
  readonly bytes: number;
  /** When it was written, by the store's clock, in ms. */
  readonly writtenMs: number;
}

/** A page may be empty although more follow. */
export interface ObjectPage {
  readonly objects: readonly ObjectInfo[];
  /** The token of the next page; null after the last. */
  readonly next: string | null;
}

/** Also true for addresses that openBackupPath refuses: they are no names of directories. */
export function isBucketAddress(address: string): boolean {
  return /^[a-z][a-z0-9+.-]+:\//i.test(address);
}

/** Keys are relative to the store's path. Rejects with a StoreError. */
export interface ObjectStore {
  /** For people, such as s3://bucket/path. */
  readonly name: string;
  /** Null if there is no such object. */
  get(key: string, download?: PartialRead): Promise<Uint8Array | null>;
  /** With `isNew` it replaces nothing: false if the object exists. */
  put(key: string, bytes: Uint8Array, isNew?: boolean): Promise<boolean>;
  /** One page of objects, in any order. `token` is null for the first. */
  list(prefix: string, token: string | null): Promise<ObjectPage>;
  /** When a lifecycle rule will delete an object, in ms. Null if none will, or the store does not say. */
  expiryOf(key: string): Promise<number | null>;
  /** Deletes an object, if it exists. */
  remove(key: string): Promise<void>;
}

/** How the caller of an operation ends it, and learns that it makes progress. */
export interface Watch {
  readonly signal: AbortSignal;
  moved(bytes?: number): void;
}

/** An attempt that has brought this much does not count as a failure. */
const ADVANCE_BYTES = 16 * 1024;

/** What the attempts of one read have received so far. */
export class PartialRead {
  parts: Uint8Array[] = [];
  bytes = 0;
  #version: string | undefined;
  #countedBytes = 0;

  add(part: Uint8Array): void {
    this.parts.push(part);
    this.bytes += part.length;
  }

  /** Throws and begins anew if the object has been replaced. */
  continueWith(version: string | undefined): void {
    const isSame = this.bytes === 0 || version === this.#version;
    this.#version = version;
    if (isSame) return;
    this.parts = [];
    this.bytes = 0;
    throw new StoreError("the object was replaced during its download", true);
  }

  /** Whether it has advanced since this last returned true. */
  takeProgress(): boolean {
    if (this.bytes < this.#countedBytes + ADVANCE_BYTES) return false;
    this.#countedBytes = this.bytes;
    return true;
  }
}

/** A store for large objects, which are written in parts and read in ranges. Rejects like ObjectStore. */
export interface RangeStore {
  readonly name: string;
  /** True if the last write could not find out whether a lifecycle rule will delete its object. */
  readonly areRulesUnknown?: boolean;
  /** Null if there is no such object. There are fewer bytes only at its end. */
  read(
    key: string,
    position: number,
    length: number,
    watch: Watch,
    download: PartialRead,
  ): Promise<Uint8Array | null>;
  write(key: string, parts: readonly Uint8Array[], watch: Watch): Promise<void>;
  list(prefix: string, token: string | null, watch: Watch): Promise<ObjectPage>;
  remove(key: string, watch: Watch): Promise<void>;
  close(): void;
}

/** Why an operation on the store failed, as text for operators. */
export class StoreError extends Error {
  override readonly name = "StoreError";
  /** The same operation may succeed later. */
  readonly isTemporary: boolean;
  /** The pause that the server has asked for. */
  readonly retryAfterMs: number;

  constructor(message: string, isTemporary: boolean, cause?: unknown, retryAfterMs = 0) {
    super(message, { cause });
    this.isTemporary = isTemporary;
    this.retryAfterMs = retryAfterMs;
  }
}

export interface RetryTime {
  /** Monotonic, in ms. */
  now(): number;
  /** Rejects when the work is cancelled. */
  sleep(ms: number): Promise<void>;
  /** 0 to 1. It spreads the retries of members that failed at the same time. */
  random(): number;
}

const PAUSE_MS = 200;
const PAUSE_MAX_MS = 20_000;
/** An operation is given up when it has failed for this long. */
const TIMEOUT_MS = 5 * 60_000;

export class RetryingStore implements ObjectStore {
  readonly #store: ObjectStore;
  readonly #time: RetryTime;
  readonly #failed: (error: StoreError) => void;

  /** `failed` is called for each failure after which the operation is tried again. */
  constructor(store: ObjectStore, time: RetryTime, failed: (error: StoreError) => void) {
    this.#store = store;
    this.#time = time;
    this.#failed = failed;
  }

  get name(): string {
    return this.#store.name;
  }

  get(key: string): Promise<Uint8Array | null> {
    const download = new PartialRead();
    return this.#retry(() => this.#store.get(key, download), download);
  }

  async put(key: string, bytes: Uint8Array, isNew = false): Promise<boolean> {
    let isFirst = true;
    const isWritten = await this.#retry(() => {
      const put = this.#store.put(key, bytes, isNew);
      return put.catch((error: unknown): never => {
        isFirst = false;
        throw error;
      });
    });
    if (isWritten || isFirst) return isWritten;
    // An earlier attempt may have written the object, and only its answer was lost.
    const found = await this.get(key);
    return found !== null && equalBytes(found, bytes);
  }

  list(prefix: string, token: string | null): Promise<ObjectPage> {
    return this.#retry(() => this.#store.list(prefix, token));
  }

  expiryOf(key: string): Promise<number | null> {
    return this.#retry(() => this.#store.expiryOf(key));
  }

  remove(key: string): Promise<void> {
    return this.#retry(() => this.#store.remove(key));
  }

  async #retry<Result>(attempt: () => Promise<Result>, download?: PartialRead): Promise<Result> {
    const { now, sleep, random } = this.#time;
    // From the first failure on: a slow transfer may take longer than all retries.
    let begunMs: number | null = null;
    for (let pauseMs = PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS)) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof StoreError) || !error.isTemporary) throw error;
        if (download?.takeProgress()) [begunMs, pauseMs] = [null, PAUSE_MS];
        begunMs ??= now();
        const seconds = Math.round((now() - begunMs) / 1000);
        if (now() - begunMs >= TIMEOUT_MS) {
          throw new StoreError(`${error.message}; given up after ${seconds} s`, false, error);
        }
        this.#failed(error);
        await sleep(error.retryAfterMs + pauseMs * (0.5 + random() / 2));
      }
    }
  }
}
