// One run of a load against small agents. It watches their memory, fails if one of them ends, and
// removes its processes and files afterwards.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Properties } from "../kafka/brokers.ts";
import { Kcat, type KcatProcess } from "../kafka/kcat.ts";
import { SmallAgents } from "./agents.ts";

export type Figures = [what: string, value: number, unit: string][];

export class Trial {
  readonly agents: SmallAgents;
  readonly figures: Figures = [];
  readonly #cgroup: string | undefined;
  readonly #clients: KcatProcess[] = [];
  #residentPeak = 0;
  #anonymousPeak = 0;

  constructor(build: string, cgroup: string | undefined) {
    this.agents = new SmallAgents(mkdtempSync(path.join(tmpdir(), "cairn-bench-")), build);
    this.#cgroup = cgroup;
  }

  async run(load: (trial: Trial) => Promise<void>): Promise<Figures> {
    const { agents } = this;
    const over = new AbortController();
    const interrupt = () => over.abort();
    process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
    try {
      await Promise.race([load(this), this.#watch(over.signal)]);
      for (const line of agents.warnings) process.stderr.write(`${line}\n`);
      return [
        ...this.figures,
        ["resident at the peak", this.#residentPeak, "MiB"],
        ["anonymous at the peak", this.#anonymousPeak, "MiB"],
        ["warnings about memory", agents.warnings.length, "lines"],
      ];
    } finally {
      over.abort();
      process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
      for (const client of this.#clients) client.kill("SIGKILL");
      await agents.end();
      rmSync(agents.folder, { recursive: true, force: true });
    }
  }

  start(count: number, flags: readonly string[] = []): Promise<void> {
    return this.agents.start(count, this.#cgroup, flags);
  }

  /** Starts one more agent. The words of `line` are separated by spaces. */
  add(name: string, line: string): Promise<void> {
    return this.agents.add(name, this.#cgroup, line.split(" "));
  }

  /** Runs a command, records its peak of anonymous memory, and returns its output. */
  async measure(name: string, line: string): Promise<string> {
    const { output, anonymous } = await this.agents.measure(this.#cgroup, line.split(" "));
    process.stderr.write(`${Math.round(anonymous)} MiB for ${name}\n`);
    this.figures.push([`anonymous in ${name}`, anonymous, "MiB"]);
    return output;
  }

  get kcat(): Kcat {
    return new Kcat(this.agents.brokers, this.agents.folder);
  }

  /** Starts a kcat that ends with the trial. */
  client(words: readonly string[], settings: Properties): KcatProcess {
    const client = this.kcat.start(words, settings);
    this.#clients.push(client);
    return client;
  }

  /** Records the resident memory at this moment. */
  note(when: string): void {
    this.#sample();
    const mebibytes = this.agents.mebibytes("VmRSS");
    const peak = Math.round(this.#residentPeak);
    process.stderr.write(`${Math.round(mebibytes)} MiB ${when}, and at most ${peak} so far\n`);
    this.figures.push([`resident ${when}`, mebibytes, "MiB"]);
  }

  async #watch(signal: AbortSignal): Promise<never> {
    for (;;) {
      await sleep(50, undefined, { signal });
      this.#sample();
    }
  }

  #sample(): void {
    this.#residentPeak = Math.max(this.#residentPeak, this.agents.mebibytes("VmHWM"));
    this.#anonymousPeak = Math.max(this.#anonymousPeak, this.agents.mebibytes("RssAnon"));
  }
}
