// Unary calls are served without grpc-js, except compressed ones. Both ways must look the same to a
// client, so each case runs on both.

import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from "node:http2";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { CallWatcher } from "../../src/adapters/grpc/grpc-interceptor.ts";
import { encodeProduceRequest } from "../../src/proto/log-v1.ts";
import { TestServer } from "./grpc-harness.ts";
import { MemoryCluster } from "./memory-node.ts";
import { until } from "./stock-client.ts";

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
  stream.on("data", (bytes: Buffer) => Object.assign(seen, { body: bytes.toString("hex") }));
  const answer = new Promise<typeof seen>((resolve) => stream.on("end", () => resolve(seen)));
  return { stream, answer };
}

async function call(headers: OutgoingHttpHeaders, ...pieces: Buffer[]) {
  const { stream, answer } = open(headers);
  for (const piece of pieces) await new Promise((resolve) => stream.write(piece, resolve));
  stream.end();
  return answer;
}

describe.each([
  ["directly", {}],
  // A call with this header may still send messages that are not compressed.
  ["by grpc-js", { "grpc-encoding": "gzip" }],
])("a unary call that is served %s", (how, way) => {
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

test("a compressed request is served", async () => {
  const request = framed(gzipSync(encodeProduceRequest(Buffer.from("a"))), true);
  expect(await call({ "grpc-encoding": "gzip" }, request)).toMatchObject({ status: "0" });
  expect(cluster.texts).toEqual(["a"]);
});

test("an invalid timeout is refused", async () => {
  expect(await call({ "grpc-timeout": "soon" }, produce("a"))).toMatchObject({ status: "13" });
});
