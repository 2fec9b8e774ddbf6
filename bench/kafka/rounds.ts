// One system's turn at a load, and the order of turns.

import { execFileSync } from "node:child_process";
import { inRound } from "../turns.ts";
import type { Case } from "./cases.ts";
import type { Turn } from "./report.ts";
import type { Contender, System } from "./systems.ts";

export async function takeTurn(system: System, each: Case, ms: number): Promise<Turn> {
  const before = system.cpuMs();
  const answer = await system.ask(each.command.replace("MS", `${Math.ceil(ms)}`));
  const cpuMs = system.cpuMs() - before;
  // Otherwise the kernel would write Kafka's records to the disk during the next system's fsyncs.
  execFileSync("sync", ["--file-system", system.folder]);
  const [count = 0, rate = 0, median = 0] = answer.map(Number);
  return { value: each.figure === "rate" ? rate : median, count, cpuMs };
}

/** The two builds change places in each round. So each follows the same systems equally often. */
export function orderTurns<Each extends Contender>(all: readonly Each[], round: number): Each[] {
  const builds = all.filter(({ kind }) => kind === "cairn" || kind === "baseline");
  return [...inRound(builds, round), ...all.filter((each) => !builds.includes(each))];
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
