// A restore to a time cannot run the user's state machine. Its checkpoint has the machine as of an
// earlier entry instead, and the node applies the records from there.
//
//   u8 tag, u32 length, JSON with `index` and `lacks`, the saved machine

import { concat, type FrozenBytes, freeze, readU32, writeU32 } from "../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import type { LogIndex } from "../base/ids.ts";

/** A machine that is saved in the usual way begins with a small version number. */
const TAG = 0xff;
const HEAD_BYTES = 5;

export interface EarlierMachine {
  readonly index: LogIndex;
  /** The topics that lack some of their records after that entry. */
  readonly lacks: readonly string[];
  /** As in the checkpoint of that entry; empty for a new machine. */
  readonly saved: FrozenBytes;
}

export function encodeEarlierMachine({ index, lacks, saved }: EarlierMachine): FrozenBytes {
  const json = encodeUtf8(JSON.stringify({ index, lacks }));
  const head = new Uint8Array(HEAD_BYTES).fill(TAG);
  writeU32(head, 1, json.length);
  return freeze(concat([head, json, saved]));
}

/** Null for a machine that is saved in the usual way. */
export function decodeEarlierMachine(bytes: FrozenBytes): EarlierMachine | null {
  if (bytes[0] !== TAG) return null;
  const end = HEAD_BYTES + readU32(bytes, 1);
  const { index, lacks } = JSON.parse(decodeUtf8(bytes.subarray(HEAD_BYTES, end)) ?? "");
  return { index, lacks, saved: bytes.subarray(end) as FrozenBytes };
}
