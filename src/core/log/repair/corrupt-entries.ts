// Corrupt entries: their headers are intact and in place, but the disk returns wrong bytes for
// their bodies. The log still knows index, term and position of such an entry, so it counts for
// votes and acknowledgements, but it cannot be read. It is restored with exactly the bytes that the
// header's checksum covers, written to the same place, synced and read back. The header is not
// written, so a crash at any point leaves a corrupt entry or an intact one.
//
// The host makes sure that the frame it gives is committed. segment-recovery.ts decides with which
// corrupt entries a log can be opened.

import { assert, assertAtMost } from "../../base/assert.ts";
import { equalBytes, type FrozenBytes } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import { type Entry, type EntryHead, FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import { isFull } from "../disk-space.ts";
import { DiskError, type Flow, perform, readAt } from "../flow.ts";
import { decodeFrame, FRAME_LIMITS } from "../format/frame.ts";
import type { Identity } from "../protocol.ts";
import { StoreScan } from "../recovery/store-scan.ts";
import type { Segment } from "../segment.ts";
import { readSealedHeader } from "../segment-files.ts";
import type { Segments } from "../segments.ts";

/** A log with more corrupt entries is cut at the next one: its disk is not reliable. */
export const CORRUPT_ENTRIES_MAX = 64;

export interface CorruptEntry {
  readonly head: EntryHead;
  readonly segment: Segment;
  readonly position: Position;
  /**
   * A peer's version of another length, which reads return until the segment is archived. That
   * waits for a checkpoint, and that waits until a user's state machine has read this entry.
   */
  substitute?: Entry;
}

export class CorruptEntries {
  /** Ascending. */
  #list: CorruptEntry[];
  readonly #searched = new Set<Segment>();

  constructor(list: readonly CorruptEntry[]) {
    this.#list = [];
    for (const entry of list) this.add(entry);
  }

  get list(): readonly CorruptEntry[] {
    return this.#list;
  }

  add(entry: CorruptEntry): void {
    const { index } = entry.head;
    assert(this.at(index) === null, "a corrupt entry is found once", index);
    const behind = this.#list.findIndex(({ head }) => head.index > index);
    this.#list.splice(behind < 0 ? this.#list.length : behind, 0, entry);
    entry.segment.corruptCount++;
  }

  at(index: LogIndex): CorruptEntry | null {
    return this.#list.find(({ head }) => head.index === index) ?? null;
  }

  /** Whether this segment is being searched for corrupt entries. */
  isBeingSearched(segment: Segment): boolean {
    return this.#searched.has(segment);
  }

  /**
   * Searches a sealed segment in which a read has found damage, and lists the entries whose bodies
   * do not match their checksums. There may be none, if the read met an entry that was being
   * restored. Returns false if anything but bodies is damaged, or if too many bodies are.
   */
  *search(segment: Segment, segments: Segments, identity: Identity): Flow<boolean> {
    this.#searched.add(segment);
    try {
      const found = yield* findCorrupt(segment, segment.lastIndex, identity);
      if (!segments.has(segment)) return true;
      for (const entry of found ?? []) if (this.at(entry.head.index) === null) this.add(entry);
      return found !== null && this.#list.length <= CORRUPT_ENTRIES_MAX;
    } catch (thrown) {
      if (thrown instanceof DiskError && !segments.has(segment)) return true;
      throw thrown;
    } finally {
      this.#searched.delete(segment);
    }
  }

  /**
   * Like `search`, for the entries up to `lastIndex` of a segment that may still be written or
   * truncated. What it finds counts only if a second scan agrees and the log has not changed.
   */
  *searchRecent(
    segment: Segment,
    lastIndex: LogIndex,
    identity: Identity,
    isUnchanged: () => boolean,
  ): Flow<boolean> {
    this.#searched.add(segment);
    try {
      const first = yield* findCorrupt(segment, lastIndex, identity);
      if (first?.length === 0 || !isUnchanged()) return true;
      const second = yield* findCorrupt(segment, lastIndex, identity);
      if (!isUnchanged()) return true;
      for (const entry of second ?? []) {
        const isConfirmed = first?.some(({ position }) => position === entry.position);
        if (isConfirmed && this.at(entry.head.index) === null) this.add(entry);
      }
      return (first ?? second) !== null && this.#list.length <= CORRUPT_ENTRIES_MAX;
    } finally {
      this.#searched.delete(segment);
    }
  }

  /** The first corrupt entry from `index` on; an index after all entries if there is none. */
  firstFrom(index: LogIndex): LogIndex {
    const found = this.#list.find(({ head }) => head.index >= index);
    return found?.head.index ?? (Number.MAX_SAFE_INTEGER as LogIndex);
  }

  /** Forgets entries that were removed from the log or restored. */
  forget(isGone: (index: LogIndex) => boolean): void {
    for (const { head, segment } of this.#list) if (isGone(head.index)) segment.corruptCount--;
    this.#list = this.#list.filter(({ head }) => !isGone(head.index));
  }

  checkBounds(): void {
    const indexes = new Set(this.#list.map(({ head }) => head.index));
    assertAtMost("corrupt entries", this.#list, indexes.size);
  }
}

/** The corrupt entries up to `lastIndex`; null if anything but bodies is damaged. */
function* findCorrupt(
  segment: Segment,
  lastIndex: LogIndex,
  identity: Identity,
): Flow<readonly CorruptEntry[] | null> {
  const { store } = segment;
  const header = yield* readSealedHeader(segment, identity);
  if (typeof header === "string") return null;
  const found: CorruptEntry[] = [];
  const scan = new StoreScan({
    header,
    truncateFrom: (lastIndex + 1) as LogIndex,
    mayBeCorrupt: () => found.length < CORRUPT_ENTRIES_MAX,
    visit: (head, position, isCorrupt) => {
      if (isCorrupt) found.push({ head, segment, position });
    },
  });
  for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
    scan.take(yield* readAt(store, wanted.position, wanted.length));
  }
  return scan.point.index === lastIndex ? found : null;
}

/** Whether these bytes are the original frame: intact, and with exactly the same header. */
export function isFrameOf(head: EntryHead, frame: FrozenBytes): boolean {
  const decoded = decodeFrame(frame, 0, FRAME_LIMITS);
  if (decoded.kind !== "entry" || decoded.length !== frame.length) return false;
  const { entry } = decoded;
  return FIELDS.every((field) => entry[field] === head[field]);
}

/**
 * Whether these bytes are an intact frame of the same entry, from which compaction has removed
 * other records.
 */
export function isVersionOf(head: EntryHead, frame: FrozenBytes): boolean {
  const decoded = decodeFrame(frame, 0, FRAME_LIMITS);
  if (decoded.kind !== "entry" || decoded.length !== frame.length) return false;
  const { entry } = decoded;
  if (entry.isCompacted !== true && head.isCompacted !== true) return false;
  const isSame = FIELDS.every((field) => entry[field] === head[field] || COMPACTED.has(field));
  return isSame && entry.partition?.id === head.partition?.id;
}

/** Keeps a frame that `isVersionOf` has accepted. */
export function keepSubstitute(corrupt: CorruptEntry, frame: FrozenBytes): void {
  const decoded = decodeFrame(frame, 0, FRAME_LIMITS);
  if (decoded.kind === "entry") corrupt.substitute = decoded.entry;
}

/** Compaction changes these fields. */
const COMPACTED: ReadonlySet<string> = new Set([
  "bodyLength",
  "rawLength",
  "isCompacted",
  "remainsCrc",
]);

/** All fields of a header. */
const FIELDS = [
  "kind",
  "codec",
  "critical",
  "index",
  "term",
  "prevTerm",
  "offset",
  "count",
  "timestamp",
  "bodyLength",
  "bodyCrc",
  "rawLength",
  "producerId",
  "epoch",
  "sequence",
  "isCompacted",
  "remainsCrc",
] as const satisfies readonly (keyof EntryHead)[];

/** Writes the body to its place; true if the disk then returns the whole frame. */
export function* restoreEntry(
  { segment, position }: CorruptEntry,
  frame: FrozenBytes,
): Flow<boolean> {
  const file = segment.store;
  const bodyAt = (position + FRAME_HEADER_BYTES) as Position;
  const parts = [frame.subarray(FRAME_HEADER_BYTES)];
  try {
    yield* perform({ kind: "write-at", file, position: bodyAt, parts }, { kind: "sync", file });
  } catch (thrown) {
    // The entry stays corrupt, so the node asks for it again.
    if (isFull(thrown)) return false;
    throw thrown;
  }
  return equalBytes(yield* readAt(file, position, frame.length), frame);
}
