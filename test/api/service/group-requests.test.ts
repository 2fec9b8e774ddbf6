// Rights, offsets and lag of consumer groups, with a real node behind the service.

import { expect, onTestFinished, test } from "vitest";
import type { TopicPartition } from "../../../src/api/proto/generated/messages.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import type { GroupAssignment } from "../../../src/api/service/requests/groups.ts";
import { connect } from "../../../src/client/client.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { startCluster } from "../../../src/testing/test-cluster.ts";
import { loneService } from "./lone-service.ts";

const [root, clerk] = [new Caller("root"), new Caller("clerk")];
const ME = { group: "g", member: "m", instance: "" };
const byId = (id: number) => ({ id, topic: "", partition: 0 });
const refusal = (code: string) => ({ code });

/** "open" has the partitions 1 and 2, "wages" 3 and 4. */
async function start() {
  const { service, host, run } = loneService(["group/g", "topic/open"]);
  const { groups, topics } = service;
  for (const name of ["open", "wages"])
    await run(topics.create(root, { name, partitions: 2, settings: {} }));
  const commit = (caller: Caller, places: readonly TopicPartition[], offset = 0, group = "g") => {
    const offsets = places.map((partition) => ({ partition, offset, metadata: "" }));
    return run(
      groups.commit(caller, { group, member: "", generation: 0, offsets, forwardOnly: false }),
    );
  };
  const beat = (caller: Caller, { generation, version }: GroupAssignment) =>
    run(
      groups.heartbeat(caller, {
        ...ME,
        generation,
        version,
        released: [],
        waitMs: 1000,
        worker: null,
      }),
    ) as Promise<GroupAssignment>;
  const join = async (...wanted: string[]) => {
    const terms = { ...ME, topics: wanted, sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 1000 };
    return beat(root, (await run(groups.join(root, terms))) as GroupAssignment);
  };
  const list = (caller: Caller, from: string | null = null, fromPartition: number | null = null) =>
    run(
      groups.list(caller, {
        name: "",
        consistency: "local",
        from,
        fromPartition,
        withProgress: true,
      }),
    );
  return { service, host, run, commit, beat, join, list };
}

test("an offset must lie in a partition that exists", async () => {
  const { commit, list } = await start();
  expect(await commit(root, [byId(1)], 1)).toMatchObject(refusal("offset-out-of-range"));
  expect(await commit(root, [byId(1), byId(99)])).toMatchObject(refusal("unknown-partition"));
  expect(await commit(root, [{ id: 0, topic: "opne", partition: 0 }])).toMatchObject(
    refusal("unknown-topic"),
  );
  expect(await list(root)).toMatchObject({ groups: [] });
});

test("a group gives no access to a topic, and does not reveal its name", async () => {
  const { service, run, commit, beat, join, list } = await start();
  expect(await commit(clerk, [byId(1)])).toEqual({ kind: "done" });
  await commit(root, [byId(3)]);
  const refused = [
    await commit(clerk, [byId(3)], 5),
    await commit(clerk, [byId(0)]),
    await run(service.groups.delete(clerk, "g")),
    await beat(clerk, await join("open", "wages")),
  ];
  expect(refused).toMatchObject(refused.map(() => refusal("permission-denied")));
  const listed = await list(clerk);
  expect(listed).toMatchObject({ groups: [{ topics: ["open"], offsets: [{ id: 1 }] }] });
  expect(JSON.stringify([refused, listed])).not.toContain("wages");
});

test("lag counts a topic in which the last member has committed nothing", async () => {
  const { service, host, run, join } = await start();
  await join("default");
  await run(service.groups.leave(root, { ...ME, worker: null }));
  await run(service.logV1.produce(root, Uint8Array.of(1)));
  expect(host.topicMetrics().groups).toEqual([
    { name: "g", members: 0, behind: new Map([["default", 1]]) },
  ]);
});

