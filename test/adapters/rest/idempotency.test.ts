// Idempotency keys on real nodes, through REST. test/client/idempotency.test.ts has the library.

import { describe, expect, test } from "vitest";
import { Caller } from "../../../src/api/service/caller.ts";
import { partitionOfKey } from "../../../src/core/base/partitioner.ts";
import type { TopicSettings } from "../../../src/core/entries/topics.ts";
import type { Member } from "../../core/offload/cluster.ts";
import { RestCluster } from "./rest-cluster.ts";

const ann = new Caller("ann");
const keyed = (key: string, at?: Member) => ({ at, headers: { "Idempotency-Key": key } });
const records = [..."abcdefgh"].map((key) => ({ key, value: key }));

async function start(size = 1, partitions = 1, settings: Partial<TopicSettings> = {}, node = {}) {
  const cluster = new RestCluster(size, node);
  const { nodes } = cluster;
  await cluster.create("t", partitions, settings);
  return {
    cluster,
    nodes,
    put: (key: string, value = "v", at?: Member) =>
      cluster.post("/topics/t/values", value, keyed(key, at)),
    putBatch: (key: string, batch: object[] = records) =>
      cluster.post("/topics/t/records?format=text", { records: batch }, keyed(key)),
    configure: (settings: Partial<TopicSettings>, partitions = 0) =>
      cluster.settle(cluster.service().topics.configure(ann, { name: "t", partitions, settings })),
    change: (...what: [control: never, conditions?: object]) =>
      cluster.settle(cluster.service().node.change(ann, ...what)),
    usage: (member = nodes.leader) =>
      member.host.limits().find(({ name }) => name === "idempotency-keys"),
    async stored(count = partitions): Promise<string> {
      const all = [];
      for (let partition = 0; partition < count; partition++)
        all.push(...(await cluster.values("t", partition)));
      return all.sort().join("");
    },
    restart(members: readonly Member[]): void {
      nodes.restart(members);
      for (const member of members) cluster.serve(member);
    },
  };
}

const limit = (max: number) =>
  ({ kind: "settings", changes: { "idempotency-keys-max": max } }) as never;

describe("a repeat gets the first answer", () => {
  test("at every member, and in the same partition without a record key", async () => {
    const { nodes, put, stored } = await start(3, 5);
    const partitions = new Set();
    for (const key of "wxyz") {
      const first = await put(key, key, nodes.followers[0]);
      expect([first.status, first.headers.get("idempotent-replayed")]).toEqual([200, null]);
      partitions.add(first.json.partition);
      for (const at of nodes.members) {
        const again = await put(`"${key}"`, key, at);
        expect([again.text, again.headers.get("idempotent-replayed")]).toEqual([
          first.text,
          "true",
        ]);
      }
    }
    expect([await stored(), partitions.size > 1]).toEqual(["wxyz", true]);
  });

  test("on the topic default", async () => {
    const cluster = new RestCluster();
    for (const _ of [1, 2])
      expect((await cluster.post("/", { records: [{}] }, keyed("k"))).json).toEqual({
        records: [{ offset: 0 }],
      });
  });

  test("only once the first is committed", async () => {
    const { cluster, nodes, stored } = await start(3);
    const { leader, followers } = nodes;
    for (const member of followers) member.isCutOff = true;
    let answers = 0;
    const both = [1, 2].map(() =>
      cluster.send("/topics/t/values", "v", keyed("k")).finally(() => answers++),
    );
    await cluster.until(
      () =>
        cluster.service().inFlight === 2 &&
        leader.host.mail()["client-write"] === 0 &&
        leader.host.status().lastIndex > leader.host.status().commitIndex,
    );
    nodes.wait(20);
    expect([answers, cluster.service().inFlight]).toEqual([0, 2]);
    for (const member of followers) member.isCutOff = false;
    const [first, second] = await cluster.settle(Promise.all(both));
    expect([first?.status, second?.text, await stored()]).toEqual([200, first?.text, "v"]);
  });

  test("after a failover, and after all members have restarted", async () => {
    const { nodes, put, restart, stored } = await start(3);
    await put("other", "o");
    const { text } = await put("k");
    const { leader } = nodes;
    nodes.crash(leader);
    expect((await put("k")).text).toBe(text);
    restart(nodes.members);
    expect([(await put("k")).text, await stored()]).toEqual([text, "ov"]);
  });

  test("from a member that has got a snapshot, after its records were archived and trimmed", async () => {
    const small = { segmentBytesMax: 16_384, indexEntriesMax: 128 };
    const { cluster, nodes, put, restart, usage } = await start(3, 1, {}, small);
    const absent = nodes.followers[0] as Member;
    nodes.crash(absent);
    const { text } = await put("k");
    for (let nth = 0; nth < 12; nth++) await put(`filler ${nth}`, "x".repeat(8000));
    nodes.wait(5000);
    expect((await put("k")).text).toBe(text);
    await cluster.settle(
      cluster.service().topics.trim(ann, { topic: "t", partition: 0, before: 13 }),
    );
    nodes.wait(5000);
    restart([absent]);
    nodes.until(() => usage(absent)?.size === 13);
    expect(nodes.notices.map(({ what }) => what)).toContain("snapshot-received");
    await cluster.settle(cluster.service().admin.transfer(ann, absent.name));
    expect([nodes.leader, (await put("k")).text]).toEqual([absent, text]);
  });

  test("for a batch of several partitions, also after the topic has got more", async () => {
    const { putBatch, configure, stored } = await start(1, 2);
    const batch = [...records, { value: "z" }];
    const first = await putBatch("k", batch);
    await configure({}, 7);
    expect([first.status, (await putBatch("k", batch)).text]).toEqual([200, first.text]);
    expect(await stored(7)).toBe("abcdefghz");
  });

  test("and adds the partitions that a failed attempt has left out", async () => {
    const { putBatch, change, configure, stored } = await start(1, 2);
    const topic = { name: "t", partition: 1 - partitionOfKey(Buffer.from("a"), 2) };
    await change({ kind: "fence", token: "other" } as never, { topic });
    expect((await putBatch("k")).json.error.reason).toBe("FENCED_OFF");
    expect((await stored()).length).toBeLessThan(8);
    await change({ kind: "fence", token: "" } as never, { topic });
    await configure({}, 5);
    expect([(await putBatch("k")).status, await stored(5)]).toEqual([200, "abcdefgh"]);
  });

  test("with another trace context, but not without the right to append", async () => {
    const { cluster, putBatch } = await start();
    const traced = (value: string) => [{ value: "v", headers: [{ name: "traceparent", value }] }];
    const { text } = await putBatch("k", traced("1"));
    expect((await putBatch("k", traced("2"))).text).toBe(text);
    cluster.denied.add("produce topic/t");
    expect((await putBatch("k", traced("1"))).status).toBe(403);
  });
});

