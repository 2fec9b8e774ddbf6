// The limits of one request, record or name.

import { once } from "node:events";
import { request as httpsRequest } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { BATCH_RECORDS_MAX } from "../../src/adapters/rest/rest-requests.ts";
import { LIMITS } from "../../src/agent/config/limits.ts";
import { Metadata } from "../../src/api/kafka/protocol/cluster-apis.ts";
import { FindCoordinator } from "../../src/api/kafka/protocol/group-apis.ts";
import { Fetch, ListOffsets, Produce } from "../../src/api/kafka/protocol/record-apis.ts";
import { DescribeConfigs } from "../../src/api/kafka/protocol/topic-apis.ts";
import { ELEMENTS_MAX } from "../../src/api/kafka/protocol/wire.ts";
import { APPEND_RECORDS_MAX } from "../../src/api/proto/cairn-append.ts";
import {
  COMMIT_BYTES_MAX,
  COMMIT_OFFSETS_MAX,
  GROUP_NAME_BYTES_MAX,
  OFFSET_METADATA_BYTES_MAX,
} from "../../src/core/entries/groups.ts";
import { KAFKA_ITEMS_MAX } from "../../src/core/entries/kafka-batch.ts";
import { PARTITIONS_MAX, TOPIC_NAME_MAX } from "../../src/core/entries/topics.ts";
import { BATCHES_REMEMBERED } from "../../src/core/state/producers.ts";
import { TRANSACTION_PARTITIONS_MAX } from "../../src/core/state/transactions/transactions.ts";
import type { Bed } from "./bed.ts";
import { KafkaRefusal } from "./kafka-pool.ts";
import {
  commitOffsets,
  createWide,
  fill,
  initProducer,
  type LimitCase,
  makeBatch,
  produce,
  range,
  sendOne,
  spread,
} from "./loads.ts";

const MIB = 1024 * 1024;
const ONE_PARTITION = spread(1, Number);
const wide = (partitions: number) => (bed: Bed) => createWide(bed, partitions);

/** Appends, and reads what it has appended. */
async function appendAndRead(
  { client }: Bed,
  records: Parameters<Bed["client"]["append"]>[0],
): Promise<void> {
  const { offset: from } = await client.append(records);
  await Array.fromAsync(client.read({ from }));
}

/** Encoding adds a few bytes to each item, so these cases go to 99 % of a size, and past it to 101 %. */
function aroundSize(limit: number, amount: number): number {
  return Math.floor(amount > limit ? 1.01 * limit : 0.99 * amount);
}

/** Each request has this many elements in all its lists. */
async function sendLongLists({ kafka }: Bed, elements: number): Promise<void> {
  const names = range(elements, (nth) => `name-${nth}`);
  const topics = names.map((name) => ({ name }));
  await kafka.exchange(Metadata, 12, { topics, allowAutoTopicCreation: false });
  await kafka.exchange(FindCoordinator, 4, { coordinatorKeys: names });
  const resources = names.map((resourceName) => ({ resourceType: 2, resourceName }));
  await kafka.exchange(DescribeConfigs, 4, { resources });
  const count = elements - Math.ceil(elements / PARTITIONS_MAX);
  const ends = spread(count, (partitionIndex) => ({ partitionIndex, timestamp: -1 }));
  await kafka.exchange(ListOffsets, 7, { replicaId: -1, topics: ends });
  const fetched = spread(count, (partition) => ({ partition, partitionMaxBytes: MIB }));
  await kafka.exchange(Fetch, 12, {
    topics: fetched.map(({ name: topic, partitions }) => ({ topic, partitions })),
  });
}

async function postRecords({ tls, spareAddress }: Bed, count: number): Promise<void> {
  const request = httpsRequest(`https://${spareAddress}/`, { ...tls, method: "POST" });
  request.end(JSON.stringify({ records: range(count, () => ({ value: "AAAA" })) }));
  const [response] = await once(request, "response");
  await once(response.resume(), "end");
  if (response.statusCode >= 300) throw new KafkaRefusal(`status ${response.statusCode}`);
}

