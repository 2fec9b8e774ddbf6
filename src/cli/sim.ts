// `cairn sim`: starts the simulator, which is a program of its own because it must not share timers
// and sockets with this one.

import { spawn } from "node:child_process";
import { constants } from "node:os";
import { fileURLToPath } from "node:url";
import { moduleFile } from "../adapters/project-files.ts";
import { CommandError } from "../terminal/exit.ts";
import { programName } from "./hints.ts";

/** Passes all flags on, in order. The exit code is the simulator's. */
export async function runSim(flags: readonly string[]): Promise<void> {
  const simulator = fileURLToPath(moduleFile("sim/start.ts"));
  const env = { ...process.env, CAIRN_SIM_COMMAND: `${programName()} sim` };
  const child = spawn(process.execPath, [simulator, ...flags], { stdio: "inherit", env });
  // Ctrl-C reaches the child, too. Wait until it exits.
  const ignore = () => undefined;
  process.on("SIGINT", ignore);
  process.on("SIGTERM", () => child.kill("SIGTERM"));
  process.exitCode = await new Promise<number>((resolve, reject) => {
    child.once("error", (error) => reject(new CommandError(`${simulator}: ${error.message}`)));
    child.once("exit", (code, signal) => {
      resolve(signal === null ? (code ?? 0) : 128 + constants.signals[signal]);
    });
  });
}
