// The oracle test's requests about transactions, in the old protocol and in version 2.

import { FindCoordinator, OffsetFetch } from "../../../../src/api/kafka/protocol/group-apis.ts";
import {
  Fetch,
  InitProducerId,
  ListOffsets,
  Produce,
} from "../../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../../src/api/kafka/protocol/topic-apis.ts";
import {
  AddOffsetsToTxn,
  AddPartitionsToTxn,
  EndTxn,
  TxnOffsetCommit,
} from "../../../../src/api/kafka/protocol/transaction-apis.ts";
import { until } from "../../../until.ts";
import { batch, fetched, listed, newTopic, produced } from "./conversations.ts";
import type { Transcript } from "./transcript.ts";

const READ_COMMITTED = { isolationLevel: 1 };

/** The producer, its topic and its group are named after the protocol. */
function requestsOf(t: Transcript, name: "old" | "new") {
  const [version, produceVersion] = name === "old" ? [3, 9] : [5, 12];
  const by = { transactionalId: name, producerId: -1, producerEpoch: -1 };
  const ask: Transcript["ask"] = (label, ...rest) => t.ask(`${name} protocol, ${label}`, ...rest);
  return {
    by,
    async init(label: string) {
      // Kafka refuses while it loads, or aborts a transaction.
      const { producerId, producerEpoch } = await until(async () => {
        const answer = await ask(label, InitProducerId, {
          transactionalId: name,
          transactionTimeoutMs: 600_000,
        });
        return answer?.errorCode === 0 && answer;
      });
      Object.assign(by, { producerId, producerEpoch });
    },
    async add(label: string, { producerId, producerEpoch } = by, partitions = [0]) {
      if (name === "new") return;
      const request = {
        v3AndBelowTransactionalId: name,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name, partitions }],
      };
      await ask(label, AddPartitionsToTxn, request, version);
    },
    produce(label: string, sequence: number, { producerId, producerEpoch: epoch } = by) {
      const records = batch([0], { isTransactional: true, producerId, epoch, sequence });
      return ask(
        label,
        Produce,
        { ...produced(name, records), transactionalId: name },
        produceVersion,
      );
    },
    async commitOffset(label: string, committedOffset: number, sender = by) {
      if (name === "old") await ask(label, AddOffsetsToTxn, { ...sender, groupId: name }, version);
      const topics = [{ name, partitions: [{ committedOffset }] }];
      await ask(label, TxnOffsetCommit, { ...sender, groupId: name, topics }, version);
    },
    async end(label: string, committed: boolean, sender = by) {
      const answer = await ask(label, EndTxn, { ...sender, committed }, version);
      if (answer?.errorCode !== 0) return;
      if (name === "new") by.producerEpoch = answer.producerEpoch;
      await t.settle();
    },
    async read(label: string) {
      await ask(label, Fetch, { ...fetched(name), ...READ_COMMITTED }, 12);
      for (const time of [-1, 0])
        await ask(`${label}, ${time}`, ListOffsets, { ...listed(name, time), ...READ_COMMITTED });
      const groups = [{ groupId: name, topics: [{ name, partitionIndexes: [0] }] }];
      await ask(label, OffsetFetch, { groups, requireStable: true });
    },
  };
}

export async function transact(t: Transcript): Promise<void> {
  await t.ask(null, CreateTopics, { topics: [newTopic("old"), newTopic("new")] });
  await t.ask(null, FindCoordinator, { keyType: 1, coordinatorKeys: ["old"] });
  await t.settle();
  for (const name of ["old", "new"] as const) {
    const { by, init, add, produce, commitOffset, end, read } = requestsOf(t, name);
    await init("first");
    await end("nothing is open", true);
    await add("an absent partition", by, [0, 9]);
    if (name === "old") await produce("not added", 0);
    for (const [nth, label] of ["abort", "commit", "replaced"].entries()) {
      const before = { ...by };
      await add(label);
      await produce(label, name === "old" ? nth : 0);
      await commitOffset(label, nth + 1);
      await read(`before ${label}`);
      await end("another producer", true, { ...by, producerId: by.producerId + 1 });
      if (label === "replaced") {
        await init(label);
        await add("fenced", before);
        await produce("fenced", name === "old" ? nth + 1 : 1, before);
        await commitOffset("fenced", 9, before);
        await end("fenced", true, before);
      } else {
        await end(label, label === "commit");
        await end(`${label} again`, label === "commit", before);
        await end(`${label} reversed`, label !== "commit", before);
      }
      await read(`after ${label}`);
    }
  }
  for (const transactionTimeoutMs of [0, 900_001])
    await t.ask(`a timeout of ${transactionTimeoutMs}`, InitProducerId, {
      transactionalId: "slow",
      transactionTimeoutMs,
    });
}
