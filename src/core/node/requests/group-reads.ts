// What clients and metrics read about consumer groups, topics and partitions. Any member answers, from
// its committed state.

import { isFault } from "../../base/faults.ts";
import type { FoundStall, WorkerCondition } from "../../base/group-stalls.ts";
import type { PartitionId } from "../../base/ids.ts";
import { firstByName } from "../../base/names.ts";
import type { Writable } from "../../base/writable.ts";
import { CONSUMER_TYPE, type GroupOffset } from "../../entries/groups.ts";
import type { DescribedGroup } from "../../groups/group-requests.ts";
import type {
  Answer,
  ClientRequest,
  GroupInfo,
  PartitionPlace,
} from "../../ports/client-requests.ts";
import type { GroupView } from "../../state/groups.ts";
import type { State } from "../../state/state.ts";

/** A page of the list ends once its groups weigh this much. */
const PAGE_WEIGHT = 10_000;
/** A page of topics by name ends once it has this many partitions. */
const PAGE_PARTITIONS = 4000;

/** What group-progress.ts knows. */
export interface ProgressSource {
  /** Also returns how many partitions it has looked at. */
  examine(view: GroupView): { readonly stall: FoundStall | undefined; readonly weight: number };
  findStall(view: GroupView): FoundStall | undefined;
  findReport(group: string, member: string): WorkerCondition | undefined;
}

export function groupsAnswer(
  state: State,
  request: Extract<ClientRequest, { kind: "read-groups" }>,
  leader?: { describe(group: string): DescribedGroup | null },
  progress?: ProgressSource,
): Answer {
  const { requestId, names, from = "", fromPartition, isLive, offsetsIn } = request;
  const groups: GroupInfo[] = [];
  const live = new Map<string, DescribedGroup>();
  const answer = { kind: "groups", requestId, groups, ...(isLive ? { live } : {}) } as const;
  let weight = 0;
  for (const name of names ?? state.groups.names().filter((each) => each >= from)) {
    if (names === null && weight >= PAGE_WEIGHT) return { ...answer, next: name };
    const described = isLive ? leader?.describe(name) : null;
    if (described?.members.length) live.set(name, described);
    const view = state.groups.view(name, state.committed.timestamp);
    if (view === null) continue;
    const wanted = selectOffsets(state, view, offsetsIn);
    const { offsets, nextPartition } =
      fromPartition === undefined
        ? { offsets: wanted }
        : takeOffsets(wanted, name === from ? fromPartition : 0);
    const selected = { group: view.group, offsets };
    const info = infoOf(state, selected);
    const found = request.withProgress ? progress?.examine(view) : undefined;
    const withReport = (member: GroupInfo["members"][number]) => {
      return { ...member, worker: progress?.findReport(name, member.id) };
    };
    groups.push(
      found ? { ...info, stall: found.stall, members: info.members.map(withReport) } : info,
    );
    if (nextPartition !== undefined) return { ...answer, next: name, nextPartition };
    // Partitions in which the group has no offset were work, too.
    weight += weightOf(selected) + Math.max(0, (found?.weight ?? 0) - view.offsetCount);
  }
  return answer;
}

/** A group with those of its offsets that were asked for. */
type Selected = Pick<GroupView, "group" | "offsets">;

function selectOffsets(
  { topics }: State,
  view: GroupView,
  names: readonly string[] | undefined,
): Selected["offsets"] {
  if (names === undefined) return view.offsets;
  const wanted = new Set(names.values().flatMap((name) => topics.partitionsOf(name)));
  return view.findOffsets(wanted);
}

/** Returns at most a page of the offsets from a partition on, and where the others begin. */
function takeOffsets(
  all: Selected["offsets"],
  from: number,
): { readonly offsets: Selected["offsets"]; readonly nextPartition?: PartitionId } {
  const rest = all.filter(({ partition }) => partition >= from);
  rest.sort((a, b) => a.partition - b.partition);
  let weight = 0;
  for (const [at, offset] of rest.entries()) {
    if (weight >= PAGE_WEIGHT)
      return { offsets: rest.slice(0, at), nextPartition: offset.partition };
    weight += weighOffset(offset);
  }
  return { offsets: rest };
}

