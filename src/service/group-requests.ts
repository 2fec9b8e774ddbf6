// Requests about consumer groups: those of their members, and those of operators. A client needs
// the right to consume as the group, and to consume each topic. log-service.ts passes the requests
// to the node.

import type { Answer, GroupInfo, PartitionPlace } from "../base/client-requests.ts";
import type { Fault } from "../base/faults.ts";
import type { GroupRequest } from "../base/group-requests.ts";
import { faultOfGroupName, faultOfOffsets, type GroupOffset } from "../base/groups.ts";
import { type Micros, millis, type Offset, type PartitionId } from "../base/ids.ts";
import type {
  CommitOffsetsRequest,
  HeartbeatRequest,
  JoinGroupRequest,
  LeaveGroupRequest,
  NamedRequest,
  TopicPartition,
} from "../base/rpc-messages.ts";
import { DEFAULT_TOPIC } from "../base/topics.ts";
import { type Access, groupNeed, topicNeed } from "./access.ts";
import type { Caller } from "./caller.ts";
import { type Done, doneIf, type Faulted, faultOf, type NodeRequests } from "./node-requests.ts";

/** What a member owns. */
export interface Membership {
  readonly kind: "membership";
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly PartitionPlace[];
  readonly givesUp: readonly PartitionPlace[];
}

type Groups = { readonly kind: "groups"; readonly groups: readonly GroupInfo[] };

export class GroupRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access) {
    this.#node = node;
    this.#access = access;
  }

  async join(caller: Caller, request: JoinGroupRequest): Promise<Membership | Faulted> {
    const { instance, topics } = request;
    for (const topic of topics) {
      const fault = this.#access.refusal(caller, topicNeed(topic, "consume"));
      if (fault !== null) return { kind: "fault", fault };
    }
    return this.#member(caller, { ...request, kind: "join", instance: instance || null });
  }

  heartbeat(caller: Caller, request: HeartbeatRequest): Promise<Membership | Faulted> {
    const { instance, released, waitMs } = request;
    const ids = released.map(({ id }) => id as PartitionId);
    const own = { instance: instance || null, released: ids };
    return this.#member(caller, { ...request, kind: "heartbeat", ...own }, waitMs);
  }

  async leave(caller: Caller, request: LeaveGroupRequest): Promise<Done | Faulted> {
    const { group, member, instance } = request;
    const own = { kind: "leave", group, member, instance: instance || null } as const;
    return doneIf(await this.#askAsMember(caller, own), "group-member");
  }

  async #member(caller: Caller, request: GroupRequest, waitMs = 0): Promise<Membership | Faulted> {
    const answer = await this.#askAsMember(caller, request, waitMs);
    if (answer.kind !== "group-member" || answer.answer.kind !== "assigned") {
      return { kind: "fault", fault: faultOf(answer) };
    }
    const { generation, since, version, givesUp } = answer.answer;
    const { places: partitions } = answer;
    const given = partitions.filter(({ id }) => givesUp.includes(id));
    return { kind: "membership", generation, since, version, partitions, givesUp: given };
  }

  async #askAsMember(caller: Caller, request: GroupRequest, waitMs = 0): Promise<Answer | Faulted> {
    const fault = this.#refusal(caller, request.group);
    if (fault !== null) return { kind: "fault", fault };
    // The answer renews the member's lease, so it must not come from a deposed leader.
    const confirmed = await this.#node.ask(caller, { kind: "check-tail" });
    if (confirmed.kind !== "tail") return confirmed;
    const timeout = (this.#node.timeout + millis(waitMs)) as Micros;
    return this.#node.ask(caller, { kind: "group-member", request }, timeout);
  }

  async commit(caller: Caller, request: CommitOffsetsRequest): Promise<Done | Faulted> {
    const { group, member, generation } = request;
    const fault = this.#refusal(caller, group);
    if (fault !== null) return { kind: "fault", fault };
    const offsets: GroupOffset[] = [];
    for (const { partition, offset, metadata } of request.offsets) {
      const found = await this.#partition(caller, partition);
      if (typeof found !== "number") return { kind: "fault", fault: found };
      offsets.push({ partition: found, offset: offset as Offset, metadata });
    }
    const what = faultOfOffsets(offsets);
    if (what !== null) return { kind: "fault", fault: { code: "malformed", what } };
    const by = member === "" ? null : { generation, member };
    return this.#node.change(caller, {
      kind: "group",
      change: { kind: "commit", group, by, offsets },
    });
  }

  /** The id of a partition, which must exist if it is named by its topic. */
  async #partition(caller: Caller, named: TopicPartition | null): Promise<PartitionId | Fault> {
    if (named === null) return { code: "malformed", what: "partition: missing" };
    const { id, topic, partition } = named;
    if (topic === "") return id as PartitionId;
    const refused = this.#access.refusal(caller, topicNeed(topic, "consume"));
    if (refused !== null) return refused;
    const partitions = await this.#partitionsOf(caller, topic);
    if (!Array.isArray(partitions)) return partitions as Fault;
    const found = partitions[partition];
    if (found !== undefined) return found;
    return { code: "unknown-partition", topic, partition, partitions: partitions.length };
  }

  async #partitionsOf(caller: Caller, topic: string): Promise<readonly PartitionId[] | Fault> {
    if (topic === DEFAULT_TOPIC) return [0 as PartitionId];
    const answer = await this.#node.ask(caller, { kind: "read-topics", names: [topic] });
    if (answer.kind !== "topics") return faultOf(answer);
    const ids = answer.topics[0]?.partitions.map(({ id }) => id);
    return ids ?? { code: "unknown-topic", topic };
  }

  delete(caller: Caller, group: string): Promise<Done | Faulted> {
    const fault = this.#refusal(caller, group);
    if (fault !== null) return Promise.resolve({ kind: "fault", fault });
    return this.#node.change(caller, { kind: "group", change: { kind: "delete", group } });
  }

  /** The groups that the client may use, by name. */
  async list(caller: Caller, request: NamedRequest): Promise<Groups | Faulted> {
    const { name, consistency } = request;
    const refused = name === "" ? null : this.#refusal(caller, name);
    const fault = refused ?? (await this.#node.freshen(caller, consistency));
    if (fault !== null) return { kind: "fault", fault };
    const names = name === "" ? null : [name];
    const answer = await this.#node.ask(caller, { kind: "read-groups", names });
    if (answer.kind !== "groups") return { kind: "fault", fault: faultOf(answer) };
    if (name !== "" && answer.groups.length === 0) {
      return { kind: "fault", fault: { code: "group-not-found", group: name } };
    }
    const groups = answer.groups.filter((group) => {
      return this.#access.allows(caller, groupNeed(group.name));
    });
    return { kind: "groups", groups };
  }

  #refusal(caller: Caller, group: string): Fault | null {
    const what = faultOfGroupName(group);
    if (what !== null) return { code: "malformed", what: `group: ${what}` };
    return this.#access.refusal(caller, groupNeed(group));
  }
}
