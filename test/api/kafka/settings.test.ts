// The settings of the listeners, for an agent and for an embedded node.

import { hostname } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { settingWarnings } from "../../../src/agent/checkup/start-warnings.ts";
import { loadAgentConfig } from "../../../src/agent/config/config.ts";
import { addressOn } from "../../../src/api/kafka/broker/listener.ts";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { DescribeConfigs } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { createNode } from "../../../src/exports/node.ts";
import { useFolder } from "../../suites/e2e/program.ts";
import { RawClient } from "./raw-client.ts";

const dataDir = useFolder();
const kafkaOf = (flags: object) =>
  loadAgentConfig({ "node-name": "n1", "kafka-addr": "127.0.0.1:9092", ...flags }, {}).kafka;

test("a node with certificates uses TLS, on loopback too", () => {
  expect(kafkaOf({ "certs-dir": "certs" })?.listeners).toMatchObject([
    { hasTls: true, trustsCertificate: true, subject: null },
  ]);
});

test("without certificates or users, all are root only on request", () => {
  expect(() => kafkaOf({})).toThrow(/kafka-addr: .*certs-dir.*kafka-plaintext/);
  for (const setting of ["kafka-plaintext", "allow-everyone"])
    expect(kafkaOf({ [setting]: true })?.listeners).toMatchObject([
      { hasTls: false, subject: "root" },
    ]);
});

test("with users and without TLS, a client must log in", () => {
  expect(kafkaOf({ "kafka-users-file": "users.txt" })?.listeners).toMatchObject([
    { hasTls: false, hasSasl: true, subject: null },
  ]);
});

test.each([
  [{ "kafka-addr": "0.0.0.0:9092" }, "kafka-addr:"],
  [{ "kafka-addr": "[::]:9092", "certs-dir": "certs", "kafka-plaintext": true }, "kafka-addr:"],
  [{ "kafka-addr": "0.0.0.0:9092", "allow-everyone": true }, "PLAINTEXT://0.0.0.0:9092"],
  [{ "kafka-advertised-listeners": "A://a:1" }, "needs kafka-listeners"],
  [{ "allow-everyone": true, "acl-policy-file": "policy.csv" }, "acl-policy-file:"],
  [{ "kafka-plaintext": false }, "kafka-plaintext:"],
  [{ "kafka-advertised-addr": "0.0.0.0:9092" }, "kafka-advertised-addr:"],
])("%j is refused", (flags, setting) => {
  expect(() => kafkaOf(flags)).toThrow(setting);
});

const [LISTENERS, ADVERTISED, PROTOCOLS] = [
  "kafka-listeners",
  "kafka-advertised-listeners",
  "kafka-listener-security-protocol-map",
];
const namedOf = (flags: object) => loadAgentConfig({ "node-name": "n1", ...flags }, {}).kafka;

test("listeners are written as for Kafka, and advertise the node's host by default", () => {
  const flags = {
    [LISTENERS]: "inside://:9092, PLAINTEXT_HOST://0.0.0.0:9093,PLAINTEXT://[::1]:9094",
    [ADVERTISED]: ["plaintext_host://localhost:29092"],
    [PROTOCOLS]: "CONTROLLER:SSL,INSIDE:plaintext,PLAINTEXT_HOST:PLAINTEXT",
  };
  const rest = "PLAINTEXT_HOST://localhost:29092,PLAINTEXT://[::1]:9094";
  expect(namedOf(flags)?.advertised).toBe(`INSIDE://${hostname()}:9092,${rest}`);
  expect(kafkaOf({ ...flags, "bind-addr": "10.0.0.1", "kafka-plaintext": true })?.advertised).toBe(
    `127.0.0.1:9092,INSIDE://10.0.0.1:9092,${rest}`,
  );
});

test("an agent opens no listener of Kafka's controller, and warns of what it ignores", () => {
  const flags = {
    "node-name": "n1",
    [LISTENERS]: "PLAINTEXT://127.0.0.1:1,CONTROLLER://:2,QUORUM://:3",
    [ADVERTISED]: "CONTROLLER://a:2",
  };
  const config = loadAgentConfig(flags, {
    KAFKA_CONTROLLER_LISTENER_NAMES: "quorum",
    KAFKA_CFG_LOG_RETENTION_HOURS: "3",
    KAFKA_BROKERS: "a:1",
    KAFKA_PORT: "9092",
  });
  expect(config.kafka?.listeners.map(({ name }) => name)).toEqual(["PLAINTEXT"]);
  expect(config.firstSettings).toBeUndefined();
  expect([...settingWarnings(config, {})].slice(-3)).toMatchObject([
    {
      what: "kafka-variables-ignored",
      detail: "KAFKA_CONTROLLER_LISTENER_NAMES, KAFKA_CFG_LOG_RETENTION_HOURS",
    },
    { what: "controller-listener-closed", detail: "CONTROLLER" },
    { what: "controller-listener-closed", detail: "QUORUM" },
  ]);
  expect(() => loadAgentConfig(flags, { CAIRN_KAFKA_NUM_PARTITIONS: "3" })).toThrow(
    "did you mean CAIRN_TOPIC_PARTITIONS?",
  );
});

