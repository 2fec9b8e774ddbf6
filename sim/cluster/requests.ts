// The node's requests and answers as the simulator's clients and observers see them. They have a
// short form for a fetch of one partition, which the computer translates for its node.

import type { RequestId } from "../../src/base/ids.ts";
import type { TopicPlace } from "../../src/entries/topics.ts";
import type * as node from "../../src/ports/client-requests.ts";
import { DEFAULT_PLACE } from "../../src/ports/client-requests.ts";

/** Without `topic`: the default one. A fault of the partition is the answer. */
export interface ShortFetch extends Omit<node.FetchPart, "topic"> {
  readonly kind: "fetch";
  readonly requestId: RequestId;
  readonly topic?: TopicPlace;
}

export type ClientRequest = node.ClientRequest | ShortFetch;

export type Answer =
  | node.Answer
  | ({ readonly kind: "fetched"; readonly requestId: RequestId } & node.PartitionEntries);

export function longFetch({
  kind: _,
  requestId,
  ...part
}: ShortFetch): Extract<ClientRequest, { kind: "fetch-partitions" }> {
  const parts = [{ topic: DEFAULT_PLACE, ...part }];
  return { kind: "fetch-partitions", requestId, parts, bytesMax: part.bytesMax };
}

/** The answer to a short fetch. */
export function shortAnswer(answer: node.Answer): Answer {
  if (answer.kind !== "fetched-partitions") return answer;
  const { requestId, parts } = answer;
  const { result } = parts[0] as node.FetchedPart;
  return "code" in result
    ? { kind: "fault", requestId, fault: result }
    : { kind: "fetched", requestId, ...result };
}
