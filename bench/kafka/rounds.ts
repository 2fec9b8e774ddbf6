// Measures a case in short rounds in which the systems take turns, so that a change in the machine's
// speed affects both readings of a pair.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Case, FIGURES, type Figure } from "./cases.ts";
import { repeatFor } from "./replays.ts";
import type { Report } from "./report.ts";
import type { System } from "./systems.ts";

const UNITS = { count: "", rate: "a second", median: "median ms", p99: "p99 ms", longest: "ms" };

/** One system's part of a round. `cpuMs` is as in `System.cpuMs`. */
type Turn = Record<Figure | "seconds" | "cpu", number> & { readonly cpuMs: readonly number[] };

export interface RoundSizes {
  readonly rounds: number;
  readonly ms: number;
}

/** Adds the rows of a case to the report. Cairn comes first in `systems`. */
export async function measure(
  systems: readonly System[],
  each: Case,
  { rounds, ms }: RoundSizes,
  report: Report,
): Promise<void> {
  const turns = new Map(systems.map((system) => [system, [] as Turn[]]));
  // The first round connects the clients, and is not counted. The order changes in each round.
  for (let round = -1; round < rounds; round++) {
    for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
      const turn = await takeTurn(system, each, ms);
      if (round >= 0) turns.get(system)?.push(turn);
    }
  }
  const { per, what, figures } = each;
  const cpu = [...turns.values()].map((all) => cpuOf(all, per));
  const unit = typeof per === "number" ? "ms/MB" : per === "second" ? "ms/s" : "ms each";
  const nodes = cpu.map(([all = 0]) => all);
  const time = { unit, nodes, leader: Math.max(...(cpu[0]?.slice(1) ?? [])) };
  for (const [at, figure] of figures.entries()) {
    const pairs = [...turns.values()].map((all) => all.map((turn) => turn[figure]));
    const name = figure === "cpu" ? "CPU ms a second" : UNITS[figure];
    report.add(at === 0 ? what : "the same", name, pairs, at === 0 ? time : null);
  }
  progress(`measured ${each.name}`);
}

export async function takeTurn(system: System, each: Case, ms: number): Promise<Turn> {
  const { command, more, reader } = each;
  const topic = system.name === "Kafka" ? (each.kafkaTopic ?? each.topic) : each.topic;
  const other = reader === "library" ? system.cairn : reader && system.kcat;
  const [began, before] = [performance.now(), system.cpuMs()];
  const answer = await (other
    ? repeatFor(ms, () => other.read(topic))
    : system.ask(`${command} ${topic} ${ms} ${more}`));
  const seconds = (performance.now() - began) / 1000;
  const cpuMs = system.cpuMs().map((total, at) => total - (before[at] ?? 0));
  // Otherwise the kernel would write Kafka's records to the disk during Cairn's fsyncs.
  if (system.name === "Kafka") syncDisk(system.folder);
  const named = FIGURES.map((name, at) => [name, Number(answer[at])]);
  const figures = Object.fromEntries(named) as Record<Figure, number>;
  return { ...figures, seconds, cpu: (cpuMs[0] ?? 0) / seconds, cpuMs };
}

/** Lets a long preparation run before the machine is quiet. Does nothing without a file. */
export async function untilExists(file: string | undefined): Promise<void> {
  if (file === undefined) return;
  progress(`ready; waiting for ${file}`);
  while (!existsSync(file)) await sleep(200);
}

export function syncDisk(folder: string): void {
  execFileSync("sync", ["--file-system", folder]);
}

/** The times of `Turn.cpuMs`, for each unit of work. */
function cpuOf(turns: readonly Turn[], per: Case["per"]): number[] {
  const sum = (of: (turn: Turn) => number) => turns.reduce((total, turn) => total + of(turn), 0);
  const scale = typeof per === "number" ? per / 1e6 : 1;
  const work = sum(({ seconds, count }) => (per === "second" ? seconds : count * scale));
  return turns[0]?.cpuMs.map((_, at) => sum(({ cpuMs }) => cpuMs[at] ?? 0) / work) ?? [];
}

/** Reports a failure, so that the other cases still run. */
export async function attempt(what: string, work: () => Promise<unknown>): Promise<void> {
  try {
    await work();
  } catch (error) {
    progress(`${what}: ${(error as Error).message}`);
    process.exitCode = 1;
  }
}

export function progress(text: string): void {
  process.stderr.write(`${Math.round(performance.now() / 1000)} s: ${text}\n`);
}
