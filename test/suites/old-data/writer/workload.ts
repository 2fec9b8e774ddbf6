// What the clients of an old cluster write: first nine days before the end, then in its last hour.

import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";
import type { CairnClient } from "../../../../src/client/client.ts";
import { PASSWORD } from "../builds.ts";
import { type Abilities, START_OFFSET } from "../content.ts";
import { type OldAgents, waitUntil } from "./old-agents.ts";

/** Long enough to fill some segments, and it compresses well. */
const text = (n: number): string => `record ${n} ${"grüße ".repeat(40 + (n % 7) * 20)}`;
const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

const EXPIRY = { "producer-expiry-ms": 2 * 86_400_000 };

export async function writeEarlier(agents: OldAgents, client: CairnClient, can: Abilities) {
  await writeDefault(agents, client, can);
  if (can.featureLevel >= 3)
    await client.changeSettings({ "topic-partitions": 2, "groups-max": 20_000, ...EXPIRY });
  if (can.featureLevel >= 4) await writeAccess(client);
  if (can.hasTopics) await writeTopics(client, can);
  if (can.featureLevel >= 1) await writeTransactions(agents, client);
  if (can.featureLevel === 3) await expireProducers(client);
  if (can.featureLevel >= 4) await runWorkers(client);
  if (can.featureLevel >= 6) await writeKeys(client);
  // The archive takes only full segments.
  for (const n of range(can.hasTopics ? 50 : 0))
    await client.topic("busy").append([{ value: `${n}`.padEnd(2000) }]);
  if (can.hasTopics) await client.topic("busy").trim(45, { partition: 0 });
}

async function writeDefault(agents: OldAgents, client: CairnClient, can: Abilities): Promise<void> {
  for (const n of range(20)) {
    const records = [{ value: text(n).repeat(6) }];
    // A checkpoint of 0.1a has only the last eight batches of an epoch, and so differs from a replay.
    if (can.hasTopics) await client.append(records);
    else await client.appendAs({ id: 9000, epoch: n, sequence: 0 }, records);
  }
  const headers = [{ name: "type", value: Uint8Array.of(0, 255) }];
  await client.append(range(30).map((n) => ({ key: `k${n % 7}`, value: text(n), headers })));
  const packing = await agents.connect({ compression: "gzip" });
  await packing.append(range(10).map((n) => ({ value: text(n) })));
  packing.close();
  for (const id of range(12))
    await client.appendAs({ id: 9001 + id, epoch: 0, sequence: 0 }, [
      { value: `from ${9001 + id}` },
    ]);
  await client.commitCursor("billing", 20);
  await client.commitCursor("search/main", 30, { ttlMs: 86_400_000_000 });
  await client.trim(START_OFFSET);
}

async function writeAccess(client: CairnClient): Promise<void> {
  const rule = {
    principal: "User:shop",
    resourceType: "topic",
    operation: "all",
    host: "*",
  } as const;
  await client.changeAccess({ act: "enable" });
  await client.changeAccess({
    setUsers: [{ name: "shop", password: PASSWORD }],
    addRules: [
      { ...rule, name: "orde", patternType: "prefixed", permission: "allow" },
      { ...rule, name: "prices", patternType: "literal", permission: "deny" },
    ],
  });
}

async function writeTopics(client: CairnClient, { featureLevel }: Abilities): Promise<void> {
  const limits = { recordBytesMax: 50_000, retentionBytes: 1e9 };
  await client.createTopic("orders", { partitions: 2, settings: limits });
  await client.createTopic("prices", { partitions: 1, settings: { cleanup: "compact" } });
  for (const name of ["busy", "again"]) await client.createTopic(name, { partitions: 1 });
  const [orders, prices] = [client.topic("orders"), client.topic("prices")];
  await client.topic("again").append([{ value: "first life" }]);
  const deleted = featureLevel >= 1 ? null : "";
  for (const n of range(30)) {
    await orders.append([{ key: `customer-${n % 5}`, value: text(n) }], { partition: n % 2 });
    const rows = range(3).map((k) => ({ key: `item-${(n + 4 * k) % 11}`, value: text(n + k) }));
    await prices.append(n === 3 ? [...rows, { key: "gone", value: "1" }] : rows);
    if (n === 20) await prices.append([{ key: "gone", value: deleted }]);
  }
  await client.deleteTopic("again");
  await client.createTopic("again", { partitions: 1 });
  await client.topic("again").append([{ value: "second life" }, { value: "" }]);
  await orders.trim(3, { partition: 1 });
  await orders.fence("writer-2", { partition: 1 });
  await client.group("stale").commit("orders", [2, 4]);
}

