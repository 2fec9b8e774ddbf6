// The requests of a Kafka tool, by subject. They change only the tool's own topics, group and
// transactional id, but read those of other programs too, and abort their transactions.

import {
  DescribeCluster,
  DescribeTopicPartitions,
  Metadata,
} from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import * as groups from "../../../src/api/kafka/protocol/group-apis.ts";
import * as records from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  type Api,
  type DecodedOf,
  type GivenOf,
  NO_UUID,
} from "../../../src/api/kafka/protocol/schema.ts";
import * as topics from "../../../src/api/kafka/protocol/topic-apis.ts";
import * as transactions from "../../../src/api/kafka/protocol/transaction-apis.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { encodeTopicLists } from "../../../src/core/entries/consumer-protocol.ts";
import type { ProgramSend } from "../send.ts";

/** What a tool knows when it makes a request. Much of it may be out of date. */
export interface Tool {
  readonly prng: Prng;
  /** Of its group and its transactional id, and of the topic that it changes. */
  readonly name: string;
  /** The topic, group and transactional id that it reads. */
  readonly reads: { topic: string; group: string; id: string };
  topicId: string;
  leaderEpoch: number;
  producer: { producerId: number; producerEpoch: number };
  /** Aborts the open transaction that it has seen last. */
  marker: NonNullable<GivenOf<typeof transactions.WriteTxnMarkers.request>["markers"]>[number];
  newSend(partition: number): ProgramSend;
}

/** Sends a request in the version that was drawn. Null: no response came. */
type Sender<Of extends Api> = (
  request: GivenOf<Of["request"]>,
) => Promise<DecodedOf<Of["response"]> | null>;

export interface ToolStep<Of extends Api = Api> {
  readonly api: Of;
  run(tool: Tool, send: Sender<Of>, version: number): Promise<unknown>;
}

export interface ToolSubject {
  readonly changes: readonly ToolStep[];
  readonly reads: readonly ToolStep[];
}

function step<Of extends Api>(api: Of, run: ToolStep<Of>["run"]): ToolStep {
  return { api, run };
}

const TOPIC = 2;
const SETTING = "segment.ms";
const NOT_STORED: readonly number[] = [ERROR.notLeaderOrFollower, ERROR.notEnoughReplicas];

/** The second one may not exist. */
const partitionOf = ({ prng }: Tool): number => prng.pick([0, 0, 0, 1]);
const configsOf = ({ prng }: Tool) => [{ name: SETTING, value: `${600_000 + prng.below(1000)}` }];
const resourcesOf = (tool: Tool) => [
  { resourceType: TOPIC, resourceName: tool.name, configs: configsOf(tool) },
];
const offsetsOf = (tool: Tool) => {
  const partitions = [
    { partitionIndex: partitionOf(tool), committedOffset: tool.prng.below(1000) },
  ];
  return [{ name: tool.name, partitions }];
};
const senderOf = ({ name, producer }: Tool) => ({
  transactionalId: name,
  groupId: name,
  ...producer,
});

export const CREATE_TOPIC: ToolStep = step(topics.CreateTopics, (tool, send) => {
  const topic = { name: tool.name, numPartitions: 1, replicationFactor: -1 };
  return send({ topics: [{ ...topic, configs: configsOf(tool) }] });
});

const PRODUCE = step(records.Produce, async (tool, send) => {
  const batch = tool.newSend(partitionOf(tool));
  const partitionData = [{ index: batch.partition, records: batch.kafkaBatch({}) }];
  const topicData = [{ name: tool.name, partitionData }];
  const response = await send({ acks: -1, timeoutMs: 1000, topicData });
  const result = response?.responses[0]?.partitionResponses[0];
  // Some clients take any offset for an acknowledgement.
  if (result !== undefined && result.baseOffset >= 0) batch.acknowledged(result.baseOffset);
  else batch.failed(NOT_STORED.includes(result?.errorCode ?? -1) ? "fail" : "unknown");
});

export const INIT_PRODUCER: ToolStep = step(records.InitProducerId, async (tool, send) => {
  const own = tool.prng.chance(1, 2) && tool.producer;
  const next = await send({ transactionalId: tool.name, transactionTimeoutMs: 400, ...own });
  if (next?.errorCode === ERROR.none) tool.producer = next;
});

