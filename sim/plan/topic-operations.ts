// What clients do with topics in a run, as rows of a plan. sim/clients/client-topics.ts executes
// them. Clients share topics by their numbers: number 3 is the topic "topic-3".

import { z } from "zod";
import { CLUSTER_SETTING_NAMES } from "../../src/core/entries/cluster-settings.ts";

const count = z.int().min(0);
const perMille = z.int().min(0).max(1000);
const client = count.max(255);
const node = z.union([count, z.literal("leader")]);
/** Few, so that clients create and delete the same names. */
export const topic = count.max(31);
const partition = count.max(999);
const times = z.int().min(1).default(1);
/** Limits of a topic; null removes a limit, and 0 is the cluster's. Absent: the limit that it has, or none. */
const limits = {
  retentionBytes: count.nullable().optional(),
  retentionMs: count.nullable().optional(),
};
/** Absent: the setting that the topic has, or one that depends on its number. */
const settings = {
  cleanup: z.enum(["delete", "compact", "compact,delete"]).optional(),
  compactAfterMs: count.optional(),
  tombstoneMs: count.optional(),
  recordBytesMax: z.int().min(1).optional(),
  /** Kafka's `compression.type`. */
  compression: z.enum(["producer", "uncompressed", "gzip", "zstd"]).optional(),
  offload: z.boolean().optional(),
  localRetentionMs: z.int().min(1).optional(),
  localRetentionBytes: z.int().min(1).optional(),
};
const repeated = { client, atMs: count, times, everyMs: count.default(0), topic };

export const TOPIC_OPERATIONS = [
  z.strictObject({
    kind: z.literal("create-topic"),
    ...repeated,
    partitions: z.int().min(1).max(1000).default(1),
    ...limits,
    ...settings,
  }),
  /** Changes settings, and the number of partitions if it is given. */
  z.strictObject({
    kind: z.literal("configure-topic"),
    ...repeated,
    partitions: z.int().min(1).max(1000).nullable().default(null),
    ...limits,
    ...settings,
  }),
  /** Changes settings of the cluster; null returns one to its default. */
  z.strictObject({
    kind: z.literal("change-settings"),
    client,
    atMs: count,
    times,
    everyMs: count.default(0),
    changes: z.partialRecord(z.enum(CLUSTER_SETTING_NAMES), count.nullable()),
  }),
  /** A restored cluster copies the objects that it borrows. */
  z.strictObject({
    kind: z.literal("adopt-objects"),
    client,
    atMs: count,
    times,
    everyMs: count.default(0),
  }),
  z.strictObject({ kind: z.literal("delete-topic"), ...repeated }),
  z.strictObject({
    kind: z.literal("topic-append"),
    ...repeated,
    /** Null: the cluster chooses one by a hash that the client sends. */
    partition: partition.nullable().default(null),
    records: z.int().min(1).max(1000).default(1),
    /** Size of a record's value; at least 16. */
    bytes: count.max(1_048_576).default(100),
    /** As for "append". Only with a partition. */
    producer: z.boolean().default(false),
    guarded: z.boolean().default(false),
    fenced: z.boolean().default(false),
    /** Records have no key, although the number of the topic is odd. */
    keyless: z.boolean().optional(),
    /** The batch is compressed. */
    packed: z.boolean().optional(),
  }),
  /** One read from one node, or one after the other if the client follows the partition. */
  z.strictObject({
    kind: z.literal("topic-read"),
    ...repeated,
    partition: partition.default(0),
    node,
    by: z.enum(["offset", "time", "last", "follow"]).default("offset"),
    /** In thousandths of the partition's known end, or of the range of known log times. */
    perMille: perMille.default(0),
    /** For "last": the number of records before the end. */
    count: z.int().min(1).default(1),
    /** Names the id that the topic had when the client last listed it. */
    byId: z.boolean().optional(),
  }),
  z.strictObject({ kind: z.literal("topic-tail"), ...repeated, partition: partition.default(0) }),
  /** Reads the list of topics from one node. */
  z.strictObject({ kind: z.literal("list-topics"), ...repeated, node }),
  /** Trims a partition up to the last records that clients know. */
  z.strictObject({
    kind: z.literal("topic-trim"),
    ...repeated,
    partition: partition.default(0),
    keep: count.default(0),
    /** False: the client makes one attempt, whatever its outcome. */
    repeats: z.boolean().optional(),
  }),
  /** Fences a partition with a new token. If guarded, only if this client set the last one. */
  z.strictObject({
    kind: z.literal("topic-fence"),
    ...repeated,
    partition: partition.default(0),
    guarded: z.boolean().default(false),
  }),
] as const;

export type PlannedTopicTask = Readonly<z.infer<(typeof TOPIC_OPERATIONS)[number]>>;

const KINDS: ReadonlySet<string> = new Set(
  TOPIC_OPERATIONS.map(({ shape }) => shape.kind.value as string),
);

export function isTopicTask(planned: { readonly kind: string }): planned is PlannedTopicTask {
  return KINDS.has(planned.kind);
}
