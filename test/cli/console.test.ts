// The server of `cairn console`. test/interop/console.test.ts has its page in a browser.

import { afterAll, beforeAll, expect, test } from "vitest";

import { type ConsoleServer, serveConsole } from "../../src/cli/console/server.ts";
import type { RecordPage } from "../../src/cli/console/view/model.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";

let cluster: TestCluster;
let server: ConsoleServer;

beforeAll(async () => {
  cluster = await startCluster({ topics: { orders: 3, kinds: 1 } });
  server = await serveConsole({ addresses: cluster.addresses }, 0);
});

afterAll(async () => {
  server.close();
  await cluster.stop();
});

function post(name: string, body: object, token = server.url.split("=")[1]) {
  const headers = { authorization: `Bearer ${token}` };
  return fetch(new URL(`/api/${name}`, server.url), {
    method: "POST",
    headers,
    body: JSON.stringify(body),
  });
}

async function pageOf(topic: string, from: unknown, search = "") {
  return (await (await post("records", { topic, from, search })).json()) as RecordPage;
}

test("a call without the token does nothing", async () => {
  for (const token of ["", "x".repeat(24)]) {
    expect((await post("createTopic", { name: "forged", partitions: 1 }, token)).status).toBe(403);
  }
  await expect(cluster.client.describeTopic("forged")).rejects.toMatchObject({
    code: "unknown-topic",
  });
  expect((await fetch(new URL("/api/topics", server.url))).status).toBe(404);
  expect((await post("constructor", {})).status).toBe(404);
  expect((await post("topic", {})).status).toBe(400);
});

test("pages have each record once, and a search looks at keys too", async () => {
  const records = Array.from({ length: 200 }, (_, nth) => ({ key: `k${nth}`, value: `v${nth}` }));
  await cluster.client.topic("orders").append(records);
  const pages = [await pageOf("orders", "oldest")];
  while (!pages.at(-1)?.isAtEnd) pages.push(await pageOf("orders", pages.at(-1)?.next));
  const seen = pages.flatMap((page) => page.records.map(({ value }) => value?.text));
  expect(seen.sort()).toEqual(records.map(({ value }) => value).sort());
  expect(pages).toHaveLength(4);
  expect((await pageOf("orders", "oldest", "k177")).records).toMatchObject([
    { value: { text: "v177" } },
  ]);
});

test("topics and partitions have their size on disk", async () => {
  await cluster.client.createTopic("sized", { partitions: 2 });
  await cluster.client.topic("sized").append([{ value: "x".repeat(50_000) }], { partition: 1 });
  const size = expect.closeTo(50_000, -3);
  await expect
    .poll(async () => (await post("topics", { search: "sized" })).json(), { timeout: 30_000 })
    .toMatchObject({ rows: [{ sizeBytes: size }] });
  expect(await (await post("topic", { name: "sized" })).json()).toMatchObject({ sizes: [0, size] });
});

test("bytes are shown as what they are", async () => {
  const values = [
    '{"id":9007199254740993,"s":"a, \\"{"}',
    Uint8Array.of(255, 1),
    "x".repeat(20_000),
  ];
  await cluster.client.topic("kinds").append(values.map((value) => ({ value })));
  expect((await pageOf("kinds", "newest")).records.map(({ value }) => value)).toMatchObject([
    { kind: "json", text: '{\n  "id": 9007199254740993,\n  "s": "a, \\"{"\n}' },
    { kind: "hex", text: "ff01" },
    { kind: "text", omittedBytes: 20_000 - 16_384 },
  ]);
});
