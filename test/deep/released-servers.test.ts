// Three servers of each released commit: today's client works with them while their leader is
// killed, and they are then upgraded one by one.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect, type LogRecord } from "../../src/client/client.ts";
import { AUTOMATIC_LEVEL_MAX, FEATURE_LEVEL_MAX } from "../../src/core/base/features.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { until } from "../until.ts";
import { RELEASES, releasedMain } from "./releases.ts";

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

  says(nth: number, pattern: RegExp): Promise<unknown> {
    return (this.#running[nth] as Running).says(pattern);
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

/** Each release must be built first, so CI leaves the older ones to `test:deep`. */
const isLastOnly = process.env["CAIRN_LAST_RELEASE_ONLY"] === "1";

for (const { commit, featureLevel, hasTopics, hasTransactions } of isLastOnly
  ? RELEASES.slice(-1)
  : RELEASES) {
  const released = releasedMain(commit) ?? "";
  describe.skipIf(released === "")(`servers of ${commit}`, { timeout: 300_000 }, () => {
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

      // A server without topics ignores their fields, and would take these calls for `default`.
      const topic = client.topic("missing");
      for (const call of [
        () => topic.append([{ value: "x" }]),
        () => topic.appendAs({ id: 1, epoch: 0, sequence: 0 }, [{ value: "x" }], { partition: 0 }),
        () => topic.checkTail({ partition: 0 }),
        () => topic.fence("token", { partition: 0 }),
        () => topic.trim(9, { partition: 0 }),
        () => texts(topic.read()),
      ]) {
        const code = await call().catch((error) => error.code);
        expect.soft(["unknown-topic", "topics-unsupported"], `${call}`).toContain(code);
      }
      if (!hasTransactions)
        await expect(client.transaction(() => null)).rejects.toMatchObject({
          code: "feature-unavailable",
        });
      expect(await client.checkTail()).toBe(COUNT);
      servers.start(killed, released);
      await servers.lead(killed);
    });

    test("are upgraded one by one, and keep every record", async () => {
      const expected = values.slice(5);
      const topic = client.topic("orders");
      if (hasTopics) {
        await client.createTopic("orders");
        await topic.append(values.map((value) => ({ value })));
      }
      const appendOn = async (nth: number) => {
        await servers.lead(nth);
        expected.push(`led by n${nth}`);
        await client.append([{ value: `led by n${nth}` }]);
      };
      for (const nth of NAMES.keys()) {
        await servers.stop(nth, nth === 1 ? "SIGKILL" : "SIGTERM");
        servers.start(nth, mainFile);
        await appendOn(nth);
        // The last of the old servers leads the new ones.
        if (nth === 1) await appendOn(2);
      }
      await until(
        async () =>
          (await servers.status(2))?.featureLevel === Math.max(featureLevel, AUTOMATIC_LEVEL_MAX),
      );
      expect(await client.finishUpgrade()).toBe(FEATURE_LEVEL_MAX);
      await servers.stop(0);
      servers.wipe(0);
      servers.start(0, mainFile);
      await appendOn(0);
      // Reads prefer a follower, so the member that was wiped becomes the only one.
      await servers.lead(1);
      await servers.stop(2);
      expect(await texts(client.read({ from: 5 }))).toEqual(expected);
      expect(await client.fetchCursor("c")).toMatchObject({ offset: 7 });
      if (hasTopics) expect(await texts(topic.read())).toEqual(values);
    });
  });
}

const previous = isLastOnly ? "" : (releasedMain("dcc0bcb8") ?? "");

test.skipIf(previous === "")(
  "members can go back under load until the upgrade is finished",
  { timeout: 600_000 },
  async () => {
    const servers = new Servers(await findFreePorts(3));
    for (const nth of NAMES.keys()) servers.start(nth, nth === 2 ? previous : mainFile);
    const client = connect({ addresses: [...servers.addresses], credentials, timeoutMs: 120_000 });
    onTestFinished(async () => {
      client.close();
      for (const nth of NAMES.keys()) await servers.stop(nth, "SIGKILL");
    });
    const finish = () =>
      cairn([
        "upgrade",
        "finish",
        "--yes",
        "--certs-dir",
        certs,
        "--addr",
        servers.addresses.join(),
      ]);
    await client.createTopic("orders");
    const written: string[] = [];
    let isWriting = true;
    const load = (async () => {
      while (isWriting) {
        const value = `${written.length}`.padEnd(2000);
        await client.topic("orders").append([{ value }]);
        await client.commitCursor("c", 0);
        written.push(value);
        await sleep(20);
      }
    })();
    const run = async (nth: number, main: string) => {
      await servers.stop(nth, nth === 1 ? "SIGKILL" : "SIGTERM");
      servers.start(nth, main);
      await servers.lead(nth);
      // More than a segment.
      const count = written.length + 40;
      await Promise.race([load, until(() => written.length > count, 60_000)]);
      expect((await servers.status(nth))?.featureLevel).toBe(AUTOMATIC_LEVEL_MAX);
    };

    await servers.lead(0);
    // The command may reach the old member first, which is then named by its address.
    expect(await finish()).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(`upgrade n2|${servers.addresses[2]} runs a release without`),
    });
    await run(2, mainFile);
    for (const nth of NAMES.keys()) await run(nth, previous);
    expect(await finish()).toMatchObject({ code: 1, stderr: expect.stringMatching(/upgrade/) });
    for (const nth of NAMES.keys()) await run(nth, mainFile);
    expect(await finish()).toMatchObject({ code: 0 });
    await until(async () => (await servers.status(0))?.featureLevel === FEATURE_LEVEL_MAX);
    await servers.stop(0);
    servers.start(0, previous);
    await servers.says(0, /newer|version 6/);
    isWriting = false;
    await load;
    expect(await texts(client.topic("orders").read())).toEqual(written);
  },
);
