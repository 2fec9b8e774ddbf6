// Where partitions are: log directories, reassignments and elections. Every member has every
// partition in its one directory, and one member leads them all. So only a request for what is
// already the case can succeed.

import { isFault } from "../../../../core/base/faults.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import {
  AlterPartitionReassignments,
  AlterReplicaLogDirs,
  DescribeLogDirs,
  ElectLeaders,
  ListPartitionReassignments,
} from "../../protocol/operator-apis.ts";
import type { RequestOf, ResponseOf } from "../../protocol/schema.ts";
import { type Cluster, currentTopics, NO_TOPICS, type TopicCatalogue } from "../cluster.ts";
import { OK, type Result, refused } from "../errors.ts";
import { type ApiHandler, Disconnect, type KafkaCall, type Reply, serve } from "../handler.ts";
import { replicasOf } from "../metadata.ts";
import { asIs, forCluster, maySee } from "../rights.ts";
import { serveWithTopics } from "./results.ts";

const UNKNOWN = refused(ERROR.unknownTopicOrPartition, "no such partition exists");
const HAS_LEADER = refused(
  ERROR.electionNotNeeded,
  "one member leads all partitions; `cairn admin transfer` chooses another one",
);
const NO_LEADER = refused(ERROR.leaderNotAvailable, "the members are electing their leader");
const NOT_MOVING = refused(ERROR.noReassignmentInProgress, "the partition is not being reassigned");
const NOT_MOVABLE = refused(
  ERROR.invalidReplicaAssignment,
  "every member stores every partition, and the first one leads them all; for Terraform and kminion, see docs/reference/kafka-differences.md#tools-that-manage-replicas",
);

export const PLACEMENT_HANDLERS: readonly ApiHandler[] = [
  serve(
    DescribeLogDirs,
    // Before version 3, clients take the empty list for a denial.
    forCluster("describe", asIs),
    describeLogDirs,
  ),
  serveWithTopics(
    AlterReplicaLogDirs,
    forCluster("alter", (request, { errorCode }) => moves(request, () => errorCode)),
    ({ dirs }) => dirs.flatMap(({ topics }) => topics.map(({ name }) => name)),
    (request, known, call) =>
      moves(request, (path, name, index) => {
        if (!exists(known, name, index)) return UNKNOWN.errorCode;
        return path === call.dataDir ? ERROR.none : ERROR.logDirNotFound;
      }),
  ),
  serveWithTopics(
    ElectLeaders,
    forCluster("alter", (request, denied) => ({ ...denied, ...elections(request, () => denied) })),
    ({ topicPartitions }) => topicPartitions?.map(({ topic }) => topic) ?? [],
    (request, known) =>
      elections(request, (name, index) => {
        if (!exists(known, name, index)) return UNKNOWN;
        return known.cluster.leader === null ? NO_LEADER : HAS_LEADER;
      }),
  ),
  serveWithTopics(
    AlterPartitionReassignments,
    forCluster("alter", asIs),
    ({ topics }) => topics.map(({ name }) => name),
    ({ topics }, known) => ({
      ...OK,
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, replicas }) => ({
          partitionIndex,
          ...(exists(known, name, partitionIndex)
            ? reassignment(replicas, known.cluster)
            : UNKNOWN),
        })),
      })),
    }),
  ),
  serve(ListPartitionReassignments, forCluster("describe", asIs), () => OK),
];

function exists({ topics }: TopicCatalogue, name: string, index: number): boolean {
  return topics.get(name)?.partitions[index] !== undefined;
}

/** The sizes are those on this member's disk, for the topics that the client may see. */
async function describeLogDirs(
  request: RequestOf<typeof DescribeLogDirs>,
  call: KafkaCall,
): Promise<Reply<typeof DescribeLogDirs>> {
  const { service, caller } = call;
  const { slices } = service;
  const asked = request.topics && new Map<string, Set<number>>();
  await slices.each(request.topics ?? [], ({ topic, partitions }) =>
    asked?.set(topic, new Set(partitions)),
  );
  const known = await currentTopics(call, asked?.keys() ?? null);
  if (known instanceof Disconnect) return known;
  const visible = await slices.filter(known.topics.values(), ({ name }) => maySee(call, name));
  const sized = visible.length === 0 ? [] : await service.topics.withSizes(caller, visible);
  // Clients retry after no error code of this API.
  if (isFault(sized)) return NO_TOPICS;
  const described = await slices.map(sized, ({ name, partitions }) => ({
    name,
    partitions: partitions
      .map(({ sizeBytes }, partitionIndex) => ({ partitionIndex, partitionSize: sizeBytes }))
      .filter(({ partitionIndex }) => asked === null || asked.get(name)?.has(partitionIndex)),
  }));
  const topics = described.filter(({ partitions }) => partitions.length > 0);
  const { totalBytes = 0, freeBytes } = service.status()?.disk ?? {};
  const space = totalBytes > 0 && { totalBytes, usableBytes: freeBytes };
  return { results: [{ logDir: call.dataDir, topics, ...space }] };
}

function moves(
  { dirs }: RequestOf<typeof AlterReplicaLogDirs>,
  codeOf: (path: string, topic: string, partition: number) => number,
): ResponseOf<typeof AlterReplicaLogDirs> {
  const results = dirs.flatMap(({ path, topics }) =>
    topics.map(({ name, partitions }) => ({
      topicName: name,
      partitions: partitions.map((partitionIndex) => ({
        partitionIndex,
        errorCode: codeOf(path, name, partitionIndex),
      })),
    })),
  );
  return { results };
}

/** A request for all partitions gets only those that needed an election. */
function elections(
  { topicPartitions }: RequestOf<typeof ElectLeaders>,
  resultOf: (topic: string, partition: number) => Result,
): ResponseOf<typeof ElectLeaders> {
  const replicaElectionResults = topicPartitions?.map(({ topic, partitions }) => ({
    topic,
    partitionResult: partitions.map((partitionId) => ({
      partitionId,
      ...resultOf(topic, partitionId),
    })),
  }));
  return { replicaElectionResults };
}

/** Null cancels a reassignment. */
function reassignment(wanted: readonly number[] | null, cluster: Cluster): Result {
  if (wanted === null) return NOT_MOVING;
  const replicas = replicasOf(cluster);
  const isSame =
    wanted.length === replicas.length &&
    wanted[0] === replicas[0] &&
    replicas.every((id) => wanted.includes(id));
  return isSame ? OK : NOT_MOVABLE;
}