const TOPICS: ToolSubject = {
  changes: [
    CREATE_TOPIC,
    CREATE_TOPIC,
    step(topics.CreatePartitions, ({ name, prng }, send) =>
      send({ topics: [{ name, count: prng.between(2, 4), assignments: null }] }),
    ),
    step(topics.DeleteTopics, ({ name, topicId, prng }, send) => {
      const isById = topicId !== NO_UUID && prng.chance(2, 3);
      return send({ topicNames: [name], topics: [isById ? { topicId } : { name }] });
    }),
    step(topics.AlterConfigs, (tool, send) => send({ resources: resourcesOf(tool) })),
    step(topics.IncrementalAlterConfigs, (tool, send) => send({ resources: resourcesOf(tool) })),
  ],
  reads: [
    step(Metadata, async (tool, send, version) => {
      const isForAll = version > 0 && tool.prng.chance(1, 2);
      const response = await send({ topics: isForAll ? null : [{ name: tool.name }] });
      const own = response?.topics.find(({ name }) => name === tool.name);
      if (own !== undefined && own.topicId !== NO_UUID) tool.topicId = own.topicId;
    }),
    step(DescribeTopicPartitions, async (tool, send) => {
      const [own] = (await send({ topics: [{ name: tool.name }] }))?.topics ?? [];
      if (own?.errorCode !== ERROR.none) return;
      tool.topicId = own.topicId;
      tool.leaderEpoch = own.partitions[0]?.leaderEpoch ?? -1;
    }),
    step(topics.DescribeConfigs, ({ name: resourceName }, send) =>
      send({ resources: [{ resourceType: TOPIC, resourceName, configurationKeys: [SETTING] }] }),
    ),
    step(DescribeCluster, (_, send) => send({})),
  ],
};

const RECORDS: ToolSubject = {
  changes: [
    PRODUCE,
    PRODUCE,
    step(records.DeleteRecords, (tool, send) => {
      const offset = tool.prng.between(-1, 6);
      const partitions = [{ partitionIndex: partitionOf(tool), offset }];
      return send({ topics: [{ name: tool.name, partitions }] });
    }),
  ],
  reads: [
    step(records.ListOffsets, (tool, send, version) => {
      const { prng, reads } = tool;
      // The latest and the earliest offset, the highest time, and a time of simulated records.
      const timestamp = prng.pick([-1, -1, -2, version < 7 ? 0 : -3, 1000 + prng.below(200)]);
      const partitions = [{ partitionIndex: partitionOf(tool), timestamp }];
      const asked = [{ name: reads.topic, partitions }];
      return send({ replicaId: -1, isolationLevel: prng.below(2), topics: asked });
    }),
    step(records.OffsetForLeaderEpoch, (tool, send) => {
      const currentLeaderEpoch = tool.prng.pick([-1, -1, tool.leaderEpoch]);
      const leaderEpoch = Math.max(1, tool.leaderEpoch + tool.prng.between(-1, 1));
      const partitions = [{ partition: partitionOf(tool), currentLeaderEpoch, leaderEpoch }];
      return send({ topics: [{ topic: tool.reads.topic, partitions }] });
    }),
    step(records.Fetch, (tool, send) => {
      const { name: topic, topicId, prng } = tool;
      const partitions = [{ partition: partitionOf(tool), fetchOffset: prng.below(8) }];
      // The id of no topic is that of the default topic, but for its cluster.
      const asked = topicId === NO_UUID ? [] : [{ topic, topicId, partitions }];
      return send({ maxWaitMs: prng.pick([0, 50]), minBytes: 1, topics: asked });
    }),
  ],
};

const COMMIT = step(groups.OffsetCommit, (tool, send) =>
  send({ groupId: tool.name, topics: offsetsOf(tool) }),
);

const FETCH_OFFSETS = step(groups.OffsetFetch, (tool, send) => {
  const asked = [{ name: tool.reads.topic, partitionIndexes: [0, 1] }];
  const group = { groupId: tool.reads.group, topics: asked };
  return send({ ...group, groups: [group], requireStable: tool.prng.chance(1, 2) });
});

