// Raft's messages as bytes: fields after the head (head.ts), and for appends the frames of
// the entries as they are on disk, each with its checksums (docs/internals/formats.md).

import {
  EMPTY_BYTES,
  type FrozenBytes,
  readU32,
  readU64,
  viewOf,
  writeU32,
  writeU64,
} from "../../base/encoding/bytes.ts";
import { isCount, type LogIndex, type Offset, type Term, type WallMs } from "../../base/ids.ts";
import type { Entry } from "../../entries/entry.ts";
import { decodeFrame } from "../../log/format/frame.ts";
import type { RecoveryTarget } from "../../raft/lost-entries.ts";
import type { Conflict, RaftMessage } from "../../raft/protocol.ts";
import { decodeCopy, encodeCopy, isCopyType } from "./copy-wire.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

const VOTE_REQUEST = 2;
const VOTE_REPLY = 3;
const APPEND_REQUEST = 4;
const APPEND_REPLY = 5;
const TIMEOUT_NOW = 6;
const READ_REQUEST = 7;
const READ_REPLY = 8;

/**
 * The length of an append-request, and of one that tells its receiver which entries it needs to
 * recover.
 */
const APPEND_BYTES = 44;
const APPEND_RECOVERY_BYTES = APPEND_BYTES + 16;
/**
 * The length of an append-request to a receiver with a full disk. It also has the offset at which
 * the records begin, and the first entry that topics need, or 0. The fields about a loss are then
 * always there, and may be 0.
 */
const APPEND_START_BYTES = APPEND_RECOVERY_BYTES + 16;
/** The length of an append-reply, and of one that names the sender's loss. */
const REPLY_BYTES = 49;
const REPLY_LOSS_BYTES = REPLY_BYTES + 8;
const NO_VIEW = viewOf(EMPTY_BYTES);

/**
 * A Raft message as the parts of one frame; the frames of the entries are passed on, not copied.
 * `wallMs` is the sender's clock, which an append-reply carries unless it is a refusal; 0 for none.
 */
export function encodeRaft(
  route: RouteBytes,
  message: RaftMessage,
  entries: readonly Entry[] = message.kind === "append-request" ? message.entries : [],
  wallMs = 0 as WallMs,
): Uint8Array[] {
  switch (message.kind) {
    case "vote-request": {
      const { head, at } = beginHead(route, VOTE_REQUEST, 25);
      writeU64(head, at, message.term);
      writeU64(head, at + 8, message.lastIndex);
      writeU64(head, at + 16, message.lastTerm);
      head[at + 24] = (message.preVote ? 1 : 0) | (message.transfer ? 2 : 0);
      return [sealHead(head)];
    }
    case "vote-reply": {
      const { head, at } = beginHead(route, VOTE_REPLY, 9);
      writeU64(head, at, message.term);
      head[at + 8] = (message.preVote ? 1 : 0) | (message.granted ? 2 : 0);
      return [sealHead(head)];
    }
    case "append-request": {
      const { mend, startOffset, keptFrom } = message;
      const plain = mend === undefined ? APPEND_BYTES : APPEND_RECOVERY_BYTES;
      const bytes = startOffset === undefined ? plain : APPEND_START_BYTES;
      const { head, at } = beginHead(route, APPEND_REQUEST, bytes);
      writeU64(head, at, message.term);
      writeU64(head, at + 8, message.prevIndex);
      writeU64(head, at + 16, message.prevTerm);
      writeU64(head, at + 24, message.commitIndex);
      writeU64(head, at + 32, message.round);
      writeU32(head, at + 40, entries.length);
      if (mend !== undefined) {
        writeU64(head, at + 44, mend.loss);
        writeU64(head, at + 52, mend.index);
      }
      if (startOffset !== undefined) {
        writeU64(head, at + APPEND_RECOVERY_BYTES, startOffset);
        writeU64(head, at + APPEND_RECOVERY_BYTES + 8, keptFrom ?? 0);
      }
      const parts = [sealHead(head)];
      for (const entry of entries) parts.push(entry.frame);
      return parts;
    }
    case "append-reply": {
      const { loss } = message;
      const bytes = loss === undefined ? REPLY_BYTES : REPLY_LOSS_BYTES;
      const { head, at } = beginHead(route, APPEND_REPLY, bytes);
      writeU64(head, at, message.term);
      writeU64(head, at + 8, message.round);
      writeU64(head, at + 16, message.matchIndex);
      head[at + 24] = message.conflict === null ? 0 : 1;
      writeU64(head, at + 25, message.conflict?.prevIndex ?? (message.isUnread === true ? 1 : 0));
      writeU64(head, at + 33, message.conflict?.hintIndex ?? wallMs);
      writeU64(head, at + 41, message.conflict?.hintTerm ?? (message.waitingIndex ?? -1) + 1);
      if (loss !== undefined) writeU64(head, at + 49, loss);
      return [sealHead(head)];
    }
    case "timeout-now":
      return [twoNumbers(route, TIMEOUT_NOW, message.term, message.lastIndex)];
    case "read-request":
      return [twoNumbers(route, READ_REQUEST, message.term, message.sequence)];
    case "copy-request":
    case "copy-reply":
      return encodeCopy(route, message);
    case "read-reply": {
      const { head, at } = beginHead(route, READ_REPLY, 25);
      writeU64(head, at, message.term);
      writeU64(head, at + 8, message.sequence);
      head[at + 16] = message.readIndex === null ? 0 : 1;
      writeU64(head, at + 17, message.readIndex ?? 0);
      return [sealHead(head)];
    }
  }
}

