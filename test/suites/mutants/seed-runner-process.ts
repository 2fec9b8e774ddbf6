// Runs seeds on an edited build. It uses a child process, because a bug may loop for ever or
// exhaust the memory.

import { type ChildProcess, fork } from "node:child_process";
import path from "node:path";
import { BadArgument } from "../../../sim/commands/command-line.ts";
import { ENGINE_OPTIONS } from "../../../sim/commands/seed-pool.ts";
import type { FaultProfile } from "../../../sim/plan/profiles.ts";
import type { Build } from "./build.ts";
import type { Kill, Reply, Request } from "./seed-runner.ts";

/** A run that takes longer counts as endless. On a busy machine, a correct one can take a minute. */
const TIMEOUT_MS = 300_000;

export class SeedRunnerProcess {
  readonly #build: Build;
  readonly #profile: FaultProfile;
  #child: ChildProcess | null = null;

  constructor(build: Build, profile: FaultProfile) {
    this.#build = build;
    this.#profile = profile;
  }

  /** Null if the seed passes. A run that hangs or ends the process is a failure too. */
  async run(seed: string, on: readonly string[] = []): Promise<Kill | null> {
    this.#child ??= await this.#start();
    this.#child.send({ seed, profile: this.#profile, on } satisfies Request);
    const reply = await nextReply(this.#child);
    if (reply !== null) return reply.kill;
    this.#child = null;
    const facts = ["the simulator hung, or its process died"];
    return { seed, verdict: "crash", property: "ends", facts, at: 0 };
  }

  /** Ends the process and removes the build. */
  close(): void {
    this.#child?.kill("SIGKILL");
    this.#build.remove();
  }

  async #start(): Promise<ChildProcess> {
    const program = path.join(this.#build.dist, "test/suites/mutants/seed-runner.js");
    const child = fork(program, { execArgv: [...ENGINE_OPTIONS] });
    if ((await nextReply(child)) !== null) return child;
    throw new BadArgument(
      child.killed
        ? `the edited build has not started within ${TIMEOUT_MS / 1000} s; try again when the machine is less busy`
        : "the edited build does not load; its error is above",
    );
  }
}

/** Null if the process has ended. */
function nextReply(child: ChildProcess): Promise<Reply | null> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => child.kill("SIGKILL"), TIMEOUT_MS);
    const settle = (reply: Reply | null) => {
      clearTimeout(timer);
      child.removeAllListeners("exit").removeAllListeners("message");
      resolve(reply);
    };
    child.on("exit", () => settle(null)).on("message", settle);
  });
}