test.each([
  [{ [LISTENERS]: "0.0.0.0:9092" }, "expected NAME://host:port"],
  [{ [LISTENERS]: "PLAINTEXT://:0" }, "expected NAME://host:port"],
  [{ [LISTENERS]: "SSL://:1,ssl://:2" }, "SSL is listed twice"],
  [{ [LISTENERS]: "INSIDE://:1" }, "INSIDE has no protocol"],
  [{ [LISTENERS]: "INSIDE://:1", [PROTOCOLS]: "INSIDE:TLS" }, "expected NAME:PROTOCOL"],
  [{ [LISTENERS]: "SSL://:1" }, "set certs-dir"],
  [{ "password-login": true }, "needs TLS"],
  [{ [LISTENERS]: "PLAINTEXT://:1", "kafka-users-file": "users.txt" }, "needs a listener with"],
  [{ [LISTENERS]: "PLAINTEXT://:1", "kafka-plaintext": true }, "needs kafka-addr"],
  [{ [LISTENERS]: "PLAINTEXT://:1", [ADVERTISED]: "OUTSIDE://a:1" }, "OUTSIDE is not one of"],
  [{ [LISTENERS]: "PLAINTEXT://:1", [ADVERTISED]: "PLAINTEXT://0.0.0.0:1" }, "cannot connect"],
])("%j is refused", (flags, message) => {
  expect(() => namedOf(flags)).toThrow(message);
});

test.each([
  ["B", false, "A://a:1,B://[::1]:2", "[::1]:2"],
  ["A", true, "B://b:2,A://a:1", "a:1"],
  ["A", true, "B://b:2", null],
  ["A", true, "old:1,B://b:2", "old:1"],
  ["B", false, "old:1", null],
  ["", true, "A://a:1,B://b:2", "a:1"],
  ["", true, undefined, null],
])("the listener '%s' (first: %s) picks from %s the address %s", (name, isFirst, all, address) => {
  expect(addressOn({ name, isFirst, hasSasl: false }, all)).toBe(address);
});

test("an embedded node advertises its address, and creates no topics by default", async () => {
  const [address = "", broker = ""] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const options = { name: "n1", dataDir, address, peers: { n1: address } };
  await expect(createNode({ ...options, kafka: { address } })).rejects.toThrow(
    "rpc-port has the port",
  );
  const node = await createNode({
    ...options,
    rack: "west",
    kafka: { address: broker, advertisedAddress: "[::1]:7" },
  });
  onTestFinished(async () => void (await node.stop()));
  expect(await new RawClient(broker).send(Metadata, { topics: [{ name: "new" }] })).toMatchObject({
    brokers: [{ nodeId: 1, host: "::1", port: 7, rack: "west" }],
    topics: [{ errorCode: ERROR.unknownTopicOrPartition }],
  });
  const configurationKeys = ["listeners", "advertised.listeners"];
  const resources = [{ resourceType: 4, resourceName: "1", configurationKeys }];
  const { results } = await new RawClient(broker).send(DescribeConfigs, { resources });
  expect(
    Object.fromEntries(results[0]?.configs.map(({ name, value }) => [name, value]) ?? []),
  ).toEqual({
    listeners: `PLAINTEXT://${broker}`,
    "advertised.listeners": "PLAINTEXT://[::1]:7",
  });
});

test("listeners and their protocols may be maps, and a variable is not taken for a host", () => {
  const maps = { [LISTENERS]: { inside: "127.0.0.1:9092" }, [PROTOCOLS]: { inside: "PLAINTEXT" } };
  expect(namedOf(maps)?.listeners).toMatchObject([{ name: "INSIDE", port: 9092, hasTls: false }]);
  expect(() => namedOf({ ...maps, [ADVERTISED]: `INSIDE://\${HOSTNAME}:9092` })).toThrow(
    "variables",
  );
});
