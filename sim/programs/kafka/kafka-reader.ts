// A Kafka consumer of all partitions of a topic, without a group. It must get each record once and
// in order, be told "out of range" only after a trim, and reach the end once the faults are over.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, ListOffsets } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { ReadRecord } from "../../../src/client/client.ts";
import { assert } from "../../../src/core/base/assert.ts";
import { EMPTY_BYTES, readU32, readU64 } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import {
  KAFKA_PREFIX_BYTES,
  type KafkaHead,
  readKafkaHead,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { BATCH_BYTES_MAX } from "../../../src/core/entries/topics.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import type { SimComputer } from "../../cluster/computer.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { maybeReport, repeat, report, topicOf } from "../schedule.ts";
import type { ServedRecords } from "../served-records.ts";
import { KafkaClient } from "./kafka-client.ts";
import { ANY_VERSION, type KafkaSocket, since } from "./kafka-socket.ts";
import { SessionFetches } from "./session-fetches.ts";

export const EARLIEST = -2;
export const LATEST = -1;
/** Kafka's Java client throws after any other error of a partition. */
const RETRIED: readonly number[] = [
  ERROR.notLeaderOrFollower,
  ERROR.kafkaStorageError,
  ERROR.fencedLeaderEpoch,
  ERROR.unknownLeaderEpoch,
];

export class KafkaReader {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-reader">;
  readonly #served: ServedRecords;
  readonly #topic: string;
  #version = Fetch.versions[0];
  readonly #client: KafkaClient;
  /** Null if each request names all partitions. */
  readonly #session: SessionFetches | null;
  /** By partition. */
  readonly #next: number[] = [];

  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"kafka-reader">,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#served = served;
    this.#topic = topicOf(planned);
    this.#client = new KafkaClient(environment, this.#topic);
    const hasSession = !environment.stage.plan.racks?.length && environment.prng.chance(2, 3);
    this.#session = hasSession ? new SessionFetches(environment) : null;
  }

  async run(): Promise<void> {
    const { prng, healed, whenElected } = this.#environment;
    whenElected((leader) => void this.#askAtOnce(leader));
    await repeat(this.#environment, this.#planned, async () => {
      const socket = await this.#client.leader();
      if (socket !== null) await this.#fetch(socket, prng.pick([1, 300, 100_000]));
    });
    await healed;
    for (let partition = 0; partition < Math.max(1, this.#client.partitions);) {
      const socket = await this.#client.leader();
      if (socket === null) return;
      // Sarama skips to the end if its offset is below this one. A checker judges the response.
      await offsetAt(socket, this.#topic, partition, EARLIEST);
      await this.#fetch(socket, 100_000);
      if ((await offsetAt(socket, this.#topic, partition, LATEST)) === (this.#next[partition] ?? 0))
        partition++;
      else await sleep(20);
    }
    this.#client.disconnect();
  }

  /** A new leader may not know yet that these positions are committed. A checker judges its response. */
  async #askAtOnce({ address }: SimComputer): Promise<void> {
    const { context, dialKafka } = this.#environment;
    const socket = context.isClosing ? null : dialKafka(address);
    const partitions = this.#next.flatMap((fetchOffset, partition) => ({ partition, fetchOffset }));
    const topics = [{ topic: this.#topic, topicId: this.#client.topicId, partitions }];
    await socket?.send(Fetch, { topics }, undefined, ANY_VERSION);
    socket?.close();
  }

  async #fetch(socket: KafkaSocket, maxBytes: number): Promise<void> {
    const { partitions: length, leaderEpoch: currentLeaderEpoch, topicId } = this.#client;
    const partitions = Array.from({ length }, (_, partition) => {
      return {
        partition,
        currentLeaderEpoch,
        fetchOffset: this.#next[partition] ?? 0,
        partitionMaxBytes: maxBytes,
      };
    });
    const minBytes = this.#environment.prng.pick([0, 1, 500]);
    const request = {
      maxWaitMs: 100,
      minBytes,
      maxBytes,
      topics: [{ topic: this.#topic, topicId, partitions }],
    };
    // Later versions name the topic by its id.
    const [oldest, latest] = Fetch.versions;
    this.#version = this.#version === oldest ? latest : this.#version - 1;
    const response = await (this.#session?.send(socket, request) ??
      this.#client.fetch(socket, request, [this.#version, this.#version]));
    for (const { partitionIndex: partition, errorCode, records } of response?.responses[0]
      ?.partitions ?? []) {
      const next = this.#next[partition] ?? 0;
      if (errorCode === ERROR.none) this.#read(partition, records ?? EMPTY_BYTES);
      else if (RETRIED.includes(errorCode)) this.#client.disconnect();
      // KafkaResponses checks whether the node's disk explains a report of damage.
      else if (errorCode !== ERROR.corruptMessage) {
        const start = await offsetAt(socket, this.#topic, partition, EARLIEST);
        if (errorCode !== ERROR.offsetOutOfRange || (start !== null && start <= next)) {
          const first = `Fetch refused offset ${next} of ${this.#topic}/${partition} with error ${errorCode}`;
          report(this.#environment, "refusal-true", first, `the partition begins at ${start}`);
        }
        this.#next[partition] = start ?? next;
      }
    }
  }

  #read(partition: number, batches: Uint8Array): void {
    let next = this.#next[partition] ?? 0;
    for (const [nth, { records, endOffset }] of batchesIn(batches).entries()) {
      for (const record of records) {
        // Only the first batch may begin before the position.
        if (nth === 0 && record.offset < next) continue;
        maybeReport(
          this.#environment,
          this.#served.findMisread(this.#topic, partition, next, record),
        );
        next = record.offset + 1;
      }
      maybeReport(
        this.#environment,
        this.#served.findSkipped(this.#topic, partition, next, endOffset),
      );
      next = Math.max(next, endOffset);
    }
    this.#next[partition] = next;
  }
}

export interface FetchedRecord extends ReadRecord {
  /** The value is null, and not only empty. */
  readonly isNull: boolean;
}

interface FetchedBatch {
  readonly head: KafkaHead;
  readonly records: readonly FetchedRecord[];
  readonly endOffset: number;
}

export function batchesIn(bytes: Uint8Array): FetchedBatch[] {
  const batches: FetchedBatch[] = [];
  for (let at = 0; at < bytes.length;) {
    const [base, end] = [readU64(bytes, at), at + 12 + readU32(bytes, at + 8)];
    const body = bytes.subarray(at + KAFKA_PREFIX_BYTES, end);
    const [head, all] = [
      readKafkaHead(body),
      readKafkaRecords(body, 0, SIM_PACKING, BATCH_BYTES_MAX),
    ];
    assert(all !== null && crc32c(body) === readU32(bytes, at + 17), "a fetched batch is valid");
    const records = all.map(({ offsetDelta, key, value, headers }) => {
      return {
        offset: base + offsetDelta,
        key,
        value: value ?? EMPTY_BYTES,
        isNull: value === null,
        headers,
      } as FetchedRecord;
    });
    batches.push({ head, records, endOffset: base + head.lastOffsetDelta + 1 });
    at = end;
  }
  return batches;
}

/** Null after an error, which also closes the socket. */
export async function offsetAt(
  socket: KafkaSocket,
  name: string,
  partitionIndex: number,
  timestamp: number,
  isCommitted = false,
): Promise<number | null> {
  const topics = [{ name, partitions: [{ partitionIndex, timestamp }] }];
  const request = { replicaId: -1, isolationLevel: Number(isCommitted), topics };
  const response = await socket.send(ListOffsets, request, 1000, since(isCommitted ? 2 : 0));
  const result = response?.topics[0]?.partitions[0];
  if (result?.errorCode === ERROR.none) return result.offset;
  socket.close();
  return null;
}
