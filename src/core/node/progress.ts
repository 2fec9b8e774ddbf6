// What a program that embeds the node waits for. It is much cheaper than the status, so that the program
// can look after each turn.

import { type LogIndex, type MemberId, NO_TERM, type Term } from "../base/ids.ts";
import type { Health } from "./health/health.ts";
import type { Applier } from "./machine/applier.ts";
import type { Replica } from "./replica.ts";

export interface NodeProgress {
  readonly term: Term;
  readonly leader: MemberId | null;
  readonly isLeading: boolean;
  /** The cluster has removed this member. */
  readonly isRemoved: boolean;
  readonly commitIndex: LogIndex;
  /** The last entry that the user's state machine has applied; without one, `commitIndex`. */
  readonly appliedIndex: LogIndex;
  /** The user's state machine has only some pieces of a snapshot, or has thrown. It must not be read. */
  readonly isIncomplete: boolean;
  /** A transaction is decided, and not all of its markers are committed. */
  readonly owesMarkers: boolean;
}

export function nodeProgress(
  { raft, state }: Replica,
  applier: Applier | undefined,
  health: Health | undefined,
): NodeProgress {
  return {
    term: raft?.term ?? NO_TERM,
    leader: raft?.leader ?? null,
    isLeading: raft?.role === "leader",
    isRemoved: health?.conditions.includes("not-a-member") === true,
    commitIndex: state.committed.index,
    appliedIndex: applier?.appliedIndex ?? state.committed.index,
    isIncomplete: applier !== undefined && (applier.restoring !== null || applier.hasFailed),
    owesMarkers: state.transactions.owesMarkers,
  };
}
