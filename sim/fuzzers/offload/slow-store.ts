// The object store of the fuzzer of offloading. A request waits until the run serves it, so requests
// end in any order. The store fails, cuts reads short, and loses and corrupts objects.

import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import type { ObjectSource } from "../../../src/core/offload/object-reads.ts";
import type { StoreOperation, StoreResult } from "../../../src/core/ports/object-store.ts";
import type { SoloLog } from "../solo-log.ts";

interface Request {
  readonly operation: StoreOperation;
  readonly then: (result: StoreResult, now: Instant) => void;
}

const AWAY: StoreResult = { kind: "failed", reason: "unavailable", what: "it is away" };
const PAGE_OBJECTS = 2;

export class SlowStore implements ObjectSource {
  readonly objects = new Map<string, { readonly bytes: Uint8Array; readonly writtenMs: number }>();
  readonly requests: Request[] = [];
  /** The position of a wrong byte by object; null if the object is missing. */
  readonly harms = new Map<string, number | null>();
  /** The objects that a read has found harmed. */
  readonly suspects = new Set<string>();
  /** The objects whose last read was cut short. */
  readonly #cutShort = new Set<string>();
  failPercent = 0;
  /** How far its clock is ahead. */
  aheadMs = 0;
  hasFailed = false;
  readonly #prng: Prng;
  readonly #log: SoloLog;
  readonly #deleting: (name: string) => void;

  constructor(prng: Prng, log: SoloLog, deleting: (name: string) => void) {
    this.#prng = prng;
    this.#log = log;
    this.#deleting = deleting;
  }

  submit(operation: StoreOperation, then: Request["then"]): void {
    if (operation.kind === "delete") this.#deleting(operation.name);
    this.requests.push({ operation, then });
  }

  put(name: string, parts: readonly Uint8Array[]): void {
    this.objects.set(name, { bytes: concat(parts), writtenMs: this.#log.time + this.aheadMs });
  }

  /** A write or deletion that fails may have happened. */
  serveOne(): void {
    const prng = this.#prng;
    if (this.requests.length === 0) return;
    const [request] = this.requests.splice(prng.below(this.requests.length), 1) as [Request];
    const fails = prng.chance(this.failPercent, 100);
    const result = fails && prng.chance(1, 2) ? AWAY : this.#perform(request.operation);
    this.hasFailed ||= fails;
    request.then(fails ? AWAY : result, this.#log.instant);
  }

  #perform(operation: StoreOperation): StoreResult {
    switch (operation.kind) {
      case "put":
        this.put(`${operation.prefix}hash`, operation.parts);
        return { kind: "stored", name: `${operation.prefix}hash`, keyId: "" };
      case "get":
        return this.#read(operation);
      case "list":
        return this.#list(operation);
      case "delete":
        this.objects.delete(operation.name);
        return { kind: "deleted" };
      case "keys":
        return { kind: "keys", keyIds: [] };
    }
  }

  #read({ name, position, length }: StoreOperation & { kind: "get" }): StoreResult {
    const [object, harm] = [this.objects.get(name), this.harms.get(name)];
    if (harm !== undefined) this.suspects.add(name);
    if (object === undefined || harm === null)
      return { kind: "failed", reason: "missing", what: "no such key" };
    const bytes = object.bytes.slice(position, position + length);
    const wrong = (harm ?? -1) - position;
    if (wrong >= 0 && wrong < bytes.length) bytes[wrong] = (bytes[wrong] as number) ^ 4;
    // Only several short reads in a row may blame the object.
    const key = `${name} ${position}`;
    const isShort = !this.#cutShort.has(key) && this.#prng.chance(this.failPercent, 200);
    if (isShort) this.#cutShort.add(key);
    return { kind: "read", bytes: freeze(isShort ? bytes.subarray(0, -1) : bytes) };
  }

  #list({ prefix, token }: StoreOperation & { kind: "list" }): StoreResult {
    const objects = [...this.objects]
      .filter(([name]) => name.startsWith(prefix) && name > (token ?? ""))
      .filter(([name]) => this.harms.get(name) !== null)
      .map(([name, { bytes, writtenMs }]) => ({ name, bytes: bytes.length, writtenMs }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const page = objects.slice(0, PAGE_OBJECTS);
    const next = objects.length > page.length ? (page.at(-1)?.name ?? null) : null;
    return { kind: "listed", objects: page, next };
  }
}
