// A mirror between clusters in memory, while topics and clusters change under it.

import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { runMirror } from "../../src/cli/mirror.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { helpersOf } from "../../src/client/groups/group-helpers.ts";
import { SYSTEM_CLOCK } from "../../src/mirror/clock.ts";
import { Mirror } from "../../src/mirror/mirror.ts";
import type { Mirrored, MirrorOptions } from "../../src/mirror/session.ts";
import { TestServer, type TestServerOptions } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";
import { until } from "../api/service/stock-client.ts";

interface Side {
  readonly cluster: MemoryCluster;
  readonly server: TestServer;
  client: CairnClient;
}

let source: Side;
let target: Side;
const sides: Side[] = [];
const stops: (() => Promise<unknown>)[] = [];

async function startSide(id: string, options: TestServerOptions = {}): Promise<Side> {
  const cluster = new MemoryCluster();
  cluster.id = id.repeat(32);
  cluster.founding = id.repeat(32);
  const server = await TestServer.start("n1", cluster, options);
  const side = { cluster, server, client: connect({ addresses: [server.address] }) };
  sides.push(side);
  return side;
}

beforeEach(async () => {
  [source, target] = [await startSide("a"), await startSide("b")];
});

afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
  for (const { client, server } of sides.splice(0)) {
    client.close();
    await server.stop();
  }
});

const append = async (...texts: string[]) => {
  for (const value of texts) await source.client.append([{ value }]);
};

function start(options: Partial<MirrorOptions>, clusters = { source, target }, timeoutMs = 30_000) {
  const stop = new AbortController();
  const steps: Mirrored[] = [];
  const notices: string[] = [];
  const ended = new Mirror(
    {
      connect: (side) => connect({ addresses: [clusters[side].server.address], timeoutMs }),
      clock: SYSTEM_CLOCK,
    },
    {
      topics: ["default"],
      name: null,
      begin: null,
      follow: false,
      skipGaps: false,
      pollMs: 50,
      silenceMs: 60_000,
      signal: stop.signal,
      advanced: (step) => steps.push(step),
      notice: ({ topic, code }) => notices.push(`${topic} ${code}`),
      ...options,
    },
  ).run();
  stops.push(() => {
    stop.abort();
    return ended;
  });
  return { steps, notices, ended };
}

/** Mirrors once, and throws the first error of any topic. */
async function once(...given: Parameters<typeof start>): Promise<Mirrored[]> {
  const { steps, ended } = start(...given);
  for (const error of (await ended).values()) throw error;
  return steps;
}

async function run(options: Partial<MirrorOptions> = {}) {
  const steps = await once(options);
  return { from: steps[0]?.from, end: steps.at(-1)?.end };
}

const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000 });

/** As `cairn restore` makes a cluster of its first `count` entries, and clients that know of it. */
async function restoreSource(count: number, id: string): Promise<void> {
  const { cluster, server } = source;
  cluster.restore(count);
  cluster.id = id.repeat(32);
  cluster.founding = id.repeat(32);
  await until(() => server.service.cluster === cluster.founding);
  source.client.close();
  source.client = connect({ addresses: [server.address] });
}

test("a source that was restored with a new id is not copied again", async () => {
  await append("a", "b", "c");
  expect(await run()).toEqual({ from: 0, end: 3 });
  await restoreSource(2, "c");
  await append("x");
  await expect(run()).rejects.toThrow(/restored from a backup.*mirror a{32}.*--begin OFFSET/);
  await expect(run({ name: "a".repeat(32) })).rejects.toThrow(/is of cluster a{32}/);
  expect(target.cluster.texts).toEqual(["a", "b", "c"]);
  expect(await run({ name: "second", begin: 2 })).toEqual({ from: 2, end: 3 });
  expect(await run({ name: "second" })).toEqual({ from: 3, end: 3 });
  await expect(run({ name: "second", begin: 1 })).rejects.toThrow("began at offset 2 already");
  expect(target.cluster.texts).toEqual(["a", "b", "c", "x"]);
});

test("a restored source is recognised after its first records were trimmed", async () => {
  await append("a", "b", "c");
  await run();
  await restoreSource(2, "c");
  await source.client.trim(1);
  await expect(run()).rejects.toMatchObject({ code: "source-restored" });
  expect(target.cluster.texts).toEqual(["a", "b", "c"]);
});

