// The worker process of batches and fuzzing runs (sim/commands/seed-pool.ts): runs the seeds that
// its parent sends, and returns the reports.

import { fileURLToPath } from "node:url";
import { programFile } from "../../src/adapters/project-files.ts";
import { watchForHangs } from "../explain/hang-watch.ts";
import type { FaultProfile } from "../plan/profiles.ts";
import { hasPrograms } from "../plan/programs.ts";
import { drawSeed } from "../plan/swarm.ts";
import type { RunReport } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";

export const SEED_WORKER: string = fileURLToPath(programFile("seed-worker"));

/** Precedes the violation, as JSON, in the last output of a worker whose run hangs. */
export const HANG_MARK = "the run hangs: ";

/** A report, how long the run took, and what its plan had. */
export interface TimedReport {
  readonly report: RunReport;
  readonly wallMs: number;
  readonly hasLibrary: boolean;
  readonly hasTopics: boolean;
}

/** A seed to run. */
export interface SeedOfProfile {
  readonly seed: string;
  readonly profile: FaultProfile;
}

async function runSeed({ seed, profile }: SeedOfProfile): Promise<TimedReport> {
  const began = performance.now();
  const plan = drawSeed(seed, profile);
  const report = await runPlanAsync(plan);
  const hasTopics = plan.operations.some(({ kind }) => kind === "create-topic");
  return { report, wallMs: performance.now() - began, hasLibrary: hasPrograms(plan), hasTopics };
}

function serve(): void {
  watchForHangs(({ violation }) => [HANG_MARK + JSON.stringify(violation)], 2);
  process.on("message", async (planned: SeedOfProfile) => {
    process.send?.(await runSeed(planned));
  });
  process.on("disconnect", () => process.exit());
  // Ctrl-C and `timeout` reach all processes of the group. The parent ends its workers.
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => undefined);
}

if (process.argv[1] === SEED_WORKER) serve();
