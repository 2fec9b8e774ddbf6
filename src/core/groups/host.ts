// What a single group needs from the machine of all groups, and what both kinds of groups have in
// common.

import { type Fault, limitReached } from "../base/faults.ts";
import type { Instant, RequestId } from "../base/ids.ts";
import type { Generation } from "../entries/groups.ts";
import type { DescribedGroup, GroupAnswer, GroupRequest } from "./group-requests.ts";
import type { GroupLog, GroupOptions } from "./protocol.ts";

export interface GroupHost {
  readonly options: GroupOptions;
  readonly log: GroupLog;
  /** The version of new members' answers: higher than any that an earlier leader gave. */
  readonly firstVersion: number;
  answer(id: RequestId, answer: GroupAnswer): void;
  /** Proposes the next generation. `begun` or `notBegun` follows. */
  propose(group: string, generation: Generation): void;
}

/** One consumer group at the leader. */
export interface LedGroup {
  readonly deadline: Instant;
  /** The group has no members, and its entry in the log says so. */
  readonly isOver: boolean;
  /** Grows with the work of one step: members, their topics and their partitions. */
  readonly weight: number;
  /** No member knows what it owns, so none may commit. */
  isAssigning?(generation: number): boolean;
  handle(now: Instant, id: RequestId, request: GroupRequest): void;
  cancelled(now: Instant, id: RequestId): void;
  begun(now: Instant, generation: number): void;
  notBegun(now: Instant, generation: number, fault?: Fault): void;
  topicsChanged(now: Instant): void;
  deadlineCame(now: Instant): void;
  /** Whether this is a member. If so, it counts as alive from `now` on. */
  touch(now: Instant, member: string): boolean;
  describe(): DescribedGroup;
  /** Requests that wait for an answer. */
  waiting(): readonly RequestId[];
  checkBounds(): void;
}

/** A generation that could not be proposed is tried again after this time. */
export const RETRY_MS = 500;

/** A generation is one entry, which limits the subscriptions and assignments of a group. */
export const TOO_LARGE: Fault = limitReached("group-bytes");
