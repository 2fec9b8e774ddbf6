// Works out the term of each entry in each log, from where the logs end. By log matching, a node
// whose last entry has some term has a beginning of the log of that term's leader.

import type { RaftStatus } from "../../../../src/core/raft/protocol.ts";
import { findTerm, type Runs } from "../timeline.ts";

/** More terms than a run can have. */
const TERMS_MAX = 1_000_000;

export class KnownLogs {
  readonly byKey = new Map<number, Runs>();

  /** Learns from a turn of a node. Returns the key of its log. */
  note(cluster: number, before: RaftStatus | null, now: RaftStatus): number {
    const key = toKey(cluster, now.lastTerm);
    if (now.role === "leader" && !this.byKey.has(toKey(cluster, now.term))) {
      // Its first own entry may be in the log already.
      const { lastTerm, lastIndex } = now.lastTerm < now.term ? now : (before ?? now);
      const earlier = this.byKey.get(toKey(cluster, lastTerm)) ?? [];
      const kept = earlier.filter(([first]) => first <= lastIndex);
      const first = lastTerm < now.term ? lastIndex + 1 : 1;
      this.byKey.set(toKey(cluster, now.term), [...kept, [first, now.term]]);
    }
    // The entries of a founding have a term that nobody led.
    if (now.lastIndex > 0 && !this.byKey.has(key)) this.byKey.set(key, [[1, now.lastTerm]]);
    return key;
  }

  /** The term of an entry in the log of this node; 0 if it has no such entry. */
  termAt(cluster: number, { lastIndex, lastTerm }: RaftStatus, index: number): number {
    return index > lastIndex ? 0 : findTerm(this.byKey.get(toKey(cluster, lastTerm)) ?? [], index);
  }

  /** The number of entries at the end of a log that a turn has removed or replaced. */
  countDropped(cluster: number, before: RaftStatus, now: RaftStatus): number {
    const differs = (index: number) =>
      this.termAt(cluster, before, index) !== this.termAt(cluster, now, index);
    let kept = Math.min(before.lastIndex, now.lastIndex);
    // The logs of a cluster begin alike. If they seem not to, their leaders were not recorded.
    if (!differs(1)) while (kept > 0 && differs(kept)) kept--;
    return before.lastIndex - kept;
  }
}

function toKey(cluster: number, term: number): number {
  return cluster * TERMS_MAX + term;
}
