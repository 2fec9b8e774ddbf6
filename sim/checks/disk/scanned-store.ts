// The entries of a whole store file, read as recovery reads them; for checkers and tests.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../../src/core/base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  type LogPoint,
} from "../../../src/core/entries/entry.ts";
import {
  decodeSegmentHeader,
  type SegmentHeader,
} from "../../../src/core/log/format/segment-header.ts";
import {
  type ScanOptions,
  StoreScan,
  type StoreVerdict,
} from "../../../src/core/log/recovery/store-scan.ts";

export interface ScannedEntry {
  readonly entry: Entry;
  readonly position: Position;
}

/** The content of one store file. */
export interface ScannedStore {
  readonly header: SegmentHeader;
  readonly entries: readonly ScannedEntry[];
  /** The log position after the last valid entry. */
  readonly point: LogPoint;
  readonly end: Position;
  readonly hardSequence: number;
  readonly lastMarkerPosition: Position | null;
  /** Entries up to here were durable, according to markers after the valid end; 0 without any. */
  readonly provenIndex: LogIndex;
  readonly verdict: StoreVerdict;
}

/**
 * Scans a whole store file as recovery does, but without other files; for checkers and tools. Null
 * if the header cannot be read: then no entry of it was ever acknowledged, unless the file is
 * damaged. The entries' frames are views of `bytes`.
 */
export function scanStore(
  bytes: FrozenBytes,
  truncateFrom: LogIndex | null = null,
  mayBeCorrupt?: ScanOptions["mayBeCorrupt"],
): ScannedStore | null {
  const decoded = decodeSegmentHeader(bytes);
  if (decoded.kind !== "header") return null;
  const { header } = decoded;
  const entries: ScannedEntry[] = [];
  const visit = (head: EntryHead, position: Position) => {
    const end = position + FRAME_HEADER_BYTES + head.bodyLength;
    const entry = { ...head, frame: freeze(bytes.subarray(position, end)) };
    entries.push({ entry, position });
  };
  const lacks = mayBeCorrupt === undefined ? {} : { mayBeCorrupt };
  const scan = new StoreScan({ header, truncateFrom, visit, ...lacks });
  for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
    const end = Math.min(bytes.length, wanted.position + wanted.length);
    scan.take(bytes.subarray(wanted.position, end) as FrozenBytes);
  }
  const { point, end, hardSequence, lastMarkerPosition, provenIndex, verdict } = scan;
  return { header, entries, point, end, hardSequence, lastMarkerPosition, provenIndex, verdict };
}
