// The time that a node uses where real time matters: for the log time of entries and for retention
// by age. Everything else uses the monotonic clock.
//
// Voters send their clocks with their answers. The leader uses the latest time that a majority of
// them has reached, and stamps no entry before a majority has answered in its term. So one wrong
// clock of three has no effect. If all clocks leap at once, or there is only one, the leap is
// ignored for an hour, so that an operator can correct it. Right after a start, a leap cannot be
// distinguished from a long time without records, so only retention waits (retention.ts).

import { assertOnlyLive } from "../base/assert.ts";
import {
  after,
  type Instant,
  type MemberId,
  type Micros,
  millis,
  NEVER,
  type WallMs,
} from "../base/ids.ts";
import { keepMembers, type Membership } from "../entries/cluster-members.ts";
import { LEAP_MS } from "../log/retention/retention.ts";
import type { Live } from "./live.ts";
import type { NodeOptions } from "./protocol.ts";

/** A clock that differs by less than this is not reported as wrong. */
export const CLOCK_TOLERANCE_MS = 60_000;
/** The start of 2020. A clock with an earlier time was never set. */
export const SET_SINCE_MS = 1_577_836_800_000;
/** Time after which a leap is accepted, unless the options say otherwise. */
const GRACE_PERIOD_MS = 3_600_000;
/** Smaller changes are ignored. */
const CHANGE_MS_MIN = 1000;
/** Clocks that differ by less than this agree. Each of them may have an ignored change. */
const AGREEMENT_MS = 2 * CHANGE_MS_MIN;
/** For this long, a clock that seems to have fallen behind may only have had a delayed answer. */
const SETTLING = millis(5000);

const millisOf = (now: Instant): number => now / 1000;

/** What the clocks need to know about the replica. */
export interface TimedLog {
  readonly self: MemberId | null;
  readonly state: {
    readonly membership: Pick<Membership, "voters" | "members">;
    readonly end: { readonly timestamp: WallMs };
  };
  readonly logTimeSince: Instant;
}

export class Clocks {
  /** Time after which a leap is accepted. */
  readonly gracePeriodMs: number;
  readonly #log: TimedLog;
  readonly #answerTimeout: Micros;
  /** Wall time minus monotonic time of this machine, ms. All clocks are kept as such offsets. */
  #own: number | null = null;
  /** The clock offset of each member that has replied in this term. Null if it does not know its clock. */
  readonly #others = new Map<MemberId, number | null>();
  /** The latest that a majority has reached. Before a node first leads, it is its own clock. */
  #reached: number | null = null;
  /** The offset in use: `reached`, unless that has leapt recently. */
  #believed: number | null = null;
  /** Leaps are measured from here. One clock that falls far behind does not move it. */
  #beforeLeap: number | null = null;
  /** Log time, if it has moved while this node followed. It is kept until a majority has answered. */
  #inherited: number | null = null;
  /** Since when a leap is ignored, ms of monotonic time; null while none is. */
  #suspectSince: number | null = null;
  #isCompared = false;
  #wasEverCompared = false;
  /** The known clocks differ, and no majority of the voters agrees with `reached`. */
  #isDivided = false;
  /** The clocks differ by more than a leap. */
  #isFarDivided = false;
  /** No majority agrees, and a voter that has not answered yet may change that. */
  #lacksAnswers = true;
  #awaitsAnswersUntil = NEVER;
  #settlesAt = 0 as Instant;
  /** When this node last began or ceased to lead. */
  leadershipChangedAt = 0 as Instant;
  #logTimeAtChange = 0 as WallMs;
  /** When another leader last moved log time, as of this node's last election. */
  followedUntil = 0 as Instant;
  /** A clock was reported since `deviating` was last read. */
  #hasChanged = false;

  constructor(
    options: Pick<NodeOptions, "clockGracePeriod" | "electionTimeoutMax">,
    log: TimedLog,
  ) {
    this.gracePeriodMs =
      options.clockGracePeriod === undefined ? GRACE_PERIOD_MS : options.clockGracePeriod / 1000;
    this.#answerTimeout = options.electionTimeoutMax;
    this.#log = log;
  }

