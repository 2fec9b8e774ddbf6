// Cairn's Kafka listener beside Apache Kafka, one after the other. Each has three nodes with mutual
// TLS, and the same Java client sends keyed records of 256 bytes with acks=all. Each reading
// goes to standard error at once, which also shows whether the rates have become steady.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../src/agent/security/certificate-files.ts";
import { certificateFolder } from "../../src/cli/dev/local-cluster.ts";
import { cpuMsOf } from "../cluster-bed.ts";
import { type Row, readable, row, type Size } from "../row.ts";
import {
  apacheBrokers,
  type Brokers,
  cairnBrokers,
  forAll,
  kafkaClasses,
  type Properties,
  REPOSITORY,
  writeProperties,
} from "./brokers.ts";

export const KAFKA_PARTS: readonly string[] = ["cairn", "kafka"];

/** Kafka's rates rise for about four minutes. Cairn needs half the warm-up, mostly for the client. */
const SIZES = {
  quick: { warmUpMs: 0, passes: 1, ms: 500 },
  usual: { warmUpMs: 280_000, passes: 3, ms: 2500 },
  long: { warmUpMs: 600_000, passes: 5, ms: 8000 },
};
/** Those of kafka-server-start.sh. */
const KAFKA_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];
const DEFAULT_ELECTION_TIMEOUT_MS = 1000;
const WITH_FSYNC = "kafka with fsync";
/** A failure may take a minute, so a case is skipped after this many. */
const FAILURES_MAX = 2;

/** A command of Load.java, without its duration. */
type Case = readonly [what: string, command: keyof typeof COMMANDS, topic: string, more?: string];

/** What each command counts, and the latencies that follow the rate in its answer. */
const COMMANDS = {
  produce: ["record", "p99"],
  transact: ["transaction", "p99", "median"],
  consume: ["record"],
} as const;

const WRITES: readonly Case[] = [
  ...[1, 256, 4096].flatMap((inFlight): Case[] => [
    [`produce, ${inFlight} in flight`, "produce", "plain-1", `${inFlight} none`],
    [`produce, ${inFlight} in flight, lz4`, "produce", "lz4-1", `${inFlight} lz4`],
  ]),
  ["produce, 100 partitions", "produce", "plain-100", "4096 none"],
  ["transactions, 1 producer", "transact", "transactions-3", "1"],
  ["transactions, 16 producers", "transact", "transactions-3", "16"],
];
const READS: readonly Case[] = [
  ["consume, 1 partition", "consume", "plain-1"],
  ["consume, 100 partitions", "consume", "plain-100"],
];
const WIDE: readonly Case[] = [["produce, 1,000 partitions", "produce", "plain-1000", "4096 none"]];

type Reading = readonly [what: string, value: number, unit: string];
/** The readings of each system. */
type Results = Map<string, Reading[]>;

export async function runKafkaBench(size: Size, only: readonly string[] | null): Promise<Row[]> {
  const results: Results = new Map();
  for (const part of only ?? KAFKA_PARTS) {
    const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
    await attempt(part, () => runPart(part, folder, size, results));
    rmSync(folder, { recursive: true, force: true });
  }
  return rowsOf(results);
}

/** The medians of the first system, beside those of each other one. */
function rowsOf(results: Results): Row[] {
  const [first = "", ...others] = results.keys();
  const medianOf = (system: string, what: string) => {
    const values = results.get(system)?.flatMap(([name, value]) => (name === what ? value : []));
    return values?.sort((a, b) => a - b)[values.length >> 1];
  };
  const units = new Map(results.get(first)?.map(([what, , unit]) => [what, unit]));
  return [...units].flatMap(([what, unit]) => {
    const value = medianOf(first, what) ?? Number.NaN;
    const beside = others.filter((other) => medianOf(other, what) !== undefined);
    if (beside.length === 0) return row("kafka", what, value, unit);
    return beside.map((other) => row("kafka", what, value, unit, other, medianOf(other, what)));
  });
}

/** Reports a failure and returns false, so that the other cases still run. */
async function attempt(what: string, work: () => Promise<unknown>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    process.stderr.write(`${what}: ${(error as Error).message}\n`);
    process.exitCode = 1;
    return false;
  }
}

async function runPart(part: string, folder: string, size: Size, results: Results): Promise<void> {
  // Kafka uses the certificates that this creates, too.
  const cairn = await cairnBrokers(folder, DEFAULT_ELECTION_TIMEOUT_MS);
  const brokers =
    part === "cairn"
      ? cairn
      : await apacheBrokers(folder, 3, KAFKA_JVM, {
          ...tlsOf(folder, "n1"),
          "listener.security.protocol.map": "BROKER:SSL,CONTROLLER:SSL",
          "ssl.client.auth": "required",
        });
  const client = new JavaClient(folder, brokers);
  try {
    await client.ask("");
    await new Trial(part, brokers, client, size, results).run();
  } finally {
    client.process.kill("SIGKILL");
    await forAll(brokers, "kill");
  }
}

class JavaClient {
  readonly process: ChildProcess;
  readonly #answers: AsyncIterator<string>;

  constructor(folder: string, { addresses }: Brokers) {
    const settings = writeProperties(path.join(folder, "client.properties"), {
      ...tlsOf(folder, clientBase("root")),
      "security.protocol": "SSL",
      "bootstrap.servers": addresses.join(),
      "reconnect.backoff.max.ms": 100,
    });
    const program = [...kafkaClasses(), path.join(REPOSITORY, "bench/kafka/Load.java"), settings];
    const java = spawn("java", program, { stdio: ["pipe", "pipe", "inherit"] });
    // `ask` reports that the client has ended.
    java.stdin.on("error", () => {});
    this.process = java;
    this.#answers = createInterface(java.stdout)[Symbol.asyncIterator]();
  }

