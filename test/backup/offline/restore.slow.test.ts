// `cairn restore` and `cairn backup verify`: a correct backup becomes a cluster of one with the
// same entries. A backup with a wrong byte is refused with a reason, and nothing is created.

import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import tar from "tar-stream";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { lockDataDirectory } from "../../../src/adapters/disk/data-lock.ts";
import { OverlayDisk } from "../../../src/adapters/disk/overlay-disk.ts";
import { BackupWriter } from "../../../src/api/backup-format/files.ts";
import {
  type BackupManifest,
  encodeBackupManifest,
} from "../../../src/api/backup-format/manifest.ts";
import { BackupCheck } from "../../../src/backup/check.ts";
import { finishRestore } from "../../../src/backup/offline/new-directory.ts";
import { OfflineLog } from "../../../src/backup/offline/offline-log.ts";
import { offlineOptions } from "../../../src/backup/offline/offline-options.ts";
import { sha256Of } from "../../../src/backup/sha256.ts";
import { restore, runVerifyBackup, verifyBackup } from "../../../src/cli/storage/restore.ts";
import { concat, EMPTY_BYTES, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, NodeId, Term, WallMs } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  type Entry,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { entryAfter } from "../../core/log/driver.ts";

// From 2025 on, the clock gives the term of the new cluster (test/api/kafka/leader-epochs.test.ts).
beforeAll(() => void vi.setSystemTime("2024-06-01"));
afterAll(() => void vi.useRealTimers());
const folder = temporaryFolder();
const OWNER = { clusterId: "c1".repeat(16), instanceId: "ab".repeat(16) };
const MEMBER = memberId("n1" as NodeId, OWNER.instanceId);
let made = 0;

interface Made {
  readonly entries: readonly Entry[];
  readonly manifest: BackupManifest;
  /** By name, in order. */
  readonly files: ReadonlyMap<string, Uint8Array>;
}

/** Forty entries, the first of them the membership; a backup of those after `baseIndex`. */
function backupOf(baseIndex: number, more: Partial<BackupManifest> = {}): Made {
  const entries = [founding()];
  for (let n = 1; n < 40; n++) {
    entries.push(entryAfter(pointAfter(entries.at(-1) as Entry), n < 20 ? 2 : 5, 1 + (n % 3)));
  }
  const state = State.empty(10_000);
  for (const entry of entries.slice(0, baseIndex)) state.append(entry);
  state.commit(baseIndex as LogIndex, () => undefined);
  const bytes = encodeStateAt(state.stateAt(baseIndex as LogIndex), EMPTY_BYTES);
  const at = pointAt(entries, baseIndex);
  const base = baseIndex === 0 ? null : { at, stateBytes: bytes.length, stateCrc: crc32c(bytes) };
  const writer = new BackupWriter(OWNER, { base }, 1500);
  const check = new BackupCheck(OWNER, sha256Of);
  const files = new Map<string, Uint8Array>();
  let parts: Uint8Array[] = [];
  const pieces = [
    ...(base === null ? [] : writer.take({ kind: "state", bytes })),
    ...writer.take({ kind: "entries", entries: entries.slice(baseIndex) }),
    ...writer.take({ kind: "end" }),
  ];
  for (const piece of pieces) {
    if (piece.kind === "bytes") parts.push(piece.bytes);
    else {
      const whole = freeze(concat(parts));
      parts = [];
      check.file(piece.file.name, whole);
      files.set(piece.file.name, whole);
    }
  }
  const { index, term, endOffset } = pointAt(entries, 40);
  const place = { lastIndex: index, lastTerm: term, endOffset, startOffset: 0, baseIndex };
  const manifest: BackupManifest = {
    version: 1,
    cairn: "0",
    time: "2026-01-01T00:00:00.000Z",
    ...OWNER,
    nodeName: "n1",
    address: "10.0.0.1:8400",
    term: 7,
    hasMachine: false,
    ...place,
    files: [...check.files],
    ...more,
  };
  files.set("backup.json", Buffer.from(encodeBackupManifest(manifest)));
  return { entries, manifest, files };
}

function founding(): Entry {
  const membership = membershipOf([{ id: MEMBER, address: "10.0.0.1:8400" }]);
  const draft = controlDraft({ kind: "membership", membership }, 0 as WallMs);
  const head = headOf(draft, 1 as LogIndex, 1 as Term, LOG_START);
  return { ...head, frame: sealFrame(head, draft.bytes) };
}

