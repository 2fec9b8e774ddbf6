// Runs seeds in worker processes, one seed at a time each. A worker that dies or takes too long is
// replaced, and its seed is reported.

import { type ChildProcess, fork } from "node:child_process";

import type { Instant } from "../../src/core/base/ids.ts";
import type { Violation } from "../observe/observer.ts";
import { HANG_MARK, type SeedOfProfile, type TimedReport } from "./seed-worker.ts";

/** How a seed ended. */
export type SeedOutcome =
  | ({ readonly kind: "report" } & SeedOfProfile & TimedReport)
  /** The worker died; `why` is its last message. */
  | ({ readonly kind: "died"; readonly why: string; readonly wallMs: number } & SeedOfProfile)
  /** The worker has noticed that its run does not end. */
  | ({
      readonly kind: "hung";
      readonly violation: Violation;
      readonly wallMs: number;
    } & SeedOfProfile)
  /** The worker took too long and was killed. */
  | ({ readonly kind: "late"; readonly wallMs: number } & SeedOfProfile);

export interface PoolOptions {
  /** The compiled worker, possibly of a broken build. */
  readonly program: string;
  readonly jobs: number;
  /** The limit for one seed. A worker notices an endless loop by itself, and much sooner. */
  readonly timeoutMs: number;
  /** The heap limit of a worker, in megabytes. */
  readonly heapMbMax: number;
  /** Ends all workers at once. Their seeds are not reported. */
  readonly signal?: AbortSignal;
}

/**
 * Workers have 64 MB for young objects, four times the default: most objects of a run die young, so
 * fewer collections save time. Their heaps also start large, which saves full collections. They
 * compile each function at its first call, because a run calls thousands of them; the first ten
 * seeds then take a fifth less.
 */
export const ENGINE_OPTIONS: readonly string[] = [
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
  "--initial-old-space-size=256",
  "--always-sparkplug",
  "--no-lazy-feedback-allocation",
];
/** The size of the output that is kept to explain the death of a worker. */
const LAST_LINES = 16_000;

/** Why a seed has no report. */
export function violationOf(outcome: Exclude<SeedOutcome, { kind: "report" }>): Violation {
  if (outcome.kind === "hung") return outcome.violation;
  const unknown = { at: 0 as Instant, node: null };
  if (outcome.kind === "died")
    return {
      property: "simulator-stands",
      facts: [`the process that ran it died: ${outcome.why}`],
      ...unknown,
    };
  const facts = [`it did not end within ${Math.round(outcome.wallMs / 1000)} s and was killed`];
  return { property: "ends", facts, ...unknown };
}

/**
 * Runs the seeds that `next` returns until it returns null. Calls `onOutcome` for each seed when it
 * ends. Resolves when all workers are gone.
 */
export async function runSeeds(
  next: () => SeedOfProfile | null,
  onOutcome: (outcome: SeedOutcome) => void,
  options: PoolOptions,
): Promise<void> {
  const work = async () => {
    const worker = new Worker(options);
    const abort = () => worker.kill();
    options.signal?.addEventListener("abort", abort);
    try {
      while (options.signal?.aborted !== true) {
        const planned = next();
        if (planned === null) break;
        const outcome = await worker.run(planned);
        // After an abort the result says nothing about the seed.
        if (!isAborted(options)) onOutcome(outcome);
      }
    } finally {
      options.signal?.removeEventListener("abort", abort);
      worker.kill();
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
}

function isAborted({ signal }: PoolOptions): boolean {
  return signal?.aborted === true;
}

/** PERF: a worker grows with its seeds. After 800 it had 1.6 GB, and half its speed. */
const WORKER_SEEDS_MAX = 200;

/** One worker, and its replacements. */
class Worker {
  readonly #options: PoolOptions;
  #child: ChildProcess | null = null;
  #seedCount = 0;

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  run(planned: SeedOfProfile): Promise<SeedOutcome> {
    if (++this.#seedCount % WORKER_SEEDS_MAX === 0) this.kill();
    const child = this.#child ?? this.#start();
    this.#child = child;
    const began = performance.now();
    const spent = () => performance.now() - began;
    return new Promise((resolve) => {
      let output = "";
      let isLate = false;
      const listen = (text: Buffer) => {
        output = `${output}${text}`.slice(-LAST_LINES);
      };
      const alarm = setTimeout(() => {
        isLate = true;
        this.kill();
      }, this.#options.timeoutMs);
      const settle = () => {
        clearTimeout(alarm);
        child.off("close", closed);
        child.off("message", report);
        child.stderr?.off("data", listen);
      };
      const closed = (code: number | null, signal: string | null) => {
        settle();
        this.#child = null;
        const wallMs = spent();
        const [, hang] = output.split(HANG_MARK);
        if (isLate) resolve({ kind: "late", ...planned, wallMs });
        else if (hang !== undefined)
          resolve({ kind: "hung", ...planned, violation: JSON.parse(hang), wallMs });
        else resolve({ kind: "died", ...planned, why: whyOf(output, code, signal), wallMs });
      };
      const report = (message: unknown) => {
        settle();
        resolve({ kind: "report", ...planned, ...(message as TimedReport) });
      };
      child.stderr?.on("data", listen);
      child.once("close", closed);
      child.once("message", report);
      child.send(planned, () => undefined);
    });
  }

  kill(): void {
    this.#child?.kill("SIGKILL");
    this.#child = null;
  }

  #start(): ChildProcess {
    const { program, heapMbMax } = this.#options;
    return fork(program, [], {
      execArgv: [`--max-old-space-size=${heapMbMax}`, ...ENGINE_OPTIONS],
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
  }
}

/** The line that names the error, and how the process ended. */
function whyOf(output: string, code: number | null, signal: string | null): string {
  const end = signal === null ? `exit ${code}` : signal;
  const line = /^(?:\w*(?:Error|Violation)\b.*|.*FATAL ERROR.*)$/m.exec(output)?.[0]?.trim();
  return line === undefined ? end : `${line} (${end})`;
}
