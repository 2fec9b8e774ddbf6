// The settings of the listener, for an agent and for an embedded node.

import { expect, onTestFinished, test } from "vitest";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { findFreePorts } from "../../src/cli/dev/free-ports.ts";
import { createNode } from "../../src/exports/node.ts";
import { Metadata } from "../../src/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../src/kafka/protocol/error-codes.ts";
import { useFolder } from "../e2e/program.ts";
import { RawClient } from "./raw-client.ts";

const dataDir = useFolder();
const kafkaOf = (flags: object) =>
  loadAgentConfig({ "node-name": "n1", "kafka-addr": "127.0.0.1:9092", ...flags }, {}).kafka;

test("a node with certificates uses TLS, on loopback too", () => {
  expect(kafkaOf({})?.isPlaintext).toBe(true);
  expect(kafkaOf({ "certs-dir": "certs" })?.isPlaintext).toBe(false);
});

test.each([
  [{ "kafka-addr": "0.0.0.0:9092" }, "kafka-addr:"],
  [{ "kafka-addr": "[::]:9092", "certs-dir": "certs", "kafka-plaintext": true }, "kafka-addr:"],
  [{ "kafka-users-file": "users.txt" }, "kafka-users-file:"],
  [{ "kafka-plaintext": false }, "kafka-plaintext:"],
  [{ "kafka-advertised-addr": "0.0.0.0:9092" }, "kafka-advertised-addr:"],
])("%j is refused", (flags, setting) => {
  expect(() => kafkaOf(flags)).toThrow(setting);
});

test("an embedded node advertises its address, and creates no topics by default", async () => {
  const [address = "", broker = ""] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const options = { name: "n1", dataDir, address, peers: { n1: address } };
  await expect(createNode({ ...options, kafka: { address } })).rejects.toThrow("EADDRINUSE");
  const node = await createNode({
    ...options,
    kafka: { address: broker, advertisedAddress: "[::1]:7" },
  });
  onTestFinished(async () => void (await node.stop()));
  expect(await new RawClient(broker).send(Metadata, { topics: [{ name: "new" }] })).toMatchObject({
    brokers: [{ nodeId: 1, host: "::1", port: 7 }],
    topics: [{ errorCode: ERROR.unknownTopicOrPartition }],
  });
});
