// What the responses about the cluster, its topics and their records claim.

import {
  DescribeCluster,
  DescribeTopicPartitions,
  Metadata,
} from "../../../src/api/kafka/protocol/cluster-apis.ts";
import {
  DeleteRecords,
  Fetch,
  ListOffsets,
  OffsetForLeaderEpoch,
  Produce,
} from "../../../src/api/kafka/protocol/record-apis.ts";
import { type DecodedOf, type Item, NO_UUID } from "../../../src/api/kafka/protocol/schema.ts";
import {
  AlterConfigs,
  CreatePartitions,
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { KAFKA_PREFIX_BYTES, readKafkaHead } from "../../../src/core/entries/kafka-batch.ts";
import { ALWAYS, type ClaimRule, type Expectation, haveSame, rule } from "./claims.ts";
import type { CommittedView } from "./log-view.ts";

const [LATEST, EARLIEST] = [-1, -2];
/** The source of a setting that the topic has itself. */
const OF_TOPIC = 1;

type Configs = readonly { readonly name: string; readonly value: string | null }[];
type Described = Item<DecodedOf<typeof Metadata.response>["topics"]>;

function hasConfigs(at: CommittedView, topic: string, configs: Configs = []): boolean {
  const given = at.topic(topic)?.given;
  return !!given && configs.every(({ name, value }) => (given[`kafka.${name}`] ?? null) === value);
}

export function leaderIs(brokerId: number, epoch = -1): Expectation {
  return { code: 0, none: (at) => brokerId < 0 || at.isLeader(brokerId, epoch) };
}

function described({ errorCode: code, name, topicId, partitions }: Described): Expectation[] {
  const isSame = (at: CommittedView) =>
    at.topic(name)?.partitions.length === partitions.length &&
    (topicId === NO_UUID || at.topicWithId(topicId)?.name === name);
  const leaders = partitions.map(({ leaderId, leaderEpoch }) => leaderIs(leaderId, leaderEpoch));
  return [{ code, topic: name ?? "", none: isSame }, ...leaders.slice(0, 1)];
}

const altered = rule(AlterConfigs, ({ resources }, { responses }) =>
  responses.map(({ errorCode: code, resourceName: topic }, nth) => ({
    code,
    topic,
    none: (at) => hasConfigs(at, topic, resources[nth]?.configs),
  })),
);

export const TOPIC_RULES: readonly ClaimRule[] = [
  rule(Metadata, (request, { controllerId, topics }) => {
    const names = (all: readonly { name: string | null }[]) => all.map(({ name }) => name);
    const isWhole = (at: CommittedView) =>
      request.topics !== null || haveSame(names(topics), names(at.topics));
    return [leaderIs(controllerId), { code: 0, none: isWhole }, ...topics.flatMap(described)];
  }),
  rule(DescribeTopicPartitions, (_, { topics }) => topics.flatMap(described)),
  rule(DescribeCluster, (_, { errorCode: code, controllerId }) => [
    { ...leaderIs(controllerId), code },
  ]),

  rule(CreateTopics, (request, { topics }) =>
    topics.map(({ errorCode: code, name: topic }, nth) => ({
      code,
      topic,
      none: (at) =>
        at.before.topic(topic) === null &&
        at.topic(topic)?.partitions.length === request.topics[nth]?.numPartitions &&
        hasConfigs(at, topic, request.topics[nth]?.configs),
    })),
  ),
  rule(CreatePartitions, ({ topics }, { results }) =>
    results.map(({ errorCode: code, name: topic }, nth) => {
      const more = (at: CommittedView) =>
        (at.topic(topic)?.partitions.length ?? 0) - (topics[nth]?.count ?? 0);
      return {
        code,
        topic,
        none: (at) => more(at) === 0 && at.hasBeen((then) => more(then) < 0),
        invalidPartitions: (at) => more(at) >= 0,
      };
    }),
  ),
  rule(DeleteTopics, ({ topics }, { responses }) =>
    responses.map(({ errorCode: code, name, topicId }, nth) => {
      const isById = topics[nth]?.name === null;
      const isGone = (at: CommittedView) => at.topicWithId(topicId) === null;
      const none = (at: CommittedView) => at.deletes(name ?? "") && (!isById || !isGone(at.before));
      return { code, topic: name ?? "", none, unknownTopicId: isGone };
    }),
  ),
  altered,
  [IncrementalAlterConfigs, altered[1]],
  rule(DescribeConfigs, (_, { results }) =>
    results.map(({ errorCode: code, resourceName: topic, configs }) => {
      const own = configs.map(({ name, value, configSource }) => {
        return { name, value: configSource === OF_TOPIC ? value : null };
      });
      return { code, topic, none: (at) => hasConfigs(at, topic, own) };
    }),
  ),

  rule(Produce, ({ transactionalId: id, topicData }, { responses }) =>
    responses.flatMap(({ name: topic, partitionResponses }, nth) =>
      partitionResponses.map(({ errorCode: code, index: partition, baseOffset }, place) => {
        const records = topicData[nth]?.partitionData[place]?.records as Uint8Array;
        const { producerId, epoch } = readKafkaHead(records.subarray(KAFKA_PREFIX_BYTES));
        return {
          code,
          topic,
          partition,
          id,
          by: { producerId, producerEpoch: epoch },
          none: (at) => at.bounds(topic, partition).end > baseOffset,
          invalidTxnState: (at) =>
            !at.holder(id)?.partitions.includes(at.partition(topic, partition)?.id ?? -1),
          // Only the producer knows which of its earlier batches were refused.
          outOfOrderSequenceNumber: ALWAYS,
          unknownProducerId: ALWAYS,
        };
      }),
    ),
  ),
  rule(Fetch, (request, { responses }) =>
    responses.flatMap(({ topic: name, topicId, partitions }, nth) =>
      partitions.map(({ errorCode: code, partitionIndex: partition, ...told }) => {
        const topicAt = (at: CommittedView) => name || at.topicWithId(topicId)?.name;
        const bounds = (at: CommittedView) => at.bounds(topicAt(at), partition);
        const asked = request.topics[nth]?.partitions.find((each) => each.partition === partition);
        // In a session an earlier request may have named the offset. Then the consumer checks it.
        const offset = asked?.fetchOffset ?? -1;
        return {
          code,
          topic: name,
          partition,
          isLocal: true,
          none: (at) =>
            // Only clients that name a rack are sure to follow a redirect, and some drop its records.
            told.preferredReadReplica >= 0
              ? request.rackId !== "" && !told.records?.length
              : bounds(at).end === told.highWatermark &&
                bounds(at).stable === told.lastStableOffset,
          offsetOutOfRange: (at) => offset < bounds(at).start || offset > bounds(at).end,
          unknownTopicOrPartition: (at) => at.partition(topicAt(at), partition) === null,
          unknownTopicId: (at) => at.topicWithId(topicId) === null,
        };
      }),
    ),
  ),
  rule(ListOffsets, (request, { topics }) =>
    topics.flatMap(({ name: topic, partitions }, nth) =>
      partitions.map(({ errorCode: code, partitionIndex: partition, offset, timestamp }, place) => {
        const time = request.topics[nth]?.partitions[place]?.timestamp ?? 0;
        const none = (at: CommittedView) => {
          const { start, stable, end } = at.bounds(topic, partition);
          const last = request.isolationLevel === 0 ? end : stable;
          if (time === LATEST || time === EARLIEST)
            return offset === (time === LATEST ? last : start);
          if (time >= 0 && at.firstAt(topic, partition, time) < (offset < 0 ? last : offset))
            return false;
          return offset < 0 || (start <= offset && offset < last && timestamp >= time);
        };
        return { code, topic, partition, none };
      }),
    ),
  ),
  rule(OffsetForLeaderEpoch, (request, { topics }) =>
    topics.flatMap(({ topic, partitions }, nth) =>
      partitions.map(({ errorCode: code, partition, endOffset }, place) => {
        const epoch = request.topics[nth]?.partitions[place]?.leaderEpoch ?? 0;
        const none = (at: CommittedView) =>
          endOffset < 0
            ? epoch > at.term
            : at.endOfEpoch(topic, partition, epoch) <= endOffset &&
              endOffset <= at.bounds(topic, partition).end;
        return { code, topic, partition, none };
      }),
    ),
  ),
  rule(DeleteRecords, (request, { topics }) =>
    topics.flatMap(({ name: topic, partitions }, nth) =>
      partitions.map(({ errorCode: code, partitionIndex: partition, lowWatermark }, place) => {
        const before = request.topics[nth]?.partitions[place]?.offset ?? 0;
        return {
          code,
          topic,
          partition,
          none: (at) =>
            at.bounds(topic, partition).start === lowWatermark && lowWatermark >= before,
          offsetOutOfRange: (at) => before > at.bounds(topic, partition).end,
        };
      }),
    ),
  ),
];
