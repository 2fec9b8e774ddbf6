// What leaves the tables of the state, on one node in virtual time.

import { expect, test } from "vitest";
import type { Offset, PartitionId } from "../../../../src/core/base/ids.ts";
import type { SettingChanges } from "../../../../src/core/entries/cluster-settings.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Control, Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf, TRANSIENT_EPOCH_MIN } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import { runAlone } from "../lone-node.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const KAFKA = 2 ** 52;

function clusterWith(changes: SettingChanges) {
  const node = runAlone({});
  let { host } = node;
  const send = (draft: Draft, more = {}) => {
    const answer = node.ask({ kind: "append", draft, expectedEndOffset: null, ...more });
    if (answer.kind === "fault") return answer.fault.code;
    return answer.kind === "appended" && answer.duplicate ? "duplicate" : "ok";
  };
  const control = (entry: Control) => send(controlDraft(entry, node.wall.now));
  const produce = (producerId: number, epoch = 0, id: string | null = null) => {
    const draft = draftOf([{ value: Uint8Array.of(1) }], node.wall.now, {
      producerId,
      epoch,
      sequence: 0,
    });
    const topic = { name: "t", partition: 0 };
    if (id === null) return send(draft, { topic });
    return send(
      { ...draft, transaction: "records" },
      { topic, transaction: { id, isImplicit: true } },
    );
  };
  const init = (id: string, newProducerId: number) =>
    control({
      kind: "transaction",
      change: { kind: "init", id, by: null, timeoutMs: 15 * MINUTE, newProducerId },
    });
  const commit = (group: string, count = 1) => {
    const offset = { partition: 1 as PartitionId, offset: 0 as Offset, metadata: "" };
    return control({
      kind: "group",
      change: { kind: "commit", group, by: null, offsets: count > 0 ? [offset] : [] },
    });
  };
  const names = () => {
    const [groups, ids] = [
      node.ask({ kind: "read-groups", names: null }),
      node.ask({ kind: "read-transactions", ids: null }),
    ];
    return [
      ...(groups.kind === "groups" ? groups.groups.map(({ name }) => name) : []),
      ...(ids.kind === "transactions" ? ids.transactions.map(({ id }) => id).sort() : []),
    ];
  };
  const usage = (name: string) => host.limits().find((limit) => limit.name === name);
  /** Restarts the node with its clock so far ahead. */
  const restart = (laterMs = 0) => {
    node.wall.step(laterMs);
    host = node.restart();
    node.wait(2000);
  };
  control({
    kind: "topic",
    change: { kind: "create", name: "t", partitions: 1, settings: TOPIC_SETTINGS },
  });
  expect(control({ kind: "settings", changes })).toBe("ok");
  return { ...node, control, produce, init, commit, names, usage, restart };
}

test("a full table forgets the longest idle producer, and one with a chosen id last", () => {
  const { produce, wait, restart, usage } = clusterWith({
    "producers-max": 3,
    "idle-grace-ms": 1000,
  });
  expect([produce(42), produce(KAFKA + 2), produce(KAFKA + 1)]).toEqual(["ok", "ok", "ok"]);
  expect(produce(KAFKA + 3)).toBe("overloaded");
  wait(20_000);
  restart();
  expect(usage("producers")).toMatchObject({ size: 3, inUse: 0, max: 3 });
  expect([produce(KAFKA + 3), produce(KAFKA + 1), produce(42)]).toEqual([
    "ok",
    "duplicate",
    "duplicate",
  ]);
  expect([produce(KAFKA + 4), produce(42)]).toEqual(["ok", "duplicate"]);
  expect([produce(KAFKA + 5), produce(KAFKA + 6)]).toEqual(["ok", "overloaded"]);
});

test("producers expire in a silent cluster, but not with a chosen id or an open transaction", () => {
  const node = clusterWith({ "producer-expiry-ms": MINUTE, "idle-grace-ms": 5000 });
  node.init("open", 7);
  const all = [node.produce(42), node.produce(KAFKA), node.produce(9, TRANSIENT_EPOCH_MIN)];
  expect([...all, node.produce(7, 0, "open")]).toEqual(["ok", "ok", "ok", "ok"]);
  node.wait(50_000);
  expect(node.usage("producers")?.size).toBe(4);
  node.wait(20_000);
  expect(node.usage("producers")?.size).toBe(2);
  node.init("open", 8);
  node.restart();
  node.wait(5000);
  expect([node.usage("producers")?.size, node.produce(42)]).toEqual([1, "duplicate"]);
  node.control({ kind: "topic", change: { kind: "delete", name: "t" } });
  node.wait(5000);
  expect(node.usage("producers")?.size).toBe(0);
});

