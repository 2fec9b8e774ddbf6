// Which nodes found a cluster, and which membership change is next, as tables of gossip and log.

import { describe, expect, test } from "vitest";
import type { NodeId, WallMs } from "../../../../src/core/base/ids.ts";
import type { Founding } from "../../../../src/core/entries/founding.ts";
import {
  type CandidatesView,
  candidateOf,
  type GossipedNode,
  planChange,
  planFounding,
  type Seen,
  tagsMismatch,
  tagsOf,
} from "../../../../src/core/node/membership/candidates.ts";
import type { MemberInfo } from "../../../../src/core/ports/client-requests.ts";

const CLUSTER = "00112233445566778899aabbccddeeff";
const SIDE = { clusterId: CLUSTER, founding: null, joinsAny: false };
const instance = (digit: string) => digit.repeat(32);

function candidate(name: string, rest: Partial<GossipedNode> = {}): GossipedNode {
  const address = `${name}:8400`;
  const plain = { stage: "member", instance: instance("1"), expect: null } as const;
  return { name: name as NodeId, address, ...plain, ...rest };
}

function gossiped(name: string, status: Seen["status"], tags = {}): Seen {
  return { name, tags, status };
}

describe("a member of gossip", () => {
  const one = candidate("a", { stage: "empty", expect: 3 });
  const tags = tagsOf(SIDE, one);

  test("with our tags is a candidate", () => {
    expect(candidateOf(SIDE, gossiped("a", "alive", tags))).toEqual(one);
    const joiner = candidate("b");
    const said = gossiped("b", "alive", tagsOf(SIDE, joiner));
    expect(candidateOf(SIDE, said)).toEqual(joiner);
  });

  test.each<[string, Seen]>([
    ["it has no tags", gossiped("a", "alive")],
    ["it is of another cluster", gossiped("a", "alive", { ...tags, cluster: instance("0") })],
    ["it has no address", gossiped("a", "alive", { ...tags, rpc_addr: "a" })],
    ["it has no instance", gossiped("a", "alive", { ...tags, instance: "1" })],
    ["it says nothing known of itself", gossiped("a", "alive", { ...tags, stage: "king" })],
    ["it has failed", gossiped("a", "failed", tags)],
    ["it is leaving", gossiped("a", "leaving", tags)],
    ["it has left", gossiped("a", "left", tags)],
  ])("is none when %s", (_, member) => {
    expect(candidateOf(SIDE, member)).toBeNull();
  });
});

describe("a cluster is founded", () => {
  const waiting = (name: string, expect: number | null = 3) => {
    return candidate(name, { stage: "empty", expect });
  };
  const [a, b, c] = [waiting("a"), waiting("b"), waiting("c")];
  const usual = { self: b, candidates: [b, c, a], bootstrap: false, hasAsked: true };

  test("by as many nodes as expected, in the same order on each", () => {
    const founders = ["a", "b", "c"].map((id) => ({ id, address: `${id}:8400` }));
    expect(planFounding(usual)).toEqual(founders);
    expect(planFounding({ ...usual, self: a, candidates: [a, b, c] })).toEqual(founders);
  });

  test("by one node alone, if it was told to", () => {
    const self = waiting("b", null);
    const alone = { ...usual, self, candidates: [self, a], bootstrap: true };
    expect(planFounding(alone)).toEqual([{ id: "b", address: "b:8400" }]);
    expect(planFounding({ ...alone, hasAsked: false })).toBeNull();
    expect(planFounding({ ...alone, candidates: [self, candidate("z")] })).toBeNull();
  });

  const used = candidate("b", { expect: 3 });
  test.each<[string, Partial<typeof usual>]>([
    ["some are missing", { candidates: [b, a] }],
    ["more are there than were expected", { candidates: [a, b, c, waiting("d")] }],
    ["others expect another number", { candidates: [a, b, waiting("c", 5)] }],
    ["one of them was told nothing", { candidates: [a, b, waiting("c", null)] }],
    ["somebody knows a cluster", { candidates: [a, b, c, candidate("z")] }],
    ["its contacts were not heard", { hasAsked: false }],
    ["its own log is in use", { self: used, candidates: [a, used, c] }],
    ["it was told nothing itself", { self: waiting("b", null) }],
  ])("by no node while %s", (_, change) => {
    expect(planFounding({ ...usual, ...change })).toBeNull();
  });
});

