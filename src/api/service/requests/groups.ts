// Requests about consumer groups: those of their members, and those of operators. A client needs
// the right to consume as the group, and to consume each topic.

import { assert } from "../../../core/base/assert.ts";
import { type Fault, isFault } from "../../../core/base/faults.ts";
import {
  REPORTED_ERROR_LENGTH_MAX,
  REPORTED_STATES,
  type WorkerCondition,
} from "../../../core/base/group-stalls.ts";
import {
  DEFAULT_PARTITION,
  type Micros,
  millis,
  type Offset,
  type PartitionId,
} from "../../../core/base/ids.ts";
import { nameAfter } from "../../../core/base/names.ts";
import {
  type GroupCommit,
  type GroupOffset,
  validateGroupName,
  validateOffsets,
} from "../../../core/entries/groups.ts";
import { type TopicPlace, validateTopicName } from "../../../core/entries/topics.ts";
import type { GroupRequest } from "../../../core/groups/group-requests.ts";
import type { Answer, GroupInfo, PartitionPlace } from "../../../core/ports/client-requests.ts";
import type {
  CommitOffsetsRequest,
  HeartbeatRequest,
  JoinGroupRequest,
  LeaveGroupRequest,
  ListGroupsRequest,
  WorkerReport,
} from "../../proto/generated/messages.ts";
import {
  type Access,
  groupNeed,
  type Need,
  type OperationOn,
  topicNeed,
  transactionNeed,
} from "../access.ts";
import type { Caller } from "../caller.ts";
import type { AnswerTo } from "../in-flight.ts";
import { DONE, type Done, type NodeRequests } from "../node-requests.ts";
import { inChunks } from "../slices.ts";

/** What a member owns. */
export interface GroupAssignment {
  readonly kind: "membership";
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly PartitionPlace[];
  readonly givesUp: readonly PartitionPlace[];
}

type Groups = {
  readonly kind: "groups";
  readonly groups: readonly GroupInfo[];
  readonly next: string;
  readonly nextPartition: number;
};
type Found = Extract<Answer, { kind: "partitions" }>["partitions"];

/** Later entries of the log would not change these refusals. */
const NEED_NO_CONFIRMATION: ReadonlySet<Fault["code"]> = new Set([
  "permission-denied",
  "malformed",
  "not-leader",
]);

/** The node looks up this many partitions in one step. */
const STEP_PARTITIONS = 10_000;

