// Transactions as all layers see them, and the changes that entries of the log make to them.
// src/core/state/transactions has the rules. docs/internals/formats.md has the bytes.

import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import * as layout from "../base/encoding/layout.ts";
import { utf8Length } from "../base/encoding/utf8.ts";
import type { Fault } from "../base/faults.ts";
import { isCount, type Offset, type PartitionId } from "../base/ids.ts";
import {
  type GroupCommit,
  type GroupOffset,
  putOffsets,
  readOffsets,
  validateGroupName,
  validateOffsets,
} from "./groups.ts";

export const TRANSACTIONAL_ID_BYTES_MAX = 1024;
/** The most that the setting transaction-timeout-max-ms can allow. */
export const TRANSACTION_MS_MAX: number = 24 * 86_400_000;
/** The most groups whose offsets one transaction commits. */
const GROUPS_MAX = 100;

export type Outcome = "commit" | "abort";
/** Of a producer's last transaction. "empty": it has had none since its `init`. */
export type TransactionPhase = "empty" | "open" | "committed" | "aborted";

/** Only the producer with the latest producer id and epoch may use a transactional id. */
export interface ProducerEpoch {
  readonly producerId: number;
  readonly epoch: number;
}

/** What a producer asks for. */
export type ProducerChange = { readonly id: string } & (
  | {
      /** Aborts what is open, and raises the epoch. With `by`, a fenced producer is refused. */
      readonly kind: "init";
      readonly by: ProducerEpoch | null;
      readonly timeoutMs: number;
      /** Drawn at random, for an id that has none yet. */
      readonly newProducerId: number;
    }
  /** Kafka's old protocol opens a transaction, and names partitions before it appends to them. */
  | {
      readonly kind: "add";
      readonly by: ProducerEpoch;
      readonly partitions: readonly PartitionId[];
    }
  /** The member is checked now. The offsets are pending until the transaction ends. */
  | { readonly kind: "offsets"; readonly by: ProducerEpoch; readonly commit: GroupCommit }
  | {
      readonly kind: "end";
      readonly by: ProducerEpoch;
      readonly outcome: Outcome;
      /** Then no late request can be taken for one of the next transaction. */
      readonly raisesEpoch: boolean;
      /** More offsets, whose members are checked at the moment of the decision. */
      readonly commits: readonly GroupCommit[];
    }
);

/** What an entry of the log does to transactions. All but a ProducerChange are the leader's own. */
export type TransactionChange =
  | ProducerChange
  /** Aborts what is open, and raises the epoch. */
  | { readonly kind: "timeout"; readonly id: string }
  /** Forgets an idle id. */
  | { readonly kind: "expire"; readonly id: string };

/** For records and offsets in a transaction. */
export interface TransactionCondition {
  /** The transactional id whose rights were checked. It must be the producer's. */
  readonly id: string;
  /** The entry needs no `add` before it. */
  readonly isImplicit: boolean;
  /**
   * Restricts the change to the open transaction that began at this log index. An epoch is not enough,
   * because Kafka's older producers keep theirs from one transaction to the next.
   */
  readonly begunAt?: number;
}

export const TRANSACTION_ENDED: Fault = {
  code: "transaction-state",
  what: "that transaction has ended, so nothing was aborted",
};

/** The producer's records between these offsets of a partition are aborted. */
export interface AbortedRange {
  readonly producerId: number;
  readonly firstOffset: Offset;
  readonly endOffset: Offset;
}

/** Offsets that a transaction commits. */
export type PendingOffsets = Pick<GroupCommit, "group" | "offsets">;

/** Why a client's change cannot be an entry; null if it can. */
export function validateChange(change: ProducerChange): string | null {
  const { id, by } = change;
  if (id === "" || utf8Length(id) > TRANSACTIONAL_ID_BYTES_MAX)
    return `a transactional id has 1 to ${TRANSACTIONAL_ID_BYTES_MAX} bytes`;
  if (by !== null && !(isCount(by.producerId) && isCount(by.epoch)))
    return "a producer id and an epoch are whole numbers from 0 on";
  if (change.kind === "init") {
    if (!isCount(change.newProducerId) || change.newProducerId === 0)
      return "a producer id is a whole number from 1 on";
    if (isTransactionTimeout(change.timeoutMs)) return null;
    return "the timeout of a transaction is from 1 ms to the cluster's transaction-timeout-max-ms";
  }
  for (const { group, by: member } of commitsOf(change)) {
    if (member !== null && !isCount(member.generation)) return "a generation is a whole number";
    const fault = validateGroupName(group) ?? (member && validateGroupName(member.member));
    if (fault !== null) return fault;
  }
  return validatePending(commitsOf(change));
}

export function isTransactionTimeout(ms: number): boolean {
  return isCount(ms) && ms >= 1 && ms <= TRANSACTION_MS_MAX;
}

/** A transaction holds as many offsets as one plain commit. */
export function validatePending(pending: readonly PendingOffsets[]): string | null {
  if (pending.length > GROUPS_MAX) return `a transaction has at most ${GROUPS_MAX} groups`;
  return validateOffsets(pending.flatMap(({ offsets }) => offsets));
}

export function commitsOf(change: ProducerChange): readonly GroupCommit[] {
  if (change.kind === "offsets") return [change.commit];
  return change.kind === "end" ? change.commits : [];
}

const { count, flag, list, nullable, oneOf, record, text, union } = layout;

export const OUTCOME: layout.Layout<Outcome> = oneOf("abort", "commit");
export const OFFSETS: layout.Layout<readonly GroupOffset[]> = {
  write: putOffsets,
  read: (reader) => readOffsets(reader) ?? layout.invalid(reader),
};
const by = record<ProducerEpoch>({ producerId: count(), epoch: count() });
const commit = record<GroupCommit>({
  kind: oneOf("commit"),
  group: text,
  by: nullable(record({ generation: count(), member: text })),
  offsets: OFFSETS,
});
const CHANGE = union<TransactionChange>({
  init: { id: text, by: nullable(by), timeoutMs: count(), newProducerId: count() },
  add: { id: text, by, partitions: list(count()) },
  offsets: { id: text, by, commit },
  end: { id: text, by, outcome: OUTCOME, raisesEpoch: flag, commits: list(commit) },
  timeout: { id: text },
  expire: { id: text },
});

export function encodeTransactionChange(change: TransactionChange): FrozenBytes {
  return freeze(layout.encode(CHANGE, change));
}

/** Null if the bytes are not a valid change. */
export function decodeTransactionChange(bytes: Uint8Array): TransactionChange | null {
  return layout.decode(CHANGE, bytes);
}
