// The downloads for readers: limits how many run, wakes the partitions that wait for them, and
// remembers failures. Nobody waits in here: a partition is woken, and its reader then asks again.

import { assertAtMost, assertOnlyLive } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { type Fault, isFault } from "../base/faults.ts";
import { after, type Instant, type Micros, millis, type PartitionId } from "../base/ids.ts";
import type { ObjectRow } from "../state/offload-checkpoint.ts";
import { type ByteRange, type ObjectSource, readRange } from "./object-reads.ts";

export const LOADS_MAX = 32;
/** Loads that can be put off leave the others to readers that have nothing else. */
const SPARE_SHARE = 3 / 4;
/** A failed read is not repeated within a pause, which doubles. Damage gets the longest at once. */
const PAUSE_MS = 500;
const PAUSE_MS_MAX = 5000;
/** A failure that has not recurred for this long is forgotten. */
export const FORGET_AFTER: Micros = millis(60_000);

export interface LoadListener {
  /** What these partitions waited for has arrived or failed, or there is room for their loads. */
  loaded(now: Instant, partitions: Iterable<PartitionId>): void;
  failed(now: Instant, fault: Fault): void;
}

interface FailedLoad {
  readonly fault: Fault;
  readonly pauseMs: number;
  readonly until: Instant;
}

/** A key names a directory or a block. */
export class ObjectLoads {
  readonly #store: ObjectSource;
  readonly #listener: LoadListener;
  readonly #bytesMax: number;
  readonly #waiting = new Map<string, Set<PartitionId>>();
  /** The partitions whose loads found no room. */
  readonly #queued = new Set<PartitionId>();
  /** The oldest first. */
  readonly #failures = new Map<string, FailedLoad>();
  readonly #countMax: number;
  #count = 0;
  #bytes = 0;

  constructor(
    store: ObjectSource,
    listener: LoadListener,
    bytesMax: number,
    countMax: number = LOADS_MAX,
  ) {
    this.#countMax = countMax;
    this.#store = store;
    this.#listener = listener;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  isLoading(key: string): boolean {
    return this.#waiting.has(key);
  }

  hasRoom(bytes: number, isUrgent: boolean): boolean {
    const countMax = this.#countMax * (isUrgent ? 1 : SPARE_SHARE);
    return this.#count === 0 || (this.#count < countMax && this.#bytes + bytes <= this.#bytesMax);
  }

  /** Wakes the partition when the load ends; or, if it has not begun, when there may be room. */
  wait(key: string, id: PartitionId): void {
    (this.#waiting.get(key) ?? this.#queued).add(id);
  }

  start(
    keys: readonly string[],
    object: ObjectRow,
    range: ByteRange,
    then: (read: FrozenBytes | Fault, now: Instant) => void,
  ): void {
    const waiting = new Set<PartitionId>();
    for (const key of keys) this.#waiting.set(key, waiting);
    this.#count++;
    this.#bytes += range.bytes;
    readRange(this.#store, object, range, (read, now) => {
      for (const key of keys) this.#waiting.delete(key);
      if (!isFault(read)) for (const key of keys) this.#failures.delete(key);
      this.#count--;
      this.#bytes -= range.bytes;
      then(read, now);
      // Those that waited for this load come first, so that a search is not overtaken.
      for (const id of this.#queued) waiting.add(id);
      this.#queued.clear();
      this.#listener.loaded(now, waiting);
    });
  }

  /** Null unless the pause after a failure still lasts. */
  faultOf(now: Instant, key: string): Fault | null {
    const failure = this.#failures.get(key);
    return failure !== undefined && now < failure.until ? failure.fault : null;
  }

  /** Whether it may be loaded with others, or before a reader asks for it. */
  isTrusted(now: Instant, key: string): boolean {
    const failure = this.#failures.get(key);
    return failure === undefined || (failure.fault.code !== "damaged" && now >= failure.until);
  }

  fail(now: Instant, keys: readonly string[], fault: Fault): void {
    for (const [oldest, { until }] of this.#failures) {
      if (now < after(until, FORGET_AFTER)) break;
      this.#failures.delete(oldest);
    }
    // Damage in a range says nothing about any one of its blocks, so each is tried alone at once.
    const damagedMs = keys.length > 1 ? 0 : PAUSE_MS_MAX;
    for (const key of keys) {
      const doubledMs = Math.max(PAUSE_MS, 2 * (this.#failures.get(key)?.pauseMs ?? 0));
      const pauseMs = fault.code === "damaged" ? damagedMs : Math.min(doubledMs, PAUSE_MS_MAX);
      this.#failures.delete(key);
      this.#failures.set(key, { fault, pauseMs, until: after(now, millis(pauseMs)) });
    }
    this.#listener.failed(now, fault);
  }

  checkBounds(): void {
    assertAtMost("loads", new Set(this.#waiting.values()), Math.min(this.#count, this.#countMax));
    assertOnlyLive("queued loads", this.#queued, () => this.#count > 0);
    const ends = [...this.#failures.values()].map(({ until }) => until);
    const kept = FORGET_AFTER + 2 * millis(PAUSE_MS_MAX);
    assertOnlyLive("failed loads", ends, (until) => (ends.at(-1) ?? 0) - until <= kept);
  }
}
