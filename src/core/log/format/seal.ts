// The seal of a segment: a summary of its store, written when the segment will not change any more,
// so that the next opening need not read the store. segment-recovery.ts decides whether a seal can
// be trusted. It has a file of its own, because acknowledged bytes are never written again. If a
// seal is missing or corrupt, the store is scanned instead.
//
//   0   8  "CAIRNSEA"                  64   8  offset after its last record
//   8   4  format version = 1          72   8  timestamp of the last entry
//  12   4  count of term runs          80   8  position of the store's end
//  16   8  baseIndex                   88   8  highest sequence of the hard state in a marker
//  24   8  baseOffset                  96   4  digest of its entries (digest.ts)
//  32   8  term of the entry before   100   4  CRC-32C of bytes 0-99 and all runs
//  40   8  its timestamp              104      runs of terms: term 8, index of the first entry 8
//  48   8  index of the last entry
//  56   8  its term
//
// Version 2 says that the segment has records of topics.
//
// The directory's identity is not included: the segment header has it.

import { getU64, putU64, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import {
  isCount,
  type LogIndex,
  type Offset,
  type Position,
  type Term,
  type WallMs,
} from "../../base/ids.ts";
import type { LogPoint, TermRun } from "../../entries/entry.ts";
import type { FlowOperation } from "../flow.ts";
import { sealFile } from "./file-names.ts";

export const SEAL_VERSION = 1;
/** The version of segments with records of topics. */
const TOPICS_VERSION = 2;
const SEAL_HEADER_BYTES = 104;
const RUN_BYTES = 16;
const SEAL_RUNS_MAX = 4096;
export const SEAL_BYTES_MAX = SEAL_HEADER_BYTES + SEAL_RUNS_MAX * RUN_BYTES;
const MAGIC = "CAIRNSEA";

export interface Seal {
  readonly before: LogPoint;
  readonly last: LogPoint;
  readonly end: Position;
  readonly hardSequence: number;
  readonly digest: number;
  /** Whether the segment has records of topics. */
  readonly hasTopics: boolean;
  readonly runs: readonly TermRun[];
}

export function encodeSeal(seal: Seal): Uint8Array {
  const bytes = new Uint8Array(SEAL_HEADER_BYTES + seal.runs.length * RUN_BYTES);
  const view = viewOf(bytes);
  for (let at = 0; at < 8; at++) bytes[at] = MAGIC.charCodeAt(at);
  view.setUint32(8, seal.hasTopics ? TOPICS_VERSION : SEAL_VERSION);
  view.setUint32(12, seal.runs.length);
  const { before, last } = seal;
  putU64(view, 16, before.index + 1);
  putU64(view, 24, before.endOffset);
  putU64(view, 32, before.term);
  putU64(view, 40, before.timestamp);
  putU64(view, 48, last.index);
  putU64(view, 56, last.term);
  putU64(view, 64, last.endOffset);
  putU64(view, 72, last.timestamp);
  putU64(view, 80, seal.end);
  putU64(view, 88, seal.hardSequence);
  view.setUint32(96, seal.digest);
  for (const [n, run] of seal.runs.entries()) {
    putU64(view, SEAL_HEADER_BYTES + n * RUN_BYTES, run.term);
    putU64(view, SEAL_HEADER_BYTES + n * RUN_BYTES + 8, run.firstIndex);
  }
  view.setUint32(100, sealCrc(bytes));
  return bytes;
}

function sealCrc(bytes: Uint8Array): number {
  return crc32c(bytes, crc32c(bytes, 0, 0, 100), SEAL_HEADER_BYTES);
}

/** The length of the seal that begins at `at`, according to its header. */
export function sealLengthAt(bytes: Uint8Array, at: number): number {
  if (at + SEAL_HEADER_BYTES > bytes.length) return SEAL_HEADER_BYTES;
  return SEAL_HEADER_BYTES + viewOf(bytes).getUint32(at + 12) * RUN_BYTES;
}

/** Null if it cannot be read: incomplete, corrupt, or of a newer version. */
export function decodeSeal(bytes: Uint8Array): Seal | null {
  if (bytes.length < SEAL_HEADER_BYTES) return null;
  for (let at = 0; at < 8; at++) if (bytes[at] !== MAGIC.charCodeAt(at)) return null;
  const view = viewOf(bytes);
  const version = view.getUint32(8);
  if (version !== SEAL_VERSION && version !== TOPICS_VERSION) return null;
  if (view.getUint32(100) !== sealCrc(bytes)) return null;
  const runs: TermRun[] = [];
  const end = SEAL_HEADER_BYTES + view.getUint32(12) * RUN_BYTES;
  if (bytes.length !== end) return null;
  for (let at = SEAL_HEADER_BYTES; at < end; at += RUN_BYTES) {
    runs.push({ term: getU64(view, at) as Term, firstIndex: getU64(view, at + 8) as LogIndex });
  }
  for (let at = 16; at < 96; at += 8) if (!isCount(getU64(view, at))) return null;
  return {
    before: pointIn(view, getU64(view, 16) - 1, 32, 24, 40),
    last: pointIn(view, getU64(view, 48), 56, 64, 72),
    end: getU64(view, 80) as Position,
    hardSequence: getU64(view, 88),
    digest: view.getUint32(96),
    hasTopics: version === TOPICS_VERSION,
    runs,
  };
}

function pointIn(
  view: DataView,
  index: number,
  term: number,
  endOffset: number,
  timestamp: number,
): LogPoint {
  return {
    index: index as LogIndex,
    term: getU64(view, term) as Term,
    endOffset: getU64(view, endOffset) as Offset,
    timestamp: getU64(view, timestamp) as WallMs,
  };
}

/** False if it has too many runs of terms: then every opening scans the segment. */
export function isSealable({ runs }: Seal): boolean {
  return runs.length <= SEAL_RUNS_MAX;
}

/** Creates the seal's file and syncs it; its name is durable after the caller's sync-dir. */
export function writeSeal(seal: Seal): FlowOperation[] {
  const file = sealFile((seal.before.index + 1) as LogIndex);
  return [
    { kind: "create", file },
    { kind: "write-at", file, position: 0 as Position, parts: [encodeSeal(seal)] },
    { kind: "sync", file },
  ];
}
