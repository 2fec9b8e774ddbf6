// `cairn recover` on the damaged directory of a single node. A real node then serves the result.

import fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { runBackup } from "../../../src/cli/storage/backup.ts";
import { runVerify } from "../../../src/cli/storage/log-verify.ts";
import { runRecover } from "../../../src/cli/storage/recover.ts";
import type { RecoverFlags } from "../../../src/cli/storage/recover-flags.ts";
import { verifyBackup } from "../../../src/cli/storage/restore.ts";
import type { CairnClient } from "../../../src/client/client.ts";
import { NO_CHANGE } from "../../../src/core/entries/access.ts";
import { ArchivedNode, addressOf, clientOf } from "../archived-node.ts";
import { BUCKET, serveS3 } from "../s3-server.ts";

let folder = "";
let printed = "";
let address = "";

beforeEach(async () => {
  folder = fs.mkdtempSync(path.join(tmpdir(), "cairn-salvage-"));
  address = await addressOf();
  printed = "";
  for (const stream of [process.stdout, process.stderr])
    vi.spyOn(stream, "write").mockImplementation((text, ...rest) => {
      printed += text;
      rest.find((each) => typeof each === "function")?.();
      return true;
    });
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(folder, { recursive: true });
});

const numbers = (count: number) => Array.from({ length: count }, (_, nth) => nth);
const newNode = () => new ArchivedNode(address);

/** Two topics with 40 records each. The first half is in merged archive files. */
function filled(): ArchivedNode {
  const node = newNode();
  for (const name of ["orders", "clicks", "gone"]) node.create(name);
  for (const nth of numbers(40)) {
    for (const name of ["orders", "clicks"]) node.put(name, `k=${name}-${nth}.`);
    if (nth < 20) node.put("gone", `k=${"x".repeat(900)}`);
    if (nth !== 19) continue;
    node.delete("gone");
    node.node.wait(10_000);
  }
  node.node.wait(1000);
  return node;
}

const copyOf = (node: ArchivedNode, name = "data") => node.copyTo(path.join(folder, name));
const namesIn = (directory: string, ending: RegExp) =>
  fs.readdirSync(directory).filter((name) => ending.test(name));

/** Changes the file that has `text`. `at` is where the text is, and `frame` where its header begins. */
function damage(
  directory: string,
  text: string,
  change: (bytes: Buffer, at: number, frame: number) => unknown,
): string {
  for (const name of namesIn(directory, /\.(store|archive)$/)) {
    const bytes = fs.readFileSync(path.join(directory, name));
    const at = bytes.indexOf(text);
    if (at < 0) continue;
    let frame = at - (at % 8);
    while (frame > 0 && (bytes[frame] !== 1 || bytes[frame + 3] !== 96)) frame -= 8;
    const changed = change(bytes, at, frame);
    fs.writeFileSync(path.join(directory, name), Buffer.isBuffer(changed) ? changed : bytes);
    return name;
  }
  throw new Error(`no file has ${text}`);
}

const flip = (bytes: Buffer, at: number) => bytes.writeUInt8(bytes.readUInt8(at) ^ 4, at);
const zeroHeader = (bytes: Buffer, _: number, frame: number) => bytes.fill(0, frame, frame + 96);

async function recovered(directory: string, flags: RecoverFlags = {}): Promise<CairnClient> {
  await runRecover([directory], { inPlace: true, yes: true, ...flags });
  return clientOf(directory, address);
}

/** The offsets that are missing among the first `count`. Each record must be at its own. */
async function missingIn(client: CairnClient, topic: string, count = 40): Promise<number[]> {
  const found: number[] = [];
  for await (const record of client.topic(topic).read()) {
    expect(record.text()).toBe(`${topic}-${record.offset}.`);
    found.push(record.offset);
  }
  return numbers(count).filter((offset) => !found.includes(offset));
}

async function textsOf(client: CairnClient, topic: string): Promise<string[]> {
  const texts: string[] = [];
  for await (const record of client.topic(topic).read()) texts.push(record.text());
  return texts;
}

