// Starts and controls a process that runs seeds on a build (seed-runner.ts).

import { type ChildProcess, fork } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";

import type { Build, Place } from "./build.ts";
import type { Kill } from "./mutant.ts";
import type { Change, Question, Reply, SeedHunt, Shrinkage, Sighting } from "./seed-runner.ts";

/**
 * A run that takes longer counts as endless, because no correct run does on the slowest machine.
 * Seconds are counted and not measured, so that a suspended machine causes no false result.
 */
const PATIENCE_SECONDS = 240;

/** The results for a run that does not end, and for a process that died. */
export const ENDLESS = "ends";
export const FALLEN = "simulator-stands";

export class SeedRunnerProcess {
  readonly #build: Build;
  readonly #places: readonly Place[];
  readonly #patienceSeconds: number;
  #child: ChildProcess | null = null;
  /** The current edit. If the process dies, the next one starts with it. */
  #change: Change | null = null;

  /** The process starts with the first seed. Coverage is measured for `places`. */
  constructor(build: Build, places: readonly Place[] = [], patienceSeconds = PATIENCE_SECONDS) {
    this.#patienceSeconds = patienceSeconds;
    this.#build = build;
    this.#places = places;
  }

  /** Applies an edit, or undoes it. False if this needs a build of its own. */
  async edit(change: Change | null): Promise<boolean> {
    const before = this.#change;
    this.#change = null;
    if (before !== null && this.#child !== null) {
      const text = readFileSync(before.file, "utf8");
      if (!(await this.#replace({ file: before.file, text }))) this.stop();
    }
    if (change === null) return true;
    if (!(await this.#replace(change))) return false;
    this.#change = change;
    return true;
  }

  /** Runs one seed. A run that does not end or kills the process also detects the mutant. */
  async run(hunt: SeedHunt, seed: string, on: readonly string[] = []): Promise<Sighting> {
    const began = performance.now();
    try {
      const reply = await this.#ask({ kind: "run", hunt, seed, on });
      if (reply.kind === "seen") return reply;
      throw new Error(`a run was answered with ${reply.kind}`);
    } catch (error) {
      if (!(error instanceof Fallen)) throw error;
      const { property, message } = error;
      const kill: Kill = { seed, verdict: "crash", property, facts: [message], at: 0 };
      const wallMs = performance.now() - began;
      const seen = { kill, behaviour: message, events: 0, nearness: "" };
      return { kind: "seen", ...seen, wallMs, cpuMs: wallMs };
    }
  }

  /** Null if the seed does not fail, or if smaller plans do not end. */
  async shrink(question: Omit<Extract<Question, { kind: "shrink" }>, "kind">) {
    try {
      const reply = await this.#ask({ kind: "shrink", ...question });
      return reply.kind === "shrunk" ? (reply satisfies Shrinkage) : null;
    } catch (error) {
      if (error instanceof Fallen) return null;
      throw error;
    }
  }

  stop(): void {
    this.#child?.removeAllListeners();
    this.#child?.kill("SIGKILL");
    this.#child = null;
  }

  async #replace(change: Change): Promise<boolean> {
    try {
      const reply = await this.#ask({ kind: "edit", ...change });
      return reply.kind === "edited" && reply.isDone;
    } catch (error) {
      if (error instanceof Fallen) return false;
      throw error;
    }
  }

  async #ask(question: Question): Promise<Reply> {
    if (this.#child === null) {
      this.#child = await this.#start();
      // Otherwise the unchanged sources would be tested.
      if (this.#change !== null && !(await this.#replace(this.#change)))
        throw new Error(`${this.#change.file} was edited before, and cannot be again`);
    }
    this.#child.send(question);
    return this.#next(this.#child);
  }

  async #start(): Promise<ChildProcess> {
    const program = path.join(this.#build.dist, "test", "mutants", "seed-runner.js");
    const args = this.#places.length === 0 ? [] : [JSON.stringify(this.#places)];
    const child = fork(program, args, { execArgv: [], stdio: ["ignore", "ignore", "pipe", "ipc"] });
    try {
      await this.#next(child);
    } catch (error) {
      // Otherwise a missing file in the build would count as a detected mutant.
      const { message } = error as Error;
      throw message.includes("Cannot find module") ? new Error(message) : error;
    }
    return child;
  }

  #next(child: ChildProcess): Promise<Reply> {
    let said = "";
    const listen = (text: Buffer) => {
      said = `${said}${text}`.slice(-4000);
    };
    child.stderr?.on("data", listen);
    return new Promise<Reply>((resolve, reject) => {
      let seconds = 0;
      const late = setInterval(() => {
        seconds += 1;
        if (seconds === this.#patienceSeconds) fall(ENDLESS, `no end in ${seconds} s`);
      }, 1000);
      const fall = (property: string, message: string) => {
        settle();
        this.stop();
        reject(new Fallen(property, message));
      };
      const settle = () => {
        clearInterval(late);
        child.off("exit", died);
        child.stderr?.off("data", listen);
      };
      const died = (code: number | null) => {
        fall(
          FALLEN,
          /^\w*(?:Error|Violation).*$/m.exec(said)?.[0] ?? `exit ${code ?? "by signal"}`,
        );
      };
      child.once("exit", died);
      child.once("message", (reply: Reply) => {
        settle();
        resolve(reply);
      });
    });
  }
}

/** The process died, and why. */
class Fallen extends Error {
  readonly property: string;

  constructor(property: string, message: string) {
    super(message);
    this.property = property;
  }
}
