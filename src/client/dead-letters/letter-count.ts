// Keeps the lag of the group NAME.waiting equal to the number of dead letters that wait in NAME, for
// metrics and the console. The count is always derived anew from the letters and the progress of
// replays, so it recovers from whatever happens to any of the three. No replay depends on it.

import { waitingGroupOf } from "../../core/base/dead-letters.ts";
import { untilAborted, within } from "../abort-signals.ts";
import { type CairnError, remedyOf } from "../errors.ts";
import {
  type GroupClient,
  memberClock,
  offsetsIn,
  offsetsOf,
  setOffsetsCall,
} from "../groups/remote-group.ts";
import { emitProcessWarning } from "../process-warning.ts";
import { LetterProgress } from "./letter-progress.ts";

type Until = { readonly signal?: AbortSignal };

const RECOUNT_EVERY_MS = 60_000;
/** While a worker writes letters, it checks this often that the group still has offsets. */
const CHECK_EVERY_MS = 1000;
/** How long the last check may delay a stop. */
const LAST_CHECK_MS = 2000;
const ROUNDS_MAX = 3;
/** There is nothing to count, or the worker is ending. */
const HARMLESS: ReadonlySet<string> = new Set([
  "unknown-topic",
  "topic-deleted",
  "cancelled",
  "closed",
]);

/** Corrects the count. A failure only causes a warning. */
export function updateCount(client: GroupClient, name: string, until: Until): Promise<void> {
  return recount(client, name, until, "correct").catch((error) => warnOfCount(name, error));
}

/** "create" only gives offsets to a group that has none, even if no letter waits yet. */
async function recount(
  client: GroupClient,
  name: string,
  until: Until,
  mode: "create" | "correct",
): Promise<void> {
  const group = waitingGroupOf(name);
  // A commit may overwrite a newer one of a replay, so the next round checks it.
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const letters = await client.topics.describe(name, until);
    const { partitions } = letters;
    if (mode === "correct" && partitions.every(({ endOffset }) => endOffset === 0)) return;
    const stored = offsetsIn(await offsetsOf(client, group, until.signal), name);
    if (mode === "create" && stored.length > 0) return;
    const progress = new LetterProgress(client, letters, until);
    try {
      await progress.open(false);
    } catch (error) {
      if ((error as CairnError).code !== "permission-denied") throw error;
      // Without the right to read the progress, all letters count until the next replay.
      if (stored.length > 0) return;
    }
    const next: number[] = [];
    for (const partition of partitions.keys())
      next.push(await progress.countingOffsetOf(partition));
    const isRight = partitions.every(({ startOffset, endOffset }, partition) => {
      const counted = stored.length > 0 ? Math.max(startOffset, stored[partition] ?? 0) : endOffset;
      return counted === next[partition];
    });
    if (mode === "correct" && isRight) return;
    await client.call(setOffsetsCall(group, name, next, until.signal));
    if (mode === "create") return;
  }
}

/** A worker's care for the count of its dead-letter topic. No method rejects. */
export class LetterCounter {
  readonly name: string;
  readonly #client: GroupClient;
  #created: Promise<void> | null = null;
  /** Whether a letter was written since the last check began. */
  #hasNewLetters = false;
  #hasWarned = false;
  #wake: () => void = () => undefined;

  constructor(client: GroupClient, name: string) {
    this.#client = client;
    this.name = name;
  }

  /** Creates the group before the first letter, which then counts even if the process dies. */
  beforeLetter(signal: AbortSignal): Promise<void> {
    this.#created ??= this.#recount(signal, "create");
    return this.#created;
  }

  afterLetter(): void {
    this.#hasNewLetters = true;
    this.#wake();
  }

  /** Corrects the count now and once a minute, until the worker stops. */
  async watch(stop: AbortSignal): Promise<void> {
    const clock = memberClock(this.#client.time);
    let recountAt = -Infinity;
    while (!stop.aborted) {
      const mode = this.#hasNewLetters && clock.now() < recountAt ? "create" : "correct";
      if (mode === "correct") recountAt = clock.now() + RECOUNT_EVERY_MS;
      this.#hasNewLetters = false;
      await this.#recount(stop, mode);
      await untilAborted([stop], (wake) => clock.alarm(CHECK_EVERY_MS, wake));
      if (this.#hasNewLetters) continue;
      await untilAborted([stop], (wake) => {
        this.#wake = wake;
        return clock.alarm(Math.max(1, recountAt - clock.now()), wake);
      });
    }
  }

  /** Makes sure that the last letters count. */
  async close(): Promise<void> {
    if (this.#created !== null)
      await within(LAST_CHECK_MS, undefined, (signal) => this.#recount(signal, "create"));
  }

  #recount(signal: AbortSignal, mode: "create" | "correct"): Promise<void> {
    return recount(this.#client, this.name, { signal }, mode).catch((error: CairnError) => {
      if (this.#hasWarned || HARMLESS.has(error.code) || remedyOf(error) !== "give-up") return;
      this.#hasWarned = true;
      warnOfCount(this.name, error);
    });
  }
}

function warnOfCount(name: string, { message }: CairnError): void {
  const what = `the console and the alert may miscount the dead letters of ${name}: ${message}`;
  emitProcessWarning("CAIRN_LETTERS_UNCOUNTED", what);
}