function twoNumbers(route: RouteBytes, type: number, one: number, other: number): FrozenBytes {
  const { head, at } = beginHead(route, type, 16);
  writeU64(head, at, one);
  writeU64(head, at + 8, other);
  return sealHead(head);
}

export function isRaftType(type: number): boolean {
  return (type >= VOTE_REQUEST && type <= READ_REPLY) || isCopyType(type);
}

/** The message of that type, or what is wrong with it. */
export function decodeRaft(
  type: number,
  frame: FrozenBytes,
  at: number,
  headLength: number,
  bodyBytesMax: number,
): RaftMessage | string {
  if (isCopyType(type)) return decodeCopy(type, frame, at, headLength) ?? "copy-request or reply";
  const isAppend = type === APPEND_REQUEST;
  const length = headLength - at;
  if (!isAppend && headLength !== frame.length) return "bytes after the message";
  if (type === VOTE_REQUEST) return decodeVoteRequest(frame, at, length) ?? "vote-request";
  if (type === VOTE_REPLY) return decodeVoteReply(frame, at, length) ?? "vote-reply";
  if (type === APPEND_REPLY) return decodeAppendReply(frame, at, length) ?? "append-reply";
  if (type === TIMEOUT_NOW) return decodeTimeoutNow(frame, at, length) ?? "timeout-now";
  if (type === READ_REQUEST) return decodeReadRequest(frame, at, length) ?? "read-request";
  if (type === READ_REPLY) return decodeReadReply(frame, at, length) ?? "read-reply";
  return decodeAppendRequest(frame, at, headLength, bodyBytesMax);
}

function decodeVoteRequest(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  if (length !== 25) return null;
  const term = readU64(frame, at) as Term;
  const lastIndex = readU64(frame, at + 8) as LogIndex;
  const lastTerm = readU64(frame, at + 16) as Term;
  if (!isCount(term) || !isCount(lastIndex) || !isCount(lastTerm)) return null;
  const flags = frame[at + 24] as number;
  const preVote = (flags & 1) !== 0;
  return { kind: "vote-request", term, lastIndex, lastTerm, preVote, transfer: (flags & 2) !== 0 };
}

function decodeVoteReply(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  if (length !== 9) return null;
  const term = readU64(frame, at) as Term;
  const flags = frame[at + 8] as number;
  if (!isCount(term)) return null;
  return { kind: "vote-reply", term, preVote: (flags & 1) !== 0, granted: (flags & 2) !== 0 };
}

function decodeAppendReply(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  const hasLoss = length === REPLY_LOSS_BYTES;
  if (!hasLoss && length !== REPLY_BYTES) return null;
  const term = readU64(frame, at) as Term;
  const round = readU64(frame, at + 8);
  const matchIndex = readU64(frame, at + 16) as LogIndex;
  if (!isCount(term) || !isCount(round) || !isCount(matchIndex)) return null;
  const loss = hasLoss ? readU64(frame, at + REPLY_BYTES) : 0;
  const conflict = (frame[at + 24] as number) === 0 ? null : decodeConflict(frame, at);
  if (!isCount(loss) || conflict === undefined) return null;
  // Releases that do not know readers write 0 here, and ignore it.
  const isUnread = conflict === null && readU64(frame, at + 25) === 1;
  // They also send neither a clock nor whether the disk is full.
  const sentMs = conflict === null ? readU64(frame, at + 33) : 0;
  const wallMs = sentMs === 0 || !isCount(sentMs) ? undefined : (sentMs as WallMs);
  const waiting = conflict === null ? readU64(frame, at + 41) : 0;
  const kind = "append-reply";
  if (waiting !== 0) {
    const waitingIndex = (waiting - 1) as LogIndex;
    const rest = { conflict, isUnread, wallMs, waitingIndex };
    const reply = { kind, term, round, matchIndex, ...rest } as const;
    return isCount(waiting) ? (hasLoss ? { ...reply, loss } : reply) : null;
  }
  // PERF: literals of one shape each; spreads cost more than all the rest.
  if (hasLoss) return { kind, term, round, matchIndex, conflict, loss, isUnread, wallMs };
  return { kind, term, round, matchIndex, conflict, isUnread, wallMs };
}

