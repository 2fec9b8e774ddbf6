// Keeps wrong clocks from making records old. A gap of over a day in log time comes from a machine
// that was off or asleep, or from a wrong clock, and a node cannot tell which. So such a gap is in
// doubt for a week, and does not count towards ages. All other time counts, so retention goes on.
//
//   log time   e--e--e-----e|::::::::: gap :::::::::|e---e----> now
//                     '-----'       the age of       '--------'
//                                  the third entry

import type { Instant, WallMs } from "../../base/ids.ts";
import type { Notice } from "../../base/notice.ts";
import { LEAP_MS } from "../../log/retention/retention.ts";
import { type ClockGap, idleSince } from "../../state/idle-clock.ts";
import { type Clocks, describeSpan } from "../clocks.ts";
import type { Replica } from "../replica.ts";

export type ReportNotice = (level: Notice["level"], what: string, facts: Notice["facts"]) => void;

/** A gap counts once this much time has followed it, without later gaps. */
const DOUBT_MS = 7 * LEAP_MS;
/** It also counts once this many gaps have followed it: that is a machine which mostly rests. */
const DOUBTED_MAX = 7;
/** A running leader writes its time into the log this often, so that no gap seems to be a day long. */
const SILENCE_MS_MAX = LEAP_MS / 2;

/** An age limit is `aheadMs` longer, because of gaps in doubt. That ends after `leftMs`. */
export interface Hold {
  readonly aheadMs: number;
  readonly leftMs: number;
}

/** This node's start, or the last leap of the clocks. It has seen the time since then pass. */
interface Begun {
  readonly at: Instant;
  /** The last time before it. */
  readonly timeBefore: number;
  /** Whether the state knows the gaps of the log. */
  readonly hasGaps: boolean;
}

export class AgeGuard {
  readonly #replica: Pick<Replica, "state" | "log">;
  readonly #clocks: Clocks;
  readonly #notice: ReportNotice;
  #begun: Begun = { at: 0 as Instant, timeBefore: 0, hasGaps: true };
  /** Wall time minus monotonic time at the last check, in ms. */
  #offset: number | null = null;
  /** The differing clocks that were last logged. */
  #deviating = "";
  #isHeld = false;

  constructor(replica: Pick<Replica, "state" | "log">, clocks: Clocks, notice: ReportNotice) {
    this.#replica = replica;
    this.#clocks = clocks;
    this.#notice = notice;
  }

  /** The log is open: its entries were written before this start. */
  start(now: Instant): void {
    this.#begin(now, this.#replica.state.end.timestamp);
  }

