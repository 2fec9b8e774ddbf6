// Typed topics, options, traces and the signals of a worker's process, against a real node.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { BasicTracerProvider } from "@opentelemetry/sdk-trace-base";
import { afterAll, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { z } from "zod";

import { connect } from "../../src/client/client.ts";
import { startCluster } from "../../src/exports/testing.ts";

const cluster = await startCluster({ topics: { orders: 1, slow: 1, traced: 1, busy: 1 } });
const { client } = cluster;
afterAll(() => cluster.stop());
const MALFORMED = { code: "malformed" };

async function all<Item>(items: AsyncIterable<Item>) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

test("a schema checks what is appended and what is read", async () => {
  const schema = z.object({ id: z.number(), count: z.number().default(1) }).nullable();
  const orders = client.topic("orders", { schema });
  await orders.append([
    { key: "é", value: { id: 1 }, headers: { via: "web", none: undefined } },
    { value: null },
  ]);
  for (const wrong of [
    { value: { id: NaN } },
    { id: 3 },
    { value: { id: 1n } },
    { value: { id: 1 }, headers: new Map() },
  ]) {
    await expect(orders.append([{ value: { id: 2 } }, wrong as never])).rejects.toMatchObject(
      MALFORMED,
    );
  }
  const read = await all(orders.read());
  expectTypeOf(read.map(({ value }) => value)).toEqualTypeOf<
    ({ id: number; count: number } | null)[]
  >();
  expect(read.map(({ key, value, headers }) => [key, value, headers])).toEqual([
    ["é", { id: 1, count: 1 }, { via: "web" }],
    [undefined, null, {}],
  ]);
  await orders.raw.append([{ value: "[]" }]);
  await expect(all(orders.read())).rejects.toMatchObject({ ...MALFORMED, facts: { offset: "2" } });
});

test("appends stay in order with an asynchronous schema and a codec of the program", async () => {
  const codec = {
    encode: (n: number) => Uint8Array.of(n),
    decode: (bytes: Uint8Array) => bytes[0] ?? 0,
  };
  const slow = client.topic("slow", { codec, schema: z.number().refine((n) => sleep(n, n !== 1)) });
  await Promise.allSettled([40, 1, 2].map((value) => slow.append([{ value }])));
  expect((await all(slow.read())).map(({ value }) => value)).toEqual([40, 2]);
});

test("ifMissing leaves a topic as it is, but not one whose name differs by case", async () => {
  await Promise.all(
    [2, 2].map((partitions) => client.createTopic("once", { partitions, ifMissing: true })),
  );
  await client.createTopic("once", { partitions: 5, ifMissing: true });
  expect((await client.describeTopic("once")).partitions).toHaveLength(2);
  await expect(client.createTopic("Once", { ifMissing: true })).rejects.toMatchObject({
    code: "topic-exists",
  });
});

test("released calls warn once of an unknown option, and new ones refuse it", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  for (const _ of [1, 2]) await client.append([{ value: "a" }], { topic: "orders" } as never);
  await client.createTopic("a", { numPartitions: 3 } as never);
  await all(client.topic("a").read({ partition: 0, fromBeginning: true } as never));
  connect({ addresses: cluster.addresses, clientId: "me" } as never).close();
  expect(warn.mock.calls.map(([text]) => /"(\w+)"/.exec(`${text}`)?.[1])).toEqual([
    "topic",
    "numPartitions",
    "fromBeginning",
    "clientId",
  ]);
  expect(() => client.topic("a", { serializer: "json" } as never)).toThrow(/serializer/);
  for (const options of [
    { maxRetries: 1 },
    { concurrency: 0 },
    { from: "end" },
    { deadLetter: "a" },
    { stopOn: ["SIGKILL"] },
  ]) {
    await expect(client.group("g").work("a", () => null, options as never)).rejects.toMatchObject(
      MALFORMED,
    );
  }
});

test("a handler continues the trace that has appended its record", async () => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  trace.setGlobalTracerProvider(new BasicTracerProvider());
  onTestFinished(() => {
    for (const api of [context, propagation, trace]) api.disable();
  });
  const traced = client.topic("traced", { codec: "json" });
  const traceId = () => trace.getActiveSpan()?.spanContext().traceId;
  const sent = await Promise.all(
    [1, 2].map((value) =>
      trace
        .getTracer("test")
        .startActiveSpan("request", () => traced.append([{ value }]).then(traceId)),
    ),
  );
  await traced.append([{ value: 3 }]);
  const stop = new AbortController();
  const received: unknown[] = [];
  await client
    .group("traces")
    .work(traced, () => received.push(traceId()) === 3 && stop.abort(), { signal: stop.signal });
  expect(new Set(received).size).toBe(3);
  expect(received).toEqual([...sent, undefined]);
});

test("SIGTERM ends a process within its batch, even if the handler never yields", async () => {
  await client.topic("busy").append(Array.from({ length: 500 }, () => ({ value: "x" })));
  const program = `
    import { connect } from "cairnlog/client";
    const client = connect({ addresses: ${JSON.stringify(cluster.addresses)} });
    await client.group("signals").work("busy", () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
      process.stdout.write(".");
    }, { stopOn: ["SIGTERM"] });
    client.close();`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
  let handled = 0;
  child.stdout
    .once("data", () => child.kill("SIGTERM"))
    .on("data", (dots) => {
      handled += dots.length;
    });
  expect(await once(child, "close")).toEqual([0, null]);
  expect(handled).toBeLessThan(500);
  expect(await client.group("signals").committed("busy")).toEqual([handled]);
});