function pointAt(entries: readonly Entry[], index: number): LogPoint {
  const entry = entries[index - 1];
  return entry === undefined ? LOG_START : pointAfter(entry);
}

function stand({ files }: Made): string {
  const directory = path.join(folder, `backup-${made++}`);
  mkdirSync(directory);
  for (const [name, bytes] of files) writeFileSync(path.join(directory, name), bytes);
  return directory;
}

/** Of its last store, which holds some entries. */
function lastStore(directory: string): string {
  const stores = readdirSync(directory).filter((name) => name.endsWith(".store"));
  return path.join(directory, stores.sort().at(-1) ?? "");
}

async function tarOf({ files }: Made): Promise<Buffer> {
  const pack = tar.pack();
  for (const [name, bytes] of files)
    pack.entry({ name: `cairn-backup/${name}` }, Buffer.from(bytes));
  pack.finalize();
  const parts: Buffer[] = [];
  for await (const part of pack) parts.push(part as Buffer);
  return Buffer.concat(parts);
}

let into: string;
beforeEach(() => {
  into = path.join(folder, `into-${made++}`);
});

async function refused(from: string, nodeName?: string): Promise<string> {
  const name = nodeName === undefined ? {} : { nodeName };
  const error = await restore(from, into, name).then(
    () => null,
    (thrown: Error) => thrown,
  );
  expect([existsSync(into), existsSync(`${into}.unfinished`)]).toEqual([false, false]);
  const verified = await verifyBackup(from).then(
    () => null,
    (thrown: Error) => thrown,
  );
  expect(verified?.message).toBe(error?.message);
  return error?.message ?? "it was restored";
}

describe.each([0, 11])("a backup of the entries after %i", (baseIndex) => {
  test("becomes a log with the same entries, a note, and a membership of one", async () => {
    const backup = backupOf(baseIndex);
    const { identity, end } = await restore(stand(backup), into, {});
    expect(identity).toMatchObject({ nodeName: "n1" });
    expect(identity.clusterId).not.toBe(OWNER.clusterId);
    expect(identity.instanceId).not.toBe(OWNER.instanceId);
    const disk = new OverlayDisk(into);
    const { log, opened } = await OfflineLog.open(disk, offlineOptions(identity));
    expect(opened).toMatchObject({ cleanStop: true, startIndex: baseIndex + 1 });
    expect(opened.hardState).toEqual({ term: 8, votedFor: null });
    expect(opened.checkpoint?.at).toEqual(pointAt(backup.entries, 40));
    const all = await log.entries((baseIndex + 1) as LogIndex, opened.end.index);
    // The records before the base are missing, so they are trimmed.
    const read = all.filter(({ kind }) => kind !== "trim");
    expect(all.length - read.length).toBe(baseIndex === 0 ? 0 : 1);
    const frames = (list: readonly Entry[]) =>
      list.map(({ frame }) => Buffer.from(frame).toString("hex"));
    expect(frames(read.slice(0, -2))).toEqual(frames(backup.entries.slice(baseIndex)));
    const [note, membership] = read.slice(-2);
    expect([note?.kind, note?.term, membership?.kind]).toEqual(["recovered", 8, "membership"]);
    const self = memberId(identity.nodeName, identity.instanceId);
    expect(membership?.control).toMatchObject({
      membership: { voters: [self], members: [{ id: self, address: "10.0.0.1:8400" }] },
    });
    const record = JSON.parse(readFileSync(path.join(into, "recovered.json"), "utf8"));
    expect(record).toEqual(end.record);
    expect(record).toMatchObject({ backup: { lastIndex: 40, ...OWNER }, to: identity });
    await disk.close();
  });

  test("is the same from a tar file, which needs a name for the node", async () => {
    const backup = backupOf(baseIndex);
    const file = path.join(folder, `whole-${baseIndex}.tar`);
    writeFileSync(file, await tarOf(backup));
    await expect(restore(file, into, {})).rejects.toThrow("--node-name: missing");
    const { check, identity } = await restore(file, into, { nodeName: "n9", address: "h:1" });
    expect(identity.nodeName).toBe("n9");
    expect([check.entries, check.point.index]).toEqual([40 - baseIndex, 40]);
  });

  test("gives a node with another name no address of a member", async () => {
    const { end } = await restore(stand(backupOf(baseIndex)), into, { nodeName: "n9" });
    expect(end.address).toBe("");
  });

  test("that was cut short anywhere in its tar stream is refused", async () => {
    const whole = await tarOf(backupOf(baseIndex));
    const file = path.join(folder, `short-${baseIndex}.tar`);
    // The end of a tar stream is zeros, and nothing is in them.
    const used = whole.lastIndexOf("}") + 1;
    for (let nth = 0; nth < 25; nth++) {
      writeFileSync(file, whole.subarray(0, Math.floor((used * nth) / 25)));
      expect(await refused(file, "n1")).toMatch(
        /is incomplete|cut short|not a complete tar stream/,
      );
    }
  });
});

