// When a leader trims because of the retention limits, and when it does not trust the age of
// records.

import { beforeEach, describe, expect, test, vi } from "vitest";
import {
  type Instant,
  type MemberId,
  NEVER,
  type Offset,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import type { Retained, RetentionLimits } from "../../../../src/core/log/retention/retention.ts";
import { LEAP_MS } from "../../../../src/core/log/retention/retention.ts";
import { Clocks } from "../../../../src/core/node/clocks.ts";
import { Duties } from "../../../../src/core/node/duty.ts";
import type { Then } from "../../../../src/core/node/replica/pending.ts";
import { Retention } from "../../../../src/core/node/retention/retention.ts";
import { TopicRetention } from "../../../../src/core/node/retention/topic-retention.ts";
import type { Verdict } from "../../../../src/core/raft/protocol.ts";
import { State } from "../../../../src/core/state/state.ts";
import { gateOf } from "../fake-gate.ts";
import { SETTINGS } from "../node-options.ts";

const TRUE = 1_900_000_000_000;
const MEMBERS = membershipOf([{ id: "a/1" as MemberId, address: "" }]);

/** Leads alone, with a limit of an hour, and records that all have the same age. */
class Leader {
  role = "leader";
  at = 5000;
  endOffset = 10;
  /** Of what is committed; null for all. */
  committedOffset: number | null = null;
  startOffset = 0;
  readonly trims: number[] = [];
  undecided: Then<Verdict> | null = null;
  readonly said: string[] = [];
  readonly clocks: Clocks;
  membership = MEMBERS;
  hasTopics = false;
  refuses = false;
  /** The time of the last record, and when it was stored. */
  newest: number;
  newestSince = 0;
  readonly retention: Retention;

  constructor(newestAgeMs: number, aheadMs = 0) {
    this.newest = TRUE + this.at - newestAgeMs;
    const leader = this;
    const replica = {
      self: "a/1",
      get logTimeSince() {
        return leader.newestSince * 1000;
      },
      get raft() {
        return { role: leader.role, term: 1 };
      },
      get state() {
        const endOffset = leader.endOffset as Offset;
        return {
          topics: {
            isUsed: leader.hasTopics,
            limited: [],
            offload: { isIn: () => false },
            committedRecords: () => ({
              startOffset: leader.startOffset,
              endOffset: leader.committedOffset ?? endOffset,
            }),
          },
          startOffset: leader.startOffset,
          membership: leader.membership,
          committed: { endOffset: leader.committedOffset ?? endOffset, term: 1 },
          end: { timestamp: leader.newest },
          hasExpiryEntries: true,
          idleClock: State.empty(1).idleClock,
        };
      },
      get log() {
        return this;
      },
      retained: ({ ageMsMax }: RetentionLimits, now: WallMs): Retained => {
        const { newest } = this;
        const isDue = ageMsMax !== null && now >= newest + ageMsMax;
        if (isDue) return { offset: this.endOffset as Offset, dueAt: null };
        const isEmpty = this.endOffset === this.startOffset;
        const dueAt = ageMsMax === null || isEmpty ? null : newest + ageMsMax;
        return { offset: null, dueAt: dueAt as WallMs | null };
      },
      propose: (_: Instant, { control }: Draft, then: Then<Verdict>) => {
        this.undecided = then;
        this.trims.push(control?.kind === "trim" ? control.startOffset : -1);
        return !this.refuses;
      },
    };
    const options = { ...SETTINGS, retentionMs: 3_600_000 };
    const notice = (_: unknown, what: string) => void this.said.push(what);
    this.clocks = new Clocks(options as never, replica as never);
    this.sets(aheadMs);
    this.retention = new Retention(
      () => ({ bytesMax: null, ageMsMax: options.retentionMs }),
      replica as never,
      gateOf(replica),
      this.clocks,
      notice,
    );
    this.retention.start(this.now);
  }

  get now(): Instant {
    return (this.at * 1000) as Instant;
  }

  sets(aheadMs: number): this {
    this.clocks.ownReported(this.now, (TRUE + this.at + aheadMs) as WallMs);
    return this;
  }

  /** Turns at each deadline until so much time has passed; how many there were. */
  passes(ms: number): number {
    const end = this.at + ms;
    this.retention.advance(this.now);
    let turns = 0;
    for (; this.retention.deadline <= end * 1000; turns++) {
      this.at = this.retention.deadline / 1000;
      this.retention.advance(this.now);
      const decide = this.undecided;
      this.undecided = null;
      if (decide !== null) this.startOffset = this.endOffset;
      decide?.({ kind: "committed" } as Verdict, this.now);
    }
    this.at = end;
    return turns;
  }
}

// The subject is the retention of whole files. The sweep has its own tests.
beforeEach(() => {
  const sweep = vi.spyOn(TopicRetention.prototype, "limitsDefaultAge", "get");
  sweep.mockReturnValue(false);
  return () => sweep.mockRestore();
});

describe("a leader", () => {
  test("sleeps after a new leader has replaced its only entries of topics", () => {
    const leader = new Leader(600_000);
    leader.hasTopics = true;
    leader.passes(10);
    leader.role = "follower";
    leader.hasTopics = false;
    leader.passes(10);
    leader.retention.rolled(leader.now);
    leader.retention.advance(leader.now);
    expect(leader.retention.deadline).toBe(NEVER);
  });

  test("plans a check in the turn that commits the first records of an empty log", () => {
    const leader = new Leader(600_000);
    leader.startOffset = leader.endOffset;
    const duties = new Duties();
    duties.start(leader.now, [leader.retention]);
    // As in a node, a turn that only commits records does not wake the parts.
    const turn = () => {
      if (!duties.isAwake) return;
      leader.retention.advance(leader.now);
      duties.rest();
    };
    turn();
    expect(duties.deadline).toBe(NEVER);
    leader.endOffset += 1;
    turn();
    expect(duties.deadline).toBeLessThan(NEVER);
    // Later appends do not concern retention.
    expect(duties.isAwake).toBe(false);
  });

  test("trims at once if the limit became shorter", () => {
    const leader = new Leader(7_200_000);
    leader.passes(0);
    expect(leader.trims).toEqual([10]);
  });

  test("trims what is committed, even if more is too old and waits for room (seed 1300621)", () => {
    const leader = new Leader(7_200_000);
    leader.committedOffset = 7;
    leader.passes(0);
    expect(leader.trims).toEqual([7]);
  });

  test("waits quietly until its trim is decided, also when a segment is sealed meanwhile", () => {
    const leader = new Leader(7_200_000);
    leader.retention.advance(leader.now);
    expect(leader.trims).toEqual([10]);
    leader.retention.rolled(leader.now);
    expect(leader.retention.deadline).toBe(NEVER);
    leader.undecided?.({ kind: "committed" } as Verdict, leader.now);
    expect(leader.retention.deadline).toBe(leader.now);
  });

  test("tries again after a second if its trim was refused", () => {
    const leader = new Leader(7_200_000);
    leader.refuses = true;
    leader.retention.advance(leader.now);
    leader.refuses = false;
    leader.passes(999);
    expect(leader.trims).toEqual([10]);
    leader.passes(1);
    expect(leader.trims).toEqual([10, 10]);
  });
});

test("a new leader whose clock is ahead trims nothing before it knows other clocks (2000190)", () => {
  const leader = new Leader(60_000, 7_200_000);
  const others = ["b/2", "c/3"] as MemberId[];
  leader.membership = membershipOf(
    ["a/1" as MemberId, ...others].map((id) => ({ id, address: "" })),
  );
  leader.clocks.votersChanged(leader.now);
  leader.passes(5000);
  const wall = (TRUE + leader.at) as WallMs;
  leader.clocks.peerReported(leader.now, others[0] as MemberId, wall);
  leader.passes(3_500_000);
  expect(leader.trims).toEqual([]);
  leader.passes(60_000);
  expect(leader.trims).toEqual([10]);
});

test("a leader that is no longer a voter does not trim by its own clock", () => {
  const leader = new Leader(60_000, 7_200_000);
  const [self, next] = ["a/1", "b/2"] as [MemberId, MemberId];
  const both = membershipOf([self, next].map((id) => ({ id, address: "" })));
  leader.membership = { ...both, voters: [next], outgoing: [self] };
  leader.clocks.votersChanged(leader.now);
  leader.passes(5000);
  expect(leader.trims).toEqual([]);
  leader.clocks.peerReported(leader.now, next, (TRUE + leader.at) as WallMs);
  leader.passes(3_500_000);
  expect(leader.trims).toEqual([]);
  leader.passes(60_000);
  expect(leader.trims).toEqual([10]);
});

describe("clocks that are months ahead", () => {
  test("at the start remove nothing that is younger than the limit", () => {
    const leader = new Leader(60_000, 200 * LEAP_MS);
    leader.passes(3_500_000);
    expect([leader.trims, leader.said]).toEqual([[], ["retention-held"]]);
    leader.passes(3_600_000);
    expect(leader.said).toEqual(["retention-held", "retention-resumed"]);
    expect(leader.trims).toEqual([10]);
  });

  test("remove nothing from a follower that leads after they were believed", () => {
    const leader = new Leader(60_000);
    leader.role = "follower";
    leader.passes(1000);
    leader.sets(200 * LEAP_MS).passes(LEAP_MS / 24);
    leader.passes(0);
    leader.role = "leader";
    leader.passes(3_500_000);
    expect([leader.trims, leader.said]).toEqual([[], ["retention-held"]]);
  });

  test("remove nothing early that another leader wrote before its own clock leapt", () => {
    const leader = new Leader(60_000);
    leader.role = "follower";
    leader.passes(1000);
    leader.sets(200 * LEAP_MS).passes(3_600_000);
    leader.passes(5 * 3_600_000);
    [leader.newest, leader.newestSince] = [TRUE + leader.at, leader.at];
    leader.passes(1000);
    leader.role = "leader";
    leader.clocks.leadershipChanged(leader.now, true);
    leader.passes(3_590_000);
    expect(leader.trims).toEqual([]);
    leader.passes(20_000);
    expect(leader.trims).toEqual([10]);
  });

  test("do nothing once they are corrected", () => {
    const leader = new Leader(60_000, 200 * LEAP_MS);
    leader.passes(1_800_000);
    leader.sets(0).passes(1_700_000);
    expect(leader.trims).toEqual([]);
  });
});
