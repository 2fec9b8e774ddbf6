// Backups in object storage: each full segment is uploaded once, whatever member is copied; a
// backup is complete or absent; what is kept can be restored, whatever happens at the same time.

import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { BACKUP_MANIFEST_FILE } from "../../src/api/backup-format/manifest.ts";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { BackupKeys } from "../../src/backup/bucket/keys.ts";
import { type BucketBackup, UNFINISHED_KEY } from "../../src/backup/bucket/manifest.ts";
import { bucketSource, chosenBackup } from "../../src/backup/bucket/source.ts";
import { type BucketBackupOptions, takeBackup } from "../../src/backup/bucket/upload.ts";
import { BackupCheck } from "../../src/backup/check.ts";
import { sha256Of } from "../../src/backup/sha256.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { BackedUpLog, SEGMENT_BYTES } from "./backed-up-log.ts";
import { MemoryStore } from "./memory-store.ts";

const HOUR_MS = 3_600_000;
const keysOf = (...bytes: number[]) =>
  new BackupKeys(
    bytes.map((byte) => new Uint8Array(32).fill(byte)),
    "backup.key",
  );

let store: MemoryStore;
let log: BackedUpLog;
let serial = 0;

beforeEach(() => {
  store = new MemoryStore();
  log = new BackedUpLog();
});

function take(
  source: { member?: number; baseIndex?: number } = {},
  more: Partial<BucketBackupOptions> = {},
  keys: BackupKeys | null = null,
) {
  return takeBackup({
    bucket: new BackupBucket(store, keys),
    version: "0.1.0",
    open: (known) => log.stream(known, source),
    mayContinue: () => false,
    now: () => store.nowMs,
    random: () => String(++serial).padStart(8, "0"),
    segmentBytes: SEGMENT_BYTES,
    ...more,
  });
}

/** Reads a backup as `cairn restore` does; the entries after its base. */
async function restored(
  backup: BucketBackup,
  keys: BackupKeys | null = null,
): Promise<readonly Entry[]> {
  const check = new BackupCheck(null, sha256Of);
  const entries: Entry[] = [];
  for await (const { name, bytes } of bucketSource(new BackupBucket(store, keys), backup).files) {
    if (name === BACKUP_MANIFEST_FILE) {
      check.end(bytes);
      expect(check.missing).toBeNull();
      return entries;
    }
    const content = check.file(name, bytes);
    if (content.kind === "entries") entries.push(...content.entries);
  }
  throw new Error("no manifest");
}

const hex = (entries: readonly Entry[]) =>
  entries.map(({ frame }) => Buffer.from(frame).toString("hex"));

async function expectWhole(baseIndex = 0, keys: BackupKeys | null = null): Promise<void> {
  const backup = await chosenBackup(new BackupBucket(store, keys), null);
  expect(backup.end).toEqual(log.end);
  expect(hex(await restored(backup, keys))).toEqual(hex(log.entries.slice(baseIndex)));
}

const segments = () => store.puts.filter((key) => key.includes(".store"));

