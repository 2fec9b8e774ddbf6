// Offloading, compaction, erasure, backups, restores and recoveries of a node whose records are in packs.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { framesIn } from "../../sim/checks/disk/archived-frames.ts";
import { checkLog } from "../../src/backup/offline/log-check.ts";
import { withLogFiles } from "../../src/backup/offline/log-files.ts";
import { runBackup } from "../../src/cli/storage/backup.ts";
import { recover, runRecover } from "../../src/cli/storage/recover.ts";
import { type RestoreFlags, restore } from "../../src/cli/storage/restore.ts";
import { KAFKA_CODEC } from "../../src/core/entries/entry.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { addressOf, clientOf, recordsOf } from "./archived-node.ts";
import { ObjectWorld, printedBy } from "./offloading-node.ts";
import { type FoundPack, PackedNode, packsIn } from "./packed-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

// Each command listens to it.
process.stdout.setMaxListeners(0);
const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);
let home: string;
let node: PackedNode;

/** Half of each value does not shrink. */
const recordAt = (nth: number) =>
  `k${nth}=<${nth}>${createHash("sha256").update(`${nth}`).digest("hex")}`;
const some = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, nth) => recordAt(from + nth));

/** `orders` has Kafka's batches, which get ready packs. `clicks` has Cairn's, which get plain ones. */
function fill(from: number, to: number): void {
  for (const record of some(from, to)) {
    node.produceEach("orders", record);
    node.put("clicks", record);
  }
  node.archive();
}

async function start(made = new PackedNode(home)): Promise<void> {
  node = made;
  await serveS3(node.store);
  for (const name of ["orders", "clicks"]) node.create(name);
}

beforeEach(async () => {
  home = await addressOf();
  await start();
});

/** What a node on a real disk serves. */
async function servedFrom(directory: string, address = home) {
  const { ballast: _, ...records } = await recordsOf(await clientOf(directory, address));
  return records;
}

async function restored(flags: RestoreFlags = {}) {
  const address = await addressOf();
  const { into, missing } = await restore(BUCKET, newPath(), { ...flags, address });
  expect(missing).toEqual([]);
  expectBothForms(packsIn(into));
  return servedFrom(into, address);
}

function expectBothForms(packs: readonly FoundPack[]): void {
  expect(new Set(packs.map(({ isReady }) => isReady))).toEqual(new Set([true, false]));
}

const findingsOf = async (directory: string) =>
  (await withLogFiles(directory, "", checkLog)).findings.filter(({ level }) => level !== "note");

/** Whether the text is in any file, as it is or in a pack. */
const isOnDisk = (text: string) =>
  [...node.image.values(), ...node.packs.map(({ bytes }) => bytes)].some((bytes) =>
    Buffer.from(bytes).includes(text),
  );

test("a backup from before the packing is continued, and its restore has packs", async () => {
  // The records must be most of the directory, which then shrinks to less than half of the backup.
  const records = Array.from({ length: 400 }, (_, nth) => `k${nth}=${"v".repeat(1000)}`);
  node.fileBytes = 30_000;
  node.produceEach("orders", ...records);
  fill(0, 20);
  expect(node.packs).toEqual([]);
  const backUp = async () =>
    (await node.backUp()).backup.files.flatMap((each) =>
      each.name.endsWith(".frames") ? each.object : [],
    );
  const before = await backUp();
  const [whole = 0] = node.sent;
  node.pack();
  expectBothForms(node.packs);
  expect(node.node.host.status().disk?.storeBytes).toBeLessThan(whole / 2);
  node.produceEach("orders", "z=last");
  expect((await backUp()).slice(0, before.length - 1)).toEqual(before.slice(0, -1));
  expect(node.sent[0]).toBeLessThan(whole / 5);
  const orders = [...records, ...some(0, 20), "z=last"];
  expect(await restored()).toEqual({ orders, clicks: some(0, 20) });
});

test("a restore to a time ends inside a pack", async () => {
  for (const record of some(0, 20)) node.produceEach("orders", record);
  node.put("clicks", ...some(0, 20));
  const until = node.time();
  fill(20, 40);
  node.pack();
  const across = node.packs.filter(({ span }) => span.offset < 20 && span.offset + span.count > 20);
  expectBothForms(across);
  await node.backUp();
  expect(await restored({ until })).toEqual({ orders: some(0, 20), clicks: some(0, 20) });
});