test("a new name does not copy the same records again, also from a restored source", async () => {
  await append("a", "b");
  await run({ name: "first" });
  await expect(run({ name: "second" })).rejects.toThrow("use --name first");
  await restoreSource(1, "c");
  await expect(run({ name: "second" })).rejects.toThrow("use --name first");
  expect(target.cluster.texts).toEqual(["a", "b"]);
});

test("a target that was restored from the source's backup does not get its records again", async () => {
  await append("a", "b");
  target.cluster.restoreFrom(source.cluster);
  await append("c");
  await expect(run()).rejects.toThrow(/records from a backup.*--begin OFFSET/);
  await run({ name: "second", begin: 2 });
  expect(target.cluster.texts).toEqual(["a", "b", "c"]);
});

test("a mirror that may not read the records of its target warns of them", async () => {
  const allows = (_: string, object: string, action: string) =>
    action !== "consume" || object.includes("cursor/");
  target = await startSide("c", { authorizer: { allows } });
  await target.client.append([{ value: "own" }]);
  await append("a");
  const { notices, ended } = start({});
  await ended;
  expect([notices, target.cluster.texts]).toEqual([["default target-not-empty"], ["own", "a"]]);
});

test("a source that ends before the target's records was restored by hand", async () => {
  source.cluster.founding = null;
  await append("a", "b", "c");
  await run();
  source.cluster.restore(1);
  await expect(run()).rejects.toThrow(/ends at offset 1.*up to 3.*--name NEW --begin/);
  expect(target.cluster.texts).toEqual(["a", "b", "c"]);
});

test("a source that was restored by hand and has grown again is another log", async () => {
  source.cluster.founding = null;
  await append("a", "b", "c");
  await run();
  await append("d");
  expect(await run()).toEqual({ from: 3, end: 4 });
  source.cluster.restore(1);
  source.client.close();
  source.client = connect({ addresses: [source.server.address] });
  await append("x", "y", "z", "more");
  await expect(run()).rejects.toThrow(/another record at offset 3 than the target got/);
  expect(target.cluster.texts).toEqual(["a", "b", "c", "d"]);
});

test("two sources are mirrored to one target, also if they are empty at first", async () => {
  expect(await run()).toEqual({ from: 0, end: 0 });
  await append("a");
  expect(await run()).toEqual({ from: 0, end: 1 });
  await append("b");
  expect(await run()).toEqual({ from: 1, end: 2 });
  source = await startSide("d");
  await append("d");
  await expect(run()).rejects.toThrow("to add a second source, use --name NEW");
  expect(await run({ name: "second" })).toEqual({ from: 0, end: 1 });
  expect(target.cluster.texts).toEqual(["a", "b", "d"]);
});

/** Copies topics, and returns how many records of each partition were new. */
async function runTopics(...topics: string[]): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const { topic, partition, records } of await once({ topics, name: "dr" })) {
    counts[`${topic}/${partition}`] = (counts[`${topic}/${partition}`] ?? 0) + records;
  }
  return counts;
}

async function textsOf({ client }: Side, topic: string): Promise<string[]> {
  const texts: string[] = [];
  for await (const { partition, offset, key, value } of client.topic(topic).read()) {
    texts.push(`${partition}/${offset} ${Buffer.from(key ?? [])}=${Buffer.from(value)}`);
  }
  return texts.sort();
}

const keyed = (...keys: string[]) => keys.map((key) => ({ key, value: `of ${key}` }));

test("topics are copied with their partitions, keys and settings, each record once", async () => {
  const settings = { retentionMs: 60_000 };
  await source.client.createTopic("team-a", { partitions: 3, settings });
  await source.client.createTopic("team-b");
  await source.client.createTopic("other");
  await source.client.topic("team-a").append(keyed(..."abcdefgh"));
  await append("x");
  const first = await runTopics("team-*");
  expect(Object.keys(first).sort()).toEqual(["team-a/0", "team-a/1", "team-a/2", "team-b/0"]);
  expect(await textsOf(target, "team-a")).toEqual(await textsOf(source, "team-a"));
  expect(await target.client.describeTopic("team-a")).toMatchObject({ settings });

  await source.client.topic("team-a").append(keyed("new"));
  await source.client.configureTopic("team-a", { partitions: 4 });
  await source.client.topic("team-a").append(keyed("last"), { partition: 3 });
  const counts = Object.values(await runTopics("*"));
  expect(counts.reduce((sum, count) => sum + count, 0)).toBe(3);
  expect(await textsOf(target, "team-a")).toEqual(await textsOf(source, "team-a"));
  expect(target.cluster.texts.filter((text) => text === "x")).toHaveLength(1);
});

