// The marker that begins each group of entries on disk: a frame without a body that repeats the
// last durable position before the group, so that recovery knows what must be there
// (store-scan.ts).
//
// Its fields: index, term, offset and timestamp of the durable position; count = entries in the
// group; producerId = its own position in the file; epoch = markerSalt; sequence = the hard state's
// sequence number.

import { type FrozenBytes, putId, writeU64 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { allocateInSlab } from "../../base/encoding/slab.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import { FRAME_HEADER_BYTES, type LogPoint } from "../../entries/entry.ts";
import { sealFrame } from "./frame.ts";

export interface MarkerPlace {
  readonly position: Position;
  readonly salt: number;
  readonly hardSequence: number;
}

/** `entries` is the number of entries that follow in the same write. */
export function sealMarker(durable: LogPoint, entries: number, place: MarkerPlace): FrozenBytes {
  const head = {
    kind: "marker",
    codec: 0,
    critical: true,
    index: durable.index,
    term: durable.term,
    prevTerm: durable.term,
    offset: durable.endOffset,
    count: entries,
    timestamp: durable.timestamp,
    bodyLength: 0,
    bodyCrc: 0,
    rawLength: 0,
    producerId: place.position,
    epoch: place.salt,
    sequence: place.hardSequence,
  } as const;
  return sealFrame(head, allocateInSlab(FRAME_HEADER_BYTES));
}

/**
 * Identifies one segment of one directory; its markers contain it. A client may store a copy of a
 * segment inside records: because of this value and the position, no marker in such a copy counts
 * as one of this log.
 */
export function markerSalt(instanceId: string, baseIndex: LogIndex): number {
  const bytes = new Uint8Array(24);
  putId(bytes, 0, instanceId);
  writeU64(bytes, 16, baseIndex);
  return crc32c(bytes);
}
