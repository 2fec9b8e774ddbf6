// Runs many seeds in worker processes, and returns their reports in the order of the seeds.

import type { Violation } from "../observe/observer.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../plan/profiles.ts";
import { runSeeds, violationOf } from "./seed-pool.ts";
import { SEED_WORKER, type TimedReport } from "./seed-worker.ts";

/** Far more than a run needs. */
const HEAP_MB_MAX = 4096;
/** Far more than a run needs, even one of the profile "long" on a busy machine. */
const TIMEOUT_MS = 2 * 3_600_000;

/** A seed that has no report, because its run did not end or its process died. */
export interface Unfinished {
  readonly seed: string;
  readonly violation: Violation;
}

export interface BatchResult {
  /** In the order of the seeds. */
  readonly timed: readonly TimedReport[];
  /** The first such seed ends the batch, because the next ones would probably hang, too. */
  readonly unfinished: Unfinished | null;
  /** The seeds that were running when the batch was interrupted. */
  readonly running: readonly string[];
}

export interface BatchWatcher {
  began?(seed: string): void;
  ended?(timed: TimedReport): void;
}

/** An abort of `signal` ends the batch at once. */
export async function runBatch(
  seeds: readonly string[],
  jobs: number,
  watcher: BatchWatcher,
  profile: FaultProfile = DEFAULT_PROFILE,
  signal: AbortSignal = new AbortController().signal,
): Promise<BatchResult> {
  const reports = new Map<string, TimedReport>();
  const running = new Set<string>();
  const failed = new AbortController();
  const left = seeds.values();
  let unfinished: Unfinished | null = null;
  await runSeeds(
    () => {
      const { value: seed } = left.next();
      if (seed === undefined) return null;
      running.add(seed);
      watcher.began?.(seed);
      return { seed, profile };
    },
    (outcome) => {
      const { seed } = outcome;
      // A signal to the whole group of processes also ends a worker that is still starting.
      if (outcome.kind === "died" && /SIG(INT|TERM)$/.test(outcome.why)) return failed.abort();
      running.delete(seed);
      if (outcome.kind === "report") {
        reports.set(seed, outcome);
        watcher.ended?.(outcome);
        return;
      }
      unfinished = { seed, violation: violationOf(outcome) };
      failed.abort();
    },
    {
      program: SEED_WORKER,
      jobs: Math.min(jobs, seeds.length),
      timeoutMs: TIMEOUT_MS,
      heapMbMax: HEAP_MB_MAX,
      signal: AbortSignal.any([failed.signal, signal]),
    },
  );
  const timed = seeds.flatMap((seed) => reports.get(seed) ?? []);
  return { timed, unfinished, running: [...running] };
}
