// What a reader has received and the program has not taken yet, in the order of arrival. Batches
// stay encoded until their turn, so the bytes of the responses are all the memory that they need.

import type { ReadBatch } from "../../base/record-batch.ts";
import { Malformed } from "../../proto/fields.ts";
import { CairnError } from "../errors.ts";
import { addRecords, type LogRecord } from "./reader.ts";

/** The next records of one partition, or the error that has ended its read. */
export type Polled =
  | { readonly id: number; readonly records: readonly LogRecord[] }
  | { readonly id: number; readonly error: CairnError };

/** The read that something was received for. */
export interface Origin {
  readonly id: number;
  /** What the records say is their partition; null for nothing. */
  readonly label: number | null;
  readonly end: number | null;
  isRemoved: boolean;
}

interface Item {
  readonly origin: Origin;
  readonly content: ReadBatch[] | CairnError;
  /** The first batch may begin before this offset. */
  readonly from: number;
  records: LogRecord[];
  /** The size of the response that this is the last item of; else 0. */
  bytes: number;
}

export class ReadAhead {
  /** The size of the responses that are held. */
  bytes = 0;
  readonly #items: Item[] = [];

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  push(origin: Origin, content: readonly ReadBatch[] | CairnError, from = 0): void {
    const own = content instanceof Error ? content : content.toReversed();
    this.#items.push({ origin, content: own, from, records: [], bytes: 0 });
  }

  /** Counts a response until everything that was pushed so far is taken. */
  hold(bytes: number): void {
    const last = this.#items.at(-1);
    if (last === undefined) return;
    last.bytes += bytes;
    this.bytes += bytes;
  }

  take(recordsMax: number): Polled | null {
    for (let [item] = this.#items; item !== undefined; [item] = this.#items) {
      const { origin, content } = item;
      const taken = origin.isRemoved ? [] : takeFrom(item, recordsMax);
      if (taken instanceof Error) origin.isRemoved = true;
      if (origin.isRemoved || item.records.length + (content as ReadBatch[]).length === 0) {
        this.#items.shift();
        this.bytes -= item.bytes;
      }
      if (taken instanceof Error) return { id: origin.id, error: taken };
      if (taken.length > 0) return { id: origin.id, records: taken };
    }
    return null;
  }
}

function takeFrom(item: Item, recordsMax: number): LogRecord[] | CairnError {
  const { origin, content, from, records } = item;
  if (content instanceof Error) return content;
  for (let bytes = 0; records.length < recordsMax && bytes < DECODED_BYTES_MAX; ) {
    const batch = content.pop();
    if (batch === undefined) break;
    const added = addRecords(records, batch, from, origin.end, origin.label);
    if (added instanceof Malformed) return new CairnError("damaged", added.what);
    bytes += added;
  }
  if (records.length > recordsMax) return records.splice(0, recordsMax);
  item.records = [];
  return records;
}

/** Compressed batches may grow a thousandfold. */
const DECODED_BYTES_MAX = 1024 * 1024;
