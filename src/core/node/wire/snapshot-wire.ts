// The messages that carry a snapshot, as bytes: parts of at most 64 KiB, each with its position and
// a checksum, and the receiver's answer with the position to continue at (docs/internals/formats.md). When
// they are sent is decided in snapshots.ts.

import { type FrozenBytes, getU64, writeU32, writeU64 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { isCount, type LogIndex, type Offset, type Term, type WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

/** Identifies one snapshot. */
export interface SnapshotName {
  readonly at: LogPoint;
  /** Size of the whole snapshot in bytes. */
  readonly length: number;
  /** CRC-32C of the whole snapshot. */
  readonly crc: number;
  /** Archived frames belong to it, and follow in a transfer of their own. */
  readonly hasFrames?: true;
}

export type SnapshotMessage =
  /** Empty `bytes` ask how far the receiver is. */
  | {
      readonly kind: "snapshot-part";
      /** The sender's term; it is the leader. */
      readonly term: Term;
      readonly round: number;
      readonly name: SnapshotName;
      readonly position: number;
      readonly bytes: FrozenBytes;
    }
  /**
   * Everything before `position` has arrived and was checked; at `length` the snapshot is complete.
   */
  | {
      readonly kind: "snapshot-reply";
      readonly index: LogIndex;
      readonly crc: number;
      readonly position: number;
    };

export const PART_BYTES_MAX = 64 * 1024;

/** Parts of a checkpoint, or of a download, that may be under way to one receiver. */
export const WINDOW_PARTS = 8;
/**
 * Parts that may wait for a receiver's disk, and as many for its sync: the windows of two senders,
 * because leaders change.
 */
const INCOMING_PARTS = 2 * WINDOW_PARTS;
/** Bytes of a snapshot that a receiver's log may hold in memory, and write before it syncs. */
export function incomingBytesMax(partBytes = PART_BYTES_MAX): number {
  return INCOMING_PARTS * partBytes;
}

const SNAPSHOT_PART = 9;
const SNAPSHOT_REPLY = 10;
const PART_WITH_FRAMES = 17;
const PART_FIELDS = 64;
const REPLY_FIELDS = 16;

export function encodeSnapshot(route: RouteBytes, message: SnapshotMessage): Uint8Array[] {
  if (message.kind === "snapshot-reply") {
    const { head, at } = beginHead(route, SNAPSHOT_REPLY, REPLY_FIELDS);
    writeU64(head, at, message.index);
    writeU32(head, at + 8, message.crc);
    writeU32(head, at + 12, message.position);
    return [sealHead(head)];
  }
  const { term, round, name, position, bytes } = message;
  const { head, at } = beginHead(
    route,
    name.hasFrames ? PART_WITH_FRAMES : SNAPSHOT_PART,
    PART_FIELDS,
  );
  writeU64(head, at, term);
  writeU64(head, at + 8, round);
  writeU64(head, at + 16, name.at.index);
  writeU64(head, at + 24, name.at.term);
  writeU64(head, at + 32, name.at.endOffset);
  writeU64(head, at + 40, name.at.timestamp);
  writeU32(head, at + 48, name.length);
  writeU32(head, at + 52, name.crc);
  writeU32(head, at + 56, position);
  writeU32(head, at + 60, crc32c(bytes));
  return [sealHead(head), bytes];
}

export function isSnapshotType(type: number): boolean {
  return type === SNAPSHOT_PART || type === PART_WITH_FRAMES || type === SNAPSHOT_REPLY;
}

/** The message; null when it is malformed. Its bytes are a view of the frame. */
export function decodeSnapshot(
  type: number,
  fields: DataView,
  frame: FrozenBytes,
  headLength: number,
): SnapshotMessage | null {
  if (type === SNAPSHOT_REPLY) {
    if (fields.byteLength !== REPLY_FIELDS || frame.length !== headLength) return null;
    const index = getU64(fields, 0) as LogIndex;
    const crc = fields.getUint32(8);
    const position = fields.getUint32(12);
    return isCount(index) ? { kind: "snapshot-reply", index, crc, position } : null;
  }
  if (fields.byteLength !== PART_FIELDS) return null;
  const bytes = frame.subarray(headLength) as FrozenBytes;
  const term = getU64(fields, 0) as Term;
  const round = getU64(fields, 8);
  const at: LogPoint = {
    index: getU64(fields, 16) as LogIndex,
    term: getU64(fields, 24) as Term,
    endOffset: getU64(fields, 32) as Offset,
    timestamp: getU64(fields, 40) as WallMs,
  };
  const counts = [term, round, at.index, at.term, at.endOffset, at.timestamp];
  const frames = type === PART_WITH_FRAMES ? ({ hasFrames: true } as const) : {};
  const name = { at, length: fields.getUint32(48), crc: fields.getUint32(52), ...frames };
  const position = fields.getUint32(56);
  if (!counts.every(isCount) || at.index === 0 || at.term > term) return null;
  if (bytes.length > PART_BYTES_MAX || position + bytes.length > name.length) return null;
  if (fields.getUint32(60) !== crc32c(bytes)) return null;
  return { kind: "snapshot-part", term, round, name, position, bytes };
}
