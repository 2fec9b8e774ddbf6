// The format of a checkpoint's file: a position in the log and the state there, which is opaque to
// the log. The file is written under a temporary name, synced and renamed: under its final name it
// is complete.
//
//   0   8  "CAIRNCHK"                  32   8  endOffset
//   8   4  format version = 1          40   8  timestamp
//  12   4  CRC-32C of bytes 0-11, 16-63 48  8  length of the state
//  16   8  index                       56   4  CRC-32C of the state
//  24   8  term                        60   4  reserved, 0
//                                      64      state

import {
  type FrozenBytes,
  freeze,
  getU64,
  viewOf,
  writeU32,
  writeU64,
} from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { isCount, type LogIndex, type Offset, type Term, type WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";

export const CHECKPOINT_VERSION = 1;
export const CHECKPOINT_HEADER_BYTES = 64;
const MAGIC = "CAIRNCHK";

export interface Checkpoint {
  readonly at: LogPoint;
  readonly state: FrozenBytes;
}

/**
 * The end of a state that is too large to have in memory. Each item is the bytes of one write, and null
 * gives up the checkpoint. The log calls it again if it has to repeat the checkpoint.
 */
export type CheckpointTail = () => Iterable<readonly Uint8Array[] | null>;

/** A checkpoint to write. With a tail, `state` has only the head. */
export interface NewCheckpoint extends Checkpoint {
  readonly tail?: CheckpointTail | undefined;
}

/** A checkpoint that was verified whole. `state` lacks the tail, which the host can read in parts. */
export interface LoadedCheckpoint extends Checkpoint, CheckpointHeader {}

/** What the log must know of the host's states to keep their tails out of memory. */
export interface CheckpointTails {
  /**
   * Where the tail begins; `stateBytes` or more without one. If the first bytes `begin` do not tell, it
   * returns how many it needs. They are not verified yet.
   */
  find(begin: Uint8Array, stateBytes: number): number;
  /** Changes a head so that it is valid with that many more bytes of tail. The number may be negative. */
  count(head: Uint8Array, tailBytes: number): void;
}

/** The parts of the file, in order; the state is not copied. */
export function encodeCheckpoint({ at, state }: Checkpoint): Uint8Array[] {
  const header = encodeCheckpointHeader({
    at,
    stateBytes: state.length,
    stateCrc: crc32c(state),
  });
  return [header, state];
}

/** The header of a checkpoint whose state is written separately. */
export function encodeCheckpointHeader({ at, stateBytes, stateCrc }: CheckpointHeader): Uint8Array {
  const header = new Uint8Array(CHECKPOINT_HEADER_BYTES);
  for (let n = 0; n < 8; n++) header[n] = MAGIC.charCodeAt(n);
  writeU32(header, 8, CHECKPOINT_VERSION);
  writeU64(header, 16, at.index);
  writeU64(header, 24, at.term);
  writeU64(header, 32, at.endOffset);
  writeU64(header, 40, at.timestamp);
  writeU64(header, 48, stateBytes);
  writeU32(header, 56, stateCrc);
  writeU32(header, 12, headerCrc(header));
  return header;
}

function headerCrc(bytes: Uint8Array): number {
  return crc32c(bytes, crc32c(bytes, 0, 0, 12), 16, CHECKPOINT_HEADER_BYTES);
}

/** The header of a checkpoint: enough to know its position and to verify its state. */
export interface CheckpointHeader {
  readonly at: LogPoint;
  readonly stateBytes: number;
  readonly stateCrc: number;
}

/** Null if it cannot be read: incomplete, corrupt, or of a newer version. */
export function decodeCheckpointHeader(bytes: Uint8Array): CheckpointHeader | null {
  if (bytes.length < CHECKPOINT_HEADER_BYTES) return null;
  for (let at = 0; at < 8; at++) if (bytes[at] !== MAGIC.charCodeAt(at)) return null;
  const view = viewOf(bytes);
  if (view.getUint32(12) !== headerCrc(bytes)) return null;
  if (view.getUint32(8) !== CHECKPOINT_VERSION || view.getUint32(60) !== 0) return null;
  const [index, term, endOffset, timestamp] = [16, 24, 32, 40].map((at) => getU64(view, at));
  if (!isCount(index) || !isCount(term) || !isCount(endOffset) || !isCount(timestamp)) return null;
  const at: LogPoint = {
    index: index as LogIndex,
    term: term as Term,
    endOffset: endOffset as Offset,
    timestamp: timestamp as WallMs,
  };
  return { at, stateBytes: getU64(view, 48), stateCrc: view.getUint32(56) };
}

/**
 * The checkpoint in a file's bytes; null if it cannot be read. The caller then uses an older one
 * and replays more of the log. The state is a view of `bytes`.
 */
export function decodeCheckpoint(bytes: FrozenBytes): Checkpoint | null {
  const header = decodeCheckpointHeader(bytes);
  if (header === null) return null;
  const state = bytes.subarray(CHECKPOINT_HEADER_BYTES);
  if (state.length !== header.stateBytes || crc32c(state) !== header.stateCrc) return null;
  return { at: header.at, state: freeze(state) };
}
