// A real agent serves healthy clients while others stall, come in a crowd, or
// crash again and again. The tests compare the order of events, not times. Its limits are the
// defaults, except that a busy machine gets longer for handshakes.

import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { Agent, request } from "node:https";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls, createSecureContext, type SecureContext } from "node:tls";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import {
  ApiVersions,
  SaslAuthenticate,
  SaslHandshake,
} from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import { RawClient } from "../../api/kafka/raw-client.ts";
import { StockClient } from "../../api/service/stock-client.ts";
import { type Pems, TestCertificates } from "../../api/service/test-certificates.ts";
import { until } from "../../until.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../e2e/program.ts";

const host = "127.0.0.1";
const cwd = useFolder();
useProgram();
const [grpc = 0, kafka = 0, rest = 0, logins = 0] = await findFreePorts(4);
const sockets: Socket[] = [];
let certificates: TestCertificates;
let root: Pems;
let secureContext: SecureContext;
let agent: Running;

beforeAll(async () => {
  certificates = await TestCertificates.create();
  await certificates.server();
  root = await certificates.client("root");
  secureContext = createSecureContext(root);
  await cairn(["users", "add", "ann"], { cwd, input: "right\n" });
  const flags = `--bootstrap --node-name server --data-dir data --certs-dir ${certificates.directory} --rpc-port ${grpc}
    --kafka-addr ${host}:${kafka} --kafka-users-file users.txt --rest-addr ${host}:${rest}
    --kafka-listeners SASL_PLAINTEXT://${host}:${logins} --limits handshake-ms=120000`;
  agent = start(["agent", ...flags.split(/\s+/)], { cwd });
  await agent.says(/became-leader/);
});
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
});
afterAll(() => certificates.remove());

const many = <Item>(length: number, make: (nth: number) => Item) =>
  Promise.all(Array.from({ length }, (_, nth) => make(nth)));

function kept<Of extends Socket>(socket: Of): Of {
  sockets.push(socket.on("error", () => undefined).resume());
  return socket;
}

async function secured(port: number): Promise<Socket> {
  const socket = kept(connectTls({ host, port, secureContext, ALPNProtocols: ["h2", "http/1.1"] }));
  await once(socket, "secureConnect");
  return socket;
}

function kafkaClient(): RawClient {
  const client = new RawClient(`${host}:${kafka}`, { secureContext });
  kept(client.socket);
  return client;
}

/** Its bytes are no batch, which the answer says. */
const produceOf = (bytes: number) => ({
  acks: -1,
  topicData: [{ name: "default", partitionData: [{ records: new Uint8Array(bytes) }] }],
});
const frameOf = (bytes: number) =>
  concat(encodeRequest(Produce, { version: 9, correlationId: 1, clientId: "" }, produceOf(bytes)));

