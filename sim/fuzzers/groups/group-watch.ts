// What the run of consumer groups and the watchers of its two kinds of groups know of each other.

import type { PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import type { Generation } from "../../../src/core/entries/groups.ts";
import type {
  DescribedGroup,
  GroupAnswer,
  GroupRequest,
  Timeouts,
} from "../../../src/core/groups/group-requests.ts";
import { demandSame } from "../expectations.ts";

/** A generation that could not be proposed is tried again after this time. */
export const RETRY_MS = 500;

/** A request. It has no answer while it waits. */
export interface GroupQuestion<Request extends GroupRequest = GroupRequest> {
  readonly request: Request;
  answer: GroupAnswer | null;
  isCancelled: boolean;
}

/** One group as the run sees it. Times are in ms. */
export interface GroupScene {
  readonly name: string;
  readonly now: number;
  /** The last generation in the log, and the one that is proposed. */
  readonly logged: Generation;
  readonly pending: Generation | null;
  readonly view: DescribedGroup | null;
  partitionsOf(topic: string): readonly PartitionId[];
}

/** What has made the leader take a step. */
export type StepCause =
  | { readonly kind: "request" | "cancelled"; readonly asked: GroupQuestion }
  | { readonly kind: "commit"; readonly member: string; readonly isAccepted: boolean }
  | { readonly kind: "begun" | "not-begun" | "lead" | "topics" | "time" };

/** Follows one group by its requests and answers, and checks the leader after each step. */
export interface GroupWatch {
  /** `proposed` is a generation that this step has proposed. */
  stepped(scene: GroupScene, cause: StepCause, proposed: Generation | null): void;
}

/** The processes that use one group. */
export interface GroupClients {
  /** One of them does anything; null: it sends nothing. */
  drawRequest(): GroupRequest | null;
  /** The members that do not wait do what a correct client does next. */
  nextRequests(): GroupRequest[];
  /** The request that was drawn last, or one of those, was sent. */
  sent(asked: GroupQuestion): void;
  /** Checks that all are members, and have their share. */
  checkSettled(scene: GroupScene): void;
}

export function drawTimeouts(prng: Prng): Timeouts {
  return {
    sessionTimeoutMs: prng.pick([1000, 2000, 4000]),
    rebalanceTimeoutMs: prng.pick([300, 700, 6000]),
  };
}

export function faultOf({ answer }: GroupQuestion): string | null {
  return answer?.kind === "refused" ? answer.fault.code : null;
}

export function demandRefusal({ request, answer }: GroupQuestion, code: string): void {
  demandSame(`the answer to "${request.kind}"`, answer, { kind: "refused", fault: { code } });
}

/** Why a request of somebody who is no member is refused. */
export function strangerFault(
  { instance }: Pick<GroupRequest, "instance">,
  members: Iterable<{ readonly instance: string | null }>,
): string {
  const isTaken = instance !== null && [...members].some((each) => each.instance === instance);
  return isTaken ? "instance-replaced" : "unknown-member";
}

export function idsOf(members: Iterable<{ readonly id: string }>): string[] {
  return [...members].map(({ id }) => id).sort();
}
