// The bytes of control entries. They are decoded once, where a frame enters a node, so that the
// rest of the code sees typed values. cluster-members.ts has the body of a membership.
//
//   trim:    u8 version = 1, u64 startOffset
//            u8 version = 2, u64 startOffset, u32 partition, u64 keptFrom
//            u8 version = 3, the same: it discards offloaded records too
//   cursor:  u8 version = 1, u8 isDeleted, u64 offset, u64 ttlMs, name in UTF-8
//   fence:   u8 version = 1, token in UTF-8
//            u8 version = 2, u32 partition, token in UTF-8
//   topic:   u8 version = 1, the change as JSON in UTF-8 (topics.ts)
//   group:   see groups.ts
//   transaction: see transactions.ts
//   digest:  u8 version = 1, u64 firstIndex, u64 lastIndex, u32 digest
//   settings: u8 version = 1, the changes as JSON in UTF-8 (cluster-settings.ts)
//   access:  see access.ts
//   expiry:  see expiry.ts
//   offload: see offload.ts
//   feature-level: u8 version = 1, u8 level

import { assert } from "../base/assert.ts";
import {
  concat,
  type FrozenBytes,
  freeze,
  getU64,
  putU64,
  viewOf,
} from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import {
  DEFAULT_PARTITION,
  isCount,
  type LogIndex,
  type Offset,
  type PartitionId,
  type WallMs,
} from "../base/ids.ts";
import { decodeAccessChange, encodeAccessChange } from "./access.ts";
import { decodeMembership, encodeMembership } from "./cluster-members.ts";
import { decodeSettings, encodeSettings } from "./cluster-settings.ts";
import { type Control, type Draft, type EntryKind, FRAME_HEADER_BYTES } from "./entry.ts";
import { decodeExpiry, encodeExpiry } from "./expiry.ts";
import { decodeGroupChange, encodeGroupChange } from "./groups.ts";
import { decodeOffloadChange, encodeOffloadChange } from "./offload.ts";
import { decodeTopicChange, encodeTopicChange } from "./topics.ts";
import { decodeTransactionChange, encodeTransactionChange } from "./transactions.ts";

/** For the name of a cursor and for a fencing token. */
export const CURSOR_NAME_BYTES_MAX = 255;
const CURSOR_HEAD_BYTES = 18;
const DIGEST_BYTES = 21;
const TRIM_BYTES = 9;
const PARTITION_TRIM_BYTES = 21;

/** Decodes the body of an entry. Null if this kind has no `Control`. */
export function decodeControl(kind: EntryKind, body: Uint8Array): Control | null | "malformed" {
  switch (kind) {
    case "membership": {
      const membership = decodeMembership(body);
      return membership === null ? "malformed" : { kind, membership };
    }
    case "trim":
      return decodeTrim(body) ?? "malformed";
    case "cursor":
      return decodeCursor(body) ?? "malformed";
    case "fence":
      return decodeFence(body) ?? "malformed";
    case "digest":
      return decodeDigest(body) ?? "malformed";
    case "topic": {
      const change = body[0] === 1 ? decodeTopicChange(body.subarray(1)) : null;
      return change === null ? "malformed" : { kind, change };
    }
    case "group": {
      const change = decodeGroupChange(body);
      return change === null ? "malformed" : { kind, change };
    }
    case "transaction": {
      const change = decodeTransactionChange(body);
      return change === null ? "malformed" : { kind, change };
    }
    case "settings": {
      const changes = body[0] === 1 ? decodeSettings(body.subarray(1)) : null;
      return changes === null ? "malformed" : { kind, changes };
    }
    case "access": {
      const change = decodeAccessChange(body);
      return change === null ? "malformed" : { kind, change };
    }
    case "expiry": {
      const expiry = decodeExpiry(body);
      return expiry === null ? "malformed" : { kind, ...expiry };
    }
    case "offload": {
      const change = decodeOffloadChange(body);
      return change === null ? "malformed" : { kind, change };
    }
    case "feature-level":
      return body.length === 2 && body[0] === 1 ? { kind, level: body[1] as number } : "malformed";
    default:
      return null;
  }
}

