// What webhooks and shell scripts need: batches, plain bodies, JSON and text, and reads that wait.

import { describe, expect, test, vi } from "vitest";
import { BATCH_RECORDS_MAX } from "../../../src/adapters/rest/rest-requests.ts";
import { parserOf } from "../../../src/cli/records/record-input.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { partitionOfKey } from "../../../src/core/base/partitioner.ts";
import { type Line, LineSplitter } from "../../../src/terminal/lines.ts";
import { RestCluster } from "./rest-cluster.ts";

const RECORDS = "/topics/t/records";

async function start(...topic: [partitions?: number, settings?: object]): Promise<RestCluster> {
  const cluster = new RestCluster();
  await cluster.create("t", ...topic);
  return cluster;
}

describe("a batch", () => {
  const keys = ["ann", "bob", "cy", "dan", "eve", "ann"];
  const records = keys.map((key, nth) => ({ key, value: `${nth}` }));

  test("goes to the partitions of its keys, and the answer has the place of each record", async () => {
    const cluster = await start(3);
    const { json } = await cluster.post(`${RECORDS}?format=text`, { records });
    const partitions = keys.map((key) => partitionOfKey(Buffer.from(key), 3));
    expect(new Set(partitions).size).toBeGreaterThan(1);
    expect(json.records).toMatchObject(partitions.map((partition) => ({ partition })));
    for (const [nth, { partition, offset }] of json.records.entries())
      expect((await cluster.values("t", partition))[offset]).toBe(`${nth}`);
  });

  test("without keys stays together, and the next one goes to the next partition", async () => {
    const cluster = await start(2);
    for (const body of ["a\nb", "c\r\nd\n"])
      await cluster.post("/topics/t/values?split=lines", body);
    const stored = [await cluster.values("t", 0), await cluster.values("t", 1)];
    expect(stored.map(String).sort()).toEqual(["a,b", "c,d"]);
  });

  test.each([
    [{ key: "z", value: "x".repeat(50) }, 413],
    [{ value: "no key" }, 400],
    [{ key: "z", value: "x", isNull: true }, 400],
    [{ key: "z", vaule: "x" }, 400],
  ])("is refused as a whole for one bad record: %j", async (bad, status) => {
    const cluster = await start(3, { recordBytesMax: 20, cleanup: "compact" });
    const reply = await cluster.post(`${RECORDS}?format=text`, { records: [...records, bad] });
    expect(reply.status).toBe(status);
    for (const partition of [0, 1, 2]) expect(await cluster.values("t", partition)).toEqual([]);
  });

  test("that one partition refuses says which records were appended", async () => {
    const cluster = await start(3);
    const partition = partitionOfKey(Buffer.from("ann"), 3);
    const { node } = cluster.service();
    const fence = { kind: "fence", token: "other" } as const;
    await cluster.settle(node.change(null as never, fence, { topic: { name: "t", partition } }));
    const { status, json } = await cluster.post(`${RECORDS}?format=text`, { records });
    const isStored = keys.map((key) => partitionOfKey(Buffer.from(key), 3) !== partition);
    expect(json.records.map(Boolean)).toEqual(isStored);
    expect([status, json.error.reason]).toEqual([409, "FENCED_OFF"]);
    expect(json.error.message).toContain(`${isStored.filter(Boolean).length} of 6 records were`);
  });

  test("is parsed in slices, between which the node works", async () => {
    const cluster = await start();
    using pause = vi.spyOn(cluster.service().slices, "pause");
    const { json } = await cluster.post(RECORDS, { records: Array(1000).fill({}) });
    expect([json.records.length, pause.mock.calls.length]).toEqual([1000, 10]);
  });

  test("has at least one record, and at most 10,000", async () => {
    const cluster = await start();
    const statuses = [];
    for (const count of [0, BATCH_RECORDS_MAX, BATCH_RECORDS_MAX + 1]) {
      statuses.push((await cluster.post(RECORDS, { records: Array(count).fill({}) })).status);
      statuses.push(
        (await cluster.post("/topics/t/values?split=lines", "x\n".repeat(count))).status,
      );
    }
    expect(statuses).toEqual([400, 400, 200, 200, 400, 400]);
  });
});

