// Which requests of the two protocols are appends, and which are commits.

import { OffsetCommit } from "../../../src/api/kafka/protocol/group-apis.ts";
import { Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { EndTxn } from "../../../src/api/kafka/protocol/transaction-apis.ts";
import type { AppPoint } from "./app-plan.ts";

const POINTS_BEFORE = new Map<string | number | null, AppPoint>([
  ["/cairn.v1.Log/Append", "before-append"],
  ["/cairn.v1.Log/AppendBatches", "before-append"],
  ["/cairn.v1.Log/AppendStream", "before-append"],
  [Produce.key, "before-append"],
  ["/cairn.v1.Groups/CommitOffsets", "before-commit"],
  ["/cairn.v1.Log/CommitCursor", "before-commit"],
  ["/cairn.v1.Transactions/EndTransaction", "before-commit"],
  [OffsetCommit.key, "before-commit"],
  [EndTxn.key, "before-commit"],
]);

/** `request` is a path of gRPC, or the key of one of Kafka's APIs. */
export function pointBefore(request: string | number | null): AppPoint | null {
  return POINTS_BEFORE.get(request) ?? null;
}
