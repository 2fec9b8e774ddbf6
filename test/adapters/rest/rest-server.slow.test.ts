// The REST endpoints over sockets: appending and reading, access rights, limits, back-pressure, and
// an orderly stop.

import { once } from "node:events";
import { request as httpRequest, type IncomingHttpHeaders, type RequestOptions } from "node:http";
import { Agent, request as httpsRequest, type RequestOptions as TlsOptions } from "node:https";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import {
  DEFAULT_MODEL,
  openCasbinAuthorizer,
} from "../../../src/adapters/access/casbin-authorizer.ts";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { RestServer, type RestServerOptions } from "../../../src/adapters/rest/rest-server.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService, type LogServiceOptions } from "../../../src/api/service/log-service.ts";
import type { Instant, NodeId, WallMs } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { partitionOfKey } from "../../../src/core/base/partitioner.ts";
import type { Authorizer } from "../../../src/core/ports/authorizer.ts";
import { MemoryCluster, MemoryNode } from "../../api/service/memory-node.ts";
import { SERVICE_OPTIONS } from "../../api/service/service-options.ts";
import { base64, until } from "../../api/service/stock-client.ts";
import { type Pems, TestCertificates } from "../../api/service/test-certificates.ts";

const POLICY = `p, root, *, produce
p, root, *, consume
p, root, *, admin
p, reader, *, consume
`;

let certificates: TestCertificates;
let serverPems: Pems;
const pems: Record<string, Pems> = {};
let authorizer: Authorizer;
beforeAll(async () => {
  certificates = await TestCertificates.create();
  serverPems = await certificates.server();
  for (const subject of ["root", "reader"]) pems[subject] = await certificates.client(subject);
  const policy = { file: "policy.csv", text: POLICY };
  authorizer = await openCasbinAuthorizer({ file: "model.conf", text: DEFAULT_MODEL }, policy);
});
afterAll(() => certificates.remove());

interface Desk {
  readonly port: number;
  readonly rest: RestServer;
  readonly service: LogService;
  readonly node: MemoryNode;
}

let cluster: MemoryCluster;
let notices: Notice[];
let desks: Desk[];
beforeEach(() => {
  cluster = new MemoryCluster();
  notices = [];
  desks = [];
});
afterEach(async () => {
  for (const { rest } of desks) await rest.close(0);
});

async function start(
  rest: Partial<RestServerOptions> = {},
  options: Partial<LogServiceOptions> = {},
): Promise<Desk> {
  const telemetry = { notice: (notice: Notice) => void notices.push(notice) };
  const clock = {
    now: () => Math.round(performance.now() * 1000) as Instant,
    wall: () => Date.now() as WallMs,
  };
  const service = new LogService(
    { ...SERVICE_OPTIONS, ...options },
    { authorizer, clock, packing: REAL_PACKING, telemetry },
  );
  const name = `n${desks.length + 1}`;
  const node = new MemoryNode(cluster, name, service);
  cluster.members.push({ id: name as NodeId, address: `10.0.0.${desks.length + 1}:8400` });
  cluster.leader ??= name as NodeId;
  service.attach(node);
  const server = new RestServer(service, {
    host: "127.0.0.1",
    port: 0,
    tls: serverPems,
    bodyBytesMax: 2_000_000,
    bodiesBytesMax: 8_000_000,
    connectionsMax: 20,
    handshakeMsMax: 5000,
    requestMsMax: 5000,
    ageMsMax: 0,
    telemetry,
    ...rest,
  });
  const desk = { port: await server.listen(), rest: server, service, node };
  desks.push(desk);
  return desk;
}

interface Got {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly json: Record<string, unknown>;
}

function optionsFor({ port }: Desk, subject: string | null): RequestOptions & Partial<Pems> {
  const own = subject === null ? {} : pems[subject];
  const names = { servername: "", checkServerIdentity: () => undefined };
  return { host: "127.0.0.1", port, ...own, ...names, agent: false };
}

