// Starts, controls and removes the systems that the cluster benchmark measures: three real agents
// with mTLS on loopback and, if available, three members of etcd, in one folder on one disk. Also
// measures the CPU time of their processes.

import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import type { Client } from "@grpc/grpc-js";
import { projectFile } from "../src/adapters/project-files.ts";
import { EMPTY_MESSAGE, encodeProduceRequest } from "../src/api/proto/log-v1.ts";
import { RPC } from "../src/api/proto/rpcs.ts";
import { certificateFolder, LocalCluster } from "../src/cli/dev/local-cluster.ts";
import { isFault } from "../src/core/base/faults.ts";
import { EtcdCluster, findEtcd } from "./etcd.ts";
import { call, openChannel, type Pems } from "./load.ts";

const MAIN_FILE = fileURLToPath(projectFile("dist/src/main.js"));
/** The default of an agent, so that failover is measured as users get it. */
const ELECTION_TIMEOUT_MS = 1000;
const LEADER_MS_MAX = 20_000;
const STATUS_MS_MAX = 500;
/** How long a member that has caught up after its return is left alone. */
const REVIVED_MS = 1_000;

export const PRODUCE = "/log.v1.Log/Produce";
export const CHECK_TAIL = "/cairn.v1.Log/CheckTail";
const STATUS = "/cairn.v1.Admin/Status";

export type Strike = "SIGKILL" | "SIGSTOP";

/** A cluster whose leader can be killed or stopped. */
export interface Struck {
  leader(): Promise<{ readonly name: string; readonly address: string }>;
  addressesBut(name: string): readonly string[];
  strike(name: string, signal: Strike): void;
  /** Resolves when the member is back and has caught up. */
  revive(name: string, signal: Strike): Promise<void>;
}

export interface Bed {
  readonly folder: string;
  readonly pems: Pems;
  readonly cairn: CairnCluster;
  /** The cluster to compare with, or why there is none. */
  readonly etcd: EtcdCluster | { readonly kind: "none"; readonly why: string };
  readonly etcdVersion: string;
  /** The client library from the same build as the agents. */
  readonly library: Pick<typeof import("../src/exports/cairn.ts"), "connect">;
}

/**
 * Runs `measure` on newly started systems. The agents are those of this build, or of another one.
 */
