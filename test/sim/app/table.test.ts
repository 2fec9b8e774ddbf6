// Tables against a simulated cluster. sim/programs/table.ts has their checks under drawn faults.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import type { CairnClient, Table, TopicSettings } from "../../../src/client/client.ts";
import { alone, calm, numbers, until, warnings } from "./worker-tools.ts";

async function create(client: CairnClient, partitions = 1, settings: Partial<TopicSettings> = {}) {
  await client.createTopic("t", { partitions, settings: { cleanup: "compact", ...settings } });
  return client.topic<number | null>("t", { codec: "json" });
}

function listen(table: Table<number>): string[] {
  const changes: string[] = [];
  table.onChange(({ key, previous, value }) => changes.push(`${key}: ${previous} > ${value}`));
  return changes;
}

test(
  "a table waits for an open transaction, and shows only what was committed",
  alone(async (client) => {
    const topic = await create(client);
    const write = (key: string, isAborted: boolean) =>
      client
        .transaction(async (tx) => {
          const appended = await tx.topic(topic).append([{ key, value: 1 }]);
          await sleep(1000);
          if (isAborted) throw new Error("aborted");
          return appended;
        })
        .catch(() => undefined);
    void write("aborted", true);
    await sleep(500);
    await topic.append([{ key: "plain", value: 1 }]);
    const table = await client.table(topic);
    expect([...table.keys()]).toEqual(["plain"]);
    const [changes, committed] = [listen(table), write("committed", false)];
    await sleep(500);
    expect(changes).toEqual([]);
    await table.waitFor(await committed);
    await write("aborted", true);
    await table.waitFor();
    expect(changes).toEqual(["committed: undefined > 1"]);
  }),
);

test(
  "a table follows new partitions and trims by itself",
  alone(async (client) => {
    const topic = await create(client);
    const table = await client.table(topic);
    const changes = listen(table);
    await client.configureTopic(topic, { partitions: 3 });
    await table.waitFor(await topic.append([{ key: "a", value: 1 }], { partition: 2 }));
    await table.waitFor(await topic.append([{ key: "b", value: 2 }], { partition: 2 }));
    await topic.raw.trim(1, { partition: 2 });
    await until(() => table.size === 1);
    expect(changes).toEqual(["a: undefined > 1", "b: undefined > 2", "a: 1 > undefined"]);
  }),
);

test(
  "a table that was cut off for longer than tombstoneMs switches to a whole new state, and tells what differs",
  calm(async (client, _, { cluster, connect, spawn }) => {
    const topic = await create(client, 2, { tombstoneMs: 2000 });
    await topic.append(numbers(2000).map((n) => ({ key: `k${n}`, value: n })));
    const [sizes, opened] = [new Set<number>(), Promise.withResolvers<Table<number>>()];
    const decode = (bytes: Buffer) => {
      if (table !== undefined) sizes.add(table.size);
      return Number(bytes);
    };
    let table: Table<number> | undefined;
    void spawn("reader", async () => {
      const own = connect();
      opened.resolve(await own.table(own.topic("t", { codec: { encode: String, decode } })));
    });
    table = await opened.promise;
    const changes = listen(table);
    cluster.isolate("reader");
    await topic.append([
      { key: "k1", value: null },
      { key: "k2", value: -2 },
    ]);
    const hasTombstone = async () =>
      (await Array.fromAsync(topic.read())).some(({ value }) => value === null);
    while (await hasTombstone()) {
      await topic.append(numbers(2000).map((n) => ({ key: `new${n % 10}`, value: 0 })));
      await sleep(5000);
    }
    expect(table.get("k1")).toBe(1);
    cluster.heal();
    await until(() => changes.length > 0);
    expect([...sizes, table.size]).toEqual([2000, 2009]);
    expect(changes.filter((change) => change.startsWith("k"))).toEqual([
      "k1: 1 > undefined",
      "k2: 2 > -2",
    ]);
    expect(changes).toHaveLength(12);
  }),
);

test(
  "a table that was cut off catches up with a partition that was trimmed to its end meanwhile",
  calm(async (client, _, { cluster, connect, spawn }) => {
    const topic = await create(client);
    await topic.append([{ key: "a", value: 1 }]);
    const opened = Promise.withResolvers<Table<unknown>>();
    void spawn("reader", async () => {
      const own = connect();
      opened.resolve(await own.table(own.topic("t", { codec: "json" })));
    });
    const table = await opened.promise;
    cluster.isolate("reader");
    await sleep(60_000);
    await topic.append([{ key: "b", value: 2 }]);
    await topic.raw.trim(2, { partition: 0 });
    expect([...table]).toEqual([["a", 1]]);
    cluster.heal();
    await table.waitFor();
    expect([...table]).toEqual([]);
  }),
);

