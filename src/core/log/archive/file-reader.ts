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
  ownerOf,
  type PartitionSpan,
  spanOf,
} from "../../entries/entry.ts";
import { attempt, DiskError, diskFault, type Flow, type FlowOperation } from "../flow.ts";
import { archiveFile, tableFile } from "../format/file-names.ts";
import { decodeFrame, decodeHead, FRAME_LIMITS } from "../format/frame.ts";
import { type Pace, UNPACED, workOfFrame } from "../pace.ts";
import { OpenPacks } from "../packs/open-packs.ts";
import type { Unpacked } from "../packs/pack.ts";
import { PackedRows, type StoredSlot } from "../packs/packed-rows.ts";
import type { LogOptions } from "../protocol.ts";
import { BlockCache, type BlockFile, Cache } from "../reads/caches.ts";
import {
  FileTable,
  findById,
  itemAt,
  itemsOf,
  type PartitionPart,
  type Searched,
  type SlotLayout,
  search,
  type TablePages,
} from "../reads/tables.ts";
import { SCAN_CHUNK_BYTES } from "../recovery/store-scan.ts";
import type { ArchiveGap, Hole } from "./gaps.ts";
import { bodyHole, isEntryAt, isWhole, type RunContent, sift } from "./holes.ts";
import { type ArchiveFile, storedBytesOf } from "./manifest.ts";
import { areFramesOf, type FoundFrame, framesIn, type PackKey, scanFrames } from "./runs.ts";
import {
  type ArchivedExtent,
  type ArchivedRow,
  BLOCK_SLOTS,
  blockBytesOf,
  CLOCKS,
  EXTENT_SLOTS,
  isBlockOf,
  PACKED_EXTENT_SLOTS,
  PACKED_ROW_SLOTS,
  ROW_SLOTS,
  RUN_SLOTS,
  type Run,
  tableBytesOf,
} from "./table.ts";

const EXTENT_TABLES_MAX = 64;
/** The most holes that are tracked for one file. With more, the whole file is replaced. */
const HOLES_MAX = 64;

/** A read has failed. Unlike a failed write, it does not stop the log. */
export class Unreadable extends DiskError {}

/** The file has left the archive during the read, so nothing is damaged. */
export class FileDropped extends Unreadable {}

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
  const operation: FlowOperation = {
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
  /** Null if the damage is not confined to one pack or frame. The file must then be replaced. */
  readonly hole: Hole | null;
  /** True if nothing in the file can be located or trusted. Otherwise its intact frames can be copied. */
  readonly isLost: boolean;
}

/** What one damage costs. */
export interface ArchiveLoss {
  readonly file: string;
  readonly position: Position;
  readonly range: ArchiveGap;
  /** Empty for an entry without records, and for a file whose table was not read. */
  readonly spans: readonly PartitionSpan[];
  /** The spans are those of the whole file, and some of their records may be intact. */
  readonly isWholeFile: boolean;
}

interface ReadRun extends RunContent {
  readonly id: number;
  readonly position: Position;
  /** Whether `sift` has verified each frame with its body, because the run as a whole failed its check. */
  readonly isSifted: boolean;
}

export interface ExaminedRun extends RunContent {
  /** False if the run has holes, or is corrupt between its frames. */
  readonly isIntact: boolean;
}

/** The position of a pack or plain frame, and the index of one of its entries. */
type Place = Pick<ArchivedRow, "index" | "position">;

/** Selects the entries that `readRun` returns. */
export interface Wanted {
  readonly after: LogIndex;
  isWanted(head: EntryHead): boolean;
  /** Whether the reader needs the entries of this hole. If so, the read stops before it. */
  isNeeded(hole: Hole): boolean;
}

