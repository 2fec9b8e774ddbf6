// The producers in a checkpoint, as bytes. docs/internals/formats.md has the layout.

import { getU64, putU64, viewOf } from "../base/encoding/bytes.ts";
import {
  isCount,
  type LogIndex,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../base/ids.ts";
import type { ProducerState } from "./producers.ts";
import type { AcceptedBatch } from "./recent-batches.ts";
import { inSlices, type Steps } from "./steps.ts";

/** id, epoch (u32), nextSequence, lastTimestamp, batch count (u32), partition (u32). */
const PRODUCER_BYTES = 36;
const BATCH_BYTES = 36; // sequence, count (u32), index, term, offset
/** The highest bit of the batch count. */
const TRANSACTIONAL = 0x8000_0000;

export function* encodeProducers(producers: readonly ProducerState[]): Steps<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  yield* inSlices(producers, 32, (slice) => {
    let length = 0;
    for (const { batches } of slice) length += PRODUCER_BYTES + batches.length * BATCH_BYTES;
    const bytes = new Uint8Array(length);
    putProducers(viewOf(bytes), slice);
    parts.push(bytes);
  });
  return parts;
}

function putProducers(view: DataView, producers: readonly ProducerState[]): void {
  let at = 0;
  for (const producer of producers) {
    putU64(view, at, producer.id);
    view.setUint32(at + 8, producer.epoch);
    putU64(view, at + 12, producer.nextSequence);
    putU64(view, at + 20, producer.lastTimestamp);
    view.setUint32(
      at + 28,
      producer.batches.length + (producer.isTransactional ? TRANSACTIONAL : 0),
    );
    view.setUint32(at + 32, producer.partition);
    at += PRODUCER_BYTES;
    for (const batch of producer.batches) {
      putU64(view, at, batch.sequence);
      view.setUint32(at + 8, batch.count);
      putU64(view, at + 12, batch.index);
      putU64(view, at + 20, batch.term);
      putU64(view, at + 28, batch.offset);
      at += BATCH_BYTES;
    }
  }
}

/** Decodes [from, to). Null unless `count` producers fill it exactly. */
export function producersIn(
  view: DataView,
  from: number,
  to: number,
  count: number,
): ProducerState[] | null {
  const producers: ProducerState[] = [];
  let at = from;
  for (let left = count; left > 0; left--) {
    if (at + PRODUCER_BYTES > to) return null;
    const isTransactional = view.getUint32(at + 28) >= TRANSACTIONAL;
    const batchCount = view.getUint32(at + 28) % TRANSACTIONAL;
    const end = at + PRODUCER_BYTES + batchCount * BATCH_BYTES;
    if (batchCount === 0 || end > to) return null;
    const batches: AcceptedBatch[] = [];
    for (let place = at + PRODUCER_BYTES; place < end; place += BATCH_BYTES) {
      batches.push(decodeBatch(view, place));
    }
    const partition = view.getUint32(at + 32) as PartitionId;
    const producer = {
      id: getU64(view, at),
      partition,
      epoch: view.getUint32(at + 8),
      nextSequence: getU64(view, at + 12),
      lastTimestamp: getU64(view, at + 20) as WallMs,
      batches,
    };
    producers.push(isTransactional ? { ...producer, isTransactional } : producer);
    at = end;
  }
  return at === to && producers.every(isValid) ? producers : null;
}

function decodeBatch(view: DataView, at: number): AcceptedBatch {
  return {
    sequence: getU64(view, at),
    count: view.getUint32(at + 8),
    index: getU64(view, at + 12) as LogIndex,
    term: getU64(view, at + 20) as Term,
    offset: getU64(view, at + 28) as Offset,
  };
}

function isValid(producer: ProducerState): boolean {
  const { id, nextSequence, lastTimestamp, batches } = producer;
  if (!isCount(id) || !isCount(nextSequence) || !isCount(lastTimestamp)) return false;
  return batches.every(
    ({ sequence, index, term, offset }) =>
      isCount(sequence) && isCount(index) && isCount(term) && isCount(offset),
  );
}