describe("a value", () => {
  test("in JSON keeps its bytes, also numbers that JavaScript would round", async () => {
    const cluster = await start();
    const value = '{"id": 12345678901234567890,\n "2":1.10, "1":"é"}';
    await cluster.post(`${RECORDS}?format=json`, `{"record":{"key":"k","value":${value}}}`);
    expect(await cluster.values("t")).toEqual([value]);
    const { text, json } = await cluster.get(`${RECORDS}?format=json`);
    expect([text.includes(value.replace("\n", " ")), json.key]).toEqual([true, "k"]);
  });

  test("is the body of a webhook, whatever that has", async () => {
    const cluster = await start();
    const body = Uint8Array.of(0xff, 0, 10, 1);
    await cluster.post("/topics/t/values?key=%C3%A9", body);
    const { json } = await cluster.get(`${RECORDS}/0`);
    expect(json.record).toMatchObject({ value: body.toBase64(), key: btoa("\xc3\xa9") });
  });

  test("needs no format in the query if its record names one", async () => {
    const cluster = await start();
    await cluster.post(RECORDS, { record: { value: "paid", format: "text" } });
    expect(await cluster.values("t")).toEqual(["paid"]);
  });

  test("keeps the headers of a webhook, whose repeat may have another signature", async () => {
    const cluster = await start();
    const query = "keepHeaders=Webhook-Id,Signature,Absent&idempotencyHeader=Webhook-Id";
    const post = (body: string, signature: string) =>
      cluster.post(`/topics/t/values?${query}`, body, {
        headers: { "webhook-id": "17", signature, other: "x" },
      });
    const replies = [await post("a", "t=1"), await post("a", "t=2"), await post("b", "t=3")];
    expect(replies.map(({ status }) => status)).toEqual([200, 200, 422]);
    const headers = [
      { name: "Webhook-Id", value: "17" },
      { name: "Signature", value: "t=1" },
    ];
    expect((await cluster.get(`${RECORDS}?format=text`)).lines).toMatchObject([{ headers }]);
  });

  test("is a line as `cairn produce` reads it, also in a long file from Windows", async () => {
    const cluster = await start();
    const values = ['{"id":1}', "", "é".repeat(20_000), "last"];
    const file = new TextEncoder().encode(`\ufeff${values.join("\r\n")}`);
    await cluster.post("/topics/t/values?split=lines", file);
    const { lines } = await cluster.get(`${RECORDS}?format=text`);
    expect(lines.map(({ value }) => value)).toEqual(values);
    const splitter = new LineSplitter(file.length);
    const produced = [...splitter.push(file), splitter.finish() as Line].map(parserOf({}));
    expect(produced).toEqual(
      lines.map(({ value, headers }) => ({
        value: encodeUtf8(value),
        headers: headers.map(({ name, value }: never) => ({ name, value: encodeUtf8(value) })),
      })),
    );
  });

  test("that does not fit the format names its own, and can be appended again", async () => {
    const cluster = await start();
    const values = ["[1]", "plain", "null", "", "\xff"].map(btoa);
    const records = [...values, null].map((value) => ({ value }));
    await cluster.post(`${RECORDS}?format=base64`, { records });
    const { lines } = await cluster.get(`${RECORDS}?format=json`);
    expect(lines.map(({ value, format }) => [value, format])).toEqual([
      [[1], undefined],
      ["plain", "text"],
      ["null", "text"],
      ["", "text"],
      ["/w==", "base64"],
      [null, undefined],
    ]);
    await cluster.post(`${RECORDS}?format=json`, { records: lines });
    const stored = (await cluster.get(RECORDS)).lines.map(({ value, isNull }) => [value, isNull]);
    expect(stored.slice(6)).toEqual(stored.slice(0, 6));
  });

  test.each([
    ["records?format=xml", { record: {} }, "format: expected base64 or text or json"],
    ["records", { record: { value: "paid" } }, "record.value: needs a format"],
    ["records", { records: [{ key: "10000017", value: null }] }, "records[0].key: needs a format"],
    ["records?format=base64", { record: { value: "hello" } }, "add ?format=text"],
    ["records?format=text", { records: [{}, { value: 1 }] }, "records[1].value: expected a string"],
    ["records?format=text", { record: { value: "\ud800" } }, "Unicode"],
    ["records?format=json", { record: { key: 7 } }, "record.key: expected a string"],
    ["records?format=json", { id: 7 }, "id: no such field"],
    ["records", { record: {}, records: [{}] }, 'or {"records"'],
    ["records", '{"record":{"value":"","value":""}}', "record.value: given more than once"],
    ["values", "", "the body is empty"],
    ["values?split=lines", Buffer.from("\ufeffa\r\nb", "utf16le"), "is in UTF-16"],
    ["values?split=lines", "a\rb\r", "end with carriage returns"],
    ["values?keepHeaders=a,,b", "x", "keepHeaders: expected names"],
    ["values?idempotencyHeader=Webhook-Id", "x", "the request has no header Webhook-Id"],
    ["values?key=", "x", "key: it is empty"],
    ["values?key=%ff", "x", "key: expected UTF-8"],
    ["values?split=words", "x", "split: expected lines"],
    ["values?format=json", "x", "format: no such parameter; this path has partition, key, split"],
  ])("is refused at %s with %j", async (path, body, message) => {
    const { status, json } = await (await start()).post(`/topics/t/${path}`, body);
    expect([status, json.error.message]).toEqual([400, expect.stringContaining(message)]);
  });
});