function ask(
  desk: Desk,
  method: string,
  path: string,
  {
    body,
    subject = "root",
    headers = {},
  }: {
    body?: string | Buffer;
    subject?: string | null;
    headers?: Record<string, string>;
  } = {},
): Promise<Got> {
  const request = subject === null ? httpRequest : httpsRequest;
  // As curl does; Node's client would send the body of a GET without saying how long it is.
  const length = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
  return new Promise((resolve, reject) => {
    const call = request(
      { ...optionsFor(desk, subject), method, path, headers: { ...headers, ...length } },
      (response) => {
        const parts: Buffer[] = [];
        response.on("data", (part: Buffer) => parts.push(part));
        response.on("error", reject);
        response.on("end", () => {
          const text = Buffer.concat(parts).toString();
          const isJson = text !== "" && response.headers["content-type"] === "application/json";
          const json = isJson ? JSON.parse(text) : {};
          resolve({ status: response.statusCode ?? 0, headers: response.headers, text, json });
        });
      },
    );
    call.on("error", reject);
    call.end(body);
  });
}

/** By the log's clock. */
const timestampMs = expect.any(Number);
const produce = (desk: Desk, text: string) =>
  ask(desk, "POST", "/", { body: JSON.stringify({ record: { value: base64(text) } }) });
const linesOf = ({ text }: Got) =>
  text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line));

describe("a topic", () => {
  test("has its own records, by partition", async () => {
    const desk = await start();
    const settings = { retentionMs: 1000 };
    await desk.service.topics.create(new Caller("root"), {
      name: "orders",
      partitions: 3,
      settings,
    });
    const record = { value: base64("paid"), key: base64("ann") };
    const append = (path: string) =>
      ask(desk, "POST", path, { body: JSON.stringify({ record }) }).then(({ json }) => json);
    const partition = partitionOfKey(Buffer.from("ann"), 3);
    expect(await append("/topics/orders/records?format=base64")).toEqual({ partition, offset: 0 });
    expect(await append("/topics/orders/records?format=base64")).toEqual({ partition, offset: 1 });
    expect(await append("/topics/orders/records?format=base64&partition=7")).toMatchObject({
      error: { reason: "UNKNOWN_PARTITION" },
    });
    const place = `?partition=${partition}`;
    const one = await ask(desk, "GET", `/topics/orders/records/1${place}`);
    expect(one.json).toEqual({ record: { ...record, offset: 1, timestampMs } });
    expect(linesOf(await ask(desk, "GET", `/topics/orders/records${place}&from=1`))).toHaveLength(
      1,
    );
    expect(linesOf(await ask(desk, "GET", `/topics/orders/records${place}`))).toHaveLength(2);
    const codes = ["orders/records", "order/records", `orders/records/2${place}`].map((path) =>
      ask(desk, "GET", `/topics/${path}`).then(({ json }) => json["error"]),
    );
    expect(await Promise.all(codes)).toMatchObject([
      { reason: "MALFORMED", message: expect.stringContaining("the topic has 3: choose one") },
      { reason: "UNKNOWN_TOPIC" },
      { reason: "OFFSET_OUT_OF_RANGE", facts: { endOffset: "2" } },
    ]);
    const { json } = await ask(desk, "GET", "/topics");
    expect(json).toMatchObject({ topics: [{ name: "default" }, { name: "orders", settings }] });
  });
});

