// The image's stand-ins print what Kafka's own tools print. Both run the same session against Apache Kafka.

import { symlinkSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { apacheBrokers, forAll, kafkaClasses, SHORT_JVM } from "../../../../bench/kafka/brokers.ts";
import { Running, repository, useFolder, useProgram } from "../../e2e/program.ts";
import { requireDriver } from "./cluster.ts";

useProgram();
const folder = useFolder();

const CLASSES = {
  "kafka-topics": "org.apache.kafka.tools.TopicCommand",
  "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
};
type Tool = keyof typeof CLASSES;

/** NAME stands for a topic of each side's own. */
const SESSION = [
  "--list --topic NAME.*",
  "--create --topic NAME_a --partitions 2 --replication-factor 1 --config retention.ms=5000",
  "--create --topic NAME_a",
  "--create --if-not-exists --topic=NAME_a",
  "--create --topic NAME-b",
  "--create --topic NAME-c --config nonsense=1",
  "--alter --topic NAME_a --partitions 3",
  "--list --topic NAME.*",
  "--describe --topic NAME_a",
  "--delete --topic NAME-b",
  "--describe --topic NAME-b",
  "--delete --if-exists --topic NAME-b",
];

test("the stand-ins print what Kafka's tools print", { timeout: 600_000 }, async ({ skip }) => {
  requireDriver("java", skip);
  const brokers = await apacheBrokers(path.join(folder, "kafka"), 1, SHORT_JVM, {});
  onTestFinished(async () => void (await forAll(brokers, "kill")));
  await forAll(brokers, "start");
  for (const tool of Object.keys(CLASSES))
    symlinkSync(path.join(repository, "dist/bundle/kafka-tools/main.js"), path.join(folder, tool));

  async function run(side: "real" | "ours", tool: Tool, line = "") {
    const flags = `--bootstrap-server ${brokers.addresses[0]} ${line}`.replaceAll("NAME", side);
    const words = flags.trim().split(" ");
    const { code, stdout } = await (side === "real"
      ? new Running("java", [...SHORT_JVM, ...kafkaClasses(), CLASSES[tool], ...words], {})
      : new Running(path.join(folder, tool), words, {})
    ).ended;
    return { code, stdout: stdout.replaceAll(side, "NAME").replace(/(?<=TopicId: )[\w-]{22}/, "") };
  }

  for (const line of SESSION) {
    const [real, ours] = await Promise.all([
      run("real", "kafka-topics", line),
      run("ours", "kafka-topics", line),
    ]);
    expect(ours, line).toEqual(real);
  }

  // Each side says which versions it can use itself, and knows the names of its own APIs.
  const linesOf = async (side: "real" | "ours") =>
    (await run(side, "kafka-broker-api-versions")).stdout.split(/(?: \[usable: \d+\])?,?\n/);
  const [real, ours] = await Promise.all([linesOf("real"), linesOf("ours")]);
  const known = ours.filter((line) => !line.includes("UNKNOWN"));
  expect(known.length).toBeGreaterThan(50);
  expect(real).toEqual(expect.arrayContaining(known));
});
