// The Kafka listener of a real agent, with certificates, passwords, access rules and metrics.
// kafkajs is the other side of SASL.

import { once } from "node:events";
import { cpSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect } from "node:tls";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import {
  Metadata,
  SaslAuthenticate,
  SaslHandshake,
} from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import {
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../../../src/api/kafka/protocol/topic-apis.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";
import { type Pems, TestCertificates } from "../../../api/service/test-certificates.ts";
import { until } from "../../../until.ts";
import { fetchTool } from "../../deploy/tools.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../../e2e/program.ts";

const PASSWORD = "pä ss,=word";
const CONNECTIONS_MAX = 40;
const kafkajs = fetchTool("kafka", "kafkajs");
const cwd = useFolder();
useProgram();

const [rpc = 0, ...ports] = await findFreePorts(3);
let certificates: TestCertificates;
let root: Pems;
let agent: Running;
let address: string;
let metrics: string;

const plainToken = (user: string, actsAs = "") => Buffer.from(`${actsAs}\0${user}\0${PASSWORD}`);
const listed = async (client: RawClient) =>
  (await client.send(Metadata, { topics: null })).topics.map(({ name }) => name);

/** Null if the agent refuses the connection. */
async function served(tls: Pems): Promise<RawClient | null> {
  const client = new RawClient(address, tls);
  return (await listed(client).catch(() => null)) && client;
}

async function logIn(authBytes: Buffer, tls: object = { ca: root.ca }): Promise<RawClient> {
  const client = new RawClient(address, tls);
  await client.send(SaslHandshake, { mechanism: "PLAIN" });
  await client.send(SaslAuthenticate, { authBytes });
  return client;
}

beforeAll(async () => {
  certificates = await TestCertificates.create();
  await certificates.server();
  root = await certificates.client("root");
  [address = "", metrics = ""] = ports.map((port) => `127.0.0.1:${port}`);
  writeFileSync(`${cwd}/policy.csv`, "p, root, *, admin\np, ann, topic/ann-*, produce\n");
  await cairn(["users", "add", "ann"], { cwd, input: `${PASSWORD}\n` });
  const flags = `--bootstrap --node-name server --data-dir data --rpc-port ${rpc} --metrics-addr ${metrics}
    --acl-policy-file policy.csv --kafka-addr ${address} --kafka-users-file users.txt --kafka-auto-create-topics
    --limits connections=${CONNECTIONS_MAX}`;
  agent = start(["agent", "--certs-dir", certificates.directory, ...flags.split(/\s+/)], { cwd });
  await agent.says(/became-leader/);
  const topics = ["ann-orders", "secret"].map((name) => ({
    name,
    numPartitions: 1,
    replicationFactor: 1,
  }));
  await new RawClient(address, root).send(CreateTopics, { topics });
});
afterAll(() => certificates.remove());

describe.skipIf(kafkajs === null).each(["plain", "scram-sha-256", "scram-sha-512"])(
  "%s",
  (mechanism) => {
    async function produceAs(username: string, password: string) {
      const { Kafka } = createRequire(`${kafkajs}/`)("kafkajs");
      const options = {
        brokers: [address],
        ssl: { ca: root.ca },
        sasl: { mechanism, username, password },
      };
      const producer = new Kafka({ ...options, logLevel: 0, connectionTimeout: 30_000 }).producer({
        idempotent: true,
      });
      onTestFinished(() => producer.disconnect());
      await producer.connect();
      return producer.send({ topic: "ann-orders", messages: [{ value: "x" }] });
    }

    test("admits only a known user with the right password", async () => {
      expect(await produceAs("ann", PASSWORD)).toMatchObject([{ errorCode: 0 }]);
      const refusal = { name: "KafkaJSSASLAuthenticationError" };
      await expect(produceAs("ann", "wrong")).rejects.toMatchObject(refusal);
      await expect(produceAs("root", PASSWORD)).rejects.toMatchObject(refusal);
    });
  },
);

test("a client needs a certificate of the cluster's authority, or its own password", async () => {
  const other = await TestCertificates.create();
  onTestFinished(() => other.remove());
  const { ca } = root;
  expect(await listed(new RawClient(address, root))).toContain("secret");
  for (const tls of [undefined, { ca }, { ...(await other.client("root")), ca }])
    await expect(listed(new RawClient(address, tls))).rejects.toThrow();
  await expect(listed(await logIn(plainToken("ann", "root")))).rejects.toThrow();
  expect(await listed(await logIn(plainToken("ann"), root))).toEqual(["ann-orders"]);
});

test("version 0 of the handshake is followed by a token without a header", async () => {
  const client = new RawClient(address, { ca: root.ca });
  await client.send(SaslHandshake, { mechanism: "PLAIN" }, 0);
  const token = plainToken("ann");
  expect(await client.exchange([Uint8Array.of(0, 0, 0, token.length), token])).toHaveLength(0);
  expect(await listed(client)).toEqual(["ann-orders"]);
});

test.each(["secret", "missing"])("the topic %s is denied, audited and counted", async (name) => {
  const client = await logIn(plainToken("ann"));
  const [topics, resources] = [[{ name }], [{ resourceType: 2, resourceName: name }]];
  const results = [
    (await client.send(Metadata, { topics })).topics,
    (await client.send(CreateTopics, { topics })).topics,
    (await client.send(DeleteTopics, { topics })).responses,
    (await client.send(DescribeConfigs, { resources })).results,
    (await client.send(IncrementalAlterConfigs, { resources })).responses,
    (await client.send(Produce, { acks: 1, topicData: [{ name, partitionData: [{}] }] }))
      .responses[0]?.partitionResponses,
    (await client.send(Fetch, { topics: [{ topic: name, partitions: [{}] }] })).responses[0]
      ?.partitions,
  ];
  expect(results).toMatchObject(results.map(() => [{ errorCode: ERROR.topicAuthorizationFailed }]));
  expect(await listed(new RawClient(address, root))).not.toContain("missing");
  await until(() => /"subject":"ann","method":"kafka\/Metadata".*"denied"/.test(agent.output));
  expect(agent.output).toMatch(/"subject":"root","method":"kafka\/CreateTopics".*"admin-act"/);
  expect(await (await fetch(`http://${metrics}/metrics`)).text()).toContain(
    'method="kafka/Fetch",code="TOPIC_AUTHORIZATION_FAILED"',
  );
});

test("removing a user closes its connections", async () => {
  const client = await logIn(plainToken("ann"));
  expect(await listed(client)).toEqual(["ann-orders"]);
  await cairn(["users", "remove", "ann"], { cwd });
  await client.closed;
  await expect(listed(await logIn(plainToken("ann")))).rejects.toThrow();
});

test("Kafka and gRPC share the limit on connections, and a closed one makes room", async () => {
  const admitted: RawClient[] = [];
  for (let nth = 0; nth <= CONNECTIONS_MAX; nth++) {
    const client = await served(root);
    if (client !== null) admitted.push(client);
  }
  expect(admitted.length).toBeGreaterThan(0);
  expect(await served(root)).toBeNull();
  const handshake = async () => {
    const socket = connect({ host: "127.0.0.1", port: rpc, ALPNProtocols: ["h2"], ...root });
    // A server that has room sends its settings.
    socket.on("end", () => socket.destroy(new Error("closed")));
    await once(socket, "data").finally(() => socket.destroy());
  };
  await expect(handshake()).rejects.toThrow();
  for (const client of admitted) {
    expect(await listed(client)).toContain("secret");
    client.close();
  }
  await until(() => served(root));
  await handshake();
});

test("new certificates apply to new connections, and open ones stay", async () => {
  const open = await until(() => served(root));
  const next = await TestCertificates.create();
  onTestFinished(() => next.remove());
  await next.server();
  const nextRoot = await next.client("root");
  cpSync(next.directory, certificates.directory, { recursive: true });
  await until(() => served(nextRoot));
  expect(await served({ ...root, ca: nextRoot.ca })).toBeNull();
  expect(await listed(open)).toContain("secret");
});

test("the agent stops cleanly with open connections, and has logged no password", async () => {
  agent.child.kill("SIGTERM");
  expect((await agent.ended).code).toBe(0);
  expect(agent.output).not.toContain(PASSWORD);
});
