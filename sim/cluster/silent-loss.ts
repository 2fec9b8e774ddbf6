// The limit of the fault model: a disk that loses its last confirmed writes looks exactly like one
// that lost power during them. A node must notice all other damage, because a later write shows that
// the damaged one was complete.
//
//   writes to the log:   [ 1 2 ] [ 3 ] [ 4 5 ] [ 6 ]
//   damaged:                       x      x      x      3 must be noticed only if a later write is
//                                                       intact; here the log may seem to end at 2
//
// This file compares what was written with what can be read. It does not know how a node recovers.

import { equalBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { HARD_STATE_FILE, MANIFEST_FILE } from "../../src/core/log/format/file-names.ts";
import { decodeFrame, FRAME_LIMITS, paddedLength } from "../../src/core/log/format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../../src/core/log/format/segment-header.ts";
import { scanStore } from "../checks/disk/scanned-store.ts";
import type { DiskImage } from "../world/disk-view.ts";
import { hardStateIn, storesIn } from "./node-files.ts";

/** Confirmed data that a node may lack without knowing it. */
export interface SilentLoss {
  /** The hard state is an older one, or the directory looks new. */
  readonly hasVote: boolean;
  /** The first entry that may be gone, and the last one; null if the log's end is intact. */
  readonly entries: { readonly from: LogIndex; readonly last: Entry } | null;
  /** Where the damage begins, in each file that it concerns. */
  readonly positions: ReadonlyMap<string, number>;
}

/** What a node may not notice if it starts on `read` instead of `written`; null if nothing. */
export function findSilentLoss(read: DiskImage, written: DiskImage): SilentLoss | null {
  const positions = new Map<string, number>();
  const isOlder = (hardStateIn(read)?.sequence ?? Infinity) < (hardStateIn(written)?.sequence ?? 0);
  const hasVote = isOlder || (written.has(MANIFEST_FILE) && !read.has(MANIFEST_FILE));
  if (hasVote) positions.set(HARD_STATE_FILE, 0);

  let from: LogIndex | null = null;
  let last: Entry | undefined;
  for (const write of latestWritesFirst(read, written)) {
    if (write.isIntact) break;
    last ??= write.entries.at(-1);
    from = write.entries[0]?.index ?? from;
    positions.set(write.file, write.position);
  }
  const entries = from === null || last === undefined ? null : { from, last };
  return hasVote || entries !== null ? { hasVote, entries, positions } : null;
}

export function describeSilentLoss({ hasVote, entries }: SilentLoss): string {
  const lost = entries === null ? [] : [`its entries ${entries.from} to ${entries.last.index}`];
  return [...(hasVote ? ["its hard state"] : []), ...lost].join(" and ");
}

/** The header of a store, or entries that were written and synced together. */
interface Write {
  readonly file: string;
  readonly position: number;
  readonly entries: Entry[];
  isIntact: boolean;
}

function* latestWritesFirst(read: DiskImage, written: DiskImage): Generator<Write> {
  for (const [file, right] of storesIn(written).toReversed()) {
    const store = scanStore(freeze(right));
    if (store === null) continue;
    const found = read.get(file) ?? new Uint8Array(0);
    const begin = (position: number, end: number): Write => {
      const isIntact = equalBytes(found.subarray(position, end), right.subarray(position, end));
      return { file, position, entries: [], isIntact };
    };
    const writes = [begin(0, SEGMENT_HEADER_BYTES)];
    let end = SEGMENT_HEADER_BYTES;
    for (const { entry, position } of store.entries) {
      // The gap holds the marker with which each write begins.
      if (position > end) writes.push(begin(end, position));
      const write = writes.at(-1) as Write;
      write.entries.push(entry);
      write.isIntact &&= isAt(found, position, entry);
      end = position + paddedLength(entry.frame.length);
    }
    yield* writes.toReversed();
  }
}

/** A forged entry counts: it is wrong, but not lost. */
function isAt(bytes: Uint8Array, position: number, { index, term }: Entry): boolean {
  if (position >= bytes.length) return false;
  const found = decodeFrame(bytes, position, FRAME_LIMITS);
  return found.kind === "entry" && found.entry.index === index && found.entry.term === term;
}
