// Keeps a mirror from missing the deletion of a key. A tombstone stays for `tombstoneMs` after the last
// older record of its key is gone. So an offset without a record can hide one only if the copy was last
// complete, or began, longer ago than that. Nothing tells such an offset from that of a replaced record
// or of a transaction's marker.

import type { TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC, TOPIC_SETTINGS } from "../core/entries/topics.ts";
import type { Positions } from "./positions.ts";
import type { Completion, MirrorSession } from "./session.ts";

/** How often within `tombstoneMs` a running mirror makes sure that its copy is complete. */
const RENEWALS = 8;
/** It does so at most this often. */
const RENEW_MS_MIN = 100;
/** It stores the time at most this often. */
const STORE_MS_MIN = 1000;

export class DeletionWatch {
  readonly #session: MirrorSession;
  readonly #positions: Positions;
  readonly #from: TopicDescription;
  readonly #keptMs: number;
  /** The last time that it has stored after `begin`. */
  #storedMs = -Infinity;

  constructor(session: MirrorSession, positions: Positions, from: TopicDescription) {
    this.#session = session;
    this.#positions = positions;
    this.#from = from;
    this.#keptMs = computeKeptMs(from);
  }

  /** Stores when the copy began, unless it has a time. Call it before the first read. */
  async begin(atMs: number): Promise<void> {
    if (this.#stored.length === 0) await this.#store(atMs);
  }

  /** Notes that the target has all records that the source had at `atMs`. */
  async completed(atMs: number): Promise<void> {
    const copy = this.#positions.prefix;
    this.#session.completions.set(this.#from.name, { copy, atMs, keptMs: this.#keptMs });
    if (Math.abs(atMs - this.#storedMs) < Math.max(this.everyMs, STORE_MS_MIN)) return;
    await this.#store(atMs);
    this.#storedMs = atMs;
  }

  /** How often `completed` is due. Compaction can be turned on, so that holds for every named topic. */
  get everyMs(): number {
    const keptMs = this.#keptMs === Infinity ? TOPIC_SETTINGS.tombstoneMs : this.#keptMs;
    return Math.max(keptMs / RENEWALS, RENEW_MS_MIN);
  }

  /** When this process last found the copy complete. */
  get completeMs(): number {
    return this.#known?.atMs ?? 0;
  }

  get isDue(): boolean {
    if (this.#from.name === DEFAULT_TOPIC) return false;
    return Math.abs(this.#session.clock.wallNow() - this.completeMs) >= this.everyMs;
  }

  /**
   * When the copy was last complete, if later tombstones may be gone; else null. The source must have
   * described `topic` after the read that met a gap. At `emptyAtMs` the partition's copy had no keys.
   */
  async findStaleTime(topic: TopicDescription, emptyAtMs: number | null): Promise<Date | null> {
    if (this.#from.name === DEFAULT_TOPIC) return null;
    const keptNowMs = computeKeptMs(topic);
    const { clock } = this.#session;
    const own = [
      this.#known ?? [],
      emptyAtMs === null ? [] : { atMs: emptyAtMs, keptMs: this.#keptMs },
    ].flat();
    const holds = ({ atMs, keptMs }: Completion) =>
      clock.wallNow() - atMs <= Math.min(keptMs, keptNowMs);
    if ([...own, ...this.#stored].some(holds)) return null;
    // Another instance may have stored a later time.
    await this.#positions.reload();
    if (this.#stored.some(holds)) return null;
    return new Date(Math.max(0, ...[...own, ...this.#stored].map(({ atMs }) => atMs)));
  }

  /** What this process has found last. It is more recent than what it has stored. */
  get #known(): Completion | null {
    const known = this.#session.completions.get(this.#from.name);
    return known?.copy === this.#positions.prefix ? known : null;
  }

  get #stored(): Completion[] {
    return this.#positions.under("/").map(([keptMs, atMs]) => ({ atMs, keptMs: Number(keptMs) }));
  }

  async #store(atMs: number): Promise<void> {
    if (this.#from.name === DEFAULT_TOPIC) return;
    await this.#positions.set(`/${this.#keptMs}`, atMs);
    for (const { keptMs } of this.#stored)
      if (keptMs !== this.#keptMs) await this.#positions.delete(`/${keptMs}`);
  }
}

export function isCompacted({ settings }: TopicDescription): boolean {
  return settings.cleanup?.includes("compact") === true;
}

function computeKeptMs(topic: TopicDescription): number {
  return isCompacted(topic) ? (topic.settings.tombstoneMs ?? TOPIC_SETTINGS.tombstoneMs) : Infinity;
}
