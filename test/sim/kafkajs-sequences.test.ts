// The real kafkajs takes back the sequence numbers of a send that one partition has refused.

import kafkajs from "kafkajs";
import { expect, test } from "vitest";
import { simulateApp } from "../../sim/sim.ts";

test.each([
  ["shop", 60_000],
  ["kafkajs", 0],
])(
  "%s: every send after a rejected one is stored, also by a leader that never saw the handshake",
  async (clientId, transactionTimeout) => {
    await simulateApp(
      { seed: "1", nodes: 3, faults: [] },
      async ({ connect, kafka, cluster }) => {
        const [client, topic] = [connect(), "switches"];
        await client.createTopic(topic, { partitions: 2, settings: { recordBytesMax: 2000 } });
        const producer = new kafkajs.Kafka({ ...kafka, clientId, logLevel: 0 }).producer({
          idempotent: true,
          transactionTimeout,
        });
        await producer.connect();
        const tooLarge = { partition: 1, value: "x".repeat(5000) };
        for (const value of ["first", "on", "off"])
          await expect(
            producer.send({ topic, messages: [{ partition: 0, value }, tooLarge] }),
          ).rejects.toMatchObject({ code: 10 });
        await cluster.kill(await cluster.leader());
        await cluster.leader();
        for (const value of ["on", "last"])
          await producer.send({ topic, messages: [{ partition: 0, value }] });
        const stored: string[] = [];
        for await (const record of client.topic(topic).read({ partition: 0 }))
          stored.push(record.text());
        expect(stored).toEqual(["first", "on", "off", "on", "last"]);
      },
      { runsTwice: false },
    );
  },
);
