// Checks what nodes answer about consumer groups, when they answer, and at the end what the members
// have processed: each partition has one owner in a generation, and no record was skipped.

import type { Fault } from "../../../src/core/base/faults.ts";
import type { NodeId, PartitionId } from "../../../src/core/base/ids.ts";
import type { GroupChange } from "../../../src/core/entries/groups.ts";
import type { Assigned } from "../../../src/core/groups/group-requests.ts";
import type { GroupInfo, PartitionPlace } from "../../../src/core/ports/client-requests.ts";
import type { ClientQuestion, HistoryCall } from "../../clients/history.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeValue } from "../../observe/format.ts";
import { describeCall } from "../history/client-log.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import type { GroupModel } from "../state/group-model.ts";
import { type CheckFinding, type ReportViolation, violated } from "../violation.ts";
import type { TopicAsked } from "./topic-answers.ts";

type WorkCall = HistoryCall & {
  readonly question: Extract<ClientQuestion, { kind: "group-work" }>;
};

export class GroupAnswers {
  readonly #committed: CommittedLog;
  readonly #model: GroupModel;
  readonly #report: ReportViolation;

  constructor(committed: CommittedLog, model: GroupModel, report: ReportViolation) {
    this.#committed = committed;
    this.#model = model;
    this.#report = report;
  }

  /** `last` is the last entry that the node has committed. */
  answered(node: NodeId, { request, own }: TopicAsked, answer: ShortAnswer, last: number): void {
    // Groups may expire by a log time that was set back later.
    if (this.#committed.hasSetBack) return;
    let isTrue: ((index: number) => boolean) | null = null;
    let says = "";
    if (answer.kind === "groups" && request.kind === "read-groups") {
      isTrue = (index) => this.#areGroups(request, answer.groups, index);
      const described = answer.groups.map(
        ({ name, generation }) => `${name} in generation ${generation}`,
      );
      says = `${node} describes the groups ${described.join(", ") || "none"}`;
    } else if (answer.kind === "group-member" && answer.answer.kind === "assigned") {
      const { answer: assigned, places } = answer;
      isTrue = (index) =>
        this.#isAssigned(request, assigned, index) &&
        this.#arePlaces(assigned.partitions, places, index);
      const { generation, partitions } = assigned;
      says = `${node} tells a member that it owns ${partitions.join(", ") || "nothing"} in generation ${generation}`;
    } else if (answer.kind === "fault" && request.kind === "append") {
      const { control } = request.draft;
      if (control?.kind !== "group") return;
      isTrue = (index) => this.#isReason(answer.fault, control.change, index);
      says = `${node} refuses a change of a group: ${describeValue(answer.fault)}`;
    }
    if (isTrue === null) return;
    for (let index = last; index >= own; index--) if (isTrue(index)) return;
    const second = `that was not committed between entry ${own} and ${last}`;
    this.#report({ property: "group-told", facts: [says, second], node });
  }

  #isReason(fault: Fault, change: GroupChange, index: number): boolean {
    const { number = 0, members = [] } = this.#model.at(change.group, index)?.generation ?? {};
    const by = change.kind === "commit" ? change.by : null;
    switch (fault.code) {
      case "group-in-use":
        return by === null && members.length > 0;
      case "group-not-found":
        // A group without members may have expired by the leader's clock.
        return members.length === 0;
      case "old-generation":
        return fault.current === number && by?.generation !== number;
      case "partition-not-owned": {
        const member = members.find(({ id }) => id === by?.member);
        return member?.partitions.includes(fault.partition) === false;
      }
      default:
        return true;
    }
  }

