// The time that a node uses: the latest that a majority of clocks has reached, and no jump before
// an hour has passed.

import { describe, expect, test } from "vitest";
import { type Instant, type MemberId, millis, type WallMs } from "../../../src/core/base/ids.ts";
import { LEAP_MS } from "../../../src/core/log/retention/retention.ts";
import { Clocks } from "../../../src/core/node/clocks.ts";

const MEMBERS = ["a/1", "b/2", "c/3", "d/4", "e/5"] as MemberId[];
const TRUE = 1_900_000_000_000;
const HOUR = 3_600_000;
const MONTHS = 200 * LEAP_MS;

/** A node that leads `members`, an hour after it was started; `at` is in ms since then. */
class Leader {
  readonly self = MEMBERS[0] as MemberId;
  readonly state = {
    membership: { voters: MEMBERS, members: MEMBERS.map((id) => ({ id, address: id })) },
    end: { timestamp: 0 as WallMs },
  };
  logTimeSince = 0 as Instant;
  readonly clocks: Clocks = new Clocks({ electionTimeoutMax: millis(300) }, this);
  at = HOUR;

  constructor(members = 3) {
    this.hasVoters(members).elected();
  }

  elected(): this {
    this.clocks.leadershipChanged(this.now, true);
    return this;
  }

  get now(): Instant {
    return (this.at * 1000) as Instant;
  }

  own(aheadMs: number): this {
    this.clocks.ownReported(this.now, (TRUE + this.at + aheadMs) as WallMs);
    return this;
  }

  hears(member: number, aheadMs: number | null): this {
    const wall = aheadMs === null ? undefined : ((TRUE + this.at + aheadMs) as WallMs);
    this.clocks.peerReported(this.now, MEMBERS[member] as MemberId, wall);
    return this;
  }

  /** The first `members` are the voters from now on. */
  hasVoters(members: number): this {
    this.state.membership.voters = MEMBERS.slice(0, members);
    this.clocks.votersChanged(this.now);
    return this;
  }

  later(ms: number): this {
    this.at += ms;
    this.clocks.advance(this.now);
    return this;
  }

  /** By how much the time is wrong that this node goes by. */
  get error(): number {
    return this.clocks.time(this.now) - TRUE - this.at;
  }

  /** By how much an entry is dated wrong that is made now, if the newest is `lastMs` old and here for `heldMs`. */
  stampError(aheadMs: number, lastMs = 1000, heldMs = 0): number {
    const made = (TRUE + this.at + aheadMs) as WallMs;
    this.state.end.timestamp = (TRUE + this.at - lastMs) as WallMs;
    this.logTimeSince = ((this.at - heldMs) * 1000) as Instant;
    return this.clocks.stamp(this.now, made) - TRUE - this.at;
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
    ["its own clock, half a minute ahead", [30_000, 5, 9], 9],
    ["its own clock, at 1970", [-TRUE, 5, 9], 5],
    ["another's, months ahead", [0, MONTHS, 9], 9],
    ["of two clocks the earlier", [MONTHS, 5], 5],
  ] as const)("is right in spite of %s", (_, [own, ...others], error) => {
    const leader = new Leader(others.length + 1).own(own);
    for (const [at, ahead] of others.entries()) leader.hears(at + 1, ahead);
    expect(leader.error).toBeCloseTo(error, 0);
    expect(leader.stampError(own)).toBeCloseTo(Math.abs(own - error) < 2000 ? own : error, 0);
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

  describe("after another leader has moved log time months ahead", () => {
    function follower(aheadMs: number): Leader {
      const leader = new Leader().own(0).hears(1, 0).hears(2, 0);
      leader.clocks.leadershipChanged(leader.now, false);
      leader.own(MONTHS).later(2 * HOUR);
      leader.state.end.timestamp = (TRUE + leader.at + MONTHS) as WallMs;
      leader.logTimeSince = leader.now;
      return leader.later(7 * LEAP_MS).own(aheadMs);
    }

    function formerLeader(aheadMs: number): Leader {
      return follower(aheadMs).elected().hears(1, aheadMs).hears(2, aheadMs);
    }

    test("does not wait an hour for the same jump again", () => {
      const leader = formerLeader(MONTHS);
      expect([leader.error, leader.clocks.isSuspect]).toEqual([MONTHS, false]);
    });

    test("remembers that jump if it is deposed before a majority has answered", () => {
      const leader = follower(MONTHS).elected().later(1);
      leader.clocks.leadershipChanged(leader.now, false);
      expect(leader.later(1).elected().hears(1, MONTHS).error).toBe(MONTHS);
    });

    test("accepts a jump in the message that has deposed it", () => {
      const leader = new Leader().own(0).hears(1, 0).hears(2, 0).own(MONTHS);
      leader.clocks.leadershipChanged(leader.now, false);
      leader.state.end.timestamp = (TRUE + leader.at + MONTHS) as WallMs;
      leader.logTimeSince = leader.now;
      expect(leader.later(1000).elected().hears(1, MONTHS).error).toBe(MONTHS);
    });

    test("ignores only the further jump", () => {
      const leader = formerLeader(2 * MONTHS);
      expect(leader.error).toBe(MONTHS);
      expect(leader.later(HOUR).error).toBe(2 * MONTHS);
    });

    test("ignores a jump that falls short of log time", () => {
      expect(formerLeader(MONTHS / 2).error).toBe(0);
    });

    test("follows corrected clocks, and ignores it if they jump again", () => {
      const leader = formerLeader(0);
      expect(leader.error).toBe(0);
      expect(leader.own(MONTHS).hears(1, MONTHS).hears(2, MONTHS).error).toBe(0);
    });
  });

  test("is its own clock's if older releases report none", () => {
    const leader = new Leader().own(7).hears(1, null).hears(2, null);
    expect([leader.error, leader.stampError(7, MONTHS)]).toEqual([7, 7]);
  });
});

