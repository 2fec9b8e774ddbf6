// Members whose store, path or keys do not fit the objects in the log.

import { expect, test } from "vitest";
import type { StoreSettings } from "../../../sim/world/sim-store.ts";
import { AWAY, Cluster, isUpload, type Member, range } from "./cluster.ts";

const RIGHT = { keyIds: ["k"] };
const MISTAKES: [StoreSettings, string][] = [
  [{ ...RIGHT, path: "typo" }, "missing-objects"],
  [{ keyIds: ["new"] }, "missing-key"],
  [{ keyIds: [] }, "missing-key"],
];

function encrypting(size: number): Cluster {
  const cluster = new Cluster(size);
  cluster.restart(cluster.members, RIGHT);
  cluster.create("t");
  offloadMore(cluster);
  return cluster;
}

function offloadMore(cluster: Cluster): void {
  cluster.put("t", 10);
  cluster.offloadAll("t");
}

const faultsOf = ({ members }: Cluster) => members.map(({ host }) => host.offload()?.storeFault);

test.each(MISTAKES)("a single node with %j uploads nothing", (settings, fault) => {
  const cluster = encrypting(1);
  cluster.operations.length = 0;
  cluster.restart(cluster.members, settings);
  cluster.put("t", 10);
  cluster.wait(5000);
  expect(faultsOf(cluster)).toEqual([fault]);
  expect(cluster.operations.filter(isUpload)).toEqual([]);
  cluster.restart(cluster.members, RIGHT);
  cluster.offloadAll("t");
  expect(cluster.offsets("t")).toEqual(range(0, 20));
});

test.each(MISTAKES)("an idle follower with %j reports it, and uploads go on", (settings, fault) => {
  const cluster = encrypting(3);
  const follower = cluster.followers[0] as Member;
  cluster.restart([follower], settings);
  const problem = cluster.logged("offload-store-wrong");
  expect(follower.host.offload()).toMatchObject({ storeFault: fault, problem });
  for (const _ of range(0, 2)) offloadMore(cluster);
  const named = cluster.notices.filter(({ what }) => what === "object-unconfirmed");
  expect(named.map(({ facts }) => facts.member)).toEqual([follower.name]);
});

test("an outage is no member's fault", () => {
  const cluster = encrypting(3);
  cluster.intercept = () => AWAY;
  cluster.restart(cluster.members, RIGHT);
  expect(faultsOf(cluster)).toEqual([null, null, null]);
  expect(cluster.followers[0]?.host.offload()?.problem).toMatch(/it is away/);
});

test.each(["voters", "learners"])("a leader without the key of its %s uploads nothing", (role) => {
  const cluster = new Cluster();
  for (const follower of cluster.followers) cluster.restart([follower], RIGHT);
  const { leader } = cluster;
  for (const { name } of role === "learners" ? cluster.followers : []) {
    const change = { kind: "demote", name };
    expect(cluster.ask({ kind: "change-membership", change }).kind).not.toBe("fault");
  }
  cluster.intercept = (by, operation) =>
    void expect(by === leader && isUpload(operation)).toBe(false);
  cluster.create("t");
  cluster.put("t", 10);
  cluster.wait(4000);
  expect(cluster.logged("offload-store-wrong")).toMatch(/has no offload-key-file/);
});

test.each(["is removed", "gives up its key"])("a learner that has refused plaintext %s", (then) => {
  const cluster = new Cluster();
  const { leader, followers } = cluster;
  const keyed = followers.slice(0, 1);
  const change = (kind: string, members: typeof followers) => {
    for (const { name } of members)
      expect(cluster.ask({ kind: "change-membership", change: { kind, name } }).kind).not.toBe(
        "fault",
      );
  };
  cluster.restart(keyed, RIGHT);
  change("demote", followers);
  cluster.create("t");
  cluster.put("t", 10);
  cluster.wait(4000);
  if (then === "is removed") {
    change("remove", keyed);
    cluster.wait(60_000);
    expect(leader.host?.offload()).toMatchObject({ objects: 0, storeFault: "missing-key" });
    expect(leader.host?.offload()?.problem).toMatch(/had a key|no offload-key-file/);
  }
  cluster.restart(then === "is removed" ? [leader] : keyed, { keyIds: [] });
  cluster.wait(60_000);
  expect(leader.host?.offload()?.objects).toBeGreaterThan(0);
});

test("a wrong key is still reported when the last object that needs the right one has expired", () => {
  const cluster = encrypting(3);
  cluster.restart(cluster.members, { keyIds: ["new"] });
  cluster.wait(2000);
  cluster.trim("t", 10);
  cluster.wait(20_000);
  expect(cluster.leader.host?.offload()).toMatchObject({ objects: 0, storeFault: "missing-key" });
});

test("a cluster stops encrypting when its key files begin with `none`", () => {
  const cluster = new Cluster(3);
  cluster.control({ kind: "settings", changes: { "offload-keep-ms": 1000 } });
  cluster.restart(cluster.members, RIGHT);
  cluster.create("t");
  offloadMore(cluster);
  cluster.restart(cluster.members, { keyIds: ["", "k"] });
  offloadMore(cluster);
  expect(cluster.offsets("t")).toEqual(range(0, 20));
  cluster.trim("t", 10);
  cluster.until(() => cluster.leader.host?.offload()?.keyIds.length === 0);
  cluster.restart(cluster.members);
  offloadMore(cluster);
  expect(cluster.offsets("t")).toEqual(range(10, 30));
  expect(cluster.logged("offload-store-wrong")).toBe("");
});

test("the right store is reported when it has lost all objects, and takes new ones", () => {
  const cluster = encrypting(1);
  for (const name of cluster.objects) cluster.store.objects.delete(name);
  cluster.wait(61_000);
  expect(faultsOf(cluster)).toEqual(["missing-objects"]);
  offloadMore(cluster);
  expect(cluster.read("t", { from: 10 }).kind).toBe("fetched");
});

test("a leader with a wrong path does not forget dead objects", () => {
  const cluster = new Cluster(1);
  cluster.control({ kind: "settings", changes: { "offload-keep-ms": 1000 } });
  cluster.create("t");
  offloadMore(cluster);
  cluster.control({ kind: "topic", change: { kind: "delete", name: "t" } });
  cluster.restart(cluster.members, { path: "typo" });
  cluster.wait(20_000);
  expect(cluster.logged("offload-held")).toMatch(/check offload-to/);
  cluster.restart(cluster.members);
  cluster.until(() => cluster.objects.length === 0);
});

test("a leader without a store holds appends back at the limit of the backlog", () => {
  const cluster = encrypting(1);
  cluster.control({ kind: "settings", changes: { "offload-backlog-bytes": 1024 } });
  cluster.leader.options = { offloadTo: undefined };
  cluster.restart(cluster.members);
  cluster.put("t", 10);
  cluster.until(() => cluster.leader.host.offload()?.isRefusing);
  expect(faultsOf(cluster)).toEqual(["no-store"]);
});
