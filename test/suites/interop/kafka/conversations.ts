// The requests of the oracle test, ordinary and wrong ones. They state no expected answers.

import * as cluster from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import * as group from "../../../../src/api/kafka/protocol/group-apis.ts";
import * as operator from "../../../../src/api/kafka/protocol/operator-apis.ts";
import * as record from "../../../../src/api/kafka/protocol/record-apis.ts";
import * as topic from "../../../../src/api/kafka/protocol/topic-apis.ts";
import {
  encodeKafkaBody,
  type KafkaHead,
  kafkaPrefix,
} from "../../../../src/core/entries/kafka-batch.ts";
import { errorsIn } from "../../../api/kafka/raw-client.ts";
import { until } from "../../../until.ts";
import type { Transcript } from "./transcript.ts";

const TIME = Date.now() - 60_000;
const timeoutMs = 20_000;
const TOPIC_RESOURCE = 2;

export const newTopic = (name: string, more = {}) => ({
  name,
  numPartitions: 2,
  replicationFactor: -1,
  ...more,
});
const setting = (name: string, value: string | null, configOperation = 0) => ({
  configs: [{ name, value, configOperation }],
});

/** One record for each time. */
export function batch(times: number[], head: Partial<KafkaHead> = {}, more = {}): Buffer {
  const records = times.map((timestampDelta, offsetDelta) => {
    return {
      offsetDelta,
      timestampDelta,
      key: null,
      value: Buffer.from("v"),
      headers: [],
      ...more,
    };
  });
  const body = encodeKafkaBody(records, TIME, head);
  return Buffer.concat([kafkaPrefix(body, 0, -1), body]);
}

export function produced(name: string, records: Uint8Array | null, index = 0) {
  return { acks: -1, timeoutMs, topicData: [{ name, partitionData: [{ index, records }] }] };
}

export function fetched(name: string, more = {}) {
  return { topics: [{ topic: name, partitions: [{ partitionMaxBytes: 100_000, ...more }] }] };
}

export function listed(name: string, timestamp: number, more = {}) {
  return { replicaId: -1, topics: [{ name, partitions: [{ timestamp, ...more }] }] };
}

async function createTopics(t: Transcript): Promise<void> {
  // Later versions also list every setting that the broker has.
  const create = (label: string, topics: object[], validateOnly = false) =>
    t.ask(label, topic.CreateTopics, { topics, validateOnly }, 4);
  await create("ordinary", [
    ...["log", "wrong", "sequences", "settings", "a.b"].map((name) => newTopic(name)),
    newTopic("compacted", setting("cleanup.policy", "compact")),
    newTopic("stamped", setting("message.timestamp.type", "LogAppendTime")),
    newTopic("small", setting("max.message.bytes", "200")),
  ]);
  for (const name of ["log", "LOG", "a_b", "", ".", "..", "a b", "ä", "-a", ".a", "__a"])
    await create(`the name "${name}"`, [newTopic(name)]);
  for (const length of [249, 250])
    await create(`${length} letters`, [newTopic("x".repeat(length))]);
  await create("twice", [newTopic("twice"), newTopic("twice")]);
  await create("only validated", [newTopic("absent"), newTopic("log")], true);
  await create("wrong", [
    newTopic("no-partitions", { numPartitions: 0 }),
    newTopic("no-replicas", { replicationFactor: 0 }),
    newTopic("nine-replicas", { replicationFactor: 9 }),
    newTopic("count-and-assignment", { assignments: [{ brokerIds: [0] }] }),
    newTopic("unknown-setting", setting("colour", "red")),
    newTopic("null-setting", setting("retention.ms", null)),
    newTopic("no-number", setting("retention.ms", "soon")),
  ]);
  for (const [name, count] of [
    ["a.b", 2],
    ["a.b", 1],
    ["a.b", 3],
    ["absent", 3],
  ] as const)
    await t.ask(`${name} to ${count}`, topic.CreatePartitions, {
      timeoutMs,
      topics: [{ name, count, assignments: null }],
    });
  await until(async () => {
    const known = await t.ask(null, cluster.Metadata, { topics: [{ name: "a.b" }] });
    return known?.topics[0]?.partitions.length === 3;
  });
  await t.settle();
}

