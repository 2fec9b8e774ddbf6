// Splits a Zstandard stream (RFC 8878) into its frames, which the host decodes. Node's decoder ends
// after one frame and accepts one that is cut short, so the structure is checked here. The two
// decoders then agree on every valid stream. They may differ on a block that its producer corrupted
// before it computed the batch's checksum; a member that cannot decode one reports the batch as damaged.

import { concat } from "../../base/encoding/bytes.ts";
import { check, fail, Input, orFailure, type UnpackFailure } from "./streams.ts";

/** Decodes exactly one frame, which declares at most `bytesMax` bytes. It may reserve them at once. */
export type FrameDecoder = (frame: Uint8Array, bytesMax: number) => Uint8Array | UnpackFailure;

const MAGIC = 0xfd2f_b528;
/** Without its last four bits. */
const SKIPPABLE_MAGIC = 0x184_d2a5;
const BLOCK_BYTES_MAX = 128 * 1024;
/** Consumers refuse larger windows by default. */
const WINDOW_LOG_MAX = 27;
/** Each block may build new tables, however little it produces. */
const BLOCKS_MAX = 8192;
const [RUN, COMPRESSED] = [1, 2];

export function unzstd(
  decode: FrameDecoder,
  packed: Uint8Array,
  bytesMax: number,
): Uint8Array | UnpackFailure {
  return orFailure(() => {
    const parts: Uint8Array[] = [];
    let left = bytesMax;
    for (const { frame, declared, possible } of framesOf(new Input(packed))) {
      check((declared ?? 0) <= possible);
      if ((declared ?? 0) > left) fail("too-large");
      const room = declared ?? possible;
      const plain = decode(frame, Math.min(room, left));
      if (typeof plain === "string") fail(room > left ? plain : "corrupt");
      check(declared === null || declared === plain.length);
      parts.push(plain);
      left -= plain.length;
    }
    return parts.length === 1 ? (parts[0] as Uint8Array) : concat(parts);
  });
}

interface Frame {
  readonly frame: Uint8Array;
  /** The decoded length, if the header has it. */
  readonly declared: number | null;
  /** The most that its blocks can decode to. */
  readonly possible: number;
}

function framesOf(input: Input): Frame[] {
  const frames: Frame[] = [];
  let blocks = 0;
  while (input.left > 0) {
    const start = input.at;
    const magic = input.uint(4);
    if (magic >>> 4 === SKIPPABLE_MAGIC) {
      input.skip(input.uint(4));
      continue;
    }
    check(magic === MAGIC);
    const { declared, hasChecksum } = readFrameHeader(input);
    let possible = 0;
    for (let isLast = false; !isLast;) {
      const header = input.uint(3);
      const [type, size] = [(header >> 1) & 3, header >> 3];
      check(++blocks <= BLOCKS_MAX && type <= COMPRESSED && size <= BLOCK_BYTES_MAX);
      input.skip(type === RUN ? 1 : size);
      possible += type === COMPRESSED ? BLOCK_BYTES_MAX : size;
      isLast = (header & 1) === 1;
    }
    if (hasChecksum) input.skip(4);
    frames.push({ frame: input.bytes.subarray(start, input.at), declared, possible });
  }
  return frames;
}

function readFrameHeader(input: Input): { declared: number | null; hasChecksum: boolean } {
  const flags = input.byte();
  const isSingleSegment = (flags & 0x20) !== 0;
  if (!isSingleSegment) check(10 + (input.byte() >> 3) <= WINDOW_LOG_MAX);
  const dictionary = input.uint((1 << (flags & 3)) >> 1);
  check(dictionary === 0 && (flags & 0x08) === 0);
  const sizeBytes = 1 << (flags >> 6);
  const hasSize = sizeBytes > 1 || isSingleSegment;
  const declared = hasSize ? input.uint(sizeBytes) + (sizeBytes === 2 ? 256 : 0) : null;
  return { declared, hasChecksum: (flags & 0x04) !== 0 };
}
