// A stock grpc-js client with a `cairn:` target. It shows whether the resolver still works with
// grpc-js's experimental API.

import { cpSync } from "node:fs";
import { createRequire } from "node:module";
import {
  ChannelCredentials,
  Client,
  connectivityState,
  experimental,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { decodeProduceResponse, encodeConsumeRequest } from "../../bench/log-v1-client.ts";
import { encodeProduceRequest } from "../../src/api/proto/log-v1.ts";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { registerCairnResolver, resolverOptions } from "../../src/client/resolver.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { TestServer } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";
import { CHANNEL_OPTIONS, until } from "../api/service/stock-client.ts";
import { type Pems, TestCertificates } from "../api/service/test-certificates.ts";
import { useFolder } from "../suites/e2e/program.ts";

const asIs = (bytes: Buffer) => bytes;
const PRODUCE = "/log.v1.Log/Produce";
const CONSUME = "/log.v1.Log/Consume";

let cluster: MemoryCluster;
let servers: TestServer[];
let clients: Client[];

beforeAll(() => registerCairnResolver());
beforeEach(() => {
  cluster = new MemoryCluster();
  servers = [];
  clients = [];
});
afterEach(async () => {
  for (const client of clients) client.close();
  await Promise.all(servers.map((server) => server.stop()));
});

async function startServers(...names: string[]): Promise<void> {
  for (const name of names) servers.push(await TestServer.start(name, cluster));
}

function server(name: string): TestServer {
  const found = servers.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no server ${name}`);
  return found;
}

function clientOf(...addresses: string[]): Client {
  const target = `cairn:///${addresses.join(",")}`;
  const client = new Client(target, ChannelCredentials.createInsecure(), resolverOptions(null));
  clients.push(client);
  return client;
}

function call(client: Client, path: string, request: Buffer): Promise<Buffer> {
  const deadline = Date.now() + 15_000;
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, asIs, asIs, request, { deadline }, (error, answer) =>
      error === null ? resolve(answer ?? Buffer.alloc(0)) : reject(error),
    );
  });
}

const produce = (client: Client, text: string) =>
  call(client, PRODUCE, encodeProduceRequest(Buffer.from(text)));

async function failureOf(promise: Promise<unknown>): Promise<ServiceError> {
  return promise.then(
    () => {
      throw new Error("it did not fail");
    },
    (error: ServiceError) => error,
  );
}

/** How many requests of a kind each node was asked. */
const asked = (kind: string) =>
  Object.fromEntries(
    servers.map(({ name, node }) => [name, node.offered.filter((one) => one.kind === kind).length]),
  );

/** Until every server has been connected to: a picker knows only those. */
async function untilSpread(client: Client): Promise<void> {
  for (;;) {
    for (let round = 0; round < 6; round++) await call(client, CONSUME, encodeConsumeRequest(0));
    const followers = servers.filter(({ name }) => name !== cluster.leader);
    const isSpread = followers.every(({ name }) => (asked("fetch-partitions")[name] ?? 0) > 0);
    for (const { node } of servers) node.offered.length = 0;
    if (isSpread) return;
  }
}