describe.each([5, 25, 39])("damage at offset %i", (offset) => {
  test.each([
    ["a bit of the body", flip, [offset]],
    ["the whole header", zeroHeader, [offset]],
    ["a bit of the header", (bytes: Buffer, _: number, at: number) => flip(bytes, at + 6), []],
  ])("to %s costs no other record", async (_, change, lost) => {
    const directory = copyOf(filled());
    damage(directory, `orders-${offset}.`, change);
    const client = await recovered(directory);
    expect(await missingIn(client, "orders")).toEqual(lost);
    expect(await missingIn(client, "clicks")).toEqual([]);
    expect(printed.includes(`orders, partition 0: offset ${offset}\n`)).toBe(lost.length > 0);
    expect((await client.listTopics()).map(({ name }) => name)).not.toContain("gone");
    const [appended] = await client.topic("orders").append([{ value: "new" }]);
    expect(appended?.offset).toBe(40);
  });
});

test.each([/^manifest/, /^hard-state/, /^archive-/, /^(manifest|hard-state|archive-)/])(
  "without the files %s nothing is lost",
  async (names) => {
    const directory = copyOf(filled());
    for (const name of namesIn(directory, names)) fs.rmSync(path.join(directory, name));
    const client = await recovered(directory);
    expect([await missingIn(client, "orders"), await missingIn(client, "clicks")]).toEqual([
      [],
      [],
    ]);
    expect(printed).toContain("No acknowledged record is lost.");
  },
);

test("a quiet node keeps a second checkpoint, so it needs no recovery without the newest", async () => {
  const node = filled();
  node.churn();
  const directory = copyOf(node);
  fs.rmSync(path.join(directory, namesIn(directory, /\.checkpoint$/).at(-1) ?? ""));
  const client = await recovered(directory);
  expect(printed).toContain("has no damage");
  expect(await missingIn(client, "orders")).toEqual([]);
});

test("a lost archive file is listed, and the result can be backed up", async () => {
  const directory = copyOf(filled());
  fs.rmSync(
    path.join(
      directory,
      damage(directory, "orders-5.", () => undefined),
    ),
  );
  const client = await recovered(directory);
  const missing = await missingIn(client, "orders");
  expect(missing).toContain(5);
  expect(printed).toContain(`orders, partition 0: offsets ${missing[0]} to ${missing.at(-1)}\n`);
  const to = path.join(folder, "backup");
  await runBackup({ addr: address, plaintext: true, to }, "0.6.0");
  expect((await verifyBackup(to)).check.missing).toBeNull();
});

describe("damage in the archive of a running node", () => {
  const troubleOf = async (client: CairnClient) => (await client.status()).disk?.damage ?? "";
  const backUp = () =>
    runBackup({ addr: address, plaintext: true, to: path.join(folder, "backup") }, "0.6.0");
  const cutShort = (bytes: Buffer, at: number) => bytes.subarray(0, at);

  test.each([
    ["a bit", flip, /orders, partition 0: offset 5\b/],
    ["a header", zeroHeader, /orders, partition 0: offset 5\b/],
    ["the end of a file", cutShort, /orders, partition 0: offsets 0 to \d+, or some/],
  ])("to %s is named by a backup, the status and `log verify`", async (_, change, named) => {
    const directory = copyOf(filled());
    damage(directory, "orders-5.", change);
    await runVerify(directory, {});
    expect(process.exitCode).toBe(1);
    process.exitCode = 0;
    expect(printed).toMatch(/What may be lost:.*orders, partition 0: offsets? 5\b.*--in-place/s);
    const client = await clientOf(directory, address);
    await client.listTopics();
    const { message } = await backUp().then(
      () => new Error("it has succeeded"),
      (error) => error,
    );
    for (const text of [message, await troubleOf(client)]) {
      expect(text).toMatch(named);
      expect(text).toContain("--in-place");
    }
    expect(`${printed}${message}${await troubleOf(client)}`).not.toMatch(/peer|member/);
  });

  test("is no longer reported after a trim of those records", async () => {
    const directory = copyOf(filled());
    damage(directory, "orders-5.", flip);
    const client = await clientOf(directory, address);
    await expect(missingIn(client, "orders")).rejects.toMatchObject({ code: "damaged" });
    expect(await troubleOf(client)).toContain("orders");
    await client.topic("orders").trim(6, { partition: 0 });
    expect(await troubleOf(client)).toBe("");
    await vi.waitFor(backUp, { timeout: 30_000 });
  });
});

