// A topic that a restore has not filled yet, as programs, operators and other runs see it.

import { expect, test } from "vitest";
import { checkTailCall, readBatchCall } from "../../src/client/calls.ts";
import { helpersOf } from "../../src/client/groups/group-helpers.ts";
import { RESTORE_MARK } from "../../src/core/entries/topics.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();
const name = "prices";

async function start() {
  await servers.start("n1");
  const client = servers.client();
  const begin = async (value: string, settings = {}) => {
    const { topics } = helpersOf(servers.client()).client;
    const run = await topics.beginRestore(name, { partitions: 1, settings }, "prices --until 1h");
    await run.append(0, [{ key: "fig", value }]);
    return run;
  };
  const read = () => Array.fromAsync(client.topic(name).read(), (record) => record.text());
  return { client, begin, read };
}

test("every use is refused with the reason, until the restore finishes", async () => {
  const { client, begin, read } = await start();
  const run = await begin("1");
  const { call } = helpersOf(client).client;
  const [topic, place] = [client.topic(name), { name, partition: 0 }];
  const uses = [
    read,
    () => client.describeTopic(name),
    () => topic.append([{ value: "x" }]),
    () => topic.trim(1),
    () => client.configureTopic(name, { settings: { [RESTORE_MARK]: null } }),
    // As other gRPC clients, which do not describe the topic first.
    () => call(checkTailCall(undefined, place)),
    () => call(readBatchCall({ kind: "earliest" }, "local", undefined, place)),
  ];
  const message = expect.stringContaining("until its restore has finished");
  for (const use of uses)
    expect(await errorOf(use())).toMatchObject({ code: "unknown-topic", message });
  for (const ifMissing of [true, false]) {
    const refusal = await errorOf(client.createTopic(name, { ifMissing }));
    expect(refusal).toMatchObject({ code: "change-refused", message });
  }
  expect(await client.listTopics()).toMatchObject([{ name: "default" }]);

  await run.finish({ cleanup: "compact" });
  expect(await read()).toEqual(["1"]);
  const { settings } = await client.describeTopic(name);
  expect([settings.cleanup, RESTORE_MARK in settings]).toEqual(["compact", false]);
  const hiding = client.configureTopic(name, { settings: { [RESTORE_MARK]: "x" } });
  expect((await errorOf(hiding)).code).toBe("malformed");
});

test("an operator can list and delete it", async () => {
  const { client, begin } = await start();
  const run = await begin("1");
  const [, listed] = await client.listTopics({ unfinished: true });
  expect(listed).toMatchObject({ name, settings: { [RESTORE_MARK]: "prices --until 1h" } });
  await client.deleteTopic(name);
  await client.createTopic(name);
  expect((await errorOf(run.finish({}))).code).toBe("topic-deleted");
});

test("a later run replaces an unfinished topic, but never a whole one", async () => {
  const { begin, read } = await start();
  const [first, second] = [await begin("1"), await begin("2")];
  expect((await errorOf(first.append(0, [{ value: "late" }]))).code).toBe("topic-deleted");
  expect((await errorOf(first.finish({}))).code).toBe("topic-deleted");
  await second.finish({});
  expect((await errorOf(begin("3"))).code).toBe("topic-exists");
  expect(await read()).toEqual(["2"]);
});
