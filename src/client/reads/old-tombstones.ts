// OLD DATA 0.7: turns tombstones that were written as empty values into nulls. Such a record is a
// tombstone only in a compacted topic, so a reader that meets one looks up the topic's cleanup policy.

import { isUnmarkedEmpty, markTombstones } from "../../core/entries/record-batch.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { type Call, listTopicsCall } from "../calls.ts";
import type { LogRecord } from "./reader.ts";

interface Ports {
  call<Result>(call: Call<Result>): Promise<Result>;
}

export class OldTombstones {
  readonly #ports: Ports;
  readonly #signal: AbortSignal;
  /** By the topic's name. */
  readonly #isCompacted = new Map<string, boolean>([[DEFAULT_TOPIC, false]]);

  constructor(ports: Ports, signal: AbortSignal) {
    this.#ports = ports;
    this.#signal = signal;
  }

  /** Marks the tombstones among the records. Returns false if that needs `lookUp` first. */
  mark(topic: string, records: readonly LogRecord[]): boolean {
    const isCompacted = this.#isCompacted.get(topic);
    if (isCompacted === true) markTombstones(records);
    return isCompacted !== undefined || !records.some(isUnmarkedEmpty);
  }

  async lookUp(topic: string): Promise<void> {
    const { topics } = await this.#ports.call(listTopicsCall(topic, this.#signal));
    const isCompacted = topics.some(({ settings }) => settings.cleanup !== "delete");
    this.#isCompacted.set(topic, isCompacted);
  }
}
