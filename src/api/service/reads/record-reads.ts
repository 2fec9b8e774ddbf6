// Reads that return single records instead of batches, for the book's API and for REST.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import type { Entry } from "../../../core/entries/entry.ts";
import { unpackedLengthOf } from "../../../core/entries/entry-records.ts";
import { isUnmarkedEmpty, markTombstones } from "../../../core/entries/record-batch.ts";
import type { TopicPlace } from "../../../core/entries/topics.ts";
import type { Packing } from "../../../core/ports/packing.ts";
import type { TopicTarget } from "../../proto/rpc-messages.ts";
import { type Access, needFor } from "../access.ts";
import type { Caller } from "../caller.ts";
import { type Fetched, isPastEnd, type NodeRequests } from "../node-requests.ts";
import { HEAVY_WEIGHT } from "../slices.ts";
import { placeOf } from "../topic-places.ts";
import { endOf } from "./batch-reads.ts";
import { type ConsumedRecord, decodeInParts, recordsInParts } from "./records.ts";

export type ConsumeAnswer = { readonly kind: "consumed"; readonly record: ConsumedRecord };

/** Receives the records of a consume stream. */
export interface ConsumeSink {
  /**
   * Returns null if more can be written at once. Otherwise the promise resolves when more can be
   * written, or when the client is gone.
   */
  write(records: readonly ConsumedRecord[]): Promise<void> | null;
}

export class RecordReads {
  readonly #node: NodeRequests;
  readonly #access: Access;
  readonly #packing: Packing;
  readonly #fetchBytesMax: number;

  constructor(node: NodeRequests, access: Access, packing: Packing, fetchBytesMax: number) {
    this.#node = node;
    this.#access = access;
    this.#packing = packing;
    this.#fetchBytesMax = fetchBytesMax;
  }

  /**
   * Reads one committed record of this node's log; the next one if compaction or a transaction has
   * left none at `offset`.
   */
  async consume(
    caller: Caller,
    offset: number,
    topic?: TopicTarget,
  ): Promise<ConsumeAnswer | Fault> {
    const place = this.#placeToConsume(caller, topic);
    if (isFault(place)) return place;
    let answer: Fetched;
    for (let from = offset as Offset; ;) {
      // With one byte as the limit, only one entry is fetched.
      const request = { from, bytesMax: 1, wait: false, topic: place };
      const fetched = await this.#node.fetchRecords(caller, request);
      if (isFault(fetched)) return fetched;
      answer = fetched;
      const first = Math.max(offset, answer.startOffset);
      for (const entry of answer.entries) {
        if (isHeavy([entry])) await this.#node.slices.pause();
        const [records = []] = decodeInParts(entry, first, this.#packing, 1);
        if (isFault(records)) return records;
        this.#markTombstones(place, records);
        const record = records[0];
        if (record !== undefined) return { kind: "consumed", record };
      }
      const last = answer.entries.at(-1);
      if (last?.isCompacted !== true) break;
      from = endOf(last) as Offset;
    }
    const { startOffset, endOffset } = answer;
    const fault: Fault = { code: "offset-out-of-range", offset, startOffset, endOffset };
    return fault;
  }

  #markTombstones(place: TopicPlace, records: readonly ConsumedRecord[]): void {
    if (!records.some(isUnmarkedEmpty)) return;
    const found = this.#node.partition(place);
    if (!isFault(found) && found.settings.cleanup !== "delete") markTombstones(records);
  }

  /** The partition to read, or why the client may not read it. */
  #placeToConsume(caller: Caller, topic: TopicTarget | undefined): TopicPlace | Fault {
    return this.#access.refusal(caller, needFor(topic, "read")) ?? placeOf(topic);
  }

  /**
   * Reads committed records from `offset` on. Without `until` it waits for new ones until the
   * client goes away. With it, it ends with null after `limit` records, or before `endOffset`.
   * Only one fetch is in flight or being written, so that a stalled client costs the
   * memory of one.
   */
  async consumeStream(
    caller: Caller,
    offset: number,
    sink: ConsumeSink,
    until: { readonly limit: number; readonly endOffset: number } | null = null,
    topic?: TopicTarget,
  ): Promise<Fault | null> {
    const place = this.#placeToConsume(caller, topic);
    if (isFault(place)) return place;
    let from = offset;
    let left = until?.limit ?? Infinity;
    const endOffset = until?.endOffset ?? Infinity;
    // A function of its own, so that no variable keeps an answer while the next fetch waits.
    const sendMore = async (): Promise<Fault | null | "more"> => {
      if (left === 0 || from >= endOffset) return null;
      const request = { from: from as Offset, bytesMax: this.#fetchBytesMax, wait: until === null };
      const answer = await this.#node.fetchRecords(caller, { ...request, topic: place });
      // Compaction may have left no record up to the end.
      if (isFault(answer)) return until && isPastEnd(answer) ? null : answer;
      const first = Math.max(from, answer.startOffset);
      const isLong = isHeavy(answer.entries);
      if (isLong) await this.#node.slices.pause();
      for (const records of recordsInParts(answer.entries, first, this.#packing)) {
        if (isFault(records)) return records;
        if (caller.isGone || left === 0) break;
        const count = Math.min(left, records.findLastIndex((each) => each.offset < endOffset) + 1);
        const wanted = count < records.length ? records.slice(0, count) : records;
        left -= wanted.length;
        this.#markTombstones(place, wanted);
        const stalled = sink.write(wanted);
        if (stalled !== null) await stalled;
        if (isLong) await this.#node.slices.pause();
      }
      const last = answer.entries.at(-1);
      if (last === undefined) return null;
      from = answer.nextOffset ?? endOf(last);
      return "more";
    };
    while (!caller.isGone) {
      const end = await sendMore();
      if (end !== "more") return end;
    }
    return { code: "cancelled" };
  }
}

/** Whether the entries are so expensive to decode that they need a turn of the event loop. */
function isHeavy(entries: readonly Entry[]): boolean {
  return entries.reduce((sum, each) => sum + unpackedLengthOf(each), 0) >= HEAVY_WEIGHT;
}
