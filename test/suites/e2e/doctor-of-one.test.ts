// `cairn doctor` on a single node, which has no other member to compare itself with.

import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { cairn, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();
const [port] = await findFreePorts(1);
const SLOW = { timeout: 120_000 };
const DAY_MS = 86_400_000;

const ask = (line: string, input = "") =>
  cairn(`${line} --addr 127.0.0.1:${port} --plaintext`.split(" "), { cwd, input });
const doctor = async (): Promise<string> => (await ask("doctor")).stdout;

/** Starts the node with a wall clock that is `aheadMs` ahead. Returns a function that stops it. */
async function startNode(dataDir: string, aheadMs: number): Promise<() => Promise<void>> {
  const clock = encodeURIComponent(`const { now } = Date; Date.now = () => now() + ${aheadMs};`);
  const line = `agent --node-name n1 --data-dir ${dataDir} --rpc-port ${port} --bootstrap --allow-everyone`;
  const env = { NODE_OPTIONS: `--import data:text/javascript,${clock}` };
  const agent = start(line.split(" "), { cwd, env });
  const stop = async (): Promise<void> => {
    agent.child.kill();
    await agent.ended;
  };
  onTestFinished(stop);
  await agent.says(/became-leader/);
  return stop;
}

test("a clock that was never set is a fault", SLOW, async () => {
  await startNode("unset", 20_000 - Date.now());
  expect(await doctor()).toMatch(/^fault: n1: .* 1970 \[clock-wrong]/);
});

test(
  "a held retention and expired offsets are reported until they are remedied",
  SLOW,
  async () => {
    const stop = await startNode("outage", -3 * DAY_MS);
    await ask("topics create clicks --retention 1d");
    await ask("topics create empty --retention 1d");
    await ask("produce --topic clicks", "a\nb\nc\n");
    await ask("groups reset billing --topic clicks --to 1 --create --yes");
    expect(await doctor()).toMatch(/^(?!.*(retention-held|offsets-expired|clock)).*no faults/s);
    await stop();

    await startNode("outage", 0);
    expect(await doctor()).toMatch(/: clicks, for up to 24 hours more of uptime \[retention-held]/);
    expect(await ask("admin trim 3 --topic clicks --partition 0 --yes")).toMatchObject({ code: 0 });
    const trimmed = await doctor();
    expect(trimmed).toMatch(/: billing \[offsets-expired]/);
    expect(trimmed).not.toContain("retention-held");

    const { stdout } = await ask("groups describe billing");
    await ask(`${/(groups reset .*)`/.exec(stdout)?.[1]} --yes`);
    expect(await doctor()).toMatch(/^(?!.*offsets-expired).*no faults/s);
  },
);

test(
  "messages that do not fit into the memory are reported, also at the next start",
  SLOW,
  async () => {
    const line = `agent --node-name n1 --data-dir small --rpc-port ${port} --bootstrap --allow-everyone --memory-bytes 256M`;
    for (const isFirst of [true, false]) {
      const agent = start(line.split(" "), { cwd });
      await agent.says(/became-leader/);
      if (isFirst) {
        await ask("topics create images --record-bytes-max 8M");
        expect(await doctor()).toMatch(/^(?!.*limits-exceed-memory).*no faults/s);
        await ask("topics configure images --record-bytes-max 70M");
      }
      expect(await doctor()).toMatch(/messages of 70 MiB, but has 256 MiB \[limits-exceed-memory]/);
      await agent.says(/messages of 70 MiB.*limits-exceed-memory/);
      agent.child.kill();
      await agent.ended;
    }
  },
);

test("a node that is down is to be started, not restored", SLOW, async () => {
  const { code, stderr } = await ask("doctor");
  expect(code).toBe(1);
  expect(stderr).toMatch(/no member answers.*\n.*start the agent/);
});
