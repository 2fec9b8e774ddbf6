// Readers of offloaded records notice nothing but latency, or get a fault that names the object.

import { expect, test } from "vitest";
import { shortAnswer } from "../../../sim/cluster/requests.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { TransactionChange } from "../../../src/core/entries/transactions.ts";
import { AWAY, Cluster, type Member, range } from "./cluster.ts";

const firstOf = (answer: ReturnType<Cluster["read"]>) =>
  answer.kind === "fetched" ? answer.entries[0]?.partition?.offset : answer;
const gets = (cluster: Cluster) => cluster.operations.filter(({ kind }) => kind === "get").length;

function offloaded(count: number, options = {}): Cluster {
  const cluster = new Cluster(1, options);
  cluster.create("t");
  cluster.put("t", count);
  cluster.offloadAll("t", 0, Math.floor(count / 101));
  return cluster;
}

test("a read of the log that a local trim overtakes continues in the object", () => {
  const cluster = new Cluster(3, { cacheBytesMax: 0 });
  cluster.create("t");
  cluster.put("t", 200);
  const [reader] = cluster.followers as [Member];
  const answers: ReturnType<Cluster["offer"]>[] = [];
  // Reads are under way at every moment at which the local start can move.
  for (let from = 0; from < 200; from = cluster.partition("t", 0, reader).localStart) {
    const answer = cluster.offer(cluster.fetchOf("t", { from, bytesMax: 1 }), reader);
    if (cluster.partition("t", 0, cluster.leader).localStart > 0) answers.push(answer);
    cluster.wait(cluster.objects.length > 0 ? 0.1 : 5);
    Object.assign(answer, { from });
  }
  cluster.wait(1000);
  for (const answer of answers)
    expect(firstOf(shortAnswer(answer() as never))).toBe(Reflect.get(answer, "from"));
});

test.each([
  ["missing", () => null],
  ["cut off", (bytes: Uint8Array) => bytes.slice(0, -2100)],
  [
    "checksum of a block",
    (bytes: Uint8Array) => bytes.map((byte, at) => (at > 400 ? ~byte : byte)),
  ],
  ["checksum of its directory", (bytes: Uint8Array) => bytes.with(30, 0xee)],
])("an object is named in a fault (%s), and hides no other", (what, damage) => {
  const cluster = offloaded(100);
  const name = cluster.objects[2] as string;
  const { bytes, writtenMs } = cluster.store.objects.get(name) ?? expect.fail();
  const damaged = damage(bytes);
  if (damaged === null) cluster.store.objects.delete(name);
  else cluster.store.objects.set(name, { bytes: freeze(damaged), writtenMs });
  const results = range(0, 100).map((from) => firstOf(cluster.read("t", { from })));
  const faults = results.filter((result, from) => result !== from);
  expect(faults.length).toBeGreaterThan(0);
  expect(faults.length).toBeLessThan(25);
  for (const result of faults) {
    const named = { file: expect.stringContaining(name), what: expect.stringContaining(what) };
    expect(result).toMatchObject({ fault: { code: "damaged", ...named } });
  }
  cluster.store.objects.set(name, { bytes, writtenMs });
  cluster.wait(6000);
  cluster.read("t", { from: results.indexOf(faults[0]) });
  for (const from of range(0, 100)) cluster.read("t", { from });
  expect(cluster.offsets("t")).toEqual(range(0, 100));
});

test("a store that is away or silent costs only old reads", () => {
  const cluster = offloaded(10);
  cluster.create("hot", { offload: false });
  cluster.intercept = () => AWAY;
  expect(cluster.read("t")).toMatchObject({ fault: { code: "store-unavailable" } });
  cluster.wait(1000);
  cluster.intercept = () => "never";
  const parts = ["t", "hot"].flatMap((name) => cluster.fetchOf(name, { wait: true }).parts);
  const answer = cluster.offer({ kind: "fetch-partitions", parts, bytesMax: 1e6 });
  cluster.put("hot", 1);
  cluster.wait(10);
  expect(answer()).toMatchObject({ parts: [{ nth: 1, result: { endOffset: 1 } }] });
});

