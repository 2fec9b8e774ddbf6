// The duty that applies retention limits on the leader, by proposing trims. It has two ways to find
// them. The sweep (topic-retention.ts) has the log search each partition that has limits. The
// agents' limits, here, count whole files and trim `default`. They wait for no search and no
// commit, because a full disk may need that trim first. Both ask age-guard.ts before they use ages.

import { assert } from "../../base/assert.ts";
import {
  after,
  DEFAULT_PARTITION,
  earlier,
  type Instant,
  millis,
  NEVER,
  NO_INDEX,
  type Offset,
  type PartitionId,
} from "../../base/ids.ts";
import { DEFAULT_TOPIC } from "../../entries/topics.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { RetentionLimits } from "../../log/retention/retention.ts";
import type { Clocks } from "../clocks.ts";
import type { Duty, Pressure } from "../duty.ts";
import type { Leadership, ProposalGate } from "../gate.ts";
import type { Live } from "../live.ts";
import type { Replica } from "../replica.ts";
import { AgeGuard, type Hold, type ReportNotice } from "./age-guard.ts";
import {
  type FindWaitingTopics,
  NONE_WAITING,
  nextCheck,
  TopicRetention,
  trimFor,
} from "./topic-retention.ts";

/** Time until the next attempt, after a trim was refused or could not be proposed yet. */
const AGAIN_AFTER = millis(1000);

/** The topics whose records stay longer, because a gap in time is in doubt. That ends within `leftMs`. */
export interface HeldRetention {
  readonly topics: readonly string[];
  readonly leftMs: number;
}

export class Retention implements Duty {
  readonly findWaitingTopics: FindWaitingTopics;
  readonly #agreedLimits: () => RetentionLimits;
  #limits: RetentionLimits;
  readonly #replica: Replica;
  readonly #gate: ProposalGate;
  readonly #clocks: Clocks;
  readonly #isPaused: () => boolean;
  readonly #ages: AgeGuard;
  readonly #sweep: TopicRetention;
  /** When to check the node's own limits next. */
  #next: Instant = NEVER;
  /** The end of the committed records of `default` at the last such check. */
  #checkedEnd = 0 as Offset;
  /** A trim by the node's own limits is not committed yet. */
  #trimming: Leadership | null = null;
  #wasLeader = false;
  #isDiskFilling = false;

  /** `agreedLimits` gives those of `default` (settings/voter-settings.ts). */
  constructor(
    agreedLimits: () => RetentionLimits,
    replica: Replica,
    gate: ProposalGate,
    clocks: Clocks,
    notice: ReportNotice,
    isPaused: () => boolean = () => false,
    findWaitingTopics: FindWaitingTopics = NONE_WAITING,
  ) {
    this.findWaitingTopics = findWaitingTopics;
    this.#isPaused = isPaused;
    this.#agreedLimits = agreedLimits;
    this.#limits = agreedLimits();
    this.#replica = replica;
    this.#gate = gate;
    this.#clocks = clocks;
    this.#ages = new AgeGuard(replica, clocks, notice);
    this.#sweep = new TopicRetention(replica, gate, this.#limits, findWaitingTopics);
  }

  get deadline(): Instant {
    return earlier(this.#isTrimming ? NEVER : this.#next, this.#sweep.deadline);
  }

  get #isTrimming(): boolean {
    return this.#trimming?.isCurrent === true;
  }

  get awaitsEntries(): boolean {
    return this.#awaitsRecords || this.#sweep.awaitsEntries;
  }

