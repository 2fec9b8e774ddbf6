// The client library against gRPC servers with a log in memory. A script makes answers get lost,
// leaders change, and servers stop. Pauses between attempts are counted instead of waited for.

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import {
  type CairnClient,
  CairnError,
  type ConnectOptions,
  connect,
  type ReadRecord,
} from "../../src/client/client.ts";
import type { Fault } from "../../src/core/base/faults.ts";
import type { NodeId, Offset } from "../../src/core/base/ids.ts";
import { TestServer, type TestServerOptions } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";
import { fill } from "./servers.ts";

let cluster = new MemoryCluster();
let servers: TestServer[] = [];
let clients: CairnClient[] = [];
let pauses: number[] = [];

beforeEach(() => {
  cluster = new MemoryCluster();
  servers = [];
  clients = [];
  pauses = [];
});

afterEach(async () => {
  for (const client of clients) client.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

async function startServer(name: string, options: TestServerOptions = {}): Promise<TestServer> {
  const server = await TestServer.start(name, cluster, options);
  servers.push(server);
  return server;
}

/** Time for the client: pauses take none, and each lets the event loop turn. */
function clientOf(options: Partial<ConnectOptions> = {}, onPause = (_at: number) => {}) {
  const client = connect(
    { addresses: servers.map(({ address }) => address), ...options },
    {
      now: () => pauses.reduce((sum, ms) => sum + ms, 0),
      pause: (ms) => {
        pauses.push(ms);
        onPause(pauses.length);
        return new Promise((resolve) => setImmediate(resolve));
      },
    },
  );
  clients.push(client);
  return client;
}

const values = (...texts: string[]) => texts.map((value) => ({ value }));
const text = ({ value }: ReadRecord) => Buffer.from(value).toString();

async function readAll(client: CairnClient, from = 0): Promise<string[]> {
  const texts: string[] = [];
  for await (const record of client.read({ from })) texts.push(`${record.offset}${text(record)}`);
  return texts;
}

async function errorOf(promise: Promise<unknown>): Promise<CairnError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
  throw new Error("it did not fail");
}

describe("a client", () => {
  test("appends a batch, reads it back, and gets the end of the log and the servers", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    expect(await client.append(values("a", "b", ""))).toEqual({ offset: 0, count: 3, term: 1 });
    expect(await client.append(values("c"))).toMatchObject({ offset: 3 });
    expect(await readAll(client)).toEqual(["0a", "1b", "2", "3c"]);
    expect(await client.checkTail()).toBe(4);
    expect(await client.servers()).toEqual([{ id: "n1", address: server.address, isLeader: true }]);
    expect(client.counts).toEqual({
      unknownOutcomes: 0,
      retries: 0,
      duplicates: 0,
      batches: 2,
      records: 4,
    });
  });

  test("sends keys and headers with the record and reads them back", async () => {
    await startServer("n1");
    const client = clientOf();
    const headers = [{ name: "trace", value: "42" }];
    await client.append([{ value: "v", key: "k", headers }, { value: "plain" }]);
    const read: unknown[] = [];
    for await (const { key, headers: got = [] } of client.read()) {
      const pairs = got.map(({ name, value }) => [name, Buffer.from(value).toString()]);
      read.push([key === undefined ? null : Buffer.from(key).toString(), pairs]);
    }
    expect(read).toEqual([
      ["k", [["trace", "42"]]],
      [null, []],
    ]);
  });

  test("compresses batches that get smaller, and reads them back unchanged", async () => {
    await startServer("n1");
    const client = clientOf({ compression: "gzip" });
    const values = Array.from({ length: 50 }, (_, at) => `a line like any other, number ${at}`);
    await client.append(values.map((value) => ({ value, key: "k" })));
    await client.append([{ value: "short" }]);
    expect(cluster.entries.map(({ codec }) => codec)).toEqual([1, 0]);
    const read: string[] = [];
    for await (const { value, key } of client.read()) {
      read.push(`${Buffer.from(key ?? [])}${Buffer.from(value)}`);
    }
    expect(read).toEqual([...values.map((value) => `k${value}`), "short"]);
  });

  test("stores a consumer's position in the log, and fetches it again", async () => {
    await startServer("n1");
    const client = clientOf();
    await fill(client);
    expect((await errorOf(client.fetchCursor("mailer"))).code).toBe("cursor-not-found");
    await client.commitCursor("mailer", 7, { expected: null, ttlMs: 60_000 });
    await client.commitCursor("archive", 2);
    expect(await client.fetchCursor("mailer")).toMatchObject({ offset: 7, ttlMs: 60_000 });
    const late = await errorOf(client.commitCursor("mailer", 8, { expected: 6 }));
    expect([late.code, late.facts["offset"]]).toEqual(["cursor-mismatch", "7"]);
    expect((await client.listCursors()).map(({ name }) => name)).toEqual(["archive", "mailer"]);
    expect((await client.listCursors("m")).map(({ name }) => name)).toEqual(["mailer"]);
    await client.deleteCursor("mailer", { expected: 7 });
    expect((await client.listCursors()).map(({ name }) => name)).toEqual(["archive"]);
  });

  test("refuses an earlier writer with a fence", async () => {
    await startServer("n1");
    const client = clientOf();
    await client.append(values("before"), { fencingToken: "" });
    await client.fence("second");
    const former = await errorOf(client.append(values("late"), { fencingToken: "first" }));
    expect([former.code, former.isOutcomeUnknown]).toEqual(["fenced-off", false]);
    await client.append(values("after"), { fencingToken: "second" });
    expect((await errorOf(client.fence("third", { expected: "first" }))).code).toBe("fenced-off");
    expect(cluster.texts).toEqual(["before", "after"]);
  });

  test("trims the log through the leader, and gets the state of the asked server", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    await client.append(values("a", "b", "c"));
    expect(await client.trim(2)).toBe(2);
    expect(await client.trim(1)).toBe(2);
    expect((await errorOf(client.trim(4))).code).toBe("offset-out-of-range");
    expect(await client.status()).toMatchObject({
      name: "n1",
      state: "serving",
      role: "leader",
      startOffset: 2,
      endOffset: 3,
      members: [{ name: "n1", address: server.address, isLeader: true }],
    });
  });

  test("does not repeat a conditional commit whose outcome is unknown", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    await fill(client);
    server.node.mishaps.push({ after: { code: "outcome-unknown" } });
    const error = await errorOf(client.commitCursor("mailer", 7, { expected: null }));
    expect([error.code, error.isOutcomeUnknown]).toEqual(["outcome-unknown", true]);
    expect(await client.fetchCursor("mailer")).toMatchObject({ offset: 7 });
    server.node.mishaps.push({ after: { code: "outcome-unknown" } });
    await client.commitCursor("mailer", 9);
    expect(await client.fetchCursor("mailer")).toMatchObject({ offset: 9 });
  });

  test("joins waiting appends into one batch, and resolves each with its own offset", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    const texts = Array.from({ length: 100 }, (_, i) => `line ${i}`);
    const results = await Promise.all(texts.map((value) => client.append([{ value }])));
    expect(results.map(({ offset }) => offset)).toEqual(texts.map((_, i) => i));
    expect(cluster.texts).toEqual(texts);
    expect(server.node.offered.filter(({ kind }) => kind === "append")).toHaveLength(1);
  });

  test("keeps batches within their limits, in order", async () => {
    await startServer("n1");
    const client = clientOf({ batchRecordsMax: 10 });
    const texts = Array.from({ length: 35 }, (_, i) => `${i}`);
    await Promise.all(texts.map((value) => client.append([{ value }])));
    expect(cluster.texts).toEqual(texts);
    expect(cluster.entries.map(({ count }) => count)).toEqual([10, 10, 10, 5]);
  });

  test("refuses appends when too many bytes are waiting", async () => {
    await startServer("n1");
    const client = clientOf({ queueBytesMax: 1000 });
    const append = () => client.append([{ value: new Uint8Array(400) }]);
    const waiting = [append(), append()];
    const error = await errorOf(append());
    expect([error.code, error.isOutcomeUnknown]).toEqual(["overloaded", false]);
    expect(await Promise.all(waiting)).toMatchObject([{ offset: 0 }, { offset: 1 }]);
    expect(await append()).toMatchObject({ offset: 2 });
  });

  test("lets small appends wait beside one above queueBytesMax, but not many of those", async () => {
    await startServer("n1");
    const client = clientOf({ queueBytesMax: 1000 });
    const outcomesOf = (...sizes: number[]) =>
      Promise.all(
        sizes.map((size) =>
          client.append([{ value: new Uint8Array(size) }]).then(
            () => "appended",
            ({ code }) => code,
          ),
        ),
      );
    expect(await outcomesOf(10, 5000, 10)).toEqual(["appended", "appended", "appended"]);
    expect(await outcomesOf(5000, 5000, 5000)).toEqual(["appended", "appended", "overloaded"]);
  });

  test("refuses an empty list of addresses, and an append without records", async () => {
    expect(() => connect({ addresses: [] })).toThrow("no addresses");
    await startServer("n1");
    expect((await errorOf(clientOf().append([]))).code).toBe("malformed");
  });
});

