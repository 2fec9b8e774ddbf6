// The node's port to object storage (src/core/ports/object-store.ts), on top of a bucket or a folder.
// It names and encrypts objects, retries briefly, and ends requests that are silent. Longer retries
// are the node's business.

import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { freeze } from "../../core/base/encoding/bytes.ts";
import type {
  ObjectStorePort,
  StoreFailure,
  StoreInbox,
  StoreOperation,
  StoreRequest,
  StoreResult,
} from "../../core/ports/object-store.ts";
import { chunksOf, nameOfContent, type ObjectKey, storedRangeOf } from "./object-cipher.ts";
import { PartialRead, type RangeStore, StoreError, type Watch } from "./object-store.ts";
import { SilenceLimit } from "./silence-limit.ts";

/** Null stands for the line `none`, which allows objects that are not encrypted. */
type KeyFile = readonly (ObjectKey | null)[];

export interface OffloadStoreOptions {
  /** Reads the key file; the first key encrypts. Absent: objects are not encrypted. */
  readonly readKeys?: (() => KeyFile) | undefined;
  /** Refuses to write or delete objects. */
  readonly isReadOnly?: boolean;
  /** A read that gets no byte for this long is tried again, as the connection may be dead. */
  readonly readSilenceMs?: number;
  /** Like `readSilenceMs`, for other operations. */
  readonly silenceMs?: number;
}

const PAUSES_MS = [50, 250];
/** If the server asks for a longer pause, operations fail without a request until it is over. */
const PAUSE_MS_MAX = 2000;

type Kind = StoreOperation["kind"];
type Operation<Wanted> = Extract<StoreOperation, { kind: Wanted }>;

/** A request that has ended. Each attempt of an operation is one. */
export interface EndedRequest {
  readonly kind: Kind;
  readonly isFailed: boolean;
  /** Of the object, written or read. */
  readonly bytes: number;
  readonly ms: number;
}

export class OffloadStore implements ObjectStorePort {
  /** For metrics. */
  onRequest: ((request: EndedRequest) => void) | null = null;
  readonly #store: RangeStore;
  readonly #readKeys: (() => KeyFile) | null;
  readonly #limits: Readonly<Record<"get" | "put" | "other", SilenceLimit>>;
  readonly #isReadOnly: boolean;
  readonly #closed = new AbortController();
  #keys: KeyFile;
  #inbox: StoreInbox | null = null;
  #throttled: { readonly untilMs: number; readonly error: StoreError } | null = null;

  /** Throws what `readKeys` throws. */
  constructor(store: RangeStore, options: OffloadStoreOptions = {}) {
    this.#store = store;
    this.#isReadOnly = options.isReadOnly === true;
    this.#readKeys = options.readKeys ?? null;
    const { readSilenceMs = 3000, silenceMs = 30_000 } = options;
    this.#limits = {
      get: new SilenceLimit(store.name, readSilenceMs),
      put: new SilenceLimit(store.name, silenceMs),
      other: new SilenceLimit(store.name, silenceMs),
    };
    setMaxListeners(0, this.#closed.signal);
    this.#keys = this.#readKeys?.() ?? [];
  }

  /** For people, such as s3://bucket/path. */
  get name(): string {
    return this.#store.name;
  }

  get areRulesUnknown(): boolean {
    return this.#store.areRulesUnknown === true;
  }

  /** The ids of the keys that the file had when it was last read. */
  get keyIds(): string[] {
    return this.#keys.flatMap((key) => key?.id ?? []);
  }

  attach(inbox: StoreInbox): void {
    this.#inbox = inbox;
  }