async function describeCluster(t: Transcript): Promise<void> {
  const topics = ["a.b", "absent", "a b"].map((name) => ({ name }));
  await t.askAllVersions("ordinary", cluster.Metadata, { topics });
  await t.ask("no topics", cluster.Metadata, { topics: [] });
  await t.askAllVersions("ordinary", cluster.DescribeCluster, {});
  await t.ask("controllers", cluster.DescribeCluster, { endpointType: 2 });
  await t.ask("a wrong name", cluster.ApiVersions, { clientSoftwareName: "a b" });
  await t.ask("without SASL", cluster.SaslHandshake, { mechanism: "PLAIN" });
}

async function operate(t: Transcript): Promise<void> {
  const names = ["a.b", "absent", "a b", "log"].map((name) => ({ name }));
  const pages = {
    ordinary: {},
    "a short page": { responsePartitionLimit: 2 },
    "a later page": { cursor: { topicName: "a.b", partitionIndex: 2 } },
    "a wrong cursor": { cursor: { topicName: "other" } },
  };
  for (const [label, page] of Object.entries(pages))
    await t.ask(label, cluster.DescribeTopicPartitions, { topics: names, ...page });
  const topics = ["log", "absent"].map((name) => ({ name, topic: name, partitions: [0, 9] }));
  await t.askAllVersions("ordinary", operator.DescribeLogDirs, { topics });
  await t.ask("another directory", operator.AlterReplicaLogDirs, {
    dirs: [
      { path: "/absent", topics: topics.slice(0, 1).map((each) => ({ ...each, partitions: [0] })) },
    ],
  });
  await t.askAllVersions("ordinary", operator.ElectLeaders, { topicPartitions: topics });
  await t.ask("ordinary", operator.ListPartitionReassignments, {});
  const partitions = [{}, { partitionIndex: 1, replicas: [77] }, { partitionIndex: 9 }];
  await t.ask("ordinary", operator.AlterPartitionReassignments, {
    topics: [{ name: "log", partitions }],
  });
  await t.ask("another log", operator.DescribeQuorum, {
    topics: [{ topicName: "log", partitions: [{}] }],
  });
  await t.askAllVersions("ordinary", operator.DescribeClientQuotas, {});
  for (const users of [null, [{ name: "absent" }]])
    await t.ask(users ? "absent" : "all", operator.DescribeUserScramCredentials, { users });
  await t.ask("ordinary", operator.ListConfigResources, {});
  const featureUpdates = [{ feature: "colour", maxVersionLevel: 1 }];
  await t.ask("unknown", operator.UpdateFeatures, { featureUpdates });
}

async function configure(t: Transcript): Promise<void> {
  const of = (more: object, resourceName = "settings") => ({
    resources: [{ resourceType: TOPIC_RESOURCE, resourceName, ...more }],
  });
  const keys = { configurationKeys: ["cleanup.policy", "retention.bytes", "segment.ms", "colour"] };
  await t.askAllVersions("ordinary", topic.DescribeConfigs, of(keys));
  const defaults = ["retention.ms", "max.message.bytes", "delete.retention.ms", "compression.type"];
  await t.ask("defaults", topic.DescribeConfigs, of({ configurationKeys: defaults }));
  for (const name of ["absent", "a b"]) await t.ask(name, topic.DescribeConfigs, of(keys, name));
  const changes = {
    set: of(setting("retention.bytes", "1000")),
    append: of(setting("cleanup.policy", "compact", 2)),
    "append to a number": of(setting("retention.ms", "1", 2)),
    "unknown setting": of(setting("colour", "red")),
    "wrong value": of(setting("cleanup.policy", "never")),
    null: of(setting("retention.ms", null)),
    absent: of(setting("retention.ms", "1"), "absent"),
  };
  for (const [label, change] of Object.entries(changes))
    await t.ask(label, topic.IncrementalAlterConfigs, change);
  await t.settle();
  await t.ask("changed", topic.DescribeConfigs, of(keys));
  await t.askAllVersions("ordinary", topic.AlterConfigs, of(setting("segment.ms", "600000")));
  await t.settle();
  await t.ask("replaced", topic.DescribeConfigs, of(keys));
}

