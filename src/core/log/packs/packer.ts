// Decides which frames of a run go into one pack. Small frames are always packed. Large ones are packed
// only if their topic's `compression.type` names a codec, and their producer has not compressed them.

import type { PartitionId } from "../../base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  KAFKA_CODEC,
  spanOf,
} from "../../entries/entry.ts";
import { JOINED_ENTRIES_MIN, JOINED_FRAME_BYTES_MAX } from "../../entries/joining/joined-batch.ts";
import { COMPRESSION, type Codecs, readKafkaHead } from "../../entries/kafka-batch.ts";
import type { CompressionOf } from "../../entries/topics.ts";
import type { Flow } from "../flow.ts";
import type { Pace } from "../pace.ts";
import { encodePack, PACK_BYTES_MAX, PACKED_FRAME_BYTES_MAX } from "./pack.ts";

export const SMALL_FRAME_BYTES_MAX: number = JOINED_FRAME_BYTES_MAX;

/** Neighbours that are stored together: as one pack if it is worth it, and otherwise as they are. */
export interface PackGroup {
  readonly entries: readonly Entry[];
  readonly pack: Uint8Array | null;
}

export class Packer {
  readonly codecs: Codecs;
  readonly compressionOf: CompressionOf;
  /** Fewer small frames stay as they are, unless their topic names a codec. */
  readonly framesMin: number;

  constructor(
    codecs: Codecs,
    compressionOf: CompressionOf,
    framesMin: number = JOINED_ENTRIES_MIN,
  ) {
    this.codecs = codecs;
    this.compressionOf = compressionOf;
    this.framesMin = framesMin;
  }

  /** The next group of a run that is sorted by partition. It has at least the entry `first`. */
  *groupAt(run: readonly Entry[], first: number, salt: number, pace: Pace): Flow<PackGroup> {
    const id = spanOf(run[first] as Entry)?.id;
    const compression = id === undefined ? "producer" : this.compressionOf(id);
    const count = id === undefined ? 0 : countAt(run, first, id, compression === "codec");
    const entries = run.slice(first, first + Math.max(1, count));
    if (count < (compression === "codec" ? 1 : this.framesMin)) return { entries, pack: null };
    const compressesRecords = compression !== "uncompressed";
    const options = { codecs: this.codecs, salt, compressesRecords };
    return { entries, pack: yield* encodePack(entries, options, pace) };
  }
}

/** How many frames from `first` on one pack can take. Abort lists and control entries stay out. */
function countAt(run: readonly Entry[], first: number, id: PartitionId, hasCodec: boolean): number {
  let end = first;
  for (let bytes = 0; end < run.length; end++) {
    const entry = run[end] as Entry;
    const { frame } = entry;
    bytes += frame.length;
    if (spanOf(entry)?.id !== id || (end > first && bytes > PACK_BYTES_MAX)) break;
    if (frame.length > SMALL_FRAME_BYTES_MAX && !(hasCodec && isCompressible(entry, frame))) break;
  }
  return end - first;
}

/** Whether a codec applies to a large frame. `frame` need only have its first bytes. */
export function isCompressible({ codec, bodyLength }: EntryHead, frame: Uint8Array): boolean {
  if (FRAME_HEADER_BYTES + bodyLength > PACKED_FRAME_BYTES_MAX) return false;
  if (codec !== KAFKA_CODEC) return codec === 0;
  return readKafkaHead(frame.subarray(FRAME_HEADER_BYTES)).compression === COMPRESSION.none;
}
