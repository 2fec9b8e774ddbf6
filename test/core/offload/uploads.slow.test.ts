// Schedules in which a simpler upload would lose records or stall.

import { expect, test } from "vitest";
import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { millis } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { bodyOf } from "../../../src/core/entries/entry.ts";
import { CLUSTER_DEFAULT } from "../../../src/core/entries/topics.ts";
import { ObjectBuilder } from "../../../src/core/offload/object-builder.ts";
import type { StoreOperation } from "../../../src/core/ports/object-store.ts";
import { AWAY, Cluster, isUpload, type Member, range } from "./cluster.ts";

const bytesOn = ({ disk }: Member) =>
  [...disk.readImage()].reduce(
    (sum, [name, { length }]) => sum + (name === "reserve" ? 0 : length),
    0,
  );

test.each([1, 3])("old records leave %i disks, and every member still serves them", (size) => {
  const cluster = new Cluster(size);
  cluster.create("t", {}, 2);
  for (let round = 0; round < 10; round++) for (const nth of [0, 1]) cluster.put("t", 30, nth);
  for (const nth of [0, 1]) cluster.offloadAll("t", nth);
  cluster.wait(5000);
  for (const member of cluster.members) {
    expect(bytesOn(member)).toBeLessThan(100_000);
    for (const nth of [0, 1]) expect(cluster.offsets("t", nth, member)).toEqual(range(0, 300));
  }
  expect(cluster.logged("offload-held")).toBe("");
});

test("a limit on the local size keeps the newest records local", () => {
  const cluster = new Cluster(1);
  cluster.create("t", { localRetentionMs: 1e9, localRetentionBytes: 20_000 });
  cluster.put("t", 300);
  cluster.wait(3000);
  expect(cluster.partition("t").localStart).toBeGreaterThan(180);
  expect(cluster.partition("t").localStart).toBeLessThan(262);
  expect(cluster.offsets("t")).toEqual(range(0, 300));
});

test("a topic with little data costs no request", () => {
  const cluster = new Cluster(1, { logSizes: {} });
  cluster.create("t");
  cluster.put("t", 20);
  cluster.wait(5000);
  expect(cluster.operations).toEqual([]);
});

test("full members that drop files for a local trim which is then lost keep the history", () => {
  const cluster = new Cluster();
  cluster.create("t");
  cluster.put("t", 100);
  cluster.offloadAll("t");
  const { leader, followers } = cluster;
  // The store is away until all the new records are due, and one object takes them.
  cluster.intercept = (_, operation) => (isUpload(operation) ? AWAY : undefined);
  cluster.put("t", 100);
  cluster.wait(3000);
  for (const { disk } of followers) disk.fill(0, 0);
  cluster.intercept = () => undefined;
  cluster.until(() => cluster.partition("t", 0, leader).localStart > 130, 1);
  cluster.crash(leader);
  cluster.wait(2000);
  for (const { disk } of followers) disk.free();
  cluster.start(leader);
  cluster.offloadAll("t");
  cluster.wait(2000);
  for (const member of cluster.members)
    expect(cluster.offsets("t", 0, member)).toEqual(range(0, 200));
});

test.each(range(0, 8))(
  "a leader that is cut off %i steps into an upload loses nothing",
  (steps) => {
    const cluster = new Cluster();
    cluster.create("t");
    cluster.put("t", 20);
    const { leader } = cluster;
    cluster.until(() => cluster.objects.length > 0, 1);
    cluster.wait(4 * steps);
    leader.isCutOff = true;
    cluster.wait(2000);
    leader.isCutOff = false;
    cluster.offloadAll("t");
    cluster.wait(2000);
    for (const member of cluster.members)
      expect(cluster.offsets("t", 0, member)).toEqual(range(0, 20));
  },
);

test("no local copy goes before its object is committed", () => {
  const cluster = new Cluster();
  cluster.create("t");
  cluster.put("t", 20);
  const { leader, followers } = cluster;
  cluster.until(() => cluster.objects.length > 0, 1);
  const before = leader.host.status().lastIndex;
  const releases = followers.map(({ disk }) => disk.stall());
  cluster.wait(200);
  expect(leader.host.status()).toMatchObject({ commitIndex: before, lastIndex: before + 1 });
  for (const release of releases) release();
  cluster.offloadAll("t");
});

