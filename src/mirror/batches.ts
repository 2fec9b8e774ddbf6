// Joins the records of a read into batches for appends.

import { bytesOf } from "../client/appends/append-queue.ts";
import type { ReadRecord } from "../client/client.ts";
import { type MirrorClock, SYSTEM_CLOCK } from "./clock.ts";

/** Small enough for any cluster, and large enough to be worth a sync. */
const BATCH_BYTES_MAX = 512 * 1024;
const BATCH_RECORDS_MAX = 10_000;
/** How long the first record of a batch waits for more. */
const LINGER_MS = 20;

/** Yields an empty batch whenever no record has come for `idleMs`. */
export async function* batchesOf(
  records: AsyncIterable<ReadRecord>,
  idleMs: number,
  clock: MirrorClock = SYSTEM_CLOCK,
): AsyncGenerator<ReadRecord[]> {
  const iterator = records[Symbol.asyncIterator]();
  let batch: ReadRecord[] = [];
  let bytes = 0;
  let isDue = false;
  let wake: () => void = () => undefined;
  let cancel: () => void = () => undefined;
  const dueIn = (ms: number) => {
    cancel();
    isDue = false;
    cancel = clock.alarm(ms, () => {
      isDue = true;
      wake();
    });
  };
  // Not `Promise.race`, which would leave a reaction on an idle read for every empty batch.
  const ask = () => {
    const asked = { result: iterator.next(), isSettled: false };
    const settled = () => {
      asked.isSettled = true;
      wake();
    };
    asked.result.then(settled, settled);
    return asked;
  };
  const event = () =>
    new Promise<void>((resolve) => {
      wake = resolve;
    });
  let next: ReturnType<typeof ask> | null = null;
  try {
    dueIn(idleMs);
    for (;;) {
      next ??= ask();
      if (!next.isSettled && !isDue) await event();
      if (next.isSettled) {
        const result: IteratorResult<ReadRecord> = await next.result;
        if (result.done === true) break;
        next = null;
        if (batch.push(result.value) === 1) dueIn(LINGER_MS);
        bytes += bytesOf([result.value]);
        if (!isDue && bytes < BATCH_BYTES_MAX && batch.length < BATCH_RECORDS_MAX) continue;
      }
      yield batch;
      dueIn(idleMs);
      batch = [];
      bytes = 0;
    }
    if (batch.length > 0) yield batch;
  } finally {
    cancel();
    await iterator.return?.();
  }
}