export class GroupRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access) {
    this.#node = node;
    this.#access = access;
  }

  async join(caller: Caller, request: JoinGroupRequest): Promise<GroupAssignment | Fault> {
    const { instance, topics } = request;
    for (const topic of topics) {
      const what = validateTopicName(topic);
      if (what !== null) return { code: "invalid-topic", topic, what };
      const fault = this.#access.refusal(caller, topicNeed(topic, "read"));
      if (fault !== null) return fault;
    }
    return this.#member(caller, { ...request, kind: "join", instance: instance || null });
  }

  heartbeat(caller: Caller, request: HeartbeatRequest): Promise<GroupAssignment | Fault> {
    const { instance, released, waitMs, worker, ...rest } = request;
    const ids = released.map(({ id }) => id as PartitionId);
    const own = { instance: instance || null, released: ids, report: acceptReport(worker) };
    return this.#member(caller, { ...rest, kind: "heartbeat", waitMs, ...own }, waitMs);
  }

  async leave(caller: Caller, request: LeaveGroupRequest): Promise<Done | Fault> {
    const { group, member, instance } = request;
    const report = acceptReport(request.worker);
    const own = { kind: "leave", group, member, instance: instance || null, report } as const;
    const answer = await this.#askAsMember(caller, own);
    return isFault(answer) ? answer : DONE;
  }

  async #member(
    caller: Caller,
    request: GroupRequest,
    waitMs = 0,
  ): Promise<GroupAssignment | Fault> {
    const answer = await this.#askAsMember(caller, request, waitMs);
    if (isFault(answer)) return answer;
    assert(answer.answer.kind === "assigned", "a join or a heartbeat gets an assignment");
    const { generation, since, version, givesUp } = answer.answer;
    const { places: partitions } = answer;
    const fault = this.#refusalOfPlaces(caller, partitions);
    if (fault !== null) return fault;
    const asked = new Set(givesUp);
    const given = partitions.filter(({ id }) => asked.has(id));
    return { kind: "membership", generation, since, version, partitions, givesUp: given };
  }

  async #askAsMember(
    caller: Caller,
    request: GroupRequest,
    waitMs = 0,
  ): Promise<AnswerTo<"group-member"> | Fault> {
    // The answer renews the member's lease, so it must not come from a deposed leader.
    const fault = this.#refusal(caller, request.group) ?? (await this.confirmLeader(caller));
    if (fault !== null) return fault;
    const timeout = (this.#node.timeout + millis(waitMs)) as Micros;
    return this.#node.ask(caller, { kind: "group-member", request }, timeout);
  }

  async commit(caller: Caller, request: CommitOffsetsRequest): Promise<Done | Fault> {
    const change = await this.checkedCommit(caller, request);
    if (isFault(change)) return change;
    return this.#node.change(caller, { kind: "group", change }, { isForward: request.forwardOnly });
  }

  /** Checks everything but the membership, which the log decides. */
  async checkedCommit(caller: Caller, request: CommitOffsetsRequest): Promise<GroupCommit | Fault> {
    const { group, member, generation } = request;
    const fault = this.#refusal(caller, group);
    if (fault !== null) return fault;
    let offsets = await this.#checkedOffsets(caller, request);
    if (isFault(offsets) && !NEED_NO_CONFIRMATION.has(offsets.code)) {
      // This member may not have the partition or the records yet.
      offsets = (await this.confirmLeader(caller)) ?? (await this.#checkedOffsets(caller, request));
    }
    if (isFault(offsets)) return offsets;
    const what = validateOffsets(offsets);
    if (what !== null) return { code: "malformed", what };
    const by = member === "" ? null : { generation, member };
    return { kind: "commit", group, by, offsets };
  }

  /** Each partition must exist, be open to the client, and have reached the offset. */
  async #checkedOffsets(
    caller: Caller,
    request: CommitOffsetsRequest,
  ): Promise<GroupOffset[] | Fault> {
    const named: (PartitionId | TopicPlace)[] = [];
    for (const { partition: place } of request.offsets) {
      if (place === null) return { code: "malformed", what: "partition: missing" };
      const { id, topic: name, partition } = place;
      const refused = name === "" ? null : this.#access.refusal(caller, topicNeed(name, "read"));
      if (refused !== null) return refused;
      named.push(name === "" ? (id as PartitionId) : { name, partition });
    }
    const found = await this.findPartitions(caller, named);
    return isFault(found) ? found : this.#offsetsIn(caller, request, found);
  }

  #offsetsIn(caller: Caller, request: CommitOffsetsRequest, found: Found): GroupOffset[] | Fault {
    const offsets: GroupOffset[] = [];
    for (const [at, { partition, offset, metadata }] of request.offsets.entries()) {
      const place = found[at] as Found[number];
      if (isFault(place)) {
        // A member goes on with its other partitions when a topic is deleted.
        const isLost = request.member !== "" && partition?.topic === "";
        return isLost
          ? { code: "partition-not-owned", partition: partition.id as PartitionId }
          : place;
      }
      const { id, topic, startOffset, endOffset } = place;
      const refused = this.#access.refusalOfUnnamed(caller, topic);
      if (refused !== null) return refused;
      // An offset before the start is valid: retention may overtake a reader.
      if (offset > endOffset)
        return { code: "offset-out-of-range", offset, startOffset, endOffset };
      offsets.push({ partition: id, offset: offset as Offset, metadata });
    }
    return offsets;
  }

  /**
   * Finds partitions for an entry that this leader will append. Checks no rights. A new leader first
   * waits for its own commit, because until then a name may still lead to a deleted topic.
   */
  async findPartitions(
    caller: Caller,
    partitions: readonly (PartitionId | TopicPlace)[],
  ): Promise<Found | Fault> {
    if (partitions.length <= STEP_PARTITIONS) return this.#findInOneStep(caller, partitions);
    const all: Found[number][] = [];
    for (const chunk of inChunks(partitions, STEP_PARTITIONS)) {
      await this.#node.slices.pause();
      const found = await this.#findInOneStep(caller, chunk);
      if (isFault(found)) return found;
      all.push(...found);
    }
    return all;
  }

  async #findInOneStep(
    caller: Caller,
    partitions: readonly (PartitionId | TopicPlace)[],
  ): Promise<Found | Fault> {
    const request = { kind: "read-partitions", partitions, isLive: true } as const;
    let answer = await this.#node.ask(caller, request);
    if (isFault(answer) && answer.code === "not-leader") {
      const isNew = this.#node.raft()?.role === "leader";
      const fault = isNew ? await this.confirmLeader(caller) : answer;
      if (fault !== null) return fault;
      answer = await this.#node.ask(caller, request);
    }
    return isFault(answer) ? answer : answer.partitions;
  }

  /** Null if a majority still follows this node, and it has everything that is committed. */
  async confirmLeader(caller: Caller): Promise<Fault | null> {
    const answer = await this.#node.ask(caller, { kind: "check-tail" });
    return isFault(answer) ? answer : null;
  }

  /** Deleting offsets needs the same rights as setting them. */
  async delete(caller: Caller, group: string): Promise<Done | Fault> {
    const refused = this.#refusal(caller, group, "delete") ?? (await this.confirmLeader(caller));
    if (refused !== null) return refused;
    const answer = await this.#node.ask(caller, { kind: "read-groups", names: [group] });
    const fault = isFault(answer)
      ? answer
      : this.#refusalOfPlaces(caller, answer.groups[0]?.offsets ?? []);
    if (fault !== null) return fault;
    return this.#node.change(caller, { kind: "group", change: { kind: "delete", group } });
  }

  /** The groups that the client may use, by name, with the topics that it may see. */
  list(caller: Caller, request: ListGroupsRequest): Promise<Groups | Fault> {
    return this.#node.confirmed(caller, () => this.#list(caller, request));
  }

  async #list(caller: Caller, request: ListGroupsRequest): Promise<Groups | Fault> {
    const { name, consistency, from, fromPartition } = request;
    const refused = name === "" ? null : this.#refusal(caller, name, "describe");
    const fault = refused ?? (await this.#node.freshen(caller, consistency));
    if (fault !== null) return fault;
    const names = name === "" ? null : [name];
    const groups: GroupInfo[] = [];
    let next: string | undefined = from ?? "";
    let partition = fromPartition as PartitionId | null;
    do {
      const page: { from: string; fromPartition?: PartitionId } = {
        from: next,
        ...(partition !== null && { fromPartition: partition }),
      };
      const answer: AnswerTo<"read-groups"> | Fault = await this.#node.ask(caller, {
        kind: "read-groups",
        names,
        withProgress: request.withProgress,
        ...page,
      });
      if (isFault(answer)) return answer;
      const visible = await this.#access.keepAllowed(
        caller,
        this.#node.slices,
        answer.groups,
        (group, allows) => this.#visiblePart(group, allows),
      );
      if (isFault(visible)) return visible;
      groups.push(...visible);
      const { nextPartition } = answer;
      if (nextPartition !== undefined && visible.at(-1)?.name === answer.next)
        return { kind: "groups", groups, next: answer.next as string, nextPartition };
      // The rest of a group that the client may not see is skipped.
      next = nextPartition === undefined ? answer.next : nameAfter(answer.next as string);
      partition &&= DEFAULT_PARTITION;
      if (next !== undefined) await this.#node.slices.pause();
    } while (names === null && next !== undefined && (from === null || groups.length === 0));
    if (name !== "" && groups.length === 0) {
      return { code: "group-not-found", group: name };
    }
    return {
      kind: "groups",
      groups,
      next: next === undefined ? "" : nameAfter(groups.at(-1)?.name ?? ""),
      nextPartition: 0,
    };
  }

  #visiblePart(group: GroupInfo, allows: (need: Need) => boolean): GroupInfo | null {
    if (!allows(groupNeed(group.name, "describe"))) return null;
    const known = new Map<string, boolean>();
    const maySee = (topic: string) => {
      if (!known.has(topic)) known.set(topic, allows(topicNeed(topic, "describe")));
      return known.get(topic);
    };
    // An error may quote a record.
    const censor = <Failure extends { error: string; errorTopic: string }>(failure: Failure) => {
      const { errorTopic } = failure;
      if (errorTopic !== "" && allows(topicNeed(errorTopic, "read"))) return failure;
      return {
        ...failure,
        error: "",
        errorTopic: errorTopic && maySee(errorTopic) ? errorTopic : "",
      };
    };
    let stall = group.stall && maySee(group.stall.topic) ? censor(group.stall) : undefined;
    if (stall?.transaction && !allows(transactionNeed(stall.transaction, "describe")))
      stall = { ...stall, transaction: "" };
    const members = group.members.map((member) => {
      const worker = member.worker && censor(member.worker);
      const partitions = member.partitions.filter(({ topic }) => maySee(topic));
      return { ...member, topics: member.topics.filter(maySee), partitions, worker };
    });
    const offsets = group.offsets.filter(
      ({ topic, negative }) => maySee(topic) && negative === undefined,
    );
    return { ...group, members, topics: group.topics.filter(maySee), offsets, stall };
  }

  #refusalOfPlaces(caller: Caller, places: readonly PartitionPlace[]): Fault | null {
    for (const topic of new Set(places.map((place) => place.topic))) {
      const fault = this.#access.refusalOfUnnamed(caller, topic);
      if (fault !== null) return fault;
    }
    return null;
  }

  #refusal(caller: Caller, group: string, operation?: OperationOn<"group">): Fault | null {
    const what = validateGroupName(group);
    if (what !== null) return { code: "malformed", what: `group: ${what}` };
    return this.#access.refusal(caller, groupNeed(group, operation));
  }
}

/** Bounds a report. It ignores one that it cannot use, such as a later release's, because the heartbeat must count. */
function acceptReport(report: WorkerReport | null): WorkerCondition | undefined {
  const state = REPORTED_STATES.find((each) => each === report?.state);
  if (!report || state === undefined) return undefined;
  if (validateTopicName(report.errorTopic) !== null) return { state, error: "", errorTopic: "" };
  // Copies the text, because a slice would keep all of it in memory.
  const error = [...report.error.slice(0, REPORTED_ERROR_LENGTH_MAX).toWellFormed()].join("");
  return { state, error, errorTopic: report.errorTopic };
}
