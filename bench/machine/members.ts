// Three members of a cluster as processes, which answer each line of their input with one of their own.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { freeAddresses } from "../kafka/brokers.ts";

const PATIENCE_MS = 300_000;

export async function until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = performance.now() + PATIENCE_MS; !(await isDone()); await sleep(100))
    if (performance.now() > end) throw new Error(`in vain: ${what}`);
}

export class LineMember {
  readonly folder: string;
  readonly #words: readonly string[];
  #child: ChildProcess | null = null;
  #lines: AsyncIterator<string> | null = null;

  constructor(folder: string, words: readonly string[]) {
    this.folder = folder;
    this.#words = words;
    mkdirSync(folder);
  }

  start(): void {
    const [program = "", ...words] = this.#words;
    const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
    this.#child = child;
    this.#lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  }

  async ask(line: string): Promise<string> {
    this.#child?.stdin?.write(`${line}\n`);
    const answer = await this.#lines?.next();
    if (answer?.done !== false) throw new Error(`a member has ended before it answered "${line}"`);
    return answer.value;
  }

  async kill(): Promise<void> {
    if (this.#child?.kill("SIGKILL")) await once(this.#child, "close");
  }
}

export class LineCluster implements AsyncDisposable {
  readonly members: readonly LineMember[];
  readonly #folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));

  /** Each member gets three more words: its folder, its address, and all addresses. */
  static async start(...command: string[]): Promise<LineCluster> {
    return new LineCluster(command, await freeAddresses(3));
  }

  private constructor(command: readonly string[], addresses: readonly string[]) {
    this.members = addresses.map((address, nth) => {
      const folder = path.join(this.#folder, `n${nth}`);
      return new LineMember(folder, [...command, folder, address, addresses.join()]);
    });
    for (const member of this.members) member.start();
  }

  async leader(among: readonly LineMember[] = this.members): Promise<LineMember> {
    let leader: LineMember | undefined;
    await until("a leader", async () => {
      for (const member of among) if ((await member.ask("leads")) === "true") leader = member;
      return leader !== undefined;
    });
    return leader as LineMember;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
