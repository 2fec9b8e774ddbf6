// The time that a node uses where real time matters: for the log time of entries and for retention
// by age. Everything else uses the monotonic clock.
//
// A clock that is months ahead must not delete new records or give later ones a wrong time. Members
// send their clocks with their answers, and the leader uses the median, of two the earlier one, so
// that one wrong clock has no effect. If all clocks leap at once, or there is only one, the leap is
// ignored for an hour, so that an operator can correct it. Right after a start, a leap cannot be
// distinguished from a long time without records, so only retention waits (retention.ts).

import type { Instant, MemberId, WallMs } from "../../base/ids.ts";
import type { Membership } from "../../entries/cluster-members.ts";
import { LEAP_MS } from "../../log/retention/retention.ts";
import type { NodeOptions } from "../protocol.ts";

/** Clocks that differ by less than this count as equal. */
export const CLOCK_TOLERANCE_MS = 60_000;
/** The start of 2020. A clock with an earlier time was never set. */
const SET_SINCE_MS = 1_577_836_800_000;
/** Time after which a leap is accepted, unless the options say otherwise. */
const DOUBT_MS = 3_600_000;
/** Smaller changes are ignored. */
const CHANGE_MS_MIN = 1000;

const millisOf = (now: Instant): number => now / 1000;

export class Clocks {
  /** Time after which a leap is accepted. */
  readonly doubtMs: number;
  /**
   * Wall time minus monotonic time, ms: of this machine, and of the members as they reported it.
   */
  #own: number | null = null;
  readonly #others = new Map<MemberId, number>();
  /** COMPAT 0.1a: members that have answered without a clock. */
  readonly #silent = new Set<MemberId>();
  /** The answer of a learner does not count, because its clock is not among those of the median. */
  #hasVoterAnswered = false;
  /** The median of these; null while no clock is known. */
  #middle: number | null = null;
  /** A clock was reported since `deviating` was last read. */
  #hasChanged = false;
  /** How many of these clocks have been set. */
  #witnesses = 0;
  /** The known clocks differ, and no majority of the voters agrees with their median. */
  #isDivided = false;
  /** A known clock is behind the median, and too few others confirm that it is that late. */
  #mayBeAhead = false;
  /** The offset in use: the median, unless the median has leapt recently. */
  #believed: number | null = null;
  /** Since when a leap is ignored, ms of monotonic time; null while none is. */
  #doubtedSince: number | null = null;

  constructor({ clockPatience }: Pick<NodeOptions, "clockPatience"> = {}) {
    this.doubtMs = clockPatience === undefined ? DOUBT_MS : clockPatience / 1000;
  }

  /** This machine's wall clock, whenever it deviates from the monotonic clock. */
  ownReported(now: Instant, wall: WallMs, membership: Membership): void {
    this.#own = wall - millisOf(now);
    this.#believe(now, membership);
  }

  /**
   * A member's answer, with its clock if it reports one. Returns whether that changes anything.
   * PERF: called for each answer.
   */
  peerReported(
    now: Instant,
    from: MemberId,
    wall: WallMs | undefined,
    membership: Membership,
  ): boolean {
    if (wall === undefined) {
      const isNew = !this.#silent.has(from);
      this.#silent.add(from);
      this.#hasVoterAnswered ||= membership.voters.includes(from);
      return isNew;
    }
    const offset = wall - millisOf(now);
    const known = this.#others.get(from);
    if (known !== undefined && Math.abs(known - offset) < CHANGE_MS_MIN) return false;
    this.#others.set(from, offset);
    this.#believe(now, membership);
    return true;
  }

  /**
   * Takes the median again, with the clocks of the new voters. They have reported them as learners,
   * and a report that shows no change is ignored. A new voter does not confirm a leap.
   */
  votersChanged(now: Instant, membership: Membership): void {
    this.#believe(now, membership, this.#witnesses > 0);
  }

