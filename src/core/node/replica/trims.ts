// Tells the log which files it may delete, which follows from committed trims. A full disk may have
// no space for their entries, so this also tracks the entries and announcements that get it unstuck.

import { type LogIndex, NO_INDEX, type Offset } from "../../base/ids.ts";
import { freesSpace } from "../../entries/control.ts";
import type { Entry } from "../../entries/entry.ts";
import { further, NO_TOPICS, type Trimmed, UNTRIMMED } from "../../log/retention/trimmed.ts";
import type { AppendRequest } from "../../raft/follower.ts";
import type { AnnouncedTrims } from "../../raft/protocol.ts";
import { NOTHING_KEPT } from "../../state/topic.ts";
import type { Storage } from "./storage.ts";

export class ReplicaTrims {
  readonly #replica: Storage;
  /** An entry was committed that may let the log delete something. */
  #mayTrim = false;
  /** The last entry without which the cluster cannot continue; see blockedUrgentIndex. */
  #urgentIndex = NO_INDEX;
  /** The last entry that frees space, such as a trim. */
  #freeingIndex = NO_INDEX;
  /** The log was requested to drop the records before this offset. */
  #trimmedOffset = 0 as Offset;
  /** The log keeps the entries from here on, because topics need them; null without topics. */
  #keptFrom: LogIndex | null = null;
  /**
   * The value of #keptFrom that the log was last notified of. It is never after the committed
   * entries.
   */
  #notifiedFrom = NO_INDEX;
  #announced = UNTRIMMED;

  constructor(replica: Storage) {
    this.#replica = replica;
  }

  /** An entry without records is committed. */
  changed(): void {
    this.#mayTrim = true;
  }

  /** Passes on what was committed since the last call. */
  advance(): void {
    if (this.#mayTrim || this.#keptFrom === NOTHING_KEPT) this.#maybeTrim();
  }

  /** The log knows of no trims any more, so the committed ones have to be sent again. */
  reset(): void {
    this.#mayTrim = true;
    this.#trimmedOffset = 0 as Offset;
    this.#keptFrom = null;
  }

  /** A trim is committed: the log may delete what no reader can ask for any more. */
  #maybeTrim(): void {
    this.#mayTrim = false;
    const { startOffset: before } = this.#replica.state;
    const { keptFrom } = this.#replica.state.topics;
    const next = (this.#replica.state.committed.index + 1) as LogIndex;
    const hasChanged = before > this.#trimmedOffset || keptFrom !== this.#keptFrom;
    if (!hasChanged && !this.#mayDropMore(next)) return;
    this.#trimmedOffset = before;
    this.#keptFrom = keptFrom;
    this.#notifiedFrom = next;
    const kept = keptFrom === null ? {} : { keptFrom: Math.min(keptFrom, next) as LogIndex };
    this.#replica.stepLog(this.#replica.now, { kind: "trim", before, ...kept });
  }

  /**
   * Whether more files may be removed although nothing was trimmed: while no record of a topic is
   * kept, the log needs no committed entry of topics.
   */
  #mayDropMore(next: LogIndex): boolean {
    if (this.#keptFrom !== NOTHING_KEPT || next <= this.#notifiedFrom) return false;
    return this.#notifiedFrom <= this.#replica.log.lastDroppableIndex;
  }

  // ---- a full disk ----

  /** What this leader announces to a peer with a full disk. */
  forFullPeer(): AnnouncedTrims {
    const { state } = this.#replica;
    const { index } = state.committed;
    const keptFrom = state.keptFromAt(index);
    return { startOffset: state.startOffsetAt(index), ...(keptFrom === null ? {} : { keptFrom }) };
  }

  /** The furthest trims that a leader has announced to this node. OLD DATA 0.6: a noted one may never have committed. */
  get announced(): Trimmed {
    return further(this.#announced, this.#replica.log.notedTrim);
  }

  /**
   * The last entry that waits for space on a full disk and blocks the cluster: a new leader's first
   * entry, or a change of the members. Null when there is none.
   */
  get blockedUrgentIndex(): LogIndex | null {
    const index = this.#urgentIndex;
    if (this.#replica.log.room !== "full" || index > this.#replica.state.end.index) return null;
    // Raft's value, which does not include unfinished writes.
    const durableIndex = this.#replica.raft?.status().durableIndex ?? NO_INDEX;
    return index > durableIndex && this.#replica.state.committed.index <= durableIndex
      ? index
      : null;
  }

  /** Whether an entry that frees space is not committed yet. */
  get isFreeing(): boolean {
    return this.#freeingIndex > this.#replica.state.committed.index;
  }

  /** The entries are about to be written. The state was already cut to where they continue it. */
  writing(entries: readonly Entry[]): void {
    if (this.#freeingIndex > this.#replica.state.end.index) this.#freeingIndex = NO_INDEX;
    for (const entry of entries) {
      if (entry.kind === "noop" || entry.kind === "membership") this.#urgentIndex = entry.index;
      else if (freesSpace(entry)) this.#freeingIndex = entry.index;
    }
  }

  /**
   * On a full disk the entry that trims may itself wait for space. The leader therefore sends its
   * start offset and the first entry that topics need, and a full log drops what is before them.
   */
  heardLeader(message: AppendRequest): void {
    if (message.startOffset === undefined || this.#replica.log.room !== "full") return;
    const { startOffset: before, keptFrom } = message;
    const kept = keptFrom === undefined ? {} : { keptFrom };
    this.#announced = further(this.#announced, { offset: before, keptFrom: keptFrom ?? NO_TOPICS });
    this.#replica.stepLog(this.#replica.now, { kind: "trim", before, ...kept });
  }
}