/** Entries in log order. The read has looked at all entries up to `through`. */
export interface KeptEntries {
  readonly entries: readonly Entry[];
  readonly through: LogIndex;
  /** The holes that the read has skipped. Set only for a read with `passesHoles`. */
  readonly holes?: readonly Hole[];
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
  readonly #extents: Cache<ArchiveFile, FileTable<ArchivedExtent>>;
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
    const whole = new Set(this.#damage.flatMap(({ file, hole }) => (hole ? [] : file.id)));
    return this.#damage.flatMap((damage) => {
      const { file, position, hole } = damage;
      if (hole !== null && whole.has(file.id)) return [];
      const spans = hole === null ? (this.#contents.get(file) ?? []) : recordsIn(hole);
      const place = { file: archiveFile(file.id), position, range: gapOf(damage) };
      return { ...place, spans, isWholeFile: hole === null };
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

  /** Records that a file is missing, or that its frames cannot be found. Returns the error for the reader. */
  noteLost(file: ArchiveFile, position: number): Unreadable {
    if (!this.#damageOf(file).some(({ isLost }) => isLost)) {
      this.forgetDamage((damage) => damage.file.id === file.id);
      this.#add({ file, position: position as Position, hole: null, isLost: true });
    }
    return this.#errorAt(file, position);
  }

  /** Records damage that cannot be repaired in place: the file is truncated, or corrupt between its frames. */
  noteUnsound(file: ArchiveFile, position: number): void {
    if (this.#damageOf(file).some(({ hole }) => hole === null)) return;
    this.#add({ file, position: position as Position, hole: null, isLost: false });
  }

  /**
   * Records new holes. Beyond HOLES_MAX the file is marked unsound, because fetching it whole is
   * faster. With `isForced`, known holes do not count towards that limit.
   */
  noteHoles(file: ArchiveFile, holes: readonly Hole[], isForced = false): void {
    const known = this.#damageOf(file);
    if (known.some(({ isLost }) => isLost)) return;
    const positions = new Set(known.map(({ hole }) => hole?.position));
    const added = holes.filter(({ position }) => !positions.has(position));
    const room = Math.max(0, HOLES_MAX - (isForced ? 0 : known.length));
    for (const hole of added.slice(0, room))
      this.#add({ file, position: hole.position, hole, isLost: false });
    if (added[room] !== undefined) this.noteUnsound(file, added[room].position);
  }

  #damageOf({ id }: ArchiveFile): readonly ArchiveDamage[] {
    return this.#damage.filter(({ file }) => file.id === id);
  }

  #add(damage: ArchiveDamage): void {
    if (!this.#isListed(damage.file.id)) return;
    this.#damage = [...this.#damage, damage];
    this.#damaged();
  }

  /** Records a hole, and returns the error for a reader that needs it. */
  #errorFor(file: ArchiveFile, hole: Hole): Unreadable {
    this.noteHoles(file, [hole]);
    return this.#errorAt(file, hole.position, hole.head);
  }

  #errorAt(file: ArchiveFile, position: number, head?: EntryHead): Unreadable {
    const what =
      head === undefined
        ? "the file is missing, cut short or corrupt"
        : `the body of entry ${head.index} does not match its checksum`;
    const fault: Fault = this.#options.mayRepairOnline?.()
      ? { code: "not-serving", state: "mending" }
      : { code: "damaged", file: archiveFile(file.id), position, what };
    return this.#isListed(file.id) ? new Unreadable(fault) : new FileDropped(fault);
  }

  // ---- tables ----

  extents(file: ArchiveFile): Flow<readonly ArchivedExtent[]> {
    return itemsOf(this.#extentsOf(file));
  }

  #extentsOf(file: ArchiveFile): FileTable<ArchivedExtent> {
    const layout = file.packedBytes === undefined ? EXTENT_SLOTS : PACKED_EXTENT_SLOTS;
    return this.#table(file, layout, 0, file.extents);
  }

  /** Null if the file has nothing of the partition. */
  *partOf(file: ArchiveFile, id: PartitionId): Flow<PartitionPart<ArchivedRow> | null> {
    let extents = this.#extents.get(file);
    if (extents === undefined) {
      extents = this.#extentsOf(file);
      this.#extents.set(file, extents);
    }
    const extent = yield* findById(extents, id);
    return extent && { extent, rows: this.rows(file, extent) };
  }

