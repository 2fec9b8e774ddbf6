// Objects leave the store when nothing needs them, and not before.

import { expect, test } from "vitest";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { AWAY, Cluster, isUpload, type Member, range } from "./cluster.ts";

const KEEP_MS = 8000;
const DAY_MS = 86_400_000;

function filled(settings = {}, size = 1): Cluster {
  const cluster = new Cluster(size);
  cluster.control({ kind: "settings", changes: { "offload-keep-ms": KEEP_MS } });
  cluster.create("t", settings, 2);
  cluster.put("t", 60);
  cluster.offloadAll("t");
  return cluster;
}

const remove = (cluster: Cluster) =>
  cluster.control({ kind: "topic", change: { kind: "delete", name: "t" } });

test("retention drops old objects, even if a quiet partition has records in them", () => {
  const cluster = filled({ retentionMs: 16_000 });
  cluster.put("t", 1, 1);
  const old = cluster.objects;
  cluster.wait(10_000);
  cluster.put("t", 10);
  expect(cluster.partition("t").startOffset).toBe(0);
  cluster.wait(10_000);
  expect(cluster.offsets("t")).toEqual(range(60, 70));
  expect(cluster.offsets("t", 1)).toEqual([]);
  expect(cluster.read("t")).toMatchObject({
    fault: { code: "offset-out-of-range", startOffset: 60 },
  });
  expect(cluster.objects).toEqual(expect.arrayContaining(old));
  cluster.wait(10_000 + KEEP_MS);
  expect(cluster.partition("t").startOffset).toBe(70);
  expect(cluster.objects).toEqual([]);
  const requests = cluster.operations.length;
  cluster.wait(20_000);
  expect(cluster.operations).toHaveLength(requests);
});

test("a client's trim hides records at once, and frees the objects that it covers", () => {
  const cluster = filled();
  const [first, ...rest] = cluster.objects;
  cluster.trim("t", 30);
  expect(cluster.offsets("t")).toEqual(range(30, 60));
  cluster.until(() => !cluster.objects.includes(first as string));
  expect(cluster.objects).toEqual(rest);
  expect(cluster.offsets("t")).toEqual(range(30, 60));
  cluster.trim("t", 60);
  cluster.until(() => cluster.objects.length === 0);
});

test("an object is dropped if its records were trimmed while its upload waited", () => {
  const cluster = filled();
  cluster.intercept = (_, operation) => (isUpload(operation) ? AWAY : undefined);
  cluster.put("t", 10);
  cluster.until(() => cluster.logged("offload-held"));
  cluster.trim("t", 70);
  cluster.wait(3000);
  const old = cluster.objects;
  cluster.intercept = () => undefined;
  cluster.until(() => cluster.objects.some((name) => !old.includes(name)));
  cluster.until(() => cluster.objects.length === 0);
});

test("a reader that waits for the store hears at once that its records have expired", () => {
  const cluster = filled({ retentionMs: 16_000 });
  let isHung = true;
  cluster.intercept = () => (isHung ? "never" : undefined);
  const answer = cluster.offer(cluster.fetchOf("t", { wait: true }));
  cluster.wait(1);
  isHung = false;
  cluster.until(() => cluster.partition("t").startOffset > 0, 1);
  expect(answer()).toMatchObject({ parts: [{ result: { code: "offset-out-of-range" } }] });
});

test("a trimmed object is dropped even if one read of its directory fails", () => {
  const cluster = filled();
  const [first, ...rest] = cluster.objects;
  let reads = 0;
  cluster.intercept = (_, { kind }) => (kind === "get" && ++reads === 1 ? AWAY : undefined);
  cluster.trim("t", 30);
  cluster.until(() => !cluster.objects.includes(first as string));
  expect(cluster.objects).toEqual(rest);
});

test("a trim past a lost object lets the list go on", () => {
  const cluster = filled();
  cluster.store.objects.delete(cluster.objects[0] as string);
  const [second] = cluster.objects;
  cluster.trim("t", 50);
  cluster.until(() => !cluster.objects.includes(second as string));
  expect(cluster.offsets("t")).toEqual(range(50, 60));
});

