// The frame of one entry: header and body. The same bytes are stored on disk, sent to other nodes
// and given to readers. In a store file each frame is padded to FRAME_ALIGNMENT; store-scan.ts
// reads them back.
//
//   at  size  field                       at  size  field
//    0     1  version = 1                 40     8  offset
//    1     1  kind (KIND_CODES)           48     8  timestamp, ms
//    2     1  flags: bits 0-2 codec,      56     4  count
//             6 compacted, 7 critical     60     4  rawLength
//    3     1  header length = 96          64     8  producerId
//    4     4  body length                 72     4  epoch
//    8     4  header CRC-32C              76     4  partition; 0 for the default topic
//   12     4  body CRC-32C                80     8  sequence
//   16     8  index                       88     8  offset in the partition, or 0
//   24     8  term                        96        body
//   32     8  prevTerm
//
// Records of topics are entries of the kind "topic-records". Their field at 40 is the offset of the
// next record of the default topic, as in a control entry.
//
// An abort list has the same three fields for the records that it is about.
//
// Bits 3-4 of the flags are 1 in a transaction, 2 for its abort marker and 3 for its commit marker.
//
// Bit 5 says that the producer's three fields hold an idempotency key instead (entries/idempotency.ts).
//
// A compacted frame has lost its body, or some of its records. What is left is a batch with fewer
// records, whose checksum is at 60. The other fields stay, the checksum of the original
// body included.
//
// All integers are big-endian. The header checksum covers bytes 0-7 and 12-95. That includes the
// body checksum, and so ties index and term to the body.

import { assert } from "../../base/assert.ts";
import { type FrozenBytes, freeze, getU64, putU64, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c, crc32cOfView } from "../../base/encoding/crc32c.ts";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../../base/ids.ts";
import { decodeControl } from "../../entries/control.ts";
import {
  type Entry,
  type EntryHead,
  type EntryKind,
  FRAME_HEADER_BYTES,
  isEmptied,
  KAFKA_CODEC,
  ownerOf,
  type PartitionSpan,
} from "../../entries/entry.ts";
import { type Idempotency, readIdempotency, writeIdempotency } from "../../entries/idempotency.ts";

export const FRAME_VERSION = 1;
/**
 * On disk a frame starts at a multiple of this, so that a scan finds the next one after a corrupt
 * one.
 */
export const FRAME_ALIGNMENT = 8;
/** The largest body that any version of this format may have. */
export const FRAME_BODY_BYTES_MAX = 256 * 1024 * 1024;

const CODEC_MASK = 0x07;
const TRANSACTION_MASK = 0x18;
const TRANSACTION_SHIFT = 3;
const TRANSACTION_PARTS = [undefined, "records", "abort", "commit"] as const;
const FLAG_IDEMPOTENCY = 0x20;
const FLAG_COMPACTED = 0x40;
const FLAG_CRITICAL = 0x80;
const UNSIGNED_32_MAX = 0xffff_ffff;

/** The code of each kind on disk. 0 is never used, so that zeros are not a frame. */
export const KIND_CODES: Readonly<Record<Exclude<EntryKind, "unknown">, number>> = {
  noop: 1,
  records: 2,
  membership: 3,
  producer: 4,
  cursor: 5,
  fence: 6,
  trim: 7,
  compact: 8,
  command: 10,
  digest: 11,
  recovered: 12,
  clock: 13,
  "topic-records": 14,
  topic: 15,
  group: 16,
  "feature-level": 17,
  transaction: 18,
  settings: 19,
  "abort-list": 20,
  expiry: 21,
  offload: 22,
  access: 23,
  marker: 127,
};

const KIND_OF_CODE: ReadonlyMap<number, EntryKind> = new Map(
  (Object.keys(KIND_CODES) as Exclude<EntryKind, "unknown">[]).map((kind) => [
    KIND_CODES[kind],
    kind,
  ]),
);

export interface FrameLimits {
  /** A longer body is malformed, even if its checksum matches. */
  readonly bodyBytesMax: number;
  /** The body's checksum is not checked; for measurements only. */
  readonly isBodyUnverified?: boolean;
}

