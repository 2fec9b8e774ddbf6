// Notices when the log has lost records that it acknowledged to this client, because the cluster
// was restored from an older backup. A producer remembers which of its records were acknowledged;
// after an unexpected answer the log is asked which of them it still has.

import { recordsOfBatch } from "../../api/proto/cairn-read.ts";
import { NO_SEQUENCE, type TopicTarget } from "../../api/proto/rpc-messages.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import { isFault } from "../../core/base/faults.ts";
import { type NewRecord, TRANSIENT_EPOCH_MIN } from "../../core/entries/record-batch.ts";
import { appendAsCall, type Call, checkTailCall, readBatchCall } from "../calls.ts";
import type { Routes } from "../connection/routes.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { decompress } from "../reads/reader.ts";
import { EncodedRecords } from "./encoded-records.ts";

/** The last acknowledged records, which the log does not have any more. */
export interface Loss {
  readonly records: number;
  readonly from: number;
  /** Exclusive. */
  readonly end: number;
}

export interface Fingerprint {
  readonly bytes: number;
  readonly crc: number;
}

/** Identifies a record in the log. */
interface Mark extends Fingerprint {
  readonly offset: number;
}

interface Run {
  readonly offset: number;
  count: number;
}

/** The number of ranges of offsets that are remembered. The oldest is forgotten first. */
const RUNS_MAX = 1024;
const MARKED_BYTES = 256;

/** The offsets of a producer's acknowledged records. */
export class Acknowledged {
  /** Ascending, each with a gap before it. */
  readonly #runs: Run[] = [];
  #records = 0;
  #last: Mark | null = null;

  get records(): number {
    return this.#records;
  }

  /** The offset after the last record; 0 without any. */
  get end(): number {
    const last = this.#runs.at(-1);
    return last === undefined ? 0 : last.offset + last.count;
  }

  /** The first record of the last batch. */
  get last(): Mark | null {
    return this.#last;
  }