describe("a read with waitMs", () => {
  test.each([`${RECORDS}?from=0&`, `${RECORDS}/0?`])("gets the next record: %s", async (path) => {
    const cluster = new RestCluster(3);
    await cluster.create("t");
    const [at] = cluster.nodes.followers;
    const reading = cluster.send(`${path}waitMs=60000&format=text`, undefined, { at });
    const since = cluster.nodes.time;
    await cluster.until(() => cluster.nodes.time > since + 500);
    await cluster.post("/topics/t/values", "late");
    expect((await cluster.settle(reading)).text).toContain('"value":"late"');
  });

  test("ends like one without it if no record comes", async () => {
    const cluster = await start();
    const replies = [];
    for (const path of [`${RECORDS}?`, "/records?", `${RECORDS}/0?`, `${RECORDS}?from=1&`])
      replies.push(await cluster.get(`${path}waitMs=200`));
    expect(replies.map(({ status }) => status)).toEqual([200, 200, 404, 404]);
    expect(replies[0]?.text).toBe("");
  });

  test("leaves nothing behind when its client goes away", async () => {
    const cluster = await start();
    const service = cluster.service();
    const stop = new AbortController();
    fetch(await cluster.url(`${RECORDS}?waitMs=60000`), stop).catch(() => undefined);
    const since = cluster.nodes.time;
    await cluster.until(() => cluster.nodes.time > since + 100);
    stop.abort();
    await cluster.until(() => service.inFlight === 0);
    expect([cluster.nodes.time - since < 60_000, service.node.memory.bytes]).toEqual([true, 0]);
  });
});

test("a body counts against its pool until it is answered", async () => {
  const cluster = new RestCluster(1, {}, { bodiesBytesMax: 1000 });
  const post = () => cluster.send("/topics/default/values", "x".repeat(600));
  const first = post();
  await expect.poll(() => cluster.service().inFlight).toBe(1);
  expect([(await post()).status, (await cluster.settle(first)).status]).toEqual([429, 200]);
  expect((await cluster.settle(post())).status).toBe(200);
});
