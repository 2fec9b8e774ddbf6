// Counts the retries that have waited for longer than their delay. The state has no times of records,
// so each scrape remembers where the retry topics end: what was there one delay ago is due now.

import type { RetryProgress } from "../../core/node/topic-metrics.ts";

interface Sample {
  readonly atMs: number;
  readonly endOffsets: readonly number[];
}

/** A retry counts as overdue at most this part of its delay late. */
const SAMPLES_PER_DELAY = 32;

export class OverdueRetries {
  /** By the topic's id, oldest first. At most the first is due. */
  #samples = new Map<number, readonly Sample[]>();

  /** Forgets all other topics. */
  sample(all: readonly RetryProgress[], nowMs: number): void {
    const before = this.#samples;
    this.#samples = new Map();
    for (const { topicId, delayMs, endOffsets } of all) {
      const samples = [...(before.get(topicId) ?? [])];
      if (nowMs - (samples.at(-1)?.atMs ?? -Infinity) >= delayMs / SAMPLES_PER_DELAY)
        samples.push({ atMs: nowMs, endOffsets });
      const lastDue = samples.findLastIndex(({ atMs }) => atMs + delayMs <= nowMs);
      this.#samples.set(topicId, samples.slice(Math.max(0, lastDue)));
    }
  }

  count({ topicId, delayMs, nextOffsets }: RetryProgress, nowMs: number): number {
    const [oldest] = this.#samples.get(topicId) ?? [];
    if (oldest === undefined || oldest.atMs + delayMs > nowMs) return 0;
    return oldest.endOffsets.reduce(
      (sum, end, partition) => sum + Math.max(0, end - (nextOffsets[partition] ?? end)),
      0,
    );
  }
}