test("a follower repeats an append with a key by itself when its leader fails", async () => {
  const { cluster, nodes, stored } = await start(3);
  const { leader, followers } = nodes;
  const { lastIndex } = leader.host.status();
  const sent = cluster.send("/topics/t/values", "v", keyed("k", followers[0]));
  await cluster.until(
    () => followers.every(({ host }) => host.status().lastIndex > lastIndex),
    0.1,
  );
  nodes.crash(leader);
  const { status, headers } = await cluster.settle(sent);
  expect([status, headers.get("idempotent-replayed"), await stored()]).toEqual([200, "true", "v"]);
});

test.each([
  ["value", records.with(7, { key: "h", value: "other" })],
  ["record key", records.with(0, { key: "other", value: "a" })],
  ["header", [{ ...records[0], headers: [{ name: "h" }] }, ...records.slice(1)]],
  ["time", [{ ...records[0], createdMs: 1 }, ...records.slice(1)]],
  ["length", records.slice(0, 7)],
])("the same key with another %s is refused, and stores nothing", async (_, other) => {
  const { putBatch, stored } = await start(1, 3);
  const [first] = (await putBatch("k")).json.records;
  const { status, json } = await putBatch("k", other);
  expect([status, json.error.reason]).toEqual([422, "IDEMPOTENCY_KEY_REUSED"]);
  expect(json.error.facts).toEqual({ partition: `${first.partition}`, offset: "0" });
  expect(await stored()).toBe("abcdefgh");
});

test("each topic has its own keys, also a new one of the same name", async () => {
  const { cluster, nodes, put, usage, stored } = await start();
  await put("k", "old");
  expect((await cluster.post("/topics/default/values", "other", keyed("k"))).status).toBe(200);
  await cluster.settle(cluster.service().topics.delete(ann, "t"));
  expect((await put("k", "old")).status).toBe(404);
  await cluster.create("t");
  expect([(await put("k", "old")).status, await stored()]).toEqual([200, "old"]);
  nodes.wait(15_000);
  expect(usage()?.size).toBe(2);
});

describe("the window", () => {
  test("outlasts two minutes by default, also while the only node is down", async () => {
    const { nodes, putBatch, restart, stored } = await start(1, 3);
    const { text } = await putBatch("k");
    nodes.crash(nodes.leader);
    nodes.wait(180_000);
    restart(nodes.members);
    nodes.wait(180_000);
    expect([(await putBatch("k")).text, await stored()]).toEqual([text, "abcdefgh"]);
  });

  test("is the topic's, and a change applies to earlier keys", async () => {
    const { nodes, put, configure } = await start(1, 1, { idempotencyWindowMs: 600_000 });
    await put("k");
    nodes.wait(300_000);
    expect((await put("k", "other")).status).toBe(422);
    await configure({ idempotencyWindowMs: 120_000 });
    expect((await put("k", "other")).json.offset).toBe(1);
    for (const idempotencyWindowMs of [0.5, -1, 31 * 86_400_000])
      expect(await configure({ idempotencyWindowMs })).toMatchObject({ code: "malformed" });
  });
});

