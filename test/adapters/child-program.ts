// Real processes for tests that kill one.

import { type ChildProcess, spawn } from "node:child_process";
import path from "node:path";
import { createInterface } from "node:readline";

/** Starts a program of the folder `children`. Its standard error goes to the test's. */
export function startChild(name: string, ...args: string[]): Child {
  const program = path.join(import.meta.dirname, "children", name);
  return new Child(
    spawn(process.execPath, [program, ...args], { stdio: ["pipe", "pipe", "inherit"] }),
  );
}

export class Child {
  readonly process: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #exited: Promise<void>;

  constructor(process: ChildProcess) {
    this.process = process;
    if (process.stdout === null) throw new Error("a child without standard output");
    this.#lines = createInterface({ input: process.stdout })[Symbol.asyncIterator]();
    this.#exited = new Promise((done) => process.once("exit", () => done()));
  }

  /** The next line it prints; rejects when it ends without one. */
  async line(): Promise<string> {
    const next = await this.#lines.next();
    if (next.done === true) throw new Error("the child ended without a further line");
    return next.value;
  }

  /** Sends a signal; 9 cannot be caught. */
  signal(name: NodeJS.Signals): void {
    this.process.kill(name);
  }

  async kill(): Promise<void> {
    this.process.kill("SIGKILL");
    await this.#exited;
  }

  async exited(): Promise<number | null> {
    await this.#exited;
    return this.process.exitCode;
  }
}
