// Topics through the client library: where records go, what is read back, and what happens when a
// topic grows, or is deleted and created again, while a program uses it.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Topic, TopicOptions, TopicReadOptions } from "../../src/client/client.ts";
import { LETTERS_CREATION } from "../../src/client/dead-letters/waiting-topics.ts";
import { partitionOfKey } from "../../src/core/base/partitioner.ts";
import type { ClientRequest } from "../../src/core/ports/client-requests.ts";
import { until } from "../api/service/stock-client.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();

async function begin(partitions = 3) {
  const { node } = await servers.start("n1");
  const client = servers.client();
  await client.createTopic("orders", { partitions });
  return { client, node, orders: client.topic("orders") };
}

async function readAll(topic: Topic, options: TopicReadOptions = {}): Promise<string[]> {
  const texts: string[] = [];
  for await (const record of topic.read(options)) {
    texts.push(`${record.partition}/${record.offset} ${record.text()}`);
  }
  return texts.sort();
}

const keyed = (...keys: string[]) => keys.map((key) => ({ key, value: key }));
const placeOf = (key: string, partitions: number) => partitionOfKey(Buffer.from(key), partitions);

describe("an append to a topic", () => {
  test("puts each record with a key where Kafka's producers put it, and says where", async () => {
    const { orders } = await begin();
    const keys = [..."abcdefgh", "é"];
    const result = await orders.append(keyed(...keys));
    const counts = [0, 1, 2].map((partition) => {
      return keys.filter((key) => placeOf(key, 3) === partition).length;
    });
    const expected = counts.map((count, partition) => ({ partition, offset: 0, count, term: 1 }));
    expect(result).toEqual(expected.filter(({ count }) => count > 0));
    const [one] = await orders.append(keyed("a"));
    expect(one).toMatchObject({ partition: placeOf("a", 3), offset: counts[placeOf("a", 3)] });
    expect(await readAll(orders)).toHaveLength(keys.length + 1);
  });

  test("without keys uses every partition, one for each call", async () => {
    const { client, orders } = await begin();
    const partitions = new Set<number>();
    for (let round = 0; round < 3; round++) {
      const [{ partition, count }, ...others] = await orders.append([
        { value: "a" },
        { value: "b" },
      ]);
      expect([count, others]).toEqual([2, []]);
      partitions.add(partition);
    }
    expect([...partitions].sort()).toEqual([0, 1, 2]);
    const together = await Promise.all([1, 2, 3].map(() => orders.append([{ value: "c" }])));
    expect(new Set(together.map(([{ partition }]) => partition)).size).toBe(3);
    expect(client.counts).toMatchObject({ batches: 6, records: 9 });
  });

  test("is carried out once and in order, even if answers are lost", async () => {
    const { client, node, orders } = await begin();
    node.mishaps.push("lose-answer");
    const impatient = servers.client({ attemptTimeoutMs: 50 }).topic("orders");
    const appends = ["1", "2", "3"].map((value) => impatient.append([{ key: "a", value }]));
    await Promise.all(appends);
    const partition = placeOf("a", 3);
    expect(await readAll(orders)).toEqual(
      ["1", "2", "3"].map((v, at) => `${partition}/${at} ${v}`),
    );
    expect(client.topic("orders")).toBe(orders);
  });

  test.each([
    ["in a call", 1, 1],
    ["in a stream", 1, 12],
    ["to several partitions", 3, 1],
  ])(
    "%s has an unknown outcome if the client is destroyed meanwhile",
    async (_, partitions, before) => {
      const { client, node, orders } = await begin(partitions);
      for (let count = 0; count < before; count++) await orders.append(keyed("a"));
      const offer = node.offer.bind(node);
      let held = 0;
      node.offer = (request) => (request.kind === "append" ? ++held > 0 : offer(request));
      const sent = errorOf(orders.append(keyed(..."abcdefgh")));
      await until(() => held === partitions);
      const waiting = errorOf(orders.append(keyed("a")));
      client.destroy();
      expect(await sent).toMatchObject({ code: "closed", isOutcomeUnknown: true });
      expect(await waiting).toMatchObject({ code: "closed", isOutcomeUnknown: false });
    },
  );

  test("to many partitions sends all batches in one call", async () => {
    const { node, orders } = await begin(300);
    const offer = node.offer.bind(node);
    const held: ClientRequest[] = [];
    node.offer = (request) => {
      if (request.kind === "append") held.push(request);
      return request.kind === "append" || offer(request);
    };
    const records = Array.from({ length: 3000 }, (_, n) => ({ key: `${n}`, value: "v" }));
    const appended = orders.append(records);
    await until(() => held.length === 300);
    for (const request of held) offer(request);
    expect(await appended).toHaveLength(300);
  });

  test("of which a part fails says how much is in the log", async () => {
    const { client } = await begin();
    await client.createTopic("small", { partitions: 3, settings: { recordBytesMax: 4 } });
    const large = { key: "a", value: "too large" };
    const small = keyed("b", "c", "d", "e").filter(
      ({ key }) => placeOf(key, 3) !== placeOf("a", 3),
    );
    const error = await errorOf(client.topic("small").append([large, ...small]));
    expect(error).toMatchObject({ code: "record-too-large", isOutcomeUnknown: true });
    expect(error.facts["appended"]).toBe(`${small.length}`);
    const all = await errorOf(client.topic("small").append([large]));
    expect(all.isOutcomeUnknown).toBe(false);
  });

  test("has conditions for one partition", async () => {
    const { orders } = await begin();
    await orders.append(keyed("a"), { partition: 1, expectedEndOffset: 0 });
    const late = await errorOf(orders.append(keyed("a"), { partition: 1, expectedEndOffset: 0 }));
    expect(late.code).toBe("end-offset-mismatch");
    const several = await errorOf(orders.append(keyed(..."abcdef"), { expectedEndOffset: 0 }));
    expect(several.code).toBe("malformed");
    await orders.fence("mine", { partition: 1 });
    const fenced = orders.append(keyed("a"), { partition: 1, fencingToken: "yours" });
    expect((await errorOf(fenced)).code).toBe("fenced-off");
    expect(await orders.checkTail({ partition: 1 })).toBe(1);
  });

  test("as a producer of one's own is in the partition once", async () => {
    const { orders } = await begin();
    const place = { id: 42, epoch: 0, sequence: 0 };
    const first = await orders.appendAs(place, keyed("a", "b"), { partition: 2 });
    expect(first).toMatchObject({ partition: 2, offset: 0, count: 2 });
    expect(await orders.appendAs(place, keyed("a", "b"), { partition: 2 })).toEqual(first);
    expect(await orders.checkTail({ partition: 2 })).toBe(2);
    // Each partition counts for itself.
    expect(await orders.appendAs(place, keyed("a"), { partition: 0 })).toMatchObject({ offset: 0 });
    const unplaced = await errorOf(orders.appendAs(place, keyed("a")));
    expect(unplaced.message).toContain("has 3 partitions: choose one");
    const gap = orders.appendAs({ ...place, sequence: 9 }, keyed("a"), { partition: 2 });
    expect(await errorOf(gap)).toMatchObject({ code: "sequence-gap", facts: { expected: "2" } });
  });
});

