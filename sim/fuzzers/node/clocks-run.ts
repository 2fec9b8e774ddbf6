// Runs the clocks of a node alone, with retention by age and the part that sets log time back
// (docs/reference/failure-model.md#clocks). In some runs a minority of the voters has any time. In the others all
// clocks leap ahead together and are corrected. While the node follows, another leader appends.
// No record may be removed before its time.

import {
  type Instant,
  type MemberId,
  millis,
  type NodeId,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { type Draft, type LogPoint, logTimeOf } from "../../../src/core/entries/entry.ts";
import type { Founding } from "../../../src/core/entries/founding.ts";
import {
  type RetentionLimits,
  retained,
  type SegmentExtent,
} from "../../../src/core/log/retention/retention.ts";
import { Clocks } from "../../../src/core/node/clocks.ts";
import type { NodeOptions } from "../../../src/core/node/protocol.ts";
import type { Replica } from "../../../src/core/node/replica.ts";
import type { ReportNotice } from "../../../src/core/node/retention/age-guard.ts";
import { LogClock } from "../../../src/core/node/retention/log-clock.ts";
import { Retention } from "../../../src/core/node/retention/retention.ts";
import { State } from "../../../src/core/state/state.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { demand, demandAll } from "../expectations.ts";
import { soloGate } from "../solo-log.ts";
import { recordsDraft } from "../state/state-proposals.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const LEAP = 100 * DAY;
const UNSET = 1 - WALL_AT_START_MS;
const ERRORS = [0, 3 * HOUR, -3 * HOUR, 2 * DAY, LEAP, -LEAP, UNSET];
const SPANS = [1000, 1000, MINUTE, 4 * MINUTE, 40 * MINUTE, HOUR];
const NODES = [..."abcdef"].map((name) => memberId(name as NodeId, "1"));
const ELECTION_MS = 1500;
const SELF = NODES[0] as MemberId;

/** A segment with one entry, and the right time from which its age counts. */
type Segment = SegmentExtent & { writtenAt: number };

export class ClocksRun {
  readonly #prng: Prng;
  readonly #limitMs: number;
  /** The nodes whose clocks may be wrong; none if all clocks leap together. */
  readonly #unsound: readonly MemberId[];
  readonly #errors = new Map<MemberId, number>();
  readonly #state = {
    end: { endOffset: 0, timestamp: WALL_AT_START_MS } as LogPoint,
    committed: { endOffset: 0 },
    startOffset: 0,
    membership: membershipOf([]),
    committedMembership: membershipOf([]),
    hasExpiryEntries: true,
    idleClock: State.empty(1).idleClock,
    topics: {
      isUsed: false,
      offload: { isIn: (): boolean => false },
      committedRecords: (): object => ({
        ...this.#state.committed,
        startOffset: this.#state.startOffset,
      }),
    },
  };
  readonly #raft = { role: "leader", term: 1 };
  #segments: Segment[] = [];
  #verdicts: ((isCommitted: boolean) => void)[] = [];
  #clocks!: Clocks;
  #retention!: Retention;
  #logClock!: LogClock;
  /** The errors of the clocks that have been reported in this leadership. */
  readonly #heard = new Map<MemberId, number>();
  /** In ms, as are the other times. */
  #now = 0;
  #logTimeSince = 0;
  #leadsSince = 0;
  /** Until then new records must have the right time, once all voters have answered. */
  #rightUntil = 0;
  /** From then on, other leaders use the time of the leap; null while the clocks are right. */
  #othersAcceptAt: number | null = null;
  /** Log time has made that leap. */
  #isLeapInLog = false;
  /** Raft refuses no proposal any more. */
  #isEnding = false;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#limitMs = prng.pick([10 * MINUTE, 5 * HOUR, 3 * DAY]);
    this.#unsound = prng.shuffled(NODES).slice(0, prng.pick([0, 0, 1, 2, 3]));
    this.#drawVoters();
    this.#start();
  }

  get #instant(): Instant {
    return (this.#now * 1000) as Instant;
  }

  get #time(): number {
    return WALL_AT_START_MS + this.#now;
  }

  get #records(): Segment[] {
    return this.#segments.filter(({ before, last }) => last.endOffset > before.endOffset);
  }

  step(): void {
    const prng = this.#prng;
    const what = prng.below(60);
    const isLeader = this.#raft.role === "leader";
    if (what < 14) this.#pass(prng.pick([...SPANS, this.#limitMs / 3]));
    else if (what < 19) this.#changeClock();
    else if (what < 21) this.#start();
    else if (what < (isLeader ? 23 : 27)) {
      this.#decide(false);
      this.#become(isLeader ? "follower" : "leader");
    } else if (!isLeader) this.#follow();
    else if (what < 34) this.#append();
    else if (what < 37) for (const id of NODES) this.#report(id);
    else if (what < 50) this.#report(prng.pick(NODES));
    else if (what < 59) this.#decide(true);
    else {
      this.#drawVoters();
      this.#clocks.votersChanged(this.#instant);
      this.#rightUntil = 0;
      // The last answers of the new voters may be older than the leap, and look like its correction.
      this.#isLeapInLog &&= this.#knownErrors.every((error) => error === LEAP);
    }
    if (what >= 14) this.#turn();
  }

  /** All clocks are right from now on. Only the deadlines of the parts make them act. */
  end(): void {
    this.#errors.clear();
    this.#isEnding = true;
    this.#raft.role = "leader";
    for (const id of NODES) this.#report(id);
    this.#turn();
    const wait = (count: number, ms: number) => {
      for (let nth = 0; nth < count; nth++) {
        this.#decide(true);
        this.#pass(ms);
      }
    };
    wait(2, HOUR);
    wait(2, 6 * MINUTE);
    const aheadMs = this.#state.end.timestamp - this.#time;
    demand(aheadMs <= DAY, "log time is set back", { aheadMs });
    wait(12, DAY);
    demand(this.#records.length === 0, "an idle log becomes empty", { oldest: this.#records[0] });
  }

  #become(role: string): void {
    this.#raft.role = role;
    this.#raft.term++;
    this.#leadsSince = this.#now;
    this.#heard.clear();
    this.#clocks.leadershipChanged(this.#instant, role === "leader");
    this.#report(SELF);
  }

  #drawVoters(): void {
    const isSound = (id: MemberId) => !this.#unsound.includes(id);
    for (;;) {
      const voters = [SELF, ...this.#prng.shuffled(NODES.slice(1)).slice(this.#prng.below(6))];
      if (2 * voters.filter(isSound).length <= voters.length) continue;
      const members = voters.map((id) => ({ id, address: id }));
      const learners = NODES.flatMap((id) => (voters.includes(id) ? [] : { id, address: id }));
      this.#state.membership = membershipOf(members, learners, {} as Founding);
      this.#state.committedMembership = this.#state.membership;
      return;
    }
  }

  #start(): void {
    const logTimeSince = () => this.#logTimeSince * 1000;
    const replica = {
      get logTimeSince() {
        return logTimeSince();
      },
      state: this.#state,
      raft: this.#raft,
      self: SELF,
      log: {
        room: "plenty",
        retained: (limits: RetentionLimits, time: WallMs) => retained(this.#segments, limits, time),
      },
      propose: (_now: Instant, draft: Draft, then: (verdict: unknown, now: Instant) => void) => {
        if (!this.#isEnding && this.#prng.chance(1, 5)) return false;
        const commit = this.#proposed(draft);
        this.#verdicts.push((isCommitted) => {
          if (isCommitted) commit();
          then({ kind: isCommitted ? "committed" : "unknown" }, this.#instant);
        });
        return true;
      },
    } as unknown as Replica;
    const gate = soloGate(replica);
    const options = { retentionBytes: null, retentionMs: this.#limitMs } as NodeOptions;
    const notice: ReportNotice = () => undefined;
    this.#clocks = new Clocks({ electionTimeoutMax: millis(ELECTION_MS) }, replica);
    this.#retention = new Retention(
      () => ({ bytesMax: options.retentionBytes, ageMsMax: options.retentionMs }),
      replica,
      gate,
      this.#clocks,
      notice,
    );
    this.#logClock = new LogClock(replica, gate, this.#clocks, notice);
    this.#verdicts = [];
    this.#logTimeSince = this.#now;
    this.#rightUntil = this.#unsound.length > 0 || this.#errorOf(SELF) === 0 ? Infinity : 0;
    this.#become(this.#raft.role);
    this.#retention.start(this.#instant);
  }

  #errorOf(id: MemberId): number {
    return this.#errors.get(id) ?? 0;
  }

  get #knownErrors(): number[] {
    return this.#state.membership.voters.flatMap((id) => this.#heard.get(id) ?? []);
  }

  get #hasHeardAll(): boolean {
    return this.#knownErrors.length === this.#state.membership.voters.length;
  }

  get #hasMajority(): boolean {
    return 2 * this.#knownErrors.length > this.#state.membership.voters.length;
  }

  /** Voters that have not answered a leader after this time count as down. */
  get #isNewLeader(): boolean {
    return this.#now - this.#leadsSince < ELECTION_MS;
  }

  #changeClock(): void {
    if (this.#unsound.length > 0) {
      this.#errors.set(this.#prng.pick(this.#unsound), this.#prng.pick(ERRORS));
    } else {
      const error = this.#errorOf(SELF) === 0 ? LEAP : 0;
      for (const id of NODES) this.#errors.set(id, error);
      // They ignore it for an hour, and it may reach them much later than this node.
      this.#othersAcceptAt = error > 0 ? this.#now + this.#prng.pick([HOUR, HOUR, DAY]) : null;
      this.#isLeapInLog = false;
      const suspectUntil = this.#hasHeardAll ? this.#now + HOUR : 0;
      if (error > 0) this.#rightUntil = Math.min(this.#rightUntil, suspectUntil);
    }
    this.#report(SELF);
  }

  #report(id: MemberId): void {
    const wall = (this.#time + this.#errorOf(id)) as WallMs;
    if (id === SELF) this.#clocks.ownReported(this.#instant, wall);
    else this.#clocks.peerReported(this.#instant, id, wall);
    this.#heard.set(id, this.#errorOf(id));
  }

  #append(): void {
    if (this.#clocks.mustWait(false)) {
      const isDue = this.#hasHeardAll || (this.#hasMajority && !this.#isNewLeader);
      demand(!isDue, "an append waits only for missing clocks", { knownErrors: this.#knownErrors });
      return;
    }
    demand(this.#hasMajority, "a leader stamps only when it knows most clocks");
    const made = (this.#time + this.#errorOf(SELF)) as WallMs;
    const time = this.#clocks.stamp(this.#instant, made);
    this.#checkStamp(time - this.#time);
    this.#store(time);
  }

  /** Stores a record of another leader. */
  #follow(): void {
    const hasAccepted = this.#now >= (this.#othersAcceptAt ?? Infinity);
    this.#store((this.#time + (hasAccepted ? LEAP : 0)) as WallMs);
  }

  #store(time: WallMs): void {
    const isLeap = time - this.#state.end.timestamp > LEAP - DAY;
    this.#isLeapInLog ||= isLeap && this.#othersAcceptAt !== null;
    this.#extend(recordsDraft(time, {}));
    this.#retention.rolled(this.#instant);
  }

  #checkStamp(errorMs: number): void {
    const { end, membership } = this.#state;
    const known = this.#knownErrors.filter((error) => error !== UNSET);
    const facts = { errorMs, known, voters: membership.voters.length };
    // The error of a log time that goes on from the newest record.
    const goingOn = end.timestamp + this.#now - this.#logTimeSince - this.#time;
    const isAhead = errorMs > Math.max(0, goingOn) + MINUTE;
    if ((this.#hasHeardAll || this.#isNewLeader) && this.#now < this.#rightUntil) {
      demandAll(
        { isNotAhead: !isAhead, isNotBehind: errorMs >= -MINUTE },
        "a record has the right time",
        facts,
      );
    }
    if (this.#isLeapInLog && known.every((error) => error === LEAP)) {
      demand(errorMs >= LEAP - MINUTE, "a leap that log time has made is not ignored again", facts);
    }
    if (known.length === 0) return;
    demand(errorMs > UNSET / 2, "a clock that was never set does not count", facts);
    const countOf = (error: number) => known.filter((other) => other === error).length;
    demand(!isAhead || this.#unsound.length === 0, "a minority never puts time ahead", facts);
    const isDivided = known.every((error) => {
      return countOf(error) < known.length && 2 * countOf(error) <= membership.voters.length;
    });
    demand(!isDivided || errorMs >= goingOn, "log time goes on while clocks differ", facts);
  }

  #extend(draft: Draft): void {
    const { end } = this.#state;
    const timestamp = logTimeOf(draft, end.timestamp);
    if (timestamp !== end.timestamp) {
      this.#logTimeSince = this.#now;
      this.#state.idleClock.advance(end.timestamp, timestamp);
    }
    this.#state.end = { ...end, endOffset: end.endOffset + draft.count, timestamp } as LogPoint;
    // A leader that cannot know the time may give a record an earlier one. So may a log time that
    // has stood still since a leap.
    const hasLeapt = timestamp > this.#time + DAY;
    const leapMs = hasLeapt && this.#unsound.length === 0 ? LEAP : 0;
    const writtenAt = Math.min(this.#time, timestamp - leapMs);
    this.#segments.push({ before: end, last: this.#state.end, bytes: 1, writtenAt });
  }

  /** Checks a proposal. Returns what its commit does. */
  #proposed(draft: Draft): () => void {
    const state = this.#state;
    demand(this.#raft.role === "leader", "only a leader proposes");
    demand(this.#hasMajority, "a leader acts only when it knows most clocks");
    if (draft.control?.kind !== "trim") {
      const aheadMs = state.end.timestamp - this.#time;
      demand(aheadMs > DAY, "only a log time that is far ahead is set back", { aheadMs });
      demand(this.#now - this.#leadsSince >= 5 * MINUTE, "it waits before it sets log time back");
      // Records of the future count as written at this time, which may be that of a slow clock.
      for (const each of this.#segments) each.writtenAt = Math.min(each.writtenAt, draft.timestamp);
      this.#extend(draft);
      return () => {
        this.#retention.rolled(this.#instant);
        this.#retention.advance(this.#instant);
      };
    }
    const { startOffset } = draft.control;
    demand(startOffset <= state.committed.endOffset, "only committed records are trimmed");
    for (const { last, writtenAt } of this.#records) {
      if (last.endOffset > startOffset) break;
      const ageMs = this.#time - writtenAt;
      const facts = {
        ageMs,
        limitMs: this.#limitMs,
        unsound: this.#unsound,
        aheadMs: last.timestamp - writtenAt,
      };
      demand(ageMs >= this.#limitMs, "no record is removed early", facts);
    }
    return () => {
      state.startOffset = startOffset;
      this.#segments = this.#segments.filter(({ last }) => last.endOffset > startOffset);
    };
  }

  #decide(isCommitted: boolean): void {
    const hasNews = this.#state.committed.endOffset < this.#state.end.endOffset;
    if (isCommitted) this.#state.committed = this.#state.end;
    for (const verdict of this.#verdicts.splice(0)) verdict(isCommitted);
    if (hasNews && this.#retention.awaitsEntries) this.#turn();
  }

  #pass(ms: number): void {
    this.#now += Math.ceil(ms);
    this.#clocks.advance(this.#instant);
    if (Math.min(this.#retention.deadline, this.#logClock.deadline) <= this.#instant) this.#turn();
  }

  #turn(): void {
    this.#retention.advance(this.#instant);
    this.#logClock.advance(this.#instant);
    const deadline = Math.min(this.#retention.deadline, this.#logClock.deadline);
    demand(deadline > this.#instant, "the parts do not keep the node busy");
  }
}
