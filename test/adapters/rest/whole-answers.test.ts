// Every request gets an answer, and a read reaches the end or says where it has stopped.

import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { describe, expect, test, vi } from "vitest";
import { RestCluster } from "./rest-cluster.ts";

const RECORDS = "/topics/t/records?format=text";
const DOCUMENT = { headers: { accept: "application/json" } };

async function start(count: number, ...options: ConstructorParameters<typeof RestCluster>) {
  const cluster = new RestCluster(...options);
  await cluster.create("t");
  // Several batches, which need several fetches.
  for (let at = 0; at < count; at += 500)
    await cluster.post("/topics/t/values?split=lines", `${"x".repeat(400)}\n`.repeat(500));
  return cluster;
}

/** Runs `act` before the second fetch of a read. */
function afterFirstFetch(cluster: RestCluster, act: () => Promise<object | undefined>): void {
  const { node } = cluster.service();
  const fetch = node.fetchRecords.bind(node);
  vi.spyOn(node, "fetchRecords")
    .mockImplementationOnce(fetch)
    .mockImplementationOnce(async (...given) => ((await act()) as never) ?? fetch(...given));
}

describe("a read", () => {
  test("without a limit goes to the end that the partition had at the request", async () => {
    const cluster = await start(2500);
    afterFirstFetch(cluster, async () => void (await cluster.send("/topics/t/values", "late")));
    const { lines, headers } = await cluster.get(RECORDS);
    expect(lines.map(({ offset }) => offset)).toEqual([...Array(2500).keys()]);
    expect([headers.get("cairn-end-offset"), headers.has("cairn-held-offset")]).toEqual([
      "2500",
      false,
    ]);
    expect((await cluster.get(`${RECORDS}&from=2500`)).lines).toMatchObject([{ value: "late" }]);
  });

  test("as a document has the same records, and says where to continue", async () => {
    const cluster = await start(1500);
    const read = async (query: string) => (await cluster.get(RECORDS + query, DOCUMENT)).json;
    const { lines } = await cluster.get(RECORDS);
    const ends = { nextOffset: 1500, endOffset: 1500 };
    expect(await read("")).toEqual({ records: lines, ...ends });
    expect(await read("&from=1500")).toEqual({ records: [], ...ends });
    expect(await read("&from=7&limit=2")).toEqual({
      ...ends,
      records: lines.slice(7, 9),
      nextOffset: 9,
    });
    expect(await read("&from=7&limit=0")).toEqual({ ...ends, records: [], nextOffset: 7 });
    expect((await read("&from=1501")).error.reason).toBe("OFFSET_OUT_OF_RANGE");
  });

  test.each([
    ["application/json; charset=utf-8", "application/json"],
    ["application/json, */*;q=0.5", "application/json"],
    ["application/x-ndjson;q=0.1, application/*", "application/json"],
    // What axios sends by default.
    ["application/json, text/plain, */*", "application/x-ndjson"],
    ["text/html", "application/x-ndjson"],
  ])("that accepts %s gets %s", async (accept, type) => {
    const { headers } = await (await start(0)).get(RECORDS, { headers: { accept } });
    expect([headers.get("content-type"), headers.get("vary")]).toEqual([type, "Accept"]);
  });

  test("that fails midway ends with the error", async () => {
    const cluster = await start(2500);
    const fail = async () => ({ code: "deadline-exceeded" });
    const error = { reason: "DEADLINE_EXCEEDED" };
    afterFirstFetch(cluster, fail);
    expect((await cluster.get(RECORDS)).lines.at(-1)).toMatchObject({ error });
    vi.restoreAllMocks();
    afterFirstFetch(cluster, fail);
    const { json } = await cluster.get(RECORDS, DOCUMENT);
    expect(json).toMatchObject({ error, nextOffset: json.records.length, endOffset: 2500 });
    expect(json.nextOffset).toBeLessThan(2500);
  });
});

/** On a connection of its own. */
async function ask(url: string, headers = {}) {
  const [response] = (await once(get(url, { agent: false, headers }), "response")) as [
    IncomingMessage,
  ];
  const text = (await response.toArray()).join("");
  return { status: response.statusCode, retryAfter: response.headers["retry-after"], text };
}

test("a surplus connection gets 429, and a waiting read that loses its place ends early", async () => {
  const cluster = await start(0, 1, {}, { connectionsMax: 1 });
  const waiting = ask(await cluster.url(`${RECORDS}&waitMs=60000`), { connection: "keep-alive" });
  const since = cluster.nodes.time;
  await cluster.until(() => cluster.nodes.time > since + 100);
  const topics = await cluster.url("/topics");
  const text = expect.stringContaining("rest-connections");
  expect(await ask(topics)).toEqual({ status: 429, retryAfter: "1", text });
  expect((await ask(await cluster.url("/readyz"))).status).not.toBe(429);

  const now = performance.now.bind(performance);
  using _ = vi.spyOn(performance, "now").mockImplementation(() => now() + 10_000);
  expect((await cluster.settle(ask(topics))).status).toBe(200);
  expect(await cluster.settle(waiting)).toMatchObject({ status: 200, text: "" });
  expect(cluster.nodes.time - since).toBeLessThan(60_000);
  await cluster.until(() => cluster.service().inFlight === 0);
});

test("/readyz needs no right and takes any Host, and fails once the member has no leader", async () => {
  const cluster = new RestCluster(3);
  cluster.denied.add("describe *");
  const [member] = cluster.nodes.followers;
  const url = await cluster.url("/readyz", member);
  const probe = async () => {
    cluster.nodes.wait(100);
    return (await ask(url, { host: "balancer.example.com" })).status;
  };
  await expect.poll(probe, { interval: 1 }).toBe(200);
  for (const other of cluster.nodes.members) if (other !== member) cluster.nodes.crash(other);
  await expect.poll(probe, { interval: 1 }).toBe(503);
});
