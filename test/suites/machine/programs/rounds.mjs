// A load for power cuts, and its check. Each round appends to a topic that keeps everything, to one with
// a small retention and to a compacted one. Every fifth round also commits a transaction.

import assert from "node:assert/strict";
import { createCipheriv } from "node:crypto";

const TOPICS = {
  kept: {},
  short: { retentionBytes: 200_000 },
  latest: { cleanup: "compact" },
  left: {},
  right: {},
};
const KEYS = 8;

/** It begins with the round, and the rest follows from that. */
function valueFor(round, bytes) {
  const key = Buffer.alloc(16);
  key.writeUInt32BE(round);
  return Buffer.concat([
    key,
    createCipheriv("aes-128-ctr", key, key).update(Buffer.alloc(bytes - 16)),
  ]);
}

export async function createTopics(client) {
  for (const [name, settings] of Object.entries(TOPICS))
    await client.createTopic(name, { settings });
}

export function appendRound(client, round) {
  const append = (to, topic, bytes) =>
    to.topic(topic).append([{ key: `k${round % KEYS}`, value: valueFor(round, bytes) }]);
  const both = (transaction) =>
    Promise.all([append(transaction, "left", 40), append(transaction, "right", 40)]);
  return Promise.all([
    append(client, "kept", 300 + ((round * 37) % 1500)),
    append(client, "short", 9000),
    append(client, "latest", 3000),
    round % 5 === 0 && client.transaction(both),
  ]);
}

async function roundsIn(client, topic) {
  const rounds = [];
  for await (const record of client.topic(topic).read({ ifTrimmed: "earliest" })) {
    const value = Buffer.from(record.value);
    const round = value.readUInt32BE();
    assert(value.equals(valueFor(round, value.length)), `${topic}: ${round} is changed`);
    assert(round > (rounds.at(-1) ?? 0), `${topic}: ${round} is repeated or out of order`);
    rounds.push(round);
  }
  return rounds;
}

/** Throws unless the topics have what they must keep of the acknowledged rounds. */
export async function checkRounds(client, acked) {
  const found = {};
  for (const topic of Object.keys(TOPICS)) found[topic] = await roundsIn(client, topic);
  const needed = {
    kept: acked,
    short: acked.slice(-10),
    left: acked.filter((round) => round % 5 === 0),
  };
  for (const [topic, rounds] of Object.entries(needed))
    for (const round of rounds) assert(found[topic].includes(round), `${topic}: ${round} is lost`);
  assert.deepEqual(found.left, found.right, "half a transaction");
  for (const round of acked)
    assert(
      found.latest.some((kept) => kept >= round && kept % KEYS === round % KEYS),
      `latest: ${round} is lost`,
    );
}
