// Runs the agents and commands of an earlier build, in a temporary folder.

import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import type { CairnClient, ConnectOptions } from "../../../../src/client/client.ts";

const repository = path.resolve(import.meta.dirname, "../../../..");
/** That of the simulator. */
const CLUSTER_ID = "51a7e0000000000000000000000ca1f7";

/** The environment can lower these constants, so that a little data in a short time has every format. */
const CONSTANTS = {
  ROUND_MS: [/\/(archiving|cleaning)\.js$/, /(?<=const (?:ROUND|PATIENCE) = millis\()[\d_]+/],
  DOUBT_MS: [/\/clocks\.js$/, /(?<=const DOUBT_MS = )[\d_]+/],
  PRODUCERS_MAX: [/\/state\/producers\.js$/, /(?<=const PRODUCERS_MAX = )[\d_]+/],
  RANGES_MAX: [/\/abort-lists\.js$/, /(?<=const RANGES_MAX = )[\d_]+/],
  OBJECT_BYTES_MIN: [/\/uploads\.js$/, /(?<=const OBJECT_BYTES_MIN = )1024 \* 1024/],
} as const;
export type Constants = Partial<Record<keyof typeof CONSTANTS, number>>;

export class OldAgents {
  readonly folder = fs.mkdtempSync(path.join(tmpdir(), "cairn-old-"));
  readonly addresses: readonly string[];
  /** Flags of all agents. */
  readonly flags: string[] = [];
  /** For agents that start from now on. */
  constants: Constants = {};
  environment: Record<string, string> = {};
  readonly #running = new Map<number, ChildProcess>();
  readonly #port: number;
  readonly #hasKafka: boolean;
  #aheadMs = 0;

  /** Uses eight ports from `port` on. */
  constructor(commit: string, port: number, hasKafka: boolean) {
    this.#port = port;
    this.#hasKafka = hasKafka;
    this.addresses = [0, 1, 2, 3].map((place) => `127.0.0.1:${port + place}`);
    const script = path.join(repository, "scripts/released.mjs");
    const main = execFileSync(process.execPath, [script, commit], { encoding: "utf8" });
    this.#copyBuild(path.resolve(main.trim(), "../../.."));
  }

  #copyBuild(checkout: string): void {
    const compiled = this.pathOf("build/dist/src");
    fs.cpSync(path.join(checkout, "dist/src"), compiled, { recursive: true });
    for (const name of ["package.json", "node_modules", "proto"])
      fs.symlinkSync(path.join(checkout, name), this.pathOf(`build/${name}`));
    for (const file of listFiles(compiled).map((name) => path.join(compiled, name)))
      for (const [name, [where, value]] of Object.entries(CONSTANTS)) {
        if (!where.test(file)) continue;
        const code = fs.readFileSync(file, "utf8");
        fs.writeFileSync(file, code.replace(value, `Number(process.env.OLD_${name} ?? $&)`));
      }
  }

  pathOf(name: string): string {
    return path.join(this.folder, name);
  }

  get kafkaAddress(): string {
    return `127.0.0.1:${this.#port + 4}`;
  }

  /** Sets the wall clock of the processes that start from now on. */
  setClock(nowMs: number): void {
    this.#aheadMs = nowMs - Date.now();
  }

  get #options() {
    const constants = Object.entries(this.constants).map(([name, n]) => [`OLD_${name}`, `${n}`]);
    const env = {
      PATH: process.env["PATH"],
      NODE_OPTIONS: `--require ${path.join(repository, "test/suites/old-data/shifted-clock.cjs")}`,
      CLOCK_AHEAD_MS: `${this.#aheadMs}`,
      ...Object.fromEntries(constants),
      ...this.environment,
    };
    return { cwd: this.folder, env };
  }

  async run(words: string, input = ""): Promise<void> {
    const args = ["build/dist/src/main.js", ...words.split(" ")];
    const running = promisify(execFile)(process.execPath, args, this.#options);
    running.child.stdin?.end(input);
    await running;
  }

  /** Runs a command that talks to n0. */
  ask(words: string): Promise<void> {
    return this.run(`${words} --certs-dir certs --addr ${this.addresses[0]}`);
  }

  /** Call it before the clock is set, because TLS reads the real one. */
  async makeCertificates(): Promise<void> {
    await this.run("certs init --dir certs");
    await this.run("certs client root --dir certs --days 3000");
    for (const place of this.addresses.keys())
      await this.run(`certs node n${place} --dir certs --host 127.0.0.1 --days 3000`);
  }

  /** n3 is no founder. */
  start(...places: number[]): void {
    const peers = this.addresses.map((address, place) => `n${place}=${address}`);
    for (const place of places) {
      const args = [
        ...["build/dist/src/main.js", "agent", `--node-name=n${place}`, `--data-dir=n${place}`],
        ...[`--cluster-id=${CLUSTER_ID}`, "--certs-dir=certs", "--segment-bytes=65536"],
        `--peers=${place < 3 ? peers.slice(0, 3) : peers}`,
        ...(this.#hasKafka ? [`--kafka-addr=127.0.0.1:${this.#port + 4 + place}`] : []),
        ...["--election-timeout-ms=2000", ...this.flags],
      ];
      const log = fs.openSync(this.pathOf(`n${place}.log`), "a");
      const child = spawn(process.execPath, args, { ...this.#options, stdio: [0, log, log] });
      this.#running.set(place, child);
    }
  }

  async stop(place: number, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    const child = this.#running.get(place);
    this.#running.delete(place);
    if (child?.kill(signal) === true) await once(child, "exit");
  }

  async stopAll(signal?: NodeJS.Signals): Promise<void> {
    await Promise.all([...this.#running.keys()].map((place) => this.stop(place, signal)));
  }

  get ca(): Buffer {
    return fs.readFileSync(this.pathOf("certs/ca.pem"));
  }

  /** The old build's own client. */
  async connect(options: Partial<ConnectOptions> = {}): Promise<CairnClient> {
    const { connect } = await import(this.pathOf("build/dist/src/client/client.js"));
    const pem = (name: string) => fs.readFileSync(this.pathOf(`certs/${name}.pem`));
    const credentials = { ca: this.ca, cert: pem("root-client"), key: pem("root-client-key") };
    const addresses = this.addresses.slice(0, 1);
    return connect({ addresses, credentials, timeoutMs: 60_000, ...options });
  }

  /** Starts the founders, and lets n0 lead. */
  async startFounders(): Promise<CairnClient> {
    this.start(0, 1, 2);
    const client = await this.connect();
    await waitUntil("n0 leads", async () => {
      await client.transferLeadership({ to: "n0" }).catch(() => undefined);
      return (await client.status().catch(() => null))?.role === "leader";
    });
    return client;
  }

  /** The files below a folder, without those that say nothing about the data. */
  read(folder: string): Record<string, Uint8Array> {
    const root = this.pathOf(folder);
    const names = fs.existsSync(root) ? listFiles(root) : [];
    const kept = names.filter((name) => !/^(\.|reserve$)/.test(name));
    return Object.fromEntries(kept.map((name) => [name, fs.readFileSync(`${root}/${name}`)]));
  }

  /** Keeps the first file of each store of n0 in `history`, before it is trimmed or rewritten. */
  keepHistory(): void {
    fs.mkdirSync(this.pathOf("history"));
    fs.mkdirSync(this.pathOf("n0"), { mode: 0o700 });
    const link = (_: string, name: string | null) => {
      if (name?.endsWith(".store"))
        fs.link(this.pathOf(`n0/${name}`), this.pathOf(`history/${name}`), () => undefined);
    };
    fs.watch(this.pathOf("n0"), link).unref();
  }
}

export async function waitUntil(what: string, holds: () => unknown): Promise<void> {
  for (let tries = 0; !(await holds()); tries++) {
    if (tries > 300) throw new Error(`waited in vain until ${what}`);
    await sleep(200);
  }
}

function listFiles(root: string): string[] {
  const names = fs.readdirSync(root, { recursive: true, encoding: "utf8" }).sort();
  return names.filter((name) =>
    fs.statSync(`${root}/${name}`, { throwIfNoEntry: false })?.isFile(),
  );
}
