// Version 4 of the state's checkpoint. It puts tagged sections
// before the core, which is a checkpoint of version 2 or 3. New state gets a new tag.
//
//   u32 version = 4, u32 feature level, u32 number of sections
//   for each section: u32 tag, u32 length, bytes
//   the core

import {
  concat,
  EMPTY_BYTES,
  type FrozenBytes,
  freeze,
  readU32,
  writeU32,
} from "../base/encoding/bytes.ts";
import { FEATURE_LEVEL_MAX } from "../base/features.ts";

const VERSION = 4;
const HEAD_BYTES = 12;
const SECTION_HEAD_BYTES = 8;
/** A section's tag is its position here, so new names go to the end. */
const NAMES = [
  "transactions",
  "settings",
  "listEnds",
  "gaps",
  "offload",
  "access",
  "keys",
] as const;

export type Sections = Partial<Record<(typeof NAMES)[number], Uint8Array | undefined>>;

export interface SplitCheckpoint {
  readonly featureLevel: number;
  readonly sections: Sections;
  /** Empty if the sections are invalid, or of a newer release. */
  readonly core: FrozenBytes;
}

const UNREADABLE: SplitCheckpoint = { featureLevel: 0, sections: {}, core: EMPTY_BYTES };

export function joinSections(
  featureLevel: number,
  sections: Sections,
  core: readonly Uint8Array[],
): FrozenBytes {
  const parts = NAMES.flatMap((name, tag) => {
    const bytes = sections[name];
    return bytes === undefined ? [] : [words(tag, bytes.length), bytes];
  });
  return freeze(concat([words(VERSION, featureLevel, parts.length / 2), ...parts, ...core]));
}

/** The results are views of `bytes`. */
export function splitSections(bytes: FrozenBytes): SplitCheckpoint {
  const sections: Sections = {};
  // OLD DATA 0.1b: its checkpoints are only a core.
  if (bytes.length < HEAD_BYTES || readU32(bytes, 0) !== VERSION) {
    return { featureLevel: 0, sections, core: bytes };
  }
  const featureLevel = readU32(bytes, 4);
  if (featureLevel > FEATURE_LEVEL_MAX) return UNREADABLE;
  let at = HEAD_BYTES;
  for (let left = readU32(bytes, 8); left > 0; left--) {
    const from = at + SECTION_HEAD_BYTES;
    const name = from > bytes.length ? undefined : NAMES[readU32(bytes, at)];
    if (name === undefined) return UNREADABLE;
    at = from + readU32(bytes, at + 4);
    sections[name] = bytes.subarray(from, at);
  }
  return { featureLevel, sections, core: bytes.subarray(at) as FrozenBytes };
}

/** Where the core begins. A position beyond `begin`, if those first bytes of a checkpoint do not tell. */
export function findCore(begin: Uint8Array): number {
  if (begin.length < HEAD_BYTES) return HEAD_BYTES;
  if (readU32(begin, 0) !== VERSION) return 0;
  let at = HEAD_BYTES;
  for (let left = readU32(begin, 8); left > 0; left--) {
    if (at + SECTION_HEAD_BYTES > begin.length) return at + SECTION_HEAD_BYTES;
    at += SECTION_HEAD_BYTES + readU32(begin, at + 4);
  }
  return at;
}

function words(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * values.length);
  for (const [nth, value] of values.entries()) writeU32(bytes, 4 * nth, value);
  return bytes;
}
