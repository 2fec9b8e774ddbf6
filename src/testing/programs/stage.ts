// What the parts of one run share: its cluster, folder and story, its background tasks, and the
// user's commands. Closing the stage ends all of them.

import { setMaxListeners } from "node:events";
// biome-ignore lint/style/noRestrictedImports: a test's files need not survive a power cut.
import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { TestCluster } from "../test-cluster.ts";
import type { Habits } from "./habits.ts";
import { InvalidTest, limitMsOf, type TestOptions } from "./options.ts";
import { RunCluster } from "./run-cluster.ts";
import { NOT_RUNNABLE, ShellCommand } from "./shell-command.ts";
import { Story } from "./story.ts";
import { seconds, within } from "./waiting.ts";

export interface RunInput {
  readonly options: TestOptions;
  /** Null in the first run, which records them. */
  readonly habits: Habits | null;
  /** The first run has 0. */
  readonly number: number;
}

export class TestStage {
  readonly options: TestOptions;
  readonly habits: Habits | null;
  readonly cluster: RunCluster;
  readonly story = new Story();
  /** They are closed with the stage. */
  readonly servers: { close(): void }[] = [];
  readonly #folder: string;
  readonly #variables: Readonly<Record<string, string>>;
  readonly #ending = new AbortController();
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #commands = new Set<ShellCommand>();

  constructor({ options, habits, number }: RunInput, nodes: TestCluster, folder: string) {
    this.options = options;
    this.habits = habits;
    this.cluster = new RunCluster(nodes, options, this.signal);
    this.#folder = folder;
    this.#variables = {
      ...Object.fromEntries(options.backends.map(({ name, value }) => [name, value])),
      KAFKA_BOOTSTRAP_SERVERS: nodes.kafkaBrokers.join(),
      CAIRN_RUN_DIR: folder,
      CAIRN_RUN: `${number}`,
      // Python buffers its output to a pipe, so a crash would lose the last lines.
      PYTHONUNBUFFERED: "1",
    };
    setMaxListeners(0, this.signal);
  }

  /** Is aborted when the run ends. After an error, that error is its reason. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Whether a fault or a restart is in progress. */
  get isBusy(): boolean {
    return this.#tasks.size > 0;
  }

  abort(reason?: unknown): void {
    this.#ending.abort(reason);
  }

  /** Runs a task in the background. Its error ends the run. */
  begin(task: () => Promise<unknown>): void {
    if (this.signal.aborted) return;
    const running: Promise<unknown> = task()
      .catch((error: unknown) => this.abort(error))
      .finally(() => this.#tasks.delete(running));
    this.#tasks.add(running);
  }

  sleep(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.signal });
  }

  spawn(line: string, variables: Readonly<Record<string, string>> = {}): ShellCommand {
    this.signal.throwIfAborted();
    const command = new ShellCommand(line, { ...this.#variables, ...variables });
    this.#commands.add(command);
    return command;
  }

  /** Runs `--setup`. What it starts in the background lives until the run ends. */
  async setUp(): Promise<void> {
    if (this.options.setup === null) return;
    const command = this.spawn(this.options.setup);
    const code = await within(limitMsOf(this.options), command.exited, this.signal);
    if (code !== 0)
      throw new InvalidTest("setup-failed", [`--setup ${this.#endOf(code)}`], command.lastLines());
  }

  /** Runs `--check`. Returns null if it passes, and otherwise its last lines. */
  async check(): Promise<string[] | null> {
    for (const [topic, text] of await this.cluster.exportTopics())
      await this.write("topics", `${topic}.jsonl`, text);
    const command = this.spawn(this.options.check);
    const code = await within(limitMsOf(this.options), command.exited, this.signal);
    await command.kill();
    this.#commands.delete(command);
    if (code === null || NOT_RUNNABLE.includes(code))
      throw new InvalidTest("check-broken", [`--check ${this.#endOf(code)}`], command.lastLines());
    return code === 0 ? null : command.lastLines();
  }

  async write(subfolder: string, name: string, text: string): Promise<void> {
    await mkdir(path.join(this.#folder, subfolder), { recursive: true });
    await writeFile(path.join(this.#folder, subfolder, name), text);
  }

  async close(): Promise<void> {
    this.abort();
    await Promise.all([...this.#commands].map((command) => command.kill()));
    await this.cluster.nodes.stop();
    await Promise.all(this.#tasks);
    for (const server of this.servers) server.close();
  }

  #endOf(code: number | null): string {
    if (code !== null) return `has exited with ${code}`;
    return `has not ended after ${seconds(limitMsOf(this.options))}; if it is only slow, raise --patience`;
  }
}
