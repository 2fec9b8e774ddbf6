// The limits of the replicated state: how much of each is used, who uses most, and what to do about
// it. Metrics, `cairn status` and the log all read this table.

import type { WallMs } from "../base/ids.ts";
import { MEMBERS_MAX } from "../entries/cluster-members.ts";
import { ALL_PARTITIONS_MAX, PARTITIONS_MAX } from "../entries/topics.ts";
import { type AgeingTable, IdleRows } from "./idle-rows.ts";
import { OBJECTS_MAX } from "./offload.ts";
import { ROW_BYTES } from "./row-bytes.ts";
import type { State } from "./state.ts";
import { ABORTED_RANGES_MAX, OPEN_TRANSACTIONS_MAX } from "./transactions/transactions.ts";

export interface LimitUsage {
  readonly name: string;
  readonly size: number;
  /** The part of `size` that cannot go to make room. Newcomers are refused when it reaches `max`. */
  readonly inUse: number;
  readonly max: number;
}

/** From this share of a limit on, operators are warned. */
export const NEAR_SHARE = 0.8;

/** A name, and how much of a limit it takes. */
type User = readonly [name: string, share: number];

interface Limit {
  size(state: State): number;
  /** `tableBytes` is the memory for all tables on the smallest voter. */
  max(state: State, tableBytes: number): number;
  users(state: State): readonly User[];
  readonly remedy: string;
}

/** By default, idempotency keys may take this share of the memory for all tables. */
const KEYS_SHARE = 1 / 4;

const raise = (setting: string): string => `or raise it: cairn settings set ${setting}=NUMBER`;
const each = (name: string): User => [name, 1];

const LIMITS = {
  producers: {
    size: (state) => state.producerRoom.size,
    max: (state) => state.producerRoom.max,
    users: ({ transientProducers, chosenProducers, topics }) =>
      transientProducers
        .values()
        .concat(chosenProducers.values())
        .map(({ partition }) => each(topics.placeOf(partition)?.topic ?? "(deleted topics)")),
    remedy: `let programs reuse their producers, ${raise("producers-max")}`,
  },
  "transactional-ids": {
    size: ({ transactions }) => transactions.size,
    max: ({ settings }) => settings.latest["transactional-ids-max"],
    users: ({ transactions }) => transactions.all.map(({ id }) => each(id)),
    remedy: `let programs reuse their ids (Flink: POOLING), ${raise("transactional-ids-max")}`,
  },
  "open-transactions": {
    size: ({ transactions }) => transactions.openCount,
    max: () => OPEN_TRANSACTIONS_MAX,
    users: ({ transactions }) => transactions.open.map(({ id }) => each(id)),
    remedy:
      "shorten the timeouts of transactions, or discard one with its records: cairn transactions abort ID",
  },
  "aborted-ranges": {
    size: ({ topics }) => topics.ranges.abortedCount,
    max: () => ABORTED_RANGES_MAX,
    users: ({ topics }) =>
      topics.ranges.abortedCounts.map(([id, count]) => [topics.placeOf(id)?.topic ?? "", count]),
    remedy: "end the oldest open transactions; below feature level 3, upgrade all members",
  },
  groups: {
    size: ({ groups }) => groups.size,
    max: ({ groups }) => groups.groupsMax,
    users: ({ groups }) => groups.live(0 as WallMs).map(({ group }) => each(group.name)),
    remedy: `delete unused groups, ${raise("groups-max")}`,
  },
  "group-offsets": {
    size: ({ groups }) => groups.offsetCount,
    max: ({ groups }) => groups.offsetsMax,
    users: ({ groups }) =>
      groups.live(0 as WallMs).map(({ group, offsetCount }) => [group.name, offsetCount]),
    remedy: `delete unused groups, ${raise("group-offsets-max")}`,
  },
  "idempotency-keys": {
    size: ({ keys }) => keys.size,
    max: ({ settings }, tableBytes) => {
      const fitting = Math.floor((KEYS_SHARE * tableBytes) / ROW_BYTES.idempotencyKey);
      // Even the smallest table holds a request that has a key for each partition.
      const standard = Math.min(
        settings.latest["idempotency-keys-max"],
        Math.max(PARTITIONS_MAX, fitting),
      );
      return settings.changesAt()["idempotency-keys-max"] ?? standard;
    },
    users: ({ keys }) =>
      keys.topics().map(({ name, count }) => [name || "(deleted topics)", count]),
    remedy: `shorten the --idempotency-window of these topics, ${raise("idempotency-keys-max")}`,
  },
  cursors: {
    size: ({ cursors }) => cursors.room.size,
    max: ({ cursors }) => cursors.room.max,
    users: (state) => state.committedCursors(null).map(({ name }) => each(name)),
    remedy: "delete unused cursors, and commit short-lived ones with a time to live",
  },
  partitions: {
    size: ({ topics }) => topics.partitionCount,
    max: () => ALL_PARTITIONS_MAX,
    users: ({ topics }) => topics.all.map(({ name, partitions }) => [name, partitions.length]),
    remedy: "delete unused topics, and create new ones with fewer partitions",
  },
  objects: {
    size: ({ topics }) =>
      topics.offload.topics.reduce((sum, { objects }) => sum + objects.length, 0),
    max: () => OBJECTS_MAX,
    users: ({ topics }) =>
      topics.offload.topics.map(({ id, objects }) => [
        topics.withId(id)?.name ?? "",
        objects.length,
      ]),
    remedy: "lower the retention of topics that offload, trim them, or delete them",
  },
  members: {
    size: ({ membership }) => membership.members.length,
    max: () => MEMBERS_MAX,
    users: ({ membership }) => membership.members.map(({ id }) => each(id)),
    remedy: "remove members that are gone",
  },
} satisfies Record<string, Limit>;