describe("a read of a topic", () => {
  test("of a few records takes one call, and notices that the topic has grown", async () => {
    const { client, node, orders } = await begin(1);
    await orders.append(keyed("a", "b", "c"));
    const offer = vi.spyOn(node, "offer");
    expect(await readAll(orders, { from: 1, limit: 1 })).toEqual(["0/1 b"]);
    // The tail makes the read linearizable.
    expect(offer.mock.calls.map(([{ kind }]) => kind)).toEqual(["check-tail", "fetch-partitions"]);
    expect(await readAll(orders, { from: 2, limit: 5 })).toEqual(["0/2 c"]);
    expect(await readAll(orders, { from: 3, limit: 1 })).toEqual([]);
    await client.configureTopic("orders", { partitions: 2 });
    await expect(readAll(orders, { from: 1, limit: 1 })).rejects.toThrow("has 2 partitions");
    expect(await readAll(orders, { partition: 0, from: 1, limit: 1 })).toEqual(["0/1 b"]);
    await expect(readAll(orders, { partition: 2, limit: 1 })).rejects.toThrow("no partition 2");
    await client.append([{ value: "of the default topic" }]);
    await expect(readAll(client.topic(""), { limit: 1 })).rejects.toThrow("there is no topic");
  });

  test("continues where it ended, in each partition", async () => {
    const { node, orders } = await begin();
    for (const partition of [0, 1, 2]) await orders.append(keyed("a", "b"), { partition });
    const next: number[] = [];
    for await (const { partition, offset } of orders.read({ limit: 4 }))
      next[partition] = offset + 1;
    // No stream is left open, although a partition that is followed has no end.
    for await (const _ of orders.read({ follow: true, limit: 6 }));
    await until(() => node.waiting === 0);
    const rest = await readAll(orders, { from: next });
    expect(rest).toHaveLength(2);
    expect(await readAll(orders, { partition: 2, from: 1 })).toEqual(["2/1 b"]);
    expect(await orders.trim(1, { partition: 0 })).toBe(1);
    expect(await readAll(orders, { partition: 0 })).toEqual(["0/1 b"]);
  });

  test("follows all partitions, and ends when the topic is deleted", async () => {
    const { client, orders } = await begin();
    const texts: string[] = [];
    const read = async () => {
      for await (const record of orders.read({ follow: true })) texts.push(record.text());
    };
    const ended = errorOf(read());
    await orders.append(keyed(..."abcd"));
    await until(() => texts.length === 4);
    await orders.append(keyed("e"));
    await until(() => texts.length === 5);
    await client.deleteTopic("orders");
    await client.createTopic("orders");
    await orders.append(keyed("new"));
    expect((await ended).code).toBe("topic-deleted");
    expect(texts.sort()).toEqual([..."abcde"]);
  });
});