export const FRAME_LIMITS: FrameLimits = { bodyBytesMax: FRAME_BODY_BYTES_MAX };

export type DecodedFrame =
  /** Both checksums match. `length` is that of header and body, without padding. */
  | { readonly kind: "entry"; readonly entry: Entry; readonly length: number }
  /** The bytes end too early: at least `needs` bytes are needed from `at` on. */
  | { readonly kind: "incomplete"; readonly needs: number }
  /** Not a frame, or a corrupt one. */
  | { readonly kind: "malformed"; readonly what: string }
  /** A complete frame of a newer version, which must not be skipped. */
  | { readonly kind: "unsupported"; readonly what: string };

export type DecodedHead =
  | { readonly kind: "head"; readonly head: EntryHead; readonly length: number }
  | Exclude<DecodedFrame, { kind: "entry" }>;

/** `length` rounded up to the alignment of frames on disk. */
export function paddedLength(length: number): number {
  return Math.ceil(length / FRAME_ALIGNMENT) * FRAME_ALIGNMENT;
}

/** PERF: a header is written here first, because a DataView for each frame would cost more. */
const HEADER = new Uint8Array(FRAME_HEADER_BYTES);
const HEADER_VIEW = viewOf(HEADER);

/**
 * Writes `head` into the first FRAME_HEADER_BYTES of `bytes`, before the body, and freezes the
 * frame. If `bytes` is shorter than a header, a new frame without a body is allocated.
 */
export function sealFrame(head: EntryHead, bytes: Uint8Array): FrozenBytes {
  const frame = bytes.length < FRAME_HEADER_BYTES ? new Uint8Array(FRAME_HEADER_BYTES) : bytes;
  checkSealable(head, frame.length - FRAME_HEADER_BYTES);
  HEADER[0] = FRAME_VERSION;
  HEADER[1] = kindCode(head.kind);
  HEADER[2] = head.codec | (head.critical ? FLAG_CRITICAL : 0);
  if (head.transaction !== undefined)
    HEADER[2] |= TRANSACTION_PARTS.indexOf(head.transaction) << TRANSACTION_SHIFT;
  HEADER[3] = FRAME_HEADER_BYTES;
  HEADER_VIEW.setUint32(4, head.bodyLength);
  HEADER_VIEW.setUint32(12, head.bodyCrc);
  putU64(HEADER_VIEW, 16, head.index);
  putU64(HEADER_VIEW, 24, head.term);
  putU64(HEADER_VIEW, 32, head.prevTerm);
  putU64(HEADER_VIEW, 40, head.offset);
  putU64(HEADER_VIEW, 48, head.timestamp);
  HEADER_VIEW.setUint32(56, (head.partition ?? head).count);
  HEADER_VIEW.setUint32(60, head.rawLength);
  putU64(HEADER_VIEW, 64, head.producerId);
  HEADER_VIEW.setUint32(72, head.epoch);
  HEADER_VIEW.setUint32(76, head.partition?.id ?? 0);
  putU64(HEADER_VIEW, 80, head.sequence);
  putU64(HEADER_VIEW, 88, head.partition?.offset ?? 0);
  if (head.idempotency !== undefined) {
    HEADER[2] |= FLAG_IDEMPOTENCY;
    writeIdempotency(HEADER, 64, 80, head.idempotency);
  }
  HEADER_VIEW.setUint32(8, headerCrc(HEADER, 0, HEADER_VIEW));
  frame.set(HEADER);
  return freeze(frame);
}

function kindCode(kind: EntryKind): number {
  assert(kind !== "unknown", "a frame of an unknown kind is passed on, never sealed");
  return KIND_CODES[kind];
}

