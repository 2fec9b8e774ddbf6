// Keeps a node out of the cluster if its old log could bring deleted keys back. Members remove the
// deletion of a key only after all of them have removed its older records (compacting.ts). But
// they do not wait for a node that is no member:
//
//   1. A node has a record of a key, and is removed from the cluster.
//   2. The key is deleted. The members remove the record, and later its deletion.
//   3. The node is added again. It gets the entries that it lacks, without the deletion.
//
// No member knows which deletions the others have removed. But none removes one earlier than
// `tombstoneMs` after all members had its entry. So each node remembers how far its log was
// committed at which time. It uses its monotonic clock, because log time may stand still or leap.

import { nameOf } from "../base/cluster-members.ts";
import { type Instant, type LogIndex, type MemberId, type Micros, millis } from "../base/ids.ts";
import type { State } from "../state/state.ts";
import type { ChangeStep } from "./change-plan.ts";
import type { LogReach } from "./cluster-info.ts";
import type { Links } from "./links.ts";
import type { Replica } from "./replica.ts";

/** The least time between two notes. */
const NOTE_EVERY: Micros = millis(100);
/** The time between two old notes may be this part of their age. */
const GAP_SHARE = 1 / 8;
/**
 * The part of `tombstoneMs` that counts. The rest covers compactions that are in progress, and the
 * time until all members know the new one.
 */
const SAFE_SHARE = 1 / 2;

export const OLD_LOG_REMEDY = "start it with an empty directory";

/** Until the time `at`, this node had committed no entry after `index`. */
interface Note {
  readonly at: Instant;
  readonly index: LogIndex;
}

type Here = Pick<Replica, "state" | "self" | "raft" | "isBehind">;

export class OldLogs {
  readonly #replica: Here;
  /** The oldest first. */
  #notes: Note[] = [];
  /** The state that the notes are about. A snapshot replaces it. */
  #state: State | null = null;

  constructor(replica: Here) {
    this.#replica = replica;
  }

  /** Notes how far the log is committed. Called on every node, because any may become leader. */
  follow(now: Instant): void {
    const last = this.#notes.at(-1);
    if (last !== undefined && now - last.at < NOTE_EVERY) return;
    const { state, self, isBehind } = this.#replica;
    // The others have not waited for this node while it was no member, which a snapshot may hide.
    const isMember = state.committedMembership.members.some(({ id }) => id === self);
    if (!isMember || state !== this.#state) this.#notes = [];
    this.#state = state;
    if (!isMember || (isBehind && this.#notes.length === 0)) return;
    this.#notes.push({ at: now, index: state.committed.index });
    this.#notes = thinned(this.#notes, now);
  }

  /** Why a node that is no member cannot become one now; null if it can. */
  hindranceOf(now: Instant, id: MemberId, links: Pick<Links, "reachOf">): ChangeStep | null {
    if (this.#replica.state.topics.compacted.length === 0) return null;
    const reach = links.reachOf(now, id);
    if (reach === "asked") {
      return { kind: "waits", what: `${nameOf(id)} has not said where its log ends` };
    }
    const topic = reach === null ? null : this.#topicAtRisk(now, reach);
    if (topic === null) return null;
    const why = `keys of the topic ${topic} that were deleted meanwhile could come back`;
    return { kind: "refused", what: `${nameOf(id)} has an old log, and ${why}: ${OLD_LOG_REMEDY}` };
  }

  /** A topic of which that log has records, and may never get their deletions; or null. */
  #topicAtRisk(now: Instant, { commitIndex, lastIndex, lastTerm }: LogReach): string | null {
    const { state, raft } = this.#replica;
    // Entries that are not committed there count only if the cluster has kept them.
    const has = raft?.termAt(lastIndex) === lastTerm ? lastIndex : commitIndex;
    for (const { name, partitions, settings, changedIndex } of state.topics.compacted) {
      const longAgo = this.#committedBy(now - millis(settings.tombstoneMs) * SAFE_SHARE);
      // Deletions may be gone from the entries before this one. Before the last change of the
      // topic, its time for them may have been shorter.
      const goneBefore = Math.max(longAgo, changedIndex);
      if (has + 1 >= goneBefore) continue;
      const isAtRisk = partitions.some((id) => {
        const partition = state.topics.committedRecords(id);
        const { startOffset, endOffset, keptFrom } = partition;
        return startOffset < endOffset && keptFrom <= lastIndex && partition.changedIndex > has;
      });
      if (isAtRisk) return name;
    }
    return null;
  }

  /** This node had committed no later entry at that time. */
  #committedBy(time: number): LogIndex {
    const notes = this.#state === this.#replica.state ? this.#notes : [];
    return (notes.find(({ at }) => at >= time) ?? this.#replica.state.committed).index;
  }
}

/** Keeps a few hundred notes at most. Without a note the next one counts, which is safe. */
function thinned(notes: readonly Note[], now: Instant): Note[] {
  const kept: Note[] = [];
  for (const [nth, note] of notes.entries()) {
    const [before, next] = [kept.at(-1), notes[nth + 1]];
    const isInner = before !== undefined && next !== undefined;
    if (!isInner || next.at - before.at > (now - next.at) * GAP_SHARE) kept.push(note);
  }
  return kept;
}