describe("a topic", () => {
  test("that was created again gets the records of a program that did not notice", async () => {
    const { client, orders } = await begin();
    await orders.append(keyed("a", "b", "c"));
    await client.deleteTopic("orders");
    const gone = await errorOf(orders.append(keyed("lost")));
    expect([gone.code, gone.isOutcomeUnknown]).toEqual(["unknown-topic", false]);
    await client.createTopic("orders", { partitions: 1 });
    const appended = await Promise.all(keyed("d", "e").map((record) => orders.append([record])));
    expect(appended.flat()).toMatchObject([{ offset: 0 }, { offset: 1 }]);
    expect(await readAll(orders)).toEqual(["0/0 d", "0/1 e"]);
  });

  test("has settings that can change, and partitions that can be added", async () => {
    const { client } = await begin(1);
    await client.configureTopic("orders", { partitions: 2, settings: { retentionMs: 1000 } });
    expect(await client.describeTopic("orders")).toMatchObject({
      settings: { retentionMs: 1000, cleanup: "delete", retentionBytes: null },
      partitions: [{ endOffset: 0 }, { endOffset: 0 }],
    });
    expect((await client.listTopics()).map(({ name }) => name)).toEqual(["default", "orders"]);
    const mistakes = [
      client.configureTopic("orders", { settings: { retention: 7 } as never }),
      client.createTopic("ORDERS"),
      client.topic("order").append(keyed("a")),
      client.topic("orders").append(keyed("a"), { partition: 7 }),
      client.topic("orders").read({ partition: 7 }).next(),
      client.topic("orders").read({ from: 7 }).next(),
      client.topic("orders").checkTail(),
    ];
    const codes = (await Promise.all(mistakes.map(errorOf))).map(({ code }) => code);
    expect(codes).toEqual([
      ...["malformed", "topic-exists", "unknown-topic", "unknown-partition"],
      ...["unknown-partition", "malformed", "malformed"],
    ]);
  });

  test("named default is the log itself", async () => {
    const { client } = await begin();
    await client.append([{ value: "a" }]);
    const [{ partition, offset }] = await client.topic("default").append(keyed("b"));
    expect([partition, offset]).toEqual([0, 1]);
    expect(await readAll(client.topic("default"))).toEqual(["0/0 a", "0/1 b"]);
  });

  test("is created once, even if the answer is lost", async () => {
    const { node } = await begin();
    const client = servers.client({ attemptTimeoutMs: 50 });
    node.mishaps.push("lose-answer");
    await client.createTopic("users", { partitions: 2 });
    expect((await client.describeTopic("users")).partitions).toHaveLength(2);
  });
});