describe("the book's first chapter", () => {
  test("is served: POST / appends, GET / with a body reads", async () => {
    const desk = await start();
    expect((await produce(desk, "first")).json).toEqual({ offset: 0 });
    const second = await ask(desk, "POST", "/", {
      body: JSON.stringify({ record: { value: base64("second"), offset: 77 } }),
    });
    expect([second.status, second.json]).toEqual([200, { offset: 1 }]);
    const got = await ask(desk, "GET", "/", { body: '{"offset":1}' });
    expect([got.status, got.json]).toEqual([
      200,
      { record: { value: base64("second"), offset: 1, timestampMs } },
    ]);
    expect(cluster.texts).toEqual(["first", "second"]);
  });

  test("names its cluster, and appends nothing for another one", async () => {
    cluster.founding = "a".repeat(32);
    const desk = await start();
    const body = JSON.stringify({ record: { value: base64("a") } });
    const meant = (id: string) => ({ body, headers: { "Cairn-Cluster": id.repeat(32) } });
    const refused = await ask(desk, "POST", "/", meant("b"));
    expect([refused.status, refused.headers["cairn-cluster"]]).toEqual([412, "a".repeat(32)]);
    expect(refused.json).toMatchObject({ error: { reason: "OTHER_CLUSTER" } });
    expect((await ask(desk, "POST", "/", meant("a"))).json).toEqual({ offset: 0 });
  });

  test("answers 404 past the end and 400 to what is no JSON, with our codes", async () => {
    const desk = await start();
    const past = await ask(desk, "GET", "/", { body: '{"offset":5}' });
    expect([past.status, past.json]).toEqual([
      404,
      {
        error: {
          code: 404,
          reason: "OFFSET_OUT_OF_RANGE",
          message: "offset out of range: 5",
          facts: { offset: "5", startOffset: "0", endOffset: "0" },
        },
      },
    ]);
    const bad = await ask(desk, "POST", "/", { body: "{" });
    expect([bad.status, bad.json]).toMatchObject([
      400,
      { error: { code: 3, reason: "MALFORMED" } },
    ]);
  });

  test.each([
    ["POST", "/", "[]", "JSON object"],
    ["POST", "/", "{}", 'expected {"record"'],
    ["POST", "/", '{"record":{"value":7}}', "record.value: expected base64"],
    ["POST", "/", '{"record":{"value":"?"}}', "record.value: expected base64"],
    ["POST", "/", '{"record":{"key":"k"}}', "record.key: expected base64"],
    ["POST", "/", '{"record":{"headers":[{"value":""}]}}', 'record.headers: expected [{"name"'],
    ["POST", "/", '{"record":{"keys":""}}', "record.keys: no such field"],
    ["POST", "/", '{"record":{},"key":"aw=="}', "key: no such field; the fields here are record"],
    ["POST", "/", '{"record":{"headers":[{"name":"a","val":""}]}}', "headers.val: no such field"],
    ["POST", "/", '{"record":{"headers":[{"name":"a","isNull":1}]}}', "isNull: expected true"],
    ["POST", "/?partition=1", '{"record":{}}', "partition: no such parameter"],
    ["GET", "/", '{"ofset":1}', "ofset: no such field"],
    ["GET", "/topics?name=a", "", "name: no such parameter"],
    ["GET", "/records/0?limit=2", "", "limit: no such parameter"],
    ["GET", "/records?from=1&from=2", "", "from: given more than once"],
    ["GET", "/", '{"offset":-1}', "offset:"],
    ["GET", "/", '{"offset":"1"}', "offset:"],
    ["GET", "/", '{"offset":1.5}', "offset:"],
    ["GET", "/", Buffer.from([0x22, 0xff, 0x22]), "JSON object"],
    ["GET", "/records/x", "", "offset:"],
    ["GET", "/records/99999999999999999", "", "offset:"],
    ["GET", "/records?from=-1", "", "from:"],
    ["GET", "/records?limit=9007199254740992", "", "limit:"],
    ["GET", "/records?form=1", "", "form: no such parameter"],
  ])("answers 400 to %s %s with %s", async (method, path, body, message) => {
    const got = await ask(await start(), method, path, { body });
    expect(got.status).toBe(400);
    expect(got.json).toMatchObject({ error: { message: expect.stringContaining(message) } });
  });

  test("has no other paths", async () => {
    const desk = await start();
    const statuses = [];
    for (const [method, path] of [
      ["GET", "/nope"],
      ["GET", "/records/"],
      ["DELETE", "/"],
      ["POST", "/records"],
      ["GET", "//"],
    ] as const) {
      statuses.push((await ask(desk, method, path)).status);
    }
    expect(statuses).toEqual([404, 404, 405, 405, 404]);
  });
});

