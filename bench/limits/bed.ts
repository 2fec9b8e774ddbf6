// A new cluster of agents with a probe in each, and its clients.

import type { ChildProcess } from "node:child_process";
import { on } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { projectFile } from "../../src/adapters/project-files.ts";
import { Metadata } from "../../src/api/kafka/protocol/cluster-apis.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { SmallAgents } from "../footprint/agents.ts";
import { freeAddresses, REPOSITORY } from "../kafka/brokers.ts";
import { KafkaPool } from "./kafka-pool.ts";
import type { Cost } from "./probe.ts";

export const PROBE_FLAGS: string[] = ["--import", projectFile("dist/bench/limits/probe.js").href];

export interface BedOptions {
  readonly nodes: number;
  readonly memoryBytes: number;
  readonly cgroup: string | undefined;
  readonly addressFlag: string | undefined;
}

/** The library repeats a call that a full table refuses for this long. */
const PATIENCE_MS = 10_000;
const START_TRIES = 12;

export class Bed {
  readonly agents: SmallAgents;
  readonly options: BedOptions;
  spareAddress = "";
  #clients: { readonly client: CairnClient; readonly kafka: KafkaPool } | null = null;

  constructor(options: BedOptions) {
    const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
    this.agents = new SmallAgents(folder, REPOSITORY, options.memoryBytes, PROBE_FLAGS);
    this.options = options;
  }

  get client(): CairnClient {
    return (this.#clients as { client: CairnClient }).client;
  }

  /** Connections to the leader. */
  get kafka(): KafkaPool {
    return (this.#clients as { kafka: KafkaPool }).kafka;
  }

  /** Root's certificate, as `tls.connect` takes it. */
  get tls(): { readonly ca: Buffer; readonly cert: Buffer; readonly key: Buffer } {
    const { ca, cert, key } = this.agents.rootFiles;
    return { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
  }

  async start(): Promise<void> {
    const { nodes, cgroup, addressFlag } = this.options;
    [this.spareAddress = ""] = await freeAddresses(1);
    const flags = addressFlag === undefined ? [] : [`${addressFlag}=${this.spareAddress}`];
    await this.agents.start(nodes, cgroup, flags);
    await this.#connect();
  }

  /** Kills all agents, and returns when the cluster serves again. */
  async restart(): Promise<void> {
    this.#disconnect();
    await this.agents.restart();
    await this.#connect();
  }

  takeCost(): Promise<Cost> {
    return measureProcesses(this.agents.processes);
  }

  async findTerm(): Promise<number> {
    return (await this.client.status()).term;
  }

  /** Runs a command beside the agents, with their memory. Returns its anonymous memory in MiB. */
  async measureCommand(line: string): Promise<number> {
    const words = [...line.split(" "), ...this.agents.targetFlags];
    return (await this.agents.measure(this.options.cgroup, words)).anonymous;
  }

  async #connect(): Promise<void> {
    const { addresses, brokers } = this.agents;
    const times = { timeoutMs: PATIENCE_MS, attemptTimeoutMs: PATIENCE_MS };
    const client = connect({ addresses, credentials: this.tls, ...times });
    // A start with full tables takes longer than one call waits.
    for (let left = START_TRIES; (await client.checkTail().catch(() => null)) === null; left--)
      if (left === 0) throw new Error("the cluster does not serve");
    const any = new KafkaPool(brokers[0] as string, this.tls);
    const cluster = await any.send(Metadata, 12, { topics: [] }).finally(() => any.close());
    const leader = cluster.brokers.find(({ nodeId }) => nodeId === cluster.controllerId);
    this.#clients = { client, kafka: new KafkaPool(`${leader?.host}:${leader?.port}`, this.tls) };
  }

  #disconnect(): void {
    this.#clients?.client.close();
    this.#clients?.kafka.close();
  }

  async end(): Promise<void> {
    this.#disconnect();
    await this.agents.end();
    rmSync(this.agents.folder, { recursive: true, force: true });
  }
}

/** Returns what the most expensive process has cost since the last call. Throws if one has ended. */
export async function measureProcesses(children: readonly ChildProcess[]): Promise<Cost> {
  const costs = await Promise.all(children.map(askForCost));
  const most = (name: keyof Cost) => Math.max(...costs.map((cost) => cost[name]));
  return { cpuMs: most("cpuMs"), stepMs: most("stepMs"), peakMiB: most("peakMiB") };
}

async function askForCost(child: ChildProcess): Promise<Cost> {
  if (child.connected) {
    const messages = on(child, "message", { close: ["exit"] });
    child.send("cost", () => undefined);
    for await (const [message] of messages) if (message.cost !== undefined) return message.cost;
  }
  throw new Error(`a node has ended with ${child.exitCode ?? child.signalCode}`);
}
