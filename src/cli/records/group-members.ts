// Tells the members that `cairn consume` adds to a group from those of programs.

import type { GroupSummary } from "../../api/proto/generated/messages.ts";

/** Begins the member id of a command that follows as a group. */
export const FOLLOWER_PREFIX = "cairn-consume-";
/** The instance name under which an export commits. */
export const EXPORT_INSTANCE = "cairn-export";

/** The members that read records. An export joins only for the moment of its commit. */
export function listReaders(group: GroupSummary | undefined): GroupSummary["members"] {
  return group?.members.filter(({ instance }) => instance !== EXPORT_INSTANCE) ?? [];
}

export function hasPrograms(group: GroupSummary | undefined): boolean {
  return listReaders(group).some(({ id }) => !id.startsWith(FOLLOWER_PREFIX));
}