function decodeTrim(body: Uint8Array): Control | null {
  const isOfPartition = body[0] === 2 || body[0] === 3;
  const length = isOfPartition ? PARTITION_TRIM_BYTES : TRIM_BYTES;
  if (body.length !== length || (body[0] !== 1 && !isOfPartition)) return null;
  const view = viewOf(body);
  const startOffset = getU64(view, 1) as Offset;
  if (!isCount(startOffset)) return null;
  if (!isOfPartition) return { kind: "trim", startOffset };
  const id = view.getUint32(9) as PartitionId;
  const keptFrom = getU64(view, 13) as LogIndex;
  if (id < 1 || !isCount(keptFrom)) return null;
  return trimOf(id, startOffset, keptFrom, body[0] === 3);
}

function decodeFence(body: Uint8Array): Control | null {
  if (body[0] === 1) {
    const token = textFrom(body, 1);
    return token === null ? null : { kind: "fence", token };
  }
  if (body[0] !== 2 || body.length < 5) return null;
  const partition = viewOf(body).getUint32(1) as PartitionId;
  const token = textFrom(body, 5);
  return token === null || partition < 1 ? null : { kind: "fence", token, partition };
}

function decodeDigest(body: Uint8Array): Control | null {
  if (body.length !== DIGEST_BYTES || body[0] !== 1) return null;
  const view = viewOf(body);
  const [firstIndex, lastIndex] = [getU64(view, 1) as LogIndex, getU64(view, 9) as LogIndex];
  if (!isCount(firstIndex) || !isCount(lastIndex)) return null;
  if (firstIndex < 1 || lastIndex < firstIndex) return null;
  return { kind: "digest", firstIndex, lastIndex, digest: view.getUint32(17) };
}

function decodeCursor(body: Uint8Array): Control | null {
  if (body.length <= CURSOR_HEAD_BYTES || body[0] !== 1) return null;
  const view = viewOf(body);
  const [offset, ttlMs] = [getU64(view, 2), getU64(view, 10)];
  const name = textFrom(body, CURSOR_HEAD_BYTES);
  if (name === null || !isCount(offset) || !isCount(ttlMs) || view.getUint8(1) > 1) return null;
  return { kind: "cursor", name, offset: body[1] === 1 ? null : (offset as Offset), ttlMs };
}

function textFrom(body: Uint8Array, at: number): string | null {
  return body.length - at > CURSOR_NAME_BYTES_MAX ? null : decodeUtf8(body.subarray(at));
}

export function encodeControl(control: Control): FrozenBytes {
  switch (control.kind) {
    case "membership":
      return encodeMembership(control.membership);
    case "trim":
      return encodeTrim(control);
    case "cursor": {
      const name = encodeUtf8(control.name);
      assert(name.length >= 1 && name.length <= CURSOR_NAME_BYTES_MAX, "a cursor has a name");
      const body = new Uint8Array(CURSOR_HEAD_BYTES + name.length);
      const view = viewOf(body);
      view.setUint8(0, 1);
      view.setUint8(1, control.offset === null ? 1 : 0);
      putU64(view, 2, control.offset ?? 0);
      putU64(view, 10, control.ttlMs);
      body.set(name, CURSOR_HEAD_BYTES);
      return freeze(body);
    }
    case "fence": {
      const token = encodeUtf8(control.token);
      assert(token.length <= CURSOR_NAME_BYTES_MAX, "a fencing token is at most 255 bytes");
      const { partition } = control;
      const tokenAt = partition === undefined ? 1 : 5;
      const body = new Uint8Array(tokenAt + token.length);
      body[0] = partition === undefined ? 1 : 2;
      if (partition !== undefined) viewOf(body).setUint32(1, partition);
      body.set(token, tokenAt);
      return freeze(body);
    }
    case "digest": {
      const body = new Uint8Array(DIGEST_BYTES);
      const view = viewOf(body);
      view.setUint8(0, 1);
      putU64(view, 1, control.firstIndex);
      putU64(view, 9, control.lastIndex);
      view.setUint32(17, control.digest);
      return freeze(body);
    }
    case "feature-level":
      return freeze(Uint8Array.of(1, control.level));
    case "access":
      return encodeAccessChange(control.change);
    case "expiry":
      return encodeExpiry(control);
    case "offload":
      return encodeOffloadChange(control.change);
    case "group":
      return encodeGroupChange(control.change);
    case "transaction":
      return encodeTransactionChange(control.change);
    case "topic":
      return freeze(concat([Uint8Array.of(1), encodeTopicChange(control.change)]));
    case "settings":
      return freeze(concat([Uint8Array.of(1), encodeSettings(control.changes)]));
  }
}

