// Splits a fetch of many partitions into fetches of one, to which the same rules apply.

import { isFault } from "../../../src/core/base/faults.ts";
import type { RequestId } from "../../../src/core/base/ids.ts";
import { DEFAULT_TOPIC } from "../../../src/core/entries/topics.ts";
import type { FetchPart } from "../../../src/core/ports/client-requests.ts";
import { type ShortAnswer, type ShortRequest, shortAnswer } from "../../cluster/requests.ts";

export function fetchOf(
  requestId: RequestId,
  { topic, ...part }: FetchPart,
): Extract<ShortRequest, { kind: "fetch" }> {
  return { kind: "fetch", requestId, ...part, ...(topic.name !== DEFAULT_TOPIC && { topic }) };
}

/** Any other request and its answer are returned as they are. */
export function byPartition(
  request: ShortRequest,
  answer: ShortAnswer,
): [ShortRequest, ShortAnswer][] {
  if (request.kind !== "fetch-partitions" || answer.kind !== "fetched-partitions")
    return [[request, answer]];
  return answer.parts
    .filter(({ result }) => isFault(result) || result.entries.length > 0)
    .map((part) => {
      const fetch = fetchOf(request.requestId, request.parts[part.nth] as FetchPart);
      return [fetch, shortAnswer({ ...answer, parts: [part] })];
    });
}
