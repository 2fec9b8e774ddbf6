// The log has what a program gave: the bytes at the time of the call, empty values apart from null
// ones, and keys that stay distinct. Against a real node.

import { setImmediate as nextTurn } from "node:timers/promises";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { afterAll, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import {
  APPEND_RECORDS_MAX,
  appendBatchesRequest,
  encodeAppendRequest,
} from "../../src/api/proto/cairn-append.ts";
import { CLUSTER_METADATA } from "../../src/api/proto/rpc-messages.ts";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { BatchAdmission } from "../../src/api/service/appends/batch-admission.ts";
import {
  AppendQueue,
  NO_CONDITIONS,
  PendingAppend,
  WaitingBytes,
} from "../../src/client/appends/append-queue.ts";
import { EncodedRecords } from "../../src/client/appends/encoded-records.ts";
import { connect, type RecordInput } from "../../src/client/client.ts";
import { startCluster } from "../../src/exports/testing.ts";

const cluster = await startCluster();
const { client } = cluster;
afterAll(() => cluster.stop());
const COMPACT = { settings: { cleanup: "compact" } } as const;
const TEN = Array.from({ length: 10 }, (_, nth) => nth);

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

// ---- buffers ----

/** Starts ten appends that share one buffer, and overwrites it after the last call. */
function reusing(
  bytes: number,
  append: (records: (RecordInput & { value: Buffer })[], nth: number) => Promise<unknown>,
): Promise<unknown> {
  const buffer = Buffer.alloc(bytes);
  const part = buffer.subarray(0, 1);
  const records = [{ key: part, value: buffer, headers: { nth: part } }];
  const appends = TEN.map((nth) => buffer.fill(nth) && append(records, nth));
  buffer.fill(255);
  records.length = 0;
  return Promise.all(appends);
}

const scratch = Buffer.alloc(20_000);
const intoScratch = (value: Buffer) => scratch.subarray(0, value.copy(scratch));
const reusingCodec = { encode: intoScratch, decode: (bytes: Buffer) => bytes };
const waitingCodec = { ...reusingCodec, encode: (value: Buffer) => nextTurn(value) };

const WAYS: Record<string, (name: string, bytes: number) => Promise<unknown>> = {
  "the first appends to a topic": (name, bytes) =>
    reusing(bytes, (records) => client.topic(name).append(records)),
  "compressed appends": (name, bytes) => {
    const own = connect({ addresses: cluster.addresses, compression: "gzip" });
    return reusing(bytes, (records) => own.topic(name).append(records)).finally(() => own.close());
  },
  "appends to a topic that was created again": async (name, bytes) => {
    await client.topic(name).append([{ value: "earlier" }]);
    await client.deleteTopic(name);
    await client.createTopic(name);
    await reusing(bytes, (records) => client.topic(name).append(records));
  },
  appendAs: (name, bytes) =>
    reusing(bytes, (records, nth) =>
      client.topic(name).appendAs({ id: nth + 1, epoch: 0, sequence: 0 }, records),
    ),
  "a codec that reuses its buffer": (name, bytes) =>
    reusing(bytes, (records) => client.topic(name, { codec: reusingCodec }).append(records)),
  "a codec that waits": (name, bytes) =>
    reusing(bytes, (records) => client.topic(name, { codec: waitingCodec }).append(records)),
  "a transaction": (name, bytes) =>
    client.transaction((tx) =>
      reusing(bytes, (records, nth) =>
        nth === 5
          ? tx.topic(client.topic(name, { codec: waitingCodec })).append(records)
          : tx.topic(name).append(records),
      ),
    ),
};

async function expectTen(name: string, bytes: number): Promise<void> {
  const read = (await all(client.topic(name).read())).slice(-10);
  const found = read.map(({ key, value, headers }) => [
    key?.[0],
    headers?.[0]?.value[0],
    value.filter((byte) => byte === key?.[0]).length,
  ]);
  expect(found.sort()).toEqual(TEN.map((nth) => [nth, nth, bytes]));
}

test.each(Object.keys(WAYS))("a buffer may be reused at once: %s", async (way) => {
  for (const bytes of [4, scratch.length]) {
    const name = `${way.replaceAll(" ", "-")}-${bytes}`;
    await client.createTopic(name);
    await WAYS[way]?.(name, bytes);
    await expectTen(name, bytes);
  }
});

test("a buffer may be reused at once: the client's own appends", async () => {
  await reusing(4, (records) => client.append(records));
  await expectTen("default", 4);
  const appendAs = (records: RecordInput[], nth: number) =>
    client.appendAs({ id: nth + 1, epoch: 0, sequence: 0 }, records);
  await reusing(5, appendAs);
  await expectTen("default", 5);
});

test("appends are joined only up to the headers that one request may have", () => {
  const value = Buffer.from("1");
  const headers = Array.from({ length: 1024 }, () => ({ name: "h", value }));
  const records = new EncodedRecords([{ value, headers }]);
  const queue = new AppendQueue(new WaitingBytes(Infinity));
  const waiter = { resolve: () => undefined, reject: () => undefined };
  for (let nth = 0; nth < 100; nth++)
    queue.push(new PendingAppend(records, NO_CONDITIONS, 0, 1, waiter));
  expect(queue.takeBatch(Infinity, Infinity).appends).toHaveLength(APPEND_RECORDS_MAX / 1024);
});

test("the size of an append counts the bytes of its headers' names", () => {
  const value = Buffer.alloc(0);
  const records = new EncodedRecords([{ value, headers: [{ name: "€".repeat(100), value }] }]);
  expect(records.bytes).toBeGreaterThan(300);
});

// ---- empty values ----

const marks = async (name: string) =>
  (await all(client.topic(name).read())).map(({ isNull }) => isNull);

test("an empty value is data, and only null is a tombstone", async () => {
  await client.createTopic("signatures", COMPACT);
  const texts = client.topic("signatures", { codec: "text" });
  const nothing = { encode: () => new Uint8Array(0), decode: () => 0 };
  await texts.append([{ key: "a", value: "" }]);
  await client.topic("signatures", { codec: nothing }).append([{ key: "b", value: 0 }]);
  await texts.raw.append([
    { key: "c", value: Buffer.alloc(0) },
    { key: "d", value: null },
  ]);
  expect(await marks("signatures")).toEqual([false, false, false, true]);
  expect((await all(texts.read())).map(({ value }) => value)).toEqual(["", "", "", null]);
});

/** Sends an empty value without `is_null`, in each call that appends. */
async function appendUnmarked(name: string, metadata: Metadata): Promise<void> {
  const grpc = new Client(cluster.addresses[0] as string, credentials.createInsecure());
  onTestFinished(() => grpc.close());
  const request = encodeAppendRequest({
    records: [{ key: Buffer.from("k"), value: Buffer.alloc(0) }],
    topic: { name, partition: 0 },
    ...{ gzip: null, producerId: 0, epoch: 0, sequence: 0, ...NO_CONDITIONS },
  });
  const asIs = (bytes: Buffer) => bytes;
  const unary = (path: string, bytes: Buffer) =>
    new Promise((resolve, reject) =>
      grpc.makeUnaryRequest(path, asIs, asIs, bytes, metadata, (error) =>
        error === null ? resolve(null) : reject(error),
      ),
    );
  await unary(RPC.Append.path, request);
  await unary(RPC.AppendBatches.path, appendBatchesRequest.encode({ appends: [request] }));
  await grpc
    .makeBidiStreamRequest(RPC.AppendStream.path, asIs, asIs, metadata)
    .end(request)
    .toArray();
}

test("an empty value without a mark is data, whichever client sends it", async () => {
  await client.createTopic("outside", COMPACT);
  const metadata = new Metadata();
  metadata.set(CLUSTER_METADATA, client.cluster as string);
  await appendUnmarked("outside", metadata);
  expect(await marks("outside")).toEqual([false, false, false]);
});

test("an empty value that 0.7 has stored is a tombstone, but only in a compacted topic", async () => {
  await client.createTopic("old-table", COMPACT);
  await client.createTopic("old-log");
  const { batch } = BatchAdmission.prototype;
  function storeUnmarked(this: BatchAdmission, ...[request, ...rest]: Parameters<typeof batch>) {
    const records = request.records.map(({ isNull: _, ...unmarked }) => unmarked);
    return batch.call(this, { ...request, records }, ...rest);
  }
  for (const [name, value] of [
    ["old-table", null],
    ["old-log", ""],
  ] as const) {
    const spy = vi.spyOn(BatchAdmission.prototype, "batch").mockImplementation(storeUnmarked);
    await appendUnmarked(name, new Metadata()).finally(() => spy.mockRestore());
    const texts = client.topic(name, { codec: "text" });
    await texts.append([{ key: "last", value: "x" }]);
    expect((await all(texts.read())).map((each) => each.value)).toEqual([value, value, value, "x"]);
    for await (const { records } of client.group(name).consume([texts])) {
      expect(records[0]?.value).toBe(value);
      break;
    }
    // As the mirror and `restore-topic` copy records.
    await client.createTopic(`${name}-copy`, COMPACT);
    await client.topic(`${name}-copy`).append(await all(texts.raw.read({ limit: 1 })));
    expect(await marks(`${name}-copy`)).toEqual([value === null]);
  }
});

// ---- keys ----

test("a key that is not UTF-8 needs a codec", async () => {
  const keyCodec = {
    encode: (key: bigint) => Buffer.from(new BigInt64Array([key]).buffer).reverse(),
    decode: async (bytes: Buffer) => bytes.readBigInt64BE(),
  };
  await client.createTopic("balances", COMPACT);
  const balances = client.topic("balances", { codec: "text", keyCodec });
  await balances.append([{ key: 200n, value: "a" }]);
  await client.transaction((tx) => tx.topic(balances).append([{ key: 201n, value: "b" }]));
  const keys = (await all(client.topic(balances).read())).map(({ key }) => key);
  expectTypeOf(keys).toEqualTypeOf<(bigint | undefined)[]>();
  expect(keys).toEqual([200n, 201n]);
  await expect(all(client.topic("balances", { codec: "text" }).read())).rejects.toMatchObject({
    code: "malformed",
    message: expect.stringContaining("keyCodec"),
  });
  expect(() => client.topic("balances", { keyCodec: "long" as never })).toThrow("keyCodec");
});

test("a key with half of a surrogate pair is refused", async () => {
  const records = [{ key: "a😀".slice(0, 2), value: "x" }];
  await expect(client.append(records)).rejects.toThrow("surrogate");
  await expect(client.topic("default", { codec: "text" }).append(records)).rejects.toThrow(
    "surrogate",
  );
});

// ---- acknowledgements ----

test("a used sequence is acknowledged only for the same keys and values", async () => {
  await client.createTopic("imports", { partitions: 2 });
  const position = { id: 42, epoch: 0, sequence: 0 };
  const records = [{ value: "a" }, { key: "k", value: "b" }];
  const appendAs = (given: RecordInput[]) =>
    client.topic("imports").appendAs(position, given, { partition: 1 });
  await client.topic("imports").append([{ value: "earlier" }], { partition: 1 });
  await appendAs(records);
  await client.topic("imports").append([{ value: "later" }], { partition: 1 });
  for (const other of [{ key: "k", value: "c" }, { key: "l", value: "b" }, { value: "b" }]) {
    await expect(appendAs([{ value: "a" }, other])).rejects.toMatchObject({
      code: "malformed",
      message: expect.stringContaining("sequence 0 was used for other records, at offset 1"),
      isOutcomeUnknown: false,
    });
  }
  const traced = records.map((record) => ({ ...record, headers: { traceparent: "new" } }));
  expect(await appendAs(traced)).toMatchObject({ offset: 1 });
  await client.topic("imports").trim(3, { partition: 1 });
  expect(await appendAs(records)).toMatchObject({ offset: 1 });
  expect(await client.topic("imports").checkTail({ partition: 1 })).toBe(4);
});

test("a repeat in the topic default may not turn an empty value into null", async () => {
  const position = { id: 43, epoch: 0, sequence: 0 };
  const { offset } = await client.appendAs(position, [{ key: "k", value: "" }]);
  expect(await client.appendAs(position, [{ key: "k", value: "" }])).toMatchObject({ offset });
  await expect(client.appendAs(position, [{ key: "k", value: null }])).rejects.toMatchObject({
    code: "malformed",
  });
});

test("a fence refuses appends without a token, until it is removed", async () => {
  await client.createTopic("ledger");
  const [ledger, records] = [client.topic("ledger"), [{ value: "x" }]];
  const position = { id: 7, epoch: 0, sequence: 0 };
  await ledger.fence("mine");
  for (const append of [
    () => ledger.append(records),
    () => ledger.appendAs(position, records),
    () => client.transaction((tx) => tx.topic("ledger").append(records)),
  ])
    await expect(append()).rejects.toMatchObject({ code: "fenced-off" });
  const pipelined: Promise<unknown>[] = [];
  for (let nth = 0; nth < 5; nth++) {
    pipelined.push(ledger.append(records).catch(({ code }) => code));
    await new Promise(setImmediate);
  }
  expect(await Promise.all(pipelined)).toEqual(Array(5).fill("fenced-off"));
  expect(await ledger.checkTail()).toBe(0);
  await ledger.appendAs(position, records, { fencingToken: "mine" });
  await client.transaction((tx) => tx.topic("ledger").append(records, { fencingToken: "mine" }));
  await ledger.fence("");
  await ledger.append(records);
  expect(await all(ledger.read())).toHaveLength(3);
});
