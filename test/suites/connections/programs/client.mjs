// Programs that use the client library. Whatever happens to their connections, each record must be
// stored once and read in order, and workers must handle all of them.

import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../../dist/src/exports/client.js";
import { commands } from "./probe.mjs";

const options = { ...JSON.parse(process.argv[2]), timeoutMs: 150_000 };
const LARGE = randomBytes(100_000);

async function keysOf(records) {
  const keys = [];
  for await (const { key } of records) keys.push(Buffer.from(key).toString());
  return keys;
}

/** Appends while one reader follows the topic and another has stopped. */
commands.converse = async () => {
  const client = connect(options);
  try {
    const name = randomUUID();
    await client.createTopic(name, { ifMissing: true });
    const topic = client.topic(name);
    const stopped = client.topic("backlog").read({ from: 76, follow: true });
    await stopped[Symbol.asyncIterator]().next();
    const keys = ["a", "b", "c", "d"];
    const append = async () => {
      for (const key of keys) await topic.append([{ key, value: key === "c" ? LARGE : "small" }]);
    };
    const [followed] = await Promise.all([
      keysOf(topic.read({ follow: true, limit: keys.length })),
      append(),
    ]);
    assert.deepEqual(followed, keys);
    assert.deepEqual(await keysOf(topic.read()), keys);
  } finally {
    client.close();
  }
};

let isBusy = true;

/** Each worker has its own connection, and appends its own jobs. Returns their number. */
commands.work = async (workers) => {
  const counts = await Promise.all(Array.from({ length: workers }, (_, at) => work(`jobs-${at}`)));
  return counts.reduce((sum, count) => sum + count);
};

commands.finishWork = () => {
  isBusy = false;
};

async function work(name) {
  const client = connect(options);
  await client.createTopic(name, { ifMissing: true });
  const [sent, handled, stop] = [[], new Set(), new AbortController()];
  const working = client.group(name).work(name, (record) => void handled.add(record.text()), {
    signal: stop.signal,
    sessionTimeoutMs: 6000,
  });
  while (isBusy) {
    const key = String(sent.length);
    await client.topic(name).append([{ key, value: key }]);
    sent.push(key);
  }
  while (handled.size < sent.length) await sleep(50);
  stop.abort();
  await working;
  assert.deepEqual(await keysOf(client.topic(name).read()), sent);
  client.close();
  return sent.length;
}
process.stdout.write("ready\n");
