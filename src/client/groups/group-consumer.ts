// The loop of a consumer: gives the program one batch after the other. The offsets of a batch are
// committed once the program asks for the next one. group-member.ts does the work.

import { unlessAborted } from "../abort-signals.ts";
import { count, maybeCount, maybeText, wrong } from "../arguments.ts";
import { TIMER_MS_MAX } from "../client-time.ts";
import { limited } from "../options.ts";
import type { ReadRecord } from "../reads/reader.ts";
import { GroupParticipant } from "./group-member.ts";
import { type MemberTerms, TIMEOUT_MS_MIN } from "./group-session.ts";
import { withLost } from "./lost-signal.ts";
import type { GroupCalls, MemberClock } from "./member-ports.ts";

/** The options of `group.consume`. Workers take them too. */
export interface ConsumeOptions {
  /**
   * A name for this process that stays the same when it restarts. It then gets its partitions back
   * if it returns within the session timeout. They wait for it also after a clean stop, so do not use
   * a name that changes, such as that of a Deployment's pod. Default: none.
   */
  readonly instance?: string | undefined;
  /** Begins the id of this member, which `cairn groups describe` shows. Default: the host's name and the process id. */
  readonly memberPrefix?: string | undefined;
  /** A process that sends nothing for this long loses its partitions. Default 30,000. */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * How long the program may go on with a batch once another process waits for a partition of this
   * one. After that it owns no partitions until it asks for the next batch. Default 300,000, or
   * a longer `batchTimeoutMs`. If it is shorter than `sessionTimeoutMs`, it is also the session timeout.
   */
  readonly rebalanceTimeoutMs?: number | undefined;
  /**
   * The timeout of one batch, or of one call of a worker's handler. Default: none for `consume`,
   * `rebalanceTimeoutMs` for `work`. At least 1,000.
   */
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
   * Where the group starts in a topic that it has never read: at the first record ("earliest", the
   * default), or where the topic ended when this process joined. Partitions that appear later start
   * at their beginning.
   */
  readonly from?: "earliest" | "latest" | undefined;
  /**
   * Aborting it stops after the current work, which is committed. `consume` then throws
   * "cancelled", and `work` resolves.
   */
  readonly signal?: AbortSignal;
}

export const CONSUME_OPTIONS = [
  "from",
  "instance",
  "memberPrefix",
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
  const atLeast = (name: keyof ConsumeOptions, least: number, usual: number) =>
    limited(`${call}: ${name}`, countOf(name) ?? usual, least, Infinity);
  // A handover waits for a call that is still within its timeout.
  const longestMs = Math.max(300_000, Math.min(countOf("batchTimeoutMs") ?? 0, TIMER_MS_MAX));
  const rebalanceTimeoutMs = atLeast("rebalanceTimeoutMs", TIMEOUT_MS_MIN, longestMs);
  return {
    group,
    topics,
    instance: maybeText(`${call}: instance`, options.instance) ?? null,
    memberPrefix: maybeText(`${call}: memberPrefix`, options.memberPrefix) ?? "",
    sessionTimeoutMs: countOf("sessionTimeoutMs") ?? 30_000,
    rebalanceTimeoutMs,
    batchTimeoutMs: atLeast(
      "batchTimeoutMs",
      TIMEOUT_MS_MIN,
      call === "work" ? rebalanceTimeoutMs : Infinity,
    ),
    isWorker: call === "work",
    recordsMax: atLeast("batchRecordsMax", 1, 500),
  };
}

/** The typed topics, by name. */
export type Decoders<Raw, Item> = ReadonlyMap<string, { decode(record: Raw): Promise<Item> }>;

/** Consecutive records of one partition. */
export interface GroupBatch<Item = ReadRecord> {
  /** The topic's name. */
  readonly topic: string;
  /** The partition, counted from 0. */
  readonly partition: number;
  /** The records, in the order of their offsets. */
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
export async function* consumeGroup<Raw extends ReadRecord, Item extends { offset: number } = Raw>(
  calls: GroupCalls<Raw>,
  clock: MemberClock,
  group: string,
  topics: readonly string[],
  options: ConsumeOptions = {},
  decoders: Decoders<Raw, Item> = new Map(),
  loop?: { joined(member: GroupParticipant<Raw>): void },
): AsyncGenerator<GroupBatch<Raw | Item>, void, undefined> {
  const { recordsMax, ...terms } = termsOf("consume", group, topics, options);
  const member = new GroupParticipant(calls, clock, terms);
  loop?.joined(member);
  try {
    for (;;) {
      const batch = await member.take(recordsMax, options.signal);
      const { place, lost } = batch;
      const decoder = decoders.get(place.topic);
      const { records, errors } =
        decoder === undefined
          ? { records: batch.records, errors: [] }
          : await decodeAll(batch.records, (record) =>
              unlessAborted(decoder.decode(record), options.signal),
            );
      if (records.length === 0) throw errors[0];
      const next = (records.at(-1)?.offset ?? 0) + 1;
      let isWatched = false;
      const taken = {
        topic: place.topic,
        partition: place.partition,
        records,
        async commit(given: number) {
          const offset = count("commit: next", given);
          if (offset > next)
            throw wrong("commit: next", `at most ${next}, the end of the batch`, given);
          await batch.commit(offset);
        },
      };
      yield withLost(taken, () => {
        isWatched = true;
        return lost;
      });
      // A program that watches `lost` may have stopped in the middle of the batch.
      if (!(isWatched && lost.aborted)) batch.advance(next);
      batch.release();
      if (errors.length > 0) throw errors[0];
    }
  } finally {
    await member.leave();
  }
}

/** Stops at an invalid record, so that the loop gets those before it and the group stands at it. */
async function decodeAll<Raw, Item>(
  raws: readonly Raw[],
  decode: (record: Raw) => Promise<Item>,
): Promise<{ readonly records: readonly Item[]; readonly errors: readonly unknown[] }> {
  const records: Item[] = [];
  try {
    for (const raw of raws) records.push(await decode(raw));
    return { records, errors: [] };
  } catch (error) {
    return { records, errors: [error] };
  }
}