test("a write that timed out and arrives late replaces nothing, and leaves no orphan", () => {
  const cluster = new Cluster();
  const late: StoreOperation[] = [];
  cluster.intercept = (_, operation) =>
    isUpload(operation) && late.push(operation) <= 2 ? AWAY : undefined;
  cluster.create("t");
  cluster.put("t", 10);
  cluster.until(() => late.length > 0);
  cluster.put("t", 10);
  cluster.offloadAll("t");
  const before = cluster.objects;
  for (const operation of late.slice(0, 2)) cluster.store.perform(operation);
  expect(cluster.objects).toEqual(before);
  expect(cluster.offsets("t")).toEqual(range(0, 20));
});

test("a leader with a bucket of its own trims nothing, and uploads only once", () => {
  const cluster = new Cluster();
  const { leader } = cluster;
  cluster.intercept = (by, { kind }) =>
    by !== leader && kind === "get"
      ? { kind: "failed", reason: "missing", what: "404" }
      : undefined;
  cluster.create("t");
  cluster.put("t", 10);
  cluster.wait(10_000);
  expect(cluster.partition("t").localStart).toBe(0);
  expect(cluster.logged("offload-held")).toMatch(/cannot confirm an object.*it is missing/);
  cluster.intercept = () => undefined;
  cluster.offloadAll("t");
  expect(cluster.operations.filter(isUpload)).toHaveLength(1);
});

test("another voter compares an object if the disk of the first one hangs", () => {
  const cluster = new Cluster(3, { cacheBytesMax: 0 });
  cluster.create("t");
  cluster.intercept = (by, { kind }) => {
    if (kind !== "get" || by.host.status().role === "leader") return undefined;
    by.disk.hang("all");
    cluster.intercept = () => undefined;
    return undefined;
  };
  cluster.put("t", 10);
  cluster.wait(20_000);
  expect(cluster.members.filter(({ disk }) => disk.isHanging)).toHaveLength(1);
  expect(cluster.partition("t").localStart).toBe(10);
});

test.each(["has another record", "lacks its first record"])(
  "an object that %s is refused",
  (how) => {
    const cluster = new Cluster();
    const { add } = ObjectBuilder.prototype;
    ObjectBuilder.prototype.add = function (entry, ...rest) {
      const frame = freeze(concat([entry.frame]));
      if (how === "has another record")
        (frame as Uint8Array)[frame.length - bodyOf(entry).length + 20] = 1;
      else if (entry.partition?.offset === 0) return;
      add.call(this, { ...entry, frame }, ...rest);
    };
    try {
      cluster.create("t");
      cluster.put("t", 10);
      cluster.wait(4000);
    } finally {
      ObjectBuilder.prototype.add = add;
    }
    expect(cluster.partition("t").localStart).toBe(0);
    expect(cluster.logged("offload-held")).toMatch(/differs from the log at offset 0/);
  },
);

test("an object that vanishes before its local trim is found out by the next leader", () => {
  const cluster = new Cluster();
  cluster.create("t");
  cluster.put("t", 10);
  const { leader, followers } = cluster;
  cluster.until(() => cluster.objects.length > 0, 1);
  const { lastIndex } = leader.host.status();
  while (leader.host.status().lastIndex === lastIndex) cluster.timeline.advance();
  while (followers.some(({ host }) => host.status().lastIndex === lastIndex))
    cluster.timeline.advance();
  cluster.crash(leader);
  const [name = ""] = cluster.objects;
  const lost = cluster.store.objects.get(name);
  cluster.store.objects.delete(name);
  cluster.wait(5000);
  expect(cluster.logged("offload-held")).toContain(name);
  expect(cluster.partition("t").localStart).toBe(0);
  cluster.store.objects.set(name, lost as never);
  cluster.offloadAll("t");
  expect(cluster.offsets("t")).toEqual(range(0, 10));
});

