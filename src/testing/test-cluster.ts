// A real cluster inside a test's process, on free ports of loopback and in a temporary folder.

import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findFreePorts } from "../adapters/sockets/free-ports.ts";
import { type AgentConfig, loadAgentConfig } from "../agent/config/config.ts";
import type { NodeAssembly } from "../agent/node-assembly.ts";
import { type CairnClient, connect } from "../client/client.ts";
import type { Notice } from "../core/base/notice.ts";
import { type ClusterSettingName, parseSettings } from "../core/entries/cluster-settings.ts";
import { checkRealTime, fakeTimersError, watchRealTime } from "../embedded/real-time.ts";
import { KafkaProxy } from "./proxy/kafka-proxy.ts";
import { killNode, startNode } from "./test-node.ts";

export interface ClusterOptions {
  /** 1 to 7. They are named n1, n2 and so on. Default: 1. */
  readonly nodes?: number;
  /** The topics to create, each with its number of partitions. */
  readonly topics?: Readonly<Record<string, number>>;
  /** Settings of the cluster, such as `{ "topic-partitions": 3 }`. */
  readonly settings?: Readonly<Partial<Record<ClusterSettingName, number | string>>>;
  /** Serves Kafka clients at `kafkaBrokers`, and creates their topics on first use. Default: true. */
  readonly kafka?: boolean;
  /** The minimum time without a leader before an election. Default: 300. */
  readonly electionTimeoutMs?: number;
  /** Receives what the nodes would log. */
  readonly onNotice?: (notice: Notice, node: string) => void;
}

const OPTIONS = ["nodes", "topics", "settings", "kafka", "electionTimeoutMs", "onNotice"];
const NODES_MAX = 7;
const LEADER_WAIT_MS = 30_000;
const POLL_MS = 5;
const TIMERS_POLL_MS = 200;
/** Tests in other processes may take a port between the search and the start. */
const ATTEMPTS = 5;

/** Resolves when the cluster has a leader and its topics. */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  checkOptions(options);
  checkRealTime("startCluster");
  for (let attempt = 1; ; attempt++) {
    const ports = await findFreePorts((options.nodes ?? 1) * (options.kafka === false ? 1 : 2));
    const cluster = new TestCluster(await mkdtemp(path.join(tmpdir(), "cairn-")), ports, options);
    try {
      for (const name of cluster.names) await cluster.restart(name);
      await cluster.leader();
      for (const [name, partitions] of Object.entries(options.topics ?? {})) {
        await cluster.client.createTopic(name, { partitions });
      }
      return cluster;
    } catch (error) {
      await cluster.stop();
      const { cause } = error as { cause?: NodeJS.ErrnoException };
      if (cause?.code !== "EADDRINUSE" || attempt === ATTEMPTS) throw error;
    }
  }
}

function checkOptions(options: ClusterOptions): void {
  const unknown = Object.keys(options).find((key) => !OPTIONS.includes(key));
  if (unknown !== undefined) {
    throw new TypeError(`startCluster: ${unknown} is none of the options ${OPTIONS.join(", ")}`);
  }
  const settings = parseSettings(options.settings ?? {});
  if (typeof settings === "string") throw new TypeError(`startCluster: settings: ${settings}`);
  const { nodes = 1 } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX) {
    throw new RangeError(`startCluster: nodes: expected 1 to ${NODES_MAX}, got ${nodes}`);
  }
}

export class TestCluster {
  readonly names: readonly string[];
  /** For `connect({ addresses })`. No credentials are needed. */
  readonly addresses: readonly string[];
  /** Plaintext listeners, in the order of `names`; empty with `kafka: false`. */
  readonly kafkaBrokers: string[];
  /** Closed with the cluster. */
  readonly client: CairnClient;
  /** Has a data directory for each node, and `objects` for offloaded records. It is removed with the cluster. */
  readonly directory: string;
  readonly #options: ClusterOptions;
  readonly #id = randomUUID();
  readonly #running = new Map<string, NodeAssembly>();
  readonly #isolated = new Set<string>();
  readonly #proxies: KafkaProxy[] = [];
  /** Starts and kills run one after another, so that no two nodes share a directory. */
  #last: Promise<unknown> = Promise.resolve();
  readonly #hasFakeTimers = watchRealTime();
  readonly #stopWatching: () => void;
  #isStopped = false;

