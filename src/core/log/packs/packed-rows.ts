// The table of a packed file has one slot for each pack or plain frame. These rows hide that: they are
// one for each frame, as in any file. So searches, retention and the proofs of a merge know no packs.

import { getU64 } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, Position, WallMs } from "../../base/ids.ts";
import type { ArchivedRow, Slot } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import {
  bisect,
  type FileTable,
  itemAt,
  PagedTable,
  type Searched,
  search,
  type TablePage,
} from "../reads/tables.ts";
import type { Unpacked } from "./pack.ts";

// Fields of a header (../format/frame.ts).
const INDEX = 16;
const DEFAULT_OFFSET = 40;
const TIMESTAMP = 48;
const COUNT = 56;
const PARTITION = 76;
const PARTITION_OFFSET = 88;

/** A pack or a plain frame, as its slot and the one before describe it. */
export interface StoredSlot {
  readonly slot: Slot;
  /** The number of the slot, and that of its first frame. */
  readonly nth: number;
  readonly firstFrame: number;
  readonly frames: number;
  readonly frameBytes: number;
}

export function storedAt(nth: number, slot: Slot, before: Slot | null): StoredSlot {
  const firstFrame = before?.framesThrough ?? 0;
  const frameBytes = slot.bytesThrough - (before?.bytesThrough ?? 0);
  return { slot, nth, firstFrame, frames: slot.framesThrough - firstFrame, frameBytes };
}

/** A pack is always smaller than its frames. */
export function isPack({ slot, frameBytes }: StoredSlot): boolean {
  return slot.length < frameBytes;
}

export class PackedRows extends PagedTable<ArchivedRow> {
  readonly slots: FileTable<Slot>;
  readonly #open: (pack: StoredSlot) => Flow<Unpacked>;

  /** `open` throws if the pack is damaged. */
  constructor(slots: FileTable<Slot>, frames: number, open: (pack: StoredSlot) => Flow<Unpacked>) {
    super(frames);
    this.slots = slots;
    this.#open = open;
  }

  /** The rows of the pack with the nth frame. Their position is that of the pack. */
  *pageOf(nth: number): Flow<TablePage<ArchivedRow>> {
    const stored = yield* this.storedWith(nth);
    const { slot, firstFrame: first, frames: count, frameBytes } = stored;
    const bytesBefore = slot.bytesThrough - frameBytes;
    if (count === 1)
      return { first, count, at: () => ({ ...slot, bytesBefore, length: frameBytes }) };
    const unpacked = yield* this.#open(stored);
    const at = (each: number): ArchivedRow => {
      const row = rowIn(unpacked, each - first);
      return { ...row, position: slot.position, bytesBefore: bytesBefore + row.position };
    };
    return { first, count, at };
  }

  /** It opens one pack only, so a damaged one does not hinder searches for other records. */
  override *search(holds: (row: ArchivedRow) => boolean): Flow<Searched<ArchivedRow>> {
    const { found } = yield* search(this.slots, holds);
    if (found === null) return { nth: this.count, found: null };
    const page = yield* this.pageOf(found.framesThrough - 1);
    const nth = bisect(page.first, found.framesThrough - 1, (each) => holds(page.at(each)));
    return { nth, found: page.at(nth) };
  }

  /** The pack or plain frame with the nth frame. */
  *storedWith(frame: number): Flow<StoredSlot> {
    const { nth, found } = yield* search(this.slots, (slot) => slot.framesThrough > frame);
    return storedAt(nth, found as Slot, nth === 0 ? null : yield* itemAt(this.slots, nth - 1));
  }
}

/** The row of a pack's nth frame. Its position is that in the unpacked bytes. */
export function rowIn({ view, places }: Unpacked, nth: number): Omit<ArchivedRow, "bytesBefore"> {
  const at = places[nth] as number;
  const offsetAt = view.getUint32(at + PARTITION) === 0 ? DEFAULT_OFFSET : PARTITION_OFFSET;
  return {
    endOffset: (getU64(view, at + offsetAt) + view.getUint32(at + COUNT)) as Offset,
    index: getU64(view, at + INDEX) as LogIndex,
    timestamp: getU64(view, at + TIMESTAMP) as WallMs,
    position: at as Position,
    length: (places[nth + 1] as number) - at,
  };
}
