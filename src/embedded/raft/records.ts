// A list of byte strings with checksums, for what a host of bare Raft stores and sends.
//
//   u32 length of the rest, u32 its CRC-32C, u32 CRC-32C of these eight bytes
//   for each part: u32 length, bytes

import {
  concat,
  type FrozenBytes,
  freeze,
  readU32,
  writeU32,
} from "../../core/base/encoding/bytes.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";

const HEAD_BYTES = 12;

export function encodeRecord(parts: readonly Uint8Array[]): Uint8Array {
  const withLength = (part: Uint8Array): Uint8Array[] => {
    const length = new Uint8Array(4);
    writeU32(length, 0, part.length);
    return [length, part];
  };
  const record = concat([new Uint8Array(HEAD_BYTES), ...parts.flatMap(withLength)]);
  writeU32(record, 0, record.length - HEAD_BYTES);
  writeU32(record, 4, crc32c(record, 0, HEAD_BYTES));
  writeU32(record, 8, crc32c(record, 0, 0, 8));
  return record;
}

/** Where the record at `at` ends; null if its head is damaged. */
export function findRecordEnd(bytes: Uint8Array, at: number): number | null {
  if (at + HEAD_BYTES > bytes.length) return null;
  const isIntact = readU32(bytes, at + 8) === crc32c(bytes, 0, at, at + 8);
  return isIntact ? at + HEAD_BYTES + readU32(bytes, at) : null;
}

/** The parts, as views. Null unless `record` is exactly one intact record. */
export function decodeRecord(record: Uint8Array): FrozenBytes[] | null {
  if (findRecordEnd(record, 0) !== record.length) return null;
  if (readU32(record, 4) !== crc32c(record, 0, HEAD_BYTES)) return null;
  const parts: FrozenBytes[] = [];
  for (let at = HEAD_BYTES; at + 4 <= record.length; at += 4 + readU32(record, at))
    parts.push(freeze(record.subarray(at + 4, at + 4 + readU32(record, at))));
  return parts;
}
