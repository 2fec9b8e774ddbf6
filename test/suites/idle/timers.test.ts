// Long timers of single parts that no other test outlasts. Each test gives the part its time.

import { mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import promises from "node:fs/promises";
import https from "node:https";
import { syncBuiltinESMExports } from "node:module";
import path from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { readReplicas } from "../../../src/adapters/kubernetes-api.ts";
import { FolderStore } from "../../../src/adapters/object-store/folder-store.ts";
import { RetryingStore, StoreError } from "../../../src/adapters/object-store/object-store.ts";
import { BackupWatch } from "../../../src/agent/checkup/backup-watch.ts";
import { followersOfFranz, noteFollowers } from "../../../src/api/kafka/broker/client-kinds.ts";
import { Patterns } from "../../../src/api/kafka/broker/groups/patterns.ts";
import { RackReads } from "../../../src/api/kafka/broker/records/rack-reads.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import { type Instant, millis, type PartitionId } from "../../../src/core/base/ids.ts";
import { ObjectCache } from "../../../src/core/offload/object-cache.ts";
import { encodeBlock } from "../../../src/core/offload/object-format.ts";
import { loneService } from "../../api/service/lone-service.ts";
import { MemoryStore } from "../../backup/memory-store.ts";
import { acquainted, alive, leaveIntent } from "../../core/gossip/subject.ts";
import { useFolder } from "../e2e/program.ts";
import { MINUTE } from "./rig/clock.ts";

const folder = useFolder();
const minute = (count: number) => millis(count * MINUTE) as number as Instant;

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

test("the leader sends a consumer to a follower again after 90 s", () => {
  const reads = new RackReads(null as never);
  const sent = [0, 1.4, 1.5, 2].map((at) => reads.maybeSend(1 as PartitionId, minute(at)));
  expect(sent).toEqual([true, false, true, false]);
});

test("a member remembers for 31 minutes where it has sent franz-go", () => {
  const client = { service: {}, software: "kgo 1", clientHost: "host", clientId: "shop" };
  const callAt = (at: number) => ({ ...client, clock: { now: () => minute(at) } }) as never;
  noteFollowers(callAt(0), [2]);
  expect([30, 31].map((at) => followersOfFranz(callAt(at)))).toEqual([[2], []]);
});

test("a pattern finds a topic within ten minutes after its consumer has got the right", async () => {
  const allowed = ["topic/open"];
  const { service, run } = loneService(allowed);
  for (const name of ["open", "wages"])
    await run(service.topics.create(new Caller("root"), { name, partitions: 1, settings: {} }));
  const patterns = new Patterns();
  const matchAt = (at: number) => {
    const after = (_: number, task: () => void) => setImmediate(task);
    const call = { service, caller: new Caller("guest"), clock: { now: () => minute(at) }, after };
    return run(patterns.match(call as never, ".*"));
  };
  expect(await matchAt(0)).toEqual(["open"]);
  allowed.push("topic/wages");
  expect(await matchAt(9)).toEqual(["open"]);
  expect(await matchAt(10)).toEqual(["open", "wages"]);
});

test("blocks that were read ahead give up their room after five minutes without a read", () => {
  const bytes = encodeBlock({ entries: [], aborted: [] });
  const block = {
    position: 0,
    bytes: bytes.length,
    crc: crc32c(bytes),
    firstOffset: 0,
    endOffset: 0,
  };
  const loads = {
    bytes: 0,
    hasRoom: () => true,
    wait: () => undefined,
    start: (...given: unknown[]) => Object(given.at(-1))(bytes, 0),
  };
  // A third of it is for reading ahead, and a block that has not arrived counts four times.
  const cache = new ObjectCache(loads as never, 12 * bytes.length);
  const readAheadAt = (at: number, name: string) =>
    cache.load(minute(at), { name } as never, [block as never], "ahead");
  expect(["a", "b", "c", "d", "e"].map((name) => readAheadAt(0, name)).at(-1)).toBe(false);
  expect([4.9, 5].map((at) => readAheadAt(at, "e"))).toEqual([false, true]);
});

test("an operation on a store that stays away is given up after five minutes", async () => {
  const away = new MemoryStore();
  away.before = () => Promise.reject(new StoreError("away", true));
  let nowMs = 0;
  const sleep = async (ms: number) => {
    nowMs += ms;
  };
  const store = new RetryingStore(away, { now: () => nowMs, sleep, random: () => 1 }, vi.fn());
  await expect(store.get("a")).rejects.toMatchObject({ isTemporary: false });
  expect(Math.floor(nowMs / MINUTE)).toBe(5);
});

test("a folder store removes an unfinished upload once it is an hour old", async () => {
  const incoming = path.join(folder, ".incoming");
  mkdirSync(incoming);
  for (const age of [59, 61]) {
    const [file, time] = [path.join(incoming, `${age}`), new Date(Date.now() - age * MINUTE)];
    writeFileSync(file, "");
    utimesSync(file, time, time);
  }
  await new FolderStore(folder).prepare();
  expect(readdirSync(incoming)).toEqual(["59"]);
});

test("an agent notices within 67 minutes that its backups were deleted", async () => {
  let newestMs = 0;
  const place = { bucketOf: async () => ({ backups: async () => [] }) };
  const backups = { newestMs: () => newestMs, openForChecks: async () => place };
  const host = { status: () => ({ founding: { id: "a" } }) };
  const watch = new BackupWatch(backups as never, host as never, null);
  const problemsAt = async (at: number) => {
    vi.spyOn(performance, "now").mockReturnValue(at * MINUTE);
    await watch.poll();
    return watch.problems.map(({ what }) => what);
  };
  expect(await problemsAt(0)).toEqual([]);
  newestMs = 1;
  expect([await problemsAt(60), await problemsAt(67)]).toEqual([[], ["backup-damaged"]]);
});

test("each request to Kubernetes has the newest token, which is replaced every hour", async () => {
  const read = vi.spyOn(promises, "readFile");
  vi.spyOn(https, "request").mockImplementation((options) => {
    throw new Error(Object(options).headers.authorization);
  });
  syncBuiltinESMExports();
  for (const token of ["first", "second"]) {
    read.mockResolvedValue(token);
    await expect(readReplicas("cairn")).rejects.toThrow(`Bearer ${token}`);
  }
});

test.each([
  [4.9, "leaving"],
  [5.5, "alive"],
])(
  "gossip takes a member that appears %d minutes after its intent to leave as %s",
  (wait, status) => {
    const subject = acquainted(1);
    subject.receiveSerf(1, leaveIntent(2, 7));
    subject.pass(millis(wait * MINUTE));
    subject.receive(1, alive(2, 1));
    expect(subject.member(2)).toMatchObject({ status });
  },
);
