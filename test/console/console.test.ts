// The server of `cairn console`. test/suites/interop/console.test.ts has its page in a browser.

import { afterAll, beforeAll, expect, test } from "vitest";

import { type ConsoleServer, serveConsole } from "../../src/console/server.ts";
import type {
  RecordDetails,
  RecordPage,
  RecordQuery,
  TopicDetails,
} from "../../src/console/view/model.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";
import type { ResetPlan } from "../../src/terminal/effects/reset-plan.ts";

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

/** Rejects with the text that the page would show. */
async function call<Answer>(name: string, body: object): Promise<Answer> {
  const response = await post(name, body);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Answer;
}

const pageOf = (topic: string, query: RecordQuery) =>
  call<RecordPage>("records", { topic, ...query });
const valuesOf = ({ records }: RecordPage) => records.map(({ value }) => value?.text);

/** The values of all pages, turned forwards from the start and backwards from the end. */
async function bothWays(topic: string) {
  let page = await pageOf(topic, { from: "begin" });
  const forwards = [valuesOf(page)];
  while (!page.isAtEnd) {
    page = await pageOf(topic, { from: page.next });
    forwards.push(valuesOf(page));
  }
  page = await pageOf(topic, {});
  const backwards = [valuesOf(page)];
  while (page.older !== null) {
    page = await pageOf(topic, { before: page.older });
    backwards.unshift(valuesOf(page));
  }
  return { forwards, backwards };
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

test("pages have each record once, in the order of time, in both directions", async () => {
  const values = Array.from({ length: 200 }, (_, nth) => `v${nth}`);
  const records = values.map((value, nth) => ({ key: `k${nth}`, value, createdMs: 1000 + nth }));
  await cluster.client.topic("orders").append(records);
  const { forwards, backwards } = await bothWays("orders");
  expect([forwards.flat(), backwards.flat()]).toEqual([values, values]);
  expect(forwards).toHaveLength(4);
  expect(valuesOf(await pageOf("orders", { from: "begin", search: "k177" }))).toEqual(["v177"]);
});

test("a search has its matches in the order of time, in both directions, and counts each record once", async () => {
  await cluster.client.createTopic("skewed", { partitions: 12 });
  // Partition 0 has most records and few matches, so the others must wait for its search.
  const records = Array.from({ length: 6000 }, (_, nth) => ({
    partition: nth % 10 === 0 ? 1 + ((nth / 10) % 11) : 0,
    value: nth % 50 === 0 || nth % 1001 === 0 ? `hit ${nth}` : "miss",
    createdMs: 1000 + nth,
  }));
  for (const [partition, own = []] of Map.groupBy(records, ({ partition }) => partition))
    await cluster.client.topic("skewed").append(
      own.map(({ partition: _, ...rest }) => rest),
      { partition },
    );
  const hits = records.map(({ value }) => value).filter((value) => value !== "miss");
  const forwards = [await pageOf("skewed", { from: "begin", search: "hit" })];
  for (let page = forwards[0] as RecordPage; !page.isAtEnd; forwards.push(page))
    page = await pageOf("skewed", { from: page.next, search: "hit" });
  const backwards: RecordPage[] = [];
  for (
    let before = forwards.at(-1)?.next ?? null;
    before !== null;
    before = backwards[0]?.older ?? null
  )
    backwards.unshift(await pageOf("skewed", { before, search: "hit" }));
  for (const pages of [forwards, backwards]) {
    expect(pages.flatMap(valuesOf)).toEqual(hits);
    expect(pages.reduce((sum, { searched }) => sum + searched, 0)).toBe(records.length);
  }
  const older = await pageOf("skewed", { before: forwards[1]?.older ?? "", search: "hit" });
  expect(valuesOf(older)).toEqual(hits.slice(0, 50));
});

test("a record of 1 MiB is stored, however much its JSON grows", async () => {
  await cluster.client.createTopic("large");
  const value = '"\u0001'.repeat(512 * 1024);
  await call("append", { topic: "large", key: "", value, headers: [] });
  expect(
    (await cluster.client.topic("large").read({ limit: 1 }).next()).value?.text() === value,
  ).toBe(true);
});

test("a topic with many partitions has each record on one page", async () => {
  await cluster.client.createTopic("wide", { partitions: 70 });
  const values = Array.from({ length: 120 }, (_, nth) => `v${nth}`);
  const records = values.map((value, nth) => ({ key: value, value, createdMs: 1000 + nth }));
  await cluster.client.topic("wide").append(records);
  const { forwards, backwards } = await bothWays("wide");
  expect(forwards.flat().sort()).toEqual(values.toSorted());
  expect(backwards.flat().at(-1)).toBe("v119");
  expect((await pageOf("wide", {})).note).toContain("sorted by itself only");
});

test("a link leads to its offset or time, or says why no record is there", async () => {
  const { client } = cluster;
  await client.createTopic("gaps");
  await client.topic("gaps").append([{ value: "trimmed" }]);
  await client.topic("gaps").trim(1);
  await client.transaction((tx) => tx.topic("gaps").append([{ value: "a" }]));
  await expect.poll(() => client.topic("gaps").checkTail()).toBe(3);
  await new Promise((resolve) => setTimeout(resolve, 5));
  await client.topic("gaps").append([{ value: "b" }]);

  const found = await pageOf("gaps", { offset: "3" });
  expect([valuesOf(found), found.note]).toEqual([["b"], ""]);
  const from = new Date(found.records[0]?.timestampMs ?? 0).toISOString();
  expect(valuesOf(await pageOf("gaps", { from }))).toEqual(["b"]);
  expect(valuesOf(await pageOf("gaps", { from: "2999-01-01T00:00Z" }))).toEqual([]);
  expect(await bothWays("gaps")).toEqual({ forwards: [["a", "b"]], backwards: [["a", "b"]] });
  const notes = { 0: "was deleted", 2: "marker", 9: "not written yet" };
  for (const [offset, note] of Object.entries(notes))
    expect((await pageOf("gaps", { offset })).note).toContain(note);
  await expect(call("record", { topic: "gaps", partition: 0, offset: 2 })).rejects.toThrow(
    "no record",
  );
  await expect(pageOf("gaps", { partition: "1" })).rejects.toThrow("no partition 1");
  await expect(pageOf("gaps", { from: "noon" })).rejects.toThrow("neither an offset nor a time");
  await expect(pageOf("gaps", { from: "2027-02-31T00:00Z" })).rejects.toThrow("not a time");
  await expect(pageOf("orders", { offset: "1" })).rejects.toThrow("Choose a partition");
});

test("following shows the records that an open transaction held back, once it ends", async () => {
  const { client } = cluster;
  await client.createTopic("held");
  await client.topic("held").append([{ value: "before" }]);
  const { next } = await client.transaction(async (tx) => {
    await tx.topic("held").append([{ value: "inside" }]);
    await client.topic("held").append([{ value: "behind" }]);
    const page = await pageOf("held", {});
    expect(valuesOf(page)).toEqual(["before"]);
    return page;
  });
  await expect
    .poll(async () => valuesOf(await pageOf("held", { from: next })))
    .toEqual(["inside", "behind"]);
});

test("a search finds text as it is displayed", async () => {
  await cluster.client.createTopic("found");
  await cluster.client
    .topic("found")
    .append([
      { value: '{"n":49990,"tags":["a.b","Ünï"]}' },
      { value: Uint8Array.of(0xff, 0xc0, 0xde) },
      { value: "not able", headers: [{ name: "trace", value: "abc" }] },
      { value: "notable axb" },
      { value: String.raw`{"name": "Ren\u00e9 \ud83d\ude00", "path": "x\/y", "not": "\\u00fc"}` },
      { key: "evil\u202eKEY", value: "" },
    ]);
  const offsets = {
    '"n": 49990': [0],
    '"N":49990': [0],
    '49990,\n  "tags": [\n    "a.b"': [0],
    "a.b": [0],
    üNÏ: [0],
    fc0d: [1],
    "trace: abc": [2],
    "not able": [2],
    "(": [],
    RENÉ: [4],
    "René 😀": [4],
    "Ren\\u00e9": [4],
    u00e9: [4],
    "x/y": [4],
    ü: [0],
    "evil\\u202ekey": [5],
    TRACE: [2],
  };
  for (const [search, wanted] of Object.entries(offsets)) {
    const { records } = await pageOf("found", { from: "begin", search });
    expect([search, records.map(({ offset }) => offset)]).toEqual([search, wanted]);
  }
});

test("topics and partitions have their size on disk", async () => {
  await cluster.client.createTopic("sized", { partitions: 2 });
  await cluster.client.topic("sized").append([{ value: "x".repeat(50_000) }], { partition: 1 });
  const size = expect.closeTo(50_000, -3);
  await expect
    .poll(async () => (await post("topics", { search: "sized" })).json(), { timeout: 30_000 })
    .toMatchObject({ rows: [{ sizeBytes: size, recordBytes: size }] });
  expect(await (await post("topic", { name: "sized" })).json()).toMatchObject({
    sizes: [0, size],
    recordSizes: [0, size],
  });
  await cluster.client.topic("sized").append([{ value: "x".repeat(50_000) }], { partition: 1 });
  await cluster.client.topic("sized").trim(1, { partition: 1 });
  await expect
    .poll(() => call("topic", { name: "sized" }), { timeout: 30_000 })
    .toMatchObject({ sizes: [0, expect.closeTo(100_000, -3)], recordSizes: [0, size] });
});

test("a binary value shows the text within it", async () => {
  await cluster.client.createTopic("avro");
  await cluster.client.topic("avro").append([{ value: Buffer.from("\0\0\x07Zürich\x02") }]);
  expect((await pageOf("avro", {})).records[0]?.value).toMatchObject({
    kind: "hex",
    text: "0000075ac3bc7269636802",
    printable: "···Zürich·",
  });
  await cluster.client.deleteTopic("avro");
});

test("bytes are shown as what they are, and downloaded whole", async () => {
  const large = `x${"é".repeat(200_000)}`;
  const values = ['{"id":9007199254740993,"s":"a, \\"{"}', Uint8Array.of(255, 1), large];
  await cluster.client.topic("kinds").append(values.map((value) => ({ value })));
  const records = values.map((_, offset) => ({ partition: 0, offset }));
  const opened = records.map((place) =>
    call<RecordDetails>("record", { topic: "kinds", ...place }),
  );
  expect((await Promise.all(opened)).map(({ value }) => value)).toEqual([
    { kind: "json", text: '{\n  "id": 9007199254740993,\n  "s": "a, \\"{"\n}', omittedBytes: 0 },
    { kind: "hex", text: "ff01", omittedBytes: 0 },
    { kind: "text", text: large.slice(0, 131_072), omittedBytes: 400_001 - 262_143 },
  ]);
  expect(JSON.stringify(await pageOf("kinds", {})).length).toBeLessThan(2000);

  const download = (format: string, records: object[]) =>
    post("download", { topic: "kinds", records, format });
  const binary = await (await download("value", records.slice(1, 2))).arrayBuffer();
  expect(new Uint8Array(binary)).toEqual(values[1]);
  const lines = (await (await download("json", records)).text()).trimEnd().split("\n");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { value: values[0] },
    { base64: "/wE=" },
    { value: large },
  ]);
  const broken = download("json", [...records, { partition: 0, offset: 9 }]);
  await expect(broken.then((response) => response.text())).rejects.toThrow();
});