test("a topic is never both compacted and offloaded", () => {
  const cluster = new Cluster(1);
  const refusal = (what: RegExp) => ({
    fault: { code: "invalid-topic", what: expect.stringMatching(what) },
  });
  cluster.create("t");
  cluster.put("t", 5);
  cluster.offloadAll("t");
  expect(cluster.configure("t", { offload: false }).kind).toBe("appended");
  expect(cluster.configure("t", { cleanup: "compact" })).toMatchObject(
    refusal(/offloaded records/),
  );
  expect(cluster.configure("t", { retentionBytes: 1e6 })).toMatchObject(refusal(/by size/));
  cluster.put("t", 5);
  cluster.wait(3000);
  expect(cluster.partition("t").localStart).toBe(5);
  expect(cluster.offsets("t")).toEqual(range(0, 10));

  cluster.create("keys", { offload: false, cleanup: "compact" });
  expect(cluster.configure("keys", { cleanup: "delete" }).kind).toBe("appended");
  expect(cluster.configure("keys", { offload: true })).toMatchObject(refusal(/was compacted/));
});

test("a topic that becomes compacted during its first upload gets no object", () => {
  const cluster = new Cluster();
  cluster.create("t");
  cluster.put("t", 5);
  cluster.store.slowdown = 10;
  cluster.until(() => cluster.operations.some(isUpload), 1);
  expect(cluster.configure("t", { offload: false, cleanup: "compact" }).kind).toBe("appended");
  cluster.wait(3000);
  expect(cluster.objects).toEqual([]);
  expect(cluster.partition("t").offloaded).toBeUndefined();
});

test("a leader that cannot read a record uploads nothing beyond it", () => {
  const cluster = new Cluster(1, { cacheBytesMax: 0 });
  const [{ disk }] = cluster.members as [Member];
  cluster.create("t", { offload: false });
  cluster.put("t", 100);
  const answer = cluster.read("t", { from: 50, bytesMax: 1 });
  const frame = Buffer.from(answer.kind === "fetched" ? (answer.entries[0]?.frame ?? []) : []);
  for (const [file, bytes] of disk.readImage()) {
    const at = Buffer.from(bytes).indexOf(frame);
    if (at !== -1) disk.forge(file, at + frame.length - 9, Uint8Array.of(1));
  }
  cluster.configure("t", { offload: true });
  cluster.wait(10_000);
  expect(cluster.partition("t").localStart).toBeLessThanOrEqual(50);
  expect(cluster.logged("offload-held")).toMatch(/damaged|cannot read/);
});

test("a new member with an embedded machine stops rather than miss the offloaded records", () => {
  const cluster = new Cluster(1);
  const [member] = cluster.members as [Member];
  cluster.create("t");
  cluster.put("t", 100);
  cluster.offloadAll("t");
  cluster.wait(3000);
  cluster.crash(member);
  const apply = () => expect.fail("it would begin in the middle");
  member.machine = {
    topics: ["t"],
    apply,
    save: () => new Uint8Array(),
    restore: () => undefined,
  } as never;
  cluster.start(member);
  cluster.until(() => member.stopped);
  expect(member.stopped).toMatchObject({ reason: "machine-lost" });
});

test("while the store is away, only the topics that offload are refused, after the backlog", () => {
  const cluster = new Cluster();
  cluster.control({ kind: "settings", changes: { "offload-backlog-bytes": 20_000 } });
  cluster.create("t");
  cluster.create("local", { offload: false });
  cluster.intercept = () => AWAY;
  cluster.put("t", 20);
  cluster.wait(8000);
  cluster.put("t", 40);
  cluster.wait(8000);
  const append = () => cluster.append(cluster.record(), { topic: { name: "t", partition: 0 } });
  expect(append()).toMatchObject({
    fault: { code: "overloaded", what: expect.stringMatching(/store/) },
  });
  cluster.put("local", 5);
  expect(cluster.offsets("t")).toEqual(range(0, 60));
  cluster.intercept = () => undefined;
  cluster.offloadAll("t");
  expect(append().kind).toBe("appended");
});

test("disks that filled while the store was away are freed when it returns", () => {
  const cluster = new Cluster(3, { workBytes: 40_000, cleanAfter: millis(200) });
  // Packs would free the disks by themselves.
  cluster.create("t", { "kafka.compression.type": "uncompressed" });
  for (const { disk } of cluster.members) disk.fill(300_000, 0);
  cluster.intercept = () => AWAY;
  const append = () => cluster.append(cluster.record(), { topic: { name: "t", partition: 0 } });
  cluster.until(() => append().kind === "fault", 1);
  cluster.wait(5000);
  expect(append().kind).toBe("fault");
  const { endOffset } = cluster.partition("t");
  cluster.intercept = () => undefined;
  cluster.offloadAll("t", 0, 25);
  cluster.until(() => append().kind === "appended");
  expect(cluster.offsets("t")).toEqual(range(0, endOffset + 1));
});

