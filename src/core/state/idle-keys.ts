// Which idempotency keys may go. Only the leader asks, and its entries name the keys, so these rules
// can change without a feature level.
//
//                            expires after    may be evicted from a full table after
//   a topic with a window    that window      the same
//   any other topic          a day            two minutes
//
// Each topic loses its oldest keys first. The key of a request's first partition must not outlast
// those of its other partitions, or a repeat would store their records again.

import { IDEMPOTENCY_KEPT_MS, IDEMPOTENCY_WINDOW_MS } from "../entries/idempotency.ts";
import type { StoredKey, TopicKeys } from "./idempotency-keys.ts";
import type { State } from "./state.ts";

/** What the leader knows about the age of keys, beyond what the log shows. */
export interface KeyAges {
  /** Returns the time that has passed for a key while log time stood still. */
  stoodMs(key: StoredKey): number;
  /**
   * A new leader evicts no key that is newer than the log time `after`, for `forMs` more. Callers could
   * not repeat their requests while the cluster had no leader.
   */
  readonly held: { readonly after: number; readonly forMs: number } | null;
}

export const LOG_AGES: KeyAges = { stoodMs: () => 0, held: null };

/** Gets keys one by one, and returns whether it wants more. */
type TakeKey = (key: StoredKey) => boolean;
/** Returns how much longer a key must stay. It is at most 0 if the key may go. */
type WaitMs = (key: StoredKey) => number;

/** A view for one moment. */
export class IdleKeys {
  readonly #state: State;
  readonly #since: (idleMs: number) => number;
  readonly #ages: KeyAges;

  /** `since` returns the log time from which so much idle time has passed. */
  constructor(state: State, since: (idleMs: number) => number, ages: KeyAges) {
    this.#state = state;
    this.#since = since;
    this.#ages = ages;
  }

  /** Whether a key has expired, or its topic was deleted. */
  isOver(key: StoredKey): boolean {
    return this.#untilExpiry(key.topic)(key) <= 0;
  }

  expired(take: TakeKey): void {
    this.#walk(this.#state.keys.topics(), (topic) => this.#untilExpiry(topic), take);
  }

  /** Takes the keys that may be evicted. The largest topic goes first, so that quiet ones keep theirs. */
  spare(take: TakeKey): void {
    const topics = this.#state.keys.topics().sort((a, b) => b.count - a.count);
    this.#walk(topics, (topic) => this.#untilSpare(topic), take);
  }

  /** Returns the time until `count` keys may be evicted, or all if there are fewer. */
  findWaitMs(count: number): number {
    const waits: number[] = [];
    for (const { name, order } of this.#state.keys.topics()) {
      const [waitMs, end] = [this.#untilSpare(name), waits.length + count];
      order.walk((key) => waits.push(waitMs(key)) < end);
    }
    return Math.max(0, waits.sort((a, b) => a - b)[Math.min(count, waits.length) - 1] ?? 0);
  }

  #walk(topics: readonly TopicKeys[], until: (topic: string) => WaitMs, take: TakeKey): void {
    let wantsMore = true;
    for (const { name, order } of topics) {
      const waitMs = until(name);
      order.walk((key) => {
        if (waitMs(key) > 0) return false;
        wantsMore = take(key);
        return wantsMore;
      });
      if (!wantsMore) return;
    }
  }

  #untilExpiry(topic: string): WaitMs {
    return this.#untilAge(this.#findWindowMs(topic) ?? IDEMPOTENCY_KEPT_MS, null);
  }

  #untilSpare(topic: string): WaitMs {
    const windowMs = this.#findWindowMs(topic);
    if (windowMs !== null) return this.#untilAge(windowMs, null);
    return this.#untilAge(IDEMPOTENCY_WINDOW_MS, this.#ages.held);
  }

  #untilAge(ageMs: number, held: KeyAges["held"]): WaitMs {
    const since = this.#since(ageMs);
    return (key) => {
      if (!this.#state.topics.exists(key.partition)) return 0;
      const waitMs = key.timestamp - this.#ages.stoodMs(key) - since;
      return held !== null && key.timestamp > held.after ? Math.max(waitMs, held.forMs) : waitMs;
    };
  }

  #findWindowMs(topic: string): number | null {
    return this.#state.topics.latest(topic)?.settings.idempotencyWindowMs ?? null;
  }
}