function checkSealable(head: EntryHead, bodyRoom: number): void {
  assert(head.bodyLength === bodyRoom, "body does not fill its frame", head.bodyLength, bodyRoom);
  assert(head.bodyLength <= FRAME_BODY_BYTES_MAX, "body is too long", head.bodyLength);
  assert(head.codec >= 0 && head.codec <= KAFKA_CODEC, "codec is unknown", head.codec);
  assert(head.codec !== 0 || head.rawLength === head.bodyLength, "plain body, other raw length");
  assert(head.bodyLength > 0 || head.bodyCrc === 0, "an empty body has checksum 0");
  assert(isUnsigned32(head.bodyCrc), "bodyCrc is not 32 bits", head.bodyCrc);
  const hasPartition = head.partition !== undefined;
  assert(hasPartition === hasSpan(head.kind), "only some kinds have a partition", head.kind);
  const { count } = head.partition ?? head;
  assert(isUnsigned32(count), "count is not 32 bits", count);
  assert(isUnsigned32(head.rawLength), "rawLength is not 32 bits", head.rawLength);
  assert(isUnsigned32(head.epoch), "epoch is not 32 bits", head.epoch);
  assert(isWhole(head.index), "index is not whole", head.index);
  assert(isWhole(head.term), "term is not whole", head.term);
  assert(isWhole(head.prevTerm), "prevTerm is not whole", head.prevTerm);
  assert(isWhole(head.offset), "offset is not whole", head.offset);
  assert(isWhole(head.timestamp), "timestamp is not whole", head.timestamp);
  assert(isWhole(head.producerId), "producerId is not whole", head.producerId);
  assert(isWhole(head.sequence), "sequence is not whole", head.sequence);
  const isPlain = head.producerId === 0 && head.transaction === undefined && hasRecords(head.kind);
  assert(isPlain || head.idempotency === undefined, "a key takes the place of a producer");
}

function hasRecords(kind: EntryKind | undefined): boolean {
  return kind === "records" || kind === "topic-records";
}

function hasSpan(kind: EntryKind | undefined): boolean {
  return kind === "topic-records" || kind === "abort-list";
}

function isUnsigned32(value: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= UNSIGNED_32_MAX;
}

