// Apache Kafka is the oracle: it and Cairn get the same requests, and must give the same answers.

import path from "node:path";
import { afterAll, expect, type TestContext, test } from "vitest";
import { apacheBrokers, type Brokers, forAll, SHORT_JVM } from "../../../../bench/kafka/brokers.ts";
import { cases } from "../../../effort.ts";
import { requireDriver, useCluster } from "./cluster.ts";
import { batch, CONVERSATIONS } from "./conversations.ts";
import { classicGroup, consumerGroup } from "./group-steps.ts";
import { playSeeds } from "./sequences.ts";
import { transactions } from "./transaction-steps.ts";
import { transact } from "./transactions.ts";
import { describeBatches, differences, Transcript } from "./transcript.ts";

const PRODUCED = "responses.sequences.partitionResponses.0";
const hasStart = (topic: string) => [
  `responses.${topic}.partitionResponses.0.logStartOffset: -1, 0`,
];

/** Kafka sends aborted batches with a list of them, and Cairn sends neither. */
function withoutAborted(topic: "old" | "new"): Record<string, readonly string[]> {
  const at = `responses.${topic}.partitions.0`;
  const log = [0, 1, 2].flatMap((nth) => [
    `${2 * nth}:1 of epoch ${topic === "old" ? 0 : nth}`,
    `${2 * nth + 1}:marker ${nth % 2}`,
  ]);
  const upTo = (end: number) => {
    const aborted = [0, 4].filter((offset) => offset < end);
    const theirs = log.slice(0, end);
    return [
      ...aborted.flatMap((offset, nth) => [
        `${at}.abortedTransactions.${nth}.firstOffset: ${offset}, undefined`,
        `${at}.abortedTransactions.${nth}.producerId: set, undefined`,
      ]),
      `${at}.abortedTransactions: undefined, []`,
      `${at}.records: [${theirs}], [${theirs.filter((_, offset) => !aborted.includes(offset))}]`,
    ];
  };
  const request = `Fetch: ${topic} protocol`;
  return {
    [`${request}, after abort`]: upTo(2),
    [`${request}, before commit`]: upTo(2),
    [`${request}, after commit`]: upTo(4),
    [`${request}, before replaced`]: upTo(4),
    [`${request}, after replaced`]: upTo(6),
  };
}

/** By request: "field: Kafka's value, Cairn's value". docs/reference/kafka-differences.md names each. */
const DOCUMENTED: Record<string, readonly string[]> = {
  'CreateTopics: the name "a_b"': ["topics.a_b.errorCode: 17, 0"],
  "CreateTopics: wrong": ["topics.nine-replicas.errorCode: 38, 0"],
  "DescribeConfigs: defaults": ["results.settings.configs.retention.ms.value: 604800000, -1"],
  "EndTxn: new protocol, abort reversed": ["errorCode: 48, 90"],
  ...withoutAborted("new"),
  ...withoutAborted("old"),
  "InitProducerId: new protocol, replaced": ["producerEpoch: 4, 3"],
  "InitProducerId: old protocol, replaced": ["producerEpoch: 2, 1"],
  "Produce: cut off": hasStart("wrong"),
  "Produce: magic 1": hasStart("wrong"),
  "Produce: no bytes": hasStart("wrong"),
  "Produce: two batches": hasStart("wrong"),
  "Produce: new protocol, fenced": hasStart("new"),
  "Produce: old protocol, fenced": hasStart("old"),
  "Produce: old protocol, not added": hasStart("old"),
  "Produce: no gzip": ["responses.wrong.partitionResponses.0.errorCode: -1, 87"],
  "Produce: the first again": [`${PRODUCED}.errorCode: 45, 0`],
  "Produce: the fifth last again": [`${PRODUCED}.logAppendTimeMs: set, unset`],
  "Produce: the last again": [`${PRODUCED}.logAppendTimeMs: set, unset`],
};

const cluster = await useCluster();

async function answersOf(address: string): Promise<Transcript["answers"]> {
  const transcript = new Transcript(address);
  for (const converse of [...CONVERSATIONS, transact]) await converse(transcript);
  return transcript.answers;
}

let kafka: Brokers | undefined;

/** Starts Kafka on first use. */
async function bothAddresses(skip: TestContext["skip"]): Promise<[kafka: string, cairn: string]> {
  requireDriver("java", skip);
  if (kafka === undefined) {
    kafka = await apacheBrokers(path.join(cluster.folder, "kafka"), 1, SHORT_JVM, {
      "auto.create.topics.enable": false,
      "group.initial.rebalance.delay.ms": 0,
      "group.consumer.assignment.interval.ms": 0,
      "transaction.abort.timed.out.transaction.cleanup.interval.ms": 200,
      "transaction.state.log.num.partitions": 1,
      "transaction.state.log.replication.factor": 1,
      "transaction.state.log.min.isr": 1,
      "offsets.topic.num.partitions": 1,
    });
    await forAll(kafka, "start");
  }
  return [kafka.addresses.join(), await cluster.leader()];
}

afterAll(async () => void (kafka && (await forAll(kafka, "kill"))));

test("Cairn answers like Kafka, except where the manual says otherwise", {
  timeout: 600_000,
}, async ({ skip }) => {
  const [theirs = {}, ours = {}] = await Promise.all((await bothAddresses(skip)).map(answersOf));
  expect(differences(theirs, ours)).toEqual(DOCUMENTED);
});

test("the comparison accepts joined batches only if their records are the same", () => {
  const second = batch([20]);
  second.writeBigInt64BE(1n);
  const apart = describeBatches(Buffer.concat([batch([10]), second]));
  expect(describeBatches(batch([10, 20]))).toEqual(apart);
  const wrong = {
    missing: batch([10]),
    time: batch([10, 21]),
    value: batch([10, 20], {}, { value: null }),
    key: batch([10, 20], {}, { key: Buffer.alloc(0) }),
    header: batch([10, 20], {}, { headers: [{ name: "h", value: null }] }),
    offset: batch([10, 20]).fill(1, 7, 8),
    checksum: batch([10, 20]).fill(0, 17, 21),
  };
  for (const [name, bytes] of Object.entries(wrong))
    expect(describeBatches(bytes), name).not.toEqual(apart);
});

test.for([
  {
    subject: "classic",
    playOf: classicGroup,
    states: "CompletingRebalance Dead Empty PreparingRebalance Stable",
  },
  { subject: "consumer", playOf: consumerGroup, states: "Dead Empty Stable" },
  {
    subject: "transaction",
    playOf: transactions,
    states: "CompleteAbort CompleteCommit Empty Ongoing Unknown",
  },
])(
  "seeded sequences agree in every state: $subject",
  { timeout: 900_000 },
  async ({ subject, playOf, states }, { skip }) => {
    const played = await playSeeds(await bothAddresses(skip), subject, playOf, cases(12));
    expect(played.filter(({ difference }) => difference !== null)).toEqual([]);
    const visited = new Set(played.flatMap(({ trace }) => trace.map((step) => step.split(":")[0])));
    expect([...visited].sort().join(" ")).toBe(states);
  },
);
