// The commands of docs/operate/one-node.md and its runbooks, on a large log in the set-up of `cairn init`.
// Each runs in its own cgroup, as in a second container. Without a cgroup it does not save memory.

import { randomBytes } from "node:crypto";
import { open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import path from "node:path";
import { findTarget, withClient } from "../../src/cli/connect.ts";
import { withSlowStore } from "../archive/slow-store.ts";
import { freeAddresses } from "../kafka/brokers.ts";
import type { Size } from "../row.ts";
import { awaitBackups } from "./everything.ts";
import type { Trial } from "./trial.ts";

const MEGABYTES: Readonly<Record<Size, number>> = { quick: 100, usual: 400, long: 4000 };
const [RECORD_BYTES, BATCH_RECORDS, APPENDS_AT_ONCE] = [1000, 100, 10];
const CONFIG = "--config-file cairn.yaml";

export function runCommands(trial: Trial, size: Size): Promise<void> {
  return withSlowStore(async ({ endpoint }) => {
    const { agents } = trial;
    const [n1, n2, n3] = await freeAddresses(3);
    const run = (name: string, rest = "") => trial.measure(name, `${name} ${rest}`.trim());
    const start = (name: string) =>
      trial.add(name, `agent ${CONFIG} --node-name ${name} --data-dir ${name}`);

    const store = `--backup-to s3://bench/backups --s3-endpoint ${endpoint}`;
    await run("init", `n1=${n1} --compose --retention 7d ${store}`);
    await closeFixedPorts(path.join(agents.folder, "cairn.yaml"));
    await run("prepare", "n1");
    await start("n1");
    await run("topics create", "orders --partitions 3");
    await run("access enable");
    await run("access add-user", "shop --generate");
    await run("access allow", "shop --producer --worker --topic orders --group billing");
    await awaitBackups(trial);
    const records = await fill(agents.folder, MEGABYTES[size]);

    await run("backup", CONFIG);
    const tried = JSON.parse(await run("backup try", `${CONFIG} --dir . --json`));
    if (tried.records !== records + 1) throw new Error(`the trial has ${tried.records} records`);
    await run("doctor");
    await run("init --renew");

    await agents.stop();
    await damage(path.join(agents.folder, "n1"));
    await run("recover", `n1 --in-place --backup s3://bench/backups ${CONFIG} --yes`);
    await start("n1");
    await run("access list");
    await awaitBackups(trial);
    await trial.measure("recover --delete-old", "recover n1 --delete-old --yes");

    const listed = await run("backup list", `${CONFIG} --json`);
    const { address: whole } = JSON.parse(listed.trim().split("\n").at(-1) ?? "");
    const until = new Date().toISOString();
    await run("topics delete", "orders --yes");
    const rest = `orders --until ${until} ${CONFIG} --dir . --json`;
    const copied = JSON.parse(await run("backup restore-topic", rest));
    if (copied.records !== records) throw new Error(`the copy has ${copied.records} records`);

    await agents.stop();
    await rm(path.join(agents.folder, "n1"), { recursive: true });
    await run("restore", `${whole} n1 --production --node-name n1 ${CONFIG}`);
    await run("log verify", "n1");
    await run("backup verify", `${whole} ${CONFIG}`);
    await start("n1");
    await run("access resume");

    await trial.measure("init for two more", `init n2=${n2} n3=${n3}`);
    for (const [name, address] of Object.entries({ n2, n3 })) {
      await trial.measure(`prepare ${name}`, `prepare ${name}`);
      await start(name);
      await trial.measure(`admin add ${name}`, `admin add ${name} ${address}`);
    }
    await run("admin transfer", "n2");
    await run("topics list", "--sizes");
    await run("topics configure", "orders --retention 1d --yes");
    await run("admin trim", "100 --topic orders --partition 0 --yes");
  });
}

/** Several nodes share this machine. */
async function closeFixedPorts(file: string): Promise<void> {
  const text = await readFile(file, "utf8");
  await writeFile(file, text.replace(/^(kafka-listeners|metrics-addr):.*\n/gm, ""));
}

/** Returns the number of records in `orders`. Another topic gets one. */
function fill(folder: string, megabytes: number): Promise<number> {
  const target = findTarget({ profile: path.join(folder, ".cairn/profile.yaml") });
  return withClient(target, {}, async (client) => {
    await client.createTopic("notes");
    await client.topic("notes").append([{ value: "stays" }]);
    const append = () => {
      const value = randomBytes(RECORD_BYTES);
      return client.topic("orders").append(Array(BATCH_RECORDS).fill({ value }));
    };
    let count = 0;
    for (; count * RECORD_BYTES < megabytes * 1e6; count += BATCH_RECORDS * APPENDS_AT_ONCE)
      await Promise.all(Array.from({ length: APPENDS_AT_ONCE }, append));
    return count;
  });
}

/** Overwrites some bytes in the first half of the largest file. */
async function damage(directory: string): Promise<void> {
  let largest = { file: "", size: 0 };
  for (const name of (await readdir(directory)).filter((each) => /^\d+\./.test(each))) {
    const file = path.join(directory, name);
    const { size } = await stat(file);
    if (size > largest.size) largest = { file, size };
  }
  const handle = await open(largest.file, "r+");
  await handle.write(randomBytes(64), 0, 64, largest.size >> 2).finally(() => handle.close());
}
