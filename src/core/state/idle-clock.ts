// Measures how long something has been idle. Log time alone cannot tell: it leaps with the clocks,
// and after a cluster was down. So the time between two entries counts only up to a limit, and the
// rest is a gap. In a silent cluster the leader writes an entry before a gap would begin.
//
//   log time   e--e-e-----e----------|::::::::::::: gap :::::::::::::e--e
//                         '- counts -'

import { count, decode, encode, list, record } from "../base/encoding/layout.ts";
import type { LogIndex, WallMs } from "../base/ids.ts";
import { type History, Versioned } from "./history.ts";
import type { SettingTable } from "./settings.ts";

export interface ClockGap {
  readonly from: number;
  readonly to: number;
}

const STEP_MS_MAX = 3_600_000;
/** A leap takes at most this share of the time for which offsets are kept. */
const STEPS_MIN = 8;
const GAPS_MAX = 64;

export class IdleClock {
  readonly #settings: SettingTable;
  /** Ascending. */
  readonly #gaps: Versioned<readonly ClockGap[]>;

  constructor(history: History, settings: SettingTable, gaps: readonly ClockGap[] = []) {
    this.#settings = settings;
    this.#gaps = new Versioned(history, gaps);
  }

  /** How much of the time between two entries counts. */
  get stepMs(): number {
    const keptMs = this.#settings.latest["offsets-expiry-ms"];
    return Math.min(STEP_MS_MAX, Math.ceil(keptMs / STEPS_MIN));
  }

  /** An entry at `now` follows one at `last`. */
  advance(last: WallMs, now: WallMs): void {
    if (now > last && now - last <= this.stepMs) return;
    const gaps = this.#until(this.#gaps.latest, last, now);
    const [first, second, ...rest] = gaps;
    // All members must join gaps alike, so this rule cannot change without a feature level.
    if (first !== undefined && second !== undefined && gaps.length > GAPS_MAX)
      this.#gaps.set([{ from: second.from - (first.to - first.from), to: second.to }, ...rest]);
    else this.#gaps.set(gaps);
  }

  /**
   * The gaps that are not idle time, if an entry at `now` followed the last one. The oldest of a full
   * list counts as idle time. It is the sum of all earlier gaps, and covers more and more of the time
   * between them, so that nothing would expire on a machine that runs for an hour a day.
   */
  gapsUntil(last: WallMs, now: WallMs): readonly ClockGap[] {
    const { latest } = this.#gaps;
    return this.#until(latest.length < GAPS_MAX ? latest : latest.slice(1), last, now);
  }

  /** The same gaps, each from the entry before it. */
  silencesUntil(last: WallMs, now: WallMs): readonly ClockGap[] {
    const { stepMs } = this;
    return this.gapsUntil(last, now).map(({ from, to }) => ({ from: from - stepMs, to }));
  }

  /** Gaps after either time are cut off. */
  #until(known: readonly ClockGap[], last: WallMs, now: WallMs): readonly ClockGap[] {
    const end = Math.min(last, now);
    const before = known.filter(({ from }) => from < end);
    const gaps = before.map(({ from, to }) => ({ from, to: Math.min(to, end) }));
    const from = last + this.stepMs;
    return last > 0 && now > from ? [...gaps, { from, to: now }] : gaps;
  }

  /** Undefined if there are none. */
  checkpointed(index: LogIndex): readonly ClockGap[] | undefined {
    const gaps = this.#gaps.at(index);
    return gaps.length === 0 ? undefined : gaps;
  }
}

/** What was last used at the returned log time or before has been idle for `idleMs` at `now`. */
export function idleSince(gaps: readonly ClockGap[], now: WallMs, idleMs: number): number {
  let since = now - idleMs;
  for (const { from, to } of gaps.toReversed()) if (to > since) since -= to - from;
  return since;
}

const GAPS = list(record<ClockGap>({ from: count(), to: count() }));

export const encodeGaps = (gaps: readonly ClockGap[]): Uint8Array => encode(GAPS, gaps);
/** Null if the bytes are invalid. */
export const decodeGaps = (bytes: Uint8Array): readonly ClockGap[] | null => decode(GAPS, bytes);
