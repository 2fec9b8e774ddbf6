// When a leader sets log time back, after wrong clocks that were months ahead were accepted.

import { expect, test } from "vitest";
import type { Instant, LogIndex, MemberId, WallMs } from "../../../../src/core/base/ids.ts";
import { millis } from "../../../../src/core/base/ids.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { LEAP_MS } from "../../../../src/core/log/retention/retention.ts";
import { Clocks } from "../../../../src/core/node/clocks.ts";
import { LogClock } from "../../../../src/core/node/retention/log-clock.ts";
import { gateOf } from "../fake-gate.ts";

const TRUE = 1_900_000_000_000;
const MONTHS = 200 * LEAP_MS;
const MINUTES = 60_000;
const NAMES = ["a/1", "b/2", "c/3"] as MemberId[];

/** Leads so many members, with a log whose last entry is months ahead; its clock is right. */
class Leader {
  role = "leader";
  room = "enough";
  at = 5000;
  /** Of the newest entry. */
  timestamp = TRUE + MONTHS;
  founding: object | undefined = {};
  readonly said: unknown[] = [];
  readonly set: number[] = [];
  readonly clocks: Clocks;
  readonly #membership;
  readonly #logClock: LogClock;

  constructor(members = 1, self = NAMES[0]) {
    this.#membership = membershipOf(NAMES.slice(0, members).map((id) => ({ id, address: "" })));
    const leader = this;
    const replica = {
      self,
      get raft() {
        return { role: leader.role };
      },
      log: leader,
      get state() {
        const { timestamp, founding } = leader;
        const membership = leader.#membership;
        return { end: { timestamp }, membership, committedMembership: { founding } };
      },
      propose: (_: Instant, { kind, timestamp }: Draft) => {
        expect(kind).toBe("clock");
        this.set.push(timestamp - TRUE - this.at);
        this.timestamp = timestamp;
      },
    };
    const notice = (_: unknown, what: string, facts: object) => void this.said.push(what, facts);
    this.clocks = new Clocks({ electionTimeoutMax: millis(300) }, replica as never);
    this.#logClock = new LogClock(replica as never, gateOf(replica), this.clocks, notice);
    this.tells(0, 0);
  }

  tells(member: number, aheadMs: number): this {
    const [now, wall] = [(this.at * 1000) as Instant, (TRUE + this.at + aheadMs) as WallMs];
    if (member === 0) this.clocks.ownReported(now, wall);
    else this.clocks.peerReported(now, NAMES[member] as MemberId, wall);
    return this;
  }

  /** Turns now, and at each deadline until so much time has passed. */
  passes(ms: number): this {
    const end = this.at + ms;
    this.#logClock.advance((this.at * 1000) as Instant);
    while (this.#logClock.deadline <= end * 1000) {
      this.at = this.#logClock.deadline / 1000;
      this.#logClock.advance((this.at * 1000) as Instant);
    }
    this.at = end;
    return this;
  }

  committed(): this {
    const head = { kind: "clock", index: 7 as LogIndex, timestamp: TRUE as WallMs };
    this.#logClock.onControlEntry(head as never, { timestamp: TRUE + MONTHS } as never);
    return this;
  }
}

test("log time is set back once the clocks have shown for five minutes that it is months ahead", () => {
  const leader = new Leader().passes(5 * MINUTES - 1);
  expect(leader.set).toEqual([]);
  expect(leader.passes(1).set).toEqual([0]);
  expect(leader.passes(LEAP_MS).set).toEqual([0]);
  const facts = { from: "2030-10-03T17:46:40Z", to: "2030-03-17T17:46:40Z", index: 7 };
  expect(leader.committed().said).toEqual(["log-time-set-back", facts]);
});

test("a clock that does not run steadily is observed from the start again", () => {
  const leader = new Leader().passes(4 * MINUTES).tells(0, -2 * LEAP_MS);
  expect(leader.passes(4 * MINUTES).set).toEqual([]);
  expect(leader.passes(MINUTES).set).toEqual([-2 * LEAP_MS]);
});

test("log time stands still for clocks that are behind by less than a day, or were never set", () => {
  const leader = new Leader();
  leader.timestamp = TRUE + leader.at + LEAP_MS;
  expect(leader.passes(60 * MINUTES).set).toEqual([]);
  expect(new Leader().tells(0, -TRUE).passes(60 * MINUTES).set).toEqual([]);
});

test("the clocks of most voters have to agree", () => {
  const leader = new Leader(3).passes(60 * MINUTES);
  expect(leader.set).toEqual([]);
  expect(leader.tells(1, MONTHS).passes(60 * MINUTES).set).toEqual([]);
  expect(leader.tells(2, 0).passes(60 * MINUTES).set).toEqual([0]);
});

test.each([
  ["follows", { role: "follower" }],
  ["has members that could not read it", { founding: undefined }],
  ["has no room on its disk", { room: "full" }],
] as const)("a node that %s does not set log time back until that is over", (_, change) => {
  const leader = new Leader();
  const { role, founding, room } = leader;
  Object.assign(leader, change);
  expect(leader.passes(60 * MINUTES).set).toEqual([]);
  Object.assign(leader, { role, founding, room });
  expect(leader.passes(10 * MINUTES).set).toEqual([0]);
});

test("a leader that is no longer a voter does not set log time back by its own clock", () => {
  expect(new Leader(1, "outgoing/9" as MemberId).passes(10 * MINUTES).set).toEqual([]);
});
