// Kafka's APIs for ACLs and SCRAM users, and the operations that the other APIs need from those rules.

import { expect, test, vi } from "vitest";
import { bindingOf } from "../../../src/api/kafka/broker/admin/acls.ts";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import {
  CreateAcls,
  DeleteAcls,
  DescribeAcls,
} from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  AlterUserScramCredentials,
  DescribeUserScramCredentials,
} from "../../../src/api/kafka/protocol/operator-apis.ts";
import { overTls, rule } from "../service/rules.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { errorsIn } from "./raw-client.ts";

const ALL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};

async function enabled() {
  const world = await startWorld();
  await world.run(world.service.rights.change(overTls("root"), { act: "enable" }));
  const create = (rules: readonly string[], subject = "root") => {
    const creations = rules
      .map((text) => bindingOf(rule(text)))
      .map((each) => ({ ...each, resourcePatternType: each.patternType }));
    return world.ask(CreateAcls, { creations }, { subject });
  };
  return { ...world, create };
}

const APIS_BY_NEEDS = {
  "write transaction/payroll,write topic/wages": "Produce AddPartitionsToTxn",
  "read topic/wages": "Fetch DescribeProducers",
  "describe topic/wages": "ListOffsets OffsetForLeaderEpoch Metadata DescribeTopicPartitions",
  "delete topic/wages": "DeleteRecords DeleteTopics",
  "create topic/new": "CreateTopics",
  "alter topic/wages": "CreatePartitions",
  "describe-configs topic/wages": "DescribeConfigs",
  "alter-configs topic/wages": "AlterConfigs IncrementalAlterConfigs",
  "describe group/idle": "FindCoordinator ListGroups",
  "describe group/classic": "DescribeGroups",
  "describe group/modern": "ConsumerGroupDescribe",
  "read group/new": "JoinGroup",
  "read group/new,describe topic/wages": "ConsumerGroupHeartbeat",
  "read group/classic": "SyncGroup Heartbeat LeaveGroup",
  "read group/idle,read topic/wages": "OffsetCommit",
  "describe group/idle,describe topic/wages": "OffsetFetch",
  "delete group/idle,read topic/wages": "OffsetDelete DeleteGroups",
  "write transaction/payroll": "InitProducerId EndTxn",
  "write transaction/payroll,read group/idle": "AddOffsetsToTxn",
  "write transaction/payroll,read group/idle,read topic/wages": "TxnOffsetCommit",
  "describe transaction/payroll": "ListTransactions DescribeTransactions",
  "alter cluster": "WriteTxnMarkers",
  "describe cluster": "DescribeLogDirs DescribeQuorum DescribeUserScramCredentials",
};

test.each(
  Object.entries(APIS_BY_NEEDS).flatMap(([needs, apis]) =>
    apis.split(" ").map((api) => [api, needs]),
  ),
)("%s needs %s", async (name, needs) => {
  const world = await enabled();
  const { api } = HANDLERS.find((each) => each.api.name === name) ?? expect.unreachable();
  const { request, needs: ofPolicy } = CASES[name] ?? expect.unreachable();
  const isServed = async (rules: readonly string[]) => {
    await world.ask(DeleteAcls, { filters: [ALL] });
    await world.create(rules);
    const response = await world.ask(api, request(world), {
      subject: "guest",
      version: api.versions[1],
    });
    return /^List[GT]/.test(name)
      ? /idle|payroll/.test(JSON.stringify(response))
      : errorsIn(response).length === 0;
  };
  for (const right of Object.keys(ofPolicy)) world.rights.add(right);
  for (const need of needs.split(","))
    expect(await isServed([`deny guest ${need}`]), need).toBe(false);
  world.rights.clear();
  expect(await isServed(needs.split(",").map((need) => `allow guest ${need}`))).toBe(true);
});

test("bindings are found by Kafka's filters, and each change is audited", async () => {
  const { ask, create, notices } = await enabled();
  const rules = [
    "allow bob read topic/*",
    "allow bob read topic/a*",
    "deny bob write topic/ab",
    "allow cy all group/ab",
  ];
  const { results } = await create([...rules, "allow CN=bob read topic/a"]);
  expect(results.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0, 0, ERROR.invalidRequest]);
  const names = async (filter: object) =>
    (await ask(DescribeAcls, { ...ALL, ...filter })).resources.map(
      ({ resourceName }) => resourceName,
    );
  expect(await names({ resourceNameFilter: "ab" })).toEqual(["ab", "ab"]);
  expect(
    await names({ resourceNameFilter: "ab", resourceTypeFilter: 2, patternTypeFilter: 2 }),
  ).toEqual(["*", "a", "ab"]);
  expect(await names({ patternTypeFilter: 4 })).toEqual(["a"]);
  expect(
    (
      await ask(DeleteAcls, {
        filters: [
          { ...ALL, permissionType: 2 },
          { ...ALL, operation: 0 },
        ],
      })
    ).filterResults,
  ).toMatchObject([
    { matchingAcls: [{ resourceName: "ab", principal: "User:bob", operation: 4 }] },
    { errorCode: ERROR.invalidRequest },
  ]);
  expect(await names({ principalFilter: "User:bob" })).toEqual(["*", "a"]);
  const audited = notices
    .filter(({ what }) => what === "access-changed")
    .map(({ facts }) => facts["change"]);
  expect(audited.sort()).toEqual(
    [...rules.map((text) => `add rule: ${text}`), "enable", `remove rule: ${rules[2]}`].sort(),
  );
});

test("an administrator changes neither rules nor users", async () => {
  const { ask, create, rights } = await enabled();
  rights.add("* admin");
  await create(["allow guest all cluster"]);
  for (const response of [
    await create(["allow guest all topic/*"], "guest"),
    await ask(DeleteAcls, { filters: [ALL] }, { subject: "guest" }),
    await ask(AlterUserScramCredentials, { deletions: [{ name: "bob" }] }, { subject: "guest" }),
  ])
    expect(errorsIn(response)).toEqual([ERROR.clusterAuthorizationFailed]);
});

test("each user is changed as a whole, or refused with Kafka's code", async () => {
  const { ask } = await enabled();
  const set = (name: string, mechanism = 1, iterations = 5000) => ({
    name,
    mechanism,
    iterations,
    salt: Uint8Array.of(1),
    saltedPassword: new Uint8Array(32),
  });
  const upsertions = [
    set("bob"),
    set("cy"),
    set("cy", 2, 1),
    set("di"),
    set("di"),
    set("ed", 3),
    set("root"),
  ];
  const { results } = await ask(AlterUserScramCredentials, {
    deletions: [set("nobody")],
    upsertions,
  });
  expect(results.map(({ errorCode }) => errorCode)).toEqual([91, 0, 93, 92, 33, 93]);
  const users = async () => (await ask(DescribeUserScramCredentials, { users: null })).results;
  expect(await users()).toMatchObject([
    { user: "ann" },
    { user: "bob", credentialInfos: [{ mechanism: 1, iterations: 5000 }] },
  ]);
  await ask(AlterUserScramCredentials, { deletions: [set("bob")] });
  expect(await users()).toHaveLength(1);
});

test.each([
  [DescribeAcls, ALL],
  [DescribeUserScramCredentials, { users: null }],
] as const)(
  "a member that may have missed `access enable` lists no rights: %#",
  async (api, request) => {
    const { ask, service } = await startWorld();
    vi.spyOn(service.node, "ask").mockResolvedValue({ code: "disk-full" });
    await expect(ask(api, request)).rejects.toThrow(/leader/);
  },
);