test(
  "a table that rests for many times tombstoneMs does not load again",
  alone(async (client) => {
    const topic = await create(client, 1, { tombstoneMs: 10_000 });
    await topic.append([{ key: "a", value: 1 }]);
    let decoded = 0;
    const table = await client.table(
      client.topic("t", { codec: { encode: String, decode: () => ++decoded } }),
    );
    for (const key of ["b", "c"]) {
      await sleep(100_000);
      await client.transaction((tx) => tx.topic(topic).append([{ key, value: 1 }]));
    }
    await table.waitFor();
    expect([table.size, decoded]).toEqual([3, 3]);
  }),
);

test(
  "a table whose load takes longer than tombstoneMs resolves with a warning, and loads again ever more rarely",
  alone(async (client) => {
    const [topic, warned] = [await create(client, 1, { tombstoneMs: 0 }), warnings("message")];
    await client.transaction((tx) =>
      tx.topic(topic).append(numbers(600).map((n) => ({ key: `${n}`, value: 1 }))),
    );
    await topic.append([{ key: "b", value: 1 }]);
    let loads = 0;
    const decode = (bytes: Buffer) => {
      if (`${bytes}` === "b") loads++;
      return `${bytes}`;
    };
    const table = await client.table(client.topic("t", { keyCodec: { encode: String, decode } }));
    await sleep(100_000);
    expect([table.size, loads]).toEqual([601, 4]);
    expect(warned[0]).toContain("--tombstones");
  }),
);

test(
  "waitFor leaves a member that is cut off, long after the last record",
  calm(async (client, _, { cluster }) => {
    const topic = await create(client);
    const table = await client.table(topic);
    for (const [value, node] of cluster.names.entries()) {
      await sleep(40_000);
      cluster.isolate(node);
      const appended = await topic.append([{ key: "a", value }]);
      await table.waitFor(appended, { signal: AbortSignal.timeout(12_000) });
      expect(table.get("a")).toBe(value);
      cluster.heal();
    }
  }),
);

test(
  "waitFor ends at its signal and at the client's timeout, and the table goes on",
  alone(async (_, __, { connect }) => {
    const client = connect({ timeoutMs: 3000 });
    const topic = await create(client);
    const table = await client.table(topic);
    const future = [{ partition: 0, offset: 0, count: 1, timestampMs: 0 }] as never;
    const waits = [
      table.waitFor(future),
      table.waitFor(future, { signal: AbortSignal.timeout(100) }),
      table.waitFor({} as never),
    ];
    const codes = await Promise.all(waits.map((wait) => wait.catch(({ code }) => code)));
    expect(codes).toEqual(["deadline-exceeded", "cancelled", "malformed"]);
    await Promise.all([table.waitFor(future), topic.append([{ key: "a", value: 1 }])]);
    expect(table.get("a")).toBe(1);
  }),
);

test(
  "a table's values and their parts cannot be changed",
  alone(async (client) => {
    await create(client);
    class Money {
      cents = 5;
      cached: string | null = null;
    }
    const decode = () => {
      const parts = { at: new Date(0), tags: new Set(["a"]), byId: new Map([[1, { n: 1 }]]) };
      const value = { ...parts, list: [{ n: 1 }], money: new Money(), bytes: Buffer.of(1) };
      return Object.freeze(Object.assign(value, { self: value as object }));
    };
    const topic = client.topic("t", { codec: { encode: () => Buffer.of(1), decode } });
    await topic.append([{ key: "k", value: decode() }]);
    const shown = (await client.table(topic)).get("k");
    // @ts-expect-error: the type is read-only, too.
    expect(() => shown?.list.push({ n: 2 })).toThrow(TypeError);
    const value = shown as ReturnType<typeof decode>;
    for (const change of [
      () => Object.assign(value.list[0] ?? {}, { n: 2 }),
      () => Object.assign(value.byId.get(1) ?? {}, { n: 2 }),
      () => value.at.setFullYear(2000),
      () => value.tags.add("b"),
      () => value.byId.clear(),
      () => value.money.cents++,
    ])
      expect(change).toThrow(TypeError);
    expect(value).toEqual(decode());
    value.money.cached = "0.05";
  }),
);

test(
  "a table says whether it is current",
  alone(async (client, _, { connect }) => {
    const topic = await create(client);
    const gate = { opened: Promise.resolve() as Promise<unknown> };
    const codec = { encode: () => Buffer.of(1), decode: () => gate.opened.then(() => 1) };
    const table = await connect().table(client.topic("t", { codec }));
    await sleep(60_000);
    expect([table.state, table.isReady]).toEqual(["current", true]);
    gate.opened = sleep(30_000);
    await topic.append([{ key: "k", value: 1 }]);
    await sleep(20_000);
    expect([table.state, table.isReady]).toEqual(["stale", false]);
    await until(() => table.isReady);
    expect(table.get("k")).toBe(1);
    const other = await client.table(topic);
    other.close();
    await client.deleteTopic("t");
    await table.ended.catch(() => undefined);
    expect([table.state, other.state, table.isReady]).toEqual(["failed", "closed", false]);
  }),
);
