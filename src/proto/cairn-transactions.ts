// The messages of proto/cairn/v1/transactions.proto, for both ends.

import { commitOffsetsRequest } from "./cairn-groups.ts";
import {
  bool,
  type Codec,
  type MessageCodec,
  message,
  nested,
  optional,
  repeated,
  text,
  uint,
  uint32,
} from "./message.ts";
import type { CommitOffsetsRequest } from "./rpc-messages.ts";

export interface OpenSessionRequest {
  readonly transactionId: string;
  readonly producerId: number;
  readonly timeoutMs: number;
}

export const openSessionRequest: Codec<OpenSessionRequest> = message("OpenSessionRequest", {
  transactionId: text(1),
  producerId: uint(2),
  timeoutMs: uint32(3),
});

export interface SessionResponse {
  readonly producerId: number;
  readonly epoch: number;
}

export const sessionResponse: Codec<SessionResponse> = message("SessionResponse", {
  producerId: uint(1),
  epoch: uint32(2),
});

/** Identifies one transaction of a session. */
export interface TransactionStamp extends SessionResponse {
  readonly transactionId: string;
}

export interface EndTransactionRequest extends TransactionStamp {
  readonly commit: boolean;
  readonly offsets: CommitOffsetsRequest | null;
}

export const endTransactionRequest: Codec<EndTransactionRequest> = message(
  "EndTransactionRequest",
  {
    transactionId: text(1),
    producerId: uint(2),
    epoch: uint32(3),
    commit: bool(4),
    offsets: optional(nested(5, commitOffsetsRequest)),
  },
);

/** Readers of this partition wait at `firstOffset`. */
export interface HeldPartition {
  readonly topic: string;
  readonly partition: number;
  readonly firstOffset: number;
}

const HELD_PARTITION: MessageCodec<HeldPartition> = message("HeldPartition", {
  topic: text(1),
  partition: uint32(2),
  firstOffset: uint(3),
});

export interface OpenTransaction {
  readonly id: string;
  /** By the log's time, in milliseconds since 1970. */
  readonly startedMs: number;
  readonly timeoutMs: number;
  readonly partitions: readonly HeldPartition[];
}

const OPEN_TRANSACTION: MessageCodec<OpenTransaction> = message("OpenTransaction", {
  id: text(1),
  startedMs: uint(2),
  timeoutMs: uint32(3),
  partitions: repeated(nested(4, HELD_PARTITION)),
});

export const listTransactionsResponse: Codec<{
  readonly transactions: readonly OpenTransaction[];
}> = message("ListTransactionsResponse", { transactions: repeated(nested(1, OPEN_TRANSACTION)) });

export const abortTransactionRequest: Codec<{ readonly transactionId: string }> = message(
  "AbortTransactionRequest",
  { transactionId: text(1) },
);
