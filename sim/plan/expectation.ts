// The lines of a plan's `situation` and `outcome`, which say what its run must show:
//
//   n2 logs copy-waits                          it happens at least once
//   count leaders = 2                           also <, <=, > and >=
//   logs disk-room, then logs hands-over        in this order; other events may come in between
//   heals, then acknowledges = 0, until heals   counts only between two events
//
// An event without a node is one of any node, and `*` stands for any text. sim/expected finds the events.

import { z } from "zod";

/** The first word of each event, and its meaning. A word in capitals follows it. */
export const EXPECTED_EVENTS = {
  count: "NAME: a field of the report's `counts`",
  mark: "NAME: a coverage mark",
  logs: "NAME: a node logs this event",
  suffers: "NAME: this condition of a node begins",
  refuses: "CODE: a node answers with this fault",
  fails: "CODE: a simple client's call ends with this fault",
  "is-asked": "KIND: a node accepts such a request",
  begins: "KIND: such a fault of the plan begins",
  starts: "a node starts",
  crashes: "a node crashes or loses its power",
  stops: "WHY: a node stops by itself",

  "leads-stale": "a leader has uncommitted entries while another node leads a later term",
  "leads-beside-hole": "a node is elected while some log has corrupt entries",
  "replaces-entries": "a node first writes another entry over one of its log",
  "loses-vote": "the power fails before a node's term and vote are fsynced",
  "quits-poisoned": "a leader steps down because its disk has failed",
  "is-refused-first": "the first reply to a new leader's appends is a refusal",
  "meets-stranger": "a node first refuses a link because of another cluster",
  "commits-past-gap": "PARTITION: a group first gets an offset beyond the gap of a restore",

  cuts: "a fault cuts paths; the node is the leader of that moment",
  heals: "those paths work again",
  acknowledges: "a simple client's append succeeds",
  "acknowledges-cut": "the same while paths are cut",
  "raises-term-cut": "TERM: a node has a higher term than any at the last cut, which still lasts",
  "flaps-cut": "a third term gets a leader while paths are cut",
  "stalls-cut": "no append succeeds for five election timeouts while paths are cut",

  adopts: "a node gets an archive file",
  uploads: "a node stores an object",
  sends: "KIND: a node sends this message of an archive's transfer",
  "requests-after": "INDEX: a transfer first asks for the range after this entry",
  "offers-purged": "a node offers an archive from which tombstones were removed",
  "removes-during-read": "a node deletes an archive file while a read is open there",
  "trims-during-install": "a node deletes a segment while another one installs a snapshot",
  "serves-compacted": "with-tombstones or without-tombstones: a node serves compacted records",
  "backs-up-from": "INDEX: the first complete backup that begins after this entry",
  "abandons-backup": "a backup is not read to its end",

  does: "PROGRAM: WHAT: a program does this, in the words of `--trace`",
  "refuses-program": "CODE: a node answers a program with this fault",
  "serves-program": "records, compacted or partitions: a program reads such records",
  "repeats-offset": "a program's retried append gets the offset of the first",
  "takes-topic": "NAME: the first append to this topic",
  "takes-note": "TEXT: the first commit of an offset with this metadata",
  "fences-end": "ID: the end of a transaction is refused, because its producer is fenced",
  revokes: "a member of a group is asked to give up a partition",
  admits: "a member joins a classic group",
  "begins-generation": "it is the first of its generation",
  coordinates: "a node first answers a heartbeat of a classic group",
  assigns: "a node first answers a member of Kafka's consumer protocol",
  "changes-epoch": "a later node tells such a member another epoch than the first node did last",
} as const;

export type ExpectedEvent = keyof typeof EXPECTED_EVENTS;

export const COMPARISONS = {
  "=": (count: number, limit: number) => count === limit,
  "<": (count: number, limit: number) => count < limit,
  "<=": (count: number, limit: number) => count <= limit,
  ">": (count: number, limit: number) => count > limit,
  ">=": (count: number, limit: number) => count >= limit,
} as const;

export interface PlannedExpectation {
  /** These must come first, in this order. */
  readonly after: readonly string[];
  readonly counted: string;
  readonly comparison: keyof typeof COMPARISONS;
  /** A number, or an event whose count is meant. */
  readonly limit: number | string;
  readonly until: string | null;
}

export function parseExpectation(line: string): PlannedExpectation {
  const [sequence = "", until = null] = line.split(", until ");
  const after = sequence.split(", then ");
  const [counted = "", comparison = ">", limit = "0"] = (after.pop() ?? "").split(/ ([<>]=?|=) /);
  return {
    after,
    counted,
    comparison: comparison as PlannedExpectation["comparison"],
    limit: /^\d+$/.test(limit) ? Number(limit) : limit,
    until,
  };
}

/** Why the line cannot be checked; null if it can. */
function findMistake(line: string): string | null {
  const { after, counted, limit, until } = parseExpectation(line);
  const events = [...after, counted, limit, until].filter((each) => typeof each === "string");
  for (const event of events) {
    const [word = ""] = event.replace(/^n\d /, "").split(" ");
    if (!Object.hasOwn(EXPECTED_EVENTS, word))
      return `"${word}" is no event; the events are ${Object.keys(EXPECTED_EVENTS).join(", ")}`;
    if (/[<>=]/.test(event)) return "only the last event of a sequence can have a comparison";
    if (/^(count|mark)$/.test(word) && (after.length > 0 || until !== null))
      return `a ${word} is a total, and cannot be part of a sequence`;
  }
  return null;
}

export const expectation = z.string().superRefine((line, context) => {
  const message = findMistake(line);
  if (message !== null) context.addIssue({ code: "custom", message });
});
