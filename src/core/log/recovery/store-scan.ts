// Reads a store file back: finds the end of its valid entries, and decides why they end there. It
// does no I/O, but asks for ranges of bytes and is given them. So a file can be read in limited
// chunks, and a checker can scan a copy in memory. segment-recovery.ts acts on the verdict.
//
// The verdict is based on markers. A group of entries is written only after the previous group was
// synced, and begins with a marker that names the durable index at that time. Where valid frames
// end:
// - If only zeros follow, the file ends there: clean.
// - If a later marker says that a lost entry was durable, the entry was acknowledged: damage.
// - Otherwise only the last group is torn, which was never acknowledged: torn tail. Its sectors may
//   have been written in any order. A complete frame that does not continue the log is damage,
//   because no torn write looks like that. If an entry is known to be durable and only its body is
//   wrong, the scan continues after it (corrupt-entries.ts).

import { assert } from "../../base/assert.ts";
import { equalBytes, type FrozenBytes, viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import { decodeControl } from "../../entries/control.ts";
import {
  brokenLink,
  type EntryHead,
  FRAME_HEADER_BYTES,
  type LogPoint,
  pointAfter,
} from "../../entries/entry.ts";
import {
  decodeHead,
  FRAME_ALIGNMENT,
  FRAME_LIMITS,
  isBodyWhole,
  paddedLength,
} from "../format/frame.ts";
import { markerSalt } from "../format/marker.ts";
import { SEGMENT_HEADER_BYTES, type SegmentHeader } from "../format/segment-header.ts";

/** Bytes requested at once, unless one frame is longer. */
export const SCAN_CHUNK_BYTES = 1024 * 1024;

const CUT = "a truncation was in progress";

/** For damage that may be gone after a restart. */
export const READS_DIFFERENTLY = "returned other bytes when read again";

export type StoreVerdict =
  | { readonly kind: "clean" }
  /** Bytes [end, tornEnd) belong to a write that was never acknowledged. */
  | { readonly kind: "torn-tail"; readonly tornEnd: Position; readonly what: string }
  /** Acknowledged bytes are lost or wrong at the end; `index` is the first lost one, if known. */
  | { readonly kind: "damage"; readonly what: string; readonly index: LogIndex | null }
  /** An entry that only a newer version understands. */
  | { readonly kind: "unsupported"; readonly what: string };

export interface ScanOptions {
  readonly header: SegmentHeader;
  /** Entries from here on are being truncated: they end the scan, and do not count as lost. */
  readonly truncateFrom: LogIndex | null;
  /** Whether an entry with a wrong body may stay as a corrupt entry; absent: it ends the scan. */
  readonly mayBeCorrupt?: (head: EntryHead) => boolean;
  /** Bytes requested at once; absent: SCAN_CHUNK_BYTES. */
  readonly chunkBytes?: number | undefined;
  /** Receives the entries in order, without their frames. A corrupt entry has no `control`. */
  readonly visit: (head: EntryHead, position: Position, isCorrupt: boolean) => void;
}

export interface WantedBytes {
  readonly position: Position;
  readonly length: number;
}

export class StoreScan {
  readonly #options: ScanOptions;
  readonly #salt: number;
  #phase: "frames" | "rest" | "done" = "frames";
  /** The end of the last valid frame, with its padding. */
  #end = SEGMENT_HEADER_BYTES;
  readonly #chunkBytes: number;
  #wantedLength: number;
  #point: LogPoint;
  /** Where the last valid marker is; null if there is none. */
  #markerPosition: Position | null = null;
  #hardSequence = 0;
  #stop = "the file ends";
  #rest = 0;
  #lastNonZero = -1;
  /** The bytes at which the valid frames end, as they were first read. */
  #stopped: Uint8Array | null = null;
  #durableIndex = 0 as LogIndex;
  #verdict: StoreVerdict = { kind: "clean" };

  constructor(options: ScanOptions) {
    this.#options = options;
    this.#chunkBytes = options.chunkBytes ?? SCAN_CHUNK_BYTES;
    this.#wantedLength = this.#chunkBytes;
    this.#point = options.header.before;
    this.#salt = markerSalt(options.header.instanceId, this.#baseIndex);
  }

  get #baseIndex(): LogIndex {
    return (this.#options.header.before.index + 1) as LogIndex;
  }

  /** The bytes needed next; null once the verdict is known. */
  get wanted(): WantedBytes | null {
    if (this.#phase === "done") return null;
    const position = (this.#phase === "frames" ? this.#end : this.#rest) as Position;
    return { position, length: this.#wantedLength };
  }

  /** Where the next frame would go: after the last valid frame and its padding. */
  get end(): Position {
    return this.#end as Position;
  }

  /** The log position after the last valid entry. */
  get point(): LogPoint {
    return this.#point;
  }

  /** Where the last valid group begins; null if the segment has none. */
  get lastMarkerPosition(): Position | null {
    return this.#markerPosition;
  }

  /** The highest sequence number of the hard state in a marker. */
  get hardSequence(): number {
    return this.#hardSequence;
  }

  /** Entries up to here were durable, according to markers after the valid end; 0 without any. */
  get provenIndex(): LogIndex {
    return this.#durableIndex;
  }

  get verdict(): StoreVerdict {
    assert(this.#phase === "done", "the scan is not done");
    return this.#verdict;
  }

  /** Takes the bytes at `wanted.position`; fewer than requested mean that the file ends there. */
  take(bytes: FrozenBytes): void {
    const ends = bytes.length < this.#wantedLength;
    if (this.#phase === "rest") {
      if (this.#isSeenAgain(bytes)) this.#takeRest(bytes, ends);
      else this.#finish({ kind: "damage", what: READS_DIFFERENTLY, index: null });
      return;
    }
    const start = this.#end;
    this.#takeFrames(bytes, ends);
    if (this.#phase !== "frames") this.#stopped = bytes.subarray(this.#end - start);
  }

  /**
   * Whether the bytes at which the valid frames end are the same when they are read again. A single
   * misread must not turn acknowledged entries into a torn write.
   */
  #isSeenAgain(bytes: Uint8Array): boolean {
    // A frame may be longer than a chunk, so the wrong byte may be in a later one.
    const stopped = this.#stopped?.subarray(this.#rest - this.#end) ?? null;
    if (stopped === null) return true;
    const length = Math.min(stopped.length, bytes.length);
    return equalBytes(stopped.subarray(0, length), bytes.subarray(0, length));
  }

  #takeFrames(bytes: FrozenBytes, ends: boolean): void {
    const view = viewOf(bytes);
    let at = 0;
    while (this.#phase === "frames") {
      const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
      switch (decoded.kind) {
        case "head":
          if (at + decoded.length > bytes.length) {
            this.#cutShort(decoded.length, ends);
            return;
          }
          at += this.#takeFrame(decoded.head, bytes, at, view);
          break;
        case "incomplete":
          this.#cutShort(decoded.needs, ends);
          return;
        case "malformed":
          this.#stopAt(decoded.what);
          break;
        case "unsupported":
          if (this.#isAtCut) this.#stopAt(CUT);
          else this.#finish({ kind: "unsupported", what: decoded.what });
          break;
      }
    }
  }

  /**
   * The frame goes beyond the bytes that were read. Requests it again from its start, unless the
   * file ends there: no bytes are kept from one read to the next.
   */
  #cutShort(needs: number, ends: boolean): void {
    if (ends) this.#stopAt("the file ends inside a frame");
    else this.#wantedLength = Math.max(this.#chunkBytes, needs);
  }

  /** Takes the complete frame at `at`. Returns how far to move on; 0 if the frame ends the scan. */
  #takeFrame(head: EntryHead, bytes: Uint8Array, at: number, view: DataView): number {
    if (!isBodyWhole(bytes, at, head, view)) {
      if (head.kind !== "marker" && this.#options.mayBeCorrupt?.(head) === true) {
        return this.#takeHead(head, true);
      }
      this.#stopAt("body checksum does not match");
      return 0;
    }
    const start = at + FRAME_HEADER_BYTES;
    const control = decodeControl(head.kind, bytes.subarray(start, start + head.bodyLength));
    if (control === "malformed") {
      this.#break(`the body of a ${head.kind} entry cannot be decoded`);
      return 0;
    }
    return this.#takeHead(control === null ? head : { control, ...head }, false);
  }

  /** Takes the header of an entry or marker. Returns how far to move on; 0 if it ends the scan. */
  #takeHead(entry: EntryHead, isCorrupt: boolean): number {
    const isMarker = entry.kind === "marker";
    if (!isMarker && this.#isAtCut) {
      this.#stopAt(CUT);
      return 0;
    }
    const broken = isMarker ? this.#brokenMarker(entry) : brokenLink(this.#point, entry);
    if (broken !== null) {
      this.#break(broken);
      return 0;
    }
    if (isMarker) {
      this.#markerPosition = this.#end as Position;
      this.#hardSequence = Math.max(this.#hardSequence, entry.sequence);
    } else {
      this.#options.visit(entry, this.#end as Position, isCorrupt);
      this.#point = pointAfter(entry);
    }
    const length = paddedLength(FRAME_HEADER_BYTES + entry.bodyLength);
    this.#end += length;
    return length;
  }

  /**
   * Whether the next entry would be one that is being truncated: then nothing here counts as lost.
   */
  get #isAtCut(): boolean {
    return this.#point.index + 1 >= (this.#options.truncateFrom ?? Number.MAX_SAFE_INTEGER);
  }

  /** A complete frame that does not belong here. */
  #break(what: string): void {
    if (this.#isAtCut) this.#stopAt(CUT);
    else this.#finish({ kind: "damage", what, index: (this.#point.index + 1) as LogIndex });
  }

  #brokenMarker(marker: EntryHead): string | null {
    if (!this.#isOurs(marker, this.#end)) return "marker belongs to another position";
    if (marker.index !== this.#point.index) return "marker does not follow";
    if (marker.offset !== this.#point.endOffset) return "marker's offset does not follow";
    return null;
  }

  /** A marker counts only at its own position, and in its own segment. */
  #isOurs(marker: EntryHead, position: number): boolean {
    return marker.producerId === position && marker.epoch === this.#salt;
  }

  #stopAt(what: string): void {
    this.#stop = what;
    this.#phase = "rest";
    this.#rest = this.#end;
    this.#wantedLength = this.#chunkBytes;
  }

  /** Searches the rest of the file for its last byte that is not zero, and for markers. */
  #takeRest(bytes: FrozenBytes, ends: boolean): void {
    const view = viewOf(bytes);
    const searched = ends ? bytes.length : bytes.length - FRAME_HEADER_BYTES + FRAME_ALIGNMENT;
    for (let at = 0; at < searched; at += FRAME_ALIGNMENT) {
      if (isZeroWord(bytes, at)) continue;
      this.#lastNonZero = this.#rest + lastNonZeroOfWord(bytes, at);
      const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
      if (decoded.kind !== "head" || decoded.head.kind !== "marker") continue;
      if (!this.#isOurs(decoded.head, this.#rest + at)) continue;
      this.#durableIndex = Math.max(this.#durableIndex, decoded.head.index) as LogIndex;
      this.#hardSequence = Math.max(this.#hardSequence, decoded.head.sequence);
    }
    this.#rest += searched;
    if (ends) this.#judge();
  }

  #judge(): void {
    const cut = this.#options.truncateFrom;
    const durable = cut === null ? this.#durableIndex : Math.min(this.#durableIndex, cut - 1);
    if (durable > this.#point.index) {
      const what = `entries up to ${durable} were durable, but: ${this.#stop}`;
      this.#finish({ kind: "damage", what, index: (this.#point.index + 1) as LogIndex });
    } else if (this.#lastNonZero >= this.#end) {
      const tornEnd = paddedLength(this.#lastNonZero + 1) as Position;
      this.#finish({ kind: "torn-tail", tornEnd, what: this.#stop });
    } else {
      this.#finish({ kind: "clean" });
    }
  }

  #finish(verdict: StoreVerdict): void {
    this.#phase = "done";
    this.#verdict = verdict;
  }
}

function isZeroWord(bytes: Uint8Array, at: number): boolean {
  const end = Math.min(at + FRAME_ALIGNMENT, bytes.length);
  for (let n = at; n < end; n++) if (bytes[n] !== 0) return false;
  return true;
}

function lastNonZeroOfWord(bytes: Uint8Array, at: number): number {
  let last = Math.min(at + FRAME_ALIGNMENT, bytes.length) - 1;
  while (bytes[last] === 0) last--;
  return last;
}

/** Whether all bytes from `at` on are zero. */
export function isZeroFrom(bytes: Uint8Array, at: number): boolean {
  for (let n = at; n < bytes.length; n++) if (bytes[n] !== 0) return false;
  return true;
}

/** How many bytes are intact. */
export interface WholeBytes {
  readonly length: number;
  /**
   * How many bytes must be read after the intact ones to continue; 0 if the next frame is corrupt.
   */
  readonly needs: number;
}

/** The intact frames at the beginning of `bytes`; the padding of the last one may be incomplete. */
export function wholeFrames(bytes: Uint8Array): WholeBytes {
  const view = viewOf(bytes);
  let length = 0;
  while (length < bytes.length) {
    const decoded = decodeHead(bytes, length, FRAME_LIMITS, view);
    if (decoded.kind === "incomplete") return { length, needs: decoded.needs };
    if (decoded.kind !== "head") return { length, needs: 0 };
    if (length + decoded.length > bytes.length) return { length, needs: decoded.length };
    if (!isBodyWhole(bytes, length, decoded.head, view)) return { length, needs: 0 };
    length += paddedLength(decoded.length);
  }
  return { length, needs: 0 };
}
