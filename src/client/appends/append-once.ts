// Appends with an idempotency key. Each is one call, which the leader divides among the partitions, so
// that a repeat from any process is divided alike.

import { appendOnceRequest } from "../../api/proto/cairn-append.ts";
import { AppendOnceResponse } from "../../api/proto/generated/messages.ts";
import type { TopicTarget } from "../../api/proto/rpc-messages.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import { KEYS_LEVEL } from "../../core/base/features.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";
import { type Call, callOf } from "../calls.ts";
import { CairnError, isUnimplemented, possiblyDone } from "../errors.ts";
import { EncodedRecords } from "./encoded-records.ts";
import type { AppendOptions } from "./producer.ts";
import type { TopicAppendResult } from "./topic-appends.ts";

/** Copies the records before it returns. */
export async function appendOnce(
  perform: <Result>(call: Call<Result>) => Promise<Result>,
  topic: TopicTarget,
  records: readonly NewRecord[],
  { idempotencyKey = "", expectedEndOffset, fencingToken, signal }: AppendOptions,
): Promise<TopicAppendResult> {
  const append = EncodedRecords.request([new EncodedRecords(records)], {
    topic,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    expectedEndOffset: expectedEndOffset ?? null,
    fencingToken: fencingToken ?? null,
  });
  const rpc = { ...RPC.AppendOnce, request: appendOnceRequest, response: AppendOnceResponse };
  const call = callOf(
    rpc,
    { idempotencyKey, append: [append] },
    { signal, leader: true, isRepeatable: true },
  );
  let isPartlyDone = false;
  const attempt: typeof call.attempt = (...where) =>
    call.attempt(...where).catch((error: unknown) => {
      // COMPAT 0.7: its nodes lack this RPC. While one is a member, the cluster cannot have feature
      // level 6 anyway.
      if (isUnimplemented(error)) throw lackOfKeys("an idempotency key");
      isPartlyDone ||= error instanceof CairnError && "appended" in error.facts;
      throw error;
    });
  try {
    return (await perform({ ...call, attempt })).parts as TopicAppendResult;
  } catch (error) {
    throw isPartlyDone && error instanceof CairnError ? possiblyDone(error) : error;
  }
}

/** The error for a server that would not understand `what`. */
export function lackOfKeys(what: string): CairnError {
  const remedy = "upgrade all members, then run `cairn upgrade finish`";
  return new CairnError(
    "feature-unavailable",
    `${what} needs feature level ${KEYS_LEVEL}: ${remedy}`,
    {
      facts: { level: `${KEYS_LEVEL}` },
    },
  );
}
