// Cairn's Kafka listener beside Apache Kafka, one after the other. Each has three nodes with mutual
// TLS, and the same Java client sends keyed records of 256 bytes with acks=all.

import { spawn } from "node:child_process";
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
import { type Row, row, type Size } from "../row.ts";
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

export const KAFKA_PARTS: readonly string[] = ["cairn", "kafka", "kafka-fsync"];

/** Kafka's rates rise for about four minutes, so only the last three passes count. */
const SIZES = {
  quick: { passes: 1, ms: 1500 },
  usual: { passes: 9, ms: 4000 },
  long: { passes: 12, ms: 8000 },
};
const PASSES_COUNTED = 3;
/** Those of kafka-server-start.sh. */
const KAFKA_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];
const DEFAULT_ELECTION_TIMEOUT_MS = 1000;

class Readings extends Map<string, { readonly unit: string; readonly values: number[] }> {
  add(what: string, value: number | string | undefined, unit: string): void {
    this.set(what, { unit, values: [...(this.get(what)?.values ?? []), Number(value)] });
  }

  medianOf(what: string): number {
    const last = (this.get(what)?.values ?? []).slice(-PASSES_COUNTED).sort((a, b) => a - b);
    return last[last.length >> 1] ?? Number.NaN;
  }
}

/** Sends a command to Load.java, and returns the words of its answer. */
type Ask = (...words: (string | number)[]) => Promise<string[]>;

export async function runKafkaBench(size: Size, only: readonly string[] | null): Promise<Row[]> {
  const results: [string, Readings][] = [];
  for (const part of only ?? KAFKA_PARTS) {
    const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
    try {
      results.push([part, await runPart(part, folder, size)]);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }
  const first = results.shift()?.[1] ?? new Readings();
  return (results.length > 0 ? results : [[null, null] as const]).flatMap(([name, other]) =>
    [...first].map(([what, { unit }]) =>
      row("kafka", what, first.medianOf(what), unit, name, other?.medianOf(what)),
    ),
  );
}

async function runPart(part: string, folder: string, size: Size): Promise<Readings> {
  // Kafka uses the certificates that this creates, too.
  const cairn = await cairnBrokers(folder, DEFAULT_ELECTION_TIMEOUT_MS);
  const brokers =
    part === "cairn"
      ? cairn
      : await apacheBrokers(folder, 3, KAFKA_JVM, {
          ...tlsOf(folder, "n1"),
          "listener.security.protocol.map": "BROKER:SSL,CONTROLLER:SSL",
          "ssl.client.auth": "required",
          ...(part === "kafka-fsync" ? { "log.flush.interval.messages": 1 } : {}),
        });
  const settings = writeProperties(path.join(folder, "client.properties"), {
    ...tlsOf(folder, clientBase("root")),
    "security.protocol": "SSL",
    "bootstrap.servers": brokers.addresses.join(),
    "reconnect.backoff.max.ms": 100,
  });
  const program = [...kafkaClasses(), path.join(REPOSITORY, "bench/kafka/Load.java"), settings];
  const load = spawn("java", program, { stdio: ["pipe", "pipe", "inherit"] });
  const answers = createInterface(load.stdout)[Symbol.asyncIterator]();
  const ask: Ask = async (...words) => {
    load.stdin.write(`${words.join(" ")}\n`);
    const { done, value } = await answers.next();
    if (done) throw new Error(`${part}: the Java client failed in "${words.join(" ")}"`);
    return value.split(" ");
  };
  try {
    await ask();
    return await measure(brokers, ask, size);
  } finally {
    load.kill("SIGKILL");
    await forAll(brokers, "kill");
  }
}

async function measure(brokers: Brokers, ask: Ask, size: Size): Promise<Readings> {
  const { passes, ms } = SIZES[size];
  const readings = new Readings();
  const began = performance.now();
  await forAll(brokers, "start");
  await ask("create", "plain-1", 1);
  readings.add("from the start to the first acknowledgement", performance.now() - began, "ms");
  await ask("create", "lz4-1", 1);
  await ask("create", "plain-100", 100);

  const produce = async (what: string, topic: string, inFlight: number, codec = "none") => {
    const [rate, p99] = await ask("produce", topic, ms, inFlight, codec);
    readings.add(`produce, ${what}`, rate, "records/s");
    readings.add(`produce, ${what}: p99`, p99, "ms");
  };
  for (let pass = 0; pass < passes; pass++) {
    for (const inFlight of [1, 256, 4096]) {
      await produce(`${inFlight} in flight`, "plain-1", inFlight);
      await produce(`${inFlight} in flight, lz4`, "lz4-1", inFlight, "lz4");
    }
    await produce("100 partitions", "plain-100", 4096);
    readings.add("consume, 1 partition", (await ask("consume", "plain-1", ms))[0], "records/s");
    readings.add(
      "consume, 100 partitions",
      (await ask("consume", "plain-100", ms))[0],
      "records/s",
    );
  }
  // These come last, because idle partitions slow down Kafka's replication.
  await ask("create", "plain-1000", 1000);
  for (let pass = 0; pass < passes; pass++) await produce("1,000 partitions", "plain-1000", 4096);
  const memory = brokers.addresses.map((address) => anonymousMegabytes(brokers.pidOf(address)));
  readings.add("memory of the largest node afterwards", Math.max(...memory), "MB");
  await ask("delete", "plain-1000");
  // Kafka deletes in the background, which must not delay its failover.
  await sleep(5 * ms);

  const [leader = ""] = await ask("create", "failover-1", 1);
  const [[, , longestMs]] = await Promise.all([
    ask("produce", "failover-1", 6000, 1, "none"),
    sleep(4000).then(() => brokers.kill(leader)),
  ]);
  readings.add("without an acknowledgement after kill -9", longestMs, "ms");
  return readings;
}

function anonymousMegabytes(pid: number | null): number {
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
