// Three real agents as a small team runs them: with TLS, passwords for Kafka's clients, REST, backups
// and offloading. Every connection, even one between members, leads through the NAT. The world lives
// on a shifted clock or in real time; only `rest` differs between the two.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../../src/client/client.ts";
import { BUCKET } from "../../../backup/s3-server.ts";
import { until } from "../../../until.ts";
import { jsonLines, mainFile, Running } from "../../e2e/program.ts";
import { Bucket } from "./bucket.ts";
import { MINUTE, SECOND, type ShiftedClock } from "./clock.ts";
import { Nat } from "./nat.ts";

export const BACKUPS = `${BUCKET}/backups`;
export const BACKUP_EVERY_MS = 5 * MINUTE;
export const LOGIN = { username: "root", password: "a long secret" };

/** A rest begins and ends with jumps of a minute, so that short timers fire in their order. */
const FINE_STEPS = 5;

export interface WorldOptions {
  readonly folder: string;
  /** Null for real time. */
  readonly clock: ShiftedClock | null;
  /** The longest jump. A node counts at most an hour of it towards the expiry of producers. */
  readonly stepMs?: (restMs: number) => number;
  /** Further flags of the agents. */
  readonly flags?: string;
}

interface Member {
  readonly name: string;
  /** Through the NAT. */
  readonly address: string;
  readonly broker: string;
  readonly rest: string;
  readonly probes: string;
  readonly flags: string;
  /** The last one is running, unless it was killed. */
  readonly runs: Running[];
}

export class World {
  readonly folder: string;
  readonly clock: ShiftedClock | null;
  readonly members: Member[] = [];
  readonly nat = new Nat(() => this.nowMs());
  readonly bucket = new Bucket(() => this.nowMs());
  readonly #options: WorldOptions;
  #env: Record<string, string> = {};

  constructor(options: WorldOptions) {
    this.#options = options;
    this.folder = options.folder;
    this.clock = options.clock;
  }

  async begin(): Promise<void> {
    const { clock } = this;
    const bucket = await this.nat.forward(await this.bucket.listen());
    this.#env = { ...Bucket.environment(bucket), ...clock?.env };
    clock?.waitsFor(() => this.bucket.isBusy || this.nat.hasHandshakes);
    await Promise.all([
      this.run("certs cluster n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1"),
      this.run(`users add ${LOGIN.username}`, `${LOGIN.password}\n`),
    ]);
    for (const name of ["n1", "n2", "n3"]) this.members.push(await this.#member(name));
    const addresses = Object.fromEntries(this.members.map(({ name, address }) => [name, address]));
    const root = { cert: "certs/root-client.pem", key: "certs/root-client-key.pem" };
    const profile = { addresses, ca: "certs/ca.pem", subjects: { root }, as: "root" };
    writeFileSync(path.join(this.folder, "profile.yaml"), JSON.stringify(profile));
    await this.startMissing();
    await this.withClient((client) => until(async () => (await client.status()).featureLevel >= 5));
  }

  nowMs(): number {
    return this.clock?.nowMs() ?? Date.now();
  }

  /** Starts a program that has the world's time, and whose input stays open. */
  start(file: string, args: readonly string[]): Running {
    return new Running(file, args, { cwd: this.folder, env: this.#env, openInput: "" });
  }

  cairn(line: string): Running {
    return this.start(process.execPath, [mainFile, ...line.split(/\s+/)]);
  }

  /** The output of a command that must succeed. */
  async run(line: string, input = ""): Promise<string> {
    const command = this.cairn(line);
    command.child.stdin?.end(input);
    const { code, stdout, stderr } = await command.ended;
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  }

  /** Gives `use` a new client, which has never rested. */
  async withClient<Result>(use: (client: CairnClient) => Promise<Result>): Promise<Result> {
    const client = connect({ profile: path.join(this.folder, "profile.yaml") });
    return use(client).finally(() => client.close());
  }

  credentials() {
    const pem = (name: string) => readFileSync(path.join(this.folder, "certs", `${name}.pem`));
    return { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
  }

  /** Lets that time pass. */
  async rest(ms: number): Promise<void> {
    const { clock, stepMs = () => MINUTE } = this.#options;
    const [beginMs, endMs] = [this.nowMs(), this.nowMs() + ms];
    const fineMs = FINE_STEPS * MINUTE;
    for (let nowMs = beginMs; nowMs < endMs; nowMs = this.nowMs()) {
      const coarseMs = nowMs < beginMs + fineMs ? 0 : Math.min(stepMs(ms), endMs - fineMs - nowMs);
      if (clock === null) await sleep(SECOND);
      else await clock.jump(Math.max(coarseMs, MINUTE)).then(() => this.#ready());
      this.nat.forgetIdle();
    }
  }

  async killLeader(): Promise<void> {
    const leader = await this.withClient((client) =>
      until(async () => (await client.status()).leader || null),
    );
    const agent = this.members.find(({ name }) => name === leader)?.runs.at(-1);
    expect(agent?.child.kill("SIGKILL")).toBe(true);
    await agent?.ended;
  }

  /** Starts the members that were killed, or have never run. */
  async startMissing(): Promise<void> {
    const peers = this.members.map(({ name, address }) => `${name}=${address}`).join(",");
    for (const { flags, runs } of this.members) {
      if (runs.length > 0 && !runs.at(-1)?.child.killed) continue;
      runs.push(this.cairn(`agent --peers ${peers} ${flags} ${this.#options.flags ?? ""}`.trim()));
    }
    await this.#ready();
  }

  /** How often the agents have logged each warning and error. */
  warnings(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { output } of this.members.flatMap(({ runs }) => runs)) {
      const lines = output.match(/^{"level":"(warn|error)".*}$/gm) ?? [];
      for (const { msg } of jsonLines(lines.join("\n"))) counts[msg] = (counts[msg] ?? 0) + 1;
    }
    return counts;
  }

  close(): void {
    this.nat.close();
    this.bucket.close();
    this.clock?.close();
  }

  async #member(name: string): Promise<Member> {
    const [rpc = 0, kafka = 0, rest = 0, probes = 0] = await findFreePorts(4);
    const broker = await this.nat.forward(kafka);
    const flags = `--node-name ${name} --data-dir ${name} --certs-dir certs --rpc-port ${rpc}
      --rest-addr 127.0.0.1:${rest} --metrics-addr 127.0.0.1:${probes} --kafka-users-file users.txt
      --password-login
      --kafka-listeners SASL_SSL://127.0.0.1:${kafka} --kafka-advertised-listeners SASL_SSL://${broker}
      --backup-to ${BACKUPS} --backup-every ${BACKUP_EVERY_MS}ms --backup-keep 2d
      --offload-to ${BUCKET}/records --segment-bytes 1M`;
    return {
      name,
      address: await this.nat.forward(rpc),
      broker,
      rest: await this.nat.forward(rest),
      probes: `http://127.0.0.1:${probes}`,
      flags,
      runs: [],
    };
  }

  /** Waits until all members know a leader. To a cluster, each jump is a stall of all members. */
  async #ready(): Promise<void> {
    for (const { probes, runs } of this.members) {
      await until(async () => {
        const agent = runs.at(-1);
        if (agent?.child.exitCode !== null) throw new Error(`an agent ended: ${agent?.output}`);
        const reply = await fetch(`${probes}/readyz`, { method: "HEAD" }).catch(() => null);
        return reply?.ok ?? false;
      });
    }
  }
}