test("the objects of a deleted topic stay for the grace, also across an outage and failovers", () => {
  const cluster = filled({}, 3);
  const { objects } = cluster;
  remove(cluster);
  cluster.intercept = () => AWAY;
  cluster.wait(3000);
  const { leader } = cluster;
  cluster.crash(leader);
  cluster.intercept = () => undefined;
  cluster.wait(4000);
  cluster.start(leader);
  expect(cluster.objects).toEqual(objects);
  cluster.until(() => cluster.objects.length === 0);
  expect(cluster.logged("offload-shared")).toBe("");
});

test("names that the log does not list are never deleted", () => {
  const cluster = filled();
  const unlisted = `${cluster.objects[0]}0`;
  cluster.store.objects.set(unlisted, { bytes: freeze(new Uint8Array(9)), writtenMs: 0 });
  remove(cluster);
  cluster.wait(4 * KEEP_MS);
  expect(cluster.objects).toEqual([unlisted]);
});

test.each(["members", "store"])("a leap of the clock of the %s ends no grace", (whose) => {
  const cluster = filled();
  const { objects } = cluster;
  remove(cluster);
  cluster.wait(2500);
  if (whose === "store") cluster.store.aheadMs = DAY_MS / 2;
  else for (const { wall } of cluster.members) wall.step(DAY_MS / 2);
  cluster.wait(4000);
  expect(cluster.objects).toEqual(objects);
});

test("clocks that leap by a year expire no object", () => {
  const cluster = filled({ retentionMs: 30 * DAY_MS });
  for (const { wall } of cluster.members) wall.step(365 * DAY_MS);
  cluster.wait(1000);
  cluster.create("other");
  cluster.wait(5000);
  expect(cluster.offsets("t")).toEqual(range(0, 60));
});

test("a cluster that was started from copies of the disks deletes nothing of the original", () => {
  const original = filled();
  const { objects } = original;
  const copy = new Cluster(1, {}, original);
  original.put("t", 10);
  original.offloadAll("t");
  remove(copy);
  copy.wait(5 * KEEP_MS);
  expect(original.objects).toEqual(expect.arrayContaining(objects));
  expect(original.offsets("t")).toEqual(range(0, 70));
  expect(copy.logged("offload-shared")).toMatch(/copies of these disks/);
});

test.each([1, 3])("a detected copy of %i voters deletes nothing until it adopts", (size) => {
  const original = filled({}, size);
  const { objects } = original;
  for (const member of original.members) original.crash(member);
  const copy = new Cluster(size, { isCopy: true }, original);
  copy.wait(2000);
  for (const member of copy.members) member.options = { isCopy: false };
  copy.restart(copy.members);
  remove(copy);
  copy.wait(10 * KEEP_MS);
  expect(copy.objects).toEqual(objects);
  expect(copy.ask({ kind: "find-unlisted", names: [] })).toMatchObject({
    fault: { code: "change-refused" },
  });
  expect(copy.ask({ kind: "adopt-objects", isCopy: false }).kind).toBe("done");
  copy.until(() => copy.objects.length === 0);
});

test("one moved member does not stop deletions, even if it leads", () => {
  const cluster = filled({}, 3);
  const [moved] = cluster.followers as [Member];
  moved.options = { isCopy: true };
  cluster.restart([moved]);
  cluster.ask({ kind: "transfer-leadership", to: moved.name });
  cluster.until(() => cluster.leader === moved);
  remove(cluster);
  cluster.until(() => cluster.objects.length === 0);
});

test("a copy becomes independent by adopting, and then neither cluster needs the other's objects", () => {
  const original = filled();
  const { objects } = original;
  const copy = new Cluster(1, {}, original);
  const status = () => copy.leader.host.offload();
  const { writer } = status() ?? {};
  expect(status()).toMatchObject({ objects: objects.length, borrowedObjects: 0 });
  expect(copy.ask({ kind: "adopt-objects", isCopy: true }).kind).toBe("done");
  expect(status()).toMatchObject({ borrowedObjects: objects.length, isAdopting: true });
  copy.until(() => status()?.borrowedObjects === 0);
  expect(status()).toMatchObject({ objects: objects.length, isAdopting: false, problem: "" });
  expect(status()?.writer).not.toBe(writer);
  remove(original);
  original.until(() => !original.objects.some((name) => objects.includes(name)));
  expect(copy.offsets("t")).toEqual(range(0, 60));
});

