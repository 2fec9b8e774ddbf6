// A read of a few records takes a short cut, and must give what a long read gives.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { calm, numbers } from "./worker-tools.ts";

test(
  "short reads agree with long ones at every offset, across batches, aborts and a trim",
  calm(async (client) => {
    await client.createTopic("t");
    const topic = client.topic("t");
    const batch = (length: number) =>
      numbers(length).map((n) => ({ key: `${n}`, value: `v${n}`, headers: { h: "x" } }));
    await topic.append(batch(6));
    await client
      .transaction(async (tx) => {
        await tx.topic("t").append(batch(2));
        throw new Error("no");
      })
      .catch(() => undefined);
    await sleep(10);
    const fromTime = new Date();
    await topic.append([...batch(4), { key: "gone", value: null }]);
    await topic.trim(2);
    const outcome = (options: object) =>
      Array.fromAsync(topic.read(options)).catch(({ code }) => code);
    for (const start of [{}, { fromTime }, ...numbers(17).map((from) => ({ from }))]) {
      const all = await outcome(start);
      for (const limit of [1, 3])
        expect(await outcome({ ...start, limit })).toEqual(
          Array.isArray(all) ? all.slice(0, limit) : all,
        );
    }
    expect(await outcome({ from: 1, limit: 1 })).toBe("offset-out-of-range");
    expect(await outcome({ from: 3, limit: 1 })).toMatchObject([{ offset: 3, partition: 0 }]);
  }),
);