  /** Adds a batch of `count` records. */
  add(offset: number, count: number, first: Fingerprint): void {
    const run = this.#runs.at(-1);
    if (run !== undefined && run.offset + run.count === offset) run.count += count;
    else this.#runs.push({ offset, count });
    if (this.#runs.length > RUNS_MAX) this.#runs.shift();
    this.#records += count;
    this.#last = { offset, ...first };
  }

  forget(): void {
    this.#runs.length = 0;
    this.#records = 0;
    this.#last = null;
  }

  /** The last `records` acknowledged records; null for none. */
  lastOf(records: number): Loss | null {
    if (records <= 0) return null;
    let left = records;
    let from = this.#runs[0]?.offset ?? 0;
    for (const { offset, count } of this.#runs.toReversed()) {
      from = offset + Math.max(0, count - left);
      left -= count;
      if (left <= 0) break;
    }
    return { records, from, end: this.end };
  }

  /** The acknowledged records from `offset` on; null for none. */
  since(offset: number): Loss | null {
    // PERF: it is called for each batch.
    if (offset >= this.end) return null;
    const after = this.#runs.map((run) => Math.min(run.count, run.offset + run.count - offset));
    return this.lastOf(after.reduce((sum, count) => sum + Math.max(0, count), 0));
  }
}

export function fingerprintOf({ value }: Pick<NewRecord, "value">): Fingerprint {
  return { bytes: value.length, crc: crc32c(value.subarray(0, MARKED_BYTES)) };
}

/** The beginning of a sentence about what happened to these records. */
export function describeLoss({ records, from, end }: Loss): string {
  const what = records === 1 ? "1 acknowledged record" : `${records} acknowledged records`;
  const where = end - from === 1 ? `offset ${from}` : `offsets ${from} to ${end - 1}`;
  return `${what} at ${where}`;
}

export function factsOfLoss({ records, from, end }: Loss): Record<string, string> {
  return { lost: `${records}`, lostFrom: `${from}`, lostEnd: `${end}` };
}

export interface ProducerSession {
  /** The partition that it appends to; absent: the default topic. */
  readonly topic?: TopicTarget;
  readonly id: number;
  readonly epoch: number;
  /** How many records were acknowledged in this epoch. */
  readonly sequence: number;
}

/**
 * Finds the acknowledged records that the log has lost. `expected` is the next sequence that the log
 * expects. Returns null if the log has probably only forgotten an idle producer. With `mayHaveGap`, a
 * record that is absent is in the gap of a restore, and was not removed by compaction.
 */
export async function findLoss(
  routes: Routes,
  timeoutMs: number,
  { topic, epoch, sequence }: ProducerSession,
  expected: number,
  acknowledged: Acknowledged,
  mayHaveGap = false,
): Promise<Loss | null> {
  if (expected > 0) return acknowledged.lastOf(sequence - expected);
  const { last } = acknowledged;
  if (last === null) return null;
  const { endOffset } = await ask(routes, timeoutMs, checkTailCall(undefined, topic));
  const reachesEnd = endOffset >= acknowledged.end;
  const found = reachesEnd ? await findRecord(routes, timeoutMs, last, topic) : "lost";
  if (found === "kept" || (found === "absent" && !mayHaveGap)) return null;
  // The log has no record of this producer. `sequence` counts all of its records only in the first
  // epoch.
  return epoch === TRANSIENT_EPOCH_MIN
    ? acknowledged.lastOf(sequence)
    : acknowledged.since(Math.min(endOffset, last.offset));
}

/** The sequence that the log expects next of a session; 0 when it does not know the session. */
export async function expectedSequence(
  routes: Routes,
  timeoutMs: number,
  { topic, id, epoch }: ProducerSession,
): Promise<number> {
  const position = { id, epoch, sequence: NO_SEQUENCE };
  // With a key, because some topics refuse records without one.
  const probe = { key: new Uint8Array(0), value: new Uint8Array(1) };
  const call = appendAsCall(position, new EncodedRecords([probe]), undefined, topic);
  try {
    await ask(routes, timeoutMs, call);
  } catch (error) {
    if (error instanceof CairnError && error.code === "sequence-gap") {
      return Number(error.facts["expected"]);
    }
    throw error;
  }
  return 0;
}

/**
 * Checks whether the log still has an acknowledged record. It is "absent" if its offset has no record,
 * and counts as "kept" if it cannot be read or was trimmed.
 */
async function findRecord(
  routes: Routes,
  timeoutMs: number,
  mark: Mark,
  topic: TopicTarget | undefined,
): Promise<"kept" | "absent" | "lost"> {
  const from = { kind: "offset", offset: mark.offset } as const;
  try {
    const call = readBatchCall(from, "leader", undefined, topic);
    const { batches } = await ask(routes, timeoutMs, call);
    const [batch] = batches;
    // The log extends beyond this offset, so a gap, compaction or an open transaction hides the record.
    if (batch === undefined || batch.offset > mark.offset) return "absent";
    const records = recordsOfBatch(batch.codec === 0 ? batch : decompress(batch));
    if (isFault(records)) return "kept";
    const record = records.find(({ offsetDelta }) => batch.offset + offsetDelta === mark.offset);
    // Later records with the same key may have replaced it.
    if (record === undefined) return records.length < batch.count ? "kept" : "lost";
    const { bytes, crc } = fingerprintOf(record);
    return bytes === mark.bytes && crc === mark.crc ? "kept" : "lost";
  } catch (error) {
    if (error instanceof CairnError && remedyOf(error) === "give-up") return "kept";
    throw error;
  }
}

const ATTEMPTS = 20;

async function ask<Result>(routes: Routes, timeoutMs: number, call: Call<Result>): Promise<Result> {
  const route = routes.toLeader();
  for (let count = 1; ; count++) {
    try {
      return await call.attempt(route.next(), timeoutMs);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      if (remedyOf(error) === "give-up" || count === ATTEMPTS) throw error;
      await route.failed(error);
    }
  }
}
