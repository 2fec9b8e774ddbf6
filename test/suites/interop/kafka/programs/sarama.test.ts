// Sarama 1.45 sends no name, and the same version of Produce as kafkajs. Its retry may have other
// headers, which must not make it a new batch.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { requireDriver, useCluster } from "../cluster.ts";

const cluster = await useCluster();

test.for([
  ["sarama", "", "2 requests, offset 0\n"],
  ["billing", "", "2 requests, offset 0\n"],
  ["sarama", "first", "2 requests, offset 0\ncommitted: true\n"],
  // Only here is it taken for kafkajs. That costs the transaction, which the program must repeat.
  ["billing", "second", "2 requests, offset -1\ncommitted: false\n"],
] as const)(
  "a changed retry is not stored again: client id %j, transactional id %j",
  { timeout: 600_000 },
  async ([clientId, transactionalId, expected], { skip }) => {
    const program = requireDriver("sarama", skip);
    const topic = `${clientId}-${transactionalId}`;
    await cluster.createTopic(topic, 1);
    const { stdout } = await promisify(execFile)(program, [
      cluster.bootstrap,
      topic,
      clientId,
      transactionalId,
    ]);
    expect(stdout).toBe(expected);
  },
);
