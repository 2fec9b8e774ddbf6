// Consumer groups at this node. While it leads, the machine of src/groups decides who owns which
// partition, and each of its generations becomes an entry of the log.

import type { Answer, GroupInfo, PartitionPlace } from "../../base/client-requests.ts";
import { controlDraft } from "../../base/control.ts";
import type { Fault } from "../../base/faults.ts";
import type { GroupAnswer, GroupRequest } from "../../base/group-requests.ts";
import type { GroupCommit } from "../../base/groups.ts";
import type { Instant, LogIndex, NodeId, PartitionId, RequestId, Term } from "../../base/ids.ts";
import { Groups } from "../../groups/groups.ts";
import type { GroupOutput } from "../../groups/protocol.ts";
import type { GroupWithOffsets } from "../../state/groups.ts";
import type { TopicState } from "../../state/topic-state.ts";
import type { Clocks } from "../duties/clocks.ts";
import type { AnswerOutput } from "../output.ts";
import type { Replica } from "../replica.ts";

/** What the groups need to know about the other members of the cluster. */
export interface GroupPeers {
  notLeader(): Fault;
  /** Members that may not be able to read entries of consumer groups. */
  withoutTopics(): readonly NodeId[];
}

export class ConsumerGroups {
  readonly #replica: Replica;
  readonly #clocks: Clocks;
  readonly #output: AnswerOutput;
  readonly #peers: GroupPeers;
  readonly #machine: Groups;
  /** The term in which the machine leads; null while it does not. */
  #ledTerm: Term | null = null;
  /** Requests without an answer, with their groups. */
  readonly #waiting = new Map<RequestId, string>();
  #topicsChangedIndex = 0 as LogIndex;

