// The handlers of Kafka's group APIs with a real node in virtual time. Requests and responses pass
// through the codecs.

import { expect, test } from "vitest";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import * as APIS from "../../../src/api/kafka/protocol/group-apis.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { decodeTopicLists, encodeTopicLists } from "../../../src/core/entries/consumer-protocol.ts";
import {
  decodeGroupChange,
  encodeGroupChange,
  type GroupChange,
} from "../../../src/core/entries/groups.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";

const root = new Caller("root");
const SHARE = new Map([["wages", [0, 1]]]);
const metadata = encodeTopicLists("subscription", SHARE);
const assignment = encodeTopicLists("assignment", SHARE);
const TERMS = {
  groupId: "g",
  sessionTimeoutMs: 10_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata }],
};

async function start() {
  const { service, run } = loneService(["group/g", "topic/open"]);
  for (const name of ["open", "wages"])
    await run(service.topics.create(root, { name, partitions: 2, settings: {} }));
  const ask = directClient(service, run);
  /** A static member that has its assignment. */
  const enter = async () => {
    const { memberId, generationId } = await ask(APIS.JoinGroup, {
      ...TERMS,
      groupInstanceId: "one",
    });
    const me = {
      groupId: "g",
      groupInstanceId: "one",
      memberId,
      generationId,
      generationIdOrMemberEpoch: generationId,
    };
    await ask(APIS.SyncGroup, { ...me, assignments: [{ memberId, assignment }] }, { version: 4 });
    return me;
  };
  const commit = async (
    by: object,
    name: string,
    partitions: readonly object[] = [{}],
    subject = "root",
  ) => {
    const { topics } = await ask(
      APIS.OffsetCommit,
      { groupId: "g", ...by, topics: [{ name, partitions }] },
      { subject },
    );
    return topics[0]?.partitions.map(({ errorCode }) => errorCode);
  };
  const fetch = async (subject = "root") =>
    (await ask(APIS.OffsetFetch, { groups: [{ groupId: "g", topics: null }] }, { subject }))
      .groups[0]?.topics;
  const describe = async (subject = "root") =>
    (await ask(APIS.DescribeGroups, { groups: ["g"] }, { subject })).groups[0];
  /** A heartbeat of the consumer protocol. Epoch 0 joins. */
  const beat = (memberId: string, memberEpoch: number, fields: object = {}, subject = "root") => {
    const terms = memberEpoch === 0 && {
      rebalanceTimeoutMs: 9000,
      subscribedTopicNames: ["wages"],
      topicPartitions: [],
    };
    return ask(
      APIS.ConsumerGroupHeartbeat,
      { groupId: "g", memberId, memberEpoch, ...terms, ...fields },
      { subject },
    );
  };
  const describeConsumers = async (subject = "root") =>
    (await ask(APIS.ConsumerGroupDescribe, { groupIds: ["g"] }, { subject })).groups[0];
  return { service, run, ask, enter, beat, describeConsumers, commit, fetch, describe };
}

test("both APIs show a classic group, from its first member to its deletion", async () => {
  const { service, run, ask, enter, describe } = await start();
  const me = await enter();
  expect(await describe()).toMatchObject({
    groupState: "Stable",
    protocolData: "range",
    members: [{ clientId: "app", clientHost: "/127.0.0.1", memberAssignment: assignment }],
  });
  expect(
    await run(
      service.groups.list(root, {
        name: "g",
        consistency: "local",
        from: null,
        fromPartition: null,
        withProgress: false,
      }),
    ),
  ).toMatchObject({
    groups: [
      { topics: ["wages"], members: [{ id: me.memberId, partitions: [{ id: 3 }, { id: 4 }] }] },
    ],
  });
  const remove = async () =>
    (await ask(APIS.DeleteGroups, { groupsNames: ["g"] })).results[0]?.errorCode;
  expect(await remove()).toBe(ERROR.nonEmptyGroup);
  await ask(APIS.LeaveGroup, { groupId: "g", members: [{ groupInstanceId: "one" }] });
  expect((await ask(APIS.ListGroups, { statesFilter: ["EMPTY"] })).groups).toMatchObject([
    { groupId: "g", protocolType: "consumer" },
  ]);
  expect([await remove(), await remove()]).toEqual([0, ERROR.groupIdNotFound]);
  expect(await describe()).toMatchObject({ groupState: "Dead" });
});

