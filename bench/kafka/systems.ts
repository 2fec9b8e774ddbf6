// The systems that the benchmark compares, with mutual TLS, and the Java client that drives them.

import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../src/agent/security/certificate-files.ts";
import { certificateFolder } from "../../src/cli/dev/local-cluster.ts";
import { cpuMsOf } from "../cluster-bed.ts";
import {
  apacheBrokers,
  type Brokers,
  kafkaClasses,
  type Properties,
  REPOSITORY,
  writeProperties,
} from "./brokers.ts";
import { Kcat } from "./kcat.ts";
import type { CairnAccess } from "./replays.ts";

/** Those of kafka-server-start.sh. */
const KAFKA_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];

export class JavaClient {
  readonly process: ChildProcess;
  readonly #answers: AsyncIterator<string>;

  constructor() {
    const program = path.join(REPOSITORY, "bench/kafka/Load.java");
    const flags = ["-Xms1g", "-XX:+UseParallelGC", ...kafkaClasses()];
    const java = spawn("java", [...flags, program], { stdio: ["pipe", "pipe", "inherit"] });
    // `answer` reports that the client has ended.
    java.stdin.on("error", () => {});
    this.process = java;
    this.#answers = createInterface(java.stdout)[Symbol.asyncIterator]();
  }

  /** The words of the next line. The first line says that the client is ready. */
  async answer(): Promise<string[]> {
    const { value = "failed: the client has ended" } = await this.#answers.next();
    if (value.startsWith("failed")) throw new Error(value);
    return value.split(" ");
  }
}

export class System {
  readonly name: "Cairn" | "Kafka" | "Baseline";
  readonly brokers: Brokers;
  readonly kcat: Kcat;
  /** Null for Kafka, and where the Java client is enough. */
  readonly cairn: CairnAccess | null;
  /** It has the certificates, and is on the nodes' file system. */
  readonly folder: string;
  readonly #client: JavaClient;
  readonly #settings: string;

  constructor(
    name: System["name"],
    brokers: Brokers,
    client: JavaClient,
    folder: string,
    cairn: CairnAccess | null = null,
  ) {
    this.cairn = cairn;
    this.folder = folder;
    this.name = name;
    this.brokers = brokers;
    this.#client = client;
    this.kcat = new Kcat(brokers.addresses, folder);
    const isAlone = brokers.addresses.length === 1;
    this.#settings = writeProperties(path.join(folder, `${brokers.addresses[0]}.properties`), {
      ...tlsOf(folder, clientBase("root")),
      "security.protocol": "SSL",
      "bootstrap.servers": brokers.addresses.join(),
      "reconnect.backoff.max.ms": 100,
      // A start is measured to a few milliseconds.
      ...(isAlone && { "retry.backoff.ms": 10, "retry.backoff.max.ms": 10 }),
    });
  }

  ask(command: string): Promise<string[]> {
    this.#client.process.stdin?.write(`${this.#settings} ${command}\n`);
    return this.#client.answer();
  }

  get #pids(): number[] {
    return this.brokers.addresses.flatMap((address) => this.brokers.pidOf(address) ?? []);
  }

  /** The CPU time so far, in ms: that of all nodes, and then that of the main thread of each. */
  cpuMs(): number[] {
    const threads = this.#pids.map((pid) => readFileSync(`/proc/${pid}/schedstat`, "utf8"));
    return [cpuMsOf(this.#pids), ...threads.map((text) => Number.parseInt(text, 10) / 1e6)];
  }

  /** The memory of the largest node: anonymous, resident, or resident at its peak. */
  mebibytes(field: "RssAnon" | "VmRSS" | "VmHWM"): number {
    const texts = this.#pids.map((pid) => readFileSync(`/proc/${pid}/status`, "utf8"));
    const line = new RegExp(`${field}:\\s*(\\d+)`);
    return Math.max(...texts.map((text) => Number(line.exec(text)?.[1]) / 1024));
  }
}

/** Apache Kafka in `folder`, with the certificates that Cairn's cluster has created in `shared`. */
export function securedKafka(folder: string, shared: string, count: number): Promise<Brokers> {
  return apacheBrokers(folder, count, KAFKA_JVM, {
    ...tlsOf(shared, "n1"),
    "listener.security.protocol.map": "BROKER:SSL,CONTROLLER:SSL",
    "ssl.client.auth": "required",
  });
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
