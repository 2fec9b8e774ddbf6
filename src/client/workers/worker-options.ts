// The options of a worker, their defaults and their checks.

import {
  count,
  maybeFunction,
  oneOf,
  type TopicName,
  texts,
  topicName,
  wrong,
} from "../arguments.ts";
import { CairnError } from "../errors.ts";
import { CONSUME_OPTIONS, type ConsumeOptions } from "../groups/group-consumer.ts";
import { refuseUnknown } from "../options.ts";
import type { WorkerCounts, WorkerState } from "./worker-status.ts";

/**
 * The second argument of a handler. Do not use the offset to recognize a repeat: a dead letter that is
 * replayed to all groups gets a new one, and a re-created topic or a restored `default` reuses old ones.
 * Use an id that the producer puts into the record.
 */
export interface Delivery {
  /** The record's original topic, also in a delayed retry. */
  readonly topic: string;
  /** The record's partition in that topic. */
  readonly partition: number;
  /** The record's offset in that partition. */
  readonly offset: number;
  /** The number of this attempt, from 1. Each process counts the quick retries for itself, and again after an outage. */
  readonly attempt: number;
  /** Aborted when this call has timed out or this process has lost the partition: stop working. */
  readonly lost: AbortSignal;
  /**
   * Aborted when the worker begins to stop. To cut long work short, throw: the next worker then gets the
   * record, with all its retries. Returning still finishes the record.
   */
  readonly stopping: AbortSignal;
}

/**
 * Handles one record, and may be async. Returning finishes the record, and throwing fails the
 * attempt, unless the error is a `RetryLater`.
 */
export type Handler<Item> = (record: Item, delivery: Delivery) => unknown;

const STOP_SIGNALS = ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR2"] as const;

/** At most `calls` calls of the handler begin within any `perMs`. */
export interface RateLimit {
  /** How many calls, including retries. At least 1. */
  readonly calls: number;
  /** The length of the period. At least 1. */
  readonly perMs: number;
}

/** The options of `group.work`. */
export interface WorkOptions extends ConsumeOptions {
  /**
   * How many calls of the handler run at once. Default 1. A record that waits for a retry does not
   * count.
   */
  readonly concurrency?: number;
  /**
   * Which records run one after the other: all of a partition (default), or those of a partition
   * that have the same key. With "key", records without a key have no order.
   */
  readonly order?: "partition" | "key";
  /** How often a record is tried again after a throw or a timeout. May be Infinity. Default 3. */
  readonly retries?: number;
  /** The longest pause before the first retry. A pause below 30 s doubles up to that. Default 200. */
  readonly backoffMs?: number;
  /**
   * After `retries`, the record is tried once more after each of these delays. It waits in a topic of
   * the group, so later records overtake it. Default: none.
   */
  readonly retryDelaysMs?: readonly number[];
  /**
   * How long the worker holds records back in an outage. After this time it takes them for bad
   * records. May be Infinity, or 0 to assume no outages. Default 3,600,000.
   */
  readonly outagePatienceMs?: number;
  /**
   * Return true for an error that says that a dependency cannot be reached. Its record becomes no dead
   * letter within `outagePatienceMs`, whatever else succeeds. Default: the error or one of its causes
   * is a failed connection, such as ECONNREFUSED, or says that Cairn is unavailable. If this function
   * throws, `work` rejects.
   */
  readonly isOutage?: (error: unknown) => boolean | PromiseLike<boolean>;
  /** Limits the calls of this worker. Other processes of the group have their own limit. Default: none. */
  readonly rateLimit?: RateLimit;
  /**
   * The pause between two commits. A crash repeats that much more work. Default 0: the worker pauses
   * only while records finish faster than commits, and then for at most 10 ms.
   */
  readonly commitIntervalMs?: number;
  /**
   * Return false for an error that no retry can fix, and that no outage causes. Default: every error
   * of the handler is retried. If this function throws, `work` rejects.
   */
  readonly isRetryable?: (error: unknown) => boolean | PromiseLike<boolean>;
  /**
   * The topic for records that still fail. The worker creates it if it is missing, and exempts it from
   * the cluster's retention. Default: the worker stops.
   */
  readonly deadLetter?: TopicName;
  /**
   * Called for each failed attempt. Default: a process warning, at most once a minute. If this
   * function throws, `work` rejects.
   */
  readonly onError?: (error: unknown, delivery: Delivery) => void;
  /**
   * Called when the worker's `state` changes. With "outage", `error` is the failure that began it.
   * Default: the process warning CAIRN_OUTAGE for an outage. If this function throws, `work` rejects.
   */
  readonly onState?: (state: WorkerState, error: unknown) => void;
  /**
   * Signals of the process that stop the worker, as aborting `signal` does: any of SIGTERM, SIGINT,
   * SIGHUP, SIGQUIT and SIGUSR2. Without this and `signal`, a SIGTERM, SIGINT or SIGUSR2 that the
   * program does not handle first stops the worker, and then ends the process.
   */
  readonly stopOn?: readonly (typeof STOP_SIGNALS)[number][];
}