const GROUPS: ToolSubject = {
  changes: [
    COMMIT,
    COMMIT,
    step(groups.OffsetDelete, (tool, send) =>
      send({ groupId: tool.name, topics: offsetsOf(tool) }),
    ),
    step(groups.DeleteGroups, ({ name }, send) => send({ groupsNames: [name] })),
    // This member never returns. From version 4 on it only gets an id.
    step(groups.JoinGroup, ({ name }, send) => {
      const metadata = encodeTopicLists("subscription", new Map([[name, []]]));
      const terms = { sessionTimeoutMs: 1000, rebalanceTimeoutMs: 100, protocolType: "consumer" };
      return send({ groupId: name, ...terms, protocols: [{ name: "range", metadata }] });
    }),
  ],
  reads: [
    FETCH_OFFSETS,
    step(groups.DescribeGroups, ({ reads }, send) => send({ groups: [reads.group] })),
    step(groups.ListGroups, async ({ reads, prng }, send) => {
      const listed = (await send({}))?.groups ?? [];
      if (listed.length > 0) reads.group = prng.pick(listed).groupId;
    }),
    step(groups.FindCoordinator, ({ name: key, prng }, send) =>
      send({ key, coordinatorKeys: [key], keyType: prng.below(2) }),
    ),
  ],
};

const ADD_OFFSETS = step(transactions.AddOffsetsToTxn, (tool, send) => send(senderOf(tool)));

const TRANSACTIONS: ToolSubject = {
  changes: [
    INIT_PRODUCER,
    step(transactions.AddPartitionsToTxn, (tool, send) => {
      const [sender, added] = [
        senderOf(tool),
        [{ name: tool.name, partitions: [partitionOf(tool)] }],
      ];
      return send({
        transactions: [{ ...sender, topics: added, verifyOnly: tool.prng.chance(1, 3) }],
        v3AndBelowTransactionalId: sender.transactionalId,
        v3AndBelowProducerId: sender.producerId,
        v3AndBelowProducerEpoch: sender.producerEpoch,
        v3AndBelowTopics: added,
      });
    }),
    ADD_OFFSETS,
    step(transactions.TxnOffsetCommit, (tool, send) =>
      send({ ...senderOf(tool), topics: offsetsOf(tool) }),
    ),
    step(transactions.EndTxn, async (tool, send) => {
      const next = await send({ ...senderOf(tool), committed: tool.prng.chance(2, 3) });
      if (next?.errorCode === ERROR.none && next.producerId >= 0) tool.producer = next;
    }),
    step(transactions.WriteTxnMarkers, ({ marker }, send) => send({ markers: [marker] })),
  ],
  reads: [
    FETCH_OFFSETS,
    step(transactions.DescribeTransactions, async (tool, send) => {
      const [found] = (await send({ transactionalIds: [tool.reads.id] }))?.transactionStates ?? [];
      const open = found?.topics.map(({ topic, partitions }) => {
        return { name: topic, partitionIndexes: partitions };
      });
      if (open?.length) tool.marker = { ...found, topics: open };
    }),
    step(transactions.ListTransactions, async ({ reads, prng }, send) => {
      const listed = (await send({}))?.transactionStates ?? [];
      if (listed.length > 0) reads.id = prng.pick(listed).transactionalId;
    }),
    step(transactions.DescribeProducers, ({ reads }, send) =>
      send({ topics: [{ name: reads.topic, partitionIndexes: [0, 1] }] }),
    ),
  ],
};

export const SUBJECTS: readonly ToolSubject[] = [TOPICS, RECORDS, GROUPS, TRANSACTIONS];

/** In this order, these change something that most reads show. */
export const VISIBLE_CHANGES: readonly ToolStep[] = [CREATE_TOPIC, COMMIT, PRODUCE, INIT_PRODUCER];

/** In this order, these are the commits of a member that its group does not have. Nothing else is wrong. */
export const ZOMBIE_COMMITS: readonly ToolStep[] = [
  INIT_PRODUCER,
  ADD_OFFSETS,
  step(transactions.TxnOffsetCommit, (tool, send) =>
    send({ ...senderOf(tool), memberId: "zombie", generationId: 1, topics: offsetsOf(tool) }),
  ),
  step(groups.OffsetCommit, (tool, send) =>
    send({
      groupId: tool.name,
      memberId: "zombie",
      generationIdOrMemberEpoch: 1,
      topics: offsetsOf(tool),
    }),
  ),
];
