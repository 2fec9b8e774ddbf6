// Today's client against three servers of an earlier release, whose leader is killed.
//
//   RELEASED_MAIN=/path/to/cairnlog/dist/src/main.js npx vitest run test/deep/released-servers.test.ts

import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../src/cli/dev/free-ports.ts";
import { connect, type LogRecord } from "../../src/client/client.ts";
import { cairn, Running, useFolder, useProgram } from "../e2e/program.ts";

const RELEASED = process.env["RELEASED_MAIN"] ?? "";
const COUNT = 60;
const folder = useFolder();
useProgram();

async function startServers() {
  const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const peers = addresses.map((address, nth) => `n${nth}=${address}`).join();
  const certs = (...args: string[]) => cairn(["certs", ...args, "--dir", folder]);
  await certs("init");
  await certs("client", "root");
  const servers = new Map<string | null, Running>();
  for (const [nth, address] of addresses.entries()) {
    await certs("node", `n${nth}`, "--host", "127.0.0.1");
    const own = [`--node-name=n${nth}`, `--data-dir=${folder}/n${nth}`];
    const args = [RELEASED, "agent", ...own, `--peers=${peers}`, `--certs-dir=${folder}`];
    servers.set(address, new Running(process.execPath, args, {}));
  }
  const pem = (name: string) => readFileSync(path.join(folder, `${name}.pem`));
  const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
  const client = connect({ addresses, credentials, compression: "gzip", timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return { servers, client };
}

async function texts(records: AsyncIterable<LogRecord>): Promise<string[]> {
  const all: string[] = [];
  for await (const record of records) all.push(record.text());
  return all;
}

test.skipIf(RELEASED === "")("the client works with them", { timeout: 180_000 }, async () => {
  const { servers, client } = await startServers();
  const values = Array.from({ length: COUNT }, (_, nth) => `${nth}`.repeat(nth * 9));
  const followed = texts(client.read({ follow: true, limit: COUNT }));
  for (const [nth, value] of values.entries()) {
    if (nth === COUNT / 2) servers.get(client.leader)?.child.kill("SIGKILL");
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
  await expect(client.transaction(() => null)).rejects.toMatchObject({
    code: "feature-unavailable",
  });
  expect(await client.checkTail()).toBe(COUNT);
});
