// The saved form of a user's state machine whose snapshot has pieces. It ends the checkpoint:
//
//   u8 tag = 4
//   for each piece: u32 length, u32 CRC-32C, bytes
//   u32 0xffffffff, u32 0
//
// The first piece has the form of a machine that is saved whole (node/machine/applier.ts). The rest is
// the checkpoint's tail, which a node never has in memory at once (log/format/checkpoint.ts).

import { concat, type FrozenBytes, readU32, writeU32 } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import { MACHINE_LENGTH_AT } from "./checkpoint.ts";
import { findCore } from "./sections.ts";

const TAG = 4;
const HEAD_BYTES = 8;
const END = 0xffff_ffff;

export function encodeFirstPiece(parts: readonly Uint8Array[]): Uint8Array {
  const piece = concat(parts);
  return concat([Uint8Array.of(TAG), encodePieceHead(piece), piece]);
}

/** What precedes a piece. With null, what follows the last one. */
export function encodePieceHead(piece: Uint8Array | null): Uint8Array {
  const head = new Uint8Array(HEAD_BYTES);
  writeU32(head, 0, piece?.length ?? END);
  if (piece !== null) writeU32(head, 4, crc32c(piece));
  return head;
}

/** Null if the machine was saved whole. The checkpoint's own checksum has verified the first piece. */
export function splitFirstPiece(
  saved: FrozenBytes,
): { first: FrozenBytes; rest: FrozenBytes } | null {
  if (saved[0] !== TAG) return null;
  const end = 1 + HEAD_BYTES + readU32(saved, 1);
  const first = saved.subarray(1 + HEAD_BYTES, end) as FrozenBytes;
  return { first, rest: saved.subarray(end) as FrozenBytes };
}

/** The whole pieces at the beginning of some bytes. */
export interface DecodedPieces {
  /** They are views of the bytes. */
  readonly pieces: readonly FrozenBytes[];
  /** The bytes that they take, with their heads. */
  readonly length: number;
  /** The bytes that the next piece takes, as far as that is known. 0 after the last one. */
  readonly nextLength: number;
}

/** It stops before a piece whose checksum is wrong. */
export function decodePieces(bytes: FrozenBytes): DecodedPieces {
  const pieces: FrozenBytes[] = [];
  let length = 0;
  while (length + HEAD_BYTES <= bytes.length) {
    const pieceLength = readU32(bytes, length);
    if (pieceLength === END) return { pieces, length, nextLength: 0 };
    const nextLength = HEAD_BYTES + pieceLength;
    const piece = bytes.subarray(length + HEAD_BYTES, length + nextLength) as FrozenBytes;
    const isIntact = piece.length === pieceLength && crc32c(piece) === readU32(bytes, length + 4);
    if (!isIntact) return { pieces, length, nextLength };
    pieces.push(piece);
    length += nextLength;
  }
  return { pieces, length, nextLength: HEAD_BYTES };
}

/** See `CheckpointTails.find`. */
export function findTail(begin: Uint8Array, stateBytes: number): number {
  const lengthAt = findCore(begin) + MACHINE_LENGTH_AT;
  if (begin.length < lengthAt + 4) return lengthAt + 4;
  const machineAt = stateBytes - readU32(begin, lengthAt);
  if (machineAt < lengthAt + 4) return stateBytes;
  const firstAt = machineAt + 1 + HEAD_BYTES;
  if (begin.length < firstAt) return firstAt;
  return begin[machineAt] === TAG ? firstAt + readU32(begin, machineAt + 1) : stateBytes;
}

/** See `CheckpointTails.count`. */
export function countTail(head: Uint8Array, tailBytes: number): void {
  const lengthAt = findCore(head) + MACHINE_LENGTH_AT;
  writeU32(head, lengthAt, readU32(head, lengthAt) + tailBytes);
}
