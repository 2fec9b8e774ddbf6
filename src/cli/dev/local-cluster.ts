// A cluster of agent processes on this machine, for `cairn dev` and `cairn demo`, with its
// certificates, ports and log files. The members find each other by gossip. No agent outlives this
// process, not even if it is killed: an agent stops when its parent exits.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from "node:fs";
import path from "node:path";
import { findFreePorts } from "../../adapters/sockets/free-ports.ts";
import type { AgentReady } from "../../agent/agent.ts";
import { expiryOf } from "../../agent/security/certificate-expiry.ts";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../agent/security/certificate-files.ts";
import { readCertificates } from "../../client/connection/pem-certificates.ts";
import type { TlsProfile } from "../../client/profile.ts";
import type { SettingChanges } from "../../core/entries/cluster-settings.ts";
import { CommandError } from "../../terminal/exit.ts";
import {
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
  openAuthority,
} from "../security/certificate-authority.ts";

export const LOCAL_HOST = "127.0.0.1";
export const LOCAL_MEMBERS: readonly string[] = ["n1", "n2", "n3"];
export const LOCAL_SUBJECTS: readonly string[] = ["root", "nobody"];

export interface LocalClusterOptions {
  /** For certificates, data and logs. Created if missing. */
  readonly folder: string;
  /** The compiled src/main.ts. */
  readonly mainFile: string;
  /** The Node.js that runs the agents. Default: the one of this process. */
  readonly nodeProgram?: string;
  /** Flags for Node.js itself. */
  readonly nodeFlags?: readonly string[];
  readonly clusterId: string;
  readonly electionTimeoutMs: number;
  /** The plaintext Kafka listener of each member. */
  readonly kafkaBrokers?: readonly string[];
  /** The REST listener of each member, which has TLS. */
  readonly restAddresses?: readonly string[];
  readonly firstSettings?: SettingChanges;
  /** The folder or bucket for offloaded records. */
  readonly offloadTo?: string;
  /** Called when an agent exits unexpectedly. */
  readonly died: (name: string, line: string) => void;
}

interface Member {
  readonly name: string;
  readonly address: string;
  readonly gossipAddress: string;
  readonly logFile: string;
  child: ChildProcess | null;
  /** The agent was asked to stop. */
  ending: boolean;
  exited: Promise<void>;
}

const READY_TIMEOUT_MS = 30_000;
const STOP_TIMEOUT_MS = 10_000;

export class LocalCluster {
  readonly #options: LocalClusterOptions;
  readonly #members = new Map<string, Member>();

