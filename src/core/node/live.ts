// What is live in and around a node. The methods `checkBounds` compare their tables with it.

import type { MemberId, RequestId } from "../base/ids.ts";

/** What is live around a node. Only the simulator knows it. */
export interface Surroundings {
  /** How many nodes exist. A wiped node is a new member, but no further node. */
  readonly nodeCount: number;
  /** Whether the node has got this request of a client, and has not answered it. */
  readonly isOpen: (requestId: RequestId) => boolean;
}

/** What the tables of a node may hold rows for. */
export interface Live extends Surroundings {
  readonly isLeading: boolean;
  readonly isMember: (id: MemberId) => boolean;
  /** The partitions that have ever been created. */
  readonly partitionCount: number;
}
