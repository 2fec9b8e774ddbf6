// The records of one append, copied into the form that they have in a request. The program may
// reuse its buffers once they are here.

import {
  decodeRecords,
  encodeAppendRequest,
  putRecords,
  recordsLength,
} from "../../api/proto/cairn-append.ts";
import type { AppendRpcRequest } from "../../api/proto/rpc-messages.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";

/** PERF: from this size on, the copy has spare room for a request's other fields, and is sent without another copy. */
const LARGE_BYTES = 8 * 1024;
const ROOM_BYTES = 512;
/** The most by which a record is larger in the log than in a request. */
const ROW_BYTES = 12;

export class EncodedRecords {
  readonly count: number;
  /** How many headers they have in all. */
  readonly headers: number;
  readonly #memory: Buffer;
  readonly #length: number;

  constructor(records: readonly NewRecord[]) {
    let headers = 0;
    for (const record of records) headers += record.headers?.length ?? 0;
    const length = recordsLength(records);
    this.count = records.length;
    this.headers = headers;
    this.#length = length;
    this.#memory = Buffer.allocUnsafe(length < LARGE_BYTES ? length : length + ROOM_BYTES);
    putRecords(this.#memory, records);
  }

  /** An upper bound of their size, in a request and in the log. */
  get bytes(): number {
    return this.#length + ROW_BYTES * this.count;
  }

  /** The records, or the first `count` of them, as views of the copy. */
  decode(count: number = this.count): NewRecord[] {
    return decodeRecords(this.#memory, count);
  }

  /**
   * Encodes an AppendRpcRequest with all these records. It may reuse their buffer, and so overwrite an
   * earlier request.
   */
  static request(
    all: readonly EncodedRecords[],
    fields: Omit<AppendRpcRequest, "records" | "gzip">,
  ): Buffer {
    const rest = encodeAppendRequest({ records: NO_RECORDS, gzip: null, ...fields });
    const [first] = all;
    let length = rest.length;
    for (const records of all) length += records.#length;
    if (first !== undefined && all.length === 1 && length <= first.#memory.length) {
      first.#memory.set(rest, first.#length);
      return first.#memory.subarray(0, length);
    }
    const request = Buffer.allocUnsafe(length);
    let at = 0;
    for (const records of all) {
      const memory = records.#memory;
      request.set(
        memory.length > records.#length ? memory.subarray(0, records.#length) : memory,
        at,
      );
      at += records.#length;
    }
    request.set(rest, at);
    return request;
  }
}

const NO_RECORDS: readonly NewRecord[] = [];

/** Copies records that must wait before their partition is known. */
export function copyRecords(records: readonly NewRecord[]): NewRecord[] {
  return new EncodedRecords(records).decode();
}