  /** Returns the words of the answer. */
  async ask(command: string): Promise<string[]> {
    this.process.stdin?.write(`${command}\n`);
    const { value = "failed: the client has ended" } = await this.#answers.next();
    if (value.startsWith("failed")) throw new Error(`${command} ${value}`);
    return value.split(" ");
  }
}

/** All cases on one system. */
class Trial {
  readonly #system: string;
  readonly #brokers: Brokers;
  readonly #client: JavaClient;
  readonly #size: (typeof SIZES)[Size];
  readonly #results: Results;
  readonly #failed: Case[] = [];

  constructor(system: string, brokers: Brokers, client: JavaClient, size: Size, results: Results) {
    this.#system = system;
    this.#brokers = brokers;
    this.#client = client;
    this.#size = SIZES[size];
    this.#results = results;
  }

  async run(): Promise<void> {
    const [system, client] = [this.#system, this.#client];
    const began = performance.now();
    await forAll(this.#brokers, "start");
    await client.ask("create plain-1 1");
    const startMs = performance.now() - began;
    this.#note(system, ["from the start to the first acknowledgement", startMs, "ms"]);
    for (const topic of ["lz4-1 1", "plain-100 100", "transactions-3 3"])
      await client.ask(`create ${topic}`);
    const warmUpMs = this.#size.warmUpMs / (system === "cairn" ? 2 : 1);
    await attempt(system, () => this.#series(WRITES, READS, warmUpMs));
    // These come last, because idle partitions slow down Kafka's replication.
    await attempt(system, async () => {
      await client.ask("create plain-1000 1000");
      await this.#series(WIDE, [], warmUpMs / 10);
      const megabytes = Math.max(...this.#pids.map(anonymousMegabytes));
      this.#note(system, ["memory of the largest node afterwards", megabytes, "MB"]);
      await client.ask("delete plain-1000");
      // Kafka deletes in the background, which must not delay its failover.
      await sleep(warmUpMs / 15);
    });
    const [leader = ""] = await client.ask("create failover-1 1");
    const [[, , longestMs]] = await Promise.all([
      client.ask("produce failover-1 6000 1 none"),
      sleep(4000).then(() => this.#brokers.kill(leader)),
    ]);
    this.#note(system, ["without an acknowledgement after kill -9", Number(longestMs), "ms"]);
  }

  get #pids(): number[] {
    return this.#brokers.addresses.flatMap((address) => this.#brokers.pidOf(address) ?? []);
  }

  async #series(writes: readonly Case[], reads: readonly Case[], warmUpMs: number): Promise<void> {
    const all = [...writes, ...reads];
    const warmAt = performance.now() + warmUpMs;
    while (performance.now() < warmAt) await this.#pass(null, all);
    for (let pass = 0; pass < this.#size.passes; pass++) await this.#pass(this.#system, all);
    if (this.#system === "cairn") return;
    // The same brokers go on, so they are warm. Their first fsyncs flush all earlier appends.
    await this.#client.ask("fsync true");
    await this.#pass(null, writes, this.#size.ms / 5);
    for (let pass = 0; pass < this.#size.passes; pass++) await this.#pass(WITH_FSYNC, writes);
    await this.#client.ask("fsync false");
  }

  /** `system` is null during a warm-up. */
  async #pass(system: string | null, cases: readonly Case[], ms = this.#size.ms): Promise<void> {
    for (const each of cases) {
      if (this.#failed.filter((failed) => failed === each).length >= FAILURES_MAX) continue;
      const measure = async () => this.#note(system, ...(await this.#measure(each, ms)));
      if (!(await attempt(this.#system, measure))) this.#failed.push(each);
    }
  }

  async #measure([what, command, topic, more = ""]: Case, ms: number): Promise<Reading[]> {
    const [noun, ...latencies] = COMMANDS[command];
    const sides = Object.entries({ nodes: this.#pids, client: [this.#client.process.pid ?? 0] });
    const [began, before] = [performance.now(), sides.map(([, pids]) => cpuMsOf(pids))];
    const [rate, ...times] = await this.#client.ask(`${command} ${topic} ${ms} ${more}`);
    const elapsedMs = performance.now() - began;
    return [
      [what, Number(rate), `${noun}s/s`],
      ...latencies.map((name, at): Reading => [`${what}: ${name}`, Number(times[at]), "ms"]),
      ...sides.map(([side, pids], at): Reading => {
        return [`${what}: ${side}`, (cpuMsOf(pids) - (before[at] ?? 0)) / elapsedMs, "cores"];
      }),
    ];
  }

  #note(system: string | null, ...readings: Reading[]): void {
    if (system !== null)
      this.#results.set(system, [...(this.#results.get(system) ?? []), ...readings]);
    const texts = readings.map(
      ([what, value, unit]) => `${what.split(": ").at(-1)}: ${readable(value)} ${unit}`,
    );
    const seconds = Math.round(performance.now() / 1000);
    process.stderr.write(`${seconds} s, ${system ?? "warm-up"}: ${texts.join(", ")}\n`);
  }
}

function anonymousMegabytes(pid: number): number {
  return Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;
}

/** Java wants a key and its certificate in one file. */
function tlsOf(folder: string, base: string): Properties {
  const certificates = certificateFolder(folder);
  const { key, cert } = certificateFiles(certificates, base);
  const both = path.join(certificates, `${base}.keystore`);
  writeFileSync(both, `${readFileSync(key)}\n${readFileSync(cert)}`, { mode: 0o600 });
  return {
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": both,
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": certificateFiles(certificates, AUTHORITY_BASE).cert,
  };
}
