// Consumer groups of a running node: what members and readers learn, and when groups are idle.

import { expect, test } from "vitest";
import type { ShortAnswer } from "../../../../sim/cluster/requests.ts";
import { planOf } from "../../../../sim/plan/plan.ts";
import { World } from "../../../../sim/world.ts";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import type {
  Instant,
  Offset,
  PartitionId,
  RequestId,
  WallMs,
} from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Control } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import type { GroupRequest } from "../../../../src/core/groups/group-requests.ts";
import { runAlone } from "../lone-node.ts";

/** The request for an entry with this content. */
function appendOf(control: Control, requestId: number) {
  const draft = controlDraft(control, 0 as WallMs);
  const id = requestId as RequestId;
  return { kind: "append", requestId: id, draft, expectedEndOffset: null } as const;
}

test("a member gets the partitions that its topic gets later", () => {
  const { host, answers, timeline } = runAlone({});
  const pass = () => timeline.advanceTo((timeline.now + 300_000) as Instant);
  const create = { kind: "create", name: "a", partitions: 1, settings: TOPIC_SETTINGS } as const;
  host.offer(appendOf({ kind: "topic", change: create }, 1));
  pass();
  const from = { group: "g", member: "m", instance: null };
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 0 };
  const join = { kind: "join", ...from, ...timeouts, topics: ["a"] } as const;
  host.offer({ kind: "group-member", requestId: 2 as RequestId, request: join });
  pass();
  const grown = { kind: "configure", name: "a", partitions: 3, settings: {} } as const;
  host.offer(appendOf({ kind: "topic", change: grown }, 3));
  pass();
  const known = { generation: 0, version: 0, released: [], waitMs: 0 };
  const request: GroupRequest = { kind: "heartbeat", ...from, ...known };
  host.offer({ kind: "group-member", requestId: 4 as RequestId, request });
  pass();
  const last = answers.find(({ requestId }) => requestId === 4);
  expect(last).toMatchObject({ answer: { kind: "assigned", partitions: [1, 2, 3] } });
});

test("only the leader says which members a group has now", () => {
  const answers: ShortAnswer[] = [];
  const plan = planOf({
    format: 1,
    seed: "1",
    nodes: 3,
    operations: [],
    mishaps: [],
    healAtMs: 9000,
  });
  const world = new World(plan, [{ answered: (_, answer) => void answers.push(answer) }]);
  while (world.now < 2_000_000) world.step();
  const requestId = 1_000_000 as RequestId;
  for (const { host } of world.nodes)
    host?.offer({ kind: "read-groups", requestId, names: ["g"], isLive: true });
  while (world.now < 2_100_000) world.step();
  const kinds = answers.map((each) => (each.kind === "fault" ? each.fault.code : each.kind));
  expect(kinds.sort()).toEqual(["groups", "not-leader", "not-leader"]);
});

test("a reader gets a group's offset once its commit is on the disk", () => {
  const { host, answers, timeline } = runAlone({});
  const offsets = [{ partition: 0 as PartitionId, offset: 4 as Offset, metadata: "" }];
  const change = { kind: "commit", group: "g", by: null, offsets } as const;
  const read = (requestId: number) =>
    host.offer({ kind: "read-groups", requestId: requestId as RequestId, names: ["g"] });
  host.offer(appendOf({ kind: "group", change }, 1));
  read(2);
  timeline.advanceTo((timeline.now + 300_000) as Instant);
  read(3);
  timeline.advanceTo((timeline.now + 1000) as Instant);
  const groupsIn = (requestId: number) => answers.find((each) => each.requestId === requestId);
  expect(groupsIn(2)).toMatchObject({ groups: [] });
  expect(groupsIn(3)).toMatchObject({ groups: [{ offsets: [{ offset: 4 }] }] });
});

