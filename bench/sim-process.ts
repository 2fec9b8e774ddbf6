// Runs the benchmark of the simulator (sim.ts) in a process of its own, with the same options as
// the processes of a batch.

import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";

import { ENGINE_OPTIONS } from "../sim/commands/seed-pool.ts";
import type { Row, Size } from "./row.ts";
import { measureSim } from "./sim.ts";

const PROGRAM = fileURLToPath(import.meta.url);

export function runSimBench(size: Size): Promise<Row[]> {
  const child = fork(PROGRAM, [size], { execArgv: [...ENGINE_OPTIONS] });
  return new Promise((resolve, reject) => {
    child.once("message", (rows) => resolve(rows as Row[]));
    child.once("exit", (code, signal) => {
      reject(new Error(`the process that measures ended with ${signal ?? `exit ${code}`}`));
    });
  });
}

if (process.argv[1] === PROGRAM) {
  // The parent process is gone, so nobody would read the results.
  process.on("disconnect", () => process.exit());
  const rows = await measureSim(process.argv[2] as Size);
  process.send?.(rows, () => process.disconnect?.());
}
