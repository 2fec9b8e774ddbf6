// Finds the frames in one store or archive file, also behind damage. A header with one wrong bit is
// corrected by its checksum. After a destroyed one, the scan goes on only where an index, a table or a
// marker says that a frame begins: a search for checksums would also find frames inside a record. A
// pack vouches for itself, because its checksum is salted with its place.

import { type FrozenBytes, getU64, viewOf } from "../../../core/base/encoding/bytes.ts";
import { Failure } from "../../../core/base/failure.ts";
import type { Position } from "../../../core/base/ids.ts";
import { type Entry, type EntryHead, FRAME_HEADER_BYTES } from "../../../core/entries/entry.ts";
import { framesOfPack } from "../../../core/log/archive/runs.ts";
import {
  BLOCK_SLOTS,
  blockBytesOf,
  ROW_SLOTS,
  SLOT_BYTES,
} from "../../../core/log/archive/table.ts";
import {
  decodeFrame,
  decodeHead,
  FRAME_ALIGNMENT,
  FRAME_LIMITS,
  paddedLength,
} from "../../../core/log/format/frame.ts";
import { INDEX_SLOT_BYTES } from "../../../core/log/format/index-file.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/format/segment-header.ts";
import {
  PACKED_FRAME_BYTES_MAX,
  packAt,
  packLengthAt,
  packSalt,
} from "../../../core/log/packs/pack.ts";
import { isZeroFrom } from "../../../core/log/recovery/store-scan.ts";
import { prefixLength } from "../../../core/state/transactions/ranges.ts";
import type { Procedure } from "../procedure.ts";
import { type DamagedFiles, readWhole } from "./directory.ts";
import { correctedPack, resemblesPack } from "./pack-repair.ts";

const CHUNK_BYTES = 1024 * 1024;

export interface FrameFile {
  readonly name: string;
  /** Its entries lie after this index, and at or before `last`. */
  readonly after: number;
  readonly last: number;
  /** A segment has a header, markers and every entry in order. A merged file has sorted runs. */
  readonly isSegment: boolean;
  /** What its markers carry; null if that is not known. */
  readonly salt: number | null;
  /** The index or table that says where its frames begin. */
  readonly guide: string;
  /** The id of a file that may have packs. */
  readonly packsOf?: number | undefined;
}

export type ScannedPiece =
  /** `entry` is null if the body is lost. A marker is a frame, too. */
  | {
      readonly kind: "frame";
      readonly head: EntryHead;
      readonly entry: Entry | null;
      /** Its share of its pack, if it is in one. */
      readonly packedBytes?: number;
    }
  /** Bytes without a frame. At the end of a file, zeros do not count. */
  | { readonly kind: "hole"; readonly bytes: number }
  | { readonly kind: "run-end" };

/** Whether a guide says that this entry begins at this position. */
type Starts = (position: number, index: number) => boolean;

export class FileScan {
  /** Whether a header or a pack was corrected. */
  hasCorrected = false;
  /** The number of frames so far that have no slot in a table, because the last of their pack has it. */
  slotlessFrames = 0;
  /** Whether the file ends inside a frame or a hole, so it may have been longer. */
  isCutShort = false;
  readonly #files: DamagedFiles;
  readonly #file: FrameFile;
  readonly #size: number;
  #position: number;
  /** By how much the packs so far are smaller than their frames. */
  #savedBytes = 0;
  #window: Uint8Array = new Uint8Array();
  #view: DataView = viewOf(this.#window);
  #windowAt = 0;
  /** In a segment, the last entry so far. */
  #index: number;
  /** If nothing else says what its markers carry, one before the damage does. */
  #salt: number | null;
  /** The guide is read at the first damage. */
  #starts: Starts | null = null;

  constructor(files: DamagedFiles, file: FrameFile) {
    this.#files = files;
    this.#file = file;
    this.#size = files.sizes.get(file.name) ?? 0;
    this.#position = file.isSegment ? SEGMENT_HEADER_BYTES : 0;
    this.#index = file.after;
    this.#salt = file.salt;
  }

