// Backups, restores and recoveries of a node whose older records are in object storage.

import {
  copyFileSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { ObjectKey } from "../../src/adapters/object-store/object-cipher.ts";
import { runDump } from "../../src/cli/storage/log-dump.ts";
import { recover, runRecover } from "../../src/cli/storage/recover.ts";
import {
  type RestoreFlags,
  restore,
  runRestore,
  runVerifyBackup,
  verifyBackup,
} from "../../src/cli/storage/restore.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ADDRESS, ObjectWorld, OffloadingNode, printedBy } from "./offloading-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

// Each command listens to it.
process.stdout.setMaxListeners(0);
const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);

const LOCAL_MS = 60_000;
const KEEP_MS = 400_000;
let world: ObjectWorld;
let node: OffloadingNode;

const put = (keys: string, to = node) =>
  to.put("t", ...[...keys].map((key) => `${key}=value of ${key}`));
const keysOf = (of: OffloadingNode, from?: number) => of.keys("t", from).join("");
const fileOf = (nth: number) => path.join(world.folder, world.names[nth] ?? "");

function offload(...objects: readonly string[]): void {
  for (const keys of objects) {
    put(keys);
    node.offloadAll("t");
  }
  node.churn();
}

async function backUp() {
  const taken = await node.backUp();
  await world.publish();
  return { ...taken, address: `${BUCKET}/${taken.key}` };
}

async function restored(flags: RestoreFlags = {}, from = BUCKET) {
  const result = await restore(from, newPath(), { ...flags, address: ADDRESS });
  return { ...result, copy: new OffloadingNode(world, result) };
}

function flip(file: string, at: (bytes: Buffer) => number): void {
  const bytes = readFileSync(file);
  const position = at(bytes);
  expect(position).toBeGreaterThan(0);
  bytes.writeUInt8(bytes.readUInt8(position) ^ 1, position);
  writeFileSync(file, bytes);
}

function keyFileOf(...secrets: readonly Uint8Array[]): string {
  const file = newPath();
  writeFileSync(file, secrets.map((secret) => Buffer.from(secret).toString("hex")).join("\n"));
  return file;
}
const [OLD, NEW] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array];

beforeEach(async () => {
  world = new ObjectWorld(newPath());
  node = new OffloadingNode(world);
  await serveS3(node.store);
  node.control({ kind: "settings", changes: { "offload-keep-ms": KEEP_MS } });
  node.createOffloading("t", LOCAL_MS);
  // Without a local record the log would be cut at its start, and need no archive.
  node.create("other");
  node.put("other", "k=1");
  // The first records become due together, and so make one object.
  node.node.wait(500);
});