function encodeTrim({ startOffset, partition }: Extract<Control, { kind: "trim" }>): FrozenBytes {
  const body = new Uint8Array(partition === undefined ? TRIM_BYTES : PARTITION_TRIM_BYTES);
  const view = viewOf(body);
  view.setUint8(0, partition === undefined ? 1 : partition.discards ? 3 : 2);
  putU64(view, 1, startOffset);
  if (partition !== undefined) {
    view.setUint32(9, partition.id);
    putU64(view, 13, partition.keptFrom);
  }
  return freeze(body);
}

/** This table lists all kinds, so that the compiler asks about a new one. */
const IS_CLIENT_CONTROL: Readonly<Record<EntryKind, boolean>> = {
  cursor: true,
  fence: true,
  trim: true,
  topic: true,
  group: true,
  transaction: true,
  settings: true,
  access: true,
  "feature-level": true,
  noop: false,
  records: false,
  membership: false,
  producer: false,
  compact: false,
  command: false,
  digest: false,
  recovered: false,
  clock: false,
  "topic-records": false,
  "abort-list": false,
  expiry: false,
  offload: false,
  marker: false,
  unknown: false,
};

/** Whether this is a kind of control entry that clients may append. */
export function isClientControl(kind: EntryKind): boolean {
  return IS_CLIENT_CONTROL[kind];
}

/** Whether an entry removes records. It is accepted and written even if the disk is full. */
export function freesSpace({ kind, control }: Pick<Draft, "kind" | "control">): boolean {
  if (control?.kind === "offload") return control.change.kind === "stored";
  return kind === "trim" || (control?.kind === "topic" && control.change.kind === "delete");
}

/** A control entry to be proposed. `wall` is the proposer's clock. */
export function controlDraft(control: Control, wall: WallMs): Draft {
  const body = encodeControl(control);
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return {
    kind: control.kind,
    codec: 0,
    // A node that does not know digests only lacks a check.
    critical: control.kind !== "digest",
    count: 0,
    timestamp: wall,
    bodyCrc: crc32c(body),
    rawLength: body.length,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    control,
    bytes,
  };
}

/** The trim of a partition. That of partition 0 has no `keptFrom`: every header has its offset. */
export function trimOf(
  id: PartitionId,
  startOffset: Offset,
  keptFrom: LogIndex,
  discards = false,
): Extract<Control, { kind: "trim" }> {
  if (id === DEFAULT_PARTITION) return { kind: "trim", startOffset };
  const partition = discards ? { id, keptFrom, discards } : { id, keptFrom };
  return { kind: "trim", startOffset, partition };
}

/**
 * Addresses a client's records, trim or fence to a partition that ends at `endOffset`. They arrive
 * in the format of partition 0. Only a trim uses `keptFrom` and `discards`.
 */
export function draftIn(
  draft: Draft,
  id: PartitionId,
  endOffset: Offset,
  keptFrom: LogIndex,
  discards = false,
): Draft {
  if (id === DEFAULT_PARTITION) return draft;
  const { control, timestamp, count } = draft;
  if (control?.kind === "fence") return controlDraft({ ...control, partition: id }, timestamp);
  if (control?.kind === "trim")
    return controlDraft(trimOf(id, control.startOffset, keptFrom, discards), timestamp);
  // PERF: spreading the draft takes V8 a microsecond.
  const placed: Draft = {
    kind: "topic-records",
    codec: draft.codec,
    critical: draft.critical,
    count: 0,
    partition: { id, offset: endOffset, count },
    timestamp,
    bodyCrc: draft.bodyCrc,
    rawLength: draft.rawLength,
    producerId: draft.producerId,
    epoch: draft.epoch,
    sequence: draft.sequence,
    bytes: draft.bytes,
  };
  const { transaction, idempotency } = draft;
  if (idempotency !== undefined) return Object.assign(placed, { idempotency });
  return transaction === undefined ? placed : Object.assign(placed, { transaction });
}
