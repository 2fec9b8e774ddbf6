// Backups, restores and recoveries of a node whose older records are in its archive.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import type { SimDisk } from "../../sim/world/sim-disk.ts";
import { loadBackup } from "../../src/backup/bucket/load.ts";
import { baseOf, encodeObject } from "../../src/backup/bucket/manifest.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import { checkLog } from "../../src/backup/offline/log-check.ts";
import { withLogFiles } from "../../src/backup/offline/log-files.ts";
import { recover } from "../../src/cli/storage/recover.ts";
import { type RestoreFlags, restore, verifyBackup } from "../../src/cli/storage/restore.ts";
import type { NodeId, Offset, PartitionId } from "../../src/core/base/ids.ts";
import type { Founding } from "../../src/core/entries/founding.ts";
import { RESTORE_MARK } from "../../src/core/entries/topics.ts";
import type { StateMachine } from "../../src/core/state/state-machine.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { runAlone } from "../core/node/lone-node.ts";
import { ArchivedNode, addressOf, clientOf, recordsOf } from "./archived-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);
const MANY = Array.from({ length: 40 }, (_, nth) => `k${nth}=${"v".repeat(400)}`);
let home: string;
let node: ArchivedNode;

beforeEach(async () => {
  home = await addressOf();
  node = new ArchivedNode(home);
  await serveS3(node.store);
  node.create("orders");
  node.create("empty");
  node.create("prices", { cleanup: "compact" });
  node.put("prices", "fig=1");
  node.put("orders", "a=first", "b=second");
  node.put("default", "d=1");
  node.churn();
});
const FIRST = { prices: ["fig=1"], orders: ["a=first", "b=second"], default: ["d=1"] };

async function restored(flags: RestoreFlags = {}, from = BUCKET) {
  const address = await addressOf();
  const result = await restore(from, newPath(), { ...flags, address });
  const client = await clientOf(result.into, address);
  return { ...result, client, records: await recordsOf(client) };
}

const findingsOf = async (directory: string) =>
  (await withLogFiles(directory, "", checkLog)).findings.filter(({ level }) => level !== "note");

