// Which right each API asks for. Apache Kafka and Cairn get the same ACLs and the same requests from
// many users, each of whom has only one operation on one type of resource.

import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { apacheBrokers, forAll, SHORT_JVM } from "../../../../bench/kafka/brokers.ts";
import { bindingOf } from "../../../../src/api/kafka/broker/admin/acls.ts";
import { HANDLERS } from "../../../../src/api/kafka/broker/handlers.ts";
import {
  SaslAuthenticate,
  SaslHandshake,
} from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../../src/api/kafka/protocol/error-codes.ts";
import type { Api } from "../../../../src/api/kafka/protocol/schema.ts";
import { CASES, startWorld } from "../../../api/kafka/handler-cases.ts";
import { errorsIn, RawClient } from "../../../api/kafka/raw-client.ts";
import { overTls, rule } from "../../../api/service/rules.ts";
import { until } from "../../../until.ts";
import { useFolder } from "../../e2e/program.ts";
import { requireDriver } from "./cluster.ts";

/** By request: the users whom only one of the two serves. See docs/operate/security.md. */
const DOCUMENTED = {
  "AlterUserScramCredentials, only Kafka": "cluster-alter cluster-all",
  "CreateAcls, only Kafka": "cluster-alter cluster-all",
  "DeleteAcls, only Kafka": "cluster-alter cluster-all",
  "DeleteGroups, only Kafka": expect.stringMatching(/^(topic-(?!read)\S+ ?)+$/),
  "DeleteTopics, only Kafka": "cluster-all",
  "DescribeConfigs of a group, only Cairn":
    "cluster-describe-configs cluster-alter-configs cluster-all",
  "DescribeConfigs of a group, only Kafka": expect.stringContaining("group-describe-configs"),
  "IncrementalAlterConfigs of a group, only Cairn": "cluster-alter-configs cluster-all",
  "IncrementalAlterConfigs of a group, only Kafka": expect.stringContaining("group-alter-configs"),
  "InitProducerId without an id, only Cairn": expect.stringContaining("cluster-none"),
  "ListGroups, only Kafka": "cluster-alter cluster-describe cluster-all",
  "OffsetForLeaderEpoch, only Kafka": "cluster-all",
  "Produce, only Kafka": "transaction-none transaction-describe",
};

const CONFIGS = "describe-configs alter-configs";
const OPERATIONS = {
  topic: `none read write create delete alter describe ${CONFIGS}`,
  group: `none read delete describe ${CONFIGS}`,
  transaction: "none write describe",
  cluster: `none create alter describe idempotent-write ${CONFIGS} all`,
};

/** `topic-read` may also do everything with groups and transactions; `cluster-…` nothing else. */
const USERS = Object.entries(OPERATIONS).flatMap(([type, operations]) =>
  operations.split(" ").map((operation) => {
    const name = `${type}-${operation}`;
    const others = type === "cluster" ? [] : ["topic", "group", "transaction"];
    const rights = others.filter((each) => each !== type).map((each) => `all ${each}/*`);
    if (operation !== "none") rights.push(`${operation} ${type}${type === "cluster" ? "" : "/*"}`);
    return { name, rules: rights.map((right) => rule(`allow ${name} ${right}`)) };
  }),
);

const creationOf = (each: ReturnType<typeof rule>) => {
  const binding = bindingOf(each);
  return { ...binding, resourcePatternType: binding.patternType };
};
const filter = {
  resourceTypeFilter: 1,
  resourceNameFilter: "unused",
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};
const resource = (resourceType: number, resourceName: string) => ({
  resources: [{ resourceType, resourceName }],
  validateOnly: true,
});
/** More requests, and replacements for those that Kafka would find invalid or carry out. */
const REQUESTS: Record<string, object> = {
  CreateAcls: { creations: [creationOf(rule("allow nobody read topic/unused"))] },
  DescribeAcls: filter,
  DeleteAcls: { filters: [filter] },
  DeleteTopics: { topics: [{ name: "unused" }], timeoutMs: 30_000 },
  UnregisterBroker: { brokerId: 99 },
  UpdateFeatures: { featureUpdates: [{ feature: "unused", maxVersionLevel: 1 }] },
  "DescribeConfigs of the brokers": resource(4, ""),
  "DescribeConfigs of a group": resource(32, "idle"),
  "IncrementalAlterConfigs of the brokers": resource(4, ""),
  "IncrementalAlterConfigs of a group": resource(32, "idle"),
  "FindCoordinator of a transaction": { keyType: 1, coordinatorKeys: ["payroll"] },
  "InitProducerId without an id": { transactionalId: null },
};
/** These hide what the user may not see. */
const LISTED: Record<string, string> = { ListGroups: "idle", ListTransactions: "payroll" };
/** Later versions are for brokers, or name topics by id. */
const VERSIONS: Record<string, number> = { AddPartitionsToTxn: 3, Fetch: 12 };
const DENIALS: readonly number[] = [
  ERROR.topicAuthorizationFailed,
  ERROR.groupAuthorizationFailed,
  ERROR.clusterAuthorizationFailed,
  ERROR.transactionalIdAuthorizationFailed,
];

