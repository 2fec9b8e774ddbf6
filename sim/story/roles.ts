// The role of a running node, as the picture and the page show it.

import type { RaftStatus, Role } from "../../src/core/raft/protocol.ts";

/** "outside": the node is no member, because it has not joined yet or was removed. */
export type ShownRole = Role | "learner" | "outside";

export function findRole({ self, role, isVoter, membership }: RaftStatus): ShownRole {
  if (role !== "follower" || isVoter) return role;
  return membership.learners.includes(self) ? "learner" : "outside";
}
