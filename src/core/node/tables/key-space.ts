// Admits new idempotency keys. The table's size follows the memory of the smallest voter, and no topic
// can take all of it: a topic may add keys only while it has less than nine times the free space. So
// one topic gets nine tenths, and topics that compete for the table get equal shares.

import type { Fault } from "../../base/faults.ts";
import type { Instant } from "../../base/ids.ts";
import { PARTITIONS_MAX } from "../../entries/topics.ts";
import { limitOf } from "../../state/limits.ts";
import type { Replica } from "../replica.ts";
import type { ExpiryDuty } from "./expiry.ts";

const SHARE_FACTOR = 9;
/** The most rounds of eviction for one request. */
const EVICTIONS_MAX = 8;
/** Callers that are refused together should not come back at once. */
const RETRY_MS_MIN = 1000;

export class KeySpace {
  readonly #replica: Pick<Replica, "state">;
  readonly #expiry: Pick<ExpiryDuty, "evictKeys" | "findKeyWaitMs">;
  readonly #tableBytesMax: () => number;

  constructor(
    replica: Pick<Replica, "state">,
    expiry: Pick<ExpiryDuty, "evictKeys" | "findKeyWaitMs">,
    tableBytesMax: () => number,
  ) {
    this.#replica = replica;
    this.#expiry = expiry;
    this.#tableBytesMax = tableBytesMax;
  }

  /**
   * Frees space for the keys of a request, one for each of its partitions. Returns why there is none,
   * or null. The request's first batch asks for all its keys. The others ask for 0 and may exceed the
   * limit, so that a request that has begun can finish.
   */
  reserve(now: Instant, topic: string, keysNeeded: number): Fault | null {
    let lacking = this.#countLacking(topic, keysNeeded);
    for (let left = EVICTIONS_MAX; left > 0 && lacking > 0; left--) {
      if (!this.#expiry.evictKeys(now, lacking)) break;
      lacking = this.#countLacking(topic, keysNeeded);
    }
    if (lacking <= 0) return null;
    const has = `topic ${topic} has ${this.#replica.state.keys.countIn(topic)} of the cluster's ${this.#max}`;
    return {
      code: "overloaded",
      what: `idempotency keys (${has}: shorten its idempotency window, or raise the setting idempotency-keys-max)`,
      retryAfterMs: Math.max(RETRY_MS_MIN, Math.ceil(this.#expiry.findKeyWaitMs(now, lacking))),
    };
  }

  get #max(): number {
    return limitOf("idempotency-keys").max(this.#replica.state, this.#tableBytesMax());
  }

  /** Returns how many keys must go first. */
  #countLacking(topic: string, keysNeeded: number): number {
    const { keys } = this.#replica.state;
    const max = this.#max;
    const free = max - keys.size;
    if (keysNeeded === 0) return 1 - PARTITIONS_MAX - free;
    const freeForOthers = Math.floor(keys.countIn(topic) / SHARE_FACTOR) + 1;
    return Math.max(Math.min(keysNeeded, max), freeForOthers) - free;
  }
}
