// The example of orders: a shop with a database and a view, both killed again and again. In the end
// the database, the log and the view agree.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, test } from "vitest";

import { connect, fromProfile } from "../../../src/client/client.ts";
import { TestServer } from "../../api/service/grpc-harness.ts";
import { MemoryCluster } from "../../api/service/memory-node.ts";
import { TestCertificates } from "../../api/service/test-certificates.ts";

let certificates: TestCertificates;
let server: TestServer;
let profile: string;
const fileOf = (name: string) => path.join(certificates.directory, name);

beforeAll(async () => {
  certificates = await TestCertificates.create();
  const tls = await certificates.server();
  await certificates.client("root");
  server = await TestServer.start("n1", new MemoryCluster(), { grpc: { tls } });
  profile = fileOf("profile.yaml");
  const root = { cert: "root-client.pem", key: "root-client-key.pem" };
  const addresses = { n1: server.address };
  writeFileSync(
    profile,
    JSON.stringify({ addresses, ca: "ca.pem", subjects: { root }, as: "root" }),
  );
});

afterAll(async () => {
  await server.stop();
  certificates.remove();
});

/** Runs a program of the example until it has printed `lines` lines, and then kills it. */
async function runAndKill(name: string, lines: number, input: readonly string[]): Promise<void> {
  const child = start(name);
  child.stdin?.write(input.join(""));
  let printed = 0;
  for await (const _ of createInterface({ input: child.stdout as NodeJS.ReadableStream })) {
    printed++;
    if (printed === lines) child.kill("SIGKILL");
  }
  expect(printed).toBeGreaterThanOrEqual(lines);
}

function start(name: string): ChildProcess {
  const program = new URL(`../../../dist/examples/orders/${name}.js`, import.meta.url).pathname;
  const child = spawn(process.execPath, [program, fileOf(`${name}.json`)], {
    env: { ...process.env, CAIRN_PROFILE: profile },
    stdio: ["pipe", "pipe", "inherit"],
  });
  // It may be killed before it has read everything.
  child.stdin?.on("error", () => undefined);
  return child;
}

const read = (name: string) => JSON.parse(readFileSync(fileOf(`${name}.json`), "utf8"));

test("no order is lost or counted twice, however often both programs are killed", async () => {
  const client = connect(fromProfile({ file: profile }));
  await client.createTopic("orders");
  const input = Array.from({ length: 40 }, (_, at) => `${["ann", "bob", "eve"][at % 3]} ${at}\n`);
  for (const lines of [1, 7, 20]) await runAndKill("shop", lines, input);
  const last = start("shop");
  last.stdin?.end(input.join(""));
  last.stdout?.resume();
  expect(await once(last, "exit")).toEqual([0, null]);
  const orders: { readonly customer: string; readonly amount: number }[] = read("shop");
  expect(orders.length).toBeGreaterThanOrEqual(68);
  const published: unknown[] = [];
  for await (const record of client.topic("orders").read()) published.push(record.json());
  client.close();
  expect(published).toEqual(orders);

  // Before it is killed, it may do more than it was waited for.
  await runAndKill("view", 1, []);
  await runAndKill("view", Math.min(9, orders.length - read("view").next), []);
  for (let left = 1; left > 0; left = orders.length - read("view").next) {
    if (read("view").next < orders.length) await runAndKill("view", left, []);
  }
  const totals: Record<string, number> = {};
  for (const { customer, amount } of orders) totals[customer] = (totals[customer] ?? 0) + amount;
  expect(read("view")).toEqual({ next: orders.length, totals });
}, 60_000);