test("compaction removes records from packs, and packs the rest again", async () => {
  node.create("prices", { cleanup: "compact" });
  node.produceEach("prices", ...some(0, 40));
  node.archive();
  node.node.wait(40_000);
  const hasPacked = (text: string) => node.packs.some(({ bytes }) => bytes.includes(text));
  expect(["<7>", "<8>", "<9>"].filter(hasPacked)).toHaveLength(3);
  node.produceEach("prices", "k9", "k7=new");
  node.archive();
  node.node.wait(200_000);
  expect(["<7>", "<8>", "<9>"].filter(isOnDisk)).toEqual(["<8>"]);
  expect(hasPacked("<8>")).toBe(true);
  const prices = [...some(0, 7), recordAt(8), ...some(10, 40), "k9=", "k7=new"];
  expect(await servedFrom(node.copyTo(newPath()))).toEqual({ prices });
});

test("records that are trimmed inside a pack leave the disk within 1,440 rounds", async () => {
  fill(0, 40);
  node.pack();
  expectBothForms(node.packs.filter(({ span }) => span.offset === 0 && span.count > 3));
  for (const topic of ["orders", "clicks"]) node.trim(topic, 3);
  node.node.wait(10_000);
  expect(isOnDisk("<2>")).toBe(true);
  node.node.wait(135_000);
  expect(["<0>", "<2>", "<3>"].filter(isOnDisk)).toEqual(["<3>"]);
  expectBothForms(node.packs.filter(({ span }) => span.offset === 3));
  const left = some(3, 40);
  expect(await servedFrom(node.copyTo(newPath()))).toEqual({ orders: left, clicks: left });
});

test("packed records are offloaded as the same frames", async () => {
  const world = new ObjectWorld(newPath());
  const logSizes = { objectBlockBytes: 500, objectBytesMin: 1, objectBytesMax: 10_000 };
  const options = { offloadTo: world.folder, logSizes };
  await start(new PackedNode(home, { timeline: world.timeline, store: world.port, options }));
  fill(0, 100);
  const topics = ["orders", "clicks"];
  const before = topics.map((name) => node.framesOf(name));
  node.pack();
  expectBothForms(node.packs);
  for (const name of topics) node.configure(name, { offload: true, localRetentionMs: 1000 });
  node.node.wait(150_000);
  // The last few records are too little for an object.
  expect([world.names.length > 2, isOnDisk("<80>")]).toEqual([true, false]);
  expect(topics.map((name) => node.framesOf(name))).toEqual(before);
  expect(before.map(({ length }) => length)).toEqual([100, 100]);
});

describe("`recover`", () => {
  const ALL = { orders: some(0, 150), clicks: some(0, 150) };

  /** Changes the topic's second pack, removes the files that match, and recovers the directory. */
  async function recovered(topic: string, change: (pack: Buffer) => unknown, lost = /^$/) {
    fill(0, 150);
    node.pack();
    const directory = node.copyTo(newPath());
    expect(await findingsOf(directory)).toEqual([]);
    const packs = packsIn(directory).filter(({ isReady }) => isReady === (topic === "orders"));
    const { file, position, length, span } = packs[1] as FoundPack;
    const bytes = readFileSync(path.join(directory, file));
    change(bytes.subarray(position, position + length));
    writeFileSync(path.join(directory, file), bytes);
    expect(await findingsOf(directory)).toMatchObject([{ file }]);
    for (const name of readdirSync(directory))
      if (lost.test(name)) rmSync(path.join(directory, name));
    const { error } = await printedBy(() => runRecover([directory], { inPlace: true, yes: true }));
    expect(error).toBeNull();
    expect(packsIn(directory)).not.toHaveLength(0);
    expect(await findingsOf(directory)).toEqual([]);
    return { span, records: await servedFrom(directory) };
  }

  test.each([
    ["the records of a ready pack", "orders", -30],
    ["the length of a plain pack", "clicks", 6],
  ])("loses nothing for one wrong bit in %s", async (_, topic, place) => {
    const { records } = await recovered(topic, (pack) => {
      const at = (pack.length + place) % pack.length;
      pack.writeUInt8(pack.readUInt8(at) ^ 16, at);
    });
    expect(records).toEqual(ALL);
  });

  test.each([
    ["a plain pack", "clicks", undefined],
    ["a ready pack, without tables and the archive's manifest", "orders", /\.table$|^archive-/],
  ] as const)("loses no other pack for a zeroed sector in %s", async (_, topic, lost) => {
    const { records, span } = await recovered(topic, (pack) => pack.fill(0, 0, 512), lost);
    expect(span.count).toBeLessThan(75);
    expect(records).toEqual({ ...ALL, [topic]: ALL[topic].toSpliced(span.offset, span.count) });
  });
});

