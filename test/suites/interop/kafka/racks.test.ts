// Java, librdkafka and kafkajs read from the follower in their rack, while it is cut off or killed.
// The nodes run in this process, where a switch can cut one off from its peers but not from clients.

import path from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { loadAgentConfig } from "../../../../src/agent/config/config.ts";
import type { NodeAssembly } from "../../../../src/agent/node-assembly.ts";
import { connect } from "../../../../src/client/client.ts";
import { killNode, startNode } from "../../../../src/testing/test-node.ts";
import { until } from "../../../until.ts";
import { Running, useFolder, useProgram } from "../../e2e/program.ts";
import { requireDriver } from "./cluster.ts";

const NAMES = ["n1", "n2", "n3"];
/** Far less than the five minutes for which these clients stay with a follower. */
const RETURN_MS = 60_000;

useProgram();
const folder = useFolder();
const addresses = (await findFreePorts(6)).map((port) => `127.0.0.1:${port}`);
const brokers = addresses.splice(3);
const client = connect({ addresses });
const nodes = new Map<string, NodeAssembly>();
const cutOff = new Set<string>();
/** "NODE TOPIC OFFSET" for each place at which a consumer has waited for records. */
const waits = new Set<string>();

/** Each node is in the rack of its own name. */
async function start(name: string): Promise<void> {
  const settings = {
    "node-name": name,
    "data-dir": path.join(folder, name),
    rack: name,
    "kafka-addr": brokers[NAMES.indexOf(name)],
    "kafka-plaintext": true,
    peers: Object.fromEntries(NAMES.map((peer, nth) => [peer, addresses[nth]])),
    "election-timeout-ms": 2000,
  };
  const config = loadAgentConfig(settings, {}, { originOf: () => "test", securesLinks: true });
  const node = await startNode(config, { notice: () => undefined }, () => cutOff.has(name));
  const offer = node.host.offer.bind(node.host);
  node.host.offer = (request) => {
    for (const { topic, from, wait } of request.kind === "fetch-partitions" ? request.parts : [])
      if (wait) waits.add(`${name} ${topic.name} ${from}`);
    return offer(request);
  };
  nodes.set(name, node);
}

/** A follower, once the leader has brought both up to date. */
function currentFollower(): Promise<string> {
  return until(() => {
    const statuses = [...nodes.values()].map(({ host }) => host.status());
    const members = statuses.find(({ role }) => role === "leader")?.members ?? [];
    const current = members.filter(
      ({ replication, lag, isSilent }) => replication === "pipeline" && lag === 0 && !isSilent,
    );
    return current.length === 2 && (current[0]?.id ?? null);
  });
}

const FAULTS = {
  "cut off": async (name: string) => {
    cutOff.add(name);
    onTestFinished(() => void cutOff.clear());
  },
  killed: async (name: string) => {
    await killNode(nodes.get(name) as NodeAssembly);
    onTestFinished(() => start(name));
  },
};

beforeAll(async () => void (await Promise.all(NAMES.map(start))));
afterAll(async () => {
  client.close();
  await Promise.all([...nodes.values()].map(killNode));
});

describe.each(["java", "python", "kafkajs"])("%s", (driver) => {
  test.for(Object.entries(FAULTS))(
    "reads in its rack, and misses nothing when that follower is %s",
    { timeout: 600_000 },
    async ([fault, strike], { skip }) => {
      const program = requireDriver(driver, skip);
      const topic = `${driver}-${fault.replace(" ", "-")}`;
      const append = () => client.topic(topic).append(Array(10).fill({ value: "x" }));
      await client.createTopic(topic, { partitions: 1 });
      await append();
      const follower = await currentFollower();
      const args = ["group", brokers.join(), topic, "eager", "NULL"];
      const consumer = new Running(program, args, { env: { RACK: follower }, openInput: "" });
      onTestFinished(() => void consumer.child.kill());
      const offsets = () =>
        Array.from(consumer.output.matchAll(/^0,(\d+),/gm), ([, at]) => Number(at));
      const waitersAt = (end: number) =>
        NAMES.filter((name) => waits.has(`${name} ${topic} ${end}`));

      await until(() => offsets().length >= 10 && waitersAt(10).length > 0, 120_000);
      expect(waitersAt(10)).toEqual([follower]);

      await strike(follower);
      for (let batch = 0; batch < 4; batch++) await append();
      await until(() => offsets().length >= 50, RETURN_MS).catch(() => undefined);
      expect(offsets(), consumer.output).toEqual([...Array(50).keys()]);
    },
  );
});