async function produce(t: Transcript): Promise<void> {
  await t.askAllVersions("ordinary", record.Produce, produced("log", batch([0, 20, 10])));
  const requests = {
    later: produced("log", batch([30, 50, 40])),
    earlier: produced("log", batch([5])),
    stamped: produced("stamped", batch([0])),
    absent: produced("absent", batch([0])),
    "wrong name": produced("a b", batch([0])),
    "partition 9": produced("log", batch([0]), 9),
    "partition -1": produced("log", batch([0]), -1),
    "acks 2": { ...produced("wrong", batch([0])), acks: 2 },
    "acks 0, absent": { ...produced("absent", batch([0])), acks: 0 },
    "no key": produced("compacted", batch([0])),
    "too large": produced("small", batch([0], {}, { value: Buffer.alloc(300) })),
  };
  for (const [label, request] of Object.entries(requests))
    await t.ask(label, record.Produce, request);
  const batches = {
    "no bytes": Buffer.alloc(0),
    "cut off": batch([0]).subarray(0, -1),
    "two batches": Buffer.concat([batch([0]), batch([0])]),
    "wrong checksum": batch([0]).fill(1, 17, 21),
    "magic 1": batch([0]).fill(1, 16, 17),
    "wrong count": batch([0], { count: 2 }),
    "wrong last offset": batch([0], { lastOffsetDelta: 5 }),
    control: batch([0], { isControl: true }),
    "no gzip": batch([0], { compression: 1 }),
    "no sequence": batch([0], { producerId: 5, epoch: 0, sequence: -1 }),
    tomorrow: batch([86_400_000]),
  };
  for (const [label, bytes] of Object.entries(batches))
    await t.ask(label, record.Produce, produced("wrong", bytes));
}

async function produceOnce(t: Transcript): Promise<void> {
  const { producerId } = await until(async () => {
    const answer = await t.ask(null, record.InitProducerId, { transactionalId: null });
    return answer?.errorCode === 0 && answer;
  });
  await t.askAllVersions("ordinary", record.InitProducerId, { transactionalId: null });
  await t.ask("an empty id", record.InitProducerId, { transactionalId: "" });
  await t.ask("again", record.InitProducerId, {
    transactionalId: null,
    producerId,
    producerEpoch: 0,
  });
  const send = (label: string, epoch: number, sequence: number, id = producerId) =>
    t.ask(
      label,
      record.Produce,
      produced("sequences", batch([0, 0], { producerId: id, epoch, sequence })),
    );
  for (let sequence = 0; sequence < 14; sequence += 2)
    await send(`sequence ${sequence}`, 0, sequence);
  await send("the last again", 0, 12);
  await send("the fifth last again", 0, 4);
  await send("the first again", 0, 0);
  await send("an overlap", 0, 13);
  await send("a gap", 0, 20);
  await send("a new epoch, not from 0", 1, 14);
  await send("a new epoch", 1, 0);
  await send("an old epoch", 0, 14);
  // A new leader of Cairn first lets it retry.
  while (errorsIn(await send("an unknown producer, not from 0", 0, 7, 987_654)).includes(19))
    await t.settle();
}

async function read(t: Transcript): Promise<void> {
  const metadata = await t.ask(null, cluster.Metadata, { topics: [{ name: "log" }] });
  const withId = (topicId?: string) => ({
    topics: fetched("log", { fetchOffset: 19 }).topics.map((each) => ({ ...each, topicId })),
  });
  await t.askAllVersions("ordinary", record.Fetch, withId(metadata?.topics[0]?.topicId));
  await t.ask("an unknown id", record.Fetch, withId("1f".repeat(16)), 17);
  const requests = {
    "the end": fetched("log", { fetchOffset: 25 }),
    "beyond the end": fetched("log", { fetchOffset: 26 }),
    negative: fetched("log", { fetchOffset: -1 }),
    "one byte of the partition": fetched("log", { partitionMaxBytes: 1 }),
    "one byte": { ...fetched("log"), maxBytes: 1 },
    "too few bytes": { ...fetched("log"), minBytes: 50_000, maxWaitMs: 50 },
    committed: { ...fetched("log"), isolationLevel: 1 },
    "an unknown session": { ...fetched("log"), sessionId: 7, sessionEpoch: 1 },
    "a future epoch": fetched("log", { currentLeaderEpoch: 999 }),
    "partition 9": fetched("log", { partition: 9 }),
    absent: fetched("absent"),
    nothing: {},
  };
  for (const [label, request] of Object.entries(requests))
    await t.ask(label, record.Fetch, request);
  const times = {
    latest: -1,
    earliest: -2,
    largest: -3,
    "earliest local": -4,
    "latest tiered": -5,
    zero: 0,
    inside: TIME + 35,
    unordered: TIME + 5,
    future: TIME + 51,
  };
  for (const [label, time] of Object.entries(times)) {
    await t.askAllVersions(label, record.ListOffsets, listed("log", time));
    await t.ask(`${label}, empty`, record.ListOffsets, listed("log", time, { partitionIndex: 1 }));
  }
  await t.ask("absent", record.ListOffsets, listed("absent", -1));
  await t.ask("a future epoch", record.ListOffsets, listed("log", -1, { currentLeaderEpoch: 999 }));
  const current = metadata?.topics[0]?.partitions[0]?.leaderEpoch ?? 0;
  for (const [label, leaderEpoch] of Object.entries({ current, future: 999, none: -1 })) {
    const topics = ["log", "absent"].map((name) => ({
      topic: name,
      partitions: [{ leaderEpoch }],
    }));
    await t.askAllVersions(label, record.OffsetForLeaderEpoch, { topics });
  }
}

