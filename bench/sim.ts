// Measures the simulator, with all checkers: virtual time and events per second of CPU time for an
// idle cluster, a loaded one and random seeds; the time of a seed and its parts; and whether memory
// stays constant.
//
// CPU time includes all threads of this process, also the engine's compiler and garbage collector,
// and does not depend on other processes. The time of a seed is real time, which is only meaningful
// on an idle machine; the load of the machine is printed, too.

import { performance } from "node:perf_hooks";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import type { Computer } from "../sim/observe/observer.ts";
import { type Plan, type PlanDraft, planOf } from "../sim/plan/plan.ts";
import { DEFAULT_PROFILE } from "../sim/plan/profiles.ts";
import { drawPlan } from "../sim/plan/swarm.ts";
import { runPlan } from "../sim/run.ts";
import type { Size } from "./row.ts";
import { type Row, row } from "./row.ts";
import { sharesOf } from "./shares.ts";

/** What TigerBeetle's documentation says of its simulator, on another machine. */
const VOPR_SPEEDUP = 700;
/** Our goals. */
const WANTED = { idle: 1000, events: 300_000, medianMs: 300, mostMs: 2000 } as const;

const SEEDS: Readonly<Record<Size, number>> = { quick: 10, usual: 100, long: 10_000 };
const IDLE_MS: Readonly<Record<Size, number>> = { quick: 60_000, usual: 600_000, long: 600_000 };
const LOADED_MS: Readonly<Record<Size, number>> = { quick: 20_000, usual: 120_000, long: 120_000 };
/** Memory is measured first after this share of the seeds, when all code is compiled. */
const FIRST_PART = 0.1;
/** From this number of seeds on, progress is shown. */
const LONG_SEEDS = 1000;

/**
 * Keeps nodes of finished runs on purpose. If a garbage collection between two runs found no object
 * of a node, V8 would drop eight hundred compiled functions, and the next ten seeds would take
 * twice as long. Batches of simulated runs have no such collection.
 */
const kept: Computer[] = [];

/** Virtual time and events per second for each kind of load; `size` says how many seeds. */
export async function measureSim(size: Size): Promise<Row[]> {
  // Two runs, because the engine optimizes only code that has run often.
  const keeper = { nodeStarted: (node: Computer) => void kept.push(node) };
  for (const name of ["warm up", "warm up again"]) runPlan(drawPlan(name), [keeper]);
  const began = { wallMs: performance.now(), cpuMs: cpuMs() };
  const rows = [
    ...paceOf("idle, 3 nodes", measure([idle(IDLE_MS[size])]), "wanted", WANTED.idle),
    ...paceOf("loaded, 3 nodes", measure([loaded(LOADED_MS[size])])),
    ...(await seedRows(SEEDS[size])),
  ];
  const busy = (performance.now() - began.wallMs) / (cpuMs() - began.cpuMs);
  rows.push(row("sim", "all of it", busy, "s of wall a s"));
  const shares = sharesOf(() => {
    measure([idle(IDLE_MS.quick), loaded(LOADED_MS.quick), ...seeds(SEEDS.quick)]);
  });
  for (const [part, percent] of shares) rows.push(row("sim", part, percent, "% of the time"));
  return rows;
}

interface Pace {
  /** The duration of each run. */
  readonly wallMs: readonly number[];
  readonly cpuMs: readonly number[];
  readonly simulatedMs: number;
  readonly events: number;
  /** Seeds whose run ended early. Their measurements mean little, so look into them. */
  readonly failed: readonly string[];
}

function paceOf(
  what: string,
  { cpuMs, simulatedMs, events }: Pace,
  reference: string | null = null,
  referenceValue: number | null = null,
): Row[] {
  const total = cpuMs.reduce((sum, ms) => sum + ms, 0);
  return [
    row("sim", what, simulatedMs / total, "simulated s a s", reference, referenceValue),
    row("sim", what, (events * 1000) / total, "events a s", "wanted", WANTED.events),
  ];
}

