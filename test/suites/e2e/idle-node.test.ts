// A sole voter without requests sleeps, and is ready for the next one.

import { readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/client/client.ts";
import { start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();

const WINDOW_SECONDS = 5;
const WINDOWS = 4;
const LAG_SERIES = ["min", "max", "mean", "stddev", "p50", "p90", "p99"];

function wakeUpsOf(pid: number | undefined): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(status)?.[1]);
}

/** `.origin` is renewed a few more times after the last write. */
function changesIn(directory: string): string[] {
  return readdirSync(directory)
    .filter((file) => !file.startsWith(".origin"))
    .map((file) => `${file} ${statSync(path.join(directory, file)).mtimeMs}`);
}

test.runIf(process.platform === "linux")(
  "a small node with all its ports rests, and its next write renews the mark of its directory",
  { timeout: 120_000 },
  async () => {
    const [rpc, metrics, kafka] = await findFreePorts(3);
    const ports = `--rpc-port ${rpc} --metrics-addr 127.0.0.1:${metrics} --kafka-addr 127.0.0.1:${kafka}`;
    const flags = `--bootstrap --allow-everyone --data-dir data --memory-bytes 256MiB ${ports}`;
    const agent = start(["agent", ...flags.split(" ")], { cwd });
    onTestFinished(() => void agent.child.kill("SIGKILL"));
    await agent.says(/"serving"/);
    const client = connect({ addresses: [`127.0.0.1:${rpc}`] });
    onTestFinished(() => client.close());
    await client.createTopic("orders");
    await client.topic("orders").append([{ value: "a" }]);
    await sleep(7000);

    const data = path.join(cwd, "data");
    const files = changesIn(data);
    const wakeUps: number[] = [];
    while (wakeUps.length < WINDOWS) {
      const before = wakeUpsOf(agent.child.pid);
      await sleep(1000 * WINDOW_SECONDS);
      wakeUps.push(wakeUpsOf(agent.child.pid) - before);
    }
    expect(changesIn(data)).toEqual(files);
    // One timer of 250 ms would be too many in every window. A garbage collection disturbs only some.
    expect(Math.min(...wakeUps)).toBeLessThan(4 * WINDOW_SECONDS);

    const text = await (await fetch(`http://127.0.0.1:${metrics}/metrics`)).text();
    for (const name of LAG_SERIES) {
      const [, value] =
        new RegExp(`^nodejs_eventloop_lag_${name}_seconds (.*)`, "m").exec(text) ?? [];
      expect(Number(value), name).toBeGreaterThan(0);
    }

    const mark = (): string => readFileSync(path.join(data, ".origin"), "utf8");
    const before = mark();
    await client.topic("orders").append([{ value: "b" }]);
    await expect.poll(mark, { timeout: 40_000 }).not.toBe(before);
  },
);
