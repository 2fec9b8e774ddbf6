// Programs that use the client library or Kafka's protocol, as rows of a plan. sim/programs runs them.

import { z } from "zod";
import { count, perMille } from "./plan-operations.ts";
import { topic } from "./topic-operations.ts";

const common = {
  atMs: count,
  /** Null: the default topic. Any other is created by an operation of the plan. */
  topic: topic.nullable().default(null),
  times: z.int().min(1).default(1),
  /** The mean pause between two times. */
  everyMs: count.default(0),
};

/** "kafka" is the old protocol of transactions, and "kafka-2" version 2. */
export const TRANSACTION_PROTOCOLS = ["cairn", "kafka", "kafka-2"] as const;
/**
 * What happens in the middle of a transaction. "zombie": the process pauses, and its successor starts.
 * "stall": it pauses, perhaps beyond the timeout. "late-requests": those of its last one arrive again.
 * The others strike only Cairn's client. "late-commit": its commit arrives when the next transaction is
 * about to begin. "cut": it is cut off until it has lost its partitions, and then goes on.
 * "lost-abort": its abort never arrives. "lost-answer": its commit arrives, but no answer to it.
 */
export const TRANSACTION_FAULTS = [
  "none",
  "abort",
  "crash",
  "zombie",
  "stall",
  "late-requests",
  "late-commit",
  "cut",
  "lost-abort",
  "lost-answer",
] as const;

/**
 * The topics of `workers` begin with this. The client library copies and writes their records by
 * itself, so they are not in the history, and that program checks them.
 */
export const WORKERS_PREFIX = "jobs-";
/** The program "fenced-writer" checks its records itself too, so its topic has that prefix. */
export const FENCED_TOPIC = "jobs-fenced";
/** The records of "repeating-callers" have their own checker. */
export const KEYED_TOPIC = "jobs-keyed";
/**
 * What a worker's handler does with a record. "flaky": it throws at the first attempt.
 * "catches-transaction": its first transaction fails, and it returns whenever one does.
 */
export const HANDLER_WAYS = [
  "returns",
  "flaky",
  "throws",
  "slow",
  "hangs",
  "hangs-in-transaction",
  "catches-transaction",
  "commits",
  "commits-and-throws",
  "commits-and-hangs",
  "kills",
] as const;

