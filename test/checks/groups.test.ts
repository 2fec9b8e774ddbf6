// The model of consumer groups, and the checks of answers and of work that rest on it, with
// committed entries and answers made by hand.

import { expect, test } from "vitest";
import { CommittedLog } from "../../sim/checks/committed-log.ts";
import { GroupMembers } from "../../sim/checks/group-members.ts";
import { GroupModel } from "../../sim/checks/group-model.ts";
import { checkGroupWork, GroupAnswers } from "../../sim/checks/groups.ts";
import { TopicModel } from "../../sim/checks/topic-model.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { GroupRequest } from "../../src/base/group-requests.ts";
import type { GroupChange, GroupMember } from "../../src/base/groups.ts";
import type {
  Instant,
  LogIndex,
  Offset,
  PartitionId,
  RequestId,
  Term,
} from "../../src/base/ids.ts";
import { asked, headsOf, NODE } from "./entries.ts";

const LEADER = { name: NODE, life: 1, raft: { term: 1, commitIndex: 0 } } as unknown as Computer;
const TOPICS = ["default"];
const FROM = { group: "g", member: "a", instance: null } as const;
const TIMEOUTS = { sessionTimeoutMs: 1000, rebalanceTimeoutMs: 1000 };
const JOIN: GroupRequest = { kind: "join", ...FROM, ...TIMEOUTS, topics: TOPICS };

function ofMember(request: GroupRequest): ClientRequest {
  return { kind: "group-member", requestId: 1 as RequestId, request };
}

function heartbeat(partitions: readonly number[]): ClientRequest {
  const released = partitions as PartitionId[];
  return ofMember({ kind: "heartbeat", ...FROM, generation: 1, version: 1, released, waitMs: 0 });
}

/** A generation in which each member owns one list of partitions. */
function generation(number: number, owned: Readonly<Record<string, number[]>>): GroupChange {
  const members = Object.entries(owned).map(([id, partitions]): GroupMember => {
    const timeouts = { ...TIMEOUTS, since: 1 };
    return {
      id,
      instance: null,
      ...timeouts,
      topics: TOPICS,
      partitions: partitions as PartitionId[],
    };
  });
  return { kind: "generation", group: "g", generation: { number, protocol: null, members } };
}

function commit(by: string, in_: number, offset: number): GroupChange {
  const offsets = [{ partition: 0 as PartitionId, offset: offset as Offset, metadata: "" }];
  return { kind: "commit", group: "g", by: { generation: in_, member: by }, offsets };
}

function modelOf(...changes: readonly GroupChange[]) {
  return modelWith(1, changes);
}

/** `apartMs` is the log time between two entries. */
function modelWith(apartMs: number, changes: readonly GroupChange[]) {
  const findings: Finding[] = [];
  const report = (finding: Finding) => void findings.push(finding);
  const committed = new CommittedLog(report);
  const controls = changes.map((change) => ({ kind: "group", change }) as const);
  for (const head of headsOf(
    ...controls.map((control, nth) => ({ time: nth * apartMs, control })),
  )) {
    committed.extend(head, NODE, 1 as Term);
  }
  const topics = new TopicModel(committed, report);
  const model = new GroupModel(committed, topics, report);
  model.follow();
  const answers = new GroupAnswers(committed, model, report);
  const found = () => findings.map(({ property }) => property);
  return { model, answers, found, members: new GroupMembers(model, topics, report) };
}

test("Two owners in a generation, and one that begins again, are found", () => {
  expect(modelOf(generation(1, { a: [0] }), generation(2, { a: [], b: [0] })).found()).toEqual([]);
  expect(modelOf(generation(1, { a: [0], b: [0] })).found()).toEqual(["group-owners"]);
  const again = modelOf(generation(2, { a: [0] }), generation(2, { b: [0] }));
  expect(again.found()).toEqual(["group-owners"]);
});

