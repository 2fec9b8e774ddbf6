// `cairn kafka-start` and the stand-ins for Kafka's tools as real processes, through the image's entry
// point. test/suites/machine/image.test.ts runs them under Docker.

import { existsSync, rmSync, symlinkSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { jsonLines, mainFile, Running, repository, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
const [port, controller, rpc, metrics] = await findFreePorts(4);
const tools = path.join(repository, "dist/bundle/kafka-tools/main.js");
symlinkSync(mainFile, path.join(folder, "cairn"));
for (const name of ["kafka-topics.sh", "kafka-broker-api-versions"])
  symlinkSync(tools, path.join(folder, name));

const SERVICE = {
  PATH: `${folder}:${process.env["PATH"]}`,
  CAIRN_DATA_DIR: path.join(folder, "data"),
  CAIRN_RPC_PORT: `${rpc}`,
  KAFKA_LISTENERS: `PLAINTEXT://localhost:${port},CONTROLLER://localhost:${controller}`,
};

function enter(line: string, env: object = {}, input?: string): Running {
  const entry = path.join(repository, "deploy/image/cairn-entry");
  const options = { cwd: folder, env: { ...SERVICE, ...env }, ...(input && { input }) };
  return new Running(entry, line.split(" "), options);
}

const topics = (flags: string) =>
  enter(`kafka-topics.sh --bootstrap-server localhost:${port} ${flags}`).ended;

test("--check and each refusal name the variables, and start nothing", async () => {
  const [checked, wrong, redpanda] = await Promise.all([
    enter("kafka-start --check", { KAFKA_NUM_PARTITIONS: "3" }).ended,
    enter("kafka-start", { KAFKA_LOG_CLEANUP_POLICY: "shred" }).ended,
    enter("redpanda start --smp 1").ended,
  ]);
  expect(checked.stdout).toContain("topic-partitions=3 (KAFKA_NUM_PARTITIONS)");
  expect(wrong.stderr).toMatch(/expected delete or compact.*\(KAFKA_LOG_CLEANUP_POLICY\)/);
  expect(redpanda.stderr).toMatch(/^cairn: command: /);
  expect([checked.code, wrong.code, redpanda.code]).toEqual([0, 64, 64]);
  expect(existsSync(SERVICE.CAIRN_DATA_DIR)).toBe(false);
});

test("a raised retention saves the records that expired while the node was down", async () => {
  // An init script may begin before the broker.
  const created = topics("--create --topic orders --partition 2");
  const first = enter("kafka-start --or-agent", { KAFKA_LOG_RETENTION_MS: "4000" });
  expect(await created).toMatchObject({ code: 0, stdout: "Created topic orders.\n" });
  expect(first.output).toContain("topic-retention-ms=4000 (KAFKA_LOG_RETENTION_MS)");
  expect(first.output).not.toContain(`:${controller}"`);
  const producer = enter("produce --topic orders", {}, "kept\n");
  expect(await producer.ended).toMatchObject({ code: 0 });
  first.child.kill("SIGKILL");
  await sleep(4000);

  const second = enter("/etc/confluent/docker/run", { KAFKA_LOG_RETENTION_HOURS: "1" });
  await second.says(/"serving"/);
  const [read, again, described, versions] = await Promise.all([
    enter("consume --topic orders").ended,
    topics("--create --topic orders"),
    topics("--describe --topic ord.*"),
    enter(`kafka-broker-api-versions --bootstrap-server localhost:${port}`).ended,
  ]);
  expect(read.stdout).toBe("kept\n");
  expect(again).toMatchObject({ code: 1, stdout: expect.stringContaining("already exists.") });
  expect(described.stdout).toMatch(/^Topic: orders\t.*PartitionCount: 2\t.*retention.ms=3600000/);
  expect(versions.stdout).toMatch(/^localhost:\d+ \(id: 1 .*\n\tProduce\(0\): /);
  second.child.kill("SIGTERM");
  expect(await second.ended).toMatchObject({ code: 0 });
});

test("it is healthy, and says Kafka's words, only once it serves its topics", async () => {
  const node = enter("kafka-start", {
    CAIRN_DATA_DIR: path.join(folder, "healthy"),
    CAIRN_METRICS_ADDR: `127.0.0.1:${metrics}`,
    CAIRN_LOG_LEVEL: "error",
    KAFKA_CREATE_TOPICS: "orders:3:1",
  });
  const probe = (name: string) =>
    fetch(`http://127.0.0.1:${metrics}/${name}`).then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await probe("livez"))) await sleep(2);
  expect(await probe("readyz")).toBe(true);
  await node.says(/\[KafkaServer id=1\] started.*RECOVERY to RUNNING.*Kafka Server started/);
  const list = async () =>
    (await enter(`kafka-topics.sh --bootstrap-server :${port} --list`).ended).stdout;
  expect(await list()).toBe("orders\n");
  expect(await topics("--delete --topic .*")).toMatchObject({ code: 0 });
  expect(await list()).toBe("\n");
  node.child.kill("SIGTERM");
  await node.ended;
});

test("each start names the topics that a variable does not reach", async () => {
  const start = async (env: object, work: () => Promise<unknown> = async () => undefined) => {
    const node = enter("kafka-start", { CAIRN_DATA_DIR: path.join(folder, "policy"), ...env });
    await node.says(/Kafka Server started/);
    await work();
    node.child.kill("SIGTERM");
    const events = jsonLines((await node.ended).stdout);
    return events.flatMap(({ msg, topics, why }) =>
      msg === "topics-unchanged" ? `${topics}: ${/`cairn (.*)`/.exec(`${why}`)?.[1]}` : [],
    );
  };
  const first = await start({ KAFKA_CREATE_TOPICS: "prices:1:1:compact" }, async () => {
    await topics("--create --topic members");
    await topics("--create --topic clicks --config cleanup.policy=delete");
  });
  expect(first).toEqual([]);

  const compact = { KAFKA_LOG_CLEANUP_POLICY: "compact", KAFKA_CREATE_TOPICS: "prices:2:1" };
  const advice = ["members: topics configure NAME --cleanup compact"];
  const follow = async () => {
    for (const line of advice) {
      const [name = "", command = ""] = line.split(": ");
      expect(await enter(command.replace("NAME", name)).ended).toMatchObject({ code: 0 });
    }
  };
  expect(await start(compact, follow)).toEqual(advice);
  expect(await start(compact)).toEqual([]);
  expect(await start({ KAFKA_CREATE_TOPICS: "prices:2:1:compact" })).toEqual([
    "members: topics configure NAME --cleanup delete",
  ]);
}, 120_000);

test("it starts its log after a recovery, but not once an agent has run it", async () => {
  const serve = async (line: string) => {
    const node = enter(line);
    await node.says(/"serving"/);
    node.child.kill("SIGTERM");
    await node.ended;
  };
  rmSync(path.join(SERVICE.CAIRN_DATA_DIR, "manifest"));
  expect(await enter("recover data --in-place --yes").ended).toMatchObject({ code: 0 });
  await serve("kafka-start");
  await serve("agent");
  expect(await enter("kafka-start --or-agent").ended).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("command: agent"),
  });
});
