// The node in the program's own process, as the other files here use it. They call it without a
// connection, and a follower passes their requests on over its links to the leader.

import type { OwnRequests } from "../api/service/requests/own.ts";
import type { NodeProgress } from "../core/node/progress.ts";

export interface OwnNode {
  readonly requests: Pick<OwnRequests, "append" | "createTopic" | "catchUp" | "boundsFor">;
  progress(): NodeProgress;
  /** Calls `listener` after each turn of the node that may have changed its progress. */
  watch(listener: () => void): void;
  /** Calls `task` before the node's next turn, so after the program's other calls of this tick. */
  beforeTurn(task: () => void): void;
}
