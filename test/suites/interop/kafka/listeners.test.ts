// Named listeners with each protocol, on real agents. The third member has only `kafka-addr`, as
// during an upgrade. With RELEASED_MAIN=/path/to/cairnlog/dist/src/main.js it runs that release.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Kafka, type KafkaConfig } from "kafkajs";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import {
  DescribeCluster,
  Metadata,
  SaslHandshake,
} from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../../src/api/kafka/protocol/error-codes.ts";
import { FindCoordinator } from "../../../../src/api/kafka/protocol/group-apis.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";
import { until } from "../../../until.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../../e2e/program.ts";
import { send } from "./cluster.ts";

const NAMES = ["INSIDE", "SASL_PLAINTEXT", "SSL", "OUTSIDE"] as const;
type Name = (typeof NAMES)[number];

const cwd = useFolder();
useProgram();
const ports = await findFreePorts(15);
const rpcOf = (node: number) => `127.0.0.1:${ports[11 + node]}`;
const portOf = (node: number, name: Name) => ports[4 * (node - 1) + NAMES.indexOf(name)];
const addressOf = (node: number, name: Name) => `127.0.0.1:${portOf(node, name)}`;
const pem = (name: string) => readFileSync(path.join(cwd, "certs", `${name}.pem`));
const certificate = () => ({
  ca: pem("ca"),
  cert: pem("root-client"),
  key: pem("root-client-key"),
});
const sasl = { mechanism: "scram-sha-512", username: "ann", password: "secret" } as const;
const agents: Running[] = [];

function flagsOf(node: number): string[] {
  if (node === 3) return [`--kafka-addr=${addressOf(3, "INSIDE")}`, "--kafka-plaintext"];
  return [
    `--kafka-listeners=${NAMES.map((name) => `${name}://${addressOf(node, name)}`)}`,
    `--kafka-advertised-listeners=OUTSIDE://localhost:${portOf(node, "OUTSIDE")}`,
    "--kafka-listener-security-protocol-map=INSIDE:PLAINTEXT,OUTSIDE:SASL_SSL",
    "--kafka-users-file=users.txt",
  ];
}

async function lead(node: number): Promise<void> {
  await until(async () => {
    await cairn(["admin", "transfer", `n${node}`, "--certs-dir=certs", `--addr=${rpcOf(1)}`], {
      cwd,
    });
    const known = await send(addressOf(1, "INSIDE"), Metadata, { topics: [] }).catch(() => null);
    return known?.controllerId === node && known.brokers.length === 3;
  });
}

async function produce(name: Name, options: Partial<KafkaConfig>, topic: string) {
  const brokers = [addressOf(1, name)];
  const kafka = new Kafka({ brokers, logLevel: 0, connectionTimeout: 30_000, ...options });
  const producer = kafka.producer();
  onTestFinished(() => producer.disconnect());
  await producer.connect();
  return producer.send({ topic, messages: [{ value: name }] });
}

beforeAll(async () => {
  await cairn(["certs", "cluster", "n1", "n2", "n3"], { cwd });
  await cairn(["users", "add", "ann"], { cwd, input: "secret\n" });
  const rules = [
    "root, *, admin",
    "root, *, produce",
    "ann, topic/ann, produce",
    "anonymous, topic/open, produce",
  ];
  writeFileSync(path.join(cwd, "policy.csv"), rules.map((rule) => `p, ${rule}\n`).join(""));
  const peers = [1, 2, 3].map((node) => `n${node}=${rpcOf(node)}`);
  for (const node of [1, 2, 3]) {
    const main = (node === 3 && process.env["RELEASED_MAIN"]) || mainFile;
    const flags = `--node-name=n${node} --data-dir=n${node} --peers=${peers} --certs-dir=certs
      --acl-policy-file=policy.csv --election-timeout-ms=3000`.split(/\s+/);
    agents.push(
      new Running(process.execPath, [main, "agent", ...flags, ...flagsOf(node)], { cwd }),
    );
  }
  await Promise.all(agents.map((agent) => agent.says(/"msg":"serving"/)));
  await lead(2);
  for (const topic of ["open", "ann"]) {
    const flags = ["--certs-dir=certs", `--addr=${rpcOf(2)}`];
    await until(
      async () => (await cairn(["topics", "create", topic, ...flags], { cwd })).code === 0,
    );
  }
}, 300_000);

