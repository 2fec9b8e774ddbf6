// Decompresses one LZ4 frame. Its blocks must be independent, because Kafka's Java client cannot
// read others.

import { viewOf } from "../../base/encoding/bytes.ts";
import { check, type Input, type OutputBuffer } from "./streams.ts";

const MAGIC = 0x184d_2204;
/** Version 1 with independent blocks. */
const REQUIRED_FLAGS = 0x60;
const BLOCK_CHECKSUMS = 0x10;
const CONTENT_SIZE = 0x08;
const CONTENT_CHECKSUM = 0x04;
const UNCOMPRESSED = 0x8000_0000;

export function unlz4(input: Input, output: OutputBuffer): void {
  check(input.uint(4) === MAGIC);
  const flags = input.byte();
  check((flags & ~(BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM)) === REQUIRED_FLAGS);
  const descriptor = input.byte();
  check((descriptor & 0xcf) === 0x40);
  const blockBytesMax = 256 << (descriptor >> 3);
  const declared = flags & CONTENT_SIZE ? input.uint(8) : 0;
  check(((xxHash32(input.bytes.subarray(4, input.at)) >> 8) & 0xff) === input.byte());
  for (let size = input.uint(4); size !== 0; size = input.uint(4)) {
    const block = input.take(size & ~UNCOMPRESSED);
    output.windowStart = output.length;
    if (size & UNCOMPRESSED) output.literal(block, block.left);
    else readBlock(block, output);
    check(Math.max(block.bytes.length, output.length - output.windowStart) <= blockBytesMax);
    if (flags & BLOCK_CHECKSUMS) check(xxHash32(block.bytes) === input.uint(4));
  }
  if (flags & CONTENT_CHECKSUM)
    check(xxHash32(output.bytes.subarray(0, output.length)) === input.uint(4));
  check(input.left === 0 && (declared === 0 || declared === output.length));
}

function readBlock(input: Input, output: OutputBuffer): void {
  for (;;) {
    const token = input.byte();
    output.literal(input, readLength(input, token >> 4));
    if (input.left === 0) return;
    output.copy(input.byte() | (input.byte() << 8), 4 + readLength(input, token & 15));
  }
}

function readLength(input: Input, nibble: number): number {
  let length = nibble;
  if (nibble === 15) for (let byte = 255; byte === 255; length += byte) byte = input.byte();
  return length;
}

const [P1, P2, P3, P4, P5] = [0x9e37_79b1, 0x85eb_ca77, 0xc2b2_ae3d, 0x27d4_eb2f, 0x1656_67b1];

function xxHash32(bytes: Uint8Array): number {
  const { imul } = Math;
  const view = viewOf(bytes);
  let hash = P5;
  let at = bytes.length & ~15;
  if (at > 0) {
    const lane = (first: number, seed: number): number => {
      let sum = seed | 0;
      for (let n = first; n < at; n += 16)
        sum = imul(rotate(sum + imul(view.getInt32(n, true), P2), 13), P1);
      return sum;
    };
    hash = rotate(lane(0, P1 + P2), 1) + rotate(lane(4, P2), 7);
    hash += rotate(lane(8, 0), 12) + rotate(lane(12, -P1), 18);
  }
  hash += bytes.length;
  for (; at + 4 <= bytes.length; at += 4)
    hash = imul(rotate(hash + imul(view.getInt32(at, true), P3), 17), P4);
  for (; at < bytes.length; at++) hash = imul(rotate(hash + imul(view.getUint8(at), P5), 11), P1);
  hash = imul(hash ^ (hash >>> 15), P2);
  hash = imul(hash ^ (hash >>> 13), P3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}
