// The time that a node uses: the median of the members' clocks, and no jump before an hour has
// passed.

import { describe, expect, test } from "vitest";
import type { Instant, MemberId, WallMs } from "../../src/base/ids.ts";
import { membershipOf } from "../../src/entries/cluster-members.ts";
import { LEAP_MS } from "../../src/log/retention/retention.ts";
import { Clocks } from "../../src/node/duties/clocks.ts";

const MEMBERS = ["a/1", "b/2", "c/3", "d/4", "e/5"] as MemberId[];
const TRUE = 1_900_000_000_000;
const HOUR = 3_600_000;
const MONTHS = 200 * LEAP_MS;

/** A node that leads `members`, an hour after it was started; `at` is in ms since then. */
class Leader {
  readonly clocks = new Clocks();
  #membership;
  at = HOUR;

  constructor(members = 3) {
    const voters = MEMBERS.slice(0, members).map((id) => ({ id, address: "" }));
    this.#membership = membershipOf(voters);
  }

  get now(): Instant {
    return (this.at * 1000) as Instant;
  }

  own(aheadMs: number): this {
    this.clocks.ownReported(this.now, (TRUE + this.at + aheadMs) as WallMs, this.#membership);
    return this;
  }

  hears(member: number, aheadMs: number | null): this {
    const wall = aheadMs === null ? undefined : ((TRUE + this.at + aheadMs) as WallMs);
    this.clocks.peerReported(this.now, MEMBERS[member] as MemberId, wall, this.#membership);
    return this;
  }

  /** The first `members` are the voters from now on. */
  hasVoters(members: number): this {
    this.#membership = membershipOf(MEMBERS.slice(0, members).map((id) => ({ id, address: "" })));
    this.clocks.votersChanged(this.now, this.#membership);
    return this;
  }

  get isCompared(): boolean {
    return this.clocks.isCompared(this.#membership, MEMBERS[0] as MemberId);
  }

  later(ms: number): this {
    this.at += ms;
    return this;
  }

  /** By how much the time is wrong that this node goes by. */
  get error(): number {
    return this.clocks.time(this.now) - TRUE - this.at;
  }

  /** By how much an entry is dated wrong that is made now, with the newest before `lastMs` ago. */
  stampError(aheadMs: number, lastMs = 1000, isAlone = false): number {
    const made = (TRUE + this.at + aheadMs) as WallMs;
    const last = (TRUE + this.at - lastMs) as WallMs;
    return this.clocks.stamp(this.now, made, last, isAlone) - TRUE - this.at;
  }
}

describe("a leader's time", () => {
  test("counts the clock of a learner once it votes", () => {
    const leader = new Leader(2).own(0).hears(1, -HOUR).hears(2, 0);
    expect(leader.error).toBe(-HOUR);
    expect(leader.hasVoters(3).error).toBe(0);
  });

  test("is not its own, months ahead, because a learner has answered first", () => {
    expect(new Leader(3).own(MONTHS).hears(3, 0).stampError(MONTHS)).toBe(-1000);
  });

  test("does not count the clock of a voter that was removed", () => {
    expect(new Leader(2).own(0).hears(1, -HOUR).hasVoters(1).error).toBe(0);
  });

  test("does not leap sooner because of a new voter", () => {
    const leader = new Leader(2).own(0).hears(1, 0).hears(2, 0);
    leader.own(MONTHS).hears(1, MONTHS).hears(2, MONTHS);
    expect(leader.hasVoters(3).error).toBe(0);
  });

  test.each([
    ["its own clock, months ahead", [MONTHS, 5, 9], 9],
    ["its own clock, at 1970", [-TRUE, 5, 9], 5],
    ["another's, months ahead", [0, MONTHS, 9], 9],
    ["of two clocks the earlier", [MONTHS, 5], 5],
  ] as const)("is right in spite of %s", (_, [own, ...others], error) => {
    const leader = new Leader(others.length + 1).own(own);
    for (const [at, ahead] of others.entries()) leader.hears(at + 1, ahead);
    expect(leader.error).toBeCloseTo(error, 0);
    expect(leader.stampError(own)).toBeCloseTo(Math.abs(own - error) < 60_000 ? own : error, 0);
  });

  test("follows a clock that is corrected, or goes back", () => {
    const leader = new Leader(1).own(50_000);
    expect(leader.error).toBe(50_000);
    expect(leader.own(0).error).toBe(0);
    expect(leader.own(-MONTHS).error).toBe(-MONTHS);
  });

  test("begins when a clock that showed 1970 is set", () => {
    const leader = new Leader(1).own(-TRUE);
    expect(leader.later(5000).own(3).error).toBe(3);
  });

  test("accepts a jump of all clocks only after an hour", () => {
    const leader = new Leader().own(0).hears(1, 0).hears(2, 0).later(1000);
    leader.own(MONTHS).hears(1, MONTHS).hears(2, MONTHS);
    expect([leader.error, leader.stampError(MONTHS)]).toEqual([0, 0]);
    expect(leader.later(HOUR - 1000).error).toBe(0);
    leader.own(0).hears(1, 0);
    expect(leader.later(HOUR).error).toBe(0);
    leader.own(MONTHS).hears(1, MONTHS);
    expect(leader.later(HOUR - 1).error).toBe(0);
    expect(leader.later(1).error).toBe(MONTHS);
  });

  test("is its own clock's if older releases report none", () => {
    const leader = new Leader().own(7).hears(1, null).hears(2, null);
    expect([leader.error, leader.stampError(7, MONTHS)]).toEqual([7, 7]);
  });
});

test("before any other member has answered, a leader does not use a time months after the newest record", () => {
  const leader = new Leader().own(MONTHS);
  expect(leader.stampError(MONTHS)).toBe(-1000);
  expect(leader.stampError(0)).toBe(MONTHS);
  expect(leader.hears(1, 0).hears(2, 0).stampError(MONTHS)).toBe(0);
  const alone = new Leader(1).own(0);
  expect(alone.stampError(0, MONTHS, true)).toBe(0);
});

test("a leader that does not know which clock is right counts on from the newest record", () => {
  const last = (TRUE + HOUR - 5000) as WallMs;
  const stampError = (leader: Leader) => {
    const made = (TRUE + leader.at - MONTHS) as WallMs;
    const lastAt = ((leader.at - 4990) * 1000) as Instant;
    return leader.clocks.stamp(leader.now, made, last, false, lastAt) - TRUE - leader.at;
  };
  const leader = new Leader().own(-MONTHS);
  expect(stampError(leader)).toBe(-10);
  expect(stampError(leader.hears(1, 0))).toBe(-10);
  expect(stampError(leader.hears(2, 7))).toBe(0);
  // Both clocks agree that log time was ahead.
  const other = new Leader().own(-MONTHS).hears(1, -MONTHS);
  expect(stampError(other)).toBe(-MONTHS);
});

test("two clocks of five that are behind and answer first do not make new records old", () => {
  const leader = new Leader(5).own(0).hears(1, -HOUR).hears(2, -HOUR);
  const [made, last] = [TRUE + leader.at, TRUE + leader.at - 5000] as [WallMs, WallMs];
  const lastAt = ((leader.at - 5000) * 1000) as Instant;
  expect(leader.clocks.stamp(leader.now, made, last, false, lastAt)).toBe(made);
});

test("two clocks of five that are ahead and answer first do not decide what is old", () => {
  const leader = new Leader(5).own(0).hears(1, HOUR).hears(2, HOUR);
  expect(leader.isCompared).toBe(false);
  expect(leader.hears(3, 0).isCompared).toBe(true);
  expect(leader.clocks.time(leader.now)).toBe(TRUE + leader.at);
  expect(new Leader(5).own(0).hears(1, 0).hears(2, HOUR).isCompared).toBe(true);
});

test("clocks that differ from the time in use are reported", () => {
  const leader = new Leader().own(MONTHS).hears(1, 0).hears(2, 0);
  expect(leader.clocks.deviating).toEqual(["this node: 200 days ahead"]);
  expect(leader.own(-2 * HOUR).clocks.deviating).toEqual(["this node: 2 hours behind"]);
  expect(leader.own(0).clocks.deviating).toEqual([]);
});