describe("a stock client of a cairn: target", () => {
  test("produces to the leader although only a follower was given", async () => {
    await startServers("n1", "n2", "n3");
    cluster.leader = "n2" as NodeId;
    const client = clientOf(server("n3").address);
    for (let at = 0; at < 5; at++) {
      expect(decodeProduceResponse(await produce(client, `r${at}`))).toBe(at);
    }
    expect(asked("append")).toEqual({ n1: 0, n2: 5, n3: 0 });
  });

  test("sends the calls of transactions to the leader", async () => {
    await startServers("n1", "n2", "n3");
    const client = clientOf(server("n3").address);
    await produce(client, "only");
    await untilSpread(client);
    const { path, request } = RPC.OpenSession;
    const session = request.encode({ transactionId: "t", producerId: 1, timeoutMs: 1000 });
    // These nodes have no sessions, so the calls fail once they have arrived.
    for (let at = 0; at < 6; at++) await failureOf(call(client, path, session));
    const reached = servers.filter(({ node }) => node.offered.length > 0);
    expect(reached.map(({ name }) => name)).toEqual(["n1"]);
  });

  test("consumes from the followers in turn, and never from the leader", async () => {
    await startServers("n1", "n2", "n3");
    const client = clientOf(server("n1").address);
    await produce(client, "only");
    await untilSpread(client);
    for (let at = 0; at < 6; at++) await call(client, CONSUME, encodeConsumeRequest(0));
    expect(asked("fetch-partitions")).toEqual({ n1: 0, n2: 3, n3: 3 });
  });

  test("consumes from the leader when it is alone", async () => {
    await startServers("n1");
    const client = clientOf(server("n1").address);
    await produce(client, "only");
    await call(client, CONSUME, encodeConsumeRequest(0));
    expect(asked("fetch-partitions")).toEqual({ n1: 1 });
  });

  test("sends other calls to any server", async () => {
    await startServers("n1", "n2", "n3");
    const client = clientOf(server("n1").address);
    const peers = new Set<string>();
    while (peers.size < servers.length) {
      await new Promise((resolve, reject) => {
        const path = "/log.v1.Log/GetServers";
        const sent = client.makeUnaryRequest(path, asIs, asIs, Buffer.alloc(0), (error) =>
          error === null ? resolve(peers.add(sent.getPeer())) : reject(error),
        );
      });
    }
    expect(peers).toEqual(new Set(servers.map(({ address }) => address)));
  });

  test("follows a new leader after one refusal", async () => {
    await startServers("n1", "n2", "n3");
    const client = clientOf(server("n1").address);
    await produce(client, "by n1");
    cluster.leader = "n3" as NodeId;
    const refusal = await failureOf(produce(client, "refused"));
    expect(refusal.code).toBe(status.FAILED_PRECONDITION);
    let offset: unknown = null;
    while (offset === null) {
      offset = await produce(client, "by n3").then(decodeProduceResponse, () => null);
    }
    expect([offset, cluster.texts]).toEqual([1, ["by n1", "by n3"]]);
  });

  test("waits until there is a leader", async () => {
    await startServers("n1", "n2");
    cluster.leader = null;
    const client = clientOf(server("n1").address);
    const waiting = produce(client, "patient");
    await call(client, "/log.v1.Log/GetServers", Buffer.alloc(0));
    expect(asked("append")).toEqual({ n1: 0, n2: 0 });
    cluster.leader = "n2" as NodeId;
    expect(decodeProduceResponse(await waiting)).toBe(0);
  });

  test("continues when the only given server stops", async () => {
    await startServers("n1", "n2", "n3");
    const client = clientOf(server("n1").address);
    await produce(client, "before");
    await server("n1").kill();
    servers = servers.filter(({ name }) => name !== "n1");
    cluster.leader = "n2" as NodeId;
    let offset: unknown = null;
    while (offset === null) {
      offset = await produce(client, "after").then(decodeProduceResponse, () => null);
    }
    expect(offset).toBe(1);
  });

  test("works again after its channel was idle", async () => {
    await startServers("n1", "n2");
    const options = { ...resolverOptions(null), "grpc.client_idle_timeout_ms": 1000 };
    const target = `cairn:///${server("n1").address}`;
    const client = new Client(target, ChannelCredentials.createInsecure(), options);
    clients.push(client);
    await produce(client, "before");
    const channel = client.getChannel();
    await until(() => channel.getConnectivityState(false) === connectivityState.IDLE);
    expect(decodeProduceResponse(await produce(client, "after"))).toBe(1);
  });

  test("gets an error when no server answers", async () => {
    const error = await failureOf(produce(clientOf("127.0.0.1:1"), "nobody hears"));
    expect(error.code).toBe(status.UNAVAILABLE);
    expect(error.details).toContain("no server");
  });
});

