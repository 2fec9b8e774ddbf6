// Tables, and typed reads of invalid records, against a real node. test/sim/app/table.test.ts has what
// needs time or faults.

import { afterAll, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { type CairnError, connect, type Table } from "../../src/client/client.ts";
import { startCluster } from "../../src/exports/testing.ts";

const cluster = await startCluster();
const { client } = cluster;
afterAll(() => cluster.stop());

async function create(name: string, partitions = 1): Promise<string> {
  await client.createTopic(name, { partitions, settings: { cleanup: "compact" } });
  return name;
}

function watchWarnings(): () => unknown[] {
  const spy = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([, options]) => Object(options).code);
}

test("JSON's null removes a key, whether it is stored as a tombstone or as text", async () => {
  const name = await create("nulls", 1);
  const topic = client.topic<number | null>(name, { codec: "json" });
  await topic.append(["kept", "typed", "raw"].map((key) => ({ key, value: 1 })));
  await topic.append([{ key: "typed", value: null }]);
  await client.topic(name).append([{ key: "raw", value: "null" }]);
  using table = await client.table(topic);
  expect([...table]).toEqual([["kept", 1]]);
});

test("a table is complete when it resolves, reads like a Map, and tells of changes", async () => {
  const topic = client.topic<number | null>(await create("counts", 3), { codec: "json" });
  const model = new Map(Array.from({ length: 2000 }, (_, n) => [`k${n}`, n]));
  await topic.append([...model].map(([key]) => ({ key, value: -1 })));
  await topic.append([...model].map(([key, value]) => ({ key, value })));
  await topic.append([{ key: "k7", value: null }]);
  model.delete("k7");
  using table = await client.table(topic);
  expectTypeOf(table).toEqualTypeOf<Table<number>>();
  expectTypeOf(table).toExtend<ReadonlyMap<string, number>>();
  expect(new Map(table)).toEqual(model);
  expect([table.size, table.get("k0"), table.has("k0"), table.has("k7")]).toEqual([
    1999,
    0,
    true,
    false,
  ]);
  const visited: unknown[] = [];
  table.forEach((value, key) => void visited.push([key, value]));
  const values = [...table.values()];
  expect(visited).toEqual([...table.keys()].map((key, at) => [key, values[at]]));

  const changes: unknown[] = [];
  const stop = table.onChange((change) => void changes.push([change, table.get(change.key)]));
  for (const value of [5, 6, null, null])
    await table.waitFor(await topic.append([{ key: "k7", value }]));
  stop();
  const [{ partition, offset }] = await topic.append([{ key: "k7", value: 8 }]);
  await table.waitFor([{ partition, offset }]); // as REST answers
  expect(table.get("k7")).toBe(8);
  await topic.append([{ key: "k7", value: 7 }]);
  await table.waitFor();
  expect(table.get("k7")).toBe(7);
  expect(changes).toEqual([
    [{ key: "k7", value: 5, previous: undefined }, 5],
    [{ key: "k7", value: 6, previous: 5 }, 6],
    [{ key: "k7", value: undefined, previous: 6 }, undefined],
  ]);
});

test("without a codec, values are bytes of their own, and an empty one is a value", async () => {
  await client.topic(await create("bytes")).append([
    { key: "a", value: "one" },
    { key: "", value: "" },
  ]);
  using table = await client.table("bytes");
  expect([...table].map(([key, value]) => [key, `${value}`, value.buffer.byteLength])).toEqual([
    ["a", "one", 3],
    ["", "", 0],
  ]);
});

test("keys that are objects are compared by their bytes, and a codec may wait", async () => {
  const topic = client.topic(await create("pairs"), {
    codec: {
      encode: async (value: string | null) => `${value}`,
      decode: async (bytes) => `${bytes}`,
    },
    keyCodec: { encode: (key: number[]) => Buffer.from(key), decode: (bytes) => [...bytes] },
  });
  await topic.append([
    { key: [200, 1], value: "old" },
    { key: [201, 1], value: "other" },
    { key: [200, 1], value: "new" },
    { key: [201, 1], value: null },
  ]);
  using table = await client.table(topic);
  expect([[...table], table.get([200, 1]), table.has([201, 1])]).toEqual([
    [[[200, 1], "new"]],
    "new",
    false,
  ]);
});