describe("a backup", () => {
  test("continues one with files of another size, as of a member with other memory", async () => {
    const orders = [...FIRST.orders];
    for (const fileBytes of [6000, 1000, 6000, 1000]) {
      node.fileBytes = fileBytes;
      for (const record of MANY) node.put("orders", record);
      orders.push(...MANY);
      node.churn();
      await node.backUp();
      expect((await restored()).records).toEqual({ ...FIRST, orders });
    }
    // It has not begun anew.
    expect(node.sent[0]).toBeLessThan(orders.join().length / 2);
  });

  test("by a command with larger files than the node's is continued", async () => {
    node.put("orders", ...MANY);
    node.churn();
    await takeBackup({
      bucket: node.bucket,
      version: "0.1.0",
      open: (known) => node.stream(known),
      mayContinue: () => false,
      now: () => node.store.nowMs,
      random: () => "11111111",
    });
    await node.backUp();
    expect(node.sent[0]).toBeLessThan(MANY.join().length / 2);
  });

  test("has all live records, and does not grow with the history", async () => {
    await node.backUp();
    const [short = 0] = node.sent;
    node.churn(200);
    node.put("orders", "c=3");
    expect((await node.backUp()).backup.version).toBe(2);
    expect(node.sent[0]).toBeLessThan(short + 2000);
    expect((await restored()).records).toEqual({ ...FIRST, orders: [...FIRST.orders, "c=3"] });
  });

  test("uploads only the new part of its last file with frames", async () => {
    node.fileBytes = 2 ** 20;
    const orders = [...FIRST.orders, ...MANY];
    node.put("orders", ...MANY);
    node.churn();
    await node.backUp();
    for (let hour = 0; hour < 6; hour++) {
      orders.push(`h=${hour}`);
      node.put("orders", `h=${hour}`);
      const { backup } = await node.backUp(undefined, 200_000);
      const frames = backup.files.filter(({ name }) => name.endsWith(".frames"));
      expect(frames.length).toBeGreaterThan(1);
      expect(node.store.puts.find((key) => key.includes(".frames"))).toBe(frames[0]?.object);
      expect((await node.backUp()).files).toBe(0);
    }
    expect((await restored()).records).toEqual({ ...FIRST, orders });
  });

  test("continues the last one, also after an interruption", async () => {
    node.put("orders", ...MANY);
    node.churn();
    let files = 0;
    await node.backUp((name) => {
      if (name.endsWith(".frames") && ++files === 5) throw new Error("broken off");
    });
    expect(node.sent[1]).toBeLessThan(node.sent[0] ?? 0);
    node.put("orders", "c=3");
    node.churn();
    await node.backUp();
    expect(node.sent[0]).toBeLessThan(7000);
    expect((await restored()).records["orders"]).toEqual([...FIRST.orders, ...MANY, "c=3"]);
  });

  test("is continued by a member with an older checkpoint", async () => {
    const records = [...MANY.slice(0, 10), `z=${"z".repeat(1000)}`];
    // Equal nodes with equal requests have equal logs.
    const [ahead, behind] = [300, 0].map((waitMs) => {
      const member = new ArchivedNode(home, node.store);
      member.create("orders");
      member.put("orders", ...records.slice(0, -1));
      member.churn();
      member.put("orders", ...records.slice(-1));
      member.trim("orders", 1);
      member.node.wait(waitMs);
      return member;
    }) as [ArchivedNode, ArchivedNode];
    const first = (await ahead.backUp(undefined, 0)).backup;
    behind.put("default", "d=1");
    const second = (await behind.backUp(undefined, 0)).backup;
    expect(baseOf(second)?.index).toBeLessThan(baseOf(first)?.index ?? 0);
    const [own, continued] = [first, second].map(
      ({ files }) => files.filter(({ name }) => name.endsWith(".frames"))[1]?.object,
    );
    expect(continued).toBe(own ?? null);
    expect((await restored()).records).toEqual({ orders: records.slice(1), default: ["d=1"] });
  });

  test("begins anew when most of the last one is trimmed", async () => {
    node.put("orders", ...MANY, ...MANY);
    node.churn();
    const before = (await node.backUp()).backup.files.length;
    node.trim("orders", 82);
    node.churn();
    expect((await node.backUp()).backup.files.length).toBeLessThan(before / 2);
  });

  test.each(["between two", "during one"])(
    "misses no tombstone that comes and goes %s",
    async (when) => {
      node.put("prices", "apple=2");
      node.put("orders", ...MANY);
      node.churn();
      const deleteApple = () => {
        node.put("prices", "apple=", "pear=3");
        node.churn();
        node.node.wait(200_000);
      };
      let files = 0;
      await node.backUp(
        (name) =>
          when === "during one" && name.endsWith(".frames") && ++files === 3 && deleteApple(),
      );
      if (when === "between two") {
        deleteApple();
        await node.backUp();
        expect(node.sent).toHaveLength(1);
      }
      expect((await restored()).records["prices"]).toEqual(["fig=1", "pear=3"]);
      await node.backUp();
      expect(node.sent[0]).toBeLessThan(7000);
    },
  );

  test("keeps a topic that is deleted while it is read", async () => {
    node.put("orders", ...MANY);
    node.churn();
    await node.backUp((name) => {
      if (!name.endsWith(".summary")) return;
      node.delete("orders");
      node.churn();
    });
    expect((await restored()).records["orders"]).toEqual([...FIRST.orders, ...MANY]);
  });

  test("that lacks any one file fails its check", async () => {
    node.put("orders", ...MANY.slice(0, 12));
    node.churn();
    const { key, backup } = await node.backUp();
    for (const left of backup.files.filter(({ name }) => !name.endsWith(".earlier"))) {
      const files = backup.files.filter((file) => file !== left);
      await node.store.put(key, Buffer.from(encodeObject({ ...backup, files }, null)));
      await expect(verifyBackup(BUCKET), left.name).rejects.toThrow();
    }
  });

  test("is loaded whole by an empty node", async () => {
    node.put("orders", "c=3");
    const { backup } = await node.backUp();
    const directory = newPath();
    mkdirSync(directory);
    const { founding, clusterId } = node.node.host.status();
    const empty = { directory, nodeName: "b" as NodeId, clusterId, founding: founding as Founding };
    expect((await loadBackup(node.bucket, empty)).end).toEqual(backup.end);
    expect(await findingsOf(directory)).toEqual([]);
    expect(fileWith(directory, "second")).toBeDefined();
  });
});

