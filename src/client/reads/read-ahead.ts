// What a reader has received and the program has not taken yet, in the order of arrival. Batches
// stay encoded until their turn, so the bytes of the responses are all the memory that they need.

import { isFault } from "../../core/base/faults.ts";
import type { ReadBatch } from "../../core/entries/record-batch.ts";
import { CairnError } from "../errors.ts";
import { addRecords, type LogRecord } from "./reader.ts";

/** The next records of one partition, or the error that has ended its read. */
export type Polled =
  | { readonly id: number; readonly records: readonly LogRecord[] }
  /** The offsets before this one are markers or aborted records. */
  | { readonly id: number; readonly skippedTo: number }
  | { readonly id: number; readonly error: CairnError };

/** The read that something was received for. */
export interface ReadOrigin {
  readonly id: number;
  /** What the records say is their partition; null for nothing. */
  readonly label: number | null;
  readonly end: number | null;
  isRemoved: boolean;
  /** How many of its items wait. */
  items: number;
}

interface Item {
  readonly origin: ReadOrigin;
  readonly content: ReadBatch[] | CairnError;
  /** The first batch may begin before this offset. */
  readonly from: number;
  records: LogRecord[];
  readonly response: Response;
}

/** A response's items are views of one buffer, which is held until the last of them is taken. */
interface Response {
  bytes: number;
  asideBytes?: number;
  items: number;
}

const ASIDE_BYTES_MAX = 32 * 1024 * 1024;

export class ReadAhead {
  /** The size of the responses that are held and not set aside. */
  bytes = 0;
  #asideBytes = 0;
  readonly #items: Item[] = [];
  #arriving: Response = { bytes: 0, items: 0 };

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  /** No batches: the read has moved on to `from` without records. */
  push(origin: ReadOrigin, content: readonly ReadBatch[] | CairnError, from = 0): void {
    const own = content instanceof Error ? content : content.toReversed();
    this.#items.push({ origin, content: own, from, records: [], response: this.#arriving });
    this.#arriving.items++;
    origin.items++;
  }

  /** Returns records, or an error in their place, that were just taken. */
  putBack(origin: ReadOrigin, taken: readonly LogRecord[] | CairnError): void {
    const [content, records] = taken instanceof Error ? [taken, []] : [[], [...taken]];
    this.#items.unshift({ origin, content, from: 0, records, response: { bytes: 0, items: 1 } });
    origin.items++;
  }

  /** Counts a response until everything that was pushed from it is taken. */
  hold(bytes: number): void {
    if (this.#arriving.items === 0) return;
    this.#arriving.bytes = bytes;
    this.#arriving = { bytes: 0, items: 0 };
    this.bytes += bytes;
  }

  /** Stops counting what is held now. False if too much would be aside. */
  setAside(): boolean {
    if (this.#asideBytes + this.bytes > ASIDE_BYTES_MAX) return false;
    for (const { response } of this.#items) {
      response.asideBytes = (response.asideBytes ?? 0) + response.bytes;
      response.bytes = 0;
    }
    this.#asideBytes += this.bytes;
    this.bytes = 0;
    return true;
  }

  /** Passes over the reads whose ids are in `busy`. */
  take(recordsMax: number, busy?: { has(id: number): boolean }): Polled | null {
    for (let at = 0; at < this.#items.length;) {
      const item = this.#items[at] as Item;
      const { origin, response } = item;
      if (!origin.isRemoved && busy?.has(origin.id)) {
        at++;
        continue;
      }
      const isSkip = !origin.isRemoved && isSpent(item);
      const taken = origin.isRemoved ? [] : takeFrom(item, recordsMax);
      if (taken instanceof Error) origin.isRemoved = true;
      if (origin.isRemoved || isSpent(item)) {
        this.#items.splice(at, 1);
        origin.items--;
        if (--response.items === 0) {
          this.bytes -= response.bytes;
          this.#asideBytes -= response.asideBytes ?? 0;
        }
      }
      if (taken instanceof Error) return { id: origin.id, error: taken };
      if (isSkip) return { id: origin.id, skippedTo: item.from };
      if (taken.length > 0) return { id: origin.id, records: taken };
    }
    return null;
  }
}

function isSpent({ content, records }: Item): boolean {
  return Array.isArray(content) && content.length + records.length === 0;
}

function takeFrom(item: Item, recordsMax: number): LogRecord[] | CairnError {
  const { origin, content, from, records } = item;
  if (content instanceof Error) return content;
  for (let bytes = 0; records.length < recordsMax && bytes < DECODED_BYTES_MAX;) {
    const batch = content.pop();
    if (batch === undefined) break;
    const added = addRecords(records, batch, from, origin.end, origin.label);
    if (isFault(added)) return new CairnError("damaged", added.what);
    bytes += added;
  }
  if (records.length > recordsMax) return records.splice(0, recordsMax);
  item.records = [];
  return records;
}

/** Compressed batches may grow a thousandfold. */
const DECODED_BYTES_MAX = 1024 * 1024;