test("a store that is too slow holds back its topics before the disks stop the others", () => {
  const cluster = new Cluster(1, { workBytes: 60_000, cleanAfter: millis(200) });
  cluster.create("t", { localRetentionMs: 1 });
  cluster.create("local", { offload: false });
  for (const { disk } of cluster.members) disk.fill(500_000, 0);
  cluster.store.slowdown = 15;
  const refusals = new Set<string>();
  for (let nth = 0; nth < 1500; nth++) {
    const answer = cluster.append(cluster.record(), { topic: { name: "t", partition: 0 } });
    if (answer.kind === "fault") refusals.add(answer.fault.code);
    cluster.wait(6);
  }
  expect([...refusals]).toEqual(["overloaded"]);
  cluster.put("local", 5);
});

test("topics with too little for an object hold back no appends to a filling disk", () => {
  const logSizes = { objectBytesMin: 5000, objectBytesMax: 6000 };
  const cluster = new Cluster(1, { workBytes: 60_000, cleanAfter: millis(200), logSizes });
  for (const name of ["a", "b", "c"]) {
    cluster.create(name);
    cluster.put(name, 6);
  }
  cluster.create("local", { offload: false });
  const { disk, host } = cluster.leader;
  disk.fill(300_000, 0);
  cluster.wait(5000);
  while (host.status().disk.room === "plenty") cluster.put("local", 1);
  expect(host.offload()?.waitingBytes).toBeGreaterThan(logSizes.objectBytesMax);
  cluster.put("a", 1);
});

test.each([5, 15])("a trim to %i and a new partition during an upload stall nothing", (start) => {
  const cluster = new Cluster();
  cluster.create("t");
  cluster.put("t", 10);
  cluster.intercept = (_, operation) => (isUpload(operation) ? AWAY : undefined);
  cluster.until(() => cluster.operations.some(isUpload));
  cluster.put("t", 10);
  cluster.trim("t", start);
  cluster.configure("t", {}, 2);
  cluster.put("t", 5, 1);
  cluster.intercept = () => undefined;
  for (const nth of [0, 1]) cluster.offloadAll("t", nth);
  expect(cluster.offsets("t")).toEqual(range(start, 20));
  expect(cluster.offsets("t", 1)).toEqual(range(0, 5));
});

test("a corrupt upload that cannot be deleted is left behind, and written again", () => {
  const cluster = new Cluster();
  cluster.store.isLocked = () => true;
  cluster.create("t");
  cluster.put("t", 10);
  cluster.until(() => cluster.objects.length > 0, 1);
  cluster.store.damage(cluster.objects[0] as string, (bytes) => freeze(bytes.slice(0, 200)));
  cluster.offloadAll("t");
  expect(cluster.offsets("t")).toEqual(range(0, 10));
  expect(cluster.logged("object-left")).toMatch(/is locked/);
});

test("switching offloading off in an outage deletes no backlog", () => {
  const cluster = new Cluster(1);
  cluster.intercept = () => AWAY;
  cluster.control({
    kind: "settings",
    changes: { "topic-offload": 1, "topic-retention-bytes": 1024 },
  });
  cluster.create("t", { offload: null, retentionBytes: CLUSTER_DEFAULT });
  cluster.put("t", 100);
  const off = { kind: "settings", changes: { "topic-offload": null } } as const;
  expect(cluster.append(controlDraft(off, cluster.time))).toMatchObject({
    fault: { code: "change-refused" },
  });
  cluster.configure("t", { offload: false });
  cluster.control(off);
  cluster.wait(5000);
  expect(cluster.offsets("t")).toEqual(range(0, 100));
  cluster.configure("t", { retentionBytes: CLUSTER_DEFAULT });
  cluster.until(() => cluster.partition("t").startOffset > 0);
});

test("Kafka's remote.log.copy.disable pauses the uploads", () => {
  const cluster = new Cluster(1);
  cluster.create("t", { "kafka.remote.log.copy.disable": "true" });
  cluster.put("t", 10);
  cluster.wait(5000);
  expect(cluster.objects).toEqual([]);
  cluster.configure("t", { "kafka.remote.log.copy.disable": "false" });
  cluster.offloadAll("t");
});