/** Settles when the worker has ended. */
export interface RunningWorker extends Promise<void> {
  /**
   * Whether it is a member of its group, hears from the cluster, and is not stopping. With
   * `from: "latest"`, the group has also stored where it begins.
   */
  readonly isReady: boolean;
  /** What it is doing. `onState` tells of each change. */
  readonly state: WorkerState;
  /** What it has done since it started. */
  readonly counts: WorkerCounts;
  /**
   * Begins no more calls until `resume`. Those that run go on, and are committed. The worker stays in its
   * group and keeps its partitions, so their records wait.
   */
  pause(): void;
  /** Ends a `pause`. */
  resume(): void;
}

export interface WorkPolicy {
  readonly order: "partition" | "key";
  readonly retryDelaysMs: readonly number[] | undefined;
  readonly commitIntervalMs: number;
  readonly concurrency: number;
  readonly retries: number;
  readonly backoffMs: number;
  readonly outagePatienceMs: number;
  readonly rateLimit: RateLimit | undefined;
  readonly isOutage: WorkOptions["isOutage"];
  readonly isRetryable: WorkOptions["isRetryable"];
  readonly deadLetter: string | undefined;
  readonly onError: WorkOptions["onError"];
  readonly onState: WorkOptions["onState"];
  readonly stopOn: readonly string[];
}

export const WORK_OPTIONS: readonly (keyof WorkOptions)[] = [
  "concurrency",
  "order",
  "retryDelaysMs",
  "commitIntervalMs",
  "retries",
  "backoffMs",
  "outagePatienceMs",
  "rateLimit",
  "isOutage",
  "isRetryable",
  "deadLetter",
  "onError",
  "onState",
  "stopOn",
  ...CONSUME_OPTIONS,
];

export function workPolicy(options: WorkOptions): WorkPolicy {
  refuseUnknown("work", options, WORK_OPTIONS);
  const {
    concurrency = 1,
    retries = 3,
    backoffMs = 200,
    outagePatienceMs = 3_600_000,
    stopOn = [],
  } = options;
  if (!(concurrency >= 1)) throw wrong("work: concurrency", "1 or more", concurrency);
  const deadLetter = options.deadLetter ?? null;
  const limit = (place: string, value: number) =>
    value === Infinity ? value : count(place, value);
  const delays = options.retryDelaysMs ?? undefined;
  if (delays !== undefined && !Array.isArray(delays))
    throw wrong("work: retryDelaysMs", "a list", delays);
  if (delays?.length && retries === Infinity)
    throw new CairnError(
      "malformed",
      "work: retryDelaysMs follow the retries, so retries cannot be Infinity",
    );
  return {
    order: oneOf("work: order", ["partition", "key"], options.order ?? "partition"),
    retryDelaysMs: delays && Array.from(delays, (ms) => count("work: retryDelaysMs", ms)),
    commitIntervalMs: count("work: commitIntervalMs", options.commitIntervalMs ?? 0),
    concurrency: limit("work: concurrency", concurrency),
    retries: limit("work: retries", retries),
    backoffMs: count("work: backoffMs", backoffMs),
    outagePatienceMs: limit("work: outagePatienceMs", outagePatienceMs),
    rateLimit: checkRateLimit(options.rateLimit ?? undefined),
    isOutage: maybeFunction("work: isOutage", options.isOutage),
    isRetryable: maybeFunction("work: isRetryable", options.isRetryable),
    deadLetter: deadLetter === null ? undefined : topicName("work: deadLetter", deadLetter),
    onError: maybeFunction("work: onError", options.onError),
    onState: maybeFunction("work: onState", options.onState),
    stopOn: texts("work: stopOn", stopOn).map((name) => oneOf("work: stopOn", STOP_SIGNALS, name)),
  };
}

function checkRateLimit(given: RateLimit | undefined): RateLimit | undefined {
  if (given === undefined) return undefined;
  if (typeof given !== "object") throw wrong("work: rateLimit", "{ calls, perMs }", given);
  refuseUnknown("work: rateLimit", given, ["calls", "perMs"]);
  const { calls, perMs } = given;
  for (const [name, value] of Object.entries({ calls, perMs }))
    if (count(`work: rateLimit: ${name}`, value) < 1)
      throw wrong(`work: rateLimit: ${name}`, "1 or more", value);
  return { calls, perMs };
}
