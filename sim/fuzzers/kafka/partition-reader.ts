// Reads one partition through Kafka's protocol, and tells the model what is there and what is not.
// It also trims the partition, unless that is compacted.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { DeleteRecords, Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import { EMPTY_BYTES } from "../../../src/core/base/encoding/bytes.ts";
import { batchesIn, EARLIEST, LATEST, offsetAt } from "../../programs/kafka/kafka-reader.ts";
import { ANY_VERSION, type KafkaSocket } from "../../programs/kafka/kafka-socket.ts";
import { demand } from "../expectations.ts";
import { type FuzzedClients, TIMEOUT_MS } from "./clients.ts";
import type { KafkaPartitionModel } from "./partition-model.ts";
import { decodeRecord } from "./records.ts";

const RETRIED: readonly number[] = [ERROR.notLeaderOrFollower, ERROR.kafkaStorageError];

interface Bounds {
  readonly start: number;
  readonly end: number;
}

export class FuzzedReader {
  readonly #clients: FuzzedClients;
  readonly #partition: KafkaPartitionModel;
  readonly #topicId: string;

  constructor(clients: FuzzedClients, partition: KafkaPartitionModel, topicId: string) {
    this.#clients = clients;
    this.#partition = partition;
    this.#topicId = topicId;
  }

  /** Reads from `from`, or from the start if that is later, to the present end. Returns that end. */
  async scan(from: number): Promise<number> {
    let [next, end] = [from, Infinity];
    return this.#clients.insist(async (socket) => {
      const bounds = await this.#findBounds(socket);
      if (bounds === null) return null;
      [next, end] = [Math.max(next, bounds.start), Math.min(end, bounds.end)];
      while (next < end) {
        const reached = await this.#fetch(socket, next);
        if (reached === null) return null;
        next = reached;
      }
      return end;
    });
  }

  /** Asks once. Without an answer the trim may still happen later. */
  async trim(offset: number): Promise<void> {
    const model = this.#partition;
    const socket = await this.#clients.connect();
    model.askedStart = Math.max(model.askedStart, offset);
    const topics = [{ name: model.topic, partitions: [{ partitionIndex: model.index, offset }] }];
    const request = { topics, timeoutMs: TIMEOUT_MS };
    const response = await socket.send(DeleteRecords, request, TIMEOUT_MS, ANY_VERSION);
    socket.close();
    const errorCode = response?.topics[0]?.partitions[0]?.errorCode;
    demand(errorCode !== ERROR.offsetOutOfRange, "acknowledged records can be trimmed", { offset });
    if (errorCode !== ERROR.none) return;
    model.knownStart = Math.max(model.knownStart, offset);
    if (offset > 0) this.#clients.reached.add("a partition is trimmed");
  }

  async #findBounds(socket: KafkaSocket): Promise<Bounds | null> {
    const model = this.#partition;
    const { topic, index: partition, knownStart, knownEnd } = model;
    const start = await offsetAt(socket, topic, partition, EARLIEST);
    const end = await offsetAt(socket, topic, partition, LATEST);
    if (start === null || end === null) return null;
    demand(start >= knownStart, "trimmed records stay away", {
      topic,
      partition,
      start,
      knownStart,
    });
    demand(end >= knownEnd, "acknowledged records stay", { topic, partition, end, knownEnd });
    model.missed(knownStart, start, { atMs: this.#clients.nowMs, endOffset: end });
    model.knownStart = Math.max(model.knownStart, start);
    model.knownEnd = Math.max(model.knownEnd, end);
    return { start, end };
  }

  /** Returns the offset of the next fetch; null if the bounds must be found again. */
  async #fetch(socket: KafkaSocket, fetchOffset: number): Promise<number | null> {
    const [model, { prng, nowMs: askedAtMs }] = [this.#partition, this.#clients];
    const { topic, index: partition } = model;
    const partitionMaxBytes = prng.pick([1, 2000, 100_000, 100_000]);
    const partitions = [{ partition, fetchOffset, partitionMaxBytes }];
    const topics = [{ topic, topicId: this.#topicId, partitions }];
    const request = { maxWaitMs: 20, minBytes: 1, topics };
    const response = await socket.send(Fetch, request, TIMEOUT_MS, ANY_VERSION);
    const result = response?.responses[0]?.partitions[0];
    if (result === undefined || RETRIED.includes(result.errorCode)) return null;
    const { errorCode, highWatermark: endOffset, records } = result;
    if (errorCode !== ERROR.none) {
      const start = await this.#clients.insist((other) =>
        offsetAt(other, topic, partition, EARLIEST),
      );
      const isTrimmed = errorCode === ERROR.offsetOutOfRange && fetchOffset < start;
      const facts = { topic, partition, fetchOffset, start, errorCode };
      demand(isTrimmed, "a fetch fails only before the start", facts);
      return null;
    }
    const absence = { atMs: this.#clients.nowMs, endOffset };
    let next = fetchOffset;
    for (const [nth, batch] of batchesIn(records ?? EMPTY_BYTES).entries()) {
      for (const record of batch.records) {
        // Only the first batch may begin before the position.
        if (nth === 0 && record.offset < fetchOffset) continue;
        demand(record.offset >= next, "the offsets of a response ascend", {
          offset: record.offset,
          next,
        });
        model.missed(next, record.offset, absence);
        model.read(record.offset, decodeRecord(record), askedAtMs);
        if (record.isNull) this.#clients.reached.add("a tombstone is read");
        next = record.offset + 1;
      }
      model.missed(next, batch.endOffset, absence);
      next = Math.max(next, batch.endOffset);
    }
    return next;
  }
}