test("a topic that is created again is another one, and its copy goes on", async () => {
  await source.client.createTopic("orders");
  await source.client.topic("orders").append(keyed("a", "b"));
  await runTopics("orders");
  await source.client.deleteTopic("orders");
  await source.client.createTopic("orders");
  await source.client.topic("orders").append(keyed("c"));
  expect(await runTopics("orders")).toEqual({ "orders/0": 1 });
  expect(await textsOf(target, "orders")).toEqual(["0/0 a=of a", "0/1 b=of b", "0/2 c=of c"]);
});

test("a compacted topic, whose offsets have gaps, goes on at the last one", async () => {
  await source.client.createTopic("prices", { settings: { cleanup: "compact" } });
  await source.client.topic("prices").append(keyed("a", "a", "b"));
  expect(await runTopics("prices")).toEqual({ "prices/0": 3 });
  expect(await runTopics("prices")).toEqual({ "prices/0": 0 });
  await source.client.topic("prices").append(keyed("c"));
  expect(await runTopics("prices")).toEqual({ "prices/0": 1 });
  expect(await textsOf(target, "prices")).toHaveLength(4);
});

async function create(topic: string, ...keys: string[]): Promise<void> {
  await source.client.createTopic(topic);
  await put(topic, ...keys);
}

const put = (topic: string, ...keys: string[]) => source.client.topic(topic).append(keyed(...keys));

async function keysOf(side: Side, topic: string): Promise<string> {
  return (await textsOf(side, topic)).map((text) => text.at(-1)).join("");
}

const arrives = (topic: string, keys: string) =>
  eventually(async () => expect(await keysOf(target, topic)).toBe(keys));

test("a gap stops only its topic, and is passed once on request", async () => {
  await create("beats", "a");
  await create("orders", "a");
  await runTopics("*");
  await put("beats", "b", "c");
  await put("orders", "b");
  await source.client.topic("beats").trim(2);
  await expect(runTopics("*")).rejects.toMatchObject({ side: "source", code: "gap" });
  expect(await keysOf(target, "orders")).toBe("ab");
  await once({ topics: ["*"], name: "dr", skipGaps: true });
  await put("beats", "d");
  await runTopics("*");
  expect(await keysOf(target, "beats")).toBe("acd");
});

test("a running mirror follows settings, partitions, and deletions on either side", async () => {
  await create("orders", "a");
  const { notices } = start({ topics: ["orders"], follow: true });
  await arrives("orders", "a");
  await target.client.deleteTopic("orders");
  await arrives("orders", "a");
  await source.client.deleteTopic("orders");
  await eventually(() => expect(notices).toContain("orders source-deleted"));
  await create("orders", "b");
  const settings = { recordBytesMax: 5_000 };
  await source.client.configureTopic("orders", { partitions: 2, settings });
  await source.client.topic("orders").append(keyed("c"), { partition: 1 });
  await arrives("orders", "abc");
  await eventually(async () => {
    expect(await target.client.describeTopic("orders")).toMatchObject({ settings });
  });
  expect(notices).toContain("orders target-replaced");
  expect(notices).toContain("orders source-replaced");
});

test("records from before their topic's present rules are copied once", async () => {
  await source.client.createTopic("prices");
  await source.client.topic("prices").append([{ value: "long, and without a key: a" }]);
  let kept = "compact";
  for (const cleanup of ["compact", "delete", "compact"] as const) {
    const settings = { cleanup, recordBytesMax: 8 };
    await source.client.configureTopic("prices", { settings });
    await put("prices", "b");
    await runTopics("prices");
    // Once the target does not compact, the mirror does not make it compact again.
    kept = cleanup === "delete" ? cleanup : kept;
    const { settings: own } = await target.client.describeTopic("prices");
    expect(own).toMatchObject({ cleanup: kept, recordBytesMax: 8 });
  }
  expect(await keysOf(target, "prices")).toBe("abbb");
});

