// Every answer names its cluster, and calls for another cluster are refused, as a plain gRPC client
// sees it.

import { ChannelCredentials, Client, Metadata, type ServiceError } from "@grpc/grpc-js";
import { afterEach, beforeEach, expect, test } from "vitest";
import { encodeAppendRequest } from "../../../src/api/proto/cairn-append.ts";
import { TestServer } from "./grpc-harness.ts";
import { MemoryCluster } from "./memory-node.ts";

const OURS = "a".repeat(32);
const OTHER = "b".repeat(32);
const cluster = new MemoryCluster();
cluster.founding = OURS;
let server: TestServer;
let client: Client;

beforeEach(async () => {
  server = await TestServer.start("n1", cluster);
  client = new Client(server.address, ChannelCredentials.createInsecure());
});

afterEach(async () => {
  client.close();
  await server.stop();
});

const APPEND = encodeAppendRequest({
  records: [{ value: Buffer.from("a") }],
  gzip: null,
  producerId: 0,
  epoch: 0,
  sequence: 0,
  expectedEndOffset: null,
  fencingToken: null,
});

/** The initial metadata of the answer, or the error. */
function call(path: string, request: Buffer, meant: string | null) {
  const asIs = (bytes: Buffer) => bytes;
  const metadata = new Metadata();
  if (meant !== null) metadata.set("cairn-cluster", meant);
  return new Promise<{ reported: unknown; error: ServiceError | null }>((resolve) => {
    let reported: unknown = null;
    const made = client.makeUnaryRequest(path, asIs, asIs, request, metadata, (error) =>
      resolve({
        reported: error === null ? reported : error.metadata.get("cairn-cluster")[0],
        error,
      }),
    );
    made.on("metadata", (first: Metadata) => {
      [reported] = first.get("cairn-cluster");
    });
  });
}

test("an answer names its cluster, and so does a refusal", async () => {
  expect(await call("/log.v1.Log/GetServers", Buffer.alloc(0), null)).toEqual({
    reported: OURS,
    error: null,
  });
  const refused = await call("/log.v1.Log/Consume", Buffer.from([0x08, 0x63]), OURS);
  expect([refused.reported, refused.error?.code]).toEqual([OURS, 404]);
});

test("a call for another cluster is refused before anything is done", async () => {
  const { reported, error } = await call("/cairn.v1.Log/Append", APPEND, OTHER);
  expect([reported, error?.code]).toEqual([OURS, 9]);
  expect(error?.details).toContain(OTHER);
  expect(server.node.offered).toEqual([]);
  expect((await call("/cairn.v1.Log/Append", APPEND, OURS)).error).toBeNull();
  expect(cluster.texts).toEqual(["a"]);
});

test("a node without a log refuses calls for a cluster, because it may join another one", async () => {
  cluster.founding = null;
  const fresh = await TestServer.start("n1", cluster);
  const asked = client;
  client = new Client(fresh.address, ChannelCredentials.createInsecure());
  const { reported, error } = await call("/cairn.v1.Log/Append", APPEND, OURS);
  client.close();
  client = asked;
  await fresh.stop();
  cluster.founding = OURS;
  expect([reported, error?.code]).toEqual([undefined, 14]);
  expect(fresh.node.offered).toEqual([]);
});
