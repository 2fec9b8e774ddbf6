// The values that a process writes, in one file: a frame for each write, in order.
//
//   frame = u32 length of the payload | u32 CRC-32C of the payload | payload
//   payload (MessagePack) = [number of the life that wrote it, key, value]
//
// A power loss may tear the last frames, in any order. Reading ends at the first frame that is
// damaged, or older than the one before: it was written before the tear, and the file went on
// differently.

import { decode, encode } from "@msgpack/msgpack";

import { viewOf } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";

const HEAD_BYTES = 8;

export interface StoredValues {
  readonly values: ReadonlyMap<string, unknown>;
  /** Where the next frame goes. */
  readonly end: number;
}

export function encodeValue(life: number, key: string, value: unknown): Uint8Array {
  const payload = encode([life, key, value]);
  const frame = new Uint8Array(HEAD_BYTES + payload.length);
  viewOf(frame).setUint32(0, payload.length);
  viewOf(frame).setUint32(4, crc32c(payload));
  frame.set(payload, HEAD_BYTES);
  return frame;
}

export function decodeValues(file: Uint8Array): StoredValues {
  const values = new Map<string, unknown>();
  const view = viewOf(file);
  let end = 0;
  let newest = 0;
  while (end + HEAD_BYTES < file.length) {
    const from = end + HEAD_BYTES;
    const payload = file.subarray(from, from + view.getUint32(end));
    if (payload.length === 0 || crc32c(payload) !== view.getUint32(end + 4)) break;
    const [life, key, value] = decode(payload) as [number, string, unknown];
    if (life < newest) break;
    newest = life;
    values.set(key, value);
    end = from + payload.length;
  }
  return { values, end };
}
