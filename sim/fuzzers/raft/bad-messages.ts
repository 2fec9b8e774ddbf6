// Invalid messages, made from valid ones by changing a single value. The tests check that they have
// no effect.

import type { MemberId } from "../../../src/core/base/ids.ts";
import { membershipOf } from "../../../src/core/entries/cluster-members.ts";
import type { Entry } from "../../../src/core/entries/entry.ts";
import type { RaftEvent, RaftMessage } from "../../../src/core/raft/protocol.ts";
import { memberOf } from "./samples.ts";

type SnapshotEvent = Extract<RaftEvent, { kind: "snapshot-received" }>;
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
const BAD_MEMBERSHIPS = [membershipOf([]), { ...membershipOf([memberOf("a")]), members: [] }];
/** Raft only passes these on. */
const UNREAD_FIELDS = new Set([
  "frame",
  "state",
  "control",
  "codec",
  "bodyCrc",
  "rawLength",
  "producerId",
  "epoch",
]);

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
  ["a leader of term 0", inAppend({ term: 0, prevIndex: 0, prevTerm: 0, entries: [] })],
  ["a term before the log", inAppend({ prevIndex: 0, prevTerm: 1, entries: [] })],
  ["an index without a term", inAppend({ prevIndex: 1, prevTerm: 0, entries: [] })],
  ["a startOffset that is none", inAppend({ startOffset: -1 })],
  ["a keptFrom that is none", inAppend({ keptFrom: 0.5 })],
  [
    "a membership entry without one",
    inEntry(0, () => ({ kind: "membership", control: undefined as never })),
  ],
  ...BAD_MEMBERSHIPS.map((membership) => {
    const change = inEntry(0, () => ({
      kind: "membership",
      control: { kind: "membership", membership },
    }));
    return ["an invalid membership", change] as const;
  }),
];

function inAppend(fields: object): Change {
  return (message) => (message.kind === "append-request" ? { ...message, ...fields } : null);
}

/** A copy of `value` for each of its numbers, at any depth, in which that number is `absurd`. */
function spoilEachNumber<Value>(
  value: Value,
  absurd: number,
  path: string,
): [what: string, spoiled: Value][] {
  if (typeof value === "number") return [[`${path} ${absurd}`, absurd as Value]];
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value)
    .filter(([key]) => !UNREAD_FIELDS.has(key))
    .flatMap(([key, inner]) =>
      spoilEachNumber(inner, absurd, `${path}.${key}`).map(([what, spoiled]): [string, Value] => [
        what,
        Object.assign(Array.isArray(value) ? [] : {}, value, { [key]: spoiled }),
      ]),
    );
}

/** The `pick`-th invalid event that can be made from a snapshot's. */
export function badSnapshot(event: SnapshotEvent, pick: number): SnapshotEvent {
  const { snapshot } = event;
  const places = [{ index: 0 }, { term: 0 }, { term: event.term + 1 }];
  const made = [
    ...spoilEachNumber(event, ABSURD[pick % ABSURD.length] as number, "").map(([, bad]) => bad),
    { ...event, term: 2 ** 48 + 1 },
    ...places.map((place) => ({
      ...event,
      snapshot: { ...snapshot, at: { ...snapshot.at, ...place } },
    })),
    ...BAD_MEMBERSHIPS.map((membership) => ({ ...event, snapshot: { ...snapshot, membership } })),
  ];
  return made[Math.floor(pick / ABSURD.length) % made.length] as SnapshotEvent;
}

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
  const absurd = ABSURD[Math.floor(pick / 64) % ABSURD.length] as number;
  for (const [what, bad] of spoilEachNumber(message, absurd, "message"))
    if (!/entries.*sequence/.test(what)) made.push({ from, message: bad, what, isCounted: true });
  made.push({ from: to, message, what: "its own name", isCounted: true });
  // A copy must take answers from voters that its outdated log does not list (src/core/raft/copied-disk.ts).
  if (message.kind.endsWith("-reply") && message.kind !== "copy-reply") {
    made.push({ from: "stranger" as MemberId, message, what: "a stranger", isCounted: true });
  }
  return made[pick % made.length] as BadMessage;
}