test("A group expires a week after the time to which log time was set back", () => {
  const week = 7 * 24 * 3_600_000;
  const foundAfter = (setBackTo: number) => {
    const found: string[] = [];
    const report = ({ property }: Finding) => void found.push(property);
    const committed = new CommittedLog(report);
    const heads = headsOf(
      { time: 2 * week, control: { kind: "group", change: generation(3, {}) } },
      { time: setBackTo, isClock: true },
      { time: 2 * week, control: { kind: "group", change: generation(1, { a: [0] }) } },
    );
    for (const head of heads) committed.extend(head, NODE, 1 as Term);
    new GroupModel(committed, new TopicModel(committed, report), report).follow();
    return found;
  };
  expect(foundAfter(week)).toEqual([]);
  expect(foundAfter(week + 1)).toEqual(["group-owners"]);
});

test("A group that had expired when another one was created stays gone after a setting back", () => {
  const foundAfter = (createdAt: number) => {
    const found: string[] = [];
    const report = ({ property }: Finding) => void found.push(property);
    const committed = new CommittedLog(report);
    const other = { ...generation(1, {}), group: "other" };
    const heads = headsOf(
      { time: 1000, control: { kind: "group", change: generation(3, {}) } },
      { time: createdAt, control: { kind: "group", change: other } },
      { time: 2000, isClock: true },
      { time: 3000, control: { kind: "group", change: generation(1, { a: [0] }) } },
    );
    for (const head of heads) committed.extend(head, NODE, 1 as Term);
    new GroupModel(committed, new TopicModel(committed, report), report).follow();
    return found;
  };
  const week = 7 * 24 * 3_600_000;
  expect([foundAfter(week + 1000), foundAfter(week + 999)]).toEqual([[], ["group-owners"]]);
});

test("Only the owner commits, and only in the last generation", () => {
  const [first, second] = [generation(1, { a: [0] }), generation(2, { a: [], b: [0] })];
  expect(modelOf(first, commit("a", 1, 5), second, commit("b", 2, 7)).found()).toEqual([]);
  expect(modelOf(first, second, commit("a", 1, 5)).found()).toEqual(["group-fenced"]);
  expect(modelOf(first, second, commit("a", 2, 5)).found()).toEqual(["group-fenced"]);
});

test("Only a group without members is deleted, and its generations begin again", () => {
  const [first, gone] = [generation(1, { a: [0] }), { kind: "delete", group: "g" } as const];
  expect(modelOf(first, gone).found()).toEqual(["group-fenced"]);
  const { model, found } = modelOf(first, generation(2, {}), gone, first);
  expect([found(), [...model.renumbered]]).toEqual([[], ["g"]]);
});

test("A member keeps a partition until it has given it up", () => {
  const judge = (released: readonly number[]) => {
    const { members } = modelOf(generation(1, { a: [0] }), generation(2, { a: [] }));
    members.offered(LEADER, ofMember(JOIN), 0 as Instant);
    members.offered(LEADER, heartbeat(released), 0 as Instant);
    return members.findWrongGeneration()?.property ?? null;
  };
  expect([judge([0]), judge([])]).toEqual([null, "group-shares"]);
});

test("A member is not removed before its session has ended", () => {
  const judge = (afterMs: number) => {
    const { members, found } = modelOf();
    const owned = { generation: 0, since: null, version: 1, partitions: [], givesUp: [] };
    const answer = { kind: "assigned", ...owned } as const;
    const [requestId, now] = [1 as RequestId, (afterMs * 1000) as Instant];
    members.offered(LEADER, ofMember(JOIN), 0 as Instant);
    members.answered(LEADER, { kind: "group-member", requestId, answer, places: [] }, 0 as Instant);
    members.offered(LEADER, heartbeat([]), now);
    const fault = { code: "unknown-member", member: "a" } as const;
    members.answered(LEADER, { kind: "fault", requestId, fault }, now);
    return found();
  };
  expect([judge(1000), judge(500)]).toEqual([[], ["group-member-stays"]]);
});