describe("a restore to an archived time", () => {
  const orders = { topic: "orders", partition: 0 };
  const mistakes = [
    ["deletion", () => node.delete("orders")],
    ["trim", () => node.trim("orders", 2)],
    [
      "new topic of the same name",
      () => [node.delete("orders"), node.create("orders"), node.put("orders", "z=9")],
    ],
  ] as const;

  /** Returns the time before `act`. */
  async function later(act: () => unknown) {
    const until = node.time();
    act();
    node.churn();
    return { until, newer: `${BUCKET}/${(await node.backUp()).key}` };
  }

  const consume = (offset: number) => {
    node.control({ kind: "cursor", name: "reader", offset: offset as Offset, ttlMs: 0 });
    const offsets = [{ partition: 1 as PartitionId, offset: offset as Offset, metadata: "" }];
    node.control({ kind: "group", change: { kind: "commit", group: "g", by: null, offsets } });
  };

  test("has the records, topics, settings and fences of that time, and goes on from there", async () => {
    node.control({ kind: "fence", token: "old" }, "orders");
    node.trim("orders", 1);
    consume(1);
    const { until } = await later(() => {
      node.create("newer");
      for (const topic of ["orders", "default", "newer"]) node.put(topic, "c=3");
      node.control({ kind: "fence", token: "new" }, "orders");
      const change = {
        kind: "configure",
        name: "orders",
        partitions: 3,
        settings: { recordBytesMax: 1 },
      } as const;
      node.control({ kind: "topic", change });
    });
    const { client, records, missing, rewound } = await restored({ until });
    expect([records, missing, rewound]).toEqual([{ ...FIRST, orders: ["b=second"] }, [], []]);
    expect(await client.group("g").committed("orders")).toEqual([1]);
    await client.createTopic("newer");
    await client.topic("orders").append([{ key: "e", value: "5" }], { fencingToken: "old" });
    await client.append([{ key: "e", value: "5" }]);
    expect(await recordsOf(client)).toEqual({
      ...FIRST,
      orders: ["b=second", "e=5"],
      default: ["d=1", "e=5"],
    });
  });

  test.each(mistakes)(
    "undoes a %s with the older backup, and names the loss without",
    async (_, mistake) => {
      await node.backUp();
      node.put("default", "d=2");
      const { until, newer } = await later(mistake);
      expect((await restored({ until })).records).toEqual({ ...FIRST, default: ["d=1", "d=2"] });
      const { missing, records } = await restored({ until }, newer);
      expect([missing, records["orders"]]).toMatchObject([[orders], undefined]);
    },
  );

  test.each(mistakes)("undoes a %s exactly with a backup taken soon after", async (_, mistake) => {
    node.put("orders", "c=3");
    consume(1);
    const until = node.time();
    consume(0);
    mistake();
    node.node.wait(110);
    const { backup } = await node.backUp(undefined, 0);
    expect(baseOf(backup)?.timestamp).toBeGreaterThan(Date.parse(until));
    const { client, ...result } = await restored({ until });
    const records = { ...FIRST, orders: [...FIRST.orders, "c=3"] };
    expect(result).toMatchObject({ records, missing: [], doubtful: [], rewound: [] });
    expect(await client.group("g").committed("orders")).toEqual([1]);
  });

  test("is refused before the first record", async () => {
    await node.backUp();
    await expect(restored({ until: "2001-01-01T00:00:00Z" })).rejects.toMatchObject({
      reason: "bad-input",
    });
  });

  test("undoes a trim of the default topic", async () => {
    await node.backUp();
    node.put("default", "d=2");
    const { until } = await later(() => node.trim("default", 1));
    expect((await restored({ until })).records["default"]).toEqual(["d=1", "d=2"]);
  });

  test("names all records of the default topic before a gap, since it begins after them", async () => {
    await node.backUp();
    node.put("default", `d=${"2".repeat(3000)}`);
    node.churn();
    node.put("default", "d=3");
    const { until } = await later(() => node.trim("default", 2));
    expect(await restored({ until })).toMatchObject({
      missing: [{ topic: "default", startOffset: 0, endOffset: 2 }],
      records: { default: ["d=3"] },
    });
  });

  test.each(mistakes.slice(0, 2))("keeps a %s that came before it", async (_, mistake) => {
    await node.backUp();
    mistake();
    const { until } = await later(() => undefined);
    expect((await restored({ until })).records).toEqual({ ...FIRST, orders: undefined });
  });

  test.each([
    [
      3,
      {
        missing: [{ ...orders, startOffset: 2, endOffset: 3 }],
        records: { orders: [...FIRST.orders, "d=4"] },
      },
    ],
    [4, { doubtful: [{ ...orders, startOffset: 2, endOffset: 4 }], records: FIRST }],
  ])("names the records that are in neither backup: trim before %i", async (before, expected) => {
    await node.backUp();
    node.put("orders", `c=${"3".repeat(3000)}`, "d=4");
    const { until } = await later(() => node.trim("orders", before));
    expect(await restored({ until })).toMatchObject(expected);
  });

  test.each([0, 1, 3])(
    "has the state machine of that time, with %i records trimmed",
    async (trimmed) => {
      let applied = 0;
      const machine: StateMachine = {
        apply: () => void applied++,
        snapshot: () => Uint8Array.of(applied),
        restore: ([count = 0]) => {
          applied = count;
        },
      };
      node = new ArchivedNode(home, node.store, { machine });
      node.create("orders");
      node.put("orders", "a=first");
      node.put("default", "a=1", "b=2");
      if (trimmed > 0) node.churn();
      node.put("default", "c=3", "d=4");
      if (trimmed === 3) await node.backUp();
      if (trimmed > 0) node.trim("default", trimmed);
      const { until } = await later(() => node.put("default", "e=5"));
      const { into, identity } = await restore(BUCKET, newPath(), { until });
      const image = new Map(
        readdirSync(into)
          .filter((name) => !name.startsWith("."))
          .map((name) => [name, new Uint8Array(readFileSync(path.join(into, name)))]),
      );
      applied = 0;
      const { host } = runAlone({
        machine,
        options: { clusterId: identity.clusterId },
        wrap: (disk) => {
          (disk as SimDisk).replace(image);
          return disk;
        },
      });
      expect([applied, host.status().startOffset]).toEqual([4, trimmed]);
    },
  );

  test("is refused if a state machine would skip records", async () => {
    const machine = {
      apply: () => undefined,
      snapshot: () => Uint8Array.of(1),
      restore: () => undefined,
    };
    node = new ArchivedNode(home, node.store, { machine });
    node.create("orders");
    node.put("orders", "a=first");
    node.put("default", "a=1", "b=2");
    const { until } = await later(() => node.trim("default", 1));
    await expect(restore(BUCKET, newPath(), { until })).rejects.toThrow("state machine");
  });

  test("lets no consumer skip a record", async () => {
    consume(1);
    node.churn();
    await node.backUp();
    consume(1);
    const { until, newer } = await later(() => [node.put("default", "d=2"), consume(2)]);
    for (const from of [BUCKET, newer]) {
      const { client, rewound } = await restored({ until }, from);
      expect(rewound).toHaveLength(2);
      expect((await client.fetchCursor("reader")).offset).toBe(1);
      expect(await client.group("g").committed("orders")).toEqual([1]);
    }
  });

  test("has a value that was compacted later, or warns", async () => {
    node.put("prices", "apple=2");
    await node.backUp();
    const { until, newer } = await later(() => [
      node.put("prices", "apple=3"),
      node.churn(),
      node.node.wait(200_000),
    ]);
    expect(await restored({ until })).toMatchObject({
      compacted: [],
      records: { prices: ["fig=1", "apple=2"] },
    });
    expect(await restored({ until }, newer)).toMatchObject({
      compacted: [{ topic: "prices" }],
      records: { prices: ["fig=1"] },
    });
  });
});