describe("records", () => {
  test("are read by offset, and as lines from one offset on", async () => {
    const desk = await start();
    for (const text of ["a", "b", "c"]) await produce(desk, text);
    expect((await ask(desk, "GET", "/records/2")).json).toEqual({
      record: { value: base64("c"), offset: 2, timestampMs },
    });
    const all = await ask(desk, "GET", "/records?from=1");
    expect([all.status, all.headers["content-type"]]).toEqual([200, "application/x-ndjson"]);
    expect(linesOf(all)).toEqual([
      { value: base64("b"), offset: 1, timestampMs },
      { value: base64("c"), offset: 2, timestampMs },
    ]);
    expect(linesOf(await ask(desk, "GET", "/records?from=0&limit=2"))).toHaveLength(2);
    expect(linesOf(await ask(desk, "GET", "/records"))).toHaveLength(3);
    expect(linesOf(await ask(desk, "GET", "/records?limit=0"))).toEqual([]);
    expect(linesOf(await ask(desk, "GET", "/records?from=3"))).toEqual([]);
    expect((await ask(desk, "GET", "/records?from=4")).status).toBe(404);
  });

  test("have their keys and headers, also from the middle of a batch", async () => {
    const desk = await start();
    const bytes = (text: string) => new TextEncoder().encode(text);
    const headers = [{ name: "h", value: bytes("v") }];
    const records = ["a", "b", "c"].map((text) => ({
      value: bytes(text),
      key: bytes("k"),
      headers,
    }));
    const none = {
      producerId: 0,
      epoch: 0,
      sequence: 0,
      expectedEndOffset: null,
      gzip: null,
      fencingToken: null,
    };
    await desk.service.appends.append(new Caller("root"), { records, ...none });
    expect(linesOf(await ask(desk, "GET", "/records?from=1&limit=1"))).toEqual([
      {
        value: base64("b"),
        offset: 1,
        timestampMs,
        key: base64("k"),
        headers: [{ name: "h", value: base64("v") }],
      },
    ]);
  });

  test("are appended with key and headers", async () => {
    const desk = await start();
    const record = {
      value: base64("v"),
      key: base64("k"),
      headers: [{ name: "h", value: base64("w") }],
    };
    await ask(desk, "POST", "/", { body: JSON.stringify({ record }) });
    const { json } = await ask(desk, "GET", "/records/0");
    expect(json).toEqual({ record: { ...record, offset: 0, timestampMs } });
    expect((await ask(desk, "POST", "/", { body: JSON.stringify(json) })).json).toEqual({
      offset: 1,
    });
    expect((await ask(desk, "GET", "/records/1")).json).toMatchObject({ record });
  });

  test("begin with the first retained one by default", async () => {
    const desk = await start();
    for (const text of ["a", "b", "c"]) await produce(desk, text);
    const trimmed = await desk.service.admin.trim(new Caller("root"), 2);
    expect(trimmed).toMatchObject({ kind: "trimmed" });
    expect(linesOf(await ask(desk, "GET", "/records"))).toMatchObject([{ offset: 2 }]);
    expect((await ask(desk, "GET", "/records?from=0")).status).toBe(404);
  });
});

describe("a REST client", () => {
  test("has the subject of its certificate, and a denied request is in the audit log", async () => {
    const desk = await start();
    await produce(desk, "x");
    const denied = await ask(desk, "POST", "/", {
      body: "{",
      subject: "reader",
      headers: { "x-request-id": "mine-7" },
    });
    expect([denied.status, denied.json]).toMatchObject([
      403,
      { error: { code: 7, message: "reader not permitted to produce to *" } },
    ]);
    expect(denied.headers["x-request-id"]).toBe("mine-7");
    expect((await ask(desk, "GET", "/records/0", { subject: "reader" })).status).toBe(200);
    expect(notices).toEqual([
      {
        level: "warn",
        what: "denied",
        facts: {
          subject: "reader",
          method: "POST /",
          object: "*",
          action: "produce",
          peer: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
          requestId: "mine-7",
        },
      },
    ]);
  });

  test("of a server without TLS has no subject", async () => {
    const desk = await start({ tls: null });
    const got = await ask(desk, "GET", "/records/0", { subject: null });
    expect([got.status, got.json]).toMatchObject([401, { error: { code: 16 } }]);
  });

  test("gets the leader from a follower that cannot pass its append on", async () => {
    await start();
    const got = await produce(await start(), "x");
    expect([got.status, got.json]).toMatchObject([
      421,
      { error: { code: 9, reason: "NOT_LEADER", leader: "10.0.0.1:8400" } },
    ]);
    cluster.leader = null;
    const none = await produce(desks[1] as Desk, "x");
    expect([none.status, none.headers["retry-after"]]).toEqual([503, "1"]);
  });

  test("gets no record and no topic from a member that cannot confirm them", async () => {
    const desk = await start();
    await produce(desk, "x");
    const paths = [
      "/records",
      "/records/0",
      "/topics",
      "/topics/default/records",
      "/topics/default/records/0",
    ];
    const statuses = () =>
      Promise.all(paths.map(async (path) => (await ask(desk, "GET", path)).status));
    expect(await statuses()).toEqual(paths.map(() => 200));
    await start();
    for (const leader of [null, "n2" as NodeId]) {
      cluster.leader = leader;
      expect(await statuses()).toEqual(paths.map(() => 503));
    }
  });

  test("gets new certificates with its next connection", async () => {
    const desk = await start();
    const next = await TestCertificates.create();
    const server = await next.server();
    pems["next"] = await next.client("root");
    next.remove();
    desk.rest.replaceCertificates(server);
    expect((await ask(desk, "GET", "/records", { subject: "next" })).status).toBe(200);
    await expect(ask(desk, "GET", "/records")).rejects.toThrow();
    expect(() => desk.rest.replaceCertificates({ ...server, key: serverPems.key })).toThrow(/key/);
    expect((await ask(desk, "GET", "/records", { subject: "next" })).status).toBe(200);
  });
});

