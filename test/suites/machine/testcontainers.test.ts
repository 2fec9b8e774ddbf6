// Testcontainers' Kafka modules start the image. The libraries run on this machine, and reach the guest's
// Docker and its published ports through loopback.

import path from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { run } from "../deploy/tools.ts";
import { Running, repository, useFolder } from "../e2e/program.ts";
import { useGuest } from "./guest.ts";
import { bootWithImage } from "./image.ts";

const ports = await findPortRange(12);
const [dockerPort, ...published] = ports;
const guest = useGuest("real", ports);
const folder = useFolder();

const ENVIRONMENT = {
  DOCKER_HOST: `tcp://127.0.0.1:${dockerPort}`,
  // In a container, Python's module would choose the address of the guest's bridge.
  TESTCONTAINERS_CONNECTION_MODE: "docker_host",
  // Both would pull an image.
  TESTCONTAINERS_RYUK_DISABLED: "true",
  TESTCONTAINERS_CHECKS_DISABLE: "true",
};

async function findPortRange(count: number): Promise<number[]> {
  const found = await findFreePorts(count);
  const isRange = found.every((port, at) => port - at === found[0]);
  return isRange ? found : findPortRange(count);
}

beforeAll(async () => {
  await bootWithImage(guest, folder);
  // Docker publishes ports from the range that the kernel had when it published its first one.
  await guest.run(`docker tag cairn cairn:1.0.0; docker tag cairn cairn:8.0.0
    systemctl stop docker docker.socket
    range=/proc/sys/net/ipv4/ip_local_port_range; usual=$(cat $range)
    echo ${published[0]} ${published.at(-1)} > $range
    mkdir -p /etc/systemd/system/docker.socket.d
    printf '[Socket]\\nListenStream=${dockerPort}\\n' > /etc/systemd/system/docker.socket.d/port.conf
    systemctl daemon-reload; systemctl start docker
    docker run --rm -p 1 cairn sleep 0
    echo $usual > $range`);
});

/** Sends a record to a new topic, and returns what a group reads from it. */
async function roundTrip(broker: string, value: string): Promise<string> {
  const kafka = new Kafka({
    brokers: [broker],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
    // Version 12.2 of the module for Node.js waits for no broker, and an emulated one starts slowly.
    retry: { retries: 200, maxRetryTime: 3000 },
  });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 500 });
  try {
    await producer.connect();
    await producer.send({ topic: "orders", messages: [{ value }] });
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    return await new Promise((resolve, reject) => {
      consumer
        .run({ eachMessage: async ({ message }) => resolve(`${message.value}`) })
        .catch(reject);
    });
  } finally {
    await Promise.all([producer.disconnect(), consumer.disconnect()]);
  }
}

test.each([
  ["node", "zookeeper"],
  ["node", "kraft"],
  ["node", "zookeeper-11"],
  ["java", "apache"],
  ["java", "confluent"],
  ["java", "deprecated"],
  ["python", "zookeeper"],
  ["python", "kraft"],
  ["go", "kraft"],
])("the module for %s starts the image (%s)", async (language, way) => {
  const tools = path.join(repository, "scripts/ci-tools");
  const driver = path.join(run(tools, ["kafka", `testcontainers-${language}`]).trim(), "run");
  const program = new Running(driver, [way], { cwd: folder, env: ENVIRONMENT, openInput: "" });
  onTestFinished(async () => {
    await guest.run("for id in $(docker ps -aq); do docker logs $id; docker rm --force $id; done");
  });
  const [, broker = ""] = await program.says(/^broker (\S+)\n/m);
  expect(broker).toMatch(/^(127\.0\.0\.1|localhost):/);
  expect(await roundTrip(broker, way)).toBe(way);
  program.child.stdin?.end();
  expect(await program.ended).toMatchObject({ code: 0 });
});
