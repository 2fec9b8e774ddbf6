// The compressed batches of a Produce request are checked before its handler runs. Those that take
// long go to other threads, and the connection's later requests wait behind them, so batches reach
// the node in the order in which they were sent.

import { isFault } from "../../../../core/base/faults.ts";
import {
  type CheckedKafkaBatch,
  checkKafkaBatch,
  KAFKA_PREFIX_BYTES,
  type KafkaBatchFault,
} from "../../../../core/entries/kafka-batch.ts";
import type { Packing } from "../../../../core/ports/packing.ts";
import type { LogService } from "../../../service/log-service.ts";

/** What a check has found. It has no bytes, so it is cheap to pass between threads. */
export type BatchVerdict = Omit<CheckedKafkaBatch, "body"> | KafkaBatchFault;

/** The batches that are checked already, by their bytes in the request. */
export type CheckedBatches = ReadonlyMap<Uint8Array, CheckedKafkaBatch | KafkaBatchFault>;

export interface CheckJob {
  readonly batches: readonly Uint8Array[];
  /** The most that one batch may decompress to. */
  readonly bytesMax: number;
  /** No further batch is checked once they have decompressed to more than this. */
  readonly totalBytesMax: number;
}

export interface CheckThreads {
  /** Less is decompressed at once, because the way to a thread would cost as much. */
  readonly bytesMin: number;
  /** Runs `checkBatches`, and calls `done` later. Jobs may end in any order. */
  check(job: CheckJob, done: (verdicts: readonly BatchVerdict[]) => void): void;
}

interface Context {
  readonly service: LogService;
  readonly packing: Packing;
  readonly threads?: CheckThreads;
  after(delayMs: number, task: () => void): unknown;
}

/** How long a producer waits while the node has many appends in progress. */
export const CROWDED_WAIT_MS = 10;
/** One request unpacks to about this many times `batchBytesMax`; clients retry the rest. */
export const UNPACKED_BATCHES_MAX = 8;
/** Zstandard compresses best: 4 bytes can stand for 128 KiB. */
const RATIO_MAX = 32_768;
/** A short request goes to a thread after all if it decompresses to this many times `bytesMin`. */
const USUAL_RATIO_MAX = 32;
/** A connection is not read while this many of its requests wait. */
const WAITING_MAX = 8;

/** A refused batch may have been decompressed up to the limit, but a short one cannot reach that. */
export function unpackedBytesOf(
  verdict: BatchVerdict,
  batch: Uint8Array,
  bytesMax: number,
): number {
  return isFault(verdict) ? Math.min(bytesMax, RATIO_MAX * batch.length) : verdict.rawLength;
}

/** The verdicts of the first batches, or of all. */
export function checkBatches(job: CheckJob, packing: Packing): BatchVerdict[] {
  const verdicts: BatchVerdict[] = [];
  let totalBytes = 0;
  for (const batch of job.batches) {
    if (totalBytes > job.totalBytesMax) break;
    const checked = checkKafkaBatch(batch, packing, job.bytesMax);
    totalBytes += unpackedBytesOf(checked, batch, job.bytesMax);
    const { body: _, ...verdict } = checked as CheckedKafkaBatch;
    verdicts.push(verdict);
  }
  return verdicts;
}

interface Waiting {
  /**
   * Null while a worker thread checks the batches, and again while the handler runs in slices.
   * Later requests wait meanwhile.
   */
  checked: CheckedBatches | null;
  /** Starts the handler. Settles when that has its reply. */
  readonly begin: (checked: CheckedBatches) => Promise<unknown>;
}

const NONE: CheckedBatches = new Map();

/** The Produce requests of one connection. */
export class BatchChecks {
  readonly #context: Context;
  readonly #hasRoom: () => void;
  readonly #waiting: Waiting[] = [];

  constructor(context: Context, hasRoom: () => void) {
    this.#context = context;
    this.#hasRoom = hasRoom;
  }

  get isFull(): boolean {
    return this.#waiting.length >= WAITING_MAX;
  }

  /** Calls `handle` once these compressed batches are checked, and after that of each earlier call. */
  inOrder<Reply>(
    batches: readonly Uint8Array[],
    handle: (checked: CheckedBatches) => Promise<Reply>,
  ): Promise<Reply> {
    const { service, threads } = this.#context;
    if (threads === undefined) return handle(NONE);
    const job = {
      batches,
      bytesMax: service.limits.unpackedBytesMax,
      totalBytesMax: UNPACKED_BATCHES_MAX * service.options.batchBytesMax,
    };
    const checked = this.#maybeCheckAtOnce(job, threads);
    if (checked !== null && this.#waiting.length === 0) return handle(checked);
    return new Promise((resolve) => {
      const begin = (checked: CheckedBatches): Promise<Reply> => {
        const reply = handle(checked);
        resolve(reply);
        return reply;
      };
      const waiting: Waiting = { checked, begin };
      this.#waiting.push(waiting);
      if (checked !== null) return;
      threads.check(job, (verdicts) => {
        waiting.checked = byBatch(job, verdicts);
        if (waiting === this.#waiting[0]) this.#release();
      });
    });
  }

  #maybeCheckAtOnce(job: CheckJob, { bytesMin }: CheckThreads): CheckedBatches | null {
    const { batches } = job;
    if (batches.length === 0) return NONE;
    if (batches.reduce((sum, { length }) => sum + length, 0) >= bytesMin) return null;
    const bytesMax = Math.min(job.bytesMax, USUAL_RATIO_MAX * bytesMin);
    const quick = { batches, bytesMax, totalBytesMax: bytesMax };
    const verdicts = checkBatches(quick, this.#context.packing);
    const arePassed = verdicts.length === batches.length && verdicts.every((one) => "head" in one);
    return arePassed ? byBatch(job, verdicts) : null;
  }

  readonly #release = (): void => {
    for (let next = this.#waiting[0]; next?.checked != null; next = this.#waiting[0]) {
      // A refused batch would make the producer's later ones fail, too.
      if (this.#context.service.node.inFlight.isCrowded) {
        this.#context.after(CROWDED_WAIT_MS, this.#release);
        return;
      }
      const { slices } = this.#context.service;
      const { waiting } = slices;
      const reply = next.begin(next.checked);
      if (slices.waiting > waiting) {
        next.checked = null;
        reply.then(this.#releaseNext, this.#releaseNext);
        return;
      }
      this.#waiting.shift();
    }
    this.#hasRoom();
  };

  readonly #releaseNext = (): void => {
    this.#waiting.shift();
    this.#release();
  };
}

function byBatch({ batches }: CheckJob, verdicts: readonly BatchVerdict[]): CheckedBatches {
  return new Map(
    verdicts.map((verdict, nth) => {
      const batch = batches[nth] as Uint8Array;
      const body = batch.subarray(KAFKA_PREFIX_BYTES);
      return [batch, isFault(verdict) ? verdict : { ...verdict, body }];
    }),
  );
}
