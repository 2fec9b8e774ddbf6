// Kafka's WordCountDemo with exactly_once_v2. It repartitions by word, and counts in RocksDB.

import { mkdtempSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { writeProperties } from "../../../../../bench/kafka/brokers.ts";
import { Metadata } from "../../../../../src/api/kafka/protocol/cluster-apis.ts";
import { crash, eventually, java, read, usePrograms, whileFeeding, write } from "./programs.ts";

const cluster = await usePrograms("java");
const [INPUT, OUTPUT] = ["streams-plaintext-input", "streams-wordcount-output"];

/** Its store is empty, so it must restore the counts from the changelog. */
function startInstance() {
  const folder = mkdtempSync(path.join(cluster.folder, "streams-"));
  const file = writeProperties(path.join(folder, "properties"), {
    "bootstrap.servers": cluster.bootstrap,
    "processing.guarantee": "exactly_once_v2",
    "state.dir": folder,
    "session.timeout.ms": 10_000,
    "repartition.purge.interval.ms": 1000,
  });
  return java("streams.examples.wordcount.WordCountDemo", file);
}

const wordsOf = (line: number) => ["every", `a${line % 7}`, `b${line % 31}`];
/** "WORD COUNT". The demo has no cache, so it writes each count that a word reaches. */
const updates = async () =>
  (await read(cluster.bootstrap, OUTPUT, "%k %s", "-svalue=>q")).map((line) => line.slice(2));
const total = async () => (await updates()).length;
const progress = async () => await eventually(total).toBeGreaterThan((await total()) + 200);

test("Streams counts exactly while the leader and the application are killed", async () => {
  for (const topic of [INPUT, OUTPUT]) await cluster.createTopic(topic, 3);
  const first = startInstance();
  const send = (lines: number[]) =>
    write(
      cluster.bootstrap,
      INPUT,
      lines.map((line) => `${line}:${wordsOf(line).join(" ")}`),
    );
  const sent = await whileFeeding(send, async () => {
    await progress();
    await cluster.killLeader();
    await progress();
    await crash(first);
    startInstance();
    await progress();
    await cluster.killLeader();
  });
  const counts = new Map<string, number>();
  const expected = sent.flatMap(wordsOf).map((word) => {
    counts.set(word, (counts.get(word) ?? 0) + 1);
    return `${word} ${counts.get(word)}`;
  });
  await eventually(total).toBeGreaterThanOrEqual(expected.length);
  expect((await updates()).sort()).toEqual(expected.sort());
  const { topics } = await cluster.ask(Metadata, { topics: null });
  expect(topics.map(({ name }) => name).join()).toMatch(/-changelog,.*-repartition/);
});