/** Runs seeds one after another in one process. */
async function seedRows(count: number): Promise<Row[]> {
  const what = `${count} default seeds`;
  const part = Math.ceil(count * FIRST_PART);
  const plans = seeds(count);
  let pace = measure(take(plans, part));
  const first = await memory();
  // Each measurement of memory also drops some compiled code, so a short benchmark has only two.
  const step = count >= LONG_SEEDS ? part : count - part;
  let last = first;
  while (pace.cpuMs.length < count) {
    pace = joined(pace, measure(take(plans, step)));
    last = await memory();
    if (count >= LONG_SEEDS) tellProgress(pace, count, last);
  }
  const [wall, cpu] = [spreadOf(pace.wallMs), spreadOf(pace.cpuMs)];
  const after = `after ${part}`;
  for (const seed of pace.failed) process.stderr.write(`fails: npm run sim -- --seed ${seed}\n`);
  return [
    ...paceOf(what, pace, "VOPR", VOPR_SPEEDUP),
    row("sim", what, wall.median, "ms, median", "wanted", WANTED.medianMs),
    row("sim", what, wall.most, "ms, most", "wanted", WANTED.mostMs),
    row("sim", what, cpu.median, "ms computed, median"),
    row("sim", what, pace.failed.length, "seeds that fail"),
    row("sim", what, last.heapMb, "MB of live heap", after, first.heapMb),
    row("sim", what, last.rssMb, "MB resident", after, first.rssMb),
  ];
}

function spreadOf(values: readonly number[]): { median: number; most: number } {
  const sorted = values.toSorted((a, b) => a - b);
  return { median: sorted[Math.floor(sorted.length / 2)] ?? 0, most: sorted.at(-1) ?? 0 };
}

function tellProgress({ cpuMs }: Pace, count: number, { heapMb, rssMb }: Memory): void {
  const held = `${heapMb.toFixed(1)} MB of live heap, ${rssMb.toFixed(0)} MB resident`;
  process.stderr.write(`${cpuMs.length} of ${count} seeds: ${held}\n`);
}

function* seeds(count: number): Generator<Plan> {
  for (let seed = 1; seed <= count; seed++) yield drawPlan(String(seed), DEFAULT_PROFILE);
}

/** Yields the next `count` plans, and leaves `plans` open for the ones after them. */
function* take(plans: Iterator<Plan>, count: number): Generator<Plan> {
  for (let taken = 0; taken < count; taken++) {
    const { done, value } = plans.next();
    if (done === true) return;
    yield value;
  }
}

function joined(one: Pace, other: Pace): Pace {
  return {
    wallMs: [...one.wallMs, ...other.wallMs],
    cpuMs: [...one.cpuMs, ...other.cpuMs],
    simulatedMs: one.simulatedMs + other.simulatedMs,
    events: one.events + other.events,
    failed: [...one.failed, ...other.failed],
  };
}

function measure(plans: Iterable<Plan>): Pace {
  const wallMs: number[] = [];
  const spentMs: number[] = [];
  const failed: string[] = [];
  let [simulatedMs, events] = [0, 0];
  for (const plan of plans) {
    const began = { wallMs: performance.now(), cpuMs: cpuMs() };
    const report = runPlan(plan);
    wallMs.push(performance.now() - began.wallMs);
    spentMs.push(cpuMs() - began.cpuMs);
    if (report.violation !== null) failed.push(plan.seed);
    simulatedMs += report.simulatedMs;
    events += report.events;
  }
  return { wallMs, cpuMs: spentMs, simulatedMs, events, failed };
}

/** CPU time of all threads of this process. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

const MEGABYTE = 1024 * 1024;

/**
 * The live heap after a garbage collection, and the resident memory of the process. The event loop
 * has to run before buffers release their memory.
 */
interface Memory {
  readonly heapMb: number;
  readonly rssMb: number;
}

async function memory(): Promise<Memory> {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  for (let round = 0; round < 3; round++) {
    collect();
    await setImmediate();
  }
  const { heapUsed, external, rss } = process.memoryUsage();
  return { heapMb: (heapUsed + external) / MEGABYTE, rssMb: rss / MEGABYTE };
}

function idle(forMs: number): Plan {
  return calm(forMs, [{ kind: "append", client: 0, atMs: 1000 }]);
}

function loaded(forMs: number): Plan {
  const clients = [0, 1, 2, 3];
  return calm(
    forMs,
    clients.map((client) => ({
      kind: "append",
      client,
      atMs: 500,
      times: Math.floor(forMs / 50),
      everyMs: 40,
    })),
  );
}

function calm(healAtMs: number, operations: PlanDraft["operations"]): Plan {
  return planOf({ format: 1, seed: "bench", nodes: 3, operations, mishaps: [], healAtMs });
}
