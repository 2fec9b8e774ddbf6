// Runs the commands and servers of the benchmark. None of them outlives this process.

import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { text } from "node:stream/consumers";

export type Words = readonly string[];

export interface Server {
  readonly pid: number | undefined;
  /** What it has printed until it was ready. */
  readonly output: string;
  stop(): Promise<unknown>;
}

const RUN_MS_MAX = 300_000;
const children = new Set<ChildProcess>();

process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

function start([program = "", ...words]: Words, stdio: StdioOptions): ChildProcess {
  const child = spawn(program, words, { stdio });
  children.add(child);
  return child.once("close", () => children.delete(child));
}

/** Runs a program to its end, with files as its input and output. Without one, returns the output. */
export async function run(
  words: Words,
  { input, output }: { readonly input?: string; readonly output?: string } = {},
): Promise<string> {
  const [from, to] = [input && openSync(input, "r"), output && openSync(output, "w")];
  const child = start(words, [from || "ignore", to || "pipe", "pipe"]);
  for (const file of [from, to]) if (file) closeSync(file);
  const limit = setTimeout(() => child.kill("SIGKILL"), RUN_MS_MAX);
  const [[code], printed, errors] = await Promise.all([
    once(child, "close"),
    child.stdout ? text(child.stdout) : "",
    child.stderr ? text(child.stderr) : "",
  ]).finally(() => clearTimeout(limit));
  if (code !== 0)
    throw new Error(`${words.join(" ")} has ended with ${code}: ${errors.slice(-500)}`);
  return printed;
}

/** Starts a server, and waits until it prints `ready`. */
export async function serve(words: Words, ready: string): Promise<Server> {
  const child = start(words, ["ignore", "pipe", "pipe"]);
  const ended = once(child, "close");
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  let output = "";
  const note = (bytes: Buffer): void => {
    if (!output.includes(ready)) output += bytes;
    if (output.includes(ready)) resolve(output);
  };
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", note);
  ended.then(() => reject(new Error(output.slice(-600))), reject);
  const stop = (): Promise<unknown> => {
    child.kill("SIGTERM");
    return ended;
  };
  return { pid: child.pid, output: await promise, stop };
}
