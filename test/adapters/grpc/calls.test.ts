// gRPC calls of every kind as a bare HTTP/2 client sees them, with plain and compressed requests.

import "../../built.ts";
import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { deflateSync, gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { CallWatcher } from "../../../src/adapters/grpc/grpc-interceptor.ts";
import { MessageDecoder } from "../../../src/adapters/grpc/message-decoder.ts";
import { encodeAppendRequest } from "../../../src/api/proto/cairn-append.ts";
import { encodeProduceRequest, encodeProduceResponse } from "../../../src/api/proto/log-v1.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { TestServer } from "../../api/service/grpc-harness.ts";
import { MemoryCluster } from "../../api/service/memory-node.ts";
import { until } from "../../api/service/stock-client.ts";

const MESSAGE_BYTES_MAX = 100_000;
const CLUSTER = "a".repeat(32);

let cluster: MemoryCluster;
let server: TestServer;
let session: ClientHttp2Session;
/** What a watcher has seen. */
let watched: string[];

const watcher: CallWatcher = {
  began: () => ({
    received: () => void watched.push("received"),
    sent: () => void watched.push("sent"),
    ended: (code) => void watched.push(`ended ${code}`),
  }),
};

beforeEach(async () => {
  watched = [];
  cluster = new MemoryCluster();
  cluster.founding = CLUSTER;
  const grpc = { watchers: [watcher], messageBytesMax: MESSAGE_BYTES_MAX };
  server = await TestServer.start("n1", cluster, { grpc });
  session = connect(`http://${server.address}`);
});

afterEach(async () => {
  session.destroy();
  await server.kill();
});

function framed(message: Uint8Array, isCompressed = false): Buffer {
  const header = Buffer.from([Number(isCompressed), 0, 0, 0, 0]);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}

const requestOf = (text: string) => encodeProduceRequest(Buffer.from(text));
const produce = (text: string) => framed(requestOf(text));
const offsets = (count: number) =>
  Array.from({ length: count }, (_, offset) => framed(encodeProduceResponse(offset)))
    .map((response) => response.toString("hex"))
    .join("");

function open(headers: OutgoingHttpHeaders) {
  const stream = session.request({
    ":method": "POST",
    ":path": "/log.v1.Log/Produce",
    "content-type": "application/grpc",
    ...headers,
  });
  const seen: { head: Record<string, unknown>; body: string; status: unknown } = {
    head: {},
    body: "",
    status: null,
  };
  stream.on("error", () => undefined);
  stream.on("response", (head) => Object.assign(seen, { head, status: head["grpc-status"] }));
  stream.on("trailers", (trailers) => Object.assign(seen, { status: trailers["grpc-status"] }));
  stream.on("data", (bytes: Buffer) => {
    seen.body += bytes.toString("hex");
  });
  const answer = new Promise<typeof seen>((resolve) => stream.on("end", () => resolve(seen)));
  return { stream, answer };
}

async function call(headers: OutgoingHttpHeaders, ...pieces: Buffer[]) {
  const { stream, answer } = open(headers);
  for (const piece of pieces) await new Promise((resolve) => stream.write(piece, resolve));
  stream.end();
  return answer;
}

const WAYS: [string, OutgoingHttpHeaders, (message: Uint8Array) => Buffer][] = [
  ["plain", {}, (message) => framed(message)],
  // At level 0 a message is about as long as the plain one.
  ["gzip", { "grpc-encoding": "gzip" }, (message) => framed(gzipSync(message, { level: 0 }), true)],
];

describe.each(WAYS)("a unary call with a %s request", (_, way, frame) => {
  const produce = (text: string) => frame(requestOf(text));

  test("is answered with the cluster's id, and watched", async () => {
    await call(way, produce("a"));
    const answer = await call(way, produce("b"));
    expect(answer).toMatchObject({ status: "0", body: "00000000020801" });
    expect(answer.head).toMatchObject({
      "content-type": "application/grpc+proto",
      "grpc-accept-encoding": "identity,deflate,gzip",
      "cairn-cluster": CLUSTER,
    });
    expect(watched.slice(3)).toEqual(["received", "sent", "ended 0"]);
  });

  test("may arrive byte by byte", async () => {
    const pieces = [...produce("abc")].map((byte) => Buffer.of(byte));
    expect(await call(way, ...pieces)).toMatchObject({ status: "0" });
    expect(cluster.texts).toEqual(["abc"]);
  });

  test.each([
    ["no request", [], "12"],
    ["half a header", [produce("a").subarray(0, 3)], "13"],
    ["half a request", [produce("abc").subarray(0, -1)], "13"],
    ["two requests", [produce("a"), produce("b")], "12"],
    ["a request that is too large", [produce("a".repeat(MESSAGE_BYTES_MAX))], "8"],
    ["a malformed request", [frame(Buffer.of(0xff))], "3"],
  ])("with %s is refused", async (_, pieces, status) => {
    expect(await call(way, Buffer.concat(pieces))).toMatchObject({ status, body: "" });
    expect(cluster.texts).toEqual([]);
    expect(watched.at(-1)).toBe(`ended ${status}`);
  });

  test("for another cluster is refused", async () => {
    await call(way, produce("a"));
    const answer = await call({ ...way, "cairn-cluster": "0".repeat(32) }, produce("b"));
    expect(answer.head).toMatchObject({ "cairn-cluster": CLUSTER });
    expect(answer.head).toHaveProperty("grpc-status-details-bin");
    expect(cluster.texts).toEqual(["a"]);
  });

  test("ends at its deadline, even if its request never ends", async () => {
    const { stream, answer } = open({ ...way, "grpc-timeout": "20m" });
    stream.write(produce("a"));
    expect(await answer).toMatchObject({ status: "4" });
    expect(cluster.texts).toEqual([]);
  });

  test("does not end at once with a deadline of years", async () => {
    const answer = await call({ ...way, "grpc-timeout": "99999999S" }, produce("a"));
    expect(answer).toMatchObject({ status: "0" });
  });

  test("ends when the client cancels it", async () => {
    server.node.mishaps.push("lose-answer");
    const { stream } = open({ ...way, ":path": "/cairn.v1.Log/CheckTail" });
    stream.end(frame(Buffer.alloc(0)));
    await until(() => server.node.offered.length === 1);
    stream.close(constants.NGHTTP2_CANCEL);
    await expect.poll(() => server.node.offered.at(-1)?.kind).toBe("cancel");
    expect(watched).toEqual(["received", "ended 1"]);
  });
});

describe.each(WAYS)("a stream of %s appends", (_, encoding, frame) => {
  const way = { ...encoding, ":path": "/log.v1.Log/ProduceStream" };
  const produce = (text: string) => frame(requestOf(text));

  test("is answered in order, and watched", async () => {
    const answer = await call(way, Buffer.concat([produce("a"), produce("b")]), produce("c"));
    expect(answer).toMatchObject({ status: "0", body: offsets(3) });
    expect(answer.head).toMatchObject({ "cairn-cluster": CLUSTER });
    expect(cluster.texts).toEqual(["a", "b", "c"]);
    const each = (what: string) => [what, what, what];
    expect(watched.toSorted()).toEqual(["ended 0", ...each("received"), ...each("sent")]);
  });

  test("may arrive byte by byte, or be empty", async () => {
    const pieces = [...produce("abc"), ...produce("d")].map((byte) => Buffer.of(byte));
    expect(await call(way, ...pieces)).toMatchObject({ status: "0", body: offsets(2) });
    expect(await call(way)).toMatchObject({ status: "0", body: "" });
  });

  test("is answered completely if more than its window arrives with its end", async () => {
    const requests = Array.from({ length: 3000 }, (_, at) => produce(`${at}`));
    const answer = await call(way, Buffer.concat(requests));
    expect(answer).toMatchObject({ status: "0", body: offsets(3000) });
    expect(cluster.texts).toEqual(requests.map((_, at) => `${at}`));
  });

  test.each([3, 5, -1])("fails if it ends at the byte %i of a request", async (end) => {
    expect(await call(way, produce("abc").subarray(0, end))).toMatchObject({ status: "13" });
  });

  test("ends when a request is too large, before all of it has arrived", async () => {
    const { stream, answer } = open(way);
    stream.write(produce("a".repeat(MESSAGE_BYTES_MAX)).subarray(0, 100));
    expect(await answer).toMatchObject({ status: "8" });
  });

  test.each([0, 1])(
    "is reset if its client goes on after an error; earlier responses: %i",
    async (count) => {
      const { stream, answer } = open(way);
      if (count > 0) stream.write(produce("a"));
      await until(() => cluster.texts.length === count);
      stream.write(produce("a".repeat(MESSAGE_BYTES_MAX)).subarray(0, 100));
      expect(await answer).toMatchObject({ status: "8" });
      await until(() => stream.closed);
      expect(stream.rstCode).toBe(constants.NGHTTP2_NO_ERROR);
      expect(await call(way, produce("b"))).toMatchObject({ status: "0" });
    },
  );

  test("ends at its deadline", async () => {
    const { stream, answer } = open({ ...way, "grpc-timeout": "50m" });
    stream.write(produce("a"));
    expect(await answer).toMatchObject({ status: "4" });
  });

  test("ends when the client cancels it", async () => {
    server.node.mishaps.push("lose-answer");
    const { stream } = open(way);
    stream.write(produce("a"));
    await until(() => server.node.offered.length === 1);
    stream.close(constants.NGHTTP2_CANCEL);
    await expect.poll(() => watched).toEqual(["received", "ended 1"]);
  });

  test("takes no more requests while the client reads no responses", async () => {
    const count = 20_000;
    const { stream, answer } = open(way);
    stream.pause();
    stream.end(Buffer.concat(Array(count).fill(produce("a"))));
    for (let before = -1; before < cluster.endOffset || before === 0; await sleep(100))
      before = cluster.endOffset;
    expect(cluster.endOffset).toBeLessThan(count);
    stream.resume();
    expect(await answer).toMatchObject({ status: "0" });
    expect(cluster.endOffset).toBe(count);
  });

  test("ends when the client resets it while its requests wait", async () => {
    server.node.mishaps.push("lose-answer");
    const { stream } = open(way);
    const requests = Buffer.concat(Array(5000).fill(produce("a")));
    await new Promise((resolve) => stream.write(requests, resolve));
    await until(() => watched.length >= 256);
    stream.destroy();
    await expect.poll(() => watched.at(-1)).toBe("ended 1");
  });

  test("appends nothing after a malformed request", async () => {
    const malformed = frame(Buffer.of(0xff));
    const answer = await call(way, Buffer.concat([produce("a"), malformed, produce("b")]));
    expect(answer).toMatchObject({ status: "3", body: offsets(1) });
    expect(cluster.texts).toEqual(["a"]);
  });

  test("takes batches that span several chunks", async () => {
    const texts = Array.from({ length: 300 }, (_, at) => `${at}`.padEnd(200, "."));
    const records = texts.map((text) => ({ value: Buffer.from(text) }));
    const none = { gzip: null, fencingToken: null, expectedEndOffset: null };
    const request = encodeAppendRequest({ records, producerId: 0, epoch: 0, sequence: 0, ...none });
    const path = { ":path": "/cairn.v1.Log/AppendStream" };
    const answer = await call({ ...way, ...path }, Buffer.concat([frame(request), frame(request)]));
    expect(answer).toMatchObject({ status: "0" });
    expect(cluster.texts).toEqual([...texts, ...texts]);
  });
});

describe.each(WAYS)("a stream of records for a %s request", (_, encoding, frame) => {
  const way = { ...encoding, ":path": "/log.v1.Log/ConsumeStream" };
  const fromStart = frame(Buffer.alloc(0));
  const sent = () => watched.filter((what) => what === "sent").length;

  async function fill(count: number): Promise<void> {
    for (let at = 0; at < count; at++)
      await server.service.logV1.produce(new Caller("root"), Buffer.alloc(70_000, at));
  }

  test.each([
    ["no request", []],
    ["two requests", [fromStart, fromStart]],
  ])("with %s is refused", async (_, pieces) => {
    expect(await call(way, ...pieces)).toMatchObject({ status: "12", body: "" });
  });

  test("ends at its deadline, after its records", async () => {
    await fill(1);
    const { stream, answer } = open({ ...way, "grpc-timeout": "1S" });
    stream.end(fromStart);
    expect(await answer).toMatchObject({ status: "4", head: { "cairn-cluster": CLUSTER } });
    expect(watched).toEqual(["received", "sent", "ended 4"]);
    await until(() => server.service.inFlight === 0);
  });

  test("stops while the client does not read, and goes on when it does", async () => {
    await fill(60);
    const { stream } = open(way);
    stream.pause().end(fromStart);
    for (let before = -1; before < sent() || before === 0; await sleep(100)) before = sent();
    expect(sent()).toBeLessThan(30);
    stream.resume();
    await until(() => sent() === 60);
  });

  test.each([constants.NGHTTP2_CANCEL, constants.NGHTTP2_NO_ERROR])(
    "frees its memory when a client that does not read resets it with the code %i",
    async (code) => {
      await fill(60);
      const { stream } = open(way);
      stream.pause().end(fromStart);
      await until(() => sent() > 2);
      stream.close(code);
      await expect.poll(() => watched.at(-1)).toBe("ended 1");
      await until(() => server.service.inFlight === 0 && server.service.node.memory.bytes === 0);
    },
  );
});

test("a large answer is in flight until the client has read it, also after the deadline", async () => {
  await server.service.logV1.produce(new Caller("root"), Buffer.alloc(200_000));
  const { stream, answer } = open({ ":path": "/log.v1.Log/Consume", "grpc-timeout": "1S" });
  stream.pause().end(framed(Buffer.alloc(0)));
  await until(() => server.grpc.unreadBytes > 200_000);
  await sleep(1100);
  expect(watched).toEqual(["received", "sent"]);
  stream.resume();
  expect(await answer).toMatchObject({ status: "0" });
  expect([watched.at(-1), server.grpc.unreadBytes]).toEqual(["ended 0", 0]);
});

describe.each([
  ["gzip", gzipSync],
  ["deflate", deflateSync],
])("a request in %s", (encoding, compress) => {
  const way = { "grpc-encoding": encoding };
  const stream = { ...way, ":path": "/log.v1.Log/ProduceStream" };
  const compressed = (text: string) => framed(compress(requestOf(text)), true);

  test("keeps its place between plain ones", async () => {
    const texts = Array.from({ length: 60 }, (_, at) => `${at}`.padEnd(at % 4 ? 1 : 90_000, "."));
    const requests = texts.map((text, at) => (at % 3 === 2 ? produce(text) : compressed(text)));
    expect(await call(stream, Buffer.concat(requests))).toMatchObject({ body: offsets(60) });
    expect(cluster.texts).toEqual(texts);
  });

  test("may have its header in two chunks, behind another request", async () => {
    const [first, second] = [compressed("a"), compressed("b")];
    const opened = open(stream);
    opened.stream.write(Buffer.concat([first, second.subarray(0, 2)]));
    await until(() => cluster.texts.length === 1);
    opened.stream.end(second.subarray(2));
    expect(await opened.answer).toMatchObject({ status: "0", body: offsets(2) });
  });

  test.each([
    ["decompresses to more than the limit", compressed("a".repeat(20_000_000)), "8"],
    ["is cut short", framed(compress(requestOf("a")).subarray(0, -3), true), "13"],
    ["is not compressed, but says so", framed(requestOf("abc"), true), "13"],
  ])("that %s ends its call, and no other", async (_, request, status) => {
    for (const headers of [way, stream, { ...way, ":path": "/log.v1.Log/ConsumeStream" }]) {
      const { stream, answer } = open(headers);
      stream.write(request);
      expect(await answer).toMatchObject({ status });
    }
    expect(await call(way, compressed("b"))).toMatchObject({ status: "0" });
    expect(cluster.texts).toEqual(["b"]);
  });

  test("has the same raised limit as a plain append", async () => {
    vi.spyOn(server.service.limits, "largestBatch").mockReturnValue(3 * MESSAGE_BYTES_MAX);
    const [fits, tooLong] = ["a".repeat(2 * MESSAGE_BYTES_MAX), "a".repeat(3 * MESSAGE_BYTES_MAX)];
    for (const frame of [compressed, produce]) {
      expect(await call(way, frame(fits))).toMatchObject({ status: "0" });
      expect(await call(way, frame(tooLong))).toMatchObject({ status: "8" });
    }
  });

  test("may decompress to exactly the limit", async () => {
    const overhead = requestOf("a".repeat(MESSAGE_BYTES_MAX)).length - MESSAGE_BYTES_MAX;
    const longest = "a".repeat(MESSAGE_BYTES_MAX - overhead);
    expect(await call(way, compressed(longest))).toMatchObject({ status: "0" });
    expect(await call(way, compressed(`${longest}a`))).toMatchObject({ status: "8" });
  });
});

test("calls that are reset while they wait for decompression end, and hold nothing", async () => {
  const request = framed(gzipSync(requestOf("a".repeat(30_000)), { level: 0 }), true);
  const resets = Array.from({ length: 40 }, async (_, at) => {
    const { stream } = open({ "grpc-encoding": "gzip" });
    await new Promise((resolve) => stream.write(request, resolve));
    stream.destroy(at % 2 === 0 ? undefined : new Error("reset"));
  });
  await Promise.all(resets);
  await expect.poll(() => watched.filter((what) => what.startsWith("ended")).length).toBe(40);
  expect(server.grpc.arrivals.bytes).toBe(0);
  expect(await call({ "grpc-encoding": "gzip" }, request)).toMatchObject({ status: "0" });
});

test.each(["snappy", "constructor"])("the encoding %s is refused once it is used", async (name) => {
  const way = { "grpc-encoding": name };
  expect(await call(way, produce("a"))).toMatchObject({ status: "0" });
  expect(await call(way, framed(requestOf("b"), true))).toMatchObject({ status: "12" });
});

test.each(["Produce", "ProduceStream", "ConsumeStream"])(
  "an invalid timeout of %s is refused",
  async (name) => {
    const headers = { ":path": `/log.v1.Log/${name}`, "grpc-timeout": "soon" };
    expect(await call(headers, produce("a"))).toMatchObject({ status: "13" });
    expect(cluster.texts).toEqual([]);
  },
);

test.each(["10 S", "9000ms", "100000000u"])("the timeout %s is accepted", async (timeout) => {
  expect(await call({ "grpc-timeout": timeout }, produce("a"))).toMatchObject({ status: "0" });
});

test.each(["Produce", "ProduceStream"])(
  "%s refuses the compressed flag without an encoding",
  async (name) => {
    const answer = await call({ ":path": `/log.v1.Log/${name}` }, framed(requestOf("a"), true));
    expect(answer).toMatchObject({ status: "13" });
    expect(cluster.texts).toEqual([]);
  },
);

test.each([
  [{ "content-type": "application/json" }, 415],
  [{ "content-type": "application/grpc-web" }, 415],
  [{ ":method": "PUT" }, 405],
])("a request with %j is not gRPC", async (headers, status) => {
  const { head } = await call(headers, produce("a"));
  expect(head[":status"]).toBe(status);
  expect(cluster.texts).toEqual([]);
});

test("an unknown method is refused, and its stream closes although the client goes on", async () => {
  const { stream, answer } = open({ ":path": "/log.v1.Log/Nothing" });
  stream.write(produce("a"));
  expect(await answer).toMatchObject({ status: "12", head: { ":status": 200 } });
  await until(() => stream.closed);
});

describe("a standard service", () => {
  const health = (name: string) => ({ ":path": `/grpc.health.v1.Health/${name}` });
  const reflection = { ":path": "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo" };
  const serviceNamed = (name: string) => Buffer.from([0x0a, name.length, ...Buffer.from(name)]);

  test.each([health("Check"), health("Watch"), reflection])(
    "refuses a malformed request to %j",
    async (headers) => {
      expect(await call(headers, framed(Buffer.of(0xff)))).toMatchObject({ status: "13" });
    },
  );

  test("answers a compressed check, and knows no other service", async () => {
    const headers = { ...health("Check"), "grpc-encoding": "gzip" };
    const check = (name: string) => call(headers, framed(gzipSync(serviceNamed(name)), true));
    expect(await check("liveness")).toMatchObject({ status: "0", body: "00000000020801" });
    expect(await check("other")).toMatchObject({ status: "5", body: "" });
  });

  test("takes no more requests while the client reads no responses", async () => {
    const count = 3000;
    const listServices = framed(Buffer.of(0x3a, 0));
    const sent = () => watched.filter((what) => what === "sent").length;
    const { stream, answer } = open(reflection);
    stream.pause().end(Buffer.concat(Array(count).fill(listServices)));
    for (let before = -1; before < sent() || before === 0; await sleep(100)) before = sent();
    expect(sent()).toBeLessThan(count);
    stream.resume();
    expect(await answer).toMatchObject({ status: "0" });
    expect(sent()).toBe(count);
  });
});

test("a stream of short records reads a chunk only when it has taken those before it", async () => {
  const push = MessageDecoder.prototype.push;
  let unreadMax = 0;
  const spy = vi.spyOn(MessageDecoder.prototype, "push");
  spy.mockImplementation(function (this: MessageDecoder, chunk) {
    unreadMax = Math.max(unreadMax, this.bytes);
    push.call(this, chunk);
  });
  const requests = Buffer.concat(Array.from({ length: 20_000 }, () => produce("a")));
  const answer = await call({ ":path": "/log.v1.Log/ProduceStream" }, requests);
  spy.mockRestore();
  expect(answer).toMatchObject({ status: "0" });
  expect(unreadMax).toBeLessThan(produce("a").length);
});
