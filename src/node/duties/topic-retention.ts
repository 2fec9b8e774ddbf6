// Applies the retention limits of topics on the leader, which proposes a trim for each partition
// that exceeds them. retention.ts does it for the default topic, and says which ages can be
// trusted.

import { controlDraft } from "../../base/control.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type Micros,
  millis,
  NEVER,
  NO_INDEX,
  NO_TERM,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../../base/ids.ts";
import type { PartitionExcess, PartitionLimits } from "../../log/retention/retention.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Replica } from "../replica.ts";

/** How often ages are checked within the shortest limit. */
const CHECKS_IN_AGE = 8;
/**
 * The shortest time between two checks of ages. With a limit of a second, records therefore stay a
 * little longer.
 */
const PAUSE_LEAST = millis(1000);
/** Ages are checked at least this often, because clocks may be set. */
const PAUSE_MOST: Micros = millis(3_600_000);
/** Trims that are proposed at once; the rest follows when they are decided. */
const TRIMS_MAX = 1000;

/** Whether records may be removed by an age limit of so many ms. */
export type MayUseAge = (ageMsMax: number) => boolean;

/** When to check ages again, if nothing is due before `ms` have passed. */
export function nextCheck(now: Instant, ms: number): Instant {
  return after(now, Math.min(PAUSE_MOST, Math.max(PAUSE_LEAST, millis(ms))) as Micros);
}

/** What retention needs of this node's replica. */
export interface RetainedLog extends Pick<Replica, "state" | "stepLog" | "propose"> {
  readonly raft: Pick<Raft, "role" | "term"> | null;
}

export class TopicRetention {
  readonly #replica: RetainedLog;
  /** When to check next. */
  #next: Instant = NEVER;
  #isLeader = false;
  #changedIndex = NO_INDEX;
  /** The last entry when a segment was last sealed. */
  #sealedIndex = NO_INDEX;
  /** The term and the last committed entry when the log was last searched. */
  #searched = { term: NO_TERM, committedIndex: NO_INDEX };
  /** The log is still searching, or proposed trims are not decided yet. */
  #isBusy = false;

  constructor(replica: RetainedLog) {
    this.#replica = replica;
  }

  get deadline(): Instant {
    return this.#isBusy ? NEVER : this.#next;
  }

  /** A new leader waits until it has committed an entry. */
  get awaitsEntries(): boolean {
    const { raft } = this.#replica;
    return raft?.role === "leader" && !this.#hasCommitted(raft.term);
  }

  /** A segment was sealed, so a partition may exceed its limits. */
  rolled(now: Instant): void {
    if (!this.#isLeader) return;
    this.#next = now;
    this.#sealedIndex = this.#replica.state.end.index;
  }

  stop(): void {
    this.#isLeader = false;
    this.#next = NEVER;
    this.#sealedIndex = NO_INDEX;
  }

  /**
   * `time` is that of the clocks that stamp entries. Returns whether it has looked at the limits.
   */
  advance(now: Instant, isElected: boolean, time: WallMs, mayUseAge: MayUseAge): boolean {
    const { topicsChangedIndex } = this.#replica.state.topics;
    const term = this.#replica.raft?.term ?? NO_TERM;
    // Before that it may not know the latest settings that were committed.
    const isLeader = isElected && this.#hasCommitted(term);
    if (isLeader !== this.#isLeader || topicsChangedIndex !== this.#changedIndex) {
      if (!isLeader) this.#sealedIndex = NO_INDEX;
      this.#isLeader = isLeader;
      this.#changedIndex = topicsChangedIndex;
      this.#next = isLeader ? now : NEVER;
    }
    if (now < this.#next || this.#isBusy) return false;
    const partitions = this.#limits(mayUseAge);
    this.#next = this.#nextLook(now);
    if (partitions.length === 0) return true;
    this.#isBusy = true;
    // Not `topicsChangedIndex`: a checkpoint does not contain it, so it is 0 after a start.
    this.#searched = { term, committedIndex: this.#replica.state.committed.index };
    this.#replica.stepLog(now, { kind: "retain", partitions, now: time });
    return true;
  }

  #hasCommitted(term: Term): boolean {
    return this.#replica.state.committed.term === term;
  }

  #nextLook(now: Instant): Instant {
    const { committed, topics } = this.#replica.state;
    const { limited } = topics;
    if (limited.length === 0) return NEVER;
    // Only committed records are trimmed, so the others are checked later.
    const again = committed.index < this.#sealedIndex ? after(now, PAUSE_LEAST) : NEVER;
    let shortest = Number.POSITIVE_INFINITY;
    for (const { settings } of limited) {
      shortest = Math.min(shortest, settings.retentionMs ?? shortest);
    }
    if (shortest === Number.POSITIVE_INFINITY) return again;
    return earlier(again, nextCheck(now, shortest / CHECKS_IN_AGE));
  }

  #limits(mayUseAge: MayUseAge): PartitionLimits[] {
    const { topics } = this.#replica.state;
    return topics.limited.flatMap(({ partitions, settings }) => {
      const { retentionMs, retentionBytes: bytesMax } = settings;
      const ageMsMax = retentionMs === null || !mayUseAge(retentionMs) ? null : retentionMs;
      if (ageMsMax === null && bytesMax === null) return [];
      return partitions.flatMap((partition) => {
        const { startOffset, endOffset, keptFrom: since } = topics.committedRecords(partition);
        if (startOffset === endOffset) return [];
        return [{ partition, bytesMax, ageMsMax, startOffset, since }];
      });
    });
  }

  /**
   * The partitions whose limits have not changed since the search began. A change that is not
   * committed counts, because a trim would stand behind it. Its commit begins another search.
   */
  #partitionsAsSearched(): ReadonlySet<PartitionId> {
    const { topics } = this.#replica.state;
    const limited = topics.limited.filter((topic) => !topics.isChanging(topic));
    const { committedIndex } = this.#searched;
    const same = limited.filter(({ changedIndex }) => changedIndex <= committedIndex);
    return new Set(same.flatMap(({ partitions }) => partitions));
  }

  /** The log has finished a search. */
  found(now: Instant, excess: readonly PartitionExcess[]): void {
    this.#isBusy = false;
    const { topics, committed } = this.#replica.state;
    const { raft } = this.#replica;
    if (raft?.role !== "leader") return;
    // Entries that were counted may have been truncated since.
    if (this.#searched.term !== raft.term) {
      if (this.#isLeader) this.#next = now;
      return;
    }
    const valid = excess.length === 0 ? null : this.#partitionsAsSearched();
    let open = 0;
    for (const { partition, startOffset, keptFrom } of excess.slice(0, TRIMS_MAX)) {
      if (valid?.has(partition) !== true) continue;
      const { startOffset: before, endOffset } = topics.committedRecords(partition);
      // Only committed records are trimmed, because others may still be replaced.
      const upTo = Math.min(startOffset, endOffset) as Offset;
      if (upTo <= before) continue;
      // Records that are not committed are in later entries.
      const from = upTo < startOffset ? ((committed.index + 1) as LogIndex) : keptFrom;
      const trim = { id: partition, keptFrom: from };
      const draft = controlDraft({ kind: "trim", startOffset: upTo, partition: trim }, 0 as WallMs);
      open++;
      this.#isBusy = true;
      this.#replica.propose(now, draft, (_, then) => {
        open--;
        if (open > 0) return;
        this.#isBusy = false;
        if (excess.length > TRIMS_MAX && this.#isLeader) this.#next = then;
      });
    }
  }
}