test("Kafka's tools see the partitions of Cairn's consumers, which Kafka's cannot join", async () => {
  const { service, run, ask, describe } = await start();
  const me = { group: "g", member: "m", instance: "" };
  await run(
    service.groups.join(root, {
      ...me,
      topics: ["wages"],
      sessionTimeoutMs: 9000,
      rebalanceTimeoutMs: 9000,
    }),
  );
  const share = async () =>
    decodeTopicLists(
      "assignment",
      (await describe())?.members[0]?.memberAssignment ?? new Uint8Array(),
    );
  await expect.poll(share, { interval: 1 }).toEqual(SHARE);
  expect((await ask(APIS.JoinGroup, TERMS)).errorCode).toBe(ERROR.inconsistentGroupProtocol);
});

test("a negative offset is stored for Kafka's clients, and is none for Cairn's", async () => {
  const { service, run, commit, fetch } = await start();
  const partitions = [
    { committedOffset: -2, committedMetadata: "reset" },
    { partitionIndex: 1, committedOffset: 4 },
  ];
  expect(await commit({}, "wages", partitions)).toEqual([0, 0]);
  expect(await fetch()).toMatchObject([
    { partitions: [{ committedOffset: -2, metadata: "reset" }, { committedOffset: 4 }] },
  ]);
  const listed = await run(
    service.groups.list(root, {
      name: "g",
      consistency: "local",
      from: null,
      fromPartition: null,
      withProgress: false,
    }),
  );
  expect(listed).toMatchObject({ groups: [{ offsets: [{ partition: 1, offset: 4 }] }] });
  const offsets = [
    { partition: 1, offset: 0, metadata: "", negative: -2 },
    { partition: 2, offset: 4, metadata: "", leaderEpoch: 3 },
  ];
  const change = { kind: "commit", group: "g", by: null, offsets } as unknown as GroupChange;
  expect(decodeGroupChange(encodeGroupChange(change))).toEqual(change);
});

test("the group with the empty name has offsets, but no members", async () => {
  const { ask, commit } = await start();
  expect(await commit({ groupId: "" }, "wages", [{ committedOffset: 3 }])).toEqual([0]);
  const { groups } = await ask(APIS.OffsetFetch, { groups: [{ groupId: "", topics: null }] });
  expect(groups).toMatchObject([
    { groupId: "", topics: [{ partitions: [{ committedOffset: 3 }] }] },
  ]);
  expect((await ask(APIS.ListGroups, {})).groups).toMatchObject([{ groupId: "" }]);
  expect((await ask(APIS.JoinGroup, { groupId: "" })).errorCode).toBe(ERROR.invalidGroupId);
  expect((await ask(APIS.DeleteGroups, { groupsNames: [""] })).results).toEqual([
    { groupId: "", errorCode: 0 },
  ]);
});

test("while partitions are assigned, a commit of an ended generation is told that it has ended", async () => {
  const { ask, enter, commit, describe } = await start();
  const me = await enter();
  const { generationId } = await ask(APIS.JoinGroup, { ...TERMS, ...me });
  expect(await describe()).toMatchObject({ groupState: "CompletingRebalance" });
  expect(await commit(me, "wages")).toEqual([ERROR.illegalGeneration]);
  expect(await commit({ ...me, generationIdOrMemberEpoch: generationId }, "wages")).toEqual([
    ERROR.rebalanceInProgress,
  ]);
});

test("a restarted static member does not assign, and fences the commits of its predecessor", async () => {
  const { ask, enter, commit } = await start();
  const stranger = { memberId: "m", generationIdOrMemberEpoch: 1 };
  expect(await commit(stranger, "wages")).toEqual([ERROR.groupIdNotFound]);
  const former = await enter();
  const restart = (version: number) =>
    ask(APIS.JoinGroup, { ...TERMS, groupInstanceId: "one" }, { version });
  expect(await restart(5)).toMatchObject({ generationId: 1, leader: former.memberId, members: [] });
  expect(await restart(9)).toMatchObject({ generationId: 1, skipAssignment: true });
  expect(await commit(former, "wages")).toEqual([ERROR.fencedInstanceId]);
  expect(await commit({}, "wages")).toEqual([ERROR.unknownMemberId]);
});

