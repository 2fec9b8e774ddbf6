// A step of the membership that changes more than operators asked for is found.

import { expect, test } from "vitest";
import { findUnasked } from "../../sim/checks/raft/membership-details.ts";
import { type Member, membershipOf } from "../../src/base/cluster-members.ts";
import { memberOf, N1, N2, N3 } from "./cluster.ts";

const one: Member = { id: memberOf(N1), address: N1 };
const two: Member = { id: memberOf(N2), address: N2 };

test("A removal by an operator is not forgotten while the node is no member", () => {
  const next = membershipOf([one, two]);
  const before = { ...next, leftToOperator: [{ id: memberOf(N3), start: 7 }] };
  expect(findUnasked(before, before, [])).toBeNull();
  expect(findUnasked(before, next, [])).toContain("removed or demoted n3");
});

test("A learner gets a vote, or another address, only if an operator asks for that", () => {
  const before = membershipOf([one], [two]);
  const add = { kind: "add", name: N2, address: N2, asVoter: false } as const;
  expect(findUnasked(before, membershipOf([one, two]), [add])).toContain("n2 votes");
  expect(findUnasked(before, membershipOf([one, two]), [{ ...add, asVoter: true }])).toBeNull();
  const moved = membershipOf([one], [{ ...two, address: "elsewhere" }]);
  expect(findUnasked(before, moved, [add])).toContain("n2 at elsewhere");
});

test("A demotion by an operator is not forgotten while the node is a learner", () => {
  const next = membershipOf([one], [two]);
  const before = { ...next, leftToOperator: [{ id: two.id, start: 7 }] };
  expect(findUnasked(before, next, [])).toContain("removed or demoted n2");
});