describe("an append", () => {
  test("whose answer is lost is repeated, and is in the log once", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push("lose-answer");
    const client = clientOf();
    const appends = Promise.all([client.append(values("a")), client.append(values("b"))]);
    await until(() => cluster.endOffset === 2);
    server.breakConnections();
    expect((await appends).map(({ offset }) => offset)).toEqual([0, 1]);
    expect(cluster.texts).toEqual(["a", "b"]);
    expect(client.counts).toMatchObject({ unknownOutcomes: 1, duplicates: 1, batches: 1 });
  });

  test("that is lost before it arrives is repeated, and is in the log once", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push("lose-request");
    const client = clientOf();
    const append = client.append(values("a"));
    await until(() => server.node.mishaps.length === 0);
    server.breakConnections();
    expect(await append).toMatchObject({ offset: 0 });
    expect(cluster.texts).toEqual(["a"]);
    expect(client.counts).toMatchObject({ unknownOutcomes: 1, duplicates: 0 });
  });

  test("that is not answered in time is repeated, and is in the log once", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push("lose-answer");
    const client = clientOf({ attemptTimeoutMs: 100 });
    expect(await client.append(values("a"))).toMatchObject({ offset: 0 });
    expect(cluster.texts).toEqual(["a"]);
    expect(client.counts.unknownOutcomes).toBeGreaterThanOrEqual(1);
  });

  test("whose outcome the server does not know is repeated, and is in the log once", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push({ after: { code: "outcome-unknown" } });
    const client = clientOf();
    await client.append(values("a", "b"));
    expect(cluster.texts).toEqual(["a", "b"]);
    expect(client.counts).toMatchObject({ unknownOutcomes: 1, duplicates: 1 });
  });

  test("waits as long as an overloaded server asks, and does not count as an unknown outcome", async () => {
    const server = await startServer("n1");
    const overloaded: Fault = { code: "overloaded", what: "appends", retryAfterMs: 700 };
    server.node.mishaps.push({ instead: overloaded });
    const client = clientOf();
    await client.append(values("a"));
    expect(pauses).toEqual([700]);
    expect(client.counts).toMatchObject({ unknownOutcomes: 0, retries: 1 });
  });

  test("goes to the leader, and follows the hint of a former leader", async () => {
    await startServer("n1");
    const follower = await startServer("n2");
    const client = clientOf({ addresses: [follower.address] });
    await client.append(values("a"));
    expect(client.leader).toBe(servers[0]?.address);
    cluster.leader = "n2" as NodeId;
    await client.append(values("b"));
    expect([cluster.texts, pauses]).toEqual([["a", "b"], []]);
    expect(client.leader).toBe(follower.address);
  });

  test("waits for an election to end and goes to the new leader", async () => {
    await startServer("n1");
    await startServer("n2");
    cluster.leader = null;
    const client = clientOf({}, (count) => {
      if (count === 4) cluster.leader = "n2" as NodeId;
    });
    await client.append(values("a"));
    expect(cluster.texts).toEqual(["a"]);
    expect(pauses.length).toBeGreaterThanOrEqual(4);
    for (const ms of pauses) expect(ms).toBeGreaterThanOrEqual(100); // As the server asked.
    expect(client.counts.unknownOutcomes).toBe(0);
  });

  test("succeeds although the leader stops, and was the only given address", async () => {
    const leader = await startServer("n1");
    await startServer("n2");
    const client = clientOf({ addresses: [leader.address], attemptTimeoutMs: 500 });
    await client.append(values("a"));
    await client.servers(); // It knows the other by now.
    leader.node.mishaps.push("lose-answer");
    const append = client.append(values("b"));
    await until(() => cluster.endOffset === 2);
    cluster.leader = "n2" as NodeId;
    await leader.kill();
    expect(await append).toMatchObject({ offset: 1 });
    expect(await client.append(values("c"))).toMatchObject({ offset: 2 });
    expect(cluster.texts).toEqual(["a", "b", "c"]);
    expect(client.counts.unknownOutcomes).toBeGreaterThanOrEqual(1);
  });

  test("to a stopped server has no unknown outcome, because it was not sent", async () => {
    const dead = await startServer("n0");
    await dead.kill();
    await startServer("n1");
    cluster.leader = "n1" as NodeId;
    const client = clientOf();
    await client.append(values("a"));
    expect(cluster.texts).toEqual(["a"]);
    expect(client.counts.unknownOutcomes).toBe(0);
  });

  test("that fails with an unknown outcome cannot be appended after later ones", async () => {
    const server = await startServer("n1");
    const unknown: Fault = { code: "outcome-unknown" };
    for (let i = 0; i < 200; i++) server.node.mishaps.push({ instead: unknown });
    const client = clientOf({ timeoutMs: 3000 });
    const error = await errorOf(client.append(values("a")));
    expect([error.code, error.isOutcomeUnknown]).toEqual(["outcome-unknown", true]);
    const late = server.node.offered.find((request) => request.kind === "append");
    server.node.mishaps.length = 0;
    await client.append(values("b"));
    // The first attempt turns up after all: the new epoch has fenced it.
    if (late?.kind !== "append") throw new Error("no append was offered");
    expect(cluster.append(late)).toMatchObject({ fault: { code: "producer-fenced" } });
    expect(cluster.texts).toEqual(["b"]);
  });

  test("that is refused fails alone, and the sequence continues", async () => {
    await startServer("n1");
    const client = clientOf();
    const results = await Promise.allSettled([
      client.append(values("a")),
      client.append([{ value: new Uint8Array(1024 * 1024 + 1) }]),
      client.append(values("c")),
    ]);
    expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
    const reason = (results[1] as PromiseRejectedResult).reason as CairnError;
    expect([reason.code, reason.isOutcomeUnknown]).toEqual(["record-too-large", false]);
    expect(reason.facts).toEqual({ bytes: "1048577", bytesMax: "1048576" });
    expect(cluster.texts).toEqual(["a", "c"]);
    expect(await client.append(values("d"))).toMatchObject({ offset: 2 });
  });

  test("in one batch with an invalid append is sent alone when the batch is refused", async () => {
    await startServer("n1", { service: { recordBytesMax: 100 } });
    const client = clientOf();
    const results = await Promise.allSettled([
      client.append(values("a")),
      client.append([{ value: new Uint8Array(101) }]),
      client.append(values("c")),
    ]);
    expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
    expect(cluster.texts).toEqual(["a", "c"]);
  });

  test("with an expected end is sent alone, and refused if the log ends elsewhere", async () => {
    await startServer("n1");
    const client = clientOf();
    const results = await Promise.allSettled([
      client.append(values("a")),
      client.append(values("b"), { expectedEndOffset: 1 }),
      client.append(values("c")),
      client.append(values("d"), { expectedEndOffset: 1 }),
    ]);
    expect(results.map(({ status }) => status)).toEqual([
      "fulfilled",
      "fulfilled",
      "fulfilled",
      "rejected",
    ]);
    const reason = (results[3] as PromiseRejectedResult).reason as CairnError;
    expect(reason.facts).toEqual({ expected: "1", endOffset: "3" });
    expect(cluster.texts).toEqual(["a", "b", "c"]);
  });

  test("of a forgotten producer is sent as a new producer", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    await client.append(values("a"));
    server.node.mishaps.push({ instead: { code: "sequence-gap", expected: 0, sequence: 1 } });
    expect(await client.append(values("b"))).toMatchObject({ offset: 1 });
    const ids = server.node.offered.flatMap((request) =>
      request.kind === "append" ? [request.draft.producerId] : [],
    );
    expect(new Set(ids).size).toBe(2);
    expect(cluster.texts).toEqual(["a", "b"]);
  });

  test("that is aborted is not sent, or has an unknown outcome if it was in flight", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push("lose-answer");
    const client = clientOf({ attemptTimeoutMs: 200, batchRecordsMax: 1 });
    const [sent, queued] = [new AbortController(), new AbortController()];
    const first = client.append(values("a"), { signal: sent.signal });
    const second = client.append(values("b"), { signal: queued.signal });
    const third = client.append(values("c"));
    await until(() => cluster.endOffset === 1);
    queued.abort();
    sent.abort();
    const errors = [await errorOf(first), await errorOf(second)];
    expect(errors.map(({ code }) => code)).toEqual(["cancelled", "cancelled"]);
    expect(errors.map(({ isOutcomeUnknown }) => isOutcomeUnknown)).toEqual([true, false]);
    await third;
    expect(cluster.texts).toEqual(["a", "c"]);
  });

  test("fails when the client is closed, with an unknown outcome if it was in flight", async () => {
    const server = await startServer("n1");
    server.node.mishaps.push("lose-answer");
    const client = clientOf({ batchRecordsMax: 1 });
    const [first, second] = [client.append(values("a")), client.append(values("b"))];
    await until(() => cluster.endOffset === 1);
    client.destroy();
    const errors = [await errorOf(first), await errorOf(second)];
    expect(errors.map(({ code }) => code)).toEqual(["closed", "closed"]);
    expect(errors.map(({ isOutcomeUnknown }) => isOutcomeUnknown)).toEqual([true, false]);
    expect((await errorOf(client.append(values("c")))).code).toBe("closed");
    expect((await errorOf(client.checkTail())).code).toBe("closed");
  });

  test("among many, with lost answers and changing leaders, is in the log exactly once", async () => {
    const [first, second] = [await startServer("n1"), await startServer("n2")];
    const unknown: Fault = { code: "outcome-unknown" };
    const overloaded: Fault = { code: "overloaded", what: "appends", retryAfterMs: 1 };
    const pattern = [
      null,
      "lose-answer" as const,
      { after: unknown },
      null,
      { instead: overloaded },
      { instead: unknown },
      "lose-request" as const,
    ];
    for (const server of [first, second]) {
      for (let i = 0; i < 6; i++) server.node.mishaps.push(...pattern);
    }
    const client = clientOf({ attemptTimeoutMs: 30, batchRecordsMax: 7, timeoutMs: 600_000 });
    const texts = Array.from({ length: 400 }, (_, i) => `line ${i}`);
    const offsets: number[] = [];
    const appends = texts.map(async (value, i) => {
      offsets[i] = (await client.append([{ value }])).offset;
      if (i % 97 === 0) cluster.leader = (i % 2 === 0 ? "n2" : "n1") as NodeId;
    });
    await Promise.all(appends);
    expect(cluster.texts).toEqual(texts);
    expect(offsets).toEqual(texts.map((_, i) => i));
    expect(client.counts.duplicates).toBeGreaterThan(0);
    expect(client.counts.unknownOutcomes).toBeGreaterThanOrEqual(client.counts.duplicates);
  });
});