  constructor(replica: Replica, output: AnswerOutput, peers: GroupPeers, clocks: Clocks) {
    this.#replica = replica;
    this.#clocks = clocks;
    this.#output = output;
    this.#peers = peers;
    this.#machine = new Groups({
      partitionsOf: (topic) => replica.state.topics.partitionsOf(topic),
      generationOf: (group) => replica.state.topics.generationOf(group),
    });
  }

  get deadline(): Instant {
    return this.#machine.deadline;
  }

  alarm(now: Instant): void {
    if (this.#machine.deadline <= now) this.#machine.step(now, { kind: "deadline" });
  }

  stop(fault: Fault): void {
    for (const id of this.#waiting.keys()) this.#answer(id, { kind: "refused", fault });
    this.#ledTerm = null;
    this.#machine.step(0 as Instant, { kind: "follow" });
    this.#machine.takeOutput();
  }

  /** A request of a member. This node leads. */
  request(now: Instant, id: RequestId, request: GroupRequest): void {
    const isFirst = !this.#replica.state.topics.isUsed;
    const nodes = isFirst ? this.#peers.withoutTopics().join(", ") : "";
    this.#waiting.set(id, request.group);
    if (nodes !== "") {
      this.#answer(id, { kind: "refused", fault: { code: "topics-unsupported", nodes } });
      return;
    }
    this.#follow(now);
    this.#machine.step(now, { kind: "request", id, request });
  }

  /** Why a commit of a member is refused before it is proposed; null if the log decides. */
  refusalOf(now: Instant, commit: GroupCommit): Fault | null {
    this.#follow(now);
    return this.#machine.checkCommit(now, commit);
  }

  /** True when the request was waiting here; it is answered as cancelled. */
  maybeCancel(now: Instant, id: RequestId): boolean {
    const group = this.#waiting.get(id);
    if (group === undefined) return false;
    this.#machine.step(now, { kind: "cancelled", id, group });
    this.#answer(id, { kind: "refused", fault: { code: "cancelled" } });
    return true;
  }

  /** Follows leadership and topics, and performs what the machine has decided. */
  advance(now: Instant): void {
    this.#follow(now);
    for (;;) {
      const output = this.#machine.takeOutput();
      if (output === null) return;
      for (const { id, answer } of output.answers) this.#answer(id, answer);
      for (const change of output.changes) this.#propose(now, change);
    }
  }

  #follow(now: Instant): void {
    const { raft, state } = this.#replica;
    const isLeader = raft?.role === "leader" && state.committed.term === raft.term;
    const term = isLeader ? raft.term : null;
    const { topicsChangedIndex } = state.topics;
    if (term !== this.#ledTerm) {
      this.#ledTerm = term;
      const groups = term === null ? [] : state.topics.groupsInUse();
      this.#machine.step(now, term === null ? { kind: "follow" } : { kind: "lead", term, groups });
    } else if (topicsChangedIndex !== this.#topicsChangedIndex && isLeader) {
      this.#machine.step(now, { kind: "topics-changed" });
    }
    this.#topicsChangedIndex = topicsChangedIndex;
  }

  #propose(now: Instant, change: GroupOutput["changes"][number]): void {
    const { group, generation } = change;
    const step = (at: Instant, kind: "begun" | "not-begun") =>
      this.#machine.step(at, { kind, group, generation: generation.number });
    const replica = this.#replica;
    replica.settleEvents();
    // A group without members expires some time after this entry, so the entry needs the present
    // time, not that of the last entry.
    const { end, membership } = replica.state;
    const isAlone = membership.voters.length < 2;
    const made = this.#clocks.time(now);
    const time = this.#clocks.stamp(now, made, end.timestamp, isAlone, replica.logTimeSince);
    const draft = controlDraft({ kind: "group", change }, time);
    const isLeader = replica.raft?.role === "leader";
    const isNew = replica.state.admit(draft, { expectedEndOffset: null }).kind === "new";
    if (!isLeader || !isNew) step(now, "not-begun");
    else {
      replica.propose(now, draft, ({ kind }, then) => {
        step(then, kind === "committed" ? "begun" : "not-begun");
      });
    }
  }

  #answer(requestId: RequestId, answer: GroupAnswer): void {
    // The request may have been answered as cancelled.
    if (!this.#waiting.delete(requestId)) return;
    if (answer.kind === "refused") {
      const { fault } = answer;
      const known = fault.code === "not-leader" ? this.#peers.notLeader() : fault;
      this.#output.answer({ kind: "fault", requestId, fault: known });
      return;
    }
    const { topics } = this.#replica.state;
    const partitions = answer.kind === "assigned" ? answer.partitions : [];
    const places = partitions.flatMap((id) => placeOf(topics, id) ?? []);
    this.#output.answer({ kind: "group-member", requestId, answer, places });
  }
}

/** The committed groups with these names, or all, as clients see them. */
export function groupsAnswer(
  requestId: RequestId,
  { topics, committed }: Replica["state"],
  names: readonly string[] | null,
): Answer {
  const { timestamp: now } = committed;
  const found =
    names === null ? topics.groups(now) : names.flatMap((name) => topics.group(name, now) ?? []);
  return { kind: "groups", requestId, groups: found.map((group) => infoOf(topics, group)) };
}

function infoOf(topics: TopicState, { name, generation, offsets, timestamp }: GroupWithOffsets) {
  const members = generation.members.map(({ id, instance, topics: wanted, partitions }) => {
    const places = partitions.flatMap((partition) => placeOf(topics, partition) ?? []);
    return { id, instance, topics: wanted, partitions: places };
  });
  const committed = offsets.flatMap(({ partition, offset, metadata }) => {
    const place = placeOf(topics, partition);
    return place === null ? [] : [{ ...place, offset, metadata }];
  });
  const info: GroupInfo = {
    name,
    generation: generation.number,
    protocol: generation.protocol,
    members,
    offsets: committed,
    timestamp,
  };
  return info;
}

/** Null if the topic was deleted. */
function placeOf(topics: TopicState, id: PartitionId): PartitionPlace | null {
  const place = topics.placeOf(id);
  return place === null ? null : { id, ...place };
}
