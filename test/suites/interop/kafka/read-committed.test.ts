// Cairn leaves aborted batches out of a Fetch with read_committed. Every client must still get each
// committed record, and move past runs of aborted ones that are longer than a response.

import { expect, onTestFinished, test } from "vitest";
import { InitProducerId, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { EndTxn } from "../../../../src/api/kafka/protocol/transaction-apis.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../../src/core/entries/kafka-batch.ts";
import { until } from "../../../until.ts";
import { Running } from "../../e2e/program.ts";
import { requireDriver, useCluster } from "./cluster.ts";

const cluster = await useCluster();

/** `append` returns the offset of its record. */
async function startProducer(topic: string, name: string) {
  const transactionalId = `${topic}-${name}`;
  const request = { transactionalId, transactionTimeoutMs: 600_000 };
  let { producerId, producerEpoch } = await cluster.ask(InitProducerId, request);
  let sequence = 0;
  return {
    async append(bytes = 10): Promise<number> {
      const value = Buffer.alloc(bytes, "v");
      const record = { offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] };
      const head = {
        isTransactional: true,
        producerId,
        epoch: producerEpoch,
        sequence: sequence++,
      };
      const body = encodeKafkaBody([record], Date.now(), head);
      const records = Buffer.concat([kafkaPrefix(body, 0, -1), body]);
      const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
      const { responses } = await cluster.ask(Produce, { transactionalId, acks: -1, topicData });
      expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
      return responses[0]?.partitionResponses[0]?.baseOffset ?? -1;
    },
    async end(committed: boolean): Promise<void> {
      const by = { transactionalId, producerId, producerEpoch };
      const answer = await cluster.ask(EndTxn, { ...by, committed });
      expect(answer.errorCode).toBe(0);
      ({ producerId, producerEpoch } = answer);
      sequence = 0;
    },
  };
}

test.for(["kafkajs", "kcat", "platformatic", "python", "java", "franz", "sarama"])(
  "%s reads exactly the committed records",
  { timeout: 600_000 },
  async (name, { skip }) => {
    const program = requireDriver(name, skip);
    await cluster.createTopic(name, 1);
    const a = await startProducer(name, "a");
    const b = await startProducer(name, "b");
    const c = await startProducer(name, "c");
    const committed: number[] = [];
    for (let round = 0; round < 3; round++) {
      for (const producer of [a, b, a, b]) await producer.append();
      committed.push(await c.append());
      await b.end(false);
      await a.append();
      await a.end(false);
      committed.push(await a.append());
      await c.end(true);
      await a.end(true);
    }
    for (let left = 20; left > 0; left--) await a.append(500_000);
    committed.push(await b.append());
    await b.end(true);
    // The marker of these aborted records lies behind an open transaction.
    await a.append();
    const held = await c.append();
    await a.end(false);

    const args = ["read", cluster.bootstrap, name, "offset", "0"];
    const reader = new Running(program, args, { openInput: "" });
    onTestFinished(() => void reader.child.kill());
    const offsets = () =>
      Array.from(reader.output.matchAll(/^0,(\d+),/gm), (line) => Number(line[1]));
    const expectRead = async (due: number[]) => {
      await until(() => offsets().length >= due.length, 60_000).catch(() => undefined);
      expect(offsets()).toEqual(due);
    };
    await expectRead(committed);
    await c.end(true);
    await expectRead([...committed, held]);
  },
);
