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

/** Finds the partition that a read addresses, on a member that has caught up. The request must name one if the topic has several. */
export function findPlace({
  service: { access, node },
  caller,
  topic,
  query: { partition },
}: RestCall): RestPartition | Fault {
  const name = topic ?? DEFAULT_TOPIC;
  const found =
    (topic === undefined ? null : access.refusalOfTopic(caller, topic)) ??
    node.partition({ name, partition: partition ?? 0 });
  if (isFault(found)) return found;
  const { topicId: id, ordinal, partitionCount, startOffset } = found;
  if (partition === undefined && partitionCount > 1)
    return malformed(`partition: the topic has ${partitionCount}: choose one, from 0`);
  return { target: { name, partition: ordinal, ...(id !== 0 && { id }) }, startOffset };
}
