// The steps from one membership to another: tables, and properties of every pair of memberships.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { mayFollow } from "../../../../sim/fuzzers/raft/oracle.ts";
import type { WallMs } from "../../../../src/core/base/ids.ts";
import {
  brokenMembership,
  isJoint,
  type Membership,
} from "../../../../src/core/entries/cluster-members.ts";
import { changeTo, leaveJoint } from "../../../../src/core/raft/leader/membership-change.ts";
import { cases } from "../../../effort.ts";
import { id, memberOf, simple } from "../subject.ts";

const NAMES = ["a", "b", "c", "d", "e", "f"];

/** Each name is a voter, a learner or not a member. There is at least one voter. */
const sets = fc
  .array(fc.nat(2), { minLength: NAMES.length, maxLength: NAMES.length })
  .map((places) => ({
    voters: NAMES.filter((_, at) => places[at] === 0),
    learners: NAMES.filter((_, at) => places[at] === 1),
  }))
  .filter(({ voters }) => voters.length > 0);

function targetOf({ voters, learners }: { voters: string[]; learners: string[] }) {
  return { voters: voters.map(memberOf), learners: learners.map(memberOf) };
}

/** The memberships of each step; the last one is final. */
function wayTo(from: Membership, to: { voters: string[]; learners: string[] }): Membership[] {
  const change = changeTo(from, targetOf(to));
  if (change.kind === "invalid") throw new Error(change.what);
  const { membership } = change;
  return isJoint(membership) ? [membership, leaveJoint(membership)] : [membership];
}

describe("a change from any membership to any other", () => {
  test("ends in the requested one, by steps that keep every rule", async () => {
    const property = fc.property(sets, sets, (from, to) => {
      const start = simple(from.voters, from.learners);
      const way = wayTo(start, to);
      expect(way.at(-1)).toEqual(simple(to.voters, to.learners));
      let before = start;
      for (const step of way) {
        expect(brokenMembership(step)).toBeNull();
        expect(mayFollow(before, step)).toBe(true);
        before = step;
      }
    });
    await fc.assert(property, { seed: 11, numRuns: cases(2000) });
  });

  test("has the same result in one request as voter by voter", async () => {
    const property = fc.property(sets, sets, (from, to) => {
      let step = simple(from.voters, from.learners);
      const present = new Set(from.voters);
      const order = [...to.voters, ...from.voters.filter((name) => !to.voters.includes(name))];
      for (const name of order) {
        if (to.voters.includes(name)) present.add(name);
        else present.delete(name);
        const way = wayTo(step, { voters: [...present], learners: [] });
        const isFromEven = Math.min(present.size, step.voters.length) % 2 === 0;
        expect(way).toHaveLength(present.size !== step.voters.length && isFromEven ? 2 : 1);
        step = way.at(-1) as Membership;
      }
      expect(wayTo(step, to).at(-1)).toEqual(simple(to.voters, to.learners));
    });
    await fc.assert(property, { seed: 12, numRuns: cases(1000) });
  });

  test("never allows two majorities to decide independently", async () => {
    const property = fc.property(sets, sets, fc.nat(63), (from, to, chosen) => {
      const start = simple(from.voters, from.learners);
      const side = NAMES.filter((_, at) => Math.floor(chosen / 2 ** at) % 2 === 1);
      const decides = ({ voters, outgoing }: Membership, who: readonly string[]): boolean =>
        [voters, outgoing].every((half) => {
          const present = half.filter((id) => who.includes(id)).length;
          return half.length === 0 || present * 2 > half.length;
        });
      const others = NAMES.filter((name) => !side.includes(name));
      let before = start;
      for (const step of wayTo(start, to)) {
        expect(decides(before, side) && decides(step, others)).toBe(false);
        before = step;
      }
    });
    await fc.assert(property, { seed: 13, numRuns: cases(2000) });
  });
});

test("a voter that becomes a learner stays a voter of the outgoing half until that is left", () => {
  const [joint, final] = wayTo(simple(["a", "b", "c"]), { voters: ["c", "d"], learners: ["a"] });
  expect(joint).toEqual({
    voters: ["c", "d"],
    outgoing: ["a", "b", "c"],
    learners: [],
    learnersNext: ["a"],
    members: ["a", "b", "c", "d"].map(memberOf),
  });
  expect(final).toEqual(simple(["c", "d"], ["a"]));
});

test("a new address is a change like any other", () => {
  const moved = { id: memberOf("b").id, address: "b.example:7" };
  const target = { voters: [memberOf("a"), moved], learners: [] };
  const change = changeTo(simple(["a", "b"]), target);
  expect(change).toMatchObject({ membership: { outgoing: [], members: [memberOf("a"), moved] } });
});

test("too many members are refused, even if only the joint membership has too many", () => {
  const many = (from: number, count: number) =>
    Array.from({ length: count }, (_, at) => `${from + at}`);
  const start = simple(many(0, 600));
  const what = changeTo(start, targetOf({ voters: many(1000, 600), learners: [] }));
  expect(what).toEqual({ kind: "invalid", what: "more than 1000 members" });
});

test("a change keeps the cluster's identity, and who is left to the operator unless it says so", () => {
  const [founding, other] = ["1", "2"].map((digit) => ({
    id: digit.repeat(32),
    at: 1 as WallMs,
    clusterId: digit.repeat(32),
    isNamedLater: false,
    madeOf: null,
  }));
  const [left, next] = ["b", "c"].map((name) => [{ id: id(name), start: 1 }]);
  const current = { ...simple(["a"]), founding, leftToOperator: left } as Membership;
  const change = (fields: object) =>
    changeTo(current, { voters: [memberOf("a")], learners: [], ...fields });
  expect(change({ founding: other })).toMatchObject({
    membership: { founding, leftToOperator: left },
  });
  expect(change({ leftToOperator: next })).toMatchObject({
    membership: { founding, leftToOperator: next },
  });
});

test("two instances of a node are refused, wherever the target lists them", () => {
  const change = changeTo(simple(["a/1"]), targetOf({ voters: ["a/1", "b/1"], learners: ["a/2"] }));
  expect(change).toEqual({ kind: "invalid", what: "it names a twice" });
});
