// Creates options, logs, entries and proposals for a Raft that runs without a node.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, MemberId, Micros, Term, WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type { Member, Membership } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  type Draft,
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import type { RaftOptions } from "../../../src/core/raft/protocol.ts";

export const ms = (count: number): Micros => (count * 1000) as Micros;
export const id = (name: string): MemberId => name as MemberId;
export const memberOf = (name: string): Member => ({ id: id(name), address: "" });
export const at = (index: number): LogIndex => index as LogIndex;
export const term = (number: number): Term => number as Term;

/** As sealFrame of src/core/log, but without a header, which these tests do not need. */
export function seal(head: EntryHead, bytes: Uint8Array): FrozenBytes {
  const isBare = bytes.length < FRAME_HEADER_BYTES;
  const frame = isBare ? new Uint8Array(FRAME_HEADER_BYTES) : bytes;
  if (frame.length !== FRAME_HEADER_BYTES + head.bodyLength) throw new Error("bodyLength is wrong");
  return frame as FrozenBytes;
}

export function optionsOf(self: string, changes: Partial<RaftOptions> = {}): RaftOptions {
  return {
    self: id(self),
    electionTimeoutMin: ms(150),
    electionTimeoutMax: ms(300),
    heartbeatInterval: ms(50),
    appendBytesMax: 64 * 1024,
    appendsInFlightMax: 8,
    uncommittedBytesMax: 1024 * 1024,
    readsWaitingMax: 100,
    prng: new Prng(`test/${self}`),
    seal,
    ...changes,
  };
}

/** A proposal with `bodyLength` bytes. Different `mark`s give different proposals. */
export function draftOf(mark: number, bodyLength = 8, count = 1): Draft {
  return {
    kind: "records",
    codec: 0,
    critical: true,
    count,
    timestamp: 1000 as WallMs,
    bodyCrc: mark,
    rawLength: bodyLength,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    bytes: new Uint8Array(FRAME_HEADER_BYTES + bodyLength),
  };
}

/** Entries of these terms after `before`, with one record each. */
export function entriesAfter(before: LogPoint, terms: readonly number[]): Entry[] {
  const made: Entry[] = [];
  let point = before;
  for (const each of terms) {
    const head: EntryHead = {
      ...draftHead(),
      index: (point.index + 1) as LogIndex,
      term: term(each),
      prevTerm: point.term,
      offset: point.endOffset,
      timestamp: Math.max(point.timestamp, 1000) as WallMs,
    };
    const entry = { ...head, frame: new Uint8Array(FRAME_HEADER_BYTES + 8) as FrozenBytes };
    made.push(entry);
    point = pointAfter(entry);
  }
  return made;
}

function draftHead(): Omit<EntryHead, "index" | "term" | "prevTerm" | "offset" | "timestamp"> {
  const { bytes, ...draft } = draftOf(0);
  return { ...draft, bodyLength: bytes.length - FRAME_HEADER_BYTES };
}

/** A log whose entries have these terms. */
export function logOf(terms: readonly number[]): Entry[] {
  return entriesAfter(LOG_START, terms);
}

/** A membership entry after `before`. */
export function membershipEntry(before: LogPoint, of: number, membership: Membership): Entry {
  const { bytes, ...draft } = controlDraft({ kind: "membership", membership }, 1000 as WallMs);
  const bodyLength = bytes.length - FRAME_HEADER_BYTES;
  const [bare] = entriesAfter(before, [of]);
  const { index, term: own, prevTerm, offset: at } = bare as Entry;
  const frame = bytes as FrozenBytes;
  return { ...draft, index, term: own, prevTerm, offset: at, bodyLength, frame };
}

/** The first entry in the log of a new cluster. */
export function bootstrapEntry(membership: Membership): Entry {
  return membershipEntry(LOG_START, 1, membership);
}
