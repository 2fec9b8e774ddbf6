// The example of a service: orders arrive over REST at three real agents, while the leader and the
// database are killed. In the end the table and the database have each order once.

import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import path from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/client/client.ts";
import { cairn, Running, repository, start, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const cwd = useFolder();
const [servicePort, databasePort, ...ports] = await findFreePorts(8);
const addresses = ports.map((port) => `127.0.0.1:${port}`);
const rests = addresses.splice(3);
await cairn("certs cluster n0=127.0.0.1 n1=127.0.0.1 n2=127.0.0.1".split(" "), { cwd });
const root = { cert: "certs/root-client.pem", key: "certs/root-client-key.pem" };
const pem = (file: string) => readFileSync(path.join(cwd, file));
const credentials = { ca: pem("certs/ca.pem"), cert: pem(root.cert), key: pem(root.key) };
const profile = { addresses: { ...addresses }, ca: "certs/ca.pem", subjects: { root }, as: "root" };
writeFileSync(path.join(cwd, "profile.yaml"), JSON.stringify(profile));
const POLL = { timeout: 60_000, interval: 100 };
const ORDERS = 150;

async function startExample(name: string, ...words: unknown[]): Promise<Running> {
  const file = path.join(repository, "dist", "examples", "order-service", `${name}.js`);
  const env = { CAIRN_PROFILE: "profile.yaml" };
  const running = new Running(process.execPath, [file, ...words.map(String)], { cwd, env });
  await running.says(/^ready$/m);
  return running;
}

async function kill(running: Running | undefined): Promise<void> {
  running?.child.kill("SIGKILL");
  await running?.ended;
}

/** Tries the members in turn, as a caller behind a load balancer would. */
async function order(id: number, cents: unknown = id + 1): Promise<void> {
  for (let attempt = id; ; attempt++) {
    const sent = request(`https://${rests[attempt % 3]}/topics/orders/values?key=${id}`, {
      ...credentials,
      method: "POST",
      headers: { "Idempotency-Key": `order-${id}` },
    }).end(JSON.stringify({ id: `${id}`, cents }));
    const status = await once(sent, "response").then(
      ([response]) => response.resume().statusCode,
      () => 503,
    );
    if (status < 500) return expect(status).toBe(200);
    await sleep(100);
  }
}

const orderAll = (from: number, end: number) =>
  Promise.all(Array.from({ length: end - from }, (_, n) => order(from + n)));
const ask = async (what: string) =>
  Object(await (await fetch(`http://127.0.0.1:${servicePort}/${what}`)).json());
const countOrders = async () => Object.keys(await ask("orders")).length;

test("every order is booked once, although the leader and the database are killed", async () => {
  const peers = addresses.map((address, at) => `n${at}=${address}`);
  const agents = rests.map((rest, at) => {
    const line = `agent --node-name n${at} --data-dir n${at} --peers ${peers} --rest-addr ${rest}`;
    return start([...line.split(" "), "--certs-dir", "certs"], { cwd });
  });
  const client = connect({ addresses, credentials, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  await client.listTopics();
  const database = await startExample("database", databasePort, "orders.db");
  const service = await startExample("service", servicePort, databasePort);
  await Promise.all([orderAll(0, 50), order(ORDERS, "free")]);
  await expect.poll(countOrders, POLL).toBe(50);

  await kill(database);
  await orderAll(50, 100);
  await expect.poll(() => ask("worker"), POLL).toMatchObject({ state: "outage" });
  const servers = await client.servers();
  const leader = agents.find((_, at) =>
    servers.some(({ id, isLeader }) => isLeader && id === `n${at}`),
  );
  expect(leader).toBeDefined();
  // Half of these are repeats.
  await Promise.all([orderAll(50, ORDERS), kill(leader)]);
  expect(await countOrders()).toBe(50);

  await startExample("database", databasePort, "orders.db");
  await expect.poll(countOrders, POLL).toBe(ORDERS);
  using booked = new DatabaseSync(path.join(cwd, "orders.db"), { readOnly: true });
  const rows = booked.prepare("SELECT * FROM invoices").all();
  expect(await ask("orders")).toEqual(
    Object.fromEntries(
      rows.map(({ id, number }) => [id, { cents: Number(id) + 1, invoice: number }]),
    ),
  );
  expect([await ask("orders/7"), await ask("worker")]).toMatchObject([
    { cents: 8 },
    { state: "running" },
  ]);
  const read = (topic: string) =>
    Array.fromAsync(client.topic(topic).read(), (each) => each.json());
  expect(await read("orders")).toHaveLength(ORDERS + 1);
  expect(await read("orders-dead")).toEqual([{ id: `${ORDERS}`, cents: "free" }]);
  service.child.kill("SIGTERM");
  expect((await service.ended).code).toBe(0);
}, 180_000);
