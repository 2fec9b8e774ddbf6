// The program of a process that runs the simulator on a build with switches.

import { Worker } from "node:worker_threads";
import type { FuzzerName } from "../../../../sim/plan/plan.ts";
import type { Profile } from "../../../../sim/plan/profiles.ts";
import { Switchboard, type Trace } from "./switches.ts";

/** The cluster of a seed and each of its fuzzers are independent, so each can run alone. */
export interface Unit {
  readonly profile: Profile;
  readonly seed: string;
  readonly part: "cluster" | FuzzerName;
}

export interface Job {
  readonly unit: Unit;
  readonly on: readonly number[];
  /** A run beyond these limits hangs. They count work, so a busy machine kills no mutant. */
  readonly hitsMax: number;
  readonly cpuSecondsMax: number;
}

export interface Outcome {
  /** Null if the run has passed. */
  readonly failure: string | null;
  /** The run has thrown, which can spoil what modules keep between runs. */
  readonly isSpoiled: boolean;
  readonly traces: Readonly<Record<number, Trace>>;
  readonly cpuSeconds: number;
}

const END_AT_DEADLINE = `import("node:worker_threads").then(({ workerData }) => setInterval(() => {
  const { user, system } = process.cpuUsage();
  if ((user + system) / 1e6 > workerData[0]) process.kill(process.pid, "SIGKILL");
}, 500))`;

const count = Number(process.argv[2]);
const cpuUsage = process.cpuUsage.bind(process);
const deadline = new Float64Array(new SharedArrayBuffer(8)).fill(Infinity);
new Worker(END_AT_DEADLINE, { eval: true, workerData: deadline }).unref();

function switchOn(on: readonly number[], hitsMax: number): Switchboard {
  const switches = new Switchboard(count, on, hitsMax);
  Object.assign(globalThis, { switches });
  return switches;
}

// Modules call functions with switches while they load.
switchOn([], Infinity);
const { drawSeed } = await import("../../../../sim/plan/swarm.ts");
const { runPlanAsync } = await import("../../../../sim/run-async.ts");
const { FUZZERS, runSolo, stepsOf } = await import("../../../../sim/fuzzers/solo-runs.ts");

function cpuSeconds(): number {
  const { user, system } = cpuUsage();
  return (user + system) / 1e6;
}

async function failureOf({ profile, seed, part }: Unit): Promise<string | null> {
  const plan = drawSeed(seed, profile);
  const violation =
    part === "cluster"
      ? (await runPlanAsync({ ...plan, fuzzers: [] })).violation
      : runSolo(plan.seed, stepsOf(plan), [FUZZERS[part]]);
  return violation?.property ?? null;
}

async function run({ unit, on, hitsMax, cpuSecondsMax }: Job): Promise<Outcome> {
  const switches = switchOn(on, hitsMax);
  const began = cpuSeconds();
  deadline[0] = began + cpuSecondsMax;
  const found = await failureOf(unit).catch(() => "throws");
  deadline[0] = Infinity;
  const failure = switches.isEndless ? "hangs" : found;
  const isSpoiled = failure === "hangs" || failure === "throws";
  return { failure, isSpoiled, traces: switches.traces, cpuSeconds: cpuSeconds() - began };
}

process.on("message", async (job: Job) => process.send?.(await run(job)));
process.on("disconnect", () => process.exit());
process.send?.("ready");