test("each offset has its own result, and can be deleted unless a member has its topic", async () => {
  const { ask, enter, commit, fetch } = await start();
  const me = await enter();
  const stored = { partitionIndex: 0, committedOffset: 7, committedLeaderEpoch: 0 };
  const wrong = [{ partitionIndex: 1, committedMetadata: "x".repeat(5000) }, { partitionIndex: 2 }];
  expect(await commit(me, "wages", [stored, ...wrong])).toEqual([
    0,
    ERROR.offsetMetadataTooLarge,
    ERROR.unknownTopicOrPartition,
  ]);
  await commit(me, "open");
  const topics = ["open", "wages"].map((name) => ({ name, partitions: [{}] }));
  const deleted = await ask(APIS.OffsetDelete, { groupId: "g", topics });
  expect(deleted.topics.map(({ partitions }) => partitions[0]?.errorCode)).toEqual([
    0,
    ERROR.groupSubscribedToTopic,
  ]);
  expect(await fetch()).toMatchObject([{ name: "wages", partitions: [stored] }]);
  await commit(me, "wages", [{ committedOffset: -1 }]);
  expect(await fetch()).toMatchObject([{ name: "wages", partitions: [{ committedOffset: -1 }] }]);
});

test("a client needs rights for the group and for each topic", async () => {
  const { ask, enter, commit, fetch, describe } = await start();
  const me = await enter();
  await commit(me, "wages");
  expect(await commit({ groupId: "h" }, "open")).toEqual([0]);
  expect(await commit({ groupId: "h" }, "open", [{}], "clerk")).toEqual([
    ERROR.groupAuthorizationFailed,
  ]);
  for (const name of ["wages", "missing"])
    expect(await commit(me, name, [{}], "clerk")).toEqual([ERROR.topicAuthorizationFailed]);
  expect(await fetch("clerk")).toEqual([]);
  expect((await describe("clerk"))?.members[0]?.memberMetadata).toHaveLength(0);
  expect((await ask(APIS.ListGroups, {}, { subject: "clerk" })).groups).toMatchObject([
    { groupId: "g" },
  ]);
});

test.each([
  [{ groupId: "" }, ERROR.invalidGroupId],
  [{ sessionTimeoutMs: 1 }, ERROR.invalidSessionTimeout],
  [{ protocols: [] }, ERROR.inconsistentGroupProtocol],
  [{ protocols: [{ name: "" }] }, ERROR.invalidRequest],
  [{ memberId: "stranger" }, ERROR.unknownMemberId],
  [
    { protocols: [{ name: "range", metadata: new Uint8Array(5 << 20) }] },
    ERROR.groupMaxSizeReached,
  ],
])("a wrong join is refused, and the group stays usable (%#)", async (wrong, errorCode) => {
  const { ask, enter } = await start();
  expect(await ask(APIS.JoinGroup, { ...TERMS, ...wrong }, { version: 3 })).toMatchObject({
    errorCode,
  });
  expect(await enter()).toMatchObject({ generationId: 1 });
});

test("the entries of feature level 1 are read as they were written, and not if cut off", () => {
  const classic = { clientId: "app", host: "/::1", protocols: TERMS.protocols, assignment };
  const member = {
    id: "m",
    instance: null,
    sessionTimeoutMs: 1,
    rebalanceTimeoutMs: 2,
    since: 1,
    topics: ["a"],
    partitions: [3],
    classic,
  };
  const offset = { partition: 1, offset: 2, metadata: "" };
  const changes = [
    {
      kind: "generation",
      generation: { number: 1, protocol: { type: "t", name: "n" }, members: [member] },
    },
    {
      kind: "generation",
      generation: { number: 2, protocol: null, members: [], former: { type: "t", topics: ["a"] } },
    },
    { kind: "commit", by: null, offsets: [offset, { ...offset, leaderEpoch: 0 }] },
    { kind: "delete-offsets", partitions: [4, 1] },
  ].map((change) => ({ group: "g", ...change }) as unknown as GroupChange);
  for (const change of changes) {
    const bytes = encodeGroupChange(change);
    expect(decodeGroupChange(bytes)).toEqual(change);
    for (const end of bytes.keys()) expect(decodeGroupChange(bytes.subarray(0, end))).toBeNull();
  }
});

