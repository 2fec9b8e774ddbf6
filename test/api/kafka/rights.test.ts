// Every handler, in every version, without each of the rights that it needs.

import { expect, test, vi } from "vitest";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  AlterConfigs,
  IncrementalAlterConfigs,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { NEW_TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { Disconnected } from "./direct-client.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { errorsIn } from "./raw-client.ts";

const APIS = HANDLERS.map(({ api }) => api);

test("every handler has a case", () => {
  expect(Object.keys(CASES).sort()).toEqual(APIS.map(({ name }) => name).sort());
});

test.each(APIS)("$name needs each of its rights, and no other", async (api) => {
  const { needs, request, errorCode } = CASES[api.name] ?? expect.unreachable();
  const world = await startWorld();
  const offer = vi.spyOn(world.host, "offer");
  const ask = (rights: readonly string[], version = api.versions[1]) => {
    world.rights.clear();
    for (const right of rights) world.rights.add(right);
    return world.ask(api, request(world), { version, subject: "guest" });
  };
  const hidden: string[] = [];
  for (const [missing, denial] of Object.entries(needs)) {
    const others = Object.keys(needs).filter((right) => right !== missing);
    const name = /\/(\w+)/.exec(missing)?.[1] ?? missing;
    if (denial === "hidden") hidden.push(name);
    for (let version = api.versions[0]; version <= api.versions[1]; version++) {
      const response = await ask(others, version);
      // These versions have no field for the code. Clients take their empty list for a denial.
      const isMute = api.name === "DescribeLogDirs" && version < 3;
      if (isMute && denial !== "hidden") expect(response).toMatchObject({ results: [] });
      expect(errorsIn(response), `v${version} without ${missing}`).toEqual(
        denial === "hidden" || isMute ? [] : [denial],
      );
      if (denial === "hidden") expect(JSON.stringify(response)).not.toContain(`"${name}"`);
    }
  }
  const changes = offer.mock.calls.filter(
    ([{ kind }]) => kind === "append" || kind === "group-member",
  );
  expect(changes).toEqual([]);
  const response = await ask(Object.keys(needs));
  expect(errorsIn(response)).toEqual(errorCode === undefined ? [] : [errorCode]);
  for (const name of hidden) expect(JSON.stringify(response)).toContain(`"${name}"`);
});

test("a denied topic does not stop the others of a request, and closes a connection with acks=0", async () => {
  const world = await startWorld();
  world.rights.add("topic/wages produce");
  const own = CASES["Produce"]?.request(world) as { topicData: object[] };
  const topicData = [{ name: "secret", partitionData: [{}] }, ...own.topicData];
  const ask = (acks: number) => world.ask(Produce, { acks, topicData }, { subject: "guest" });
  expect((await ask(1)).responses).toMatchObject([
    { name: "wages", partitionResponses: [{ errorCode: ERROR.none, baseOffset: 1 }] },
    {
      name: "secret",
      partitionResponses: [{ errorCode: ERROR.topicAuthorizationFailed, baseOffset: -1 }],
    },
  ]);
  await expect(ask(0)).rejects.toThrow(Disconnected);
});

test.each([AlterConfigs, IncrementalAlterConfigs])(
  "$name of the brokers is audited",
  async (api) => {
    const { ask, notices } = await startWorld();
    notices.length = 0;
    const configs = [{ name: "log.retention.ms", value: "60000" }];
    await ask(api, { resources: [{ resourceType: 4, resourceName: "", configs }] });
    expect(notices).toMatchObject([{ what: "admin-act", facts: { subject: "root", object: "*" } }]);
  },
);

test.each([
  ["wages", "topic/wages produce", []],
  ["wages", "topic/other produce", ["denied"]],
  ["other", "topic/other produce", ["denied"]],
])("creating %s with only %s is refused, and logs %j", async (name, right, logged) => {
  const { service, run, rights, notices } = await startWorld();
  notices.length = 0;
  rights.add(right);
  const change = { kind: "create", name, partitions: 1, settings: NEW_TOPIC_SETTINGS } as const;
  const result = await run(service.topics.change(new Caller("guest"), change));
  expect(result).toMatchObject({ code: "permission-denied", action: "admin" });
  expect(notices.map(({ what }) => what)).toEqual(logged);
});
