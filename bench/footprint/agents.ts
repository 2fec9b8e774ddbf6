// Agents with little memory and mutual TLS. An agent gets its limit from `memory-bytes`, or runs in
// its own cgroup and reads the limit from there.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { certificateFolder, createMissingCertificates } from "../../src/cli/dev/local-cluster.ts";
import { commandOf, freeAddresses } from "../kafka/brokers.ts";

export const MEMORY_BYTES = 256_000_000;
/** The events with which an agent says that it lacks memory. */
const LEADERSHIP = /became-leader|leader-changed|hands-over|disk-hung|commit-stalled/;
const WARNINGS = /limits-exceed-memory|memory-low|overloaded/;

type Launch = readonly [program: string, words: readonly string[]];

export interface Measured {
  readonly output: string;
  /** The peak of the memory that no file backs, in MiB. */
  readonly anonymous: number;
}

/** NaN if the process has ended. */
function mebibytesOf({ pid }: ChildProcess, field: string): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1]) / 1024;
  } catch {
    return Number.NaN;
  }
}

export class SmallAgents {
  readonly folder: string;
  addresses: string[] = [];
  brokers: string[] = [];
  /** The lines that tell why the leader has changed. */
  readonly leadership: string[] = [];
  readonly warnings: string[] = [];
  /** How many scheduled backups the agents have finished. */
  backups = 0;
  readonly #command: string;
  /** The command line of each agent. */
  #launches: Launch[] = [];
  #measured: ChildProcess | null = null;
  readonly #children: ChildProcess[] = [];
  readonly #cgroups: string[] = [];
  readonly #memoryBytes: number;
  readonly #nodeFlags: readonly string[];

  /** `nodeFlags` are for the Node.js of the agents that `start` starts. */
  constructor(
    folder: string,
    build: string,
    memoryBytes: number = MEMORY_BYTES,
    nodeFlags: readonly string[] = [],
  ) {
    this.folder = folder;
    this.#memoryBytes = memoryBytes;
    this.#nodeFlags = nodeFlags;
    this.#command = commandOf(build);
  }

