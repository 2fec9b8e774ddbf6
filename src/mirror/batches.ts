// Joins the records of a read into batches for appends.

import { bytesOf } from "../client/appends/append-queue.ts";
import type { ReadRecord } from "../client/client.ts";

/** Small enough for any cluster, and large enough to be worth a sync. */
const BATCH_BYTES_MAX = 512 * 1024;
const BATCH_RECORDS_MAX = 10_000;
/** How long the first record of a batch waits for more. */
const LINGER_MS = 20;

/** Yields one empty batch when no record has followed a batch for `idleMs`. */
export async function* batchesOf(
  records: AsyncIterable<ReadRecord>,
  idleMs: number,
): AsyncGenerator<ReadRecord[]> {
  const iterator = records[Symbol.asyncIterator]();
  let timer: NodeJS.Timeout | undefined;
  const after = (ms: number) => {
    clearTimeout(timer);
    return new Promise<"due">((resolve) => {
      timer = setTimeout(resolve, ms, "due");
    });
  };
  let batch: ReadRecord[] = [];
  let bytes = 0;
  let due: Promise<"due"> | null = null;
  let next: Promise<IteratorResult<ReadRecord>> | null = null;
  try {
    for (;;) {
      next ??= iterator.next();
      const result = await (due === null ? next : Promise.race([next, due]));
      if (result !== "due") {
        if (result.done === true) break;
        next = null;
        if (batch.push(result.value) === 1) due = after(LINGER_MS);
        bytes += bytesOf([result.value]);
        if (bytes < BATCH_BYTES_MAX && batch.length < BATCH_RECORDS_MAX) continue;
      }
      yield batch;
      due = batch.length === 0 ? null : after(idleMs);
      batch = [];
      bytes = 0;
    }
    if (batch.length > 0) yield batch;
  } finally {
    clearTimeout(timer);
    await iterator.return?.();
  }
}