function post(bytes: number, over: Agent | false = false): Promise<number | undefined> {
  const body = JSON.stringify({ record: { value: Buffer.alloc(bytes).toString("base64") } });
  return new Promise((resolve) => {
    request({ host, port: rest, method: "POST", agent: over, ...root }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on("error", () => resolve(undefined))
      .end(body);
  });
}

/** Clients of the three protocols. Each call is one request on a connection that stays open. */
async function healthyClients() {
  const [raw, stock] = [kafkaClient(), new StockClient(`${host}:${grpc}`, root)];
  const over = new Agent({ keepAlive: true });
  const serve = async () => {
    const [, , status] = await Promise.all([
      raw.send(Produce, produceOf(20_000)),
      stock.call("/log.v1.Log/Produce", { record: { value: "AAAA" } }),
      post(10, over),
    ]);
    expect(status).toBe(200);
  };
  await serve();
  return {
    raw,
    serve,
    close() {
      stock.client.close();
      over.destroy();
    },
  };
}

const isOpen = ({ destroyed }: Socket) => !destroyed;

test("Kafka: stalled uploads hold up neither an ordinary request nor one of 70 MB", async () => {
  const [ordinary, huge] = [frameOf(1e6), frameOf(70e6)];
  const stalled = await many(80, async (nth) => {
    const socket = await secured(kafka);
    socket.write((nth < 70 ? ordinary : huge).subarray(0, 14_000));
    return socket;
  });
  await sleep(500);
  await Promise.all([20_000, 1e6, 70e6].map((n) => kafkaClient().send(Produce, produceOf(n))));
  expect(stalled.every(isOpen)).toBe(true);
});

test("Kafka: uploads that stall with all the memory give way", async () => {
  const part = frameOf(1e6).subarray(0, 300_000);
  const stalled = await many(200, async () => {
    const socket = await secured(kafka);
    socket.write(part);
    return socket;
  });
  await sleep(500);
  await kafkaClient().send(Produce, produceOf(1e6));
  await agent.says(/kafka-arriving-bytes/);
  expect(stalled.some(isOpen)).toBe(true);
});

// No test before this one stores a record.
test("Kafka: consumers that do not read take bounded memory, and others still get records", async () => {
  for (let nth = 0; nth < 10; nth++) expect(await post(1e6)).toBe(200);
  const partitions = [{ fetchOffset: 0, currentLeaderEpoch: -1, partitionMaxBytes: 1e8 }];
  const fetch = { maxBytes: 1e8, topics: [{ topic: "default", partitions }] };
  const healthy = kafkaClient();
  const fetched = async () => {
    const { responses } = await healthy.send(Fetch, fetch, 11);
    return Math.floor((responses[0]?.partitions[0]?.records?.length ?? 0) / 1e6);
  };
  expect(await fetched()).toBe(4);
  const frame = concat(
    encodeRequest(Fetch, { version: 11, correlationId: 1, clientId: "" }, fetch),
  );
  // The kernel takes the first responses.
  await many(70, async () =>
    (await secured(kafka)).pause().write(concat([frame, frame, frame, frame])),
  );
  await until(async () => (await fetched()) === 1);
  for (const socket of sockets.splice(1)) socket.destroy();
  await until(async () => (await fetched()) === 4);
});

test("REST: bodies that stall with all the memory give way", async () => {
  const part = Buffer.alloc(1_350_000, " ");
  await many(49, async () => {
    const socket = await secured(rest);
    socket.write(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${part.length + 1}\r\n\r\n`);
    await new Promise((resolve) => socket.write(part, resolve));
  });
  await sleep(3000);
  expect(await post(1e6)).toBe(200);
});

test("REST: connections that stall in every place give way", async () => {
  const stalled = await many(256, async () => {
    const socket = await secured(rest);
    socket.write("POST / HT");
    return socket;
  });
  await until(async () => (await sleep(500).then(() => post(10))) === 200);
  expect(stalled.filter(isOpen).length).toBeGreaterThan(250);
});

test("gRPC and Kafka: connections that a program leaks give way", async () => {
  // From another host, and without a byte, which is the cheapest way to fill the table.
  const leak = () => kept(connect({ host, port: kafka, localAddress: "127.0.0.2" }));
  await many(4200, () => once(leak(), "connect"));
  await agent.says(/connections have not logged in/);
  (await healthyClients()).close();
});

test.each([
  ["Kafka", kafka],
  ["gRPC", grpc],
  ["REST", rest],
])("%s: connected clients are served in the midst of a crowd's handshakes", async (_, port) => {
  const healthy = await healthyClients();
  const crowd = await many(240, async () => {
    const socket = connect(port, host).on("error", () => undefined);
    await once(socket, "connect");
    return socket;
  });
  await healthy.serve();
  await sleep(500);
  // All greetings wait for the agent at the same moment, as after a pause of its machine.
  agent.child.kill("SIGSTOP");
  let greeted = 0;
  const done = crowd.map((socket) =>
    once(kept(connectTls({ socket, host, secureContext })), "secureConnect").then(() => greeted++),
  );
  await sleep(200);
  const first = healthy.raw.send(ApiVersions, {}, 0);
  agent.child.kill("SIGCONT");
  await first;
  expect(greeted).toBeLessThan(crowd.length / 2);
  await Promise.all([...done, healthy.serve()]);
  healthy.close();
});

async function logIn(client: RawClient, password: string): Promise<number> {
  const authBytes = Buffer.from(`\0ann\0${password}`);
  return (await client.send(SaslAuthenticate, { authBytes })).errorCode;
}

test("Kafka: a crowd logs in at once, among jobs that have an old password", async () => {
  const crowd = await many(1400, async () => {
    const client = new RawClient(`${host}:${logins}`);
    kept(client.socket);
    await client.send(SaslHandshake, { mechanism: "PLAIN" });
    return client;
  });
  const isStale = (nth: number) => nth % 10 === 0;
  const codes = crowd.map((client, nth) => logIn(client, isStale(nth) ? "old" : "right"));
  expect(await Promise.all(codes)).toEqual(
    crowd.map((_, nth) => (isStale(nth) ? ERROR.saslAuthenticationFailed : ERROR.none)),
  );
});

const APPEND = {
  ":method": "POST",
  ":path": "/cairn.v1.Log/Append",
  "content-type": "application/grpc",
  te: "trailers",
};
/** The beginning of a message of 1 MiB. */
const PART_OF_MESSAGE = concat([Uint8Array.of(0, 0, 16, 0, 0), new Uint8Array(14_000)]);

/** A connection with calls whose messages never arrive in full. */
async function stalledCalls(count: number): Promise<void> {
  const socket = await secured(grpc);
  const session = connectHttp2(`https://${host}`, { createConnection: () => socket });
  session.on("error", () => undefined);
  await many(count, () => {
    const call = session.request(APPEND).on("error", () => undefined);
    return new Promise((resolve) => call.write(PART_OF_MESSAGE, resolve));
  });
}

test("gRPC: stalled calls hold nothing that others need", async () => {
  await many(70, () => stalledCalls(20));
  (await healthyClients()).close();
});

test("jobs that crash in the middle of their requests leave nothing behind", async () => {
  const healthy = await healthyClients();
  const part = frameOf(1e6).subarray(0, 300_000);
  // Together they would take more memory and REST connections than there are.
  for (let round = 0; round < 5; round++) {
    await many(52, async () => {
      const [upload, body] = await Promise.all([secured(kafka), secured(rest)]);
      body.write("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\n");
      await new Promise((resolve) => upload.write(part, resolve));
      await new Promise((resolve) => body.write(Buffer.alloc(300_000), resolve));
    });
    await stalledCalls(20);
    await healthy.serve();
    for (const socket of sockets.splice(1)) socket.destroy();
  }
  await healthy.serve();
  expect(await post(1e6)).toBe(200);
  healthy.close();
});
