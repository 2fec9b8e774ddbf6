// Reads the tables and frames of archive files, verifies them, and remembers the damage it finds.
// Bytes count as damaged only if two reads fail, because a disk may misread now and then. These
// flows take no lock and write nothing, so a caller may abandon them.

import { assertOnlyLive } from "../../base/assert.ts";
import type { FileRange } from "../../base/disk.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import type { Fault } from "../../base/faults.ts";
import type { LogIndex, PartitionId, Position } from "../../base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  type PartitionSpan,
  spanOf,
} from "../../entries/entry.ts";
import { attempt, DiskError, diskFault, type Flow, type Operation } from "../flow.ts";
import { archiveFile, tableFile } from "../format/file-names.ts";
import { decodeFrame, decodeHead, FRAME_LIMITS, isBodyWhole } from "../format/frame.ts";
import { type Pace, UNPACED, workOfFrame } from "../pace.ts";
import { OpenPacks } from "../packs/open-packs.ts";
import type { Unpacked } from "../packs/pack.ts";
import { PackedRows, type Stored } from "../packs/packed-rows.ts";
import type { LogOptions } from "../protocol.ts";
import { BlockCache, type BlockFile, Cache } from "../reads/caches.ts";
import {
  FileTable,
  findById,
  itemsOf,
  type Part,
  type Searched,
  type SlotLayout,
  search,
  type Table,
} from "../reads/tables.ts";
import { SCAN_CHUNK_BYTES } from "../recovery/store-scan.ts";
import { CORRUPT_ENTRIES_MAX } from "../repair/corrupt-entries.ts";
import { type ArchiveFile, storedBytesOf } from "./manifest.ts";
import { type FoundFrame, framesIn, type PackKey, scanFrames } from "./runs.ts";
import type { IndexRange } from "./summary.ts";
import {
  BLOCK_SLOTS,
  blockBytesOf,
  CLOCKS,
  EXTENT_SLOTS,
  type Extent,
  isBlockOf,
  PACKED_EXTENT_SLOTS,
  PACKED_ROW_SLOTS,
  ROW_SLOTS,
  type Row,
  RUN_SLOTS,
  type Run,
  tableBytesOf,
} from "./table.ts";

const EXTENT_TABLES_MAX = 64;

/** A read has failed. Unlike a failed write, it does not stop the log. */
export class Unreadable extends DiskError {}

/** The file has left the archive during the read, so nothing is damaged. */
export class Dropped extends Unreadable {}

/** The result of `flow`; null if it could not read something. */
export function* ifReadable<Result>(flow: Flow<Result>): Flow<Result | null> {
  try {
    return yield* flow;
  } catch (thrown) {
    if (thrown instanceof Unreadable) return null;
    throw thrown;
  }
}

/** No bytes if the file is missing or the disk cannot read them. */
export function* readOrNone(
  file: string,
  position: number,
  length: number,
  more?: readonly FileRange[],
): Flow<FrozenBytes> {
  const operation: Operation = {
    kind: "read-at",
    file,
    position: position as Position,
    length,
    ...(more && { more }),
  };
  const result = yield* attempt(operation);
  if (result.kind === "failed" && result.code === "EOTHER")
    throw new Unreadable(diskFault(operation, result));
  return result.kind === "read" ? result.bytes : EMPTY_BYTES;
}

export interface ArchiveDamage {
  readonly file: ArchiveFile;
  readonly position: Position;
  /** The header of a frame of which only the body is corrupt; null if the file must be replaced. */
  readonly head: EntryHead | null;
}

/** What one damage costs. */
export interface ArchiveLoss {
  readonly file: string;
  readonly position: Position;
  readonly range: IndexRange;
  /** Empty for an entry without records, and for a file whose table was not read. */
  readonly spans: readonly PartitionSpan[];
  /** The spans are those of the whole file, and some of their records may be intact. */
  readonly isWholeFile: boolean;
}

interface ReadRun {
  readonly id: number;
  readonly position: Position;
  readonly frames: readonly FoundFrame[];
}

/** Entries in log order. The read has looked at all entries up to `through`. */
export interface KeptEntries {
  readonly entries: readonly Entry[];
  readonly through: LogIndex;
}

