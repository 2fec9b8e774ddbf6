// Three servers of the previous release: today's client works with them while their leader is
// killed, and they are then upgraded one by one.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect, type LogRecord } from "../../../src/client/client.ts";
import { FEATURE_LEVEL_MAX } from "../../../src/core/base/features.ts";
import { until } from "../../until.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { releasedMain } from "./releases.ts";

const COUNT = 60;
const NAMES = ["n0", "n1", "n2"];
const folder = useFolder();
useProgram();
const certs = path.join(folder, "certs");
await cairn(["certs", "init", "--dir", certs]);
await cairn(["certs", "client", "root", "--dir", certs]);
for (const name of NAMES)
  await cairn(["certs", "node", name, "--dir", certs, "--host", "127.0.0.1"]);
const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };

class Servers {
  readonly addresses: readonly string[];
  readonly #folder = mkdtempSync(path.join(folder, "cluster-"));
  readonly #running: Running[] = [];

  constructor(ports: readonly number[]) {
    this.addresses = ports.map((port) => `127.0.0.1:${port}`);
  }

  start(nth: number, main: string): void {
    const peers = this.addresses.map((address, place) => `n${place}=${address}`).join();
    const own = [`--node-name=n${nth}`, `--data-dir=${this.#folder}/n${nth}`];
    const args = [main, "agent", ...own, `--peers=${peers}`, `--certs-dir=${certs}`];
    this.#running[nth] = new Running(process.execPath, [...args, "--segment-bytes=65536"], {});
  }

  async stop(nth: number, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    this.#running[nth]?.child.kill(signal);
    await this.#running[nth]?.ended;
  }

  wipe(nth: number): void {
    rmSync(`${this.#folder}/n${nth}`, { recursive: true });
  }

  async status(nth: number) {
    const client = connect({ addresses: this.addresses.slice(nth, nth + 1), credentials });
    return await client
      .status()
      .catch(() => null)
      .finally(() => client.close());
  }

  /** Leading proves that a member has caught up and votes. */
  async lead(nth: number): Promise<void> {
    const where = ["--certs-dir", certs, "--addr", this.addresses.join()];
    await until(async () => {
      await cairn(["admin", "transfer", `n${nth}`, ...where]);
      return (await this.status(nth))?.role === "leader";
    }, 120_000);
  }
}

async function texts(records: AsyncIterable<LogRecord>): Promise<string[]> {
  const all: string[] = [];
  for await (const record of records) all.push(record.text());
  return all;
}

const released = releasedMain() ?? "";

describe.skipIf(released === "")("servers of the previous release", { timeout: 300_000 }, () => {
  const values = Array.from({ length: COUNT }, (_, nth) => `${nth}`.repeat(nth * 27));
  let servers: Servers;
  let client: CairnClient;

  beforeAll(async () => {
    servers = new Servers(await findFreePorts(3));
    for (const nth of NAMES.keys()) servers.start(nth, released);
    const addresses = [...servers.addresses];
    client = connect({ addresses, credentials, compression: "gzip", timeoutMs: 60_000 });
  });

  afterAll(async () => {
    client.close();
    for (const nth of NAMES.keys()) await servers.stop(nth, "SIGKILL");
  });

  test("work with today's client", async () => {
    let killed = 0;
    const followed = texts(client.read({ follow: true, limit: COUNT }));
    for (const [nth, value] of values.entries()) {
      if (nth === COUNT / 2) {
        killed = servers.addresses.indexOf(client.leader ?? "");
        await servers.stop(killed, "SIGKILL");
      }
      expect(await client.append([{ key: "k", value }])).toMatchObject({ offset: nth });
    }
    expect(client.counts.retries).toBeGreaterThan(0);
    expect(await followed).toEqual(values);
    expect(await texts(client.read({ fromTime: new Date(0) }))).toEqual(values);
    await client.commitCursor("c", 7);
    expect(await client.fetchCursor("c")).toMatchObject({ offset: 7 });
    expect(await texts(client.read({ from: await client.trim(5) }))).toEqual(values.slice(5));
    await expect(texts(client.read({ from: COUNT + 1 }))).rejects.toMatchObject({
      code: "offset-out-of-range",
    });
    servers.start(killed, released);
    await servers.lead(killed);
  });

  test("are upgraded one by one, and keep every record", async () => {
    const expected = values.slice(5);
    const topic = client.topic("orders");
    await client.createTopic("orders");
    await topic.append(values.map((value) => ({ value })));
    const appendOn = async (nth: number) => {
      await servers.lead(nth);
      expected.push(`led by n${nth}`);
      await client.append([{ value: `led by n${nth}` }]);
    };
    const appendOnce = () => topic.append([{ value: "once" }], { idempotencyKey: "k" });
    const first = await appendOnce();
    for (const nth of NAMES.keys()) {
      await servers.stop(nth, nth === 1 ? "SIGKILL" : "SIGTERM");
      servers.start(nth, mainFile);
      await appendOn(nth);
      // The last of the old servers leads the new ones.
      if (nth === 1) await appendOn(2);
      expect(await appendOnce()).toEqual(first);
    }
    // A member can go back.
    await servers.stop(0);
    servers.start(0, released);
    await appendOn(0);
    await servers.stop(0);
    servers.start(0, mainFile);
    await appendOn(0);
    expect(await client.finishUpgrade()).toBe(FEATURE_LEVEL_MAX);
    expect(await appendOnce()).toEqual(first);
    await servers.stop(0);
    servers.wipe(0);
    servers.start(0, mainFile);
    await appendOn(0);
    // Reads prefer a follower, so the member that was wiped becomes the only one.
    await servers.lead(1);
    await servers.stop(2);
    expect(await texts(client.read({ from: 5 }))).toEqual(expected);
    expect(await client.fetchCursor("c")).toMatchObject({ offset: 7 });
    expect(await texts(topic.read())).toEqual([...values, "once"]);
  });
});