type Send = (user: string, api: Api, request: object, version?: number) => Promise<unknown>;
type World = Awaited<ReturnType<typeof startWorld>>;

/** By request, the users who are not denied. */
async function servedBy(send: Send, world: World): Promise<Map<string, string[]>> {
  const ask = (user: string, label: string, request = REQUESTS[label]) => {
    const { api } = HANDLERS.find(({ api }) => api.name === label.split(" ")[0]) ?? expect.fail();
    return send(user, api, request ?? CASES[label]?.request(world) ?? {}, VERSIONS[label]);
  };
  const succeed = (label: string) =>
    until(async () => errorsIn(await ask("root", label)).length === 0);
  const creations = USERS.flatMap(({ rules }) => rules.map(creationOf));
  expect(errorsIn(await ask("root", "CreateAcls", { creations }))).toEqual([]);
  const topics = [{ name: "wages", numPartitions: 1, replicationFactor: 1 }];
  await ask("root", "CreateTopics", { topics });
  await succeed("FindCoordinator");
  await succeed("FindCoordinator of a transaction");
  await succeed("InitProducerId");

  const served = new Map<string, string[]>();
  for (const label of Object.keys({ ...CASES, ...REQUESTS })) {
    served.set(label, []);
    for (const { name } of USERS) {
      if (label.endsWith("Groups")) await succeed("OffsetCommit");
      if (label === "DeleteTopics")
        await ask("root", "CreateTopics", { topics: [{ ...topics[0], name: "unused" }] });
      const response = await ask(name, label);
      const isDenied = errorsIn(response).some((code) => DENIALS.includes(code));
      const isHidden = label in LISTED && !JSON.stringify(response).includes(`"${LISTED[label]}"`);
      if (!isDenied && !isHidden) served.get(label)?.push(name);
    }
  }
  return served;
}

const folder = useFolder();

async function startKafka(): Promise<Send> {
  const names = ["root", ...USERS.map(({ name }) => name)];
  const passwords = names.map((name) => `user_${name}="secret"`).join(" ");
  const kafka = await apacheBrokers(path.join(folder, "kafka"), 1, SHORT_JVM, {
    "listener.security.protocol.map": "BROKER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.broker.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="root" password="secret" ${passwords};`,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:root;User:ANONYMOUS",
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
  });
  onTestFinished(async () => void (await forAll(kafka, "kill")));
  await forAll(kafka, "start");
  const clients = new Map<string, RawClient>();
  for (const name of names) {
    const client = new RawClient(kafka.addresses.join());
    await client.send(SaslHandshake, { mechanism: "PLAIN" });
    await client.send(SaslAuthenticate, { authBytes: Buffer.from(`\0${name}\0secret`) });
    clients.set(name, client);
  }
  return (user, api, request, version) =>
    (clients.get(user) as RawClient).send(api, request, version).catch((cause) => {
      throw new Error(`Kafka did not answer ${api.name} of ${user}`, { cause });
    });
}

test("each API needs the right that it needs in Kafka", { timeout: 900_000 }, async ({ skip }) => {
  requireDriver("java", skip);
  const world = await startWorld();
  await world.run(world.service.rights.change(overTls("root"), { act: "enable" }));
  const ours = await servedBy(
    (subject, api, request, version) => world.ask(api, request, { subject, version }),
    world,
  );
  const theirs = await servedBy(await startKafka(), world);
  expect(theirs.get("CreatePartitions")).toContain("topic-alter");
  expect(theirs.get("CreatePartitions")).not.toContain("topic-write");
  const differences: Record<string, string> = {};
  for (const [label, kafka] of theirs) {
    const cairn = ours.get(label) ?? [];
    const only = (who: string, users: string[], others: string[]) => {
      const extra = users.filter((user) => !others.includes(user));
      if (extra.length > 0) differences[`${label}, only ${who}`] = extra.join(" ");
    };
    only("Kafka", kafka, cairn);
    only("Cairn", cairn, kafka);
  }
  expect(differences).toEqual(DOCUMENTED);
});