export class FileReader {
  /** The slots in a block of a table. */
  readonly blockSlots: number;
  readonly packs: OpenPacks;
  readonly #options: LogOptions;
  readonly #isListed: (id: number) => boolean;
  readonly #damaged: () => void;
  readonly #blocks: BlockCache;
  /** Each remembers the block of its last search. */
  readonly #extents: Cache<ArchiveFile, FileTable<Extent>>;
  /** Tables that were rebuilt or found no room, by id, until they are written. */
  readonly unsaved = new Map<number, Uint8Array>();
  #damage: readonly ArchiveDamage[] = [];
  /** What the files hold that must be replaced. */
  readonly #contents = new WeakMap<ArchiveFile, readonly PartitionSpan[]>();
  /** A run of which the last read took only a part. */
  #begun: ReadRun | null = null;

  constructor(options: LogOptions, isListed: (id: number) => boolean, damaged: () => void) {
    this.blockSlots = options.sizes?.tableBlockSlots ?? BLOCK_SLOTS;
    this.packs = new OpenPacks(options);
    this.#options = options;
    this.#isListed = isListed;
    this.#damaged = damaged;
    this.#blocks = new BlockCache(options.sizes?.blocksMax);
    this.#extents = new Cache(options.sizes?.blocksMax ?? EXTENT_TABLES_MAX);
  }

  /** Oldest finding first. */
  get damage(): readonly ArchiveDamage[] {
    return this.#damage;
  }

