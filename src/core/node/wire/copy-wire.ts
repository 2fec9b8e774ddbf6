// The question of a copied directory and its answer (src/core/raft/copied-disk.ts) as bytes. The voters of an
// answer follow the head, which has their checksum (docs/internals/formats.md).

import { concat, readU32, readU64, writeU32, writeU64 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { isCount, type LogIndex, type MemberId, type Term } from "../../base/ids.ts";
import { MEMBERS_MAX } from "../../entries/cluster-members.ts";
import type { CopyReply, CopyRequest } from "../../raft/copied-disk.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

const COPY_REQUEST = 22;
const COPY_REPLY = 23;
const FIELD_BYTES = 36;

export function isCopyType(type: number): boolean {
  return type === COPY_REQUEST || type === COPY_REPLY;
}

export function encodeCopy(route: RouteBytes, message: CopyRequest | CopyReply): Uint8Array[] {
  const isReply = message.kind === "copy-reply";
  const ids = isReply ? message.voters.map(encodeUtf8) : [];
  const voters = concat(ids.flatMap((id) => [Uint8Array.of(id.length), id]));
  const { head, at } = beginHead(route, isReply ? COPY_REPLY : COPY_REQUEST, FIELD_BYTES);
  writeU64(head, at, message.term);
  writeU64(head, at + 8, message.loss);
  writeU64(head, at + 16, message.lastIndex);
  writeU64(head, at + 24, message.lastTerm);
  writeU32(head, at + 32, crc32c(voters));
  return ids.length === 0 ? [sealHead(head)] : [sealHead(head), voters];
}

/** Null if it is malformed. Fields of later releases are ignored. */
export function decodeCopy(
  type: number,
  frame: Uint8Array,
  at: number,
  headLength: number,
): CopyRequest | CopyReply | null {
  const rest = frame.subarray(headLength);
  if (headLength - at < FIELD_BYTES || readU32(frame, at + 32) !== crc32c(rest)) return null;
  const fields = {
    term: readU64(frame, at) as Term,
    loss: readU64(frame, at + 8),
    lastIndex: readU64(frame, at + 16) as LogIndex,
    lastTerm: readU64(frame, at + 24) as Term,
  };
  if (!Object.values(fields).every(isCount)) return null;
  if (type === COPY_REQUEST) return { kind: "copy-request", ...fields };
  const voters = decodeVoters(rest);
  return voters === null ? null : { kind: "copy-reply", ...fields, voters };
}

function decodeVoters(bytes: Uint8Array): MemberId[] | null {
  const voters: MemberId[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 1 + (bytes[at] as number);
    const id = end > bytes.length ? null : decodeUtf8(bytes.subarray(at + 1, end));
    if (!id || voters.length === MEMBERS_MAX) return null;
    voters.push(id as MemberId);
    at = end;
  }
  return voters;
}