test("a record that does not decode is reported, and ends neither a table nor a read that asks", async () => {
  const warned = watchWarnings();
  await client.createTopic("mixed");
  await client
    .topic("mixed")
    .append([
      { key: "a", value: "1" },
      { key: "a", value: "{no json" },
      { key: "b", value: '"no number"' },
      { key: Buffer.from([200]), value: "2" },
      { value: "3" },
      { key: "c", value: "4" },
      { key: "c", value: null },
      { key: "d", value: "5" },
    ]);
  await client.configureTopic("mixed", { settings: { cleanup: "compact" } });
  const topic = client.topic("mixed", { schema: z.number() });
  const reported: string[] = [];
  const onInvalid = ({ code }: CairnError, { offset }: { offset: number }) =>
    void reported.push(`${code} ${offset}`);
  using table = await client.table(topic, { onInvalid });
  expect([...table]).toEqual([["d", 5]]);
  expect(reported.splice(0)).toEqual([1, 2, 3, 4].map((offset) => `malformed ${offset}`));

  expect(await Array.fromAsync(topic.read({ onInvalid }), ({ value }) => value)).toEqual([
    1, 3, 4, 5,
  ]);
  expect(reported).toEqual([1, 2, 3, 6].map((offset) => `malformed ${offset}`));
  await expect(Array.fromAsync(topic.read())).rejects.toMatchObject({ code: "malformed" });

  const refusing = { onInvalid: () => Promise.reject(new Error("refused")) };
  await expect(client.table(topic, refusing)).rejects.toThrow("refused");
  await expect(Array.fromAsync(topic.read(refusing))).rejects.toThrow("refused");
  const before = warned().length;
  using strict = await client.table(topic);
  expect(warned().slice(before)).toEqual(["CAIRN_INVALID_RECORD"]);
  expect([strict.get("d"), strict.get("c"), strict.has("a")]).toEqual([5, undefined, true]);
  for (const read of [() => strict.get("a"), () => [...strict], () => [...strict.values()]])
    expect(read).toThrow(expect.objectContaining({ code: "malformed" }));
  await client.topic("mixed").append([{ key: "b", value: null }]);
  await strict.waitFor(await topic.append([{ key: "a", value: 6 }]));
  expect(Object.fromEntries(strict)).toEqual({ a: 6, d: 5 });
});

test("a listener that fails keeps no change from the table or from other listeners", async () => {
  const [warned, keys] = [watchWarnings(), [] as string[]];
  const topic = client.topic(await create("heard"), { codec: "text" });
  using table = await client.table(topic);
  table.onChange(() => JSON.parse("{"));
  table.onChange(() => Promise.reject(new Error("late")));
  table.onChange(({ key }) => keys.push(key));
  await table.waitFor(await topic.append(["a", "b"].map((key) => ({ key, value: key }))));
  expect([table.size, keys, warned()]).toEqual([2, ["a", "b"], ["CAIRN_HANDLER_FAILED"]]);
});

test("a table refuses a topic that is missing or not compacted, and a wrong option", async () => {
  await Promise.all([client.createTopic("plain"), create("cancelled")]);
  const loads = [
    client.table("plain"),
    client.table("default"),
    client.table("missing"),
    client.table("counts", { codec: "json" } as never),
    client.table("cancelled", { signal: AbortSignal.abort() }),
  ].map((load) => load.catch(({ code }) => code));
  expect(await Promise.all(loads)).toEqual([
    ...["malformed", "malformed", "unknown-topic", "malformed", "cancelled"],
  ]);
});

test("a table whose topic is deleted fails its reads, also if another topic takes the name", async () => {
  const warned = watchWarnings();
  const table = await client.table(await create("gone"));
  await client.deleteTopic("gone");
  await create("gone");
  await expect(table.ended).rejects.toMatchObject({ code: "topic-deleted" });
  await expect(table.waitFor()).rejects.toMatchObject({ code: "topic-deleted" });
  expect(() => table.get("a")).toThrow("deleted");
  expect(warned()).toEqual(["CAIRN_TABLE_ENDED"]);
});

test.each(["table", "client"])(
  "after the %s is closed, a table keeps its last state",
  async (what) => {
    const [own, topic] = [
      connect({ addresses: cluster.addresses }),
      client.topic(await create(what), { codec: "text" }),
    ];
    onTestFinished(() => own.close());
    await topic.append([{ key: "a", value: "first" }]);
    const loading = new AbortController();
    const table = await own.table(topic, { signal: loading.signal });
    loading.abort();
    await table.waitFor();
    const waiting = table.waitFor([{ partition: 0, offset: 9, count: 1 } as never]);
    (what === "table" ? table : own).close();
    await expect(waiting).rejects.toMatchObject({ code: "closed" });
    await table.ended;
    await topic.append([{ key: "a", value: "second" }]);
    expect(table.get("a")).toBe("first");
  },
);