test("a shorter retention is reported and left out, and a longer one is passed on", async () => {
  const retain = (retentionMs: number) =>
    source.client.configureTopic("orders", { settings: { retentionMs } });
  const retention = async () => (await target.client.describeTopic("orders")).settings.retentionMs;
  await create("orders", "a");
  await retain(600_000);
  const { notices } = start({ topics: ["orders"], follow: true });
  await arrives("orders", "a");
  await retain(180_000);
  await eventually(() => expect(notices).toContain("orders target-keeps"));
  expect(await retention()).toBe(600_000);
  await retain(900_000);
  await eventually(async () => expect(await retention()).toBe(900_000));
});

test("the copy of a compacted topic grows with its source, and keeps the records' times", async () => {
  const configure = (cleanup: "compact" | "delete", partitions: number) =>
    source.client.configureTopic("prices", { partitions, settings: { cleanup } });
  await source.client.createTopic("prices", { settings: { cleanup: "compact" } });
  await put("prices", "a");
  await runTopics("prices");
  await configure("delete", 2);
  await configure("compact", 2);
  await source.client.topic("prices").append(keyed("b"), { partition: 1 });
  await runTopics("prices");
  expect(await textsOf(target, "prices")).toEqual(["0/0 a=of a", "1/0 b=of b"]);
  expect((await target.client.describeTopic("prices")).settings.cleanup).toBe("compact");
  const timeAt = async ({ client }: Side) =>
    (await client.topic("prices").read({ partition: 0, limit: 1 }).next()).value?.timestampMs;
  expect(await timeAt(target)).toBe(await timeAt(source));
});

test("a topic that is replaced again and again leaves no cursors behind", async () => {
  const counts = new Set<number>();
  for (const key of "abc") {
    await create("daily", key);
    await runTopics("daily");
    await source.client.deleteTopic("daily");
    counts.add((await target.client.listCursors()).length);
  }
  expect([...counts]).toEqual([7]);
});

test.each(["source", "target"] as const)("the mirror waits for the %s", async (name) => {
  await create("orders", "a");
  const { node } = { source, target }[name].server;
  node.hasRoom = false;
  const { notices } = start({ topics: ["orders"], follow: true }, { source, target }, 300);
  await eventually(() => expect(notices).toContain("null overloaded"));
  node.hasRoom = true;
  await arrives("orders", "a");
  notices.length = 0;
  node.hasRoom = false;
  await eventually(() => expect(notices).toContain("null overloaded"));
  node.hasRoom = true;
  await put("orders", "b");
  await arrives("orders", "ab");
});

test("a silent cluster is reported while the client would still retry", async () => {
  const { steps, notices } = start({ follow: true, silenceMs: 500 }, { source, target }, 3_600_000);
  await eventually(() => expect(steps).not.toEqual([]));
  source.server.node.hasRoom = false;
  await eventually(() => expect(notices).toContain("null deadline-exceeded"));
});

test("the reverse direction is refused until the old topic is deleted", async () => {
  await create("orders", "a");
  await runTopics("orders");
  const back = () => once({ topics: ["orders"] }, { source: target, target: source });
  await expect(back()).rejects.toMatchObject({ code: "cycle" });
  await source.client.deleteTopic("orders");
  await back();
  await expect(runTopics("orders")).rejects.toMatchObject({ code: "cycle" });
  expect([await keysOf(source, "orders"), await keysOf(target, "orders")]).toEqual(["a", "a"]);
});

test("a record does not circle in a ring of three mirrors that all run already", async () => {
  const third = await startSide("c");
  const closing = start({ follow: true }, { source: third, target: source });
  const others = [
    start({ follow: true }, { source: target, target: third }),
    start({ follow: true }),
  ];
  await until(() => [closing, ...others].every(({ steps }) => steps.length > 0));
  await append("a");
  expect((await closing.ended).get("default")?.code).toBe("cycle");
  for (const { client } of sides) expect(await client.checkTail()).toBe(1);
});

test("a client that may not read the source's cursors mirrors with a warning", async () => {
  const allows = (...need: unknown[]) => !JSON.stringify(need).includes("cursor/");
  source = await startSide("c", { authorizer: { allows } });
  await append("a");
  const { notices, ended } = start({});
  await ended;
  expect([notices, target.cluster.texts]).toEqual([["null cycles-unchecked"], ["a"]]);
});

test("a name that matches nothing is an error, and the other topics are copied", async () => {
  await create("orders", "a");
  for (const follow of [true, false]) {
    const errors = await start({ topics: ["odrers", "orders"], follow }).ended;
    expect([...errors]).toMatchObject([["odrers", { code: "no-match" }]]);
  }
  expect(await keysOf(target, "orders")).toBe("a");
});

