// An operator of a consumer group. It reads the group from one node, and then sends one request,
// whether the group has members or not. The answers are checked in sim/checks/answers.

import type { Offset } from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { GroupChange } from "../../src/core/entries/groups.ts";
import type { GroupInfo } from "../../src/core/ports/client-requests.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import type { RequestMaker } from "./client-path.ts";
import { ATTEMPT_MICROS, type SimCaller } from "./sim-caller.ts";

type Planned = Extract<PlannedOperation, { kind: "group-admin" }>;

export function administerGroup(caller: SimCaller, planned: Planned, then: () => void): void {
  const name = `group-${planned.group}`;
  const names = caller.prng.chance(1, 2) ? null : [name];
  const read: RequestMaker = (requestId) => ({ kind: "read-groups", requestId, names });
  caller.ask(caller.bystander(), read, ATTEMPT_MICROS, (reply) => {
    const groups = reply?.answer.kind === "groups" ? reply.answer.groups : [];
    const group = groups.find((each) => each.name === name);
    const make = requestOf(caller.prng.pick(planned.actions), name, group);
    if (make === null) {
      then();
      return;
    }
    caller.ask(caller.believedLeader(), make, ATTEMPT_MICROS, (last) => {
      if (last === null) caller.tryAnotherNode();
      else if (last.answer.kind === "fault") caller.learnFrom(last.answer.fault);
      then();
    });
  });
}

/** Null if the group has nothing for this action. Commits of offset 0 skip no record. */
function requestOf(
  action: Planned["actions"][number],
  group: string,
  { members = [], offsets = [], generation = 0 }: Partial<GroupInfo> = {},
): RequestMaker | null {
  if (action === "delete") return changeRequest({ kind: "delete", group });
  if (action === "evict") {
    const instance = members.find((each) => each.instance !== null)?.instance ?? null;
    const request = { kind: "leave", group, member: "", instance } as const;
    return instance === null ? null : (requestId) => ({ kind: "group-member", requestId, request });
  }
  const [member] = members;
  const places = action === "reset" ? offsets : members.flatMap(({ partitions }) => partitions);
  if (places.length === 0) return null;
  const first = places.map(({ id }) => ({ partition: id, offset: 0 as Offset, metadata: action }));
  const by = action === "reset" || member === undefined ? null : { generation, member: member.id };
  return changeRequest({ kind: "commit", group, by, offsets: first });
}

function changeRequest(change: GroupChange): RequestMaker {
  return (requestId, wall) => {
    const draft = controlDraft({ kind: "group", change }, wall);
    return { kind: "append", requestId, draft, expectedEndOffset: null };
  };
}
