// One run, inside its namespaces. main.ts starts it as `run.js SETUP`.

import { rmSync } from "node:fs";
import { type Course, exercise } from "./exercise.ts";
import { Stuck, say } from "./findings.ts";
import { EXIT, type Setup } from "./options.ts";
import { report } from "./report.ts";
import { beginIsolation } from "./rig/namespaces.ts";
import { killAll } from "./rig/programs.ts";
import { SECOND, sleep, within } from "./time.ts";
import { createWorld } from "./world.ts";

const setup: Setup = JSON.parse(process.argv[2] ?? "");
const world = createWorld(setup);
const course: Course = { faults: [], calm: [] };

/** Whatever ends the run, the disks must be released before the process exits. */
const interruption = new Promise<never>((_, reject) => {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => reject(new Error(`interrupted by ${signal}`)));
  }
  process.on("uncaughtException", reject);
  process.stdout.on("error", reject);
});

/** After a violation, waiting for the cluster or for a client may be in vain. */
async function patienceAfterViolation(): Promise<void> {
  await within(Number.POSITIVE_INFINITY, () => world.findings.isWrong);
  await sleep(45 * SECOND);
  say("the run ends early, so later violations may only follow from the first");
}

/** Returns why the driver could not finish, or null. */
async function run(): Promise<string | null> {
  try {
    await Promise.race([
      beginIsolation(setup.outerNamespaces).then(() => exercise(world, course)),
      patienceAfterViolation(),
      interruption,
    ]);
  } catch (error) {
    if (error instanceof Stuck) {
      world.findings.wrong("stuck", error.message);
    } else {
      console.error(error);
      return (error as Error).message;
    }
  }
  return null;
}

process.on("exit", killAll);
say(`seed ${setup.seed}; the data and the logs are in ${setup.folder}`);
const failure = await run();
let code: number = EXIT.unproven;
try {
  await world.agents.close();
  code = report(world, course, failure);
  if (code === EXIT.ok && !setup.keep) rmSync(setup.folder, { recursive: true });
} catch (error) {
  console.error(error);
}
// Workloads may still wait for a cluster that is stuck.
process.stdout.write("", () => process.exit(code));
