// JoinGroup, SyncGroup, Heartbeat and LeaveGroup. src/core/groups/member-assigned.ts decides about them.

import { freeze } from "../../../../core/base/encoding/bytes.ts";
import { type Fault, isFault } from "../../../../core/base/faults.ts";
import {
  SESSION_MS_MAX,
  SESSION_MS_MIN,
  validateGroupName,
} from "../../../../core/entries/groups.ts";
import type { GroupAnswer, GroupRequest } from "../../../../core/groups/group-requests.ts";
import { NO_TIMEOUT } from "../../../service/node-requests.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { Heartbeat, JoinGroup, LeaveGroup, SyncGroup } from "../../protocol/group-apis.ts";
import type { RequestOf, ResponseOf } from "../../protocol/schema.ts";
import { type ApiHandler, type KafkaCall, serve } from "../handler.ts";
import { asIs, forRequest, ofGroup } from "../rights.ts";
import { codeOf, isRetried, refusalHere } from "./coordinator.ts";

/** Clients offer two or three. */
const PROTOCOLS_MAX = 32;
/** Characters of the client's name that begin a member's id, and that descriptions show. */
const NAME_LENGTH_MAX = 200;

export const MEMBERSHIP_HANDLERS: readonly ApiHandler[] = [
  serve(
    JoinGroup,
    forRequest(ofGroup, (request, { errorCode }, call) =>
      notJoined(errorCode, request.memberId, call),
    ),
    join,
  ),
  serve(SyncGroup, forRequest(ofGroup, asIs), sync),
  serve(Heartbeat, forRequest(ofGroup, asIs), async (request, call) => ({
    errorCode: await heartbeat(request, call),
  })),
  serve(LeaveGroup, forRequest(ofGroup, asIs), leave),
];

type AnswerOf<Kind> = Extract<GroupAnswer, { kind: Kind }>;

/** Asks the group. The group ends each wait by its own timeouts. */
async function ask<Kind>(call: KafkaCall, request: GroupRequest): Promise<AnswerOf<Kind> | Fault> {
  const refused = await refusalHere(call);
  if (refused !== null) return refused;
  const answer = await call.service.node.ask(
    call.caller,
    { kind: "group-member", request },
    NO_TIMEOUT,
  );
  return isFault(answer) ? answer : (answer.answer as AnswerOf<Kind>);
}

function senderOf(
  request: Omit<RequestOf<typeof Heartbeat>, "generationId">,
): Pick<GroupRequest, "group" | "member" | "instance"> {
  return {
    group: request.groupId,
    member: request.memberId,
    instance: request.groupInstanceId || null,
  };
}

function notJoined(
  errorCode: number,
  memberId: string,
  call: KafkaCall,
): ResponseOf<typeof JoinGroup> {
  return { errorCode, memberId, protocolName: call.version >= 7 ? null : "" };
}

async function join(
  request: RequestOf<typeof JoinGroup>,
  call: KafkaCall,
): Promise<ResponseOf<typeof JoinGroup>> {
  const { sessionTimeoutMs, rebalanceTimeoutMs, protocolType, protocols } = request;
  const errorCode = refusalOfTerms(request);
  if (errorCode !== ERROR.none) return notJoined(errorCode, request.memberId, call);
  const answer = await ask<"joined" | "id-required">(call, {
    kind: "classic-join",
    ...senderOf(request),
    newMember: drawMemberId(request.groupInstanceId || call.clientId, call),
    isIdRequired: call.version >= 4,
    clientId: printable(call.clientId),
    host: `/${call.clientHost}`,
    sessionTimeoutMs,
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
    protocolType,
    protocols: protocols.map(({ name, metadata }) => ({ name, metadata: freeze(metadata) })),
  });
  if (isFault(answer)) return notJoined(codeOf(answer), request.memberId, call);
  if (answer.kind === "id-required") return notJoined(ERROR.memberIdRequired, answer.member, call);
  const { generation, protocol, member, leader, formerLeader } = answer;
  const joined = {
    generationId: generation,
    protocolType: protocol.type,
    protocolName: protocol.name,
    memberId: member,
  };
  // An older client skips the assignment only if it takes another member for the leader.
  if (formerLeader !== undefined && call.version < 9) return { ...joined, leader: formerLeader };
  const members = answer.members.map(({ id, instance, metadata }) => ({
    memberId: id,
    groupInstanceId: instance,
    metadata,
  }));
  return { ...joined, leader, members, skipAssignment: formerLeader !== undefined };
}

function refusalOfTerms({
  sessionTimeoutMs,
  protocolType,
  protocols,
}: RequestOf<typeof JoinGroup>): number {
  if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX)
    return ERROR.invalidSessionTimeout;
  const isValid = validateGroupName(protocolType) === null && protocols.length <= PROTOCOLS_MAX;
  return isValid ? ERROR.none : ERROR.inconsistentGroupProtocol;
}

/** As in Kafka, the name and a UUID. Some clients recognise a static member by that prefix. */
export function drawMemberId(name: string, call: KafkaCall): string {
  const hex = Array.from({ length: 4 }, () => call.random().toString(16).padStart(8, "0")).join("");
  return `${printable(name)}-${hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")}`;
}

export function printable(name: string): string {
  return name.slice(0, NAME_LENGTH_MAX).replace(/[^ -~]/g, "_");
}

async function sync(
  request: RequestOf<typeof SyncGroup>,
  call: KafkaCall,
): Promise<ResponseOf<typeof SyncGroup>> {
  const { generationId: generation, protocolType, protocolName } = request;
  if (call.version >= 5 && (protocolType === null || protocolName === null))
    return { errorCode: ERROR.inconsistentGroupProtocol };
  const assignments = new Map<string, ReturnType<typeof freeze>>();
  await call.service.slices.each(request.assignments, ({ memberId, assignment }) =>
    assignments.set(memberId, freeze(assignment)),
  );
  const terms = { generation, protocolType, protocolName, assignments };
  const answer = await ask<"synced">(call, {
    kind: "classic-sync",
    ...senderOf(request),
    ...terms,
  });
  if (isFault(answer)) return { errorCode: codeOf(answer) };
  const { protocol, assignment } = answer;
  return { protocolType: protocol.type, protocolName: protocol.name, assignment };
}

/** Resolves with the error code. */
export async function heartbeat(
  request: RequestOf<typeof Heartbeat>,
  call: KafkaCall,
): Promise<number> {
  const answer = await ask<"alive">(call, {
    kind: "classic-heartbeat",
    ...senderOf(request),
    generation: request.generationId,
  });
  return isFault(answer) ? codeOf(answer) : ERROR.none;
}

async function leave(
  request: RequestOf<typeof LeaveGroup>,
  call: KafkaCall,
): Promise<ResponseOf<typeof LeaveGroup>> {
  const { groupId, memberId } = request;
  const errorCode = codeOf(await refusalHere(call));
  if (errorCode !== ERROR.none) return { errorCode };
  const named = call.version >= 3 ? request.members : [{ memberId, groupInstanceId: null }];
  const members = await call.service.slices.mapInOrder<
    (typeof named)[number],
    { errorCode: number }
  >(named, async (member) => {
    const answer = await ask<"left">(call, {
      kind: "leave",
      ...senderOf({ groupId, ...member }),
    });
    return { ...member, errorCode: isFault(answer) ? codeOf(answer) : ERROR.none };
  });
  const retried = members.find((member) => isRetried(member.errorCode));
  if (retried !== undefined) return { errorCode: retried.errorCode };
  return call.version >= 3 ? { members } : { errorCode: members[0]?.errorCode };
}