describe("a backup", () => {
  beforeEach(() => {
    offload("ab", "cd", "ef");
    put("g");
  });

  test("names its objects, and is whole until the time that it gives", async () => {
    const { backup } = await backUp();
    const { lines } = await printedBy(() => runVerifyBackup(BUCKET, { json: true }));
    const { objects, wholeUntil, borrowed } = JSON.parse(lines[0] ?? "").offloaded;
    const names = world.names;
    expect(objects).toMatchObject(names.map((name) => ({ topic: "t", name })));
    expect([Date.parse(wholeUntil) - Date.parse(backup.time), borrowed]).toEqual([KEEP_MS, 0]);

    node.trim("t", 4);
    node.node.wait(Date.parse(wholeUntil) - world.store.nowMs);
    await world.publish();
    expect(keysOf((await restored()).copy)).toBe("abcdefg");

    node.node.wait(KEEP_MS);
    await world.publish();
    const refusal = `${names[0]}, of the topic t: it is missing`;
    await expect(verifyBackup(BUCKET)).rejects.toThrow(refusal);
    await expect(restored()).rejects.toThrow(refusal);
    const { copy, missing, damaged } = await restored({ allowMissing: true });
    expect(missing).toEqual([{ topic: "t", partition: 0, startOffset: 0, endOffset: 4 }]);
    expect([keysOf(copy), damaged]).toEqual(["efg", []]);
  });

  test("keeps the intact objects before one that is missing", async () => {
    const lost = world.names[1] ?? "";
    world.store.objects.delete(lost);
    await backUp();
    const { copy, missing, damaged } = await restored({ allowMissing: true });
    expect([missing, damaged]).toMatchObject([[], [{ name: lost, reason: "missing" }]]);
    expect(copy.keys("t")).toEqual(["a", "b", expect.stringContaining(lost)]);
    expect(keysOf(copy, 4)).toBe("efg");
  });

  test("whose objects are all gone gives its local records", async () => {
    await backUp();
    for (const nth of [0, 1, 2]) rmSync(fileOf(nth));
    const { copy, missing, objects } = await restored({ allowMissing: true });
    expect([keysOf(copy), missing, objects]).toMatchObject(["g", [{ endOffset: 6 }], null]);
  });

  test("finds an object that is cut off or replaced, and a changed record", async () => {
    await backUp();
    flip(fileOf(0), (bytes) => bytes.indexOf("value of b"));
    await expect(runVerifyBackup(BUCKET, {})).rejects.toThrow(
      `${world.names[0]}, of the topic t: the checksum of a block does not match`,
    );
    for (const checkObjects of ["quick", "none"]) {
      const said = await printedBy(() => runVerifyBackup(BUCKET, { checkObjects }));
      expect(said.lines.join("\n")).not.toContain("whole");
      const json = await printedBy(() => runVerifyBackup(BUCKET, { checkObjects, json: true }));
      expect(JSON.parse(json.lines[0] ?? "")).toMatchObject({ whole: null });
    }
    writeFileSync(fileOf(1), readFileSync(fileOf(1)).subarray(0, -1));
    await expect(verifyBackup(BUCKET)).rejects.toThrow(
      `${world.names[1]}, of the topic t: it is cut off`,
    );
    copyFileSync(fileOf(1), fileOf(2));
    await expect(verifyBackup(BUCKET)).rejects.toThrow(`${world.names[2]}, of the topic t:`);
  });

  test("does not take a store that is away for lost objects", async () => {
    await backUp();
    const moved = newPath();
    renameSync(world.folder, moved);
    await expect(restored({ allowMissing: true })).rejects.toThrow(
      "cannot read an offloaded object",
    );
    for (const flags of [{ offloadTo: moved }, { checkObjects: "none" }])
      expect(keysOf((await restored(flags)).copy)).toBe("abcdefg");
    await expect(restored({ checkObjects: "some" })).rejects.toThrow(
      "expected quick, full or none",
    );
  });
});

test("a backup names the keys of its objects, and the one that is not at hand", async () => {
  world.key = new ObjectKey(OLD);
  offload("ab");
  await backUp();
  const { lines } = await printedBy(() => runVerifyBackup(BUCKET, { checkObjects: "none" }));
  expect(lines).toContain(`they are encrypted with the keys ${world.key.id}`);
  for (const flags of [{}, { offloadKeyFile: keyFileOf(NEW) }])
    await expect(restored({ ...flags, allowMissing: true })).rejects.toThrow(
      `needs the key ${world.key.id}`,
    );
  await verifyBackup(BUCKET, { offloadKeyFile: keyFileOf(NEW, OLD), checkObjects: "full" });
});

describe("a restored cluster", () => {
  test("says that it borrows, and deletes no object of the old one", async () => {
    offload("ab", "cd");
    await backUp();
    offload("ef");
    const theirs = world.names;
    const { lines } = await printedBy(() => runRestore(BUCKET, newPath(), {}));
    expect(lines.join("\n")).toContain(`It borrows 2 offloaded objects at ${world.folder}`);
    expect(lines.join("\n")).toContain(`--offload-to ${world.folder}`);

    const { copy } = await restored();
    put("xy", copy);
    copy.offloadAll("t");
    expect([keysOf(copy), keysOf(node)]).toEqual(["abcdxy", "abcdef"]);
    const own = world.names.at(-1) ?? "";
    expect(own.split("/")[0]).not.toBe(theirs[0]?.split("/")[0]);
    copy.delete("t");
    copy.node.wait(2 * KEEP_MS);
    expect(world.names).toEqual(theirs);
  });

  test("has backups that promise no time, and can be restored again", async () => {
    offload("ab");
    await backUp();
    node = (await restored()).copy;
    await serveS3(node.store);
    offload("cd");
    const { backup } = await backUp();
    const { lines } = await printedBy(() => runVerifyBackup(BUCKET, { json: true }));
    expect(JSON.parse(lines[0] ?? "").offloaded).toMatchObject({
      borrowed: 1,
      wholeUntil: backup.time,
    });
    const names = world.names;
    const { copy } = await restored();
    expect(keysOf(copy)).toBe("abcd");
    copy.delete("t");
    copy.node.wait(2 * KEEP_MS);
    expect(world.names).toEqual(names);
  });
});