test("a client is told the addresses of the listener on which it came", async () => {
  const portsIn = ({ brokers }: { brokers: readonly { port: number }[] }) =>
    brokers.map(({ port }) => port);
  for (const node of [1, 2, 3]) {
    const known = await send(addressOf(node, "INSIDE"), Metadata, { topics: [] });
    expect(portsIn(known)).toEqual([1, 2, 3].map((each) => portOf(each, "INSIDE")));
  }
  const client = new RawClient(addressOf(1, "SSL"), certificate());
  onTestFinished(() => client.close());
  const expected = [portOf(1, "SSL"), portOf(2, "SSL")];
  expect(portsIn(await client.send(Metadata, { topics: [] }))).toEqual(expected);
  expect(portsIn(await client.send(DescribeCluster, {}))).toEqual(expected);
  expect(await client.send(FindCoordinator, { key: "id", keyType: 1 }, 3)).toMatchObject({
    port: portOf(2, "SSL"),
  });
  const brokers = [addressOf(1, "OUTSIDE")];
  const ssl = { ca: pem("ca") };
  const admin = new Kafka({ brokers, ssl, sasl, logLevel: 0, connectionTimeout: 30_000 }).admin();
  onTestFinished(() => admin.disconnect());
  expect((await admin.describeCluster()).brokers).toEqual(
    [1, 2].map((nodeId) => ({ nodeId, host: "localhost", port: portOf(nodeId, "OUTSIDE") })),
  );
});

test("each protocol says who the client is", async () => {
  const [stored, denied] = [[{ errorCode: 0 }], { cause: { type: "TOPIC_AUTHORIZATION_FAILED" } }];
  expect(await produce("INSIDE", {}, "open")).toMatchObject(stored);
  await expect(produce("INSIDE", {}, "ann")).rejects.toMatchObject(denied);
  expect(await produce("SASL_PLAINTEXT", { sasl }, "ann")).toMatchObject(stored);
  expect(await produce("SSL", { ssl: certificate() }, "ann")).toMatchObject(stored);
  // The password counts, not the certificate of root.
  expect(await produce("OUTSIDE", { ssl: certificate(), sasl }, "ann")).toMatchObject(stored);
  await expect(produce("OUTSIDE", { ssl: certificate(), sasl }, "open")).rejects.toMatchObject(
    denied,
  );
});

test("a listener takes no other proof than that of its protocol", async () => {
  for (const client of [
    new RawClient(addressOf(1, "SASL_PLAINTEXT")),
    new RawClient(addressOf(1, "SSL"), { ca: pem("ca") }),
    new RawClient(addressOf(1, "OUTSIDE"), certificate()),
  ])
    await expect(client.send(Metadata, { topics: [] })).rejects.toThrow("closed");
  expect(await send(addressOf(1, "INSIDE"), SaslHandshake, { mechanism: "PLAIN" })).toMatchObject({
    errorCode: ERROR.illegalSaslState,
  });
});

test("a leader without names serves the first listener, and the log names the others", async () => {
  await lead(3);
  const client = new RawClient(addressOf(1, "SSL"), certificate());
  onTestFinished(() => client.close());
  expect(await client.send(Metadata, { topics: [{ name: "ann" }] })).toMatchObject({
    topics: [{ partitions: [{ errorCode: ERROR.leaderNotAvailable }] }],
  });
  expect(await produce("INSIDE", {}, "open")).toMatchObject([{ errorCode: 0 }]);
  await agents[0]?.says(
    /n3 lacks SASL_PLAINTEXT, n3 lacks SSL, n3 lacks OUTSIDE.*listener-missing/,
  );
  expect(agents[0]?.output).not.toContain("kafka-without-tls");
});
