// Turns the entries that a Fetch has read into Kafka's batches, within the limits of its response.
// Large batches of Kafka's producers are sent as views of their entries, without a copy. Under
// read_committed, aborted batches are left out, so that no bug of a client can show one.

import type { Steps } from "../../../../core/base/steps.ts";
import { abortedRangeIn } from "../../../../core/entries/abort-list.ts";
import { type Entry, KAFKA_CODEC, spanOf } from "../../../../core/entries/entry.ts";
import {
  concatKafkaBatches,
  kafkaBatchOf,
  recordsIn,
  unpackedLengthOf,
} from "../../../../core/entries/entry-records.ts";
import type { FetchedBatch } from "../../../../core/entries/joining/joined-batch.ts";
import { KAFKA_PREFIX_BYTES, kafkaPrefix } from "../../../../core/entries/kafka-batch.ts";
import { encodeMarker, isGapMarker } from "../../../../core/entries/transaction-marker.ts";
import type { PartitionEntries } from "../../../../core/ports/client-requests.ts";
import type { Packing } from "../../../../core/ports/packing.ts";
import type { Reading } from "./reading.ts";

/** A batch that is already encoded in Kafka's format, but is not the body of a log entry. */
interface EncodedBatch {
  readonly body: Uint8Array;
  readonly partition: { readonly offset: number; readonly count: number };
  readonly term: number;
  readonly entryCount: number;
}

/** Shorter batches are copied together, which costs less than two views for each. */
const SHORT_BATCH_BYTES = 2048;

export class FetchedBatches {
  readonly bytesMax: number;
  /** The size of all batches so far. */
  bytes = 0;
  /** The number of entries in them. */
  count = 0;
  readonly #packing: Packing;
  readonly #onCorrupt: (reading: Reading) => void;
  /** Short batches of the partition that is being taken. They follow its `records`. */
  #short: Entry[] = [];

  /** `onCorrupt` gets a partition whose first entry cannot be converted. */
  constructor(bytesMax: number, packing: Packing, onCorrupt: (reading: Reading) => void) {
    this.bytesMax = bytesMax;
    this.#packing = packing;
    this.#onCorrupt = onCorrupt;
  }

  /** Adds as many of a partition's batches as fit, and advances its position. */
  *take(
    reading: Reading,
    result: PartitionEntries<FetchedBatch>,
    isCompactedTopic: boolean,
  ): Steps<void> {
    const { entries, aborted = [] } = result;
    const add = (batch: FetchedBatch): boolean => {
      if (batch.kind === "joined") return this.#addEncoded(reading, batch);
      if (abortedRangeIn({ aborted }, batch) === null)
        return this.#add(reading, batch, isCompactedTopic);
      return batch !== entries.at(-1) || this.#addAbortMarker(reading, batch);
    };
    for (const batch of entries) {
      if (batch.kind !== "joined" && batch.codec !== KAFKA_CODEC) yield unpackedLengthOf(batch);
      if (!add(batch)) break;
    }
    this.#copyShort(reading);
    reading.next = result.nextOffset ?? reading.next;
  }

  /** False if the partition takes no more. The first batch of a response may exceed both limits. */
  #add(reading: Reading, entry: Entry, isCompactedTopic: boolean): boolean {
    const packing = this.#packing;
    const { offset, count } = spanOf(entry) ?? entry;
    // Some clients ask again and again if all the records that they get precede their offset.
    const last =
      entry.isCompacted === true && offset < reading.next
        ? recordsIn(entry, packing)?.at(-1)
        : undefined;
    if (!reading.getsGapMarkers && isGapMarker(entry)) reading.hasSkippedMarker = true;
    else if (last === undefined || offset + last.offsetDelta >= reading.next) {
      if (this.bytes >= this.bytesMax) return false;
      const isUnpacked = entry.codec !== 0 && entry.codec !== KAFKA_CODEC;
      const left = Math.min(reading.bytesLeft, this.bytesMax - this.bytes);
      if (isUnpacked && this.bytes > 0 && unpackedLengthOf(entry) > left) return false;
      let bytes = KAFKA_PREFIX_BYTES + entry.bodyLength;
      if (entry.codec === KAFKA_CODEC && bytes < SHORT_BATCH_BYTES) {
        if (this.bytes > 0 && bytes > left) return false;
        this.#short.push(entry);
      } else {
        this.#copyShort(reading);
        const batch = kafkaBatchOf(entry, packing, isCompactedTopic);
        if (batch === null) {
          if (reading.records.length === 0) this.#onCorrupt(reading);
          return false;
        }
        bytes = batch[0].length + batch[1].length;
        if (this.bytes > 0 && bytes > left) return false;
        reading.records.push(...batch);
      }
      this.count++;
      reading.bytesLeft -= bytes;
      this.bytes += bytes;
    }
    reading.next = offset + count;
    reading.nextEpoch = entry.term;
    return true;
  }

  #addEncoded(reading: Reading, { body, partition, term, entryCount }: EncodedBatch): boolean {
    const bytes = KAFKA_PREFIX_BYTES + body.length;
    const left = Math.min(reading.bytesLeft, this.bytesMax - this.bytes);
    if (this.bytes > 0 && bytes > left) return false;
    this.#copyShort(reading);
    reading.records.push(kafkaPrefix(body, partition.offset, term), body);
    this.count += entryCount;
    this.bytes += bytes;
    reading.bytesLeft -= bytes;
    reading.next = partition.offset + partition.count;
    reading.nextEpoch = term;
    return true;
  }

  /**
   * Adds an abort marker at the last offset of the aborted batches that end a read, so that the
   * consumer moves past them. Reading on could outlast the client's timeout, and kafkajs does not
   * move past an empty batch.
   */
  #addAbortMarker(reading: Reading, entry: Entry): boolean {
    const { offset, count } = spanOf(entry) ?? entry;
    const body = encodeMarker(entry, "abort", entry.timestamp);
    const partition = { offset: offset + count - 1, count: 1 };
    return this.#addEncoded(reading, { body, partition, term: entry.term, entryCount: 1 });
  }

  #copyShort({ records }: Reading): void {
    if (this.#short.length === 0) return;
    records.push(concatKafkaBatches(this.#short));
    this.#short = [];
  }
}
