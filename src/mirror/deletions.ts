// Keeps a mirror from missing the deletion of a key. A tombstone stays for `tombstoneMs`, so an offset
// without a record can hide one only if the copy was last complete longer ago than that. Nothing tells
// such an offset from that of a replaced record or of a transaction's marker.

import type { TopicDescription } from "../client/client.ts";
import { TOPIC_SETTINGS } from "../core/entries/topics.ts";
import type { Positions } from "./positions.ts";

/** A shorter `tombstoneMs` counts as this long, so that a restart is no reason to stop. */
const PATIENCE_MS_MIN = 300_000;
/** How often in that time a running mirror stores that its copy is complete. */
const RENEWALS = 8;

export class DeletionWatch {
  readonly #positions: Positions;
  readonly #key: string;
  readonly #isCompacted: boolean;
  readonly #patienceMs: number;
  readonly #describedMs: number;

  /** `positions` are the topic's. The source gave `from` at `describedMs` or later. */
  constructor(positions: Positions, from: TopicDescription, describedMs: number) {
    const { cleanup, tombstoneMs = TOPIC_SETTINGS.tombstoneMs } = from.settings;
    this.#positions = positions;
    this.#key = `/${from.id}/complete`;
    this.#isCompacted = cleanup?.includes("compact") === true;
    this.#patienceMs = Math.max(tombstoneMs, PATIENCE_MS_MIN);
    this.#describedMs = describedMs;
  }

  /** When the topic must be opened and copied again, to renew its time. */
  get renewAtMs(): number {
    return this.#isCompacted ? this.#describedMs + this.#patienceMs / RENEWALS : Infinity;
  }

  /** When the copy was last complete, if later tombstones may be gone. Null also if it never was. */
  get staleSince(): Date | null {
    const completeMs = this.#positions.get(this.#key) ?? Infinity;
    return Date.now() - completeMs > this.#patienceMs ? new Date(completeMs) : null;
  }

  /** Stores that the target has all records that `from` describes. */
  async completed(): Promise<void> {
    if (!this.#isCompacted) return this.#positions.delete(this.#key);
    // A first copy counts from its end, because it may take longer than `tombstoneMs`.
    const isFirst = this.#positions.get(this.#key) === undefined;
    await this.#positions.set(this.#key, isFirst ? Date.now() : this.#describedMs);
  }
}
