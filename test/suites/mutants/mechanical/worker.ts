// The program of a process that runs seeds or tests on a build with switches.

import { Worker } from "node:worker_threads";
import { Switchboard, type Trace } from "./switches.ts";
import { loadTests } from "./test-files.ts";
import { nameUnit, type Unit } from "./units.ts";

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
  /** What modules keep between runs may be wrong now. */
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

function cpuSeconds(): number {
  const { user, system } = cpuUsage();
  return (user + system) / 1e6;
}

/** Loads what the unit needs, which no deadline counts. The result runs it, and gives its failure. */
async function prepare(unit: Unit): Promise<() => Promise<string | null>> {
  if (unit.part === "test") {
    const test = (await loadTests(unit.file)).get(unit.title);
    if (test === undefined) throw new Error(`no test: ${nameUnit(unit)}`);
    return () =>
      Promise.try(test).then(
        () => null,
        (error) => String(error).slice(0, 200),
      );
  }
  const { drawSeed } = await import("../../../../sim/plan/swarm.ts");
  const plan = drawSeed(unit.seed, unit.profile);
  if (unit.part === "cluster") {
    const { runPlanAsync } = await import("../../../../sim/run-async.ts");
    return async () => (await runPlanAsync({ ...plan, fuzzers: [] })).violation?.property ?? null;
  }
  const { FUZZERS, runSolo, stepsOf } = await import("../../../../sim/fuzzers/solo-runs.ts");
  const fuzzer = FUZZERS[unit.part];
  return async () => {
    const violation = runSolo(plan.seed, stepsOf(plan), [fuzzer]);
    return violation && JSON.stringify(violation.facts).slice(0, 200);
  };
}

async function listTests(files: readonly string[]): Promise<Unit[]> {
  const units: Unit[] = [];
  for (const file of files)
    for (const title of (await loadTests(file)).keys()) units.push({ part: "test", file, title });
  return units;
}

async function run({ unit, on, hitsMax, cpuSecondsMax }: Job): Promise<Outcome> {
  switchOn([], Infinity);
  const play = await prepare(unit);
  const switches = switchOn(on, hitsMax);
  const began = cpuSeconds();
  deadline[0] = began + cpuSecondsMax;
  const found = await play().catch(() => "throws");
  deadline[0] = Infinity;
  const failure = switches.isEndless ? "hangs" : found;
  const { traces } = switches;
  const used = cpuSeconds() - began;
  let isSpoiled = unit.part === "cluster" && (failure === "hangs" || failure === "throws");
  if (unit.part === "test" && failure !== null && on.length > 0) {
    // The tests of a file can share objects, which this or an earlier mutant may have changed.
    const again = await run({ unit, on: [], hitsMax: Infinity, cpuSecondsMax });
    isSpoiled = again.failure !== null;
  }
  return { failure, isSpoiled, traces, cpuSeconds: used };
}

process.on("message", async (order: Job | { files: string[] }) =>
  process.send?.(await ("files" in order ? listTests(order.files) : run(order))),
);
process.on("disconnect", () => process.exit());
process.send?.("ready");
