// The setting warm-up: V8 optimizes code only after it has run some thousand times, so the first
// appends are slow. Here a scratch cluster in the agent's own process takes those appends instead.
// It has the agent's settings, but its own files, ports and certificates. Its client runs in a
// thread (src/warm-up-client.ts).
//
// V8 optimizes code for the objects that it has seen, and discards it when it meets others or when
// those are collected. So the scratch cluster runs after the real node has started, is made of the
// same classes, and stays in memory once it has stopped.

import { once } from "node:events";
import { rm } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import type { Logger } from "pino";
import { makeDirectory } from "../adapters/disk/durable-files.ts";
import { chooseIndex } from "../adapters/disk/index-maps.ts";
import { describeError } from "../console/exit.ts";
import { LastTurns, Recorders } from "./agent-log.ts";
import { AgentMetrics } from "./agent-metrics.ts";
import { AgentSecurity } from "./agent-security.ts";
import { AUTHORITY_BASE, certificateFiles } from "./certificate-files.ts";
import type { AgentConfig } from "./config.ts";
import { NodeAssembly } from "./node-assembly.ts";
import type { PeerAddress } from "./settings.ts";

/** The client's first message: it has made certificates for these members in its folder. */
export type ScratchMembers = readonly PeerAddress[];

/** The log ignores names that begin with a dot. */
const FOLDER = ".warm-up";
const CLIENT = new URL("../warm-up-client.js", import.meta.url);
/** On a slow disk or processor the warm-up ends after this time. */
const WARM_UP_MS_MAX = 25_000;
const LOOK_EVERY_MS = 20;
const ELECTION_TIMEOUT_MS_MAX = 500;

/** Removes what a warm-up left when its process was killed. */
export function removeWarmUpFiles(dataDir: string): Promise<void> {
  return rm(path.join(dataDir, FOLDER), { recursive: true, force: true });
}

export class WarmUp {
  readonly #config: AgentConfig;
  readonly #version: string;
  readonly #logger: Logger;
  readonly #folder: string;
  readonly #nodes: NodeAssembly[] = [];
  readonly #started = new Set<NodeAssembly>();

  constructor(config: AgentConfig, version: string, logger: Logger) {
    this.#config = config;
    this.#version = version;
    this.#logger = logger;
    this.#folder = path.join(config.dataDir, FOLDER);
  }

  /**
   * Resolves when the scratch cluster is gone again. `whyStop` ends it early. It never rejects,
   * because a cold node is still correct.
   */
  async run(whyStop: () => string | null): Promise<void> {
    const begunMs = performance.now();
    const isLate = () => performance.now() - begunMs > WARM_UP_MS_MAX;
    try {
      const why = await this.#load(() => whyStop() ?? (isLate() ? "the time is over" : null));
      const ms = Math.round(performance.now() - begunMs);
      if (why === null) this.#logger.info({ ms }, "warmed-up");
      else this.#logger.info({ ms, why }, "warm-up-ended-early");
    } catch (error) {
      this.#logger.warn({ why: describeError(error) }, "warm-up-failed");
    }
  }

  /** Null if the client has made all its calls; else why it was stopped. */
  async #load(whyStop: () => string | null): Promise<string | null> {
    const client = new Worker(CLIENT, { workerData: this.#folder, execArgv: [] });
    let failure: Error | null = null;
    client.on("error", (error) => {
      failure = error;
    });
    try {
      const [members] = (await once(client, "message")) as [ScratchMembers];
      for (const member of members) await this.#start(member, members);
      client.postMessage(null);
      // A thread that has ended has no id.
      while (client.threadId >= 0) {
        const why = whyStop();
        if (why !== null) return why;
        await sleep(LOOK_EVERY_MS);
      }
      if (failure !== null) throw failure;
      return null;
    } finally {
      await client.terminate();
      await Promise.all(this.#nodes.map((node) => this.#close(node)));
      await removeWarmUpFiles(this.#config.dataDir);
    }
  }

  async #start(member: PeerAddress, members: ScratchMembers): Promise<void> {
    const config = this.#configOf(member, members);
    await makeDirectory(config.dataDir, 0o700);
    const { serverTls, peerTls, authorizer } = await AgentSecurity.open(config);
    const silent = this.#logger.child({}, { level: "silent" });
    const metrics = new AgentMetrics(config, this.#version, silent, "unreported");
    const node = new NodeAssembly(config, {
      serverTls,
      peerTls,
      authorizer,
      anonymousSubject: null,
      telemetry: { notice: () => undefined },
      index: chooseIndex(config.index).maps,
      machine: null,
      watchers: metrics.watchers,
      measured: (disk) => metrics.measured(disk),
      recorder: () => new Recorders([new LastTurns()]),
    });
    this.#nodes.push(node);
    await node.listen();
    node.host.start();
    this.#started.add(node);
  }

  #configOf({ id, address }: PeerAddress, members: ScratchMembers): AgentConfig {
    const { hostname, port } = new URL(`tcp://${address}`);
    const ca = certificateFiles(this.#folder, AUTHORITY_BASE).cert;
    const tls = { ...certificateFiles(this.#folder, id), ca };
    const electionTimeoutMs = Math.min(this.#config.electionTimeoutMs, ELECTION_TIMEOUT_MS_MAX);
    return {
      ...this.#config,
      dataDir: path.join(this.#folder, id),
      nodeName: id,
      givesUpFounding: null,
      address,
      members,
      mayCreate: true,
      listenHost: hostname,
      listenPort: Number(port),
      serverTls: tls,
      peerTls: tls,
      aclModelFile: null,
      aclPolicyFile: null,
      rest: null,
      electionTimeoutMs,
      heartbeatMs: Math.ceil(electionTimeoutMs / 5),
    };
  }

  async #close(node: NodeAssembly): Promise<void> {
    await node.closeDoors(0);
    await (this.#started.has(node) ? node.close() : node.release());
  }
}
