// Kafka's command-line tools against three real nodes. The tests are the steps of one session.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { kafkaClasses, SHORT_JVM } from "../../../../bench/kafka/brokers.ts";
import { InitProducerId, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { until } from "../../../until.ts";
import { cairn, Running } from "../../e2e/program.ts";
import { requireDriver, useCluster } from "./cluster.ts";
import { batch, produced } from "./conversations.ts";

const TOOLS = {
  topics: "org.apache.kafka.tools.TopicCommand",
  configs: "org.apache.kafka.tools.ConfigCommand",
  "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
  "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
  "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
  "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
  "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
  features: "org.apache.kafka.tools.FeatureCommand",
  "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
  "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
  transactions: "org.apache.kafka.tools.TransactionsCommand",
  "console-producer": "org.apache.kafka.tools.ConsoleProducer",
  "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
};

const cluster = await useCluster();
const { addresses, folder: cwd } = cluster;
beforeEach(({ skip }) => void requireDriver("java", skip), 600_000);

async function kafka(tool: keyof typeof TOOLS, flags: string, input = ""): Promise<string> {
  const words = [TOOLS[tool], "--bootstrap-server", addresses.join(), ...flags.split(" ")];
  const running = new Running("java", [...SHORT_JVM, ...kafkaClasses(), ...words], { cwd, input });
  const { code, stdout } = await running.ended;
  // Some tools print an error and exit with 0.
  expect([code, /Exception|ERROR/.test(running.output)], running.output).toEqual([0, false]);
  return stdout;
}

async function own(words: string): Promise<string> {
  const { code, stdout, stderr } = await cairn(words.split(" "), { cwd });
  expect(code, stderr).toBe(0);
  return stdout;
}

test("kafka-topics and cairn topics see each other's topics", async () => {
  await kafka("topics", "--create --topic orders --config retention.ms=86400000");
  await own("topics create events");
  await kafka("topics", "--alter --topic events --partitions 3");
  const described = await kafka("topics", "--describe");
  expect(described).toMatch(
    /orders.*PartitionCount: 1\sReplicationFactor: 3.*retention.ms=86400000/,
  );
  expect(described).toMatch(/events\sPartition: 2\sLeader: \d+\sReplicas: \d+,\d+,\d+/);
  expect(await own("topics list")).toMatch(/events +3\b.*orders +1\b/s);
});

test("kafka-configs", async () => {
  const change = "--add-config retention.bytes=1000000000 --delete-config retention.ms";
  await kafka("configs", `--alter --topic orders ${change}`);
  const described = await kafka("configs", "--describe --topic orders");
  expect(described.match(/(?<=^ +)\S+/gm)).toEqual(["retention.bytes=1000000000"]);
});

test("the console producer and consumer", async () => {
  await kafka("console-producer", "--topic orders", "a\nb\nc\nd\n");
  const flags = "--topic orders --group billing --from-beginning --max-messages 3";
  expect(await kafka("console-consumer", flags)).toMatch(/^a\nb\nc\n$/m);
});

test("kafka-consumer-groups and cairn groups see the same group", async () => {
  const describe = () => kafka("consumer-groups", "--describe --all-groups");
  expect(await describe()).toMatch(/billing +orders +0 +3 +4 +1 /);
  await kafka(
    "consumer-groups",
    "--group billing --reset-offsets --all-topics --shift-by -2 --execute",
  );
  expect(await describe()).toMatch(/billing +orders +0 +1 +4 +3 /);
  expect(await own("groups list")).toContain("billing");
  await kafka("consumer-groups", "--delete --group billing");
  expect(await own("groups list")).not.toContain("billing");
});

test("both show a member of the consumer protocol", async ({ skip }) => {
  await own("topics create jobs --partitions 2");
  const words = ["group", addresses.join(), "jobs", "consumer", "NULL"];
  const member = new Running(requireDriver("java", skip), words, { openInput: "" });
  onTestFinished(() => void member.child.kill());
  await until(() => member.output.includes("assigned"), 60_000);
  const [{ id }] = JSON.parse(await own("groups describe jobs --json")).members;
  expect(await kafka("consumer-groups", "--list --type --state")).toMatch(/jobs +Consumer +Stable/);
  const members = await kafka("consumer-groups", "--describe --group jobs --members --verbose");
  expect(members).toMatch(
    new RegExp(`${id} +/127.0.0.1 +consumer-jobs-1 +2 +1 +jobs:0,1 +1 +jobs:0,1`),
  );
});

test("the tools that inspect a cluster", async () => {
  expect(await kafka("log-dirs", "--describe --topic-list orders")).toMatch(
    /"partition":"orders-0","size":[1-9]/,
  );
  expect(await kafka("metadata-quorum", "describe --status")).toMatch(
    /LeaderId:\s+[123].*CurrentVoters:.*"id": 3/s,
  );
  expect(await kafka("features", "describe")).toMatch(
    /metadata.version.*FinalizedVersionLevel: 4.0-IV3/,
  );
  expect(await kafka("reassign-partitions", "--list")).toContain("No partition reassignments");
  expect(
    await kafka("leader-election", "--election-type preferred --topic orders --partition 0"),
  ).toContain("already elected");
  expect(await kafka("configs", "--describe --entity-type users")).toBe("");
  expect(await kafka("topics", "--list --exclude-internal")).not.toContain("default");
}, 180_000);

test("kafka-transactions aborts an open transaction", async () => {
  await cluster.createTopic("held", 1);
  const init = { transactionalId: "stuck", transactionTimeoutMs: 600_000 };
  const { producerId, producerEpoch: epoch } = await cluster.ask(InitProducerId, init);
  const records = batch([0], { isTransactional: true, producerId, epoch, sequence: 0 });
  await cluster.ask(Produce, { ...produced("held", records), ...init });
  await kafka("transactions", "abort --topic held --partition 0 --start-offset 0");
  expect(await kafka("transactions", "list")).toMatch(/stuck.*CompleteAbort/);
});

test("kafka-delete-records and kafka-get-offsets", async () => {
  const partitions = [{ topic: "orders", partition: 0, offset: 2 }];
  writeFileSync(path.join(cwd, "offsets.json"), JSON.stringify({ version: 1, partitions }));
  await kafka("delete-records", "--offset-json-file offsets.json");
  expect(await kafka("get-offsets", "--topic orders --time earliest")).toBe("orders:0:2\n");
  expect(await kafka("get-offsets", "--topic orders")).toBe("orders:0:4\n");
});

test("kafka-topics deletes a topic", async () => {
  await kafka("topics", "--delete --topic orders");
  for (const list of [await kafka("topics", "--list"), await own("topics list")])
    expect(list.match(/events|orders/g)).toEqual(["events"]);
});