function decodeConflict(frame: FrozenBytes, at: number): Conflict | undefined {
  const prevIndex = readU64(frame, at + 25) as LogIndex;
  const hintIndex = readU64(frame, at + 33) as LogIndex;
  const hintTerm = readU64(frame, at + 41) as Term;
  if (!isCount(prevIndex) || !isCount(hintIndex) || !isCount(hintTerm)) return undefined;
  return { prevIndex, hintIndex, hintTerm };
}

function decodeTimeoutNow(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  if (length !== 16) return null;
  const term = readU64(frame, at) as Term;
  const lastIndex = readU64(frame, at + 8) as LogIndex;
  return isCount(term) && isCount(lastIndex) ? { kind: "timeout-now", term, lastIndex } : null;
}

function decodeReadRequest(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  if (length !== 16) return null;
  const term = readU64(frame, at) as Term;
  const sequence = readU64(frame, at + 8);
  return isCount(term) && isCount(sequence) ? { kind: "read-request", term, sequence } : null;
}

function decodeReadReply(frame: FrozenBytes, at: number, length: number): RaftMessage | null {
  if (length !== 25) return null;
  const term = readU64(frame, at) as Term;
  const sequence = readU64(frame, at + 8);
  const index = readU64(frame, at + 17) as LogIndex;
  if (!isCount(term) || !isCount(sequence) || !isCount(index)) return null;
  const readIndex = (frame[at + 16] as number) === 0 ? null : index;
  return { kind: "read-reply", term, sequence, readIndex };
}

function decodeAppendRequest(
  frame: FrozenBytes,
  at: number,
  headLength: number,
  bodyBytesMax: number,
): RaftMessage | string {
  const length = headLength - at;
  const hasStart = length === APPEND_START_BYTES;
  if (!hasStart && length !== APPEND_RECOVERY_BYTES && length !== APPEND_BYTES)
    return "append-request";
  const term = readU64(frame, at) as Term;
  const prevIndex = readU64(frame, at + 8) as LogIndex;
  const prevTerm = readU64(frame, at + 16) as Term;
  const commitIndex = readU64(frame, at + 24) as LogIndex;
  const round = readU64(frame, at + 32);
  if (!isCount(term) || !isCount(prevIndex) || !isCount(prevTerm)) return "append-request";
  if (!isCount(commitIndex) || !isCount(round)) return "append-request";
  const mend = length === APPEND_BYTES ? undefined : decodeRecoveryTarget(frame, at, hasStart);
  if (mend === null) return "append-request";
  const entries: Entry[] = [];
  const count = readU32(frame, at + 40);
  // PERF: one view for all entries; most appends have none.
  const view = count === 0 ? NO_VIEW : viewOf(frame);
  let end = headLength;
  for (let left = count; left > 0; left--) {
    const decoded = decodeFrame(frame, end, { bodyBytesMax }, view);
    if (decoded.kind !== "entry") return `entry ${entries.length}: ${decoded.kind}`;
    entries.push(decoded.entry);
    end += decoded.entry.frame.length;
  }
  if (end !== frame.length) return "bytes after the entries";
  const kind = "append-request";
  const request = { kind, term, prevIndex, prevTerm, commitIndex, round, entries } as const;
  if (!hasStart) return mend === undefined ? request : { ...request, mend };
  const startOffset = readU64(frame, at + APPEND_RECOVERY_BYTES) as Offset;
  const keptFrom = readU64(frame, at + APPEND_RECOVERY_BYTES + 8) as LogIndex;
  if (!isCount(startOffset) || !isCount(keptFrom)) return "append-request";
  const trimmed = keptFrom === 0 ? { startOffset } : { startOffset, keptFrom };
  return mend === undefined ? { ...request, ...trimmed } : { ...request, mend, ...trimmed };
}

/** Undefined if the fields are 0 because the receiver has lost nothing. */
function decodeRecoveryTarget(
  frame: FrozenBytes,
  at: number,
  mayLack: boolean,
): RecoveryTarget | null | undefined {
  const loss = readU64(frame, at + APPEND_BYTES);
  const index = readU64(frame, at + APPEND_BYTES + 8) as LogIndex;
  if (mayLack && loss === 0) return undefined;
  return isCount(loss) && isCount(index) ? { loss, index } : null;
}