describe("a stock client of a cairn: target with certificates", () => {
  let certificates: TestCertificates;
  let pems: Pems;
  let tls: Pems;
  beforeAll(async () => {
    certificates = await TestCertificates.create();
    tls = await certificates.server();
    pems = await certificates.client("root");
  });
  afterAll(() => certificates.remove());

  test("produces with credentials for the resolver, too", async () => {
    servers.push(await TestServer.start("n1", cluster, { grpc: { tls } }));
    const credentials = ChannelCredentials.createSsl(pems.ca, pems.key, pems.cert);
    const client = new Client(`cairn:///${server("n1").address}`, credentials, {
      ...CHANNEL_OPTIONS,
      ...resolverOptions(pems),
    });
    clients.push(client);
    expect(decodeProduceResponse(await produce(client, "secret"))).toBe(0);
  });

  test("reaches a server by its IP address, which Node.js refuses as a server name", async () => {
    servers.push(await TestServer.start("n1", cluster, { grpc: { tls } }));
    const credentials = ChannelCredentials.createSsl(pems.ca, pems.key, pems.cert);
    const target = `cairn:///${server("n1").address}`;
    const client = new Client(target, credentials, resolverOptions(pems));
    clients.push(client);
    expect(decodeProduceResponse(await produce(client, "by address"))).toBe(0);
  });

  test("checks each server for its own name", async () => {
    const named = await certificates.server("localhost");
    servers.push(await TestServer.start("n1", cluster, { grpc: { tls } }));
    servers.push(await TestServer.start("n2", cluster, { grpc: { tls: named } }));
    const [, second] = cluster.members;
    if (second === undefined) throw new Error("no second member");
    second.address = second.address.replace("127.0.0.1", "localhost");
    cluster.leader = "n2" as NodeId;
    const credentials = ChannelCredentials.createSsl(pems.ca, pems.key, pems.cert);
    const client = new Client(`cairn:///${server("n1").address}`, credentials, {
      ...resolverOptions(pems),
    });
    clients.push(client);
    expect(decodeProduceResponse(await produce(client, "by name"))).toBe(0);
  });

  test("keeps its connections while the servers cannot be asked for", async () => {
    servers.push(await TestServer.start("n1", cluster, { grpc: { tls } }));
    servers.push(await TestServer.start("n2", cluster, { grpc: { tls } }));
    let failures: number | null = null;
    const source = () => {
      if (failures === null) return pems;
      failures++;
      throw new Error("no such file");
    };
    const credentials = ChannelCredentials.createSsl(pems.ca, pems.key, pems.cert);
    const client = new Client(`cairn:///${server("n1").address}`, credentials, {
      ...CHANNEL_OPTIONS,
      ...resolverOptions(source),
    });
    clients.push(client);
    await produce(client, "before");
    await untilSpread(client);
    failures = 0;
    await server("n2").kill();
    await until(() => Number(failures) > 2);
    expect(decodeProduceResponse(await produce(client, "after"))).toBe(1);
  });

  test("uses renewed credentials for the next request", async () => {
    servers.push(await TestServer.start("n1", cluster, { grpc: { tls } }));
    let reads = 0;
    const source = () => {
      reads++;
      if (reads === 1) return { ...pems, cert: "half of a renewal" };
      return pems;
    };
    const credentials = ChannelCredentials.createSsl(pems.ca, pems.key, pems.cert);
    const options = { ...CHANNEL_OPTIONS, ...resolverOptions(source) };
    const client = new Client(`cairn:///${server("n1").address}`, credentials, options);
    clients.push(client);
    const error = await failureOf(produce(client, "too early"));
    expect(error.details).toContain("credentials:");
    for (;;) {
      const done = await produce(client, "secret").catch(() => null);
      if (done !== null) break;
    }
    expect(reads).toBeGreaterThan(1);
  });
});

const copyFolder = useFolder(true);

test("the program's own copy of grpc-js finds the leader, unless it is too old", async () => {
  cpSync("node_modules/@grpc/grpc-js", copyFolder, { recursive: true });
  const own = createRequire(import.meta.url)(copyFolder);
  expect(own.Client).not.toBe(Client);
  registerCairnResolver(own);
  await startServers("n1", "n2");
  const client = new own.Client(
    `cairn:///${server("n2").address}`,
    own.credentials.createInsecure(),
    resolverOptions(null),
  );
  clients.push(client);
  await produce(client, "a");
  expect(decodeProduceResponse(await produce(client, "b"))).toBe(1);
  const old = { experimental: { ...experimental, statusOrFromValue: undefined } };
  expect(() => registerCairnResolver(old)).toThrow(expect.objectContaining({ code: "malformed" }));
});
