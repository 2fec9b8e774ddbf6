// The core words its notices for the operator of an agent. This file adapts those about a removal to a
// program that embeds the node.

import type { Notice } from "../core/base/notice.ts";

const REMOVED =
  "this member was removed from the cluster: stop it, or create it with `join` and an empty dataDir";

/** A removal that the program has asked for with `leave` is no reason for a warning. */
export function adaptNotice(notice: Notice, isLeaving: boolean): Notice {
  const { what, facts } = notice;
  const isRemoval =
    (what === "condition-began" && facts["condition"] === "not-a-member") ||
    (what === "not-a-member" && `${facts["why"]}`.includes("was removed"));
  if (isLeaving && (isRemoval || what === "not-handed-over"))
    return { ...notice, level: "info", facts: { ...facts, why: "this member leaves" } };
  return isRemoval ? { ...notice, facts: { ...facts, why: REMOVED } } : notice;
}