describe("a restore to a time", () => {
  /** New records take the offsets of those after the cut, and must be uploaded themselves. */
  function expectGoesOn(copy: OffloadingNode, keys: string): void {
    expect(keysOf(copy)).toBe(keys);
    put("xyz", copy);
    copy.offloadAll("t");
    expect(keysOf(copy)).toBe(`${keys}xyz`);
  }

  test("lists no object with later records", async () => {
    offload("ab");
    put("c");
    await backUp();
    put("d");
    const until = node.time();
    put("e");
    node.churn();
    await backUp();
    offload("f");
    await backUp();
    const { copy, missing, objects } = await restored({ until });
    expect([missing, objects?.objects.length]).toEqual([[], 1]);
    expectGoesOn(copy, "abcd");
  });

  test("is refused if its records are only in such an object, and names a backup that works", async () => {
    offload("ab");
    put("c");
    const older = await backUp();
    put("d");
    const until = node.time();
    offload("e");
    await backUp();
    const refusal = await restored({ until }).catch((error: Error) => error.message);
    expect(refusal).toContain("topic t, partition 0: offsets 3 to 4");
    expect(refusal).toContain(older.address);
    expectGoesOn((await restored({}, older.address)).copy, "abc");
    expectGoesOn((await restored({ until, allowMissing: true })).copy, "abc");
  });

  test.each(["deletion", "trim"])(
    "undoes a %s with the objects stored just before",
    async (how) => {
      offload("ab");
      await backUp();
      put("cd");
      node.offloadAll("t");
      put("e");
      node.offloadAll("t");
      node.put("other", "k=2");
      const until = node.time();
      if (how === "trim") node.trim("t", 5);
      else node.delete("t");
      node.churn();
      await backUp();
      // Nothing says where a deleted topic ended.
      const { copy, objects } = await restored({ until, allowMissing: how === "deletion" });
      expect(objects?.objects.length).toBe(3);
      expectGoesOn(copy, "abcde");
    },
  );

  /** "d" was written after the first backup, and offloaded between the cut and the second. */
  async function restoredWithout(before: string) {
    offload("ab");
    put(before);
    await backUp();
    // It fills a file, which is freed with it.
    node.put("t", `d=${"d".repeat(3500)}`);
    node.churn();
    node.node.wait(LOCAL_MS / 2);
    put("e");
    const until = node.time();
    node.put("other", "k=2");
    const wanted = node.partition("t").endOffset - 1;
    while (node.partition("t").localStart < wanted) node.node.wait(500);
    node.churn();
    await backUp();
    const result = await restored({ until, allowMissing: true });
    expect(result.missing).toMatchObject([{ startOffset: wanted - 1, endOffset: wanted }]);
    return result.copy;
  }

  test("keeps the objects before a gap, and goes on offloading", async () => {
    expectGoesOn(await restoredWithout(""), "abe");
  });

  test("keeps the local records before a gap, and then leaves the topic on the disk", async () => {
    const copy = await restoredWithout("c");
    put("x", copy);
    copy.node.wait(3 * LOCAL_MS);
    expect([keysOf(copy), copy.partition("t").localStart]).toEqual(["abcex", 2]);
    expect(copy.node.notices.filter(({ what }) => what.startsWith("offload"))).toEqual([]);
  });

  test("keeps a trim that came before it", async () => {
    offload("ab");
    await backUp();
    put("cd");
    node.offloadAll("t");
    put("ze");
    node.trim("t", 5);
    const until = node.time();
    put("f");
    node.churn();
    await backUp();
    expectGoesOn((await restored({ until })).copy, "e");
  });

  test("after the last checkpoint takes the list from the log", async () => {
    node.delete("other");
    offload("ab");
    const until = node.time();
    put("c");
    await backUp();
    expectGoesOn((await restored({ until })).copy, "ab");
  });
});