test("verify says nothing about the checkpoints that are kept for a restore", async () => {
  node.put("orders", ...MANY);
  node.churn();
  const directory = node.copyTo(newPath());
  const { findings, firstIndex } = await withLogFiles(directory, "", checkLog);
  const isCheckpoint = (name: string) => name.endsWith(".checkpoint");
  const [oldest = ""] = readdirSync(directory).filter(isCheckpoint).sort();
  expect(Number.parseInt(oldest, 10)).toBeLessThan(firstIndex - 1);
  expect(findings.filter(({ file }) => isCheckpoint(file))).toEqual([]);
});

function fileWith(directory: string, text: string): string | undefined {
  const files = readdirSync(directory).map((name) => path.join(directory, name));
  return files.find((file) => file.endsWith(".archive") && readFileSync(file).includes(text));
}

describe.each([
  [
    "a corrupt frame",
    (file: string) =>
      writeFileSync(file, readFileSync(file, "latin1").replace(/first|final/, "worst"), "latin1"),
  ],
  ["a deleted file", (file: string) => rmSync(file)],
])("%s in the archive", (_, harm) => {
  test("is found by verify, and named by recover, which keeps the later records", async () => {
    node.put("orders", ...MANY);
    node.churn();
    const directory = node.copyTo(newPath());
    expect(await findingsOf(directory)).toEqual([]);
    const file = fileWith(directory, "first") as string;
    harm(file);
    expect(await findingsOf(directory)).toMatchObject([{ file: path.basename(file) }]);
    const { into, mayBeLost } = await recover([directory], { yes: true }, () => undefined);
    expect(mayBeLost.join()).toContain("orders");
    const { orders } = await recordsOf(await clientOf(into, home));
    expect(orders?.slice(-30)).toEqual(MANY.slice(-30));
  });

  test("is taken from another directory by recover", async () => {
    node.put("orders", ...MANY, "z=final");
    node.churn();
    const directories = ["first", "final"].map((text) => {
      const directory = node.copyTo(newPath());
      harm(fileWith(directory, text) as string);
      return directory;
    });
    const { into, mayBeLost } = await recover(directories, { yes: true }, () => undefined);
    expect(mayBeLost).toEqual([]);
    const records = await recordsOf(await clientOf(into, home));
    expect(records).toEqual({ ...FIRST, orders: [...FIRST.orders, ...MANY, "z=final"] });
  });
});

test("a restore to a time before the end of a topic's restore does not show that topic", async () => {
  // Without older records, the log does not keep the topic's creation.
  node = new ArchivedNode(home);
  await serveS3(node.store);
  node.create("old");
  node.put("old", "a=0");
  node.churn();
  await node.backUp();
  node.delete("old");
  node.create("orders", { [RESTORE_MARK]: "orders" });
  const answer = node.node.ask({ kind: "read-topics", names: ["orders"] });
  const id = (answer.kind === "topics" && answer.topics[0]?.id) || expect.unreachable();
  const put = (record: string) => node.put({ name: "orders", partition: 0, id }, record);
  const halfway = node.time();
  for (const _ of MANY) node.churn();
  put("a=1");
  put("b=2");
  const settings = { [RESTORE_MARK]: null };
  const change = { kind: "configure", name: "orders", id, partitions: null, settings } as const;
  node.control({ kind: "topic", change });
  node.churn();
  await node.backUp();
  expect((await restored()).records).toEqual({ orders: ["a=1", "b=2"] });
  const { client } = await restored({ until: halfway });
  await expect(client.describeTopic("orders")).rejects.toMatchObject({
    facts: { isUnfinished: "true" },
  });
});
