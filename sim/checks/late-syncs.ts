// Follows leaders that commit an entry by their followers, before their own disk has it. A node
// begins a checkpoint when Raft has output, and such a late sync causes none. So the checkpoint
// that a trim in that entry needs may begin only with the next heartbeat.

import type { Instant, LogIndex, NodeId } from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";

type Progress = Pick<RaftStatus, "role" | "commitIndex" | "durableIndex">;

interface Lag {
  /** The leader's last durable entry when the commit index passed it. */
  readonly durableIndex: LogIndex;
  /** When the disk caught up; null until then. */
  endedAt: Instant | null;
}

export class LateSyncs {
  /** Twice the heartbeat interval, for slow clocks and waiting messages. */
  readonly #patience: number;
  readonly #lags = new Map<NodeId, Lag>();

  constructor(heartbeatIntervalMs: number) {
    this.#patience = heartbeatIntervalMs * 2000;
  }

  afterTurn(name: NodeId, raft: Progress | null, now: Instant): void {
    if (raft === null || raft.role !== "leader") {
      this.#lags.delete(name);
      return;
    }
    const { commitIndex, durableIndex } = raft;
    const lag = this.#lags.get(name);
    if (lag?.endedAt === null) {
      if (durableIndex >= commitIndex) lag.endedAt = now;
    } else if (durableIndex < commitIndex) this.#lags.set(name, { durableIndex, endedAt: null });
  }

  /** The last committed entry for which the node has had the chance to begin a checkpoint. */
  dueIndex(name: NodeId, commitIndex: LogIndex, now: Instant): LogIndex {
    const lag = this.#lags.get(name);
    if (lag === undefined || lag.endedAt === null) return commitIndex;
    return now - lag.endedAt <= this.#patience ? lag.durableIndex : commitIndex;
  }
}
