// An example's server as a real process of a test. It is ready at its first line, and ends with the test.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { onTestFinished } from "vitest";
import { repository } from "../e2e/program.ts";

export class ExampleProcess {
  readonly port: number;
  /** What it has printed since its last start. */
  lines: string[] = [];
  readonly #words: string[];
  readonly #folder = mkdtempSync(path.join(tmpdir(), "cairn-example-"));
  #child: ChildProcess | null = null;

  /** It runs in a folder of its own, and serves HTTP at `port`. */
  constructor(file: string, port: number, words: readonly string[]) {
    this.port = port;
    this.#words = [path.join(repository, "examples", file), ...words];
    onTestFinished(async () => {
      await this.kill();
      rmSync(this.#folder, { recursive: true, force: true });
    });
  }

  async start(): Promise<void> {
    const child = spawn(process.execPath, this.#words, {
      cwd: this.#folder,
      stdio: ["ignore", "pipe", "inherit"],
    });
    [this.#child, this.lines] = [child, []];
    const lines = createInterface(child.stdout).on("line", (line) => this.lines.push(line));
    const [first] = await Promise.race([once(lines, "line"), once(child, "exit")]);
    if (typeof first !== "string")
      throw new Error(`${this.#words.join(" ")} has exited with ${first}`);
  }

  /** Resolves with the exit code. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<unknown> {
    return this.#child?.kill(signal) ? (await once(this.#child, "exit"))[0] : null;
  }

  /** With a body it is a POST. Rejects unless the answer is JSON. */
  async ask(route: string, body?: object, headers = {}) {
    const options = body && { method: "POST", body: JSON.stringify(body), headers };
    const response = await fetch(`http://127.0.0.1:${this.port}/${route}`, options);
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    // biome-ignore lint/suspicious/noExplicitAny: each test knows its server's answers
    return (await response.json()) as any;
  }
}