test("a change leaves other settings alone, and never reaches a new topic of the name", async () => {
  const { client } = cluster;
  await client.createTopic("tuned");
  const { name, id } = await call<TopicDetails>("topic", { name: "tuned" });
  const configure = (changes: object) => call("configureTopic", { name, id, changes });
  await configure({ recordBytesMax: "5000", partitions: "2" });
  await client.changeSettings({ "topic-retention-ms": "30d" });
  expect((await call<TopicDetails>("topic", { name })).settings).toMatchObject({
    recordBytesMax: "5000",
    partitions: "2",
    retention: "30d",
  });
  await client.changeSettings({ "topic-retention-ms": null });
  await expect(configure({ retention: "7" })).rejects.toThrow(/^Expected a time/);
  await expect(configure({ retention: "" })).rejects.toThrow(/^Expected a time/);
  await expect(configure({ partitions: "1" })).rejects.toThrow("partitions");
  const predict = (changes: object) => call("effectsOfChange", { name, id, changes });
  await expect(predict({ partitions: "1" })).rejects.toThrow("never gets fewer");
  await client.topic(name).append([{ key: "k", value: "v" }]);
  await expect(predict({ partitions: "3", cleanup: "compact" })).rejects.toThrow("compacted");
  expect(await predict({ partitions: "3" })).toEqual([]);

  await client.deleteTopic(name);
  await client.createTopic(name);
  await expect(configure({ retention: "1s" })).rejects.toThrow("created again");
  await expect(call("deleteTopic", { name, id })).rejects.toThrow("created again");
  expect((await client.describeTopic(name)).settings.retentionMs).toBe(null);
});

