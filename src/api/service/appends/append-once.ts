// Serves the RPC AppendOnce.

import type { Fault } from "../../../core/base/faults.ts";
import { DEFAULT_TOPIC } from "../../../core/entries/topics.ts";
import type { AppendOnceResponse } from "../../proto/generated/messages.ts";
import type { AppendOnceRequest } from "../../proto/rpc-messages.ts";
import type { Caller } from "../caller.ts";
import type { SpreadAppends } from "./spread-appends.ts";

const NOT_PLAIN: Fault = {
  code: "malformed",
  what: "an append with an idempotency key has no producer, no transaction and no gzip",
};

export async function appendOnce(
  spreads: SpreadAppends,
  caller: Caller,
  { idempotencyKey, append }: AppendOnceRequest,
): Promise<AppendOnceResponse | Fault> {
  const { records, expectedEndOffset, fencingToken, producerId, epoch, sequence } = append;
  if (producerId + epoch + sequence > 0 || append.gzip !== null || append.transactionId)
    return NOT_PLAIN;
  const { topic = { name: DEFAULT_TOPIC, partition: null } } = append;
  const request = { topic, records, expectedEndOffset, fencingToken, idempotencyKey };
  const { parts: stored, fault } = await spreads.append(caller, request);
  const parts = stored
    .map(({ partition, offset, term, positions }) => {
      return { partition, offset, term, count: positions.length };
    })
    .sort((a, b) => a.partition - b.partition);
  if (fault === null) return { parts, duplicate: stored[0]?.duplicate === true };
  // Adds the number of appended records to the fault. The client gets each of its fields in `facts`.
  const appended = parts.reduce((sum, { count }) => sum + count, 0);
  return { ...fault, ...(appended > 0 && { appended }) };
}