describe("`recover` with several directories", () => {
  const ALL = { orders: some(0, 150), clicks: some(0, 150) };
  const packsOf = (directory: string, topic: string) =>
    packsIn(directory).filter(({ isReady }) => isReady === (topic === "orders"));

  function change(directory: string, file: string, edit: (bytes: Buffer) => unknown): void {
    const bytes = readFileSync(path.join(directory, file));
    edit(bytes);
    writeFileSync(path.join(directory, file), bytes);
  }

  function erase(directory: string, ...packs: readonly (FoundPack | undefined)[]): void {
    for (const { file, position, length } of packs as FoundPack[])
      change(directory, file, (bytes) => bytes.fill(0, position, position + length));
  }

  /** Destroys the header of the plain frame with this text, which is in its key or value. */
  function eraseFrame(directory: string, text: string, topic: "orders" | "clicks"): void {
    for (const file of readdirSync(directory).filter((name) => name.endsWith(".archive"))) {
      change(directory, file, (bytes) => {
        const frame = framesIn(file, bytes).find(
          ({ head }) =>
            Buffer.from(head.frame).includes(text) &&
            (head.codec === KAFKA_CODEC) === (topic === "orders"),
        );
        if (frame !== undefined) bytes.fill(0, frame.position, frame.end);
      });
    }
  }

  /** One directory has adopted segments, and two have packs. */
  function directories(): [string, string, string] {
    fill(0, 150);
    const adopted = node.copyTo(newPath());
    node.pack();
    return [node.copyTo(newPath()), node.copyTo(newPath()), adopted];
  }

  async function recovered(all: readonly string[]) {
    const address = await addressOf();
    const flags = { into: newPath(), yes: true };
    const { into, mayBeLost } = await recover(all, flags, () => undefined);
    expect(await findingsOf(into)).toEqual([]);
    return { mayBeLost, records: await servedFrom(into, address) };
  }

  test("loses nothing that any of them has, however their damage overlaps", async () => {
    const [a, b, adopted] = directories();
    const [orders, clicks] = [packsOf(a, "orders"), packsOf(a, "clicks")];
    erase(a, orders[0], orders[1], clicks[0]);
    erase(b, orders[1], clicks[0], clicks[1]);
    eraseFrame(adopted, "<3>", "orders");
    eraseFrame(adopted, `<${clicks[1]?.span.offset}>`, "clicks");
    expect(await recovered([a, b, adopted])).toEqual({ mayBeLost: [], records: ALL });
  });

  test("loses only the record that all of them lack, and says which", async () => {
    const [a, b, adopted] = directories();
    const pack = packsOf(a, "orders")[1] as FoundPack;
    const offset = pack.span.offset + 2;
    for (const directory of [a, b]) erase(directory, pack);
    eraseFrame(adopted, `<${offset}>`, "orders");
    const { mayBeLost, records } = await recovered([a, b, adopted]);
    expect(records).toEqual({ ...ALL, orders: ALL.orders.toSpliced(offset, 1) });
    expect(mayBeLost).toEqual([
      expect.stringMatching(/^entry \d+, damaged in every directory$/),
      `orders, partition 0: offset ${offset}, which readers will skip`,
    ]);
  });

  test("a backup of what it has made is whole, although it has a gap", async () => {
    const [a, b] = directories();
    const pack = packsOf(a, "clicks")[1] as FoundPack;
    for (const directory of [a, b]) erase(directory, pack);
    const [address, backup] = [await addressOf(), newPath()];
    const { into } = await recover([a, b], { into: newPath(), yes: true }, () => undefined);
    await clientOf(into, address);
    await printedBy(() => runBackup({ to: backup, addr: address, plaintext: true }, "0.8.0"));
    const other = await addressOf();
    const { into: restoredTo, missing } = await restore(backup, newPath(), { address: other });
    const clicks = ALL.clicks.toSpliced(pack.span.offset, pack.span.count);
    expect([missing, await servedFrom(restoredTo, other)]).toEqual([[], { ...ALL, clicks }]);
  });
});