describe("a limit", () => {
  test("on one body is answered with 413, on a record too", async () => {
    const desk = await start({ bodyBytesMax: 1000 }, { recordBytesMax: 100 });
    const body = JSON.stringify({ record: { value: base64("x".repeat(1000)) } });
    const long = await ask(desk, "POST", "/", { body });
    expect([long.status, long.json]).toMatchObject([
      413,
      { error: { reason: "RECORD_TOO_LARGE" } },
    ]);
    expect((await produce(desk, "x".repeat(101))).status).toBe(413);
    expect((await produce(desk, "x".repeat(100))).status).toBe(200);
  });

  test("on all bodies is answered with 429 and a delay", async () => {
    const desk = await start({ bodiesBytesMax: 1000, requestMsMax: 60_000 });
    const waiting = httpsRequest({ ...optionsFor(desk, "root"), method: "POST", path: "/" });
    waiting.on("error", () => {});
    waiting.write("x".repeat(900));
    const body = JSON.stringify({ record: { value: base64("y".repeat(600)) } });
    let got: Got;
    do got = await ask(desk, "POST", "/", { body });
    while (got.status === 200);
    expect([got.status, got.headers["retry-after"], got.json]).toMatchObject([
      429,
      "1",
      { error: { code: 8, reason: "OVERLOADED", retryAfterMs: 50 } },
    ]);
    // After a second the stalled body gives way.
    const displaced = once(waiting, "response");
    do got = await sleep(100).then(() => ask(desk, "POST", "/", { body }));
    while (got.status === 429);
    expect([got.status, (await displaced)[0].statusCode]).toEqual([200, 429]);
    waiting.destroy();
  });

  test("on requests in flight is that of the service, with the same answer", async () => {
    const desk = await start({}, { requestsMax: 1 });
    desk.node.mishaps.push("lose-request");
    const hanging = produce(desk, "a").catch(() => null);
    await until(() => desk.service.inFlight === 1);
    const got = await produce(desk, "b");
    expect([got.status, got.json]).toMatchObject([429, { error: { reason: "OVERLOADED" } }]);
    await desk.rest.close(0);
    await hanging;
  });

  test("on connections answers the next one with 429, until a place is free", async () => {
    const desk = await start({ connectionsMax: 1 });
    const first = new Agent({ keepAlive: true });
    await once(
      httpsRequest({ ...optionsFor(desk, "root"), path: "/records", agent: first }).end(),
      "response",
    );
    expect((await ask(desk, "GET", "/records")).status).toBe(429);
    await until(() => notices.length > 0);
    expect(notices[0]?.facts["why"]).toBe("more than 1 connections of REST clients");
    first.destroy();
    await expect.poll(async () => (await ask(desk, "GET", "/records")).status).toBe(200);
  });

  test("on a connection's age closes it after the answer", async () => {
    for (const [ageMsMax, expected] of [
      [0, ["keep-alive", "keep-alive"]],
      [1, ["keep-alive", "close"]],
    ] as const) {
      const desk = await start({ ageMsMax });
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      // Node.js 26 uses no connection again whose server had a check of its own.
      const { checkServerIdentity: _, ...own } = optionsFor(desk, "root") as TlsOptions;
      const options = { ...own, path: "/records", agent, rejectUnauthorized: false };
      const seen: unknown[] = [];
      for (let i = 0; i < 2; i++) {
        const call = httpsRequest(options);
        call.end();
        const [response] = await once(call, "response");
        seen.push(response.headers.connection);
        await once(response.resume(), "end");
        const answeredMs = performance.now();
        await until(() => performance.now() > answeredMs + 2);
      }
      expect(seen).toEqual(expected);
      agent.destroy();
    }
  });

  test("on time ends a request that arrives too slowly", async () => {
    const desk = await start({ tls: null, requestMsMax: 100 });
    const slow = connect(desk.port, "127.0.0.1");
    slow.write("GET / HTTP/1.1\r\nHost: x\r\n");
    const [answer] = (await once(slow, "data")) as [Buffer];
    expect(answer.toString()).toMatch(/^HTTP\/1\.1 (400|408) /);
    await once(slow, "close");
  });
});

