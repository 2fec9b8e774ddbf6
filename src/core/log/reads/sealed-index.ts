// Finds entries of sealed segments whose index is no longer in memory: reads the index file in
// blocks, with a small cache. The file may be wrong, so the caller checks what is in the store, and
// has the index rebuilt if that is another entry.

import { getU64 } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import { DiskError, type Flow, Mutex, perform, readAt } from "../flow.ts";
import { paddedLength } from "../format/frame.ts";
import { INDEX_SLOT_BYTES, IndexTable } from "../format/index-file.ts";
import { SEGMENT_HEADER_BYTES } from "../format/segment-header.ts";
import type { Identity } from "../protocol.ts";
import { StoreScan } from "../recovery/store-scan.ts";
import type { CorruptEntries } from "../repair/corrupt-entries.ts";
import type { Segment } from "../segment.ts";
import { readSealedHeader } from "../segment-files.ts";
import { TopicTable } from "../topic-table.ts";
import { BlockCache, Cache } from "./caches.ts";
import { bisect, FileTable, itemAt, type SlotLayout, search } from "./tables.ts";

/** The number of slots in a block, which has just under 4 KiB. */
const BLOCK_SLOTS = 340;
/** Positions that are known without a lookup, because a read ended there. */
const HINTS_MAX = 64;

interface Slot {
  readonly relativeOffset: number;
  readonly position: Position;
}

/**
 * From this average size of entries on, it is worth looking up where the last entry that fits ends.
 */
const LARGE_ENTRY_BYTES = 16 * 1024;

/** The store has something else where an index file says that an entry is. */
export class IndexMismatch {
  readonly segment: Segment;
  readonly position: Position;
  readonly what: string;

  constructor(segment: Segment, position: Position, what: string) {
    this.segment = segment;
    this.position = position;
    this.what = what;
  }
}

export class SealedIndexes {
  readonly #sizes: LogSizes;
  readonly #layout: SlotLayout<Slot>;
  readonly #blocks: BlockCache;
  readonly #hints: Cache<LogIndex, Position>;
  /** Rebuilt indexes for which the disk had no room. They are read instead of their files. */
  readonly #unwritten = new WeakMap<Segment, Uint8Array>();
  readonly #mutex = new Mutex();
  readonly #identity: Identity;
  readonly #corruptEntries: CorruptEntries;
  readonly #failed: (error: DiskError) => void;
  #rebuilt = 0;
  /** The generation that began with the last rebuild of each segment. */
  readonly #rebuiltIn = new WeakMap<Segment, number>();
  #lastRebuilt: LogIndex | null = null;
  /** How often segments have changed. */
  #changes = 0;

  /** `failed` is called if the disk fails to write the index, unless it is only full. */
  constructor(
    identity: Identity,
    corruptEntries: CorruptEntries,
    failed: (error: DiskError) => void,
    sizes: LogSizes = {},
  ) {
    this.#sizes = sizes;
    const blockSlots = sizes.blockSlots ?? BLOCK_SLOTS;
    this.#layout = { headerBytes: 0, slotBytes: INDEX_SLOT_BYTES, blockSlots, decode: slotAt };
    this.#hints = new Cache(sizes.hintsMax ?? HINTS_MAX);
    this.#blocks = new BlockCache(sizes.blocksMax);
    this.#identity = identity;
    this.#corruptEntries = corruptEntries;
    this.#failed = failed;
  }

  /** Segments were removed or added: forgets everything that was read of them. */
  forget(): void {
    this.#changes++;
    this.#blocks.clear();
    this.#hints.clear();
  }

  /** The next read will probably begin with `index`, which is at `position`. */
  hint(index: LogIndex, position: Position): void {
    this.#hints.set(index, position);
  }

