// Samples all threads of some processes with Linux's perf, also in the kernel, and assigns each
// sample to one kind of cost by its stack.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** V8 then names its compiled functions in /tmp/perf-PID.map. "+" makes its log temporary. */
export const NODE_FLAGS: readonly string[] = [
  "--perf-basic-prof",
  "--no-logfile-per-isolate",
  "--logfile=+",
];
/** One sample a millisecond. */
const RECORD = ["record", "--quiet", "-g", "-e", "cpu-clock", "-F", "1000"];
/** Until perf has attached itself. */
const ATTACH_MS = 500;

export const COSTS = ["kernel", "TLS", "checksums", "libc", "V8", "Node.js", "Cairn"] as const;
export type Cost = (typeof COSTS)[number];

/** Garbage collection and compilation. */
const V8 = /Heap::(?:Perform|Collect)|Scaveng|Marking|Sweep|Evacuat|[Cc]ompiler::|baseline::/;
const OPENSSL = /^(?!JS:|node::).*(?:aes|gcm|ghash|ssl|tls1|EVP_|CRYPTO_|ERR_|BIO_)/i;
const NATIVE = /^(?:node::|nghttp2|uv_)/;
/** Node.js and OpenSSL copy the bytes of a write before and after they encrypt them. */
const TLS_WRITE = /^node::(?:crypto::|StreamBase::Write)/;

export function checkPerf(): void {
  if (spawnSync("perf", [...RECORD, "-o", "/dev/null", "true"]).status !== 0)
    throw new Error("perf cannot record: apt-get install linux-perf, and run this as root");
}

/** The result of `load`, and the milliseconds that each process has used meanwhile. */
export async function profiled<Result>(
  folder: string,
  pids: readonly number[],
  load: () => Promise<Result>,
): Promise<[Result, ...Map<Cost, number>[]]> {
  const file = path.join(folder, "perf.data");
  const perf = spawn("perf", [...RECORD, "-o", file, "-p", pids.join()]);
  const recorded = once(perf, "exit");
  await sleep(ATTACH_MS);
  const result = await load().finally(() => perf.kill("SIGINT"));
  await recorded;
  const script = execFileSync("perf", ["script", "-i", file, "-F", "pid,ip,sym,dso"], {
    encoding: "utf8",
    maxBuffer: 500_000_000,
    stdio: ["ignore", "pipe", "ignore"],
  });
  return [result, ...pids.map((pid) => samplesByCost(script, pid))];
}

export function removeSymbolMaps(pids: readonly number[]): void {
  for (const pid of pids) rmSync(`/tmp/perf-${pid}.map`, { force: true });
}

function samplesByCost(script: string, pid: number): Map<Cost, number> {
  const samples = new Map<Cost, number>();
  for (const sample of script.split("\n\n")) {
    const [head = "", ...lines] = sample.trim().split("\n");
    if (Number.parseInt(head, 10) !== pid || lines.length === 0) continue;
    const cost = costOf(lines.map((line) => line.trim().replace(/^\S+ /, "")));
    samples.set(cost, (samples.get(cost) ?? 0) + 1);
  }
  return samples;
}

/** Each frame is "symbol (file)", the innermost first. */
function costOf(stack: readonly string[]): Cost {
  const [leaf = ""] = stack;
  if (stack.some((frame) => V8.test(frame))) return "V8";
  if (leaf.includes("[kernel")) return "kernel";
  if (/\/crc32c\.[jt]s|Crc32c/i.test(leaf)) return "checksums";
  const owner = stack.find((frame) => !frame.includes("/libc.so")) ?? "";
  if (OPENSSL.test(owner) || TLS_WRITE.test(owner)) return "TLS";
  if (leaf.includes("/libc.so")) return "libc";
  // The built-in functions of V8 count for the code that called them.
  const caller = stack.find((frame) => frame.startsWith("JS:") || NATIVE.test(frame)) ?? "";
  return caller.includes("/dist/src/") ? "Cairn" : "Node.js";
}