  /** The pieces in about the next megabyte, as if it had no packs; null at the end. */
  *next(): Procedure<ScannedPiece[] | null> {
    if (this.#position >= this.#size) return null;
    const pieces: ScannedPiece[] = [];
    const end = this.#position + this.#savedBytes + CHUNK_BYTES;
    while (this.#position < Math.min(this.#size, end - this.#savedBytes)) {
      if (this.#lacks(FRAME_ALIGNMENT + FRAME_HEADER_BYTES)) yield* this.#load(0);
      const head = this.#headAt(this.#position - this.#windowAt);
      if (head !== null && this.#follows(head)) {
        const length = FRAME_HEADER_BYTES + head.bodyLength;
        if (this.#lacks(length)) yield* this.#load(length);
        pieces.push(this.#take(head, length));
      } else if (this.#isAtRunEnd) {
        pieces.push({ kind: "run-end" });
        this.#position += FRAME_ALIGNMENT;
      } else if (!(yield* this.#takePack(pieces))) {
        const bytes = yield* this.#skipHole();
        if (bytes > 0) pieces.push({ kind: "hole", bytes });
      }
    }
    return pieces;
  }

  #lacks(length: number): boolean {
    const end = Math.min(this.#size, this.#position + length);
    return end > this.#windowAt + this.#window.length;
  }

  *#load(length: number): Procedure {
    const wanted = Math.min(Math.max(length, CHUNK_BYTES), this.#size - this.#position);
    this.#window = yield* this.#files.read(this.#file.name, this.#position, wanted);
    if (this.#window.length < wanted) throw new Failure(`${this.#file.name} has changed`);
    this.#view = viewOf(this.#window);
    this.#windowAt = this.#position;
  }

  /** The header at a place where a frame should begin. */
  #headAt(at: number): EntryHead | null {
    if (this.#mayBePack(at)) return null;
    const decoded = decodeHead(this.#window, at, FRAME_LIMITS, this.#view);
    if (decoded.kind === "unsupported")
      throw new Failure(`${this.#file.name}: ${decoded.what} is of a newer version`);
    if (decoded.kind !== "malformed") return decoded.kind === "head" ? decoded.head : null;
    if (isZeroFrom(this.#window.subarray(at, at + FRAME_ALIGNMENT), 0)) return null;
    const header = corrected(this.#window.subarray(at, at + FRAME_HEADER_BYTES));
    if (header === null) return null;
    // The bytes that were read are frozen.
    this.#window = new Uint8Array(this.#window);
    this.#window.set(header, at);
    this.#view = viewOf(this.#window);
    this.hasCorrected = true;
    return this.#headAt(at);
  }

  /** A disk can write a block to a wrong place, where its frames are intact but do not belong. */
  #follows(head: EntryHead): boolean {
    const { isSegment, after, last } = this.#file;
    if (head.kind === "marker")
      return head.producerId === this.#position && head.index === this.#index;
    return head.index <= last && (isSegment ? head.index === this.#index + 1 : head.index > after);
  }

  #take(head: EntryHead, length: number): ScannedPiece {
    const at = this.#position - this.#windowAt;
    // A longer read has the header as it is on the disk.
    if (this.hasCorrected) this.#headAt(at);
    const decoded = decodeFrame(this.#window, at, FRAME_LIMITS, this.#view);
    this.isCutShort ||= this.#position + length > this.#size;
    this.#position += paddedLength(length);
    this.#index = head.index;
    if (head.kind === "marker") this.#salt ??= head.epoch;
    const entry = decoded.kind === "entry" ? decoded.entry : null;
    return { kind: "frame", head: entry ?? head, entry };
  }

  #mayBePack(at: number): boolean {
    return this.#file.packsOf !== undefined && resemblesPack(this.#window, at);
  }

  /** Adds the frames of the pack at the current position; false if there is none that can be read. */
  *#takePack(pieces: ScannedPiece[]): Procedure<boolean> {
    const { packsOf: fileId } = this.#file;
    if (fileId === undefined || !this.#mayBePack(this.#position - this.#windowAt)) return false;
    const pack = (yield* this.#intactPack(fileId)) ?? (yield* this.#correctedPack(fileId));
    const key = { fileId, codecs: this.#files.codecs };
    const frames = pack && framesOfPack(pack, 0, this.#position as Position, key);
    if (pack === null || !frames?.every(({ head }) => this.#follows(head))) return false;
    const packedBytes = (pack.length + SLOT_BYTES) / frames.length;
    for (const { head, bytes, at, view } of frames) {
      const decoded = decodeFrame(bytes, at, FRAME_LIMITS, view);
      const entry = decoded.kind === "entry" ? decoded.entry : null;
      pieces.push({ kind: "frame", head: entry ?? head, entry, packedBytes });
    }
    this.slotlessFrames += frames.length - 1;
    this.#savedBytes += (frames[0]?.bytes.length ?? 0) - pack.length;
    this.#position += paddedLength(pack.length);
    return true;
  }

  *#intactPack(fileId: number): Procedure<Uint8Array | null> {
    const length = packLengthAt(this.#window, this.#position - this.#windowAt);
    if (length === 0) return null;
    if (this.#lacks(length)) yield* this.#load(length);
    return packAt(this.#window, this.#position - this.#windowAt, packSalt(fileId, this.#position));
  }

  *#correctedPack(fileId: number): Procedure<Uint8Array | null> {
    if (this.#lacks(PACKED_FRAME_BYTES_MAX)) yield* this.#load(PACKED_FRAME_BYTES_MAX);
    const bytes = this.#window.subarray(this.#position - this.#windowAt);
    const pack = correctedPack(bytes, packSalt(fileId, this.#position));
    this.hasCorrected ||= pack !== null;
    return pack;
  }

  get #isAtRunEnd(): boolean {
    const at = this.#position - this.#windowAt;
    const word = this.#window.subarray(at, at + FRAME_ALIGNMENT);
    if (this.#file.isSegment || !isZeroFrom(word, 0)) return false;
    const isLast = this.#position + FRAME_ALIGNMENT >= this.#size;
    const next = at + FRAME_ALIGNMENT;
    return isLast || this.#mayBePack(next) || this.#headAt(next) !== null;
  }

  /** Moves to the next frame that something vouches for, and returns the size of the hole. */
  *#skipHole(): Procedure<number> {
    const from = this.#position;
    let writtenTo = from;
    for (; this.#position < this.#size; this.#position += FRAME_ALIGNMENT) {
      if (this.#lacks(FRAME_HEADER_BYTES)) yield* this.#load(0);
      const at = this.#position - this.#windowAt;
      if (this.#isZeroWord(at)) continue;
      writtenTo = this.#position + FRAME_ALIGNMENT;
      if (this.#position === from) continue;
      if (this.#mayBePack(at)) {
        if ((yield* this.#intactPack(this.#file.packsOf as number)) === null) continue;
        return this.#position - from;
      }
      const decoded = decodeHead(this.#window, at, FRAME_LIMITS, this.#view);
      if (decoded.kind !== "head") continue;
      const { head } = decoded;
      this.#starts ??= startsIn(this.#file, yield* readWhole(this.#files, this.#file.guide));
      if (!this.#isVouchedFor(head)) continue;
      this.#index = head.kind === "marker" ? head.index : head.index - 1;
      return this.#position - from;
    }
    this.isCutShort ||= writtenTo >= this.#size;
    return writtenTo - from;
  }

  #isZeroWord(at: number): boolean {
    if (at + FRAME_ALIGNMENT > this.#window.length) return isZeroFrom(this.#window, at);
    return (this.#view.getInt32(at) | this.#view.getInt32(at + 4)) === 0;
  }

  #isVouchedFor({ kind, index, producerId, epoch }: EntryHead): boolean {
    const { isSegment, after, last } = this.#file;
    if (index > last) return false;
    if (kind === "marker")
      return producerId === this.#position && epoch === this.#salt && index >= this.#index;
    return (
      this.#starts?.(this.#position, index) === true && index > (isSegment ? this.#index : after)
    );
  }
}

/** The header that differs in one bit and matches its checksum; null if there is none. */
function corrected(damaged: Uint8Array): Uint8Array | null {
  const header = new Uint8Array(damaged);
  for (let at = 0; at < header.length; at++) {
    const byte = header[at] as number;
    for (let bit = 0; bit < 8; bit++) {
      header[at] = byte ^ (1 << bit);
      if (decodeHead(header, 0, FRAME_LIMITS).kind === "head") return header;
    }
    header[at] = byte;
  }
  return null;
}

/** A guide's checksums are ignored. A wrong slot does no harm, because no frame matches it. */
function startsIn({ guide, after }: FrameFile, bytes: FrozenBytes): Starts {
  const view = viewOf(bytes);
  if (guide.endsWith(".index")) {
    return (position, index) => {
      const at = (index - after - 1) * INDEX_SLOT_BYTES;
      const isThere = at >= 0 && at + INDEX_SLOT_BYTES <= bytes.length;
      return isThere && getU64(view, at + 4) === position;
    };
  }
  // The slots of extents and runs are read as rows, too.
  const slots: number[] = [];
  for (let slot = 0; ; slot++) {
    const block = Math.floor(slot / BLOCK_SLOTS) * blockBytesOf(BLOCK_SLOTS);
    const at = block + ROW_SLOTS.headerBytes + (slot % BLOCK_SLOTS) * SLOT_BYTES;
    if (at + SLOT_BYTES > bytes.length) break;
    slots.push(at);
  }
  const positionAt = (at: number): number => ROW_SLOTS.decode(view, at).position;
  slots.sort((a, b) => positionAt(a) - positionAt(b));
  return (position, index) => {
    let nth = prefixLength(slots.length, (each) => positionAt(slots[each] as number) < position);
    for (; nth < slots.length && positionAt(slots[nth] as number) === position; nth++)
      if (ROW_SLOTS.decode(view, slots[nth] as number).index === index) return true;
    return false;
  };
}