test.each([
  ["the newest", -1],
  ["a middle", -2],
])("if %s segment is deleted, it is named", async (_, position) => {
  const node = filled();
  while (node.node.disk.files.filter((name) => name.endsWith(".store")).length < 3)
    node.put("orders", `k=${"x".repeat(900)}`);
  node.node.wait(50);
  const directory = copyOf(node);
  const deleted = namesIn(directory, /\.store$/).at(position) ?? "";
  fs.rmSync(path.join(directory, deleted));
  await expect(clientOf(directory, address)).rejects.toThrow(deleted);
  await runRecover([directory], { inPlace: true, yes: true });
  expect(printed.match(/^ {2}\d+\.store$/gm)).toEqual([`  ${deleted}`]);
});

test.each([
  ["after an early", 1, { startOffset: 5, endOffset: 20 }],
  ["before a late", -2, { startOffset: 0, endOffset: 17 }],
])("a log with only `default` keeps the records %s deleted segment", async (_, position, kept) => {
  const node = newNode();
  node.put("default", ...numbers(20).map(() => `k=${"x".repeat(900)}`));
  node.node.wait(1000);
  const directory = copyOf(node);
  const base = path.parse(namesIn(directory, /\.store$/).at(position) ?? "").name;
  for (const name of namesIn(directory, new RegExp(`^${base}`)))
    fs.rmSync(path.join(directory, name));
  expect(await (await recovered(directory)).status()).toMatchObject(kept);
});

describe("a backup", () => {
  async function backupOf(node: ArchivedNode): Promise<string> {
    await serveS3(node.store);
    await node.backUp();
    return BUCKET;
  }

  test("from before a recovery is refused", async () => {
    const node = filled();
    const backup = await backupOf(node);
    const directory = copyOf(node);
    damage(directory, "orders-5.", flip);
    await runRecover([directory], { inPlace: true, yes: true });
    // The recovered log has its records in packs.
    damage(directory, "PAK", (bytes, at) => bytes.fill(0, at, at + 8));
    await expect(runRecover([directory], { inPlace: true, yes: true, backup })).rejects.toThrow(
      "from before this one was recovered",
    );
  });

  test("fills the gaps", async () => {
    const node = filled();
    const backup = await backupOf(node);
    const directory = copyOf(node);
    damage(directory, "orders-25.", flip);
    damage(directory, "clicks-33.", zeroHeader);
    fs.rmSync(
      path.join(
        directory,
        damage(directory, "orders-5.", () => undefined),
      ),
    );
    const into = path.join(folder, "new");
    await runRecover([directory], { yes: true, backup, into });
    expect(printed).toContain("No acknowledged record is lost.");
    const client = await clientOf(into, address);
    expect([await missingIn(client, "orders"), await missingIn(client, "clicks")]).toEqual([
      [],
      [],
    ]);
  });
});

describe("after the last checkpoint", () => {
  /** A crash whose last entries no checkpoint covers. */
  function crashed(write: (node: ArchivedNode) => void): string {
    const node = newNode();
    node.create("orders");
    node.create("clicks");
    node.control({ kind: "access", change: { ...NO_CHANGE, act: "enable" } });
    node.node.wait(50);
    const before = copyOf(node, "before");
    write(node);
    const directory = copyOf(node);
    for (const name of namesIn(directory, /\.checkpoint$/)) fs.rmSync(path.join(directory, name));
    for (const name of namesIn(before, /\.checkpoint$/))
      fs.copyFileSync(path.join(before, name), path.join(directory, name));
    return directory;
  }

  test("a lost last batch of a partition keeps its offset, and users are suspended", async () => {
    const directory = crashed((node) => {
      node.put("orders", "k=orders-0.", "k=orders-1.");
      node.put("clicks", "k=clicks-0.", "k=clicks-1.");
    });
    damage(directory, "orders-1.", zeroHeader);
    const client = await recovered(directory);
    expect(await missingIn(client, "orders", 2)).toEqual([1]);
    expect((await client.topic("orders").append([{ value: "new" }]))[0]?.offset).toBeGreaterThan(1);
    expect((await client.topic("clicks").append([{ value: "new" }]))[0]?.offset).toBe(2);
    expect(printed).toMatch(/suspended.*If a deny rule is missing/);
    expect(printed).toContain("Earlier backups cannot fill gaps");
  });

  test("a lost body leaves the users in force", async () => {
    const directory = crashed((node) => node.put("orders", "k=orders-0.", "k=orders-1."));
    damage(directory, "orders-0.", flip);
    expect(await missingIn(await recovered(directory), "orders", 2)).toEqual([0]);
    expect(printed).not.toContain("suspended");
  });

  test("a lost creation puts no record into another topic", async () => {
    const directory = crashed((node) => {
      for (const name of ["secret", "public"]) node.create(name);
      for (const name of ["secret", "public", "orders"]) node.put(name, `k=${name}-0.`);
    });
    damage(directory, "secret", zeroHeader);
    const client = await recovered(directory);
    const names = (await client.listTopics()).map(({ name }) => name);
    expect(names).toEqual(["clicks", "default", "orders"]);
    expect(await textsOf(client, "orders")).toEqual(["orders-0."]);
    expect(printed).toContain("the new partitions of public");
  });

  test("a frame inside a record does not become an entry", async () => {
    const directory = crashed((node) => {
      node.put("orders", "k=inner", `k=${"y".repeat(300)}`, "k=last");
    });
    let inner = Buffer.of();
    damage(directory, "inner", (bytes, at, frame) => {
      inner = Buffer.from(bytes.subarray(frame, at + 5));
      bytes.fill(0, frame, at + 5);
    });
    // The body of the next entry now has a copy of the lost frame, and its own header is lost.
    damage(directory, "yyyy", (bytes, at, frame) => {
      inner.copy(bytes, at + 8 - (at % 8));
      bytes.fill(0, frame - 96, frame + 96);
    });
    expect(await textsOf(await recovered(directory), "orders")).toEqual(["last"]);
  });
});

