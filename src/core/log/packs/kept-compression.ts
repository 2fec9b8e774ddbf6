// A copy of archive files keeps compressed what they have compressed, whatever their topics'
// `compression.type` is by now. Otherwise a changed setting would let merges fill the disk.

import type { PartitionId } from "../../base/ids.ts";
import type { Compression, CompressionOf } from "../../entries/topics.ts";
import type { FileReader } from "../archive/file-reader.ts";
import type { ArchiveFile } from "../archive/manifest.ts";
import type { Slot } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import { scan } from "../reads/tables.ts";
import { KAFKA_HEADS_BYTES } from "./pack.ts";
import { isPack, PackedRows, type StoredSlot, storedAt } from "./packed-rows.ts";
import { SMALL_FRAME_BYTES_MAX } from "./packer.ts";

/** The policy for a copy of `files`. Throws if a table cannot be read. */
export function* keepingCompressed(
  reader: FileReader,
  files: readonly ArchiveFile[],
  wanted: CompressionOf,
): Flow<CompressionOf> {
  const kept = new Map<PartitionId, Compression>();
  const compressionOf: CompressionOf = (id) => kept.get(id) ?? wanted(id);
  for (const file of files.filter(({ packedBytes }) => packedBytes !== undefined)) {
    for (const extent of yield* reader.extents(file)) {
      const rows = reader.rows(file, extent);
      if (!(rows instanceof PackedRows) || compressionOf(extent.id) === "codec") continue;
      let before: Slot | null = null;
      yield* scan(rows.slots, 0, (slot) => {
        const found = compressionIn(storedAt(0, slot, before));
        if (found !== "uncompressed") kept.set(extent.id, found);
        before = slot;
        return found !== "codec";
      });
    }
  }
  return compressionOf;
}

/** What its sizes show of the setting with which a pack was written. */
function compressionIn(stored: StoredSlot): Compression {
  const { slot, frames, frameBytes } = stored;
  if (isPack(stored) && frameBytes > frames * SMALL_FRAME_BYTES_MAX) return "codec";
  return slot.length < frameBytes - frames * KAFKA_HEADS_BYTES ? "producer" : "uncompressed";
}
