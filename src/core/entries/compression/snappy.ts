// Decompresses Snappy: one raw block, as librdkafka sends it, or the chunks of the Java library
// snappy-java ("xerial").

import { readU32 } from "../../base/encoding/bytes.ts";
import { check, type Input, type OutputBuffer } from "./streams.ts";

/** 0x82 and "SNA". No raw block or chunk can begin like this. */
const XERIAL_MAGIC = 0x8253_4e41;
/** "PPY" and a zero. */
const XERIAL_MAGIC_END = 0x5050_5900;

export function unsnappy(input: Input, output: OutputBuffer): void {
  if (input.left < 4 || readU32(input.bytes, 0) !== XERIAL_MAGIC) readBlock(input, output);
  while (input.left > 0) {
    const length = readU32(input.bytes, input.skip(4));
    // Two version numbers follow the magic.
    if (length === XERIAL_MAGIC) check(readU32(input.bytes, input.skip(12)) === XERIAL_MAGIC_END);
    else readBlock(input.take(length), output);
  }
}

function readBlock(input: Input, output: OutputBuffer): void {
  let declared = 0;
  for (let shift = 0, byte = 128; byte >= 128; shift += 7) {
    check(shift < 35);
    byte = input.byte();
    declared += (byte & 127) * (1 << shift);
  }
  output.windowStart = output.length;
  while (input.left > 0) {
    const tag = input.byte();
    const kind = tag & 3;
    const size = tag >> 2;
    if (kind === 0) output.literal(input, 1 + (size < 60 ? size : input.uint(size - 59)));
    else if (kind === 1) output.copy(((size >> 3) << 8) | input.byte(), 4 + (size & 7));
    else output.copy(input.uint(kind === 2 ? 2 : 4), 1 + size);
  }
  check(output.length - output.windowStart === declared);
}