export async function onBed<Result>(
  hasEtcd: boolean,
  measure: (bed: Bed) => Promise<Result>,
  mainFile = MAIN_FILE,
  nodeFlags: readonly string[] = [],
  agentFlags: readonly string[] = [],
): Promise<Result> {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  const local = await LocalCluster.create({
    folder,
    mainFile,
    nodeFlags,
    clusterId: randomBytes(16).toString("hex"),
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    died: (_, line) => process.stderr.write(`${line}\n`),
  });
  let etcd: Bed["etcd"] = { kind: "none", why: "it was not asked for" };
  const killAll = () => {
    local.killAll();
    if (etcd instanceof EtcdCluster) etcd.killAll();
  };
  process.once("exit", killAll);
  try {
    const certificates = certificateFolder(folder);
    const pems = readPems(certificates);
    await local.startAll(agentFlags);
    const cairn = new CairnCluster(local, pems);
    await cairn.leader();
    const tool = hasEtcd ? findEtcd() : etcd;
    if (tool.kind === "tool") {
      const data = path.join(folder, "etcd");
      etcd = await EtcdCluster.start(tool.program, data, certificates, pems);
    } else etcd = tool;
    const etcdVersion = tool.kind === "tool" ? tool.version : "";
    // Builds keep the library in different places.
    const manifest = new URL("../../package.json", pathToFileURL(mainFile));
    const { exports } = JSON.parse(readFileSync(manifest, "utf8"));
    const library = await import(new URL(exports["."].default, manifest).href);
    return await measure({ folder, pems, cairn, etcd, etcdVersion, library });
  } finally {
    killAll();
    process.off("exit", killAll);
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The authority and the root client's certificate, from the folder of a local cluster. */
export function readPems(certificates: string): Pems {
  const pem = (name: string) => readFileSync(path.join(certificates, name));
  return { ca: pem("ca.pem"), cert: pem("root-client.pem"), key: pem("root-client-key.pem") };
}

export class CairnCluster implements Struck {
  readonly local: LocalCluster;
  readonly #pems: Pems;
  #ending: Promise<void> = Promise.resolve();

  constructor(local: LocalCluster, pems: Pems) {
    this.local = local;
    this.#pems = pems;
  }

  get pids(): readonly number[] {
    return this.local.names.flatMap((name) => this.local.pidOf(name) ?? []);
  }

  pidOf(name: string): number {
    return this.local.pidOf(name) ?? 0;
  }

  addressesBut(name: string): readonly string[] {
    const others = this.local.names.filter((each) => each !== name);
    return others.map((each) => this.local.addressOf(each));
  }

  /** The member that says it leads; waits until there is one. `term` is its term. */
  async leader(): Promise<{ name: string; address: string; term: number }> {
    const until = performance.now() + LEADER_MS_MAX;
    while (performance.now() < until) {
      for (const name of this.local.names) {
        const address = this.local.addressOf(name);
        const status = await this.#status(address);
        if (status?.role === "leader") return { name, address, term: status.term };
      }
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    throw new Error(`the cluster has no leader after ${LEADER_MS_MAX} ms`);
  }

  strike(name: string, signal: Strike): void {
    if (signal === "SIGKILL") this.#ending = this.local.end(name, signal);
    else process.kill(this.pidOf(name), signal);
  }

  async revive(name: string, signal: Strike): Promise<void> {
    await this.#ending;
    if (signal === "SIGKILL") await this.local.start(name);
    else process.kill(this.pidOf(name), "SIGCONT");
    const client = openChannel(this.local.addressOf(name), this.#pems);
    // Linearizable, so it is answered only by a member that has caught up.
    const until = performance.now() + LEADER_MS_MAX;
    while (!(await isAnswered(call(client, CHECK_TAIL, EMPTY_MESSAGE, STATUS_MS_MAX)))) {
      if (performance.now() > until) throw new Error(`${name} does not come back`);
    }
    client.close();
    await new Promise((resolve) => setTimeout(resolve, REVIVED_MS));
  }

  async #status(address: string): Promise<{ role: string; term: number } | null> {
    const client = openChannel(address, this.#pems);
    try {
      const answer = await call(client, STATUS, EMPTY_MESSAGE, STATUS_MS_MAX);
      const status = RPC.Status.response.decode(answer);
      return isFault(status) ? null : status;
    } catch {
      return null;
    } finally {
      client.close();
    }
  }
}

function isAnswered(asked: Promise<unknown>): Promise<boolean> {
  return asked.then(
    () => true,
    () => false,
  );
}

export async function produceOnce(client: Client, timeoutMs: number): Promise<void> {
  await call(client, PRODUCE, encodeProduceRequest(Buffer.alloc(256)), timeoutMs);
}

/** The kernel counts CPU time in ticks; Linux has this many per second wherever Node runs. */
const TICKS_PER_SECOND = 100;

/** User and system time of these processes so far, in ms; 0 if the system does not provide it. */
export function cpuMsOf(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    try {
      // The fields after the name, which may contain anything.
      const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ");
      ticks += Number(fields?.[11] ?? 0) + Number(fields?.[12] ?? 0);
    } catch {
      return 0;
    }
  }
  return (ticks * 1000) / TICKS_PER_SECOND;
}

/** Resident memory of a process in MiB; 0 if the system does not provide it. */
export function residentMiB(pid: number): number {
  try {
    const kib = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
    return Number(kib ?? 0) / 1024;
  } catch {
    return 0;
  }
}
