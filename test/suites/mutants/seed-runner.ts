// The program of the process that runs seeds on an edited build (seed-runner-process.ts).

import type { LibraryRun } from "../../../sim/library/library-seeds.ts";
import type { FaultProfile } from "../../../sim/plan/profiles.ts";
import type { VerdictName } from "../../../sim/run.ts";

export interface Request {
  /** Or the path of a plan file. With `#2` after it, the plan runs under its second seed. */
  readonly seed: string;
  readonly profile: FaultProfile;
  /** The edits to switch on, in a build with switches (switches.ts). */
  readonly on: readonly string[];
}

/** The failure of a seed. */
export interface Kill {
  readonly seed: string;
  readonly verdict: VerdictName;
  readonly property: string;
  readonly facts: readonly string[];
  /** The time of the failure in simulated microseconds. */
  readonly at: number;
}

export interface Reply {
  readonly kill: Kill | null;
}

function switchOn(names: readonly string[]): void {
  Object.assign(globalThis, { mutantsOn: new Set(names) });
}

// Modules call edited functions while they load, so the switches must exist first.
switchOn([]);
const { runPlanAsync } = await import("../../../sim/run-async.ts");
const { drawMirrorPlan } = await import("../../../sim/mirror/mirror-plan.ts");
const { runMirrorPlan } = await import("../../../sim/mirror/mirror-run.ts");
const library = await import("../../../sim/library/library-seeds.ts");
const { counter } = await import("../../../examples/raft/simulated.ts");
const { findLibrarySeed, findMirrorSeed, planFor } = await import("./plans.ts");
const { watchForHangs } = await import("../../../sim/explain/hang-watch.ts");

// The parent takes the end of this process for a failure of its seed.
watchForHangs(() => [], 2);

const LIBRARY_RUNS: Record<string, LibraryRun> = {
  ...library.LIBRARY_RUNS,
  "library-example": (seed) => library.runRaftHost(counter, seed),
};

function run(seed: string, profile: FaultProfile) {
  const [mirrorSeed, librarySeed] = [findMirrorSeed(seed), findLibrarySeed(seed)];
  if (mirrorSeed !== null) return runMirrorPlan(drawMirrorPlan(...mirrorSeed));
  if (librarySeed === null) return runPlanAsync(planFor(seed, profile));
  const [name, nth] = librarySeed;
  return library.runLibrarySeed(LIBRARY_RUNS[name] as LibraryRun, nth);
}

process.on("message", async ({ seed, profile, on }: Request) => {
  switchOn(on);
  const { verdict, violation } = await run(seed, profile);
  process.send?.({ kill: violation && { ...violation, seed, verdict } } satisfies Reply);
});
process.on("disconnect", () => process.exit());
process.send?.({ kill: null } satisfies Reply);