  /**
   * Checks the store of a segment that was opened without reading it. Every reader of a sealed
   * store calls this first.
   */
  *checkStore(segment: Segment): Flow<void> {
    if (!segment.isUnread) return;
    const header = yield* readSealedHeader(segment, this.#identity);
    if (typeof header === "string") throw new IndexMismatch(segment, 0 as Position, header);
  }

  /**
   * The position of an entry according to the index file, after a check that the store is the
   * sealed one.
   */
  *positionOf(segment: Segment, index: LogIndex): Flow<Position> {
    yield* this.checkStore(segment);
    const known = this.#hints.get(index);
    if (known !== undefined) return known;
    return (yield* itemAt(this.#tableOf(segment), index - segment.baseIndex)).position;
  }

  /**
   * Where to end a read of at most `bytes` bytes so that it ends with a whole entry, as far as one
   * block of the index shows. The read begins with entry `index` at `position`, which always fits.
   * Null if the segment's entries are small: then reading a part of one in vain costs less.
   */
  *endWithin(
    segment: Segment,
    index: LogIndex,
    position: Position,
    bytes: number,
  ): Flow<Position | null> {
    const { baseIndex, count, end } = segment;
    const next = index - baseIndex + 1;
    if (end < count * (this.#sizes.largeEntryBytes ?? LARGE_ENTRY_BYTES)) return null;
    if (next >= count || end <= position + bytes) return end;
    const page = yield* this.#tableOf(segment).pageOf(next);
    const isTooFar = (nth: number) => page.at(nth).position > position + bytes;
    const found = page.at(bisect(next + 1, page.first + page.count, isTooFar) - 1).position;
    return found > position && found < end ? found : null;
  }

  /**
   * The last of the first `end` entries that begins at or before the offset; the first one if none
   * does. `span` is the number of records in the segment. It gives the search a first guess, which
   * is right if the entries are of even size.
   */
  *lastAtOrBefore(
    segment: Segment,
    relativeOffset: number,
    end: number,
    span: number,
  ): Flow<LogIndex> {
    const table = this.#tableOf(segment, Math.min(end, segment.count));
    const guess = Math.floor((relativeOffset * segment.count) / (span + 1));
    const { nth } = yield* search(table, (slot) => slot.relativeOffset > relativeOffset, guess);
    return (segment.baseIndex + Math.max(0, nth - 1)) as LogIndex;
  }

  #tableOf(segment: Segment, count = segment.count): FileTable<Slot> {
    return new FileTable(this.#layout, 0, count, (number) => this.#block(segment, number));
  }

  *#block(segment: Segment, number: number): Flow<DataView> {
    const key = `${segment.indexName} ${number}`;
    const known = this.#blocks.get(key);
    if (known !== undefined) return known;
    const firstSlot = number * this.#layout.blockSlots;
    const slots = Math.min(this.#layout.blockSlots, segment.count - firstSlot);
    const length = slots * INDEX_SLOT_BYTES;
    const position = firstSlot * INDEX_SLOT_BYTES;
    const block =
      this.#unwritten.get(segment)?.slice(position, position + length) ??
      (yield* readAt(segment.indexName, position, length));
    if (block.length < length) {
      throw new IndexMismatch(segment, SEGMENT_HEADER_BYTES as Position, "the index is short");
    }
    return this.#blocks.add(key, block);
  }

  /**
   * The number of rebuilds so far. A caller that has found a mismatch passes the number from before
   * its read, so that an index that was rebuilt meanwhile is not rebuilt again.
   */
  get generation(): number {
    return this.#rebuilt;
  }

  /** The first entry of the segment whose index was rebuilt last; null if none was. */
  get lastRebuilt(): LogIndex | null {
    return this.#lastRebuilt;
  }

  /**
   * Writes the index file again from the store, and finds the segment's topic records again. Throws
   * a DiskError if the store is damaged, too. `isInLog` says whether the log still has the segment:
   * a trim removes segments one by one, some time after it has moved the start.
   */
  *rebuild(segment: Segment, generation: number, isInLog: () => boolean): Flow<void> {
    yield* this.#mutex.lock();
    try {
      if ((this.#rebuiltIn.get(segment) ?? 0) > generation) return;
      const changes = this.#changes;
      const topics = new TopicTable();
      const { table, end } = yield* scanStore(
        segment,
        this.#identity,
        this.#corruptEntries,
        topics,
      );
      // The segment may be gone, and its index file with it. The caller finds its entry again.
      if (changes !== this.#changes || !isInLog()) return;
      // If the disk lost the rename of a compacted copy, its seal stands beside the longer store.
      if (end > segment.end) {
        segment.end = end;
        segment.storeFileBytes = Math.max(segment.storeFileBytes, end);
      }
      const file = segment.indexName;
      const slots = table.used.slice();
      try {
        yield* perform(
          { kind: "write-at", file, position: 0 as Position, parts: [slots] },
          { kind: "sync", file },
        );
        this.#unwritten.delete(segment);
      } catch (thrown) {
        if (!(thrown instanceof DiskError)) throw thrown;
        if (!thrown.isFull) {
          this.#failed(thrown);
          throw thrown;
        }
        // The disk is full, so the rebuilt index stays in memory. After a restart, a read finds the
        // file wrong again and rebuilds it.
        this.#unwritten.set(segment, slots);
      }
      if (segment.hasTopics) segment.topics = topics;
      this.#lastRebuilt = segment.baseIndex;
      this.#rebuiltIn.set(segment, ++this.#rebuilt);
      this.forget();
    } finally {
      this.#mutex.unlock();
    }
  }
}

function slotAt(view: DataView, at: number): Slot {
  return { relativeOffset: view.getUint32(at), position: getU64(view, at + 4) as Position };
}

/**
 * The index according to the store, which must contain every entry of the segment, and where the
 * last one ends. Adds those with records of topics to `topics`.
 */
function* scanStore(
  segment: Segment,
  identity: Identity,
  corruptEntries: CorruptEntries,
  topics: TopicTable,
): Flow<{ readonly table: IndexTable; readonly end: Position }> {
  const file = segment.store;
  const header = yield* readSealedHeader(segment, identity);
  if (typeof header === "string") throw damagedAt(file, 0, header);
  const table = new IndexTable();
  let end = SEGMENT_HEADER_BYTES as Position;
  const scan = new StoreScan({
    header,
    truncateFrom: (segment.lastIndex + 1) as LogIndex,
    mayBeCorrupt: ({ index }) => corruptEntries.at(index) !== null,
    visit: (entry, position) => {
      table.append(entry.offset - segment.baseOffset, position);
      end = (position + paddedLength(FRAME_HEADER_BYTES + entry.bodyLength)) as Position;
      if (entry.partition !== undefined) topics.append(entry.partition, entry, position);
    },
  });
  for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
    scan.take(yield* readAt(file, wanted.position, wanted.length));
  }
  if (table.count >= segment.count) return { table, end };
  const what = `entry ${segment.baseIndex + table.count} cannot be read`;
  throw damagedAt(file, scan.end, what);
}

function damagedAt(file: string, position: number, what: string): DiskError {
  return new DiskError({ code: "damaged", file, position, what });
}
