// A copy of the compiled project with switches, and the processes that run it.

import { type ChildProcess, fork } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Sampled } from "./sample.ts";
import type { Run } from "./search.ts";
import { type Tracing, withSwitches } from "./switches.ts";
import type { Unit } from "./units.ts";
import type { Job, Outcome } from "./worker.ts";

const NODE_FLAGS = [
  "--max-old-space-size=2048",
  "--disable-warning=ExperimentalWarning",
  "--max-semi-space-size=64",
];
const COPIED = [
  "package.json",
  "dist/src",
  "dist/sim",
  "dist/bench",
  "dist/test/suites/mutants/mechanical",
  "test/core",
  "test/suites/old-data",
  "test/effort.ts",
  "test/naming.ts",
];

/** A copy with switches, and so many processes for it. Later builds do not disturb it. */
export class SwitchedBuild {
  /** One for each process. */
  readonly runs: readonly Run[];
  readonly #copy: string;
  readonly #runners: readonly Runner[];

  constructor(root: string, mutants: readonly Sampled[], jobs: number) {
    this.#copy = copyWithSwitches(root, mutants);
    this.#runners = Array.from({ length: jobs }, () => new Runner(this.#copy, mutants.length));
    this.runs = this.#runners.map((runner) => (job) => runner.run(job));
    process.once("exit", () => this[Symbol.dispose]());
    for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(130));
  }

  /** The tests of these files, whose paths begin at the repository's root. */
  listTests(files: readonly string[]): Promise<Unit[]> {
    return (this.#runners[0] as Runner).listTests(files);
  }

  [Symbol.dispose](): void {
    for (const runner of this.#runners) runner.stop();
    rmSync(this.#copy, { recursive: true, force: true });
  }
}

/** The copy has one folder for each kind of tracing. */
function copyWithSwitches(root: string, mutants: readonly Sampled[]): string {
  const cache = path.join(root, "node_modules/.cache/cairn-mutants");
  mkdirSync(cache, { recursive: true });
  const copy = mkdtempSync(path.join(cache, "switched-"));
  const filter = (file: string): boolean => !/\.(map|d\.ts)$/.test(file);
  for (const tracing of ["all", "on"] as const) {
    for (const name of COPIED)
      cpSync(path.join(root, name), path.join(copy, tracing, name), { recursive: true, filter });
    for (const [file, own] of Map.groupBy(mutants, (mutant) => mutant.file)) {
      const target = path.join(copy, tracing, "dist/src/core", file);
      writeFileSync(target, withSwitches(readFileSync(target, "utf8"), own, tracing));
    }
  }
  return copy;
}

/** One process, which starts again after it has died. It ends with this one. */
class Runner {
  readonly #copy: string;
  #tracing: Tracing = "all";
  readonly #mutantCount: number;
  #child: ChildProcess | null = null;

  constructor(copy: string, mutantCount: number) {
    this.#copy = copy;
    this.#mutantCount = mutantCount;
  }

  async run(job: Job): Promise<Outcome> {
    const isFresh = this.#child === null;
    const child = await this.#started(job.on.length === 0 ? "all" : "on");
    child.send(job);
    const died = { failure: "hangs", isSpoiled: true, traces: {}, cpuSeconds: 0 };
    const outcome = (await replyOf<Outcome>(child)) ?? died;
    if (outcome.isSpoiled) this.stop();
    const isDoubtful = outcome.isSpoiled && outcome !== died && job.unit.part === "test";
    return isDoubtful && !isFresh ? this.run(job) : outcome;
  }

  async listTests(files: readonly string[]): Promise<Unit[]> {
    const child = await this.#started("all");
    child.send({ files });
    const units = await replyOf<Unit[]>(child);
    if (units === null) throw new Error("the tests do not load");
    return units;
  }

  stop(): void {
    this.#child?.kill("SIGKILL");
    this.#child = null;
  }

  async #started(tracing: Tracing): Promise<ChildProcess> {
    if (this.#child !== null && tracing === this.#tracing) return this.#child;
    this.stop();
    const program = path.join(this.#copy, tracing, "dist/test/suites/mutants/mechanical/worker.js");
    const options = { execArgv: NODE_FLAGS, serialization: "advanced" } as const;
    const child = fork(program, [String(this.#mutantCount)], options);
    if ((await replyOf(child)) === null) throw new Error("the build with switches does not start");
    [this.#child, this.#tracing] = [child, tracing];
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