const commitOf = (name: string, more = {}) => ({
  topics: [{ name, partitions: [{ committedOffset: 3, committedMetadata: "note", ...more }] }],
});

async function commitAlone(t: Transcript): Promise<void> {
  const groupId = "alone";
  const coordinator = { key: groupId, coordinatorKeys: [groupId] };
  // Kafka creates its topic of offsets on first use.
  await until(async () => {
    await t.ask(null, group.FindCoordinator, coordinator);
    return (await t.ask(null, group.OffsetFetch, { groupId }, 7))?.errorCode === 0;
  });
  await t.askAllVersions("ordinary", group.FindCoordinator, coordinator);
  await t.askAllVersions("ordinary", group.OffsetCommit, { groupId, ...commitOf("log") });
  const commits = {
    absent: commitOf("absent"),
    "partition 9": commitOf("log", { partitionIndex: 9 }),
    "beyond the end": commitOf("small", { committedOffset: 999, committedLeaderEpoch: 0 }),
    negative: commitOf("wrong", { committedOffset: -1 }),
    "null metadata": commitOf("a.b", { committedMetadata: null }),
    "long metadata": commitOf("log", { committedMetadata: "x".repeat(4097) }),
    "a generation of no group": {
      ...commitOf("log"),
      groupId: "absent",
      generationIdOrMemberEpoch: 3,
    },
    "the empty name": { ...commitOf("log"), groupId: "" },
    "an odd name": { ...commitOf("log"), groupId: "a b/ä:*" },
  };
  for (const [label, commit] of Object.entries(commits))
    await t.ask(label, group.OffsetCommit, { groupId, ...commit });
  const topics = ["log", "absent"].map((name) => ({ name, partitionIndexes: [0, 1, 9] }));
  const groups = [groupId, "absent"].map((id) => ({ groupId: id, topics }));
  await t.askAllVersions("ordinary", group.OffsetFetch, { groupId, topics, groups });
  for (const id of [groupId, "absent"]) {
    const some = ["log", "absent"].map((name) => ({ name, partitions: [{}] }));
    await t.ask(id, group.OffsetDelete, { groupId: id, topics: some });
    await t.ask(`all of ${id}`, group.OffsetFetch, { groups: [{ groupId: id, topics: null }] });
  }
}

const JOIN = {
  groupId: "workers",
  sessionTimeoutMs: 60_000,
  rebalanceTimeoutMs: 10_000,
  protocolType: "test",
  protocols: [{ name: "first", metadata: Buffer.from("wish") }],
};

async function joinWrongly(t: Transcript): Promise<void> {
  const joins = {
    "no group": { groupId: "" },
    "a short session": { sessionTimeoutMs: 1 },
    "a long session": { sessionTimeoutMs: 2e9 },
    "no protocols": { protocols: [] },
    "another type": { protocolType: "other" },
    "another protocol": { protocols: [{ name: "other" }] },
    "an unknown member": { memberId: "stranger" },
  };
  for (const [label, join] of Object.entries(joins))
    await t.ask(label, group.JoinGroup, { ...JOIN, ...join });
}