function weighOffset({ metadata }: GroupOffset): number {
  return 1 + metadata.length / 64;
}

export function topicsAnswer(
  { topics }: State,
  request: Extract<ClientRequest, { kind: "read-topics" }>,
): Answer {
  const { requestId, from, fromName } = request;
  if (fromName !== undefined) {
    const names: string[] = [];
    let size = 0;
    for (const { name, partitions } of firstByName(topics.all, fromName, PAGE_PARTITIONS + 1)) {
      if (size >= PAGE_PARTITIONS)
        return { kind: "topics", requestId, topics: topics.infos(names), nextName: name };
      names.push(name);
      size += partitions.length;
    }
    return { kind: "topics", requestId, topics: topics.infos(names) };
  }
  if (from === undefined) return { kind: "topics", requestId, topics: topics.infos(request.names) };
  const { names, ...page } = topics.page(from);
  return { kind: "topics", requestId, topics: topics.infos(names), page };
}

export function partitionsAnswer(
  { topics }: State,
  request: Extract<ClientRequest, { kind: "read-partitions" }>,
): Answer {
  const partitions = request.partitions.map((named) => {
    if (typeof named === "number") {
      const place = topics.placeOf(named);
      if (place === null || topics.usablePartitionsOf(place.topic).length === 0)
        return { code: "unknown-partition", topic: "", partition: named, partitions: 0 } as const;
      return { ...place, ...topics.infoOf(named) };
    }
    const found = topics.committedPartition(named);
    if (isFault(found)) return found;
    return { topic: named.name, partition: found.ordinal, ...topics.infoOf(found.id) };
  });
  return { kind: "partitions", requestId: request.requestId, partitions };
}

/** About the number of items in a description of the group. */
function weightOf({ group, offsets }: Selected): number {
  let weight = offsets.reduce((sum, offset) => sum + weighOffset(offset), 1);
  for (const { topics, partitions } of group.generation.members)
    weight += 1 + topics.length + partitions.length;
  return weight;
}

/** The topics that a group's members want, or wanted last, and those in which it has offsets. */
export function topicsOf({ topics }: State, { group, offsets }: Selected): string[] {
  const { members, former } = group.generation;
  const names = new Set(former?.topics);
  for (const list of new Set(members.map((member) => member.topics)))
    for (const name of list) names.add(name);
  for (const { partition } of offsets) names.add(topics.placeOf(partition)?.topic ?? "");
  return [...names].filter((name) => topics.usablePartitionsOf(name).length > 0).sort();
}

/** Without those of deleted topics. */
export function placesOf({ topics }: State, ids: readonly PartitionId[]): PartitionPlace[] {
  const places: PartitionPlace[] = [];
  for (const id of ids) {
    const place = topics.placeOf(id);
    if (place !== null) places.push({ id, topic: place.topic, partition: place.partition });
  }
  return places;
}

type OffsetInfo = GroupInfo["offsets"][number];

function infoOf(state: State, view: Selected): GroupInfo {
  const { name, generation, timestamp } = view.group;
  const members = generation.members.map(({ id, instance, topics, partitions }) => {
    return { id, instance, topics, partitions: placesOf(state, partitions) };
  });
  const offsets: OffsetInfo[] = [];
  for (const stored of view.offsets) {
    const place = state.topics.placeOf(stored.partition);
    if (place === null) continue;
    // PERF: a group may have 200,000 offsets, and a spread is several times slower.
    const { partition: id, offset, metadata, leaderEpoch, negative } = stored;
    const info: Writable<OffsetInfo> = {
      id,
      topic: place.topic,
      partition: place.partition,
      offset,
      metadata,
    };
    if (leaderEpoch !== undefined) info.leaderEpoch = leaderEpoch;
    if (negative !== undefined) info.negative = negative;
    offsets.push(info);
  }
  offsets.sort((a, b) => a.id - b.id);
  const { number, protocol, former } = generation;
  const type = protocol?.type ?? former?.type ?? (number > 0 ? CONSUMER_TYPE : "");
  return {
    name,
    generation: number,
    protocol,
    type,
    members,
    topics: topicsOf(state, view),
    offsets,
    timestamp,
  };
}
