// The loop of a consumer: gives the program one batch after the other. The offsets of a batch are
// committed once the program asks for the next one. group-member.ts does the work.

import { count, maybeCount, maybeText, wrong } from "../arguments.ts";
import type { ReadRecord } from "../reads/reader.ts";
import { GroupMember } from "./group-member.ts";
import type { MemberTerms } from "./group-session.ts";
import type { GroupCalls, MemberClock } from "./member-ports.ts";

export interface ConsumeOptions {
  /**
   * A name for this process that stays the same when it restarts. It then gets its partitions back
   * if it returns within the session timeout. Default: none.
   */
  readonly instance?: string | undefined;
  /** A process that sends nothing for this long loses its partitions. Default 30,000. */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * How long the program may go on with a batch once another process waits for a partition of this
   * one. After that it owns no partitions until it asks for the next batch. Default 300,000.
   */
  readonly rebalanceTimeoutMs?: number | undefined;
  /** The same limit while nobody waits. Default: none for `consume`, `rebalanceTimeoutMs` for `work`. */
  readonly batchTimeoutMs?: number | undefined;
  /** The most records of a batch. Default 500. */
  readonly batchRecordsMax?: number | undefined;
  /**
   * Where to go on in a partition whose next records were deleted before the group read them: at
   * the first one that is left (default), at the end, or not at all: then the loop throws
   * "offset-out-of-range". The first two emit a process warning, CAIRN_RECORDS_MISSED.
   */
  readonly ifTrimmed?: "earliest" | "latest" | "error" | undefined;
  /**
   * Where to begin in a partition in which the group has committed nothing: at its first record
   * (default), or where it ended when this process joined.
   */
  readonly from?: "earliest" | "latest" | undefined;
  readonly signal?: AbortSignal;
}

export const CONSUME_OPTIONS = [
  "from",
  "instance",
  "sessionTimeoutMs",
  "rebalanceTimeoutMs",
  "batchTimeoutMs",
  "batchRecordsMax",
  "ifTrimmed",
] as const;

/** Checks the options and fills in their defaults. */
export function termsOf(
  call: string,
  group: string,
  topics: readonly string[],
  options: ConsumeOptions,
): MemberTerms & { readonly recordsMax: number } {
  const countOf = (name: keyof ConsumeOptions) => maybeCount(`${call}: ${name}`, options[name]);
  const rebalanceTimeoutMs = countOf("rebalanceTimeoutMs") ?? 300_000;
  return {
    group,
    topics,
    instance: maybeText(`${call}: instance`, options.instance) ?? null,
    sessionTimeoutMs: countOf("sessionTimeoutMs") ?? 30_000,
    rebalanceTimeoutMs,
    batchTimeoutMs: countOf("batchTimeoutMs") ?? (call === "work" ? rebalanceTimeoutMs : Infinity),
    recordsMax: Math.max(1, countOf("batchRecordsMax") ?? 500),
  };
}

/** Consecutive records of one partition. */
export interface GroupBatch<Item extends ReadRecord = ReadRecord> {
  readonly topic: string;
  readonly partition: number;
  readonly records: readonly Item[];
  /**
   * Aborted when this process has lost the partition: another one gets the same records, so the
   * work on them may stop.
   */
  readonly lost: AbortSignal;
  /** Commits the records before the offset `next`. Rejects with "partition-not-owned" if the batch is lost. */
  commit(next: number): Promise<void>;
}

/**
 * Works on the records of these topics together with the other members of the group. Each batch is
 * given to one member, and again to another one if this one does not finish it. A loop that is left
 * has not finished its last batch.
 */
export async function* consumeGroup<Item extends ReadRecord>(
  calls: GroupCalls<Item>,
  clock: MemberClock,
  group: string,
  topics: readonly string[],
  options: ConsumeOptions = {},
): AsyncGenerator<GroupBatch<Item>, void, undefined> {
  const { recordsMax, ...terms } = termsOf("consume", group, topics, options);
  const member = new GroupMember(calls, clock, terms);
  try {
    for (;;) {
      const batch = await member.take(recordsMax, options.signal);
      const { place, records, lost } = batch;
      const next = (records.at(-1)?.offset ?? 0) + 1;
      let isWatched = false;
      yield {
        topic: place.topic,
        partition: place.partition,
        records,
        async commit(given) {
          const offset = count("commit: next", given);
          if (offset > next)
            throw wrong("commit: next", `at most ${next}, the end of the batch`, given);
          await batch.commit(offset);
        },
        get lost() {
          isWatched = true;
          return lost;
        },
      };
      // A program that watches `lost` may have stopped in the middle of the batch.
      if (!(isWatched && lost.aborted)) batch.advance(next);
      batch.release();
    }
  } finally {
    await member.leave();
  }
}