describe("a backup", () => {
  test("uploads each full segment once, and is restored with all entries", async () => {
    log.append(40);
    const first = await take();
    expect(first.files).toBeGreaterThan(3);
    await expectWhole();
    const before = segments();
    log.append(3);
    const second = await take();
    expect(second.files).toBe(1);
    expect(segments().length - before.length).toBe(1);
    await expectWhole();
    expect((await take()).files).toBe(0);
    expect(store.puts.filter((key) => key.startsWith("backups/"))).toHaveLength(3);
  });

  test("uploads little more than what is new while the last file fills, and keeps its pieces few", async () => {
    const large = { segmentBytes: 2 ** 20 };
    log.append(100, 1000);
    const { bytes: firstBytes } = await take({}, large, keysOf(1));
    let bytes = 0;
    for (let hour = 0; hour < 64; hour++) {
      log.append(1, 8);
      const taken = await take({}, large, keysOf(1));
      bytes += taken.bytes;
      expect(taken.backup.files.length).toBeLessThanOrEqual(8);
      expect((await take({}, large, keysOf(1))).files).toBe(0);
      await expectWhole(0, keysOf(1));
    }
    expect(bytes).toBeLessThan(firstBytes);
  });

  test("replaces no object, not even an old one that it cannot rely on", async () => {
    log.append(40);
    const { key } = await take();
    store.objects.delete(key);
    store.nowMs += 100 * HOUR_MS;
    await take();
    expect(new Set(store.puts).size).toBe(store.puts.length);
    expect((await take()).files).toBe(0);
    await new BackupBucket(store, null).prune(HOUR_MS);
    await expectWhole();
  });

  test("continues that of another member, and equals one taken at the same time", async () => {
    log.append(25);
    await take({ member: 1 });
    log.append(25);
    await Promise.all([take({ member: 2 }), take({ member: 3 })]);
    expect(new Set(segments()).size).toBe(store.objects.size - 4);
    await expectWhole();
  });

  test("is absent until its manifest is written, and then continues where it was", async () => {
    log.append(60);
    store.before = (operation, key) => {
      if (operation === "put" && key.startsWith("backups/")) throw new Error("the power failed");
    };
    await expect(take()).rejects.toThrow("the power failed");
    store.before = () => undefined;
    const bucket = new BackupBucket(store, null);
    await expect(chosenBackup(bucket, null)).rejects.toThrow("has no complete backup");
    expect((await take()).files).toBe(0);
    await expectWhole();
  });

  test("goes on when the node ends the stream, and asks only for the rest", async () => {
    log.append(60);
    const asked: number[] = [];
    const open: BucketBackupOptions["open"] = async function* (known) {
      asked.push(known.lastIndex);
      let files = 0;
      for await (const message of log.stream(known)) {
        yield message;
        if (message.kind === "file" && ++files === 2) throw new Error("nothing was asked");
      }
    };
    await take({}, { open, mayContinue: () => true });
    expect(asked.length).toBeGreaterThan(2);
    expect(asked).toEqual(asked.toSorted((one, other) => one - other));
    await expectWhole();
  });

  test("of a large log notes how far it is, for the next one", async () => {
    log.append(400);
    let files = 0;
    const open: BucketBackupOptions["open"] = async function* (known) {
      for await (const message of log.stream(known)) {
        yield message;
        if (message.kind === "file" && ++files === 40) throw new Error("interrupted");
      }
    };
    await expect(take({}, { open })).rejects.toThrow("interrupted");
    expect(store.objects.has(UNFINISHED_KEY)).toBe(true);
    const uploaded = segments().length;
    const asked: number[] = [];
    const rest: BucketBackupOptions["open"] = (known) => {
      asked.push(known.lastIndex);
      return log.stream(known);
    };
    await take({}, { open: rest });
    expect(asked[0]).toBeGreaterThan(100);
    expect(new Set(segments().slice(0, uploaded)).size).toBe(uploaded);
    expect(new Set(segments()).size).toBe(segments().length);
    await expectWhole();
  });

  test("leaves out what the log has trimmed, also in the middle of a segment", async () => {
    log.append(40);
    await take();
    log.append(10);
    await take({ baseIndex: 17 });
    await expectWhole(17);
    // Another member still has more; the bucket does not go back.
    await take({ member: 2, baseIndex: 9 });
    await expectWhole(17);
    // Everything that the bucket has is trimmed: the log continues after a gap.
    log.append(40);
    await take({ baseIndex: 80 });
    await expectWhole(80);
  });

  test("is refused in the path of another cluster, and by a member that is behind", async () => {
    log.append(40);
    await take();
    const other = new BackedUpLog();
    other.append(50);
    other.founding = "e1".repeat(16);
    const open: BucketBackupOptions["open"] = (known) => other.stream(known);
    await expect(take({}, { open })).rejects.toThrow(
      new RegExp(`${log.founding}.*${other.founding}`),
    );
    log.entries.length = 5;
    await expect(take()).rejects.toThrow("but n1 only up to 5");
  });

  test.each([6, 24, 150])(
    "every %i hours stays whole until the next, under a rule that expires objects",
    async (hours) => {
      const lifetimeMs = 240 * HOUR_MS;
      store.lifetimeMs = lifetimeMs;
      log.append(40);
      const endMs = store.nowMs + 3 * lifetimeMs;
      while (store.nowMs < endMs) {
        log.append(1);
        await take();
        store.nowMs += hours * HOUR_MS;
        for (const [key, { writtenMs }] of store.objects)
          if (store.nowMs >= writtenMs + lifetimeMs) store.objects.delete(key);
        await expectWhole();
      }
      // A renewal reuses the files of the last day, so the next may follow after four days.
      const first = segments()[0]?.split("-")[0] ?? "";
      expect(segments().filter((key) => key.startsWith(first)).length).toBeLessThanOrEqual(8);
    },
  );

  test("continues an interrupted one only while its files are far from their expiry", async () => {
    store.lifetimeMs = 240 * HOUR_MS;
    log.append(40);
    const { key, backup } = await take();
    store.nowMs += 200 * HOUR_MS;
    await store.put(UNFINISHED_KEY, store.objects.get(key)?.bytes ?? new Uint8Array(0));
    store.objects.delete(key);
    expect((await take()).files).toBe(backup.files.length);
  });

  test("writes files again that were deleted from the bucket", async () => {
    log.append(40);
    await take();
    const [lost = ""] = segments();
    store.objects.delete(lost);
    const backup = await chosenBackup(new BackupBucket(store, null), null);
    await expect(restored(backup)).rejects.toThrow(/is missing: another program or a lifecycle/);
    expect((await take()).files).toBe(1);
    await expectWhole();
  });
});

