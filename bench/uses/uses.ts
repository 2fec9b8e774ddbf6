// Times every feature through every interface, with small and large records, beside a floor or a peer.
// Each suite runs in a new process, which loads the measured build's own library. So two builds are
// treated alike.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { quantile } from "../kafka/report.ts";
import { type Row, readable, row, type Size } from "../row.ts";
import { buildsOf, type Figure, inTurns, type TurnFlags } from "../turns.ts";
import type { BedOptions, Use } from "./bed.ts";
import type { Cost } from "./costs.ts";
import { type Outcome, SUITES, USES } from "./suites.ts";

export interface UsesFlags extends TurnFlags {
  readonly json?: boolean;
  readonly seed?: string;
  readonly recordBytes?: number;
}

export const USES_PARTS: readonly string[] = [...Object.keys(SUITES), ...Object.keys(USES)];

const RECORD_BYTES = [200, 5000];
const QUICK_SCALE = 0.2;

const getUse = (name: string): Use => USES[name] as Use;
const sumCpu = ({ client, server }: Cost): number => client + server;

export async function runUsesBench(
  size: Size,
  only: readonly string[] | null,
  { json, against, rounds = 1, seed = String(Date.now()), recordBytes }: UsesFlags,
): Promise<Row[]> {
  const builds = buildsOf(against);
  const plan = planSuites(only);
  const scale = size === "quick" ? QUICK_SCALE : 1;
  const rows: Row[] = [];
  process.stderr.write(`the records are drawn from --seed ${seed}\n`);
  if (!json && against === undefined) process.stdout.write(HEAD);
  for (const bytes of recordBytes === undefined ? RECORD_BYTES : [recordBytes]) {
    const options = { build: builds[0] as string, seed, scale, recordBytes: bytes };
    for (const names of plan) {
      if (against !== undefined)
        rows.push(...(await compareBuilds(builds, rounds, options, names)));
      else rows.push(...(await reportSuite(options, names, rounds, json === true)));
    }
  }
  return rows;
}

/** Returns the names of the chosen uses, for each suite. */
function planSuites(only: readonly string[] | null): string[][] {
  return Object.entries(SUITES).flatMap(([suite, uses]) => {
    const chosen = Object.entries(uses).filter(([name, { floor }]) => {
      const isInSuite = floor !== null && (only?.includes(suite) ?? true);
      return isInSuite || only?.includes(name);
    });
    return chosen.length === 0 ? [] : [chosen.map(([name]) => name)];
  });
}

async function runSuite(options: BedOptions, names: readonly string[]): Promise<Map<string, Cost>> {
  const program = fileURLToPath(import.meta.resolve("./suites.ts"));
  // kafkajs warns of its partitioner and of a negative timeout.
  const child = spawn(
    process.execPath,
    ["--no-warnings", program, JSON.stringify(options), ...names],
    {
      stdio: ["ignore", "pipe", "inherit"],
    },
  );
  const costs = new Map<string, Cost>();
  for await (const line of createInterface(child.stdout)) {
    const outcome: Outcome = JSON.parse(line);
    if ("cost" in outcome) costs.set(outcome.name, outcome.cost);
    else process.stderr.write(`${outcome.name} fails: ${outcome.error}\n`);
  }
  if (costs.size < names.length) process.exitCode = 1;
  return costs;
}

function compareBuilds(
  builds: readonly string[],
  rounds: number,
  options: BedOptions,
  names: readonly string[],
): Promise<Row[]> {
  process.stderr.write(`${options.recordBytes} bytes: ${names.join(" ")}\n`);
  return inTurns("uses", builds, rounds, async (build) =>
    [...(await runSuite({ ...options, build }, names))].map(
      ([name, cost]): Figure => [`${name}, ${options.recordBytes} bytes: CPU`, sumCpu(cost), "µs"],
    ),
  );
}

/** Measures each use just after its floor. Prints the medians of the rounds, or returns them as rows. */
async function reportSuite(
  options: BedOptions,
  names: readonly string[],
  rounds: number,
  isJson: boolean,
): Promise<Row[]> {
  const withFloors = new Set(names.flatMap((name) => [getUse(name).floor ?? name, name]));
  const readings: Map<string, Cost>[] = [];
  while (readings.length < rounds) readings.push(await runSuite(options, [...withFloors]));
  const lines = names.flatMap((name) => {
    const cost = findMedians(readings, name);
    const floor = findMedians(readings, getUse(name).floor ?? "");
    return cost === null ? [] : [{ name, bytes: options.recordBytes, cost, floor }];
  });
  if (isJson) return lines.flatMap(toRows);
  process.stdout.write(lines.map(formatLine).join(""));
  return [];
}

function findMedians(readings: readonly Map<string, Cost>[], name: string): Cost | null {
  const costs = readings.flatMap((reading) => reading.get(name) ?? []);
  if (costs.length === 0) return null;
  const median = (field: keyof Cost): number =>
    quantile(
      costs.map((cost) => cost[field]),
      0.5,
    );
  const [client, server, wall] = [median("client"), median("server"), median("wall")];
  return { client, server, wall, slowestMs: median("slowestMs") };
}

interface Line {
  readonly name: string;
  readonly bytes: number;
  readonly cost: Cost;
  readonly floor: Cost | null;
}

const align = (title: string, cells: readonly string[], last: string): string =>
  `${title.padEnd(36)}${cells.map((cell) => cell.padStart(9)).join("")}  ${last}\n`;

const HEAD: string =
  "CPU and wall time are in µs for a record, or for a call (†). The slowest call is in ms.\n" +
  "The ratio divides the CPU of client and server by that of the floor, which the last column names.\n" +
  align(
    "use, bytes",
    ["client", "server", "wall", "slowest", "fl. CPU", "fl. wall", "ratio"],
    "floor",
  );

function formatLine({ name, bytes, cost, floor }: Line): string {
  const { per, floor: floorName } = getUse(name);
  const own = [cost.client, cost.server, cost.wall, cost.slowestMs];
  const beside = floor === null ? [] : [sumCpu(floor), floor.wall, sumCpu(cost) / sumCpu(floor)];
  const title = `${name}${per === "call" ? "†" : ""}, ${bytes}`;
  return align(title, [...own, ...beside].map(readable), floorName ?? "");
}

function toRows({ name, bytes, cost, floor }: Line): Row[] {
  const { per, floor: floorName } = getUse(name);
  const make = (what: string, unit: string, read: (each: Cost) => number): Row =>
    row(
      "uses",
      `${name}, ${bytes} bytes: ${what}`,
      read(cost),
      unit,
      floorName,
      floor && read(floor),
    );
  return [
    make("CPU", `µs a ${per}`, sumCpu),
    make("wall time", `µs a ${per}`, ({ wall }) => wall),
    make("slowest call", "ms", ({ slowestMs }) => slowestMs),
  ];
}