describe("in place", () => {
  const contentOf = (directory: string) =>
    namesIn(directory, /^[^.]/).map((name) => [name, fs.readFileSync(path.join(directory, name))]);

  test("changes nothing without damage, or without a yes", async () => {
    const directory = copyOf(filled());
    const intact = contentOf(directory);
    await runRecover([directory], { inPlace: true, yes: true });
    expect(contentOf(directory)).toEqual(intact);
    damage(directory, "orders-5.", flip);
    const damaged = contentOf(directory);
    await expect(runRecover([directory], { inPlace: true })).rejects.toThrow("--yes");
    expect(contentOf(directory)).toEqual(damaged);
  });

  test("keeps the old files until they are deleted, and leaves other files alone", async () => {
    const directory = copyOf(filled());
    damage(directory, "orders-5.", flip);
    const damaged = contentOf(directory);
    fs.writeFileSync(path.join(directory, "users.txt"), "ann");
    await runRecover([directory], { inPlace: true, yes: true });
    const [old = ""] = namesIn(directory, /^before-recovery-/);
    expect(contentOf(path.join(directory, old))).toEqual(damaged);
    await runRecover([directory], { deleteOld: true, yes: true });
    expect(namesIn(directory, /^(before|users)/)).toEqual(["users.txt"]);
  });

  describe("`default`, with damage near its end,", () => {
    function damagedLate(more: (node: ArchivedNode) => void = () => undefined): string {
      const node = newNode();
      node.put("default", ...numbers(10).map((nth) => `k=default-${nth}.`));
      more(node);
      node.node.wait(1000);
      const directory = copyOf(node);
      damage(directory, "default-8.", flip);
      return directory;
    }

    test("keeps its longer run, and later trims and topics", async () => {
      const directory = damagedLate((node) => {
        node.trim("default", 2);
        node.create("later");
      });
      const client = await recovered(directory);
      expect(await client.status()).toMatchObject({ startOffset: 2, endOffset: 8 });
      expect(await missingIn(client, "later", 0)).toEqual([]);
      expect(printed).toMatch(/all records except offsets 2 to 7.*\n.*lost ones, from 8 on/);
      expect(printed).toContain("beyond offset 8 move back");
    });

    test("keeps its last run if another topic has later records", async () => {
      const directory = damagedLate((node) => {
        node.create("orders");
        node.put("orders", "k=orders-0.");
      });
      const client = await recovered(directory);
      expect(await client.status()).toMatchObject({ startOffset: 9, endOffset: 10 });
      expect(await missingIn(client, "orders", 1)).toEqual([]);
    });

    test("lists the intact records that --part leaves out", async () => {
      const client = await recovered(damagedLate(), { part: "1" });
      expect(await missingIn(client, "default", 10)).toEqual([8, 9]);
      expect(printed).toMatch(/What may be lost:\n.*offset 8 .*\n.*offset 9 .*intact/);
    });
  });
});
