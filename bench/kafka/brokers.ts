// Real brokers on loopback, Cairn's and Apache Kafka's, for the benchmark and the interop tests.

import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import path from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { projectFile } from "../../src/adapters/project-files.ts";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { LOCAL_HOST, LocalCluster } from "../../src/cli/dev/local-cluster.ts";

export const REPOSITORY: string = path.resolve(fileURLToPath(projectFile(".")));
/** For a JVM that lives only seconds. */
export const SHORT_JVM: readonly string[] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

export type Properties = Readonly<Record<string, string | number | boolean>>;

export interface Brokers {
  readonly addresses: readonly string[];
  start(address: string): Promise<unknown>;
  kill(address: string): Promise<unknown>;
  pidOf(address: string): number | null;
}

export function forAll(brokers: Brokers, action: "start" | "kill"): Promise<unknown> {
  return Promise.all(brokers.addresses.map((address) => brokers[action](address)));
}

/** The folder of a driver, which is built on first use. Throws if its tools are missing. */
export function driverFolder(name: string): string {
  const tools = path.join(REPOSITORY, "scripts/ci-tools");
  return execFileSync(tools, ["kafka", name], { encoding: "utf8" }).trim();
}

/** The arguments of `java` that make Kafka's classes available. */
export function kafkaClasses(driver = "java"): string[] {
  return [
    "-cp",
    `${driverFolder(driver)}/jars/*`,
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
  ];
}

export function readKafkaVersion(): string {
  const jars = readdirSync(path.join(driverFolder("java"), "jars")).join("\n");
  return /^kafka-clients-(.+)\.jar$/m.exec(jars)?.[1] ?? "";
}

export function writeProperties(file: string, properties: Properties): string {
  writeFileSync(
    file,
    Object.entries(properties)
      .map(([key, value]) => `${key}=${value}\n`)
      .join(""),
  );
  return file;
}

export async function freeAddresses(count: number): Promise<string[]> {
  return (await findFreePorts(count)).map((port) => `${LOCAL_HOST}:${port}`);
}

export function commandOf(build: string): string {
  const { bin } = JSON.parse(readFileSync(path.join(build, "package.json"), "utf8"));
  return path.resolve(build, bin.cairn);
}

/** Three agents, not started yet. */
export async function cairnBrokers(
  folder: string,
  electionTimeoutMs: number,
  flags: readonly string[] = [],
): Promise<Brokers & { readonly cluster: LocalCluster }> {
  const cluster = await LocalCluster.create({
    folder,
    mainFile: commandOf(REPOSITORY),
    clusterId: "0123456789abcdef0123456789abcdef",
    electionTimeoutMs,
    died: (_name, line) => process.stderr.write(`${line}\n`),
  });
  const addresses = await freeAddresses(cluster.names.length);
  const nameOf = (address: string) => cluster.names[addresses.indexOf(address)] ?? address;
  return {
    cluster,
    addresses,
    start: (address) => cluster.start(nameOf(address), ["--kafka-addr", address, ...flags]),
    kill: (address) => cluster.end(nameOf(address), "SIGKILL"),
    pidOf: (address) => cluster.pidOf(nameOf(address)),
  };
}

/** Programs of Node.js that send a message when they serve, and end with their parent. */
export function nodeBrokers(
  addresses: readonly string[],
  listArguments: (nth: number) => readonly string[],
): Brokers {
  return spawnedBrokers(addresses, (address) => {
    const words = listArguments(addresses.indexOf(address));
    const child = spawn(process.execPath, words, { stdio: ["ignore", "ignore", "inherit", "ipc"] });
    const started = new Promise((resolve, reject) => {
      child.once("message", resolve);
      child.once("exit", () => reject(new Error(`this has failed: node ${words.join(" ")}`)));
    });
    return { child, started };
  });
}

/** The brokers of this process that run now. */
const children = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

function spawnedBrokers(
  addresses: readonly string[],
  launch: (address: string) => { child: ChildProcess; started: Promise<unknown> },
): Brokers {
  const running = new Map<string, ChildProcess>();
  return {
    addresses,
    start(address) {
      const { child, started } = launch(address);
      running.set(address, child);
      children.add(child);
      child.once("exit", () => children.delete(child) && running.delete(address));
      return started;
    },
    async kill(address) {
      const child = running.get(address);
      if (child?.kill("SIGKILL")) await once(child, "exit");
    },
    pidOf: (address) => running.get(address)?.pid ?? null,
  };
}

/** Nodes that are both broker and controller, formatted but not started yet. */
export async function apacheBrokers(
  folder: string,
  count: number,
  jvmFlags: readonly string[],
  more: Properties,
  driver = "java",
): Promise<Brokers> {
  mkdirSync(folder, { recursive: true });
  const addresses = await freeAddresses(2 * count);
  const controllers = addresses.splice(count);
  const classes = kafkaClasses(driver);
  const fileOf = (address: string) => path.join(folder, `${addresses.indexOf(address)}.properties`);
  const formatted = addresses.map((address, id) => {
    const file = writeProperties(fileOf(address), {
      "process.roles": "broker,controller",
      "node.id": id,
      "controller.quorum.voters": controllers.map((each, nth) => `${nth}@${each}`).join(),
      listeners: `BROKER://${address},CONTROLLER://${controllers[id]}`,
      "listener.security.protocol.map": "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT",
      "inter.broker.listener.name": "BROKER",
      "controller.listener.names": "CONTROLLER",
      "log.dirs": path.join(folder, `n${id}`),
      "min.insync.replicas": (count >> 1) + 1,
      "offsets.topic.replication.factor": count,
      ...more,
    });
    const format = [
      "kafka.tools.StorageTool",
      "format",
      "-t",
      "AAAAAAAAAAAAAAAAAAAAZA",
      "-c",
      file,
    ];
    return promisify(execFile)("java", [...SHORT_JVM, ...classes, ...format]);
  });
  await Promise.all(formatted);
  return spawnedBrokers(addresses, (address) => {
    const logsStart = "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info";
    const words = [...jvmFlags, ...classes, logsStart, "kafka.Kafka", fileOf(address)];
    const child = spawn("java", words, { stdio: ["ignore", "ignore", "pipe"] });
    return { child, started: hasStarted(child.stderr) };
  });
}

/** The client's own attempts to connect would take CPU time from the node that starts. */
export async function untilListening(address: string): Promise<void> {
  const [host, port] = address.split(":");
  for (const until = performance.now() + 120_000; performance.now() < until; await sleep(10)) {
    const socket = connect(Number(port), host);
    const isOpen = await new Promise((resolve) => {
      socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    });
    socket.destroy();
    if (isOpen) return;
  }
  throw new Error(`nothing listens on ${address}`);
}

function hasStarted(log: NodeJS.ReadableStream): Promise<void> {
  let tail = "";
  return new Promise((resolve, reject) => {
    createInterface(log)
      .on("line", (line) => {
        tail = `${tail}\n${line}`.slice(-4000);
        if (line.includes("Kafka Server started")) resolve();
      })
      .on("close", () => reject(new Error(`Kafka did not start:${tail}`)));
  });
}
