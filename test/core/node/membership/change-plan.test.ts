// The next step of a membership change, given the current members and the nodes that answer.

import { describe, expect, test } from "vitest";
import type { NodeId, WallMs } from "../../../../src/core/base/ids.ts";
import {
  type Member,
  type MemberProcess,
  memberId,
  membershipOf,
} from "../../../../src/core/entries/cluster-members.ts";
import {
  planChange,
  type RequestedChange,
} from "../../../../src/core/node/membership/change-plan.ts";
import { naming } from "../../../naming.ts";

const member = (name: string, instance = "1"): Member => {
  return { id: memberId(name as NodeId, instance.repeat(32)), address: `${name}:1` };
};
const name = (text: string) => text as NodeId;
const [a, b, c, d] = [member("a"), member("b"), member("c"), member("d")];
const wiped = member("c", "2");
/** The same while it is a learner in the place of the voter that c was. */
const pendingVote: Member = { ...wiped, isOwedVote: true };

function plan(
  change: RequestedChange,
  voters: Member[],
  learners: Member[],
  answering: Member[],
  full: Member[] = [],
) {
  const membership = membershipOf(voters, learners);
  const greetings = answering.map(({ id, address }) => ({ member: id, address, awaits: false }));
  const view = {
    self: a.id,
    membership,
    greetings,
    refusalAt: () => null,
    isFull: (member: Member["id"]) => full.some(({ id }) => id === member),
    hindranceOf: () => null,
    startOf: () => 7,
  };
  return planChange(change, view, false);
}

const proposal = (voters: Member[], learners: Member[]) => {
  return { kind: "propose", target: { voters, learners } };
};

describe("a member that is added", () => {
  const add = { kind: "add", name: name("d"), address: "d:1", asVoter: true } as const;

  test("is there already if it leads when the request is repeated", () => {
    const again = { ...add, name: name("a"), address: "a:1" };
    expect(plan(again, [a, b, c], [], [b, c])).toEqual({ kind: "done" });
    const entrant = { withName: name("a"), withAddress: "a:1" };
    const replace = { kind: "replace", name: name("d"), ...entrant } as const;
    expect(plan(replace, [a, b, c], [], [b, c])).toEqual({ kind: "done" });
  });

  test("is refused while its name is a member with another directory", () => {
    const other = { ...add, name: name("c"), address: "c:1" };
    expect(plan(other, [a, b, c], [], [wiped])).toMatchObject({ kind: "refused" });
  });
});

describe("while a disk is full, a change", () => {
  const remove = { kind: "remove", name: name("b") } as const;
  const promote = { kind: "promote", name: name("c") } as const;
  const e = member("e");

  test("waits if the majority would need that disk afterwards", () => {
    const waits = { kind: "waits", what: expect.stringContaining("c has a full disk") };
    expect(plan(remove, [a, b, c], [], [b, c], [c])).toEqual(waits);
    expect(plan({ ...remove, kind: "demote" }, [a, b, c], [], [b, c], [c])).toEqual(waits);
    expect(plan(remove, [a, b, c, d, e], [], [b, c, d], [c])).toEqual(waits);
    expect(plan(promote, [a], [c], [c], [c])).toEqual(waits);
  });

  test("goes on if a majority has room afterwards", () => {
    expect(plan(remove, [a, b, c], [], [b, c], [b])).toEqual(proposal([a, c], []));
    expect(plan(remove, [a, b, c, d], [], [b, c, d], [c])).toEqual(proposal([a, c, d], []));
    expect(plan(promote, [a, b], [c], [b, c], [c])).toEqual(proposal([a, b, c], []));
  });

  test("goes on if no majority has room now", () => {
    expect(plan(remove, [a, b, c], [], [b, c], [a, b, c])).toEqual(proposal([a, c], []));
    expect(plan(remove, [a, b, c], [], [c], [c])).toEqual(proposal([a, c], []));
  });
});

describe("a member that is named", () => {
  test("stays while most of the others do not answer", () => {
    const remove = { kind: "remove", name: name("b") } as const;
    const what = "without b there would be no majority while c does not answer";
    expect(plan(remove, [a, b, c], [], [b])).toEqual({ kind: "waits", what });
    expect(plan({ ...remove, kind: "demote" }, [a, b, c], [], [b])).toEqual({
      kind: "waits",
      what,
    });
    expect(plan(remove, [a, b, c], [], [b, c])).toEqual(proposal([a, c], []));
    expect(plan({ ...remove, name: name("c") }, [a, b, c], [], [b])).toEqual(proposal([a, b], []));
    expect(plan(remove, [a, b], [], [b])).toEqual(proposal([a], []));
  });

  test("is refused at once if no voter would be left", () => {
    const changes: RequestedChange[] = [
      { kind: "remove", name: name("a") },
      { kind: "demote", name: name("a") },
      { kind: "set", voters: [], learners: [name("a")] },
    ];
    const refusal = { kind: "refused", what: naming("no voter") };
    for (const change of changes) {
      expect(plan(change, [a], [], [])).toEqual(refusal);
      expect(plan(change, [a], [b], [b])).toEqual(refusal);
    }
    expect(plan({ kind: "set", voters: [], learners: [] }, [a, b, c], [], [b])).toEqual(refusal);
  });

  test("must be a member", () => {
    for (const kind of ["remove", "promote", "demote"] as const) {
      const step = plan({ kind, name: name("z") }, [a, b], [c], []);
      expect(step).toEqual({ kind: "refused", what: "no member is named z" });
    }
  });
});

