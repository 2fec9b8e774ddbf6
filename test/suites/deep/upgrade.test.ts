// Upgrades a cluster of real processes from the previous release and takes it back, while clients
// write, compact and consume. The tests are the steps of one story, and take minutes because merging
// waits that long. The cluster begins as one that was held at feature level 5.

import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/client/client.ts";
import { until } from "../../until.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { releasedMain } from "./releases.ts";

const RELEASED = releasedMain() ?? "";
const HELD = [RELEASED, "agent", "--feature-level=5"];
const OLD = [RELEASED, "agent"];
const NEW = [mainFile, "agent"];
const MINUTE = 60_000;
const TOPICS = Array.from({ length: 20 }, (_, nth) => `orders-${nth}`);
const PADDING = ".".repeat(1000);

const folder = useFolder();
useProgram();
/** The first three found the cluster, and the others are added for a while. */
const places = (await findFreePorts(6)).map((port) => `127.0.0.1:${port}`);
const addresses = places.slice(0, 3);
const certs = path.join(folder, "certs");
await cairn(["certs", "init", "--dir", certs]);
await cairn(["certs", "client", "root", "--dir", certs]);
for (const place of places.keys())
  await cairn(["certs", "node", `n${place}`, "--dir", certs, "--host", "127.0.0.1"]);
const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
const client = connect({ addresses, credentials, timeoutMs: 2 * MINUTE });
afterAll(() => client.close());
const released = RELEASED ? await import(path.join(RELEASED, "../client/client.js")) : null;
const oldClient: typeof client = released?.connect({
  addresses,
  credentials,
  timeoutMs: 2 * MINUTE,
});
afterAll(() => oldClient?.close());

const admin = (...args: string[]) =>
  cairn(["admin", ...args, "--certs-dir", certs, "--addr", addresses.join()]);

class Member {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  process: Running | null = null;

  constructor(place: number) {
    this.name = `n${place}`;
    this.address = places[place] as string;
    this.directory = path.join(folder, this.name);
  }

  start(program: readonly string[]): Running {
    const founders = addresses.map((address, place) => `n${place}=${address}`);
    const peers = [...new Set([...founders, `${this.name}=${this.address}`])].join();
    const args = [
      ...program,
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
      await admin("transfer", this.name);
      return (await this.status())?.role === "leader";
    }, 2 * MINUTE);
  }

  async restart(program: readonly string[], signal?: NodeJS.Signals): Promise<void> {
    await this.stop(signal);
    this.start(program);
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
    const [key, value] = [`item-${n % 40}-${n >> 7}`, n % 3 === 0 ? null : `${n}${PADDING}`];
    const replaced = Array.from({ length: 8 }, () => ({ key, value: "replaced" }));
    await Promise.all([
      client.append([{ value: `${n}` }]),
      client.topic(TOPICS[n % TOPICS.length] as string).append([{ value: `${n}` }]),
      oldClient.topic("prices").append([...replaced, { key, value }]),
      client.topic("busy").append([{ value: PADDING.repeat(4) }]),
    ]);
    written.push(`${n}`);
    if (value === null) prices.delete(key);
    else prices.set(key, value);
    await sleep(200);
  }
}

/** Waits for more than a segment of records. */
async function expectProgress(): Promise<void> {
  const count = written.length + 12;
  await Promise.race([load, until(() => written.length > count, 2 * MINUTE)]);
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
  other.start(NEW);
}

describe.skipIf(RELEASED === "")("a rolling upgrade", { timeout: 6 * MINUTE }, () => {
  test("begins with a cluster that is held at level 5", async () => {
    for (const member of members) member.start(HELD);
    await members[0].lead();
    for (const topic of TOPICS) await client.createTopic(topic);
    await client.createTopic("prices", { settings: { cleanup: "compact", tombstoneMs: 1000 } });
    await client.createTopic("busy", { settings: { retentionBytes: 100_000 } });
    load = write();
    // It ends when the client is closed. An earlier end leaves records unconsumed.
    consume().catch(() => undefined);
    await expectProgress();
    expect(await levels()).toEqual([5, 5, 5]);
  });

  test("refuses members that hold the level back, and names the way on", async () => {
    await members[0].stop();
    await members[0]
      .start(NEW)
      .says(/accepts only 5: upgrade it, or remove its setting feature-level/);
    await expectProgress();
    expect((await members[0].status())?.leader).toBeFalsy();
    await members[0].restart(HELD);
  });

  test("follows at level 5 once the flag is removed, and leads at level 6", async () => {
    for (const member of members) await member.restart(OLD);
    await members[0].stop("SIGKILL");
    members[0].start(NEW);
    const { commitIndex = 0 } = (await members[2].status()) ?? {};
    await until(async () => ((await members[0].status())?.commitIndex ?? 0) > commitIndex, MINUTE);
    expect(await levels()).toEqual([5, 5, 5]);
    await members[0].lead();
    await until(async () => (await levels()).every((level) => level === 6), MINUTE);
    await members[1].lead();
    await expectProgress();
  });

  test.each([
    ["a new member under an old leader", NEW, members[1], new Member(3)],
    ["an old member under a new leader", OLD, members[0], new Member(4)],
    ["a new member under a new leader", NEW, members[0], new Member(5)],
  ])("meanwhile adds %s, which can lead at level 6", async (_, program, leader, added) => {
    await leader.lead();
    added.start(program);
    expect(await admin("add", added.name, added.address)).toMatchObject({ code: 0 });
    await added.lead();
    await expectProgress();
    expect([...(await levels()), (await added.status())?.featureLevel]).toEqual([6, 6, 6, 6]);
    await leader.lead();
    expect(await admin("remove", added.name, "--yes")).toMatchObject({ code: 0 });
    await added.stop();
  });

  test("goes on to the other members, and back to the previous release", async () => {
    for (const program of [NEW, OLD, NEW])
      for (const [place, member] of members.entries()) {
        await member.restart(program, place === 1 ? "SIGKILL" : "SIGTERM");
        await expectProgress();
      }
  });

  test("sends the archive to an empty member of the previous release", async () => {
    await until(() => members[2].files(".archive").length > 0, 4 * MINUTE);
    await members[2].lead();
    await members[1].stop();
    rmSync(members[1].directory, { recursive: true });
    await members[1].start(OLD).says(/archive-received/);
    await members[1].lead();
  });

  test("repairs a deleted archive file", async () => {
    const [member] = members;
    await until(() => member.files(".archive").length > 0, 4 * MINUTE);
    await member.stop();
    const bySize = member.files(".archive").sort((a, b) => statSync(b).size - statSync(a).size);
    for (const file of bySize.slice(0, 2)) rmSync(file);
    await member.start(NEW).says(/archive-repaired/);
  });

  test("has lost nothing", async () => {
    isWriting = false;
    await load;
    for (const member of members) await expectEverythingOn(member);
    await until(() => consumed.size === written.length);
  });
});