async function actAs(
  t: Transcript,
  label: string,
  member: { generationId: number },
): Promise<void> {
  await t.ask(label, group.Heartbeat, member);
  await t.ask(label, group.OffsetCommit, {
    ...member,
    ...commitOf("log"),
    generationIdOrMemberEpoch: member.generationId,
  });
  const { memberId = "" } = member as { memberId?: string };
  await t.ask(label, group.SyncGroup, {
    protocolType: "test",
    protocolName: "first",
    assignments: [{ memberId, assignment: Buffer.from("share") }],
    ...member,
  });
}

async function join(t: Transcript, label: string, more = {}, version?: number) {
  const request = { groupInstanceId: null, ...JOIN, ...more };
  const { memberId = "", generationId = -1 } =
    (await t.ask(label, group.JoinGroup, request, version)) ?? {};
  return {
    groupId: request.groupId,
    groupInstanceId: request.groupInstanceId,
    memberId,
    generationId,
  };
}

async function rebalance(t: Transcript): Promise<void> {
  const { groupId, memberId } = await join(t, "without an id");
  const member = await join(t, "with its id", { memberId });
  await t.ask("before the assignment", group.DescribeGroups, { groups: [groupId] });
  await actAs(t, "before the assignment", member);
  await joinWrongly(t);
  const variants = {
    "a member": {},
    "a wrong generation": { generationId: member.generationId + 9 },
    "a stranger": { memberId: "stranger" },
    "an outsider": { memberId: "", generationId: -1 },
    "an unknown group": { groupId: "absent" },
    "a wrong protocol": { protocolName: "other" },
  };
  for (const [label, more] of Object.entries(variants))
    await actAs(t, label, { ...member, ...more });
  await t.askAllVersions("ordinary", group.DescribeGroups, {
    groups: [groupId, "alone", "absent"],
  });
  await t.askAllVersions("ordinary", group.ListGroups, {});
  await t.ask("stable ones", group.ListGroups, { statesFilter: ["stable"] });
  await t.ask("ordinary", group.DeleteGroups, { groupsNames: [groupId, "alone", "absent"] });

  const second = join(t, "a second member", {}, 3);
  await until(async () => (await t.ask(null, group.Heartbeat, member))?.errorCode !== 0);
  await actAs(t, "during a rebalance", member);
  await join(t, "again", { memberId });
  await t.ask("an unknown group", group.LeaveGroup, { groupId: "absent", members: [member] });
  await t.ask("ordinary", group.LeaveGroup, {
    groupId,
    members: [member, await second, { memberId: "stranger" }],
  });
  await t.ask("after all have left", group.DescribeGroups, { groups: [groupId] });
}

async function replaceStaticMember(t: Transcript): Promise<void> {
  const instance = { groupId: "static", groupInstanceId: "one" };
  const first = await join(t, "static", instance);
  await actAs(t, "static", first);
  await actAs(t, "a successor", await join(t, "a successor", instance));
  await actAs(t, "replaced", first);
  await join(t, "replaced", first);
  await t.ask("replaced", group.LeaveGroup, { ...instance, members: [first] });
  await t.ask("by instance", group.LeaveGroup, { ...instance, members: [instance] });
}

async function remove(t: Transcript): Promise<void> {
  const trim = (name: string, offset: number) =>
    t.ask(`${name} before ${offset}`, record.DeleteRecords, {
      timeoutMs,
      topics: [{ name, partitions: [{ offset }] }],
    });
  for (const offset of [22, 2, 99, -5]) await trim("log", offset);
  for (const name of ["stamped", "compacted", "absent"]) await trim(name, -1);
  for (const fetchOffset of [21, 22])
    await t.ask(`trimmed, from ${fetchOffset}`, record.Fetch, fetched("log", { fetchOffset }));
  for (const time of [-2, 0])
    await t.ask(`trimmed, ${time}`, record.ListOffsets, listed("log", time));
  await t.ask("trimmed", record.Produce, produced("log", batch([0])));
  const topics = ["log", "absent", "a b", "small", "small"].map((name) => ({ name }));
  await t.ask("ordinary", topic.DeleteTopics, { timeoutMs, topics });
  await t.settle();
  await t.ask("deleted", record.Fetch, fetched("log"));
  await t.ask("deleted", group.OffsetFetch, { groups: [{ groupId: JOIN.groupId, topics: null }] });
}

/** Later ones use the topics and records of earlier ones. */
export const CONVERSATIONS = [
  createTopics,
  describeCluster,
  operate,
  configure,
  produce,
  produceOnce,
  read,
  commitAlone,
  rebalance,
  replaceStaticMember,
  remove,
];
