// Unary calls and streams of appends are served without grpc-js, except compressed ones. Both ways
// must look the same to a client, so each case runs on both.

import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { CallWatcher } from "../../../src/adapters/grpc/grpc-interceptor.ts";
import { MessageDecoder } from "../../../src/adapters/grpc/message-decoder.ts";
import { encodeAppendRequest } from "../../../src/api/proto/cairn-append.ts";
import { encodeProduceRequest, encodeProduceResponse } from "../../../src/api/proto/log-v1.ts";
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
let isInGrpcJs: boolean;

const watcher: CallWatcher = {
  began: ({ call }) => {
    isInGrpcJs = "sendStatus" in call;
    return {
      received: () => void watched.push("received"),
      sent: () => void watched.push("sent"),
      ended: (code) => void watched.push(`ended ${code}`),
    };
  },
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

const produce = (text: string) => framed(encodeProduceRequest(Buffer.from(text)));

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

const WAYS: [string, OutgoingHttpHeaders][] = [
  ["directly", {}],
  // A call with this header may still send messages that are not compressed.
  ["by grpc-js", { "grpc-encoding": "gzip" }],
];

describe.each(WAYS)("a unary call that is served %s", (how, way) => {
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
    expect(isInGrpcJs).toBe(how === "by grpc-js");
  });

  test("may arrive byte by byte", async () => {
    const pieces = [...produce("abc")].map((byte) => Buffer.of(byte));
    expect(await call(way, ...pieces)).toMatchObject({ status: "0" });
    expect(cluster.texts).toEqual(["abc"]);
  });

  test.each([
    ["no request", [], "12"],
    ["half a header", [produce("a").subarray(0, 3)], "12"],
    ["half a request", [produce("abc").subarray(0, -1)], "12"],
    ["two requests", [produce("a"), produce("b")], "12"],
    ["a request that is too large", [produce("a".repeat(MESSAGE_BYTES_MAX))], "8"],
    ["a malformed request", [framed(Buffer.of(0xff))], "3"],
  ])("with %s is refused", async (_, pieces, status) => {
    expect(await call(way, Buffer.concat(pieces))).toMatchObject({ status, body: "" });
    expect(cluster.texts).toEqual([]);
    // grpc-js refuses a large request before an interceptor sees it.
    if (how === "directly") expect(watched.at(-1)).toBe(`ended ${status}`);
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
    stream.end(framed(Buffer.alloc(0)));
    await until(() => server.node.offered.length === 1);
    stream.close(constants.NGHTTP2_CANCEL);
    await expect.poll(() => server.node.offered.at(-1)?.kind).toBe("cancel");
    expect(watched).toEqual(["received", "ended 1"]);
  });
});

describe.each(WAYS)("a stream of appends that is served %s", (how, encoding) => {
  const way = { ...encoding, ":path": "/log.v1.Log/ProduceStream" };
  const offsets = (count: number) =>
    Array.from({ length: count }, (_, offset) => framed(encodeProduceResponse(offset)))
      .map((response) => response.toString("hex"))
      .join("");

  test("is answered in order, and watched", async () => {
    const answer = await call(way, Buffer.concat([produce("a"), produce("b")]), produce("c"));
    expect(answer).toMatchObject({ status: "0", body: offsets(3) });
    expect(answer.head).toMatchObject({ "cairn-cluster": CLUSTER });
    expect(cluster.texts).toEqual(["a", "b", "c"]);
    const each = (what: string) => [what, what, what];
    expect(watched.toSorted()).toEqual(["ended 0", ...each("received"), ...each("sent")]);
    expect(isInGrpcJs).toBe(how === "by grpc-js");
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

  test("ends when a request is too large, before all of it has arrived", async () => {
    const { stream, answer } = open(way);
    stream.write(produce("a".repeat(MESSAGE_BYTES_MAX)).subarray(0, 100));
    expect(await answer).toMatchObject({ status: "8" });
  });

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
    const count = 50_000;
    const { stream, answer } = open(way);
    stream.pause();
    stream.end(Buffer.concat(Array.from({ length: count }, () => produce("a"))));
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
    const requests = Buffer.concat(Array.from({ length: 5000 }, () => produce("a")));
    await new Promise((resolve) => stream.write(requests, resolve));
    await until(() => watched.length >= 256);
    stream.destroy();
    await expect.poll(() => watched.at(-1)).toBe("ended 1");
  });

  test("appends nothing after a malformed request", async () => {
    const malformed = framed(Buffer.of(0xff));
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
    const answer = await call(
      { ...way, ...path },
      Buffer.concat([framed(request), framed(request)]),
    );
    expect(answer).toMatchObject({ status: "0" });
    expect(cluster.texts).toEqual([...texts, ...texts]);
  });
});

test("a compressed request is served", async () => {
  const request = framed(gzipSync(encodeProduceRequest(Buffer.from("a"))), true);
  expect(await call({ "grpc-encoding": "gzip" }, request)).toMatchObject({ status: "0" });
  expect(cluster.texts).toEqual(["a"]);
});

test("an invalid timeout is refused", async () => {
  expect(await call({ "grpc-timeout": "soon" }, produce("a"))).toMatchObject({ status: "13" });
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