test("a new leader stamps nothing until a majority has answered in its term", () => {
  const leader = new Leader().own(HOUR).hears(1, HOUR).elected();
  expect(leader.stampError(HOUR)).toBe(-1000);
  expect(leader.later(HOUR).clocks.mustWait(false)).toBe(true);
  expect(leader.hears(2, 0).clocks.mustWait(false)).toBe(false);
  expect(leader.stampError(HOUR)).toBe(0);
});

test("an entry that makes room waits for a majority for one election timeout at most", () => {
  const leader = new Leader().own(0);
  expect(leader.later(299).clocks.mustWait(true)).toBe(true);
  expect(leader.later(1).clocks.mustWait(true)).toBe(false);
});

test("if two clocks differ, a new leader waits one election timeout for the third", () => {
  const divided = () => new Leader().own(0).hears(1, -HOUR);
  expect(divided().later(299).clocks.mustWait(false)).toBe(true);
  expect(divided().later(300).clocks.mustWait(false)).toBe(false);
  expect(divided().hears(2, 0).clocks.mustWait(false)).toBe(false);
  expect(new Leader().own(0).hears(1, 0).clocks.mustWait(false)).toBe(false);
});

test("a leader that does not know which clock is right counts on from the newest record", () => {
  const stampError = (leader: Leader) => leader.stampError(-MONTHS, 5000, 4990);
  const leader = new Leader().own(-MONTHS);
  expect(stampError(leader.hears(1, 0))).toBe(-10);
  expect(stampError(leader.hears(2, 7))).toBe(0);
  // Both clocks agree that log time was ahead.
  expect(stampError(new Leader().own(-MONTHS).hears(1, -MONTHS))).toBe(-MONTHS);
});

test("two voters that restart after days with different clocks use the earlier clock", () => {
  expect(
    new Leader(2)
      .own(0)
      .hears(1, -120_000)
      .stampError(0, 72 * HOUR),
  ).toBe(-120_000);
});

test("answers that waited while the leader was paused backdate no record", () => {
  const leader = new Leader().own(0).hears(1, -9000).hears(2, -9000);
  expect(leader.stampError(0, 9000, 9000)).toBe(0);
});

test("the correction of one clock that was months behind is no leap", () => {
  expect(new Leader().own(0).hears(1, 0).hears(1, -MONTHS).hears(1, 0).error).toBe(0);
});

test("two wrong clocks of five that answer first do not decide the time", () => {
  const leader = (ms: number) => new Leader(5).own(0).hears(1, ms).hears(2, ms);
  expect(leader(HOUR).error).toBe(0);
  expect(leader(-HOUR).stampError(0, 5000, 5000)).toBe(0);
});

test("clocks that differ from the time in use are reported", () => {
  const leader = new Leader().own(MONTHS).hears(1, 0).hears(2, 0);
  expect(leader.clocks.deviating).toEqual(["this node: 200 days ahead"]);
  expect(leader.own(-2 * HOUR).clocks.deviating).toEqual(["this node: 2 hours behind"]);
  expect(leader.own(0).clocks.deviating).toEqual([]);
});

test("log time that counts on from the last entry loses nothing by rounding", () => {
  const leader = new Leader().own(0).hears(1, -12 * HOUR);
  const { end } = leader.state;
  [end.timestamp, leader.logTimeSince] = [(TRUE + HOUR) as WallMs, leader.now];
  for (let entries = 0; entries < 1000; entries++) {
    leader.at += 1.5;
    [end.timestamp, leader.logTimeSince] = [leader.clocks.stamp(leader.now), leader.now];
  }
  expect(end.timestamp).toBe(TRUE + HOUR + 1500);
});

test("the clock of a removed member is no longer reported, even if it still answers", () => {
  const leader = new Leader().own(0).hears(1, 0).hears(2, MONTHS);
  expect(leader.clocks.deviating).toHaveLength(1);
  leader.state.membership.members.length = 2;
  expect(leader.hasVoters(2).clocks.deviating).toEqual([]);
  expect(leader.hears(2, MONTHS).clocks.deviating).toEqual([]);
});