describe("a reader", () => {
  test("without follow stops at the end of the log as it was at the beginning", async () => {
    await startServer("n1");
    const client = clientOf();
    await client.append(values("a", "b", "c"));
    expect(await readAll(client, 1)).toEqual(["1b", "2c"]);
    expect(await readAll(client, 3)).toEqual([]);
    expect((await errorOf(readAll(client, 9))).code).toBe("offset-out-of-range");
  });

  test("with a limit stops there, even within a batch", async () => {
    await startServer("n1");
    const client = clientOf();
    await client.append(values("a", "b", "c"));
    const texts: string[] = [];
    for await (const record of client.read({ limit: 2, follow: true })) texts.push(text(record));
    expect(texts).toEqual(["a", "b"]);
  });

  test("that follows gets new records, and closes its stream", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    await client.append(values("a"));
    const texts: string[] = [];
    for await (const record of client.read({ follow: true })) {
      texts.push(text(record));
      if (texts.length === 5) break;
      await client.append(values(`next ${texts.length}`));
    }
    expect(texts).toEqual(["a", "next 1", "next 2", "next 3", "next 4"]);
    await until(() => server.service.inFlight === 0);
  });

  test("continues at its offset when the connection breaks", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    const texts = Array.from({ length: 1000 }, (_, i) => `line ${i}`);
    await client.append(texts.map((value) => ({ value })));
    const seen: string[] = [];
    for await (const record of client.read()) {
      seen.push(text(record));
      if (seen.length % 300 === 0) server.breakConnections();
    }
    expect(seen).toEqual(texts);
  });

  test("tries another server when one sends nothing", async () => {
    const stalled = await startServer("n1");
    await startServer("n2");
    const client = clientOf({ attemptTimeoutMs: 50 });
    await client.append(values("a", "b"));
    const { node } = stalled;
    const offer = node.offer.bind(node);
    node.offer = (request) => request.kind === "fetch-partitions" || offer(request);
    expect(await readAll(client)).toEqual(["0a", "1b"]);
    expect(await readAll(client)).toEqual(["0a", "1b"]);
  });

  test("gets an error when its offset was trimmed", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    await client.append(values("a"));
    const { node, service } = server;
    const [startOffset, endOffset] = [5 as Offset, 9 as Offset];
    node.offer = (request) => {
      const fault: Fault = { code: "offset-out-of-range", offset: 0, startOffset, endOffset };
      queueMicrotask(() => service.answer({ kind: "fault", requestId: request.requestId, fault }));
      return true;
    };
    const read = async () => {
      for await (const _ of client.read({ from: 0, follow: true })) break;
    };
    const error = await errorOf(read());
    expect(error.facts).toEqual({ offset: "0", startOffset: "5", endOffset: "9" });
    expect(error.message).toMatch(/\b0\b.* 5\b.* 9\b/);
  });

  test("ends when its signal is aborted", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    const controller = new AbortController();
    const read = async () => {
      for await (const _ of client.read({ follow: true, signal: controller.signal })) break;
    };
    const ended = errorOf(read());
    await until(() => server.node.waiting === 1);
    controller.abort();
    expect((await ended).code).toBe("cancelled");
    const early = new AbortController();
    const unconnected = clientOf().read({ follow: true, signal: early.signal }).next();
    early.abort();
    expect((await errorOf(unconnected)).code).toBe("cancelled");
    await until(() => server.service.inFlight === 0);
  });

  test("ends when the client is closed", async () => {
    const server = await startServer("n1");
    const client = clientOf();
    const read = async () => {
      for await (const _ of client.read({ follow: true })) break;
    };
    const ended = errorOf(read());
    await until(() => server.node.waiting === 1);
    client.close();
    expect((await ended).code).toBe("closed");
  });

  test("that is slow does not make the client read ahead without a limit", async () => {
    const server = await startServer("n1", { service: { fetchBytesMax: 65_536 } });
    const client = clientOf();
    for (let i = 0; i < 80; i++) {
      const record = { value: new Uint8Array(20_000) };
      await client.append(Array.from({ length: 25 }, () => record));
    }
    const iteration = client.read({ follow: true });
    await iteration.next();
    await quiet(() => server.node.fetchedBytes);
    // 40 MB are in the log: what is on the way is bounded by windows and buffers, not by that.
    // grpc-js holds 16 messages for its reader, whatever their size, and a batch is never cut.
    expect(server.node.fetchedBytes).toBeLessThan(25_000_000);
    await iteration.return(undefined);
  });
});

/** Lets the event loop turn until `condition` holds. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}

/** Lets the event loop turn until `value` stays as it is for many turns. */
async function quiet(value: () => number): Promise<void> {
  let last = -1;
  for (let same = 0; same < 2000;) {
    await new Promise((resolve) => setImmediate(resolve));
    same = value() === last ? same + 1 : 0;
    last = value();
  }
}
