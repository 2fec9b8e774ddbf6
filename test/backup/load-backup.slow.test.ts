// The backup that a node loads before it joins its cluster with an empty log: the entries are those
// of the cluster, the node stays who it is, and a bad backup leaves a log that it can continue.

import { mkdirSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { FileDisk } from "../../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../../src/adapters/disk/index-maps.ts";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { BackupKeys } from "../../src/backup/bucket/keys.ts";
import { isLogEmpty, loadBackup } from "../../src/backup/bucket/load.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import { OfflineLog } from "../../src/backup/offline/offline-log.ts";
import { offlineOptions } from "../../src/backup/offline/offline-options.ts";
import type { LogIndex, MemberId, NodeId, Term, WallMs } from "../../src/core/base/ids.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import type { Founding } from "../../src/core/entries/founding.ts";
import type { LogOpened } from "../../src/core/log/protocol.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { BackedUpLog, SEGMENT_BYTES } from "./backed-up-log.ts";
import { MemoryStore } from "./memory-store.ts";

const folder = temporaryFolder();
const nodeName = "n4" as NodeId;
const clusterId = "c4".repeat(16);
const instanceId = "14".repeat(16);
const vote = { term: 3 as Term, votedFor: "n2" as MemberId };
let store: MemoryStore;
let log: BackedUpLog;
let directory: string;
let serial = 0;

/** Opens the log of the node as a start does, uses it and closes it. */
async function withLog<Result>(
  use: (log: OfflineLog, opened: LogOpened) => Promise<Result>,
): Promise<Result> {
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  try {
    const identity = { clusterId, nodeName, instanceId };
    const { log: opened, opened: facts } = await OfflineLog.open(disk, offlineOptions(identity));
    const result = await use(opened, facts);
    await opened.close();
    return result;
  } finally {
    await disk.close();
  }
}

beforeEach(async () => {
  store = new MemoryStore();
  log = new BackedUpLog();
  log.append(40);
  directory = path.join(folder, `n${++serial}`);
  mkdirSync(directory);
  expect(await isLogEmpty(directory)).toBe(true);
  // The node was started before, and has voted.
  await withLog((opened) => opened.write({ hardState: vote, truncateFrom: null, entries: [] }));
  expect(await isLogEmpty(directory)).toBe(true);
});

function founding(id = log.founding): Founding {
  return { id, at: 5 as WallMs, clusterId: "c1".repeat(16), isNamedLater: false, madeOf: null };
}

function take(baseIndex = 0, keys: BackupKeys | null = null) {
  return takeBackup({
    bucket: new BackupBucket(store, keys),
    version: "0.1.0",
    open: (known) => log.stream(known, { baseIndex }),
    mayContinue: () => false,
    now: () => store.nowMs,
    random: () => "00000000",
    segmentBytes: SEGMENT_BYTES,
  });
}

function load(of = founding(), keys: BackupKeys | null = null) {
  const node = { directory, nodeName, clusterId, founding: of };
  return loadBackup(new BackupBucket(store, keys), node);
}

const framesOf = (entries: readonly Entry[]) =>
  entries.map(({ frame }) => Buffer.from(frame).toString("hex"));

/** The log is that of the cluster up to `lastIndex`, and the node is who it was. */
async function expectLoaded(lastIndex: number, baseIndex = 0): Promise<void> {
  await withLog(async (opened, { identity, hardState, end, founding: known, base }) => {
    expect(identity).toEqual({ clusterId, nodeName, instanceId });
    expect(known).toEqual(founding());
    expect(end).toEqual(log.pointAt(lastIndex));
    expect(base.index).toBe(baseIndex);
    const newest = log.end.term;
    expect(hardState).toMatchObject(newest > vote.term ? { term: newest, votedFor: null } : vote);
    const entries = lastIndex === baseIndex ? [] : await all(opened, baseIndex + 1, lastIndex);
    expect(framesOf(entries)).toEqual(framesOf(log.entries.slice(baseIndex, lastIndex)));
  });
}

async function all(opened: OfflineLog, first: number, last: number): Promise<Entry[]> {
  const entries: Entry[] = [];
  while (first + entries.length <= last) {
    const next = (first + entries.length) as LogIndex;
    entries.push(...(await opened.entries(next, last as LogIndex)));
  }
  return entries;
}

describe("loading a backup", () => {
  test("gives the log of the cluster, and keeps instance, term and vote", async () => {
    await take();
    expect((await load()).end).toEqual(log.end);
    expect(await isLogEmpty(directory)).toBe(false);
    await expectLoaded(40);
  });

  test("forgets a vote of an older term only", async () => {
    log.append(60);
    await take();
    await load();
    await expectLoaded(100);
  });

  test("begins where the cluster has trimmed its log", async () => {
    await take(17);
    await load();
    await expectLoaded(40, 17);
    expect(await isLogEmpty(directory)).toBe(false);
  });

  test("is refused for another cluster, and for a log with entries", async () => {
    await take();
    await expect(load(founding("e1".repeat(16)))).rejects.toThrow("backups of another cluster");
    expect(await isLogEmpty(directory)).toBe(true);
    await load();
    await expect(load()).rejects.toThrow("the log is not empty");
    await expectLoaded(40);
  });

  test("keeps what was verified before a damaged or missing file", async () => {
    const { backup } = await take();
    const [, second, third] = backup.files;
    const { object = "", end: reached } = third ?? {};
    const { bytes = new Uint8Array(0), writtenMs = 0 } = store.objects.get(object) ?? {};
    const changed = bytes.slice();
    changed[700] = (changed[700] ?? 0) ^ 1;
    store.objects.set(object, { bytes: changed, writtenMs });
    await expect(load()).rejects.toThrow("it is corrupt");
    expect(reached?.index).toBeGreaterThan(second?.end.index ?? 0);
    await expectLoaded(second?.end.index ?? 0);
  });

  test("without the key leaves an empty log", async () => {
    const keys = new BackupKeys([new Uint8Array(32).fill(1)], "backup.key");
    await take(0, keys);
    await expect(load()).rejects.toThrow("is encrypted with the key");
    expect(await isLogEmpty(directory)).toBe(true);
    await load(founding(), keys);
    await expectLoaded(40);
  });
});