test("live and dead objects, claims and an upload that waits for its comparison are no orphans", () => {
  const cluster = filled();
  const unlisted = (...more: string[]) => {
    const names = [...cluster.store.objects.keys(), ...more];
    return cluster.ask({ kind: "find-unlisted", names });
  };
  cluster.control({ kind: "settings", changes: { "offload-keep-ms": 3_600_000 } });
  cluster.trim("t", 30);
  cluster.until(() => cluster.leader.host.offload()?.expiredObjects);
  const { length } = cluster.objects;
  cluster.intercept = (_, { kind }) =>
    kind === "get" && cluster.objects.length > length ? "never" : undefined;
  cluster.put("t", 10);
  cluster.until(() => cluster.objects.length > length);
  expect(cluster.leader.host.offload()?.waitingBytes).toBeGreaterThan(0);
  expect(unlisted("other")).toMatchObject({ kind: "unlisted", names: ["other"] });
});

test("a copy with a short grace deletes nothing before or after the original's next claim", () => {
  const original = filled();
  original.control({ kind: "settings", changes: { "offload-keep-ms": 160_000 } });
  original.wait(500);
  const { objects } = original;
  const copy = new Cluster(1, {}, original);
  copy.control({ kind: "settings", changes: { "offload-keep-ms": 1000 } });
  remove(copy);
  copy.wait(3000);
  copy.restart(copy.members);
  copy.wait(80_000);
  expect(original.objects).toEqual(objects);
  // Without its original, the copy is a cluster that has moved.
  original.crash(original.leader);
  copy.wait(170_000);
  expect(copy.objects).toEqual([]);
});

test("the claim of a build that names no grace counts for seven days", () => {
  const cluster = filled();
  const { objects, store } = cluster;
  const claim = { bytes: freeze(new Uint8Array(1)), writtenMs: store.nowMs - 7 * DAY_MS + 30_000 };
  store.objects.set(`${cluster.leader.host.offload()?.writer}/claims/0123456789012345-00`, claim);
  remove(cluster);
  cluster.wait(29_000);
  expect(cluster.objects).toEqual(objects);
  cluster.until(() => cluster.objects.length === 0);
});

test("an object and claims that cannot be deleted keep no other object in the store", () => {
  const cluster = filled();
  const [first] = cluster.objects;
  cluster.store.isLocked = (name) => name === first || name.includes("/claims/");
  remove(cluster);
  cluster.until(() => cluster.objects.length === 1);
  cluster.store.isLocked = () => false;
  cluster.until(() => cluster.leader.host.offload()?.expiredObjects === 0);
  expect(cluster.objects).toEqual([]);
});

test("a trim past several lost objects frees them", () => {
  const cluster = filled();
  for (const name of cluster.objects) cluster.store.objects.delete(name);
  cluster.put("t", 10);
  cluster.offloadAll("t");
  cluster.trim("t", 60);
  cluster.until(() => cluster.leader.host.offload()?.objects === 1);
  expect(cluster.offsets("t")).toEqual(range(60, 70));
});

test("objects expire and uploads go on although all objects are archived", () => {
  const cluster = filled({ retentionMs: 40_000 });
  cluster.wait(30_000);
  cluster.put("t", 10);
  cluster.offloadAll("t");
  const archived = cluster.objects;
  cluster.intercept = (_, each) =>
    each.kind === "get" && archived.includes(each.name) ? AWAY : undefined;
  cluster.until(() => cluster.leader.host.offload()?.objects === 2);
  cluster.put("t", 10);
  cluster.offloadAll("t");
  archived.pop();
  cluster.until(() => cluster.partition("t").startOffset === 60);
  expect(cluster.offsets("t")).toEqual(range(60, 80));
});

test("the copy of a backup keeps local and offloaded records beyond their retention", () => {
  const cluster = new Cluster(1, { ignoresRetention: true });
  cluster.create("t", { retentionMs: 16_000 });
  cluster.put("t", 60);
  cluster.offloadAll("t");
  cluster.put("t", 10);
  cluster.wait(60_000);
  expect(cluster.offsets("t")).toEqual(range(0, 70));
});