describe("the leader", () => {
  const member = (id: string, rest: Partial<MemberInfo> = {}): MemberInfo => ({
    id: id as NodeId,
    address: `${id}:8400`,
    isLeader: id === "a",
    instance: instance("1"),
    standing: "voter",
    lag: 0,
    isUp: true,
    replication: null,
    answersAs: null,
    ...rest,
  });
  const down = { isUp: false } as const;
  function view(members: MemberInfo[], rest: Partial<CandidatesView> = {}): CandidatesView {
    return {
      status: { name: "a" as NodeId, members },
      candidates: [],
      replacesWiped: true,
      failedTooLong: new Set(),
      leftToOperator: new Set(),
      postponed: new Set(),
      ...rest,
    };
  }
  const three = [member("a"), member("b"), member("c")];
  const add = (name: string, address = `${name}:8400`) => {
    return { kind: "add", name, address, asVoter: true, byDiscovery: true };
  };

  test("changes nothing while every member is where the log says", () => {
    const candidates = ["a", "b", "c"].map((name) => candidate(name));
    expect(planChange(view(three, { candidates }))).toBeNull();
    expect(planChange(view(three))).toBeNull();
  });

  test("admits new members one at a time, also those that an earlier leader did not finish admitting", () => {
    const candidates = [candidate("d"), candidate("e")];
    expect(planChange(view(three, { candidates }))).toEqual(add("d"));
    expect(planChange(view(three, { candidates, postponed: new Set(["d"]) }))).toEqual(add("e"));
    const half = [...three, member("d", { standing: "learner" })];
    expect(planChange(view(half, { candidates }))).toEqual(add("d"));
    const removed = { candidates: [candidate("d")], leftToOperator: new Set(["d"]) };
    expect(planChange(view(three, removed))).toBeNull();
  });

  test("follows a member to its new address, and replaces it if it was wiped meanwhile", () => {
    const moved = candidate("c", { address: "c2:1" });
    expect(planChange(view(three, { candidates: [moved] }))).toEqual(add("c", "c2:1"));
    const wiped = candidate("c", { address: "c2:1", instance: instance("2") });
    const swap = { kind: "replace", name: "c", withName: "c", withAddress: "c2:1" };
    expect(planChange(view(three, { candidates: [wiped] }))).toEqual(swap);
    const byHand = { candidates: [wiped], replacesWiped: false };
    expect(planChange(view(three, byHand))).toBeNull();
    const there = candidate("c", { instance: instance("2") });
    expect(planChange(view(three, { candidates: [there] }))).toBeNull();
  });

  describe("removes members that have failed for too long", () => {
    const failedTooLong = new Set(["d", "e", "f"]);
    const cleanup = (...more: MemberInfo[]) =>
      planChange(view([...three, ...more], { failedTooLong }));
    const removal = { kind: "remove", name: "d", byDiscovery: true };

    test("one at a time", () => {
      expect(cleanup(member("d", down))).toEqual(removal);
      expect(cleanup(member("d", down), member("e", down))).toEqual(removal);
      expect(cleanup(member("d", { ...down, standing: "learner" }))).toEqual(removal);
    });

    test.each<[string, MemberInfo[]]>([
      ["its link is up", [member("d")]],
      ["another instance answers in its place", [member("d", { ...down, answersAs: "x" })]],
      ["half of the voters are gone", ["d", "e", "f"].map((name) => member(name, down))],
    ])("but not when %s", (_, more) => {
      expect(cleanup(...more)).toBeNull();
    });

    test("but not when fewer than three voters would be left", () => {
      const members = [member("a"), member("b"), member("d", down)];
      expect(planChange(view(members, { failedTooLong }))).toBeNull();
    });
  });
});

describe("members of two foundings", () => {
  const founding = (digit: string): Founding => {
    const rest = { at: 0 as WallMs, isNamedLater: false, madeOf: null };
    return { id: instance(digit), clusterId: CLUSTER, ...rest };
  };
  const [ours, theirs] = [founding("a"), founding("b")].map((own) => ({ ...SIDE, founding: own }));
  const member = candidate("a");
  const empty = candidate("b", { stage: "empty" });
  const map = (tags: Record<string, string>) => new Map(Object.entries(tags));

  test("do not accept each other, whatever their cluster ids are", () => {
    if (ours === undefined || theirs === undefined) throw new Error("two sides");
    const tags = tagsOf(theirs, member);
    expect(candidateOf(ours, gossiped("a", "alive", tags))).toBeNull();
    expect(candidateOf(theirs, gossiped("a", "alive", tags))).toEqual(member);
    expect(tagsMismatch(map(tagsOf(ours, member)), map(tags))).toContain(instance("b"));
    expect(tagsMismatch(map(tagsOf(theirs, member)), map(tags))).toBeNull();
  });

  test("both accept a node without a log whose cluster id was not chosen", () => {
    if (ours === undefined) throw new Error("a side");
    const joiner = { clusterId: instance("0"), founding: null, joinsAny: true };
    const tags = tagsOf(joiner, empty);
    expect(candidateOf(ours, gossiped("b", "alive", tags))).toEqual(empty);
    expect(tagsMismatch(map(tagsOf(ours, member)), map(tags))).toBeNull();
    const meant = tagsOf({ ...joiner, joinsAny: false }, empty);
    expect(candidateOf(ours, gossiped("b", "alive", meant))).toBeNull();
  });
});
