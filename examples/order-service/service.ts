// Takes orders over Cairn's REST, books each one in a database, and serves their status from a table.
// You can kill this program, the database or a node at any time.
//
//   cairn agent --node-name n1 --data-dir data --peers n1=127.0.0.1:8400 --rest-addr 127.0.0.1:8402 --allow-everyone
//   node dist/examples/order-service/database.js 8500 orders.db
//   CAIRN_PROFILE=plaintext://127.0.0.1:8400 node dist/examples/order-service/service.js 8600 8500
//
//   curl --retry 5 -H 'Idempotency-Key: 17' -d '{"id":"17","cents":3000}' '127.0.0.1:8402/topics/orders/values?key=17'
//   curl 127.0.0.1:8600/orders/17

import { createServer } from "node:http";
import { connect } from "cairnlog/client";
import { z } from "zod";

const [port, databasePort] = process.argv.slice(2).map(Number);
const client = connect({ profile: true });
const orders = client.topic("orders", {
  schema: z.object({ id: z.string(), cents: z.number().int().positive() }),
});
const statuses = client.topic("order-status", {
  schema: z.object({ cents: z.number(), invoice: z.number() }),
});
await client.createTopic(orders, { partitions: 3, ifMissing: true });
await client.createTopic(statuses, { settings: { cleanup: "compact" }, ifMissing: true });
const table = await client.table(statuses, {
  onInvalid: (error) => console.error(`left out: ${error.message}`),
});

// Both steps are safe to repeat. An order that fails the schema becomes a dead letter at once, and
// while the database is down, the others wait.
const worker = client.group("booking").work(
  orders,
  async ({ value: { id, cents } }, { lost }) => {
    const url = `http://127.0.0.1:${databasePort}/${encodeURIComponent(id)}`;
    const response = await fetch(url, { method: "PUT", body: `${cents}`, signal: lost });
    const invoice = Number(await response.text());
    if (!response.ok) throw new Error(`the database answered ${response.status}`);
    await statuses.append([{ key: id, value: { cents, invoice } }], { signal: lost });
  },
  {
    order: "key",
    concurrency: 20,
    batchTimeoutMs: 30_000,
    retryDelaysMs: [5000, 60_000],
    deadLetter: "orders-dead",
    onState: (state) => console.log(`the worker's state is ${state}`),
    stopOn: ["SIGTERM", "SIGINT"],
  },
);

function find(path = ""): unknown {
  if (path === "/worker") return { state: worker.state, ...worker.counts };
  if (path === "/orders") return Object.fromEntries(table);
  return path.startsWith("/orders/") ? table.get(path.slice("/orders/".length)) : undefined;
}

const server = createServer((request, response) => {
  const found = find(request.url);
  response.writeHead(found === undefined ? 404 : 200, { "content-type": "application/json" });
  response.end(JSON.stringify(found ?? null));
}).listen(port, "127.0.0.1", () => console.log("ready"));

try {
  await Promise.race([worker, table.ended]);
} finally {
  server.close();
  client.close();
}
