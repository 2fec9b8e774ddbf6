// A copy of the compiled project with switches, and the processes that run it.

import { type ChildProcess, fork } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Sampled } from "./sample.ts";
import { withSwitches } from "./switches.ts";
import type { Job, Outcome } from "./worker.ts";

const NODE_FLAGS = ["--max-old-space-size=2048", "--max-semi-space-size=64"];

/** Returns the folder of the copy, which the caller removes. */
export function copyWithSwitches(root: string, mutants: readonly Sampled[]): string {
  const cache = path.join(root, "node_modules/.cache/cairn-mutants");
  mkdirSync(cache, { recursive: true });
  const copy = mkdtempSync(path.join(cache, "switched-"));
  const filter = (file: string): boolean => !/\.(map|ts)$/.test(file);
  for (const name of [
    "package.json",
    "dist/src",
    "dist/sim",
    "dist/test/suites/mutants/mechanical",
  ])
    cpSync(path.join(root, name), path.join(copy, name), { recursive: true, filter });
  for (const file of new Set(mutants.map((mutant) => mutant.file))) {
    const target = path.join(copy, "dist/src/core", file);
    const own = mutants.filter((mutant) => mutant.file === file);
    writeFileSync(target, withSwitches(readFileSync(target, "utf8"), own));
  }
  return copy;
}

/** One process, which starts again after it has died. It ends with this one. */
export class Runner {
  readonly #program: string;
  readonly #mutantCount: number;
  #child: ChildProcess | null = null;

  constructor(copy: string, mutantCount: number) {
    this.#program = path.join(copy, "dist/test/suites/mutants/mechanical/worker.js");
    this.#mutantCount = mutantCount;
  }

  async run(job: Job): Promise<Outcome> {
    this.#child ??= await this.#start();
    this.#child.send(job);
    const died = { failure: "hangs", isSpoiled: true, traces: {}, cpuSeconds: 0 };
    const outcome = (await replyOf<Outcome>(this.#child)) ?? died;
    if (outcome.isSpoiled) this.stop();
    return outcome;
  }

  stop(): void {
    this.#child?.kill("SIGKILL");
    this.#child = null;
  }

  async #start(): Promise<ChildProcess> {
    const options = { execArgv: NODE_FLAGS, serialization: "advanced" } as const;
    const child = fork(this.#program, [String(this.#mutantCount)], options);
    if ((await replyOf(child)) === null) throw new Error("the build with switches does not start");
    return child;
  }
}

/** Null if the process ends first. */
function replyOf<Reply>(child: ChildProcess): Promise<Reply | null> {
  return new Promise((resolve) => {
    const end = (reply: unknown): void => {
      child.off("message", end).off("exit", died);
      resolve(reply as Reply | null);
    };
    const died = (): void => end(null);
    child.on("message", end).on("exit", died);
  });
}