  private constructor(options: LocalClusterOptions, ports: readonly number[]) {
    this.#options = options;
    for (const [at, name] of LOCAL_MEMBERS.entries()) {
      this.#members.set(name, {
        name,
        address: `${LOCAL_HOST}:${ports[2 * at]}`,
        gossipAddress: `${LOCAL_HOST}:${ports[2 * at + 1]}`,
        logFile: path.join(options.folder, `${name}.log`),
        child: null,
        ending: false,
        exited: Promise.resolve(),
      });
    }
  }

  /** Chooses ports and creates missing certificates. Starts no agent. */
  static async create(options: LocalClusterOptions): Promise<LocalCluster> {
    mkdirSync(options.folder, { recursive: true, mode: 0o700 });
    await createMissingCertificates(certificateFolder(options.folder));
    return new LocalCluster(options, await findFreePorts(2 * LOCAL_MEMBERS.length));
  }

  get names(): readonly string[] {
    return [...this.#members.keys()];
  }

  addressOf(name: string): string {
    return this.#member(name).address;
  }

  pidOf(name: string): number | null {
    return this.#member(name).child?.pid ?? null;
  }

  profile(): TlsProfile {
    const certificates = certificateFolder(this.#options.folder);
    const addresses = [...this.#members.values()].map(({ name, address }) => [name, address]);
    const subjects = LOCAL_SUBJECTS.map((subject) => {
      return [subject, certificateFiles(certificates, clientBase(subject))] as const;
    });
    return {
      addresses: Object.fromEntries(addresses),
      ca: certificateFiles(certificates, AUTHORITY_BASE).cert,
      subjects: Object.fromEntries(subjects),
      as: LOCAL_SUBJECTS[0] ?? "root",
    };
  }

  /** Starts all members and waits until each serves. */
  async startAll(moreFlags: readonly string[] = []): Promise<AgentReady[]> {
    return Promise.all(this.names.map((name) => this.start(name, moreFlags)));
  }

  /**
   * Starts one member and waits until it serves. Throws a CommandError with the agent's last line.
   */
  async start(name: string, moreFlags: readonly string[] = []): Promise<AgentReady> {
    const member = this.#member(name);
    if (member.child !== null) throw new CommandError(`${name} is already running`);
    const log = openSync(member.logFile, "a");
    const { mainFile, nodeProgram = process.execPath, nodeFlags = [] } = this.#options;
    const child = spawn(
      nodeProgram,
      [...nodeFlags, mainFile, ...this.#flags(member), ...moreFlags],
      {
        stdio: ["ignore", log, log, "ipc"],
        // In a process group of its own, so that Ctrl-C reaches only this process, which stops the
        // agents.
        detached: true,
        env: withoutCairnNames(process.env),
      },
    );
    closeSync(log);
    member.child = child;
    member.ending = false;
    const ready = readiness(name, child, member);
    member.exited = new Promise((resolve) => {
      child.once("error", () => resolve());
      child.once("exit", () => {
        member.child = null;
        resolve();
      });
    });
    const answer = await ready;
    child.once("exit", (code, signal) => {
      if (member.ending) return;
      const failure = `exited with ${code}: ${lastLine(member.logFile)}`;
      const ended = code === 0 ? "was stopped" : failure;
      this.#options.died(name, `${name} ${signal === null ? ended : `was killed by ${signal}`}`);
    });
    return answer;
  }

  /** Sends a signal to one member and waits until it has exited. */
  async end(name: string, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    const member = this.#member(name);
    member.ending = true;
    member.child?.kill(signal);
    await member.exited;
  }

  /** Asks all members to stop, and kills those that do not stop in time. */
  async stopAll(): Promise<void> {
    const timer = setTimeout(() => this.killAll(), STOP_TIMEOUT_MS);
    await Promise.all(this.names.map((name) => this.end(name, "SIGTERM")));
    clearTimeout(timer);
  }

  /** For exits that cannot wait. Synchronous. */
  killAll(): void {
    for (const member of this.#members.values()) {
      member.ending = true;
      member.child?.kill("SIGKILL");
    }
  }

  #member(name: string): Member {
    const member = this.#members.get(name);
    if (member === undefined) throw new CommandError(`no member ${name} in this cluster`);
    return member;
  }

  #flags(member: Member): string[] {
    const contacts = [...this.#members.values()].map(({ gossipAddress }) => gossipAddress);
    const flags: Record<string, string> = {
      "node-name": member.name,
      "data-dir": path.join(this.#options.folder, member.name),
      "certs-dir": certificateFolder(this.#options.folder),
      "cluster-id": this.#options.clusterId,
      "bind-addr": member.gossipAddress,
      "rpc-port": member.address.slice(LOCAL_HOST.length + 1),
      "start-join-addrs": contacts.join(","),
      "bootstrap-expect": String(LOCAL_MEMBERS.length),
      "election-timeout-ms": String(this.#options.electionTimeoutMs),
    };
    for (const [name, value] of Object.entries(this.#options.firstSettings ?? {}))
      if (value !== null) flags[name] = `${value}`;
    if (this.#options.offloadTo !== undefined) flags["offload-to"] = this.#options.offloadTo;
    const { CAIRN_INDEX: index } = process.env;
    if (index !== undefined && index !== "") flags["index"] = index;
    const nth = this.names.indexOf(member.name);
    const rest = this.#options.restAddresses?.[nth];
    if (rest !== undefined) flags["rest-addr"] = rest;
    const broker = this.#options.kafkaBrokers?.[nth];
    const kafka =
      broker === undefined
        ? []
        : ["--kafka-addr", broker, "--kafka-plaintext", "--kafka-auto-create-topics"];
    return [
      "agent",
      ...Object.entries(flags).flatMap(([key, value]) => [`--${key}`, value]),
      ...kafka,
    ];
  }
}

export function certificateFolder(folder: string): string {
  return path.join(folder, "certs");
}

/** The agents get all settings as flags. CAIRN_ variables here are for this process. */
function withoutCairnNames(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const kept = Object.entries(environment).filter(([name]) => !name.startsWith("CAIRN_"));
  return Object.fromEntries(kept);
}

/** Creates missing certificates, and renews those that have expired or soon will. */
export async function createMissingCertificates(folder: string): Promise<void> {
  const isThere = (base: string) => existsSync(certificateFiles(folder, base).key);
  const isGood = (base: string) => isThere(base) && isValid(certificateFiles(folder, base).cert);
  const authority = isThere(AUTHORITY_BASE)
    ? await openAuthority(folder)
    : await createAuthority(folder, "Cairn development CA");
  for (const name of LOCAL_MEMBERS) {
    if (isGood(name)) continue;
    const hosts = [LOCAL_HOST, "localhost"];
    await createNodeCertificate(authority, folder, name, hosts, { renew: true });
  }
  for (const subject of LOCAL_SUBJECTS) {
    if (isGood(clientBase(subject))) continue;
    await createClientCertificate(authority, folder, subject, { renew: true });
  }
}

function isValid(file: string): boolean {
  try {
    const [certificate] = readCertificates(readFileSync(file));
    return certificate !== undefined && expiryOf(certificate, Date.now()).state === "valid";
  } catch {
    return false;
  }
}

function readiness(name: string, child: ChildProcess, member: Member): Promise<AgentReady> {
  return new Promise((resolve, reject) => {
    const fail = (why: string) => {
      clearTimeout(timer);
      reject(new CommandError(`${name} did not start: ${why}`));
    };
    const timer = setTimeout(() => {
      member.ending = true;
      child.kill("SIGKILL");
      fail(`it did not serve within ${READY_TIMEOUT_MS} ms; see ${member.logFile}`);
    }, READY_TIMEOUT_MS);
    child.once("error", (error) => fail(error.message));
    child.once("exit", () => fail(lastLine(member.logFile)));
    child.once("message", (message) => {
      clearTimeout(timer);
      resolve(message as AgentReady);
    });
  });
}

/** The agent's last line. After a fatal error it says why. */
function lastLine(file: string): string {
  try {
    return readFileSync(file, "utf8").trimEnd().split("\n").at(-1) ?? "";
  } catch {
    return `see ${file}`;
  }
}