  /** No check is due while `default` is empty, and its first records need not end a segment. */
  get #awaitsRecords(): boolean {
    return this.#wasLeader && this.#limits.ageMsMax !== null && this.#next === NEVER;
  }

  /** The age by the clocks at which a record is older than `ageMsMax`; null while that is not known. */
  ageLimitOf(now: Instant, ageMsMax: number): number | null {
    return this.#isPaused() ? null : this.#ages.limitOf(now, ageMsMax);
  }

  /** Whether records or objects wait for time to pass, and a silent leader should write its time. */
  needsTime(now: Instant): boolean {
    const { topics, dead } = this.#replica.state.topics.offload;
    const isAgeing = this.#sweep.hasAgeingRecords || topics.length > 0 || dead.length > 0;
    return isAgeing && this.#ages.needsTime(now);
  }

  /** Names only topics that have records. A follower names none, because it does not trim. */
  held(now: Instant): HeldRetention {
    const { state } = this.#replica;
    const held = { topics: [] as string[], leftMs: 0 };
    if (!this.#gate.isLeading || !this.#ages.hasDoubt(now)) return held;
    const note = (name: string, ageMsMax: number | null): void => {
      const hold = ageMsMax === null ? null : this.#ages.holdOf(now, ageMsMax);
      if (hold === null) return;
      held.topics.push(name);
      held.leftMs = Math.max(held.leftMs, hold.leftMs);
    };
    if (state.startOffset < state.committed.endOffset) note(DEFAULT_TOPIC, this.#limits.ageMsMax);
    const hasRecords = (id: PartitionId): boolean =>
      state.topics.offload.startOf(id) < state.topics.committedRecords(id).endOffset;
    for (const topic of state.topics.all) {
      const { retentionMs, cleanup } = state.topics.settingsOf(topic);
      if (
        topic.name !== DEFAULT_TOPIC &&
        cleanup !== "compact" &&
        topic.partitions.some(hasRecords)
      )
        note(topic.name, retentionMs);
    }
    return held;
  }

  start(now: Instant): void {
    this.#ages.start(now);
  }

  stop(): void {
    this.#sweep.stop();
  }

  onPressure(_now: Instant, pressure: Pressure): void {
    this.#isDiskFilling = pressure !== "plenty";
  }

  onLogOutput(now: Instant, { rolled, trimmed }: LogOutput): void {
    // A size limit can remove more once segments are archived. That matters if the disk is filling,
    // and for `default`, whose records the sweep finds only there.
    const needsArchive = trimmed !== null && (this.#isDiskFilling || this.#sweep.limitsDefaultSize);
    if (rolled !== null || needsArchive) this.rolled(now);
  }

  /** A segment was sealed, so a size limit may be exceeded. */
  rolled(now: Instant): void {
    if (this.#wasLeader) this.#next = now;
    this.#sweep.rolled(now);
  }

  advance(now: Instant): void {
    const { state } = this.#replica;
    const isLeader = this.#gate.isLeading && !this.#isPaused();
    if (isLeader && this.#clocks.hasChanged) this.#ages.reportDeviations();
    this.#followLimits(now);
    // Limits may begin to apply only after a leap of the clocks.
    this.#ages.watchLeaps(now);
    const hasLimits = this.#limits.bytesMax !== null || this.#limits.ageMsMax !== null;
    const hasTopics = state.topics.isUsed || this.#sweep.limitsDefaultAge;
    // A leader may lose its leadership and the only entries of topics in the same turn.
    if (!hasTopics) this.#sweep.stop();
    if (hasTopics) this.#advanceSweep(now, isLeader);
    if (!hasLimits) return;
    if (isLeader !== this.#wasLeader) {
      this.#wasLeader = isLeader;
      this.#next = isLeader ? now : NEVER;
    }
    if (this.#awaitsRecords && state.committed.endOffset !== this.#checkedEnd) this.#next = now;
    const leadership = now >= this.#next && !this.#isTrimming ? this.#gate.enter() : null;
    if (leadership !== null) this.#applyOwnLimits(now, leadership);
  }

  /** Begins anew if the limits have changed. */
  #followLimits(now: Instant): void {
    const limits = this.#agreedLimits();
    const { bytesMax, ageMsMax } = this.#limits;
    if (limits.bytesMax === bytesMax && limits.ageMsMax === ageMsMax) return;
    this.#limits = limits;
    this.#sweep.setNodeLimits(now, limits);
    this.#wasLeader = false;
    this.#next = NEVER;
  }

  #advanceSweep(now: Instant, isLeader: boolean): void {
    let longest: Hold | null = null;
    const hasBegun = this.#sweep.advance(now, isLeader, this.#clocks.time(now), (ageMsMax) => {
      const hold = this.#ages.holdOf(now, ageMsMax);
      if (hold !== null && hold.leftMs > (longest?.leftMs ?? 0)) longest = hold;
      return this.#ages.limitOf(now, ageMsMax);
    });
    // If the node has an age limit of its own, the hold of that limit is reported instead.
    if (hasBegun && this.#limits.ageMsMax === null) this.#ages.reportHold(longest);
  }

  #applyOwnLimits(now: Instant, leadership: Leadership): void {
    const { state, log } = this.#replica;
    const { ageMsMax } = this.#limits;
    const bytesMax = this.#sweep.limitsDefaultSize ? null : this.#limits.bytesMax;
    this.#checkedEnd = state.committed.endOffset;
    const time = this.#clocks.time(now);
    const limitMs = ageMsMax === null ? null : this.#ages.limitOf(now, ageMsMax);
    const hold = ageMsMax === null ? null : this.#ages.holdOf(now, ageMsMax);
    this.#ages.reportHold(hold);
    const { offset, dueAt } = log.retained({ bytesMax, ageMsMax: limitMs }, time);
    const dueInMs = Math.min((dueAt ?? Infinity) - time, Math.ceil(hold?.leftMs ?? Infinity));
    if (ageMsMax !== null && limitMs === null) this.#next = after(now, AGAIN_AFTER);
    else this.#next = dueInMs === Infinity ? NEVER : nextCheck(now, Math.max(0, dueInMs));
    if (offset === null || offset <= state.startOffset) return;
    // The records that are not committed may be waiting for the room that this trim makes.
    if (offset > state.committed.endOffset) this.#next = after(now, AGAIN_AFTER);
    const excess = { partition: DEFAULT_PARTITION, startOffset: offset, keptFrom: NO_INDEX };
    const draft = trimFor(state, excess);
    if (draft === null) return;
    assert(
      bytesMax !== null || this.#clocks.isCompared,
      "ages need a majority of the clocks",
      offset,
    );
    const isProposed = leadership.propose(now, draft, (then) => {
      this.#trimming = null;
      if (this.#wasLeader) this.#next = then;
    });
    if (isProposed) this.#trimming = leadership;
    // This also covers a term that ends before the commit.
    this.#next = after(now, AGAIN_AFTER);
  }

  checkBounds(live: Live): void {
    this.#sweep.checkBounds(live);
  }
}
