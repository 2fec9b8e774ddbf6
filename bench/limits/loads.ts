// What the cases have in common: how they meet a limit, and Kafka's requests that several of them send.

import { OffsetCommit } from "../../src/api/kafka/protocol/group-apis.ts";
import { InitProducerId, Produce } from "../../src/api/kafka/protocol/record-apis.ts";
import { CairnError } from "../../src/client/client.ts";
import {
  encodeKafkaBody,
  type KafkaHead,
  type KafkaRecord,
  kafkaPrefix,
} from "../../src/core/entries/kafka-batch.ts";
import { PARTITIONS_MAX } from "../../src/core/entries/topics.ts";
import type { Bed } from "./bed.ts";
import { KafkaRefusal } from "./kafka-pool.ts";

export interface LimitCase {
  readonly limit: number;
  /** The memory that it takes to reach the limit, if 256 MB are not enough. */
  readonly neededBytes?: number;
  /** A flag that gets `Bed.spareAddress`. The cluster then has one node. */
  readonly addressFlag?: string;
  prepare?(bed: Bed): Promise<unknown>;
  /** Raises the load from one amount to another. Returns what the cluster has accepted. */
  reach(bed: Bed, from: number, to: number): Promise<number>;
}

export function range<Item>(length: number, make: (nth: number) => Item): Item[] {
  return Array.from({ length }, (_, nth) => make(nth));
}

/** False if the cluster or the client refuses. Any other failure ends the case. */
export async function isAccepted(call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    const isRefusal = error instanceof CairnError && !error.isOutcomeUnknown;
    if (isRefusal || error instanceof KafkaRefusal) return false;
    throw error;
  }
}

/** For the limit of one request. If memory has lowered it, this finds it within a tenth. */
export function sendOne(send: (bed: Bed, amount: number) => Promise<unknown>): LimitCase["reach"] {
  return async (bed, from, to) => {
    for (let amount = to; amount > from; amount = Math.floor(0.9 * amount))
      if (await isAccepted(send(bed, amount))) return amount;
    return from;
  };
}

/** For the limit of a table. `add` adds up to `rows` rows, and runs `width` times at once. */
export function fill(
  { rows, width }: { readonly rows: number; readonly width: number },
  add: (bed: Bed, first: number, count: number) => Promise<unknown>,
): LimitCase["reach"] {
  return async (bed, from, to) => {
    let [next, reached, isRefused] = [from, from, false];
    const work = async (): Promise<void> => {
      while (next < to && !isRefused) {
        const [first, count] = [next, Math.min(rows, to - next)];
        next += count;
        if (await isAccepted(add(bed, first, count))) reached += count;
        else isRefused = true;
      }
    };
    await Promise.all(range(width, work));
    return reached;
  };
}

export function expectNoError(results: readonly { readonly errorCode: number }[]): void {
  const failed = results.find(({ errorCode }) => errorCode !== 0);
  if (failed !== undefined) throw new KafkaRefusal(`error ${failed.errorCode}`);
}

/** Creates the topics `wide-0`, `wide-1` and so on, which `spread` uses. */
export async function createWide({ client }: Bed, partitions: number): Promise<void> {
  for (let nth = 0; nth * PARTITIONS_MAX < partitions; nth++)
    await client.createTopic(`wide-${nth}`, { partitions: PARTITIONS_MAX, ifMissing: true });
}

/** The first partitions of the wide topics, by topic. */
export function spread<Item>(
  count: number,
  make: (partition: number) => Item,
): { name: string; partitions: Item[] }[] {
  return range(Math.ceil(count / PARTITIONS_MAX), (nth) => ({
    name: `wide-${nth}`,
    partitions: range(Math.min(PARTITIONS_MAX, count - nth * PARTITIONS_MAX), make),
  }));
}

export function makeBatch(
  records: readonly Partial<KafkaRecord>[],
  head: Partial<KafkaHead> = {},
): Uint8Array[] {
  const whole = records.map((record, offsetDelta) => {
    return { offsetDelta, timestampDelta: 0, key: null, value: null, headers: [], ...record };
  });
  const body = encodeKafkaBody(whole, Date.now(), head);
  return [kafkaPrefix(body, 0, -1), body];
}

/** Appends the same batch to each partition. */
export async function produce(
  { kafka }: Bed,
  topics: readonly { readonly name: string; readonly partitions: readonly number[] }[],
  records: Uint8Array[],
  transactionalId: string | null = null,
): Promise<void> {
  const topicData = topics.map(({ name, partitions }) => {
    return { name, partitionData: partitions.map((index) => ({ index, records })) };
  });
  const request = { transactionalId, acks: -1, timeoutMs: 120_000, topicData };
  const { responses } = await kafka.send(Produce, 12, request);
  expectNoError(responses.flatMap(({ partitionResponses }) => partitionResponses));
}

export async function initProducer(
  { kafka }: Bed,
  transactionalId: string | null,
): Promise<Pick<KafkaHead, "producerId" | "epoch" | "sequence" | "isTransactional">> {
  const request = { transactionalId, transactionTimeoutMs: 900_000 };
  const response = await kafka.send(InitProducerId, 5, request);
  expectNoError([response]);
  const { producerId, producerEpoch: epoch } = response;
  return { producerId, epoch, sequence: 0, isTransactional: transactionalId !== null };
}

export async function commitOffsets(
  { kafka }: Bed,
  groupId: string,
  count: number,
  committedMetadata = "",
): Promise<void> {
  const topics = spread(count, (partitionIndex) => {
    return { partitionIndex, committedOffset: 0, committedMetadata };
  });
  const response = await kafka.send(OffsetCommit, 8, { groupId, topics });
  expectNoError(response.topics.flatMap(({ partitions }) => partitions));
}
