// The processes of the nodes, with their folders and logs.

import { closeSync, openSync, readFileSync } from "node:fs";
import { cp, readdir, readFile, rm } from "node:fs/promises";
import path from "node:path";
import { repositoryRoot } from "../../mutants/mutant.ts";
import type { Findings } from "../findings.ts";
import type { Build, Setup } from "../options.ts";
import { endsWithin, SECOND, sleep, within } from "../time.ts";
import { addressOf, hostOf, type NodeName, RESTORED } from "./addresses.ts";
import { Disk } from "./disk.ts";
import { execute, type Program, start } from "./programs.ts";

const DIAL_FROM = path.join(repositoryRoot(), "test/suites/chaos/rig/dial-from.cjs");

/** What a node runs. */
export interface Version {
  readonly build: Build;
}

export class Agents {
  readonly members: readonly NodeName[];
  readonly certificates: string;
  /** The folder that serves as the object store. */
  readonly store: string;
  /** A node without an entry runs the current build. */
  readonly versions = new Map<NodeName, Version>();
  readonly disks = new Map<NodeName, Disk>();
  readonly #setup: Setup;
  readonly #findings: Findings;
  readonly #running = new Map<NodeName, Program>();
  #isClosed = false;

  constructor(setup: Setup, findings: Findings) {
    this.#setup = setup;
    this.#findings = findings;
    this.members = setup.nodes === 1 ? ["n1"] : ["n1", "n2", "n3"];
    this.certificates = path.join(setup.folder, "certs");
    this.store = path.join(setup.folder, "store");
  }

  async prepare(): Promise<void> {
    const hosts = [...this.members, RESTORED].map((node) => `${node}=${hostOf(node)}`);
    const cairn = [process.execPath, this.#setup.current.main];
    await execute([...cairn, "certs", "cluster", ...hosts, "--dir", this.certificates]);
    for (const node of this.#setup.disks ? this.members : []) {
      const disk = new Disk(path.join(this.#setup.folder, `disk-${node}`));
      this.disks.set(node, disk);
      await disk.create();
    }
  }

  dataOf(node: NodeName): string {
    return path.join(this.disks.get(node)?.mountPoint ?? this.#setup.folder, node);
  }

  logOf(node: NodeName): string {
    return path.join(this.#setup.folder, `${node}.log`);
  }

  pidOf(node: NodeName): number | null {
    return this.#running.get(node)?.child.pid ?? null;
  }

  start(node: NodeName): void {
    if (this.#running.has(node) || this.#isClosed) return;
    const agent = this.#launch(node, this.logOf(node));
    this.#running.set(node, agent);
    void agent.ended.then((end) => this.#restartIfUnexpected(node, agent, end));
  }

  async stop(nodes: readonly NodeName[], signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    const stops = nodes.map(async (node) => {
      const agent = this.#running.get(node);
      if (agent === undefined) return;
      this.#running.delete(node);
      agent.child.kill(signal);
      if (!(await endsWithin(40 * SECOND, agent.ended))) {
        this.#findings.wrong("does-not-stop", node);
        agent.child.kill("SIGKILL");
      } else if (signal === "SIGTERM" && (await agent.ended) !== 0) {
        this.#findings.wrong("unclean-stop", `${node} ended with ${await agent.ended}`);
      }
    });
    await Promise.all(stops);
  }

  /** Returns once the node can run no more code: each thread has stopped, or is in the kernel. */
  async suspend(node: NodeName): Promise<void> {
    this.#running.get(node)?.child.kill("SIGSTOP");
    const threads = `/proc/${this.pidOf(node)}/task`;
    const hasStopped = async () => {
      const ids = await readdir(threads).catch(() => []);
      const stateOf = (id: string) => readFile(`${threads}/${id}/stat`, "utf8").catch(() => "");
      return (await Promise.all(ids.map(stateOf))).every((stat) => !/\) [RS] /.test(stat));
    };
    if (!(await within(30 * SECOND, hasStopped, 5))) throw new Error(`${node} ignores SIGSTOP`);
  }

  resume(node: NodeName): void {
    this.#running.get(node)?.child.kill("SIGCONT");
  }

  wipe(node: NodeName): Promise<void> {
    return rm(this.dataOf(node), { recursive: true, force: true });
  }

  /** Runs a stopped node until it is ready. Returns its last words if it ends instead. */
  async refusalOf(node: NodeName, isReady: () => Promise<boolean>): Promise<string | null> {
    const log = path.join(this.#setup.folder, `trial-${node}-${Date.now()}.log`);
    const { child, ended } = this.#launch(node, log);
    await within(90 * SECOND, async () => child.exitCode !== null || (await isReady()));
    const refusal = child.exitCode === null ? null : lastWordsIn(log);
    child.kill("SIGKILL");
    await ended;
    return refusal;
  }

  /** Ends the nodes for good, and releases their disks. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const stopped = this.stop([...this.#running.keys()]);
    for (const disk of this.disks.values()) await disk.remove();
    await stopped;
  }

  #launch(node: NodeName, logFile: string): Program {
    const { current, nodes, seed, segmentBytes, electionMs } = this.#setup;
    const { build }: Version = this.versions.get(node) ?? { build: current };
    const peers = node === RESTORED ? [node] : this.members;
    const settings = {
      "node-name": node,
      "data-dir": this.dataOf(node),
      "certs-dir": this.certificates,
      peers: peers.map((peer) => `${peer}=${addressOf(peer, "grpc")}`).join(),
      "kafka-addr": addressOf(node, "kafka"),
      "metrics-addr": addressOf(node, "metrics"),
      "segment-bytes": segmentBytes,
      "election-timeout-ms": electionMs,
      rack: `zone-${node}`,
      "offload-to": this.store,
      // By default, a single node writes on its main thread, so it cannot answer during a write.
      ...(nodes === 1 && seed % 2 === 1 ? { "direct-writes": false } : {}),
    };
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]);
    const agent = [process.execPath, "--require", DIAL_FROM, build.main, "agent"];
    const log = openSync(logFile, "a");
    try {
      const command = [...agent, "--kafka-plaintext", ...flags];
      return start(command, ["ignore", log, log], { CHAOS_HOST: hostOf(node) });
    } finally {
      closeSync(log);
    }
  }

  async #restartIfUnexpected(node: NodeName, agent: Program, end: number | string): Promise<void> {
    const isWanted = () => this.#running.get(node) === agent;
    if (!isWanted()) return;
    this.#findings.wrong("node-stopped", `${node} (${end}): ${lastWordsIn(this.logOf(node))}`);
    if (this.#findings.violations.get("node-stopped") === 1) {
      const copy = path.join(this.#setup.folder, `${node}-stopped`);
      const filter = (file: string) => !path.basename(file).startsWith(".lock");
      await cp(this.dataOf(node), copy, { recursive: true, filter }).catch(() => undefined);
    }
    await sleep(2 * SECOND);
    if (!isWanted()) return;
    this.#running.delete(node);
    this.start(node);
  }
}

function lastWordsIn(log: string): string {
  return readFileSync(log, "utf8").slice(-900).trim();
}