  /** Forgets the answers of an earlier leadership: any clock may have been set since. */
  leadershipChanged(now: Instant, isLeader: boolean): void {
    const { state, logTimeSince } = this.#log;
    if (isLeader && state.end.timestamp !== this.#logTimeAtChange) {
      this.followedUntil = logTimeSince;
      this.#inherited = state.end.timestamp - millisOf(logTimeSince);
    }
    this.#others.clear();
    this.leadershipChangedAt = now;
    this.#logTimeAtChange = state.end.timestamp;
    this.#awaitsAnswersUntil = isLeader ? after(now, this.#answerTimeout) : NEVER;
    this.#compare(now);
  }

  /** This machine's wall clock, whenever it deviates from the monotonic clock. */
  ownReported(now: Instant, wall: WallMs): void {
    this.#own = wall - millisOf(now);
    this.#compare(now);
  }

  /**
   * A member's answer to this leader, with its clock if it reports one. Returns whether that changes
   * anything. PERF: called for each answer.
   */
  peerReported(now: Instant, from: MemberId, wall: WallMs | undefined): boolean {
    const offset = wall === undefined ? null : wall - millisOf(now);
    const known = this.#others.get(from);
    if (known === offset) return false;
    if (known != null && offset !== null && Math.abs(known - offset) < CHANGE_MS_MIN) return false;
    // A removed member still answers for a moment.
    if (!this.#log.state.membership.members.some(({ id }) => id === from)) return false;
    this.#others.set(from, offset);
    this.#settlesAt = after(now, SETTLING);
    this.#compare(now);
    return true;
  }

  /** Counts the clocks that new voters have reported as learners, and forgets removed members. */
  votersChanged(now: Instant): void {
    keepMembers(this.#others, this.#log.state.membership);
    this.#compare(now);
  }

  /** When a new leader stops waiting for the voters that have not answered. */
  get deadline(): Instant {
    return this.#lacksAnswers ? this.#awaitsAnswersUntil : NEVER;
  }

  advance(now: Instant): void {
    if (now >= this.#awaitsAnswersUntil) this.#awaitsAnswersUntil = NEVER;
  }

  /** Whether a majority of the voters has answered in this leadership. */
  get isCompared(): boolean {
    return this.#isCompared;
  }

  /**
   * Whether a client's entry must wait for more clocks. If two of three differ, only the third says
   * which is right. An entry that `freesSpace` waits no longer than the deadline, because voters with
   * full disks may need it before they can answer.
   */
  mustWait(freesSpace: boolean): boolean {
    return this.deadline !== NEVER || !(this.#isCompared || freesSpace);
  }

  /** This machine's wall clock, for the other members; 0 while it is not known. */
  own(now: Instant): WallMs {
    return (this.#own === null ? 0 : Math.max(0, Math.round(this.#own + millisOf(now)))) as WallMs;
  }

  /** The time in use; 0 while no clock is known. */
  time(now: Instant): WallMs {
    if (this.#suspectSince !== null) this.#settle(now);
    if (this.#believed === null) return 0 as WallMs;
    return Math.max(0, Math.round(this.#believed + millisOf(now))) as WallMs;
  }

  /** Wall time minus monotonic time in use, ms; null while no clock has been set. */
  offset(now: Instant): number | null {
    const time = this.time(now);
    return time < SET_SINCE_MS ? null : time - millisOf(now);
  }

  /**
   * The time for the next entry. Every entry that moves log time ahead gets it here. `made` is this
   * machine's clock when the request came, which is more precise than a reported one.
   *
   * While it is not clear which clock is right, time at least counts on from the last entry.
   * Otherwise a clock that is behind would backdate records, and retention would remove them early.
   */
  stamp(now: Instant, made: WallMs = this.own(now)): WallMs {
    const { state, logTimeSince } = this.#log;
    const last = state.end.timestamp;
    if (!this.#isCompared) return last;
    const time = this.time(now);
    const right = Math.abs(time - made) < AGREEMENT_MS ? made : time;
    // Rounding the difference instead would lose a fraction of a millisecond with each entry.
    const counted = last + Math.floor(millisOf(now)) - Math.floor(millisOf(logTimeSince));
    if (this.#isDivided) return Math.max(right, counted) as WallMs;
    const mayBeDelayed = now < this.#settlesAt && made - time < CLOCK_TOLERANCE_MS;
    return mayBeDelayed ? (Math.max(right, Math.min(counted, made)) as WallMs) : right;
  }

  /** Whether most voters' clocks are set and far behind `time`. */
  isAhead(now: Instant, time: WallMs): boolean {
    const behind = this.#answers().filter((offset) => {
      const shown = offset === null ? 0 : offset + millisOf(now);
      return shown > SET_SINCE_MS && time - shown > LEAP_MS;
    });
    return behind.length * 2 > this.#log.state.membership.voters.length;
  }

  /** Whether the clocks have leapt, and the leap is still ignored. */
  get isSuspect(): boolean {
    return this.#suspectSince !== null;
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

  /** The clocks of the voters that have answered. A leader that is being removed is no voter. */
  #answers(): (number | null)[] {
    const { self, state } = this.#log;
    return state.membership.voters
      .map((id) => (id === self ? this.#own : this.#others.get(id)))
      .filter((offset) => offset !== undefined);
  }

  #compare(now: Instant): void {
    const { length: voters } = this.#log.state.membership.voters;
    const majority = (voters >>> 1) + 1;
    const answers = this.#answers();
    this.#isCompared = answers.length >= majority;
    this.#lacksAnswers = !this.#isCompared;
    // A former leader keeps the time of its majority.
    if (!this.#isCompared && this.#wasEverCompared) return;
    const all = (this.#isCompared ? answers : [this.#own]).filter((offset) => offset !== null);
    const set = all.filter((offset) => offset + millisOf(now) > SET_SINCE_MS);
    const known = (set.length > 0 ? set : all).sort((a, b) => a - b);
    const reached = known[Math.max(0, known.length - majority)];
    if (reached === undefined) return;
    const within = (ms: number) => known.filter((offset) => Math.abs(offset - reached) < ms).length;
    const enough = Math.min(majority, known.length);
    this.#reached = reached;
    this.#isDivided = within(AGREEMENT_MS) < enough;
    this.#isFarDivided = within(LEAP_MS) < enough;
    this.#lacksAnswers ||= within(AGREEMENT_MS) < majority && answers.length < voters;
    this.#hasChanged = true;
    // The first majority corrects this node's own clock at once, however far behind that is.
    if (this.#isCompared && !this.#wasEverCompared && voters > 1) this.#beforeLeap = null;
    this.#wasEverCompared ||= this.#isCompared;
    if (this.#isCompared) this.#acceptInheritedLeap(reached);
    this.#settle(now);
  }

  #settle(now: Instant): void {
    const reached = this.#reached as number;
    const isLeap = this.#beforeLeap !== null && reached - this.#beforeLeap > LEAP_MS;
    if (!isLeap) this.#suspectSince = null;
    else this.#suspectSince ??= millisOf(now);
    const isSuspect =
      this.#suspectSince !== null && millisOf(now) - this.#suspectSince < this.gracePeriodMs;
    this.#believed = isSuspect ? this.#beforeLeap : reached;
    if (isSuspect) return;
    this.#suspectSince = null;
    const isSet = reached + millisOf(now) > SET_SINCE_MS;
    if (isLeap || (isSet && !this.#isFarDivided)) this.#beforeLeap = reached;
  }

  /** Accepts a leap that log time has made under another leader. Ignoring it would only stop log time. */
  #acceptInheritedLeap(reached: number): void {
    const inherited = this.#inherited;
    this.#inherited = null;
    if (inherited === null || inherited - reached >= CLOCK_TOLERANCE_MS) return;
    if (inherited - (this.#beforeLeap ?? inherited) > LEAP_MS) this.#beforeLeap = inherited;
  }

  checkBounds(live: Live): void {
    assertOnlyLive("clocks of members", this.#others.keys(), live.isMember);
  }
}

/** A time span in words. */
export function describeSpan(ms: number): string {
  const hours = ms / 3_600_000;
  if (hours >= 48) return `${Math.round(hours / 24)} days`;
  return hours >= 2 ? `${Math.round(hours)} hours` : `${Math.ceil(ms / 60_000)} minutes`;
}
