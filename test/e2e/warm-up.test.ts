// An agent with --warm-up: it serves meanwhile, is ready afterwards, and nothing of the scratch
// cluster reaches its log, its metrics or its directory.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterEach, beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../src/cli/dev/free-ports.ts";
import { connect } from "../../src/client/client.ts";
import { cairn, type Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
const certs = path.join(folder, "certs");
const scratch = path.join(folder, "data", ".warm-up");
const PATIENT = { timeout: 50_000, interval: 20 };

let agent: Running;
let [port, metricsPort] = [0, 0];

beforeAll(async () => {
  [port = 0, metricsPort = 0] = await findFreePorts(2);
  for (const args of [["init"], ["node", "n1", "--host", "127.0.0.1"], ["client", "root"]]) {
    expect(await cairn(["certs", ...args, "--dir", certs])).toMatchObject({ code: 0 });
  }
});

afterEach(async () => {
  agent.child.kill("SIGKILL");
  await agent.ended;
});

function startAgent(warmsUp: boolean): void {
  agent = start([
    "agent",
    ...["--node-name", "n1", "--bootstrap", "--data-dir", path.join(folder, "data")],
    ...["--certs-dir", certs, "--rpc-port", String(port), "--warm-up", String(warmsUp)],
    ...["--metrics-addr", `127.0.0.1:${metricsPort}`],
  ]);
}

function connectAsRoot() {
  const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
  const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
  return connect({ addresses: [`127.0.0.1:${port}`], credentials });
}

const get = (page: string) => fetch(`http://127.0.0.1:${metricsPort}/${page}`);
const readiness = async () => (await get("readyz")).status;
const untilWarming = () => expect.poll(() => existsSync(`${scratch}/n3`), PATIENT).toBe(true);

test("an agent is ready after its warm-up, which leaves nothing behind", async () => {
  startAgent(true);
  await untilWarming();
  expect([await readiness(), await readiness()]).toEqual([503, 503]);
  // A slow machine may not finish in time.
  const ended = /("warmed-up"|the time is over).*"serving"/s;
  await expect.poll(() => agent.output, PATIENT).toMatch(ended);
  await expect.poll(readiness, PATIENT).toBe(200);
  expect(existsSync(scratch)).toBe(false);
  expect(await (await get("metrics")).text()).not.toMatch(/Produce|AppendStream/);
  const client = connectAsRoot();
  expect(await client.append([{ value: "first" }])).toMatchObject({ offset: 0 });
  client.close();
  agent.child.kill("SIGTERM");
  expect(await agent.ended).toMatchObject({ code: 0 });
});

test("a leader ends its warm-up when clients call it", async () => {
  startAgent(true);
  await untilWarming();
  const client = connectAsRoot();
  while (!agent.output.includes('"serving"')) await client.append([{ value: "a" }]);
  client.close();
  expect(agent.output).toMatch(/clients call it.*"warm-up-ended-early"/);
});

test("an agent can be stopped during its warm-up", async () => {
  startAgent(true);
  await untilWarming();
  agent.child.kill("SIGTERM");
  expect(await agent.ended).toMatchObject({ code: 0 });
  expect(agent.output).not.toContain('"serving"');
  expect(existsSync(scratch)).toBe(false);
});

test("the next start removes the files of a warm-up that was killed", async () => {
  mkdirSync(scratch, { recursive: true });
  writeFileSync(path.join(scratch, "ca.pem"), "half");
  startAgent(false);
  await agent.says(/"serving"/);
  expect(existsSync(scratch)).toBe(false);
});
