// A process under test, with programs/probe.mjs inside. Its memory is capped, so a hang fails the test
// and not the machine.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../../until.ts";
import type { Ports } from "./proxy.ts";

export const PROGRAMS: string = path.join(import.meta.dirname, "../programs");
const MEMORY_KIB_MAX = 2 * 1024 * 1024;
/** Only a hang or a leak makes a test wait this long. */
const TIMEOUT_MS = 60_000;

/** The pools and handles that are in use, by the names of their classes. */
export type Usage = Readonly<Record<string, number>>;

export type Environment = Readonly<Record<string, string>>;

interface Reply {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
  /** The process is blocked until this connection is reset. */
  readonly reset?: Ports;
}

export class Subject {
  /** Resets a connection to which the process is about to write. */
  onReset: ((ports: Ports) => void) | null = null;
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown>;
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #output = "";
  #lastId = 0;

  /** `args` are those of Node.js. */
  constructor(args: readonly string[], cwd: string, env: Environment) {
    const node = [
      process.execPath,
      "--trace-warnings",
      "--import",
      path.join(PROGRAMS, "probe.mjs"),
      ...args,
    ];
    const capped = `ulimit -c 0; ulimit -d ${MEMORY_KIB_MAX}; exec "$@"`;
    this.#child = spawn("sh", ["-c", capped, "sh", ...node], {
      cwd,
      env: { PATH: process.env["PATH"], HOME: cwd, ...env },
      stdio: ["pipe", "pipe", "pipe", "ipc"],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on("data", (chunk: Buffer) => {
        this.#output += chunk;
      });
    this.#child.on("message", (reply: Reply) => {
      if (reply.reset === undefined) return this.#waiting.get(reply.id)?.(reply);
      this.onReset?.(reply.reset);
      this.#child.stdin?.write("x");
    });
    this.#closed = once(this.#child, "close").then(() => {
      for (const [id, resolve] of this.#waiting) resolve({ id });
    });
  }

  /** Runs a command of the probe or of the program. */
  async ask<Result>(command: string, argument?: unknown): Promise<Result> {
    this.#expectRunning();
    const id = ++this.#lastId;
    // A failure means that the process has ended, which is reported below.
    this.#child.send({ id, command, argument }, () => undefined);
    const { result, error } = await new Promise<Reply>((resolve) => this.#waiting.set(id, resolve));
    this.#waiting.delete(id);
    this.#expectRunning();
    if (error !== undefined) throw new Error(error);
    return result as Result;
  }

  says(pattern: RegExp): Promise<RegExpExecArray> {
    return until(() => {
      this.#expectRunning();
      return pattern.exec(this.#output);
    });
  }

  usage(): Promise<Usage> {
    return inTime(this.ask("usage"), "the process hangs");
  }

  /** Waits until it uses no more than `level`, and checks that it has logged no error. */
  async expectBackAt(level: Usage, timeoutMs: number = TIMEOUT_MS): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, 200)) {
      const above = Object.entries(await this.usage()).filter(
        ([name, used]) => used > (level[name] ?? 0),
      );
      if (above.length === 0) break;
      if (performance.now() > deadline)
        throw new Error(`still in use: ${JSON.stringify(Object.fromEntries(above))}`);
      await sleep(pauseMs);
    }
    const [complaint] =
      /"level":"(error|fatal)".*|\w+Warning: .*(\n +at .*)*/.exec(this.#output) ?? [];
    if (complaint !== undefined) throw new Error(`the process has logged ${complaint}`);
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#closed;
  }

  #expectRunning(): void {
    const end = this.#child.exitCode ?? this.#child.signalCode;
    if (end !== null)
      throw new Error(
        `the process has ended (${end}): ${this.#output.replace(/.*"level":"info".*\n/g, "").slice(-3000)}`,
      );
  }
}

/** Rejects with `complaint` if the promise does not settle. */
export function inTime<Result>(
  promise: Promise<Result>,
  complaint: string,
  timeoutMs: number = TIMEOUT_MS,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(complaint)), timeoutMs);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