  /** One row for each frame. */
  rows(file: ArchiveFile, extent: ArchivedExtent): TablePages<ArchivedRow> {
    if (extent.storedBytes === extent.bytes) return this.slots(file, extent);
    const slots = this.#table(file, PACKED_ROW_SLOTS, file.extents + extent.firstRow, extent.slots);
    return new PackedRows(slots, extent.rows, (pack) => this.readPack(file, pack));
  }

  /** One row for each pack, and for each frame outside the packs. */
  slots(file: ArchiveFile, extent: ArchivedExtent): FileTable<ArchivedRow> {
    const layout: SlotLayout<ArchivedRow> =
      file.packedBytes === undefined ? ROW_SLOTS : PACKED_ROW_SLOTS;
    return this.#table(file, layout, file.extents + extent.firstRow, extent.slots);
  }

  /** The first row of an extent for which `holds` is true. It must stay true after that. */
  firstRow(
    file: ArchiveFile,
    extent: ArchivedExtent,
    holds: (row: ArchivedRow) => boolean,
  ): Flow<Searched<ArchivedRow>> {
    return search(this.rows(file, extent), holds);
  }

  runs(file: ArchiveFile): Flow<readonly Run[]> {
    return itemsOf(this.#runsOf(file));
  }

  #runsOf(file: ArchiveFile): FileTable<Run> {
    return this.#table(file, RUN_SLOTS, file.extents + file.rows, file.runs);
  }

