// A real agent whose file changes between its starts. test/sim/changed-settings.test.ts has clusters.

import { readdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { cairn, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();
const [port] = await findFreePorts(1);
const AGENT = `agent --config-file cairn.yaml --node-name n1 --data-dir data --bootstrap --allow-everyone --rpc-port ${port}`;
const run = (line: string) => cairn(line.split(" "), { cwd });
const ask = async (line: string) =>
  (await run(`${line} --plaintext --addr 127.0.0.1:${port}`)).stdout;

function configure(time: string): void {
  const text = `topic-retention-ms: ${time}\ntopics:\n  - audit:retention=${time}\n`;
  writeFileSync(path.join(cwd, "cairn.yaml"), text);
}

async function serve(awaited: RegExp, work: () => Promise<unknown>): Promise<void> {
  const agent = start(AGENT.split(" "), { cwd });
  await agent.says(awaited);
  await work();
  agent.child.kill("SIGTERM");
  await agent.ended;
}

async function expectRetention(time: string): Promise<void> {
  expect(await ask("settings")).toMatch(new RegExp(`topic-retention-ms\\W+${time}`));
  expect(await ask("topics describe audit")).toContain(`retention ${time}`);
}

test("a longer retention applies, and a shorter one is reported with its commands", async () => {
  configure("7d");
  await serve(/declared-topic-created/, () => expectRetention("7d"));

  configure("90d");
  expect((await run(`${AGENT} --check`)).stderr).not.toContain("setting-");
  await serve(/audit:retention=90d.*setting-changed/, () => expectRetention("90d"));

  configure("6min");
  const { code, stderr } = await run(`${AGENT} --check`);
  expect(code).toBe(0);
  expect(stderr).toContain("`cairn settings set topic-retention-ms=6min`");
  expect(stderr).toContain("`cairn topics configure audit --retention 6min`");
  await serve(/topic-retention-ms=6min.*setting-ignored/, async () => {
    await expectRetention("90d");
    expect(await ask("doctor")).toContain("`cairn settings set topic-retention-ms=6min`");
  });

  writeFileSync(path.join(cwd, "cairn.yaml"), "");
  expect((await run(`${AGENT} --check`)).stderr).toContain(
    "=90d is no longer in the configuration",
  );

  for (const name of readdirSync(path.join(cwd, "data")))
    if (!name.startsWith(".")) rmSync(path.join(cwd, "data", name));
  expect((await run(`${AGENT} --check`)).stderr).not.toContain("setting-");
}, 120_000);

test.each(["topics", "peers", "limits", "tags", "start-join-addrs", "kafka-listeners"])(
  "--%s is refused if it is repeated",
  async (name) => {
    expect(await run(`agent --check --${name} a --${name} b`)).toMatchObject({
      code: 64,
      stderr: expect.stringContaining(`--${name}: can be given only once`),
    });
  },
);