  /** `cgroup` is a directory with the memory controller, in which this process may create cgroups. */
  async start(count: number, cgroup: string | undefined, flags: readonly string[]): Promise<void> {
    const certificates = certificateFolder(this.folder);
    await createMissingCertificates(certificates);
    this.addresses = await freeAddresses(2 * count);
    this.brokers = this.addresses.splice(count);
    const peers = this.addresses.map((address, nth) => `n${nth + 1}=${address}`).join();
    this.#launches = this.brokers.map((broker, nth) => {
      const name = `n${nth + 1}`;
      const words = [
        ...this.#nodeFlags,
        ...[this.#command, "agent", "--node-name", name, "--peers", peers, "--kafka-addr", broker],
        ...["--data-dir", path.join(this.folder, name), "--certs-dir", certificates],
        ...flags,
      ];
      if (cgroup === undefined) words.push(`--memory-bytes=${this.#memoryBytes}`);
      return this.#launchOf(name, cgroup, words);
    });
    await this.restart();
  }

  /** Starts one more agent with these arguments. */
  async add(name: string, cgroup: string | undefined, words: readonly string[]): Promise<void> {
    const limit = cgroup === undefined ? [`--memory-bytes=${this.#memoryBytes}`] : [];
    await this.#spawn(...this.#launchOf(name, cgroup, [this.#command, ...words, ...limit]));
  }

  /** Runs a command with the limit of an agent. Throws if it fails, or if the kernel kills it. */
  async measure(cgroup: string | undefined, words: readonly string[]): Promise<Measured> {
    const launch = this.#launchOf("command", cgroup, [this.#command, ...words]);
    const child = spawn(...launch, { cwd: this.folder, stdio: ["ignore", "pipe", "inherit"] });
    this.#measured = child;
    let anonymous = 0;
    const sample = () => {
      anonymous = Math.max(anonymous, mebibytesOf(child, "RssAnon") || 0);
    };
    const timer = setInterval(sample, 10);
    const [output, [code, signal]] = await Promise.all([text(child.stdout), once(child, "exit")]);
    clearInterval(timer);
    if (code === 0) return { output, anonymous };
    throw new Error(`cairn ${words.join(" ")} has ended with ${code ?? signal}\n${output}`);
  }

  #launchOf(name: string, cgroup: string | undefined, words: readonly string[]): Launch {
    if (cgroup === undefined) return [process.execPath, words];
    const own = this.#limit(path.join(cgroup, `cairn-bench-${process.pid}-${name}`));
    const script = 'echo $$ > "$0/cgroup.procs" && exec "$@"';
    return ["sh", ["-c", script, own, process.execPath, ...words]];
  }

  /** Kills the agents that run, and starts all of them. */
  async restart(): Promise<void> {
    await this.stop("SIGKILL");
    await Promise.all(this.#launches.map((launch) => this.#spawn(...launch)));
  }

  #limit(cgroup: string): string {
    if (this.#cgroups.includes(cgroup)) return cgroup;
    mkdirSync(cgroup);
    this.#cgroups.push(cgroup);
    const files = ["memory.max", "memory.limit_in_bytes"].map((name) => path.join(cgroup, name));
    const file = files.find((each) => existsSync(each));
    if (file === undefined) throw new Error(`${cgroup} has no memory controller`);
    writeFileSync(file, `${this.#memoryBytes}`);
    return cgroup;
  }

  #spawn(program: string, words: readonly string[]): Promise<unknown> {
    const child = spawn(program, words, {
      cwd: this.folder,
      stdio: ["ignore", "pipe", "inherit", "ipc"],
    });
    this.#children.push(child);
    createInterface(child.stdout as NodeJS.ReadableStream).on("line", (line) => {
      if (WARNINGS.test(line)) this.warnings.push(line);
      if (LEADERSHIP.test(line)) this.leadership.push(line);
      if (line.includes('"backup-stored"')) this.backups++;
    });
    return Promise.race([once(child, "message"), once(child, "exit")]);
  }

  /** The agents that were started and not stopped. Some may have ended by themselves. */
  get processes(): readonly ChildProcess[] {
    return this.#children;
  }

  /** The memory of the largest agent. Throws if one has ended. */
  mebibytes(field: "RssAnon" | "VmRSS" | "VmHWM"): number {
    const sizes = this.#children.map((child) => {
      const end = child.exitCode ?? child.signalCode;
      if (end !== null) throw new Error(`an agent has ended with ${end}`);
      return mebibytesOf(child, field) || 0;
    });
    return Math.max(0, ...sizes);
  }

  /** The files with which root logs in. */
  get rootFiles(): { readonly ca: string; readonly cert: string; readonly key: string } {
    const file = (name: string) => path.join(certificateFolder(this.folder), name);
    return { ca: file("ca.pem"), cert: file("root-client.pem"), key: file("root-client-key.pem") };
  }

  /** The flags with which a command reaches the agents. */
  get targetFlags(): string[] {
    const tls = Object.entries(this.rootFiles).map(([name, file]) => `--tls-${name}-file=${file}`);
    return [`--addr=${this.addresses.join()}`, ...tls];
  }

  /** Runs a command of `cairn` against the agents, and returns its output. */
  async run(...words: string[]): Promise<string> {
    const line = [this.#command, ...words, ...this.targetFlags];
    return (await promisify(execFile)(process.execPath, line)).stdout;
  }

  /** Ends the agents that run. */
  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    for (const child of this.#children.splice(0)) if (child.kill(signal)) await once(child, "exit");
  }

  async end(): Promise<void> {
    if (this.#measured?.kill("SIGKILL")) await once(this.#measured, "exit");
    await this.stop("SIGKILL");
    for (const cgroup of this.#cgroups.splice(0)) rmdirSync(cgroup);
  }
}