test("the mirror continues when the target has forgotten its producer", async () => {
  await append("a", "b");
  await run();
  target.cluster.forgetProducers();
  await append("c");
  expect(await run()).toEqual({ from: 2, end: 3 });
  expect(await run()).toEqual({ from: 3, end: 3 });
});

test.each(["delete", "compact"] as const)("a released position holds: %s", async (cleanup) => {
  for (const { client } of sides) await client.createTopic("old", { settings: { cleanup } });
  await put("old", "a", "b", "c");
  const log = `dr/topic/old/${(await source.client.describeTopic("old")).id}/0`;
  const id = 1 + createHash("sha256").update(`mirror of ${log}`).digest().readUIntBE(0, 6);
  const copy = target.client.topic("old");
  if (cleanup === "compact") await copy.append(keyed("a", "b"));
  else await copy.appendAs({ id, epoch: 0, sequence: 0 }, keyed("a", "b"));
  const cursors = { "": 0, "/done": cleanup === "compact" ? 2 : 1, [`/of/${"a".repeat(32)}`]: 0 };
  for (const [key, offset] of Object.entries(cursors)) {
    await target.client.commitCursor(`mirror/${log}${key}`, offset, { anyOffset: true });
  }
  const back = once({ topics: ["old"] }, { source: target, target: source });
  await expect(back).rejects.toMatchObject({ code: "cycle" });
  await runTopics("old");
  expect(await keysOf(target, "old")).toBe("abc");
});

test("more partitions are followed than a connection has streams", async () => {
  source = await startSide("c", { grpc: { callsMax: 100 } });
  await source.client.createTopic("wide", { partitions: 260 });
  const { steps } = start({ topics: ["*"], follow: true });
  await eventually(() => expect(steps.length).toBeGreaterThan(260));
  await source.client.topic("wide").append(keyed("a"), { partition: 259 });
  await arrives("wide", "a");
}, 120_000);

test("a wrong --begin is not stored", async () => {
  await append("a");
  await expect(run({ begin: 7 })).rejects.toMatchObject({ code: "begin" });
  expect(await run()).toEqual({ from: 0, end: 1 });
});

test.each([
  ["--topics", { topics: "a*b" }],
  ["--topics is missing", { topics: undefined as never }],
  ["--begin", { topics: "orders", begin: "1" }],
  ["--name", { name: "" }],
  ["--from:", { from: "no port" }],
  ["--from-profile", { from: "127.0.0.1:1", fromCertsDir: "c", fromProfile: "p", as: "root" }],
])("a wrong %s is refused", async (flag, flags) => {
  const message = expect.stringContaining(flag);
  await expect(runMirror({ topics: "default", ...flags })).rejects.toMatchObject({
    exitCode: 64,
    message,
  });
});

test("offsets that compaction has emptied do not shift the position", async () => {
  await source.client.createTopic("prices", { settings: { cleanup: "compact" } });
  for (const key of "abbc") await put("prices", key);
  const read = source.cluster.read.bind(source.cluster);
  source.cluster.read = (from) =>
    read(
      "offset" in from && from.offset === 1 ? { ...from, offset: 2 as typeof from.offset } : from,
      1,
    );
  await runTopics("prices");
  await source.client.configureTopic("prices", { settings: { cleanup: "delete" } });
  await put("prices", "d");
  await runTopics("prices");
  expect(await keysOf(target, "prices")).toBe("abcd");
});

test("finished retries may be trimmed before they are copied", async () => {
  const retries = "billing.retry-1m.orders";
  await create(retries, "a");
  await runTopics("*");
  await put(retries, "b", "c");
  await source.client.topic(retries).trim(2, { force: true });
  await runTopics("*");
  expect(await keysOf(target, retries)).toBe("ac");
});

test("a topic is copied only when its restore has finished", async () => {
  const { topics } = helpersOf(source.client).client;
  const restore = await topics.beginRestore("orders", { partitions: 1 }, "orders");
  await restore.append(0, [{ value: "a" }]);
  await start({ topics: ["*"] }).ended;
  expect(await target.client.listTopics({ unfinished: true })).toMatchObject([{ name: "default" }]);
  await restore.append(0, [{ value: "b" }]);
  await restore.finish({});
  await start({ topics: ["*"] }).ended;
  const copied = target.client.topic("orders").read();
  expect(await Array.fromAsync(copied, (record) => record.text())).toEqual(["a", "b"]);
});