  #begin(at: Instant, timeBefore: number): void {
    const hasGaps = this.#replica.state.hasExpiryEntries || timeBefore === 0;
    this.#begun = { at, timeBefore, hasGaps };
  }

  /** A new leader waits for the clocks of the others, because its own may be hours ahead. */
  get areClocksCompared(): boolean {
    return this.#clocks.isCompared;
  }

  /** Followers watch the clocks, too: one of them leads next. */
  watchLeaps(now: Instant): void {
    const offset = this.#clocks.offset(now);
    if (offset === null) return;
    if (this.#offset !== null && offset - this.#offset > LEAP_MS)
      this.#begin(now, this.#offset + now / 1000);
    this.#offset = offset;
  }

  /** How far behind the clocks a record must be to exceed `ageMsMax`; null while no age is known. */
  limitOf(now: Instant, ageMsMax: number): number | null {
    if (!this.areClocksCompared) return null;
    return ageMsMax + (this.holdOf(now, ageMsMax)?.aheadMs ?? 0);
  }

  /** Null unless a gap in doubt makes this limit longer. */
  holdOf(now: Instant, ageMsMax: number): Hold | null {
    const time = this.#clocks.time(now);
    const gaps = inDoubt(this.#longGaps(now, ageMsMax), time);
    const sinceMs = time - (gaps.at(-1)?.to ?? Number.NEGATIVE_INFINITY);
    if (sinceMs >= ageMsMax) return null;
    const aheadMs = Math.ceil(time - ageMsMax - idleSince(gaps, time, ageMsMax));
    return { aheadMs, leftMs: Math.min(ageMsMax, DOUBT_MS) - sinceMs };
  }

  /**
   * Whether a silent leader should write its time into the log. The next start then knows that this
   * time has passed. While a gap is in doubt, shorter ones must not push it out of the state.
   */
  needsTime(now: Instant): boolean {
    const silentMs = this.#clocks.time(now) - this.#replica.state.end.timestamp;
    return silentMs >= SILENCE_MS_MAX || this.hasDoubt(now);
  }

  hasDoubt(now: Instant): boolean {
    return inDoubt(this.#longGaps(now, 0), this.#clocks.time(now)).length > 0;
  }

  /** The gaps of over a day that this node has not seen pass. Ascending. */
  #longGaps(now: Instant, ageMsMax: number): readonly ClockGap[] {
    const { idleClock, end } = this.#replica.state;
    const { at, timeBefore, hasGaps } = this.#begun;
    // Another leader may have written its entries with the old time after this node saw a leap.
    const since = hasGaps ? Math.max(at, this.#clocks.followedUntil) : at;
    const begunMs = Math.floor(this.#clocks.time(now) - (now - since) / 1000) as WallMs;
    const gaps = hasGaps
      ? idleClock.silencesUntil(end.timestamp, begunMs)
      : [...this.#longSegments(ageMsMax), { from: timeBefore, to: begunMs }];
    // An earlier run may have written its first entry up to a step after its start.
    return gaps.filter(
      ({ from, to }) => to - from > LEAP_MS + (to < begunMs && hasGaps ? idleClock.stepMs : 0),
    );
  }

  /**
   * Finds segments that span more time than the limit, and so may hide a gap. OLD DATA 0.1c: its state
   * records no gaps.
   */
  #longSegments(ageMsMax: number): readonly ClockGap[] {
    const { summary, start, extents } = this.#replica.log;
    // The first entries of a log have no time.
    const firstMs = this.#replica.state.topics.all.find(
      ({ createdAt }) => createdAt > 0,
    )?.createdAt;
    const archived = summary.leaps.map(({ fromMs: from, toMs: to }) => ({ from, to }));
    const inLog = extents
      .filter(({ last }) => last.index > start.index)
      .map(({ before, last }) => ({
        from: before.timestamp || (firstMs ?? 0),
        to: Math.min(last.timestamp, this.#begun.timeBefore),
      }));
    return [...archived, ...inLog].filter(({ from, to }) => from > 0 && to - from > ageMsMax);
  }

  /** Logs when a hold begins and when it ends. */
  reportHold(hold: Hold | null): void {
    if (hold !== null && !this.#isHeld) {
      const why =
        `the cluster was down for ${describeSpan(hold.aheadMs)}, or its clocks have leapt: ` +
        "retention by age does not count that time yet; if the clocks are wrong, set them right";
      this.#notice("warn", "retention-held", { why, goesOnIn: describeSpan(hold.leftMs) });
    } else if (hold === null && this.#isHeld) this.#notice("info", "retention-resumed", {});
    this.#isHeld = hold !== null;
  }

  /** Logs the clocks that differ from the others, whenever that list changes. */
  reportDeviations(): void {
    const deviating = this.#clocks.deviating.join(", ");
    if (deviating === this.#deviating) return;
    this.#deviating = deviating;
    if (deviating !== "") this.#notice("warn", "clocks-differ", { clocks: deviating });
  }
}

/** The last of these ascending gaps, as far as they are still in doubt at `time`. */
function inDoubt(gaps: readonly ClockGap[], time: WallMs): readonly ClockGap[] {
  const last = gaps.slice(-DOUBTED_MAX);
  const since = idleSince(last, time, DOUBT_MS);
  return last.filter(({ to }) => to > since);
}