test("metrics say how many records a group has not processed, and how many a topic has", () => {
  const { host, timeline } = runAlone({});
  const pass = () => timeline.advanceTo((timeline.now + 300_000) as Instant);
  const create = { kind: "create", name: "a", partitions: 2, settings: TOPIC_SETTINGS } as const;
  host.offer(appendOf({ kind: "topic", change: create }, 1));
  pass();
  const records = Array.from({ length: 5 }, () => ({ value: encodeUtf8("x") }));
  for (const partition of [0, 1]) {
    const topic = { name: "a", partition };
    const draft = draftOf(records, 0 as WallMs);
    const requestId = (2 + partition) as RequestId;
    host.offer({ kind: "append", requestId, draft, topic, expectedEndOffset: null });
  }
  pass();
  const trim = controlDraft({ kind: "trim", startOffset: 2 as Offset }, 0 as WallMs);
  const place = { topic: { name: "a", partition: 0 }, expectedEndOffset: null };
  host.offer({ kind: "append", requestId: 4 as RequestId, draft: trim, ...place });
  const from = { group: "g", member: "m", instance: null };
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 0 };
  const join = { kind: "join", ...from, ...timeouts, topics: ["a"] } as const;
  host.offer({ kind: "group-member", requestId: 5 as RequestId, request: join });
  pass();
  const offsets = [{ partition: 2 as PartitionId, offset: 4 as Offset, metadata: "" }];
  const by = { generation: 1, member: "m" };
  const commit = { kind: "commit", group: "g", by, offsets } as const;
  host.offer(appendOf({ kind: "group", change: commit }, 6));
  pass();
  expect(host.topicMetrics()).toEqual({
    topics: [
      { name: "a", appended: 10, records: 8, offloadedBytes: 0 },
      { name: "default", appended: 0, records: 0, offloadedBytes: 0 },
    ],
    groups: [{ name: "g", members: 1, behind: new Map([["a", 3 + 1]]) }],
    groupsOmitted: 0,
    retries: [],
    transactions: { count: 0, oldestMs: Infinity },
  });
});

test("metrics have a limited number of groups, and count the others", () => {
  const { host, timeline } = runAlone({});
  const offsets = [{ partition: 0 as PartitionId, offset: 0 as Offset, metadata: "" }];
  for (let n = 1; n <= 2100; n++) {
    const change = { kind: "commit", group: `g${n}`, by: null, offsets } as const;
    host.offer(appendOf({ kind: "group", change }, n));
    if (n % 5 === 0) timeline.advanceTo((timeline.now + 300_000) as Instant);
  }
  const { groups, groupsOmitted } = host.topicMetrics();
  expect([groups.length, groupsOmitted]).toEqual([2000, 100]);
});

test("a group without members is idle since the last one left, not since the last record", () => {
  const { host, answers, timeline } = runAlone({});
  let requests = 0;
  const ask = (request: GroupRequest) => {
    const requestId = ++requests as RequestId;
    host.offer({ kind: "group-member", requestId, request });
    timeline.advanceTo((timeline.now + 500_000) as Instant);
    return answers.find((answer) => answer.requestId === requestId);
  };
  const member = { group: "g", member: "m", instance: null };
  const timeouts = { sessionTimeoutMs: 1_000_000, rebalanceTimeoutMs: 0 };
  expect(ask({ kind: "join", ...member, ...timeouts, topics: ["default"] })).toMatchObject({
    answer: { kind: "assigned" },
  });
  timeline.advanceTo(600_000_000 as Instant);
  ask({ kind: "leave", ...member });
  host.offer({ kind: "read-groups", requestId: 99 as RequestId, names: ["g"] });
  timeline.advanceTo((timeline.now + 500_000) as Instant);
  const read = answers.find(({ requestId }) => requestId === 99);
  expect(read).toMatchObject({ groups: [{ name: "g", generation: 2, members: [] }] });
  const [group] = read?.kind === "groups" ? read.groups : [];
  expect(group?.timestamp).toBeGreaterThanOrEqual(600_000);
});
