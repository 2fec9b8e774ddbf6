// What a test waits for before it can begin: a new lone agent, or `startCluster`. Each round starts new
// processes. With another build, the two take turns.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { findFreePorts } from "../src/adapters/sockets/free-ports.ts";
import { connect } from "../src/client/client.ts";
import { Progress } from "../src/terminal/terminal.ts";
import { REPOSITORY } from "./kafka/brokers.ts";
import { type Row, row } from "./row.ts";

const CASES: Readonly<Record<string, (build: string) => number | Promise<number>>> = {
  "a lone agent for tests, to its first acknowledgement": loneAgentMs,
  "a test file with startCluster, 1 node": (build) => testFileMs(build, 1),
  "a test file with startCluster, 3 nodes": (build) => testFileMs(build, 3),
};

export async function runStartBench(isQuick: boolean, against?: string): Promise<Row[]> {
  const builds = against === undefined ? [REPOSITORY] : [REPOSITORY, path.resolve(against)];
  const rounds = isQuick ? 1 : 5;
  const progress = new Progress("start", Object.keys(CASES).length, 0);
  const rows: Row[] = [];
  try {
    for (const [what, measure] of Object.entries(CASES)) {
      progress.update(rows.length, what);
      const times = builds.map((): number[] => []);
      for (let round = 0; round < rounds; round++)
        for (const [at, build] of builds.entries()) times[at]?.push(await measure(build));
      const [own = 0, other] = times.map((all) => all.sort((a, b) => a - b)[rounds >> 1]);
      rows.push(row("start", what, own, "ms", against, other));
    }
    return rows;
  } finally {
    progress.stop();
  }
}

async function loneAgentMs(build: string): Promise<number> {
  const { bin } = JSON.parse(readFileSync(path.join(build, "package.json"), "utf8"));
  // Up to 0.5, the settings are on one page with the rest of the reference.
  const pages = ["reference/settings.md", "reference.md"].map((page) =>
    path.join(build, "docs", page),
  );
  const reference = readFileSync(pages.find((page) => existsSync(page)) ?? "", "utf8");
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  const [port, kafkaPort] = await findFreePorts(2);
  const words = [
    ...[path.join(build, bin.cairn), "agent", "--bootstrap", "--allow-everyone"],
    ...["--data-dir", folder, "--rpc-port", `${port}`],
    ...["--kafka-addr", `127.0.0.1:${kafkaPort}`, "--kafka-plaintext"],
    // COMPAT 0.2: it always waits.
    ...(reference.includes("bootstrap-wait-ms") ? ["--bootstrap-wait-ms=0"] : []),
  ];
  const began = performance.now();
  const agent = spawn(process.execPath, words, { stdio: ["ignore", "ignore", "ignore", "ipc"] });
  const ended = once(agent, "exit");
  const client = connect({ addresses: [`127.0.0.1:${port}`] });
  try {
    await Promise.race([once(agent, "message"), ended]);
    if (agent.exitCode !== null) throw new Error(`this has failed: node ${words.join(" ")}`);
    // The pauses between an append's retries would count.
    while ((await client.status()).role !== "leader") await sleep(10);
    await client.append([{ value: "first" }]);
    return performance.now() - began;
  } finally {
    client.close();
    agent.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true, force: true });
  }
}

function testFileMs(build: string, nodes: number): number {
  const program = `
    import { startCluster } from "cairnlog/testing";
    const cluster = await startCluster({ nodes: ${nodes}, topics: { jobs: 1 } });
    await cluster.client.topic("jobs").append([{ value: "first" }]);
    const stop = new AbortController();
    await cluster.client.group("g").work("jobs", () => stop.abort(), { signal: stop.signal });
    await cluster.stop();`;
  const began = performance.now();
  execFileSync(process.execPath, ["--input-type=module", "--eval", program], { cwd: build });
  return performance.now() - began;
}
