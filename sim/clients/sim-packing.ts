// Compression in a run: gzip streams (RFC 1952), which the client library can read. The output of zlib
// would differ between its versions, and the page has none. Clients only store their bytes in such a
// stream, which costs less. Kafka's producers also use the codecs of sim-codecs.ts.

import { concat, viewOf } from "../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import { concatInSlab } from "../../src/core/base/encoding/slab.ts";
import { Prng } from "../../src/core/base/prng.ts";
import {
  type Draft,
  type EntryHead,
  FRAME_HEADER_BYTES,
  GZIP_CODEC,
  KAFKA_CODEC,
} from "../../src/core/entries/entry.ts";
import { recordsOfBody } from "../../src/core/entries/entry-records.ts";
import {
  COMPRESSION,
  encodeKafkaBody,
  KAFKA_HEAD_BYTES,
  readKafkaHead,
} from "../../src/core/entries/kafka-batch.ts";
import type { RecordView } from "../../src/core/entries/record-batch.ts";
import { BATCH_BYTES_MAX } from "../../src/core/entries/topics.ts";
import { crc32 } from "../../src/core/gossip/codec/packet-codec.ts";
import type { Packing } from "../../src/core/ports/packing.ts";
import { decodeZstdFrame, lz4, snappy, zstd } from "./sim-codecs.ts";
import { deflate, FIXED_BLOCK, inflate } from "./sim-deflate.ts";

const HEADER = Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
/** The last byte of the header names the system that wrote it. */
const [SYSTEM_AT, UNIX] = [HEADER.length - 1, 3];
const BLOCK_HEADER_BYTES = 5;
const BLOCK_BYTES = 0xffff;
const TRAILER_BYTES = 8;

export const SIM_PACKING: Packing = {
  pack: (plain) => gzipOf(plain, [deflate(plain)]),
  unpack(packed, bytesMax) {
    if (packed[SYSTEM_AT] === UNIX) return unpackOldData(packed, bytesMax);
    if (HEADER.some((byte, at) => packed[at] !== byte)) return null;
    const body = packed.subarray(HEADER.length, -TRAILER_BYTES);
    if (((body[0] ?? 0) & 0b111) === FIXED_BLOCK) {
      const length = viewOf(packed).getUint32(packed.length - 4, true);
      return length > bytesMax ? null : inflate(body, length);
    }
    const blocks: Uint8Array[] = [];
    for (let at = BLOCK_HEADER_BYTES; at < body.length; at += BLOCK_BYTES + BLOCK_HEADER_BYTES)
      blocks.push(body.subarray(at, at + BLOCK_BYTES));
    const plain = concatInSlab(blocks);
    return plain.length > bytesMax ? null : plain;
  },
  decodeZstdFrame,
};

/** Real agents have written these streams, so the run is in Node.js. */
function unpackOldData(packed: Uint8Array, maxOutputLength: number): Uint8Array | null {
  try {
    const { gunzipSync } = process.getBuiltinModule("node:zlib");
    return new Uint8Array(gunzipSync(packed, { maxOutputLength }));
  } catch {
    return null;
  }
}

const COMPRESSORS: Readonly<Record<number, (plain: Uint8Array, prng: Prng) => Uint8Array>> = {
  [COMPRESSION.gzip]: storedInGzip,
  [COMPRESSION.snappy]: snappy,
  [COMPRESSION.lz4]: lz4,
  [COMPRESSION.zstd]: zstd,
};

/** Compresses the records of a Kafka batch as its head says. Equal batches give equal bytes. */
export function compressedBody(plain: Uint8Array): Uint8Array {
  const compress = COMPRESSORS[readKafkaHead(plain).compression];
  if (compress === undefined) return plain;
  const [head, records] = [plain.subarray(0, KAFKA_HEAD_BYTES), plain.subarray(KAFKA_HEAD_BYTES)];
  return concat([head, compress(records, new Prng(`${crc32c(records)}`))]);
}

function gzipOf(plain: Uint8Array, blocks: readonly Uint8Array[]): Uint8Array {
  return concatInSlab([HEADER, ...blocks, u32(crc32(plain)), u32(plain.length)]);
}

export function storedInGzip(plain: Uint8Array): Uint8Array {
  const blocks: Uint8Array[] = [];
  for (let at = 0; at <= plain.length; at += BLOCK_BYTES) {
    const block = plain.subarray(at, at + BLOCK_BYTES);
    const isLast = block.length < BLOCK_BYTES;
    blocks.push(Uint8Array.of(Number(isLast)), u32(block.length | (~block.length << 16)), block);
  }
  return gzipOf(plain, blocks);
}

/** Little-endian. */
function u32(value: number): Uint8Array {
  return Uint8Array.of(value, value >> 8, value >> 16, value >> 24);
}

/** Returns the same records, compressed. */
export function packedDraft(draft: Draft): Draft {
  const body = storedInGzip(draft.bytes.subarray(FRAME_HEADER_BYTES));
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return { ...draft, codec: GZIP_CODEC, bodyCrc: crc32c(body), bytes };
}

/** Returns the same records and producer with a Kafka batch as the body. Empty values become null. */
export function inKafkaFormat(draft: Draft, isPacked: boolean): Draft {
  const records = recordsIn(draft.bytes, 0).map((each) => ({
    ...each,
    value: each.value.length > 0 ? each.value : null,
  }));
  const compression = isPacked ? COMPRESSION.gzip + (draft.bodyCrc % 4) : COMPRESSION.none;
  const plain = encodeKafkaBody(records, 0, { compression });
  const bytes = concat([new Uint8Array(FRAME_HEADER_BYTES), compressedBody(plain)]);
  const bodyCrc = crc32c(bytes, 0, FRAME_HEADER_BYTES);
  return { ...draft, codec: KAFKA_CODEC, rawLength: plain.length, bodyCrc, bytes };
}

/** The records of a frame or a draft; none if they cannot be read. */
export function recordsIn(frame: Uint8Array, codec: number): RecordView[] {
  const body = frame.subarray(FRAME_HEADER_BYTES);
  // Compaction compresses what it keeps, so the records may be longer than the body.
  const head = { codec, rawLength: BATCH_BYTES_MAX } as EntryHead;
  return recordsOfBody(head, body, SIM_PACKING) ?? [];
}
