// What the node can do when a request comes. parts.ts joins the answers from several parts.

import type { Fault } from "../../base/faults.ts";
import type { NodeId } from "../../base/ids.ts";

export interface Standing {
  /** Why the node refuses requests now; null while it serves. */
  notServing(): Fault | null;
  /** Like `notServing`, for reads of committed records, which a node with a failed disk still serves. */
  notReading(): Fault | null;
  notLeader(): Fault;
  /** COMPAT 0.1a: before the first topic, other members that have no link, or do not know topics. */
  withoutTopics(): readonly NodeId[];
  /** Why the leader cannot append an entry that needs this feature level; null if it can. */
  featureFault(level: number): Fault | null;
  /** Why the leader cannot raise the feature level to this one; null if it can. */
  raisingFault(level: number): Fault | null;
}