export const program = z.discriminatedUnion("kind", [
  /** Makes up to `count` appends at once, and does not wait for them before the next time. */
  z.strictObject({
    kind: z.literal("producer"),
    ...common,
    count: z.int().min(1).max(100).default(1),
    records: z.int().min(1).max(100).default(1),
    bytes: count.max(65_536).default(16),
    timeoutMs: z.int().min(1).default(5000),
    attemptTimeoutMs: z.int().min(1).default(1000),
    lingerMs: count.default(0),
    /** The share of appends that the program aborts. */
    abortPerMille: perMille.default(0),
  }),
  /** Reads all partitions for `forMs`, or to their end. The next time it continues there. */
  z.strictObject({
    kind: z.literal("reader"),
    ...common,
    forMs: count,
    follows: z.boolean().default(true),
  }),
  /** Each time is a new process, which is a member of the topic's consumer group for `forMs`. */
  z.strictObject({
    kind: z.literal("consumer"),
    ...common,
    forMs: count,
    /** "abort": it finishes its batch. "break": it does not. "kill": it sends nothing more. */
    ends: z.enum(["abort", "break", "kill"]).default("abort"),
    isStatic: z.boolean().default(false),
    sessionMs: z.int().min(1000).default(5000),
    /** The longest work on a batch. */
    workMs: count.default(0),
    /** During one batch it is cut off from all servers for this long. */
    cutMs: count.default(0),
    /** The handler hangs in its first batch: for this long, or for ever if null. */
    hangMs: count.nullable().default(0),
    rebalanceMs: z.int().min(1000).default(300_000),
  }),
  /** Two workers on topics of their own. Each time an operator replays their dead letters. */
  z.strictObject({
    kind: z.literal("workers"),
    ...common,
    /** There is one record for each. */
    ways: z.array(z.enum(HANDLER_WAYS)),
    /** The pause between the appends of two records, and the time that a handler takes. */
    arrivalMs: count.default(0),
    workMs: count.default(5),
    partitions: z.int().min(1).default(2),
    concurrency: z.int().min(1).default(1),
    retries: count.default(1),
    /** With "key", the handlers run no transactions. */
    order: z.enum(["partition", "key"]).default("partition"),
    retryDelaysMs: z.array(count).default([]),
    commitIntervalMs: count.default(0),
    /** A process is stopped, killed or cut off within this time. Null: never. */
    killMs: z.int().min(1).nullable().default(null),
  }),
  /** One worker on a topic of its own, whose database goes down. Each time it is paused for a moment. */
  z.strictObject({
    kind: z.literal("worker-outage"),
    ...common,
    /** The backlog, and the run of bad records that follows once the faults are over. */
    records: z.int().min(1).default(60),
    badRecords: count.default(0),
    partitions: z.int().min(1).default(1),
    concurrency: z.int().min(1).default(1),
    order: z.enum(["partition", "key"]).default("partition"),
    retries: count.default(1),
    retryDelaysMs: z.array(count).default([]),
    /** The most calls within 100 ms. */
    rateCalls: z.int().min(1).default(100),
    /** The longest time that a successful call takes. */
    workMs: count.default(5),
    /** The database goes down at this call of the handler, counted from 1. */
    downAtCall: z.int().min(1).default(1),
    outageMs: count.default(2500),
    /** Whether the handler's error says that the database cannot be reached. */
    isOutageNamed: z.boolean().default(false),
    /** Every such record needs no database, which makes the outage partial. 0 for none. */
    ignoresEvery: count.default(0),
    /** Healthy records behind the run of bad ones. The worker then has its default patience. */
    recordsBehind: count.default(0),
  }),
  /** Tables of a compacted topic of their own. Each time a writer changes some of its `keys`. */
  z.strictObject({
    kind: z.literal("tables"),
    ...common,
    keys: z.int().min(1).default(12),
    partitions: z.int().min(1).default(1),
    tombstoneMs: count.default(400),
    /** After the faults, one table is cut off for this long while the writer goes on. */
    absenceMs: count.default(0),
  }),
  /** Creates its topic. Each time it appends, commits and makes a mistake. One record has `bytes`. */
  z.strictObject({
    kind: z.literal("topic-owner"),
    ...common,
    topic,
    bytes: z.int().min(16).max(1_000_000).default(70_000),
  }),
  /** Each time it sends five Produce requests at once, and waits for their outcomes. */
  z.strictObject({
    kind: z.literal("kafka-producer"),
    ...common,
    isIdempotent: z.boolean().default(true),
    timeoutMs: z.int().min(1).default(1000),
  }),
  /** Each time it fetches from all partitions. After healing it reads them to their ends. */
  z.strictObject({ kind: z.literal("kafka-reader"), ...common }),
  /** Each time it changes topics, records, groups or transactions, and asks two brokers about them. */
  z.strictObject({ kind: z.literal("kafka-admin"), ...common }),
  /** Each time it asks any broker about the quorum, placement, settings, quotas and the like. */
  z.strictObject({ kind: z.literal("kafka-operator"), ...common }),
  /** Creates users. Each time one reads, one guesses a password, and one sends forbidden requests. */
  z.strictObject({ kind: z.literal("kafka-logins"), ...common }),
  /** Each time it fences FENCED_TOPIC, appends, and moves a cursor. The plan must declare that topic. */
  z.strictObject({ kind: z.literal("fenced-writer"), ...common }),
  /** Creates KEYED_TOPIC. Each time it appends with a new idempotency key, and repeats earlier requests. */
  z.strictObject({
    kind: z.literal("repeating-callers"),
    ...common,
    partitions: z.int().min(1).default(2),
    /** Null: the topic sets none. */
    windowMs: z.int().min(1).nullable().default(120_000),
  }),
  /** Each time it restores a topic, in runs that are killed or overlap, while a client tries to use it. */
  z.strictObject({ kind: z.literal("topic-restorer"), ...common }),
  /** Takes a backup by hand at any member, keeps it for good, and then deletes or empties its topic. */
  z.strictObject({ kind: z.literal("backup-keeper"), ...common, topic }),
  /** Each time it calls Produce a few times at every member, and cancels some of the calls. */
  z.strictObject({ kind: z.literal("single-records"), ...common }),
  /** Each time they hold all memory for responses at every node, for up to half a second. */
  z.strictObject({ kind: z.literal("slow-clients"), ...common }),
  /** So many subjects lose their right, one after the other. */
  z.strictObject({ kind: z.literal("rights"), ...common }),
  /** Each time some clients come that never return. The plan gives the cluster tiny tables. */
  z.strictObject({ kind: z.literal("kafka-visitors"), ...common, topic }),
  /**
   * The fuzzer of sim/fuzzers/kafka, for a plan with one node. Each of its producers sends a batch
   * about `everyMs`. Its model takes the place of the plan's checkers.
   */
  z.strictObject({
    kind: z.literal("kafka-fuzzer"),
    ...common,
    tombstoneMs: z.int().min(1).default(300),
  }),
  /** A classic group that runs from the start. Each time one member ends, and another process begins. */
  z.strictObject({
    kind: z.literal("kafka-group"),
    ...common,
    /** "consumer" is KIP-848, in which the broker sets the session timeout. */
    protocol: z.enum(["classic", "consumer"]).default("classic"),
    members: z.int().min(1).default(3),
    staticMembers: count.default(1),
    sessionMs: z.int().min(1000).default(1500),
  }),
  /** Each writer runs `times` transactions, and a copier consumes their `topic`. */
  z.strictObject({
    kind: z.literal("transactions"),
    ...common,
    topic,
    output: topic,
    /** All transactions also write to this one. Only it may lose records by compaction or trims. */
    shared: topic,
    /** Of each of the three topics. */
    partitions: z.int().min(1).default(1),
    bytes: count.max(65_536).default(16),
    writers: z.array(z.enum(TRANSACTION_PROTOCOLS)),
    copier: z.enum(TRANSACTION_PROTOCOLS).nullable().default(null),
    timeoutMs: z.int().min(1).default(1000),
    /** Writers rest until this time of the run before their last transaction. */
    lastAtMs: count.optional(),
    /** Each transaction draws one. */
    faults: z.array(z.enum(TRANSACTION_FAULTS)).min(1).default(["none"]),
    /** EndTxn also comes late in the old protocol, which no broker can detect (KAFKA-17754). */
    hasLateOldEnds: z.boolean().default(false),
  }),
]);

/** A program that uses the client library. */
export type PlannedProgram = Readonly<z.infer<typeof program>>;
export type ProgramOf<Kind> = Extract<PlannedProgram, { kind: Kind }>;

/** Such a plan has no checkers: the fuzzer has a model, and its records are in no client's history. */
export function hasKafkaFuzzer(plan: {
  readonly programs?: readonly PlannedProgram[] | undefined;
}): boolean {
  return plan.programs?.some(({ kind }) => kind === "kafka-fuzzer") === true;
}

export function hasPrograms(plan: { readonly programs?: readonly unknown[] | undefined }): boolean {
  return (plan.programs?.length ?? 0) > 0;
}
