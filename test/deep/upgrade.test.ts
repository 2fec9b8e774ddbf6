// Upgrades a cluster of real processes from an earlier release while clients write, compact and
// consume. The tests are the steps of one story, and take minutes because merging waits that long.
// It begins with the last release that has no feature levels, and compacts within its log.

import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../src/client/client.ts";
import { AUTOMATIC_LEVEL_MAX } from "../../src/core/base/features.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { until } from "../until.ts";
import { releasedMain } from "./releases.ts";

const RELEASED = releasedMain("e11d9379") ?? "";
const MINUTE = 60_000;
const TOPICS = Array.from({ length: 20 }, (_, nth) => `orders-${nth}`);
const PADDING = ".".repeat(1000);

const folder = useFolder();
useProgram();
const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
const certs = path.join(folder, "certs");
await cairn(["certs", "init", "--dir", certs]);
await cairn(["certs", "client", "root", "--dir", certs]);
for (const name of ["n0", "n1", "n2"])
  await cairn(["certs", "node", name, "--dir", certs, "--host", "127.0.0.1"]);
const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
const client = connect({ addresses, credentials, timeoutMs: 2 * MINUTE });
afterAll(() => client.close());
// Null values need feature level 1, so keys are deleted as that release did: with an empty value.
const released = RELEASED ? await import(path.join(RELEASED, "../client/client.js")) : null;
const oldClient: typeof client = released?.connect({
  addresses,
  credentials,
  timeoutMs: 2 * MINUTE,
});
afterAll(() => oldClient?.close());

class Member {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  process: Running | null = null;

  constructor(place: number) {
    this.name = `n${place}`;
    this.address = addresses[place] as string;
    this.directory = path.join(folder, this.name);
  }

  /** Without a level it runs the earlier release. */
  start(level?: number): Running {
    const peers = addresses.map((address, place) => `n${place}=${address}`).join();
    const args = [
      ...(level === undefined
        ? [RELEASED, "agent"]
        : [mainFile, "agent", `--feature-level=${level}`]),
      ...[`--node-name=${this.name}`, `--data-dir=${this.directory}`, `--peers=${peers}`],
      ...[`--certs-dir=${certs}`, "--segment-bytes=65536", "--election-timeout-ms=2000"],
    ];
    this.process = new Running(process.execPath, args, {});
    return this.process;
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    expect(this.process?.child.exitCode, this.process?.output).toBeNull();
    this.process?.child.kill(signal);
    await this.process?.ended;
  }

  /** Leading proves that the member has caught up and votes. */
  async lead(): Promise<void> {
    await until(async () => {
      await sleep(3000);
      expect(this.process?.child.exitCode, this.process?.output).toBeNull();
      await cairn([
        "admin",
        "transfer",
        this.name,
        "--certs-dir",
        certs,
        "--addr",
        addresses.join(),
      ]);
      return (await this.status())?.role === "leader";
    }, 2 * MINUTE);
  }

  async restart(level?: number, signal?: NodeJS.Signals): Promise<void> {
    await this.stop(signal);
    this.start(level);
    await this.lead();
  }

  async status() {
    const own = connect({ addresses: [this.address], credentials });
    return await own
      .status()
      .catch(() => null)
      .finally(() => own.close());
  }

  files(suffix = ""): string[] {
    const names = readdirSync(this.directory).filter((name) => name.endsWith(suffix));
    return names.sort().map((name) => path.join(this.directory, name));
  }
}

const members = [new Member(0), new Member(1), new Member(2)] as const;
const levels = () => Promise.all(members.map(async (each) => (await each.status())?.featureLevel));

/** What was acknowledged, and what the group has seen. */
const written: string[] = [];
const prices = new Map<string, string>();
const consumed = new Set<string>();
let isWriting = true;
let load: Promise<unknown>;

async function write(): Promise<void> {
  for (let n = 0; isWriting; n++) {
    const [key, value] = [`item-${n % 40}-${n >> 7}`, n % 3 === 0 ? "" : `${n}${PADDING}`];
    const replaced = Array.from({ length: 8 }, () => ({ key, value: "replaced" }));
    await Promise.all([
      client.append([{ value: `${n}` }]),
      client.topic(TOPICS[n % TOPICS.length] as string).append([{ value: `${n}` }]),
      oldClient.topic("prices").append([...replaced, { key, value }]),
      client.topic("busy").append([{ value: PADDING.repeat(4) }]),
    ]);
    written.push(`${n}`);
    if (value === "") prices.delete(key);
    else prices.set(key, value);
    await sleep(200);
  }
}