export const REQUEST_CASES: Readonly<Record<string, LimitCase>> = {
  "record-bytes": {
    limit: MIB,
    reach: sendOne((bed, bytes) => appendAndRead(bed, [{ value: new Uint8Array(bytes) }])),
  },
  "batch-bytes": {
    limit: 4 * MIB,
    reach: sendOne((bed, bytes) => {
      const value = new Uint8Array(Math.floor(aroundSize(4 * MIB, bytes) / 8));
      return appendAndRead(bed, Array(8).fill({ value }));
    }),
  },
  "batch-records": {
    limit: APPEND_RECORDS_MAX,
    reach: sendOne((bed, count) => appendAndRead(bed, Array(count).fill({ value: "v" }))),
  },
  "batch-headers": {
    limit: APPEND_RECORDS_MAX,
    reach: sendOne((bed, count) =>
      appendAndRead(bed, [{ value: "v", headers: Array(count).fill({ name: "h", value: "v" }) }]),
    ),
  },
  "kafka-batch-items": {
    limit: KAFKA_ITEMS_MAX,
    prepare: wide(1),
    reach: sendOne(async (bed, count) => {
      const headers = Array(count - 1).fill({ name: "", value: null });
      await produce(bed, ONE_PARTITION, makeBatch([{ headers }]));
      await Array.fromAsync(bed.client.topic("wide-0").read({ partition: 0 }));
    }),
  },
  "kafka-request-bytes": {
    limit: LIMITS["kafka-request-bytes"].standard,
    neededBytes: 1e9,
    prepare: wide(1),
    reach: sendOne((bed, bytes) => {
      const total = aroundSize(LIMITS["kafka-request-bytes"].standard, bytes);
      const records = makeBatch([{ value: new Uint8Array(Math.floor(total / 200)) }]);
      const topicData = [
        { name: "wide-0", partitionData: range(200, (index) => ({ index, records })) },
      ];
      // Batches beyond `append-bytes` get an error after which clients retry.
      return bed.kafka.exchange(Produce, 12, { acks: -1, timeoutMs: 60_000, topicData });
    }),
  },
  "kafka-elements": {
    limit: ELEMENTS_MAX,
    neededBytes: 1e9,
    prepare: wide(10_000),
    reach: sendOne(sendLongLists),
  },
  "rest-records": {
    limit: BATCH_RECORDS_MAX,
    addressFlag: "--rest-addr",
    reach: sendOne(postRecords),
  },
  connections: {
    limit: LIMITS.connections.standard,
    neededBytes: 2e9,
    reach: async (bed, from, to) => {
      const open = fill({ rows: 1, width: 16 }, ({ kafka }) => kafka.add());
      await open(bed, from, to);
      // A new connection replaces a quiet one, which closes a moment later.
      await sleep(500);
      return bed.kafka.size;
    },
  },
  "topic-name": {
    limit: TOPIC_NAME_MAX,
    reach: sendOne(({ client }, length) => client.createTopic("t".repeat(length))),
  },
  "topic-partitions": {
    limit: PARTITIONS_MAX,
    reach: sendOne(({ client }, partitions) =>
      client.createTopic(`t${partitions}`, { partitions }),
    ),
  },
  "group-name": {
    limit: GROUP_NAME_BYTES_MAX,
    prepare: wide(1),
    reach: sendOne(async (bed, length) => {
      await commitOffsets(bed, "g".repeat(length), 1);
      await bed.client.commitCursor("c".repeat(length), 0);
    }),
  },
  "commit-offsets": {
    limit: COMMIT_OFFSETS_MAX,
    prepare: wide(COMMIT_OFFSETS_MAX + 1),
    reach: sendOne((bed, count) => commitOffsets(bed, "group", count)),
  },
  "commit-bytes": {
    limit: COMMIT_BYTES_MAX,
    prepare: wide(1),
    reach: sendOne((bed, bytes) => {
      const metadata = "m".repeat(aroundSize(COMMIT_BYTES_MAX, bytes) / 500);
      return commitOffsets(bed, "group", 500, metadata);
    }),
  },
  "offset-metadata": {
    limit: OFFSET_METADATA_BYTES_MAX,
    prepare: wide(1),
    reach: sendOne((bed, bytes) => commitOffsets(bed, "group", 1, "m".repeat(bytes))),
  },
  "transaction-partitions": {
    limit: TRANSACTION_PARTITIONS_MAX,
    prepare: wide(TRANSACTION_PARTITIONS_MAX + 1),
    reach: sendOne(async (bed, count) => {
      const batch = makeBatch([{}], await initProducer(bed, `id-${count}`));
      await produce(bed, spread(count, Number), batch, `id-${count}`);
    }),
  },
  "producer-id": {
    limit: 2 ** 48 - 1,
    reach: sendOne(({ client }, id) =>
      client.appendAs({ id, epoch: 0, sequence: 0 }, [{ value: "v" }]),
    ),
  },
  "late-retries": {
    limit: BATCHES_REMEMBERED,
    prepare: wide(1),
    reach: sendOne(async (bed, count) => {
      const producer = await initProducer(bed, null);
      const batches = range(count, (sequence) => makeBatch([{}], { ...producer, sequence }));
      for (const batch of batches.concat(batches.slice(0, 1)))
        await produce(bed, ONE_PARTITION, batch);
    }),
  },
  "gossip-event": {
    limit: 512,
    addressFlag: "--bind-addr",
    reach: sendOne(({ client }, bytes) => {
      // The limit is for the whole message.
      const payload = new Uint8Array(bytes > 512 ? bytes : Math.floor(0.9 * bytes));
      return client.sendEvent({ name: "e", payload, coalesce: false });
    }),
  },
};