test("a reset changes one partition, within its offsets, and only of a group without members", async () => {
  const { client } = cluster;
  await client.createTopic("jobs", { partitions: 2 });
  await client.topic("jobs").append([{ value: "a" }, { value: "b" }], { partition: 1 });
  const group = client.group("runners");
  const plan = (partition: number, to: string) =>
    call<ResetPlan>("planReset", { name: group.name, topic: "jobs", partition, to });
  const reset = async (partition: number, to: string) =>
    call("resetGroup", await plan(partition, to));
  await expect(reset(1, "1")).rejects.toThrow("runners");
  await group.commit("jobs", [undefined, 0]);
  await reset(1, "1");
  await expect(reset(1, "3")).rejects.toThrow("ends at 2");
  await expect(reset(2, "end")).rejects.toThrow("no partition 2");
  await expect(reset(1, "2027-02-31")).rejects.toThrow("Expected an offset");
  await expect(reset(1, "2999-01-01")).rejects.toThrow("future");
  expect(await group.committed("jobs")).toEqual([undefined, 1]);

  const [toEnd, toBegin] = [await plan(1, "end"), await plan(1, "begin")];
  expect([toEnd.effect, toBegin.effect]).toEqual([
    "skips up to 1 record, and repeats no records",
    "skips no records, and repeats up to 1 record",
  ]);
  await client.topic("jobs").append([{ value: "c" }], { partition: 1 });
  await call("resetGroup", toEnd);
  await expect(call("resetGroup", toBegin)).rejects.toThrow("changed meanwhile");
  expect(await group.committed("jobs")).toEqual([undefined, 2]);
  for await (const _ of group.consume(["jobs"])) {
    await expect(reset(1, "begin")).rejects.toThrow("member");
    expect(await call("effectsOfDeletion", { kind: "topic", name: "jobs" })).toEqual([
      "running groups read jobs: runners",
    ]);
    await expect(call("effectsOfDeletion", { kind: "group", name: group.name })).rejects.toThrow(
      "member",
    );
    await expect(call("deleteGroup", { name: group.name })).rejects.toThrow("member");
    break;
  }
});