async function consume(): Promise<void> {
  for await (const { records } of client.group("billing").consume(TOPICS)) {
    for (const record of records) consumed.add(record.text());
  }
}

async function expectEverythingOn(member: Member): Promise<void> {
  // Reads prefer a follower, so the member becomes the only one.
  const [leader, other] = members.filter((each) => each !== member) as [Member, Member];
  await leader.lead();
  await other.stop();
  const read = async (topic: string) => {
    const records: [key: string, value: string][] = [];
    for await (const record of client.topic(topic).read()) {
      records.push([Buffer.from(record.key ?? []).toString(), record.text()]);
    }
    return records;
  };
  expect((await read("default")).map(([, value]) => value)).toEqual(written);
  for (const [nth, topic] of TOPICS.entries()) {
    const own = written.filter((_, n) => n % TOPICS.length === nth);
    expect((await read(topic)).map(([, value]) => value)).toEqual(own);
  }
  const latest = [...new Map(await read("prices"))].filter(([, value]) => value !== "");
  expect(new Map(latest)).toEqual(prices);
  other.start(AUTOMATIC_LEVEL_MAX);
}

describe.skipIf(RELEASED === "")("a rolling upgrade", { timeout: 6 * MINUTE }, () => {
  test("begins with a cluster whose release has rewritten segments", async () => {
    for (const member of members) member.start();
    await members[0].lead();
    for (const topic of TOPICS) await client.createTopic(topic);
    await client.createTopic("prices", { settings: { cleanup: "compact", tombstoneMs: 1000 } });
    await client.createTopic("busy", { settings: { retentionBytes: 100_000 } });
    load = write();
    // It ends when the client is closed. An earlier end leaves records unconsumed.
    consume().catch(() => undefined);
    await until(async () => {
      await sleep(2000);
      for await (const { offset } of client.topic("prices").read()) return offset > 0;
      return false;
    }, 5 * MINUTE);
  });

  test("can be undone while the level is held back", async () => {
    await members[0].restart(AUTOMATIC_LEVEL_MAX);
    await members[1].restart(AUTOMATIC_LEVEL_MAX, "SIGKILL");
    await members[2].restart(0);
    expect(await levels()).toEqual([0, 0, 0]);
    await members[2].restart();
  });

  test("raises the level with the last member", async () => {
    await members[2].restart(AUTOMATIC_LEVEL_MAX);
    await until(async () => (await levels()).every((level) => level === AUTOMATIC_LEVEL_MAX));
  });

  test("makes the earlier release refuse the directory, unchanged", async () => {
    const [, member] = members;
    await member.stop("SIGKILL");
    const content = () =>
      ["hard-state", ".store", ".checkpoint"]
        .flatMap((end) => member.files(end))
        .map((file) => readFileSync(file, "base64"));
    const before = content();
    const refusing = member.start();
    expect((await refusing.ended).code).not.toBe(0);
    expect(refusing.output).toContain("newer");
    expect(content()).toEqual(before);
  });

  test("refuses an empty node of the earlier release", async () => {
    rmSync(members[1].directory, { recursive: true });
    members[1].start();
    await members[2].process?.says(new RegExp(`feature level ${AUTOMATIC_LEVEL_MAX}`));
    expect((await members[1].status())?.lastIndex).toBe(0);
  });

  test("sends the archive to a new member", async () => {
    await until(() => members[2].files(".archive").length > 0, 4 * MINUTE);
    await members[1].restart(AUTOMATIC_LEVEL_MAX);
    await members[1].process?.says(/archive-received/);
  });

  test("repairs a deleted archive file", async () => {
    const [member] = members;
    await until(() => member.files(".archive").length > 0, 4 * MINUTE);
    await member.stop();
    const bySize = member.files(".archive").sort((a, b) => statSync(b).size - statSync(a).size);
    for (const file of bySize.slice(0, 2)) rmSync(file);
    await member.start(AUTOMATIC_LEVEL_MAX).says(/archive-repaired/);
  });

  test("has lost nothing", async () => {
    isWriting = false;
    await load;
    for (const member of members) await expectEverythingOn(member);
    await until(() => consumed.size === written.length);
  });
});