  constructor(directory: string, ports: readonly number[], options: ClusterOptions) {
    this.directory = directory;
    this.#options = options;
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    this.kafkaBrokers = addresses.splice(options.nodes ?? 1);
    this.addresses = addresses;
    this.names = this.addresses.map((_, nth) => `n${nth + 1}`);
    this.client = connect({ addresses: this.addresses });
    const poll = setInterval(() => this.#checkTimers(), TIMERS_POLL_MS).unref();
    this.#stopWatching = clearInterval.bind(null, poll);
  }

  /** Waits until a node that is not isolated leads, and returns its name. */
  async leader(): Promise<string> {
    for (let waitedMs = 0; waitedMs < LEADER_WAIT_MS && !this.#isStopped; waitedMs += POLL_MS) {
      const reachable = [...this.#running].filter(([name]) => !this.#isolated.has(name));
      const statuses = reachable.map(([, node]) => node.host.status());
      const newest = Math.max(...statuses.map(({ term }) => term));
      const leader = statuses.find(({ role, term }) => role === "leader" && term === newest);
      if (leader !== undefined) return leader.name;
      await sleep(POLL_MS);
    }
    const counts = `${this.#running.size} of ${this.names.length} nodes run`;
    throw new Error(`there is no leader: ${counts}, and ${this.#isolated.size} are isolated`);
  }

  /** Ends a node as `kill -9` would. Its data stays. */
  async kill(name: string): Promise<void> {
    this.#check(name);
    await this.#inTurn(() => this.#kill(name));
  }

  /** Starts a node with its data and its address. If it runs, it is killed first. */
  async restart(name: string): Promise<void> {
    this.#check(name);
    const telemetry = { notice: (notice: Notice) => this.#options.onNotice?.(notice, name) };
    await this.#inTurn(async () => {
      await this.#kill(name);
      const isIsolated = () => this.#isolated.has(name);
      const checkTimers = () => this.#checkTimers();
      const node = await startNode(this.#configOf(name), telemetry, isIsolated, checkTimers);
      this.#running.set(name, node);
    });
  }

  /** Drops everything between this node and the others. Clients still reach it. */
  isolate(name: string): void {
    this.#check(name);
    this.#isolated.add(name);
  }

  /** Ends all isolation. Nodes that were killed stay down. */
  heal(): void {
    this.#isolated.clear();
  }

  /** Starts a proxy for one Kafka client, in which a test can hold or lose its messages. */
  async proxy(): Promise<KafkaProxy> {
    if (this.kafkaBrokers.length === 0) throw new Error("proxy: the cluster has `kafka: false`");
    const proxy = await KafkaProxy.start(this.kafkaBrokers);
    if (this.#isStopped) {
      proxy.close();
      throw new Error("the cluster was stopped");
    }
    this.#proxies.push(proxy);
    return proxy;
  }

  /** Ends the client and the nodes, and removes their data. May be called repeatedly. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopWatching();
    this.client.destroy();
    for (const proxy of this.#proxies.splice(0)) proxy.close();
    return this.#inTurn(async () => {
      await Promise.all(this.names.map((name) => this.#kill(name)));
      rmSync(this.directory, { recursive: true, force: true });
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Throws an uncaught error, as no call is to blame. The stop ends the calls that would hang. */
  #checkTimers(): void {
    if (!this.#hasFakeTimers()) return;
    void this.stop();
    throw fakeTimersError("the test cluster has stopped");
  }

  #check(name: string): void {
    if (this.#isStopped) throw new Error("the cluster was stopped");
    if (this.names.includes(name)) return;
    throw new RangeError(`${name} is none of the nodes ${this.names.join(", ")}`);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }

  async #kill(name: string): Promise<void> {
    const node = this.#running.get(name);
    this.#running.delete(name);
    if (node !== undefined) await killNode(node);
  }

  #configOf(name: string): AgentConfig {
    const broker = this.kafkaBrokers[this.names.indexOf(name)];
    const settings = {
      ...this.#options.settings,
      "node-name": name,
      "data-dir": path.join(this.directory, name),
      "offload-to": path.join(this.directory, "objects"),
      "cluster-id": this.#id,
      "bootstrap-wait-ms": 0,
      // A test then behaves the same with and without the addon.
      index: "file",
      "election-timeout-ms": this.#options.electionTimeoutMs ?? 300,
      peers: Object.fromEntries(this.names.map((peer, nth) => [peer, this.addresses[nth]])),
      ...(broker && {
        "kafka-addr": broker,
        "kafka-plaintext": true,
        "kafka-auto-create-topics": true,
      }),
    };
    return loadAgentConfig(settings, {}, { originOf: () => "startCluster", securesLinks: true });
  }
}