describe("HTTP", () => {
  const body = JSON.stringify({ record: { value: base64("a") } });

  /** All that the server sends for some text, on a connection without TLS. */
  async function raw(desk: Desk, text: string): Promise<string> {
    const socket = connect(desk.port, "127.0.0.1");
    socket.write(text);
    let answer = "";
    for await (const part of socket) answer += part;
    return answer;
  }

  test("HEAD answers like GET, without a body", async () => {
    const desk = await start();
    for (let i = 0; i < 3; i++) await produce(desk, "a");
    for (const path of ["/records/0", "/records/9", "/records", "/records?from=9", "/nope"]) {
      const [got, head] = [await ask(desk, "GET", path), await ask(desk, "HEAD", path)];
      const { "content-type": type, "content-length": length, etag } = got.headers;
      expect(head.status, path).toBe(got.status);
      expect(head.text, path).toBe("");
      expect(head.headers, path).toMatchObject({ "content-type": type });
      expect([head.headers["content-length"], head.headers.etag], path).toEqual([length, etag]);
    }
  });

  test.each([
    ["DELETE", "/", 405, "GET, HEAD, POST, OPTIONS"],
    ["PUT", "/records/0", 405, "GET, HEAD, OPTIONS"],
    ["OPTIONS", "/records", 204, "GET, HEAD, OPTIONS"],
    ["OPTIONS", "*", 204, "GET, HEAD, POST, OPTIONS"],
    ["OPTIONS", "/nope", 404, undefined],
  ])("%s %s is answered with %i and the methods %s", async (method, path, status, allow) => {
    const got = await ask(await start(), method, path);
    expect([got.status, got.headers.allow]).toEqual([status, allow]);
  });

  test("a path may come as a whole URL or percent-encoded", async () => {
    const desk = await start();
    expect((await ask(desk, "POST", "https://cairn.example", { body })).json).toEqual({
      offset: 0,
    });
    expect((await ask(desk, "GET", "http://cairn.example/records/0")).status).toBe(200);
    expect((await ask(desk, "GET", "/%72ecords/%30")).status).toBe(200);
    expect((await ask(desk, "GET", "/%")).status).toBe(404);
  });

  test("a body may be packed with gzip, and with nothing else", async () => {
    const desk = await start({ bodyBytesMax: 1000 });
    const packed = (coding: string, bytes: Buffer) =>
      ask(desk, "POST", "/", { body: bytes, headers: { "content-encoding": coding } });
    expect((await packed("gzip", gzipSync(body))).json).toEqual({ offset: 0 });
    expect((await packed("Identity", Buffer.from(body))).json).toEqual({ offset: 1 });
    expect((await packed("gzip", Buffer.from(body))).status).toBe(400);
    expect((await packed("gzip", gzipSync(Buffer.alloc(1001)))).status).toBe(413);
    const other = await packed("br", Buffer.from(body));
    expect([other.status, other.headers["accept-encoding"]]).toEqual([415, "gzip"]);
  });

  test("a record is sent again only to clients that do not have it", async () => {
    cluster.founding = "a".repeat(32);
    const desk = await start();
    await produce(desk, "a");
    const { etag = "" } = (await ask(desk, "GET", "/records/0")).headers;
    const statuses = [];
    for (const headers of [
      { "if-none-match": `"x", W/${etag}` },
      { "if-none-match": '"x"' },
      { "if-match": etag },
      { "if-match": '"x"' },
    ]) {
      statuses.push((await ask(desk, "GET", "/records/0", { headers })).status);
    }
    expect(statuses).toEqual([304, 200, 200, 412]);
    const conditional = await ask(desk, "POST", "/", { body, headers: { "if-match": '"x"' } });
    expect([conditional.status, cluster.texts]).toEqual([412, ["a"]]);
  });

  test("the ETag of a topic's record holds until the topic is replaced", async () => {
    cluster.founding = "a".repeat(32);
    const desk = await start();
    const get = (etag: string) => {
      return ask(desk, "GET", "/topics/a/records/0", { headers: { "if-none-match": etag } });
    };
    let etag = '"none"';
    for (const _ of ["first", "second"]) {
      await desk.service.topics.create(new Caller("root"), {
        name: "a",
        partitions: 1,
        settings: {},
      });
      await ask(desk, "POST", "/topics/a/records?format=base64", { body });
      const fresh = await get(etag);
      etag = fresh.headers.etag ?? "";
      expect([fresh.status, (await get(etag)).status]).toEqual([200, 304]);
      await desk.service.topics.delete(new Caller("root"), "a");
    }
  });

  test("a client that waits for leave to send its body gets it only if the body is read", async () => {
    const desk = await start({ bodyBytesMax: 1000 });
    const asked = async (path: string, length: number) => {
      const headers = { expect: "100-continue", "content-length": length, connection: "close" };
      const call = httpsRequest({ ...optionsFor(desk, "root"), method: "POST", path, headers });
      let isAsked = false;
      call.on("continue", () => {
        isAsked = true;
        call.end(body);
      });
      call.on("error", () => undefined);
      call.flushHeaders();
      const [response] = await once(call, "response");
      call.destroy();
      return [response.statusCode, isAsked];
    };
    expect(await asked("/", body.length)).toEqual([200, true]);
    expect(await asked("/", 1001)).toEqual([413, false]);
    expect(await asked("/nope", 10)).toEqual([404, false]);
  });

  test("an early refusal reaches a client that sends its whole body first", async () => {
    const desk = await start({ bodyBytesMax: 1000 });
    const got = await ask(desk, "POST", "/", { body: Buffer.alloc(20_000_000) });
    expect([got.status, got.headers.connection]).toEqual([413, "close"]);
  });

  test.each([
    [{ value: null }, true],
    [{ value: "", isNull: true }, true],
    [{ value: "" }, false],
    [{}, false],
  ])("the value of %j is null: %s", async (given, isNull) => {
    const desk = await start();
    const body = JSON.stringify({ record: { key: base64("k"), ...given } });
    expect((await ask(desk, "POST", "/", { body })).status).toBe(200);
    expect((await ask(desk, "GET", "/records/0")).json).toMatchObject({ record: { isNull } });
  });

  test("in other fields, null is as good as an absent field", async () => {
    const desk = await start();
    const record = { value: "", key: null, headers: null, offset: null };
    expect((await ask(desk, "POST", "/", { body: JSON.stringify({ record }) })).status).toBe(200);
    expect((await ask(desk, "GET", "/", { body: '{"offset":null}' })).json).toEqual({
      record: { value: "", offset: 0, timestampMs },
    });
  });

  test("a client without a certificate gets a challenge", async () => {
    const got = await ask(await start({ tls: null }), "GET", "/records/0", { subject: null });
    expect(got.headers["www-authenticate"]).toMatch(/^ClientCertificate /);
  });

  test.each([["http/1.0"], ["h2", "http/1.1"], []])("TLS may offer %s", async (...offered) => {
    const options = { ...optionsFor(await start(), "root"), ALPNProtocols: offered };
    const call = httpsRequest({ ...options, path: "/records" });
    call.end();
    const [response] = await once(call, "response");
    expect(response.statusCode).toBe(200);
  });

  test.each([
    ["GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\nConnection: close\r\n\r\n", 400, "one Host"],
    [`GET / HTTP/1.1\r\nHost: a\r\nX: ${"x".repeat(20_000)}\r\n\r\n`, 431, "16384 bytes"],
    ["FOO / HTTP/1.1\r\nHost: a\r\n\r\n", 501, "unknown method"],
    ["CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n", 501, "not a proxy"],
    ["\x16\x03\x01\r\n\r\n", 501, "no HTTP"],
    ["GET / HTTP/1.1\r\nno field\r\n\r\n", 400, "malformed"],
  ])("bad request %# is answered with its status", async (text, status, message) => {
    const answer = await raw(await start({ tls: null }), text);
    expect(answer).toMatch(new RegExp(`^HTTP/1\\.1 ${status} [^]*${message}`));
  });

  test("a connection that sends nothing leaves no line in the log", async () => {
    const desk = await start({ handshakeMsMax: 20 });
    const idle = connect(desk.port, "127.0.0.1");
    connect(desk.port, "127.0.0.1").end();
    const reset = connect(desk.port, "127.0.0.1", () => reset.resetAndDestroy());
    await once(idle, "close");
    expect(notices).toEqual([]);
  });

  test("a connection that sends something other than TLS is logged", async () => {
    const desk = await start();
    connect(desk.port, "127.0.0.1").end("GET / HTTP/1.1\r\n\r\n");
    await until(() => notices.length > 0);
    expect(notices[0]?.facts["why"]).toBe("TLS handshake failed: it speaks HTTP without TLS");
  });
});

