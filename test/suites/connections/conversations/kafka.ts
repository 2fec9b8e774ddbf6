// A Kafka client that logs in, and sends several requests before it reads their responses. It leaves in
// the middle of a large response, with a fetch that still waits for records.

import { once } from "node:events";
import { expect } from "vitest";
import {
  ApiVersions,
  Metadata,
  SaslAuthenticate,
  SaslHandshake,
} from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import { Fetch, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { encodeKafkaBody } from "../../../../src/core/entries/kafka-batch.ts";
import { errorsIn, RawClient } from "../../../api/kafka/raw-client.ts";
import { batchOf } from "../../../api/kafka/samples.ts";
import type { Target } from "../rig/breaks.ts";
import { freePort, type Security, type Stage } from "../rig/stage.ts";
import {
  BACKLOG_RECORDS,
  hasPassword,
  LARGE,
  loneAgent,
  PASSWORD,
  serverTarget,
  tlsOptions,
  USER,
} from "./client-port.ts";

const PROTOCOLS: Partial<Record<Security, string>> = {
  plaintext: "PLAINTEXT",
  TLS: "SSL",
  "TLS and a password": "SASL_SSL",
};

export async function kafka(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const listener = `--kafka-listeners=${PROTOCOLS[stage.security]}://127.0.0.1:${proxy.target}`;
  const agent = await loneAgent(stage, await freePort(), [listener]);
  return serverTarget(agent, proxy, async () => {
    const client = new RawClient(`127.0.0.1:${proxy.port}`, tlsOptions(stage));
    client.socket.setNoDelay();
    await converse(client, hasPassword(stage)).finally(() => client.close());
  });
}

async function converse(client: RawClient, hasLogin: boolean): Promise<void> {
  await client.send(ApiVersions, {}, 0);
  if (hasLogin) {
    await client.send(SaslHandshake, { mechanism: "PLAIN" });
    await client.send(SaslAuthenticate, { authBytes: Buffer.from(`\0${USER}\0${PASSWORD}`) });
  }
  const responses = await Promise.all([
    client.send(Metadata, { topics: [{ name: "live" }] }),
    produce(client, Buffer.from("small")),
    produce(client, LARGE),
    fetch(client, 0, LARGE.length),
  ]);
  expect(errorsIn(responses)).toEqual([]);
  const unread = [
    fetch(client, 0, BACKLOG_RECORDS * LARGE.length),
    fetch(client, BACKLOG_RECORDS, 1),
  ];
  await Promise.race([...unread, once(client.socket, "data")]);
}

function produce(client: RawClient, value: Buffer): Promise<object> {
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] };
  const partitionData = [{ records: batchOf(encodeKafkaBody([record], Date.now())) }];
  return client.send(
    Produce,
    { acks: -1, timeoutMs: 60_000, topicData: [{ name: "live", partitionData }] },
    9,
  );
}

function fetch(client: RawClient, fetchOffset: number, maxBytes: number): Promise<object> {
  const topics = [{ topic: "backlog", partitions: [{ fetchOffset, partitionMaxBytes: maxBytes }] }];
  return client.send(Fetch, { minBytes: 1, maxBytes, maxWaitMs: 30_000, topics }, 12);
}
