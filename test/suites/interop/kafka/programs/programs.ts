// Runs the programs that are built on Kafka. kcat writes their input and reads their output, so no
// result depends on Cairn's own reading of the protocol.

import { machine } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, onTestFailed, onTestFinished, vi } from "vitest";
import { kafkaClasses, SHORT_JVM } from "../../../../../bench/kafka/brokers.ts";
import { Running, type RunOptions } from "../../../e2e/program.ts";
import { requireDriver, useCluster } from "../cluster.ts";

/** Where scripts/ci-tools unpacks Debian's packages. */
let usr = "";

/** A cluster, for tests that need these drivers besides kcat. */
export function usePrograms(...drivers: string[]) {
  vi.setConfig({ testTimeout: 600_000 });
  beforeEach(({ skip }) => {
    for (const name of drivers) requireDriver(name, skip);
    usr = path.join(requireDriver("kcat", skip), "../../../root/usr");
  }, 600_000);
  // Starting JVMs take all cores for seconds. Small segments bring checkpoints and compaction.
  return useCluster(2000, "--segment-bytes", "262144");
}

/** It ends with the test, and its output is shown if that fails. */
export function run(file: string, words: readonly string[], options: RunOptions = {}): Running {
  const running = new Running(file, words, options);
  onTestFinished(() => void running.child.kill("SIGKILL"));
  onTestFailed(() => console.error(running.output.replace(/^\tat .*\n/gm, "").slice(-6000)));
  return running;
}

export function java(name: string, ...words: string[]): Running {
  return run("java", [
    ...SHORT_JVM,
    "-Xmx384m",
    ...kafkaClasses(),
    `org.apache.kafka.${name}`,
    ...words,
  ]);
}

export async function crash(running: Running): Promise<void> {
  expect(running.child.kill("SIGKILL"), "it was still running").toBe(true);
  await running.ended;
}

/** Repeats an assertion until it holds. */
export function eventually<Value>(read: () => Value) {
  // Vitest passes an argument, which `read` could mistake for an optional one.
  return expect.poll(() => read(), { timeout: 300_000, interval: 1000 });
}

function kcat(
  brokers: string,
  topic: string,
  flags: readonly string[],
  options: RunOptions = {},
): Running {
  const env = { LD_LIBRARY_PATH: `${usr}/lib/${machine()}-linux-gnu` };
  return new Running(`${usr}/bin/kcat`, ["-b", brokers, "-t", topic, ...flags], {
    env,
    ...options,
  });
}

async function linesOf({ ended }: Running): Promise<string[]> {
  const { code, stdout, stderr } = await ended;
  expect(code, stderr).toBe(0);
  return stdout.split("\n").slice(0, -1);
}

/** Each line is "KEY:VALUE" or "VALUE". */
export async function write(
  brokers: string,
  topic: string,
  lines: readonly string[],
  ...flags: string[]
): Promise<void> {
  const input = `${lines.join("\n")}\n`;
  await linesOf(
    kcat(brokers, topic, ["-P", "-K:", "-Xenable.idempotence=true", ...flags], { input }),
  );
}

/** The committed records in kcat's `format`, each after the number of its partition, in order. */
export async function read(
  brokers: string,
  topic: string,
  format: string,
  ...flags: string[]
): Promise<string[]> {
  // kcat sees the end only in an empty fetch. With the default wait of 500 ms, it never gets one
  // during `whileFeeding`, unless the machine is slow.
  const toEnd = ["-Ce", "-Xfetch.wait.max.ms=10"];
  const lines = await linesOf(kcat(brokers, topic, [...toEnd, "-f", `%p ${format}\n`, ...flags]));
  return lines.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
}

/** Keeps passing the next numbers to `send` during `work`, and once after it. Returns them all. */
export async function whileFeeding(
  send: (numbers: number[]) => unknown,
  work: () => Promise<unknown>,
): Promise<number[]> {
  const sent: number[] = [];
  const feed = () => send(Array.from({ length: 20 }, () => sent.push(sent.length) - 1));
  const done = work().then(() => true);
  // A failure during `feed` is thrown by the race.
  done.catch(() => undefined);
  while (!(await Promise.race([done, sleep(200, false)]))) await feed();
  await feed();
  return sent;
}
