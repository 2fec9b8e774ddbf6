// Lists the topics for REST, and finds the partition that a read means.

import type { TopicTarget } from "../../api/proto/rpc-messages.ts";
import type { Caller } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { shownTopic } from "../../api/service/requests/topics.ts";
import { type Fault, isFault, malformed } from "../../core/base/faults.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import type { RestCall } from "./rest-call.ts";

export interface RestPartition {
  readonly startOffset: number;
  readonly target: TopicTarget & { readonly partition: number };
}

/** The topics that the client may use. */
export async function topicsJson(service: LogService, caller: Caller): Promise<string | Fault> {
  const answer = await service.topics.list(caller, { name: "", consistency: "local" });
  if (isFault(answer)) return answer;
  const topics = await service.slices.map(answer.topics, (each) =>
    JSON.stringify(shownTopic(each)),
  );
  return `{"topics":[${topics.join()}]}`;
}

/** Finds the partition that a read addresses. The request must name one if the topic has several. */
export async function findPlace({
  service,
  caller,
  topic,
  query,
}: RestCall): Promise<RestPartition | Fault> {
  if (topic === undefined) {
    const startOffset = service.status()?.startOffset ?? 0;
    return { target: { name: DEFAULT_TOPIC, partition: 0 }, startOffset };
  }
  const answer = await service.topics.list(caller, { name: topic, consistency: "local" });
  if (isFault(answer)) return answer;
  const [found] = answer.topics;
  if (found === undefined) return { code: "unknown-topic", topic };
  const { id, partitions } = found;
  if (query.partition === undefined && partitions.length > 1)
    return malformed(`partition: the topic has ${partitions.length}: choose one, from 0`);
  const { partition = 0 } = query;
  const startOffset = partitions[partition]?.startOffset;
  if (startOffset === undefined)
    return { code: "unknown-partition", topic, partition, partitions: partitions.length };
  return { target: { name: topic, partition, ...(id !== 0 && { id }) }, startOffset };
}
