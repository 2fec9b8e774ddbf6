// Moves a topic and its groups from Apache Kafka to Cairn and back, with the manual's configuration.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { apacheBrokers, forAll, SHORT_JVM } from "../../../../bench/kafka/brokers.ts";
import {
  FindCoordinator,
  OffsetCommit,
  OffsetFetch,
} from "../../../../src/kafka/protocol/group-apis.ts";
import { DeleteRecords } from "../../../../src/kafka/protocol/record-apis.ts";
import {
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
} from "../../../../src/kafka/protocol/topic-apis.ts";
import { repository } from "../../../e2e/program.ts";
import { send } from "../cluster.ts";
import { crash, eventually, java, read, usePrograms, whileFeeding, write } from "./programs.ts";

interface Side {
  readonly bootstrap: string;
  readonly ask: typeof cluster.ask;
}

const cluster = await usePrograms("java");
const name = "orders";
const PARTITIONS = [0, 1, 2];
const configs = [{ name: "retention.ms", value: "86400000" }];

function startMirrorMaker(from: Side, to: Side, suffix: string) {
  const manual = readFileSync(path.join(repository, "docs/kafka.md"), "utf8");
  const documented = (/^clusters = [^`]*/m.exec(manual)?.[0] ?? "")
    .replace(/(?<=old.bootstrap.servers = ).*/, from.bootstrap)
    .replace(/(?<=new.bootstrap.servers = ).*/, to.bootstrap)
    .replace(/\b(old|new)\b/g, `$1${suffix}`);
  // This Kafka has one broker.
  const factors = [
    "",
    "checkpoints.topic.",
    "heartbeats.topic.",
    "offset-syncs.topic.",
    "offset.storage.",
    "status.storage.",
    "config.storage.",
  ].map((prefix) => `${prefix}replication.factor=1`);
  const faster = ["plugin.discovery=service_load", "offset.flush.interval.ms=1000"];
  const file = path.join(cluster.folder, "move.properties");
  writeFileSync(file, [documented, ...factors, ...faster].join("\n"));
  return java("connect.mirror.MirrorMaker", file);
}

const recordsOf = (side: Side) => read(side.bootstrap, name, "%k %S %s %h %T");
const produce = (side: Side, numbers: number[]) =>
  write(
    side.bootstrap,
    name,
    numbers.map((n) => `${n}:${n % 7 ? `order ${n}` : ""}`),
    "-Z",
    "-Hsource=shop",
  );

async function endsOf(side: Side): Promise<number[]> {
  return (await read(side.bootstrap, name, "%o", "-o-1")).map((line) => Number(line.slice(2)) + 1);
}

async function commit(side: Side, groupId: string, offsets: number[]): Promise<void> {
  const partitions = offsets.map((committedOffset, partitionIndex) => ({
    partitionIndex,
    committedOffset,
  }));
  // Kafka creates its topic of offsets on this request.
  await side.ask(FindCoordinator, { coordinatorKeys: [groupId] });
  await eventually(() =>
    side.ask(OffsetCommit, { groupId, topics: [{ name, partitions }] }),
  ).toMatchObject({ topics: [{ partitions: PARTITIONS.map(() => ({ errorCode: 0 })) }] });
}

/** For each partition, how many records the group has yet to read. */
async function lagsOf(side: Side, groupId: string): Promise<number[]> {
  const { groups } = await side.ask(OffsetFetch, {
    groups: [{ groupId, topics: [{ name, partitionIndexes: PARTITIONS }] }],
  });
  return (await endsOf(side)).map((end, nth) => {
    const found = groups[0]?.topics[0]?.partitions.find(
      ({ partitionIndex }) => partitionIndex === nth,
    );
    expect(found?.committedOffset).toBeGreaterThan(0);
    return end - Number(found?.committedOffset);
  });
}

async function move(from: Side, to: Side, suffix: string): Promise<void> {
  await produce(from, [...Array(300).keys()]);
  // After a trim, the copies have other offsets.
  const ends = await endsOf(from);
  const partitions = ends.map((end, partitionIndex) => ({ partitionIndex, offset: end >> 1 }));
  await from.ask(DeleteRecords, { topics: [{ name, partitions }], timeoutMs: 30_000 });
  for (const group of ["finished", "behind"]) await commit(from, group, ends);

  const mirrorMaker = startMirrorMaker(from, to, suffix);
  await eventually(() => recordsOf(to)).toEqual(await recordsOf(from));
  await whileFeeding(
    (numbers) => produce(from, numbers),
    async () => {
      await eventually(() => endsOf(to)).not.toEqual(await endsOf(to));
      await cluster.killLeader();
    },
  );
  await commit(from, "finished", await endsOf(from));

  await eventually(() => recordsOf(to)).toEqual(await recordsOf(from));
  expect(await endsOf(to)).not.toEqual(await endsOf(from));
  await eventually(() => lagsOf(to, "finished")).toEqual([0, 0, 0]);
  const lags = await lagsOf(from, "behind");
  await eventually(async () =>
    (await lagsOf(to, "behind")).map((lag, nth) => lag >= Number(lags[nth])),
  ).toEqual([true, true, true]);
  const resources = [{ resourceType: 2, resourceName: name, configurationKeys: ["retention.ms"] }];
  expect(await to.ask(DescribeConfigs, { resources })).toMatchObject({ results: [{ configs }] });
  await crash(mirrorMaker);
}

test("MirrorMaker 2 moves records and groups to Cairn and back while the leader is killed", async () => {
  const brokers = await apacheBrokers(path.join(cluster.folder, "kafka"), 1, SHORT_JVM, {
    "auto.create.topics.enable": false,
    "offsets.topic.num.partitions": 1,
  });
  onTestFinished(async () => void (await forAll(brokers, "kill")));
  await forAll(brokers, "start");
  const bootstrap = brokers.addresses.join();
  const kafka: Side = { bootstrap, ask: (api, request) => send(bootstrap, api, request) };
  await kafka.ask(CreateTopics, {
    topics: [{ name, numPartitions: 3, replicationFactor: 1, configs }],
  });
  await move(kafka, cluster, "");
  await kafka.ask(DeleteTopics, { topics: [{ name }], timeoutMs: 30_000 });
  await move(cluster, kafka, "2");
});
