// A term and the vote in it, by the name of the candidate, so that votes can be compared across
// directories.

import type { MemberId, NodeId, Term } from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";

export interface Vote {
  readonly term: Term;
  readonly votedFor: NodeId | null;
}

/** PERF: usually it is the same candidate again. */
let last: { readonly id: MemberId; readonly name: NodeId } | null = null;

function voterOf(id: MemberId): NodeId {
  if (last?.id !== id) last = { id, name: nameOf(id) };
  return last.name;
}

/** The vote in a hard state, or in the status of Raft. */
export function voteOf(state: { readonly term: Term; readonly votedFor: MemberId | null }): Vote {
  const { term, votedFor } = state;
  return { term, votedFor: votedFor === null ? null : voterOf(votedFor) };
}