test("aborted records stay hidden after the state has forgotten their ranges", () => {
  const cluster = new Cluster(3, {
    logSizes: {
      objectBlockBytes: 900,
      objectBytesMin: 1,
      objectBytesMax: 3000,
      objectCacheBytes: 3000,
    },
  });
  cluster.create("t");
  const [id, by, topic] = ["p", { producerId: 7, epoch: 0 }, { name: "t", partition: 0 }];
  const change = (change: TransactionChange) => cluster.control({ kind: "transaction", change });
  change({ kind: "init", id, by: null, timeoutMs: 900_000, newProducerId: 7 });
  const committed: number[] = [];
  let sequence = 0;
  const write = () => {
    const draft = {
      ...cluster.record(),
      ...by,
      sequence: sequence++,
      transaction: "records" as const,
    };
    const answer = cluster.append(draft, { topic, transaction: { id, isImplicit: true } });
    return answer.kind === "appended" ? answer.offset : expect.fail();
  };
  for (const outcome of ["abort", "commit", "abort", "abort", "commit"] as const) {
    const offsets = range(0, 9).map(write);
    if (outcome === "commit") committed.push(...offsets);
    change({ kind: "end", id, by, outcome, raisesEpoch: false, commits: [] });
    cluster.wait(20);
  }
  const open = write();
  cluster.until(() => cluster.partition("t").localStart === open);
  cluster.wait(3000);
  expect(cluster.partition("t").localStart).toBe(open);
  for (const member of cluster.members) expect(cluster.offsets("t", 0, member)).toEqual(committed);
  const stable = (from: number) => cluster.read("t", { from, isolation: "stable", bytesMax: 1 });
  expect(stable(4)).toMatchObject({ aborted: [{ producerId: 7, firstOffset: 0 }] });
  expect(stable(committed[0] as number)).toMatchObject({ aborted: [] });
});

test("a search by log time or by the records' own time finds offloaded records", () => {
  const cluster = new Cluster(1);
  cluster.create("t");
  const times = range(0, 120).map((nth) => {
    cluster.wait(3);
    const { time } = cluster;
    cluster.append(cluster.record(nth === 70 ? 1e6 : 0), { topic: { name: "t", partition: 0 } });
    return time;
  });
  cluster.offloadAll("t");
  times.push(cluster.time);
  cluster.put("t", 1);
  for (const [offset, notBefore] of times.entries())
    expect(firstOf(cluster.read("t", { notBefore }))).toBe(offset);
  const found = firstOf(cluster.read("t", { recordTime: cluster.time + 1000 }));
  expect(found).toBeGreaterThan(65);
  expect(found).toBeLessThanOrEqual(70);
});

test("a seek among many objects costs few requests, and a replay reads each block once", () => {
  const sizes = { objectBlockBytes: 2000, objectBytesMin: 1, objectBytesMax: 3000 };
  const cluster = offloaded(700, { logSizes: sizes });
  const [member] = cluster.members as [Member];
  expect(cluster.objects.length).toBeGreaterThan(90);
  for (const from of [0, 123, 350, 690]) {
    cluster.crash(member);
    cluster.start(member);
    cluster.until(() => cluster.partition("t").localStart > 690);
    cluster.wait(500);
    const before = gets(cluster);
    expect(firstOf(cluster.read("t", { from }))).toBe(from);
    expect(gets(cluster) - before).toBeLessThanOrEqual(8);
  }
  const before = gets(cluster);
  expect(cluster.offsets("t")).toEqual(range(0, 700));
  expect(gets(cluster) - before).toBeLessThanOrEqual(3 * cluster.objects.length);
});

test("reading ahead asks for several blocks at once", () => {
  const cluster = new Cluster(1, { logSizes: { objectBlockBytes: 1100, objectBytesMin: 1 } });
  cluster.create("t", { offload: false });
  cluster.put("t", 200);
  cluster.wait(2000);
  cluster.configure("t", { offload: true });
  cluster.offloadAll("t");
  const before = gets(cluster);
  expect(cluster.offsets("t")).toEqual(range(0, 200));
  // There are 100 blocks.
  expect(gets(cluster) - before).toBeLessThan(32);
});