describe("a damaged local batch", () => {
  async function damagedDirectory(key = "f"): Promise<string> {
    offload("ab", "cd");
    put("ef");
    node.churn();
    put("g");
    node.churn();
    await world.publish();
    const directory = node.copyTo(newPath());
    const files = readdirSync(directory).map((name) => path.join(directory, name));
    const file = files.find((each) => readFileSync(each).includes(`value of ${key}`)) ?? "";
    flip(file, (bytes) => bytes.indexOf(`value of ${key}`));
    return directory;
  }

  test("costs a single node only that batch, and the topic still offloads", async () => {
    const directory = await damagedDirectory();
    const { lines } = await printedBy(() => runRecover([directory], { yes: true, json: true }));
    const { directory: into, to: identity, ...facts } = JSON.parse(lines[0] ?? "");
    expect(facts).toMatchObject({
      lost: [{ topic: "t", partition: 0, startOffset: 5, endOffset: 6 }],
      borrowed: { objects: 2 },
    });
    const copy = new OffloadingNode(world, { into, identity });
    expect(keysOf(copy)).toBe("abcdeg");
    put("h", copy);
    copy.offloadAll("t");
    expect(keysOf(copy)).toBe("abcdegh");
  });

  test("at the end of a partition does not hold up offloading", async () => {
    const directory = await damagedDirectory("g");
    const { lines } = await printedBy(() => runRecover([directory], { yes: true, json: true }));
    const { directory: into, to: identity } = JSON.parse(lines[0] ?? "");
    const copy = new OffloadingNode(world, { into, identity });
    copy.node.wait(3 * LOCAL_MS);
    expect(copy.partition("t").localStart).toBe(6);
    expect(copy.node.host.status().disk.damage).toBeNull();
    put("h", copy);
    copy.offloadAll("t");
    expect(keysOf(copy)).toBe("abcdefh");
  });

  test("costs one part of the log no offloaded record, and leaves a gap that it reports", async () => {
    const directory = await damagedDirectory();
    const flags = { yes: true, json: true, part: "1" };
    const { lines } = await printedBy(() => runRecover([directory], flags));
    expect(JSON.parse(lines[0] ?? "")).toMatchObject({
      mayBeLost: expect.arrayContaining(["t, partition 0: offset 5, which readers will skip"]),
      borrowed: { objects: 2 },
    });
    const plan = await recover([directory], { yes: true, into: newPath() }, () => undefined);
    const copy = new OffloadingNode(world, plan);
    expect(keysOf(copy)).toBe("abcdeg");
    put("h", copy);
    copy.offloadAll("t");
    expect(keysOf(copy)).toBe("abcdegh");
  });
});

describe("the dump of an object", () => {
  // All records become due together, and so make one object.
  beforeEach(() => node.node.wait(LOCAL_MS / 16));

  const dump = async (file: string, flags = {}) => {
    const { lines, error } = await printedBy(() =>
      runDump(file, { json: true, values: true, ...flags }),
    );
    const entries = lines.map((line) => JSON.parse(line));
    const shown = entries.map(({ topic, offset, records, transaction }) =>
      [topic, offset, records?.[0].key, transaction].filter((each) => each !== undefined).join(" "),
    );
    return { shown, error };
  };

  test("has its records and the outcomes of their transactions, also from a bucket", async () => {
    const by = { producerId: 7, epoch: 0 };
    const init = { kind: "init", id: "x", by: null, timeoutMs: 900_000, newProducerId: 7 } as const;
    node.control({ kind: "transaction", change: init });
    for (const [nth, outcome] of (["abort", "commit"] as const).entries()) {
      node.putIn("x", by, nth, "t", `k${nth}`);
      const change = {
        kind: "end",
        id: "x",
        by,
        outcome,
        raisesEpoch: false,
        commits: [],
      } as const;
      node.control({ kind: "transaction", change });
    }
    node.node.wait(100);
    offload("a");
    await world.publish();
    const shown = [
      "t 0 k0 aborted",
      "t 1 abort-marker",
      "t 2 k1 committed",
      "t 3 commit-marker",
      "t 4 a",
    ];
    expect(await dump(fileOf(0))).toEqual({ shown, error: null });
    await node.store.put("some/object", readFileSync(fileOf(0)));
    expect((await dump(`${BUCKET}/some/object`, { count: "2" })).shown).toEqual(shown.slice(0, 2));
    expect((await dump(`${BUCKET}/some/other`)).error).toContain("does not exist");
  });

  test("needs the key of an encrypted one", async () => {
    world.key = new ObjectKey(OLD);
    offload("ab");
    await world.publish();
    for (const flags of [{}, { offloadKeyFile: keyFileOf(NEW) }])
      expect((await dump(fileOf(0), flags)).error).toContain("needs its key in --offload-key-file");
    const offloadKeyFile = keyFileOf(NEW, OLD);
    expect((await dump(fileOf(0), { offloadKeyFile })).shown).toEqual(["t 0 a", "t 1 b"]);
  });

  test("names a corrupt block, and prints the others", async () => {
    node.put("t", ...[..."abc"].map((key) => `${key}=${key.repeat(400)}`));
    node.offloadAll("t");
    await world.publish();
    flip(fileOf(0), (bytes) => bytes.indexOf("bbbb"));
    const { shown, error } = await dump(fileOf(0));
    expect(shown).toEqual(["t 0 a", "t 2 c"]);
    expect(error).toContain("offset 1 of partition 0 cannot be read");
  });
});