  submit({ storeId, operation }: StoreRequest): void {
    void this.perform(operation).then((result) => this.#inbox?.storeDone(storeId, result));
  }

  /** Performs an operation for a command. It never rejects. */
  async perform(operation: StoreOperation): Promise<StoreResult> {
    if (this.#isReadOnly && (operation.kind === "put" || operation.kind === "delete"))
      return failure("unavailable", `${this.name} was opened only for reading`);
    try {
      switch (operation.kind) {
        case "put":
          return await this.#put(operation);
        case "get":
          return await this.#get(operation);
        case "keys":
          return { kind: "keys", keyIds: this.#reloadKeys().map((key) => key?.id ?? "") };
        case "list":
          return await this.#list(operation);
        case "delete":
          await this.#retry("delete", 0, (watch) => this.#store.remove(operation.name, watch));
          return { kind: "deleted" };
      }
    } catch (error) {
      return failure("unavailable", (error as Error).message);
    }
  }

  /** Ends the operations in progress. The inbox hears nothing more. */
  close(): void {
    this.#inbox = null;
    this.#closed.abort(new StoreError("closed", false));
    this.#store.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #put({ prefix, parts }: Operation<"put">): Promise<StoreResult> {
    // If the file cannot be read, nothing is written.
    const [key = null] = this.#reloadKeys();
    const chunks = await chunksOf(parts);
    const name = await nameOfContent(prefix, chunks, key);
    const stored = key === null ? chunks : await key.encrypt(name, chunks);
    const bytes = stored.reduce((sum, part) => sum + part.length, 0);
    await this.#retry("put", bytes, (watch) => this.#store.write(name, stored, watch));
    return { kind: "stored", name, keyId: key?.id ?? "" };
  }

  async #get({ name, keyId, position, length }: Operation<"get">): Promise<StoreResult> {
    const key = keyId === "" ? null : this.#keyOf(keyId, name);
    const encrypted = storedRangeOf(position, length);
    const range = key === null ? { position, length } : encrypted;
    // S3 has no empty range.
    const asked = Math.max(1, range.length);
    const stored = await this.#retry("get", asked, (watch, download) =>
      this.#store.read(name, range.position, asked, watch, download),
    );
    if (stored === null) return failure("missing", `${this.name} has no object ${name}`);
    if (key === null || length === 0)
      return { kind: "read", bytes: freeze(stored.subarray(0, length)) };
    const { firstChunk, skip } = encrypted;
    const content = await key.decrypt(name, firstChunk, stored);
    if (content === null)
      return failure("corrupt", `${this.name}: ${name} was changed: its decryption failed`);
    return { kind: "read", bytes: freeze(content.subarray(skip, skip + length)) };
  }

  async #list({ prefix, token }: Operation<"list">): Promise<StoreResult> {
    const page = await this.#retry("list", 0, (watch) => this.#store.list(prefix, token, watch));
    const objects = page.objects.map(({ key: name, ...rest }) => ({ name, ...rest }));
    return { kind: "listed", objects, next: page.next };
  }

  #reloadKeys(): KeyFile {
    this.#keys = this.#readKeys?.() ?? [];
    return this.#keys;
  }

  #keyOf(keyId: string, name: string): ObjectKey {
    const isIt = (key: ObjectKey | null) => key?.id === keyId;
    const key = this.#keys.find(isIt) ?? this.#reloadKeys().find(isIt);
    if (key) return key;
    const why =
      this.#readKeys === null
        ? "is not set"
        : `has only ${this.keyIds.join(", ") || "the line none"}`;
    throw new StoreError(`${name} needs the key ${keyId}, but offload-key-file ${why}`, false);
  }

  async #retry<Result>(kind: Kind, bytes: number, work: Work<Result>): Promise<Result> {
    const limit = this.#limits[kind === "get" || kind === "put" ? kind : "other"];
    const download = new PartialRead();
    const attempt = () => limit.run(this.#closed.signal, (watch) => work(watch, download));
    for (let failures = 0, sinceMs = performance.now(); ; failures++) {
      await this.#awaitThrottle();
      try {
        return await this.#measured(kind, bytes, attempt);
      } catch (error) {
        if (!(error instanceof StoreError && error.isTemporary)) throw error;
        const nowMs = performance.now();
        const untilMs = nowMs + error.retryAfterMs;
        if (untilMs > (this.#throttled?.untilMs ?? 0)) this.#throttled = { untilMs, error };
        if (download.takeProgress()) [failures, sinceMs] = [0, nowMs];
        // The limit has grown by then, so the caller's next operation waits longer.
        if (failures === PAUSES_MS.length || nowMs - sinceMs >= 3 * limit.firstMs) throw error;
      }
      await sleep(PAUSES_MS[failures]);
    }
  }

  async #awaitThrottle(): Promise<void> {
    if (this.#throttled === null) return;
    const leftMs = this.#throttled.untilMs - performance.now();
    if (leftMs > PAUSE_MS_MAX) throw this.#throttled.error;
    if (leftMs > 0) await sleep(Math.ceil(leftMs));
  }

  async #measured<Result>(
    kind: Kind,
    bytes: number,
    attempt: () => Promise<Result>,
  ): Promise<Result> {
    const begunMs = performance.now();
    const ended = { kind, isFailed: true, bytes: 0 };
    try {
      const result = await attempt();
      ended.isFailed = false;
      ended.bytes = kind === "put" ? bytes : result instanceof Uint8Array ? result.length : 0;
      return result;
    } finally {
      this.onRequest?.({ ...ended, ms: performance.now() - begunMs });
    }
  }
}

type Work<Result> = (watch: Watch, download: PartialRead) => Promise<Result>;

function failure(reason: StoreFailure["reason"], what: string): StoreFailure {
  return { kind: "failed", reason, what };
}
