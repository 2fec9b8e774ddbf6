// Checks that a message makes sense by itself: its numbers are valid and its entries follow one
// another. Invalid messages are ignored and counted. They must never reach an assertion, because a
// faulty peer could then stop this server.

import { isCount } from "../base/ids.ts";
import { brokenMembership, type Membership } from "../entries/cluster-members.ts";
import { brokenLink, type Entry, type LogPoint } from "../entries/entry.ts";
import type { Conflict, RaftEvent, RaftMessage } from "./protocol.ts";

type SnapshotReceived = Extract<RaftEvent, { kind: "snapshot-received" }>;

/**
 * A larger term must be an error: with a thousand elections per second it would take 8900 years. If
 * a server adopted it, there might be no terms left for later elections.
 */
export const TERM_MAX = 0x1_0000_0000_0000;

/** What is wrong with `message`; null if a correct peer could have sent it. */
export function malformedMessage(message: RaftMessage): string | null {
  if (!isCount(message.term) || message.term > TERM_MAX) return "invalid term";
  switch (message.kind) {
    case "vote-request":
      return malformedVoteRequest(message);
    case "vote-reply":
      return null;
    case "append-request":
      return malformedAppendRequest(message);
    case "append-reply":
      return malformedAppendReply(message);
    case "timeout-now":
      return isCount(message.lastIndex) ? null : "invalid lastIndex";
    case "read-request":
      return isCount(message.sequence) ? null : "invalid sequence";
    case "read-reply":
      return malformedReadReply(message);
    case "copy-request":
    case "copy-reply": {
      const { term, loss, lastIndex, lastTerm } = message;
      const isValid = [loss, lastIndex, lastTerm].every(isCount) && lastTerm <= term;
      return isValid ? null : "invalid loss, lastIndex or lastTerm";
    }
    default:
      return "unknown kind of message";
  }
}

function malformedVoteRequest(
  request: Extract<RaftMessage, { kind: "vote-request" }>,
): string | null {
  const { term, lastIndex, lastTerm } = request;
  if (!isCount(lastIndex) || !isCount(lastTerm)) return "invalid lastIndex or lastTerm";
  if ((lastIndex === 0) !== (lastTerm === 0)) return "only one of index and term is 0";
  // Nobody has entries of the requested term yet: only its leader will append them.
  return lastTerm < term ? null : "lastTerm is not before the requested term";
}

function malformedAppendRequest(
  request: Extract<RaftMessage, { kind: "append-request" }>,
): string | null {
  const { term, prevIndex, prevTerm, commitIndex, round, entries, mend } = request;
  if (!isCount(prevIndex) || !isCount(prevTerm) || prevTerm > term)
    return "invalid prevIndex or prevTerm";
  if ((prevIndex === 0) !== (prevTerm === 0)) return "only one of index and term is 0";
  if (term === 0) return "term 0 has no leader";
  if (!isCount(commitIndex) || !isCount(round)) return "invalid commitIndex or round";
  if (!isCount(prevIndex + entries.length)) return "entry indexes exceed the largest number";
  if (mend !== undefined && !(isCount(mend.loss) && isCount(mend.index))) return "invalid mend";
  if (!isCount(request.startOffset ?? 0)) return "invalid startOffset";
  if (!isCount(request.keptFrom ?? 0)) return "invalid keptFrom";
  const first = entries[0];
  return first === undefined ? null : malformedEntries(request, first);
}

/** PERF: compares neighbours in one pass, with a single object for the end of the log so far. */
function malformedEntries(
  { term, prevIndex, prevTerm, entries }: Extract<RaftMessage, { kind: "append-request" }>,
  first: Entry,
): string | null {
  // The message does not have the offset and time before `first`. The follower compares them with
  // its log.
  const before: { -readonly [Key in keyof LogPoint]: LogPoint[Key] } = {
    index: prevIndex,
    term: prevTerm,
    endOffset: first.offset,
    timestamp: first.timestamp,
  };
  for (const entry of entries) {
    if (!isCount(entry.term) || !isCount(entry.offset) || !isCount(entry.count)) {
      return "an entry has invalid numbers";
    }
    if (!isCount(entry.timestamp) || !isCount(entry.bodyLength)) {
      return "an entry has invalid numbers";
    }
    const broken = brokenLink(before, entry);
    if (broken !== null) return broken;
    if (entry.term > term) return "an entry is of a later term than its leader";
    if (entry.term === 0) return "an entry is of term 0";
    if (entry.kind === "marker") return "an entry is a marker";
    if (entry.kind === "membership") {
      const broken = malformedMembership(entry.control);
      if (broken !== null) return broken;
    }
    before.index = entry.index;
    before.term = entry.term;
    before.endOffset = (entry.offset + entry.count) as LogPoint["endOffset"];
    before.timestamp = entry.timestamp;
  }
  return isCount(before.endOffset) ? null : "record offsets exceed the largest number";
}

function malformedAppendReply(
  reply: Extract<RaftMessage, { kind: "append-reply" }>,
): string | null {
  if (!isCount(reply.round) || !isCount(reply.matchIndex)) return "invalid round or matchIndex";
  if (!isCount(reply.loss ?? 0)) return "invalid loss";
  if (!isCount(reply.waitingIndex ?? 0)) return "invalid waitingIndex";
  return reply.conflict === null ? null : malformedConflict(reply.conflict);
}

function malformedConflict({ prevIndex, hintIndex, hintTerm }: Conflict): string | null {
  if (!isCount(prevIndex) || !isCount(hintIndex) || !isCount(hintTerm)) return "invalid conflict";
  return hintIndex <= prevIndex ? null : "the hint is after the refused index";
}

function malformedReadReply(reply: Extract<RaftMessage, { kind: "read-reply" }>): string | null {
  if (!isCount(reply.sequence)) return "invalid sequence";
  return reply.readIndex === null || isCount(reply.readIndex) ? null : "invalid readIndex";
}

function malformedMembership(control: Entry["control"]): string | null {
  if (control?.kind !== "membership") return "a membership entry has no membership";
  return invalidMembership(control.membership);
}

function invalidMembership(membership: Membership): string | null {
  if (membership.voters.length === 0) return "a membership has no voters";
  return brokenMembership(membership);
}

/** What is wrong with a snapshot; null if a correct leader could have sent it. */
export function malformedSnapshot({ term, round, snapshot }: SnapshotReceived): string | null {
  if (!isCount(term) || term > TERM_MAX) return "invalid term";
  const { at, membership } = snapshot;
  if (!isCount(round) || !isCount(at.index) || !isCount(at.term)) return "invalid snapshot";
  if (!isCount(at.endOffset) || !isCount(at.timestamp)) return "invalid snapshot";
  if (at.index === 0 || at.term === 0) return "the snapshot is empty";
  return at.term > term
    ? "the snapshot is of a later term than its leader"
    : invalidMembership(membership);
}