describe("encryption", () => {
  test("hides the records, and names the key that is needed", async () => {
    log.append(40);
    const keys = keysOf(1);
    await take({}, {}, keys);
    const body = Buffer.from(log.entries[7]?.frame.subarray(100, 130) ?? []);
    for (const { bytes } of store.objects.values())
      expect(Buffer.from(bytes).includes(body)).toBe(false);
    await expectWhole(0, keys);
    const backup = await chosenBackup(new BackupBucket(store, null), null);
    const needed = `the backup is encrypted with the key ${keys.first.id}: `;
    await expect(restored(backup)).rejects.toThrow(`${needed}give its file with --key-file`);
    await expect(restored(backup, keysOf(2))).rejects.toThrow(
      `${needed}backup.key has ${keysOf(2).first.id}`,
    );
  });

  test("needs only the first key after a rotation", async () => {
    log.append(40);
    await take({}, {}, keysOf(1));
    log.append(10);
    const continued = await take({}, {}, keysOf(2, 1));
    expect(new Set(continued.backup.files.map(({ keyId }) => keyId)).size).toBe(1);
    await expectWhole(0, keysOf(2));
    const anew = await take({}, {}, keysOf(3));
    expect(new Set(anew.backup.files.map(({ keyId }) => keyId)).size).toBe(1);
    await expectWhole(0, keysOf(3));
  });

  test("is not left out by mistake", async () => {
    log.append(40);
    await take({}, {}, keysOf(1));
    await expect(take()).rejects.toThrow("encrypted");
    store.objects.clear();
    await take();
    await take({}, {}, keysOf(1));
    await expectWhole(0, keysOf(1));
  });

  test("of the same segment is the same object", async () => {
    log.append(40);
    const { backup } = await take({ member: 1 }, {}, keysOf(1));
    store.objects.clear();
    expect((await take({ member: 2 }, {}, keysOf(1))).backup.files).toEqual(backup.files);
  });
});

test("a changed byte is found in every object, encrypted or not", async () => {
  for (const keys of [null, keysOf(1)]) {
    store = new MemoryStore();
    log = new BackedUpLog();
    log.append(20);
    await take({}, {}, keys);
    const bucket = new BackupBucket(store, keys);
    for (const [key, { bytes, writtenMs }] of store.objects) {
      for (let at = 0; at < bytes.length; at += 1 + Math.floor(bytes.length / 40)) {
        const changed = bytes.slice();
        changed[at] = (changed[at] ?? 0) ^ 1;
        store.objects.set(key, { bytes: changed, writtenMs });
        const read = async () => {
          await bucket.cluster();
          await restored(await chosenBackup(bucket, null), keys);
        };
        await expect(read(), `${key} at ${at}`).rejects.toThrow();
      }
      store.objects.set(key, { bytes, writtenMs });
    }
    await expectWhole(0, keys);
  }
});

