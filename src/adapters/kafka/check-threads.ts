// The threads that check compressed batches. One starts when a job finds all others behind with their
// work, and it ends when it has been idle for a while. If one fails, its jobs run on the main thread.

import { Worker } from "node:worker_threads";
import type {
  BatchVerdict,
  CheckJob,
  CheckThreads,
} from "../../api/kafka/broker/records/batch-checks.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { programFile } from "../project-files.ts";

export interface CheckThreadOptions {
  readonly threadsMax: number;
  /** How long a thread stays without a job, and how long none starts after a failure. */
  readonly idleMs: number;
  readonly program?: URL;
}

interface Pending {
  readonly job: CheckJob;
  readonly done: (verdicts: readonly BatchVerdict[]) => void;
}

interface Thread {
  readonly worker: Worker;
  readonly pending: Pending[];
  readonly idleTimer: NodeJS.Timeout;
}

/** A thread with this many jobs is behind. */
const JOBS_MAX = 4;

export class CheckThreadPool implements CheckThreads {
  readonly bytesMin: number = 8 * 1024;
  readonly #options: CheckThreadOptions;
  readonly #telemetry: Telemetry;
  readonly #threads = new Set<Thread>();
  #failedMs = Number.NEGATIVE_INFINITY;

  constructor(telemetry: Telemetry, options: Partial<CheckThreadOptions> = {}) {
    this.#telemetry = telemetry;
    this.#options = {
      threadsMax: 1,
      idleMs: 60_000,
      ...options,
    };
  }

  get size(): number {
    return this.#threads.size;
  }

  check(job: CheckJob, done: Pending["done"]): void {
    const thread = this.#choose();
    if (thread === null) {
      checkHere({ job, done });
      return;
    }
    // A message takes the whole buffer of a view with it, so the batches get one of their own.
    const memory = Buffer.allocUnsafeSlow(job.batches.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    const batches = job.batches.map((batch) => {
      memory.set(batch, at);
      at += batch.length;
      return new Uint8Array(memory.buffer, at - batch.length, batch.length);
    });
    thread.pending.push({ job, done });
    thread.worker.postMessage({ ...job, batches }, [memory.buffer]);
  }

  /** Drops the jobs in progress. */
  async close(): Promise<void> {
    await Promise.all([...this.#threads].map((thread) => this.#end(thread)));
  }

  /** The first that keeps up, so that the others become idle. */
  #choose(): Thread | null {
    let least: Thread | null = null;
    for (const thread of this.#threads) {
      if (thread.pending.length < JOBS_MAX) return thread;
      if (least === null || thread.pending.length < least.pending.length) least = thread;
    }
    const { threadsMax, idleMs } = this.#options;
    if (this.size >= threadsMax || performance.now() < this.#failedMs + idleMs) return least;
    try {
      return this.#start();
    } catch (error) {
      this.#failed(error);
      return least;
    }
  }

  #start(): Thread {
    // This throws in a CommonJS bundle, which has no URL. Batches are then checked without a thread.
    const program = this.#options.program ?? programFile("check-thread");
    // Without the flags of the process, which may load a program's own modules into each thread.
    const worker = new Worker(program, {
      execArgv: [],
      env: {},
      resourceLimits: { maxYoungGenerationSizeMb: 4 },
    });
    const idleTimer = setTimeout(() => {
      if (thread.pending.length === 0) void this.#end(thread);
    }, this.#options.idleMs).unref();
    const thread: Thread = { worker, pending: [], idleTimer };
    worker.on("message", (verdicts: BatchVerdict[]) => {
      if (!this.#threads.has(thread)) return;
      idleTimer.refresh();
      thread.pending.shift()?.done(verdicts);
    });
    worker.on("error", (error) => {
      if (!this.#threads.has(thread)) return;
      this.#failed(error);
      void this.#end(thread);
      for (const pending of thread.pending) checkHere(pending);
    });
    this.#threads.add(thread);
    return thread;
  }

  #end(thread: Thread): Promise<number> {
    this.#threads.delete(thread);
    clearTimeout(thread.idleTimer);
    return thread.worker.terminate();
  }

  #failed(error: unknown): void {
    this.#failedMs = performance.now();
    const facts = { why: error instanceof Error ? error.message : String(error) };
    this.#telemetry.notice({ level: "warn", what: "check-thread-failed", facts });
  }
}

/** Without verdicts, the request's handler checks the batches itself. */
function checkHere({ done }: Pending): void {
  setImmediate(done, []);
}
