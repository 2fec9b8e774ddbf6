// What a test waits for before it can begin: a new lone agent, the image's agent, or `startCluster`. Each round starts new
// processes. With another build, the two take turns.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { findFreePorts } from "../src/adapters/sockets/free-ports.ts";
import { connect } from "../src/client/client.ts";
import { commandOf } from "./kafka/brokers.ts";
import { inBlock, type Row } from "./row.ts";
import { buildsOf, inTurns, type TurnFlags } from "./turns.ts";

export async function runStartBench(
  isQuick: boolean,
  { against, rounds = isQuick ? 1 : 9 }: TurnFlags,
): Promise<Row[]> {
  const builds = buildsOf(against);
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  try {
    const images = new Map(
      builds.map((build, at) => [build, imageOf(build, path.join(folder, `${at}`))]),
    );
    // This fills the caches of the system and of Node.js, which only this build would have otherwise.
    for (const build of builds) await loneAgentMs(build).then(() => testFileMs(build, 1));
    const rows = await inTurns("start", builds, rounds, async (build) => [
      ["a lone agent for tests, to its first acknowledgement", await loneAgentMs(build), "ms"],
      ["the same as in the image", await loneAgentMs(build, images.get(build)), "ms"],
      ["a test file with startCluster, 1 node", testFileMs(build, 1), "ms"],
      ["a test file with startCluster, 3 nodes", testFileMs(build, 3), "ms"],
    ]);
    return against === undefined ? inBlock("times", rows) : rows;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the variables of the build's image. This fills its compile cache in `cache`. */
function imageOf(build: string, cache: string): NodeJS.ProcessEnv {
  const fill = path.join(build, "deploy/image/fill-compile-cache.mjs");
  const env = { NODE_COMPILE_CACHE: cache };
  execFileSync(process.execPath, [fill, commandOf(build)], { env: { ...process.env, ...env } });
  return env;
}

/** With `image`, the agent has these variables, and serves metrics. */
async function loneAgentMs(build: string, image?: NodeJS.ProcessEnv): Promise<number> {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  const [port, kafkaPort, metricsPort] = await findFreePorts(3);
  const words = [
    ...[commandOf(build), "agent", "--bootstrap", "--allow-everyone"],
    ...["--data-dir", folder, "--rpc-port", `${port}`],
    ...["--kafka-addr", `127.0.0.1:${kafkaPort}`, "--kafka-plaintext"],
    ...(image === undefined ? [] : ["--metrics-addr", `127.0.0.1:${metricsPort}`]),
    "--bootstrap-wait-ms=0",
  ];
  const began = performance.now();
  const agent = spawn(process.execPath, words, {
    env: { ...process.env, ...image },
    stdio: ["ignore", "ignore", "ignore", "ipc"],
  });
  const ended = once(agent, "exit");
  const client = connect({ addresses: [`127.0.0.1:${port}`] });
  try {
    await Promise.race([once(agent, "message"), ended]);
    if (agent.exitCode !== null) throw new Error(`this has failed: node ${words.join(" ")}`);
    // The pauses between an append's retries would count.
    while ((await client.status()).role !== "leader") await sleep(2);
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
