// Times every feature through every interface, with small and large records, beside a floor or a peer.
// Each suite runs in a new process, which loads the measured build's own library. So two builds are
// treated alike.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { quantile } from "../kafka/report.ts";
import { readVersion } from "../pages.ts";
import { inBlock, type Row, readable, row, type Size } from "../row.ts";
import { buildsOf, type TurnFlags } from "../turns.ts";
import type { BedOptions, Use } from "./bed.ts";
import type { Cost } from "./costs.ts";
import { NEW_SUITES, type Outcome, SUITES, USES } from "./suites.ts";

export interface UsesFlags extends TurnFlags {
  readonly seed?: string;
  readonly recordBytes?: number;
}

export const USES_PARTS: readonly string[] = [...Object.keys(SUITES), ...Object.keys(USES)];

const RECORD_BYTES = [200, 5000];
const LOADS = {
  quick: { scale: 0.02, backupBytes: 5e6, singlesBytes: 1e6 },
  usual: { scale: 0.25, backupBytes: 1e9, singlesBytes: 1e8 },
  long: { scale: 1, backupBytes: 1e9, singlesBytes: 1e9 },
} as const;

/** A further size of records gets this share of the loads, to save time. */
const FURTHER_SHARE = 0.6;

/** The medians of a use. */
interface Line {
  readonly name: string;
  readonly bytes: number;
  readonly cost: Cost;
  readonly floor: Cost | null;
  /** In the other build. */
  readonly other: Cost | null;
}

const getUse = (name: string): Use => USES[name] as Use;
const sumCpu = ({ client, server }: Cost): number => client + server;
const formatName = (name: string): string => `${name}${getUse(name).per === "call" ? "†" : ""}`;

/** The other build of `--against` gets only the first size of records. */
export async function runUsesBench(
  size: Size,
  only: readonly string[] | null,
  { against, rounds = 1, seed = String(Date.now()), recordBytes }: UsesFlags,
): Promise<Row[]> {
  const builds = buildsOf(against);
  const sizes = recordBytes === undefined ? RECORD_BYTES : [recordBytes];
  const lines: Line[] = [];
  process.stderr.write(`the records are drawn from --seed ${seed}\n${HEAD}`);
  for (const bytes of sizes) {
    const scale = LOADS[size].scale * (bytes === sizes[0] ? 1 : FURTHER_SHARE);
    const options = { ...LOADS[size], scale, seed, recordBytes: bytes };
    for (const [nth, [suite, names]] of planSuites(only).entries()) {
      // A backup does not look into batches, so the size of their records changes nothing.
      if (suite === "backups" && bytes !== sizes[0]) continue;
      const isCompared = bytes === sizes[0] && !NEW_SUITES.includes(suite);
      const measured = isCompared ? builds : builds.slice(0, 1);
      const began = performance.now();
      const found = await measureSuite(options, measured, names, rounds, nth % 2 === 1);
      const seconds = Math.round((performance.now() - began) / 1000);
      process.stderr.write(`${found.map(formatLine).join("")}(${suite}: ${seconds} s)\n`);
      lines.push(...found);
    }
  }
  const otherName = builds[1] === undefined ? "" : readVersion(builds[1]);
  const rows = lines.flatMap((line) => toCells(line, line.bytes === sizes[0]));
  const compared = lines.flatMap((line) => toRatioCell(line, `times ${otherName}`, line.other));
  return [...(only === null ? inBlock("all", rows) : rows), ...compared];
}

/** Returns each suite with the names of its chosen uses. */
function planSuites(only: readonly string[] | null): [suite: string, names: string[]][] {
  return Object.entries(SUITES).flatMap(([suite, uses]) => {
    const chosen = Object.entries(uses).filter(([name, { floor }]) => {
      const isInSuite = floor !== null && (only?.includes(suite) ?? true);
      return isInSuite || only?.includes(name);
    });
    return chosen.length === 0 ? [] : [[suite, chosen.map(([name]) => name)]];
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

/**
 * Measures each use just after its floor. Both builds also run the floors, which warm a node up. Their
 * order changes from round to round, and from suite to suite.
 */
async function measureSuite(
  options: Omit<BedOptions, "build">,
  builds: readonly string[],
  names: readonly string[],
  rounds: number,
  isOtherFirst: boolean,
): Promise<Line[]> {
  const withFloors = [...new Set(names.flatMap((name) => [getUse(name).floor ?? name, name]))];
  const readings = builds.map((): Map<string, Cost>[] => []);
  const order = isOtherFirst ? [...builds.entries()].reverse() : [...builds.entries()];
  for (let round = 0; round < rounds; round++, order.reverse())
    for (const [at, build] of order)
      readings[at]?.push(await runSuite({ ...options, build }, withFloors));
  const [own = [], others = []] = readings;
  return names.flatMap((name) => {
    const cost = findMedians(own, name);
    const floor = findMedians(own, getUse(name).floor ?? "");
    const other = findMedians(others, name);
    return cost === null ? [] : [{ name, bytes: options.recordBytes, cost, floor, other }];
  });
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

const align = (title: string, cells: readonly string[], last: string): string =>
  `${title.padEnd(32)}${cells.map((cell) => cell.padStart(10)).join("")}  ${last}\n`;

const HEAD: string =
  "CPU and wall time are in µs for a record, or for a call (†). The slowest call is in ms.\n" +
  "The CPU of client and server is divided by that of the floor, and by that of the other build.\n" +
  align(
    "use, bytes",
    ["client", "server", "wall", "slowest", "fl. CPU", "x floor", "x other"],
    "floor",
  );

function formatLine({ name, bytes, cost, floor, other }: Line): string {
  const own = [cost.client, cost.server, cost.wall, cost.slowestMs].map(readable);
  const divide = (by: Cost | null): string => (by ? readable(sumCpu(cost) / sumCpu(by)) : "");
  const beside = [floor ? readable(sumCpu(floor)) : "", divide(floor), divide(other)];
  return align(`${formatName(name)}, ${bytes}`, [...own, ...beside], getUse(name).floor ?? "");
}

/** Returns the use's cells in the manual's table. A further size of records adds only its ratio. */
function toCells(line: Line, isFirst: boolean): Row[] {
  const { bytes, cost, floor } = line;
  if (!isFirst) return toRatioCell(line, `times the floor, ${bytes} bytes`, floor);
  return [
    toCell(line, "CPU, µs", sumCpu(cost)),
    toCell(line, "wall time, µs", cost.wall),
    ...toRatioCell(line, "CPU, times the floor", floor),
  ];
}

function toRatioCell(line: Line, column: string, by: Cost | null): Row[] {
  return by === null ? [] : [toCell(line, column, sumCpu(line.cost) / sumCpu(by))];
}

function toCell({ name }: Line, column: string, value: number): Row {
  const what = `\`${formatName(name)}\` (${getUse(name).floor ?? "a floor"})`;
  return { ...row("uses", what, Number(value.toPrecision(2)), ""), column };
}
