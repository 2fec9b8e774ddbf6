// The interface of the machine of consumer groups: events and output. Types only. The requests of
// members and their answers are in src/core/groups/group-requests.ts.

import type { Fault } from "../base/faults.ts";
import type { Micros, PartitionId, RequestId, Term } from "../base/ids.ts";
import type { Generation, GroupChange } from "../entries/groups.ts";
import type { GroupAnswer, GroupRequest } from "./group-requests.ts";

export interface GroupOptions {
  /**
   * Changes within this time lead to one new generation: members that start together, or partitions
   * that several members give up.
   */
  readonly gathering: Micros;
  /** The delay for the first member of a group whose members assign partitions. */
  readonly firstJoinDelay: Micros;
  readonly sessionTimeoutMsMin: number;
  readonly sessionTimeoutMsMax: number;
}

/** What the machine reads from the log. Answers change only between its steps. */
export interface GroupLog {
  /** The committed partitions of a topic; none if it does not exist. */
  partitionsOf(topic: string): readonly PartitionId[];
  /** The number of the last generation of a group; 0 if it had none. */
  generationOf(group: string): number;
  /**
   * Whether its topic is gone. Answers leave such a partition out, so clients cannot release it.
   */
  isDeleted?(partition: PartitionId): boolean;
}

export type GroupEvent =
  /**
   * This node leads, and has committed an entry of its term. `groups` are the last generations of
   * all groups with members.
   */
  | {
      readonly kind: "lead";
      readonly term: Term;
      readonly groups: Iterable<{ readonly name: string; readonly generation: Generation }>;
    }
  /** This node does not lead any more. */
  | { readonly kind: "follow" }
  | { readonly kind: "request"; readonly id: RequestId; readonly request: GroupRequest }
  /** The client does not wait for its answer any more. */
  | { readonly kind: "cancelled"; readonly id: RequestId; readonly group: string }
  /** The entry of a generation that this machine has proposed is committed. */
  | { readonly kind: "begun"; readonly group: string; readonly generation: number }
  /** The change could not be proposed now. New members receive the `fault`, if it is known. */
  | {
      readonly kind: "not-begun";
      readonly group: string;
      readonly generation: number;
      readonly fault?: Fault | undefined;
    }
  /** Topics were created or deleted, or got more partitions. */
  | { readonly kind: "topics-changed" }
  | { readonly kind: "deadline" };

export interface GroupOutput {
  /** The generations to be proposed at once, in this order. */
  readonly changes: readonly Extract<GroupChange, { kind: "generation" }>[];
  readonly answers: readonly { readonly id: RequestId; readonly answer: GroupAnswer }[];
}
