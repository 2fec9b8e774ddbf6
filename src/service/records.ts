// The records of committed entries, as clients read them.

import { bodyOf, type Entry, GZIP_CODEC } from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import { decodeBatch, type RecordHeader } from "../base/record-batch.ts";
import { FRAME_BODY_BYTES_MAX } from "../log/format/frame.ts";
import type { Packing } from "../ports/packing.ts";

/** All bytes are views of the entry's frame, or of its decompressed body. */
export interface ConsumedRecord {
  readonly offset: number;
  /** By the log's time, in milliseconds since 1970. */
  readonly timestampMs: number;
  readonly value: Uint8Array;
  readonly key?: Uint8Array;
  readonly headers?: readonly RecordHeader[];
}

/** The records of `entry` at offset `from` and after, or a fault if its body cannot be read. */
export function recordsOf(entry: Entry, from: number, packing: Packing): ConsumedRecord[] | Fault {
  if (entry.codec > GZIP_CODEC)
    return unreadable(entry, `compressed with the unknown codec ${entry.codec}`);
  const isCompressed = entry.codec === GZIP_CODEC;
  // The raw length of what compaction has left is not known.
  const bytesMax = entry.isCompacted === true ? FRAME_BODY_BYTES_MAX : entry.rawLength;
  const body = isCompressed ? packing.unpack(bodyOf(entry), bytesMax) : bodyOf(entry);
  if (body === null)
    return unreadable(entry, "its body is not a gzip stream of the recorded length");
  const views = decodeBatch(body);
  if (views === null) return unreadable(entry, "its body is not a record batch");
  const records: ConsumedRecord[] = [];
  const first = entry.partition?.offset ?? entry.offset;
  for (const { offsetDelta, timestampDelta, value, key, headers } of views) {
    const offset = first + offsetDelta;
    if (offset < from) continue;
    const timestampMs = entry.timestamp + timestampDelta;
    if (key === null && headers.length === 0) records.push({ offset, timestampMs, value });
    else records.push({ offset, timestampMs, value, ...(key === null ? {} : { key }), headers });
  }
  return records;
}

/** Records of short entries are passed on together up to this many bytes. */
const PART_BYTES = 64 * 1024;

/**
 * The records of `entries` at offset `from` and after, in parts, of which only one is in memory. A
 * fault ends them.
 */
export function* recordsInParts(
  entries: readonly Entry[],
  from: number,
  packing: Packing,
): Generator<ConsumedRecord[] | Fault, void> {
  let part: ConsumedRecord[] = [];
  let bytes = 0;
  for (const entry of entries) {
    const length = Math.max(entry.rawLength, entry.bodyLength);
    if (bytes > 0 && bytes + length > PART_BYTES) {
      yield part;
      part = [];
      bytes = 0;
    }
    const records = recordsOf(entry, from, packing);
    if (!Array.isArray(records)) {
      if (part.length > 0) yield part;
      yield records;
      return;
    }
    if (part.length === 0) part = records;
    else part.push(...records);
    bytes += length;
  }
  if (part.length > 0) yield part;
}

function unreadable(entry: Entry, what: string): Fault {
  return { code: "damaged", file: `entry ${entry.index}`, position: 0, what };
}
