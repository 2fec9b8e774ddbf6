// Reads of whole batches: where they begin, how fresh they must be, how long they wait, and streams
// of them. log-service.ts checks access and passes the requests to the node.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { millis, type Offset, type WallMs } from "../../../core/base/ids.ts";
import type { Steps } from "../../../core/base/steps.ts";
import type { Entry } from "../../../core/entries/entry.ts";
import type { FetchedBatch } from "../../../core/entries/joining/joined-batch.ts";
import { decodeRange, encodeBatch } from "../../../core/entries/record-batch.ts";
import type { RecordBounds, TopicPlace } from "../../../core/entries/topics.ts";
import type { PartitionEntries } from "../../../core/ports/client-requests.ts";
import type { Packing } from "../../../core/ports/packing.ts";
import type { FoundPartition } from "../../../core/state/topic-state.ts";
import {
  offsetAfter,
  type ReadResponse,
  type ReadRpcRequest,
  type ReadStart,
} from "../../proto/rpc-messages.ts";
import type { Caller } from "../caller.ts";
import type { NodeRequests } from "../node-requests.ts";
import { placeOf } from "../topic-places.ts";
import { batchesOf } from "./records.ts";

export interface Batches extends ReadResponse {
  readonly kind: "batches";
}

/** Receives the batches of a stream. */
export interface BatchSink {
  /**
   * Returns null if more can be written at once. Otherwise the promise resolves when more can be
   * written, or when the client is gone.
   */
  write(batches: Batches): Promise<void> | null;
}

export interface BatchReadsOptions {
  /** Bytes of frames in one answer, if the request does not say. */
  readonly fetchBytesMax: number;
  /** The most that a request may ask for. */
  readonly readBytesMax: number;
  readonly maxWaitMsMax: number;
}

export class BatchReads {
  readonly #options: BatchReadsOptions;
  readonly #node: NodeRequests;
  readonly #packing: Packing;

  constructor(options: BatchReadsOptions, node: NodeRequests, packing: Packing) {
    this.#packing = packing;
    this.#options = options;
    this.#node = node;
  }

  /** Batches, or none if there were none within the waiting time. */
  async read(caller: Caller, request: ReadRpcRequest): Promise<Batches | Fault> {
    const begun = await this.#begin(caller, request);
    if (isFault(begun)) return begun;
    const { endOffset, maxWaitMs } = request;
    const { offset: from, topic, bounds } = begun;
    if (endOffset !== null && from >= endOffset) return this.#nothing(bounds);
    const waitMs = Math.min(maxWaitMs, this.#options.maxWaitMsMax);
    const isByTime = request.from.kind === "timestamp";
    if (waitMs === 0 && !isByTime && from === bounds.endOffset) return this.#nothing(bounds);
    const wait = waitMs > 0;
    const bytesMax = this.#bytesMax(request);
    const time = timeOf(request.from);
    const what = { topic, ...time, from: from as Offset, bytesMax, wait };
    const answer = await this.#node.fetchRecords(
      caller,
      what,
      endOffset,
      wait ? millis(waitMs) : undefined,
    );
    if (!isFault(answer)) {
      // A client that gets no batch for a time begins at the end, and must not skip held records.
      const held = isByTime && answer.isHeld ? answer.nextOffset : undefined;
      const found = held === undefined ? answer : { ...answer, endOffset: held };
      const whole = await this.#node.slices.run(this.batchesOf(found, bytesMax));
      const { recordsMax } = request;
      if (isFault(whole) || recordsMax === undefined) return whole;
      return { partitions: bounds.partitionCount, ...cutBatches(whole, from, recordsMax) };
    }
    // No batch has this time or a later one, so the read begins at the end.
    const isAtEnd = isByTime && answer.code === "offset-out-of-range";
    const isNothing = isAtEnd || (wait && answer.code === "deadline-exceeded");
    return isNothing ? this.#nothing(bounds) : answer;
  }

