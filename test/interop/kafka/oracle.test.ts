// Apache Kafka is the oracle: it and Cairn get the same requests, and must give the same answers.

import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { apacheBrokers, forAll, SHORT_JVM } from "../../../bench/kafka/brokers.ts";
import { requireDriver, useCluster } from "./cluster.ts";
import { CONVERSATIONS } from "./conversations.ts";
import { differences, Transcript } from "./transcript.ts";

/** By request: "field: Kafka's value, Cairn's value". docs/kafka.md has a row for each. */
const DOCUMENTED: Record<string, readonly string[]> = {};

const cluster = await useCluster();

async function answersOf(address: string): Promise<Transcript["answers"]> {
  const transcript = new Transcript(address);
  for (const converse of CONVERSATIONS) await converse(transcript);
  return transcript.answers;
}

test("Cairn answers like Kafka, except where the manual says otherwise", {
  timeout: 600_000,
}, async ({ skip }) => {
  requireDriver("java", skip);
  const kafka = await apacheBrokers(path.join(cluster.folder, "kafka"), 1, SHORT_JVM, {
    "auto.create.topics.enable": false,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
  });
  onTestFinished(async () => void (await forAll(kafka, "kill")));
  await forAll(kafka, "start");
  const theirs = await answersOf(kafka.addresses.join());
  const ours = await answersOf(await cluster.leader());
  expect(differences(theirs, ours)).toEqual(DOCUMENTED);
});
