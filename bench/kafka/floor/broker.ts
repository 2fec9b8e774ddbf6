// The floor's answers to Kafka's requests. Every topic exists, and its name ends in its number of
// partitions. Messages go through Cairn's generated codecs, which are straight code.

import type { Socket } from "node:net";
import { ApiVersions, Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  encodeResponse,
  readRequest,
  readRequestHeader,
} from "../../../src/api/kafka/protocol/messages.ts";
import {
  Fetch,
  InitProducerId,
  ListOffsets,
  Produce,
} from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api, RequestOf, ResponseOf } from "../../../src/api/kafka/protocol/schema.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { Reader } from "../../../src/api/kafka/protocol/wire.ts";
import { readU32, writeU64 } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import { KAFKA_PREFIX_BYTES } from "../../../src/core/entries/kafka-batch.ts";
import { readFrames, send } from "./frames.ts";
import type { ReplicatedLog } from "./log.ts";

/** The positions of a batch's checksum and of its last offset delta. */
const [CRC_AT, LAST_DELTA_AT] = [17, 23];
/** ListOffsets asks for the start with this time. */
const EARLIEST = -2;

interface Batch {
  readonly endOffset: number;
  readonly endPosition: number;
  readonly length: number;
}

type Reply<Of extends Api> = (response: ResponseOf<Of>) => void;

interface Handler {
  readonly api: Api;
  readonly maxVersion: number;
  handle(request: unknown, reply: Reply<Api>): void;
}

export class FloorBroker {
  readonly #log: ReplicatedLog;
  readonly #topics = new Map<string, Batch[][]>();
  readonly #handlers = new Map<number, Handler>();
  readonly #uncommitted: { readonly end: number; readonly reply: () => void }[] = [];
  /** The fetches that wait. Each returns whether it has answered. */
  #waiting: (() => boolean)[] = [];
  #committed = 0;