  get losses(): readonly ArchiveLoss[] {
    return this.#damage.map((damage) => {
      const { file, position, head } = damage;
      const spans = head === null ? (this.#contents.get(file) ?? []) : [spanOf(head) ?? []].flat();
      const place = { file: archiveFile(file.id), position, range: rangeOf(damage) };
      return { ...place, spans, isWholeFile: head === null };
    });
  }

  /** Reads which records a damaged file holds, unless peers will replace it without an operator. */
  *readContents(file: ArchiveFile): Flow<void> {
    if (this.#contents.has(file) || this.#options.mayRepairOnline?.()) return;
    this.#contents.set(file, []);
    const spans = ((yield* ifReadable(this.extents(file))) ?? [])
      .filter(({ id }) => id < CLOCKS)
      .map(({ id, offset, endOffset }) => ({ id, offset, count: endOffset - offset }));
    this.#contents.set(file, spans);
  }

  forgetDamage(isGone: (damage: ArchiveDamage) => boolean): void {
    this.#damage = this.#damage.filter((damage) => !isGone(damage));
    this.#begun = null;
  }

  /** Records damage, and returns the error for the reader. */
  noteDamage(file: ArchiveFile, position: number, head: EntryHead | null): Unreadable {
    const known = this.#damage.filter((damage) => damage.file.id === file.id);
    const isKnown = known.some((each) => each.head === null || each.head.index === head?.index);
    if (!isKnown && this.#isListed(file.id)) {
      const isWhole = head === null || known.length >= CORRUPT_ENTRIES_MAX;
      if (isWhole) this.forgetDamage((damage) => damage.file.id === file.id);
      this.#damage = [
        ...this.#damage,
        { file, position: position as Position, head: isWhole ? null : head },
      ];
      this.#damaged();
    }
    const what =
      head === null
        ? "the file is missing, cut short or corrupt"
        : `the body of entry ${head.index} does not match its checksum`;
    const fault: Fault = this.#options.mayRepairOnline?.()
      ? { code: "not-serving", state: "mending" }
      : { code: "damaged", file: archiveFile(file.id), position, what };
    return this.#isListed(file.id) ? new Unreadable(fault) : new Dropped(fault);
  }

  // ---- tables ----

  extents(file: ArchiveFile): Flow<readonly Extent[]> {
    return itemsOf(this.#extentsOf(file));
  }

  #extentsOf(file: ArchiveFile): FileTable<Extent> {
    const layout = file.packedBytes === undefined ? EXTENT_SLOTS : PACKED_EXTENT_SLOTS;
    return this.#table(file, layout, 0, file.extents);
  }

  /** Null if the file has nothing of the partition. */
  *partOf(file: ArchiveFile, id: PartitionId): Flow<Part<Row> | null> {
    let extents = this.#extents.get(file);
    if (extents === undefined) {
      extents = this.#extentsOf(file);
      this.#extents.set(file, extents);
    }
    const extent = yield* findById(extents, id);
    return extent && { extent, rows: this.rows(file, extent) };
  }

  /** One row for each frame. */
  rows(file: ArchiveFile, extent: Extent): Table<Row> {
    if (extent.storedBytes === extent.bytes) return this.slots(file, extent);
    const slots = this.#table(file, PACKED_ROW_SLOTS, file.extents + extent.firstRow, extent.slots);
    return new PackedRows(slots, extent.rows, (pack) => this.readPack(file, pack));
  }

  /** One row for each pack, and for each frame outside the packs. */
  slots(file: ArchiveFile, extent: Extent): FileTable<Row> {
    const layout: SlotLayout<Row> = file.packedBytes === undefined ? ROW_SLOTS : PACKED_ROW_SLOTS;
    return this.#table(file, layout, file.extents + extent.firstRow, extent.slots);
  }

  /** The first row of an extent for which `holds` is true. It must stay true after that. */
  firstRow(file: ArchiveFile, extent: Extent, holds: (row: Row) => boolean): Flow<Searched<Row>> {
    return search(this.rows(file, extent), holds);
  }

  runs(file: ArchiveFile): Flow<readonly Run[]> {
    return itemsOf(this.#table(file, RUN_SLOTS, file.extents + file.rows, file.runs));
  }

  /** The first run with entries after `index`. */
  *runAfter(file: ArchiveFile, index: LogIndex): Flow<Run | null> {
    const runs = this.#table(file, RUN_SLOTS, file.extents + file.rows, file.runs);
    return (yield* search(runs, (run) => run.lastIndex > index)).found;
  }

  #table<Item>(
    file: ArchiveFile,
    layout: SlotLayout<Item>,
    first: number,
    count: number,
  ): FileTable<Item> {
    const { blockSlots } = this;
    const sized = layout.blockSlots === blockSlots ? layout : { ...layout, blockSlots };
    return new FileTable(sized, first, count, (number, ahead) =>
      this.#blockOf(file, number, ahead),
    );
  }

  *#blockOf(file: ArchiveFile, number: number, ahead: number): Flow<DataView> {
    const key = blockKey(file, number);
    if (ahead > 0 && this.#blocks.get(key) === undefined && !this.unsaved.has(file.id))
      yield* this.#blocks.readAhead(blocksOf(file, this.blockSlots), number, ahead);
    return this.#blocks.get(key) ?? this.#blocks.add(key, yield* this.readBlock(file, number));
  }

  /** Reads a block of a table, bypassing the cache. A wrong table is rebuilt. */
  *readBlock(file: ArchiveFile, number: number): Flow<Uint8Array> {
    const blockBytes = blockBytesOf(this.blockSlots);
    const position = number * blockBytes;
    const length = Math.min(blockBytes, tableBytesOf(file, this.blockSlots) - position);
    for (let looks = 0; looks < 2 && !this.unsaved.has(file.id); looks++) {
      const block = yield* readOrNone(tableFile(file.id), position, length);
      if (isBlockOf(block, file, number, this.blockSlots)) return block;
    }
    const table = this.unsaved.get(file.id) ?? (yield* this.#rebuild(file));
    return table.slice(position, position + length);
  }

  *#rebuild(file: ArchiveFile): Flow<Uint8Array> {
    const chunkBytes = this.#options.sizes?.scanChunkBytes ?? SCAN_CHUNK_BYTES;
    const read = (position: number, length = chunkBytes) =>
      readOrNone(archiveFile(file.id), position, length);
    const scanned = { bytes: storedBytesOf(file), runBytes: file.runBytes, key: this.#keyOf(file) };
    for (let looks = 0; looks < 2; looks++) {
      const table = yield* scanFrames(read, scanned);
      if (table === null) continue;
      const { digest, rows, runs } = table.facts;
      if (digest !== file.digest || rows !== file.rows || runs !== file.runs) continue;
      const bytes = yield* table.encode(file, this.blockSlots, UNPACED);
      if (this.#isListed(file.id)) this.unsaved.set(file.id, bytes);
      return bytes;
    }
    throw this.noteDamage(file, 0, null);
  }

  // ---- packs ----

  #keyOf({ id, packedBytes }: ArchiveFile): PackKey | null {
    return packedBytes === undefined ? null : { fileId: id, codecs: this.packs.codecs };
  }

  *readPack(file: ArchiveFile, stored: Stored): Flow<Unpacked> {
    const { position, length } = stored.slot;
    let unpacked = this.packs.cached(file, stored);
    for (let looks = 0; unpacked === null; looks++) {
      if (looks === 2) throw yield* this.damagedFile(file, position);
      const bytes = yield* readOrNone(archiveFile(file.id), position, length);
      unpacked = this.packs.open(file, stored, bytes, 0);
    }
    return unpacked;
  }

  /** Records damage in a header or a pack, for which a peer must send the whole file. */
  *damagedFile(file: ArchiveFile, position: Position): Flow<Unreadable> {
    yield* this.readContents(file);
    return this.noteDamage(file, position, null);
  }

  // ---- frames ----

  /** The wanted entries of a run, as far as they are intact and fit. Throws if none is intact. */
  *readRun(
    file: ArchiveFile,
    run: Run,
    isWanted: (head: EntryHead) => boolean,
    bytesMax: number,
    pace: Pace = UNPACED,
  ): Flow<KeptEntries> {
    const read = yield* this.#framesOf(file, run, pace);
    const entries: Entry[] = [];
    let bytes = 0;
    for (const { head, bytes: source, view, at, position } of read.frames) {
      if (!isWanted(head)) continue;
      const decoded = decodeFrame(source, at, FRAME_LIMITS, view);
      const length = FRAME_HEADER_BYTES + head.bodyLength;
      bytes += length;
      if (entries.length > 0 && (bytes > bytesMax || decoded.kind !== "entry")) {
        this.#begun = decoded.kind === "entry" ? read : null;
        return { entries, through: (head.index - 1) as LogIndex };
      }
      const entry =
        decoded.kind === "entry"
          ? decoded.entry
          : yield* this.readAgain(file, { index: head.index, position, length });
      // Only the body says which topic a control entry changes.
      if (entry.control === undefined || isWanted(entry)) entries.push(entry);
      if (pace.spend(workOfFrame(head))) yield* pace.rest();
    }
    return { entries, through: run.lastIndex };
  }

  /** Records all corrupt frames of a run; true if there are none. */
  *verifyRun(file: ArchiveFile, run: Run, pace: Pace): Flow<boolean> {
    this.#begun = null;
    const { frames } = yield* this.#framesOf(file, run, pace);
    let isIntact = true;
    for (const { head, bytes, view, at, position } of frames) {
      if (pace.spend(workOfFrame(head))) yield* pace.rest();
      if (isBodyWhole(bytes, at, head, view)) continue;
      const place = { index: head.index, position, length: FRAME_HEADER_BYTES + head.bodyLength };
      if ((yield* ifReadable(this.readAgain(file, place))) === null) isIntact = false;
    }
    return isIntact;
  }

  *#framesOf(file: ArchiveFile, run: Run, pace: Pace): Flow<ReadRun> {
    const [{ id }, { position }] = [file, run];
    if (this.#begun?.id === id && this.#begun.position === position) return this.#begun;
    for (let looks = 0; looks < 2; looks++) {
      const bytes = yield* readOrNone(archiveFile(id), position, run.length);
      const frames = yield* framesIn(bytes, run, this.#keyOf(file), pace);
      if (frames !== null) return { id, position, frames };
    }
    throw yield* this.damagedFile(file, position);
  }

  /** The second read of a frame that was not intact. */
  *readAgain(
    file: ArchiveFile,
    { index, position, length }: Pick<Row, "index" | "position" | "length">,
  ): Flow<Entry> {
    const bytes = yield* readOrNone(archiveFile(file.id), position, length);
    const decoded = decodeFrame(bytes, 0, FRAME_LIMITS);
    if (decoded.kind === "entry" && isEntryAt(decoded.entry, index, length)) return decoded.entry;
    const header = decodeHead(bytes, 0, FRAME_LIMITS);
    const isBodyOnly = header.kind === "head" && isEntryAt(header.head, index, bytes.length);
    if (!isBodyOnly) yield* this.readContents(file);
    throw this.noteDamage(file, position, isBodyOnly ? header.head : null);
  }

  checkBounds(): void {
    assertOnlyLive("unsaved tables", this.unsaved.keys(), this.#isListed);
    assertOnlyLive(
      "damaged files",
      this.#damage.map(({ file }) => file.id),
      this.#isListed,
    );
  }
}

export function rangeOf({ file, head }: ArchiveDamage): IndexRange {
  if (head === null) return { after: file.after, last: file.last.index };
  return { after: (head.index - 1) as LogIndex, last: head.index };
}

function blockKey({ id }: ArchiveFile, number: number): string {
  return `${id} ${number}`;
}

function blocksOf(file: ArchiveFile, blockSlots: number): BlockFile {
  return {
    blockBytes: blockBytesOf(blockSlots),
    keyOf: (number) => blockKey(file, number),
    read: (position, length) =>
      readOrNone(
        tableFile(file.id),
        position,
        Math.min(length, tableBytesOf(file, blockSlots) - position),
      ),
    isIntact: (block, number) => isBlockOf(block, file, number, blockSlots),
  };
}

/** A write that the disk put in the wrong place leaves intact frames of other entries. */
export function isEntryAt(head: EntryHead, index: LogIndex, length: number): boolean {
  return (
    head.index === index &&
    head.kind !== "marker" &&
    FRAME_HEADER_BYTES + head.bodyLength === length
  );
}
