// Decides how many entries stay in memory. Usually the cache is kept full, for readers near the end.
// Under a load that replaces all of it within a second, it would serve few of them, and costs much:
// an entry that outlives two minor garbage collections is freed only by a full one. The cache then
// keeps only the newest entries, and those that a peer or a user's machine still needs.

import { after, type Instant, type LogIndex, millis, NO_INDEX } from "../../base/ids.ts";
import type { LogOptions } from "../protocol.ts";
import type { ResidentTail } from "./resident-tail.ts";

const PERIOD = millis(1000);
const NEWEST_BYTES = 2 * 1024 * 1024;

export class CacheLimit {
  readonly #options: Pick<LogOptions, "cacheBytesMax" | "lastUnneededIndex">;
  #periodEnd = 0 as Instant;
  #appendedBefore = 0;
  /** Whether the last period has appended more than the cache holds. */
  #isUnderLoad = false;

  constructor(options: Pick<LogOptions, "cacheBytesMax" | "lastUnneededIndex">) {
    this.#options = options;
  }

  evict(now: Instant, resident: ResidentTail, durableIndex: LogIndex): void {
    const { cacheBytesMax, lastUnneededIndex } = this.#options;
    resident.evict(durableIndex, cacheBytesMax);
    if (now >= this.#periodEnd) {
      const isRecent = now < after(this.#periodEnd, PERIOD);
      this.#isUnderLoad = isRecent && resident.appendedBytes - this.#appendedBefore > cacheBytesMax;
      this.#periodEnd = after(now, PERIOD);
      this.#appendedBefore = resident.appendedBytes;
    }
    if (!this.#isUnderLoad || resident.bytes <= NEWEST_BYTES) return;
    const unneeded = lastUnneededIndex?.() ?? NO_INDEX;
    resident.evict(Math.min(durableIndex, unneeded) as LogIndex, NEWEST_BYTES);
  }
}
