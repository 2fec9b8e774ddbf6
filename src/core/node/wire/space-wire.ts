// The message by which a follower tells the leader how many bytes of records its disk can take, as
// bytes (docs/internals/formats.md). What it is for is in disk-budget.ts.

import { getU64, writeU64 } from "../../base/encoding/bytes.ts";
import { isCount } from "../../base/ids.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export interface SpaceMessage {
  readonly kind: "space";
  /** Beyond the entries that are durable there. */
  readonly spareBytes: number;
}

export const SPACE = 20;
const SPACE_BYTES = 8;

export function encodeSpace(route: RouteBytes, { spareBytes }: SpaceMessage): Uint8Array[] {
  const { head, at } = beginHead(route, SPACE, SPACE_BYTES);
  writeU64(head, at, spareBytes);
  return [sealHead(head)];
}

/** The message; null when it is malformed. Fields of later releases are ignored. */
export function decodeSpace(fields: DataView): SpaceMessage | null {
  if (fields.byteLength < SPACE_BYTES) return null;
  const spareBytes = getU64(fields, 0);
  return isCount(spareBytes) ? { kind: "space", spareBytes } : null;
}