test("the consumer protocol moves a partition, and refuses only that one in a later commit", async () => {
  const { ask, beat, commit, describeConsumers } = await start();
  const first = await beat("a", 0);
  expect(first.assignment?.topicPartitions).toMatchObject([{ partitions: [0, 1] }]);
  expect((await beat("b", 0)).assignment).toEqual({ topicPartitions: [] });
  expect(await describeConsumers()).toMatchObject({
    groupState: "Reconciling",
    members: [0, 1].map((each) => ({
      clientId: "app",
      targetAssignment: { topicPartitions: [{ topicName: "wages", partitions: [each] }] },
    })),
  });
  const { memberEpoch, assignment } = await beat("a", first.memberEpoch);
  const by = { memberId: "a", generationIdOrMemberEpoch: first.memberEpoch };
  const both = [{ partitionIndex: 0 }, { partitionIndex: 1 }];
  expect(await commit(by, "wages", both)).toEqual([ERROR.none, ERROR.none]);
  await beat("a", memberEpoch, { ...assignment });
  expect(await commit(by, "wages", both)).toEqual([ERROR.none, ERROR.staleMemberEpoch]);
  expect((await ask(APIS.ListGroups, { typesFilter: ["Consumer"] })).groups).toMatchObject([
    { groupState: "Stable" },
  ]);
  expect((await ask(APIS.JoinGroup, TERMS)).errorCode).toBe(ERROR.inconsistentGroupProtocol);
  expect((await beat("a", 99)).errorCode).toBe(ERROR.fencedMemberEpoch);
  expect((await beat("a", -1)).memberEpoch).toBe(-1);
  expect(await commit(by, "wages")).toEqual([ERROR.unknownMemberId]);
});

test("the consumer protocol refuses bad terms", async () => {
  const { beat } = await start();
  await beat("holder", 0, { instanceId: "one" });
  for (const [fields, code] of [
    [{ instanceId: "one" }, ERROR.unreleasedInstanceId],
    [{ serverAssignor: "sticky" }, ERROR.unsupportedAssignor],
    [{ subscribedTopicRegex: "(" }, ERROR.invalidRegularExpression],
    [{ subscribedTopicRegex: "(abcdef){1000}" }, ERROR.invalidRegularExpression],
    [{ subscribedTopicNames: null }, ERROR.invalidRequest],
    [{ subscribedTopicNames: [""] }, ERROR.invalidRequest],
    [{ memberId: "" }, ERROR.invalidRequest],
  ] as const)
    expect((await beat("a", 0, fields)).errorCode, JSON.stringify(fields)).toBe(code);
});

test("a pattern follows topics that come and go, over several pages", async () => {
  const { service, run, beat } = await start();
  const create = (name: string, partitions = 1) =>
    run(service.topics.create(root, { name, partitions, settings: {} }));
  // A matcher that backtracks would never finish these names.
  for (const end of "987654321") await create("a".repeat(200) + end, 1000);
  await create("aa");
  let last = await beat("m", 0, { subscribedTopicNames: [], subscribedTopicRegex: "(a+)+" });
  const shareAfter = async (fields = {}) => {
    last = await beat("m", last.memberEpoch, fields);
    return last.assignment?.topicPartitions.map(({ partitions }) => partitions.length);
  };
  await create("aaa", 3);
  expect(await shareAfter()).toEqual([1, 3]);
  await run(service.topics.delete(root, "aa"));
  expect(await shareAfter()).toEqual([3]);
  await create("aa", 4);
  expect(await shareAfter({ subscribedTopicNames: ["open"] })).toEqual([2, 3, 4]);
  expect(await shareAfter({ subscribedTopicRegex: "" })).toEqual([2]);
  const all = await run(service.topics.read(root, null));
  expect(isFault(all) || all.map(({ name }) => name.at(-1)).join("")).toBe("aa123456789tns");
});

test("neither a name, a pattern nor another member's id reaches a forbidden topic", async () => {
  const { beat, describeConsumers } = await start();
  const { memberEpoch } = await beat("a", 0, { subscribedTopicRegex: "wages.*" });
  expect((await beat("b", 0, {}, "guest")).errorCode).toBe(ERROR.topicAuthorizationFailed);
  expect((await beat("a", memberEpoch, {}, "guest")).errorCode).toBe(
    ERROR.topicAuthorizationFailed,
  );
  await beat("b", 0, { subscribedTopicNames: [], subscribedTopicRegex: ".*" }, "guest");
  expect((await describeConsumers())?.members[1]?.targetAssignment.topicPartitions).toMatchObject([
    { topicName: "open" },
  ]);
  expect(JSON.stringify(await describeConsumers("guest"))).not.toContain("wages");
});
