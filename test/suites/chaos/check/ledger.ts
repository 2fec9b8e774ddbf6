// Every attempt to write, and what its writer was told.

import { createHash } from "node:crypto";
import { clockOf } from "../time.ts";
import { nameOf, type Place } from "./topics.ts";

export interface Transaction {
  /** It counts as aborted until a commit is requested, and as unknown until that succeeds. */
  outcome: "aborted" | "unknown" | "committed";
  readonly records: Written[];
}

export interface Draft extends Place {
  readonly key: string | null;
  /** The length of the value. Null for a tombstone. */
  readonly size: number | null;
  /** The record that the pipeline has copied. */
  readonly source?: Written;
}

export interface Written extends Draft {
  /** It travels in a header, so tombstones have one too. */
  readonly id: number;
  /** The records of one writer must keep their order in a partition. */
  readonly writer: string;
  readonly transaction: Transaction | null;
  readonly sentMs: number;
  acknowledgement: { readonly offset: number; readonly atMs: number } | null;
  /** A member has said that it did not store the record. */
  isRefused: boolean;
}

export type Acknowledged = Written & { acknowledgement: NonNullable<Written["acknowledgement"]> };

export class Ledger {
  /** A record's id is its index. */
  readonly records: Written[] = [];
  readonly transactions: Transaction[] = [];
  /** The writer of the topic `temp` since it was last created. */
  tempWriter = "nobody";

  begin(): Transaction {
    const transaction: Transaction = { outcome: "aborted", records: [] };
    this.transactions.push(transaction);
    return transaction;
  }

  add(writer: string, draft: Draft, transaction: Transaction | null, sentMs: number): Written {
    const record: Written = {
      ...draft,
      id: this.records.length,
      writer,
      transaction,
      sentMs,
      acknowledgement: null,
      isRefused: false,
    };
    this.records.push(record);
    transaction?.records.push(record);
    return record;
  }
}

export function isAcknowledged(record: Written): record is Acknowledged {
  return record.acknowledgement !== null;
}

/** Whether a reader of committed records may get it. */
export function isVisible({ transaction }: Written): boolean {
  return transaction === null || transaction.outcome === "committed";
}

/** The value follows from the id, so the ledger need not keep it. */
export function contentOf({ id, size }: Written): string | null {
  if (size === null) return null;
  return createHash("shake128", { outputLength: size >> 1 })
    .update(String(id))
    .digest("hex");
}

export function describe(record: Written): string {
  const { id, acknowledgement, key, size, transaction, sentMs } = record;
  const facts = [
    `${id} at ${nameOf(record)}@${acknowledgement?.offset ?? "?"}`,
    key !== null && `key ${key}`,
    size === null && "tombstone",
    transaction?.outcome,
    `sent ${clockOf(sentMs)}`,
  ];
  return `<${facts.filter(Boolean).join(", ")}>`;
}
