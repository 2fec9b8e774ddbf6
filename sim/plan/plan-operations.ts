// What clients and operators do in a run, as rows of a plan. sim/clients executes them.

import { z } from "zod";
import { TOPIC_OPERATIONS, topic } from "./topic-operations.ts";

export const count = z.int().min(0);
export const perMille = z.int().min(0).max(1000);
/** A node by its place, or the leader at that moment. */
export const target = z.union([count, z.literal("leader")]);
export const targets = z.array(target).min(1);

const client = count.max(255);
const cursor = count.max(7);
/** How fresh a read is: from the node's own log, only from a leader, or linearizable. */
const consistency = z.enum(["local", "leader", "linearizable"]).default("local");

/**
 * A member of a consumer group, from its first request to its end. Repetitions are processes that
 * start again. After healing, one more member of each group processes what is left.
 */
const groupMember = z.strictObject({
  kind: z.literal("group-member"),
  client,
  atMs: count,
  times: z.int().min(1).default(1),
  everyMs: count.default(0),
  /** Number 1 is the group "group-1". */
  group: count.max(7),
  /** None: it processes the default topic. */
  topics: z.array(topic),
  /** The member has a name of its own, and gets its partitions back if it returns within its session. */
  isStatic: z.boolean().default(false),
  /** The member speaks Kafka's classic protocol, and processes no records. */
  isClassic: z.boolean().optional(),
  sessionMs: z.int().min(1000).default(1000),
  /** How long it works on a batch. */
  workMs: count.default(10),
  forMs: count,
  /** In the middle of its life it does nothing for this long. */
  pauseMs: count.default(0),
  /** Whether it leaves the group at its end. Otherwise it dies. */
  leaves: z.boolean().default(true),
});

/**
 * What clients do. `times` repeats an operation; a repetition begins at least `everyMs` after the
 * one before.
 */
export const operation = z.discriminatedUnion("kind", [
  z.strictObject({
    kind: z.literal("append"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    records: z.int().min(1).max(1000).default(1),
    /** Size of a record's value; at least 16. */
    bytes: count.max(1_048_576).default(100),
    /**
     * With a producer, an append is retried until its outcome is known; without one, it is sent
     * once.
     */
    producer: z.boolean().default(true),
    /**
     * Without a producer: appends the same values again if the outcome is unknown, so that the log
     * may have them twice.
     */
    repeated: z.boolean().default(false),
    /** Appends only if the log ends where the client expects it. */
    guarded: z.boolean().default(false),
    /** Begins with an append that skips a sequence number, and must be refused. */
    gap: z.boolean().default(false),
    /** Sends the fencing token that the client set last. Without it no fence applies. */
    fenced: z.boolean().default(false),
  }),
  /** Sends several batches without waiting, and retries until all have offsets. */
  z.strictObject({
    kind: z.literal("append-stream"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    batches: z.int().min(1).max(256),
    records: z.int().min(1).max(1000).default(1),
    /** Size of a record's value; at least 16. */
    bytes: count.max(1_048_576).default(16),
  }),
  z.strictObject({
    kind: z.literal("read"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    node: target,
    /** In thousandths of the highest end offset that any client knows. */
    fromPerMille: perMille.default(0),
  }),
  z.strictObject({
    kind: z.literal("check-tail"),
    client,
    /** Only this node is asked, once, and has `withinMs` to answer. */
    once: z.strictObject({ node: target, withinMs: z.int().min(1) }).optional(),
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
  }),
  /**
   * One read whose start the node determines: by time, at the end, or a number of records before
   * the end. "shared-time" is a log time that several entries have, which may be in two segments.
   */
  z.strictObject({
    kind: z.literal("seek"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    node: target,
    by: z.enum(["offset", "time", "shared-time", "last"]),
    /** In thousandths of the highest known end offset, or of the range of known log times. */
    perMille: perMille.default(0),
    /** For "last": the number of records before the end. */
    count: z.int().min(1).default(1),
    consistency,
  }),
  /** Takes a backup of one node's log, part by part. */
  z.strictObject({
    kind: z.literal("backup"),
    /** The backup leaves out the base and the first half of the entries, which an earlier backup has. */
    incremental: z.boolean().optional(),
    /** Afterwards the client tells the cluster how far the backup reaches, as an agent's schedule does. */
    scheduled: z.boolean().optional(),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    node: target,
    /** The size of each part, and the wait between parts. */
    partBytes: z.int().min(1).max(1_048_576).default(16_384),
    pauseMs: count.max(1000).default(0),
  }),
  /** Moves a cursor forward or deletes it, if it is where the client expects it. */
  z.strictObject({
    kind: z.literal("commit-cursor"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    /** Name of the cursor. Clients may share one. */
    cursor,
    /** The cursor expires after this long, in log time; 0: never. */
    ttlMs: count.default(0),
    guarded: z.boolean().default(true),
    drop: z.boolean().default(false),
  }),
  z.strictObject({
    kind: z.literal("fetch-cursor"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    cursor,
    node: target,
    consistency,
  }),
  /** Fences the log with a new token. If guarded, only if this client set the last one. */
  z.strictObject({
    kind: z.literal("fence"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    guarded: z.boolean().default(false),
  }),
  /** Follows the log of one node, and waits at its end, until the run is over. */
  z.strictObject({
    kind: z.literal("stream"),
    client,
    atMs: count,
    node: count,
    fromPerMille: perMille.default(0),
  }),
  /** Asks the leader to trim the log up to the last records that the client knows. */
  z.strictObject({
    kind: z.literal("trim"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    keep: count,
    /** Whether a trim with an unknown outcome is repeated. Absent: mostly. */
    repeats: z.boolean().optional(),
  }),
  /** Adds a node, as a learner first. `node` is its place, as in the next operations. */
  z.strictObject({
    kind: z.literal("add-member"),
    client,
    atMs: count,
    node: count,
    asVoter: z.boolean().default(true),
  }),
  z.strictObject({ kind: z.literal("remove-member"), client, atMs: count, node: target }),
  z.strictObject({ kind: z.literal("promote-member"), client, atMs: count, node: target }),
  z.strictObject({ kind: z.literal("demote-member"), client, atMs: count, node: target }),
  z.strictObject({
    kind: z.literal("replace-member"),
    client,
    atMs: count,
    node: target,
    /** The replacement; the same node if it was wiped. */
    withNode: target,
  }),
  /** Changes the whole membership in one request. */
  z.strictObject({
    kind: z.literal("set-members"),
    client,
    atMs: count,
    voters: z.array(count),
    learners: z.array(count).default([]),
  }),
  /** Transfers leadership to another voter; null: to the one with the longest log. */
  z.strictObject({
    kind: z.literal("transfer"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    to: count.nullable().default(null),
    /** Waits for a change of members to be under way, at most this long after `atMs`. */
    inJointMs: count.default(0),
  }),
  ...TOPIC_OPERATIONS,
  groupMember,
  /**
   * Reads a consumer group, and draws one of `actions`: delete it, reset its offsets, remove a
   * static member, or commit for the partitions of all members in the name of the first one.
   */
  z.strictObject({
    kind: z.literal("group-admin"),
    client,
    atMs: count,
    times: z.int().min(1).default(1),
    everyMs: count.default(0),
    group: count.max(7),
    actions: z.array(z.enum(["delete", "reset", "evict", "commit-all"])).min(1),
  }),
]);