/** Transactions of both protocols, committed and aborted. From level 3 on, their topic is offloaded. */
async function writeTransactions(agents: OldAgents, client: CairnClient): Promise<void> {
  const isOffloaded = agents.flags.some((flag) => flag.startsWith("--offload-to"));
  const settings = isOffloaded ? { localRetentionMs: 1000 } : {};
  await client.createTopic("ledger", { partitions: 1, settings });
  await client.createTopic("clicks", { partitions: 1 });
  const producer = new kafkajs.Kafka({
    brokers: [agents.kafkaAddress],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 10_000,
    ssl: { ca: agents.ca },
    sasl: { mechanism: "scram-sha-512", username: "root", password: PASSWORD },
  }).producer({ transactionalId: "till-1", maxInFlightRequests: 1 });
  await producer.connect();
  const abort = new Error("abort");
  for (const n of range(9)) {
    await client
      .transaction(async (own) => {
        const value = n === 4 ? null : text(n);
        await own.topic("ledger").append([{ value, createdMs: 1e12 + n }]);
        if (n % 3 === 0) throw abort;
      })
      .catch((error) => (error === abort ? undefined : Promise.reject(error)));
    const kafkas = await producer.transaction();
    const messages = [
      { key: "k", value: text(n), headers: { n: `${n}` }, timestamp: `${1e12 + n}` },
    ];
    await kafkas.send({ topic: "clicks", compression: n % 2, messages });
    const topics = [{ topic: "orders", partitions: [{ partition: 0, offset: `${n}` }] }];
    await kafkas.sendOffsets({ consumerGroupId: "till", topics });
    await (n % 3 === 1 ? kafkas.abort() : kafkas.commit());
  }
  await producer.disconnect();
}

/** The keys of the first topic expire, and those of the second stay. */
async function writeKeys(client: CairnClient): Promise<void> {
  const windows = { hooks: 1000, payments: 30 * 86_400_000 };
  for (const [name, idempotencyWindowMs] of Object.entries(windows)) {
    await client.createTopic(name, { partitions: 2, settings: { idempotencyWindowMs } });
    for (const n of range(3)) {
      const records = range(4).map((k) => ({ key: `account-${k}`, value: `${n}` }));
      await client.topic(name).append(records, { idempotencyKey: `request-${n}` });
    }
  }
  await client.topic("prices").append([{ key: "free", value: "" }]);
}

async function expireProducers(client: CairnClient): Promise<void> {
  await client.changeSettings({ "producer-expiry-ms": 1000, "idle-grace-ms": 1000 });
  for (const n of range(8)) await sleep(1000).then(() => client.commitCursor("clock", n));
  await client.changeSettings({ ...EXPIRY, "idle-grace-ms": null });
}

/** Leaves a waiting retry, a note of the records that are finished beyond a gap, and dead letters. */
async function runWorkers(client: CairnClient): Promise<void> {
  const groups = {
    later: { retryDelaysMs: [3_600_000] },
    gaps: { retries: 5, backoffMs: 600_000 },
    letters: { deadLetter: "orders-dead" },
  };
  const work = async ([group, options]: [string, object]) => {
    const stop = new AbortController();
    let seen = 0;
    const handle = ({ offset, partition }: { offset: number; partition: number }) => {
      seen++;
      if (offset === 12 && partition === 0) throw new Error("unlucky");
    };
    const common = { order: "key", concurrency: 4, retries: 0, onError() {} } as const;
    const working = client.group(group).work("orders", handle, {
      ...common,
      commitIntervalMs: 500,
      signal: stop.signal,
      ...options,
    });
    await waitUntil(`${group} has seen all orders`, () => seen >= 27);
    await sleep(3000);
    stop.abort();
    await working;
  };
  await Promise.all(Object.entries(groups).map(work));
}

/** Below level 3, these entries evict producers and let the groups of the earlier days expire. */
export async function writeLater(client: CairnClient, can: Abilities): Promise<void> {
  for (const id of range(6))
    await client.appendAs({ id: 9101 + id, epoch: 0, sequence: 0 }, [
      { value: `from ${9101 + id}` },
    ]);
  await client.commitCursor("billing", 25, { expected: 20 });
  if (can.hasTopics) {
    await client.group("mailer").commit("orders", [7, 9]);
    await client.topic("orders").append([{ key: "late", value: text(1) }], { partition: 0 });
  }
  // This discards offloaded records.
  if (can.featureLevel === 3) await client.topic("ledger").trim(4, { partition: 0 });
  // A full segment causes a checkpoint.
  for (const n of range(5)) await client.append([{ value: `${n}`.padEnd(16_000) }]);
}