describe("a full table", () => {
  test("refuses new keys until a window ends, and forgets none early", async () => {
    const { cluster, nodes, put, change, usage } = await start(3, 1, { idempotencyWindowMs: 5000 });
    await change(limit(2));
    const { text } = await put("a");
    await put("b");
    const refused = await put("c", "v", nodes.followers[0]);
    expect([refused.status, refused.headers.get("retry-after")]).toEqual([429, "5"]);
    expect(refused.json.error.message).toMatch(/topic t has 2 of .* idempotency-keys-max/);
    expect(usage()).toEqual({ name: "idempotency-keys", size: 2, inUse: 2, max: 2 });
    const near = nodes.notices.filter(({ what }) => what === "limit-near");
    expect(near).toMatchObject([{ facts: { limit: "idempotency-keys", largest: "t (100%)" } }]);
    await change(limit(1));
    expect((await put("a")).text).toBe(text);
    expect((await cluster.post("/topics/t/values", "no key")).status).toBe(200);
    nodes.wait(5000);
    expect((await put("c")).status).toBe(200);
  });

  test("evicts the oldest keys of the largest topic, once they are two minutes old", async () => {
    const { cluster, nodes, put, change } = await start();
    const quiet = (value: string) => cluster.post("/topics/default/values", value, keyed("quiet"));
    await change(limit(4));
    await quiet("v");
    for (const key of "abc") await put(key);
    nodes.wait(100_000);
    expect((await put("d")).headers.get("retry-after")).toBe("20");
    nodes.wait(20_000);
    expect((await put("d")).status).toBe(200);
    for (const key of "bcd") expect((await put(key, "other")).status).toBe(422);
    expect((await quiet("other")).status).toBe(422);
    expect((await put("a", "other")).status).toBe(200);
  });

  test("keeps for two more minutes the keys that callers could not repeat during an outage", async () => {
    const { nodes, put, change, restart } = await start();
    await change(limit(2));
    await put("old");
    nodes.wait(130_000);
    const { text } = await put("recent");
    nodes.crash(nodes.leader);
    nodes.wait(180_000);
    restart(nodes.members);
    expect([(await put("a")).status, (await put("b")).status]).toEqual([200, 429]);
    expect((await put("recent")).text).toBe(text);
    nodes.wait(120_000);
    expect((await put("b")).status).toBe(200);
  });

  test("leaves a tenth to other topics, however long one topic's window is", async () => {
    const { cluster, put, change } = await start(1, 1, { idempotencyWindowMs: 3 * 86_400_000 });
    await change(limit(30));
    for (let nth = 0; nth < 27; nth++) expect((await put(`k${nth}`)).status).toBe(200);
    const refused = await put("more");
    expect(Number(refused.headers.get("retry-after"))).toBeCloseTo(3 * 86_400, -1);
    for (const key of "abc")
      expect((await cluster.post("/topics/default/values", "v", keyed(key))).status).toBe(200);
  });

  test("has a quarter of the memory for tables, unless its size is set", async () => {
    const { change, usage } = await start(1, 1, {}, { tableBytesMax: 8_000_000 });
    expect(usage()?.max).toBe(5000);
    await change(limit(300_000));
    expect(usage()?.max).toBe(300_000);
  });

  test("refuses a batch before its first partition, unless all of it fits", async () => {
    const { put, putBatch, change, stored } = await start(1, 3);
    await change(limit(3));
    await put("a", "v");
    expect([(await putBatch("k")).status, await stored()]).toEqual([429, "v"]);
  });
});

test("a single record may have a key, too", async () => {
  const { cluster } = await start();
  const post = () =>
    cluster.post("/topics/t/records?format=text", { record: { value: "v" } }, keyed("k"));
  expect([(await post()).json, (await post()).json]).toEqual(
    Array(2).fill({ partition: 0, offset: 0 }),
  );
});

test.each([
  ["values", "", "1 to 255 bytes, this one has 0"],
  ["values", "k".repeat(256), "this one has 256"],
  ["values", "\xff", "expected UTF-8"],
])("a bad key is refused: %# at %s", async (path, key, message) => {
  const { cluster } = await start();
  const { status, json } = await cluster.post(`/topics/t/${path}`, { record: {} }, keyed(key));
  expect([status, json.error.message]).toEqual([400, expect.stringContaining(message)]);
});

test("a single record takes a key, too", async () => {
  const { cluster, stored } = await start();
  const post = () =>
    cluster.post("/topics/t/records?format=text", { record: { value: "v" } }, keyed("k"));
  expect([(await post()).text, await stored()]).toEqual([(await post()).text, "v"]);
});