describe("a reader of lines that stalls", () => {
  async function stalled(desk: Desk) {
    const value = "x".repeat(90_000);
    for (let i = 0; i < 200; i++) {
      await desk.service.logV1.produce(new Caller("root"), Buffer.from(value));
    }
    const call = httpsRequest({ ...optionsFor(desk, "root"), path: "/records?from=0" });
    call.on("error", () => {});
    call.end();
    const [response] = await once(call, "response");
    let fetched = -1;
    for (let same = 0; same < 1000;) {
      await new Promise((resolve) => setImmediate(resolve));
      same = fetched > 0 && desk.node.fetchedBytes === fetched ? same + 1 : 0;
      fetched = desk.node.fetchedBytes;
    }
    return { call, response, fetched };
  }

  test("causes a limited read-ahead, and gets the rest when it reads on", async () => {
    const desk = await start();
    const { response, fetched } = await stalled(desk);
    // 18 MB are in the log: one fetch and the buffers of sockets hold a small part of it.
    expect(fetched).toBeLessThan(9_000_000);
    let bytes = 0;
    response.on("data", (part: Buffer) => {
      bytes += part.length;
    });
    await once(response, "end");
    expect(bytes).toBeGreaterThan(200 * 120_000);
  });

  test("and goes away releases everything", async () => {
    const desk = await start();
    const { call, fetched } = await stalled(desk);
    call.destroy();
    await until(() => desk.service.inFlight === 0);
    await desk.rest.close(5000);
    expect(desk.node.fetchedBytes).toBe(fetched);
  });
});