  /** This machine's wall clock, for the other members; 0 while it is not known. */
  own(now: Instant): WallMs {
    return (this.#own === null ? 0 : Math.max(0, Math.round(this.#own + millisOf(now)))) as WallMs;
  }

  /** The time in use; 0 while no clock is known. */
  time(now: Instant): WallMs {
    if (this.#doubtedSince !== null) this.#settle(now);
    if (this.#believed === null) return 0 as WallMs;
    return Math.max(0, Math.round(this.#believed + millisOf(now))) as WallMs;
  }

  /** Wall time minus monotonic time in use, ms; null while no clock has been set. */
  offset(now: Instant): number | null {
    const time = this.time(now);
    return time < SET_SINCE_MS ? null : time - millisOf(now);
  }

  /**
   * The time for an entry that was made at `made` by this machine's clock, after an entry of `last`
   * that this node has had since `lastAt`. Before any voter has answered, a leader cannot tell a
   * wrong clock from a long time without records, and uses the time of the last entry. As long as
   * it does not know which clock is right, it counts from there: with a clock that is behind, new
   * records would be as old as the last one, and retention would remove them too early.
   */
  stamp(now: Instant, made: WallMs, last: WallMs, isAlone: boolean, lastAt = now): WallMs {
    if (made === 0 || this.#believed === null) return made;
    const isUnsure = !isAlone && !this.#hasVoterAnswered;
    const least = Math.floor(last + millisOf(now) - millisOf(lastAt)) as WallMs;
    if (isUnsure && last > 0 && made - last > LEAP_MS) return least;
    const time = this.time(now);
    const right = Math.abs(time - made) < CLOCK_TOLERANCE_MS ? made : time;
    return (isUnsure || this.#isDivided) && right < least ? least : right;
  }

  /**
   * Whether a majority of the voters has answered since the start, and confirms the time in use if
   * a clock is behind it. Before that it may be that of wrong clocks. This node, `self`, counts
   * only if it is a voter: a leader that is being removed still leads for a while.
   */
  isCompared({ voters }: Membership, self: MemberId | null): boolean {
    const known = voters.filter(
      (id) => id === self || this.#others.has(id) || this.#silent.has(id),
    );
    return 2 * known.length > voters.length && !this.#mayBeAhead;
  }

  /** Whether most voters' clocks are set and far behind `time`. `self` is this node. */
  isAhead(now: Instant, time: WallMs, { voters }: Membership, self: MemberId | null): boolean {
    const reported = voters.map((id) => (id === self ? this.#own : (this.#others.get(id) ?? null)));
    const behind = reported.filter((offset) => {
      const shown = offset === null ? 0 : offset + millisOf(now);
      return shown > SET_SINCE_MS && time - shown > LEAP_MS;
    });
    return behind.length * 2 > voters.length;
  }

  /** Whether the clocks have leapt, and the leap is still ignored. */
  get isDoubted(): boolean {
    return this.#doubtedSince !== null;
  }

  /** Whether the clocks have changed since `deviating` was last read. */
  get hasChanged(): boolean {
    return this.#hasChanged;
  }

  /** Clocks that differ from the time in use, for the operator's log; empty when all agree. */
  get deviating(): readonly string[] {
    this.#hasChanged = false;
    const named = [["this node", this.#own] as const, ...this.#others];
    return named.flatMap(([whose, offset]) => {
      const aheadMs = offset === null ? 0 : offset - (this.#believed ?? offset);
      if (Math.abs(aheadMs) < CLOCK_TOLERANCE_MS) return [];
      return [`${whose}: ${describeSpan(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead" : "behind"}`];
    });
  }

  #believe(now: Instant, { voters }: Membership, doubtsLeap = false): void {
    const reported = voters
      .map((id) => this.#others.get(id))
      .filter((found) => found !== undefined);
    this.#hasVoterAnswered = reported.length > 0 || voters.some((id) => this.#silent.has(id));
    const all = this.#own === null ? reported : [...reported, this.#own];
    const set = all.filter((offset) => offset + millisOf(now) > SET_SINCE_MS);
    const known = (set.length > 0 ? set : all).sort((a, b) => a - b);
    const middle = known[(known.length - 1) >>> 1];
    if (middle === undefined) return;
    this.#middle = middle;
    // Until all have answered, the wrong clocks may be most of the known ones: two of three, in a
    // cluster of five.
    const isTooFew = (count: number) => count < known.length && 2 * count <= voters.length;
    const notBehind = known.filter((offset) => middle - offset < CLOCK_TOLERANCE_MS);
    const agreeing = notBehind.filter((offset) => offset - middle < CLOCK_TOLERANCE_MS);
    this.#isDivided = isTooFew(agreeing.length);
    this.#mayBeAhead = isTooFew(notBehind.length);
    this.#hasChanged = true;
    // A median of more clocks is better than one of fewer.
    if (set.length > this.#witnesses && !doubtsLeap) this.#believed = middle;
    this.#witnesses = set.length;
    this.#settle(now);
  }

  #settle(now: Instant): void {
    const middle = this.#middle as number;
    const isLeap = this.#believed !== null && middle - this.#believed > LEAP_MS;
    if (!isLeap) this.#doubtedSince = null;
    else this.#doubtedSince ??= millisOf(now);
    const isDoubted =
      this.#doubtedSince !== null && millisOf(now) - this.#doubtedSince < this.doubtMs;
    if (isDoubted) return;
    this.#doubtedSince = null;
    this.#believed = middle;
  }
}

/** A time span in words. */
export function describeSpan(ms: number): string {
  const hours = ms / 3_600_000;
  if (hours >= 48) return `${Math.round(hours / 24)} days`;
  return hours >= 2 ? `${Math.round(hours)} hours` : `${Math.ceil(ms / 60_000)} minutes`;
}
