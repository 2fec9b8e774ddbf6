// Logins with a password on a real agent: the client, the command, REST and plain gRPC calls. The
// agent allows everyone, so only the login keeps a client out.

import { once } from "node:events";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import path from "node:path";
import { inspect } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import {
  credentialsOf,
  formatUsers,
  type ScramCredentials,
} from "../../../../src/adapters/kafka/users.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { RPC } from "../../../../src/api/proto/rpcs.ts";
import { connect } from "../../../../src/client/client.ts";
import { TestCertificates } from "../../../api/service/test-certificates.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const certificates = await TestCertificates.create();
afterAll(() => certificates.remove());
const { ca } = await certificates.server();
const root = await certificates.client("root");
const [rpc, rest] = await findFreePorts(2);
const addresses = [`127.0.0.1:${rpc}`];
const password = "sésame: open-up";
const users = new Map<string, ScramCredentials>();
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const as = (user: string, given = password) => ({
  authorization: `Basic ${base64(`${user}:${given}`)}`,
});
const EMPTY_MESSAGE = Buffer.alloc(5);
let agent: Running;

async function setPassword(user: string, given: string): Promise<void> {
  writeFileSync(
    path.join(cwd, "users.txt"),
    formatUsers(users.set(user, await credentialsOf(given))),
  );
}

beforeAll(async () => {
  for (const user of ["ann", "bob", "team:cy", "dan"]) await setPassword(user, password);
  const line = `agent --bootstrap --node-name server --data-dir data --certs-dir ${certificates.directory} --rpc-port ${rpc}
    --rest-addr 127.0.0.1:${rest} --password-login --kafka-users-file users.txt --allow-everyone
    --limits handshake-ms=3000 --log-level debug --record recording`;
  agent = start(line.split(/\s+/), { cwd });
  await agent.says(/"became-leader"/);
}, 60_000);

function open(pems: object = { ca }): ClientHttp2Session {
  const session = connectHttp2(`https://${addresses[0]}`, pems).on("error", () => undefined);
  onTestFinished(() => session.destroy());
  return session;
}

/** The gRPC status of a call. Without a body, the request stays open. */
function call(session: ClientHttp2Session, method: string, headers: object, body?: Buffer) {
  const stream = session.request({
    ":method": "POST",
    ":path": method,
    "content-type": "application/grpc",
    ...headers,
  });
  if (body !== undefined) stream.end(body);
  return new Promise<number>((resolve, reject) => {
    const read = (got: Record<string, unknown>) =>
      "grpc-status" in got && resolve(Number(got["grpc-status"]));
    stream.on("response", read).on("trailers", read).on("error", reject).resume();
  });
}

async function post(headers: Record<string, string>, pems: object = { ca }) {
  const sent = request({ host: "127.0.0.1", port: rest, method: "POST", headers, ...pems });
  const [response] = await once(sent.end('{"record":{"value":"aGk="}}'), "response");
  return response.resume();
}

test("the client appends with a password, and a wrong one is final", async () => {
  await using client = connect({ addresses, credentials: { ca, user: "team:cy", password } });
  await client.append([{ value: "x".repeat(500_000) }]);
  expect(await client.checkTail()).toBe(1);
  await agent.says(/"subject":"team:cy"/);
  // The two are swapped.
  await using wrong = connect({ addresses, credentials: { ca, user: password, password: "ann" } });
  const error = await wrong.append([{ value: "x" }]).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: "unauthenticated" });
  expect(inspect([error, client], { depth: 9 })).not.toContain("open-up");
  expect(() =>
    connect({ addresses, credentials: { ca, user: "ann", password: `${password}\n` } }),
  ).toThrow(/line break$/);
});

test.each([{}, { "grpc-encoding": "gzip" }])(
  "each call logs in at its headers, also after another one has: %j",
  async (more) => {
    const session = open();
    expect(await call(session, RPC.GetServers.path, { ...more, ...as("ann") }, EMPTY_MESSAGE)).toBe(
      0,
    );
    const methods = [
      ...Object.values(RPC).map((each) => each.path),
      "/grpc.health.v1.Health/Check",
    ];
    for (const login of [{}, as("ann", "wrong"), as("anonymous"), { authorization: "Bearer x" }]) {
      const codes = await Promise.all(
        methods.map((method) => call(session, method, { ...more, ...login })),
      );
      expect(new Set(codes)).toEqual(new Set([16]));
    }
  },
);

