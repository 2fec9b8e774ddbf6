// Decides which tombstones compaction may remove. If one were removed while another member still had
// an older record of its key, the key could come back. So members tell each other how far they have
// compacted each partition, and only tombstones before that go, after the time that the topic sets.
// That time lets readers that have seen the older record see its deletion, too.
//
// The wait is measured in uptime, so no wrong clock can shorten it. The archive's summary saves it,
// or a node that restarts every day would never come to its end.

import { assertAtMost, assertOnlyLive } from "../../base/assert.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  millis,
  NO_INDEX,
  type PartitionId,
} from "../../base/ids.ts";
import { keepMembers } from "../../entries/cluster-members.ts";
import type { CompactionMark, TombstoneWait } from "../../log/archive/summary.ts";
import type { Raft } from "../../raft/raft.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { Live } from "../live.ts";
import type { Replica } from "../replica.ts";
import type { CompactionMessage } from "../wire/compaction-wire.ts";

export interface WaitingLog extends Pick<Replica, "state" | "self" | "isBehind"> {
  readonly raft: Pick<Raft, "leader"> | null;
}

/** As `TombstoneWait`, which has lasted `since`. */
interface Wait extends Omit<TombstoneWait, "waitedMs"> {
  readonly since: Instant;
}

export class TombstoneWaits {
  readonly #replica: WaitingLog;
  readonly #waits = new Map<PartitionId, Wait>();
  /** What an earlier run has saved. It is taken up once all members have reported. */
  readonly #saved = new Map<PartitionId, TombstoneWait>();
  /** How far this node had compacted at its start. */
  readonly #cleanTo = new Map<PartitionId, LogIndex>();
  /** How far each other member has compacted. */
  readonly #others = new Map<MemberId, Map<PartitionId, LogIndex>>();

  constructor(replica: WaitingLog) {
    this.#replica = replica;
  }

  start(marks: readonly CompactionMark[]): void {
    for (const { id, cleanTo, wait } of marks) {
      if (wait === undefined) continue;
      this.#saved.set(id, wait);
      this.#cleanTo.set(id, cleanTo);
    }
  }

  /** Forgets all other partitions. */
  keep(ids: ReadonlySet<PartitionId>): void {
    for (const known of [this.#waits, this.#saved, this.#cleanTo])
      for (const id of known.keys()) if (!ids.has(id)) known.delete(id);
    this.#forgetDeleted();
  }

  received(from: MemberId, { partitions }: CompactionMessage): void {
    const { members } = this.#replica.state.committedMembership;
    if (!members.some(({ id }) => id === from)) return;
    const known = this.#others.get(from) ?? new Map<PartitionId, LogIndex>();
    for (const [id, index] of partitions) known.set(id, index);
    this.#others.set(from, known);
    keepMembers(this.#others, { members });
  }

  /** A report may be about a partition that this node has not created yet. That one stays. */
  #forgetDeleted(): void {
    const { topics } = this.#replica.state;
    for (const known of this.#others.values()) {
      for (const id of known.keys()) {
        const isDeleted = topics.placeOf(id) === null && !topics.exists(id);
        if (isDeleted && id <= topics.partitionsEverCreated) known.delete(id);
      }
    }
  }

  /** Whether a saved wait cannot go on yet, because a member has not reported. */
  awaitsReports(id: PartitionId): boolean {
    return this.#saved.has(id);
  }

  /** Tombstones may be removed if their entries are before the result. `own` is this node's progress. */
  advance(now: Instant, { settings }: TopicEntry, id: PartitionId, own: LogIndex): LogIndex {
    const through = this.#agreed(id, Math.max(own, this.#cleanTo.get(id) ?? 0));
    const saved = this.#saved.get(id);
    if (saved !== undefined && through > NO_INDEX) {
      this.#waits.set(id, { ...saved, since: (now - millis(saved.waitedMs)) as Instant });
      this.#saved.delete(id);
    }
    const known = this.#waits.get(id) ?? { through, since: now, before: NO_INDEX };
    // Keeps tombstones while this node is cut off or behind: it may not know of a member that was added
    // again.
    const { raft, isBehind } = this.#replica;
    const knowsMembers = raft?.leader !== null && !isBehind;
    const isDue = knowsMembers && now - known.since >= millis(settings.tombstoneMs);
    // After a loss of data, a member may have compacted less than it had before.
    const before = Math.min(isDue ? known.through : known.before, through) as LogIndex;
    const next = isDue ? { through, since: now } : known;
    this.#waits.set(id, {
      through: Math.min(next.through, through) as LogIndex,
      since: next.since,
      before,
    });
    return before;
  }

  /** What the next run needs to go on; null if that is saved already. */
  toSave(now: Instant, id: PartitionId): TombstoneWait | null {
    const wait = this.#waits.get(id);
    if (wait === undefined || this.#saved.has(id)) return null;
    const { through, before, since } = wait;
    return { through, before, waitedMs: Math.floor((now - since) / 1000) };
  }

  /** How far all members have compacted. */
  #agreed(id: PartitionId, own: number): LogIndex {
    let through = own;
    for (const { id: member } of this.#replica.state.committedMembership.members) {
      if (member === this.#replica.self) continue;
      through = Math.min(through, this.#others.get(member)?.get(id) ?? 0);
    }
    return through as LogIndex;
  }

  checkBounds(live: Live): void {
    assertAtMost("reports of compactions", this.#others, live.nodeCount);
    assertAtMost("waits of tombstones", this.#waits, live.partitionCount);
    assertOnlyLive("saved waits", this.#saved.keys(), (id) => this.#cleanTo.has(id));
  }
}