test("nothing is written in clear while it is unknown whether the last backup is encrypted", async () => {
  log.append(10);
  const { key } = await take({}, {}, keysOf(1));
  store.before = (_, wanted) => {
    if (wanted === key) throw new Error("store down");
  };
  await expect(take()).rejects.toThrow("store down");
});

test("a time selects the first backup that has everything until then", async () => {
  const bucket = new BackupBucket(store, null);
  const begun = store.nowMs;
  for (let hour = 0; hour < 3; hour++) {
    log.append(10);
    await take();
    store.nowMs += HOUR_MS;
  }
  const lastOf = async (ms: number) => (await chosenBackup(bucket, ms)).end.index;
  expect(await lastOf(begun - 1)).toBe(10);
  expect(await lastOf(begun + 1)).toBe(20);
  expect(await lastOf(begun + 2 * HOUR_MS)).toBe(30);
  await expect(lastOf(begun + 2 * HOUR_MS + 1)).rejects.toThrow("--until: the newest backup is of");
});

test("a backup from a machine with a wrong clock counts as old as the next one", async () => {
  const bucket = new BackupBucket(store, null);
  const rightMs = store.nowMs;
  const stored = [];
  for (const clockMs of [0, 9000 * HOUR_MS, HOUR_MS]) {
    log.append(10);
    stored.push((await take({}, { now: () => rightMs + clockMs })).key);
  }
  const backups = await bucket.backups();
  expect(backups.map(({ key }) => key)).toEqual(stored);
  const hours = backups.map(({ timeMs }) => (timeMs - rightMs) / HOUR_MS);
  expect(hours).toEqual([0, 1, 1]);
  expect((await chosenBackup(bucket, null)).end).toEqual(log.end);
});

describe("deleting old backups", () => {
  const keep = (hours: number) => new BackupBucket(store, null).prune(hours * HOUR_MS);

  /** Takes a backup, during which `meanwhile` happens after two files. */
  async function takeWhile(meanwhile: () => Promise<void>, source = {}): Promise<void> {
    let files = 0;
    const open: BucketBackupOptions["open"] = async function* (known) {
      for await (const message of log.stream(known, source)) {
        yield message;
        if (message.kind === "file" && ++files === 2) await meanwhile();
      }
    };
    await take({}, { open });
  }

  test("keeps the newest, and the files that it shares with them", async () => {
    for (let day = 0; day < 6; day++) {
      log.append(12);
      await take({ baseIndex: day * 10 });
      store.nowMs += 24 * HOUR_MS;
    }
    const files = store.objects.size;
    expect(await keep(50)).toBe(3);
    expect(store.objects.size).toBeLessThan(files - 3);
    await expectWhole(50);
    store.nowMs += 1000 * HOUR_MS;
    expect(await keep(50)).toBe(0);
    await take({ baseIndex: 60 });
    expect(await keep(1)).toBe(2);
    store.nowMs += 25 * HOUR_MS;
    await take({ baseIndex: 60 });
    expect(await keep(1)).toBe(1);
    expect(await keep(1)).toBe(0);
    await expectWhole(60);
  });

  test("deletes no young backup because the store's clock is or was far ahead", async () => {
    const begunMs = store.nowMs;
    for (const [day, aheadHours] of [0, 0, 9000, 0].entries()) {
      const rightMs = begunMs + day * 24 * HOUR_MS;
      store.nowMs = rightMs + aheadHours * HOUR_MS;
      log.append(12);
      await take({}, { now: () => rightMs });
      expect(await keep(200)).toBe(0);
    }
  });

  test("deletes nothing if the store does not find a backup that it lists", async () => {
    log.append(60);
    await take();
    store.nowMs += 1000 * HOUR_MS;
    await take();
    const { size } = store.objects;
    store.get = async () => null;
    await keep(1);
    expect(store.objects.size).toBe(size);
  });

  test("leaves alone what a slow backup has uploaded", async () => {
    log.append(60);
    await takeWhile(async () => {
      store.nowMs += 23 * HOUR_MS;
      await keep(1);
    });
    await expectWhole();
  });

  test("leaves alone what a slow backup continues, although newer ones do without it", async () => {
    log.append(60);
    await take();
    store.nowMs += 100 * HOUR_MS;
    log.append(60);
    await takeWhile(async () => {
      await take({ baseIndex: 70 });
      store.nowMs += 23 * HOUR_MS;
      await take({ baseIndex: 70 });
      await keep(1);
    });
    const bucket = new BackupBucket(store, null);
    const kept = await Promise.all((await bucket.backups()).map(({ key }) => bucket.read(key)));
    const bases = kept.map((backup) => backup?.files[0]?.name);
    expect(new Set(bases).size).toBe(2);
    for (const backup of kept) await restored(backup as BucketBackup);
  });

  test("does not keep files for the progress of a backup that ended long ago", async () => {
    log.append(400);
    await take();
    expect(store.objects.has(UNFINISHED_KEY)).toBe(true);
    for (let round = 0; round < 2; round++) {
      store.nowMs += 100 * HOUR_MS;
      await take({ baseIndex: 399 });
    }
    await keep(1);
    expect(segments().filter((key) => store.objects.has(key))).toHaveLength(1);
    await expectWhole(399);
  });

  test("stops at a backup that cannot be read", async () => {
    log.append(20);
    await take();
    const [{ key } = { key: "" }] = await new BackupBucket(store, null).backups();
    store.objects.set(key, { bytes: new Uint8Array(9), writtenMs: 0 });
    store.nowMs += 1000 * HOUR_MS;
    log.append(20);
    await take();
    await expect(keep(1000)).rejects.toThrow(`${key} cannot be used`);
    expect(segments().every((segment) => store.objects.has(segment))).toBe(true);
  });
});