describe("with a time limit", () => {
  // Entry n of the backup is of n - 1 ms after this.
  const timeOf = (ms: number) => new Date(ms).toISOString();

  test("a backup becomes a log that ends there", async () => {
    const backup = backupOf(11);
    const { point } = await restore(stand(backup), into, { until: timeOf(24) });
    expect(point).toEqual(pointAt(backup.entries, 25));
  });

  test("a day that does not exist is refused", async () => {
    const restored = restore(stand(backupOf(0)), into, { until: "2026-02-30T00:00:00Z" });
    await expect(restored).rejects.toMatchObject({ reason: "bad-input" });
  });

  test("nothing is created for a time before the first record", async () => {
    const none = restore(stand(backupOf(0)), into, { until: timeOf(0) });
    await expect(none).rejects.toThrow("--until: the first record is of 1970-01-01T00:00:00.001Z");
    const earlier = restore(stand(backupOf(11)), into, { until: timeOf(9) });
    await expect(earlier).rejects.toThrow("this backup can restore is 1970-01-01T00:00:00.010Z");
    expect([existsSync(into), existsSync(`${into}.unfinished`)]).toEqual([false, false]);
  });
});

test("without a checkpoint, a state machine applies the restored log from its base", async () => {
  const { identity } = await restore(stand(backupOf(11, { hasMachine: true })), into, {});
  const disk = new OverlayDisk(into);
  const { opened } = await OfflineLog.open(disk, offlineOptions(identity));
  expect(opened.checkpoint?.at.index).toBe(11);
  await disk.close();
});

test("a backup of a node that had lost its oldest files reports what is missing, and can be restored", async () => {
  expect((await verifyBackup(stand(backupOf(0)))).check.missing).toBeNull();
  const made = backupOf(11);
  const directory = stand(made);
  const { endOffset } = pointAt(made.entries, 11);
  const lost = `records at offsets 0 to ${endOffset - 1} in partition 0 of default are missing`;
  expect((await verifyBackup(directory)).check.missing).toContain(lost);
  await expect(runVerifyBackup(directory, {})).rejects.toThrow(lost);
  expect((await restore(directory, into, {})).check.missing).toContain(lost);
});