test("the longest idle transactional id goes first, and none that is open", () => {
  const { init, produce, wait, names } = clusterWith({ "transactional-ids-max": 3 });
  for (const [nth, id] of ["open", "service", "job-1"].entries()) init(id, nth + 1);
  produce(1, 0, "open");
  init("service", 9);
  expect(init("job-2", 4)).toBe("overloaded");
  wait(6 * MINUTE);
  expect(init("job-2", 4)).toBe("ok");
  expect(names()).toEqual(["job-2", "open", "service"]);
});

test("an empty group makes room at once and goes in minutes, but offsets never make room", () => {
  const { commit, wait, names, notices } = clusterWith({ "groups-max": 3 });
  for (const group of ["billing", "viewer-1", "viewer-2"])
    commit(group, Number(group === "billing"));
  expect([commit("audit"), names()]).toEqual(["ok", ["audit", "billing", "viewer-2"]]);
  wait(10 * MINUTE);
  expect(names()).toEqual(["audit", "billing"]);
  expect([commit("search"), commit("late")]).toEqual(["ok", "overloaded"]);
  wait(HOUR);
  expect(
    notices.filter(({ what }) => what === "limit-near").map(({ facts }) => facts),
  ).toMatchObject([
    { limit: "groups", size: 3, inUse: 1, largest: "viewer-* (67%), billing (33%)" },
    { limit: "groups", size: 3, inUse: 3, remedy: expect.stringContaining("groups-max") },
  ]);
});

test("offsets and ids survive leaps and restarts, and expire after their real time", () => {
  const node = clusterWith({
    "offsets-expiry-ms": 8 * HOUR,
    "transactional-id-expiry-ms": 8 * HOUR,
  });
  node.commit("billing");
  node.init("invoices", 1);
  node.produce(KAFKA);
  for (const laterMs of [400 * DAY, 10 * HOUR, 0]) {
    node.restart(laterMs);
    node.produce(42);
    node.control({ kind: "fence", token: "" });
    node.wait(MINUTE);
  }
  expect(node.usage("producers")?.size).toBe(1);
  // Each leap has counted as one hour.
  node.wait(5.8 * HOUR);
  expect(node.names()).toEqual(["billing", "invoices"]);
  node.wait(0.3 * HOUR);
  expect(node.names()).toEqual([]);
});

test.each(["groups-max", "group-offsets-max"] as const)(
  "by default, old offsets go only when %s needs room, and an event names their group",
  (limit) => {
    const node = clusterWith({ [limit]: 3 });
    for (const group of ["first", "monthly"]) node.commit(group);
    rest(node, 30 * 24);
    node.commit("daily");
    expect(node.names()).toEqual(["daily", "first", "monthly"]);
    expect(node.commit("new")).toBe("ok");
    expect(node.names()).toEqual(["daily", "monthly", "new"]);
    expect([node.commit("newer"), node.commit("newest")]).toEqual(["ok", "overloaded"]);
    const events = node.notices.filter(({ what }) => what === "offsets-expired");
    expect(events.map(({ facts }) => facts)).toEqual([{ groups: "first" }, { groups: "monthly" }]);
  },
);

test("groups without offsets make room before a resting one, which then costs no more entries", () => {
  const node = clusterWith({ "groups-max": 2 });
  node.commit("monthly");
  rest(node, 8 * 24);
  for (const name of ["random-1", "random-2", "random-3"]) expect(node.commit(name, 0)).toBe("ok");
  node.wait(10 * MINUTE);
  const { lastIndex } = node.host.status();
  node.wait(HOUR);
  expect([node.names(), node.host.status().lastIndex]).toEqual([["monthly"], lastIndex]);
});

/** Lets idle hours pass without waiting for them. */
function rest(node: ReturnType<typeof clusterWith>, hours: number): void {
  for (let hour = 0; hour < hours; hour++) {
    node.wall.step(HOUR);
    node.control({ kind: "fence", token: "" });
  }
  node.wait(MINUTE);
}