describe("a REST server that stops", () => {
  test("lets a request in flight finish, and accepts no more", async () => {
    const desk = await start();
    desk.node.mishaps.push("lose-request");
    const waiting = produce(desk, "late");
    await until(() => desk.service.inFlight === 1);
    desk.service.close();
    const closing = desk.rest.close(5000);
    await expect(ask(desk, "GET", "/records")).rejects.toThrow();
    const { requestId } = desk.node.offered[0] ?? { requestId: 0 };
    desk.service.answer({
      kind: "fault",
      requestId: requestId as never,
      fault: { code: "disk-full" },
    });
    expect((await waiting).status).toBe(507);
    await closing;
  });

  test("does not wait forever", async () => {
    const desk = await start();
    desk.node.mishaps.push("lose-request");
    const hanging = produce(desk, "x");
    const failed = expect(hanging).rejects.toThrow();
    await until(() => desk.service.inFlight === 1);
    await desk.rest.close(50);
    await failed;
  });
});

describe("a browser", () => {
  test.each([
    [{ origin: "http://other.test" }, 403, 403],
    [{ origin: "null" }, 403, 403],
    [{ origin: "http://localhost:1", host: "localhost:2" }, 403, 403],
    [{ "sec-fetch-site": "same-site" }, 403, 403],
    [{ host: "other.test:80", "sec-fetch-site": "same-origin" }, 403, 200],
    [{ origin: "http://localhost:1", host: "localhost:1" }, 200, 200],
    [{ origin: "https://proxy.test", "sec-fetch-site": "same-origin" }, 200, 200],
    [{ host: "[::1]:80", "sec-fetch-site": "none" }, 200, 200],
  ])("with %j gets %i without TLS, and %i with it", async (headers, ...expected) => {
    const plain = await start({ tls: null }, { anonymousSubject: "root" });
    const first = await ask(plain, "GET", "/records", { headers, subject: null });
    cluster.leader = null; // so the next node leads
    const second = await ask(await start(), "GET", "/records", { headers });
    expect([first.status, second.status]).toEqual(expected);
  });

  test.each([
    ["other.test:80", 403],
    ["N1.example.org:80", 200],
    ["10.0.0.1:80", 200],
    ["cairn:80", 200],
    ["cairn.shop.svc.cluster.local", 200],
  ])("that names %s gets %i from a server on all addresses without TLS", async (host, status) => {
    const options = { tls: null, host: "0.0.0.0", advertisedHost: "n1.example.org" };
    const plain = await start(options, { anonymousSubject: "root" });
    const answer = await ask(plain, "GET", "/records", { headers: { host }, subject: null });
    expect(answer.status).toBe(status);
  });
});