/** What happens at the same time, each part after some turns of the event loop. */
const act = fc.record({
  what: fc.constantFrom("backup", "backup", "prune"),
  member: fc.integer({ min: 1, max: 3 }),
  after: fc.integer({ min: 0, max: 150 }),
  breaksAfter: fc.oneof(fc.constant(Number.POSITIVE_INFINITY), fc.integer({ min: 0, max: 30 })),
});
const round = fc.record({
  appended: fc.integer({ min: 0, max: 25 }),
  trimmed: fc.integer({ min: 0, max: 12 }),
  hours: fc.constantFrom(0, 1, 7, 25, 80),
  /** While the acts run. */
  slowHours: fc.constantFrom(0, 0, 5, 22),
  slowAt: fc.integer({ min: 1, max: 40 }),
  acts: fc.array(act, { minLength: 1, maxLength: 3 }),
});

test("every backup that is listed can be restored, whatever ran at the same time or was interrupted", async () => {
  await fc.assert(
    fc.property(fc.array(round, { minLength: 1, maxLength: 7 }), async (rounds) => {
      store = new MemoryStore();
      log = new BackedUpLog();
      log.append(5);
      const bucket = new BackupBucket(store, null);
      let baseIndex = 0;
      for (const { appended, trimmed, hours, slowHours, slowAt, acts } of rounds) {
        log.append(appended);
        baseIndex = Math.min(baseIndex + trimmed, log.end.index - 1);
        let operations = 0;
        store.before = async () => {
          if (++operations === slowAt) store.nowMs += slowHours * HOUR_MS;
          for (let turn = 0; turn < 5; turn++) await Promise.resolve();
        };
        const results = acts.map(async ({ what, member, after, breaksAfter }) => {
          for (let turn = 0; turn < after; turn++) await Promise.resolve();
          if (what === "prune") return bucket.prune(2 * HOUR_MS);
          const open: BucketBackupOptions["open"] = async function* (known) {
            let count = 0;
            for await (const message of log.stream(known, { member, baseIndex })) {
              if (count++ >= breaksAfter) throw new Error("broken off");
              yield message;
            }
          };
          return take({}, { open });
        });
        for (const result of await Promise.allSettled(results)) {
          if (result.status === "rejected") expect(String(result.reason)).toContain("broken off");
        }
        store.before = () => undefined;
        store.nowMs += hours * HOUR_MS;
        for (const { key } of await bucket.backups()) {
          const backup = await bucket.read(key);
          const first = backup?.files[0];
          const begin = first?.name.endsWith(".checkpoint") === true ? first.end.index : 0;
          const entries = hex(await restored(backup as BucketBackup));
          expect(entries).toEqual(hex(log.entries.slice(begin, backup?.end.index)));
        }
      }
    }),
    { numRuns: 25 },
  );
});
