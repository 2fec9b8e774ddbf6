// The REST endpoints of topics: finds the partition that a request means. rest-server.ts answers.

import { setImmediate as pause } from "node:timers/promises";
import type { TopicTarget } from "../../api/proto/rpc-messages.ts";
import type { Caller } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { inSlices, shownTopic } from "../../api/service/requests/topics.ts";
import type { Fault } from "../../core/base/faults.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";
import type { PartitionInfo, TopicInfo } from "../../core/entries/topics.ts";
import { isFault, malformed, numberOf } from "./rest-requests.ts";

export interface Place extends PartitionInfo {
  readonly target: TopicTarget & { readonly partition: number };
}

/** The topics that the client may use. */
export async function topicsJson(service: LogService, caller: Caller): Promise<string | Fault> {
  const answer = await service.topics.list(caller, { name: "", consistency: "local" }, pause);
  if (answer.kind === "fault") return answer.fault;
  const slices = await inSlices(answer.topics, pause, (slice) =>
    slice.map((topic) => JSON.stringify(shownTopic(topic))).join(),
  );
  return `{"topics":[${slices.join()}]}`;
}

/** The partition of a request to read; it must name one if the topic has several. */
export async function placeToRead(
  service: LogService,
  caller: Caller,
  name: string,
  query: URLSearchParams,
): Promise<Place | Fault> {
  const found = await topicOf(service, caller, name, query);
  if (isFault(found)) return found;
  const { topic, partition } = found;
  const { length } = topic.partitions;
  if (partition === null && length > 1) {
    return malformed(`partition: the topic has ${length}: choose one, from 0`);
  }
  return placeIn(topic, partition ?? 0);
}

/** The partition for a record: the given one, or that of its key, or any. */
export async function placeToAppend(
  service: LogService,
  caller: Caller,
  name: string,
  { query, record }: { readonly query: URLSearchParams; readonly record: NewRecord },
): Promise<Place | Fault> {
  const found = await topicOf(service, caller, name, query);
  if (isFault(found)) return found;
  const { topic, partition } = found;
  const { length } = topic.partitions;
  const { key } = record;
  const chosen =
    key === undefined ? Math.floor(Math.random() * length) : partitionOfKey(key, length);
  return placeIn(topic, partition ?? chosen);
}

interface Found {
  readonly topic: TopicInfo;
  /** The partition that the request names; null if it names none. */
  readonly partition: number | null;
}

async function topicOf(
  service: LogService,
  caller: Caller,
  name: string,
  query: URLSearchParams,
): Promise<Found | Fault> {
  const text = query.get("partition");
  const partition = text === null ? null : numberOf("partition", text);
  if (isFault(partition)) return partition;
  let answer = await service.topics.list(caller, { name, consistency: "local" });
  if (answer.kind === "topics" && answer.topics[0]?.partitions[partition ?? 0] === undefined) {
    // This member may not know yet that the topic has got more partitions.
    answer = await service.topics.list(caller, { name, consistency: "linearizable" });
  }
  if (answer.kind === "fault") return answer.fault;
  const [topic] = answer.topics;
  return topic === undefined ? { code: "unknown-topic", topic: name } : { topic, partition };
}

function placeIn({ name, id, partitions }: TopicInfo, partition: number): Place | Fault {
  const bounds = partitions[partition];
  if (bounds === undefined) {
    return { code: "unknown-partition", topic: name, partition, partitions: partitions.length };
  }
  return { target: { name, partition, ...(id === 0 ? {} : { id }) }, ...bounds };
}
