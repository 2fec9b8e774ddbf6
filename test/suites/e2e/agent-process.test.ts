// One real agent as a process: signals, closed outputs, too few file descriptors.

import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { beforeAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/client/client.ts";
import { cairn, mainFile, Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
const certs = path.join(folder, "certs");

let agent: Running;
let port = 0;

beforeAll(async () => {
  [port = 0] = await findFreePorts(1);
  for (const args of [["init"], ["node", "n1", "--host", "127.0.0.1"], ["client", "root"]]) {
    expect(await cairn(["certs", ...args, "--dir", certs])).toMatchObject({ code: 0 });
  }
  agent = start(flags());
  await agent.says(/"serving"/);
});

const flags = () => [
  "agent",
  ...["--node-name", "n1", "--bootstrap", "--data-dir", path.join(folder, "data")],
  ...["--certs-dir", certs, "--rpc-port", String(port), "--election-timeout-ms", "200"],
  ...["--log-level", "debug"],
];

const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const rootFiles = () => ({ ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") });

const asRoot = () => ["--certs-dir", certs, "--as", "root", "--addr", `127.0.0.1:${port}`];

describe("an agent", () => {
  test("continues without its terminal, and reports it", async () => {
    agent.child.kill("SIGHUP");
    await agent.says(/SIGHUP.*"goes-on"/);
    expect(await cairn(["produce", ...asRoot()], { input: "a\n" })).toMatchObject({ code: 0 });
  });

  test("keeps serving while its log output is not read, and writes it later", async () => {
    const client = connect({ addresses: [`127.0.0.1:${port}`], credentials: rootFiles() });
    agent.child.stdout?.pause();
    // A line each, several times of what the pipe holds.
    for (let call = 0; call < 30; call++) {
      await Promise.all(Array.from({ length: 20 }, () => client.checkTail()));
    }
    client.close();
    expect(await cairn(["produce", ...asRoot()], { input: "b\n" })).toMatchObject({ code: 0 });
    const unread = agent.output.length;
    agent.child.stdout?.resume();
    await expect.poll(() => agent.output.length - unread).toBeGreaterThan(100_000);
  });

  test("replaces the one before it, which has not ended yet", async () => {
    const before = agent;
    const wait = (waiting: Running) =>
      waiting.says(/in use by the process with pid.*"start-waits"/);
    agent = start(flags());
    await wait(agent);
    before.child.kill("SIGTERM");
    await agent.says(/"serving"/);
    expect(await before.ended).toMatchObject({ code: 0 });
  });

  test("stops cleanly, and logs the signal", async () => {
    agent.child.kill("SIGQUIT");
    const { code, signal, stdout } = await agent.ended;
    expect([code, signal]).toEqual([0, null]);
    expect(stdout).toMatch(/"why":"SIGQUIT","msg":"stopping"[\s\S]*"stopped"/);
  });
});

test("a refused agent leaves no files behind", async () => {
  const place = path.join(folder, "new", "data");
  const flags = ["--node-name", "n1", "--certs-dir", certs, "--data-dir", place];
  const gossip = ["--bind-addr", "127.0.0.1:7", "--gossip-keyring-file", path.join(folder, "none")];
  const [free = 0] = await findFreePorts(1);
  const refused = await cairn(["agent", ...flags, ...gossip, "--rpc-port", String(free)]);
  expect(refused.stderr).toMatch(/gossip-keyring-file: ENOENT/);
  expect(existsSync(path.dirname(place))).toBe(false);
});

test("an agent ends in time, whatever else keeps its process alive", async () => {
  const busy = "data:text/javascript,setInterval(() => undefined, 1000)";
  const args = ["--import", busy, mainFile, ...flags(), "--stop-timeout-ms", "1000"];
  const kept = new Running(process.execPath, args, {});
  await kept.says(/"serving"/);
  kept.child.kill("SIGTERM");
  expect(await kept.ended).toMatchObject({ code: 0 });
  expect(kept.output).toMatch(/"msg":"stopped"/);
});

describe("an agent that may open only a few files", () => {
  /** Sockets of clients that say who they are, and then nothing. */
  function crowd(count: number): Promise<TLSSocket[]> {
    const options = { host: "127.0.0.1", port, servername: "", ALPNProtocols: ["h2"] };
    const each = Array.from({ length: count }, () => {
      const socket = connectTls({ ...options, ...rootFiles() });
      return new Promise<TLSSocket>((resolve) => {
        for (const event of ["secureConnect", "close"]) socket.once(event, () => resolve(socket));
        socket.on("error", () => undefined);
      });
    });
    return Promise.all(each);
  }

  test("reports it, and refuses clients before its log lacks a descriptor", async () => {
    const text = [
      ...["--node-name", "n1", "--bootstrap", "--data-dir", path.join(folder, "few")],
      ...["--certs-dir", certs, "--rpc-port", String(port), "--segment-bytes", "65536"],
    ];
    const line = 'ulimit -n 160; exec "$@"';
    const few = new Running(
      "sh",
      ["-c", line, "sh", process.execPath, mainFile, "agent", ...text],
      {},
    );
    await few.says(/"limit":160.*"few-descriptors"[\s\S]*"serving"/);
    const client = connect({ addresses: [`127.0.0.1:${port}`], credentials: rootFiles() });
    await client.checkTail();
    const idle = await crowd(200);
    await few.says(/"(?:client-)?connection-refused"/);
    // Several segments.
    const records = Array.from({ length: 10 }, () => ({ value: "x".repeat(3000) }));
    for (let batch = 0; batch < 10; batch++) await client.append(records);
    client.close();
    for (const socket of idle) socket.destroy();
    expect(await cairn(["produce", ...asRoot()], { input: "a\n" })).toMatchObject({ code: 0 });
    few.child.kill("SIGTERM");
    expect(await few.ended).toMatchObject({ code: 0 });
  });
});
