// DescribeGroups, ListGroups and DeleteGroups. Groups of Cairn's own client appear as classic groups
// of consumers, so that Kafka's tools show their members and lag.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import { decodeTopicLists, encodeTopicLists } from "../../../../core/entries/consumer-protocol.ts";
import { CONSUMER_TYPE } from "../../../../core/entries/groups.ts";
import type { DescribedGroup } from "../../../../core/groups/group-requests.ts";
import type { GroupInfo } from "../../../../core/ports/client-requests.ts";
import { groupNeed } from "../../../service/access.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { DeleteGroups, DescribeGroups, ListGroups } from "../../protocol/group-apis.ts";
import type { Item, RequestOf, ResponseOf } from "../../protocol/schema.ts";
import { type Result, resultOf } from "../errors.ts";
import { type ApiHandler, type KafkaCall, type Reply, serve } from "../handler.ts";
import {
  allows,
  authorizedOperations,
  type Denial,
  denialOfGroup,
  forEach,
  forListed,
  maySee,
} from "../rights.ts";
import {
  codeOf,
  type GroupPage,
  groupIdOf,
  listAtLeader,
  ofDescribed,
  readGroups,
  refusalHere,
  storedNameOf,
} from "./coordinator.ts";

export const GROUP_ADMIN_HANDLERS: readonly ApiHandler[] = [
  serve(DescribeGroups, forEach(["groups", "groups"], denialOfNamed, refusalOfNamed), describe),
  serve(
    ListGroups,
    forListed("groups", ({ groupId = "" }, call) =>
      allows(call, groupNeed(storedNameOf(groupId), "describe")),
    ),
    (request, call) => listAtLeader(call, () => list(request, call)),
  ),
  serve(
    DeleteGroups,
    forEach(
      ["groupsNames", "results"],
      (groupId, call) => denialOfGroup(call, storedNameOf(groupId), "delete"),
      refusalOfNamed,
    ),
    deleteGroups,
  ),
];

type Described = Item<ResponseOf<typeof DescribeGroups>["groups"]>;

const STATES = { stable: "Stable", moving: "PreparingRebalance", assigning: "CompletingRebalance" };
/** Before this version, an unknown group is described as a dead one without an error. */
const NOT_FOUND_SINCE = 6;
const SERVER_ASSIGNED = { type: CONSUMER_TYPE, name: "cairn" };

export function groupOperations(groupId: string, call: KafkaCall): number {
  return authorizedOperations(call, "group", (operation) =>
    groupNeed(storedNameOf(groupId), operation),
  );
}

export function denialOfNamed(groupId: string, call: KafkaCall): Denial {
  return ofDescribed({ groupId }, call);
}

export function refusalOfNamed(groupId: string, denied: Result): { groupId: string } & Result {
  return { groupId, ...denied };
}

async function describe(
  request: RequestOf<typeof DescribeGroups>,
  call: KafkaCall,
): Promise<Reply<typeof DescribeGroups>> {
  const elsewhere = await refusalHere(call);
  const { slices } = call.service;
  const named = await slices.unique(request.groups);
  const groups = await slices.mapInOrder(named, async (groupId): Promise<Described> => {
    const page = elsewhere ?? (await readGroups(call, storedNameOf(groupId)));
    if (isFault(page)) return { groupId, errorCode: codeOf(page) };
    if (page.groups.length === 0 && !page.live?.has(groupId) && call.version >= NOT_FOUND_SINCE)
      return {
        groupId,
        groupState: "Dead",
        ...resultOf("coordinator", { code: "group-not-found", group: groupId }),
      };
    return {
      groupId,
      authorizedOperations: request.includeAuthorizedOperations
        ? groupOperations(groupId, call)
        : undefined,
      ...descriptionOf(page.groups[0], page.live?.get(groupId), call),
    };
  });
  return { groups };
}

function descriptionOf(
  stored: GroupInfo | undefined,
  live: DescribedGroup | undefined,
  call: KafkaCall,
): Described {
  if (live === undefined)
    return { groupState: stored ? "Empty" : "Dead", protocolType: stored?.type };
  const isStable = live.state === "stable";
  const { type, name } = live.protocol ?? SERVER_ASSIGNED;
  const logged = new Map(stored?.members.map((member) => [member.id, member]));
  const members = live.members.map((member) => {
    const { id, instance, clientId, host } = member;
    const who = { memberId: id, groupInstanceId: instance, clientId, clientHost: host };
    if (!isStable && live.protocol === null) return who;
    const { metadata, assignment } = live.protocol === null ? bytesOf(logged.get(id)) : member;
    const named = [
      ...(decodeTopicLists("subscription", metadata) ?? []),
      ...(decodeTopicLists("assignment", assignment) ?? []),
    ];
    if (!named.every(([topic]) => maySee(call, topic))) return who;
    return {
      ...who,
      memberMetadata: isStable ? metadata : undefined,
      memberAssignment: assignment,
    };
  });
  return {
    groupState: STATES[live.state],
    protocolType: type,
    protocolData: isStable ? name : "",
    members,
  };
}

/** What a Kafka consumer with this share would have sent and got. */
function bytesOf(member: GroupInfo["members"][number] | undefined): {
  metadata: Uint8Array;
  assignment: Uint8Array;
} {
  const lists = new Map(member?.topics.map((topic): [string, number[]] => [topic, []]));
  for (const { topic, partition } of member?.partitions ?? []) lists.get(topic)?.push(partition);
  return {
    metadata: encodeTopicLists("subscription", lists),
    assignment: encodeTopicLists("assignment", lists),
  };
}

async function list(
  { statesFilter, typesFilter }: RequestOf<typeof ListGroups>,
  call: KafkaCall,
): Promise<ResponseOf<typeof ListGroups> | Fault> {
  const [hasState, hasType] = [
    await matchAny(statesFilter, call),
    await matchAny(typesFilter, call),
  ];
  const groups: Item<ResponseOf<typeof ListGroups>["groups"]>[] = [];
  for (let from: string | undefined = ""; from !== undefined;) {
    const page: GroupPage | Fault = await readGroups(call, { from });
    if (isFault(page)) return page;
    for (const { name, type } of page.groups) {
      const standing = standingOf(page.live?.get(name));
      if (hasState(standing.groupState) && hasType(standing.groupType))
        groups.push({ groupId: groupIdOf(name), protocolType: type, ...standing });
    }
    from = page.next;
    if (from !== undefined) await call.service.slices.pause();
  }
  return { groups };
}

/** A group has the type "consumer" while one of its members uses that protocol. */
export function standingOf(live: DescribedGroup | undefined): {
  groupType: string;
  groupState: string;
} {
  if (!live?.members.some(({ consumer }) => consumer !== undefined))
    return { groupType: "classic", groupState: live ? STATES[live.state] : "Empty" };
  return { groupType: "consumer", groupState: live.state === "stable" ? "Stable" : "Reconciling" };
}

async function matchAny(
  names: readonly string[],
  call: KafkaCall,
): Promise<(name: string) => boolean> {
  const wanted = await call.service.slices.unique(
    names.values().map((name) => name.trim().toLowerCase()),
  );
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase());
}

async function deleteGroups(
  { groupsNames }: RequestOf<typeof DeleteGroups>,
  call: KafkaCall,
): Promise<Reply<typeof DeleteGroups>> {
  const { slices } = call.service;
  const results = await slices.mapInOrder(await slices.unique(groupsNames), async (groupId) => {
    const result = await call.service.groups.delete(call.caller, storedNameOf(groupId));
    return { groupId, errorCode: isFault(result) ? codeOf(result) : ERROR.none };
  });
  return { results };
}