describe("a backup is refused, and nothing is created,", () => {
  const spoils: Readonly<Record<string, [(directory: string) => void, RegExp]>> = {
    "when a bit of it has changed": [
      (directory) => {
        const bytes = readFileSync(lastStore(directory));
        bytes[700] = (bytes[700] ?? 0) ^ 4;
        writeFileSync(lastStore(directory), bytes);
      },
      /\.store at byte \d+: .*checksum does not match/,
    ],
    "when a file has lost its end": [
      (directory) => {
        const bytes = readFileSync(lastStore(directory));
        writeFileSync(lastStore(directory), bytes.subarray(0, 600));
      },
      /\.store: it has 600 bytes instead of \d+/,
    ],
    "when a file is gone": [
      (directory) => writeFileSync(path.join(directory, "backup.json"), manifestWithout(directory)),
      /backup\.json says number of files|backup\.json says last entry/,
    ],
    "when its manifest is gone": [
      (directory) => writeFileSync(path.join(directory, "backup.json"), ""),
      /backup\.json cannot be used: it is not JSON/,
    ],
    "when a number in its manifest has changed": [
      (directory) => {
        const file = path.join(directory, "backup.json");
        const text = readFileSync(file, "utf8");
        writeFileSync(file, text.replace('"lastIndex": 40', '"lastIndex": 41'));
      },
      /backup\.json cannot be used: its checksum does not match/,
    ],
  };

  function manifestWithout(directory: string): string {
    const { backup } = JSON.parse(readFileSync(path.join(directory, "backup.json"), "utf8"));
    return encodeBackupManifest({ ...backup, files: backup.files.slice(0, -1) });
  }

  test.each(Object.entries(spoils))("%s", async (_, [spoil, why]) => {
    const directory = stand(backupOf(11));
    spoil(directory);
    expect(await refused(directory)).toMatch(why);
  });

  const claims: readonly Partial<BackupManifest>[] = [
    { clusterId: "d2".repeat(16) },
    { instanceId: "d2".repeat(16) },
    { lastIndex: 39 },
    { lastTerm: 6 },
    { endOffset: 1 },
    { startOffset: 1 },
    { baseIndex: 10 },
  ];
  test.each(claims)("if its manifest has %o", async (claim) => {
    expect(await refused(stand(backupOf(11, claim)))).toMatch(
      /^backup\.json says .*, but the files have/,
    );
  });

  test("if it is of a newer release", async () => {
    const { files, ...rest } = backupOf(0);
    const newer = { ...rest.manifest, version: 3 } as unknown as BackupManifest;
    const text = Buffer.from(encodeBackupManifest(newer));
    const directory = stand({ ...rest, files: new Map(files).set("backup.json", text) });
    expect(await refused(directory)).toContain("a backup of version 3, this build reads 2");
  });

  test("if it is not a backup, or the target exists", async () => {
    expect(await refused(folder)).toContain("is not a complete backup: backup.json is missing");
    await expect(restore(stand(backupOf(0)), folder, {})).rejects.toThrow(
      "the directory is not empty",
    );
  });
});

describe("a volume", () => {
  const inside = (name: string) => path.join(into, name);
  beforeEach(() => void mkdirSync(inside("lost+found"), { recursive: true }));

  test("is filled in place through a link, with files of its owner", async () => {
    if (process.getuid?.() === 0) chownSync(into, 10_001, 10_001);
    const { ino, uid } = statSync(into);
    symlinkSync(into, `${into}-link`);
    await restore(stand(backupOf(0)), `${into}-link`, {});
    expect([statSync(into).ino, statSync(inside("manifest")).uid]).toEqual([ino, uid]);
    expect(readdirSync(into).filter((name) => /^\.|lost/.test(name))).toEqual(["lost+found"]);
  });

  test("stays as it was if the backup is corrupt, or an agent uses it", async () => {
    await refusedWith(stand(backupOf(0, { lastIndex: 39 })), "failed");
    const lock = await lockDataDirectory(into);
    await refusedWith(stand(backupOf(0)), "failed");
    await lock.release();
    expect(readdirSync(into)).toEqual(["lost+found"]);
  });

  test("keeps a log that only begins with zeros", async () => {
    writeFileSync(inside(`${"1".padStart(20, "0")}.store`), Buffer.alloc(200_000).fill(1, 199_999));
    await refusedWith(stand(backupOf(0)), "bad-input");
  });

  test("starts no node after a crash while writing, and is completed after one while moving", async () => {
    mkdirSync(inside(".unfinished"));
    writeFileSync(inside(".unfinished/manifest"), "half");
    await expect(finishRestore(into)).rejects.toThrow(".unfinished");
    await restore(stand(backupOf(0)), into, {});
    const whole = readdirSync(into);
    mkdirSync(inside(".finished"));
    renameSync(inside("manifest"), inside(".finished/manifest"));
    await finishRestore(into);
    expect(readdirSync(into)).toEqual(whole);
  });

  test("removes what a killed restore left before the directory existed", async () => {
    mkdirSync(`${into}.unfinished/.unfinished`, { recursive: true });
    writeFileSync(`${into}.unfinished/.unfinished/manifest`, "half");
    await restore(stand(backupOf(0)), into, {});
    expect(existsSync(`${into}.unfinished`)).toBe(false);
  });

  async function refusedWith(backup: string, reason: string): Promise<void> {
    await expect(restore(backup, into, {})).rejects.toMatchObject({ reason });
  }
});
