// Visits each limit of the manual on a new cluster: at a tenth of it, at it, and just past it. Then it
// kills the nodes, and starts them again. A case fails if a node ends, exceeds its memory or loses a
// record, if the leader changes, or if the limit is not where the manual says.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { projectFile } from "../../src/adapters/project-files.ts";
import { describeError } from "../../src/core/base/failure.ts";
import { MEMORY_BYTES } from "../footprint/agents.ts";
import { inBlock, type Row, readable, row, type Size } from "../row.ts";
import { Bed } from "./bed.ts";
import { CLUSTER_CASES, LIMIT_CASES } from "./cases.ts";
import { visitSnapshots } from "./large-snapshots.ts";
import type { LimitCase } from "./loads.ts";
import type { Cost } from "./probe.ts";
import { PHASES, type Visit } from "./visit.ts";

export interface LimitsFlags {
  readonly json?: boolean;
  readonly cgroup?: string;
}

/** The code of Node.js is resident, but the kernel drops it when memory is short. */
const CODE_MIB = 48;
/** A limit in bytes is met only roughly. */
const REACHED_SHARE = 0.98;
const SHOWN_CASES = 8;

/** A quick run has one node, and leaves out the runs with more memory. */
export async function runLimitsBench(
  size: Size,
  only: readonly string[] | null,
  { json, cgroup }: LimitsFlags,
): Promise<Row[]> {
  const visits: Visit[] = [];
  const note = (visit: Visit): void => {
    visits.push(visit);
    (json ? process.stderr : process.stdout).write(formatVisit(visit));
  };
  if (!json) process.stdout.write(HEAD);
  for (const [name, { limit }] of Object.entries(LIMIT_CASES)) {
    if (only !== null && !only.includes(name)) continue;
    const each = CLUSTER_CASES[name];
    if (name === "snapshot-bytes") note(await visitEmbedded(name));
    else if (each === undefined) note(await visitState(name, limit));
    const larger = size === "quick" ? [] : (each?.neededBytes ?? []);
    for (const memoryBytes of each === undefined ? [] : [MEMORY_BYTES].concat(larger)) {
      const nodes = size === "quick" || each?.addressFlag !== undefined ? 1 : 3;
      const bed = new Bed({ nodes, memoryBytes, cgroup, addressFlag: each?.addressFlag });
      note(await visitCluster(name, each as LimitCase, bed));
    }
  }
  if (visits.some(({ problems }) => problems.length > 0)) process.exitCode = 1;
  const costliest = only === null ? inBlock("costliest", summarize(visits)) : [];
  return json ? [...visits.flatMap(toRows), ...costliest] : costliest;
}

async function visitCluster(name: string, each: LimitCase, bed: Bed): Promise<Visit> {
  const { memoryBytes } = bed.options;
  const title = memoryBytes === MEMORY_BYTES ? name : `${name} in ${memoryBytes / 1e9} GB`;
  const visit: Visit = { title, reached: 0, costs: {}, problems: [] };
  const interrupt = () => void bed.end().finally(() => process.exit(130));
  process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
  try {
    await bed.start();
    await runPhases(each, bed, visit);
  } catch (error) {
    visit.problems.push(describeError(error));
  } finally {
    process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
    await bed.end();
  }
  // Within a cgroup the kernel decides.
  const peakMiB = Math.max(...Object.values(visit.costs).map((cost) => cost.peakMiB));
  if (bed.options.cgroup === undefined && (peakMiB - CODE_MIB) * 2 ** 20 > memoryBytes)
    visit.problems.push("a node exceeds its memory");
  return visit;
}

