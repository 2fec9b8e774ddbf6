// A node outlives clients that speak another protocol than its port, and commands say what to change.

import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { createMissingCertificates } from "../../../src/cli/dev/local-cluster.ts";
import { cairn, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();

const HOST = "127.0.0.1";
const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const GREETINGS = [
  "",
  "x",
  "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
  "\x16\x03\x01\x00\x05hello",
  PREFACE.slice(0, 10),
  `${PREFACE}${"\xff".repeat(20)}`,
  "\xff".repeat(200_000),
  ...Array.from({ length: 8 }, (_, first) => `${String.fromCharCode(first)}\0\0\0 garbage`),
].map((text) => Buffer.from(text, "latin1"));

/** A client that waits leaves after this time, because a port may wait for more bytes too. */
const PATIENCE_MS = 300;
const ENDINGS = ["wait", "end", "destroy", "resetAndDestroy"] as const;

function greet(port: number, bytes: Buffer, ending: (typeof ENDINGS)[number]): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST, () =>
      socket.write(bytes, () => ending === "wait" || socket.destroyed || socket[ending]()),
    );
    socket.setTimeout(PATIENCE_MS, () => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("close", () => resolve()).resume();
  });
}

/** Shows a valid certificate, so that a port with TLS reads the bytes. They go in two records. */
function greetWithTls(port: number, bytes: Buffer): Promise<void> {
  const cert = readFileSync(`${cwd}/certs/root-client.pem`);
  const key = readFileSync(`${cwd}/certs/root-client-key.pem`);
  return new Promise((resolve) => {
    const socket = connectTls({ host: HOST, port, cert, key, rejectUnauthorized: false });
    socket.write(bytes.subarray(0, 1));
    socket.end(bytes.subarray(1));
    socket.setTimeout(PATIENCE_MS, () => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("close", () => resolve()).resume();
  });
}

describe.each([
  {
    kind: "plain",
    right: ["--plaintext"],
    wrong: ["--certs-dir", "certs"],
    hint: /use --plaintext/,
  },
  { kind: "tls", right: ["--certs-dir", "certs"], wrong: ["--plaintext"], hint: /may want TLS/ },
])("a $kind node", ({ kind, right, wrong, hint }) => {
  test("serves on after other protocols at each port, and a command names the mismatch", async () => {
    await createMissingCertificates(`${cwd}/certs`);
    const ports = await findFreePorts(kind === "tls" ? 5 : 4);
    const [rpc = "", rest, metrics, kafka, gossip] = ports.map((port) => `${HOST}:${port}`);
    const flags = [
      `--node-name n1 --data-dir ${kind} --bootstrap --rpc-port ${ports[0]}`,
      `--rest-addr ${rest} --metrics-addr ${metrics} --kafka-addr ${kafka}`,
      kind === "tls"
        ? `--certs-dir certs --bind-addr ${gossip}`
        : "--allow-everyone --kafka-plaintext",
    ];
    const agent = start(["agent", ...flags.join(" ").split(" ")], { cwd });
    await agent.says(/became-leader/);
    for (const ending of ENDINGS)
      await Promise.all(
        ports.flatMap((port) => GREETINGS.map((each) => greet(port, each, ending))),
      );
    for (const each of GREETINGS) await Promise.all(ports.map((port) => greetWithTls(port, each)));
    expect(agent.child.exitCode).toBe(null);

    const refused = await cairn(["status", "--addr", rpc, ...wrong], { cwd });
    expect(refused.stdout + refused.stderr).toMatch(hint);
    expect(await cairn(["status", "--addr", rpc, ...right], { cwd })).toMatchObject({ code: 0 });
    agent.child.kill("SIGTERM");
    expect((await agent.ended).code).toBe(0);
  });
});