describe("a replacement", () => {
  test("keeps its vote when it takes the place of a learner", () => {
    const change = { kind: "replace", name: name("d"), withName: name("c"), withAddress: "c:1" };
    expect(plan(change as RequestedChange, [a, b, c], [d], [c])).toEqual(proposal([a, b, c], []));
  });

  const swap = {
    kind: "replace",
    name: name("c"),
    withName: name("c"),
    withAddress: "c:1",
  } as const;

  test("of a node that was wiped twice still gets the vote back later", () => {
    const again = member("c", "3");
    const next: Member = { ...again, isOwedVote: true };
    expect(plan(swap, [a, b], [pendingVote], [again])).toEqual(proposal([a, b], [next]));
  });

  test("is remembered while others are added, removed and moved", () => {
    const add = { kind: "add", name: name("d"), address: "d:1", asVoter: true } as const;
    expect(plan(add, [a, b], [pendingVote], [d])).toEqual(proposal([a, b], [pendingVote, d]));
    const moved = { ...wiped, address: "c:2" };
    const move = { ...add, name: name("c"), address: "c:2", asVoter: false };
    const kept: Member = { ...moved, isOwedVote: true };
    expect(plan(move, [a, b], [pendingVote], [moved])).toEqual(proposal([a, b], [kept]));
    const change = { kind: "remove", name: name("b") } as const;
    expect(plan(change, [a, b], [pendingVote], [])).toEqual(proposal([a], [pendingVote]));
  });
});

describe("a set", () => {
  test("is proposed unchanged, once all future voters are members", () => {
    const set = { kind: "set", voters: [name("a"), name("d")], learners: [name("b")] } as const;
    expect(plan(set, [a, b, c], [], [d])).toEqual(proposal([a, b, c], [d]));
    expect(plan(set, [a, b, c], [d], [d])).toEqual(proposal([a, d], [b]));
    expect(plan(set, [a, b, c], [], [])).toMatchObject({ kind: "waits" });
    expect(plan(set, [a, d], [b], [])).toEqual({ kind: "done" });
  });

  test("that names a member twice is refused", () => {
    const set = { kind: "set", voters: [name("a")], learners: [name("a")] } as const;
    expect(plan(set, [a, b], [], [])).toMatchObject({ kind: "refused", what: "a is named twice" });
  });
});

describe("a membership says what is left to the operator:", () => {
  const identity = { id: "f".repeat(32), clusterId: "e".repeat(32), at: 0 as WallMs };
  const founding = { ...identity, isNamedLater: false, madeOf: null };
  const of = (...members: Member[]): MemberProcess[] => members.map(({ id }) => ({ id, start: 7 }));
  const remove = { kind: "remove", name: name("d") } as const;
  const add = { kind: "add", name: name("d"), address: "d:1", asVoter: true } as const;
  const byOther = { kind: "replace", name: name("d"), withName: name("c"), withAddress: "c:1" };

  test.each<[string, RequestedChange, Member[], Member[], Member[], Member[]]>([
    ["a member that was removed", remove, [a, b, c, d], [], [], [d]],
    [
      "not one that was removed because it had failed",
      { ...remove, byDiscovery: true },
      [a, b, c, d],
      [],
      [],
      [],
    ],
    ["a member that was demoted", { ...remove, kind: "demote" }, [a, b, c, d], [], [], [d]],
    ["a member that another one replaced", byOther as RequestedChange, [a, b, c, d], [], [], [d]],
    [
      "members that a set leaves out",
      { kind: "set", voters: [name("a")], learners: [name("b")] },
      [a, b, c, d],
      [],
      [],
      [b, c, d],
    ],
    ["the same after other changes", { ...remove, name: name("c") }, [a, b, c], [], [d], [d, c]],
    [
      "a demoted member after other changes",
      { ...remove, name: name("c") },
      [a, b, c],
      [d],
      [d],
      [d, c],
    ],
    ["a demoted member that was removed, once", remove, [a, b, c], [d], [d], [d]],
    ["not a member that was added again", add, [a, b, c], [], [d], []],
    [
      "not a member that was promoted again",
      { ...remove, kind: "promote" },
      [a, b, c],
      [d],
      [d],
      [],
    ],
  ])("%s", (_, change, voters, learners, before, after) => {
    const membership = membershipOf(voters, learners, founding, of(...before));
    const greetings = [b, c, d].map(({ id, address }) => ({ member: id, address, awaits: false }));
    const view = {
      self: a.id,
      membership,
      greetings,
      refusalAt: () => null,
      isFull: () => false,
      hindranceOf: () => null,
      startOf: () => 7,
    };
    const step = planChange(change, view, false);
    expect(step.kind === "propose" && step.target.leftToOperator).toEqual(of(...after));
  });

  test("and discovery cannot add such a member until it is restarted, whatever gossip says", () => {
    const membership = membershipOf([a, b, c], [], founding, of(d));
    const greetings = [b, c, d].map(({ id, address }) => ({ member: id, address, awaits: false }));
    const stepOf = (change: RequestedChange, start: number) => {
      const view = {
        self: a.id,
        membership,
        greetings,
        refusalAt: () => null,
        isFull: () => false,
        hindranceOf: () => null,
      };
      return planChange(change, { ...view, startOf: () => start }, false).kind;
    };
    expect(stepOf({ ...add, byDiscovery: true }, 7)).toBe("refused");
    expect(stepOf({ ...add, byDiscovery: true }, 8)).toBe("propose");
    expect(stepOf(add, 7)).toBe("propose");
  });
});
