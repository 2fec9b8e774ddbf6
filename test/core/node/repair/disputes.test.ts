// Members with different entries at the same place: the majority of the voters decides which are
// right, and without a majority none is called wrong.

import { beforeEach, expect, test } from "vitest";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  NEVER,
} from "../../../../src/core/base/ids.ts";
import { type Membership, membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import type { SegmentDigest } from "../../../../src/core/entries/entry.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import { type DisputeSource, Disputes } from "../../../../src/core/node/repair/disputes.ts";
import { changeTo } from "../../../../src/core/raft/leader/membership-change.ts";

const T0 = 1_000_000 as Instant;
const [a, b, c] = ["a" as MemberId, "b" as MemberId, "c" as MemberId];
const [d, e] = ["d" as MemberId, "e" as MemberId];
const holding = (digest: number, first = 5): SegmentDigest => ({
  firstIndex: first as LogIndex,
  lastIndex: 9 as LogIndex,
  digest,
});
const of = (voters: readonly MemberId[], learners: readonly MemberId[] = []): Membership => {
  const member = (id: MemberId) => ({ id, address: "" });
  return membershipOf(voters.map(member), learners.map(member));
};

let committedMembership: Membership;
let startsAfter: LogIndex;
let output: OutputDraft;
let disputes: Disputes;

beforeEach(() => {
  committedMembership = of([a, b, c]);
  startsAfter = 0 as LogIndex;
  output = new OutputDraft();
  const source = {
    self: a,
    get log() {
      return { startsAfter };
    },
    get state() {
      return { committedMembership };
    },
  };
  disputes = new Disputes(source as unknown as DisputeSource, output);
});

/** Who is asked for what it holds. */
function asked(): MemberId[] {
  return disputes.takeMessages().flatMap(({ to, message }) => (message.asks ? [to] : []));
}

test("a member with another digest asks all other voters, and reports it once", () => {
  disputes.begin(T0, holding(1));
  disputes.begin(T0, holding(1));
  expect(asked()).toEqual([b, c]);
  expect(output.take()?.notices).toEqual([
    { level: "error", what: "log-differs", facts: { first: 5, last: 9 } },
  ]);
  expect(disputes.pending).toEqual(holding(1));
});

test("an outvoted member begins no more disputes, unless its log is replaced", () => {
  disputes.begin(T0, holding(1));
  for (const who of [b, c]) disputes.received(who, holding(2));
  expect([disputes.takeLost(), asked()]).toEqual([holding(1), [b, c]]);
  output.take();
  disputes.begin(T0, holding(1));
  expect([asked(), output.take()]).toEqual([[], null]);
  disputes.reset();
  disputes.begin(T0, holding(1));
  expect(asked()).toEqual([b, c]);
});

test("during a membership change both halves have to agree", () => {
  const [from, to] = [of([a, b, c]), of([c, d, e])];
  const change = changeTo(from, { voters: to.members, learners: [] });
  if (change.kind !== "change") throw new Error(change.what);
  committedMembership = change.membership;
  disputes.begin(T0, holding(1));
  expect(asked().sort()).toEqual([b, c, d, e]);
  for (const who of [b, c]) disputes.received(who, holding(2));
  expect(disputes.takeLost()).toBeNull();
  disputes.received(d, holding(2));
  expect(disputes.takeLost()).toEqual(holding(1));
});

test("a dispute that all voters have answered ends when its entries are trimmed", () => {
  committedMembership = of([a, b]);
  disputes.begin(T0, holding(1));
  disputes.received(b, holding(2));
  disputes.alarm(disputes.deadline);
  expect(disputes.deadline).not.toBe(NEVER);
  startsAfter = 9 as LogIndex;
  disputes.alarm(disputes.deadline);
  expect([disputes.pending, disputes.deadline]).toEqual([null, NEVER]);
});

test("a dispute ends when the voter that differs is removed", () => {
  committedMembership = of([a, b]);
  disputes.begin(T0, holding(1));
  disputes.received(b, holding(2));
  disputes.alarm(disputes.deadline);
  committedMembership = of([a]);
  disputes.alarm(disputes.deadline);
  expect([disputes.takeLost(), disputes.pending]).toEqual([null, null]);
});

test("an answer about other entries is ignored", () => {
  disputes.begin(T0, holding(1));
  for (const who of [b, c]) disputes.received(who, holding(2, 6));
  expect(disputes.takeLost()).toBeNull();
});
