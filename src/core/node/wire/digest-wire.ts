// The message by which members compare the same range of the log, as bytes (docs/internals/formats.md). When
// it is sent is decided in disputes.ts.

import { getU64, writeU32, writeU64 } from "../../base/encoding/bytes.ts";
import { isCount, type LogIndex } from "../../base/ids.ts";
import type { SegmentDigest } from "../../entries/entry.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

/** The sender's digest of these entries. */
export interface DigestMessage extends SegmentDigest {
  readonly kind: "digest";
  /** Whether the receiver is to send its own. */
  readonly asks: boolean;
}

export const DIGEST = 11;
const DIGEST_FIELDS = 21;

export function encodeDigest(route: RouteBytes, message: DigestMessage): Uint8Array[] {
  const { head, at } = beginHead(route, DIGEST, DIGEST_FIELDS);
  writeU64(head, at, message.firstIndex);
  writeU64(head, at + 8, message.lastIndex);
  writeU32(head, at + 16, message.digest);
  head[at + 20] = message.asks ? 1 : 0;
  return [sealHead(head)];
}

/** The message; null when it is malformed. */
export function decodeDigest(fields: DataView): DigestMessage | null {
  if (fields.byteLength !== DIGEST_FIELDS) return null;
  const firstIndex = getU64(fields, 0) as LogIndex;
  const lastIndex = getU64(fields, 8) as LogIndex;
  if (!isCount(firstIndex) || !isCount(lastIndex)) return null;
  if (firstIndex === 0 || firstIndex > lastIndex) return null;
  const asks = fields.getUint8(20) === 1;
  return { kind: "digest", firstIndex, lastIndex, digest: fields.getUint32(16), asks };
}