  constructor(log: ReplicatedLog, address: { host: string; port: number }) {
    this.#log = log;
    log.onCommit = (end) => this.#commit(end);
    // These versions have no topic ids.
    this.#handle(Produce, 9, (request, reply) => this.#produce(request, reply));
    this.#handle(Fetch, 11, (request, reply) => this.#fetch(request, reply));
    this.#handle(ListOffsets, 3, (request, reply) => reply(this.#listOffsets(request)));
    this.#handle(InitProducerId, 1, (_, reply) => reply({ producerId: 1 }));
    this.#handle(CreateTopics, 4, ({ topics }, reply) =>
      reply({ topics: topics.map(({ name }) => ({ name })) }),
    );
    this.#handle(Metadata, 6, (request, reply) => {
      const topics = (request.topics ?? []).map(({ name }) => ({
        name,
        partitions: this.#findTopic(name ?? "").map((_, partitionIndex) => {
          return { partitionIndex, replicaNodes: [0], isrNodes: [0] };
        }),
      }));
      reply({ brokers: [address], clusterId: "floor", controllerId: 0, topics });
    });
    this.#handle(ApiVersions, ApiVersions.versions[1], (_, reply) => {
      const apiKeys = [...this.#handlers.values()].map(({ api, maxVersion }) => {
        return { apiKey: api.key, minVersion: api.versions[0], maxVersion };
      });
      reply({ apiKeys });
    });
  }

  #handle<Of extends Api>(
    api: Of,
    maxVersion: number,
    handle: (request: RequestOf<Of>, reply: Reply<Of>) => void,
  ): void {
    this.#handlers.set(api.key, { api, maxVersion, handle });
  }

  serve(socket: Socket): void {
    const responses: { parts: Uint8Array[] | null }[] = [];
    readFrames(socket, (frame) => {
      const reader = new Reader(frame);
      const header = readRequestHeader(reader);
      const { api, maxVersion, handle } = this.#handlers.get(header.key) as Handler;
      if (header.version > maxVersion) {
        // Only ApiVersions comes in a newer version. The client repeats it in one that this error names.
        const apiKeys = [{ apiKey: api.key, maxVersion }];
        const refusal = { errorCode: ERROR.unsupportedVersion, apiKeys };
        send(socket, encodeResponse(ApiVersions, { ...header, version: 0 }, refusal));
        return;
      }
      const own: (typeof responses)[number] = { parts: null };
      responses.push(own);
      handle(readRequest(reader, api, header.version), (response) => {
        own.parts = encodeResponse(api, header, response);
        while (responses[0]?.parts) send(socket, responses.shift()?.parts ?? []);
      });
    });
  }

  #findTopic(name: string): Batch[][] {
    return this.#topics.getOrInsertComputed(name, createPartitions);
  }

  #produce({ topicData }: RequestOf<typeof Produce>, reply: Reply<typeof Produce>): void {
    let end = 0;
    const responses = topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(({ index, records }) => {
        const batch = records as Uint8Array;
        const batches = this.#findTopic(name)[index] as Batch[];
        const baseOffset = batches.at(-1)?.endOffset ?? 0;
        verify(batch, 0, batch.length);
        writeU64(batch, 0, baseOffset);
        end = this.#log.append(batch);
        const endOffset = baseOffset + readU32(batch, LAST_DELTA_AT) + 1;
        batches.push({ endOffset, endPosition: end, length: batch.length });
        return { index, baseOffset };
      }),
    }));
    this.#uncommitted.push({ end, reply: () => reply({ responses }) });
  }

  #commit(end: number): void {
    this.#committed = end;
    while ((this.#uncommitted[0]?.end ?? Infinity) <= end) this.#uncommitted.shift()?.reply();
    if (this.#waiting.length > 0) this.#waiting = this.#waiting.filter((retry) => !retry());
  }

  #findEnd(batches: readonly Batch[]): number {
    return batches.findLast(({ endPosition }) => endPosition <= this.#committed)?.endOffset ?? 0;
  }

  #listOffsets({ topics }: RequestOf<typeof ListOffsets>): ResponseOf<typeof ListOffsets> {
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => {
          const batches = this.#findTopic(name)[partitionIndex] as Batch[];
          return { partitionIndex, offset: timestamp === EARLIEST ? 0 : this.#findEnd(batches) };
        }),
      })),
    };
  }

  #fetch({ topics, maxWaitMs }: RequestOf<typeof Fetch>, reply: Reply<typeof Fetch>): void {
    let timer: NodeJS.Timeout | undefined;
    const attempt = (isLast = false): boolean => {
      let bytes = 0;
      const responses = topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map(({ partition, fetchOffset, partitionMaxBytes }) => {
          const batches = this.#findTopic(topic)[partition] as Batch[];
          const records = this.#read(batches, fetchOffset, partitionMaxBytes);
          bytes += records.length;
          return { partitionIndex: partition, highWatermark: this.#findEnd(batches), records };
        }),
      }));
      if (bytes === 0 && !isLast) return false;
      clearTimeout(timer);
      reply({ responses });
      return true;
    };
    if (attempt()) return;
    this.#waiting.push(attempt);
    timer = setTimeout(() => {
      this.#waiting = this.#waiting.filter((each) => each !== attempt);
      attempt(true);
    }, maxWaitMs);
  }

  /** The committed batches from `offset` on. Neighbours in the file share a read. */
  #read(batches: readonly Batch[], offset: number, bytesMax: number): Uint8Array {
    let first = 0;
    for (let high = batches.length; first < high;) {
      const middle = (first + high) >> 1;
      if ((batches[middle] as Batch).endOffset <= offset) first = middle + 1;
      else high = middle;
    }
    let [end, bytes] = [first, 0];
    for (; end < batches.length; end++) {
      const { endPosition, length } = batches[end] as Batch;
      if (endPosition > this.#committed || (bytes > 0 && bytes + length > bytesMax)) break;
      bytes += length;
    }
    const records = Buffer.allocUnsafe(bytes);
    for (let nth = first, at = 0, unread = 0; nth < end; nth++) {
      const { endPosition, length } = batches[nth] as Batch;
      const next = nth + 1 < end ? batches[nth + 1] : undefined;
      unread += length;
      if (next !== undefined && next.endPosition - next.length === endPosition) continue;
      this.#log.read(records, at, unread, endPosition - unread);
      at += unread;
      unread = 0;
    }
    for (let nth = first, at = 0; nth < end; nth++)
      at = verify(records, at, (batches[nth] as Batch).length);
    return records;
  }
}

function createPartitions(topic: string): Batch[][] {
  return Array.from({ length: Number(topic.split("-").at(-1)) }, () => []);
}

/** Checks the batch at `at`, and returns its end. */
function verify(bytes: Uint8Array, at: number, length: number): number {
  if (crc32c(bytes, 0, at + KAFKA_PREFIX_BYTES, at + length) !== readU32(bytes, at + CRC_AT))
    throw new Error("a batch does not match its checksum");
  return at + length;
}