  /** The first run with entries after `index`. */
  *runAfter(file: ArchiveFile, index: LogIndex): Flow<Run | null> {
    return (yield* search(this.#runsOf(file), (run) => run.lastIndex > index)).found;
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
    throw this.noteLost(file, 0);
  }

  // ---- packs ----

  #keyOf({ id, packedBytes }: ArchiveFile): PackKey | null {
    return packedBytes === undefined ? null : { fileId: id, codecs: this.packs.codecs };
  }

  *readPack(file: ArchiveFile, stored: StoredSlot): Flow<Unpacked> {
    const { position, length } = stored.slot;
    let unpacked = this.packs.cached(file, stored);
    for (let looks = 0; unpacked === null; looks++) {
      if (looks === 2) throw yield* this.damagedAt(file, stored.slot);
      const bytes = yield* readOrNone(archiveFile(file.id), position, length);
      unpacked = this.packs.open(file, stored, bytes, 0);
    }
    return unpacked;
  }

  // ---- frames ----

  /**
   * Records the damage at a pack or frame that has failed verification twice, and returns the error
   * for the reader.
   */
  *damagedAt(file: ArchiveFile, { index, position }: Place): Flow<Unreadable> {
    const isKnown = ({ hole, isLost }: ArchiveDamage) => isLost || hole?.position === position;
    if (!this.#damageOf(file).some(isKnown)) yield* this.examineRunOf(file, index);
    return this.#errorAt(file, position);
  }

  /**
   * Reads the wanted entries of a run, up to `bytesMax` or the first needed hole. Throws if the
   * read begins at that hole.
   */
  *readRun(
    file: ArchiveFile,
    run: Run,
    { after, isWanted, isNeeded }: Wanted,
    bytesMax: number,
    pace: Pace = UNPACED,
  ): Flow<KeptEntries> {
    const read = yield* this.#framesOf(file, run, pace);
    const hole = read.holes.find((each) => each.last > after && isNeeded(each));
    const through = hole === undefined ? run.lastIndex : endBefore(hole, after, read.frames);
    if (hole !== undefined && through === after) throw this.#errorFor(file, hole);
    const entries: Entry[] = [];
    let bytes = 0;
    for (const { head, bytes: source, view, at, position } of read.frames) {
      if (head.index <= after || head.index > through || !isWanted(head)) continue;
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
    return { entries, through };
  }

  /** Reads a run from the disk, verifies all its frames, and records its holes. */
  *examine(file: ArchiveFile, run: Run, pace: Pace): Flow<ExaminedRun> {
    this.#begun = null;
    const read = yield* this.#framesOf(file, run, pace);
    if (read.isSifted) return { ...read, isIntact: false };
    for (const frame of read.frames) {
      if (pace.spend(workOfFrame(frame.head))) yield* pace.rest();
      if (isWhole(frame)) continue;
      const sifted = yield* this.#sift(file, run, pace);
      return { ...sifted, isIntact: sifted.holes.length === 0 };
    }
    return { ...read, isIntact: true };
  }

  /** Examines the run that contains `index`, which must be in this file. */
  *examineRunOf(file: ArchiveFile, index: LogIndex): Flow<ExaminedRun> {
    const run = yield* this.runAfter(file, (index - 1) as LogIndex);
    return yield* this.examine(file, run as Run, UNPACED);
  }

  *#framesOf(file: ArchiveFile, run: Run, pace: Pace): Flow<ReadRun> {
    const [{ id }, { position }] = [file, run];
    if (this.#begun?.id === id && this.#begun.position === position) return this.#begun;
    for (let looks = 0; looks < 2; looks++) {
      const bytes = yield* readOrNone(archiveFile(id), position, run.length);
      const frames = yield* framesIn(bytes, run, this.#keyOf(file), pace);
      if (frames !== null) return { id, position, frames, holes: [], isSifted: false };
    }
    const sifted = yield* this.#sift(file, run, pace);
    if (sifted.holes.length === 0) {
      yield* this.readContents(file);
      if (!areFramesOf(run, sifted.frames)) throw this.noteLost(file, position);
      this.noteUnsound(file, position);
    }
    return { id, position, ...sifted, isSifted: true };
  }

  *#sift(file: ArchiveFile, run: Run, pace: Pace): Flow<RunContent> {
    const name = archiveFile(file.id);
    const size = yield* attempt({ kind: "size", file: name });
    if (size.kind === "failed" && size.code === "ENOENT") {
      yield* this.readContents(file);
      throw this.noteLost(file, run.position);
    }
    const end = size.kind === "sized" ? size.bytes : Infinity;
    const runs = this.#runsOf(file);
    const { nth } = yield* search(runs, ({ position }) => position >= run.position);
    const content = yield* sift(
      {
        run,
        after: nth === 0 ? file.after : (yield* itemAt(runs, nth - 1)).lastIndex,
        extents: yield* this.extents(file),
        key: this.#keyOf(file),
        slotsOf: (extent) => this.slots(file, extent),
        *read(position, length) {
          return position < end ? yield* readOrNone(name, position, length) : EMPTY_BYTES;
        },
      },
      pace,
    );
    this.noteHoles(file, content.holes);
    if (this.#damageOf(file).some(({ hole }) => hole === null)) yield* this.readContents(file);
    return content;
  }

  /** The second read of a frame that was not intact. */
  *readAgain(
    file: ArchiveFile,
    { index, position, length }: Place & Pick<ArchivedRow, "length">,
  ): Flow<Entry> {
    const bytes = yield* readOrNone(archiveFile(file.id), position, length);
    const decoded = decodeFrame(bytes, 0, FRAME_LIMITS);
    if (decoded.kind === "entry" && isEntryAt(decoded.entry, index, length)) return decoded.entry;
    const header = decodeHead(bytes, 0, FRAME_LIMITS);
    if (header.kind === "head" && isEntryAt(header.head, index, bytes.length))
      throw this.#errorFor(file, bodyHole(header.head, position));
    throw yield* this.damagedAt(file, { index, position });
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

export function gapOf({ file, hole, isLost }: ArchiveDamage): ArchiveGap {
  if (hole !== null) return { after: hole.after, last: hole.last, only: hole.id };
  return { after: file.after, last: file.last.index, ...(!isLost && { isUnsound: true }) };
}

/** Returns the offsets of the records in a hole: none for control entries and abort lists. */
function recordsIn({ id, offset, endOffset, head }: Hole): PartitionSpan[] {
  if (head !== undefined) return [spanOf(head) ?? []].flat();
  return id === ownerOf(id) ? [{ id, offset, count: endOffset - offset }] : [];
}

/**
 * Returns the last index that a read from `after` reaches before the hole. The hole's range may
 * begin with intact entries of other partitions.
 */
function endBefore(hole: Hole, after: LogIndex, frames: readonly FoundFrame[]): LogIndex {
  let end = Math.max(after, hole.after);
  for (const { head } of frames) if (head.index === end + 1) end++;
  return end as LogIndex;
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