  /** Whether `places` name all partitions of `ids` whose topics exist. */
  #arePlaces(
    ids: readonly PartitionId[],
    places: readonly PartitionPlace[],
    index: number,
  ): boolean {
    const known = ids.flatMap((id) => this.#model.placeAt(id, index) ?? []);
    return known.join() === places.map(({ topic, partition }) => `${topic}/${partition}`).join();
  }

  #areGroups(
    { names, offsetsIn }: Extract<ShortRequest, { kind: "read-groups" }>,
    groups: readonly GroupInfo[],
    index: number,
  ): boolean {
    const isAsked = (id: PartitionId): boolean =>
      offsetsIn?.some((topic) => this.#model.placeAt(id, index)?.startsWith(`${topic}/`)) ?? true;
    const all = this.#model.allAt(index);
    const known = all.filter(({ name }) => names === null || names.includes(name));
    return (
      known.length === groups.length &&
      known.every((group, at) => {
        const { name, generation, protocol, timestamp, members, offsets } = groups[at] as GroupInfo;
        const own = [...this.#model.offsetsAt(group, index)].filter(([id]) => isAsked(id));
        return (
          group.name === name &&
          group.timestamp === timestamp &&
          group.generation.protocol?.name === protocol?.name &&
          group.generation.number === generation &&
          group.generation.members.length === members.length &&
          group.generation.members.every(({ id, instance, topics, partitions }, nth) => {
            const told = members[nth] as GroupInfo["members"][number];
            const isSame = told.id === id && told.instance === instance;
            const hasPlaces = this.#arePlaces(partitions, told.partitions, index);
            return isSame && hasPlaces && told.topics.join() === topics.join();
          }) &&
          own.length === offsets.length &&
          this.#arePlaces(
            own.map(([id]) => id),
            offsets,
            index,
          ) &&
          own.every(
            ([id, offset], nth) => offsets[nth]?.id === id && offsets[nth]?.offset === offset,
          )
        );
      })
    );
  }

  /** The member owns no more than the committed generation says. */
  #isAssigned(
    request: ShortRequest,
    { generation, partitions, givesUp, since }: Assigned,
    index: number,
  ): boolean {
    if (request.kind !== "group-member") return true;
    const { group, member } = request.request;
    const last = this.#model.at(group, index)?.generation;
    // A group that has expired begins at 0 again, or continues with its numbers.
    const numbers = [last?.number ?? 0, this.#model.lastNumberAt(group, index)];
    // A group may be deleted while its first member joins.
    const wasEmpty = () =>
      generation === 0 ||
      this.#model.generations.some((each) => {
        const { number, members } = each.generation;
        return each.group === group && number === generation && members.length === 0;
      });
    if (!numbers.includes(generation) && (since !== null || !wasEmpty())) return false;
    const listed = last?.members.find(({ id }) => id === member);
    if (since !== null && since !== listed?.since) return false;
    if (!givesUp.every((partition) => partitions.includes(partition))) return false;
    const owned = listed?.partitions ?? [];
    return partitions.every((partition) => owned.includes(partition));
  }
}

/**
 * The first violation in the work of the members, or null. The groups in `renumbered` have had
 * several generations with one number.
 */
export function checkGroupWork(
  calls: readonly HistoryCall[],
  renumbered: ReadonlySet<string> = new Set(),
): CheckFinding | null {
  const done = calls.filter((call): call is WorkCall => call.question.kind === "group-work");
  /** The first work on a partition in a generation. */
  const owners = new Map<string, WorkCall>();
  /** The work that has got furthest in a partition. */
  const furthest = new Map<string, WorkCall>();
  for (const call of done.filter(({ outcome }) => outcome === "ok").sort((a, b) => a.end - b.end)) {
    const { group, member, generation, partition, from, end, startOffset } = call.question;
    const place = `${group} ${partition.id}`;
    const owner = owners.get(`${place} ${generation}`) ?? call;
    owners.set(`${place} ${generation}`, owner);
    if (owner.question.member !== member && !renumbered.has(group)) {
      return violated("group-owners", describeCall(owner), describeCall(call));
    }
    const last = furthest.get(place);
    const processed = last?.question.end ?? 0;
    if (from > Math.max(processed, startOffset)) {
      const first = `${group} has processed the records of the partition up to offset ${processed}`;
      return violated("group-skips", first, describeCall(call));
    }
    if (end > processed) furthest.set(place, call);
  }
  return null;
}
