// Estimates the memory that the tables of the state take. Only the leader's admission uses it
// (node/tables/table-memory.ts), so the figures may differ between releases.

import type { Control } from "../entries/entry.ts";
import type { GroupCommit } from "../entries/groups.ts";
import type { TopicChange } from "../entries/topics.ts";
import { ROW_BYTES, weighText } from "./row-bytes.ts";
import type { Proposed, State } from "./state.ts";

const TABLES = {
  producers: ({ producerCount }) => producerCount * ROW_BYTES.producer,
  transactions: ({ transactions, topics }) => transactions.bytes + topics.ranges.bytes,
  groups: ({ groups }) => groups.bytes,
  "group-offsets": ({ groups }) => groups.offsetBytes,
  cursors: ({ cursors }) => cursors.bytes,
  partitions: ({ topics }) => topics.bytes,
  objects: ({ topics }) => topics.offload.bytes,
  users: ({ access }) => access.latest.summary().users * ROW_BYTES.user,
  "idempotency-keys": ({ keys }) => keys.size * ROW_BYTES.idempotencyKey,
  rules: ({ access }) => access.latest.summary().rules * ROW_BYTES.rule,
} satisfies Record<string, (state: State) => number>;

export type TableName = keyof typeof TABLES;
export const TABLE_NAMES = Object.keys(TABLES) as readonly TableName[];

/** The rows that an entry would add to a table. */
export interface Growth {
  readonly table: TableName;
  readonly bytes: number;
}

export function weighTable(state: State, table: TableName): number {
  return TABLES[table](state);
}

export function weighTables(state: State): number {
  return TABLE_NAMES.reduce((sum, table) => sum + weighTable(state, table), 0);
}

/**
 * Returns the memory that an entry would add to a table, or null if it adds no row. Also null for
 * entries that must never wait for memory: the end of a transaction, and a rule, which may be a denial.
 * Idempotency keys have a limit of their own (node/tables/key-space.ts).
 */
export function findGrowth(
  state: State,
  append: Proposed,
  transactionalId?: string,
): Growth | null {
  const { control } = append;
  if (control !== undefined) return findControlGrowth(state, control);
  if (append.producerId === 0) return null;
  if (!state.knowsProducerOf(append)) return { table: "producers", bytes: ROW_BYTES.producer };
  return transactionalId === undefined ? null : findOpening(state, transactionalId);
}

function findControlGrowth(state: State, control: Control): Growth | null {
  switch (control.kind) {
    case "topic":
      return grow("partitions", weighTopicChange(state, control.change));
    case "cursor": {
      const isNew = control.offset !== null && !state.cursors.has(control.name);
      return isNew ? grow("cursors", ROW_BYTES.cursor + weighText(control.name)) : null;
    }
    case "access": {
      const { latest } = state.access;
      const added = control.change.setCredentials.filter(
        ({ user }) => latest.credentialsOf(user).length === 0,
      );
      return grow("users", added.length * ROW_BYTES.user);
    }
    case "group": {
      const { change } = control;
      return change.kind === "commit" ? findCommitGrowth(state, change) : null;
    }
    case "transaction": {
      const { change } = control;
      if (change.kind === "add") return findOpening(state, change.id);
      if (change.kind === "offsets")
        return findCommitGrowth(state, change.commit) ?? findOpening(state, change.id);
      const isNew = change.kind === "init" && state.transactions.latest(change.id) === null;
      return isNew ? grow("transactions", ROW_BYTES.transactionalId + weighText(change.id)) : null;
    }
    default:
      return null;
  }
}

function weighTopicChange({ topics }: State, change: TopicChange): number {
  if (change.kind === "delete") return 0;
  const known = topics.latest(change.name)?.partitions.length;
  const added = (change.partitions ?? known ?? 0) - (known ?? 0);
  return added * ROW_BYTES.partition + (known === undefined ? ROW_BYTES.topic : 0);
}

function findCommitGrowth({ groups }: State, { group, offsets }: GroupCommit): Growth | null {
  return grow("group-offsets", groups.weighCommit(group, offsets));
}

function findOpening({ transactions }: State, id: string): Growth | null {
  const isOpen = transactions.latest(id)?.phase === "open";
  return isOpen ? null : { table: "transactions", bytes: ROW_BYTES.openTransaction };
}

function grow(table: TableName, bytes: number): Growth | null {
  return bytes > 0 ? { table, bytes } : null;
}