test("a member stays when one of its topics is deleted", async () => {
  const { service, run, join, beat } = await start();
  let last = await join("open", "wages");
  await run(service.topics.delete(root, "wages"));
  for (let beats = 0; beats < 6; beats++) last = await beat(root, last);
  expect(last).toMatchObject({ since: 1, partitions: [{ id: 1 }, { id: 2 }] });
});

test("a long list comes in pages", async () => {
  const { service, run, commit, list } = await start();
  await run(service.topics.create(root, { name: "wide", partitions: 1000, settings: {} }));
  const places = Array.from({ length: 1000 }, (_, at) => byId(5 + at));
  for (const name of "abcdefghijkl") await commit(root, places, 0, name);
  const page = async (from: string | null) => {
    const answer = await list(root, from);
    return isFault(answer) ? [] : [answer.groups.map(({ name }) => name).join(""), answer.next];
  };
  const [first, next = ""] = await page("");
  expect([first, await page(next), await page(null)]).toEqual([
    "abcdefghij",
    ["kl", ""],
    ["abcdefghijkl", ""],
  ]);
});

test("a page ends within a large group, if the client allows that and may see the group", async () => {
  const { service, run, commit, list } = await start();
  for (let nth = 0; nth < 12; nth++) {
    await run(service.topics.create(root, { name: `t${nth}`, partitions: 1000, settings: {} }));
    const places = Array.from({ length: 1000 }, (_, at) => byId(5 + 1000 * nth + at));
    await commit(root, places.reverse(), 0, "big");
  }
  await commit(root, [byId(1)]);
  const page = async (...words: Parameters<typeof list>) => {
    const answer = await list(...words);
    if (isFault(answer)) return expect.unreachable(answer.code);
    const groups = answer.groups.map(
      ({ name, offsets }) => `${name} ${offsets[0]?.id}+${offsets.length}`,
    );
    return [groups, answer.next, answer.nextPartition];
  };
  expect(await page(root, "", 0)).toEqual([["big 5+10000"], "big", 10_005]);
  expect(await page(root, "big", 10_005)).toEqual([["big 10005+2000", "g 1+1"], "", 0]);
  expect((await page(root, ""))[0]).toEqual(["big 5+12000"]);
  expect(await page(clerk, "", 0)).toEqual([["g 1+1"], "", 0]);
});

test("a member that is behind does not say that a cursor is missing", async () => {
  const cluster = await startCluster({ nodes: 3, electionTimeoutMs: 500 });
  onTestFinished(() => cluster.stop());
  const leader = await cluster.leader();
  const client = connect({ addresses: cluster.addresses, attemptTimeoutMs: 300 });
  onTestFinished(() => client.close());
  await client.checkTail();
  cluster.isolate(cluster.names.find((name) => name !== leader) as string);
  await client.commitCursor("c", 0);
  // Local reads go to the followers in turn.
  for (let reads = 0; reads < 4; reads++) {
    expect(await client.fetchCursor("c", { consistency: "local" })).toMatchObject({ offset: 0 });
  }
}, 30_000);

test("a worker's error needs the right to read its topic", async () => {
  const { service, run, join, list } = await start();
  const { generation, version } = await join("open", "wages");
  const report = async (state: string, errorTopic: string) => {
    const worker = { state, error: `card 4111 ${"x".repeat(5000)}`, errorTopic };
    const beat = { ...ME, generation, version, released: [], waitMs: 0, worker };
    expect(await run(service.groups.heartbeat(root, beat))).toMatchObject({ kind: "membership" });
    return JSON.stringify(await list(clerk));
  };
  expect(await report("outage", "open")).toMatch(/"card 4111 x{290}"/);
  expect(await report("outage", "wages")).not.toMatch(/4111|wages/);
  expect(JSON.stringify(await list(root))).toContain("4111");
  expect(await report("of a later release", "open")).toContain('"state":"outage"');
});
