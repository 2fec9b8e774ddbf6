// What the parts of a serving node keep in memory about one log. invariants.ts compares them.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { LogIndex } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import type { LogMemory } from "../log/memory.ts";
import type { Raft } from "../raft/raft.ts";

/** Valid until the node's next turn. */
export interface ReplicaMemory {
  readonly log: LogMemory;
  readonly raft: Pick<
    Raft,
    "startIndex" | "termAt" | "isDiskStuck" | "electionDeadline" | "status"
  >;
  /** Where the entries of the state end, and the committed ones. */
  readonly end: LogPoint;
  readonly committed: LogPoint;
  /** Requests to the log and to Raft that have no result yet. */
  readonly pendingCount: number;
  /** The index at which a checkpoint waits for the user's state machine; null if none waits. */
  readonly checkpointAwaits: LogIndex | null;
}

export interface NodeMemory extends ReplicaMemory {
  /** The last entry that the user's state machine has applied; null without a machine. */
  readonly appliedIndex: LogIndex | null;
  /** A read for that machine has failed, and will be repeated. */
  readonly readsAgain: boolean;
  readonly mayPin: boolean;
}

/** The state that results from entries, encoded as a checkpoint without a user's state machine. */
export interface EncodedState {
  /** The index of the last of these entries. */
  readonly index: LogIndex;
  readonly bytes: FrozenBytes;
}
