// New agents of one build with mutual TLS, and the clients that load them. Each client is a new process
// with the library of that build, so it is as cold as the nodes.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { certificateFolder } from "../../src/cli/dev/local-cluster.ts";
import { commandOf, freeAddresses } from "../kafka/brokers.ts";
import type { ClientTask } from "./client.ts";

/** All processes that run now. */
const children = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

export interface NodesOptions {
  /** As in the image: with metrics. */
  readonly hasMetrics?: boolean;
  /** It has a data directory for each node. Default: a new folder. */
  readonly folder?: string;
  readonly flags?: readonly string[];
  /** How far the nodes' wall clock is ahead. */
  readonly aheadMs?: number;
}

export class Nodes {
  readonly brokers: readonly string[];
  readonly #build: string;
  readonly #shared: string;
  readonly #addresses: readonly string[];
  readonly #agents: ChildProcess[] = [];
  readonly #clients: ChildProcess[] = [];

  private constructor(build: string, shared: string, addresses: string[], brokers: string[]) {
    this.#build = build;
    this.#shared = shared;
    this.#addresses = addresses;
    this.brokers = brokers;
  }

  /** `shared` has the certificates. Resolves when all nodes serve. */
  static async start(
    build: string,
    shared: string,
    count: number,
    options: NodesOptions = {},
  ): Promise<Nodes> {
    const { hasMetrics = false, flags = [], aheadMs = 0 } = options;
    const folder = options.folder ?? mkdtempSync(path.join(shared, "nodes-"));
    const addresses = await freeAddresses(3 * count);
    const [brokers, metrics] = [addresses.splice(-count), addresses.splice(-count)];
    const nodes = new Nodes(build, shared, addresses, brokers);
    const peers = addresses.map((address, at) => `n${at + 1}=${address}`).join();
    const shift = `data:text/javascript,const{now}=Date;Date.now=()=>now()+${aheadMs}`;
    const started = brokers.map(async (broker, at) => {
      const words = [
        ...(aheadMs > 0 ? ["--import", shift] : []),
        ...[commandOf(build), "agent", "--node-name", `n${at + 1}`, "--peers", peers],
        ...["--data-dir", path.join(folder, `n${at + 1}`), "--bootstrap-wait-ms=0"],
        ...["--certs-dir", certificateFolder(shared), "--kafka-addr", broker, ...flags],
        ...(hasMetrics ? ["--metrics-addr", metrics[at] as string] : []),
      ];
      const agent = launch(words, "ignore");
      nodes.#agents.push(agent);
      await Promise.race([once(agent, "message"), once(agent, "exit")]);
      if (!children.has(agent)) throw new Error(`this has failed: node ${words.join(" ")}`);
    });
    await Promise.all(started);
    return nodes;
  }

  get pids(): number[] {
    return this.#agents.map(({ pid }) => pid as number);
  }

  /** Resolves with the task's figures. A client whose task says so runs on until `stop`. */
  async run(task: ClientTask): Promise<number[]> {
    const program = path.join(import.meta.dirname, "client.ts");
    const certificates = certificateFolder(this.#shared);
    const given = { build: this.#build, certificates, addresses: this.#addresses, task };
    const client = launch([program, JSON.stringify(given)], "pipe");
    this.#clients.push(client);
    for await (const line of createInterface(client.stdout as NodeJS.ReadableStream))
      return JSON.parse(line);
    throw new Error(`a client has failed: ${JSON.stringify(task)}`);
  }

  async stop(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    for (const client of this.#clients) if (client.kill("SIGKILL")) await once(client, "exit");
    for (const agent of this.#agents) if (agent.kill(signal)) await once(agent, "exit");
  }
}

function launch(words: readonly string[], output: "pipe" | "ignore"): ChildProcess {
  const child = spawn(process.execPath, words, { stdio: ["ignore", output, "inherit", "ipc"] });
  children.add(child);
  return child.once("exit", () => children.delete(child));
}
