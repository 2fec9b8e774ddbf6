// A running shell command of the user, with the end of its output.

import { spawn } from "node:child_process";
import { constants } from "node:os";
import type { Readable } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import { Failure } from "../../core/base/failure.ts";
import { ProcessGroups } from "./process-groups.ts";
import { within } from "./waiting.ts";

const OUTPUT_CHARACTERS = 256 * 1024;
const LINE_CHARACTERS = 300;
/** The wait for output after an exit. A child that goes on running keeps the pipes open. */
const OUTPUT_WAIT_MS = 200;
const KILL_WAIT_MS = 3000;
/** A frame of a stack trace. Java and Node print one line for it, and Go prints two. */
const STACK_FRAME = /^[ \t]+at .*|^goroutine \d+ .*|^.*\n\t\S+\.(go|s):\d+.*/gm;

/** The shell's exit codes for a command that it cannot execute or find. */
export const NOT_RUNNABLE = [126, 127];

export class ShellCommand {
  /** The shell's exit code, or 128 plus the number of its signal. */
  readonly exited: Promise<number>;
  /** Resolves when the processes that the shell has started have ended, too. */
  readonly closed: Promise<unknown>;
  readonly groups: ProcessGroups;
  isKilled = false;
  readonly #pipes: readonly Readable[];
  #output = "";

  constructor(command: string, variables: Readonly<Record<string, string>>) {
    const child = spawn(command, {
      shell: true,
      detached: true,
      // The fourth descriptor shows that a process still runs, even if its output is redirected.
      stdio: ["ignore", "pipe", "pipe", "pipe"],
      env: { ...process.env, ...variables },
    });
    child.on("error", () => undefined);
    if (child.pid === undefined)
      throw new Failure(`the system cannot start a shell for: ${command}`);
    this.groups = new ProcessGroups(child.pid);
    this.#pipes = child.stdio.slice(1) as Readable[];
    for (const pipe of this.#pipes) {
      pipe.on("error", () => undefined);
      pipe.setEncoding("utf8").on("data", (text: string) => {
        this.#output += text;
        if (this.#output.length > 2 * OUTPUT_CHARACTERS) this.#output = this.output;
      });
    }
    this.closed = new Promise((resolve) => child.on("close", resolve));
    this.exited = new Promise((resolve) => {
      child.on("exit", (code, signal) => {
        this.groups.prune();
        const result = signal === null ? (code ?? 0) : 128 + constants.signals[signal];
        void within(OUTPUT_WAIT_MS, this.closed).then(() => resolve(result));
      });
    });
  }

  get output(): string {
    return this.#output.slice(-OUTPUT_CHARACTERS);
  }

  /** Leaves out the frames of stack traces, which would hide the error above them. */
  lastLines(count = 8): string[] {
    return stripVTControlCharacters(this.output)
      .replace(STACK_FRAME, "")
      .split(/[\r\n]+/)
      .filter((line) => line.trim() !== "")
      .slice(-count)
      .map((line) => line.replaceAll("\t", "  ").slice(0, LINE_CHARACTERS));
  }

  /** Sends SIGKILL before it returns, and resolves when the processes have ended. */
  async kill(): Promise<void> {
    this.isKilled = true;
    this.groups.kill();
    await within(KILL_WAIT_MS, this.closed);
    for (const pipe of this.#pipes) pipe.destroy();
  }
}
