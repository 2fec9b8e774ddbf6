// Separates a damaged run into intact frames and holes. The file's table gives the position of each
// pack and plain frame, so corruption loses only the pack or frame that it is in.

import { type FrozenBytes, freeze, viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, PartitionId, Position } from "../../base/ids.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import type { Flow } from "../flow.ts";
import { decodeHead, FRAME_LIMITS, isBodyWhole } from "../format/frame.ts";
import { type Pace, workOfFrame } from "../pace.ts";
import { storedAt } from "../packs/packed-rows.ts";
import { type FileTable, itemAt, scan, search } from "../reads/tables.ts";
import type { Hole } from "./gaps.ts";
import { type FoundFrame, framesOfPack, type PackKey, workOfUnpacking } from "./runs.ts";
import type { StartOf } from "./summary.ts";
import {
  type ArchivedExtent,
  type ArchivedRow,
  CLOCKS,
  listedAs,
  type Run,
  type Slot,
} from "./table.ts";

/** The frames of a run in log order, and its holes. */
export interface RunContent {
  readonly frames: readonly FoundFrame[];
  readonly holes: readonly Hole[];
}

export interface DamagedRun {
  readonly run: Run;
  /** The last entry before the run. */
  readonly after: LogIndex;
  readonly extents: readonly ArchivedExtent[];
  readonly key: PackKey | null;
  slotsOf(extent: ArchivedExtent): FileTable<ArchivedRow>;
  /** Returns fewer bytes, or none, if the disk does not have them all. */
  read(position: number, length: number): Flow<FrozenBytes>;
}

/** The cost of finding a partition's slots in a run, in the units of pace.ts. */
const EXTENT_WORK = 2;

/** Whether all records of the hole are trimmed or deleted. */
export function isDead({ id, endOffset }: Hole, startOf: StartOf | undefined): boolean {
  return startOf !== undefined && id < CLOCKS && endOffset <= (startOf(id) ?? Infinity);
}

/** The hole of a plain frame with a corrupt body. */
export function bodyHole(head: EntryHead, position: Position): Hole {
  const { offset, count } = head.partition ?? head;
  const length = FRAME_HEADER_BYTES + head.bodyLength;
  const range = { after: (head.index - 1) as LogIndex, last: head.index };
  const id = listedAs(head) as PartitionId;
  const offsets = { offset, endOffset: (offset + count) as Offset };
  return { ...range, ...offsets, id, position, length, frames: 1, frameBytes: length, head };
}

/** Verifies each pack and plain frame of a run on its own. One that fails is read a second time. */
export function* sift(source: DamagedRun, pace: Pace): Flow<RunContent> {
  const { run, key } = source;
  const bytes = yield* source.read(run.position, run.length);
  const [frames, holes]: [FoundFrame[], Hole[]] = [[], []];
  for (const extent of source.extents) {
    for (const place of yield* placesIn(source, extent)) {
      const at = place.position - run.position;
      let found = framesAt(place, freeze(bytes.subarray(at, at + place.length)), key);
      if (!Array.isArray(found))
        found = framesAt(place, yield* source.read(place.position, place.length), key);
      if (Array.isArray(found)) frames.push(...found);
      else holes.push(found);
      if (pace.spend(workOf(found))) yield* pace.rest();
    }
    if (pace.spend(EXTENT_WORK)) yield* pace.rest();
  }
  frames.sort((a, b) => a.head.index - b.head.index);
  return { frames, holes: holes.sort((a, b) => a.after - b.after) };
}

function workOf(found: FoundFrame[] | Hole): number {
  if (!Array.isArray(found)) return EXTENT_WORK;
  return found.length > 1 ? workOfUnpacking(found) : workOfFrame((found[0] as FoundFrame).head);
}

/**
 * Lists the packs and plain frames of one partition in the run. Each has the form of a Hole, in
 * case it is corrupt.
 */
function* placesIn({ run, after, key, slotsOf }: DamagedRun, extent: ArchivedExtent): Flow<Hole[]> {
  const slots = slotsOf(extent);
  const { nth, found } = yield* search(slots, ({ index }) => index > after);
  if (found === null || found.index > run.lastIndex) return [];
  const places: Hole[] = [];
  let before = nth === 0 ? null : yield* itemAt(slots, nth - 1);
  yield* scan(slots, nth, (slot) => {
    const { index: last, position, length, endOffset } = slot;
    if (last > run.lastIndex) return false;
    const { frames, frameBytes } =
      key === null
        ? { frames: 1, frameBytes: length }
        : storedAt(0, slot as Slot, before as Slot | null);
    const first = frames === 1 ? last - 1 : Math.max(after, before?.index ?? 0);
    const offsets = { offset: before?.endOffset ?? extent.offset, endOffset };
    const stored = { id: extent.id, position, length, frames, frameBytes };
    places.push({ after: first as LogIndex, last, ...offsets, ...stored });
    before = slot;
    return true;
  });
  return places;
}

/**
 * Decodes the frames in `bytes`. Returns a hole if they are corrupt, or are not those that the
 * table lists here.
 */
function framesAt(place: Hole, bytes: FrozenBytes, key: PackKey | null): FoundFrame[] | Hole {
  const { position, length, frameBytes } = place;
  if (bytes.length < length) return place;
  if (key !== null && length < frameBytes) {
    const packed = framesOfPack(bytes, 0, position, key);
    const isRight = packed?.length === place.frames && packed.at(-1)?.head.index === place.last;
    return isRight && packed.every(isWhole) ? packed : place;
  }
  const view = viewOf(bytes);
  const decoded = decodeHead(bytes, 0, FRAME_LIMITS, view);
  if (decoded.kind !== "head" || !isEntryAt(decoded.head, place.last, length)) return place;
  if (listedAs(decoded.head) !== place.id) return place;
  const frame = { head: decoded.head, bytes, view, at: 0, position };
  return isWhole(frame) ? [frame] : bodyHole(decoded.head, position);
}

export function isWhole({ bytes, at, head, view }: FoundFrame): boolean {
  return isBodyWhole(bytes, at, head, view);
}

/**
 * Whether a header is that of the expected entry. A misdirected write leaves frames of other
 * entries with valid checksums.
 */
export function isEntryAt(head: EntryHead, index: LogIndex, length: number): boolean {
  return (
    head.index === index &&
    head.kind !== "marker" &&
    FRAME_HEADER_BYTES + head.bodyLength === length
  );
}
