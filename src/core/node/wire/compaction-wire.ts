// The message by which members learn how far the others have compacted each partition, as bytes
// (docs/internals/formats.md). What it is for is in compaction.ts.

import { getU64, writeU32, writeU64 } from "../../base/encoding/bytes.ts";
import { isCount, type LogIndex, type PartitionId } from "../../base/ids.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export interface CompactionMessage {
  readonly kind: "compacted";
  /**
   * For each partition: among the entries before the index, no record is left that another of them
   * replaces.
   */
  readonly partitions: readonly (readonly [PartitionId, LogIndex])[];
}

export const COMPACTED = 16;
/** Partitions in one message. */
export const COMPACTED_MAX = 4096;
const PARTITION_BYTES = 12;

export function encodeCompacted(
  route: RouteBytes,
  { partitions }: CompactionMessage,
): Uint8Array[] {
  const { head, at } = beginHead(route, COMPACTED, partitions.length * PARTITION_BYTES);
  for (const [nth, [id, index]] of partitions.entries()) {
    writeU32(head, at + nth * PARTITION_BYTES, id);
    writeU64(head, at + nth * PARTITION_BYTES + 4, index);
  }
  return [sealHead(head)];
}

/** The message; null when it is malformed. */
export function decodeCompacted(fields: DataView): CompactionMessage | null {
  if (fields.byteLength % PARTITION_BYTES !== 0) return null;
  const partitions: [PartitionId, LogIndex][] = [];
  for (let at = 0; at < fields.byteLength; at += PARTITION_BYTES) {
    const index = getU64(fields, at + 4) as LogIndex;
    if (!isCount(index)) return null;
    partitions.push([fields.getUint32(at) as PartitionId, index]);
  }
  return { kind: "compacted", partitions };
}