test("a crowd may retry its first login, and calls may leave while they wait", async () => {
  const [leaving, session] = [open(), open()];
  const wrong = (body?: Buffer) => call(leaving, RPC.Append.path, as("dan", "wrong"), body);
  expect(await wrong(Buffer.alloc(1 << 20))).toBe(16);
  void Promise.allSettled([wrong(), wrong(Buffer.alloc(1 << 20))]);
  await call(leaving, RPC.GetServers.path, {});
  leaving.destroy();
  const crowd = () =>
    Promise.all(
      Array.from({ length: 600 }, () =>
        call(session, RPC.GetServers.path, as("dan"), EMPTY_MESSAGE),
      ),
    );
  expect((await crowd()).filter((code) => code !== 0 && code !== 8)).toEqual([]);
  expect(new Set(await crowd())).toEqual(new Set([0]));
});

test("only a connection without a login is closed", async () => {
  const known = open();
  await call(known, RPC.GetServers.path, as("ann"), EMPTY_MESSAGE);
  await new Promise((resolve) => open().on("close", resolve));
  expect(await call(known, RPC.GetServers.path, as("ann"), EMPTY_MESSAGE)).toBe(0);
});

test("a certificate wins over a password", async () => {
  expect(await call(open(root), RPC.GetServers.path, as("ann", "wrong"), EMPTY_MESSAGE)).toBe(0);
  expect(await post(as("ann", "wrong"), root)).toHaveProperty("statusCode", 200);
});

test("REST takes a password, but not from a page", async () => {
  expect(await post(as("ann"))).toHaveProperty("statusCode", 200);
  for (const login of [{}, as("ann", "wrong")]) {
    const { statusCode, headers } = await post(login);
    expect(`${statusCode} ${headers["www-authenticate"]}`).toMatch(/^401 Basic /);
  }
  expect(await post({ ...as("ann"), origin: `https://127.0.0.1:${rest}` })).toHaveProperty(
    "statusCode",
    403,
  );
});

test("a new password ends idle streams, and a client that can read it goes on", async () => {
  let current = password;
  await using client = connect({
    addresses,
    credentials: () => ({ ca, user: "bob", password: current }),
  });
  await client.append([{ value: "before" }]);
  const session = open();
  const streams = [
    call(session, RPC.AppendStream.path, as("bob")),
    call(session, "/grpc.health.v1.Health/Watch", as("bob"), EMPTY_MESSAGE),
  ];
  await call(session, RPC.GetServers.path, as("bob"), EMPTY_MESSAGE);
  const end = await client.checkTail();
  current = `${password} again`;
  await setPassword("bob", current);
  expect(await Promise.all(streams)).toEqual([14, 14]);
  expect(await call(session, RPC.GetServers.path, as("bob"))).toBe(16);
  await Promise.all([client.append([{ value: "after" }]), client.checkTail()]);
  expect(await client.checkTail()).toBe(end + 1);
});

test("the command logs in, and the password is in no log, recording or backup", async () => {
  const flags = [
    "--addr",
    `${addresses}`,
    "--user",
    "ann",
    "--tls-ca-file",
    path.join(certificates.directory, "ca.pem"),
  ];
  writeFileSync(path.join(cwd, "password"), `${password}\n`);
  expect(await cairn(["status", ...flags, "--password-file", "password"], { cwd })).toMatchObject({
    code: 0,
  });
  expect(
    await cairn(["backup", "--to", "backup", ...flags], { cwd, env: { CAIRN_PASSWORD: password } }),
  ).toMatchObject({ code: 0 });
  expect((await cairn(["status", ...flags])).stderr).toContain("CAIRN_PASSWORD");
  agent.child.kill();
  expect(await agent.ended).toHaveProperty("code", 0);
  writeFileSync(path.join(cwd, "log"), agent.output);
  const leaks = readdirSync(cwd, { recursive: true }).filter((name) => {
    const file = path.join(cwd, String(name));
    return (
      statSync(file).isFile() &&
      ["open-up", base64(`ann:${password}`)].some((text) => readFileSync(file).includes(text))
    );
  });
  expect(leaks).toEqual(["password"]);
  expect(agent.output).toContain("login-refused");
});