  /**
   * Writes all batches to the sink, and waits for new ones. Resolves with null at `endOffset`, or
   * with the fault that ended the stream. Only one answer is fetched or written at a time.
   */
  async stream(caller: Caller, request: ReadRpcRequest, sink: BatchSink): Promise<Fault | null> {
    const begun = await this.#begin(caller, request);
    if (isFault(begun)) return begun;
    const { endOffset } = request;
    const bytesMax = this.#bytesMax(request);
    const { topic } = begun;
    // A compacted partition would wait for its next record if all that are wanted were trimmed.
    const wait = endOffset === null || begun.bounds.startOffset < endOffset;
    let from = begun.offset;
    let time = timeOf(request.from);
    // A function of its own, so that no variable keeps an answer while the next fetch waits.
    const sendMore = async (): Promise<Fault | null> => {
      const what = { topic, ...time, from: from as Offset, bytesMax, wait };
      const answer = await this.#node.fetch(caller, what);
      if (isFault(answer)) return answer;
      time = {};
      const batches = await this.#node.slices.run(this.batchesOf(answer, bytesMax));
      if (isFault(batches)) return batches;
      from = offsetAfter(batches) ?? from;
      // With `await`, the entries would stay in memory while the client is slow.
      return sink.write(batches)?.then(() => null) ?? null;
    };
    while (!caller.isGone) {
      if (endOffset !== null && from >= endOffset) return null;
      const fault = await sendMore();
      if (fault !== null) return fault;
    }
    return { code: "cancelled" };
  }

  /** The offset to begin at, once this member is as fresh as requested. */
  async #begin(
    caller: Caller,
    { from, consistency, topic: target }: ReadRpcRequest,
  ): Promise<Begun | Fault> {
    const topic = placeOf(target);
    const fault = await this.#node.freshen(caller, consistency);
    if (fault !== null) return fault;
    const bounds = await this.#node.bounds(caller, topic);
    if (isFault(bounds)) return bounds;
    return { kind: "begun", offset: offsetOf(from, bounds), topic, bounds };
  }

  #bytesMax({ bytesMax }: ReadRpcRequest): number {
    const { fetchBytesMax, readBytesMax } = this.#options;
    return bytesMax === 0 ? fetchBytesMax : Math.min(bytesMax, readBytesMax);
  }

  *batchesOf(
    { entries, endOffset, startOffset, nextOffset }: PartitionEntries<FetchedBatch>,
    bytesMax: number,
  ): Steps<Batches | Fault> {
    const batches = yield* batchesOf(entries, this.#packing, bytesMax);
    if (isFault(batches)) return batches;
    const response = { kind: "batches", batches, startOffset, endOffset } as const;
    const isWhole = batches.length === entries.length;
    return nextOffset !== undefined && isWhole ? { nextOffset, ...response } : response;
  }

  #nothing({ startOffset, endOffset }: RecordBounds): Batches {
    return { kind: "batches", batches: [], startOffset, endOffset };
  }
}

/** Where a read begins, and the bounds of the partition at that time. */
interface Begun {
  readonly kind: "begun";
  readonly offset: number;
  readonly topic: TopicPlace;
  readonly bounds: FoundPartition;
}

/** Cuts the first batch down to `count` records. PERF: a look-up of one need not receive a thousand others. */
function cutBatches(whole: Batches, from: number, count: number): Batches {
  const { kind, batches, startOffset, endOffset } = whole;
  const [batch] = batches;
  if (batch === undefined || batch.codec !== 0 || batch.count <= count) return whole;
  const first = Math.max(from, startOffset) - batch.offset;
  const records = decodeRange(batch.body, { first, count }) ?? [];
  const last = records.at(-1);
  if (last === undefined) return whole;
  const cut = { ...batch, count: last.offsetDelta + 1, body: encodeBatch(records) };
  return { kind, batches: [cut], startOffset, endOffset };
}

/** The offset after the records of an entry. */
export function endOf({ offset, count, partition }: Entry): number {
  return partition === undefined ? offset + count : partition.offset + partition.count;
}

function timeOf(from: ReadStart): { readonly notBefore?: WallMs } {
  return from.kind === "timestamp" ? { notBefore: from.timestampMs as WallMs } : {};
}

/** The offset in this member's log. */
export function offsetOf(from: ReadStart, { startOffset, endOffset }: RecordBounds): number {
  switch (from.kind) {
    case "offset":
      return from.offset;
    case "earliest":
    case "timestamp":
      return startOffset;
    case "latest":
      return endOffset;
    case "last":
      return Math.max(startOffset, endOffset - from.count);
  }
}