test("A group that has expired may continue with its numbers", () => {
  const requestId = 1 as RequestId;
  const judge = (number: number, partitions: readonly number[]) => {
    const other = { ...generation(1, {}), group: "other" };
    const changes = [generation(1, { a: [0] }), generation(2, {}), other];
    const { model, answers, found } = modelWith(8 * 24 * 3_600_000, changes);
    expect(model.at("g", 3)).toBeNull();
    const request = { kind: "leave", group: "g", member: "a", instance: null } as const;
    const index = 3 as LogIndex;
    const at = { own: index, taken: index, all: index };
    const owned = { since: null, version: 1, partitions: partitions as PartitionId[], givesUp: [] };
    const answer = { kind: "assigned", generation: number, ...owned } as const;
    const told: Answer = { kind: "group-member", requestId, answer, places: [] };
    const member = { request: { kind: "group-member", requestId, request }, ...at } as const;
    answers.answered(NODE, member, told, index);
    return found();
  };
  expect([...judge(0, []), ...judge(2, [])]).toEqual([]);
  expect(judge(1, [])).toEqual(["group-told"]);
  expect(judge(2, [0])).toEqual(["group-told"]);
});

test("A member hears only of committed generations, and a reader of committed offsets", () => {
  const requestId = 1 as RequestId;
  const judge = (number: number, partitions: readonly number[], last: number) => {
    const { answers, found } = modelOf(generation(1, { a: [] }), generation(2, { a: [0] }));
    const from = { group: "g", member: "a", instance: null } as const;
    const request = { kind: "leave", ...from } as const;
    const index = last as LogIndex;
    const at = { own: index, taken: index, all: index };
    const assigned = { since: 1, version: 1, partitions: partitions as PartitionId[], givesUp: [] };
    const answer = { kind: "assigned", generation: number, ...assigned } as const;
    const places = [{ id: 0 as PartitionId, topic: "default", partition: 0 }];
    const told: Answer = { kind: "group-member", requestId, answer, places };
    answers.answered(
      NODE,
      { request: { kind: "group-member", requestId, request }, ...at },
      told,
      last,
    );
    return found();
  };
  expect(judge(2, [0], 2)).toEqual([]);
  expect(judge(2, [0], 1)).toEqual(["group-told"]);
  expect(judge(1, [0], 1)).toEqual(["group-told"]);
  const { model } = modelOf(generation(1, { a: [0] }), commit("a", 1, 5), commit("a", 1, 9));
  expect(model.at("g", 2)?.offsets.get(0 as PartitionId)).toBe(5);
  expect(model.at("g", 3)?.offsets.get(0 as PartitionId)).toBe(9);
});

test("A skipped record, and two members at work in one generation, are found", () => {
  const work = (member: string, in_: number, from: number, end: number, startOffset = 0) => {
    const partition = { id: 0 as PartitionId, topic: "default", partition: 0 };
    const offsets = {
      from: from as Offset,
      end: end as Offset,
      startOffset: startOffset as Offset,
    };
    const of = { group: "g", member, generation: in_, partition, ...offsets };
    return asked({ question: { kind: "group-work", ...of }, span: [end, end + 1] });
  };
  const check = (...calls: Parameters<typeof checkGroupWork>[0]) =>
    checkGroupWork(calls)?.property ?? null;
  expect(check(work("a", 1, 0, 3), work("b", 2, 3, 5), work("a", 1, 3, 6))).toBeNull();
  expect(check(work("a", 1, 0, 3), work("b", 2, 4, 5))).toBe("group-skips");
  expect(check(work("a", 1, 0, 3), work("b", 2, 4, 5, 4))).toBeNull();
  expect(check(work("a", 1, 0, 3), work("b", 1, 3, 5))).toBe("group-owners");
});
