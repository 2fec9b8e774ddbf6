// The bytes and rules of memberships and control entries.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { LogIndex, MemberId, NodeId, Offset, WallMs } from "../../../src/core/base/ids.ts";
import {
  brokenMembership,
  decodeMembership,
  encodeMembership,
  instanceOf,
  type Member,
  type Membership,
  memberId,
  membershipOf,
  NO_MEMBERS,
  nameOf,
  sortedIds,
} from "../../../src/core/entries/cluster-members.ts";
import { controlDraft, decodeControl } from "../../../src/core/entries/control.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { naming } from "../../naming.ts";

const FOUNDING = {
  id: "f".repeat(32),
  clusterId: "e".repeat(32),
  at: 5 as WallMs,
  isNamedLater: false,
  madeOf: null,
};
const processes = fc.record({
  id: fc.string({ minLength: 1, maxLength: 6, unit: "grapheme" }).map((id) => id as MemberId),
  start: fc.integer({ min: 1, max: 65_535 }),
});
/** The identity of the cluster, and what is left to the operator. */
const extras = fc.oneof(
  fc.constant({}),
  fc.constant({ founding: FOUNDING }),
  fc.array(processes, { minLength: 1, maxLength: 3 }).map((leftToOperator) => {
    return { founding: FOUNDING, leftToOperator };
  }),
);
/** Each name with any set of roles that the rules allow together. */
const roles = fc.constantFrom("voter", "both", "outgoing", "demoted", "learner", "owed");
const memberships = fc
  .dictionary(fc.string({ minLength: 1, maxLength: 6, unit: "grapheme" }), roles, {
    maxKeys: 9,
    noNullPrototype: true,
  })
  .map((roleOf): Membership => {
    const ids = Object.keys(roleOf) as MemberId[];
    const having = (...wanted: string[]): MemberId[] =>
      sortedIds(ids.filter((id) => wanted.includes(roleOf[id] ?? "")));
    return {
      voters: having("voter", "both"),
      outgoing: having("both", "outgoing", "demoted"),
      learners: having("learner", "owed"),
      learnersNext: having("demoted"),
      members: sortedIds(ids).map((id) => {
        const member = { id, address: `${id}:1` };
        return roleOf[id] === "owed" ? { ...member, isOwedVote: true } : member;
      }),
    };
  })
  .chain((membership) => extras.map((extra) => ({ ...membership, ...extra })))
  .filter((membership) => brokenMembership(membership) === null);

describe("a membership", () => {
  test("is decoded as it was encoded", async () => {
    await fc.assert(
      fc.property(memberships, (membership) => {
        expect(decodeMembership(encodeMembership(membership))).toEqual(membership);
      }),
    );
  });

  test("with any byte changed or missing is decoded as null or as another valid one", async () => {
    await fc.assert(
      fc.property(memberships, fc.nat(), fc.nat(255), fc.boolean(), (membership, at, byte, cut) => {
        const bytes = Uint8Array.from(encodeMembership(membership));
        const place = at % bytes.length;
        bytes[place] = byte;
        const read = decodeMembership(cut ? bytes.subarray(0, place) : bytes);
        expect(read === null ? null : brokenMembership(read)).toBeNull();
      }),
    );
  });

  test.each([
    ["a voter twice", { voters: ["a", "a"] }],
    ["voters unsorted", { voters: ["b", "a"] }],
    ["a voter who also learns", { voters: ["a"], learners: ["a"] }],
    ["joint, but without new voters", { outgoing: ["a"] }],
    ["a learner to be who never voted", { voters: ["a"], outgoing: ["b"], learnersNext: ["c"] }],
    ["members that are in no set", { members: ["a"] }],
  ])("is invalid with %s", (_what, sets: Record<string, string[]>) => {
    const { members = [...new Set(Object.values(sets).flat())].sort(), ...ids } = sets;
    const listed = members.map((id) => ({ id: id as MemberId, address: "" }));
    const membership = { ...NO_MEMBERS, ...ids, members: listed } as Membership;
    expect(brokenMembership(membership)).not.toBeNull();
  });

  test("is invalid if a voter is owed a vote", () => {
    const member: Member = { id: "a" as MemberId, address: "", isOwedVote: true };
    expect(brokenMembership({ ...NO_MEMBERS, voters: [member.id], members: [member] })).toEqual(
      naming("owed", "learner"),
    );
    expect(membershipOf([member]).members).toEqual([{ id: "a", address: "" }]);
    expect(membershipOf([], [member]).members).toEqual([member]);
  });

  test("has members with a name and an instance", () => {
    const id = memberId("n/1" as NodeId, "0123456789abcdef0123456789abcdef");
    expect([nameOf(id), instanceOf(id)]).toEqual(["n/1", "0123456789abcdef0123456789abcdef"]);
    expect([nameOf("bare" as MemberId), instanceOf("bare" as MemberId)]).toEqual(["bare", ""]);
  });
});

describe("a control entry", () => {
  test.each([
    { kind: "membership", membership: membershipOf([{ id: "a" as MemberId, address: "h:1" }]) },
    { kind: "trim", startOffset: 7 as Offset },
    { kind: "cursor", name: "mailer", offset: 7 as Offset, ttlMs: 60_000 },
    { kind: "cursor", name: "x", offset: null, ttlMs: 0 },
    { kind: "fence", token: "writer 7" },
    { kind: "fence", token: "" },
    { kind: "digest", firstIndex: 3 as LogIndex, lastIndex: 9 as LogIndex, digest: 0xfedc_ba98 },
  ] as const)("of kind $kind has the same content in its body and its draft", (control) => {
    const draft = controlDraft(control, 5 as WallMs);
    const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
    expect(decodeControl(draft.kind, body)).toEqual(draft.control);
    expect(decodeControl(draft.kind, body.subarray(1))).toBe("malformed");
  });
});