describe("an existing topic", () => {
  test("fails `ifMissing` by another cleanup policy, and reports other differences", async () => {
    const { client } = await begin();
    const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
    onTestFinished(() => warnings.mockRestore());
    const ensure = (options: TopicOptions) =>
      client.createTopic("orders", { ...options, ifMissing: true });
    await ensure({});
    await ensure({
      partitions: 3,
      settings: { cleanup: "delete", retentionMs: -1, offload: false },
    });
    expect(warnings).not.toHaveBeenCalled();
    expect(await errorOf(ensure({ settings: { cleanup: "compact" } }))).toMatchObject({
      code: "topic-exists",
      message: expect.stringContaining("cairn topics configure orders --cleanup compact"),
    });
    await ensure({ partitions: 5, settings: { retentionMs: 9000 } });
    expect(`${warnings.mock.calls}`).toContain(
      "partitions is 3, not 5; retentionMs is unlimited, not 9000. `cairn topics configure orders --retention 9s`",
    );
    const settings = { cleanup: "delete", retentionMs: null };
    expect(await client.describeTopic("orders")).toMatchObject({ settings });
  });

  test("fails `ifMissing` if it deletes sooner than asked", async () => {
    const { client } = await begin();
    const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
    onTestFinished(() => warnings.mockRestore());
    const ensure = (settings: object, more = {}) =>
      client.createTopic("orders", { ...more, settings, ifMissing: true });
    await client.configureTopic("orders", {
      settings: { retentionMs: 9000, retentionBytes: 4096 },
    });
    expect(await errorOf(ensure({ retentionMs: null, retentionBytes: 8192 }))).toMatchObject({
      code: "topic-exists",
      message: expect.stringContaining("orders --retention unlimited --retention-bytes 8K"),
    });
    // The library's own topics keep the limits that an operator gave them.
    await ensure({ retentionMs: null }, LETTERS_CREATION);
    // Each time counts only under its own policy.
    const tombstones = { tombstoneMs: 7 * 86_400_000 };
    await ensure(tombstones);
    await client.configureTopic("orders", { settings: { cleanup: "compact" } });
    await ensure({ retentionMs: null });
    expect((await errorOf(ensure(tombstones))).message).toContain("--tombstones 7d");
  });

  test("gets more partitions unless it is compacted and has records", async () => {
    const { client, orders } = await begin();
    const grow = (partitions: number, cleanup?: "compact" | "delete") =>
      client.configureTopic("orders", { partitions, settings: cleanup ? { cleanup } : {} });
    await grow(4, "compact");
    await orders.append(keyed("a"));
    const refusal = { code: "invalid-topic", message: expect.stringContaining("keys would move") };
    expect(await errorOf(grow(5))).toMatchObject(refusal);
    await grow(4);
    await grow(5, "delete");
    expect(await errorOf(grow(6, "compact"))).toMatchObject(refusal);
    expect((await client.describeTopic("orders")).partitions).toHaveLength(5);
  });
});
