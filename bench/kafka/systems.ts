// The systems that the benchmark compares, and the Java client that drives them.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../src/agent/security/certificate-files.ts";
import { cpuMsOf } from "../cluster-bed.ts";
import {
  apacheBrokers,
  type Brokers,
  commandOf,
  freeAddresses,
  kafkaClasses,
  nodeBrokers,
  type Properties,
  REPOSITORY,
  writeProperties,
} from "./brokers.ts";
import type { FloorOptions } from "./floor/main.ts";

/** Those of kafka-server-start.sh. */
const KAFKA_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];

export interface Setup {
  readonly nodes: number;
  /** The folder of the certificates for mutual TLS. Null for none. */
  readonly certificates: string | null;
}

export interface Contender {
  /** Its column in the tables. */
  readonly name: string;
  /** "fsync" is Apache Kafka with topics that have `flush.messages=1`. */
  readonly kind: "cairn" | "baseline" | "kafka" | "fsync" | "floor";
  /** The checkout of Cairn or of the baseline. */
  readonly build?: string;
}

export class JavaClient implements Disposable {
  readonly #java: ChildProcess;
  readonly #answers: AsyncIterator<string>;

  constructor() {
    const program = path.join(REPOSITORY, "bench/kafka/Load.java");
    const flags = [
      "-Xms1g",
      "-XX:+UseParallelGC",
      "--enable-native-access=ALL-UNNAMED",
      ...kafkaClasses(),
    ];
    const java = spawn("java", [...flags, program], { stdio: ["pipe", "pipe", "inherit"] });
    // `ask` reports that the client has ended.
    java.stdin.on("error", () => {});
    this.#java = java;
    this.#answers = createInterface(java.stdout)[Symbol.asyncIterator]();
  }

  /** Returns the words of the answer. */
  async ask(line: string): Promise<string[]> {
    this.#java.stdin?.write(`${line}\n`);
    const { value = "failed: the client has ended" } = await this.#answers.next();
    if (value.startsWith("failed")) throw new Error(value);
    return value.split(" ");
  }

  [Symbol.dispose](): void {
    this.#java.kill("SIGKILL");
  }
}

export class System implements Contender {
  readonly name: string;
  readonly kind: Contender["kind"];
  readonly brokers: Brokers;
  readonly folder: string;
  readonly #client: JavaClient;
  readonly #settings: string;

  constructor(who: Contender, brokers: Brokers, client: JavaClient, folder: string, setup: Setup) {
    this.name = who.name;
    this.kind = who.kind;
    this.brokers = brokers;
    this.folder = folder;
    this.#client = client;
    const { certificates } = setup;
    mkdirSync(folder, { recursive: true });
    this.#settings = writeProperties(path.join(folder, "client.properties"), {
      ...(certificates !== null && {
        ...describeTls(certificates, clientBase("root")),
        "security.protocol": "SSL",
      }),
      // The floor's followers serve no clients.
      "bootstrap.servers": brokers.addresses.slice(0, who.kind === "floor" ? 1 : undefined).join(),
      "reconnect.backoff.max.ms": 100,
      // A start is measured to a few milliseconds.
      ...(setup.nodes === 1 && { "retry.backoff.ms": 10, "retry.backoff.max.ms": 10 }),
    });
  }

  /** Sends a command of Load.java. It replaces each @ with the prefix of this system's topics. */
  ask(command: string): Promise<string[]> {
    const prefix = this.kind === "fsync" ? "fsync-" : "";
    return this.#client.ask(`${this.#settings} ${command.replaceAll("@", prefix)}`);
  }

  get #pids(): number[] {
    return this.brokers.addresses.flatMap((address) => this.brokers.pidOf(address) ?? []);
  }

  /** The CPU time of all nodes so far. */
  cpuMs(): number {
    return cpuMsOf(this.#pids);
  }

  /** The anonymous memory of the largest node. */
  mebibytes(): number {
    const texts = this.#pids.map((pid) => readFileSync(`/proc/${pid}/status`, "utf8"));
    return Math.max(...texts.map((text) => Number(/RssAnon:\s*(\d+)/.exec(text)?.[1]) / 1024));
  }
}

/** The nodes of a contender in `folder`, not started yet. */
export function createBrokers(who: Contender, folder: string, setup: Setup): Promise<Brokers> {
  mkdirSync(folder, { recursive: true });
  if (who.build !== undefined) return createAgents(who.build, folder, setup);
  if (who.kind === "floor") return createFloor(folder, setup);
  const { nodes, certificates } = setup;
  return apacheBrokers(folder, nodes, KAFKA_JVM, {
    "transaction.state.log.replication.factor": nodes,
    "transaction.state.log.min.isr": (nodes >> 1) + 1,
    ...(certificates !== null && {
      ...describeTls(certificates, "n1"),
      "listener.security.protocol.map": "BROKER:SSL,CONTROLLER:SSL",
      "ssl.client.auth": "required",
    }),
  });
}

async function createAgents(build: string, folder: string, setup: Setup): Promise<Brokers> {
  const { nodes, certificates } = setup;
  const addresses = await freeAddresses(2 * nodes);
  const peers = addresses.splice(nodes).map((address, nth) => `n${nth + 1}=${address}`);
  return nodeBrokers(addresses, (nth) => [
    ...[commandOf(build), "agent", "--node-name", `n${nth + 1}`, "--peers", peers.join()],
    ...["--data-dir", path.join(folder, `n${nth + 1}`), "--kafka-addr", addresses[nth] as string],
    ...(certificates === null
      ? ["--allow-everyone", "--kafka-plaintext"]
      : ["--certs-dir", certificates]),
    "--log-level=error",
  ]);
}

async function createFloor(folder: string, { nodes, certificates }: Setup): Promise<Brokers> {
  const addresses = await freeAddresses(nodes);
  const ports = addresses.map((address) => Number(address.split(":")[1]));
  const ca = certificates && certificateFiles(certificates, AUTHORITY_BASE).cert;
  const tls = certificates && ca ? { ...certificateFiles(certificates, "n1"), ca } : null;
  return nodeBrokers(addresses, (nth) => {
    const options: FloorOptions = { ports, nth, tls, file: path.join(folder, `n${nth + 1}`) };
    const program = path.join(REPOSITORY, "bench/kafka/floor/main.ts");
    return ["--min-semi-space-size=16", program, JSON.stringify(options)];
  });
}

/** Java wants a key and its certificate in one file. */
function describeTls(certificates: string, base: string): Properties {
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
