// Moves topics and groups from Apache Kafka to Cairn and back. It runs the configuration and the
// commands of docs/build/moving.md, and changes only addresses and paths.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Kafka } from "kafkajs";
import { expect, onTestFinished, test } from "vitest";
import {
  apacheBrokers,
  driverFolder,
  forAll,
  SHORT_JVM,
} from "../../../../../bench/kafka/brokers.ts";
import { repository } from "../../../e2e/program.ts";
import {
  crash,
  eventually,
  java,
  read,
  run,
  usePrograms,
  whileFeeding,
  write,
} from "./programs.ts";

const cluster = await usePrograms("java", "python", "broker-3.9", "broker-4.4");
const manual = readFileSync(path.join(repository, "docs/build/moving.md"), "utf8");

function python(...words: string[]) {
  return run("python3", words, { cwd: cluster.folder, env: { PYTHONPATH: driverFolder("python") } })
    .ended;
}

/** Runs a function of moved-data.py. */
async function data(step: string, brokers: string): Promise<string> {
  const { code, stdout, stderr } = await python(
    path.join(import.meta.dirname, "moved-data.py"),
    step,
    brokers,
  );
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Of the tested clients, kafkajs has the fewest codecs. */
async function firstByKafkajs(brokers: string, topic: string): Promise<string> {
  const kafka = new Kafka({ brokers: brokers.split(","), logLevel: 0, connectionTimeout: 20_000 });
  const consumer = kafka.consumer({ groupId: "kafkajs", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  return new Promise<string>((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error));
    consumer
      .run({ autoCommit: false, eachMessage: async ({ message }) => resolve(`${message.value}`) })
      .catch(reject);
  }).finally(() => consumer.disconnect());
}

async function move(from: string, to: string): Promise<void> {
  const file = path.join(cluster.folder, "move.properties");
  const page = manual
    .replaceAll("old.example.org:9092", from)
    .replaceAll("new.example.org:9092", to)
    .replaceAll("move.properties", file)
    .replaceAll("deploy/", `${repository}/deploy/`);
  const argumentsOf = (program: string) =>
    (page.match(new RegExp(`(?<=^ *${program} ).*`, "gm")) ?? expect.fail(program)).map((line) =>
      line.replaceAll("'", "").split(" "),
    );
  const [firstPass = [], compare = []] = argumentsOf("python3");
  const expectRefusal = async (words: string[], ...texts: string[]) => {
    const { code, stdout, stderr } = await python(...words);
    expect(code, stderr).toBe(1);
    for (const text of texts) expect(stdout).toContain(text);
  };

  await data("fill", from);
  await expectRefusal(compare, "orders: it is missing");
  writeFileSync(file, page.match(/(?<=```properties\n)[^`]*/g)?.join("") ?? "");
  const mirrorMaker = java(
    "connect.mirror.MirrorMaker",
    ...argumentsOf("connect-mirror-maker.sh").flat(),
  );
  const copied = async () => (await read(to, "orders", "%o")).length;
  await eventually(copied).toBeGreaterThan(0);
  await whileFeeding(
    (numbers) =>
      write(
        from,
        "orders",
        numbers.map((n) => `${n}:${n % 7 ? n : ""}`),
        "-Z",
        "-Hsource=shop",
      ),
    async () => {
      await eventually(copied).toBeGreaterThan(await copied());
      await expectRefusal(firstPass, "Do not switch yet");
      await cluster.killLeader();
    },
  );
  await expectRefusal(firstPass, "group mailer: its offset in refunds/0 is missing");
  await eventually(() => python(...compare)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("Nothing is missing"),
  });
  await crash(mirrorMaker);
  expect(await data("show", to)).toBe(await data("show", from));
  expect(await firstByKafkajs(to, "ledger")).toBe("0");

  await data("spoil", from);
  await expectRefusal(
    compare,
    "refunds/0: the record at offset 100 is missing",
    "users/0: the last value of the key b'1' differs",
    "orders: retention.ms is 86400000 instead of -1",
    "payments/0: the old cluster has new records or an open transaction",
  );
  for (const words of argumentsOf("kafka-topics.sh"))
    expect(await java("tools.TopicCommand", ...words).ended).toMatchObject({ code: 0 });
}

test.each(["3.9", "4.4"])(
  "records and groups move from Kafka %s to Cairn and back while the leader is killed",
  {
    timeout: 1_500_000,
  },
  async (version) => {
    const brokers = await apacheBrokers(
      path.join(cluster.folder, `kafka-${version}`),
      1,
      SHORT_JVM,
      {
        "auto.create.topics.enable": false,
        "offsets.topic.num.partitions": 1,
        "transaction.state.log.num.partitions": 1,
        "transaction.state.log.replication.factor": 1,
        "transaction.state.log.min.isr": 1,
        "log.cleaner.backoff.ms": 1000,
        "log.retention.check.interval.ms": 1000,
      },
      `broker-${version}`,
    );
    onTestFinished(async () => void (await forAll(brokers, "kill")));
    await forAll(brokers, "start");
    const kafka = brokers.addresses.join();
    await move(kafka, cluster.bootstrap);
    // New topics have Cairn's defaults, which differ from Kafka's.
    for (const side of [kafka, cluster.bootstrap]) await data("clear", side);
    await move(cluster.bootstrap, kafka);
    await data("clear", cluster.bootstrap);
  },
);
