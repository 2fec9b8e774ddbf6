// Typed topics, options, traces and the signals of a worker's process, against a real node.

import "../built.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { TracerProvider } from "@opentelemetry/sdk-trace";
import { afterAll, expect, expectTypeOf, onTestFinished, test } from "vitest";
import { z } from "zod";
import { connect } from "../../src/client/client.ts";
import { inRecordSpan } from "../../src/client/record-traces.ts";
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

test("JSON does not read a key's empty value as a tombstone", async () => {
  const empties = client.topic("empties", { codec: "json" });
  await client.createTopic(empties, { settings: { cleanup: "compact" } });
  await empties.raw.append([{ key: "a", value: "" }]);
  await expect(all(empties.read())).rejects.toMatchObject(MALFORMED);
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

const id = z.string().default(() => crypto.randomUUID());
const doubled = z.number().transform((n) => 2 * n);
const UUID = expect.stringMatching(/^[0-9a-f-]{36}$/);
const renamed = z.object({ user_name: z.string() }).transform((user) => ({ name: user.user_name }));

test.each<[string, z.ZodType, unknown, unknown, unknown]>([
  ["defaults", z.object({ id }), { secret: 1 }, { id: UUID }, { id: UUID }],
  ["normal forms", z.string().trim(), " a ", "a", "a"],
  ["a transform", doubled, 1, 1, 2],
  [
    "a transform beside a default",
    z.array(z.object({ id, n: doubled, rest: z.any() })),
    [{ n: 1, rest: { a: [1] }, secret: 1 }],
    [{ id: UUID, n: 1, rest: { a: [1] } }],
    [{ id: UUID, n: 2, rest: { a: [1] } }],
  ],
  [
    "a renaming",
    z.object({ id, user: renamed }),
    { user: { user_name: "a", secret: 1 } },
    { id: UUID, user: { user_name: "a" } },
    { id: UUID, user: { name: "a" } },
  ],
  [
    "a field that only another member of a union reads",
    z.union([z.object({ secret: z.string() }), z.object({ n: doubled })]),
    { n: 1, secret: 1 },
    { n: 1 },
    { n: 2 },
  ],
  [
    "values that JSON lacks",
    z.object({ n: z.string().transform(BigInt), tags: z.set(z.string()).default(new Set()) }),
    { n: "1", secret: 1 },
    { n: "1" },
    { n: 1n, tags: new Set() },
  ],
  ["a clone", z.any().transform((all) => [structuredClone(all)]), { a: 1 }, { a: 1 }, [{ a: 1 }]],
  ["no tombstone", z.any().transform(() => null), 1, 1, null],
])("all readers get one value, and nothing stripped is stored: %s", async (...row) => {
  const [name, schema, value, stored, output] = row;
  const topic = client.topic(name.replaceAll(" ", "-"), { schema });
  await client.createTopic(topic);
  await topic.append([{ value }]);
  const [[one], [other]] = [await all(topic.read()), await all(topic.read())];
  expect([one?.raw.json(), one?.value]).toEqual([stored, output]);
  expect(other?.value).toEqual(one?.value);
});

test("a schema whose output cannot be stored is refused, and one that strips in place is not", async () => {
  const random = client.topic("strips", { schema: z.number().transform(() => Math.random()) });
  await client.createTopic(random);
  await expect(random.append([{ value: 1 }])).rejects.toThrow("differs each time");
  const validate = (value: unknown) =>
    Reflect.deleteProperty(value as object, "secret") && { value };
  const topic = client.topic(random, { schema: { "~standard": { validate } } as never });
  await topic.append([{ value: { a: 1, secret: 2 } }]);
  expect((await all(topic.raw.read())).map((record) => record.text())).toEqual(['{"a":1}']);
});

test("an asynchronous codec keeps the order, and a worker retries when it rejects", async () => {
  let outages = 0;
  const codec = {
    encode: (n: number) => sleep(n, `${n}`),
    async decode(bytes: Buffer) {
      if (outages-- > 0) throw new Error("the registry is down");
      return Number(bytes.toString());
    },
  };
  const topic = client.topic("registry", { codec });
  await client.createTopic(topic);
  const late = topic.append([{ value: 200 }], { signal: AbortSignal.abort() });
  await expect(late).rejects.toMatchObject({ code: "cancelled" });
  await Promise.all([40, 1].map((value) => topic.append([{ value }])));
  await client.transaction((tx) => tx.topic(topic).append([{ value: 2 }]));
  const stop = new AbortController();
  const seen: number[] = [];
  outages = 2;
  const options = { signal: stop.signal, backoffMs: 1, onError() {} };
  await client
    .group("r")
    .work(topic, ({ value }) => seen.push(value) === 3 && stop.abort(), options);
  expect(seen).toEqual([40, 1, 2]);
});

test("a typed topic stands wherever a name does, and keeps its types", async () => {
  await using own = connect({ addresses: cluster.addresses });
  const counts = own.topic(client.topic("counts", { schema: z.number() }));
  const notes = own.topic("notes", { codec: "text" });
  for (const topic of [counts, notes]) await own.createTopic(topic);
  await own.configureTopic(notes, { partitions: 2 });
  expect((await own.describeTopic(notes)).partitions).toHaveLength(2);
  await own.transaction((tx) =>
    tx.topic(counts.raw).append([..."12x3"].map((value) => ({ value }))),
  );
  const group = own.group("typed");
  const seen: number[] = [];
  const loop = async () => {
    for await (const { records } of group.consume([counts]))
      seen.push(...records.map(({ value }) => value));
  };
  await expect(loop()).rejects.toMatchObject({ ...MALFORMED, facts: { offset: "2" } });
  expect([seen, await group.committed(counts)]).toEqual([[1, 2], [2]]);
  await group.reset(counts, "earliest");
  await group.commit(counts, 3);
  const stop = new AbortController();
  await group.work(
    [counts, notes, "default"],
    ({ value }) => {
      expectTypeOf(value).toEqualTypeOf<number | string | Uint8Array>();
      if (value === 3) stop.abort();
    },
    { deadLetter: own.topic("typed-dead", { codec: "text" }), signal: stop.signal },
  );
  await own.deleteTopic(notes);
  await expect(own.describeTopic("notes")).rejects.toMatchObject({ code: "unknown-topic" });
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

test("a typed record that is appended again keeps its time, and the headers that were left alone", async () => {
  const from = client.topic("original", { codec: "json" });
  const to = client.topic("copied", { codec: "json" });
  for (const name of ["original", "copied"]) await client.createTopic(name);
  const headers = [
    { name: "twice", value: "1" },
    { name: "twice", value: "2" },
    { name: "none", value: null },
    { name: "binary", value: Buffer.from([255, 0]) },
  ];
  await from.append([{ key: "k", value: { id: 1 }, headers, createdMs: 1000 }]);
  const [read] = await all(from.read());
  if (read === undefined) throw new Error("no record");
  const changed = { binary: read.headers["binary"], twice: "3" };
  await to.append([read, { ...read, headers: changed, createdMs: 2000 }]);
  const [same, other] = await all(to.raw.read());
  expect([same?.createdMs, same?.headers]).toEqual([1000, read.raw.headers]);
  const kept = [headers[3], { name: "twice", value: Buffer.from("3") }];
  expect([other?.createdMs, other?.headers]).toEqual([2000, kept]);
  await expect(to.append([read.raw])).rejects.toThrow("got bytes");
});

test("the codec json refuses what it cannot give back, wherever it is in the value", async () => {
  await client.createTopic("lossy");
  const topic = client.topic<unknown>("lossy", { codec: "json" });
  const refusals = {
    "value is NaN": Number.NaN,
    "value is a Map": new Map([["a", 1]]),
    "value is an invalid Date": new Date(Number.NaN),
    "value is a function": () => 1,
    "value.tags is a Set": { tags: new Set() },
    "value.items.1.price is Infinity": { items: [{}, { price: 1 / 0 }] },
    "value.0 is undefined": [undefined],
    "value.cause is an Error": { cause: new Error("lost") },
    "value.scan is bytes": { scan: new ArrayBuffer(2) },
    "value.ids is an iterable": { ids: [1].values() },
  };
  for (const [what, value] of Object.entries(refusals))
    await expect(topic.append([{ value }])).rejects.toMatchObject({
      code: "malformed",
      message: expect.stringContaining(what),
    });
  class Order {
    at = new Date(0);
    note = undefined;
    total = () => 0;
  }
  await topic.append([{ value: new Order() }]);
  const stored = await all(topic.read());
  expect(stored.map(({ value }) => value)).toEqual([{ at: "1970-01-01T00:00:00.000Z" }]);
});

test("an unknown option or field of a record is refused, and nothing is stored", async () => {
  await client.createTopic("a");
  const end = await client.checkTail();
  const calls = {
    topic: () => client.append([{ value: "a" }], { topic: "orders" } as never),
    vaule: () => client.append([{ vaule: "a" } as never]),
    Key: () => client.append([{ value: "a", Key: "k" } as never]),
    timestamp: () =>
      client.topic("a", { codec: "text" }).append([{ value: "a", timestamp: 1 } as never]),
    numPartitions: () => client.createTopic("wide", { numPartitions: 3 } as never),
    fromBeginning: () => all(client.topic("a").read({ fromBeginning: true } as never)),
    clientId: async () => connect({ addresses: cluster.addresses, clientId: "me" } as never),
  };
  for (const [name, call] of Object.entries(calls))
    await expect(call).rejects.toThrow(new RegExp(`has no (option|field) "${name}"`));
  expect([await client.checkTail(), await client.topic("a").checkTail()]).toEqual([end, 0]);
  await expect(client.describeTopic("wide")).rejects.toMatchObject({ code: "unknown-topic" });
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
  trace.setGlobalTracerProvider(new TracerProvider());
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

  let span: unknown;
  const headers = [
    { name: "traceparent", value: Buffer.from(`00-${sent[0]}-${"1".repeat(16)}-01`) },
  ];
  const failing = inRecordSpan("g", "t", { partition: 2, offset: 7, headers } as never, () => {
    span = trace.getActiveSpan();
    throw new RangeError("no");
  });
  await expect(failing).rejects.toThrow("no");
  expect(span).toMatchObject({
    attributes: {
      "messaging.operation.name": "process",
      "messaging.message.id": "2:7",
      "error.type": "RangeError",
    },
  });
});

test.each([
  ["stopOn", '{ stopOn: ["SIGTERM"] }', [0, null]],
  ["no option", "{}", [null, "SIGTERM"]],
])(
  "with %s, SIGTERM ends a process within its batch, even if the handler never yields",
  async (group, options, end) => {
    await client.topic("busy").append(Array.from({ length: 500 }, () => ({ value: "x" })));
    const { ended, handled } = await terminate(group, options);
    expect(ended).toEqual(end);
    expect(handled).toBeLessThan(500);
    expect(await client.group(group).committed("busy")).toEqual([handled]);
    expect((await client.group(group).describe()).members).toEqual([]);
  },
);

test("a program's own listener decides what SIGTERM does, and sees no other", async () => {
  await client.topic("busy").append(Array.from({ length: 500 }, () => ({ value: "x" })));
  const own = `process.on("SIGTERM", () => process.exit(6 + process.listenerCount("SIGTERM")));`;
  expect((await terminate("listening", "{}", own)).ended).toEqual([7, null]);
});

/** Runs a worker in a process, and sends that SIGTERM after its first record. */
async function terminate(group: string, options: string, prelude = "") {
  const program = `
    import { connect } from "cairnlog/client";
    ${prelude}
    const client = connect({ addresses: ${JSON.stringify(cluster.addresses)} });
    await client.group("${group}").work("busy", () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
      process.stdout.write(".");
    }, ${options});
    client.close();`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
  let handled = 0;
  child.stdout
    .once("data", () => child.kill("SIGTERM"))
    .on("data", (dots) => {
      handled += dots.length;
    });
  const ended = await once(child, "close");
  return { ended, handled };
}
