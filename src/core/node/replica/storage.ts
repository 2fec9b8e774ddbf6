// What checkpoints and trims see of their replica.

import type { Instant } from "../../base/ids.ts";
import type { LogEvent } from "../../log/protocol.ts";
import type { LogView } from "../../log/view.ts";
import type { Raft } from "../../raft/raft.ts";
import type { State } from "../../state/state.ts";

export interface Storage {
  readonly log: LogView;
  /** A snapshot replaces the state, and bootstrap replaces Raft. */
  readonly state: State;
  readonly raft: Raft | null;
  readonly hasMachine: boolean;
  readonly now: Instant;
  stepLog(now: Instant, event: LogEvent): void;
}