export type LimitName = keyof typeof LIMITS;
export const LIMIT_NAMES = Object.keys(LIMITS) as readonly LimitName[];
export const AGEING_TABLES: readonly AgeingTable[] = [
  "producers",
  "transactional-ids",
  "groups",
  "group-offsets",
  "idempotency-keys",
];

export function limitOf(name: LimitName): Limit {
  return LIMITS[name];
}

/** `now` is log time. PERF: counts the idle rows of the table. */
export function usageOf(
  state: State,
  name: LimitName,
  now: WallMs,
  tableBytes: number,
): LimitUsage {
  const [size, max] = [limitOf(name).size(state), limitOf(name).max(state, tableBytes)];
  let spare = name === "cursors" ? state.cursors.expiredCount(now) : 0;
  const table = AGEING_TABLES.find((one) => one === name);
  if (table !== undefined)
    new IdleRows(state, now).spare(table, (row) => {
      spare += table === "group-offsets" && row.kind === "group" ? row.offsetCount : 1;
      return true;
    });
  return { name, size, inUse: Math.max(0, size - spare), max };
}

const SAMPLES_MAX = 10_000;
/** Programs make up names with counters, times and UUIDs. */
const MADE_UP = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]*\d[0-9a-f]*/gi;

/** The three largest users of a limit, such as "sink-*-* (92%), billing (5%)". */
export function largestUsers(state: State, name: LimitName): string {
  return describeLargest(LIMITS[name].users(state));
}

export function describeLargest(users: readonly User[]): string {
  const stride = Math.ceil(users.length / SAMPLES_MAX);
  const families = new Map<string, { name: string; share: number }>();
  let total = 0;
  for (let at = 0; at < users.length; at += stride) {
    const [user, share] = users[at] as User;
    const pattern = user.replace(MADE_UP, "*");
    const family = families.get(pattern) ?? { name: user, share: 0 };
    families.set(pattern, {
      name: family.name === user ? user : pattern,
      share: family.share + share,
    });
    total += share;
  }
  const largest = [...families.values()].sort((a, b) => b.share - a.share).slice(0, 3);
  return largest.map((one) => `${one.name} (${Math.round((100 * one.share) / total)}%)`).join(", ");
}
