// The topic for records that a worker cannot handle. A dead letter is the record itself, with more
// headers that say where it came from and why it failed.

import { MESSAGE_BYTES_MAX } from "../../core/entries/topics.ts";
import type { RecordInput } from "../arguments.ts";
import { CairnError, remedyOf } from "../errors.ts";
import type { LentBatch } from "../groups/group-member.ts";
import type { GroupClient } from "../groups/remote-group.ts";
import { emitProcessWarning } from "../process-warning.ts";
import type { LogRecord } from "../reads/reader.ts";
import { outsideSpans } from "../record-traces.ts";
import type { CreateTopicOptions, Topics } from "../topics.ts";
import { causesText, codeText, errorText, stackText } from "../workers/error-texts.ts";
import type { LetterCounter } from "./letter-count.ts";
import { withDeadHeaders } from "./letter-headers.ts";
import { exemptFromRetention, LETTERS_CREATION } from "./waiting-topics.ts";

const RETRY_PAUSE_MS = 500;
/** For a request that gRPC refuses before the node can name its limit. */
const USUAL_BYTES_MAX = 1024 * 1024;
/** The cluster has ended the transaction of a move. Another one may succeed. */
const ABORTED: ReadonlySet<string> = new Set([
  "producer-fenced",
  "transaction-state",
  "unknown-producer",
]);

/** A record as it was in its own topic, and what it has used up. */
export interface Original {
  readonly topic: string;
  readonly partition: number;
  /** Distinguishes the topic from a deleted one of the same name. OLD DATA 0.4: its retries and letters have none. */
  readonly partitionId?: number | undefined;
  readonly record: LogRecord;
  readonly attempts: number;
  /** How many of `retryDelaysMs` it has waited for. */
  readonly delays: number;
  /** The record's last attempt has killed the process. */
  readonly wasPoison?: boolean;
  /** The record's topic was deleted while it waited, and another one has that name now. */
  readonly isOrphan?: boolean;
}

export type Ownership = Pick<LentBatch<unknown>, "lost" | "recalled">;

/** True when the dead letter is durable. False if the partition is lost or recalled before. */
export type DeadLetters = (
  owned: Ownership,
  original: Original,
  error: unknown,
) => Promise<boolean>;

/** Creates the topic now, so that a wrong name shows at the start and not at the first failure. */
export async function openDeadLetters(
  client: GroupClient,
  group: string,
  counter: LetterCounter,
  signal: AbortSignal,
): Promise<DeadLetters> {
  const { topics, time } = client;
  const { name } = counter;
  await exemptFromRetention(topics, name, signal).catch(async (error: CairnError) => {
    if (error.code !== "unknown-topic") throw error;
    await topics.create(name, { ...LETTERS_CREATION, signal });
  });
  return async (owned, original, error) => {
    const { topic, partition, record, attempts } = original;
    const facts = {
      error: errorText(error),
      code: codeText(error),
      group,
      topic,
      partition,
      "partition-id": original.partitionId,
      offset: record.offset,
      attempts,
    };
    const stack = time.isSimulated ? errorText(error) : stackText(error);
    const copy = withDeadHeaders(record, { ...facts, cause: causesText(error), stack });
    await counter.beforeLetter(owned.lost);
    const isMoved = await moveRecord(client, owned, signal, {
      name,
      original,
      error,
      copy,
      creation: LETTERS_CREATION,
      shorter: withDeadHeaders(record, facts, "brief"),
    });
    counter.afterLetter();
    return isMoved;
  };
}

interface Move {
  /** The topic that gets the copy. */
  readonly name: string;
  readonly original: Original;
  readonly error: unknown;
  readonly copy: RecordInput;
  /** Replaces a copy that is too large. */
  readonly shorter?: RecordInput;
  /** How to create the topic again if it was deleted. */
  readonly creation: CreateTopicOptions;
  /** Tried before a plain append. False if the worker cannot run transactions. */
  readonly appendAtomically?: (copy: RecordInput) => Promise<boolean>;
}

/** True when the copy is durable. False if the partition is lost or recalled before. */
export async function moveRecord(
  { topics, time }: GroupClient,
  { lost, recalled }: Ownership,
  stop: AbortSignal,
  { name, original, error, copy, shorter = copy, creation, appendAtomically }: Move,
): Promise<boolean> {
  const { topic, partition, record } = original;
  let sent = copy;
  let mayCreate = true;
  let mayRaise = true;
  do {
    try {
      await outsideSpans(async () => {
        if (!(await appendAtomically?.(sent)))
          await topics.get(name).append([sent], { signal: lost });
      });
      return true;
    } catch (failure) {
      if (lost.aborted) return false;
      if (!(failure instanceof CairnError)) throw failure;
      if (mayCreate && (failure.code === "unknown-topic" || failure.code === "topic-deleted")) {
        mayCreate = false;
        // If this fails, the next append reports the missing topic.
        await topics.create(name, { ...creation, signal: lost }).catch(() => null);
        continue;
      }
      const isFinal = remedyOf(failure) === "give-up" && !ABORTED.has(failure.code);
      if (mayRaise && isFinal) {
        mayRaise = false;
        if (await maybeRaiseLimit(topics, name, record, failure)) continue;
      }
      if (failure.code === "record-too-large" && sent !== shorter) {
        // Retries with the shorter form. A dead letter that has failed again carries two stack traces.
        sent = shorter;
        continue;
      }
      const what = `record ${record.offset} of ${topic}/${partition} cannot be moved to ${name}: ${failure.message}`;
      if (stop.aborted || isFinal) {
        throw new CairnError(failure.code, what, { ...failure, cause: error });
      }
      emitProcessWarning("CAIRN_GROUP_STALLED", what);
      await time.pause(RETRY_PAUSE_MS);
    }
  } while (!recalled.aborted);
  return false;
}

/**
 * A topic may accept more than the cluster's default, and Kafka's limit counts compressed bytes. So
 * a topic for copies without a limit of its own gets the highest one when a record needs that.
 */
async function maybeRaiseLimit(
  topics: Topics,
  name: string,
  { value, key, headers = [] }: LogRecord,
  refusal: CairnError,
): Promise<boolean> {
  let bytes = value.length + (key?.length ?? 0);
  for (const header of headers) bytes += header.name.length + header.value.length;
  if (bytes <= Number(refusal.facts["bytesMax"] ?? USUAL_BYTES_MAX)) return false;
  const raise = async () => {
    const { settings } = await topics.describe(name, {});
    // Another worker may have been faster.
    if (settings.recordBytesMax === MESSAGE_BYTES_MAX) return true;
    if ((settings.recordBytesMax ?? settings["kafka.max.message.bytes"] ?? null) !== null)
      return false;
    await topics.configure(name, { settings: { recordBytesMax: MESSAGE_BYTES_MAX } });
    return true;
  };
  // The refusal says more than a lack of the right to configure.
  return raise().catch(() => false);
}
