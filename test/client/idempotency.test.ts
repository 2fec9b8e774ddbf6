// What the library does with an idempotency key. test/adapters/rest/idempotency.test.ts has the rules
// of the node, and test/suites/e2e/idempotency.test.ts real agents.

import { expect, test } from "vitest";
import { partitionOfKey } from "../../src/core/base/partitioner.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();
const records = [..."abcdef"].map((key) => ({ key, value: key }));
const once = { idempotencyKey: "order 7" };

async function begin() {
  const { node } = await servers.start("n1");
  const client = servers.client();
  await client.createTopic("orders", { partitions: 2 });
  const hashes = () =>
    node.offered.flatMap((each) => (each.kind === "append" && each.draft.idempotency) || []);
  return { client, node, hashes, orders: client.topic("orders") };
}

test("the result has each partition, as without a key", async () => {
  const { client, orders } = await begin();
  const plain = await orders.append(records);
  expect(await orders.append(records, once)).toEqual(
    plain.map((part) => ({ ...part, offset: part.count })),
  );
  expect(await client.append(records, once)).toEqual({ offset: 0, count: 6, term: 1 });
  const typed = client.topic("orders", { codec: "json" });
  expect(await typed.append([{ value: 1 }], { ...once, partition: 1 })).toMatchObject([
    { partition: 1 },
  ]);
});

test("an attempt with an unknown outcome is repeated with the same hashes", async () => {
  const { node, hashes, orders } = await begin();
  node.mishaps.push({ instead: { code: "outcome-unknown" } });
  const value = Buffer.from("first");
  const appended = orders.append([{ value }], once);
  value.fill(0);
  await appended;
  expect([hashes().length, hashes()[1], servers.cluster.texts]).toEqual([
    2,
    hashes()[0],
    ["first"],
  ]);
});

test("the outcome is unknown if only some partitions took their records", async () => {
  const { orders } = await begin();
  await orders.fence("other", { partition: 1 - partitionOfKey(Buffer.from("a"), 2) });
  const error = await errorOf(orders.append(records, once));
  expect(error).toMatchObject({ code: "fenced-off", isOutcomeUnknown: true });
  expect(error.facts["appended"]).toBe(`${servers.cluster.texts.length}`);
});

test("conditions hold, and an expected end needs one partition", async () => {
  const { orders } = await begin();
  const expecting = { ...once, expectedEndOffset: 3 };
  expect((await errorOf(orders.append(records, expecting))).code).toBe("malformed");
  const error = await errorOf(orders.append(records, { ...expecting, partition: 0 }));
  expect([error.code, servers.cluster.texts]).toEqual(["end-offset-mismatch", []]);
});

test.each(["", "k".repeat(256), "\ud800", 7, null])("a bad key is refused: %#", async (key) => {
  const { orders } = await begin();
  const error = await errorOf(orders.append(records, { idempotencyKey: key as string }));
  expect([error.code, servers.cluster.texts]).toEqual(["malformed", []]);
});

test("callers that a full table has refused send one retry at a time, and know that nothing was stored", async () => {
  const { node } = await servers.start("n1");
  const client = servers.client({ timeoutMs: 2500 });
  const instead = { code: "overloaded", what: "idempotency keys", retryAfterMs: 1000 } as const;
  node.mishaps.push(...Array.from({ length: 1000 }, () => ({ instead })));
  const errors = await Promise.all(
    Array.from({ length: 50 }, (_, nth) =>
      errorOf(client.append(records, { idempotencyKey: `${nth}` })),
    ),
  );
  expect(
    new Set(errors.map(({ code, isOutcomeUnknown }) => `${code} ${isOutcomeUnknown}`)),
  ).toEqual(new Set(["overloaded false"]));
  expect(1000 - node.mishaps.length).toBeLessThan(100);
});
