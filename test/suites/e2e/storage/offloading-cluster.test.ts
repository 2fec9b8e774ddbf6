// `consume` must drop the repeats of a rejoin, and hide no other repeat or gap from its caller.

import { EventEmitter } from "node:events";
import type { Kafka } from "kafkajs";
import { expect, test } from "vitest";
import { consume } from "./offloading-cluster.ts";

test.each([
  { script: ["join", 0, 1, "join", 0, 1, 2], taken: [0, 1, 2] },
  { script: ["join", 0, 1, 0], taken: [0, 1, 0] },
  { script: ["join", 0, 1, "join", 0, 3], taken: [0, 1, 3] },
])("of $script, the caller gets $taken", async ({ script, taken }) => {
  const consumer = Object.assign(new EventEmitter(), {
    events: { GROUP_JOIN: "join", CRASH: "crash" },
    connect: () => undefined,
    subscribe: () => undefined,
    disconnect: () => undefined,
    async run({ eachBatch }: { eachBatch(payload: unknown): Promise<void> }) {
      for (const step of script) {
        if (step === "join") consumer.emit(step);
        else await eachBatch({ batch: { partition: 0, messages: [{ offset: `${step}` }] } });
      }
    },
  });
  const seen: number[] = [];
  const kafka = { consumer: () => consumer } as unknown as Kafka;
  await consume(kafka, "orders", taken.length, (_, offset) => seen.push(offset));
  expect(seen).toEqual(taken);
});
