// Raft's leader coordinates all groups and transactions. FindCoordinator names it, and their other
// handlers share the checks and reads of this file.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Answer, TransactionInfo } from "../../../../core/ports/client-requests.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { FindCoordinator } from "../../protocol/group-apis.ts";
import { currentCluster } from "../cluster.ts";
import { errorOf, OK, type Result, refused } from "../errors.ts";
import { type ApiHandler, Disconnect, type KafkaCall, serve } from "../handler.ts";
import {
  byVersion,
  type Denial,
  denialOfGroup,
  denialOfTransaction,
  forEach,
  forRequest,
} from "../rights.ts";

export type GroupPage = Extract<Answer, { kind: "groups" }>;

/**
 * Old clients commit offsets without naming a group. Kafka keeps those as a group with the empty
 * name, which can have no members. Cairn's groups need a name.
 */
const NAMELESS = "(empty name)";

export function storedNameOf(groupId: string): string {
  return groupId === "" ? NAMELESS : groupId;
}

export function groupIdOf(storedName: string): string {
  return storedName === NAMELESS ? "" : storedName;
}

/** The denial of a request that may also be about the group with the empty name. */
export function ofAnyGroup({ groupId }: { readonly groupId: string }, call: KafkaCall): Denial {
  return denialOfGroup(call, storedNameOf(groupId));
}

/** Checks the right for a request that only describes the group. */
export function ofDescribed({ groupId }: { readonly groupId: string }, call: KafkaCall): Denial {
  return denialOfGroup(call, storedNameOf(groupId), "describe");
}

export function codeOf(fault: Fault | null): number {
  return fault === null ? ERROR.none : errorOf("coordinator", fault);
}

/** Clients look for the coordinator again after these codes, but only at the top of a response. */
export function isRetried(errorCode: number): boolean {
  return errorCode === ERROR.notCoordinator || errorCode === ERROR.coordinatorNotAvailable;
}

/**
 * Clients ask every broker for its groups or transactions and join the lists, so only the leader
 * has any. During an election all lists would be empty. Clients then retry after only one code.
 */
export async function listAtLeader<Response>(
  call: KafkaCall,
  list: () => Promise<Response | Fault>,
): Promise<Response | { errorCode: number }> {
  const notYet = { errorCode: ERROR.coordinatorLoadInProgress };
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect || cluster.leader === null) return notYet;
  if (call.service.status()?.role !== "leader") return { errorCode: ERROR.none };
  const listed = await list();
  return isFault(listed) ? notYet : listed;
}

/** Null if this member leads. A new leader first waits until it knows its groups. */
export function refusalHere({ service, caller }: KafkaCall): Promise<Fault | null> {
  return service.groups.confirmLeader(caller);
}

/**
 * Reads one group or a page of all groups. It checks no rights, and does
 * not confirm leadership with a quorum. Offsets are included for the topics in `offsetsIn`, or for
 * all if that is null.
 */
export function readGroups(
  { service, caller }: KafkaCall,
  which: string | { readonly from: string },
  offsetsIn: readonly string[] | null = [],
): Promise<GroupPage | Fault> {
  const groups = typeof which === "string" ? { names: [which] } : { names: null, ...which };
  const wanted = offsetsIn === null ? groups : { ...groups, offsetsIn };
  return service.node.ask(caller, { kind: "read-groups", isLive: true, ...wanted });
}

/** Asks the node for its transactions. */
export async function readTransactions(
  { service, caller }: KafkaCall,
  which: {
    readonly ids: readonly string[] | null;
    readonly isOpen?: boolean;
    readonly group?: string;
  },
): Promise<readonly TransactionInfo[] | Fault> {
  const answer = await service.node.ask(caller, { kind: "read-transactions", ...which });
  return isFault(answer) ? answer : answer.transactions;
}

const [GROUP, TRANSACTION] = [0, 1];
const NOBODY = { nodeId: -1, host: "", port: -1 };
export const NO_COORDINATOR: typeof NOBODY & Result = {
  ...NOBODY,
  ...refused(ERROR.coordinatorNotAvailable, "no member leads"),
};

function denialOfKey(call: KafkaCall, keyType: number, key: string): Denial {
  if (keyType === TRANSACTION) return denialOfTransaction(call, key, "describe");
  if (keyType !== GROUP) return refused(ERROR.invalidRequest, "the key type is unknown");
  // The next request of the client learns of an invalid name.
  const denied = denialOfGroup(call, storedNameOf(key), "describe");
  return denied?.errorCode === ERROR.invalidGroupId ? null : denied;
}

export const FIND_COORDINATOR: ApiHandler = serve(
  FindCoordinator,
  byVersion(
    forRequest(
      ({ keyType, key }, call) => denialOfKey(call, keyType, key),
      (_, denied) => ({ ...NOBODY, ...denied }),
    ),
    4,
    forEach(
      ["coordinatorKeys", "coordinators"],
      (key, call, { keyType }) => denialOfKey(call, keyType, key),
      (key, denied) => ({ key, ...NOBODY, ...denied }),
    ),
  ),
  async ({ coordinatorKeys }, call) => {
    const cluster = await currentCluster(call);
    if (cluster instanceof Disconnect) return cluster;
    const found = cluster.leader === null ? NO_COORDINATOR : { ...cluster.leader, ...OK };
    const coordinators = await call.service.slices.map(coordinatorKeys, (key) => ({
      key,
      ...found,
    }));
    return { ...found, coordinators };
  },
);
