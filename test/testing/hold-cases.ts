// What `proxy.hold` does to a client with the interface of kafkajs.

import type { Consumer, Producer } from "kafkajs";
import { expect, test } from "vitest";
import { startCluster } from "../../src/exports/testing.ts";

export interface Clients {
  producer(brokers: string[], idempotent: boolean): Producer;
  /** A member of the group "shop" that calls `handle` for each order from the beginning. */
  consume(brokers: string[], handle: () => void): Promise<Consumer>;
}

export const ORDER = { topic: "orders", messages: [{ key: "ann", value: "2 apples" }] };

export function testHolds(clients: Clients, nodes: number): void {
  test.each([
    { at: "after-append", end: "drop", idempotent: false, during: 1, after: 2 },
    { at: "after-append", end: "drop", idempotent: true, during: 1, after: 1 },
    { at: "after-append", end: "release", idempotent: false, during: 1, after: 1 },
    { at: "before-append", end: "drop", idempotent: false, during: 0, after: 1 },
  ] as const)("$end at $at stores $after, with idempotence $idempotent", async (row) => {
    await using cluster = await startCluster({
      nodes,
      topics: { orders: 1 },
      ...(nodes > 1 && { electionTimeoutMs: 2000 }),
    });
    const orders = cluster.client.topic("orders");
    const proxy = await cluster.proxy();
    const producer = clients.producer(proxy.kafkaBrokers, row.idempotent);
    await producer.connect();
    const holding = proxy.hold({ at: row.at });
    const sent = producer.send(ORDER);
    const held = await holding;
    expect(held).toMatchObject({ at: row.at, topic: "orders" });
    expect(await orders.checkTail()).toBe(row.during);
    held[row.end]();
    await sent;
    await producer.disconnect();
    expect(await orders.checkTail()).toBe(row.after);
  });

  test("a consumer waits at its fetch, and before and after its commit", async () => {
    await using cluster = await startCluster({ topics: { orders: 1 } });
    await cluster.client.topic("orders").append([{ value: "2 apples" }]);
    const committed = () => cluster.client.group("shop").committed("orders");
    const proxy = await cluster.proxy();
    const steps = [
      { holding: proxy.hold({ at: "after-fetch" }), state: [0, undefined] },
      { holding: proxy.hold({ at: "before-commit" }), state: [1, undefined] },
      { holding: proxy.hold({ at: "after-commit" }), state: [1, 1] },
    ];
    let handled = 0;
    const consumer = await clients.consume(proxy.kafkaBrokers, () => handled++);
    for (const { holding, state } of steps) {
      const held = await holding;
      const [offset] = await committed();
      expect([handled, offset]).toEqual(state);
      held.release();
    }
    await consumer.disconnect();
  });
}
