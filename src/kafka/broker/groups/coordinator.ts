// Raft's leader coordinates all groups and transactions. FindCoordinator names it, and their other
// handlers share the checks and error codes of this file.

import type { Fault, FaultCode } from "../../../base/faults.ts";
import { faultOfGroupName } from "../../../base/groups.ts";
import type { Answer, TransactionInfo } from "../../../ports/client-requests.ts";
import { groupNeed, transactionNeed } from "../../../service/access.ts";
import { faultOf } from "../../../service/node-requests.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { FindCoordinator } from "../../protocol/group-apis.ts";
import { currentCluster } from "../cluster.ts";
import { type Call, Disconnect, type Handler, serve } from "../handler.ts";

export type GroupPage = Extract<Answer, { kind: "groups" }>;

const CODES: Partial<Record<FaultCode, number>> = {
  "not-leader": ERROR.notCoordinator,
  "unknown-member": ERROR.unknownMemberId,
  "instance-replaced": ERROR.fencedInstanceId,
  "old-generation": ERROR.illegalGeneration,
  "partition-not-owned": ERROR.illegalGeneration,
  "rebalance-in-progress": ERROR.rebalanceInProgress,
  "protocol-mismatch": ERROR.inconsistentGroupProtocol,
  "group-in-use": ERROR.nonEmptyGroup,
  "group-not-found": ERROR.groupIdNotFound,
  "permission-denied": ERROR.groupAuthorizationFailed,
  malformed: ERROR.invalidRequest,
};

/** Clients would retry for ever, and say nothing, at a limit that no retry can lift. */
const LIMITS: Readonly<Record<string, number>> = {
  "consumer groups": ERROR.policyViolation,
  "members of a consumer group": ERROR.groupMaxSizeReached,
  "bytes of a consumer group": ERROR.groupMaxSizeReached,
  "offsets of consumer groups": ERROR.invalidCommitOffsetSize,
};

/** After any other fault the client looks for the coordinator, and tries again. */
export function codeOf(fault: Fault | null): number {
  if (fault === null) return ERROR.none;
  const code = fault.code === "overloaded" ? LIMITS[fault.what] : CODES[fault.code];
  return code ?? ERROR.coordinatorNotAvailable;
}

/** Why the client cannot use this group; 0 if it can. */
export function refusalOfGroup({ service, caller }: Call, group: string): number {
  if (faultOfGroupName(group) !== null) return ERROR.invalidGroupId;
  return codeOf(service.access.refusal(caller, groupNeed(group)));
}

/** 0 if this member leads. A new leader first waits until it knows its groups. */
export async function refusalHere({ service, caller }: Call): Promise<number> {
  return codeOf(await service.groups.confirmLeader(caller));
}

/** One group, or a page of all; else an error code. It checks neither rights nor leadership. */
export async function readGroups(
  { service, caller }: Call,
  which: string | { readonly from: string },
): Promise<GroupPage | number> {
  const wanted = typeof which === "string" ? { names: [which] } : { names: null, ...which };
  const answer = await service.node.ask(caller, { kind: "read-groups", isLive: true, ...wanted });
  return answer.kind === "groups" ? answer : codeOf(faultOf(answer));
}

/** The same for transactions. */
export async function readTransactions(
  { service, caller }: Call,
  which: {
    readonly ids: readonly string[] | null;
    readonly isOpen?: boolean;
    readonly group?: string;
  },
): Promise<readonly TransactionInfo[] | number> {
  const answer = await service.node.ask(caller, { kind: "read-transactions", ...which });
  return answer.kind === "transactions" ? answer.transactions : codeOf(faultOf(answer));
}

/** One at a time, so that a long list in a request cannot fill the node's queue. */
export async function inTurn<Item, Result>(
  items: Iterable<Item>,
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) results.push(await work(item));
  return results;
}

const KEY_TYPES = [
  { needOf: groupNeed, denied: ERROR.groupAuthorizationFailed },
  { needOf: transactionNeed, denied: ERROR.transactionalIdAuthorizationFailed },
];
const NOBODY = { nodeId: -1, host: "", port: -1 };

export const FIND_COORDINATOR: Handler = serve(FindCoordinator, async (request, call) => {
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect) return cluster;
  const find = (key: string) => {
    const type = KEY_TYPES[request.keyType];
    if (type === undefined) return { key, ...NOBODY, errorCode: ERROR.invalidRequest };
    const refused =
      call.service.access.refusal(call.caller, type.needOf(key)) === null
        ? ERROR.none
        : type.denied;
    if (refused === ERROR.none && cluster.leader !== null) return { key, ...cluster.leader };
    return { key, ...NOBODY, errorCode: refused || ERROR.coordinatorNotAvailable };
  };
  return call.version < 4 ? find(request.key) : { coordinators: request.coordinatorKeys.map(find) };
});
