// Starts the programs of a run, and ends those that are left when the run ends.

import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { SECOND } from "../time.ts";

const COMMAND_MS_MAX = 180 * SECOND;

const running = new Set<ChildProcess>();

/** Without what would configure an agent, or send its connections to a proxy. */
const ENVIRONMENT = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^CAIRN_|_proxy$/i.test(name)),
);

export interface Program {
  readonly child: ChildProcess;
  /** The exit code, the signal, or why it did not start. */
  readonly ended: Promise<number | string>;
}

export function start(
  [file = "", ...words]: readonly string[],
  stdio: StdioOptions,
  env: Readonly<Record<string, string>> = {},
): Program {
  const child = spawn(file, words, { stdio, env: { ...ENVIRONMENT, NO_COLOR: "1", ...env } });
  running.add(child);
  child.stdin?.on("error", () => undefined);
  const ended = new Promise<number | string>((resolve) => {
    child.on("error", (error) => resolve(error.message));
    child.once("close", (code, signal) => resolve(code ?? String(signal)));
  });
  return { child, ended: ended.finally(() => running.delete(child)) };
}

export function killAll(): void {
  for (const child of running) child.kill("SIGKILL");
}

export interface Result {
  readonly isOk: boolean;
  readonly output: string;
}

interface Given {
  readonly input?: string;
  /** The program gets it as its descriptor 3. */
  readonly descriptor?: number;
}

/** Runs a command to its end. */
export async function attempt(command: readonly string[], given: Given = {}): Promise<Result> {
  const { child, ended } = start(command, ["pipe", "pipe", "pipe", given.descriptor ?? "ignore"]);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
  }
  child.stdin?.end(given.input);
  const timer = setTimeout(() => child.kill("SIGKILL"), COMMAND_MS_MAX);
  const end = await ended;
  clearTimeout(timer);
  return { isOk: end === 0, output: output.trim() || (end === 0 ? "" : `ended with ${end}`) };
}

/** Returns the output, and throws if the command fails. */
export async function execute(command: readonly string[], given: Given = {}): Promise<string> {
  const { isOk, output } = await attempt(command, given);
  if (!isOk) throw new Error(`${command.join(" ")}: ${output}`);
  return output;
}