function isWhole(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

/** CRC-32C of the header at `at`, without the checksum's own four bytes. */
function headerCrc(bytes: Uint8Array, at: number, view: DataView): number {
  const first = crc32cOfView(bytes, view, 0, at, at + 8);
  return crc32cOfView(bytes, view, first, at + 12, at + FRAME_HEADER_BYTES);
}

/**
 * Reads the frame at `at` and verifies both checksums. The entry's frame is a view of `bytes`,
 * which must not be changed afterwards. Never throws, whatever the bytes contain.
 */
export function decodeFrame(
  bytes: Uint8Array,
  at: number,
  limits: FrameLimits,
  view: DataView = viewOf(bytes),
): DecodedFrame {
  const decoded = decodeHead(bytes, at, limits, view);
  if (decoded.kind !== "head") return decoded;
  const end = at + decoded.length;
  if (end > bytes.length) return { kind: "incomplete", needs: decoded.length };
  const isBelieved = limits.isBodyUnverified || isBodyWhole(bytes, at, decoded.head, view);
  if (!isBelieved) return malformed("body checksum does not match");
  const frame = freeze(bytes.subarray(at, end));
  const { kind } = decoded.head;
  const control = hasRecords(kind) ? null : decodeControl(kind, frame.subarray(FRAME_HEADER_BYTES));
  if (control === "malformed") return malformed(`the body of a ${kind} entry`);
  const entry = withFrame(decoded.head, frame);
  return {
    kind: "entry",
    entry: control === null ? entry : { control, ...entry },
    length: decoded.length,
  };
}

/** Whether the body after the header at `at` matches its checksum. All its bytes must be there. */
export function isBodyWhole(
  bytes: Uint8Array,
  at: number,
  head: EntryHead,
  view: DataView = viewOf(bytes),
): boolean {
  if (isEmptied(head)) return true;
  const start = at + FRAME_HEADER_BYTES;
  return (
    crc32cOfView(bytes, view, 0, start, start + head.bodyLength) ===
    (head.remainsCrc ?? head.bodyCrc)
  );
}

/** Written out: spreading a head takes V8 a microsecond, which is most of the time of decoding. */
export function withFrame(head: EntryHead, frame: FrozenBytes): Entry {
  const entry: Entry & Compacted & OfTopic = {
    kind: head.kind,
    codec: head.codec,
    critical: head.critical,
    index: head.index,
    term: head.term,
    prevTerm: head.prevTerm,
    offset: head.offset,
    count: head.count,
    timestamp: head.timestamp,
    bodyLength: head.bodyLength,
    bodyCrc: head.bodyCrc,
    rawLength: head.rawLength,
    producerId: head.producerId,
    epoch: head.epoch,
    sequence: head.sequence,
    frame,
  };
  if (head.partition !== undefined) entry.partition = head.partition;
  if (head.transaction !== undefined) entry.transaction = head.transaction;
  if (head.idempotency !== undefined) entry.idempotency = head.idempotency;
  if (head.isCompacted === true) entry.isCompacted = true;
  if (head.remainsCrc !== undefined) entry.remainsCrc = head.remainsCrc;
  return entry;
}

/**
 * The frame at `at` with another body, or without one. The header keeps the checksum of the
 * original body.
 */
export function compactedFrame(
  bytes: Uint8Array,
  at: number,
  remains: Uint8Array | null = null,
): FrozenBytes {
  const length = remains?.length ?? 0;
  const frame = new Uint8Array(FRAME_HEADER_BYTES + length);
  frame.set(bytes.subarray(at, at + FRAME_HEADER_BYTES));
  const view = viewOf(frame);
  frame[2] = (frame[2] as number) | FLAG_COMPACTED;
  if (remains !== null) frame.set(remains, FRAME_HEADER_BYTES);
  view.setUint32(4, length);
  view.setUint32(60, remains === null ? 0 : crc32c(remains));
  view.setUint32(8, headerCrc(frame, 0, view));
  return freeze(frame);
}

/**
 * Reads the header at `at` and verifies only its checksum. The result does not refer to `bytes`.
 */
export function decodeHead(
  bytes: Uint8Array,
  at: number,
  limits: FrameLimits,
  view: DataView = viewOf(bytes),
): DecodedHead {
  if (at + FRAME_HEADER_BYTES > bytes.length) {
    return { kind: "incomplete", needs: FRAME_HEADER_BYTES };
  }
  // Cheap checks first: a search for frames calls this for every eighth byte.
  if (bytes[at] !== FRAME_VERSION) return malformed(`version ${bytes[at]} is not ${FRAME_VERSION}`);
  if (bytes[at + 3] !== FRAME_HEADER_BYTES) return malformed(`header length is ${bytes[at + 3]}`);
  if (view.getUint32(at + 8) !== headerCrc(bytes, at, view)) {
    return malformed("header checksum does not match");
  }
  return checkedHead(bytes, at, limits, view);
}

function checkedHead(
  bytes: Uint8Array,
  at: number,
  limits: FrameLimits,
  view: DataView,
): DecodedHead {
  const code = bytes[at + 1] as number;
  const flags = bytes[at + 2] as number;
  const kind = KIND_OF_CODE.get(code);
  const critical = (flags & FLAG_CRITICAL) !== 0;
  if (kind === undefined && critical) return unsupported(`critical kind ${code}`);
  const isCompacted = (flags & FLAG_COMPACTED) !== 0;
  if (isCompacted && kind !== "topic-records") return unsupported("compacted batch");
  const codec = flags & CODEC_MASK;
  if (kind !== undefined && codec > KAFKA_CODEC) return unsupported(`codec ${codec}`);
  if (code === 0) return malformed("kind is 0");
  const hasPartition = view.getUint32(at + 76) !== 0 || getU64(view, at + 88) !== 0;
  const transaction = TRANSACTION_PARTS[(flags & TRANSACTION_MASK) >> TRANSACTION_SHIFT];
  const hasKey = (flags & FLAG_IDEMPOTENCY) !== 0;
  if (
    (hasKey && (!hasRecords(kind) || transaction !== undefined)) ||
    (hasPartition && !hasSpan(kind)) ||
    (transaction !== undefined && kind !== "topic-records")
  ) {
    return malformed("reserved bits are set");
  }
  const head = readHead(view, at, kind ?? "unknown", codec, critical);
  if (transaction !== undefined) head.transaction = transaction;
  if (hasKey) {
    const idempotency = readIdempotency(bytes, at + 64, at + 80);
    Object.assign(head, { producerId: 0, epoch: 0, sequence: 0, idempotency });
  }
  if (isCompacted) readCompacted(head);
  const what = brokenHead(head, limits);
  if (what !== null) return malformed(what);
  return { kind: "head", head, length: FRAME_HEADER_BYTES + head.bodyLength };
}

interface OfTopic {
  partition?: PartitionSpan;
  transaction?: EntryHead["transaction"];
  idempotency?: Idempotency;
}

interface Compacted {
  isCompacted?: true;
  remainsCrc?: number;
  rawLength: number;
}

/** In a compacted frame, the field of the raw length holds the checksum of the remaining body. */
function readCompacted(head: Pick<EntryHead, "bodyLength"> & Compacted): void {
  head.isCompacted = true;
  if (head.bodyLength > 0) head.remainsCrc = head.rawLength;
  head.rawLength = 0;
}

function readHead(
  view: DataView,
  at: number,
  kind: EntryKind,
  codec: number,
  critical: boolean,
): EntryHead & Compacted & OfTopic {
  const isOfTopic = hasSpan(kind);
  const head: EntryHead & Compacted & OfTopic = {
    kind,
    codec,
    critical,
    index: getU64(view, at + 16) as LogIndex,
    term: getU64(view, at + 24) as Term,
    prevTerm: getU64(view, at + 32) as Term,
    offset: getU64(view, at + 40) as Offset,
    count: isOfTopic ? 0 : view.getUint32(at + 56),
    timestamp: getU64(view, at + 48) as WallMs,
    bodyLength: view.getUint32(at + 4),
    bodyCrc: view.getUint32(at + 12),
    rawLength: view.getUint32(at + 60),
    producerId: getU64(view, at + 64),
    epoch: view.getUint32(at + 72),
    sequence: getU64(view, at + 80),
  };
  if (isOfTopic) {
    const id = view.getUint32(at + 76) as PartitionId;
    head.partition = {
      id,
      offset: getU64(view, at + 88) as Offset,
      count: view.getUint32(at + 56),
    };
  }
  return head;
}

/** Why a header is invalid although its checksum matches; null if all values are in range. */
function brokenHead(head: EntryHead, limits: FrameLimits): string | null {
  if (head.bodyLength > limits.bodyBytesMax) {
    return `body of ${head.bodyLength} bytes, ${limits.bodyBytesMax} at most`;
  }
  if (!isWhole(head.index) || !isWhole(head.term) || !isWhole(head.prevTerm)) {
    return "index or term is beyond 2^53-1";
  }
  if (!isWhole(head.offset) || !isWhole(head.offset + head.count)) return "offset is beyond 2^53-1";
  if (head.partition !== undefined) {
    const { id, offset, count } = head.partition;
    if (id === 0 || count === 0) return "records of no partition";
    if (head.kind === "abort-list" && ownerOf(id) === id) return "an abort list among records";
    if (!isWhole(offset) || !isWhole(offset + count)) return "partition offset is beyond 2^53-1";
  }
  if (!isWhole(head.timestamp)) return "timestamp is beyond 2^53-1";
  if (!isWhole(head.producerId) || !isWhole(head.sequence)) return "producer is beyond 2^53-1";
  if (head.isCompacted === true) return null;
  if (head.codec === 0 && head.rawLength !== head.bodyLength) return "plain body, other raw length";
  if (head.bodyLength === 0 && head.bodyCrc !== 0) return "empty body with a checksum";
  return null;
}

function malformed(what: string): { kind: "malformed"; what: string } {
  return { kind: "malformed", what };
}

function unsupported(what: string): { kind: "unsupported"; what: string } {
  return { kind: "unsupported", what };
}
