// Invalid messages, made from valid ones by changing a single value. The tests check that they have
// no effect.

import type { MemberId } from "../../../src/core/base/ids.ts";
import type { Entry } from "../../../src/core/entries/entry.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";

type Change = (message: RaftMessage) => RaftMessage | null;

export interface BadMessage {
  readonly from: MemberId;
  readonly message: RaftMessage;
  /** What was changed. */
  readonly what: string;
  /** False if it may look like a valid message to a receiver in another term. */
  readonly isCounted: boolean;
}

const ABSURD = [-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, 2 ** 60];

/** Replaces a number by an invalid one. */
const changed =
  (key: string, value: number): Change =>
  (message) =>
    key in message ? ({ ...message, [key]: value } as RaftMessage) : null;

const inEntry =
  (at: number, make: (entry: Entry) => Partial<Entry>): Change =>
  (message) => {
    if (message.kind !== "append-request") return null;
    const entry = message.entries[at];
    if (entry === undefined) return null;
    const entries = [...message.entries];
    entries[at] = { ...entry, ...make(entry) };
    return { ...message, entries };
  };

const CHANGES: readonly (readonly [what: string, change: Change, isCounted?: boolean])[] = [
  ["a term beyond all terms", changed("term", 2 ** 48 + 1)],
  ["a prevTerm newer than its leader", changed("prevTerm", 2 ** 48)],
  ["entries beyond all numbers", beyondAllNumbers],
  ["a log as new as the term it asks for", changed("lastTerm", 2 ** 48)],
  ["an entry out of its place", inEntry(0, ({ index }) => ({ index: (index + 1) as never }))],
  ["an entry newer than its leader", inEntry(0, () => ({ term: (2 ** 47) as never }))],
  ["an entry of term 0", inEntry(0, () => ({ term: 0 as never }))],
  ["a count that does not add up", notAddingUp],
  ["a prevTerm that is not", inEntry(1, ({ prevTerm }) => ({ prevTerm: (prevTerm + 1) as never }))],
  ["an offset that is not", inEntry(1, ({ offset }) => ({ offset: (offset + 3) as never }))],
  ["a time that goes back", inEntry(1, () => ({ timestamp: -1 as never }))],
  ["a marker", inEntry(0, () => ({ kind: "marker" }))],
  ["an acknowledgement beyond any log", beyondAnyLog, false],
  ["a round that never began", beyondAnyRound, false],
  ["a hint above what was refused", hintAbove],
  ["a loss that is none", absurdLoss],
  ["a mend of nothing", absurdTarget],
  ...["term", "prevIndex", "commitIndex", "lastIndex", "matchIndex", "sequence"].flatMap((key) =>
    ABSURD.map((value) => [`${key} ${value}`, changed(key, value)] as const),
  ),
];

/** Without entries such an index is valid: the follower may just not have it yet. */
function beyondAllNumbers(message: RaftMessage): RaftMessage | null {
  if (message.kind !== "append-request" || message.entries.length === 0) return null;
  return { ...message, prevIndex: (2 ** 53 - 1) as typeof message.prevIndex };
}

/** The count of the last entry is only protected by its checksum, which the node checks. */
function notAddingUp(message: RaftMessage): RaftMessage | null {
  const isJoined = message.kind === "append-request" && message.entries.length > 1;
  return isJoined ? inEntry(0, ({ count }) => ({ count: count + 1 }))(message) : null;
}

function beyondAnyLog(message: RaftMessage): RaftMessage | null {
  if (message.kind !== "append-reply" || message.conflict !== null) return null;
  return { ...message, matchIndex: (2 ** 40) as typeof message.matchIndex };
}

function absurdLoss(message: RaftMessage): RaftMessage | null {
  return message.kind === "append-reply" ? { ...message, loss: -1 } : null;
}

function absurdTarget(message: RaftMessage): RaftMessage | null {
  if (message.kind !== "append-request") return null;
  return { ...message, mend: { loss: 0.5, index: message.prevIndex } };
}

function beyondAnyRound(message: RaftMessage): RaftMessage | null {
  return message.kind === "append-reply" ? { ...message, round: 2 ** 40 } : null;
}

function hintAbove(message: RaftMessage): RaftMessage | null {
  if (message.kind !== "append-reply") return null;
  const { matchIndex: index, term } = message;
  const hintIndex = (index + 1) as typeof index;
  return { ...message, conflict: { prevIndex: index, hintIndex, hintTerm: term } };
}

/** The `pick`-th invalid message that can be made from `message`. */
export function badMessage(
  message: RaftMessage,
  from: MemberId,
  to: MemberId,
  pick: number,
): BadMessage {
  const made: BadMessage[] = [];
  for (const [what, change, isCounted = true] of CHANGES) {
    const bad = change(message);
    if (bad !== null) made.push({ from, message: bad, what, isCounted });
  }
  made.push({ from: to, message, what: "its own name", isCounted: true });
  // A copy must take answers from voters that its outdated log does not list (src/core/raft/copied-disk.ts).
  if (message.kind.endsWith("-reply") && message.kind !== "copy-reply") {
    made.push({ from: "stranger" as MemberId, message, what: "a stranger", isCounted: true });
  }
  return made[pick % made.length] as BadMessage;
}
