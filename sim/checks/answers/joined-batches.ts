// Checks that a joined batch gives its reader the same records as its entries would have, one by one,
// and that it stays within the bounds that clients rely on.
// All other checkers see those entries (sim/cluster/requests.ts), and compare them with the log.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { type Entry, spanOf } from "../../../src/core/entries/entry.ts";
import { cairnBatchOf, kafkaBatchOf } from "../../../src/core/entries/entry-records.ts";
import type { JoinedBatch, JoinFormat } from "../../../src/core/entries/joining/joined-batch.ts";
import {
  COMPRESSION,
  type Codecs,
  KAFKA_PREFIX_BYTES,
  readKafkaHead,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { decodeBatch, timeOf } from "../../../src/core/entries/record-batch.ts";
import { BATCH_BYTES_MAX } from "../../../src/core/entries/topics.ts";
import type { ClientRequest } from "../../../src/core/ports/client-requests.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import { type ShortAnswer, splitJoined } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";

/** Everything that a client sees of a record, beginning with its offset and its time. */
type Seen = readonly (number | string | boolean | Uint8Array | null | undefined)[];

export class JoinedBatches extends Checker {
  readonly #truth: GroundTruth;
  /** The unanswered fetches that take packs as they are stored, by node and request. */
  readonly #takesStored = new Set<string>();

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  offered(node: Computer, request: ClientRequest): void {
    if (
      request.kind === "fetch-partitions" &&
      request.parts.some(({ joins }) => joins === "stored")
    )
      this.#takesStored.add(`${node.name} ${request.requestId}`);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const takesStored = this.#takesStored.delete(`${node.name} ${answer.requestId}`);
    if (!("joined" in answer)) return;
    for (const { result } of answer.joined.parts) {
      for (const batch of isFault(result) ? [] : result.entries) {
        if (batch.kind !== "joined") continue;
        const { id, offset } = batch.partition;
        const says = `${node.name} joins ${batch.entryCount} entries of partition ${id} from offset ${offset}`;
        const mayBeCompressed =
          isCompressed(batch) && (takesStored || this.#truth.topics.hadCodec(id));
        const difference = findDifference(batch) ?? findBrokenBound(batch, mayBeCompressed);
        if (difference !== null) this.fail("records-unaltered", node, says, difference);
      }
    }
  }
}

export function isCompressed({ format, body }: JoinedBatch): boolean {
  return format === "kafka" && body[1] === COMPRESSION.gzip;
}

/** Returns how a client could tell the batch from its entries, except by its producer. */
export function findDifference(batch: JoinedBatch): string | null {
  const { format, body, partition, timestamp, term } = batch;
  const entries = splitJoined([batch]);
  const misfit = entries.find((entry) => entry.term !== term || entry.transaction !== undefined);
  if (misfit !== undefined) return `entry ${misfit.index} has another term, or a transaction`;
  const due = entries.flatMap((entry) => seenOfEntry(entry, format, SIM_PACKING));
  const { offset, count } = partition;
  const got = format === "kafka" ? seenOfKafka(body, offset) : seenOfCairn(body, offset, timestamp);
  if (got.length !== due.length || count !== due.length)
    return `the batch spans ${count} offsets and has ${got.length} records, but they have ${due.length}`;
  const wrong = due.find((record, nth) => !isSame(record, got[nth] as Seen));
  if (wrong !== undefined) return `the record at offset ${wrong[0]} differs`;
  if (format === "cairn") return null;
  const { lastOffsetDelta, maxTimestamp } = readKafkaHead(body);
  const latest = got.reduce((time, record) => Math.max(time, record[1] as number), 0);
  const isRight = lastOffsetDelta === count - 1 && maxTimestamp === latest;
  return isRight ? null : "the batch's head does not describe its records";
}

/** Returns a property of the batch that could break a client which reads its entries well. */
export function findBrokenBound(batch: JoinedBatch, mayBeCompressed = false): string | null {
  const { format, body, timestamp } = batch;
  const isKafka = format === "kafka";
  // A fetch's limits have counted the frames.
  const bytesMax = splitJoined([batch]).reduce((sum, { frame }) => sum + frame.length, 0);
  const bytes = body.length + (isKafka ? KAFKA_PREFIX_BYTES : 0);
  if (bytes > bytesMax) return `the batch has ${bytes} bytes, but its entries have ${bytesMax}`;
  const head = isKafka ? readKafkaHead(body) : null;
  const deltas =
    head === null
      ? (decodeBatch(body) ?? []).map((record) =>
          record.createdMs === undefined ? timeOf(record, timestamp) - timestamp : 0,
        )
      : seenOfKafka(body, 0).map(([, time]) => (time as number) - head.baseTimestamp);
  const wide = deltas.find((delta) => Math.abs(delta) >= 2 ** 31);
  if (wide !== undefined) return `a time delta of ${wide} ms needs more than 32 bits`;
  if (head === null) return null;
  if (deltas[0] !== 0) return "the batch's base time is not that of its first record";
  if (isCompressed(batch) && !mayBeCompressed)
    return "the batch has a compression that nobody asked for";
  if (body[0] !== 0 || (body[1] !== 0 && !isCompressed(batch))) return "the batch has attributes";
  const hasProducer = head.producerId !== -1 || head.epoch !== -1 || head.sequence !== -1;
  return hasProducer ? "the batch names a producer" : null;
}

function seenOfEntry(entry: Entry, format: JoinFormat, codecs: Codecs): Seen[] {
  const { offset } = spanOf(entry) ?? entry;
  if (format === "kafka") {
    const batch = kafkaBatchOf(entry, codecs);
    return batch === null ? [] : seenOfKafka(batch[1], offset);
  }
  const batch = cairnBatchOf(entry, codecs);
  return batch === null ? [] : seenOfCairn(batch.body, offset, batch.timestampMs);
}

function seenOfKafka(body: Uint8Array, offset: number): Seen[] {
  return (readKafkaRecords(body, 0, SIM_PACKING, BATCH_BYTES_MAX) ?? []).map((record) => [
    offset + record.offsetDelta,
    record.timestampDelta,
    record.key,
    record.value,
    ...record.headers.flatMap(({ name, value }) => [name, value]),
  ]);
}

function seenOfCairn(body: Uint8Array, offset: number, batchMs: number): Seen[] {
  return (decodeBatch(body) ?? []).map((record) => [
    offset + record.offsetDelta,
    timeOf(record, batchMs),
    record.createdMs,
    record.key,
    record.value,
    record.isNull,
    ...record.headers.flatMap(({ name, value, isNull }) => [name, value, isNull]),
  ]);
}

function isSame(a: Seen, b: Seen): boolean {
  return (
    a.length === b.length &&
    a.every((one, nth) => {
      const other = b[nth];
      const areBytes = one instanceof Uint8Array && other instanceof Uint8Array;
      return areBytes ? equalBytes(one, other) : one === other;
    })
  );
}