async function runPhases(each: LimitCase, bed: Bed, visit: Visit): Promise<void> {
  const { limit, neededBytes = 0 } = each;
  const { costs, problems } = visit;
  const { offset } = await bed.client.append([{ value: "stays" }]);
  await each.prepare?.(bed);
  const term = await bed.findTerm();
  bed.agents.leadership.length = 0;
  await bed.takeCost();
  const tenth = Math.ceil(limit / 10);
  visit.reached = await each.reach(bed, 0, tenth);
  costs["a tenth"] = await bed.takeCost();
  if (visit.reached >= REACHED_SHARE * tenth) visit.reached = await each.reach(bed, tenth, limit);
  costs["at it"] = await bed.takeCost();
  if (visit.reached >= REACHED_SHARE * limit) {
    if ((await each.reach(bed, limit, limit + 1)) > limit) problems.push("more is accepted");
    costs["past it"] = await bed.takeCost();
  } else if (bed.options.memoryBytes >= neededBytes) problems.push("it is refused too early");
  if ((await bed.findTerm()) !== term)
    problems.push(["the leader has changed", ...bed.agents.leadership].join("\n    "));
  await bed.restart();
  costs.start = await bed.takeCost();
  await bed.client.append([{ value: "serves" }]);
  const [kept] = await Array.fromAsync(bed.client.read({ from: offset, limit: 1 }));
  if (kept?.text() !== "stays") problems.push("a record is lost");
}

async function visitEmbedded(title: string): Promise<Visit> {
  const visit: Visit = { title, reached: 0, costs: {}, problems: [] };
  await visitSnapshots(visit).catch((error) => visit.problems.push(describeError(error)));
  return visit;
}

async function visitState(name: string, limit: number): Promise<Visit> {
  const program = fileURLToPath(projectFile("dist/bench/limits/state-only.js"));
  const run = async (amount: number): Promise<{ load: Cost; start: Cost }> =>
    JSON.parse((await promisify(execFile)(process.execPath, [program, name, `${amount}`])).stdout);
  const [tenth, { load, start }] = [await run(Math.ceil(limit / 10)), await run(limit)];
  const costs = { "a tenth": tenth.load, "at it": load, start };
  return { title: `${name}, the state alone`, reached: limit, costs, problems: [] };
}

const formatLine = (title: string, reached: string, cells: readonly string[]): string =>
  `${title.padEnd(32)}${reached.padStart(12)}${cells.map((cell) => cell.padStart(22)).join("")}\n`;

const HEAD: string =
  "Each cell has the CPU time in s, the longest step in ms, and the peak of resident memory in MiB, of the most expensive node.\n" +
  formatLine("limit", "reached", PHASES);

function formatVisit({ title, reached, costs, problems }: Visit): string {
  const cells = PHASES.map((phase) => {
    const cost = costs[phase];
    if (cost === undefined) return "-";
    const whole = [cost.stepMs, cost.peakMiB].map((value) => value.toFixed(0).padStart(6));
    return (cost.cpuMs / 1000).toFixed(2) + whole.join("");
  });
  const amount =
    reached < 1e9 ? reached.toLocaleString("en-US") : readable(reached / 1e9).concat(" G");
  return formatLine(title, amount, cells) + problems.map((what) => `  FAILS: ${what}\n`).join("");
}

function toRows({ title, reached, costs }: Visit): Row[] {
  const rows = PHASES.flatMap((phase) => {
    const cost = costs[phase];
    if (cost === undefined) return [];
    const tenth = phase === "at it" ? costs["a tenth"] : undefined;
    return [
      row("limits", `${title}, ${phase}: CPU`, cost.cpuMs, "ms", tenth && "a tenth", tenth?.cpuMs),
      row("limits", `${title}, ${phase}: longest step`, cost.stepMs, "ms"),
      row("limits", `${title}, ${phase}: peak`, cost.peakMiB, "MiB"),
    ];
  });
  return [row("limits", `${title}: reached`, reached, "in its unit"), ...rows];
}

/** Returns the cells of the cases with the longest steps. */
function summarize(visits: readonly Visit[]): Row[] {
  const findMost = ({ costs }: Visit, field: keyof Cost): number =>
    Math.max(0, ...Object.values(costs).map((cost) => cost[field]));
  const longest = visits.toSorted((a, b) => findMost(b, "stepMs") - findMost(a, "stepMs"));
  return longest.slice(0, SHOWN_CASES).flatMap((visit) =>
    Object.entries({
      reached: visit.reached,
      "longest step, ms": findMost(visit, "stepMs"),
      "peak, MiB": findMost(visit, "peakMiB"),
      "CPU of a start, s": (visit.costs.start?.cpuMs ?? 0) / 1000,
    }).map(([column, value]) => ({ ...row("limits", visit.title, value, ""), column })),
  );
}
